//! Encoding of bodies, and how neighbouring versions understand each other.
//!
//! Servers, agents and clients are upgraded one after another, so for a while two versions of the protocol are spoken in one
//! system. A body begins with a byte that tells its sender's [`VERSION`]. From one version to the next
//!
//! - the struct that is a body may grow, at its end, by fields of which zero bytes (0, false, `None`, nothing) mean what was meant
//!   before: the older side skips them, the newer one reads zeros where there are none;
//! - an enum may grow, at its end, by variants that are sent only to those that know them, or whose sender does without them
//!   when they are refused;
//! - anything else takes a new opcode, which the older side refuses by itself.
//!
//! When a version can't keep to that, it raises [`OLDEST`], and older peers are refused. The feature `next` makes a build that
//! stands for the next version: all that it encodes has grown by a byte. `make mixed` runs it beside this one.
//!
//! Nothing that is stored may be read with [`decode`], since stored records outlive [`OLDEST`]: see [`daos_common::stored`].

use daos_common::stored::{decode_as, decode_versioned};
use daos_common::{Der, Error, Result};
use postcard::SerializerError;
use postcard::ser_flavors::{Flavor, Slice};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::convert::Infallible;

/// Version of the data-plane protocol.
pub const VERSION: u16 = 26 + cfg!(feature = "next") as u16;

/// The oldest version of which peers are understood, that of the first release. Older ones are refused with PROTO.
pub const OLDEST: u16 = 15;

/// The [`VERSION`] of a body's sender.
pub fn version_of(body: &[u8]) -> u16 {
    body.first().map_or(0, |version| (*version).into())
}

/// Most bodies are shorter: they take one allocation.
pub(crate) const USUAL_BYTES: usize = 256;

/// What a body is followed by in the next version.
#[cfg(feature = "next")]
type Grown = u8;
#[cfg(not(feature = "next"))]
type Grown = ();
/// Its encoding.
pub(crate) const GROWN: &[u8] = &[0; size_of::<Grown>()];

/// Encodes a body.
///
/// # Errors
/// `MISC` when the value cannot be encoded (no type here has such a value).
pub fn encode<T: Serialize>(body: &T) -> Result<Vec<u8>> {
    encode_behind(Vec::with_capacity(USUAL_BYTES), body)
}

/// A short body: it needs no memory of its own up to this length.
pub type ShortBody = SmallVec<[u8; 32]>;

/// As [`encode`], of a body that is short.
///
/// # Errors
/// As [`encode`].
pub fn encode_short<T: Serialize>(body: &T) -> Result<ShortBody> {
    let mut room = [0; _];
    match encode_into(Slice::new(&mut room), body).map(|used| used.len()) {
        Ok(len) => Ok(ShortBody::from_buf_and_len(room, len)),
        Err(_) => encode(body).map(ShortBody::from_vec),
    }
}

/// Encodes a value behind what `before` holds.
///
/// # Errors
/// As [`encode`].
pub fn encode_behind<T: Serialize>(before: Vec<u8>, value: &T) -> Result<Vec<u8>> {
    encode_into(before, value).map_err(|error| Error::new(Der::MISC, format!("message not encodable: {error}")))
}

/// What encoding into a flavor of postcard gives.
type Encoded<F> = Result<<F as Flavor>::Output, SerializerError<<F as Flavor>::PushError, Infallible>>;

/// Appends a field of a body.
pub(crate) fn append<T: Serialize>(before: Vec<u8>, field: &T) -> Encoded<Vec<u8>> {
    postcard::serialize_with_flavor(field, ByteWise(before))
}

// Within a handler of requests, the compiler has worked out hundreds of addresses for this ahead of every request.
#[inline(never)]
fn encode_into<T: Serialize, F: Flavor<FinalizeError = Infallible>>(bytes: F, value: &T) -> Encoded<F> {
    postcard::serialize_with_flavor(&(VERSION as u8, value, Grown::default()), ByteWise(bytes))
}

/// Most numbers are one byte, which is stored without a call to copy it.
struct ByteWise<F>(F);

impl<F: Flavor> Flavor for ByteWise<F> {
    type Output = F::Output;
    type PushError = F::PushError;
    type FinalizeError = F::FinalizeError;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), F::PushError> {
        self.0.try_push(byte)
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), F::PushError> {
        match bytes {
            [byte] => self.0.try_push(*byte),
            _ => self.0.try_extend(bytes),
        }
    }

    fn finalize(self) -> Result<F::Output, F::FinalizeError> {
        self.0.finalize()
    }
}

