//! Creating, opening and destroying pools on this rank: their shards, and the replica of their service.

use super::state::Service;
use crate::pool::service::PoolService;
use crate::rsvc::store::Store;
use daos_common::{Der, Error, Result};
use daos_datapath::dispatch::shards;
use daos_datapath::runtime::variables;
use daos_datapath::storage::directory::{PoolRecord, Storage};
use daos_proto::chk::Adopt;
use daos_wire::mgmt::{TargetCreateRequest, TargetDestroyRequest, TargetUpgradeRequest};
use std::rc::Rc;
use uuid::Uuid;

impl Service {
    /// Opens what the engine's directory holds, after removing what interrupted operations left. A pool shard or service
    /// that cannot be opened is out of service by itself.
    ///
    /// # Errors
    /// `IO`: the directory cannot be read or cleaned.
    pub async fn open_pools(self: &Rc<Self>) -> Result<()> {
        for pool in self.node.storage.interrupted()? {
            self.node.delete_blobs(pool).await?;
        }
        self.node.on_storage(Storage::clean).await?;
        for pool in self.stored_pools()?.into_iter().filter(|pool| self.is_orphan(*pool)) {
            let what = self.describe_orphan(pool);
            tracing::error!("{what}");
            self.node.report_pool_failure(pool, what);
        }
        if variables::text("DAOS_START_POOLS").is_some_and(|value| ["0", "false", "no"].contains(&value.as_str())) {
            tracing::warn!("pools are not started (DAOS_START_POOLS)");
            return Ok(());
        }
        self.check_targets()?;
        for (pool, record) in self.node.storage.pools()? {
            match record {
                Ok(record) => self.open_pool(pool, record).await,
                Err(error) => tracing::error!("pool {pool} is out of service: {error}"),
            }
        }
        Ok(())
    }

    /// Checks that the number of targets is that of the pools. Should those differ, the largest counts.
    fn check_targets(&self) -> Result<()> {
        let mut counts = Vec::new();
        for (pool, record) in self.node.storage.pools()? {
            let Ok(record) = record else { continue };
            // Release 0.3 made stores on added targets, and left the record as it was.
            counts.push((record.targets.max(self.stored_targets(pool)?), pool));
        }
        match (counts.into_iter().max(), self.node.targets.borrow().len() as u32) {
            (Some((stored, pool)), configured) if stored != configured => Err(Der::INVAL.err(format!(
                "the engine is configured with {configured} targets, but pool {pool} has {stored} here; \
                 set `targets: {stored}` again"
            ))),
            _ => Ok(()),
        }
    }

    /// How many targets an engine needs to open all stores and blobs that a pool has on this rank.
    pub(super) fn stored_targets(&self, pool: Uuid) -> Result<u32> {
        let with_blobs = self.node.tiers().ok().and_then(|tiers| tiers.pools().remove(&pool)).unwrap_or_default();
        let last = self.node.storage.targets_with_files(pool)?.into_iter().chain(with_blobs).max();
        Ok(last.map_or(0, |index| index.saturating_add(1)))
    }

    /// Opens a pool if it is an orphan that can be adopted.
    pub(super) async fn adopt(self: &Rc<Self>, pool: Uuid, order: Adopt) -> Result<()> {
        let _changing = self.changing.lock().await;
        let is_open = self.shards.records.borrow().contains_key(&pool);
        if let Some(record) = self.record_orphan(pool, order).await?.filter(|_| !is_open) {
            self.open_pool(pool, record).await;
        }
        Ok(())
    }

    async fn open_pool(self: &Rc<Self>, pool: Uuid, record: PoolRecord) {
        self.shards.records.borrow_mut().insert(pool, record.clone());
        let directory = self.node.storage.directory(pool);
        let blob_bytes = record.blob_bytes;
        let opened = self.node.on_targets(move |target| {
            let path = Storage::target_path(&directory, target.index);
            async move { shards::open_shard(&target, pool, path, blob_bytes).await }
        });
        let failed = opened.await.iter().filter(|outcome| outcome.is_err()).count();
        if failed > 0 {
            self.node.report_pool_failure(pool, format!("{failed} targets cannot open their pool shards"));
        }
        let path = self.replica_path(pool);
        if path.exists() {
            let service = PoolService::open(&self.cluster, &path, pool).await;
            if let Err(error) = &service {
                self.node.report_pool_failure(pool, error.to_string());
            }
            self.add_pool(pool, service);
        }
        tracing::info!("pool {pool} is open on {} targets", self.node.targets.borrow().len() - failed);
    }

