//! What the engine sees of VOS.

use crate::checks::Checks;
use crate::count::{Count, Counted, count_records};
use crate::fetch::{Pin, fetch};
use crate::list::{Request, key_anchor, list};
use crate::store::{ContState, Inner, State};
use crate::tx::{Room, Tx};
use crate::update::{Asked, Punch, Reserved, reserve};
use crate::{arena, query, reclaim, update};
use daos_common::checksum::Sums;
use daos_common::{Der, Epoch, Iod, OperationId, Recx, Result, UnitOid};
use daos_wire::object::{ListKind, ObjListReply, ObjQueryKeyReply};
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use uuid::Uuid;

/// The smallest arena in bytes.
pub const MIN_ARENA_BYTES: u64 = 16 << 20;

/// What survives what.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// A commit survives the end of the process (class `ram`): stores go to a shared mapping, nothing is flushed.
    Process,
    /// A commit survives power loss (class `dcpm`): every commit is flushed through libpmem.
    Power,
    /// Nothing survives: changes, the replay of the log included, are seen here and never reach the file. For
    /// looking at a store.
    Scratch,
}

/// How to make one target's store.
#[derive(Clone, Debug)]
pub struct PoolConfig {
    /// The arena's file; must not exist.
    pub path: PathBuf,
    /// The pool.
    pub pool: Uuid,
    /// Size of the arena in bytes; at least 16 MiB.
    pub arena_bytes: u64,
    /// Size of the target's share of the data tier in bytes; 0 for none. The store allocates in units of 4 KiB
    /// from 0 to this; the caller maps them to a device.
    pub blob_bytes: u64,
    /// Values of more than this many bytes go to the data tier, if there is one and room on it (`data_thresh`).
    pub blob_threshold_bytes: u64,
    /// What a commit survives.
    pub durability: Durability,
}

/// Space in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Space {
    /// Arena, all and free: what can be written, keys and trees included. What updates under way and prepared transactions
    /// have reserved is not free, nor is what is kept for removing data from a full store.
    pub arena_total: u64,
    /// See `arena_total`.
    pub arena_free: u64,
    /// Data tier, all and free.
    pub blob_total: u64,
    /// See `blob_total`.
    pub blob_free: u64,
}

/// Where a run of bytes is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    /// In the arena: [`VosPool::bytes`], [`Update::bytes_mut`].
    Arena {
        /// Offset from the arena's start.
        offset: u64,
        /// Bytes.
        len: u64,
    },
    /// On the data tier. `offset` of a reservation is a multiple of 4096 and the space behind it is rounded up to 4096, so a
    /// writer may pad; a fetched piece may start anywhere in it.
    Blob {
        /// Offset in the target's share.
        offset: u64,
        /// Bytes.
        len: u64,
    },
    /// Nowhere: reads as zeros (fetch only).
    Hole {
        /// Bytes.
        len: u64,
    },
}

impl Place {
    /// Its bytes.
    pub fn len(&self) -> u64 {
        let (Place::Arena { len, .. } | Place::Blob { len, .. } | Place::Hole { len }) = self;
        *len
    }

    /// Whether it has no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// `len` bytes of it behind the first `skip`.
    pub fn part(self, skip: u64, len: u64) -> Place {
        match self {
            Place::Arena { offset, .. } => Place::Arena { offset: offset.saturating_add(skip), len },
            Place::Blob { offset, .. } => Place::Blob { offset: offset.saturating_add(skip), len },
            Place::Hole { .. } => Place::Hole { len },
        }
    }
}

/// One akey's answer to a fetch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Fetched {
    /// Record size (array) or size of the value (single); 0: nothing there.
    pub size: u64,
    /// The requested bytes in order: the value, or the extents one after another, with holes.
    pub places: Vec<Place>,
    /// The parts of the requested extents that hold data, in order; empty for a single value.
    pub present: Vec<Recx>,
    /// What the data is to be checked by.
    pub checks: Checks,
}

impl Fetched {
    /// Empties it, keeping the memory.
    pub(crate) fn clear(&mut self) {
        self.size = 0;
        self.places.clear();
        self.present.clear();
        self.checks.clear();
    }
}

/// One target's store of one pool. Cheap to clone; not `Send`: it is opened and used on the target's thread.
#[derive(Clone)]
pub struct VosPool {
    pub(crate) inner: Rc<Inner>,
}

