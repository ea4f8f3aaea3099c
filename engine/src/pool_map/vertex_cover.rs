//! Minimum vertex cover: the fewest ranks without which no broken link is left.
//!
//! Exact by a bounded search tree for up to [`EXACT_MAX`] ranks, which is more than any redundancy factor allows; greedy beyond.

use daos_common::Rank;
use std::collections::{BTreeMap, BTreeSet};

const EXACT_MAX: usize = 6;

/// The ends of a link, the one that should rather go first.
pub(super) type Link = [Rank; 2];

/// The smallest set with an end of each link.
pub(super) fn cover(links: &[Link]) -> BTreeSet<Rank> {
    (0..=EXACT_MAX).find_map(|size| search(links, size)).unwrap_or_else(|| {
        let mut chosen = BTreeSet::new();
        for [first, second] in links {
            if !chosen.contains(second) {
                chosen.insert(*first);
            }
        }
        chosen
    })
}

fn search(links: &[Link], size: usize) -> Option<BTreeSet<Rank>> {
    let Some(ends) = links.first() else { return Some(BTreeSet::new()) };
    let size = size.checked_sub(1)?;
    ends.iter().find_map(|end| {
        let rest: Vec<Link> = links.iter().copied().filter(|link| !link.contains(end)).collect();
        Some(search(&rest, size)?.into_iter().chain([*end]).collect())
    })
}

/// Drops duplicates, and puts that end of each link first which has more broken links, or else the higher rank.
pub(super) fn ordered(links: impl Iterator<Item = Link>) -> Vec<Link> {
    let links: BTreeSet<Link> = links.map(|[a, b]| [a.max(b), a.min(b)]).collect();
    let mut degrees = BTreeMap::<Rank, usize>::new();
    links.iter().flatten().for_each(|rank| *degrees.entry(*rank).or_default() += 1);
    links.into_iter().map(|[a, b]| if degrees[&a] >= degrees[&b] { [a, b] } else { [b, a] }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: for every graph of five ranks the cover is one, and none is smaller; a large one is a cover too.
    #[test]
    fn covers_are_minimal() {
        let complete = |ranks: u32| (0..ranks).flat_map(|a| (0..a).map(move |b| [Rank(a), Rank(b)]));
        for graph in 0..1 << 10 {
            let links = ordered(complete(5).enumerate().filter(|(at, _)| graph >> at & 1 == 1).map(|(_, link)| link));
            let covers = |set: &u32| links.iter().all(|link| link.iter().any(|rank| set >> rank.0 & 1 == 1));
            let found: u32 = cover(&links).iter().map(|rank| 1 << rank.0).sum();
            assert!(covers(&found));
            assert_eq!((0..32).filter(covers).map(u32::count_ones).min(), Some(found.count_ones()));
        }
        assert_eq!(cover(&ordered(complete(12))).len(), 11);
    }
}
