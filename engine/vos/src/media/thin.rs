//! Thin provisioning of the arena: the end of a sparse file gets its blocks as the allocator needs them.
//!
//! Touching a hole of a mapping raises SIGBUS when the file system is full. So the free lists hold only units that have blocks, and the
//! [`Tail`] holds the rest. The reserve for removals is in the free lists, and is still there when the file can't grow.

use super::arena::Arena;
use super::arena::format::UNIT;
use super::arena::map::Map;
use super::free_list::Space;
use daos_common::Result;
use std::rc::Rc;

/// The free units at the end of an arena that have no blocks yet. It is empty unless the file is sparse.
pub(crate) struct Tail {
    map: Rc<Map>,
    /// The first unit.
    start: u64,
    /// Units of the arena.
    end: u64,
    /// Whether the last attempt to grow has failed.
    is_stuck: bool,
}

impl Tail {
    /// Takes the units without blocks out of free lists that were just loaded.
    ///
    /// # Errors
    /// `NOSPACE`: the part that is in use has holes, and the file system can't fill them.
    pub(crate) fn split_off(arena: &Arena, space: &mut Space) -> Result<Tail> {
        let map = arena.shared_map();
        let end = space.units();
        let last_span = space.spans().last().filter(|(start, units)| start + units == end);
        map.back(last_span.map_or(end, |(start, _)| start) * UNIT)?;
        let start = end.min(map.backed_bytes() / UNIT);
        assert!(start == end || space.claim(start, end - start), "what has no blocks is free");
        Ok(Tail { map, start, end, is_stuck: false })
    }

    /// Its length.
    #[inline]
    pub(crate) fn units(&self) -> u64 {
        self.end - self.start
    }

    /// Its length, or 0 while the file system refuses blocks.
    pub(crate) fn obtainable_units(&self) -> u64 {
        if self.is_stuck { 0 } else { self.units() }
    }

    /// Moves at least so many units to the free lists, or all that are left.
    ///
    /// # Errors
    /// `NOSPACE`: the file system is full.
    pub(crate) fn grow(&mut self, space: &mut Space, units: u64) -> Result<()> {
        let end = self.offset_after(units);
        let backed = self.map.check_headroom(end).and_then(|()| self.map.back(end));
        self.take_backed(space, backed)
    }

    /// The offset in the file behind so many of its units.
    fn offset_after(&self, units: u64) -> u64 {
        self.end.min(self.start.saturating_add(units)) * UNIT
    }

    /// Moves the units that have got blocks to the free lists, and notes whether all that were wanted have.
    fn take_backed(&mut self, space: &mut Space, backed: Result<()>) -> Result<()> {
        self.is_stuck = backed.is_err();
        self.release(space, self.end.min(self.map.backed_bytes() / UNIT));
        space.can_grow = self.obtainable_units() > 0;
        backed
    }

    /// Tries to grow by one step, if the last attempt has failed.
    pub(crate) fn probe(&mut self, space: &mut Space) {
        if self.is_stuck && self.grow(space, 1).is_ok() {
            tracing::info!("the file system of the memory tier has space again");
        }
    }

    /// Moves all units before `end` to the free lists, for a prepared transaction that held them before a restart. They get their blocks
    /// in [`Tail::finish_opening`].
    pub(crate) fn restore(&mut self, space: &mut Space, end: u64) {
        self.release(space, end.min(self.end));
    }

    /// Gives blocks to what was restored and, if the file system has them, to a reserve of so many units.
    ///
    /// # Errors
    /// `NOSPACE`: the store must not be used.
    pub(crate) fn finish_opening(&mut self, space: &mut Space, reserve_units: u64) -> Result<()> {
        self.map.back(self.start * UNIT)?;
        let backed = self.map.back(self.offset_after(reserve_units.saturating_sub(space.free_units())));
        if let Err(error) = self.take_backed(space, backed) {
            tracing::warn!("the store lacks its reserve for removals: {error}");
        }
        Ok(())
    }

    fn release(&mut self, space: &mut Space, end: u64) {
        if end > self.start {
            space.give(self.start, end - self.start);
            self.start = end;
        }
    }
}
