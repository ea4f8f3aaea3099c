//! The state of one open store: arena, free space, pins, caches.

use crate::arena::{Arena, BLOB_UNIT, Mem, Ranges, UNIT};
use crate::face::{Fetched, Place, PoolConfig, Space as SpaceReport};
use crate::index::Index;
use crate::journal::Unsettled;
use crate::operations::Spots;
use crate::record::find_object;
use crate::space::{Near, Space};
use crate::tree::Words;
use crate::tx::{Pending, Room, Run};
use crate::update::Way;
use daos_common::{Der, Result, UnitOid};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use uuid::Uuid;

/// Where space is taken.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tier {
    Arena,
    Blob,
}

impl Tier {
    /// Bytes of a unit.
    pub(crate) fn unit(self) -> u64 {
        match self {
            Tier::Arena => UNIT,
            Tier::Blob => BLOB_UNIT,
        }
    }
}

/// An open container, shared by its handles.
pub(crate) struct ContState {
    /// Offset of its record.
    pub(crate) record: u64,
    pub(crate) uuid: Uuid,
    /// Destroyed: every call fails.
    pub(crate) dead: Cell<bool>,
    /// Updates and fetches under way.
    pub(crate) in_flight: Cell<u64>,
    /// How far forgetting old operations has come.
    pub(crate) swept: Cell<Words>,
    /// Where operations were found.
    pub(crate) spots: Spots,
    /// The objects that were found last and before, with their records: a directory and a file in it take turns.
    pub(crate) objects: Cell<[Option<(UnitOid, u64)>; 2]>,
}

impl ContState {
    /// Of the container whose record is at `record`.
    pub(crate) fn new(record: u64, uuid: Uuid) -> ContState {
        let (dead, in_flight, swept) = (Cell::new(false), Cell::new(0), Cell::default());
        ContState { record, uuid, dead, in_flight, swept, spots: Spots::default(), objects: Cell::default() }
    }

    /// The object's record as committed; 0 when absent.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn find_object(&self, arena: &Arena, oid: UnitOid) -> Result<u64> {
        let off = self.object_in(arena, oid)?;
        let ([last, _], found) = (self.objects.get(), Some((oid, off)));
        if off != 0 && last != found {
            self.objects.set([found, last]);
        }
        Ok(off)
    }

    /// As [`ContState::find_object`], also as a transaction sees it; so nothing is remembered.
    pub(crate) fn object_in(&self, mem: &impl Mem, oid: UnitOid) -> Result<u64> {
        match self.objects.get() {
            [Some((known, off)), _] | [_, Some((known, off))] if known == oid => Ok(off),
            _ => find_object(mem, self.record, oid),
        }
    }
}

/// The lists of an update; kept between updates for their memory.
#[derive(Default)]
pub(crate) struct Lists {
    pub(crate) places: Vec<Place>,
    pub(crate) runs: Vec<Run>,
    pub(crate) ranges: Ranges,
}

/// Runs of the arena up to this many units have lists of their own: values of 4 KiB, too.
const SMALL_UNITS_MAX: u64 = 264;

/// Lists of updates that are kept, and the places that one of them may have room for. Of fetches likewise.
const LISTS: usize = 64;
const LIST_PLACES: usize = 1024;

/// The lists of fetches, kept between them for their memory.
#[derive(Default)]
pub(crate) struct Spare {
    found: Vec<Vec<Fetched>>,
    ranges: Vec<Ranges>,
}

impl Spare {
    /// Empty answers for so many akeys.
    pub(crate) fn take_found(&mut self, akeys: usize) -> Vec<Fetched> {
        let mut found = self.found.pop().unwrap_or_default();
        found.resize_with(akeys, Fetched::default);
        found
    }

    /// Takes answers back.
    pub(crate) fn give_found(&mut self, mut found: Vec<Fetched>) {
        let room = |fetched: &Fetched| fetched.places.capacity() + fetched.checks.chunks.capacity();
        if self.found.len() < LISTS && found.iter().map(room).sum::<usize>() <= LIST_PLACES {
            found.iter_mut().for_each(Fetched::clear);
            self.found.push(found);
        }
    }

    /// Memory for the ranges of a lease.
    pub(crate) fn take_ranges(&mut self) -> Ranges {
        self.ranges.pop().unwrap_or_default()
    }

