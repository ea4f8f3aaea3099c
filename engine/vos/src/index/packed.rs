//! Packed records: a dkey, its only akey, and that akey's only version in one allocation. Since format 9.
//!
//! This is the usual shape of a directory entry, a small file and a key-value pair. It takes 48 or 64 bytes in place of 192.
//!
//! | word | field |
//! |---|---|
//! | 0 | head (`key_record`) |
//! | 1 | tree of the dkey's punches; the top 16 bits check what follows the dkey |
//! | 2 | where the extent's data is, or the record of the single value |
//! | 3 | epoch |
//!
//! An extent has to begin at record 0, and its checksum has to fit into four bytes. No sequence number is stored: the version counts as
//! the first of its epoch. So it isn't packed if its object or dkey was punched at that epoch.

use super::akey::{Akey, Values};
use super::btree::Tree;
use super::checksums::SumsRef;
use super::data::Data;
use super::evtree::{Array, Extent};
use super::history::Revision;
use super::key_record::{CHECK, Head, PackedShape, PackedTail, check_of};
use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged};
use crate::media::record::{self, RECORD_BYTES};
use crate::media::tx::Tx;
use crate::media::version::{Hlc, Seq, Version};
use daos_common::Result;

/// Longest key in a packed record.
const KEY_MAX_BYTES: usize = u8::MAX as usize;

/// The version that a packed record embeds.
#[derive(Clone, Copy)]
pub(crate) struct Packed {
    shape: PackedShape,
    sum: [u8; 4],
    pub(crate) data: Data,
    pub(crate) epoch: Hlc,
}

impl Packed {
    /// The packed form of an akey, if it has one.
    ///
    /// # Errors
    /// `DF_INVAL`.
    #[inline]
    pub(crate) fn of(mem: &impl Mem, dkey: &[u8], akey: &[u8], content: &Akey) -> Result<Option<Packed>> {
        if dkey.len().max(akey.len()) > KEY_MAX_BYTES || !content.punches.is_empty() {
            return Ok(None);
        }
        let shape = PackedShape { akey_bytes: akey.len() as u8, records: 0, record_bytes: 0, sums_tag: 0 };
        Ok(match &content.values {
            Values::None => None,
            Values::Single(history) => history.only(mem)?.and_then(|Revision { version, value }| {
                Some(Packed { shape, sum: [0; 4], data: Data::Arena(value?), epoch: version.epoch })
            }),
            Values::Array(array) => array.only(mem)?.and_then(|extent| Packed::of_extent(shape, extent)),
        })
    }

    fn of_extent(shape: PackedShape, extent: Extent) -> Option<Packed> {
        let (records, record_bytes) = (extent.hi.try_into().ok()?, extent.record_bytes.try_into().ok()?);
        let (sums_tag, sum) = extent.sums.inline()?;
        let fits = extent.lo == 0
            && extent.data != Data::Punched
            && (1..PackedShape::RECORD_BYTES_LIMIT).contains(&record_bytes);
        let shape = PackedShape { records, record_bytes, sums_tag, ..shape };
        fits.then_some(Packed { shape, sum, data: extent.data, epoch: extent.version.epoch })
    }

    /// Writes a new record.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(super) fn create(&self, tx: &mut Tx<'_>, dkey: &[u8], akey: &[u8], punches: Option<Addr>) -> Result<Addr> {
        let mut keys = [0; 2 * KEY_MAX_BYTES + 4];
        keys[..dkey.len()].copy_from_slice(dkey);
        keys[dkey.len()..][..akey.len()].copy_from_slice(akey);
        keys[dkey.len() + akey.len()..][..4].copy_from_slice(&self.sum);
        let keys = &keys[..dkey.len() + self.shape.tail_bytes() as usize];
        let punches = Addr::encode(punches) | check_of(&keys[dkey.len()..]);
        tx.new_record([Head::of_packed(dkey, self.shape).0, punches, self.data.encode(), self.epoch.0], keys)
    }
}

/// The version of the packed record with these words.
pub(super) fn version([.., epoch]: [u64; 4]) -> Version {
    Version { epoch: Hlc(epoch), seq: Seq(1) }
}

/// The key and content of the akey in the packed record at `at`, which has these words.
///
/// # Errors
/// `DF_INVAL`.
#[inline]
pub(super) fn embedded(mem: &impl Mem, at: Addr, words: [u64; 4]) -> Result<(&[u8], Akey)> {
    let ([head, check, data, _], version) = (words, version(words));
    let PackedTail { shape, akey, sum } = PackedTail::read(mem, at, Head(head), check)?;
    let values = match (u64::from(shape.record_bytes), u64::from(shape.records)) {
        (0, _) => Values::Single(Tree::Sole(Revision { version, value: Addr::new(data) })),
        (_, 0) => return Err(damaged(format!("an empty extent at offset {at}"))),
        (record_bytes, hi) => {
            let (data, sums) = (Data::decode(data), SumsRef::from_inline(shape.sums_tag, sum));
            Values::Array(Array::of_one(Extent { lo: 0, hi, version, data, sums, record_bytes }))
        }
    };
    Ok((akey, Akey { punches: Tree::Empty, values }))
}

/// Replaces the extent's checksum in the packed record at `at`. The transaction must not read the record afterwards.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn replace_checksum(tx: &mut Tx<'_>, at: Addr, sums: SumsRef) -> Result<()> {
    let [head, check, data, epoch] = record::read(tx, at)?;
    let (tag, sum) = sums.inline().expect("a checksum is replaced by one of its kind");
    assert!(
        tag != 0 && Head(head).packed().is_some_and(|shape| shape.sums_tag == tag),
        "the record has such a checksum"
    );
    let bytes = Head(head).stored_bytes() - RECORD_BYTES;
    let keys = &mut tx.block_mut(at.plus(RECORD_BYTES), bytes.next_multiple_of(8))?[..bytes as usize];
    *keys.last_chunk_mut().expect("a checksum") = sum;
    let check = check & !CHECK | check_of(&keys[Head(head).key_bytes() as usize..]);
    tx.set_record(at, [head, check, data, epoch])
}
