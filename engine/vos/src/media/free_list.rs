//! Free space of one tier: a persistent bitmap, and free lists in DRAM.
//!
//! A reservation takes units out of the index only; the bits follow in the transaction that makes the units
//! reachable, so a crash leaks nothing. The index is rebuilt from the bits when a store is opened.
//! Small runs go back to lists by exact size and are joined with their neighbours only when nothing else fits;
//! larger ones are joined at once.
//!
//! Some units are kept for what frees space. A part of them is held in a row, so that a tree node finds room there however
//! torn the rest is.

use super::bitmap::{Said, map_bytes, runs};
use super::bytes::Mem;
use daos_common::Result;
use std::collections::{BTreeMap, BTreeSet};

/// Units that are taken from a large run at a time to cut small ones from, in a small tier and in a large one: what lies
/// in few pages there is found faster.
const BUMP_UNITS: (u64, u64) = (4096, 1 << 17);

/// What a small run is to be near to. What large trees are looked up by lies close together, and needs fewer pages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Near {
    Records,
    Leaves,
    Branches,
}

/// Runs of more units than this aren't cut where records are: those stay close together.
const RECORD_UNITS_MAX: u64 = 128;

/// The index of one tier.
pub(crate) struct Space {
    units: u64,
    free: u64,
    small_max: u64,
    small: Vec<Vec<u64>>,
    small_units: u64,
    /// Where runs are cut, by [`Near`], and the longer ones: first unit, behind the last.
    bumps: [(u64, u64); 4],
    spans: BTreeMap<u64, u64>,
    by_len: BTreeSet<(u64, u64)>,
    /// Units to hold in a row, and those that are: first, behind the last.
    to_hold: u64,
    held: (u64, u64),
    /// Its owner can add units. That comes before joining runs, which scatters the next small ones.
    pub(crate) can_grow: bool,
}

impl Space {
    /// Reads the map of `units` units at `map_off`; runs of at most `small_max` units get lists of their own. Nothing is
    /// taken from a damaged part of it.
    ///
    /// # Errors
    /// `DF_INVAL`: the map is outside of the arena.
    pub(crate) fn load(mem: &impl Mem, map_off: u64, units: u64, small_max: u64) -> Result<Space> {
        let mut space = Space::all_used(units, small_max);
        let mut unknown = 0;
        runs(mem.view(map_off, map_bytes(units))?, 0..units, |run, said| match said {
            Said::Free => space.add_span(run.start, run.end - run.start),
            Said::Used => {}
            Said::Unknown => unknown += run.end - run.start,
        });
        if unknown != 0 {
            tracing::error!(
                "a part of a store's space map is damaged: {unknown} of {units} units are not used any more"
            );
        }
        space.free = space.spans.values().sum();
        Ok(space)
    }

    fn all_used(units: u64, small_max: u64) -> Space {
        Space {
            units,
            free: 0,
            small_max,
            small: (0..=small_max).map(|_| Vec::new()).collect(),
            small_units: 0,
            bumps: [(0, 0); 4],
            spans: BTreeMap::new(),
            by_len: BTreeSet::new(),
            to_hold: 0,
            held: (0, 0),
            can_grow: false,
        }
    }

    /// A space without a bitmap.
    pub(crate) fn all_free(units: u64) -> Space {
        let mut space = Space::all_used(units, 0);
        space.give(0, units);
        space
    }

    /// Units of the longest free run that is joined.
    pub(crate) fn longest_run(&self) -> u64 {
        self.by_len.last().map_or(0, |(len, _)| *len)
    }

    /// All units.
    pub(crate) fn units(&self) -> u64 {
        self.units
    }

    /// Units that are neither used nor reserved.
    pub(crate) fn free_units(&self) -> u64 {
        self.free
    }

    /// Takes `units` units in a row, leaving at least `keep` free; the first one. Who leaves fewer than are held may use those.
    pub(crate) fn take(&mut self, units: u64, keep: u64, near: Near) -> Option<u64> {
        if units == 0 || self.free < units.checked_add(keep)? {
            return None;
        }
        if (self.held.1 - self.held.0) * 2 < self.to_hold {
            self.hold(self.to_hold);
        }
        let found = self.find(units, near).or_else(|| {
            if self.can_grow || (self.small_units == 0 && self.bumps.iter().all(|(start, end)| start == end)) {
                return None;
            }
            self.join_all();
            self.hold(self.to_hold);
            self.find(units, near)
        });
        let found =
            found.or_else(|| if keep < self.to_hold && !self.can_grow { self.take_held(units) } else { None })?;
        self.free -= units;
        Some(found)
    }

