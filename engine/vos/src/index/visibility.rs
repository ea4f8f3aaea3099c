//! Which version of each record of an array a read sees.
//!
//! A query walks the overlapping extents in order, and paints newer ones over older ones. It skips subtrees whose records are covered by
//! newer extents already, so old versions of the same extents cost nothing. Cost: O(height + visible pieces + versions not skipped).
//!
//! All functions fail with `DF_INVAL` on damage.

use super::btree::Summary;
use super::data::Data;
use super::evtree::{ALL_RECORDS, Array, Extent, Search};
use crate::media::bytes::Mem;
use crate::media::version::{Hlc, View};
use crate::types::Place;
use daos_common::{Recx, Result};
use smallvec::SmallVec;
use std::ops::{ControlFlow, Range};

/// The records `lo..hi` of an extent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Piece {
    pub(crate) lo: u64,
    pub(crate) hi: u64,
    pub(crate) extent: Extent,
}

impl Piece {
    pub(crate) fn whole(extent: Extent) -> Piece {
        Piece { lo: extent.lo, hi: extent.hi, extent }
    }

    /// Its records within a range, which it overlaps.
    #[must_use]
    pub(crate) fn clip(&self, records: Range<u64>) -> Piece {
        Piece { lo: self.lo.max(records.start), hi: self.hi.min(records.end), extent: self.extent }
    }

    pub(crate) fn recx(&self) -> Recx {
        Recx { idx: self.lo, nr: self.hi - self.lo }
    }

    #[inline]
    pub(crate) fn place(&self) -> Place {
        self.extent.slice(self.lo..self.hi).place()
    }
}

/// Disjoint pieces. Most reads find one.
pub(crate) type Pieces = SmallVec<[Piece; 1]>;

impl Array {
    /// The visible pieces of a range in order, punches too. It may end early after `limit` pieces that are not punches.
    pub(crate) fn paint(&self, mem: &impl Mem, view: View, records: Range<u64>, limit: usize) -> Result<Pieces> {
        let (pieces, scratch) = Default::default();
        let mut painter =
            Painter { view, records: records.clone(), limit, pieces, scratch, settled: 0, settled_data: 0 };
        if !records.is_empty() {
            self.walk(mem, records, &mut painter)?;
        }
        Ok(painter.pieces)
    }

    /// As [`Array::paint`], without punches.
    #[inline]
    pub(crate) fn visible(&self, mem: &impl Mem, view: View, records: Range<u64>, limit: usize) -> Result<Pieces> {
        let mut pieces = self.paint(mem, view, records, limit)?;
        pieces.retain(|piece| piece.extent.data != Data::Punched);
        Ok(pieces)
    }

    /// The highest visible pieces below record `end`, highest first; at least `limit` if there are as many.
    pub(crate) fn visible_descending(&self, mem: &impl Mem, view: View, mut end: u64, limit: usize) -> Result<Pieces> {
        let (mut found, mut window) = (Pieces::new(), 4096u64);
        while found.len() < limit && end > 0 {
            end = self.end_below(mem, end)?;
            let start = end.saturating_sub(window);
            let mut pieces = self.visible(mem, view, start..end, usize::MAX)?;
            // A piece at the window's edge may go on below it, and is left to the next, larger window.
            let is_cut = pieces.first().is_some_and(|piece| piece.lo == start && piece.extent.lo < start);
            end = if is_cut { pieces.remove(0).hi } else { start };
            window = window.saturating_mul(2);
            found.extend(pieces.into_iter().rev());
        }
        Ok(found)
    }

    /// The ranges of a piece that no newer extent hides.
    pub(crate) fn uncovered(&self, mem: &impl Mem, view: View, piece: &Piece) -> Result<Vec<Range<u64>>> {
        let view = view.above(piece.extent.version.epoch.start());
        let painted = self.paint(mem, view, piece.lo..piece.hi, usize::MAX)?;
        Ok(painted.iter().filter(|it| it.extent.version == piece.extent.version).map(|it| it.lo..it.hi).collect())
    }

