//! Space allocation on both tiers, and the rules for when freed space may be used again.
//!
//! Freed space is reused only when no fetch has it pinned, and, on the data tier, when the WAL record that freed it is durable.
//! Reserves are kept for removals and for rebuild, and prepared transactions hold the space that their commit needs.

use super::address::Addr;
use super::arena::Arena;
use super::arena::format::{BLOB_UNIT, UNIT};
use super::bytes::damaged;
use super::free_list::{Near, Space};
use super::pins::{PinId, Pins};
use super::run::{Room, Run, Tier};
use super::scatter::{Fragment, ScatterMap, is_scattered};
use super::thin::Tail;
use super::wal::Wal;
use crate::types::Space as SpaceReport;
use daos_common::{Der, Result};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use uuid::Uuid;

/// Runs of the arena up to this many units have lists of their own: values of 4 KiB, too.
const SMALL_UNITS_MAX: u64 = 264;
/// The least reserve of the data tier: aggregation has to write before it can free what is partly overwritten.
const REWRITE_RESERVE_UNITS: u64 = (2 << 20) / BLOB_UNIT;
/// Bytes of a chunk.
pub(crate) const CHUNK_BYTES: u64 = 1 << 20;

/// Space that is held for a prepared transaction.
#[derive(Clone, Default)]
pub(crate) struct Promise {
    /// What its writes will take of the arena.
    pub(crate) room: Vec<Run>,
    /// What has their data already, in their order.
    pub(crate) data: Vec<Run>,
    /// The fragments of those runs of `data` that are scattered.
    pub(crate) fragments: Vec<Fragment>,
}

/// The space of both tiers.
pub(crate) struct Allocator {
    space: Space,
    /// Free units of the arena that are not in `space`.
    tail: Tail,
    pub(crate) blob: Space,
    pub(crate) scatter: ScatterMap,
    wal: Option<Rc<dyn Wal>>,
    /// Chunks of the data tier in which space was freed, if that is tracked; free bytes that are being discarded or prefilled.
    pub(crate) freed_chunks: Option<std::collections::BTreeSet<u64>>,
    pub(crate) trimming_bytes: u64,
    /// Units of the arena that only punches and what frees space may use; they don't count as free in reports.
    kept_units: u64,
    /// Units of the arena and of the data tier that clients leave to rebuilds, beside those.
    rebuild_units: (u64, u64),
    /// Space that prepared transactions will need, by the offset of their container's record.
    promises: FxHashMap<(Addr, Uuid), Promise>,
    pub(crate) pins: Pins,
    /// Counts the allocations that have failed.
    pub(crate) refusals: u64,
    /// Freed runs of the data tier that wait until so many records of the WAL are durable.
    settling: VecDeque<(u64, Run)>,
}

impl Allocator {
    /// Reads the bitmaps of an arena.
    pub(crate) fn load(arena: &Arena) -> Result<Allocator> {
        let layout = arena.layout();
        let mut space = Space::load(arena, layout.map_off, layout.map_units, SMALL_UNITS_MAX)?;
        Ok(Allocator {
            tail: Tail::split_off(arena, &mut space)?,
            space,
            blob: Space::load(arena, layout.blob_map_off, layout.blob_units, 0)?,
            wal: arena.wal().cloned(),
            freed_chunks: None,
            trimming_bytes: 0,
            kept_units: (layout.arena_bytes / 64).clamp(8 << 10, 4 << 20) / UNIT,
            rebuild_units: (0, 0),
            promises: FxHashMap::default(),
            pins: Pins::default(),
            refusals: 0,
            scatter: ScatterMap::new(),
            settling: VecDeque::new(),
        })
    }

    /// Ends the opening of a store, once the prepared transactions have their space again.
    ///
    /// # Errors
    /// As [`Tail::finish_opening`].
    pub(crate) fn finish_opening(&mut self) -> Result<()> {
        self.tail.finish_opening(&mut self.space, self.kept_units)?;
        self.hold_kept();
        Ok(())
    }

    /// Sets a contiguous part of the kept units aside.
    pub(crate) fn hold_kept(&mut self) {
        self.space.hold(self.kept_units);
    }

    /// Units of the arena that a transaction leaves free.
    pub(crate) fn kept(&self, room: Room) -> u64 {
        match room {
            Room::Ordinary => self.kept_units + self.rebuild_units.0,
            Room::Rebuild => self.kept_units,
            Room::ObjectTable => self.kept_units * 7 / 8,
            Room::Cleanup => self.kept_units * 18 / 32,
            Room::Lock => self.kept_units * 17 / 32,
            Room::Punch => self.kept_units / 2,
            Room::Kept => 0,
        }
    }

    /// Units of the data tier that a change leaves free.
    pub(crate) fn kept_on_blob(&self, room: Room) -> u64 {
        if matches!(room, Room::Rebuild | Room::Kept) { 0 } else { self.rebuild_units.1 }
    }

