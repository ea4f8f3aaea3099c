//! A target's share of one pool: its store, its blob, its open containers and handles.

use super::handles::Handles;
use super::history::History;
use super::listing::Outgoing;
use super::map::KnownMap;
use super::metadata::Kept;
use super::source::Passes;
use crate::dtx::Transactions;
use crate::telemetry::Traffic;
use daos_blob::Blob;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_common::{Der, Epoch, Error, Result};
use daos_fabric::Runtime;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_vos::{VosCont, VosPool};
use daos_wire::pool::FillProgress;
use rustc_hash::{FxHashMap, FxHashSet};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Nodes freed before the thread turns to requests again.
const RECLAIM_STEPS: usize = 128;
/// How long the destruction of a container waits for requests on it.
const DESTROY_PATIENCE: Duration = Duration::from_secs(30);

/// So much further than it has to, a store remembers the clock: 0.1 s, so that few reads write.
const REMEMBERED_AHEAD: Epoch = 100_000_000 * UNITS_PER_NS;

/// Where the data is.
pub struct Store {
    /// Trees and small values.
    pub vos: VosPool,
    /// Large values; `None` without a data tier.
    pub blob: Option<Blob>,
    /// What keeps the trees durable where the arena isn't.
    pub kept: Option<Kept>,
}

impl Store {
    /// Makes sure that no later life of this target gives an epoch up to this one. What is read from now on is answered when that is
    /// durable.
    ///
    /// # Errors
    /// `IO`: the medium failed.
    pub fn remember(&self, epoch: Epoch) -> Result<()> {
        match epoch > self.vos.newest_epoch()? {
            true => self.vos.remember_epoch(epoch.saturating_add(REMEMBERED_AHEAD)),
            false => Ok(()),
        }
    }
}

/// An open container. Cheap to clone.
#[derive(Clone)]
pub struct Opened {
    /// Its part of the store.
    pub vos: VosCont,
    /// Its transactions.
    pub dtx: Rc<Transactions>,
}

/// One share.
pub struct Share {
    /// The pool.
    pub pool: Uuid,
    /// Its metrics.
    pub traffic: Traffic,
    /// Container handles known here.
    pub handles: Handles,
    /// The pool's map.
    pub map: KnownMap,
    /// What others are being filled with.
    pub passes: Passes,
    /// What others are to be filled with.
    pub outgoing: Outgoing,
    /// This one is being filled.
    pub filling: Cell<bool>,
    /// How far that has come, or the last time came.
    pub filled: Cell<FillProgress>,
    /// When that began, unless it has ended.
    pub fill_began: Cell<Option<Instant>>,
    /// Shards that have moved away are being dropped here.
    pub dropping: Cell<bool>,
    /// The moves as of which they were dropped ([`PoolMap::moved_in`]).
    pub dropped_as_of: Cell<u32>,
    store: Result<Store>,
    map_version: Cell<u32>,
    /// Transactions under way that this target leads, by the version of the map that they were placed by.
    placed: RefCell<BTreeMap<u32, usize>>,
    containers: RefCell<FxHashMap<Uuid, Opened>>,
    dying: RefCell<FxHashSet<Uuid>>,
    reclaiming: Cell<bool>,
    histories: RefCell<FxHashMap<Uuid, Rc<History>>>,
}

impl Share {
    /// A share, or why it is out of service.
    pub fn new(pool: Uuid, traffic: Traffic, store: Result<Store>) -> Share {
        Share {
            pool,
            traffic,
            handles: Handles::default(),
            map: KnownMap::default(),
            passes: Passes::default(),
            outgoing: Outgoing::default(),
            filling: Cell::new(false),
            filled: Cell::default(),
            fill_began: Cell::default(),
            dropping: Cell::new(false),
            dropped_as_of: Cell::new(0),
            store,
            map_version: Cell::new(0),
            placed: RefCell::default(),
            containers: RefCell::default(),
            dying: RefCell::default(),
            reclaiming: Cell::new(false),
            histories: RefCell::default(),
        }
    }

    /// The store.
    ///
    /// # Errors
    /// Why the share is out of service.
    pub fn store(&self) -> Result<&Store> {
        self.store.as_ref().map_err(Error::clone)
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
        Placed { share: self.clone(), version }
    }

