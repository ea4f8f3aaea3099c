//! Pool shard: one target's part of a pool, with its store, open containers, handles and rebuild state.

use super::epochs::History;
use super::handles::Handles;
use super::leases::Leases;
use super::offers::Offers;
use super::pool_map::KnownMap;
use super::pull_cursors::PullCursors;
use super::quota::Allowances;
use super::repairs::Repairs;
use super::scan_cache::ScanCache;
use super::transactions::Transactions;
use crate::runtime::budget::Budget;
use crate::shard::availability::{Availability, Stage};
use crate::storage::store::Store;
use crate::telemetry::pools::Traffic;
use daos_common::Epoch;
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_common::{Der, Error, Result};
use daos_fabric::Runtime;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_vos::VosCont;
use daos_wire::pool::RebuildProgress;
use rustc_hash::{FxHashMap, FxHashSet};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::rc::Weak;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long the destruction of a container waits for requests on it.
const DESTROY_TIMEOUT: Duration = Duration::from_secs(30);

/// An open container. Cheap to clone.
#[derive(Clone)]
pub struct Opened {
    /// Its part of the store.
    pub vos: VosCont,
    /// Its transactions.
    pub dtx: Rc<Transactions>,
}

/// One pool shard.
pub struct PoolShard {
    /// The pool.
    pub pool: Uuid,
    /// Its metrics.
    pub traffic: Traffic,
    /// Container handles known here.
    pub handles: Handles,
    /// The leases of clients.
    pub leases: Leases,
    /// What may be added to containers with a quota.
    pub allowances: Allowances,
    /// The pool's map.
    pub map: KnownMap,
    /// What others are being rebuilt with.
    pub passes: PullCursors,
    /// What others are to be rebuilt with.
    pub scan_cache: ScanCache,
    /// Who has objects for this one, while shards move.
    pub offers: Offers,
    /// Damaged data that is to be repaired.
    pub repairs: Repairs,
    /// See [`crate::rebuild::too_wide`].
    pub(crate) too_wide: RefCell<Option<TooWide>>,
    /// That scan is under way.
    pub(crate) seeks_too_wide: Cell<bool>,
    /// This one is being rebuilt.
    pub rebuilding: Cell<bool>,
    /// How far that has come, or the last time came.
    pub rebuilt: Cell<RebuildProgress>,
    /// When that began, unless it has ended.
    pub rebuild_began: Cell<Option<Instant>>,
    /// What that waits for, if it makes no progress, with the remedy.
    pub rebuild_obstacle: RefCell<Option<String>>,
    /// Shards that have moved away are being dropped here.
    pub reclaiming_shards: Cell<bool>,
    /// The moves as of which they were dropped ([`PoolMap::moved_in`]).
    pub reclaimed_as_of: Cell<u32>,
    pub(crate) availability: Availability,
    /// The failed shard that it stands for. Requests may still be using that one's store.
    pub(crate) predecessor: Weak<PoolShard>,
    store: Option<Store>,
    map_version: Cell<u32>,
    /// Transactions under way that this target leads, by the version of the map that they were placed by.
    placed: RefCell<BTreeMap<u32, usize>>,
    containers: RefCell<FxHashMap<Uuid, Opened>>,
    dying: RefCell<FxHashSet<Uuid>>,
    pub(crate) reclaiming: Cell<bool>,
    /// A shared lock: a rebuild takes 1 for each object that it is writing, and aggregation beside it takes all.
    pub(crate) rebuild_writes: Rc<Budget>,
    /// The store is being migrated, or its shards are being registered.
    pub(crate) upgrading: Cell<bool>,
    /// How far that has come.
    pub upgraded_permille: Cell<Option<u32>>,
    /// The version of the pool map by which all its shards of files were registered.
    pub(crate) registered_by: Cell<Option<u32>>,
    /// Why the last attempt to migrate the store has failed.
    pub(crate) upgrade_obstacle: RefCell<Option<Error>>,
    histories: RefCell<FxHashMap<Uuid, Rc<History>>>,
}

/// What the last scan for groups that can't be rebuilt has found.
#[derive(Clone)]
pub(crate) struct TooWide {
    pub(crate) map_version: u32,
    pub(crate) expires: Instant,
    pub(crate) groups: Groups,
}

/// How many shards a group lacks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shortage {
    /// No more than its class tolerates.
    Degraded,
    /// More.
    Unreadable,
}

/// The result of such a scan.
#[derive(Clone, Default)]
pub(crate) struct Groups {
    /// Some containers with groups that lack shards.
    pub(crate) degraded: Vec<(Uuid, Shortage)>,
    pub(crate) widths: Vec<daos_common::health::Width>,
}

