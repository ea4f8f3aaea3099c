//! The sources' lists of a container's objects, merged in the order of the store.
//!
//! An object that no source lists is gone. The source that is furthest behind is always asked next, so that is known for all objects
//! before its position. Others are asked with it, since each scans only while it is asked, unless much has to be remembered already.

use daos_common::{Epoch, UnitOid};
use daos_wire::diff::order;
use daos_wire::rebuild::RebuildScanReply;
use daos_wire::tx::TxTarget;
use std::collections::BTreeSet;

/// While so many shards are remembered, only the source that is furthest behind is asked.
const SHARDS_AHEAD: usize = if cfg!(test) { 100 } else { 1 << 17 };

/// How far a source has been listed.
#[derive(Clone, Copy)]
pub(super) struct Cursor {
    pub(super) source: TxTarget,
    pub(super) after: Option<UnitOid>,
    listed: u64,
    /// About how many more it has.
    left: u64,
}

impl Cursor {
    pub(super) fn first(source: TxTarget) -> Cursor {
        Cursor { source, after: None, listed: 0, left: 0 }
    }
}

pub(super) struct Listings {
    sources: usize,
    /// Sources whose first page has come.
    begun: usize,
    unfinished: Vec<Cursor>,
    /// The sort keys of listed shards, as far as they still matter.
    shards: BTreeSet<[u64; 3]>,
    /// Those before this cursor don't.
    forgotten: Option<Cursor>,
    listed: u64,
    /// The lists have all that was written up to this epoch.
    pub(super) epoch: Epoch,
}

impl Listings {
    pub(super) fn new(sources: usize, epoch: Epoch) -> Listings {
        Listings {
            sources,
            begun: 0,
            unfinished: Vec::new(),
            shards: BTreeSet::new(),
            forgotten: None,
            listed: 0,
            epoch,
        }
    }

    /// Adds the page behind a cursor, which stands for these shards here.
    pub(super) fn add(&mut self, cursor: Cursor, page: &RebuildScanReply, shards: impl IntoIterator<Item = UnitOid>) {
        self.begun += usize::from(cursor.after.is_none());
        self.epoch = self.epoch.min(page.epoch);
        self.listed += page.objects.len() as u64;
        self.shards.extend(shards.into_iter().map(|oid| oid.sort_key()));
        let listed = cursor.listed + page.objects.len() as u64;
        let left =
            (listed * 1_000_000).checked_div(page.scanned_ppm.into()).map_or(listed, |all| all.saturating_sub(listed));
        self.unfinished.extend(page.next.is_some().then_some(Cursor { after: page.next, listed, left, ..cursor }));
    }

    /// Takes up to `limit` cursors that are furthest behind, in order. All objects [before](is_before) the first have been listed.
    pub(super) fn take_next(&mut self, limit: usize) -> Vec<Cursor> {
        assert_eq!(self.begun, self.sources, "every source has a position");
        self.unfinished.sort_by_key(|cursor| cursor.after.map(|oid| oid.sort_key()));
        let count = if self.shards.len() < SHARDS_AHEAD { limit } else { 1 };
        self.unfinished.drain(..count.min(self.unfinished.len())).collect()
    }

    /// Whether a shard is known not to be listed so far.
    pub(super) fn lacks(&self, oid: UnitOid) -> bool {
        !self.shards.contains(&oid.sort_key()) && !self.forgotten.is_some_and(|cursor| is_before(oid, &cursor))
    }

    /// Forgets the objects before a cursor.
    pub(super) fn forget_before(&mut self, cursor: &Cursor) {
        self.forgotten = Some(*cursor);
        while self.shards.first().is_some_and(|first| is_before(UnitOid::from_sort_key(*first), cursor)) {
            self.shards.pop_first();
        }
    }

    /// About how many objects all sources have.
    pub(super) fn estimate(&self) -> u64 {
        let of_begun = self.listed + self.unfinished.iter().map(|cursor| cursor.left).sum::<u64>();
        of_begun * self.sources as u64 / self.begun.max(1) as u64
    }
}

/// Whether a cursor has passed all shards of an object.
pub(super) fn is_before(oid: UnitOid, cursor: &Cursor) -> bool {
    cursor.after.is_some_and(|after| order(oid.oid) < order(after.oid))
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::{ObjectId, Rank};
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    /// Aim: a shard counts as gone only if no source lists it, several sources scan at once, and memory is bounded even if one
    /// has far more than the others.
    #[test]
    fn the_merge_is_complete_and_bounded() {
        const SOURCES: u32 = 4;
        const PAGE: usize = 10;
        let seed = daos_seeds::seed();
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let oid =
            |number: u32| UnitOid { oid: ObjectId { lo: (number / 3).into(), hi: 0 }, shard: number % 3, layout: 0 };
        let owners = Vec::from_iter(
            (0..3000)
                .map(|number| (oid(number), random.random_range(0..=3 * SOURCES).min(SOURCES + 1) % (SOURCES + 1))),
        );
        let list = |listings: &mut Listings, cursor: Cursor| {
            let own = owners.iter().filter(|(_, owner)| *owner == cursor.source.target).map(|(oid, _)| *oid);
            let is_new = |oid: &UnitOid| Some(oid.sort_key()) > cursor.after.map(|after| after.sort_key());
            let shards = Vec::from_iter(own.filter(is_new).take(PAGE));
            let next = shards.get(PAGE - 1).copied();
            listings.add(cursor, &RebuildScanReply { objects: Vec::new(), next, epoch: 1, scanned_ppm: 0 }, shards);
        };
        let (mut listings, mut local) = (Listings::new(SOURCES as usize, Epoch::MAX), owners.iter().peekable());
        (0..SOURCES).for_each(|target| list(&mut listings, Cursor::first(TxTarget { rank: Rank(0), target })));
        let mut most_at_once = 0;
        while let cursors @ [hindmost, ..] = &listings.take_next(3)[..] {
            while let Some((oid, owner)) = local.next_if(|(oid, _)| is_before(*oid, hindmost)) {
                assert_eq!(listings.lacks(*oid), *owner == SOURCES);
            }
            listings.forget_before(hindmost);
            cursors.iter().for_each(|cursor| list(&mut listings, *cursor));
            most_at_once = most_at_once.max(cursors.len());
            assert!(listings.shards.len() <= SHARDS_AHEAD + 2 * SOURCES as usize * PAGE);
        }
        assert_eq!(most_at_once, 3);
        assert!(local.all(|(oid, owner)| listings.lacks(*oid) == (*owner == SOURCES)));
    }
}
