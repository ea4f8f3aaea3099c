//! Extent tree (evtree) of one array akey: finds the version of each record that is visible at an epoch.
//!
//! The tree is ordered by (lo, newest first); inner entries know the highest end and the oldest and newest epoch below
//! (`tree`). A query walks what can overlap, in order of `lo`, and paints extents over one another by version. A
//! subtree whose records are already covered by newer extents is skipped, so old versions of the same extents cost
//! nothing. Cost: O(depth + visible pieces + versions not skipped).
//!
//! | word | entry of a leaf |
//! |---|---|
//! | 0 | first record |
//! | 1, 2 | epoch and seq, inverted |
//! | 3 | place: 0 punched, offset in the arena, offset on the data tier plus 1, or 2^48-1: elsewhere |
//! | 4 | behind the last record |
//! | 5 | checksums (`sums`); left out in arrays without |

use super::btree::{ExtentEntry, ExtentTree, Probe};
use super::checksums;
use super::checksums::Row;
use crate::media::bytes::{Mem, damaged};
use crate::media::checksum;
use crate::media::record::{Version, run_of};
use crate::media::run::{Run, Tier};
use crate::media::tx::Tx;
use crate::types::Place;
use daos_common::{Der, Epoch, Result};
use smallvec::SmallVec;
use std::ops::{Range, RangeInclusive};

/// The place of data that is on other targets: no offset, and below what a checksum leaves room for.
const ELSEWHERE: u64 = checksum::LIMIT - 1;

/// Where the data of an extent is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Data {
    Punched,
    Arena(u64),
    Blob(u64),
    /// On other targets.
    Elsewhere,
}

impl Data {
    /// What an entry's word says.
    pub(crate) fn decode(word: u64) -> Data {
        match word {
            0 => Data::Punched,
            ELSEWHERE => Data::Elsewhere,
            odd if odd & 1 == 1 => Data::Blob(odd - 1),
            even => Data::Arena(even),
        }
    }

    fn encode(self) -> u64 {
        match self {
            Data::Punched => 0,
            Data::Arena(off) => off,
            Data::Blob(off) => off + 1,
            Data::Elsewhere => ELSEWHERE,
        }
    }

    /// Whether it takes space here.
    pub(crate) fn is_here(self) -> bool {
        matches!(self, Data::Arena(_) | Data::Blob(_))
    }

    /// Frees the data of `bytes` bytes.
    fn free(self, tx: &mut Tx<'_>, bytes: u64) {
        match self {
            Data::Punched | Data::Elsewhere => return,
            Data::Arena(off) => tx.free(off, bytes),
            Data::Blob(off) => tx.free_run(run_of(Tier::Blob, off, bytes)),
        }
        tx.tally().free_data(bytes);
    }
}

/// A part of an extent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Piece {
    pub(crate) lo: u64,
    pub(crate) hi: u64,
    pub(crate) version: Version,
    pub(crate) data: Data,
    /// Where the whole extent begins, and so its data.
    pub(crate) start: u64,
    /// Where it ends.
    pub(crate) end: u64,
    /// Its checksums (`sums`).
    pub(crate) sums: u64,
}

impl Piece {
    /// All of the extent of an entry.
    pub(crate) fn whole(entry: &[u64; 6]) -> Piece {
        let version = Version { epoch: !entry[1], seq: !entry[2] };
        let (lo, hi) = (entry[0], entry[4]);
        Piece { lo, hi, version, data: Data::decode(entry[3]), start: lo, end: hi, sums: entry[5] }
    }

    pub(crate) fn part(&self, lo: u64, hi: u64) -> Piece {
        Piece { lo, hi, ..*self }
    }

    /// Where the data of records `lo..hi` of the whole extent is.
    pub(crate) fn place(&self, lo: u64, hi: u64, record_bytes: u64) -> Place {
        let len = hi.saturating_sub(lo).saturating_mul(record_bytes);
        let skip = lo.saturating_sub(self.start).saturating_mul(record_bytes);
        match self.data {
            Data::Arena(off) => Place::Arena { offset: off.saturating_add(skip), len },
            Data::Blob(off) => Place::Blob { offset: off.saturating_add(skip), len },
            Data::Punched | Data::Elsewhere => Place::Hole { len },
        }
    }
}