/// The pool that a request to a target is about: every one but a ping begins with it.
pub fn pool_of(body: &[u8]) -> Option<uuid::Uuid> {
    postcard::take_from_bytes(body.get(1..)?).ok().map(|(pool, _)| pool)
}

/// Decodes a body.
///
/// # Errors
/// `PROTO` when the bytes are not exactly one such value, or one as another version has it.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    decode_since(OLDEST, bytes)
}

/// Decodes a message body that was stored as it arrived, even if peers of its protocol version are refused by now.
///
/// # Errors
/// `DF_INVAL`: the bytes are no such body of any version.
pub fn decode_stored<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    decode_as::<T, Grown>(VERSION, bytes)
}

fn decode_since<'a, T: Deserialize<'a>>(oldest: u16, bytes: &'a [u8]) -> Result<T> {
    let bad = |why: &dyn std::fmt::Display| Error::new(Der::PROTO, format!("malformed message: {why}"));
    decode_versioned::<T, Grown>(oldest, VERSION, bytes, bad)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a body is the same whether it was expected to be short or not, and whether it is.
    #[test]
    fn short_bodies_may_be_long() {
        for body in (0..40).map(|len| (u64::MAX, vec![7u8; len])) {
            assert_eq!(encode_short(&body).unwrap()[..], encode(&body).unwrap());
        }
    }
    use crate::{object, tx};
    use daos_common::{ObjectId, UnitOid};
    use uuid::Uuid;

    /// Aim: the pool is found in front of requests about objects and transactions, and in nothing shorter.
    #[test]
    fn requests_begin_with_their_pool() {
        let (pool, cont) = (Uuid::from_u128(7), Uuid::from_u128(8));
        let oid = UnitOid { oid: ObjectId { lo: 1, hi: 2 }, shard: 0, layout: 0 };
        let header = object::ObjHeader { pool, cont_handle: cont, oid, map_version: 3, epoch: 4, flags: 5 };
        let bodies = [
            encode(&object::ObjKeyAnchorRequest { header, dkey: vec![1], akey: None }).unwrap(),
            encode(&tx::TxKeptRequest { pool, cont, txs: vec![Uuid::nil()] }).unwrap(),
            encode(&tx::TxEpochRequest { pool, cont_handle: cont }).unwrap(),
        ];
        assert_eq!(bodies.map(|body| pool_of(&body)), [Some(pool); 3]);
        assert_eq!(pool_of(&[16, 1, 2]), None);
    }

    type Old = (u32, String);
    type New = (u32, String, u64, Option<String>, Vec<u32>);

    fn from_version(version: u16, mut bytes: Vec<u8>) -> Vec<u8> {
        bytes[0] = version as u8;
        bytes
    }

    /// Aim: an older version's message has zeros where it ends; a newer one's is read as far as it is known.
    #[test]
    fn messages_grow() {
        let old: Old = (7, "x".into());
        let new: New = (7, "x".into(), 300, Some("y".into()), vec![1, 2]);
        let older = from_version(VERSION - 1, encode(&old).unwrap());
        assert_eq!(decode_since::<New>(VERSION - 1, &older).unwrap(), (7, "x".into(), 0, None, vec![]));
        let newer = from_version(VERSION + 1, encode(&new).unwrap());
        assert_eq!(decode::<Old>(&newer).unwrap(), old);
    }

    /// Aim: in one version a message is exact; and a cut one can't make a reader go on through zeros for ever.
    #[test]
    fn messages_are_exact() {
        let whole = encode(&vec![5u64; 3]).unwrap();
        assert!(decode::<Vec<u64>>(&[&whole[..], &[0]].concat()).is_err());
        assert!(decode::<Vec<u64>>(&whole[..whole.len() - 1]).is_err());
        let endless = from_version(VERSION - 1, encode(&(u64::MAX >> 1)).unwrap());
        assert_eq!(decode_since::<Vec<u64>>(VERSION - 1, &endless).unwrap_err().code(), Der::PROTO);
        assert!(decode::<()>(&[]).is_err() && decode::<()>(&[OLDEST as u8 - 1]).is_err());
    }
}