impl PoolShard {
    /// A pool shard whose store is open, and does not serve yet.
    pub(crate) fn open(pool: Uuid, traffic: Traffic, store: Store) -> PoolShard {
        PoolShard { store: Some(store), ..PoolShard::closed(pool, traffic, Stage::Opened, Weak::new()) }
    }

    /// A pool shard without a store.
    pub(crate) fn closed(pool: Uuid, traffic: Traffic, stage: Stage, predecessor: Weak<PoolShard>) -> PoolShard {
        PoolShard {
            pool,
            traffic,
            handles: Handles::default(),
            leases: Leases::default(),
            allowances: Allowances::default(),
            map: KnownMap::default(),
            passes: PullCursors::default(),
            scan_cache: ScanCache::default(),
            offers: Offers::default(),
            repairs: Repairs::default(),
            too_wide: RefCell::default(),
            seeks_too_wide: Cell::default(),
            rebuilding: Cell::new(false),
            rebuilt: Cell::default(),
            rebuild_began: Cell::default(),
            rebuild_obstacle: RefCell::default(),
            reclaiming_shards: Cell::new(false),
            reclaimed_as_of: Cell::new(0),
            availability: Availability::new(stage),
            predecessor,
            store: None,
            map_version: Cell::new(0),
            placed: RefCell::default(),
            containers: RefCell::default(),
            dying: RefCell::default(),
            reclaiming: Cell::new(false),
            histories: RefCell::default(),
            rebuild_writes: Budget::new(u32::MAX.into()),
            upgrading: Cell::default(),
            upgraded_permille: Cell::default(),
            registered_by: Cell::default(),
            upgrade_obstacle: RefCell::default(),
        }
    }

    /// The store.
    ///
    /// # Errors
    /// Why the pool shard is out of service.
    pub fn store(&self) -> Result<&Store> {
        self.availability.check()?;
        Ok(self.store.as_ref().unwrap_or_else(|| unreachable!("a pool shard serves without a store")))
    }

    /// The store, even if it may not serve.
    pub(crate) fn open_store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    /// Makes the requests in progress fail, and drops the transactions with their locks.
    pub(crate) fn fail(&self, error: &Error) {
        self.availability.enter(Stage::Failed(error.clone()));
        // It gets no more maps, so nothing may be prepared or read by the last one.
        self.map_version.set(u32::MAX);
        self.revoke_all();
        drop(self.containers.take());
        if let Some(kept) = self.store.as_ref().and_then(|store| store.kept.as_ref()) {
            kept.log.fail(Der::IO.err(error.message()));
        }
    }

    /// The earliest epoch at which a transaction in progress may commit.
    pub(crate) fn oldest_transaction(&self) -> Option<Epoch> {
        self.containers.borrow().values().filter_map(|opened| opened.dtx.locks.oldest_epoch()).min()
    }

    /// Whether a container is being rolled back here.
    pub(crate) fn is_rolling_back(&self) -> bool {
        self.histories.borrow().values().any(|history| history.is_discarding())
    }

    /// Takes note of a version of the pool's map.
    pub fn learn_map_version(&self, version: u32) {
        self.map_version.set(self.map_version.get().max(version));
    }

    /// # Errors
    /// `STALE`: the sender placed by an older map than this target knows.
    pub fn check_map_version(&self, version: u32) -> Result<()> {
        let known = self.map_version.get();
        if version < known && !planted::is(Bug::StaleMapAccepted) {
            return Err(Der::STALE.err(format!("pool {}: map version {version}, now {known}", self.pool)));
        }
        Ok(())
    }

    /// Stands for a transaction under way that was placed by this version of the map.
    pub fn placed_by(self: &Rc<Self>, version: u32) -> Placed {
        *self.placed.borrow_mut().entry(version).or_default() += 1;
        Placed { shard: self.clone(), version }
    }

    /// Whether nothing is under way in a container that was placed by a map older than `version`.
    pub fn is_past(&self, cont: Uuid, version: u32) -> bool {
        let leads_older = self.placed.borrow().keys().next().is_some_and(|oldest| *oldest < version);
        !leads_older && self.containers.borrow().get(&cont).is_none_or(|opened| opened.dtx.is_past(version))
    }

    /// How far its rebuild is, or what the last one did.
    pub fn progress(&self, now: Instant) -> RebuildProgress {
        let progress = self.rebuilt.get();
        let elapsed_ms = self.rebuild_began.get().map_or(progress.elapsed_ms, |began| (now - began).as_millis() as u64);
        RebuildProgress { elapsed_ms, ..progress }
    }

