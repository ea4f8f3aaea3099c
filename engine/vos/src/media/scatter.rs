//! Scattered allocations: data-tier space for which no free run is long enough.
//!
//! Such an allocation is contiguous in a virtual address space, which begins behind the largest possible tier. This map translates it to
//! *fragments* of the tier. So values, extents, checksum chunks and pins don't know about fragmentation; only device I/O and the
//! allocation bitmap translate. `index::fragments` stores the part of the map that is committed.
//!
//! Cost: about 40 bytes of DRAM and as many of the arena for each fragment; nothing for contiguous allocations.

use super::arena::format::{BLOB_UNIT, MAX_TIER};
use super::free_list::{Near, Space};
use super::run::{Run, Tier};
use std::collections::BTreeMap;

/// The first virtual unit, and the number of them.
const FIRST_UNIT: u64 = MAX_TIER / BLOB_UNIT;

/// A run of the data tier, and where it appears in the virtual address space.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Fragment {
    pub(crate) virtual_unit: u64,
    pub(crate) stored: Run,
}

impl Fragment {
    pub(crate) fn new(virtual_unit: u64, unit: u64, units: u64) -> Fragment {
        Fragment { virtual_unit, stored: Run { tier: Tier::Blob, unit, units } }
    }

    pub(crate) fn virtual_end(&self) -> u64 {
        self.virtual_unit.saturating_add(self.stored.units)
    }

    /// Its part between two virtual units.
    fn clip(&self, start: u64, end: u64) -> Option<Fragment> {
        let (start, end) = (start.max(self.virtual_unit), end.min(self.virtual_end()));
        (start < end).then(|| Fragment::new(start, self.stored.unit + (start - self.virtual_unit), end - start))
    }

    /// Its parts before and behind a virtual run.
    pub(crate) fn without(&self, run: Run) -> impl Iterator<Item = Fragment> + use<> {
        [self.clip(0, run.unit), self.clip(run.end(), u64::MAX)].into_iter().flatten()
    }
}

/// Whether a run is in the virtual address space.
#[inline]
pub(crate) fn is_scattered(run: Run) -> bool {
    run.tier == Tier::Blob && run.unit >= FIRST_UNIT
}

/// The fragments of all scattered allocations: reserved, committed, or freed and not yet reusable.
pub(crate) struct ScatterMap {
    fragments: BTreeMap<u64, Fragment>,
    /// Free virtual units, counted from [`FIRST_UNIT`].
    addresses: Space,
    /// The stored map could not be read.
    pub(crate) is_damaged: bool,
}

impl ScatterMap {
    pub(crate) fn new() -> ScatterMap {
        ScatterMap { fragments: BTreeMap::new(), addresses: Space::all_free(FIRST_UNIT), is_damaged: false }
    }

    /// Allocates `units` from the longest free runs of a tier that has so many.
    pub(crate) fn allocate(&mut self, tier: &mut Space, units: u64) -> Option<Run> {
        let whole = Run { tier: Tier::Blob, unit: FIRST_UNIT + self.addresses.take(units, 0, Near::Records)?, units };
        let mut next = whole.unit;
        while next < whole.end() {
            let units = tier.longest_run().min(whole.end() - next);
            let unit = tier.take(units, 0, Near::Records).expect("the tier has the free units that it counts");
            assert!(self.fragments.insert(next, Fragment::new(next, unit, units)).is_none(), "a unit is mapped twice");
            next += units;
        }
        Some(whole)
    }

    /// Adds a stored fragment; `false` if its virtual units are none, or in use.
    pub(crate) fn restore(&mut self, fragment: Fragment) -> bool {
        let first = fragment.virtual_unit.checked_sub(FIRST_UNIT);
        let is_free = first.is_some_and(|first| self.addresses.claim(first, fragment.stored.units));
        self.fragments.extend(is_free.then_some((fragment.virtual_unit, fragment)));
        is_free
    }

    fn overlapping(&self, run: Run) -> impl Iterator<Item = Fragment> {
        let before = self.fragments.range(..run.unit).next_back().filter(|(_, it)| it.virtual_end() > run.unit);
        before.into_iter().chain(self.fragments.range(run.unit..run.end())).map(|(_, fragment)| *fragment)
    }

    /// The mapped parts of a virtual run, in order.
    pub(crate) fn translate(&self, run: Run) -> Vec<Fragment> {
        self.overlapping(run).filter_map(|fragment| fragment.clip(run.unit, run.end())).collect()
    }

    /// Unmaps a virtual run, and returns what it was mapped to.
    pub(crate) fn release(&mut self, run: Run) -> Vec<Fragment> {
        let released = self.translate(run);
        for whole in self.overlapping(run).collect::<Vec<_>>() {
            self.fragments.remove(&whole.virtual_unit);
            self.fragments.extend(whole.without(run).map(|rest| (rest.virtual_unit, rest)));
        }
        released.iter().for_each(|part| self.addresses.give(part.virtual_unit - FIRST_UNIT, part.stored.units));
        released
    }
}
