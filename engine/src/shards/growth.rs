//! Growth of this rank's stores of a pool: first their blobs, then the rank's record, then each store, which is closed meanwhile.
//!
//! Each step leaves a pool that opens, and the pool service repeats the order until all stores have grown.

use crate::shards::state::RankPools;
use daos_blob::{BlobId, Kind};
use daos_common::{Der, Result};
use daos_datapath::dispatch::shards;
use daos_datapath::storage::directory::Storage;
use daos_datapath::xstream::state::Target;
use daos_vos::TierBytes;
use daos_wal::checkpoint::checkpoint_bytes;
use daos_wire::mgmt::TargetGrowRequest;
use uuid::Uuid;

/// What is to happen to the store of one target.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Plan {
    LargeEnough,
    /// It doesn't serve, and grows when it does.
    Later,
    Grow {
        sizes: TierBytes,
        more_memory: u64,
    },
}

impl Plan {
    fn of(target: &Target, pool: Uuid, wanted: TierBytes) -> Result<Plan> {
        let shard = target.shards.get(pool)?;
        let Ok(store) = shard.store() else { return Ok(Plan::Later) };
        let grow = |sizes: TierBytes| Plan::Grow { sizes, more_memory: sizes.arena - store.vos.backed_bytes() };
        Ok(store.vos.grown_sizes(wanted)?.map_or(Plan::LargeEnough, grow))
    }
}

impl RankPools {
    /// Has the stores grow that serve; whether those are all.
    ///
    /// # Errors
    /// `NOSPACE`; `NONEXIST`: the pool or the data tier isn't here; `IO`.
    pub async fn grow_stores(&self, request: TargetGrowRequest) -> Result<bool> {
        let TargetGrowRequest { pool, scm_bytes, data_bytes, is_dry_run } = request;
        let wanted = TierBytes { arena: scm_bytes, blob: data_bytes };
        let recorded = self.blob_bytes(pool)?;
        let plans = self.node.on_targets(move |target| std::future::ready(Plan::of(&target, pool, wanted)));
        let plans: Vec<Plan> = plans.await.into_iter().collect::<Result<_>>()?;
        let is_complete = !plans.contains(&Plan::Later);
        // A store that lacks the blob which the record promises would count as lost.
        if !is_complete && recorded == 0 && data_bytes > 0 {
            return Err(Der::BUSY
                .err("a pool gets a data tier only while all targets of the rank serve; see `dmg system health`"));
        }
        let blobs = self.check_room(pool, &plans)?;
        if is_dry_run {
            return Ok(is_complete);
        }

        for (id, bytes) in blobs {
            self.node.make_blob(id, bytes).await?;
        }
        let blob_bytes = recorded.max(data_bytes);
        if blob_bytes > recorded {
            let record = self.node.on_storage(move |storage| storage.set_blob_bytes(pool, blob_bytes)).await?;
            self.records.borrow_mut().insert(pool, record);
        }
        let directory = self.node.storage.directory(pool);
        let grown = self.node.on_targets(move |target| {
            let (plan, path) = (plans[target.index as usize], Storage::target_path(&directory, target.index));
            async move {
                let Plan::Grow { sizes, .. } = plan else { return Ok(()) };
                let paused = shards::pause_shard(&target, pool).await;
                shards::resume_shard(&target, pool, path, blob_bytes, Some(sizes)).await.and(paused)
            }
        });
        grown.await.into_iter().collect::<Result<()>>().map(|()| is_complete)
    }

    /// The sizes that the blobs have to get, if there is room for them and for the arenas.
    fn check_room(&self, pool: Uuid, plans: &[Plan]) -> Result<Vec<(BlobId, u64)>> {
        let existing = self.node.tiers().map(|tiers| tiers.blobs()).unwrap_or_default();
        let (mut blobs, mut memory) = (Vec::new(), 0);
        for (target, plan) in (0..).zip(plans) {
            let Plan::Grow { sizes, more_memory } = *plan else { continue };
            let id = |kind| BlobId { pool, target, kind };
            blobs.extend((sizes.blob > 0).then_some((id(Kind::Data), sizes.blob)));
            blobs.extend(self.node.has_md_on_ssd().then(|| (id(Kind::Image), checkpoint_bytes(sizes.arena))));
            match existing.contains_key(&id(Kind::Memory)) {
                true => blobs.push((id(Kind::Memory), sizes.arena)),
                false => memory += more_memory,
            }
        }
        let (_, free) = self.node.storage.space()?;
        if memory > free {
            return Err(Der::NOSPACE.err(format!(
                "the memory tier has {} MiB free, and {} MiB are needed; choose a smaller size, or raise scm_size",
                free >> 20,
                memory.div_ceil(1 << 20)
            )));
        }
        if !blobs.is_empty() {
            self.node.tiers()?.check_room(&blobs)?;
        }
        Ok(blobs)
    }
}