    /// Has clients leave so many percent of each tier to rebuilds.
    pub(crate) fn set_rebuild_reserve(&mut self, percent: u8) {
        let part = |space: &Space| (u128::from(space.units()) * u128::from(percent.min(100)) / 100) as u64;
        let for_rewrites = REWRITE_RESERVE_UNITS.min(self.blob.units() / 256);
        self.rebuild_units = (part(&self.space), part(&self.blob).max(for_rewrites));
    }

    /// Whether half of what is kept for punches is used, once `bytes` more are taken.
    pub(crate) fn is_short_of_removal_space(&self, bytes: u64) -> bool {
        let free = self.free_units(Tier::Arena);
        free.saturating_sub(bytes / UNIT) < self.kept(Room::Rebuild).midpoint(self.kept(Room::Punch))
    }

    /// Holds runs that are reserved for a prepared transaction of a container.
    pub(crate) fn promise(&mut self, cont: Addr, tx: Uuid, promise: Promise) {
        assert!(promise.room.iter().all(|run| run.tier == Tier::Arena), "a commit takes no space of the data tier");
        if let Some(Promise { room, data, .. }) = self.promises.insert((cont, tx), promise) {
            room.into_iter().for_each(|run| self.give(run));
            data.into_iter().for_each(|run| self.give_freed(run));
        }
    }

    /// Frees what is held for a prepared transaction.
    pub(crate) fn release(&mut self, cont: Addr, tx: Uuid) {
        self.release_room(cont, tx).data.into_iter().for_each(|run| self.give_freed(run));
    }

    /// As [`Allocator::release`], but runs with data stay taken; what was held, which [`Allocator::promise_again`] takes.
    pub(crate) fn release_room(&mut self, cont: Addr, tx: Uuid) -> Promise {
        let promise = self.promises.remove(&(cont, tx)).unwrap_or_default();
        promise.room.iter().for_each(|run| self.give(*run));
        promise
    }

    /// Holds runs that were held before and that nobody has taken since.
    pub(crate) fn promise_again(&mut self, cont: Addr, tx: Uuid, mut promise: Promise) {
        for run in promise.data.iter().chain(&promise.room).filter(|run| run.tier == Tier::Arena) {
            self.tail.restore(&mut self.space, run.unit.saturating_add(run.units));
        }
        self.space.join();
        self.blob.join();
        for fragment in &promise.fragments {
            let Run { unit, units, .. } = fragment.stored;
            if self.blob.claim(unit, units) && !self.scatter.restore(*fragment) {
                self.blob.give(unit, units);
            }
        }
        for runs in [&mut promise.data, &mut promise.room] {
            let promised = runs.len();
            runs.retain(|run| match run.tier {
                Tier::Arena => self.space.claim(run.unit, run.units),
                Tier::Blob if is_scattered(*run) => self.fragments(*run).is_ok(),
                Tier::Blob => self.blob.claim(run.unit, run.units),
            });
            if runs.len() < promised {
                tracing::error!("of {promised} runs of space for prepared transaction {tx}, {} are left", runs.len());
            }
        }
        self.hold_kept();
        self.promise(cont, tx, promise);
    }

    /// Frees what is held for prepared transactions of a container.
    pub(crate) fn release_all(&mut self, cont: Addr) {
        let of_cont: Vec<Uuid> = self.promises.keys().filter(|key| key.0 == cont).map(|key| key.1).collect();
        of_cont.into_iter().for_each(|tx| self.release(cont, tx));
    }

    /// Takes space for `len` bytes of a tier, leaving `keep` units.
    ///
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn reserve(&mut self, tier: Tier, len: u64, keep: u64) -> Result<Run> {
        self.reserve_near(tier, len, keep, Near::Records)
    }