/// Pieces in some order; most ranges that are read have one.
pub(crate) type Pieces = SmallVec<[Piece; 1]>;

/// What is looked for.
#[derive(Clone, Copy)]
pub(crate) struct Query {
    pub(crate) lo: u64,
    pub(crate) hi: u64,
    pub(crate) epoch: Epoch,
    /// Versions at or below are invisible.
    pub(crate) floor: Version,
    /// Stop when this many pieces with data are sure.
    pub(crate) limit: usize,
}

/// Visible pieces, in order, punched ones included. If the walk stopped by the limit, only the pieces below `sure_to`.
struct Walk<'q> {
    query: &'q Query,
    pieces: Pieces,
    spare: Vec<Piece>,
    sure: usize,
    sure_data: usize,
    stopped: bool,
}

/// The visible pieces of a range with data, in order; at least `limit` if there are as many.
///
/// # Errors
/// `DF_INVAL`, as all functions here.
pub(crate) fn visible(mem: &impl Mem, root: u64, query: &Query) -> Result<Pieces> {
    if root == 0 || query.lo >= query.hi {
        return Ok(Pieces::new());
    }
    let mut walk = Walk { query, pieces: Pieces::new(), spare: Vec::new(), sure: 0, sure_data: 0, stopped: false };
    walk.visit(mem, root, 0)?;
    if walk.stopped {
        walk.pieces.truncate(walk.sure);
    }
    walk.pieces.retain(|piece| piece.data != Data::Punched);
    Ok(walk.pieces)
}

impl Walk<'_> {
    fn visit(&mut self, mem: &impl Mem, off: u64, depth: usize) -> Result<()> {
        let (level, entries) = ExtentTree::node_entries(mem, off)?;
        if depth > 16 {
            return Err(damaged("an extent tree is too deep"));
        }
        let query = self.query;
        for entry in entries {
            match entry? {
                ExtentEntry::Store { lo, child, hi, oldest, newest } => {
                    if lo >= query.hi {
                        break;
                    }
                    let relevant = hi > query.lo && oldest <= query.epoch && newest >= query.floor.epoch;
                    if !relevant || self.covers(lo, hi, newest) {
                        continue;
                    }
                    if ExtentTree::node(mem, child)?.1 >= level {
                        return Err(damaged("an extent tree's levels do not fall"));
                    }
                    self.visit(mem, child, depth + 1)?;
                }
                ExtentEntry::Leaf { lo, hi, epoch, seq, place, sums } => {
                    if lo >= query.hi {
                        break;
                    }
                    let version = Version { epoch, seq };
                    if hi <= lo {
                        return Err(damaged("an empty extent in an extent tree"));
                    }
                    if hi <= query.lo || epoch > query.epoch || version <= query.floor {
                        continue;
                    }
                    if self.enough(lo) {
                        self.stopped = true;
                    } else {
                        let piece = Piece { lo, hi, version, data: Data::decode(place), start: lo, end: hi, sums };
                        self.paint(piece.part(lo.max(query.lo), hi.min(query.hi)));
                    }
                }
            }
            if self.stopped {
                break;
            }
        }
        Ok(())
    }

    /// Whether `limit` pieces end at or before `lo`, where nothing can change any more.
    fn enough(&mut self, lo: u64) -> bool {
        while let Some(piece) = self.pieces.get(self.sure).filter(|piece| piece.hi <= lo) {
            self.sure += 1;
            self.sure_data += usize::from(piece.data != Data::Punched);
        }
        self.sure_data >= self.query.limit
    }

    /// Whether newer pieces than `newest` cover all of the range that the query asks for.
    fn covers(&self, lo: u64, hi: u64, newest: Epoch) -> bool {
        let (mut at, end) = (lo.max(self.query.lo), hi.min(self.query.hi));
        let from = self.pieces.partition_point(|piece| piece.hi <= at);
        for piece in &self.pieces[from..] {
            if piece.lo > at || piece.version.epoch <= newest {
                return false;
            }
            at = piece.hi;
            if at >= end {
                return true;
            }
        }
        at >= end
    }

    fn paint(&mut self, new: Piece) {
        if self.pieces.last().is_none_or(|last| last.hi <= new.lo) {
            self.pieces.push(new);
            return;
        }
        let from = self.pieces.partition_point(|piece| piece.hi <= new.lo);
        let mut out = std::mem::take(&mut self.spare);
        out.clear();
        let mut at = new.lo;
        let mut until = from;
        let mut tail = None;
        while let Some(old) = self.pieces.get(until).filter(|old| old.lo < new.hi) {
            if old.version >= new.version {
                if at < old.lo {
                    out.push(new.part(at, old.lo));
                }
                out.push(*old);
                at = old.hi;
            } else {
                if old.lo < new.lo {
                    out.push(old.part(old.lo, new.lo));
                }
                if old.hi > new.hi {
                    tail = Some(old.part(new.hi, old.hi));
                }
            }
            until += 1;
        }
        if at < new.hi {
            out.push(new.part(at, new.hi));
        }
        out.extend(tail);
        self.pieces.drain(from..until);
        self.pieces.insert_from_slice(from, &out);
        self.spare = out;
    }
}