    /// Takes it back.
    pub(crate) fn give_ranges(&mut self, ranges: Ranges) {
        if self.ranges.len() < LISTS && (1..=LIST_PLACES).contains(&ranges.room()) {
            self.ranges.push(ranges);
        }
    }
}

/// Space that is held for a prepared transaction.
#[derive(Clone, Default)]
pub(crate) struct Promise {
    /// What its writes will take of the arena.
    pub(crate) room: Vec<Run>,
    /// What has their data already, in their order.
    pub(crate) data: Vec<Run>,
}

/// Everything that changes.
pub(crate) struct State {
    pub(crate) arena: Arena,
    pub(crate) pending: Pending,
    pub(crate) index: Index,
    lists: Vec<Lists>,
    pub(crate) spare: Spare,
    /// Reservations so far, and what the last of them has found.
    pub(crate) reserved: u64,
    pub(crate) way: Option<Way>,
    space: Space,
    pub(crate) blob: Space,
    /// Chunks of the data tier in which space was freed, if that is tracked; free bytes that are being discarded.
    pub(crate) freed_chunks: Option<std::collections::BTreeSet<u64>>,
    pub(crate) trimming_bytes: u64,
    /// Units of the arena that only punches and what frees space may use; they don't count as free in reports.
    kept_units: u64,
    /// Units of the arena and of the data tier that clients leave to rebuilds, beside those.
    rebuild_units: (u64, u64),
    /// Space that prepared transactions will need, by the offset of their container's record.
    promises: FxHashMap<(u64, Uuid), Promise>,
    /// The last transaction.
    pub(crate) seq: u64,
    /// A commit failed on the medium.
    pub(crate) failed: bool,
    pub(crate) containers: FxHashMap<Uuid, Rc<ContState>>,
    /// Live fetches, oldest first: whether each still lives. The first has number `first_fetch`.
    fetches: VecDeque<bool>,
    first_fetch: u64,
    /// Freed runs that a fetch before the number may still read.
    retired: VecDeque<(u64, Run)>,
    /// What reads have to wait for.
    pub(crate) unsettled: Unsettled,
    /// Freed runs of the data tier that wait until so many records of the journal are durable.
    settling: VecDeque<(u64, Run)>,
}

/// One open store.
pub(crate) struct Inner {
    pub(crate) pool: Uuid,
    pub(crate) state: RefCell<State>,
}

impl State {
    /// Makes a store.
    ///
    /// # Errors
    /// As [`crate::VosPool::create`].
    pub(crate) fn create(config: &PoolConfig) -> Result<State> {
        State::over(Arena::create(config)?, 0)
    }

    /// The state of an arena after recovery.
    pub(crate) fn over(arena: Arena, seq: u64) -> Result<State> {
        let layout = arena.layout().clone();
        let space = Space::load(&arena, layout.map_off, layout.map_units, SMALL_UNITS_MAX)?;
        let blob = Space::load(&arena, layout.blob_map_off, layout.blob_units, 0)?;
        let kept_units = (layout.arena_bytes / 64).clamp(8 << 10, 4 << 20) / UNIT;
        let mut state = State {
            arena,
            pending: Pending::default(),
            index: Index::default(),
            lists: Vec::new(),
            spare: Spare::default(),
            reserved: 0,
            way: None,
            space,
            blob,
            freed_chunks: None,
            trimming_bytes: 0,
            kept_units,
            rebuild_units: (0, 0),
            promises: FxHashMap::default(),
            seq,
            failed: false,
            containers: FxHashMap::default(),
            fetches: VecDeque::new(),
            first_fetch: 0,
            retired: VecDeque::new(),
            unsettled: Unsettled::default(),
            settling: VecDeque::new(),
        };
        crate::reclaim::promise_all(&mut state);
        state.space.hold(kept_units);
        Ok(state)
    }

    /// Empty lists for an update.
    pub(crate) fn take_lists(&mut self) -> Lists {
        self.lists.pop().unwrap_or_default()
    }

    /// Takes lists back.
    pub(crate) fn give_lists(&mut self, mut lists: Lists) {
        if self.lists.len() < LISTS && lists.places.capacity() <= LIST_PLACES {
            lists.places.clear();
            lists.runs.clear();
            self.lists.push(lists);
        }
    }