    /// As [`Allocator::reserve`], near to others of a kind.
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
            None => self.reserve_from_tail(tier, len, keep, near).inspect_err(|_| self.refusals += 1),
        }
    }

    /// As [`Allocator::reserve_near`], after the free lists have refused.
    #[cold]
    fn reserve_from_tail(&mut self, tier: Tier, len: u64, keep: u64, near: Near) -> Result<Run> {
        let units = len.div_ceil(tier.unit());
        let needed = units.saturating_add(keep);
        // The file system is asked again even if it has refused before.
        let free = match tier {
            Tier::Arena => self.space.free_units() + self.tail.units(),
            Tier::Blob => self.blob.free_units(),
        };
        // More than one round is needed when the new units go to the contiguous part of the reserve.
        while tier == Tier::Arena && units > 0 && needed <= free && self.tail.units() > 0 {
            let missing = needed.saturating_sub(self.space.free_units());
            let grown = self.tail.grow(&mut self.space, missing.max(units));
            if let Some(unit) = self.space.take(units, keep, near) {
                return Ok(Run { tier, unit, units });
            }
            grown?;
        }
        let reserve = if tier == Tier::Arena { self.rebuild_units.0 } else { self.rebuild_units.1 };
        let error = full(tier, len, free * tier.unit());
        match reserve > 0 && keep >= reserve && free < needed {
            true => Err(Der::NOSPACE.err(format!(
                "{}; {} bytes are kept for rebuilds (pool property space_rb)",
                error.message(),
                reserve * tier.unit()
            ))),
            false => Err(error),
        }
    }

    /// Takes data-tier space for `len` bytes, leaving `keep` units: one run if there is one, or else scattered.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn reserve_scattered(&mut self, len: u64, keep: u64) -> Result<Run> {
        self.reserve(Tier::Blob, len, keep).or_else(|full| {
            let units = len.div_ceil(BLOB_UNIT);
            if self.blob.free_units() < units.saturating_add(keep) || self.scatter.is_damaged {
                return Err(full);
            }
            self.scatter.allocate(&mut self.blob, units).ok_or(full)
        })
    }

    /// The fragments of a scattered run.
    ///
    /// # Errors
    /// `DF_INVAL`: a part of it has none.
    pub(crate) fn fragments(&self, run: Run) -> Result<Vec<Fragment>> {
        let fragments = self.scatter.translate(run);
        match fragments.iter().map(|fragment| fragment.stored.units).sum::<u64>() == run.units {
            true => Ok(fragments),
            false => Err(damaged(format!("scattered data at {} is not in the map of fragments", run.offset()))),
        }
    }

    /// Bytes of a tier that a change may take, in whatever pieces.
    pub(crate) fn available_bytes(&self, tier: Tier, room: Room) -> u64 {
        let kept = if tier == Tier::Arena { self.kept(room) } else { self.kept_on_blob(room) };
        self.free_bytes(tier).saturating_sub(kept * tier.unit())
    }

    /// Free bytes of a tier, in whatever pieces.
    pub(crate) fn free_bytes(&self, tier: Tier) -> u64 {
        self.free_units(tier) * tier.unit()
    }

    /// Finds out whether a file system that was full has space for the arena again.
    pub(crate) fn probe_tail(&mut self) {
        self.tail.probe(&mut self.space);
    }

    fn free_units(&self, tier: Tier) -> u64 {
        match tier {
            Tier::Arena => self.space.free_units() + self.tail.obtainable_units(),
            Tier::Blob => self.blob.free_units(),
        }
    }

    /// Gives a run back that nothing reads.
    pub(crate) fn give(&mut self, run: Run) {
        match run.tier {
            Tier::Arena => self.space.give(run.unit, run.units),
            Tier::Blob if is_scattered(run) => {
                self.scatter.release(run).into_iter().for_each(|it| self.give(it.stored))
            }
            Tier::Blob => {
                self.blob.give(run.unit, run.units);
                if let Some(freed) = &mut self.freed_chunks {
                    freed.extend(chunks(run.unit, run.units));
                }
            }
        }
    }

    /// Gives a run back that a commit freed. On the data tier it must not be written to before the WAL has that
    /// commit.
    fn give_freed(&mut self, run: Run) {
        match &self.wal {
            Some(wal) if run.tier == Tier::Blob && wal.durable() < wal.appended() => {
                self.settling.push_back((wal.appended(), run));
            }
            _ => self.give(run),
        }
    }

    /// Gives back what waited for records that are durable now.
    pub(crate) fn settle(&mut self) {
        let durable = self.wal.as_ref().map_or(u64::MAX, |wal| wal.durable());
        while let Some((_, run)) = self.settling.pop_front_if(|(record, _)| *record <= durable) {
            self.give(run);
        }
    }

    /// Gives a run back once no reader has it pinned.
    pub(crate) fn retire(&mut self, run: Run) {
        if !self.pins.block(run) {
            self.give_freed(run);
        }
    }

    /// Ends a reader.
    #[inline]
    pub(crate) fn unpin(&mut self, id: PinId) {
        self.pins.end(id).into_iter().for_each(|run| self.retire(run));
    }

    /// Free runs of the data tier: first unit and units of each.
    pub(crate) fn free_blob_runs(&mut self) -> Vec<(u64, u64)> {
        self.blob.join();
        self.blob.spans().collect()
    }

    /// Space now.
    pub(crate) fn report(&self) -> SpaceReport {
        let durable = self.wal.as_ref().map_or(u64::MAX, |wal| wal.durable());
        let settled = self.settling.iter().take_while(|(record, _)| *record <= durable);
        let settled: u64 = settled.map(|(_, run)| run.units).sum();
        SpaceReport {
            arena_total: self.space.units() * UNIT,
            arena_free: self.free_units(Tier::Arena).saturating_sub(self.kept_units) * UNIT,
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

/// The chunks that a run of the data tier touches.
pub(crate) fn chunks(unit: u64, units: u64) -> Range<u64> {
    let per_chunk = CHUNK_BYTES / Tier::Blob.unit();
    unit / per_chunk..(unit + units).div_ceil(per_chunk)
}