    /// Whether versions may be aggregated: not while a target is being rebuilt, for what hides nothing any more may hide something
    /// there.
    pub fn may_aggregate(&self) -> bool {
        let is_rebuilt = |map: Arc<PoolMap>| map.count_targets(&[ComponentState::Up]) == 0;
        !self.rebuilding.get() && !self.map.all_rebuild() && self.map.get().is_none_or(is_rebuilt)
    }

    /// A container of the pool shard; made here when it is touched first.
    ///
    /// # Errors
    /// `CONT_DESTROYING`; `NOSPACE`; why the pool shard is out of service.
    pub fn opened(&self, cont: Uuid) -> Result<Opened> {
        if self.dying.borrow().contains(&cont) {
            return Err(Der::CONT_DESTROYING.err(format!("container {cont} is being destroyed")));
        }
        if let Some(found) = self.containers.borrow().get(&cont) {
            return Ok(found.clone());
        }
        Ok(self.keep(cont, self.store()?.vos.container(cont, true)?))
    }

    /// As [`PoolShard::opened`], for the store alone.
    ///
    /// # Errors
    /// As [`PoolShard::opened`].
    pub fn container(&self, cont: Uuid) -> Result<VosCont> {
        Ok(self.opened(cont)?.vos)
    }

    /// A container of the pool shard that is there already.
    ///
    /// # Errors
    /// As [`PoolShard::opened`].
    pub fn existing(&self, cont: Uuid) -> Result<Option<Opened>> {
        if self.dying.borrow().contains(&cont) {
            return Ok(None);
        }
        if let Some(found) = self.known(cont) {
            return Ok(Some(found));
        }
        match self.store()?.vos.container(cont, false) {
            Ok(vos) => Ok(Some(self.keep(cont, vos))),
            Err(error) if error.code() == Der::NONEXIST => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A container that was opened before.
    pub fn known(&self, cont: Uuid) -> Option<Opened> {
        self.containers.borrow().get(&cont).cloned()
    }

    fn keep(&self, cont: Uuid, vos: VosCont) -> Opened {
        self.history(cont).attach(vos.clone());
        let opened = Opened { vos, dtx: Rc::default() };
        self.containers.borrow_mut().insert(cont, opened.clone());
        opened
    }

    /// The history of a container of the pool shard.
    pub fn history(&self, cont: Uuid) -> Rc<History> {
        let mut histories = self.histories.borrow_mut();
        let new = || {
            let history = History::new(cont);
            self.known(cont).into_iter().for_each(|opened| history.attach(opened.vos));
            Rc::new(history)
        };
        histories.entry(cont).or_insert_with(new).clone()
    }

    /// See [`History::note_absence`].
    pub(crate) fn note_absence(&self, until: Epoch) {
        self.histories.borrow().values().for_each(|history| history.note_absence(until));
    }

    /// Forgets every handle.
    pub fn revoke_all(&self) {
        self.handles.revoke_all();
    }

    /// Makes a container unreachable, when requests on it are done.
    ///
    /// # Errors
    /// `BUSY`: they go on for too long; why the pool shard is out of service.
    pub async fn destroy_container(&self, cont: Uuid, runtime: &Runtime) -> Result<()> {
        self.handles.revoke_container(cont);
        let held = self.containers.borrow_mut().remove(&cont);
        held.iter().for_each(|held| held.dtx.staging.clear());
        let added = self.dying.borrow_mut().insert(cont);
        let outcome = self.destroy_when_idle(cont, runtime).await;
        if let (Err(_), Some(held)) = (&outcome, held) {
            // It lives on, and with it what its transactions hold.
            self.containers.borrow_mut().insert(cont, held);
        }
        if added {
            self.dying.borrow_mut().remove(&cont);
            self.histories.borrow_mut().remove(&cont);
            self.allowances.forget(cont);
        }
        outcome
    }

    async fn destroy_when_idle(&self, cont: Uuid, runtime: &Runtime) -> Result<()> {
        let deadline = runtime.now() + DESTROY_TIMEOUT;
        loop {
            match self.store()?.vos.destroy_container(cont) {
                Err(error) if error.code() == Der::BUSY && runtime.now() < deadline => {
                    runtime.sleep(Duration::from_millis(2)).await;
                }
                outcome => return outcome,
            }
        }
    }
}

/// See [`PoolShard::placed_by`].
pub struct Placed {
    shard: Rc<PoolShard>,
    version: u32,
}

impl Drop for Placed {
    fn drop(&mut self) {
        let mut placed = self.shard.placed.borrow_mut();
        if let Some(count) = placed.get_mut(&self.version) {
            *count -= 1;
            if *count == 0 {
                placed.remove(&self.version);
            }
        }
    }
}
