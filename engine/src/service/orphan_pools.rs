//! Orphans: pools of which this rank has blobs or a directory, but no readable record. They are kept and reported until a command
//! adopts them (`dmg pool reintegrate`, `dmg check`) or deletes them (`dmg pool destroy`, `dmg check`).

use super::state::Service;
use daos_blob::Kind;
use daos_common::{Der, Rank, Result};
use daos_datapath::storage::directory::PoolRecord;
use daos_proto::chk::Adopt;
use std::collections::BTreeSet;
use uuid::Uuid;

impl Service {
    /// The pools of which this rank has anything.
    pub(super) fn stored_pools(&self) -> Result<BTreeSet<Uuid>> {
        let with_blobs = self.node.tiers().map(|tiers| tiers.pools()).unwrap_or_default();
        Ok(self.node.storage.pools()?.into_iter().map(|(pool, _)| pool).chain(with_blobs.into_keys()).collect())
    }

    /// Whether a stored pool is an orphan.
    pub(crate) fn is_orphan(&self, pool: Uuid) -> bool {
        self.node.storage.record(pool).is_err_and(|error| matches!(error.code(), Der::NONEXIST | Der::DF_INVAL))
    }

    /// Whether a pool is an orphan that still has metadata. Data blobs alone can't be read.
    pub(super) fn is_adoptable(&self, pool: Uuid) -> bool {
        self.is_orphan(pool) && (self.node.storage.has(pool) || self.smallest_blob(pool, Kind::Image).is_some())
    }

    fn smallest_blob(&self, pool: Uuid, kind: Kind) -> Option<u64> {
        let blobs = self.node.tiers().ok()?.blobs().into_iter();
        blobs.filter(|(id, _)| id.pool == pool && id.kind == kind).map(|(_, bytes)| bytes).min()
    }

    /// What administrators are told of an orphan.
    pub(super) fn describe_orphan(&self, pool: Uuid) -> String {
        let directory = self.node.storage.directory(pool);
        let remedy = match self.is_adoptable(pool) {
            true => "adopt it with `dmg pool reintegrate`, or adopt or delete it with `dmg check`",
            false => "have `dmg pool reintegrate` replace it, or delete it with `dmg check`",
        };
        format!(
            "data of pool {pool} is kept, but {} has no readable record of it; restore that directory, {remedy}",
            directory.display()
        )
    }

    /// Gives an orphan a new record; `None` if the pool is none that can be adopted.
    pub(super) async fn record_orphan(&self, pool: Uuid, order: Adopt) -> Result<Option<PoolRecord>> {
        if !self.is_adoptable(pool) {
            return Ok(None);
        }
        let targets = self.stored_targets(pool)?.max(self.node.targets.borrow().len() as u32);
        let share_bytes = order.data_bytes / u64::from(targets) / daos_blob::BLOCK * daos_blob::BLOCK;
        let blob_bytes = if share_bytes > 0 { share_bytes } else { self.smallest_blob(pool, Kind::Data).unwrap_or(0) };
        let record = PoolRecord::new(targets, blob_bytes, order.replicas.into_iter().map(Rank).collect());
        let record = self.node.on_storage(move |storage| storage.adopt(pool, &record).map(|()| record)).await?;
        tracing::warn!("pool {pool}: what this rank had of it is adopted");
        Ok(Some(record))
    }
}
