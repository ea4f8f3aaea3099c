//! [`RankPools`]: the pools that have shards on this rank.

use crate::membership::cluster::Cluster;
use crate::node::state::Node;
use daos_common::{Der, Rank, Result};
use daos_datapath::shard::pool_map::Published;
use daos_datapath::storage::directory::PoolRecord;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use uuid::Uuid;

/// This rank's shards of pools.
pub struct RankPools {
    pub(crate) node: Rc<Node>,
    pub(crate) cluster: Rc<Cluster>,
    pub(crate) records: RefCell<HashMap<Uuid, PoolRecord>>,
    /// Newest maps that this rank knows of its pools.
    pub(crate) maps: RefCell<HashMap<Uuid, Published>>,
}

impl RankPools {
    /// Has the rank that leads a pool's service asked first from now on.
    pub(crate) fn note_leader(&self, pool: Uuid, leader: Rank) {
        if let Some(record) = self.records.borrow_mut().get_mut(&pool) {
            record.service_ranks.sort_by_key(|rank| *rank != leader);
        }
    }

    /// Ranks of a pool's service, as this rank knows them.
    ///
    /// # Errors
    /// `NONEXIST`: the pool is not on this rank.
    pub fn service_ranks(&self, pool: Uuid) -> Result<Vec<Rank>> {
        match self.records.borrow().get(&pool) {
            Some(record) => Ok(record.service_ranks.clone()),
            None => Err(Der::NONEXIST.err(format!("pool {pool} is not on rank {}", self.node.rank()))),
        }
    }
}
