//! The 32-byte record of a container, object or key, protected by a metadata checksum. `index::keys` says what its words mean.

use super::arena::format::UNIT;
use super::bytes::{Mem, damaged, set_word, word};
use super::checksum;
use super::run::{Run, Tier};
use daos_common::{Epoch, IodKind, Result};
use xxhash_rust::xxh3::xxh3_64;

/// Bytes of a record without its key.
pub(crate) const RECORD_BYTES: u64 = 32;
/// In the first word of the record of a dkey or akey: the check of its key.
pub(crate) const CHECK: u64 = 0xffff << 48;

/// A record as read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    pub(crate) off: u64,
    pub(crate) head: u64,
    pub(crate) punches: u64,
    pub(crate) root: u64,
    pub(crate) extra: u64,
}

impl Record {
    /// Word of the punches.
    pub(crate) const PUNCHES: usize = 1;
    /// Word of the tree below.
    pub(crate) const ROOT: usize = 2;
    /// Word of record size, newest epoch, or next container.
    pub(crate) const EXTRA: usize = 3;

    /// Reads the record at `off`.
    ///
    /// # Errors
    /// `DF_INVAL`, as all functions here.
    #[inline]
    pub(crate) fn read(mem: &impl Mem, off: u64) -> Result<Record> {
        let [head, punches, root, extra] = open(mem.view(off, RECORD_BYTES)?, off)?;
        Ok(Record { off, head, punches, root, extra })
    }

    /// Bytes of the key.
    pub(crate) fn key_len(&self) -> u64 {
        self.head & 0xffff_ffff
    }

    /// Kind of an akey's values.
    pub(crate) fn kind(&self) -> Option<IodKind> {
        match self.head >> 32 & 0xffff {
            1 => Some(IodKind::Single),
            2 => Some(IodKind::Array),
            _ => None,
        }
    }

    /// Sets the kind of an akey's values.
    pub(crate) fn set_kind(&mut self, kind: IodKind) {
        let code: u64 = if kind == IodKind::Single { 1 } else { 2 };
        self.head = self.head & !(0xffff << 32) | code << 32;
    }

    pub(crate) fn words(&self) -> [u64; 4] {
        [self.head, self.punches, self.root, self.extra]
    }
}

/// The words of a record that is at `off`.
#[inline]
fn open(bytes: &[u8], off: u64) -> Result<[u64; 4]> {
    let mut words = std::array::from_fn(|index| word(bytes, index * 8));
    if checksum::open(&mut words, Record::ROOT) {
        return Ok(words);
    }
    Err(damaged(format!("the record at offset {off} is none or has changed (seal)")))
}

/// A record as it is stored.
pub(crate) fn close(mut words: [u64; 4]) -> [u8; RECORD_BYTES as usize] {
    checksum::close(&mut words, Record::ROOT);
    let mut bytes = [0; RECORD_BYTES as usize];
    words.iter().enumerate().for_each(|(index, value)| set_word(&mut bytes, index * 8, *value));
    bytes
}

/// Sets word `index` of the record at `off`, whose bytes these are.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn set_word_of(bytes: &mut [u8], off: u64, index: usize, value: u64) -> Result<()> {
    let mut words = open(bytes, off)?;
    words[index] = value;
    bytes.copy_from_slice(&close(words));
    Ok(())
}

pub(crate) fn check_of(key: &[u8]) -> u64 {
    xxh3_64(key) & CHECK
}

/// The bytes of the key of the record at `off`, whether they are those that were stored or not.
#[inline]
pub(crate) fn raw_key(mem: &impl Mem, off: u64) -> Result<&[u8]> {
    let len = word(mem.view(off, 8)?, 0) & 0xffff_ffff;
    mem.view(off.saturating_add(RECORD_BYTES), len)
}

/// The bytes of the key of the record at `off`.
#[inline]
pub(crate) fn key_bytes(mem: &impl Mem, off: u64) -> Result<&[u8]> {
    let (head, key) = (word(mem.view(off, 8)?, 0), raw_key(mem, off)?);
    if !cfg!(fuzzing) && check_of(key) != head & CHECK {
        return Err(damaged(format!("the key at offset {off} has changed (checksum)")));
    }
    Ok(key)
}

impl Record {
    /// Of an object: when a dkey was last created or punched.
    pub(crate) fn keys_changed(&self) -> Epoch {
        self.extra.saturating_sub(self.head)
    }

    /// Of an object: notes a write at `epoch`.
    pub(crate) fn note_write(&mut self, epoch: Epoch, changes_keys: bool) {
        let keys_changed = if changes_keys { self.keys_changed().max(epoch) } else { self.keys_changed() };
        self.extra = self.extra.max(epoch);
        self.head = self.extra - keys_changed;
    }
}

/// When something was written: epochs order, and the later of two writes at one epoch counts. `seq` is the number of
/// the transaction times 65536, plus the number of the iod in it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Version {
    pub(crate) epoch: Epoch,
    pub(crate) seq: u64,
}

/// The run that holds `len` bytes at `off` of a tier.
pub(crate) fn run_of(tier: Tier, off: u64, len: u64) -> Run {
    let unit = tier.unit();
    Run { tier, unit: off / unit, units: (off % unit).saturating_add(len).div_ceil(unit) }
}

/// That a record's offset is one: a multiple of the unit, not 0.
pub(crate) fn sound_offset(off: u64) -> Result<()> {
    if off == 0 || !off.is_multiple_of(UNIT) {
        return Err(damaged(format!("a record at offset {off}")));
    }
    Ok(())
}
