//! Operations on a pool's shards, carried out on all targets of this rank.

use crate::shards::state::RankPools;
use daos_blob::Kind;
use daos_common::{Der, Error, Result};
use daos_datapath::background::gc;
use daos_datapath::background::history;
use daos_datapath::background::quota;
use daos_datapath::background::upgrade;
use daos_datapath::storage::directory::Storage;
use daos_datapath::xstream::state::Target;
use daos_vos::PoolConfig;
use daos_wire::history::{ContTargetReply, ContTargetRequest};
use daos_wire::mgmt::TargetCreateRequest;
use daos_wire::mgmt::TargetUpgradeRequest;
use daos_wire::pool::{ContTargetDestroyRequest, HandleRevokeRequest, TargetSpaceReply, TargetSpaceRequest};
use daos_wire::quota::{TargetUsage, TargetUsageRequest};
use std::path::Path;
use uuid::Uuid;

/// Smallest SCM share of a target.
pub const SCM_MIN_BYTES: u64 = 16 << 20;
/// Sizes are rounded down to this.
const UNIT_BYTES: u64 = 4096;

impl RankPools {
    /// Has every target of this rank act on a container's history.
    ///
    /// # Errors
    /// Of the first target that fails.
    pub async fn cont_history(&self, request: ContTargetRequest) -> Result<ContTargetReply> {
        let ContTargetRequest { pool, cont, action } = request;
        let acted = self.node.on_targets(move |target| {
            let action = action.clone();
            async move {
                let acted = unless_excluded(&target, pool, history::act_on_history(&target, pool, cont, action));
                Ok(acted.await?.unwrap_or(true))
            }
        });
        let mut done = true;
        for outcome in acted.await {
            done &= outcome?;
        }
        Ok(ContTargetReply { clock: self.node.clock.now(), done })
    }

    /// Has this rank's targets upgrade their stores; whether all are done.
    ///
    /// # Errors
    /// Of the first target that can't go on.
    pub async fn upgrade_stores(&self, TargetUpgradeRequest { pool }: TargetUpgradeRequest) -> Result<bool> {
        let answers = self.node.on_targets(move |target| async move {
            unless_excluded(&target, pool, upgrade::order(&target, pool)).await
        });
        answers.await.into_iter().try_fold(true, |all, is_done| Ok(is_done?.unwrap_or(true) && all))
    }

    /// Tells this rank's targets a container's quota; what it uses on those that are in service.
    ///
    /// # Errors
    /// None: a target that can't count takes no writes either.
    pub async fn cont_usage(&self, request: TargetUsageRequest) -> Result<Vec<TargetUsage>> {
        let reports = self.node.on_targets(move |target| {
            let request = request.clone();
            async move { quota::report(&target, request).await }
        });
        let with_rank = |mut usage: TargetUsage| {
            usage.target.rank = self.node.rank();
            usage
        };
        Ok(reports.await.into_iter().filter_map(|report| report.ok()?).map(with_rank).collect())
    }

    pub(crate) fn store_config(&self, request: &TargetCreateRequest, targets: u32) -> Result<PoolConfig> {
        let config = self.shard_config(request, targets)?;
        let (_, free) = self.node.storage.space()?;
        if request.scm_bytes > free && !request.meta_in_part {
            return Err(Der::NOSPACE.err(format!("{} bytes of SCM wanted, {free} free", request.scm_bytes)));
        }
        Ok(config)
    }