/// One container in it. Cheap to clone.
#[derive(Clone)]
pub struct VosCont {
    pub(crate) inner: Rc<Inner>,
    pub(crate) cont: Rc<ContState>,
}

/// A reserved update: space is taken, nothing is visible. Dropped without [`Update::commit`], the space returns.
pub struct Update<'a> {
    reserved: Reserved<'a>,
}

/// An answered fetch. Space it names stays unused by others while this lives.
pub struct Fetch {
    /// One per iod.
    pub iods: Vec<Fetched>,
    pub(crate) pin: Pin,
}

impl Drop for Fetch {
    fn drop(&mut self) {
        self.pin.keep(std::mem::take(&mut self.iods));
    }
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
        Ok(VosPool::over(State::create(config)?))
    }

    pub(crate) fn inner(&self) -> &Inner {
        &self.inner
    }

    pub(crate) fn over(state: State) -> VosPool {
        let pool = state.arena.layout().pool;
        VosPool { inner: Rc::new(Inner { pool, state: RefCell::new(state) }) }
    }

    /// Opens a store and replays its log.
    ///
    /// # Errors
    /// `NONEXIST`; `DF_INVAL`: not a store, truncated, or damaged; `DF_INCOMPT`: another version of the format; `BUSY`: open elsewhere.
    pub fn open(path: &Path, durability: Durability) -> Result<VosPool> {
        let (arena, last_seq) = arena::Arena::open(path, durability)?;
        let state = State::over(arena, last_seq).map_err(|error| error.at(path.display()))?;
        Ok(VosPool::over(state))
    }

    /// Walks all that the store holds and compares it with the maps of free space. Takes about as long as it takes to read
    /// all trees from memory; nothing else is done with the store meanwhile.
    pub fn check(&self) -> crate::CheckReport {
        crate::check::check(&self.inner.state.borrow(), crate::check::MAP_BYTES)
    }

    /// The pool's UUID.
    pub fn pool(&self) -> Uuid {
        self.inner.pool
    }

    /// Space now.
    pub fn space(&self) -> Space {
        self.inner.state.borrow().report()
    }

    /// Keeps so many percent of each tier for rebuilds ([`VosCont::rebuild_space`]). It still counts as free, and isn't stored.
    pub fn set_rebuild_reserve(&self, percent: u8) {
        self.inner.state.borrow_mut().set_rebuild_reserve(percent);
    }

    /// An epoch that every one ever committed here is at or below, also those of data that is gone; 0 in a new store.
    /// A clock that gives epochs to this store must be later than it, or new versions are hidden behind old ones.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn newest_epoch(&self) -> Result<Epoch> {
        self.inner.state.borrow().arena.newest_epoch()
    }

    /// Has [`VosPool::newest_epoch`] be at or after `epoch` from now on, also after a crash.
    ///
    /// # Errors
    /// `IO`.
    pub fn remember_epoch(&self, epoch: Epoch) -> Result<()> {
        let mut state = self.inner.state.borrow_mut();
        let mut tx = Tx::begin(&mut state, Room::Kept)?;
        tx.note_epoch(epoch);
        tx.commit()
    }

    /// Opens a container, making it if `create`.
    ///
    /// # Errors
    /// `NONEXIST`; `NOSPACE`.
    pub fn container(&self, cont: Uuid, create: bool) -> Result<VosCont> {
        Ok(VosCont { inner: Rc::clone(&self.inner), cont: reclaim::open(&self.inner, cont, create)? })
    }

    /// Makes a container unreachable; its space is freed by [`VosPool::reclaim`]. Absent is no error.
    ///
    /// # Errors
    /// `BUSY`: updates or fetches are under way.
    pub fn destroy_container(&self, cont: Uuid) -> Result<()> {
        reclaim::destroy(&self.inner, cont)
    }

    /// Frees what destroyed containers held, at most about `steps` nodes; `true` when nothing is left to free.
    ///
    /// # Errors
    /// `IO`; `DF_INVAL`.
    pub fn reclaim(&self, steps: usize) -> Result<bool> {
        reclaim::reclaim(&self.inner, steps)
    }

    /// The containers.
    pub fn containers(&self) -> Result<Vec<Uuid>> {
        reclaim::containers(&self.inner)
    }

    /// Bytes of an arena place, valid while the [`Fetch`] that named it lives; empty for a place that it didn't name.
    pub fn bytes<'a>(&'a self, fetch: &'a Fetch, place: Place) -> &'a [u8] {
        fetch.pin.bytes(place)
    }
}

