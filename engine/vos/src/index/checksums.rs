//! Data checksums as stored: one word beside the location of the data.
//!
//! | low 4 bits | the word |
//! |---|---|
//! | 0 | 0: data without checksums; else offset of a row |
//! | 1, 2, 7 | the only checksum, in the top 32 bits; the low bits are its kind |
//! | 15 | no data here, among extents with checksums |
//!
//! | offset | size | row |
//! |---|---|---|
//! | 0 | 4 | bytes of the checksums |
//! | 4 | 4 | kind; the top 16 bits are the checksum of the first 16 bytes (`seal`) |
//! | 8 | 8 | records of a chunk |
//! | 16 | | checksums of the chunks in order |
//!
//! What a checksum covers is in `daos_common::checksum`. The store keeps them and never makes one, except when aggregation
//! cuts an extent inside of a chunk (`extent`).
//!
//! Cost in the arena: nothing for a value, and 8 bytes for an extent, with a checksum of at most 4 bytes.

use crate::media::arena::format::UNIT;
use crate::media::bytes::{Mem, damaged, set_word, word};
use crate::media::checksum;
use crate::media::tx::Tx;
use daos_common::checksum::{Kind, Scheme, Sums, chunk_count};
use daos_common::{Der, Result};

/// The word of data without checksums.
pub(crate) const NONE: u64 = 0;
/// The word of an extent without data here among extents with checksums.
pub(crate) const PUNCHED: u64 = 15;

const TAG: u64 = 15;
const ROW_HEADER: u64 = 16;
/// A checksum of so many bytes fits into the word.
const WORD_BYTES: usize = 4;

/// The checksums of an extent or a value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row<'m> {
    pub(crate) kind: Kind,
    /// Records of a chunk, whose multiples are where one ends and the next begins.
    pub(crate) chunk_records: u64,
    sums: Bytes<'m>,
}

#[derive(Clone, Copy, Debug)]
enum Bytes<'m> {
    One([u8; WORD_BYTES]),
    Many(&'m [u8]),
}

impl<'m> Row<'m> {
    /// Reads the checksums that a word stands for.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn read(mem: &'m impl Mem, stored: u64) -> Result<Option<Row<'m>>> {
        if stored == NONE || stored == PUNCHED {
            return Ok(None);
        }
        let unknown = || damaged(format!("checksums of an unknown kind ({stored:#x})"));
        if stored & TAG != 0 {
            let kind = Kind::from_number(stored & TAG).filter(|kind| kind.bytes() <= WORD_BYTES);
            let sums = Bytes::One(((stored >> 32) as u32).to_le_bytes());
            return Ok(Some(Row { kind: kind.ok_or_else(unknown)?, chunk_records: u64::MAX, sums }));
        }
        let [head, chunk_records] = head_of(mem, stored)?;
        let (bytes, kind) = (head & 0xffff_ffff, Kind::from_number(head >> 32));
        let (kind, chunk_records) = (kind.ok_or_else(unknown)?, chunk_records.max(1));
        let sums = Bytes::Many(mem.view(stored.saturating_add(ROW_HEADER), bytes)?);
        Ok(Some(Row { kind, chunk_records, sums }))
    }

    /// The checksum of the chunk that record `at` is in, of an extent that begins at `lo`.
    ///
    /// # Errors
    /// `DF_INVAL`: there is none.
    pub(crate) fn of_record(&self, lo: u64, at: u64) -> Result<&[u8]> {
        let size = self.kind.bytes();
        let index = (at / self.chunk_records).saturating_sub(lo / self.chunk_records);
        let start = usize::try_from(index).ok().and_then(|index| index.checked_mul(size));
        let sums = match &self.sums {
            Bytes::One(sum) => &sum[..size],
            Bytes::Many(sums) => sums,
        };
        let sum = start.and_then(|start| sums.get(start..start.checked_add(size)?));
        sum.ok_or_else(|| damaged("fewer checksums than chunks"))
    }

    /// The records of an extent `lo..hi` that the checksum of record `at` covers.
    pub(crate) fn chunk(&self, (lo, hi): (u64, u64), at: u64) -> (u64, u64) {
        let begin = at / self.chunk_records * self.chunk_records;
        (begin.max(lo), begin.saturating_add(self.chunk_records).min(hi))
    }
}

