//! Creates and deletes this rank's replica of a pool service, as its leader orders.

use super::state::Service;
use crate::pool::service::PoolService;
use daos_common::{Error, Result};
use daos_datapath::storage::directory::Storage;
use daos_wire::pool::ReplicasRequest;
use std::path::Path;
use std::rc::Rc;
use uuid::Uuid;

impl Service {
    /// Takes note of which ranks have the replicas, and makes or deletes this one's accordingly. Gives whether there is one.
    ///
    /// # Errors
    /// `NONEXIST`: the pool is not on this rank; `NOSPACE`, `IO`.
    pub async fn learn_replicas(self: &Rc<Self>, request: ReplicasRequest) -> Result<bool> {
        let _changing = self.changing.lock().await;
        let ReplicasRequest { pool, replicas, since, make } = request;
        self.shards.service_ranks(pool)?;
        let (known, path) =
            (self.node.storage.record(pool)?, Storage::service_path(&self.node.storage.directory(pool)));
        if since >= known.service_since {
            match (path.exists(), replicas.contains(&self.node.rank())) {
                (true, false) => {
                    self.close_replica(pool).await;
                    remove(&path)?;
                    tracing::info!("pool {pool}: its service is on ranks {replicas:?}, and not here any more");
                }
                (false, true) if make => {
                    PoolService::create(&path, pool, self.node.rank(), self.node.durability)?;
                    self.add_pool(pool, PoolService::open(&self.cluster, &path, pool).await);
                }
                _ => {}
            }
            if since > known.service_since {
                let record =
                    self.node.on_storage(move |storage| storage.set_service_ranks(pool, replicas, since)).await?;
                self.shards.records.borrow_mut().insert(pool, record);
            }
        }
        Ok(path.exists())
    }

    /// Ends this rank's replica, if it has one.
    pub(super) async fn close_replica(&self, pool: Uuid) {
        let replica = self.pools.borrow_mut().remove(&pool);
        if let Some(Ok(replica)) = replica {
            replica.stop().await;
        }
    }
}

/// Removes the store of a replica that isn't open.
pub(super) fn remove(path: &Path) -> Result<()> {
    std::fs::remove_file(path).map_err(|error| Error::from(error).at(path.display()))
}