/// The parts of the query's range in which `version` is what shows, in order, touching ones joined.
pub(crate) fn shown(mem: &impl Mem, root: u64, query: &Query, version: Version) -> Result<Vec<(u64, u64)>> {
    let mut walk = Walk { query, pieces: Pieces::new(), spare: Vec::new(), sure: 0, sure_data: 0, stopped: false };
    walk.visit(mem, root, 0)?;
    let mut parts: Vec<(u64, u64)> = Vec::new();
    for piece in walk.pieces.iter().filter(|piece| piece.version == version) {
        match parts.last_mut().filter(|last| last.1 == piece.lo) {
            Some(last) => last.1 = piece.hi,
            None => parts.push((piece.lo, piece.hi)),
        }
    }
    Ok(parts)
}

/// Whether every record of the query's range was written or punched after its floor.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn is_covered(mem: &impl Mem, root: u64, query: &Query) -> Result<bool> {
    let mut walk = Walk { query, pieces: Pieces::new(), spare: Vec::new(), sure: 0, sure_data: 0, stopped: false };
    if root != 0 {
        walk.visit(mem, root, 0)?;
    }
    Ok(walk.covers(query.lo, query.hi, query.floor.epoch))
}

/// Bytes of a gap inside an extent of the arena for which it is split: the two entries cost more than less would give.
const SPLIT_MIN_BYTES: u64 = 512;

/// How an extent that is hidden in part is cut.
pub(crate) struct Cut {
    entry: [u64; 6],
    parts: Vec<Part>,
    /// Bytes that had to be summed for it.
    pub(crate) summed_bytes: u64,
}

/// What stays of an extent.
struct Part {
    lo: u64,
    hi: u64,
    /// Checksums, if the extent has them.
    sums: Vec<u8>,
}

impl Cut {
    /// How to cut an extent so that all of `shown` stays and whole units of its tier between, before and behind are freed;
    /// `None` when that frees nothing. Data does not move. Where a part ends inside of a chunk, the chunk is verified, and the
    /// part gets a checksum of its own; on the data tier, which can't be read here, parts are of whole chunks.
    ///
    /// # Errors
    /// `CSUM`: the data is damaged, and better left as it is; `DF_INVAL`: the extent's size.
    pub(crate) fn plan(
        mem: &impl Mem,
        entry: &[u64; 6],
        shown: &[(u64, u64)],
        record_bytes: u64,
    ) -> Result<Option<Cut>> {
        let row = Row::read(mem, entry[5])?;
        let kept = kept_parts(entry, shown, record_bytes, row.as_ref())?;
        if kept == [(entry[0], entry[4])] {
            return Ok(None);
        }
        let mut cut = Cut { entry: *entry, parts: Vec::with_capacity(kept.len()), summed_bytes: 0 };
        for (lo, hi) in kept {
            let sums = match &row {
                Some(row) => cut.sums(mem, row, (lo, hi), record_bytes)?,
                None => Vec::new(),
            };
            cut.parts.push(Part { lo, hi, sums });
        }
        Ok(Some(cut))
    }