    /// Whether nothing is under way in a container that was placed by a map older than `version`.
    pub fn is_past(&self, cont: Uuid, version: u32) -> bool {
        let leads_older = self.placed.borrow().keys().next().is_some_and(|oldest| *oldest < version);
        !leads_older && self.containers.borrow().get(&cont).is_none_or(|opened| opened.dtx.is_past(version))
    }

    /// How far its rebuild is, or what the last one did.
    pub fn progress(&self, now: Instant) -> FillProgress {
        let progress = self.filled.get();
        let elapsed_ms = self.fill_began.get().map_or(progress.elapsed_ms, |began| (now - began).as_millis() as u64);
        FillProgress { elapsed_ms, ..progress }
    }

    /// Whether versions may be merged: not while a target is being filled, for what hides nothing any more may hide something
    /// there.
    pub fn may_merge(&self) -> bool {
        let is_filled = |map: Arc<PoolMap>| map.count_targets(&[ComponentState::Up]) == 0;
        !self.filling.get() && !self.map.all_rebuild() && self.map.get().is_none_or(is_filled)
    }

    /// A container of the share; made here when it is touched first.
    ///
    /// # Errors
    /// `CONT_DESTROYING`; `NOSPACE`; why the share is out of service.
    pub fn opened(&self, cont: Uuid) -> Result<Opened> {
        if self.dying.borrow().contains(&cont) {
            return Err(Der::CONT_DESTROYING.err(format!("container {cont} is being destroyed")));
        }
        if let Some(found) = self.containers.borrow().get(&cont) {
            return Ok(found.clone());
        }
        Ok(self.keep(cont, self.store()?.vos.container(cont, true)?))
    }

    /// As [`Share::opened`], for the store alone.
    ///
    /// # Errors
    /// As [`Share::opened`].
    pub fn container(&self, cont: Uuid) -> Result<VosCont> {
        Ok(self.opened(cont)?.vos)
    }

    /// A container of the share that is there already.
    ///
    /// # Errors
    /// As [`Share::opened`].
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
        let opened = Opened { vos, dtx: Rc::default() };
        self.containers.borrow_mut().insert(cont, opened.clone());
        opened
    }

    /// The history of a container of the share.
    pub fn history(&self, cont: Uuid) -> Rc<History> {
        let mut histories = self.histories.borrow_mut();
        histories.entry(cont).or_insert_with(|| Rc::new(History::new(cont))).clone()
    }

    /// Forgets every handle.
    pub fn revoke_all(&self) {
        self.handles.revoke_where(|_| true);
    }

    /// Makes a container unreachable, when requests on it are done.
    ///
    /// # Errors
    /// `BUSY`: they go on for too long; why the share is out of service.
    pub async fn destroy_container(&self, cont: Uuid, runtime: &Runtime) -> Result<()> {
        self.handles.revoke_where(|grant| grant.cont == cont);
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
        }
        outcome
    }

    async fn destroy_when_idle(&self, cont: Uuid, runtime: &Runtime) -> Result<()> {
        let deadline = runtime.now() + DESTROY_PATIENCE;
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

/// See [`Share::placed_by`].
pub struct Placed {
    share: Rc<Share>,
    version: u32,
}

impl Drop for Placed {
    fn drop(&mut self) {
        let mut placed = self.share.placed.borrow_mut();
        if let Some(count) = placed.get_mut(&self.version) {
            *count -= 1;
            if *count == 0 {
                placed.remove(&self.version);
            }
        }
    }
}

/// Frees what destroyed containers of a share held, in slices between requests. One such task runs per share.
pub fn reclaim_in_background(share: &Rc<Share>, runtime: &Runtime) {
    if share.reclaiming.replace(true) {
        return;
    }
    // Weak: closing the share ends the task.
    let (weak, own) = (Rc::downgrade(share), runtime.clone());
    let task = async move {
        loop {
            // One turn of the executor between slices lets requests in.
            own.sleep(Duration::ZERO).await;
            let Some(share) = weak.upgrade() else { return };
            let sliced = match share.store() {
                Ok(store) => store.admit(0).await.and_then(|_room| store.vos.reclaim(RECLAIM_STEPS)),
                Err(error) => Err(error),
            };
            match sliced {
                Ok(false) => {}
                Ok(true) => return share.reclaiming.set(false),
                Err(error) => {
                    tracing::error!("pool {}: space of destroyed containers is not freed: {error}", share.pool);
                    return share.reclaiming.set(false);
                }
            }
        }
    };
    runtime.spawn(task).detach();
}