    fn take_held(&mut self, units: u64) -> Option<u64> {
        let (start, end) = self.held;
        (end - start >= units).then(|| {
            self.held.0 += units;
            start
        })
    }

    /// Holds `units` units in a row, or the longest run there is, out of the reach of those who must leave as many free.
    pub(crate) fn hold(&mut self, units: u64) {
        self.to_hold = units;
        let has = self.held.1 - self.held.0;
        let fits = self.by_len.range((units, 0)..).next().or(self.by_len.last()).copied();
        let Some((len, start)) = fits.filter(|(len, _)| has < units && *len > has) else { return };
        let before = self.held;
        self.held = (self.cut(start, len, len.min(units)), start + len.min(units));
        if before.0 < before.1 {
            self.add_span(before.0, before.1 - before.0);
        }
    }

    /// Joins what is free, so that any of it can be claimed.
    pub(crate) fn join(&mut self) {
        let (start, end) = std::mem::take(&mut self.held);
        if start < end {
            self.add_span(start, end - start);
        }
        self.join_all();
    }

    /// What is free and joined: first unit and units of each run.
    pub(crate) fn spans(&self) -> impl Iterator<Item = (u64, u64)> {
        self.spans.iter().map(|(start, units)| (*start, *units))
    }

    /// The unit from which all are free and joined.
    pub(crate) fn used_until(&self) -> u64 {
        let last = self.spans.last_key_value().filter(|(start, units)| **start + **units == self.units);
        last.map_or(self.units, |(start, _)| *start)
    }

    /// Takes just these units, which must be joined; `false` if they are not all free.
    pub(crate) fn claim(&mut self, start: u64, units: u64) -> bool {
        let Some((&before, &len)) = self.spans.range(..=start).next_back() else { return false };
        let (Some(end), span_end) = (start.checked_add(units), before + len) else { return false };
        if units == 0 || end > span_end {
            return false;
        }
        self.cut(before, len, len);
        if before < start {
            self.add_span(before, start - before);
        }
        if end < span_end {
            self.add_span(end, span_end - end);
        }
        self.free -= units;
        true
    }

    /// Gives a run back.
    pub(crate) fn give(&mut self, start: u64, units: u64) {
        assert!(start + units <= self.units, "a freed run is inside of its tier");
        self.free += units;
        assert!(self.free <= self.units, "no more is free than there is");
        self.put(start, units);
    }

    fn put(&mut self, start: u64, units: u64) {
        if units <= self.small_max {
            self.small[units as usize].push(start);
            self.small_units += units;
        } else {
            self.add_span(start, units);
        }
    }

    fn find(&mut self, units: u64, near: Near) -> Option<u64> {
        if units > self.small_max {
            let &(len, start) = self.by_len.range((units, 0)..).next()?;
            return Some(self.cut(start, len, units));
        }
        if let Some(start) = self.small[units as usize].pop() {
            self.small_units -= units;
            return Some(start);
        }
        let which = if units > RECORD_UNITS_MAX { 3 } else { near as usize };
        let (start, end) = self.bumps[which];
        if end - start < units {
            self.refill(which, units)?;
        }
        let (start, end) = self.bumps[which];
        assert!(start + units <= end, "a run is cut beyond its span");
        self.bumps[which].0 += units;
        Some(start)
    }

    fn refill(&mut self, which: usize, units: u64) -> Option<()> {
        let bump_units = (self.units / 1024).clamp(BUMP_UNITS.0, BUMP_UNITS.1);
        let large = self.by_len.range((bump_units, 0)..).next().copied();
        let (len, start) = large.or_else(|| self.by_len.last().copied().filter(|&(len, _)| len >= units))?;
        let rest = std::mem::take(&mut self.bumps[which]);
        if rest.0 < rest.1 {
            self.put(rest.0, rest.1 - rest.0);
        }
        let size = len.min(bump_units);
        let start = self.cut(start, len, size);
        self.bumps[which] = (start, start + size);
        Some(())
    }

    /// Takes the first `units` of a span.
    fn cut(&mut self, start: u64, len: u64, units: u64) -> u64 {
        assert!(units <= len, "{units} units are cut from a span of {len}");
        assert!(
            self.spans.remove(&start) == Some(len) && self.by_len.remove(&(len, start)),
            "both indexes have each span"
        );
        if len > units {
            self.spans.insert(start + units, len - units);
            self.by_len.insert((len - units, start + units));
        }
        start
    }

