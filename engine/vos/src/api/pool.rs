//! [`VosPool`]: creating and opening a store, its containers and its space.

use super::container::VosCont;
use crate::dtx::table;
use crate::index::fragments;
use crate::maintenance::check;
use crate::maintenance::check::MAP_BYTES;
use crate::maintenance::check::report::CheckReport;
use crate::maintenance::gc;
use crate::maintenance::inspect::Inspector;
use crate::maintenance::trim;
use crate::maintenance::trim::Trim;
use crate::media::address::BlobAddr;
use crate::media::arena;
use crate::media::bytes::damaged;
use crate::media::run::{Room, Run, Tier};
use crate::media::scatter::is_scattered;
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::ops::container;
use crate::ops::pin::Fetch;
use crate::ops::placement::Item;
use crate::store::Store;
use crate::types::{
    BlobFragment, Durability, Format, MIN_ARENA_BYTES, Place, PoolConfig, Provisioning, Space, TierBytes,
};
use daos_common::{Der, Epoch, Error, Iod, Result};
use std::ops::Range;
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
        VosPool::create_as(config, Format::NEWEST)
    }

    /// As [`VosPool::create`], in any format.
    ///
    /// # Errors
    /// As [`VosPool::create`].
    pub fn create_as(config: &PoolConfig, format: Format) -> Result<VosPool> {
        VosPool::create_file(config, format, Provisioning::Thick)
    }

    /// As [`VosPool::create_as`], in a sparse file that takes its blocks as it fills.
    ///
    /// # Errors
    /// As [`VosPool::create`].
    pub fn create_thin(config: &PoolConfig, format: Format) -> Result<VosPool> {
        VosPool::create_file(config, format, Provisioning::Thin)
    }

    fn create_file(config: &PoolConfig, format: Format, provisioning: Provisioning) -> Result<VosPool> {
        if config.arena_bytes < MIN_ARENA_BYTES {
            return Err(Der::NOSPACE.err(format!("an arena of {} bytes; at least 16 MiB a target", config.arena_bytes)));
        }
        VosPool::over(arena::Arena::create(config, format, provisioning)?, 0)
    }

    /// Like [`VosPool::create`], also for the tiny arenas of tests.
    #[cfg(test)]
    pub(crate) fn create_any_size(config: &PoolConfig) -> Result<VosPool> {
        VosPool::over(arena::Arena::create(config, Format::NEWEST, Provisioning::Thick)?, 0)
    }

    #[cfg(test)]
    pub(crate) fn inner(&self) -> &Store {
        &self.inner
    }

    /// The store in a recovered arena whose last transaction was `seq`.
    pub(crate) fn over(arena: arena::Arena, seq: u64) -> Result<VosPool> {
        let mut state = State::over(arena, seq)?;
        fragments::load(&mut state);
        table::promise_all(&mut state);
        state.space.finish_opening()?;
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

    /// Keeps whole blocks of the data tier from being allocated; `None` if they aren't all free, or if space is short.
    pub fn withhold(&self, range: std::ops::Range<u64>) -> Option<Trim> {
        trim::withhold(&self.inner, range)
    }

    /// The offset from which the data tier is free to its end.
    pub fn blob_used_until(&self) -> u64 {
        self.inner.state.borrow().space.blob.used_until() * Tier::Blob.unit()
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

    /// About what an update takes.
    pub fn needed_for(&self, iods: &[Iod]) -> TierBytes {
        /// For its keys, and a split of a tree node.
        const METADATA_BYTES: u64 = 4 << 10;
        let (state, mut needed) = (self.inner.state.borrow(), TierBytes { arena: METADATA_BYTES, blob: 0 });
        for len in Item::all(iods).map(Item::len) {
            let tier = state.tier_of(len);
            Run { tier, unit: 0, units: len.div_ceil(tier.unit()) }.add_to(&mut needed);
        }
        needed
    }

    /// What clients can take now: the free space without the reserves.
    pub fn available(&self) -> TierBytes {
        let space = &mut self.inner.state.borrow_mut().space;
        space.settle();
        space.probe_tail();
        TierBytes {
            arena: space.available_bytes(Tier::Arena, Room::Ordinary),
            blob: space.available_bytes(Tier::Blob, Room::Ordinary),
        }
    }

    /// What aggregation and garbage collection have freed since the store was opened.
    pub fn reclaimed(&self) -> TierBytes {
        self.inner.state.borrow().reclaimed
    }

    /// For the metrics.
    pub fn aggregation_counts(&self) -> crate::types::AggregationCounts {
        *self.inner.aggregated.borrow()
    }

    /// How many allocations have found no free run since the store was opened.
    pub fn refusals(&self) -> u64 {
        self.inner.state.borrow().space.refusals
    }

    /// Where a range of pinned or reserved data is on the data tier, if it is scattered; `None` if it is at its own offsets. Parts of the
    /// range that hold no data are left out.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn fragments(&self, range: Range<u64>) -> Result<Option<Vec<BlobFragment>>> {
        let run = BlobAddr(range.start).run(range.end - range.start);
        if !is_scattered(run) {
            return Ok(None);
        }
        let map = &self.inner.state.borrow().space.scatter;
        if map.is_damaged {
            return self.inner.watch(|| Err(damaged("its map of fragments can't be read")));
        }
        let clipped = map.translate(run).into_iter().map(|fragment| {
            let [start, end] = [fragment.virtual_unit, fragment.virtual_end()].map(|unit| unit * Tier::Blob.unit());
            let first = start.max(range.start);
            BlobFragment {
                skip: first - range.start,
                offset: fragment.stored.offset() + (first - start),
                len: end.min(range.end) - first,
            }
        });
        Ok(Some(clipped.collect()))
    }

    /// Keeps so many percent of each tier for rebuilds ([`VosCont::rebuild_space`]). It still counts as free, and isn't stored.
    pub fn set_rebuild_reserve(&self, percent: u8) {
        self.inner.state.borrow_mut().space.set_rebuild_reserve(percent);
    }

    /// Overrides [`crate::PoolConfig::blob_threshold_bytes`] for later updates and aggregation. It isn't stored.
    pub fn set_blob_threshold(&self, bytes: u64) {
        self.inner.state.borrow_mut().blob_threshold_bytes = bytes;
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
            tx.note_epoch(Hlc(epoch));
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
        self.inner.watch(|| gc::reclaim(&mut self.inner.state.borrow_mut(), steps))
    }

    /// The containers.
    pub fn containers(&self) -> Result<Vec<Uuid>> {
        self.inner.watch(|| container::containers(&self.inner))
    }

    /// Bytes of an arena place, valid while the [`Fetch`] that named it lives; empty for a place that it didn't name.
    pub fn bytes<'a>(&'a self, fetch: &'a Fetch, place: Place) -> &'a [u8] {
        fetch.bytes(place)
    }
}

impl VosPool {
    /// Has frees on the data tier noted from now on, for [`VosPool::trim`].
    pub fn track_frees(&self) {
        self.inner.state.borrow_mut().space.freed_chunks.get_or_insert_default();
    }
}
