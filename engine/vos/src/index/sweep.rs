//! Walks over an array's extents in all their versions, hidden or not.
//!
//! A [`Sweep`] goes from record to record in windows, and gives what lies in each, cut to it. A window is given at once, so
//! that aggregation in between two, which cuts extents and joins neighbours, takes nothing away that is yet to be given.
//! Where a record has more versions than fit at once, the window is so narrow that no extent begins or ends in it, and
//! is given from the newest version down: of several versions there only one can show, so what was given is never joined
//! with what was not.
//!
//! Cost: a walk of at most [`LOOK`] extents for a window. An extent is cut at a window's end only where others begin inside
//! of it, or where it is too large.

use super::btree::Summary;
use super::checksums::Row;
use super::evtree::{Array, Extent, Search};
use super::visibility::Piece;
use crate::media::bytes::Mem;
use crate::media::version::Hlc;
use daos_common::Result;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Extents looked at for one window.
const LOOK: usize = 512;

/// What fits now.
pub(crate) struct Room {
    /// Bytes of data.
    pub(crate) bytes: u64,
    /// Extents.
    pub(crate) most: usize,
    /// Whether this is all the room there ever is: then what is too large is cut.
    pub(crate) all: bool,
}

/// What a sweep gives.
pub(crate) enum Given {
    /// Parts of extents, in the order in which they can be written again; those of one version are next to each other.
    Pieces(Vec<Piece>),
    /// Nothing fits; there is more.
    Later,
    /// Nothing: there is no more.
    End,
}

/// How far one has come over an array.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sweep {
    until: Hlc,
    /// Records before this are done.
    lo: u64,
    narrow: Option<Narrow>,
}

/// A narrow window that has begun.
#[derive(Clone, Copy, Debug)]
struct Narrow {
    hi: u64,
    /// The newest epoch that is yet to be given.
    newest: Hlc,
    record_bytes: u64,
}

impl Sweep {
    /// Over all versions at or before `until`.
    pub(crate) fn new(until: Hlc) -> Sweep {
        Sweep { until, lo: 0, narrow: None }
    }