    fn add_span(&mut self, mut start: u64, mut len: u64) {
        let previous = self.spans.range(..start + len).next_back().map(|(before, size)| (*before, *size));
        assert!(previous.is_none_or(|(before, size)| before + size <= start), "{len} units at {start} are freed twice");
        if let Some((before, size)) = previous
            && before + size == start
        {
            self.spans.remove(&before);
            self.by_len.remove(&(size, before));
            start = before;
            len += size;
        }
        if let Some(&size) = self.spans.get(&(start + len)) {
            self.spans.remove(&(start + len));
            self.by_len.remove(&(size, start + len));
            len += size;
        }
        self.spans.insert(start, len);
        self.by_len.insert((len, start));
    }

    fn join_all(&mut self) {
        for (start, end) in std::mem::take(&mut self.bumps) {
            if start < end {
                self.add_span(start, end - start);
            }
        }
        for units in 1..self.small.len() {
            for start in std::mem::take(&mut self.small[units]) {
                self.add_span(start, units as u64);
                self.small_units -= units as u64;
            }
        }
        assert_eq!(self.small_units, 0, "the lists of small runs have what is counted");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media::bytes::damaged;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    struct Zeros(Vec<u8>);

    impl Mem for Zeros {
        fn view(&self, off: u64, len: u64) -> Result<&[u8]> {
            self.0.get(off as usize..(off + len) as usize).ok_or_else(|| damaged("outside"))
        }

        fn view_up_to(&self, off: u64, most: u64) -> Result<&[u8]> {
            self.view(off, most)
        }
    }

    /// Aim: runs never overlap, the count of free units is exact, and all of it joins again when everything is back.
    #[test]
    fn runs_are_disjoint_and_nothing_is_lost() {
        let units = 10_000u64;
        let mut space = Space::load(&Zeros(vec![0; 2048]), 0, units, 128).unwrap();
        let mut rng = StdRng::seed_from_u64(7);
        let mut used = vec![false; units as usize];
        let mut held: Vec<(u64, u64)> = Vec::new();
        for _ in 0..20_000 {
            if rng.random_bool(0.55) {
                let len = if rng.random_bool(0.9) { rng.random_range(1..40) } else { rng.random_range(1..900) };
                let near = [Near::Records, Near::Leaves, Near::Branches][rng.random_range(0..3)];
                if let Some(start) = space.take(len, 0, near) {
                    for unit in start..start + len {
                        assert!(!std::mem::replace(&mut used[unit as usize], true));
                    }
                    held.push((start, len));
                }
            } else if !held.is_empty() {
                let (start, len) = held.swap_remove(rng.random_range(0..held.len()));
                used[start as usize..(start + len) as usize].fill(false);
                space.give(start, len);
            }
            assert_eq!(space.free_units(), used.iter().filter(|taken| !**taken).count() as u64);
        }
        for (start, len) in held {
            space.give(start, len);
        }
        assert_eq!(space.take(units, 0, Near::Records), Some(0));
    }

    /// Aim: a long run is there for those who may leave little, though the rest is in pieces, and comes back.
    #[test]
    fn held_in_a_row() {
        let mut space = Space::load(&Zeros(vec![0; 256]), 0, 1000, 0).unwrap();
        space.hold(100);
        let taken: Vec<u64> = std::iter::from_fn(|| space.take(3, 100, Near::Records)).collect();
        assert_eq!((taken.len(), space.free_units()), (300, 100));
        taken.iter().step_by(2).for_each(|start| space.give(*start, 3));
        assert_eq!((space.take(5, 100, Near::Records), space.take(70, 100, Near::Records)), (None, None));
        let held = space.take(70, 0, Near::Records).unwrap();
        assert_eq!((space.take(40, 0, Near::Records), space.take(30, 10, Near::Records).is_some()), (None, true));
        space.give(held, 70);
        space.join();
        space.hold(100);
        assert_eq!(space.take(70, 100, Near::Records), None);
        assert!(space.take(70, 0, Near::Records).is_some());
    }

    /// Aim: a claim takes what is free and just that, wherever it is in a span, and nothing that isn't.
    #[test]
    fn claims() {
        let mut space = Space::load(&Zeros(vec![0; 64]), 0, 300, 128).unwrap();
        assert_eq!((space.take(10, 0, Near::Records), space.take(20, 0, Near::Records)), (Some(0), Some(10)));
        space.give(0, 10);
        space.join();
        assert!(!space.claim(9, 2) && !space.claim(29, 2) && !space.claim(299, 2) && !space.claim(300, 1));
        assert!(!space.claim(3, 0) && !space.claim(5, u64::MAX));
        assert!(
            space.claim(3, 2) && space.claim(30, 1) && space.claim(290, 10) && space.claim(0, 3) && space.claim(5, 5)
        );
        assert!(!space.claim(4, 1) && !space.claim(295, 1));
        assert_eq!(space.free_units(), 259);
        assert_eq!((space.take(259, 0, Near::Records), space.take(1, 0, Near::Records)), (Some(31), None));
    }
}