    /// The checksums of a part.
    fn sums(&mut self, mem: &impl Mem, row: &Row<'_>, (lo, hi): (u64, u64), record_bytes: u64) -> Result<Vec<u8>> {
        let whole = (self.entry[0], self.entry[4]);
        let (mut sums, mut at) = (Vec::new(), lo);
        while at < hi {
            let chunk = row.chunk(whole, at);
            let part = (chunk.0.max(lo), chunk.1.min(hi));
            let stored = row.of_record(whole.0, at)?;
            if part == chunk {
                sums.extend_from_slice(stored);
            } else {
                let Data::Arena(off) = Data::decode(self.entry[3]) else {
                    return Err(damaged("an extent on the data tier would be cut inside of a chunk"));
                };
                let bytes = |(from, to): (u64, u64)| {
                    mem.view(off.saturating_add((from - whole.0) * record_bytes), (to - from) * record_bytes)
                };
                let mut found = Vec::new();
                row.kind.sum(bytes(chunk)?, &mut found);
                if found != stored {
                    return Err(Der::CSUM.err(format!("records {}..{} are damaged", chunk.0, chunk.1)));
                }
                row.kind.sum(bytes(part)?, &mut sums);
                self.summed_bytes += (chunk.1 - chunk.0) * record_bytes;
            }
            at = chunk.1;
        }
        Ok(sums)
    }

    /// Cuts the extent; the units of its data that no part needs are freed.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn carry_out(&self, tx: &mut Tx<'_>, root: &mut u64, record_bytes: u64) -> Result<()> {
        let entry = &self.entry;
        let (tier, off) = match Data::decode(entry[3]) {
            Data::Punched | Data::Elsewhere => return Ok(()),
            Data::Arena(off) => (Tier::Arena, off),
            Data::Blob(off) => (Tier::Blob, off),
        };
        let Some(cursor) = ExtentTree::seek(tx, *root, &Probe::exact([entry[0], entry[1], entry[2]]))? else {
            return Ok(());
        };
        ExtentTree::remove(tx, root, &cursor)?;
        let kind = Row::read(tx, entry[5])?.map(|row| (row.kind, row.chunk_records));
        checksums::free(tx, entry[5])?;
        let whole = run_of(tier, off, (entry[4] - entry[0]) * record_bytes);
        let mut free = whole.unit;
        tx.tally().free_data((entry[4] - entry[0]) * record_bytes);
        for part in &self.parts {
            tx.tally().add_data((part.hi - part.lo) * record_bytes);
            let from = off + (part.lo - entry[0]) * record_bytes;
            let run = run_of(tier, from, (part.hi - part.lo) * record_bytes);
            if free < run.unit {
                tx.free_run(Run { tier, unit: free, units: run.unit - free });
            }
            free = run.unit + run.units;
            let data = if tier == Tier::Arena { Data::Arena(from) } else { Data::Blob(from) };
            let sums = match kind {
                Some((kind, chunk_records)) => checksums::store(tx, kind, chunk_records, &part.sums)?,
                None => checksums::NONE,
            };
            let words = [part.lo, entry[1], entry[2]];
            let part = [words[0], words[1], words[2], data.encode(), part.hi, sums];
            ExtentTree::insert(tx, root, &Probe::exact(words), part)?;
        }
        let end = whole.unit + whole.units;
        if free < end {
            tx.free_run(Run { tier, unit: free, units: end - free });
        }
        Ok(())
    }
}

