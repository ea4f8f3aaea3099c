//! What a target knows of a pool's map.
//!
//! The pool service pushes a new map to every engine; a request that was placed by a newer one than is known here waits until
//! that is fetched. So a target always works by a map that is at least as new as those of its callers.
//!
//! That is not enough for reads: an engine that was cut off, and its clients with it, may not know that the others went on
//! without it. So what is read of a pool on several ranks is answered only in contact with the others
//! ([`crate::contact`]), and with a map that the pool service has confirmed since that began.

use super::Target;
use super::share::Share;
use daos_common::placement::{Placer, Spread};
use daos_common::planted::{self, Bug};
use daos_common::pool_map::{self, ComponentState, PoolMap};
use daos_common::wire::tx::TxTarget;
use daos_common::{Der, Rank, Result};
use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

/// The map of a share's pool.
#[derive(Default)]
pub struct KnownMap {
    map: RefCell<Option<Arc<PoolMap>>>,
    is_moving: Cell<bool>,
    /// Where the targets of each rank begin in it: a transaction looks up each participant.
    firsts: RefCell<FxHashMap<Rank, u32>>,
    placers: RefCell<HashMap<Spread, Rc<Placer>>>,
    waiting: RefCell<Vec<oneshot::Sender<()>>>,
    /// The spell of contact in which the pool service confirmed it.
    confirmed: Cell<Option<u64>>,
    /// Under way to the pool service, for the spell.
    confirming: RefCell<Option<(u64, Confirmation)>>,
}

type Confirmation = Shared<LocalBoxFuture<'static, Result<()>>>;

impl KnownMap {
    /// Its version; 0 before there is one.
    pub fn version(&self) -> u32 {
        self.map.borrow().as_ref().map_or(0, |map| map.version)
    }

    /// The map, once there is one.
    pub fn get(&self) -> Option<Arc<PoolMap>> {
        self.map.borrow().clone()
    }

    /// Whether shards are on their way to other targets.
    pub fn is_moving(&self) -> bool {
        self.is_moving.get()
    }

    /// Takes a map if it is newer; whether it was.
    fn learn(&self, map: Arc<PoolMap>) -> bool {
        if map.version <= self.version() {
            return false;
        }
        self.is_moving.set(map.is_moving());
        let firsts = map.targets.iter().filter(|target| target.index == 0);
        self.firsts.replace(firsts.map(|target| (target.rank, target.id)).collect());
        self.map.replace(Some(map));
        self.placers.borrow_mut().clear();
        for waiter in self.waiting.take() {
            // Who waits no longer needs no word.
            let _ = waiter.send(());
        }
        true
    }

    /// Resolves when there is a newer map.
    pub fn changed(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.waiting.borrow_mut();
        // Not each time: every transaction that was prepared lately is among them.
        if waiting.len() == waiting.capacity() {
            waiting.retain(|waiter| !waiter.is_canceled());
            let left = waiting.len();
            waiting.reserve(left);
        }
        waiting.push(sender);
        receiver
    }

    /// The map as the pool has it for a target; `None` if there is no map or no such target.
    pub fn target(&self, target: TxTarget) -> Option<pool_map::Target> {
        let id = self.firsts.borrow().get(&target.rank)?.checked_add(target.target)?;
        self.map.borrow().as_ref()?.targets.get(id as usize).filter(|found| found.rank == target.rank).cloned()
    }

    /// Whether the pool is on one rank alone, as far as is known.
    fn is_local(&self) -> bool {
        self.firsts.borrow().len() < 2
    }

    /// Places objects of containers with this spread.
    ///
    /// # Errors
    /// `INPROGRESS`: there is no map yet; `INVAL`.
    pub fn placer(&self, spread: Spread) -> Result<Rc<Placer>> {
        if let Some(placer) = self.placers.borrow().get(&spread) {
            return Ok(placer.clone());
        }
        let map = self.get().ok_or_else(|| Der::INPROGRESS.err("the pool's map is not known yet"))?;
        let placer = Rc::new(Placer::of(&map, spread)?);
        self.placers.borrow_mut().insert(spread, placer.clone());
        Ok(placer)
    }
}

