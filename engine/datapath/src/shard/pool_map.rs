//! A pool shard's copy of the pool map and of its containers' health, with cached placement.

use crate::runtime::signal::{Notified, Signal};
use daos_common::health::{Frozen, Health};
use daos_common::lost::{LostData, LostGroups};
use daos_common::placement::{Layout, Placer, Spread};
use daos_common::pool_map::PoolMap;
use daos_common::{Der, ObjectId, Rank, Result, UnitOid, health, pool_map};
use daos_wire::pool::PoolMapReply;
use daos_wire::tx::TxTarget;

use futures_util::future::{LocalBoxFuture, Shared};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;
use uuid::Uuid;

/// A version of a pool's map, with the health of its containers.
#[derive(Clone)]
pub struct Published {
    /// The map.
    pub map: Arc<PoolMap>,
    /// What goes with it.
    pub health: Arc<Health>,
    /// The loss records, if [`Health::has_lost_data`].
    pub lost: Arc<LostData>,
}

impl From<PoolMapReply> for Published {
    fn from(news: PoolMapReply) -> Published {
        Published { map: Arc::new(news.map), health: Arc::new(news.health), lost: Arc::default() }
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

/// The map of a pool shard's pool.
#[derive(Default)]
pub struct KnownMap {
    map: RefCell<Option<Arc<PoolMap>>>,
    health: RefCell<Arc<Health>>,
    is_moving: Cell<bool>,
    is_recovering: Cell<bool>,
    is_reintegrating: Cell<bool>,
    /// Some container is unclean, or has frozen or lost groups.
    has_losses: Cell<bool>,
    frozen: RefCell<FxHashMap<Uuid, Option<Rc<Frozen>>>>,
    lost: RefCell<Arc<LostData>>,
    lost_groups: RefCell<FxHashMap<Uuid, Option<Rc<LostGroups>>>>,
    /// Where the targets of each rank begin in it: a transaction looks up each participant.
    firsts: RefCell<FxHashMap<Rank, u32>>,
    placers: RefCell<HashMap<Spread, Rc<Placer>>>,
    changes: Signal,
    /// The lease generation in which the pool service confirmed it.
    pub(crate) confirmed: Cell<Option<u64>>,
    /// The end of the lease that the pool service has granted.
    pub(crate) leased_until: Cell<Option<Instant>>,
    /// Under way to the pool service, for the generation.
    pub(crate) confirming: RefCell<Option<(u64, Confirmation)>>,
}

pub(crate) type Confirmation = Shared<LocalBoxFuture<'static, Result<()>>>;

impl KnownMap {
    /// Its version; 0 before there is one.
    pub fn version(&self) -> u32 {
        self.map.borrow().as_ref().map_or(0, |map| map.version)
    }

    /// The map, once there is one.
    pub fn get(&self) -> Option<Arc<PoolMap>> {
        self.map.borrow().clone()
    }

    /// The map with all that came with it.
    pub(crate) fn published(&self) -> Option<Published> {
        Some(Published { map: self.get()?, health: self.health(), lost: self.lost.borrow().clone() })
    }

    /// Whether shards are on their way to other targets.
    pub fn is_moving(&self) -> bool {
        self.is_moving.get()
    }

    /// Whether all targets take part in a rebuild: shards move, or frozen groups are being recovered.
    pub fn all_rebuild(&self) -> bool {
        self.is_moving.get() || self.is_recovering.get()
    }

    /// Whether a target is back, and not rebuilt yet.
    pub(crate) fn is_reintegrating(&self) -> bool {
        self.is_reintegrating.get()
    }

    /// As [`LostData::predates_loss`].
    pub(crate) fn predates_loss(&self, cont: Uuid, oid: ObjectId) -> bool {
        self.lost.borrow().predates_loss(cont, oid)
    }

    /// The health of the containers.
    pub fn health(&self) -> Arc<Health> {
        self.health.borrow().clone()
    }

    /// Whether some container is unclean, or has frozen or lost groups.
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

    /// The groups of a container that have lost data; `None` if it has no loss record.
    ///
    /// # Errors
    /// As [`LostData::groups`].
    pub fn lost_groups(&self, cont: Uuid) -> Result<Option<Rc<LostGroups>>> {
        if !self.lost.borrow().knows(cont) {
            return Ok(None);
        }
        if let Some(lost) = self.lost_groups.borrow().get(&cont) {
            return Ok(lost.clone());
        }
        let Some(map) = self.get() else { return Ok(None) };
        let lost = self.lost.borrow().groups(&map, cont)?.map(Rc::new);
        self.lost_groups.borrow_mut().insert(cont, lost.clone());
        Ok(lost)
    }

    /// That shards of a container may be read and written.
    ///
    /// # Errors
    /// `RF`: the container is unclean; `INPROGRESS`: one is of a frozen group.
    pub fn check_usable(&self, cont: Uuid, shards: impl Iterator<Item = UnitOid>) -> Result<()> {
        if self.health.borrow().is_unclean(cont) {
            return Err(health::unclean(cont));
        }
        self.check_unfrozen(cont, shards)
    }

    /// Checks that none of these shards belongs to a frozen group.
    ///
    /// # Errors
    /// `INPROGRESS`.
    pub(crate) fn check_unfrozen(&self, cont: Uuid, mut shards: impl Iterator<Item = UnitOid>) -> Result<()> {
        match self.frozen(cont)?.and_then(|frozen| shards.find(|oid| frozen.holds(*oid))) {
            None => Ok(()),
            Some(UnitOid { oid, .. }) => Err(Der::INPROGRESS.err(format!(
                "object {oid} is frozen: it has lost more shards than its class tolerates. It is recovered when their ranks are \
                 back, or without them when container {cont} is set healthy (daos container set-prop status:healthy)"
            ))),
        }
    }

    /// Takes a map if it is newer; whether it was.
    pub(crate) fn learn(&self, Published { map, health, lost }: Published) -> bool {
        if map.version <= self.version() {
            return false;
        }
        self.is_moving.set(map.is_moving());
        self.is_reintegrating.set(map.count_targets(&[pool_map::ComponentState::Up]) > 0);
        self.is_recovering.set(health.losses.recovering(&map).next().is_some());
        self.has_losses.set(!health.losses.is_empty() || !health.unclean.is_empty() || lost.has_records());
        self.lost.replace(lost);
        self.lost_groups.borrow_mut().clear();
        self.health.replace(health);
        self.frozen.borrow_mut().clear();
        let firsts = map.targets.iter().filter(|target| target.index == 0);
        self.firsts.replace(firsts.map(|target| (target.rank, target.id)).collect());
        self.map.replace(Some(map));
        self.placers.borrow_mut().clear();
        self.changes.notify();
        true
    }

    /// Resolves when there is a newer map.
    pub fn changed(&self) -> Notified {
        self.changes.notified()
    }

    /// The map as the pool has it for a target; `None` if there is no map or no such target.
    pub fn target(&self, target: TxTarget) -> Option<pool_map::Target> {
        let id = self.firsts.borrow().get(&target.rank)?.checked_add(target.target)?;
        self.map.borrow().as_ref()?.targets.get(id as usize).filter(|found| found.rank == target.rank).cloned()
    }

    /// Whether the pool is on one rank alone, as far as is known.
    pub(crate) fn is_local(&self) -> bool {
        self.firsts.borrow().len() < 2
    }

    /// Finds the shards of a container.
    ///
    /// # Errors
    /// `INPROGRESS`: there is no map yet; `INVAL`.
    pub fn locator(&self, cont: Uuid, spread: Spread) -> Result<Locator> {
        Ok(Locator { placer: self.placer(spread)?, frozen: self.frozen(cont)? })
    }

    pub(crate) fn placer(&self, spread: Spread) -> Result<Rc<Placer>> {
        if let Some(placer) = self.placers.borrow().get(&spread) {
            return Ok(placer.clone());
        }
        let map = self.get().ok_or_else(|| Der::INPROGRESS.err("the pool's map is not known yet"))?;
        let placer = Rc::new(Placer::of(&map, spread)?);
        self.placers.borrow_mut().insert(spread, placer.clone());
        Ok(placer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    /// Aim: a new map ends the wait for one.
    #[test]
    fn a_new_map_is_signalled() {
        let known = KnownMap::default();
        let mut changed = known.changed();
        assert!((&mut changed).now_or_never().is_none());
        known.learn(Published {
            map: Arc::new(PoolMap { version: 1, ..PoolMap::default() }),
            health: Arc::default(),
            lost: Arc::default(),
        });
        assert!(changed.now_or_never().is_some());
    }
}
