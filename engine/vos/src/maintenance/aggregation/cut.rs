//! Cutting a partly hidden extent in place: its data doesn't move, and the allocation units around the visible parts are freed.
//!
//! In the arena, a part that ends inside a checksum chunk gets a new checksum, after the chunk is verified. The data tier can't be read
//! here, so parts there are of whole chunks. What is left over is freed by a [rewrite](super::rewrite).

use crate::index::checksums::{self, Row};
use crate::index::data::Data;
use crate::index::evtree::{Array, Extent};
use crate::index::fragments;
use crate::media::bytes::{Mem, damaged};
use crate::media::checksum::LIMIT;
use crate::media::run::{Run, Tier};
use crate::media::tx::Tx;
use daos_common::{Der, Result};
use std::ops::Range;

/// A smaller gap in the arena stays: another entry would cost about as much.
const ARENA_GAP_MIN_BYTES: u64 = 512;

/// How one extent is cut.
pub(super) struct Cut {
    extent: Extent,
    parts: Vec<Part>,
    /// Bytes that were verified for it.
    pub(super) verified_bytes: u64,
}

struct Part {
    records: Range<u64>,
    sums: Vec<u8>,
}

impl Cut {
    /// The cut that keeps some ranges, which are in order; `None` if it would free nothing.
    ///
    /// # Errors
    /// `CSUM`: the data is damaged; `DF_INVAL`.
    pub(super) fn plan(mem: &impl Mem, extent: Extent, visible: &[Range<u64>]) -> Result<Option<Cut>> {
        assert!(!visible.is_empty(), "a hidden extent is removed, not cut");
        let (Some(run), row) = (extent.run(), Row::read(mem, extent.sums)?) else { return Ok(None) };
        if !(1..LIMIT).contains(&extent.bytes()) {
            return Err(damaged("an extent's size"));
        }
        let kept = kept_ranges(&extent, run.tier, row.as_ref(), visible);
        if kept[0] == (extent.lo..extent.hi) {
            return Ok(None);
        }
        let mut cut = Cut { extent, parts: Vec::with_capacity(kept.len()), verified_bytes: 0 };
        for records in kept {
            let sums = row.as_ref().map_or(Ok(Vec::new()), |row| cut.sums(mem, row, records.clone()))?;
            cut.parts.push(Part { records, sums });
        }
        Ok(Some(cut))
    }

    /// The checksums of a part.
    fn sums(&mut self, mem: &impl Mem, row: &Row<'_>, mut records: Range<u64>) -> Result<Vec<u8>> {
        let bytes = |extent: Extent| match extent.data {
            Data::Arena(at) => mem.at(at, extent.bytes()),
            _ => unreachable!("parts on the data tier are of whole chunks"),
        };
        let (extent, mut sums) = (self.extent, Vec::new());
        while !records.is_empty() {
            let chunk = extent.slice(row.chunk(extent.lo..extent.hi, records.start));
            let (part, stored) =
                (chunk.slice(records.start..records.end.min(chunk.hi)), row.of_record(extent.lo, chunk.lo)?);
            if part == chunk {
                sums.extend_from_slice(stored);
            } else if row.kind.is_sum_of(stored, bytes(chunk)?) {
                row.kind.sum(bytes(part)?, &mut sums);
                self.verified_bytes += chunk.bytes();
            } else {
                return Err(Der::CSUM.err(format!("records {}..{} are damaged", chunk.lo, chunk.hi)));
            }
            records.start = chunk.hi;
        }
        Ok(sums)
    }

    /// Replaces the extent by its parts.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub(super) fn apply(&self, tx: &mut Tx<'_>, array: &mut Array) -> Result<()> {
        let run_of = |extent: &Extent| extent.run().expect("only extents with data are cut");
        let (whole, scheme) =
            (run_of(&self.extent), Row::read(tx, self.extent.sums)?.map(|row| (row.kind, row.chunk_records)));
        let free = |tx: &mut Tx<'_>, Range { start, end }| {
            assert!(start <= end, "parts share no allocation unit");
            if start == end { Ok(()) } else { fragments::free(tx, Run { unit: start, units: end - start, ..whole }) }
        };
        array.unlink(tx, &self.extent)?;
        self.extent.sums.free(tx)?;
        tx.tally().free_data(self.extent.bytes());
        let mut unused = whole.unit;
        for Part { records, sums } in &self.parts {
            let mut part = self.extent.slice(records.clone());
            if let Some((kind, chunk_records)) = scheme {
                part.sums = checksums::store(tx, kind, chunk_records, sums)?;
            }
            free(tx, unused..run_of(&part).unit)?;
            unused = run_of(&part).end();
            tx.tally().add_data(part.bytes());
            array.insert(tx, part)?;
        }
        free(tx, unused..whole.end())
    }
}

/// Widens the visible ranges to where an extent can be cut, and joins those with too little between them.
fn kept_ranges(extent: &Extent, tier: Tier, row: Option<&Row<'_>>, visible: &[Range<u64>]) -> Vec<Range<u64>> {
    let (Extent { lo, hi, record_bytes, .. }, unit) = (*extent, tier.unit());
    // So many records make a whole number of units.
    let aligned_records = unit >> record_bytes.trailing_zeros().min(unit.trailing_zeros());
    let widened = |range: &Range<u64>| match row {
        Some(row) if tier == Tier::Blob => {
            let start = row.chunk(lo..hi, range.start).start;
            // Only even offsets can be stored.
            let start = if ((start - lo) * record_bytes).is_multiple_of(2) { start } else { lo };
            start..row.chunk(lo..hi, range.end - 1).end
        }
        _ => lo + (range.start - lo) / aligned_records * aligned_records..range.end,
    };
    let first_unit = |record: u64| (record - lo) * record_bytes / unit;
    let end_unit = |record: u64| ((record - lo) * record_bytes).div_ceil(unit);
    let mut kept: Vec<Range<u64>> = Vec::new();
    for range in visible.iter().map(widened) {
        match kept.last_mut() {
            Some(last) if first_unit(range.start) < end_unit(last.end) + ARENA_GAP_MIN_BYTES.div_ceil(unit) => {
                last.end = range.end
            }
            None if first_unit(range.start) == 0 => kept.push(lo..range.end),
            _ => kept.push(range),
        }
    }
    if let Some(last) = kept.last_mut().filter(|last| end_unit(last.end) == end_unit(hi)) {
        last.end = hi;
    }
    kept
}
