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
use daos_common::health::{self, Frozen, Health};
use daos_common::placement::{Layout, Placer, Spread};
use daos_common::pool_map::{self, ComponentState, PoolMap};
use daos_common::{Der, ObjectId, Rank, Result, UnitOid};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire::pool::PoolMapReply;
use daos_wire::tx::TxTarget;
use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use uuid::Uuid;

/// A version of a pool's map, with the health of its containers.
#[derive(Clone)]
pub struct Published {
    /// The map.
    pub map: Arc<PoolMap>,
    /// What goes with it.
    pub health: Arc<Health>,
}

impl From<PoolMapReply> for Published {
    fn from(news: PoolMapReply) -> Published {
        Published { map: Arc::new(news.map), health: Arc::new(news.health) }
    }
}

/// Where rebuild and reclaim find the shards of a container's objects: by the map, but frozen groups where they were.
pub struct Locator {
    placer: Rc<Placer>,
    frozen: Option<Rc<Frozen>>,
}

impl Locator {
    /// The layout of an object.
    ///
    /// # Errors
    /// As [`Placer::layout`].
    pub fn layout(&self, oid: ObjectId) -> Result<Layout> {
        let mut layout = self.placer.layout(oid)?;
        if let Some(frozen) = &self.frozen {
            frozen.apply(oid, &mut layout);
        }
        Ok(layout)
    }

    /// Whether a shard is of a frozen group that is being recovered.
    pub fn recovers(&self, oid: UnitOid) -> bool {
        self.frozen.as_ref().is_some_and(|frozen| frozen.is_recovering() && frozen.holds(oid))
    }
}

/// The map of a share's pool.
#[derive(Default)]
pub struct KnownMap {
    map: RefCell<Option<Arc<PoolMap>>>,
    health: RefCell<Arc<Health>>,
    is_moving: Cell<bool>,
    is_recovering: Cell<bool>,
    /// Some container is unclean, or has frozen groups.
    has_losses: Cell<bool>,
    frozen: RefCell<FxHashMap<Uuid, Option<Rc<Frozen>>>>,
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

    /// Whether all targets take part in a rebuild: shards move, or frozen groups are being recovered.
    pub fn all_rebuild(&self) -> bool {
        self.is_moving.get() || self.is_recovering.get()
    }

    /// The health of the containers.
    pub fn health(&self) -> Arc<Health> {
        self.health.borrow().clone()
    }

    /// Whether some container is unclean, or has frozen groups.
    pub fn has_losses(&self) -> bool {
        self.has_losses.get()
    }

    /// Whether all groups of a container are frozen, so that rebuild and reclaim have nothing to do in it.
    pub fn excludes(&self, cont: Uuid) -> bool {
        self.get().is_some_and(|map| self.health.borrow().losses.excludes(&map, cont))
    }

    fn frozen(&self, cont: Uuid) -> Result<Option<Rc<Frozen>>> {
        if let Some(frozen) = self.frozen.borrow().get(&cont) {
            return Ok(frozen.clone());
        }
        let Some(map) = self.get() else { return Ok(None) };
        let frozen = self.health.borrow().losses.frozen(&map, cont)?.map(Rc::new);
        self.frozen.borrow_mut().insert(cont, frozen.clone());
        Ok(frozen)
    }

    /// That shards of a container may be read and written.
    ///
    /// # Errors
    /// `RF`: the container is unclean; `INPROGRESS`: one is of a frozen group.
    pub fn check_usable(&self, cont: Uuid, mut shards: impl Iterator<Item = UnitOid>) -> Result<()> {
        if self.health.borrow().is_unclean(cont) {
            return Err(health::unclean(cont));
        }
        match self.frozen(cont)?.and_then(|frozen| shards.find(|oid| frozen.holds(*oid))) {
            None => Ok(()),
            Some(UnitOid { oid, .. }) => Err(Der::INPROGRESS.err(format!(
                "object {oid} is frozen: it has lost more shards than its class tolerates. It is recovered when their ranks are \
                 back, or without them when container {cont} is set healthy (daos container set-prop status:healthy)"
            ))),
        }
    }

    /// Takes a map if it is newer; whether it was.
    fn learn(&self, Published { map, health }: Published) -> bool {
        if map.version <= self.version() {
            return false;
        }
        self.is_moving.set(map.is_moving());
        self.is_recovering.set(health.losses.recovering(&map).next().is_some());
        self.has_losses.set(!health.losses.is_empty() || !health.unclean.is_empty());
        self.health.replace(health);
        self.frozen.borrow_mut().clear();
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

    /// Finds the shards of a container.
    ///
    /// # Errors
    /// `INPROGRESS`: there is no map yet; `INVAL`.
    pub fn locator(&self, cont: Uuid, spread: Spread) -> Result<Locator> {
        Ok(Locator { placer: self.placer(spread)?, frozen: self.frozen(cont)? })
    }

    fn placer(&self, spread: Spread) -> Result<Rc<Placer>> {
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
        self.shared_confirmation(share, spell).await?;
        self.check_contact(share)
    }

    /// Asks for the newest map if a container is unclean by the known one: nothing else tells a target that has missed its change.
    pub async fn confirm_unclean(self: &Rc<Self>, share: &Rc<Share>, cont: Uuid) {
        if share.map.health().is_unclean(cont)
            && let Some(spell) = self.contact.spell(self.runtime.now())
            && let Err(error) = self.shared_confirmation(share, spell).await
        {
            tracing::debug!("pool {}: {error}", share.pool);
        }
    }

    /// Asks the pool service for the map, once for all who need it.
    fn shared_confirmation(self: &Rc<Self>, share: &Rc<Share>, spell: u64) -> Confirmation {
        let mut confirming = share.map.confirming.borrow_mut();
        let under_way = confirming.take().filter(|(of, asked)| *of == spell && asked.peek().is_none());
        confirming.insert(under_way.unwrap_or_else(|| (spell, self.confirm_map(share, spell)))).1.clone()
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
    pub fn learn_map(self: &Rc<Self>, share: &Rc<Share>, news: Published) -> Result<()> {
        // What is written by this map is later than it is.
        self.clock.merge(news.map.made_at)?;
        share.learn_map_version(news.map.version);
        if share.map.learn(news) {
            if let Ok(store) = share.store() {
                store.vos.set_rebuild_reserve(share.map.health().rebuild_reserve);
            }
            share.outgoing.clear();
            match share.map.all_rebuild() || self.own_state(share) == Some(ComponentState::Up) {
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
        known.learn(Published { map: Arc::new(PoolMap { version: 1, ..PoolMap::default() }), health: Arc::default() });
        assert!(left.iter_mut().all(|waiter| waiter.try_recv() == Ok(Some(()))));
    }
}