    /// The next window of an array.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn next(&mut self, mem: &impl Mem, array: &Array, room: &Room) -> Result<Given> {
        if let Some(window) = self.narrow {
            return self.next_narrow(mem, array, room, window);
        }
        let most = room.most.clamp(1, LOOK);
        let extents = array.select(mem, self.lo..u64::MAX, Hlc::MIN..=self.until, most + 1, |_| true)?;
        let record_bytes = extents.iter().map(|extent| extent.record_bytes).max().unwrap_or(0);
        let next = extents.get(most).map(|extent| extent.lo);
        let mut pieces: Vec<Piece> = extents.into_iter().take(most).map(Piece::whole).collect();
        if pieces.is_empty() {
            return Ok(Given::End);
        }
        let end = next.unwrap_or(u64::MAX);
        if end <= self.lo {
            if !room.all {
                return Ok(Given::Later);
            }
            let records = (room.bytes / record_bytes.max(1)).max(1);
            let hi = self.narrowest(mem, array)?.min(self.lo.saturating_add(records));
            let hi = self.at_chunk(mem, &pieces, hi)?;
            return self.next_narrow(mem, array, room, Narrow { hi, newest: self.until, record_bytes });
        }
        let Some(hi) = self.fitting(&pieces, end, record_bytes, room) else { return Ok(Given::Later) };
        let hi = self.at_chunk(mem, &pieces, hi)?;
        pieces.retain(|piece| piece.lo < hi);
        pieces.iter_mut().for_each(|piece| *piece = piece.clip(self.lo..hi));
        pieces.sort_unstable_by_key(|piece| (piece.extent.version, piece.lo));
        self.lo = hi;
        Ok(Given::Pieces(pieces))
    }

    /// Up to which record the extents fit: all of them, or up to where one begins, or, if there is no other way, cut.
    fn fitting(&self, pieces: &[Piece], end: u64, record_bytes: u64, room: &Room) -> Option<u64> {
        let data = |piece: &&Piece| piece.extent.data.is_here();
        let records_to = |hi: u64| {
            let inside = |piece: &Piece| piece.hi.min(hi).saturating_sub(piece.lo.max(self.lo));
            pieces.iter().filter(data).map(inside).fold(0, u64::saturating_add)
        };
        let fits = |hi: u64| records_to(hi).saturating_mul(record_bytes) <= room.bytes;
        if fits(end) {
            return Some(end);
        }
        let fitting = pieces.partition_point(|piece| piece.lo <= self.lo || fits(piece.lo));
        let border = pieces[..fitting].last().map(|piece| piece.lo).filter(|lo| *lo > self.lo);
        if border.is_some() || !room.all {
            return border;
        }
        let versions = pieces[..fitting].iter().filter(data).count().max(1) as u64;
        let records = room.bytes / record_bytes.saturating_mul(versions).max(1);
        let next = pieces.get(fitting).map_or(end, |piece| piece.lo);
        Some(self.lo.saturating_add(records.max(1)).min(next))
    }

    /// `hi`, or the end of a chunk with a checksum before it, if an extent would be cut inside of one.
    fn at_chunk(&self, mem: &impl Mem, pieces: &[Piece], hi: u64) -> Result<u64> {
        let mut chunk = 1;
        for piece in pieces.iter().filter(|piece| piece.lo < hi && piece.hi > hi) {
            let records = Row::read(mem, piece.extent.sums)?.map_or(1, |row| row.chunk_records);
            // A single checksum doesn't say of how many records a chunk is.
            chunk = if records == u64::MAX { chunk } else { chunk.max(records) };
        }
        Ok(Some(hi / chunk * chunk).filter(|border| *border > self.lo).unwrap_or(hi))
    }

    /// The first record behind `lo` at which an extent begins or ends.
    fn narrowest(&self, mem: &impl Mem, array: &Array) -> Result<u64> {
        let mut border = Border { until: self.until, lo: self.lo, hi: u64::MAX };
        array.walk(mem, self.lo..u64::MAX, &mut border)?;
        Ok(border.hi)
    }

    /// The newest versions of a window in which no extent begins or ends, up to an epoch.
    fn next_narrow(&mut self, mem: &impl Mem, array: &Array, room: &Room, window: Narrow) -> Result<Given> {
        let Narrow { hi, newest, record_bytes } = *self.narrow.insert(window);
        let bytes = (hi - self.lo).saturating_mul(record_bytes).max(1);
        if bytes > room.bytes && !room.all {
            return Ok(Given::Later);
        }
        let most = room.most.min(usize::try_from(room.bytes / bytes).unwrap_or(usize::MAX)).clamp(1, LOOK);
        let mut found = Newest { until: newest, most, pieces: BTreeMap::new() };
        array.walk(mem, self.lo..hi, &mut found)?;
        let last = found.pieces.first_key_value().map(|(epoch, _)| *epoch);
        let pieces = found.pieces.into_values().rev().flatten();
        let pieces = pieces.map(|piece| piece.clip(self.lo..hi)).collect();
        match last.and_then(Hlc::previous) {
            Some(newest) => self.narrow = Some(Narrow { newest, ..window }),
            None => (self.lo, self.narrow) = (hi, None),
        }
        Ok(Given::Pieces(pieces))
    }
}

/// The first border of an extent behind `lo`.
struct Border {
    until: Hlc,
    lo: u64,
    hi: u64,
}

impl Search for Border {
    fn wants(&self, bounds: &Summary) -> bool {
        bounds.oldest <= self.until
    }

    fn take(&mut self, extent: Extent) -> ControlFlow<()> {
        let begins_behind = extent.lo > self.lo;
        self.hi = self.hi.min(if begins_behind { extent.lo } else { extent.hi });
        if begins_behind { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// The newest versions up to an epoch, the latest of each epoch: it hides the others in a narrow window. Aggregation may have cut
/// it into several parts since.
struct Newest {
    until: Hlc,
    most: usize,
    pieces: BTreeMap<Hlc, Vec<Piece>>,
}

impl Search for Newest {
    fn wants(&self, bounds: &Summary) -> bool {
        let least = self.pieces.first_key_value().map_or(Hlc::MIN, |(epoch, _)| *epoch);
        bounds.oldest <= self.until && (self.pieces.len() < self.most || bounds.newest >= least)
    }

    fn take(&mut self, extent: Extent) -> ControlFlow<()> {
        let piece = Piece::whole(extent);
        let same = self.pieces.entry(piece.extent.version.epoch).or_default();
        if same.first().is_some_and(|other| other.extent.version < piece.extent.version) {
            same.clear();
        }
        if same.first().is_none_or(|other| other.extent.version == piece.extent.version) {
            same.push(piece);
        }
        if self.pieces.len() > self.most {
            self.pieces.pop_first();
        }
        ControlFlow::Continue(())
    }
}
