//! Moves targets to added devices. A target serves while its blobs are copied, and pauses for the last round.

use super::state::Service;
use crate::node::conditions::{Kind, Severity};
use crate::rsvc::health::Alarm;
use daos_blob::BlobCopy;
use daos_common::{Der, Result};
use daos_datapath::dispatch::shards;
use daos_datapath::storage::directory::Storage;
use daos_datapath::storage::tier::{Move, Tiers};
use futures_util::future::join_all;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

const LOOK: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(15);
/// Rounds go on until one has been as short as this, or there have been so many.
const SHORT_ROUND_BYTES: u64 = 64 << 20;
const ROUNDS_MAX: u32 = 8;

impl Service {
    /// Runs as long as the engine has block devices.
    pub(super) async fn fill_added_devices(self: Rc<Self>) {
        let alarm = Alarm::new(&self.node, Kind::Operation, format!("added device of rank {}", self.node.rank()));
        while let Ok(filling) = self.node.tiers().map(|tiers| tiers.filling()) {
            let outcome = match filling.first() {
                Some(device) => self.move_one(*device, &alarm).await,
                None => Ok(()),
            };
            // Its stores are being opened, as after a restart.
            let outcome = outcome.or_else(|error| if error.code() == Der::INPROGRESS { Ok(()) } else { Err(error) });
            self.node.move_failure.replace(outcome.clone().err());
            match &outcome {
                Ok(()) => alarm.clear(),
                Err(error) => alarm.raise(
                    Severity::Warning,
                    format!("no target can move: {}", error.message()),
                    "mend that; the move goes on by itself",
                ),
            }
            self.node.runtime.sleep(if outcome.is_ok() { LOOK } else { RETRY }).await;
        }
    }

    async fn move_one(&self, device: Uuid, alarm: &Alarm) -> Result<()> {
        let Some((planned, mut copy)) = self.on_devices(move |tiers| tiers.begin_move(device)).await? else {
            return Ok(());
        };
        self.serving_pools(planned.target).await?;
        // The copy may take hours.
        alarm.clear();
        self.node.move_failure.take();
        for _ in 0..ROUNDS_MAX {
            let bytes;
            (copy, bytes) = self.copy_round(copy).await?;
            if bytes <= SHORT_ROUND_BYTES {
                break;
            }
        }
        let _changing = self.changing.lock().await;
        let remote = self.node.targets.borrow()[planned.target as usize].clone();
        let records = self.shards.records.borrow().clone();
        let pools = self.serving_pools(planned.target).await?;
        let pause = pools
            .iter()
            .map(|&pool| remote.ask(&self.node.home, async move |target| shards::pause_shard(&target, pool).await));
        let moved = match join_all(pause).await.into_iter().collect::<Result<()>>() {
            Ok(()) => self.finish_move(planned, copy).await,
            Err(error) => Err(error),
        };
        let resume = pools.iter().map(|&pool| {
            let path = Storage::target_path(&self.node.storage.directory(pool), planned.target);
            let blob_bytes = records[&pool].blob_bytes;
            remote.ask(&self.node.home, async move |target| {
                shards::resume_shard(&target, pool, path, blob_bytes, None).await
            })
        });
        join_all(resume).await.into_iter().fold(moved, Result::and)
    }

    /// The pools with blobs of a target, if its shards of them all serve.
    async fn serving_pools(&self, index: u32) -> Result<Vec<Uuid>> {
        let mut pools = self.node.tiers()?.pools();
        pools.retain(|pool, targets| targets.contains(&index) && self.shards.records.borrow().contains_key(pool));
        let remote = self.node.targets.borrow()[index as usize].clone();
        remote
            .ask(&self.node.home, async move |target| {
                let check = |pool| {
                    target.shards.get(pool)?.store().map(|_| pool).map_err(|error| error.at(format!("pool {pool}")))
                };
                pools.into_keys().map(check).collect()
            })
            .await
    }

    async fn finish_move(&self, planned: Move, copy: BlobCopy) -> Result<()> {
        let (copy, _) = self.copy_round(copy).await?;
        self.on_devices(move |tiers| tiers.commit_move(planned, &copy)).await?;
        tracing::warn!("target {} has moved from device {} to {}", planned.target, planned.from, planned.to);
        Ok(())
    }

    /// Gives the copy back, with the bytes that the round had.
    async fn copy_round(&self, mut copy: BlobCopy) -> Result<(BlobCopy, u64)> {
        copy = self.on_copy(copy, BlobCopy::begin_round).await?;
        let bytes = copy.pending_bytes();
        while copy.pending_bytes() > 0 {
            copy = self.on_copy(copy, BlobCopy::step).await?;
            self.node.runtime.sleep(Duration::ZERO).await;
        }
        Ok((copy, bytes))
    }

    /// Runs a part of the copy, which is given up if a device hangs.
    async fn on_copy(&self, mut copy: BlobCopy, work: fn(&mut BlobCopy) -> Result<()>) -> Result<BlobCopy> {
        let devices = copy.devices();
        let check = || {
            devices
                .iter()
                .find_map(|it| it.offline())
                .map_or(Ok(()), |cause| Err(Der::IO.err(format!("a device is offline: {cause}"))))
        };
        self.node.tiers()?.spawn(move |_| work(&mut copy).map(|()| copy)).wait_while(&self.node.runtime, check).await
    }

    /// Runs blocking work to its end.
    async fn on_devices<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Tiers) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.node.tiers()?.spawn(work).wait_while(&self.node.runtime, || Ok(())).await
    }
}
