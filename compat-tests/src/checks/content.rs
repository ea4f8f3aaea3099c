//! Bytes that say which write they are of.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 8 | number of the write, little-endian; never 0 |
//! | 8 | 8 | where it was written to |
//! | 16 | 8 | length of all |
//! | 24 | | random bytes drawn from the three |
//!
//! So a reader needs no copy of what was written, and tells a value of another place, a torn one and a damaged one apart.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

/// The shortest content.
pub const HEADER_BYTES: usize = 24;

/// What some bytes turn out to be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Found {
    /// Nothing but zeros, or nothing at all: never written, or punched.
    Nothing,
    /// All of write `number`, which was for `place`.
    Write {
        /// See above.
        number: u64,
        /// See above.
        place: u64,
    },
    /// No write: the first wrong byte.
    Damaged {
        /// Its offset.
        at: usize,
    },
}

/// The content of a write.
pub fn content(place: u64, number: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length.max(HEADER_BYTES)];
    let (head, rest) = bytes.split_at_mut(HEADER_BYTES);
    let length = head.len() as u64 + rest.len() as u64;
    for (field, value) in head.as_chunks_mut::<8>().0.iter_mut().zip([number, place, length]) {
        *field = value.to_le_bytes();
    }
    StdRng::seed_from_u64(number ^ place.rotate_left(32) ^ length.rotate_left(17)).fill_bytes(rest);
    bytes
}

/// Tells what bytes are.
pub fn identify(bytes: &[u8]) -> Found {
    if bytes.iter().all(|byte| *byte == 0) {
        return Found::Nothing;
    }
    let field = |at: usize| {
        let bytes = bytes.get(at..at + 8).and_then(|field| field.try_into().ok());
        bytes.map_or(0, u64::from_le_bytes)
    };
    let (number, place) = (field(0), field(8));
    if bytes.len() < HEADER_BYTES || field(16) != bytes.len() as u64 {
        return Found::Damaged { at: 16 };
    }
    let expected = content(place, number, bytes.len());
    match bytes.iter().zip(&expected).position(|(found, expected)| found != expected) {
        None if number == 0 => Found::Damaged { at: 0 },
        None => Found::Write { number, place },
        Some(at) => Found::Damaged { at },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a write is known again; one wrong byte, a missing end and a mix of two writes are not taken for one.
    #[test]
    fn damage_is_seen() {
        let bytes = content(7, 3, 100);
        assert_eq!(identify(&bytes), Found::Write { number: 3, place: 7 });
        assert_eq!(identify(&[]), Found::Nothing);
        assert_eq!(identify(&[0; 50]), Found::Nothing);
        for at in 0..bytes.len() {
            let mut wrong = bytes.clone();
            wrong[at] ^= 1;
            assert!(matches!(identify(&wrong), Found::Damaged { .. }), "byte {at}");
        }
        assert!(matches!(identify(&bytes[..99]), Found::Damaged { .. }));
        let torn = [&bytes[..60], &content(7, 4, 100)[60..]].concat();
        assert_eq!(identify(&torn), Found::Damaged { at: 60 });
    }
}