impl VosCont {
    /// Checks the conditions in `flags` (`daos_common::flags::COND_*`) at `epoch`, and takes space for the data of
    /// `iods`. The update is at that epoch too, unless it is committed by [`Update::commit_at`].
    ///
    /// # Errors
    /// `EXIST`, `NONEXIST` by the conditions; `NOSPACE`; `INVAL`: empty key, integer key not of 8 bytes, overlapping
    /// or empty extents; `REC_SIZE`: record size that differs from the akey's; `NO_PERM`: single value and array in one
    /// akey; `CONT_NONEXIST`: destroyed since it was opened (this one from every call).
    pub fn reserve_update<'a>(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        dkey: &'a [u8],
        flags: u64,
        iods: &'a [Iod],
    ) -> Result<Update<'a>> {
        self.reserve_summed(oid, epoch, dkey, flags, iods, None)
    }

    /// As [`VosCont::reserve_update`], of data whose checksums are kept with it. All extents of an array have checksums, or none
    /// has.
    ///
    /// # Errors
    /// As [`VosCont::reserve_update`]; `INVAL` also: more or fewer checksums than the data has.
    pub fn reserve_summed<'a>(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        dkey: &'a [u8],
        flags: u64,
        iods: &'a [Iod],
        sums: Option<&'a Sums>,
    ) -> Result<Update<'a>> {
        let asked = Asked { oid, epoch, dkey, flags, iods, sums };
        Ok(Update { reserved: reserve(&self.inner, &self.cont, asked)? })
    }

    /// Finds the data of `iods` at `epoch`. Absent keys are holes of size 0 unless a condition in `flags` says NONEXIST; with
    /// [`daos_common::flags::HERE`] so are records whose data is with other shards.
    ///
    /// # Errors
    /// `NONEXIST` by the conditions; `INVAL`.
    pub fn fetch(&self, oid: UnitOid, epoch: Epoch, dkey: &[u8], flags: u64, iods: &[Iod]) -> Result<Fetch> {
        let (iods, pin) = fetch(&self.inner, &self.cont, oid, epoch, dkey, flags, iods)?;
        Ok(Fetch { iods, pin })
    }

    /// Adds the data of further extents to descriptor `index` of a fetch, whose other arguments are given again. The parts fit
    /// together if nothing has changed up to `epoch` meanwhile.
    ///
    /// # Errors
    /// `INVAL`.
    pub fn fetch_more(
        &self,
        (fetch, index): (&mut Fetch, usize),
        place: (UnitOid, &[u8]),
        epoch: Epoch,
        flags: u64,
        more: &Iod,
    ) -> Result<()> {
        assert_eq!(more.kind, daos_common::IodKind::Array, "only an array has further extents");
        crate::fetch::fetch_more((&mut fetch.iods[index], &mut fetch.pin), place, epoch, flags, more)
    }

    /// Punches the whole object (no dkeys), dkeys (no akeys), or akeys of the one dkey. Punching what isn't there is
    /// no error unless `flags` has COND_PUNCH.
    ///
    /// # Errors
    /// `NONEXIST`; `NOSPACE`; `INVAL`.
    pub fn punch(&self, oid: UnitOid, epoch: Epoch, dkeys: &[&[u8]], akeys: &[&[u8]], flags: u64) -> Result<()> {
        self.punch_as(OperationId::NONE, oid, epoch, dkeys, akeys, flags)
    }

    /// As [`VosCont::punch`], and keeps that the operation was carried out ([`VosCont::operation`]).
    ///
    /// # Errors
    /// As [`VosCont::punch`].
    pub fn punch_as(
        &self,
        operation: OperationId,
        oid: UnitOid,
        epoch: Epoch,
        dkeys: &[&[u8]],
        akeys: &[&[u8]],
        flags: u64,
    ) -> Result<()> {
        update::punch(&self.inner, &self.cont, epoch, &Punch { oid, dkeys, akeys, flags }, operation)
    }

    /// Lists at `epoch`, in tree order from `anchor` on.
    ///
    /// # Errors
    /// `INVAL`: an anchor not from here.
    #[allow(clippy::too_many_arguments)]
    pub fn list(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        what: &ListKind,
        dkey: &[u8],
        anchor: &[u8],
        limit: u32,
        room_bytes: u64,
    ) -> Result<ObjListReply> {
        list(&self.inner, &self.cont, what, &Request { oid, epoch, dkey, anchor, limit, room_bytes })
    }

    /// The anchor at which a listing of dkeys (without `akey`), or of the akeys of `dkey`, begins at a key; behind it
    /// once the key is gone. `None`: there is nothing to list.
    ///
    /// # Errors
    /// `INVAL`: a bad key.
    pub fn key_anchor(&self, oid: UnitOid, dkey: &[u8], akey: Option<&[u8]>) -> Result<Option<Vec<u8>>> {
        key_anchor(&self.inner, &self.cont, oid, dkey, akey)
    }

    /// Largest or smallest keys and records at `epoch`; `what` are `DAOS_GET_*` bits. If the dkey is asked for, `dkey` is the
    /// largest (smallest) that counts, or empty.
    ///
    /// # Errors
    /// `INVAL`: the object's keys are not integers.
    pub fn query_key(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        what: u64,
        dkey: &[u8],
        akey: &[u8],
    ) -> Result<ObjQueryKeyReply> {
        query::query_key(&self.inner, &self.cont, oid, epoch, what, dkey, akey)
    }

    /// Goes on counting the records that the array `akey` holds at `epoch`, over all dkeys, for about `steps` dkeys or
    /// pieces; `true` when the count is complete. What changes meanwhile may be in it or not.
    ///
    /// # Errors
    /// `INVAL`: the object's dkeys are lexical, or the akey is no key of it.
    pub fn count_records(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        akey: &[u8],
        count: &mut Count,
        steps: usize,
    ) -> Result<bool> {
        count_records(&self.inner, &self.cont, &Counted { oid, epoch, akey }, count, steps)
    }

    /// Goes on with a pass that drops versions nobody can see, for about `budget` steps of at most 64 removals;
    /// `true` when the pass is complete.
    ///
    /// # Errors
    /// `NOSPACE`: not even the space kept for this is left; `DF_INVAL`.
    pub fn aggregate(&self, pass: &mut crate::Aggregation, budget: usize) -> Result<bool> {
        crate::aggregate::aggregate(&self.inner, &self.cont, pass, budget)
    }

    /// Goes on with a pass that drops versions by their epoch, for about `budget` steps of at most 64 removals; `true` when
    /// the pass is complete. Nothing is written to the container meanwhile, if it is a pass over all of it.
    ///
    /// # Errors
    /// As [`VosCont::aggregate`].
    pub fn discard(&self, pass: &mut crate::Discard, budget: usize) -> Result<bool> {
        crate::discard::discard(&self.inner, &self.cont, pass, budget)
    }
}

