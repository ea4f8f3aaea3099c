//! The checksum chunks that a fetch has to verify.
//!
//! A checksum covers a chunk as it was stored, of which a fetch may want a part only. Then the whole chunk has to be read and
//! verified, and who passes the part on makes a checksum of it. Where the whole chunk is wanted, its checksum goes on as it
//! is, and the last reader verifies.

use super::checksums::Row;
use super::data::Value;
use super::visibility::Piece;
use crate::media::bytes::Mem;
use crate::types::Place;
use daos_common::checksum::Kind;
use daos_common::{Der, Recx, Result};

/// A stored chunk of which a fetch wants all or a part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Chunk {
    /// All of it.
    pub stored: Place,
    /// Its records; (0, 1) for a single value.
    pub recx: Recx,
    /// Bytes in front of what is wanted.
    pub skip: u64,
    /// Bytes that are wanted.
    pub len: u64,
}

impl Chunk {
    /// Whether all of it is wanted.
    pub fn is_whole(&self) -> bool {
        self.len == self.stored.len()
    }

    /// Where the wanted part is.
    pub fn wanted(&self) -> Place {
        self.stored.part(self.skip, self.len)
    }
}

/// The chunks that fetched data is in, holes left out, and their checksums. Empty for data without.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Checks {
    /// Kind of the checksums.
    pub kind: Option<Kind>,
    /// The chunks, in the order of the data.
    pub chunks: Vec<Chunk>,
    /// Their checksums, one behind the other.
    pub sums: Vec<u8>,
}

impl Checks {
    /// The checksum of chunk `index`; empty if there is none.
    pub fn sum(&self, index: usize) -> &[u8] {
        let size = self.kind.map_or(0, Kind::bytes);
        self.sums.get(index * size..(index + 1) * size).unwrap_or_default()
    }

    fn push(&mut self, kind: Kind, chunk: Chunk, sum: &[u8]) -> Result<()> {
        if self.kind.is_some_and(|other| other != kind) {
            return Err(Der::DF_INVAL.err("checksums of several kinds in one value"));
        }
        self.kind = Some(kind);
        self.chunks.push(chunk);
        self.sums.extend_from_slice(sum);
        Ok(())
    }

    /// Adds those of a single value.
    pub(crate) fn add_value(&mut self, mem: &impl Mem, value: &Value) -> Result<()> {
        if let Some(row) = Row::read(mem, value.sums)? {
            let chunk = Chunk { stored: value.place(), recx: Recx { idx: 0, nr: 1 }, skip: 0, len: value.len };
            self.push(row.kind, chunk, row.of_record(0, 0)?)?;
        }
        Ok(())
    }

    /// Forgets them, keeping the memory.
    pub(crate) fn clear(&mut self) {
        self.kind = None;
        self.chunks.clear();
        self.sums.clear();
    }

    /// Adds those of a piece of an array. Returns all that has to be read to verify it.
    pub(crate) fn add_piece(&mut self, mem: &impl Mem, piece: &Piece) -> Result<Place> {
        let (extent, mut at, mut first) = (&piece.extent, piece.lo, piece.lo);
        let Some(row) = Row::read(mem, extent.sums)? else { return Ok(piece.place()) };
        while at < piece.hi {
            let whole = extent.slice(row.chunk(extent.lo..extent.hi, at));
            let bytes = |records: u64| records.saturating_mul(extent.record_bytes);
            let (skip, len) = (bytes(at - whole.lo), bytes(whole.hi.min(piece.hi) - at));
            self.push(
                row.kind,
                Chunk { stored: whole.place(), recx: whole.recx(), skip, len },
                row.of_record(extent.lo, at)?,
            )?;
            (first, at) = (first.min(whole.lo), whole.hi);
        }
        Ok(extent.slice(first..at).place())
    }
}