/// Which parts of an extent to keep: see [`Cut::plan`].
fn kept_parts(
    entry: &[u64; 6],
    shown: &[(u64, u64)],
    record_bytes: u64,
    row: Option<&Row<'_>>,
) -> Result<Vec<(u64, u64)>> {
    let (lo, hi) = (entry[0], entry[4]);
    let (tier, off) = match Data::decode(entry[3]) {
        Data::Punched | Data::Elsewhere => return Ok(vec![(lo, hi)]),
        Data::Arena(off) => (Tier::Arena, off),
        Data::Blob(off) => (Tier::Blob, off),
    };
    if record_bytes == 0 || shown.is_empty() {
        return Ok(vec![(lo, hi)]);
    }
    let bytes = hi.checked_sub(lo).and_then(|records| records.checked_mul(record_bytes));
    if bytes.and_then(|bytes| off.checked_add(bytes)).is_none() {
        return Err(damaged("an extent's size"));
    }
    let unit = tier.unit();
    // A part begins at a record that begins at a unit, or, if parts are of whole chunks, with one.
    let step = unit >> record_bytes.trailing_zeros().min(unit.trailing_zeros());
    let widened = |from: u64, to: u64| match row {
        Some(row) if tier == Tier::Blob => {
            let from = row.chunk((lo, hi), from).0;
            // An odd offset would not be told from one in the arena.
            let from = if ((from - lo) * record_bytes).is_multiple_of(2) { from } else { lo };
            (from, row.chunk((lo, hi), to - 1).1)
        }
        _ => (lo + (from - lo) / step * step, to),
    };
    let end_unit = |at: u64| ((at - lo) * record_bytes).div_ceil(unit);
    let start_unit = |at: u64| (at - lo) * record_bytes / unit;
    let gap_min = if tier == Tier::Arena { SPLIT_MIN_BYTES / unit } else { 1 };
    let mut parts: Vec<(u64, u64)> = Vec::new();
    for &(from, to) in shown {
        let (from, to) = widened(from, to);
        match parts.last_mut() {
            Some(last) if start_unit(from) < end_unit(last.1) + gap_min => last.1 = to,
            None if start_unit(from) == 0 => parts.push((lo, to)),
            _ => parts.push((from, to)),
        }
    }
    if let Some(last) = parts.last_mut()
        && end_unit(last.1) == end_unit(hi)
    {
        last.1 = hi;
    }
    Ok(parts)
}

/// Whether data was written above `floor` and at or below `epoch`.
pub(crate) fn any_data(mem: &impl Mem, root: u64, epoch: Epoch, floor: Version) -> Result<bool> {
    if root == 0 {
        return Ok(false);
    }
    if let Some(Piece { data, version, .. }) = ExtentTree::lone(mem, root).as_ref().map(Piece::whole) {
        return Ok(data != Data::Punched && version.epoch <= epoch && version > floor);
    }
    let (level, entries) = ExtentTree::node_entries(mem, root)?;
    for entry in entries {
        match entry? {
            ExtentEntry::Store { child, oldest, newest, .. } => {
                if oldest > epoch || newest < floor.epoch {
                    continue;
                }
                if ExtentTree::node(mem, child)?.1 >= level {
                    return Err(damaged("an extent tree's levels do not fall"));
                }
                if any_data(mem, child, epoch, floor)? {
                    return Ok(true);
                }
            }
            ExtentEntry::Leaf { epoch: written, seq, place, .. } => {
                if place != 0 && written <= epoch && (Version { epoch: written, seq }) > floor {
                    return Ok(true);
                }
            }
        }
    }
    Ok(false)
}

/// The newest epoch of any extent that overlaps a range, visible or not, up to `until`, if it is later than `best`; else `best`.
pub(crate) fn newest(mem: &impl Mem, root: u64, range: Range<u64>, (best, until): (Epoch, Epoch)) -> Result<Epoch> {
    if root == 0 {
        return Ok(best);
    }
    let mut best = best;
    let (level, entries) = ExtentTree::node_entries(mem, root)?;
    for entry in entries {
        match entry? {
            ExtentEntry::Store { lo, child, hi, newest: below, .. } => {
                if lo >= range.end {
                    break;
                }
                if hi <= range.start || below <= best {
                    continue;
                }
                if ExtentTree::node(mem, child)?.1 >= level {
                    return Err(damaged("an extent tree's levels do not fall"));
                }
                best = newest(mem, child, range.clone(), (best, until))?;
            }
            ExtentEntry::Leaf { lo, hi, epoch, .. } => {
                if lo >= range.end {
                    break;
                }
                if hi > range.start && epoch <= until {
                    best = best.max(epoch);
                }
            }
        }
    }
    Ok(best)
}

/// The first and last of `epochs` that an extent has. Visits every leaf that is not older than all of them.
pub(crate) fn span(mem: &impl Mem, root: u64, epochs: &RangeInclusive<Epoch>) -> Result<Option<(Epoch, Epoch)>> {
    if root == 0 {
        return Ok(None);
    }
    let mut found: Option<(Epoch, Epoch)> = None;
    let (level, entries) = ExtentTree::node_entries(mem, root)?;
    for entry in entries {
        let more = match entry? {
            ExtentEntry::Store { newest, .. } if newest < *epochs.start() => None,
            ExtentEntry::Store { child, .. } if ExtentTree::node(mem, child)?.1 >= level => {
                return Err(damaged("an extent tree's levels do not fall"));
            }
            ExtentEntry::Store { child, .. } => span(mem, child, epochs)?,
            ExtentEntry::Leaf { epoch, .. } => epochs.contains(&epoch).then_some((epoch, epoch)),
        };
        if let Some((first, last)) = more {
            found = Some(found.map_or((first, last), |found| (found.0.min(first), found.1.max(last))));
        }
    }
    Ok(found)
}

