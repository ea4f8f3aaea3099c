//! Encoding of stored records: the pool service's state and Raft log, and DTX entries.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 1 | [`VERSION`] of the writer |
//! | 1 | rest | the value, in postcard encoding |
//!
//! A record may grow at its end in the same way as a message body (`daos_wire`), so that replicas of neighbouring versions can
//! exchange records during a rolling upgrade. Unlike a message it never expires: the versions here are independent of
//! those of the protocol, and every version that was ever written stays readable.

use super::error::{Der, Error, Result};
use postcard::de_flavors::{Flavor, Slice};
use postcard::{DecodeError, DeserializerError, UnexpectedEnd};
use serde::{Deserialize, Serialize};
use std::convert::Infallible;

/// Version of the records that this build writes. Raise it when a stored type grows.
pub const VERSION: u16 = 15;

/// The first version that was stored. It is never raised.
const FIRST: u16 = 12;

/// Most bytes that newer versions have added to a struct.
const GROWN_MAX_BYTES: usize = 64;

/// Most records are shorter, and take one allocation.
const USUAL_BYTES: usize = 256;

/// Encodes a record.
///
/// # Errors
/// `MISC`: the value cannot be encoded (no stored type has such a value).
pub fn encode<T: Serialize>(record: &T) -> Result<Vec<u8>> {
    let mut usual = [0; USUAL_BYTES];
    let record = &(VERSION as u8, record);
    postcard::to_slice(record, &mut usual)
        .map(|used| used.to_vec())
        .or_else(|_| postcard::to_vec(record))
        .map_err(|error| Der::MISC.err(format!("record not encodable: {error}")))
}

/// Decodes a record.
///
/// # Errors
/// `DF_INVAL`: the bytes are no such record of any version.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    decode_as::<T, ()>(VERSION, bytes)
}

/// As [`decode`], for a reader of version `own` whose values are followed by an `End`.
#[doc(hidden)]
pub fn decode_as<'a, T: Deserialize<'a>, End: Deserialize<'a>>(own: u16, bytes: &'a [u8]) -> Result<T> {
    decode_versioned::<T, End>(FIRST, own, bytes, |why| Der::DF_INVAL.err(format!("malformed record: {why}")))
}

/// Decodes a version byte, a `T` and an `End`, for a reader of version `own` that understands those since `oldest`.
#[doc(hidden)]
#[inline]
pub fn decode_versioned<'a, T: Deserialize<'a>, End: Deserialize<'a>>(
    oldest: u16,
    own: u16,
    bytes: &'a [u8],
    bad: impl Fn(&dyn std::fmt::Display) -> Error,
) -> Result<T> {
    let Some((version, bytes)) = bytes.split_first() else { return Err(bad(&"it is empty")) };
    if *version < oldest as u8 {
        return Err(bad(&format_args!("version {version} isn't understood any more")));
    }
    let is_older = *version < own as u8;
    let flavor = Grows { bytes: Slice::new(bytes), zeros: if is_older { GROWN_MAX_BYTES } else { 0 } };
    let mut deserializer = postcard::Deserializer::from_flavor(flavor);
    let (body, _) = <(T, End)>::deserialize(&mut deserializer).map_err(|error| match error {
        DeserializerError::Decode(DecodeError::Pop(UnexpectedEnd)) => bad(&"it is cut short"),
        error => bad(&error),
    })?;
    match deserializer.finalize().map_err(|error| bad(&error))?.len() {
        0 => Ok(body),
        rest if *version > own as u8 && rest <= GROWN_MAX_BYTES => Ok(body),
        rest => Err(bad(&format_args!("{rest} stray bytes"))),
    }
}

/// Bytes, and behind them so many zeros.
struct Grows<'a> {
    bytes: Slice<'a>,
    zeros: usize,
}

impl<'a> Flavor<'a> for Grows<'a> {
    type Remainder = &'a [u8];
    type PopError = UnexpectedEnd;
    type FinalizeError = Infallible;

    #[inline]
    fn pop(&mut self) -> Result<u8, UnexpectedEnd> {
        self.bytes.pop().or_else(|at_end| {
            self.zeros = self.zeros.checked_sub(1).ok_or(at_end)?;
            Ok(0)
        })
    }

    fn size_hint(&self) -> Option<usize> {
        self.bytes.size_hint()
    }

    #[inline]
    fn try_take_n(&mut self, count: usize) -> Result<&'a [u8], UnexpectedEnd> {
        self.bytes.try_take_n(count)
    }

    fn finalize(self) -> Result<&'a [u8], Infallible> {
        self.bytes.finalize()
    }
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
            assert_eq!(decode_as::<Record, ()>(VERSION + 9, &written_by(version)).unwrap(), (300, "x".into()));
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
