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
//! | 4 | 4 | kind; the top 16 bits are the checksum of the first 16 bytes |
//! | 8 | 8 | records of a chunk |
//! | 16 | | checksums of the chunks in order |
//!
//! What a checksum covers is in `daos_common::checksum`. The store keeps them and never makes one, except when aggregation
//! cuts or rewrites extents. It joins those of a [small file](small_file).
//!
//! Cost in the arena: nothing for a value, and 8 bytes for an extent, with a checksum of at most 4 bytes.

use super::small_file;
use crate::media::address::Addr;
use crate::media::arena::format::UNIT;
use crate::media::bytes::{Mem, damaged, set_word, word};
use crate::media::checksum;
use crate::media::tx::Tx;
use daos_common::checksum::{Kind, Scheme, Sums, chunk_count};
use daos_common::{Der, Result};
use std::ops::Range;

const TAG: u64 = 15;
const ROW_HEADER: u64 = 16;
/// A checksum of so many bytes fits into the word.
const WORD_BYTES: usize = 4;

/// The word that stands for the checksums of an extent or value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SumsRef(pub(super) u64);

impl SumsRef {
    /// Of data without checksums.
    pub(crate) const NONE: SumsRef = SumsRef(0);
    /// Of an extent without data here, among extents with checksums.
    pub(crate) const NO_DATA: SumsRef = SumsRef(TAG);

    pub(super) fn from_inline(tag: u8, sum: [u8; WORD_BYTES]) -> SumsRef {
        SumsRef(u64::from(u32::from_le_bytes(sum)) << 32 | u64::from(tag))
    }

    /// Its tag and checksum, unless it points to a row.
    pub(super) fn inline(self) -> Option<(u8, [u8; WORD_BYTES])> {
        self.row().is_none().then_some(((self.0 & TAG) as u8, ((self.0 >> 32) as u32).to_le_bytes()))
    }

    fn row(self) -> Option<Addr> {
        Addr::new(self.0).filter(|_| self.0 & TAG == 0)
    }

    /// What takes its place when the data goes.
    pub(crate) fn without_data(self) -> SumsRef {
        if self == SumsRef::NONE { self } else { SumsRef::NO_DATA }
    }

    /// Address and bytes of its row, if it has one.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn allocation(self, mem: &impl Mem) -> Result<Option<(Addr, u64)>> {
        self.row().map(|at| Ok((at, ROW_HEADER + (head_of(mem, at)?[0] & 0xffff_ffff)))).transpose()
    }

    /// Frees its row, if it has one.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn free(self, tx: &mut Tx<'_>) -> Result<()> {
        if let Some((at, bytes)) = self.allocation(tx)? {
            tx.free(at, bytes);
        }
        Ok(())
    }
}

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
    #[inline]
    pub(crate) fn read(mem: &'m impl Mem, sums: SumsRef) -> Result<Option<Row<'m>>> {
        if sums == sums.without_data() {
            return Ok(None);
        }
        let stored = sums.0;
        let unknown = || damaged(format!("checksums of an unknown kind ({stored:#x})"));
        if stored & TAG != 0 {
            let kind = Kind::from_number(stored & TAG).filter(|kind| kind.bytes() <= WORD_BYTES);
            let sums = Bytes::One(((stored >> 32) as u32).to_le_bytes());
            return Ok(Some(Row { kind: kind.ok_or_else(unknown)?, chunk_records: u64::MAX, sums }));
        }
        let [head, chunk_records] = head_of(mem, Addr::decode(stored)?)?;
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

    /// The records of an extent that the checksum of record `at` covers.
    pub(crate) fn chunk(&self, extent: Range<u64>, at: u64) -> Range<u64> {
        let begin = at / self.chunk_records * self.chunk_records;
        begin.max(extent.start)..begin.saturating_add(self.chunk_records).min(extent.end)
    }
}

/// Stores checksums of chunks of `chunk_records`; the word for them.
///
/// # Errors
/// `NOSPACE`.
pub(crate) fn store(tx: &mut Tx<'_>, kind: Kind, chunk_records: u64, sums: &[u8]) -> Result<SumsRef> {
    if sums.len() == kind.bytes() && sums.len() <= WORD_BYTES {
        let mut sum = [0; WORD_BYTES];
        sum[..sums.len()].copy_from_slice(sums);
        return Ok(SumsRef::from_inline(kind as u8, sum));
    }
    let mut words = [sums.len() as u64 & 0xffff_ffff | (kind as u64) << 32, chunk_records];
    checksum::close(&mut words, 0);
    let mut head = [0; ROW_HEADER as usize];
    set_word(&mut head, 0, words[0]);
    set_word(&mut head, 8, words[1]);
    let off = tx.alloc(ROW_HEADER + sums.len() as u64)?;
    tx.write_new(off, &head)?;
    tx.write_new(off.plus(ROW_HEADER), sums)?;
    Ok(SumsRef(off.get()))
}

/// Replaces checksum number `index`, which exists, without taking space; the new word.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn replace(tx: &mut Tx<'_>, stored: SumsRef, kind: Kind, index: usize, sum: &[u8]) -> Result<SumsRef> {
    let Some((off, bytes)) = stored.allocation(tx)? else { return store(tx, kind, 1, sum) };
    let at = ROW_HEADER + (index * sum.len()) as u64;
    assert!(at + sum.len() as u64 <= bytes, "a checksum that is replaced is inside of its row");
    tx.write_new(off.plus(at), sum)?;
    Ok(stored)
}

fn head_of(mem: &impl Mem, off: Addr) -> Result<[u64; 2]> {
    let bytes = mem.at(off, ROW_HEADER)?;
    let mut words = [word(bytes, 0), word(bytes, 8)];
    if checksum::open(&mut words, 0) {
        return Ok(words);
    }
    Err(damaged(format!("the checksums at offset {off} are none or have changed (checksum)")))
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
    pub(crate) fn store_value(&mut self, tx: &mut Tx<'_>) -> Result<SumsRef> {
        self.store_next(tx, 1, 1)
    }

    /// Stores those of the next extent, of records of so many bytes.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn store_extent(&mut self, tx: &mut Tx<'_>, records: Range<u64>, record_bytes: u64) -> Result<SumsRef> {
        let chunk = self.scheme.chunk_records(record_bytes);
        self.store_next(tx, chunk_count(records.start, records.end, chunk), chunk)
    }

    /// As [`Given::store_extent`], of the first bytes of a [small file](small_file).
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn store_small_file(&mut self, tx: &mut Tx<'_>, bytes: u64) -> Result<SumsRef> {
        let chunk = self.scheme.chunk_records(1);
        let sums = self.take(chunk_count(0, bytes, chunk))?;
        match small_file::joined_checksum(self.scheme, sums, bytes as usize) {
            Some(joined) => Ok(SumsRef::from_inline(self.scheme.kind as u8, joined)),
            None => store(tx, self.scheme.kind, chunk, sums),
        }
    }

    fn store_next(&mut self, tx: &mut Tx<'_>, count: u64, chunk_records: u64) -> Result<SumsRef> {
        store(tx, self.scheme.kind, chunk_records, self.take(count)?)
    }

    fn take(&mut self, count: u64) -> Result<&'a [u8]> {
        let bytes = usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(self.scheme.kind.bytes());
        self.rest.split_off(..bytes).ok_or_else(|| Der::INVAL.err("fewer checksums than the data has"))
    }
}

const _: () = assert!(UNIT == TAG + 1);
