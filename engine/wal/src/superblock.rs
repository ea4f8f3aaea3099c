//! The superblock: where replay begins, and whose devices these are.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 8 | magic `DAOSMDSB` |
//! | 8 | 8 | version of the format: 2; 1 has no lists of data in the log, and becomes 2 when it is opened |
//! | 16 | 8 | generation: a random number that every part of image and log carries |
//! | 24 | 8 | number of the superblock |
//! | 32 | 8 | bytes of the arena |
//! | 40 | 8 | bytes of the log |
//! | 48 | 8 | position in the log where replay begins |
//! | 56 | 8 | sum of the group before that |
//! | 64 | 8 | XXH3-64 of the 64 bytes before |
//! | 72 | 8 | digest of the checkpoint's pages (`checkpoint`) |
//! | 80 | 8 | XXH3-64 of the 80 bytes before; if it doesn't fit there is no digest, as in what older engines write |
//! | 88 | 8 | in version 3, which only a checkpoint that has grown has: bytes of the arena at first |
//! | 96 | 8 | in version 3: XXH3-64 of the 96 bytes before |
//!
//! It stands twice, in the first two blocks of the checkpoint. A new one goes to the first place, then to the second, and only then is
//! the log before its position given up: whatever a crash or one damaged block leaves, the newest good one counts, and what it
//! needs is there. When a store is opened, both are made equal before anything else.

use crate::{damaged, fits, set_word, word};
use daos_common::{Der, Result};
use xxhash_rust::xxh3::xxh3_64;

const MAGIC: u64 = u64::from_le_bytes(*b"DAOSMDSB");
pub(crate) const VERSION: u64 = 2;
pub(crate) const GROWN_VERSION: u64 = 3;
const FIRST_BYTES: usize = 88;
const CHECKED: usize = 64;
const DIGEST: usize = 72;

/// A decoded superblock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Superblock {
    pub(crate) version: u64,
    pub(crate) generation: u64,
    pub(crate) number: u64,
    pub(crate) arena_bytes: u64,
    pub(crate) first_bytes: u64,
    pub(crate) log_bytes: u64,
    pub(crate) tail: u64,
    pub(crate) previous: u64,
    pub(crate) digest: Option<u64>,
}

impl Superblock {
    /// Writes it into a block.
    pub(crate) fn encode(&self, block: &mut [u8]) {
        block.fill(0);
        let Superblock { version, generation, number, arena_bytes, first_bytes, log_bytes, tail, previous, digest } =
            *self;
        let words = [MAGIC, version, generation, number, arena_bytes, log_bytes, tail, previous];
        for (index, value) in words.into_iter().enumerate() {
            set_word(block, index * 8, value);
        }
        let sum = xxh3_64(&block[..CHECKED]);
        set_word(block, CHECKED, sum);
        if let Some(digest) = digest {
            set_word(block, DIGEST, digest);
            set_word(block, DIGEST + 8, xxh3_64(&block[..DIGEST + 8]));
        }
        if version == GROWN_VERSION {
            set_word(block, FIRST_BYTES, first_bytes);
            set_word(block, FIRST_BYTES + 8, xxh3_64(&block[..FIRST_BYTES + 8]));
        }
        assert_eq!(Superblock::decode(block).ok(), Some(*self), "a superblock reads as it was written");
    }

    /// Reads it from a block.
    ///
    /// # Errors
    /// `DF_INVAL`: there is none, or it is torn or damaged; `DF_INCOMPT`: another version.
    pub(crate) fn decode(block: &[u8]) -> Result<Superblock> {
        if word(block, 0) != MAGIC {
            return Err(damaged("no superblock"));
        }
        if block.len() < CHECKED + 8 || !fits(word(block, CHECKED), xxh3_64(&block[..CHECKED])) {
            return Err(damaged("the superblock's checksum is wrong"));
        }
        let version = word(block, 8);
        if !(1..=GROWN_VERSION).contains(&version) {
            return Err(
                Der::DF_INCOMPT.err(format!("metadata of version {version}; this engine reads 1 to {GROWN_VERSION}"))
            );
        }
        let [generation, number, arena_bytes, log_bytes, tail, previous] =
            [16, 24, 32, 40, 48, 56].map(|at| word(block, at));
        let first_bytes = match block.get(..FIRST_BYTES + 8) {
            _ if version < GROWN_VERSION => arena_bytes,
            Some(checked) if word(block, FIRST_BYTES + 8) == xxh3_64(checked) => {
                word(block, FIRST_BYTES).min(arena_bytes)
            }
            _ => return Err(damaged("the superblock's last checksum is wrong")),
        };
        let has_digest = block.get(..DIGEST + 8).is_some_and(|checked| word(block, DIGEST + 8) == xxh3_64(checked));
        let digest = has_digest.then(|| word(block, DIGEST));
        Ok(Superblock { version, generation, number, arena_bytes, first_bytes, log_bytes, tail, previous, digest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a superblock survives the device, and no damaged byte passes.
    #[test]
    fn round_trip() {
        let one = Superblock {
            version: VERSION,
            digest: None,
            generation: 1,
            number: 2,
            arena_bytes: 3,
            first_bytes: 3,
            log_bytes: 4,
            tail: 5,
            previous: 6,
        };
        let mut block = vec![7u8; 4096];
        one.encode(&mut block);
        assert_eq!(Superblock::decode(&block).unwrap(), one);
        for at in 0..CHECKED + 8 {
            block[at] ^= 0x20;
            assert!(Superblock::decode(&block).is_err(), "byte {at}");
            block[at] ^= 0x20;
        }
        assert!(Superblock::decode(&block[..70]).is_err() && Superblock::decode(&[]).is_err());
    }

    /// Aim: this version of the format has fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("journal", super::GROWN_VERSION).check();
    }
}
