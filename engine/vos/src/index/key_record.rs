//! Where the bytes of a dkey or akey are, and the head of its record.
//!
//! ```text
//! plain    | head | 3 words | key |
//! packed   | head | 3 words | dkey | akey | checksum of the data, 0 or 4 bytes |
//! ```
//!
//! | bits of the head | plain | packed (`packed`) |
//! |---|---|---|
//! | 0..8 | bytes of the key | bytes of the dkey |
//! | 8..16 | | bytes of the akey |
//! | 16..32 | | records of the extent |
//! | 32..43 | flags of an akey (`akey`) | record size; 0 for a single value |
//! | 43..47 | 0 | tag of the data's checksum |
//! | 47 | 0 | 1 |
//! | 48..64 | top of the key's XXH3-64 | top of the dkey's XXH3-64 |
//!
//! In a packed record, the top of the second word is such a check of all that follows the dkey.

use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged, word};
use crate::media::record::RECORD_BYTES;
use daos_common::{Error, Result};
use xxhash_rust::xxh3::xxh3_64;

/// The bits of a word that hold the check of a key.
pub(super) const CHECK: u64 = 0xffff << 48;
const PACKED: u64 = 1 << 47;
/// In a [`KeyRef`]: it is the akey of a packed record.
const EMBEDDED: u64 = 2;

#[inline]
pub(super) fn check_of(bytes: &[u8]) -> u64 {
    xxh3_64(bytes) & CHECK
}

/// The first word of the record of a dkey or akey.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Head(pub(super) u64);

/// What the head of a packed record says about the embedded akey.
#[derive(Clone, Copy)]
pub(super) struct PackedShape {
    pub(super) akey_bytes: u8,
    pub(super) records: u16,
    /// Below [`PackedShape::RECORD_BYTES_LIMIT`].
    pub(super) record_bytes: u16,
    pub(super) sums_tag: u8,
}

impl PackedShape {
    pub(super) const RECORD_BYTES_LIMIT: u16 = 1 << 11;

    /// Bytes behind the dkey.
    pub(super) fn tail_bytes(self) -> u64 {
        u64::from(self.akey_bytes) + if self.sums_tag == 0 { 0 } else { 4 }
    }
}

impl Head {
    /// Of a plain record, without flags.
    pub(super) fn of(key: &[u8]) -> Head {
        Head(key.len() as u64 | check_of(key))
    }

    pub(super) fn of_packed(dkey: &[u8], shape: PackedShape) -> Head {
        assert!(dkey.len() <= 0xff && shape.record_bytes < PackedShape::RECORD_BYTES_LIMIT && shape.sums_tag <= 0xf);
        let sizes =
            u64::from(shape.akey_bytes) << 8 | u64::from(shape.records) << 16 | u64::from(shape.record_bytes) << 32;
        Head(Head::of(dkey).0 | sizes | u64::from(shape.sums_tag) << 43 | PACKED)
    }

    #[inline]
    pub(super) fn packed(self) -> Option<PackedShape> {
        (self.0 & PACKED != 0).then_some(PackedShape {
            akey_bytes: (self.0 >> 8) as u8,
            records: (self.0 >> 16) as u16,
            record_bytes: (self.0 >> 32) as u16 % PackedShape::RECORD_BYTES_LIMIT,
            sums_tag: (self.0 >> 43) as u8 & 0xf,
        })
    }

    #[inline]
    pub(super) fn key_bytes(self) -> u64 {
        self.0 & if self.0 & PACKED == 0 { 0xffff_ffff } else { 0xff }
    }

    /// Bytes of the record with all that follows it.
    pub(super) fn stored_bytes(self) -> u64 {
        RECORD_BYTES + self.key_bytes() + self.packed().map_or(0, PackedShape::tail_bytes)
    }

    pub(super) fn flags(self) -> u8 {
        (self.0 >> 32) as u8
    }

    /// The head of a plain record of the same key.
    pub(super) fn plain(self, flags: u8) -> Head {
        Head(self.0 & CHECK | u64::from(flags) << 32 | self.key_bytes())
    }
}

/// Points to a dkey or akey: to its record, or to the packed record that embeds it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum KeyRef {
    Record(Addr),
    EmbeddedIn(Addr),
}

impl KeyRef {
    /// # Errors
    /// `DF_INVAL`, as all functions here.
    #[inline]
    pub(crate) fn decode(word: u64) -> Result<KeyRef> {
        Addr::decode(word & !EMBEDDED).map(if word & EMBEDDED == 0 { KeyRef::Record } else { KeyRef::EmbeddedIn })
    }

    pub(crate) fn encode(self) -> u64 {
        match self {
            KeyRef::Record(at) => at.get(),
            KeyRef::EmbeddedIn(at) => at.get() | EMBEDDED,
        }
    }

    pub(crate) fn addr(self) -> Addr {
        let (KeyRef::Record(at) | KeyRef::EmbeddedIn(at)) = self;
        at
    }

    /// The key, verified.
    #[inline]
    pub(crate) fn key(self, mem: &impl Mem) -> Result<&[u8]> {
        let front = mem.at(self.addr(), 16)?;
        let head = Head(word(front, 0));
        match self {
            KeyRef::Record(at) => verified(mem.at(at.plus(RECORD_BYTES), head.key_bytes())?, head.0, at),
            KeyRef::EmbeddedIn(at) => Ok(PackedTail::read(mem, at, head, word(front, 8))?.akey),
        }
    }

    /// The key of a record as it is, for reports of damage.
    pub(crate) fn unverified_key(self, mem: &impl Mem) -> Result<&[u8]> {
        match self {
            KeyRef::Record(at) => mem.at(at.plus(RECORD_BYTES), Head(word(mem.at(at, 8)?, 0)).key_bytes()),
            KeyRef::EmbeddedIn(_) => self.key(mem),
        }
    }
}

/// What follows the dkey in a packed record.
pub(super) struct PackedTail<'m> {
    pub(super) shape: PackedShape,
    pub(super) akey: &'m [u8],
    pub(super) sum: [u8; 4],
}

impl<'m> PackedTail<'m> {
    /// `check` is the record's second word.
    #[inline]
    pub(super) fn read(mem: &'m impl Mem, at: Addr, head: Head, check: u64) -> Result<PackedTail<'m>> {
        let shape = head.packed().ok_or_else(|| changed(at))?;
        let tail = verified(mem.at(at.plus(RECORD_BYTES + head.key_bytes()), shape.tail_bytes())?, check, at)?;
        let (akey, sum) = tail.split_at(shape.akey_bytes.into());
        Ok(PackedTail { shape, akey, sum: sum.try_into().unwrap_or_default() })
    }
}

#[inline]
fn verified(bytes: &[u8], check: u64, at: Addr) -> Result<&[u8]> {
    if cfg!(fuzzing) || check_of(bytes) == check & CHECK { Ok(bytes) } else { Err(changed(at)) }
}

#[cold]
fn changed(at: Addr) -> Error {
    damaged(format!("the key at offset {at} has changed (checksum)"))
}