    /// Whether a view has a write or punch of every record of a range.
    pub(crate) fn is_covered(&self, mem: &impl Mem, view: View, records: Range<u64>) -> Result<bool> {
        let painted = self.paint(mem, view, records.clone(), usize::MAX)?;
        Ok(painted.iter().map(|piece| piece.hi - piece.lo).sum::<u64>() == records.end - records.start)
    }

    /// The size of the visible records, if there are any.
    pub(crate) fn visible_record_bytes(&self, mem: &impl Mem, view: View) -> Result<Option<u64>> {
        Ok(self.visible(mem, view, ALL_RECORDS, 1)?.first().map(|piece| piece.extent.record_bytes))
    }
}

struct Painter {
    view: View,
    records: Range<u64>,
    limit: usize,
    pieces: Pieces,
    scratch: Vec<Piece>,
    /// So many pieces end before the current extent begins, so that they can't change; and so many of them are not punches.
    settled: usize,
    settled_data: usize,
}

impl Search for Painter {
    #[inline]
    fn wants(&self, bounds: &Summary) -> bool {
        let is_in_view = bounds.oldest <= self.view.epoch && bounds.newest >= self.view.floor.epoch;
        is_in_view && !self.covers(bounds.lo..bounds.hi, bounds.newest)
    }

    #[inline]
    fn take(&mut self, extent: Extent) -> ControlFlow<()> {
        while let Some(piece) = self.pieces.get(self.settled).filter(|piece| piece.hi <= extent.lo) {
            self.settled_data += usize::from(piece.extent.data != Data::Punched);
            self.settled += 1;
        }
        if self.settled_data >= self.limit {
            self.pieces.truncate(self.settled);
            return ControlFlow::Break(());
        }
        if self.view.contains(extent.version) {
            let piece = Piece::whole(extent).clip(self.records.clone());
            match self.pieces.last() {
                Some(last) if last.hi > piece.lo => self.overlay(piece),
                _ => self.pieces.push(piece),
            }
        }
        ControlFlow::Continue(())
    }
}

impl Painter {
    /// The first piece that ends behind a record, which is not before the current extent.
    fn first_behind(&self, record: u64) -> usize {
        self.settled + self.pieces[self.settled..].partition_point(|piece| piece.hi <= record)
    }

    /// Whether pieces that are newer than an epoch cover all of a range that is asked for.
    fn covers(&self, records: Range<u64>, epoch: Hlc) -> bool {
        let (mut at, end) = (records.start.max(self.records.start), records.end.min(self.records.end));
        for piece in &self.pieces[self.first_behind(at)..] {
            if at >= end || piece.lo > at || piece.extent.version.epoch <= epoch {
                break;
            }
            at = piece.hi;
        }
        at >= end
    }

    /// Adds a piece that overlaps others. The newer version of each record stays.
    fn overlay(&mut self, new: Piece) {
        let (first, mut at, mut tail) = (self.first_behind(new.lo), new.lo, None);
        let overlapped = first..first + self.pieces[first..].partition_point(|old| old.lo < new.hi);
        self.scratch.clear();
        for old in &self.pieces[overlapped.clone()] {
            if old.extent.version >= new.extent.version {
                self.scratch.extend((at < old.lo).then(|| new.clip(at..old.lo)));
                self.scratch.push(*old);
                at = old.hi;
            } else {
                self.scratch.extend((old.lo < new.lo).then(|| old.clip(old.lo..new.lo)));
                tail = (old.hi > new.hi).then(|| old.clip(new.hi..old.hi));
            }
        }
        self.scratch.extend((at < new.hi).then(|| new.clip(at..new.hi)));
        self.scratch.extend(tail);
        self.pieces.drain(overlapped);
        self.pieces.insert_from_slice(first, &self.scratch);
    }
}
