//! [`Service`]: the parts of the service thread, and the replicas of pool services that are on this rank.

use super::creations::Creations;
use crate::membership::cluster::Cluster;
use crate::node::state::Node;
use crate::pool::service::PoolService;
use crate::shards::state::RankPools;
use daos_common::{Der, Error, Result};
use daos_datapath::dispatch::supervision;
use daos_datapath::telemetry::Counters;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;
use uuid::Uuid;

/// A time in which a replica doesn't work.
pub(crate) struct Outage {
    pub(super) since: Instant,
    pub(super) last_attempt: Instant,
}

/// State of the service thread.
pub struct Service {
    /// This engine.
    pub node: Rc<Node>,
    /// The other engines.
    pub cluster: Rc<Cluster>,
    /// This rank's shards of pools.
    pub shards: Rc<RankPools>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) up: Cell<bool>,
    /// The replicas of pool services that are here.
    pub(crate) pools: RefCell<HashMap<Uuid, Result<Rc<PoolService>>>>,
    /// Those that are out of service, or just back.
    pub(crate) outages: RefCell<HashMap<Uuid, Outage>>,
    pub(crate) creations: Creations,
    /// Held while pools are made or deleted on this rank: one at a time.
    pub(crate) changing: futures_util::lock::Mutex<()>,
}

impl Service {
    /// Drops all that is under way, and gives the engine's directory back: another engine may take it. Not to be called from
    /// a task of the service.
    pub fn close(&self) {
        self.pools.borrow_mut().clear();
        // Those of the replicas hold their stores.
        self.node.runtime.cancel_tasks();
        self.node.tier.take();
        self.node.storage.release();
    }

    /// Opens the engine for service.
    pub fn set_up(self: &Rc<Self>) {
        if !self.up.replace(true) {
            self.start_shards();
            self.node.runtime.spawn(self.clone().recover_replicas()).detach();
            if !self.node.keeps_clients_out() {
                self.node.runtime.spawn(self.clone().fill_added_devices()).detach();
            }
        }
        self.cluster.watch_engines();
    }

    fn start_shards(&self) {
        if !self.node.keeps_clients_out() {
            return self.node.runtime.spawn(self.shards.clone().monitor()).detach();
        }
        let cluster = self.cluster.clone();
        let start = async move {
            cluster.clock_set().await;
            for target in cluster.node.targets.borrow().iter() {
                // The end of a target's thread ends the engine.
                let _ = target.post(async |target| supervision::start_for_check(&target));
            }
        };
        self.node.runtime.spawn(start).detach();
    }

    /// The pool service of a pool whose leading replica is here.
    ///
    /// # Errors
    /// As [`Service::replica`]; `NOTLEADER`: another leads, or none yet.
    pub fn pool(&self, pool: Uuid) -> Result<Rc<PoolService>> {
        let replica = self.replica(pool)?;
        match replica.db.leads() && replica.db.is_founded() {
            true => Ok(replica),
            false => {
                Err(Der::NOTLEADER.err(format!("rank {} doesn't lead the service of pool {pool}", self.node.rank())))
            }
        }
    }

    /// The replica of a pool's service that is here.
    ///
    /// # Errors
    /// `NONEXIST`: no such pool on this rank; `NOTREPLICA`: its service is elsewhere, or this replica of several is out of service;
    /// why the only one is.
    pub fn replica(&self, pool: Uuid) -> Result<Rc<PoolService>> {
        match self.pools.borrow().get(&pool) {
            Some(Ok(service)) => Ok(service.clone()),
            Some(Err(error)) if self.has_other_replicas(pool) => {
                Err(Der::NOTREPLICA.err(format!("the replica on rank {} is out of service: {error}", self.node.rank())))
            }
            Some(Err(error)) => Err(error.clone()),
            None => match self.shards.records.borrow().get(&pool) {
                Some(record) => {
                    let ranks = &record.service_ranks;
                    Err(Der::NOTREPLICA.err(format!("the service of pool {pool} is on ranks {ranks:?}")))
                }
                None => Err(Der::NONEXIST.err(format!("pool {pool} is not on rank {}", self.node.rank.get()))),
            },
        }
    }

    /// Why this rank's replica is out of service, if it is.
    pub(super) fn replica_failure(&self, pool: Uuid) -> Option<Error> {
        match self.pools.borrow().get(&pool)? {
            Ok(service) => service.db.replica.failure().map(|cause| Der::IO.err(cause)),
            Err(error) => Some(error.clone()),
        }
    }

    pub(super) fn has_other_replicas(&self, pool: Uuid) -> bool {
        self.shards.service_ranks(pool).is_ok_and(|ranks| ranks.iter().any(|rank| *rank != self.node.rank()))
    }

    /// Puts a pool service in place.
    pub fn add_pool(&self, pool: Uuid, service: Result<Rc<PoolService>>) {
        if let Err(error) = &service {
            tracing::error!("the service of pool {pool} is out of service: {error}");
        }
        self.pools.borrow_mut().insert(pool, service);
    }
}