    /// Units of the arena that a transaction leaves free.
    pub(crate) fn kept(&self, room: Room) -> u64 {
        match room {
            Room::Ordinary => self.kept_units + self.rebuild_units.0,
            Room::Rebuild => self.kept_units,
            Room::Punch => self.kept_units / 2,
            Room::Kept => 0,
        }
    }

    /// Units of the data tier that a change leaves free.
    pub(crate) fn kept_on_blob(&self, room: Room) -> u64 {
        if room == Room::Ordinary { self.rebuild_units.1 } else { 0 }
    }

    /// Has clients leave so many percent of each tier to rebuilds.
    pub(crate) fn set_rebuild_reserve(&mut self, percent: u8) {
        let part = |space: &Space| (u128::from(space.units()) * u128::from(percent.min(100)) / 100) as u64;
        self.rebuild_units = (part(&self.space), part(&self.blob));
    }

    /// Whether half of what is kept for punches is used.
    pub(crate) fn is_short_of_removal_space(&self) -> bool {
        self.space.free_units() < self.kept(Room::Rebuild).midpoint(self.kept(Room::Punch))
    }

    /// Holds runs that are reserved for a prepared transaction of a container.
    pub(crate) fn promise(&mut self, cont: u64, tx: Uuid, promise: Promise) {
        self.release(cont, tx);
        self.promises.insert((cont, tx), promise);
    }

    /// Frees what is held for a prepared transaction.
    pub(crate) fn release(&mut self, cont: u64, tx: Uuid) {
        self.release_room(cont, tx).data.into_iter().for_each(|run| self.give(run));
    }

    /// As [`State::release`], but runs with data stay taken; what was held, which [`State::promise_again`] takes.
    pub(crate) fn release_room(&mut self, cont: u64, tx: Uuid) -> Promise {
        let promise = self.promises.remove(&(cont, tx)).unwrap_or_default();
        promise.room.iter().for_each(|run| self.give(*run));
        promise
    }

    /// Holds runs that were held before and that nobody has taken since.
    pub(crate) fn promise_again(&mut self, cont: u64, tx: Uuid, mut promise: Promise) {
        self.space.join();
        self.blob.join();
        for runs in [&mut promise.data, &mut promise.room] {
            let promised = runs.len();
            runs.retain(|run| match run.tier {
                Tier::Arena => self.space.claim(run.unit, run.units),
                Tier::Blob => self.blob.claim(run.unit, run.units),
            });
            if runs.len() < promised {
                tracing::error!("of {promised} runs of space for prepared transaction {tx}, {} are left", runs.len());
            }
        }
        self.space.hold(self.kept_units);
        self.promise(cont, tx, promise);
    }

    /// Frees what is held for prepared transactions of a container.
    pub(crate) fn release_all(&mut self, cont: u64) {
        let of_cont: Vec<Uuid> = self.promises.keys().filter(|key| key.0 == cont).map(|key| key.1).collect();
        of_cont.into_iter().for_each(|tx| self.release(cont, tx));
    }

    /// Where a value or extent of so many bytes belongs.
    pub(crate) fn tier_of(&self, len: u64) -> Tier {
        let layout = self.arena.layout();
        if len > layout.blob_threshold_bytes && layout.blob_units != 0 { Tier::Blob } else { Tier::Arena }
    }

    /// Takes space for `len` bytes of a tier, leaving `keep` units.
    ///
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn reserve(&mut self, tier: Tier, len: u64, keep: u64) -> Result<Run> {
        self.reserve_near(tier, len, keep, Near::Records)
    }

    /// As [`State::reserve`], near to others of a kind.
    ///
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn reserve_near(&mut self, tier: Tier, len: u64, keep: u64, near: Near) -> Result<Run> {
        let units = len.div_ceil(tier.unit());
        if !self.settling.is_empty() {
            self.settle();
        }
        let space = match tier {
            Tier::Arena => &mut self.space,
            Tier::Blob => &mut self.blob,
        };
        match space.take(units, keep, near) {
            Some(unit) => Ok(Run { tier, unit, units }),
            None => {
                let (free, reserve) = (space.free_units(), self.rebuild_units);
                let reserve = if tier == Tier::Arena { reserve.0 } else { reserve.1 };
                let error = full(tier, len, free * tier.unit());
                match reserve > 0 && keep >= reserve && free < units.saturating_add(keep) {
                    true => Err(Der::NOSPACE.err(format!(
                        "{}; {} bytes are kept for rebuilds (pool property space_rb)",
                        error.message(),
                        reserve * tier.unit()
                    ))),
                    false => Err(error),
                }
            }
        }
    }

