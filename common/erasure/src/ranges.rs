//! Sets of rows or records, as ranges.

use daos_common::Recx;
use std::ops::Range;

/// Ranges as they come.
#[derive(Clone, Debug, Default)]
pub struct Ranges(Vec<(u64, u64)>);

/// Ranges in order that don't touch.
#[derive(Clone, Debug)]
pub struct Settled {
    all: Vec<(u64, u64)>,
}

impl Ranges {
    /// Adds `lo..hi`.
    pub fn add(&mut self, lo: u64, hi: u64) {
        if lo < hi {
            match self.0.last_mut().filter(|last| last.0 <= lo && lo <= last.1) {
                Some(last) => last.1 = last.1.max(hi),
                None => self.0.push((lo, hi)),
            }
        }
    }

    /// Puts them in order, and joins those that touch.
    pub fn settle(mut self) -> Settled {
        self.0.sort_unstable();
        let mut joined = Ranges::default();
        self.0.iter().for_each(|(lo, hi)| joined.add(*lo, *hi));
        Settled { all: joined.0 }
    }
}

impl Settled {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Them.
    pub fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        self.all.iter().map(|(lo, hi)| *lo..*hi)
    }

    /// As extents.
    pub fn recxs(&self) -> Vec<Recx> {
        self.all.iter().map(|(lo, hi)| Recx { idx: *lo, nr: hi - lo }).collect()
    }

    /// The parts of an extent that are in one of them.
    pub fn inside(&self, recx: Recx) -> impl Iterator<Item = Recx> {
        let end = recx.idx + recx.nr;
        let first = self.all.partition_point(|(_, hi)| *hi <= recx.idx);
        self.all[first..].iter().take_while(move |(lo, _)| *lo < end).map(move |&(lo, hi)| {
            let idx = lo.max(recx.idx);
            Recx { idx, nr: hi.min(end) - idx }
        })
    }

    /// The parts of an extent that are in none of them.
    pub fn gaps(&self, recx: Recx) -> impl Iterator<Item = Recx> {
        let end = recx.idx + recx.nr;
        let first = self.all.partition_point(|(_, hi)| *hi <= recx.idx);
        let inside = self.all[first..].iter().copied().take_while(move |(lo, _)| *lo < end);
        let mut at = recx.idx;
        inside.chain([(end, end)]).filter_map(move |(lo, hi)| {
            let gap = (at < lo).then(|| Recx { idx: at, nr: lo - at });
            at = hi;
            gap
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Aim: ranges are joined, counted and left out as a set of numbers would be.
        #[test]
        fn ranges_are_sets(given in prop::collection::vec((0u64..60, 0u64..9), 0..12), idx in 0u64..70, nr in 1u64..30) {
            let (mut ranges, mut set) = (Ranges::default(), std::collections::BTreeSet::new());
            for (lo, len) in given {
                ranges.add(lo, lo + len);
                set.extend(lo..lo + len);
            }
            let settled = ranges.settle();
            let all = |recxs: Vec<Recx>| recxs.into_iter().flat_map(|it| it.idx..it.idx + it.nr).collect::<Vec<_>>();
            prop_assert!(all(settled.recxs()).iter().eq(&set));
            let inside = all(settled.inside(Recx { idx, nr }).collect());
            prop_assert!(inside.iter().eq(set.range(idx..idx + nr)));
            let outside: Vec<u64> = (idx..idx + nr).filter(|at| !set.contains(at)).collect();
            prop_assert_eq!(all(settled.gaps(Recx { idx, nr }).collect()), outside);
        }
    }
}
