//! Extent tree (evtree): all versions of the extents of one array akey, ordered by first record, and then newest first.
//!
//! | word | entry of a leaf |
//! |---|---|
//! | 0 | first record |
//! | 1, 2 | epoch and sequence number, inverted |
//! | 3 | where the data is ([`Data`]) |
//! | 4 | behind the last record |
//! | 5 | checksums |
//! | 6 | record size, if it isn't the array's; since format 9 |
//!
//! Leaves omit the last words where they are 0 in all entries. Inner entries have the bounding box of their subtree, by which walks prune.
//! All functions fail with `DF_INVAL` on damage, and insertions with `NOSPACE`.

use super::btree::{Entry, Probe, Summary, Tree, Visitor, Words};
use super::checksums::SumsRef;
use super::data::Data;
use super::fragments;
use crate::media::bytes::{Mem, damaged};
use crate::media::run::Run;
use crate::media::tx::Tx;
use crate::media::version::{Hlc, Seq, Version, View};
use crate::types::{Format, Place};
use daos_common::{Recx, Result};
use std::ops::{Bound, ControlFlow, Range, RangeInclusive};

/// Every record of an array.
pub(crate) const ALL_RECORDS: Range<u64> = 0..u64::MAX;

/// One version of the records `lo..hi`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Extent {
    pub(crate) lo: u64,
    pub(crate) hi: u64,
    pub(crate) version: Version,
    pub(crate) data: Data,
    pub(crate) sums: SumsRef,
    pub(crate) record_bytes: u64,
}

impl Extent {
    pub(crate) fn key(&self) -> Words {
        [self.lo, !self.version.epoch.0, !self.version.seq.0]
    }

    pub(crate) fn recx(&self) -> Recx {
        Recx { idx: self.lo, nr: self.hi - self.lo }
    }

    pub(crate) fn bytes(&self) -> u64 {
        (self.hi - self.lo).saturating_mul(self.record_bytes)
    }

    /// Some of its records. The checksums are still those of all.
    #[inline]
    pub(crate) fn slice(&self, Range { start: lo, end: hi }: Range<u64>) -> Extent {
        assert!(self.lo <= lo && lo <= hi && hi <= self.hi, "a slice is inside of its extent");
        Extent { lo, hi, data: self.data.plus((lo - self.lo).saturating_mul(self.record_bytes)), ..*self }
    }

    #[inline]
    pub(crate) fn place(&self) -> Place {
        self.data.place(self.bytes())
    }

    /// The allocation units of its data.
    pub(crate) fn run(&self) -> Option<Run> {
        self.data.run(self.bytes())
    }

    /// Frees its data and checksums.
    pub(crate) fn free(&self, tx: &mut Tx<'_>) -> Result<()> {
        if let Some(run) = self.run() {
            tx.tally().free_data(self.bytes());
            fragments::free(tx, run)?;
        }
        self.sums.free(tx)
    }
}

/// An extent as a leaf has it: the record size is 0 if it is the array's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ExtentEntry(Extent);

impl Entry<7> for ExtentEntry {
    #[inline]
    fn encode(&self) -> [u64; 7] {
        let (Extent { hi, data, sums, record_bytes, .. }, [lo, epoch, seq]) = (self.0, self.0.key());
        [lo, epoch, seq, data.encode(), hi, sums.0, record_bytes]
    }

    #[inline]
    fn decode([lo, epoch, seq, data, hi, sums, record_bytes]: [u64; 7]) -> Result<ExtentEntry> {
        if hi <= lo {
            return Err(damaged("an empty extent in an extent tree"));
        }
        let version = Version { epoch: Hlc(!epoch), seq: Seq(!seq) };
        Ok(ExtentEntry(Extent { lo, hi, version, data: Data::decode(data), sums: SumsRef(sums), record_bytes }))
    }
}

/// The callbacks of [`Array::walk`].
pub(crate) trait Search {
    /// Whether extents within a bounding box may matter.
    fn wants(&self, bounds: &Summary) -> bool;

    /// Gets an extent that does.
    fn take(&mut self, extent: Extent) -> ControlFlow<()>;
}

impl<W: Fn(&Summary) -> bool, T: FnMut(Extent) -> ControlFlow<()>> Search for (W, T) {
    fn wants(&self, bounds: &Summary) -> bool {
        self.0(bounds)
    }

    fn take(&mut self, extent: Extent) -> ControlFlow<()> {
        self.1(extent)
    }
}

