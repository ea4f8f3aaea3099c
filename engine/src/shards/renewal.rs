//! New stores for targets whose own are missing or damaged, on the way to their reintegration.

use crate::shards::state::RankPools;
use daos_common::{Der, Result};
use daos_datapath::dispatch::{shards, supervision};
use daos_datapath::storage::directory::Storage;
use daos_vos::PoolConfig;
use daos_wire::shards::{Condition, TargetInspectReply, TargetInspectRequest, TargetRenewRequest};
use uuid::Uuid;

impl RankPools {
    pub(super) fn blob_bytes(&self, pool: Uuid) -> Result<u64> {
        let missing = || Der::NONEXIST.err(format!("pool {pool} is not on rank {}", self.node.rank()));
        self.records.borrow().get(&pool).map(|record| record.blob_bytes).ok_or_else(missing)
    }

    /// Finds the targets that need a new store. Blank devices take the places of their missing ones.
    ///
    /// # Errors
    /// One has a device that doesn't work, or a store that can't be opened for another reason than damage.
    pub async fn inspect_targets(&self, request: TargetInspectRequest) -> Result<TargetInspectReply> {
        let TargetInspectRequest { pool, mut targets } = request;
        let (blob_bytes, reports) = (self.blob_bytes(pool)?, self.reports_of(pool).await?);
        let condition = |index: &u32| reports.get(*index as usize).map(|report| report.condition);
        targets.retain(|index| matches!(condition(index), Some(Condition::Failed | Condition::Impaired)));
        if targets.is_empty() {
            return Ok(TargetInspectReply::default());
        }
        self.node.take_blank_devices(&targets).await?;
        let directory = self.node.storage.directory(pool);
        let found = self.node.on_targets(move |target| {
            let (is_meant, path) = (targets.contains(&target.index), Storage::target_path(&directory, target.index));
            async move {
                let is_lost = is_meant && supervision::is_lost(&target, pool, path, blob_bytes).await?;
                Ok(is_lost.then_some(target.index))
            }
        });
        Ok(TargetInspectReply { lost: found.await.into_iter().filter_map(Result::transpose).collect::<Result<_>>()? })
    }

    /// Gives targets empty stores.
    ///
    /// # Errors
    /// `INVAL`: the sizes, or no such target; `NOSPACE`; `IO`.
    pub async fn renew_targets(&self, request: TargetRenewRequest) -> Result<()> {
        let TargetRenewRequest { sizes, targets } = request;
        let count = self.node.targets.borrow().len() as u32;
        if let Some(index) = targets.iter().find(|index| **index >= count) {
            return Err(Der::INVAL.err(format!("rank {} has no target {index}", self.node.rank())));
        }
        let config = PoolConfig { blob_bytes: self.blob_bytes(sizes.pool)?, ..self.shard_config(&sizes, count)? };
        self.node.make_blobs(&config, sizes.meta_in_part, &targets).await?;
        let directory = self.node.storage.directory(sizes.pool);
        let renewed = self.node.on_targets(move |target| {
            let is_meant = targets.contains(&target.index);
            let config = PoolConfig { path: Storage::target_path(&directory, target.index), ..config.clone() };
            async move { if is_meant { shards::renew_shard(&target, config).await } else { Ok(()) } }
        });
        renewed.await.into_iter().collect()
    }
}
