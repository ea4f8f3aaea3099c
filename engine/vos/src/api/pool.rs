//! [`VosPool`]: creating and opening a store, its containers and its space.

use super::container::VosCont;
use crate::dtx::table;
use crate::maintenance::check;
use crate::maintenance::check::MAP_BYTES;
use crate::maintenance::check::report::CheckReport;
use crate::maintenance::gc;
use crate::maintenance::inspect::Inspector;
use crate::maintenance::trim;
use crate::maintenance::trim::Trim;
use crate::media::arena;
use crate::media::run::Room;
use crate::media::tx::{State, Tx};
use crate::ops::container;
use crate::ops::fetch::Fetch;
use crate::store::Store;
use crate::types::{Durability, MIN_ARENA_BYTES, Place, PoolConfig, Space};
use daos_common::{Der, Epoch, Error, Result};
use std::path::Path;
use std::rc::Rc;
use uuid::Uuid;

/// One target's store of one pool. Cheap to clone; not `Send`: it is opened and used on the target's thread.
#[derive(Clone)]
pub struct VosPool {
    pub(crate) inner: Rc<Store>,
}

impl VosPool {
    /// Makes the store's file and opens it.
    ///
    /// # Errors
    /// `EXIST`: the file is there; `NOSPACE`: the file system or the size is too small; `IO`.
    pub fn create(config: &PoolConfig) -> Result<VosPool> {
        if config.arena_bytes < MIN_ARENA_BYTES {
            return Err(Der::NOSPACE.err(format!("an arena of {} bytes; at least 16 MiB a target", config.arena_bytes)));
        }
        VosPool::create_any_size(config)
    }

    /// Like [`VosPool::create`], also for the tiny arenas of tests.
    pub(crate) fn create_any_size(config: &PoolConfig) -> Result<VosPool> {
        VosPool::over(arena::Arena::create(config)?, 0)
    }

    #[cfg(test)]
    pub(crate) fn inner(&self) -> &Store {
        &self.inner
    }

    /// The store in a recovered arena whose last transaction was `seq`.
    pub(crate) fn over(arena: arena::Arena, seq: u64) -> Result<VosPool> {
        let mut state = State::over(arena, seq)?;
        table::promise_all(&mut state);
        state.space.hold_kept();
        Ok(VosPool { inner: Rc::new(Store::new(state)) })
    }

    /// Opens a store and replays its log.
    ///
    /// # Errors
    /// `NONEXIST`; `DF_INVAL`: not a store, truncated, or damaged; `DF_INCOMPT`: another version of the format; `BUSY`: open elsewhere.
    pub fn open(path: &Path, durability: Durability) -> Result<VosPool> {
        let (arena, last_seq) = arena::Arena::open(path, durability)?;
        VosPool::over(arena, last_seq).map_err(|error| error.at(path.display()))
    }

    /// Walks all that the store holds and compares it with the maps of free space. Takes about as long as it takes to read
    /// all trees from memory; nothing else is done with the store meanwhile.
    pub fn check(&self) -> CheckReport {
        check::check(&self.inner.state.borrow(), MAP_BYTES)
    }

    /// The next batch of space that was freed and is still free; `None` if there is none.
    pub fn trim(&self) -> Option<Trim> {
        trim::trim(&self.inner)
    }

    /// Shows every stored version, hidden ones too.
    pub fn inspect(&self) -> Inspector<'_> {
        Inspector { inner: &self.inner }
    }

    /// The pool's UUID.
    pub fn pool(&self) -> Uuid {
        self.inner.pool
    }

    /// A number that grows with each local commit.
    pub fn commits(&self) -> u64 {
        self.inner.state.borrow().seq
    }

    /// The first damage to metadata (`DF_INVAL`) that an operation has met since the store was opened.
    pub fn damage(&self) -> Option<Error> {
        self.inner.damage.get().cloned()
    }

    /// Space now.
    pub fn space(&self) -> Space {
        self.inner.state.borrow().space.report()
    }

    /// Keeps so many percent of each tier for rebuilds ([`VosCont::rebuild_space`]). It still counts as free, and isn't stored.
    pub fn set_rebuild_reserve(&self, percent: u8) {
        self.inner.state.borrow_mut().space.set_rebuild_reserve(percent);
    }

    /// An epoch that every one ever committed here is at or below, also those of data that is gone; 0 in a new store.
    /// A clock that gives epochs to this store must be later than it, or new versions are hidden behind old ones.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn newest_epoch(&self) -> Result<Epoch> {
        self.inner.watch(|| self.inner.state.borrow().arena.newest_epoch())
    }

    /// Has [`VosPool::newest_epoch`] be at or after `epoch` from now on, also after a crash.
    ///
    /// # Errors
    /// `IO`.
    pub fn remember_epoch(&self, epoch: Epoch) -> Result<()> {
        self.inner.watch(|| {
            let mut state = self.inner.state.borrow_mut();
            let mut tx = Tx::begin(&mut state, Room::Kept)?;
            tx.note_epoch(epoch);
            tx.commit()
        })
    }

    /// Opens a container, making it if `create`.
    ///
    /// # Errors
    /// `NONEXIST`; `NOSPACE`.
    pub fn container(&self, cont: Uuid, create: bool) -> Result<VosCont> {
        self.inner
            .watch(|| Ok(VosCont { inner: Rc::clone(&self.inner), cont: container::open(&self.inner, cont, create)? }))
    }

    /// Makes a container unreachable; its space is freed by [`VosPool::reclaim`]. Absent is no error.
    ///
    /// # Errors
    /// `BUSY`: updates or fetches are under way.
    pub fn destroy_container(&self, cont: Uuid) -> Result<()> {
        self.inner.watch(|| container::destroy(&self.inner, cont))
    }

    /// Frees what destroyed containers held, at most about `steps` nodes; `true` when nothing is left to free.
    ///
    /// # Errors
    /// `IO`; `DF_INVAL`.
    pub fn reclaim(&self, steps: usize) -> Result<bool> {
        self.inner.watch(|| gc::reclaim(&self.inner, steps))
    }

    /// The containers.
    pub fn containers(&self) -> Result<Vec<Uuid>> {
        self.inner.watch(|| container::containers(&self.inner))
    }

    /// Bytes of an arena place, valid while the [`Fetch`] that named it lives; empty for a place that it didn't name.
    pub fn bytes<'a>(&'a self, fetch: &'a Fetch, place: Place) -> &'a [u8] {
        fetch.pin.bytes(place)
    }
}

impl VosPool {
    /// Has frees on the data tier noted from now on, for [`VosPool::trim`].
    pub fn track_frees(&self) {
        self.inner.state.borrow_mut().space.freed_chunks.get_or_insert_default();
    }
}