/// The extents of an akey. After a change, the akey has to be stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Array {
    pub(crate) tree: Tree<ExtentEntry, 7>,
    /// The record size of extents that have none of their own; 0 if there have only been punches.
    pub(crate) record_bytes: u64,
    /// Some extents may have a record size of their own. Those that one read sees all have the same.
    pub(crate) is_mixed: bool,
}

impl Array {
    pub(crate) const EMPTY: Array = Array { tree: Tree::Empty, record_bytes: 0, is_mixed: false };

    #[inline]
    pub(super) fn of_one(extent: Extent) -> Array {
        let tree = Tree::Sole(ExtentEntry(Extent { record_bytes: 0, ..extent }));
        Array { tree, record_bytes: extent.record_bytes, is_mixed: false }
    }

    #[inline]
    pub(crate) fn extent(&self, ExtentEntry(extent): ExtentEntry) -> Extent {
        if extent.record_bytes == 0 { Extent { record_bytes: self.record_bytes, ..extent } } else { extent }
    }

    fn entry(&self, extent: Extent) -> ExtentEntry {
        let is_usual = extent.record_bytes == self.record_bytes || extent.data == Data::Punched;
        ExtentEntry(if is_usual { Extent { record_bytes: 0, ..extent } } else { extent })
    }

    /// The extent of an array that has exactly one.
    pub(crate) fn only(&self, mem: &impl Mem) -> Result<Option<Extent>> {
        Ok(self.tree.only(mem)?.map(|entry| self.extent(entry)))
    }

    pub(crate) fn get(&self, mem: &impl Mem, key: Words) -> Result<Option<Extent>> {
        Ok(self.tree.get(mem, key)?.map(|entry| self.extent(entry)))
    }

    /// The extents behind a key, or all.
    pub(crate) fn iter_after(
        &self,
        mem: &impl Mem,
        after: Option<Words>,
    ) -> Result<impl Iterator<Item = Result<Extent>>> {
        let start = after.map_or(Bound::Unbounded, |key| Bound::Excluded(Probe::exact(key)));
        Ok(self.tree.iter_from(mem, start)?.map(|entry| Ok(self.extent(entry?))))
    }

    /// Shows a search the extents that overlap `records`, in order.
    pub(crate) fn walk(&self, mem: &impl Mem, records: Range<u64>, search: &mut impl Search) -> Result<()> {
        self.tree.walk(mem, &mut Overlapping { array: self, records, search })
    }

