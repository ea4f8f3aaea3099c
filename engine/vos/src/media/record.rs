//! The common frame of all records: four words, with a metadata checksum in the top 16 bits of the third.
//!
//! Each kind of record has a type of its own in `index` or `dtx`, which alone knows what the words mean.

use super::address::Addr;
use super::bytes::{Mem, damaged, set_word, word};
use super::checksum;
use daos_common::{Error, Result};

/// Bytes of a record.
pub(crate) const RECORD_BYTES: u64 = 32;
/// The word that holds the checksum.
const HOST: usize = 2;

/// Reads and verifies a record.
///
/// # Errors
/// `DF_INVAL`.
#[inline(always)]
pub(crate) fn read(mem: &impl Mem, at: Addr) -> Result<[u64; 4]> {
    let bytes = mem.at(at, RECORD_BYTES)?;
    let mut words = std::array::from_fn(|index| word(bytes, index * 8));
    if checksum::open(&mut words, HOST) { Ok(words) } else { Err(changed(at)) }
}

#[cold]
fn changed(at: Addr) -> Error {
    damaged(format!("the record at offset {at} is none or has changed (checksum)"))
}

/// A record as it is stored.
#[inline]
pub(crate) fn encode(mut words: [u64; 4]) -> [u8; RECORD_BYTES as usize] {
    assert!(words[HOST] < checksum::LIMIT, "a record leaves room for its checksum");
    checksum::close(&mut words, HOST);
    let mut bytes = [0; RECORD_BYTES as usize];
    words.iter().enumerate().for_each(|(index, value)| set_word(&mut bytes, index * 8, *value));
    bytes
}