    /// The store of one of so many targets.
    pub(super) fn shard_config(&self, request: &TargetCreateRequest, targets: u32) -> Result<PoolConfig> {
        let share = |bytes: u64| bytes / u64::from(targets.max(1)) / UNIT_BYTES * UNIT_BYTES;
        let (arena_bytes, blob_bytes) = (share(request.scm_bytes), share(request.data_bytes));
        if arena_bytes < SCM_MIN_BYTES {
            let message = format!(
                "{} bytes of SCM over {targets} targets: each needs {SCM_MIN_BYTES} bytes or more",
                request.scm_bytes
            );
            return Err(Der::INVAL.err(message));
        }
        let keeps_metadata = self.node.tiers().is_ok_and(|tiers| tiers.keep_metadata());
        if request.meta_in_part && !keeps_metadata {
            return Err(
                Der::INVAL.err("only metadata on SSD can be larger than memory, and this engine has none there")
            );
        }
        let has_data = self.node.tier.borrow().as_ref().is_some_and(|tier| tier.has(Kind::Data));
        if blob_bytes > 0 && !has_data {
            return Err(Der::NONEXIST.err("bytes of the data tier wanted, but this engine has no data tier"));
        }
        Ok(PoolConfig {
            path: Path::new("").to_owned(),
            pool: request.pool,
            arena_bytes,
            blob_bytes,
            blob_threshold_bytes: request.data_threshold_bytes,
            durability: self.node.durability,
        })
    }

    pub(crate) async fn make_stores(&self, newborn: &Path, config: &PoolConfig, meta_in_part: bool) -> Result<()> {
        let targets: Vec<u32> = (0..self.node.targets.borrow().len() as u32).collect();
        self.node.make_blobs(config, meta_in_part, &targets).await?;
        let (newborn, config) = (newborn.to_owned(), config.clone());
        let made = self.node.on_targets(move |target| {
            let path = Storage::target_path(&newborn, target.index);
            let config = PoolConfig { path, ..config.clone() };
            async move { target.media.create_store(config).await }
        });
        made.await.into_iter().collect()
    }

    /// Space of this rank's targets.
    ///
    /// # Errors
    /// `NONEXIST`: the pool is not on this rank.
    pub async fn target_space(&self, request: TargetSpaceRequest) -> Result<TargetSpaceReply> {
        let pool = request.pool;
        self.service_ranks(pool)?;
        let seen = self
            .node
            .on_targets(move |target| async move {
                let upgraded = target.shards.get(pool)?.upgraded_permille.get();
                Ok((target.shards.space(pool), target.shards.rebuilt(pool, target.runtime.now())?, upgraded))
            })
            .await;
        let mut reply = TargetSpaceReply { targets: Vec::new(), filled: Vec::new(), upgraded_permille: None };
        for target in seen {
            let (space, filled, upgraded) =
                target.unwrap_or_else(|_: Error| (Ok(Default::default()), Default::default(), None));
            // A pool shard that is out of service has no space to offer.
            reply.targets.push(space.unwrap_or_default());
            reply.filled.push(filled);
            reply.upgraded_permille = reply.upgraded_permille.into_iter().chain(upgraded).min();
        }
        Ok(reply)
    }

    /// Makes this rank's targets forget container handles; they have when this returns.
    ///
    /// # Errors
    /// `SHUTDOWN`.
    pub async fn handle_revoke(&self, request: HandleRevokeRequest) -> Result<()> {
        let revoked = self.node.on_targets(move |target| {
            let (pool, handles) = (request.pool, request.cont_handles.clone());
            async move {
                target.shards.revoke(pool, &handles);
                Ok(())
            }
        });
        revoked.await.into_iter().collect()
    }

    /// Drops this rank's part of a container.
    ///
    /// # Errors
    /// As [`gc::destroy_container`], of the first target that fails.
    pub async fn cont_target_destroy(&self, request: ContTargetDestroyRequest) -> Result<()> {
        let ContTargetDestroyRequest { pool, cont } = request;
        let destroyed = self.node.on_targets(move |target| async move {
            unless_excluded(&target, pool, gc::destroy_container(&target, pool, cont)).await.map(drop)
        });
        destroyed.await.into_iter().collect()
    }
}

/// Carries out an order of the pool service to all targets; `None` on one that has failed and is excluded.
async fn unless_excluded<T>(target: &Target, pool: Uuid, order: impl Future<Output = Result<T>>) -> Result<Option<T>> {
    if target.is_excluded(pool) {
        return Ok(None);
    }
    let started = target.await_start(&*target.shards.get(pool)?).await;
    let outcome = match started {
        Ok(()) => order.await,
        Err(error) => Err(error),
    };
    outcome.map(Some).map_err(|error| target.error_for_sender(pool, error))
}