    /// The first extents of some epochs that `accept` takes, at most `limit`.
    pub(crate) fn select(
        &self,
        mem: &impl Mem,
        records: Range<u64>,
        epochs: RangeInclusive<Hlc>,
        limit: usize,
        accept: impl Fn(&Extent) -> bool,
    ) -> Result<Vec<Extent>> {
        let mut found = Vec::new();
        let take = |extent| {
            found.extend(Some(extent).filter(&accept));
            if found.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let wants = |bounds: &Summary| bounds.oldest <= *epochs.end() && bounds.newest >= *epochs.start();
        self.walk(mem, records, &mut (wants, take)).map(|()| found)
    }

    /// Whether a view has an extent that is not a punch, even if later ones hide it.
    #[inline]
    pub(crate) fn has_data(&self, mem: &impl Mem, view: View) -> Result<bool> {
        let mut found = false;
        let take = |extent: Extent| {
            found = extent.data != Data::Punched && view.contains(extent.version);
            if found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let wants = |bounds: &Summary| bounds.oldest <= view.epoch && bounds.newest >= view.floor.epoch;
        self.walk(mem, ALL_RECORDS, &mut (wants, take)).map(|()| found)
    }

    /// The newest epoch up to `until` of any extent that overlaps `records`, or `at_least`.
    pub(crate) fn newest_epoch(&self, mem: &impl Mem, records: Range<u64>, at_least: Hlc, until: Hlc) -> Result<Hlc> {
        let best = std::cell::Cell::new(at_least);
        let take = |extent: Extent| {
            best.set(extent.version.epoch);
            ControlFlow::Continue(())
        };
        let wants = |bounds: &Summary| bounds.newest > best.get() && bounds.oldest <= until;
        self.walk(mem, records, &mut (wants, take)).map(|()| best.get())
    }

    /// The oldest epoch from `since` on of any extent.
    pub(crate) fn oldest_epoch(&self, mem: &impl Mem, since: Hlc) -> Result<Option<Hlc>> {
        let best = std::cell::Cell::new(None);
        let offer = |epoch: Hlc| best.set(Some(best.get().map_or(epoch, |best: Hlc| best.min(epoch))));
        // Only subtrees that lie on both sides of `since` have to be entered.
        let wants = |bounds: &Summary| {
            if bounds.oldest >= since {
                offer(bounds.oldest);
            }
            bounds.oldest < since && bounds.newest >= since
        };
        self.walk(mem, ALL_RECORDS, &mut (wants, |_| ControlFlow::Continue(()))).map(|()| best.get())
    }

    /// The highest end of an extent that begins below `limit`, but at most that; 0 if there is none.
    pub(crate) fn end_below(&self, mem: &impl Mem, limit: u64) -> Result<u64> {
        let mut search = HighestEnd { limit, best: 0 };
        self.tree.walk(mem, &mut search).map(|()| search.best)
    }

    /// Adds an extent in place of one with the same records and epoch, which is freed.
    pub(crate) fn put(&mut self, tx: &mut Tx<'_>, extent: Extent) -> Result<()> {
        let mut next = Some(Extent { version: extent.version.epoch.end(), ..extent }.key());
        while let Some(key) = next
            && let Some(old) = self.tree.ceiling(tx, &Probe::exact(key))?.map(|entry| self.extent(entry))
            && (old.lo, old.version.epoch) == (extent.lo, extent.version.epoch)
        {
            if old.hi == extent.hi {
                self.remove(tx, &old)?;
                break;
            }
            next = old.key()[2].max(key[2]).checked_add(1).map(|seq| [key[0], key[1], seq]);
        }
        self.insert(tx, extent)
    }

    /// Adds an extent whose key is not in the tree.
    pub(crate) fn insert(&mut self, tx: &mut Tx<'_>, extent: Extent) -> Result<()> {
        assert!(extent.lo < extent.hi, "an extent has records");
        if extent.data != Data::Punched && (self.tree.is_empty() || self.record_bytes == 0) {
            (self.record_bytes, self.is_mixed) = (extent.record_bytes, false);
        }
        let entry = self.entry(extent);
        if entry.0.record_bytes != 0 {
            if tx.format() < Format::V9 {
                return Err(damaged("an array of format 8 has several record sizes"));
            }
            self.is_mixed = true;
        }
        self.tree.insert(tx, entry)
    }

    /// Replaces the extent with the same key and record size. Nothing is freed.
    pub(crate) fn replace(&mut self, tx: &mut Tx<'_>, extent: Extent) -> Result<()> {
        self.tree.replace(tx, &Probe::exact(extent.key()), self.entry(extent))
    }

    /// Removes an extent without freeing anything.
    pub(crate) fn unlink(&mut self, tx: &mut Tx<'_>, extent: &Extent) -> Result<()> {
        self.tree.remove_by(tx, &Probe::exact(extent.key()))
    }

    /// Removes and frees an extent.
    pub(crate) fn remove(&mut self, tx: &mut Tx<'_>, extent: &Extent) -> Result<()> {
        self.unlink(tx, extent)?;
        extent.free(tx)
    }
}

struct Overlapping<'a, S> {
    array: &'a Array,
    records: Range<u64>,
    search: &'a mut S,
}

impl<S: Search> Visitor<ExtentEntry> for Overlapping<'_, S> {
    fn first_record(&self) -> u64 {
        self.records.start
    }

    #[inline]
    fn subtree(&mut self, bounds: Summary) -> ControlFlow<(), bool> {
        if bounds.lo >= self.records.end {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(bounds.hi > self.records.start && self.search.wants(&bounds))
    }

    #[inline]
    fn entry(&mut self, entry: ExtentEntry) -> ControlFlow<()> {
        let Extent { lo, hi, version: Version { epoch, .. }, .. } = entry.0;
        match self.subtree(Summary { lo, hi, oldest: epoch, newest: epoch })? {
            true => self.search.take(self.array.extent(entry)),
            false => ControlFlow::Continue(()),
        }
    }
}

struct HighestEnd {
    limit: u64,
    best: u64,
}

impl Visitor<ExtentEntry> for HighestEnd {
    const DESCENDS: bool = true;

    fn subtree(&mut self, bounds: Summary) -> ControlFlow<(), bool> {
        ControlFlow::Continue(bounds.lo < self.limit && bounds.hi > self.best)
    }

    fn entry(&mut self, ExtentEntry(extent): ExtentEntry) -> ControlFlow<()> {
        if extent.lo < self.limit {
            self.best = self.best.max(extent.hi.min(self.limit));
        }
        if self.best == self.limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}