    /// Makes the service of a pool step down, on the word of a client that has the pool open. The replica is taken up again
    /// at once, with what the store says; what was under way is answered NOTLEADER and tried again by its client.
    ///
    /// # Errors
    /// `NO_HDL`; `NOTREPLICA`, `NONEXIST`; what opening the store says, and the service is out of service then.
    pub async fn stop_pool_service(self: &Rc<Self>, pool: Uuid, handle: Uuid) -> Result<()> {
        let _changing = self.changing.lock().await;
        self.pool(pool)?.step_down(handle).await?;
        let path = self.replica_path(pool);
        let reopened = PoolService::open(&self.cluster, &path, pool).await;
        let outcome = reopened.as_ref().map(|_| ()).map_err(Error::clone);
        self.add_pool(pool, reopened);
        tracing::info!("the service of pool {pool} has stepped down and taken over again");
        outcome
    }

    /// Makes this rank's shard of a pool. One that is there is no error.
    ///
    /// # Errors
    /// `INVAL`: too small; `NOSPACE`; `NONEXIST`: data bytes without a data tier; `EXIST`: it is an orphan here; `IO`.
    pub async fn target_create(self: &Rc<Self>, request: TargetCreateRequest) -> Result<()> {
        let _changing = self.changing.lock().await;
        self.create_shard(request).await
    }

    /// As [`Service::target_create`], with stores of the newest format.
    ///
    /// # Errors
    /// As [`Service::target_create`].
    pub async fn target_create_upgraded(self: &Rc<Self>, request: TargetCreateRequest) -> Result<()> {
        let (_changing, pool) = (self.changing.lock().await, request.pool);
        self.create_shard(request).await?;
        self.shards.upgrade_stores(TargetUpgradeRequest { pool }).await.map(drop)
    }

    async fn create_shard(self: &Rc<Self>, request: TargetCreateRequest) -> Result<()> {
        let pool = request.pool;
        if self.node.storage.has(pool) {
            if !self.shards.records.borrow().contains_key(&pool) {
                let record = self.node.storage.record(pool)?;
                self.open_pool(pool, record).await;
            }
            return Ok(());
        }
        let targets = self.node.targets.borrow().len() as u32;
        let config = self.shards.store_config(&request, targets)?;
        if config.blob_bytes > 0 || self.node.tiers().is_ok_and(|tiers| tiers.keep_metadata()) {
            self.node.take_blank_devices(&Vec::from_iter(0..targets)).await?;
        }
        if self.is_adoptable(pool) {
            return Err(Der::EXIST.err(self.describe_orphan(pool)));
        }
        let newborn = self.node.on_storage(move |storage| storage.begin(pool)).await?;
        let record = PoolRecord::new(targets, config.blob_bytes, request.service_ranks);
        let make = async {
            self.shards.make_stores(&newborn, &config, request.meta_in_part).await?;
            if record.service_ranks.contains(&self.node.rank()) {
                Store::create(&self.node, &Storage::service_path(&newborn), pool).await?;
            }
            let record = record.clone();
            self.node.on_storage(move |storage| storage.finish(pool, &record)).await
        };
        if let Err(error) = make.await {
            self.node.delete_blobs(pool).await?;
            let abandon = move |storage: &Storage| {
                storage.abandon(pool);
                Ok(())
            };
            self.node.on_storage(abandon).await?;
            return Err(error.at(format!("creating pool {pool}")));
        }
        self.open_pool(pool, record).await;
        Ok(())
    }

    /// Deletes this rank's shard of a pool, and the service if its replica is here. Absent is no error.
    ///
    /// # Errors
    /// `BUSY`: requests on it do not end; `IO`.
    pub async fn target_destroy(&self, request: TargetDestroyRequest) -> Result<()> {
        let _changing = self.changing.lock().await;
        let pool = request.pool;
        self.close_replica(pool).await;
        let closed = self.node.on_targets(move |target| async move { shards::close_shard(&target, pool).await });
        closed.await.into_iter().collect::<Result<()>>()?;
        self.shards.records.borrow_mut().remove(&pool);
        self.shards.maps.borrow_mut().remove(&pool);
        let remains = self.node.on_storage(move |storage| storage.delete(pool)).await?;
        self.node.delete_blobs(pool).await?;
        if let Some(remains) = remains {
            self.node
                .on_storage(move |_| {
                    remains.remove();
                    Ok(())
                })
                .await?;
        }
        tracing::info!("pool {pool} is deleted");
        Ok(())
    }
}
