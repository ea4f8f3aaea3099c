//! The pool shards of one target.

use super::pool_shard::PoolShard;
use daos_common::{Der, Result};
use daos_wire::pool::{RebuildProgress, TierSpace};
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Instant;
use uuid::Uuid;

/// The pool shards of one target.
pub struct Shards {
    target: u32,
    by_pool: RefCell<FxHashMap<Uuid, Rc<PoolShard>>>,
}

impl Shards {
    pub(crate) fn new(target: u32) -> Shards {
        Shards { target, by_pool: RefCell::default() }
    }

    /// The shard of a pool, in service or not.
    ///
    /// # Errors
    /// `NONEXIST`: the pool has none here.
    pub fn get(&self, pool: Uuid) -> Result<Rc<PoolShard>> {
        let missing = || Der::NONEXIST.err(format!("pool {pool} has no shard on target {}", self.target));
        self.by_pool.borrow().get(&pool).cloned().ok_or_else(missing)
    }

    /// The shards that are in service.
    pub fn in_service(&self) -> Vec<Rc<PoolShard>> {
        self.by_pool.borrow().values().filter(|shard| shard.store().is_ok()).cloned().collect()
    }

    pub(crate) fn all(&self) -> Vec<Rc<PoolShard>> {
        self.by_pool.borrow().values().cloned().collect()
    }

    /// Whether a shard has been neither closed nor replaced.
    pub(crate) fn holds(&self, shard: &Rc<PoolShard>) -> bool {
        self.by_pool.borrow().get(&shard.pool).is_some_and(|other| Rc::ptr_eq(other, shard))
    }

    pub(crate) fn insert(&self, shard: Rc<PoolShard>) {
        self.by_pool.borrow_mut().insert(shard.pool, shard);
    }

    pub(crate) fn remove(&self, pool: Uuid) -> Option<Rc<PoolShard>> {
        self.by_pool.borrow_mut().remove(&pool)
    }

    pub(crate) fn clear(&self) {
        self.by_pool.borrow_mut().clear();
    }

    /// Space of a pool shard: SCM, data tier.
    ///
    /// # Errors
    /// As [`Shards::get`].
    pub fn space(&self, pool: Uuid) -> Result<[TierSpace; 2]> {
        let shard = self.get(pool)?;
        let space = shard.open_store().map_or_else(|| shard.store(), Ok)?.vos.space();
        Ok([
            TierSpace { total: space.arena_total, free: space.arena_free },
            TierSpace { total: space.blob_total, free: space.blob_free },
        ])
    }

    /// Progress of a shard's rebuild.
    ///
    /// # Errors
    /// As [`Shards::get`].
    pub fn rebuilt(&self, pool: Uuid, now: Instant) -> Result<RebuildProgress> {
        Ok(self.get(pool)?.progress(now))
    }

    /// Forgets container handles.
    pub fn revoke(&self, pool: Uuid, handles: &[Uuid]) {
        if let Ok(shard) = self.get(pool) {
            shard.handles.revoke(handles);
        }
    }
}
