//! Where the bytes of an extent or single value are, and the record of a single value.
//!
//! | word of a value record | without a checksum | with one, in the arena | with one, on the data tier |
//! |---|---|---|---|
//! | 0, with the metadata checksum | bytes of the value | the same, and bit 47 | the same, and bits 47 and 46 |
//! | 1 | 0, or offset on the data tier plus 1 | checksum | offset on the data tier |
//! | 2 | | | checksum |
//!
//! A value in the arena follows its record.

use super::checksums::SumsRef;
use super::fragments;
use crate::media::address::{Addr, BlobAddr};
use crate::media::bytes::{Mem, damaged, word};
use crate::media::checksum;
use crate::media::run::Run;
use crate::media::tx::Tx;
use crate::types::Place;
use daos_common::Result;

/// Bytes of a value record in front of its value.
pub(crate) const VALUE_HEADER: u64 = 16;
const LONG_HEADER: u64 = 24;
const SUMMED: u64 = 1 << 47;
const SUMMED_ON_BLOB: u64 = 1 << 47 | 1 << 46;
const ELSEWHERE: u64 = checksum::LIMIT - 1;

/// Where data is. Stored as 0, an even offset, an even offset plus 1, or 2^48 - 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Data {
    Punched,
    Arena(Addr),
    Blob(BlobAddr),
    /// It was written, but is not stored here: other shards have it, or it is hidden for good.
    Elsewhere,
}

impl Data {
    #[inline]
    pub(super) fn decode(word: u64) -> Data {
        match word {
            ELSEWHERE => Data::Elsewhere,
            odd if odd & 1 == 1 => Data::Blob(BlobAddr(odd - 1)),
            even => Addr::new(even).map_or(Data::Punched, Data::Arena),
        }
    }

    #[inline]
    pub(super) fn encode(self) -> u64 {
        match self {
            Data::Punched => 0,
            Data::Arena(at) => at.get(),
            Data::Blob(at) => at.0 + 1,
            Data::Elsewhere => ELSEWHERE,
        }
    }

    /// The data at a place that was reserved and filled.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    #[inline]
    pub(crate) fn publish(tx: &mut Tx<'_>, place: Place) -> Result<Data> {
        tx.tally().add_data(place.len());
        match place {
            Place::Arena { offset, .. } => Addr::decode(offset).map(Data::Arena),
            Place::Blob { offset, len } => {
                fragments::publish(tx, BlobAddr(offset).run(len)).map(|()| Data::Blob(BlobAddr(offset)))
            }
            Place::Hole { .. } => unreachable!("no hole is reserved"),
        }
    }

    /// Whether it takes space here.
    pub(crate) fn is_here(self) -> bool {
        matches!(self, Data::Arena(_) | Data::Blob(_))
    }

    #[must_use]
    pub(crate) fn plus(self, bytes: u64) -> Data {
        match self {
            Data::Arena(at) => Data::Arena(at.plus(bytes)),
            Data::Blob(at) => Data::Blob(BlobAddr(at.0.saturating_add(bytes))),
            none => none,
        }
    }

    #[inline]
    pub(crate) fn place(self, len: u64) -> Place {
        match self {
            Data::Arena(at) => Place::Arena { offset: at.get(), len },
            Data::Blob(at) => Place::Blob { offset: at.0, len },
            Data::Punched | Data::Elsewhere => Place::Hole { len },
        }
    }

    /// The allocation units of `len` bytes of it.
    pub(crate) fn run(self, len: u64) -> Option<Run> {
        match self {
            Data::Arena(at) => Some(at.run(len)),
            Data::Blob(at) => Some(at.run(len)),
            Data::Punched | Data::Elsewhere => None,
        }
    }
}

/// The record of a single value. All functions fail with `DF_INVAL` on damage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Value {
    pub(crate) at: Addr,
    pub(crate) len: u64,
    /// `None`: the value follows the record.
    pub(crate) blob: Option<BlobAddr>,
    pub(crate) sums: SumsRef,
}