impl Target {
    /// Makes sure that a share's map is at least of a version.
    ///
    /// # Errors
    /// What asking the pool service says.
    pub async fn ensure_map(self: &Rc<Self>, share: &Rc<Share>, version: u32) -> Result<()> {
        if share.map.version() >= version.max(1) {
            return Ok(());
        }
        let (rank, map) = self.service()?.pool_map(share.pool, version).await?;
        self.set_rank(rank);
        self.learn_map(share, map)
    }

    /// Makes sure that reads of a share miss nothing that happened while this engine was cut off from the others.
    ///
    /// # Errors
    /// `INPROGRESS`: it is cut off, or was, and the pool service still takes it for dead; what asking that says.
    pub async fn catch_up(self: &Rc<Self>, share: &Rc<Share>) -> Result<()> {
        let Err(error) = self.check_contact(share) else { return Ok(()) };
        let spell = self.contact.spell(self.runtime.now()).ok_or(error)?;
        let confirmation = {
            let mut confirming = share.map.confirming.borrow_mut();
            let under_way = confirming.take().filter(|(of, asked)| *of == spell && asked.peek().is_none());
            confirming.insert(under_way.unwrap_or_else(|| (spell, self.confirm_map(share, spell)))).1.clone()
        };
        confirmation.await?;
        self.check_contact(share)
    }

    fn confirm_map(self: &Rc<Self>, share: &Rc<Share>, spell: u64) -> Confirmation {
        // The share keeps this, so this must not keep the share.
        let (target, pool, share) = (self.clone(), share.pool, Rc::downgrade(share));
        let ask = async move {
            let map = target.service()?.newest_pool_map(pool).await?;
            let share = share.upgrade().ok_or_else(|| Der::NONEXIST.err(format!("pool {pool} has no share here")))?;
            target.learn_map(&share, map)?;
            share.map.confirmed.set(Some(spell));
            Ok(())
        };
        ask.boxed_local().shared()
    }

    /// That what is read of a share now can't be old.
    ///
    /// # Errors
    /// `INPROGRESS`: [`Target::catch_up`] is needed first.
    pub fn check_contact(&self, share: &Share) -> Result<()> {
        let spell = self.contact.spell(self.runtime.now());
        let is_confirmed = spell.is_some() && spell == share.map.confirmed.get();
        match is_confirmed || share.map.is_local() || planted::is(Bug::ContactIgnored) {
            true => Ok(()),
            false => Err(Der::INPROGRESS.err("the engine has lost contact with most others")),
        }
    }

    /// Takes a pool's map, and does what follows for this target.
    ///
    /// # Errors
    /// `HLC_SYNC`: this host's clock is far behind.
    pub fn learn_map(self: &Rc<Self>, share: &Rc<Share>, map: Arc<PoolMap>) -> Result<()> {
        // What is written by this map is later than it is.
        self.clock.merge(map.made_at)?;
        share.learn_map_version(map.version);
        if share.map.learn(map) {
            share.outgoing.clear();
            match share.map.is_moving() || self.own_state(share) == Some(ComponentState::Up) {
                true => super::fill::begin(self, share),
                false => super::leftovers::begin(self, share),
            }
        }
        Ok(())
    }

    /// What the pool's map says of this target.
    pub fn own_state(&self, share: &Share) -> Option<ComponentState> {
        share.map.target(self.address()).map(|target| target.state)
    }

    /// This target's place in the system.
    pub fn address(&self) -> TxTarget {
        TxTarget { rank: self.rank.get(), target: self.index }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a new map wakes all who still wait, and those who don't don't pile up.
    #[test]
    fn waiters_that_left_are_forgotten() {
        let known = KnownMap::default();
        let mut left: Vec<_> = (0..10_000).map(|_| known.changed()).step_by(100).collect();
        assert!(known.waiting.borrow().len() <= 4 * left.len());
        known.learn(Arc::new(PoolMap { version: 1, ..PoolMap::default() }));
        assert!(left.iter_mut().all(|waiter| waiter.try_recv() == Ok(Some(()))));
    }
}