/// The highest end, at most `below`, of the extents that begin below `below`; 0 if there are none.
fn top_below(mem: &impl Mem, root: u64, below: u64, best: u64) -> Result<u64> {
    let (count, level) = ExtentTree::node(mem, root)?;
    let mut best = best;
    for pos in (0..count).rev() {
        match ExtentTree::node_entry(mem, root, pos)? {
            ExtentEntry::Store { lo, child, hi, .. } => {
                if lo >= below || hi <= best {
                    continue;
                }
                if ExtentTree::node(mem, child)?.1 >= level {
                    return Err(damaged("an extent tree's levels do not fall"));
                }
                best = top_below(mem, child, below, best)?;
            }
            ExtentEntry::Leaf { lo, hi, .. } => {
                if lo < below {
                    best = best.max(hi.min(below));
                }
            }
        }
        if best == below {
            break;
        }
    }
    Ok(best)
}

/// The highest visible pieces with data below `query.hi`, highest first, at least `limit` if there are as many; those
/// that reach below `query.lo` whole. Looks at windows that grow while they find too little.
pub(crate) fn visible_descending(mem: &impl Mem, root: u64, query: &Query) -> Result<Pieces> {
    let mut found = Pieces::new();
    if root == 0 {
        return Ok(found);
    }
    let (mut end, mut window) = (query.hi, 4096u64);
    while found.len() < query.limit {
        end = top_below(mem, root, end, 0)?;
        if end == 0 {
            break;
        }
        let lo = end.saturating_sub(window);
        let part = Query { lo, hi: end, limit: usize::MAX, ..*query };
        let mut pieces = visible(mem, root, &part)?;
        // A piece at the window's edge may go on below it.
        let cut = pieces.first().filter(|piece| lo > 0 && piece.lo == lo).map(|piece| piece.hi);
        if cut.is_some() {
            pieces.remove(0);
        }
        window = window.saturating_mul(2);
        if pieces.is_empty() && cut == Some(end) {
            continue;
        }
        found.extend(pieces.into_iter().rev());
        end = cut.unwrap_or(lo);
    }
    Ok(found)
}

/// Puts an extent into the tree in place of the same one at the same epoch, whose data is freed.
///
/// # Errors
/// `NOSPACE`.
pub(crate) fn put_extent(tx: &mut Tx<'_>, root: &mut u64, piece: &Piece, record_bytes: u64) -> Result<()> {
    let Version { epoch, seq } = piece.version;
    let mut cursor = ExtentTree::seek(tx, *root, &Probe::exact([piece.lo, !epoch, 0]))?;
    while let Some(at) = &mut cursor {
        let entry = ExtentTree::entry(tx, at)?;
        if entry[0] != piece.lo || entry[1] != !epoch {
            break;
        }
        if entry[4] == piece.hi {
            ExtentTree::remove(tx, root, at)?;
            Data::decode(entry[3]).free(tx, (piece.hi - piece.lo).saturating_mul(record_bytes));
            checksums::free(tx, entry[5])?;
            break;
        }
        if !ExtentTree::advance(tx, at)? {
            break;
        }
    }
    if piece.data.is_here() {
        tx.tally().add_data((piece.hi - piece.lo).wrapping_mul(record_bytes));
    }
    let words = [piece.lo, !epoch, !seq];
    let entry = [words[0], words[1], words[2], piece.data.encode(), piece.hi, piece.sums];
    ExtentTree::insert(tx, root, &Probe::exact(words), entry)
}

/// Frees the data of entries taken out of a tree.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn free_entries(tx: &mut Tx<'_>, entries: &[[u64; 6]], record_bytes: u64) -> Result<()> {
    for entry in entries {
        Data::decode(entry[3]).free(tx, (entry[4].saturating_sub(entry[0])).saturating_mul(record_bytes));
        checksums::free(tx, entry[5])?;
    }
    Ok(())
}
