//! Encoding of stored records: the pool service's state and Raft log, and DTX entries.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 1 | [`VERSION`] of the writer |
//! | 1 | rest | the value, in postcard encoding |
//!
//! A record may grow at its end in the same way as a message body (`wire::body`), so that replicas of neighbouring versions can
//! exchange records during a rolling upgrade. Unlike a message it never expires: the versions here are independent of
//! [`wire::VERSION`] and [`wire::OLDEST`], and every version that was ever written stays readable.

use crate::{Der, Error, Result, wire};
use serde::{Deserialize, Serialize};

/// Version of the records that this build writes. Raise it when a stored type grows.
pub const VERSION: u16 = 15;

/// The first version that was stored. It is never raised.
const FIRST: u16 = 12;

/// Most records are shorter, and take one allocation.
const USUAL_BYTES: usize = 128;

/// Encodes a record.
///
/// # Errors
/// `MISC`: the value cannot be encoded (no stored type has such a value).
pub fn encode<T: Serialize>(record: &T) -> Result<Vec<u8>> {
    postcard::to_extend(&(VERSION as u8, record), Vec::with_capacity(USUAL_BYTES))
        .map_err(|error| Der::MISC.err(format!("record not encodable: {error}")))
}

/// Decodes a record.
///
/// # Errors
/// `DF_INVAL`: the bytes are no such record of any version.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    wire::decode_versioned::<T, ()>(FIRST, VERSION, bytes, malformed)
}

/// Decodes a message body that was stored as it arrived, even if peers of its protocol version are refused by now.
///
/// # Errors
/// As [`decode`].
pub fn decode_message<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    wire::decode_versioned::<T, wire::Grown>(FIRST, wire::VERSION, bytes, malformed)
}

fn malformed(why: &dyn std::fmt::Display) -> Error {
    Der::DF_INVAL.err(format!("malformed record: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Record = (u32, String);
    /// `(300, "x")` behind its version byte.
    const VALUE: [u8; 4] = [0xac, 0x02, 1, b'x'];

    fn written_by(version: u16) -> Vec<u8> {
        [&[version as u8][..], &VALUE].concat()
    }

    /// Aim: records and stored messages of versions 12 to 15 are read, whatever the wire's version window is.
    #[test]
    fn old_versions_never_expire() {
        for version in 12..=15 {
            assert_eq!(decode::<Record>(&written_by(version)).unwrap(), (300, "x".into()));
            assert_eq!(decode_message::<Record>(&written_by(version)).unwrap(), (300, "x".into()));
        }
        assert_eq!(encode(&(300u32, "x")).unwrap(), written_by(VERSION));
    }

    /// Aim: fields that an older record lacks read as zero, and those that a newer one has more are skipped.
    #[test]
    fn records_grow() {
        assert_eq!(decode::<(u32, String, u64)>(&written_by(VERSION - 1)).unwrap(), (300, "x".into(), 0));
        assert_eq!(decode::<u32>(&written_by(VERSION + 1)).unwrap(), 300);
    }

    /// Aim: a record that is empty, cut or too long for its version is reported as damage, not as a protocol error.
    #[test]
    fn damage_is_reported() {
        let whole = written_by(VERSION);
        for bytes in [&[][..], &whole[..3], &[&whole[..], &[0]].concat(), &written_by(FIRST - 1)] {
            assert_eq!(decode::<Record>(bytes).unwrap_err().code(), Der::DF_INVAL, "{bytes:?}");
        }
    }
}
