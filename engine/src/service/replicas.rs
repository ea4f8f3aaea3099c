//! Creates and deletes this rank's replica of a pool service, as its leader orders.

use super::state::Service;
use crate::pool::service::PoolService;
use crate::rsvc::store::Store;
use daos_common::{Der, Rank, Result};
use daos_datapath::storage::directory::Storage;
use daos_wire::pool::ReplicasRequest;
use std::path::PathBuf;
use std::rc::Rc;
use uuid::Uuid;

impl Service {
    /// Takes note of which ranks have the replicas, and makes or deletes this one's accordingly. Gives whether there is one
    /// that isn't lost.
    ///
    /// # Errors
    /// `NONEXIST`: the pool is not on this rank; `NOSPACE`, `IO`.
    pub async fn learn_replicas(self: &Rc<Self>, request: ReplicasRequest) -> Result<bool> {
        let _changing = self.changing.lock().await;
        let ReplicasRequest { pool, mut replicas, since, make } = request;
        self.shards.service_ranks(pool)?;
        let path = self.replica_path(pool);
        let known = self.node.on_storage(move |storage| storage.record(pool)).await?;
        let has_one = || self.pools.borrow().contains_key(&pool);
        if since >= known.service_since {
            let is_member = replicas.contains(&self.node.rank());
            // Only a rank that doesn't vote is told to make one.
            if has_one() && (!is_member || make && self.is_replica_lost(pool)) {
                self.remove_replica(pool).await?;
                tracing::info!("pool {pool}: this rank's replica is deleted; the service is on ranks {replicas:?}");
            }
            if is_member && make && !has_one() {
                match Store::create(&self.node, &path, pool).await {
                    // From an attempt that failed at its last flush.
                    Err(error) if error.code() == Der::EXIST => {}
                    created => created?,
                }
                self.add_pool(pool, PoolService::open(&self.cluster, &path, pool).await);
            }
            if since > known.service_since {
                // The change may yet be aborted, and this rank would then ignore the leader's updates, whose index is lower.
                // So the current replicas stay in the record.
                if make {
                    let leaving =
                        Vec::from_iter(known.service_ranks.iter().copied().filter(|rank| !replicas.contains(rank)));
                    replicas.extend(leaving);
                }
                self.record_replicas(pool, replicas, since).await?;
            }
        }
        Ok(has_one() && !self.is_replica_lost(pool))
    }

    /// Notes durably which ranks have the replicas.
    pub(super) async fn record_replicas(&self, pool: Uuid, replicas: Vec<Rank>, since: u64) -> Result<()> {
        let record = self.node.on_storage(move |storage| storage.set_service_ranks(pool, replicas, since)).await?;
        self.shards.records.borrow_mut().insert(pool, record);
        Ok(())
    }

    pub(super) fn replica_path(&self, pool: Uuid) -> PathBuf {
        Storage::service_path(&self.node.storage.directory(pool))
    }

    /// Ends this rank's replica and deletes its store.
    pub(super) async fn remove_replica(&self, pool: Uuid) -> Result<()> {
        self.close_replica(pool).await;
        Store::remove(&self.node, &self.replica_path(pool), pool)
            .await
            .inspect_err(|error| self.add_pool(pool, Err(error.clone())))
    }

    /// Ends this rank's replica, if it has one.
    pub(super) async fn close_replica(&self, pool: Uuid) {
        let replica = self.pools.borrow_mut().remove(&pool);
        if let Some(Ok(replica)) = replica {
            replica.stop().await;
        }
    }
}