impl Value {
    #[inline]
    pub(crate) fn read(mem: &impl Mem, at: Addr) -> Result<Value> {
        let bytes = mem.at(at, VALUE_HEADER)?;
        let mut words = [word(bytes, 0), word(bytes, 8), 0];
        if words[0] & SUMMED_ON_BLOB == SUMMED_ON_BLOB {
            words[2] = word(mem.at(at, LONG_HEADER)?, 16);
        }
        if !checksum::open(&mut words, 0) {
            return Err(damaged(format!("the value at offset {at} is none or has changed (checksum)")));
        }
        let (blob, sums) = match words[0] & SUMMED_ON_BLOB {
            SUMMED_ON_BLOB => (Some(words[1]), SumsRef(words[2])),
            SUMMED => (None, SumsRef(words[1])),
            _ => (words[1].checked_sub(1), SumsRef::NONE),
        };
        Ok(Value { at, len: words[0] & !SUMMED_ON_BLOB, blob: blob.map(BlobAddr), sums })
    }

    /// Writes the record of a value whose place is filled. In the arena, [`VALUE_HEADER`] bytes were reserved in front of it.
    ///
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn create(tx: &mut Tx<'_>, place: Place, sums: SumsRef) -> Result<Addr> {
        let (at, blob) = match Data::publish(tx, place)? {
            Data::Blob(blob) => (tx.alloc(Value::header_bytes(Some(blob), sums))?, Some(blob)),
            data => (Addr::decode(data.encode() - VALUE_HEADER)?, None),
        };
        let header = Value { at, len: place.len(), blob, sums }.encode();
        tx.write_new(at, &header.as_flattened()[..Value::header_bytes(blob, sums) as usize]).map(|()| at)
    }

    /// Gives a value that has a checksum another one.
    pub(crate) fn set_sums(self, tx: &mut Tx<'_>, sums: SumsRef) -> Result<()> {
        assert!(self.sums != SumsRef::NONE && sums != SumsRef::NONE, "a value record keeps its length");
        let header = tx.block_mut(self.at, Value::header_bytes(self.blob, sums))?;
        header.copy_from_slice(&Value { sums, ..self }.encode().as_flattened()[..header.len()]);
        Ok(())
    }

    #[inline]
    fn encode(&self) -> [[u8; 8]; 3] {
        let mut words = match (self.blob, self.sums) {
            (blob, SumsRef::NONE) => [self.len, blob.map_or(0, |blob| blob.0 + 1), 0],
            (None, sums) => [self.len | SUMMED, sums.0, 0],
            (Some(blob), sums) => [self.len | SUMMED_ON_BLOB, blob.0, sums.0],
        };
        checksum::close(&mut words, 0);
        words.map(u64::to_le_bytes)
    }

    fn header_bytes(blob: Option<BlobAddr>, sums: SumsRef) -> u64 {
        if blob.is_some() && sums != SumsRef::NONE { LONG_HEADER } else { VALUE_HEADER }
    }

    #[inline]
    pub(crate) fn data(&self) -> Data {
        self.blob.map_or(Data::Arena(self.at.plus(VALUE_HEADER)), Data::Blob)
    }

    #[inline]
    pub(crate) fn place(&self) -> Place {
        self.data().place(self.len)
    }

    /// Bytes of the record, with the value if it follows.
    pub(crate) fn arena_bytes(&self) -> u64 {
        Value::header_bytes(self.blob, self.sums) + if self.blob.is_none() { self.len } else { 0 }
    }

    /// Frees the value of a version that was removed from its tree.
    pub(crate) fn free(tx: &mut Tx<'_>, record: Option<Addr>) -> Result<()> {
        let Some(value) = record.map(|at| Value::read(tx, at)).transpose()? else { return Ok(()) };
        tx.tally().free_data(value.len);
        tx.free(value.at, value.arena_bytes());
        value.blob.map_or(Ok(()), |blob| fragments::free(tx, blob.run(value.len)))?;
        value.sums.free(tx)
    }
}