/// Stores checksums of chunks of `chunk_records`; the word for them.
///
/// # Errors
/// `NOSPACE`.
pub(crate) fn store(tx: &mut Tx<'_>, kind: Kind, chunk_records: u64, sums: &[u8]) -> Result<u64> {
    if sums.len() == kind.bytes() && sums.len() <= WORD_BYTES {
        let mut sum = [0; WORD_BYTES];
        sum[..sums.len()].copy_from_slice(sums);
        return Ok(u64::from(u32::from_le_bytes(sum)) << 32 | kind as u64);
    }
    let mut words = [sums.len() as u64 & 0xffff_ffff | (kind as u64) << 32, chunk_records];
    checksum::close(&mut words, 0);
    let mut head = [0; ROW_HEADER as usize];
    set_word(&mut head, 0, words[0]);
    set_word(&mut head, 8, words[1]);
    let off = tx.alloc(ROW_HEADER + sums.len() as u64)?;
    tx.write_new(off, &head)?;
    tx.write_new(off + ROW_HEADER, sums)?;
    Ok(off)
}

/// Replaces checksum number `index`, which exists, without taking space; the new word.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn replace(tx: &mut Tx<'_>, stored: u64, kind: Kind, index: usize, sum: &[u8]) -> Result<u64> {
    let Some((off, bytes)) = row_of(tx, stored)? else { return store(tx, kind, 1, sum) };
    let at = ROW_HEADER + (index * sum.len()) as u64;
    assert!(at + sum.len() as u64 <= bytes, "a checksum that is replaced is inside of its row");
    tx.write_new(off + at, sum)?;
    Ok(stored)
}

/// Frees what a word stands for.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn free(tx: &mut Tx<'_>, stored: u64) -> Result<()> {
    if let Some((off, bytes)) = row_of(tx, stored)? {
        tx.free(off, bytes);
    }
    Ok(())
}

/// Offset and bytes of the row that a word stands for, if it is one.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn row_of(mem: &impl Mem, stored: u64) -> Result<Option<(u64, u64)>> {
    if stored == NONE || stored & TAG != 0 {
        return Ok(None);
    }
    Ok(Some((stored, ROW_HEADER + (head_of(mem, stored)?[0] & 0xffff_ffff))))
}

fn head_of(mem: &impl Mem, off: u64) -> Result<[u64; 2]> {
    let bytes = mem.view(off, ROW_HEADER)?;
    let mut words = [word(bytes, 0), word(bytes, 8)];
    if checksum::open(&mut words, 0) {
        return Ok(words);
    }
    Err(damaged(format!("the checksums at offset {off} are none or have changed (seal)")))
}

/// The checksums of new data that are yet to be stored, in its order.
#[derive(Clone, Copy)]
pub(crate) struct Given<'a> {
    scheme: Scheme,
    rest: &'a [u8],
}

impl<'a> Given<'a> {
    /// Those of an update, whose number is right.
    pub(crate) fn new(sums: &'a Sums) -> Given<'a> {
        Given { scheme: sums.scheme, rest: &sums.bytes }
    }

    /// Stores those of the next value.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn store_value(&mut self, tx: &mut Tx<'_>) -> Result<u64> {
        self.store_next(tx, 1, 1)
    }

    /// Stores those of the next extent, of records of so many bytes.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn store_extent(&mut self, tx: &mut Tx<'_>, (lo, hi): (u64, u64), record_bytes: u64) -> Result<u64> {
        let chunk = self.scheme.chunk_records(record_bytes);
        self.store_next(tx, chunk_count(lo, hi, chunk), chunk)
    }

    fn store_next(&mut self, tx: &mut Tx<'_>, count: u64, chunk_records: u64) -> Result<u64> {
        let kind = self.scheme.kind;
        let bytes = usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(kind.bytes());
        let few = || Der::INVAL.err("fewer checksums than the data has");
        let (sums, rest) = self.rest.split_at_checked(bytes).ok_or_else(few)?;
        self.rest = rest;
        store(tx, kind, chunk_records, sums)
    }
}

const _: () = assert!(UNIT == TAG + 1);
