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

use super::btree::{ExtentEntry, ExtentTree};
use super::checksums::Row;
use super::evtree::Piece;
use crate::media::bytes::{Mem, damaged};
use daos_common::{Epoch, Result};
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

/// Extents looked at for one window.
const LOOK: usize = 512;

/// What a walk looks for.
pub(crate) trait Look {
    /// Whether any extent with an epoch in this range matters.
    fn wants(&self, oldest: Epoch, newest: Epoch) -> bool;

    /// Takes the entry of one that does.
    fn take(&mut self, entry: &[u64; 6]) -> ControlFlow<()>;
}

/// Shows `look` the extents that overlap `records`, in order, until it has enough.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn walk(mem: &impl Mem, root: u64, records: &Range<u64>, look: &mut impl Look) -> Result<ControlFlow<()>> {
    if root == 0 {
        return Ok(ControlFlow::Continue(()));
    }
    let (count, level) = ExtentTree::node(mem, root)?;
    for pos in 0..count {
        let seen = match ExtentTree::node_entry(mem, root, pos)? {
            ExtentEntry::Store { lo, .. } | ExtentEntry::Leaf { lo, .. } if lo >= records.end => break,
            ExtentEntry::Store { child, hi, oldest, newest, .. } => {
                if hi <= records.start || !look.wants(oldest, newest) {
                    continue;
                }
                if ExtentTree::node(mem, child)?.1 >= level {
                    return Err(damaged("an extent tree's levels do not fall"));
                }
                walk(mem, child, records, look)?
            }
            ExtentEntry::Leaf { lo, hi, epoch, seq, place, sums } => {
                if hi <= lo {
                    return Err(damaged("an empty extent in an extent tree"));
                }
                if hi <= records.start || !look.wants(epoch, epoch) {
                    continue;
                }
                look.take(&[lo, !epoch, !seq, place, hi, sums])
            }
        };
        if seen.is_break() {
            return Ok(seen);
        }
    }
    Ok(ControlFlow::Continue(()))
}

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
    until: Epoch,
    /// Records before this are done.
    lo: u64,
    /// A narrow window that has begun: its end, and the newest epoch that is yet to be given.
    narrow: Option<(u64, Epoch)>,
}

impl Sweep {
    /// Over all versions at or before `until`.
    pub(crate) fn new(until: Epoch) -> Sweep {
        Sweep { until, lo: 0, narrow: None }
    }

