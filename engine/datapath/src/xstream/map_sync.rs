//! Keeps a pool shard's map current.
//!
//! The pool service pushes each new map to every engine. A request that was placed by a newer one waits until that is fetched, so a
//! target's map is at least as new as its callers'.
//!
//! That is not enough for reads: a partitioned engine and its clients may both have missed a change. So a pool that spans ranks is read
//! only under the read lease ([`crate::runtime::lease`]), with a map that the pool service has confirmed since the lease began, or under a
//! lease of that service.

use super::state::Target;
use crate::shard::pool_map::{Confirmation, Published};
use crate::shard::pool_shard::PoolShard;
use daos_common::pool_map::ComponentState;
use daos_common::{Der, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire::tx::TxTarget;
use futures_util::FutureExt;
use std::rc::Rc;
use std::time::Instant;
use uuid::Uuid;

impl Target {
    /// Makes sure that a pool shard's map is at least of a version.
    ///
    /// # Errors
    /// What asking the pool service says.
    pub async fn ensure_map(self: &Rc<Self>, shard: &Rc<PoolShard>, version: u32) -> Result<()> {
        if shard.map.version() >= version.max(1) {
            return Ok(());
        }
        let (rank, map) = self.service.get()?.pool_map(shard.pool, version).await?;
        self.set_rank(rank);
        self.learn_map(shard, map)
    }

    /// Makes sure that reads of a pool shard miss nothing that happened while this engine was cut off from the others.
    ///
    /// # Errors
    /// `INPROGRESS`: it is cut off, or was, and the pool service still takes it for dead; what asking that says.
    pub async fn catch_up(self: &Rc<Self>, shard: &Rc<PoolShard>) -> Result<()> {
        let Err(error) = self.check_lease(shard) else { return Ok(()) };
        let generation = self.lease.generation(self.runtime.now()).ok_or(error)?;
        self.shared_confirmation(shard, generation).await?;
        self.check_lease(shard)
    }

    /// Asks for the newest map if a container is unclean by the known one: nothing else tells a target that has missed its change.
    pub async fn confirm_unclean(self: &Rc<Self>, shard: &Rc<PoolShard>, cont: Uuid) {
        if shard.map.health().is_unclean(cont)
            && let Some(generation) = self.lease.generation(self.runtime.now())
            && let Err(error) = self.shared_confirmation(shard, generation).await
        {
            tracing::debug!("pool {}: {error}", shard.pool);
        }
    }

    /// Asks the pool service for the map, once for all who need it.
    fn shared_confirmation(self: &Rc<Self>, shard: &Rc<PoolShard>, generation: u64) -> Confirmation {
        let mut confirming = shard.map.confirming.borrow_mut();
        let under_way = confirming.take().filter(|(of, asked)| *of == generation && asked.peek().is_none());
        confirming.insert(under_way.unwrap_or_else(|| (generation, self.confirm_map(shard, generation)))).1.clone()
    }

    fn confirm_map(self: &Rc<Self>, shard: &Rc<PoolShard>, generation: u64) -> Confirmation {
        // The pool shard keeps this, so this must not keep the pool shard.
        let (target, pool, shard) = (self.clone(), shard.pool, Rc::downgrade(shard));
        let ask = async move {
            let map = target.service.get()?.newest_pool_map(pool).await?;
            let shard = shard.upgrade().ok_or_else(|| Der::NONEXIST.err(format!("pool {pool} has no shard here")))?;
            target.learn_map(&shard, map)?;
            shard.map.confirmed.set(Some(generation));
            Ok(())
        };
        ask.boxed_local().shared()
    }

    /// That what is read of a pool shard now can't be old.
    ///
    /// # Errors
    /// `INPROGRESS`: [`Target::catch_up`] is needed first.
    pub fn check_lease(&self, shard: &PoolShard) -> Result<()> {
        let generation = self.lease.generation(self.runtime.now());
        let is_confirmed = generation.is_some() && generation == shard.map.confirmed.get();
        let is_leased = || shard.map.leased_until.get().is_some_and(|until| self.runtime.now() < until);
        match is_confirmed || is_leased() || shard.map.is_local() || planted::is(Bug::LeaseIgnored) {
            true => Ok(()),
            false => Err(Der::INPROGRESS.err("the engine has no read lease: it has lost contact with others")),
        }
    }

    /// Takes a lease of a pool's service, with the map that goes with it.
    ///
    /// # Errors
    /// `NONEXIST`: the pool has no shard here; as [`Target::learn_map`].
    pub fn take_pool_lease(self: &Rc<Self>, pool: Uuid, map: Published, until: Instant) -> Result<()> {
        let shard = self.shards.get(pool)?;
        self.learn_map(&shard, map)?;
        shard.map.leased_until.set(Some(until));
        Ok(())
    }

    /// Takes a pool's map, and does what follows for this target.
    ///
    /// # Errors
    /// `HLC_SYNC`: this host's clock is far behind.
    pub fn learn_map(self: &Rc<Self>, shard: &Rc<PoolShard>, news: Published) -> Result<()> {
        // What is written by this map is later than it is.
        self.clock.merge(news.map.made_at)?;
        shard.learn_map_version(news.map.version);
        let took_part = self.own_state(shard).is_some_and(ComponentState::takes_part);
        let absence = (!took_part || news.map.version > shard.map.version() + 1).then_some(news.map.made_at);
        if shard.map.learn(news) {
            absence.into_iter().for_each(|until| shard.note_absence(until));
            if let Some(store) = shard.open_store() {
                let health = shard.map.health();
                store.vos.set_rebuild_reserve(health.rebuild_reserve);
                if let Some(bytes) = health.data_threshold_bytes {
                    store.vos.set_blob_threshold(bytes);
                }
            }
            shard.scan_cache.clear();
            shard.offers.clear();
            if shard.store().is_ok() {
                (self.on_new_map)(self, shard);
            }
        }
        Ok(())
    }

    /// What the pool's map says of this target.
    pub fn own_state(&self, shard: &PoolShard) -> Option<ComponentState> {
        shard.map.target(self.address()).map(|target| target.state)
    }

    /// This target's place in the system.
    pub fn address(&self) -> TxTarget {
        TxTarget { rank: self.rank.get(), target: self.index }
    }
}