impl Update<'_> {
    /// Where the data of the iods goes, in order (arena and blob places only).
    pub fn places(&self) -> &[Place] {
        self.reserved.places()
    }

    /// The bytes of an arena place of this update, to fill; empty for any other place.
    pub fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        match place {
            Place::Arena { offset, len } => self.reserved.lease.bytes_mut(offset, len),
            Place::Blob { .. } | Place::Hole { .. } => &mut [],
        }
    }

    /// Makes the update visible and durable, all of it or nothing, at the epoch that it was reserved with.
    ///
    /// # Errors
    /// `NOSPACE`; `EXIST`, `NONEXIST`: a condition no longer holds; nothing is changed.
    pub fn commit(self) -> Result<()> {
        self.reserved.commit(None, OperationId::NONE)
    }

    /// As [`Update::commit`], at an epoch that the caller chooses now that the data has come, so that no reader of an
    /// earlier moment has looked past it. The conditions are checked anew at it.
    ///
    /// # Errors
    /// As [`Update::commit`].
    pub fn commit_at(self, epoch: Epoch) -> Result<()> {
        self.commit_as(OperationId::NONE, epoch)
    }

    /// As [`Update::commit_at`], and keeps that the operation was carried out ([`VosCont::operation`]).
    ///
    /// # Errors
    /// As [`Update::commit`].
    pub fn commit_as(self, operation: OperationId, epoch: Epoch) -> Result<()> {
        self.reserved.commit(Some(epoch), operation)
    }
}
