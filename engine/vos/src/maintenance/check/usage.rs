//! Bitmap of the allocation units that the consistency check has found in use.

use crate::media::bitmap::{Said, runs};
use std::ops::Range;

/// A bit for each unit from `first` on.
pub(super) struct Usage {
    first: u64,
    /// Behind the last unit of the part.
    end: u64,
    /// All units of the tier.
    units: u64,
    words: Vec<u64>,
    /// Units in runs that were noted, in any part: more than there are means that the walk goes in circles.
    seen: u64,
}

/// What came of noting a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Noted {
    Fine,
    /// It is not inside of the tier.
    Outside,
    /// This unit is the first that was in use before.
    Twice(u64),
    /// More is in use than exists.
    Endless,
}

impl Usage {
    /// The part from unit `first`, a multiple of 64, with at most `bits` of the tier's `units`.
    pub(super) fn new(first: u64, units: u64, bits: u64) -> Usage {
        let first = first.min(units);
        let end = units.min(first.saturating_add(bits));
        Usage { first, end, units, words: vec![0; (end - first).div_ceil(64) as usize], seen: 0 }
    }

    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// All units of the tier.
    pub(super) fn units(&self) -> u64 {
        self.units
    }

    /// Whether this is the first part of its tier.
    pub(super) fn is_first(&self) -> bool {
        self.first == 0
    }

    /// Units that were noted, in any part.
    pub(super) fn seen(&self) -> u64 {
        self.seen
    }

    /// Notes that a run is in use.
    pub(super) fn note(&mut self, unit: u64, units: u64) -> Noted {
        let Some(end) = unit.checked_add(units).filter(|end| *end <= self.units) else { return Noted::Outside };
        self.seen = self.seen.saturating_add(units.max(1));
        if self.seen > self.units {
            return Noted::Endless;
        }
        let mut at = unit.max(self.first);
        let mut twice = None;
        while at < end.min(self.end) {
            let (index, bit) = (((at - self.first) / 64) as usize, at % 64);
            let here = (64 - bit).min(end.min(self.end) - at);
            let mask = (u64::MAX >> (64 - here)) << bit;
            let both = self.words[index] & mask;
            if both != 0 && twice.is_none() {
                twice = Some(at - bit + u64::from(both.trailing_zeros()));
            }
            self.words[index] |= mask;
            at += here;
        }
        twice.map_or(Noted::Fine, Noted::Twice)
    }

    /// Compares this part with the map of the tier; shows each run that differs, with what the map says of it.
    pub(super) fn compare(&self, map: &[u8], mut differs: impl FnMut(Range<u64>, Said)) {
        runs(map, self.first..self.end, |run, said| {
            if said == Said::Unknown {
                return differs(run, said);
            }
            let mut at = run.start;
            while at < run.end {
                let same = self.alike(at, run.end, said == Said::Used);
                let end = self.alike(same, run.end, said != Said::Used);
                if same < end {
                    differs(same..end, said);
                }
                at = end;
            }
        });
    }

    /// Behind the units from `at` on, at most up to `end`, that are all in use or all not.
    fn alike(&self, mut at: u64, end: u64, used: bool) -> u64 {
        while at < end {
            let rest = self.words[((at - self.first) / 64) as usize] >> (at % 64);
            let left = 64 - at % 64;
            let alike = u64::from(if used { rest.trailing_ones() } else { rest.trailing_zeros() }).min(left);
            at += alike;
            if alike < left {
                break;
            }
        }
        at.min(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media::bitmap::flip;

    /// Aim: a run that is noted twice, outside, or across parts is told apart, and runs that differ come out whole.
    #[test]
    fn notes_and_differences() {
        let mut all = Usage::new(0, 300, 1 << 20);
        assert_eq!(all.note(10, 120), Noted::Fine);
        assert_eq!(all.note(130, 1), Noted::Fine);
        assert_eq!(all.note(129, 1), Noted::Twice(129));
        assert_eq!(all.note(0, 11), Noted::Twice(10));
        assert_eq!(all.note(299, 2), Noted::Outside);
        assert_eq!(all.note(u64::MAX, 2), Noted::Outside);
        let mut runs = Vec::new();
        let mut map = vec![0u8; 64];
        flip(&mut map, 8, 8, true).unwrap();
        flip(&mut map, 240, 1, true).unwrap();
        all.compare(&map, |run, said| runs.push((run.start, run.end, said)));
        assert_eq!(runs, [(0, 8, Said::Free), (16, 131, Said::Free), (240, 241, Said::Used)]);
        let mut part = Usage::new(128, 300, 64);
        assert_eq!((part.end(), part.is_first()), (192, false));
        assert_eq!(
            [part.note(0, 140), part.note(0, 128), part.note(139, 5)],
            [Noted::Fine, Noted::Fine, Noted::Twice(139)]
        );
        assert_eq!(part.note(200, 50), Noted::Endless);
    }
}