    /// The next window of the array at `root`.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn next(&mut self, mem: &impl Mem, root: u64, record_bytes: u64, room: &Room) -> Result<Given> {
        if let Some((hi, newest)) = self.narrow {
            return self.next_narrow(mem, root, record_bytes, room, (hi, newest));
        }
        let mut some = Few { until: self.until, most: room.most.clamp(1, LOOK), pieces: Vec::new(), next: None };
        let _ = walk(mem, root, &(self.lo..u64::MAX), &mut some)?;
        let Few { mut pieces, next, .. } = some;
        if pieces.is_empty() {
            return Ok(Given::End);
        }
        let end = next.unwrap_or(u64::MAX);
        if end <= self.lo {
            if !room.all {
                return Ok(Given::Later);
            }
            let records = (room.bytes / record_bytes.max(1)).max(1);
            let hi = self.narrowest(mem, root)?.min(self.lo.saturating_add(records));
            let hi = self.at_chunk(mem, &pieces, hi)?;
            return self.next_narrow(mem, root, record_bytes, room, (hi, self.until));
        }
        let Some(hi) = self.fitting(&pieces, end, record_bytes, room) else { return Ok(Given::Later) };
        let hi = self.at_chunk(mem, &pieces, hi)?;
        pieces.retain(|piece| piece.lo < hi);
        pieces.iter_mut().for_each(|piece| *piece = piece.part(piece.lo.max(self.lo), piece.hi.min(hi)));
        pieces.sort_unstable_by_key(|piece| (piece.version, piece.lo));
        self.lo = hi;
        Ok(Given::Pieces(pieces))
    }

    /// Up to which record the extents fit: all of them, or up to where one begins, or, if there is no other way, cut.
    fn fitting(&self, pieces: &[Piece], end: u64, record_bytes: u64, room: &Room) -> Option<u64> {
        let data = |piece: &&Piece| piece.data.is_here();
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
            let records = Row::read(mem, piece.sums)?.map_or(1, |row| row.chunk_records);
            // A single checksum doesn't say of how many records a chunk is.
            chunk = if records == u64::MAX { chunk } else { chunk.max(records) };
        }
        Ok(Some(hi / chunk * chunk).filter(|border| *border > self.lo).unwrap_or(hi))
    }

    /// The first record behind `lo` at which an extent begins or ends.
    fn narrowest(&self, mem: &impl Mem, root: u64) -> Result<u64> {
        let mut border = Border { until: self.until, lo: self.lo, hi: u64::MAX };
        let _ = walk(mem, root, &(self.lo..u64::MAX), &mut border)?;
        Ok(border.hi)
    }

    /// The newest versions of a window in which no extent begins or ends, up to an epoch.
    fn next_narrow(
        &mut self,
        mem: &impl Mem,
        root: u64,
        record_bytes: u64,
        room: &Room,
        (hi, newest): (u64, Epoch),
    ) -> Result<Given> {
        self.narrow = Some((hi, newest));
        let bytes = (hi - self.lo).saturating_mul(record_bytes).max(1);
        if bytes > room.bytes && !room.all {
            return Ok(Given::Later);
        }
        let most = room.most.min(usize::try_from(room.bytes / bytes).unwrap_or(usize::MAX)).clamp(1, LOOK);
        let mut found = Newest { until: newest, most, pieces: BTreeMap::new() };
        let _ = walk(mem, root, &(self.lo..hi), &mut found)?;
        let last = found.pieces.first_key_value().map(|(epoch, _)| *epoch);
        let pieces = found.pieces.into_values().rev().flatten();
        let pieces = pieces.map(|piece| piece.part(piece.lo.max(self.lo), piece.hi.min(hi))).collect();
        match last.and_then(|epoch| epoch.checked_sub(1)) {
            Some(rest) => self.narrow = Some((hi, rest)),
            None => (self.lo, self.narrow) = (hi, None),
        }
        Ok(Given::Pieces(pieces))
    }
}

/// Some extents, and where the next one begins.
struct Few {
    until: Epoch,
    most: usize,
    pieces: Vec<Piece>,
    next: Option<u64>,
}

impl Look for Few {
    fn wants(&self, oldest: Epoch, _: Epoch) -> bool {
        oldest <= self.until
    }

    fn take(&mut self, entry: &[u64; 6]) -> ControlFlow<()> {
        if self.pieces.len() == self.most {
            self.next = Some(entry[0]);
            return ControlFlow::Break(());
        }
        self.pieces.push(Piece::whole(entry));
        ControlFlow::Continue(())
    }
}

/// The first border of an extent behind `lo`.
struct Border {
    until: Epoch,
    lo: u64,
    hi: u64,
}

impl Look for Border {
    fn wants(&self, oldest: Epoch, _: Epoch) -> bool {
        oldest <= self.until
    }

    fn take(&mut self, entry: &[u64; 6]) -> ControlFlow<()> {
        let begins_behind = entry[0] > self.lo;
        self.hi = self.hi.min(if begins_behind { entry[0] } else { entry[4] });
        if begins_behind { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// The newest versions up to an epoch, the latest of each epoch: it hides the others in a narrow window. Aggregation may have cut
/// it into several parts since.
struct Newest {
    until: Epoch,
    most: usize,
    pieces: BTreeMap<Epoch, Vec<Piece>>,
}

impl Look for Newest {
    fn wants(&self, oldest: Epoch, newest: Epoch) -> bool {
        let least = self.pieces.first_key_value().map_or(0, |(epoch, _)| *epoch);
        oldest <= self.until && (self.pieces.len() < self.most || newest >= least)
    }

    fn take(&mut self, entry: &[u64; 6]) -> ControlFlow<()> {
        let piece = Piece::whole(entry);
        let same = self.pieces.entry(piece.version.epoch).or_default();
        if same.first().is_some_and(|other| other.version < piece.version) {
            same.clear();
        }
        if same.first().is_none_or(|other| other.version == piece.version) {
            same.push(piece);
        }
        if self.pieces.len() > self.most {
            self.pieces.pop_first();
        }
        ControlFlow::Continue(())
    }
}