    /// Free bytes of a tier, in whatever pieces.
    pub(crate) fn free_bytes(&self, tier: Tier) -> u64 {
        let space = if tier == Tier::Arena { &self.space } else { &self.blob };
        space.free_units() * tier.unit()
    }

    /// Gives a run back that nothing reads.
    pub(crate) fn give(&mut self, run: Run) {
        match run.tier {
            Tier::Arena => self.space.give(run.unit, run.units),
            Tier::Blob => {
                self.blob.give(run.unit, run.units);
                if let Some(freed) = &mut self.freed_chunks {
                    freed.extend(crate::trim::chunks(run.unit, run.units));
                }
            }
        }
    }

    /// Gives a run back that a commit freed. On the data tier it must not be written to before the journal has that
    /// commit.
    fn give_freed(&mut self, run: Run) {
        match self.arena.journal() {
            Some(journal) if run.tier == Tier::Blob && journal.durable() < journal.appended() => {
                self.settling.push_back((journal.appended(), run));
            }
            _ => self.give(run),
        }
    }

    /// Gives back what waited for records that are durable now.
    pub(crate) fn settle(&mut self) {
        let durable = self.arena.journal().map_or(u64::MAX, |journal| journal.durable());
        while let Some((_, run)) = self.settling.pop_front_if(|(record, _)| *record <= durable) {
            self.give(run);
        }
    }

    /// Gives a run back once the fetches that live now are gone.
    pub(crate) fn retire(&mut self, run: Run) {
        if self.fetches.is_empty() {
            self.give_freed(run);
        } else {
            self.retired.push_back((self.first_fetch + self.fetches.len() as u64, run));
        }
    }

    /// Registers a fetch; its number.
    pub(crate) fn pin(&mut self) -> u64 {
        self.fetches.push_back(true);
        self.first_fetch + self.fetches.len() as u64 - 1
    }

    /// Ends a fetch.
    pub(crate) fn unpin(&mut self, number: u64) {
        if let Some(lives) = self.fetches.get_mut((number - self.first_fetch) as usize) {
            *lives = false;
        }
        while self.fetches.front() == Some(&false) {
            self.fetches.pop_front();
            self.first_fetch += 1;
        }
        let oldest = self.first_fetch;
        let none = self.fetches.is_empty();
        while let Some(&(before, run)) = self.retired.front() {
            if !none && before > oldest {
                break;
            }
            self.retired.pop_front();
            self.give_freed(run);
        }
    }

    /// Free runs of the data tier: first unit and units of each.
    pub(crate) fn free_blob_runs(&mut self) -> Vec<(u64, u64)> {
        self.blob.join();
        self.blob.spans().collect()
    }

    /// Space now.
    pub(crate) fn report(&self) -> SpaceReport {
        let durable = self.arena.journal().map_or(u64::MAX, |journal| journal.durable());
        let settled = self.settling.iter().take_while(|(record, _)| *record <= durable);
        let settled: u64 = settled.map(|(_, run)| run.units).sum();
        SpaceReport {
            arena_total: self.space.units() * UNIT,
            arena_free: self.space.free_units().saturating_sub(self.kept_units) * UNIT,
            blob_total: self.blob.units() * BLOB_UNIT,
            blob_free: (self.blob.free_units() + settled) * BLOB_UNIT + self.trimming_bytes,
        }
    }
}

#[cold]
fn full(tier: Tier, len: u64, free: u64) -> daos_common::Error {
    let tier = match tier {
        Tier::Arena => "first tier",
        Tier::Blob => "data tier",
    };
    Der::NOSPACE.err(format!(
        "the target's {tier} has no {len} bytes in a row ({free} free in all); delete data or make a larger pool"
    ))
}
