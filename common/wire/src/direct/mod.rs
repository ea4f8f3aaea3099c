//! The messages of a replicated write, encoded and decoded without serde, which takes about 1.5 times the instructions.
//!
//! The serde types remain the definition of the format, and the bytes are the same. Rare variants, messages of other protocol versions and
//! malformed ones go through serde, so compatibility and error messages have one implementation.
//!
//! A field that is added to one of these types has to be added here, at the same position. The tests compare both encodings.

use crate::body::{self, GROWN, USUAL_BYTES, VERSION};
use crate::tx::{
    Peek, ReadScope, TxColumnRequest, TxCommitRequest, TxEpochReply, TxGroup, TxGroups, TxHeader, TxPart, TxPartPlace,
    TxParty, TxPrepareOf, TxPrepareRequest, TxRead, TxTarget, TxWrite, Unlink,
};
use daos_common::checksum::{Kind, Scheme, SumBytes, Sums};
use daos_common::{Epoch, Iod, IodKind, Key, ObjectId, OperationId, Rank, Recx, Result, UnitOid};
use serde::Serialize;
use serde::de::DeserializeOwned;
use smallvec::{Array, SmallVec};
use uuid::Uuid;

/// Length of the longest varint.
const VARINT_BYTES: usize = 10;
/// Items that a list gets memory for before they have been read.
const PREALLOCATED_MAX: usize = 64;

/// Variant numbers of [`TxWrite`].
const UPDATE: u8 = 0;
const SUMS: u8 = 2;
const OUT_OF_LINE: u8 = 3;
const ELSEWHERE: u8 = 4;
/// The variant number of [`ReadScope::Akey`].
const AKEY: u8 = 2;

/// A value that encodes itself.
pub trait Put {
    /// Appends what postcard would.
    fn put(&self, out: &mut Vec<u8>);
}

/// A value that decodes itself.
pub trait Take: Sized {
    /// Takes it off the front of `input`; `None` leaves the decision to serde.
    fn take(input: &mut &[u8]) -> Option<Self>;
}

/// As [`crate::encode`].
pub fn encode(body: &impl Put) -> Vec<u8> {
    encode_behind(Vec::with_capacity(USUAL_BYTES), body)
}

/// As [`crate::encode_behind`].
pub fn encode_behind(mut out: Vec<u8>, body: &impl Put) -> Vec<u8> {
    out.push(VERSION as u8);
    body.put(&mut out);
    out.extend_from_slice(GROWN);
    out
}

/// Encodes the parts of a transaction one after another, each with its [`TxParty::groups`], and says where each lies.
pub fn encode_parts(parts: impl ExactSizeIterator<Item = (TxPart, TxGroups)>) -> (Vec<TxPartPlace>, Vec<u8>) {
    // Room for a change of names in a directory.
    let mut payload = Vec::with_capacity(512);
    let mut places = Vec::with_capacity(parts.len());
    for (part, groups) in parts {
        let before = payload.len();
        payload = encode_behind(payload, &part);
        let (target, len) = (part.target, (payload.len() - before) as u64);
        places.push(TxPartPlace { target, len, groups });
    }
    (places, payload)
}

/// As [`crate::decode`].
///
/// # Errors
/// As [`crate::decode`].
#[inline]
pub fn decode<T: Take + DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    take_body(bytes).map_or_else(|| decode_by_serde(bytes), Ok)
}

#[inline]
fn take_body<T: Take>(bytes: &[u8]) -> Option<T> {
    let mut input = bytes.strip_prefix(&[VERSION as u8])?;
    T::take(&mut input).filter(|_| input.len() == GROWN.len())
}

#[inline(never)]
fn decode_by_serde<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    body::decode(bytes)
}

#[inline(never)]
fn put_by_serde(value: &impl Serialize, out: &mut Vec<u8>) {
    *out = body::append(std::mem::take(out), value).expect("every value of a message is encodable");
}

#[inline]
fn take_by_serde<T: DeserializeOwned>(input: &mut &[u8]) -> Option<T> {
    let value;
    (value, *input) = postcard::take_from_bytes(input).ok()?;
    Some(value)
}

impl Put for u64 {
    #[inline(always)]
    fn put(&self, out: &mut Vec<u8>) {
        if *self < 0x80 { out.push(*self as u8) } else { put_long(*self, out) }
    }
}

#[inline(never)]
fn put_long(number: u64, out: &mut Vec<u8>) {
    let last = out.len() + number.ilog2() as usize / 7;
    out.extend((0..VARINT_BYTES).map(|at| (number >> (7 * at)) as u8 | 0x80));
    out[last] &= 0x7f;
    out.truncate(last + 1);
}

impl Take for u64 {
    #[inline(always)]
    fn take(input: &mut &[u8]) -> Option<u64> {
        let first = *input.split_off_first()?;
        if first < 0x80 { Some(first.into()) } else { take_long(first, input) }
    }
}

/// Takes only the shortest form of a number: how much padding postcard accepts depends on the type.
#[inline(never)]
fn take_long(first: u8, input: &mut &[u8]) -> Option<u64> {
    let mut number = u64::from(first & 0x7f);
    for at in 1..VARINT_BYTES {
        let byte = *input.get(at - 1)?;
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            *input = &input[at..];
            return (byte != 0 && (at < VARINT_BYTES - 1 || byte == 1)).then_some(number);
        }
    }
    None
}

macro_rules! numbers {
    ($($type:ty),*) => {$(
        impl Put for $type {
            #[inline(always)]
            fn put(&self, out: &mut Vec<u8>) {
                (*self as u64).put(out);
            }
        }

        impl Take for $type {
            #[inline(always)]
            fn take(input: &mut &[u8]) -> Option<$type> {
                u64::take(input)?.try_into().ok()
            }
        }
    )*};
}
numbers!(u16, u32, usize);

/// Types whose values are numbered from 0, in this order.
macro_rules! choices {
    ($($type:ty: $all:expr;)*) => {$(
        impl Put for $type {
            #[inline]
            fn put(&self, out: &mut Vec<u8>) {
                out.push(*self as u8 - $all[0] as u8);
            }
        }

        impl Take for $type {
            #[inline]
            fn take(input: &mut &[u8]) -> Option<$type> {
                $all.get(usize::from(*input.split_off_first()?)).copied()
            }
        }
    )*};
}
choices! {
    bool: [false, true];
    IodKind: [IodKind::Single, IodKind::Array];
    Kind: [Kind::Crc16, Kind::Crc32, Kind::Crc64, Kind::Sha1, Kind::Sha256, Kind::Sha512, Kind::Adler32];
}

impl Put for [u8] {
    #[inline(always)]
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        out.extend_from_slice(self);
    }
}

#[inline(always)]
fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::take(input)?;
    input.split_off(..len)
}

impl Take for Key {
    #[inline]
    fn take(input: &mut &[u8]) -> Option<Key> {
        take_bytes(input).map(Key::from)
    }
}

impl Put for Uuid {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        self.as_bytes().put(out);
    }
}

impl Take for Uuid {
    #[inline]
    fn take(input: &mut &[u8]) -> Option<Uuid> {
        take_bytes(input)?.try_into().ok().map(Uuid::from_bytes)
    }
}

impl<A: Put, B: Put> Put for (A, B) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }
}

impl<A: Take, B: Take> Take for (A, B) {
    fn take(input: &mut &[u8]) -> Option<(A, B)> {
        Some((A::take(input)?, B::take(input)?))
    }
}

impl<T: Put> Put for [T] {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        self.iter().for_each(|item| item.put(out));
    }
}

impl<T: Take> Take for Vec<T> {
    #[inline]
    fn take(input: &mut &[u8]) -> Option<Vec<T>> {
        let len @ 1.. = usize::take(input)? else { return Some(Vec::new()) };
        // One spare place, for the out-of-line marker that a participant inserts into its writes.
        let mut items = Vec::with_capacity(len.min(PREALLOCATED_MAX) + 1);
        for _ in 0..len {
            items.push(T::take(input)?);
        }
        Some(items)
    }
}

impl<A: Array<Item: Take>> Take for SmallVec<A> {
    #[inline(always)]
    fn take(input: &mut &[u8]) -> Option<SmallVec<A>> {
        let mut items = SmallVec::new();
        for _ in 0..usize::take(input)? {
            items.push(Take::take(input)?);
        }
        Some(items)
    }
}

/// Optional fields that a plain write doesn't have.
macro_rules! rare_options {
    ($($type:ty),*) => {$(
        impl Put for Option<$type> {
            fn put(&self, out: &mut Vec<u8>) {
                put_by_serde(self, out);
            }
        }

        impl Take for Option<$type> {
            #[inline]
            fn take(input: &mut &[u8]) -> Option<Self> {
                if bool::take(input)? { take_by_serde(input).map(Some) } else { Some(None) }
            }
        }
    )*};
}
rare_options!(Peek, Unlink);

/// Structs with all their fields, in order.
macro_rules! structs {
    ($($type:ident { $($field:tt),* })*) => {$(
        impl Put for $type {
            #[inline]
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)*
            }
        }

        impl Take for $type {
            #[inline(always)]
            fn take(input: &mut &[u8]) -> Option<$type> {
                Some($type { $($field: Take::take(input)?),* })
            }
        }
    )*};
}
structs! {
    Rank { 0 }
    ObjectId { lo, hi }
    UnitOid { oid, shard, layout }
    OperationId { session, slot, sequence }
    Recx { idx, nr }
    Iod { akey, kind, size, recxs, flags }
    Scheme { kind, chunk_bytes }
    TxTarget { rank, target }
    TxGroup { number, needed }
    TxParty { target, groups }
    TxRead { oid, scope }
    TxPart { target, reads, writes }
    TxPartPlace { target, len, groups }
    TxHeader { pool, cont_handle, map_version, tx, operation, read_epoch, read_version, waits }
    TxCommitRequest { header, parts, peek, unlink, is_resent }
    TxColumnRequest { header, leader, parity, bystanders, cell_records, is_resent }
    TxPrepareRequest { header, leader, attempt, participants, heard, committed, is_deferred, is_parallel }
    TxEpochReply { epoch }
}

/// What the [`TxPrepareRequest`]s of one transaction have in common, encoded once.
pub struct SharedPrepare {
    front: Vec<u8>,
    flags: (bool, bool),
}

impl SharedPrepare {
    /// Encodes it.
    pub fn new(
        &TxPrepareOf { header, leader, attempt, participants, is_deferred, is_parallel }: &TxPrepareOf<'_>,
    ) -> SharedPrepare {
        let mut front = Vec::with_capacity(USUAL_BYTES);
        front.push(VERSION as u8);
        header.put(&mut front);
        leader.put(&mut front);
        attempt.put(&mut front);
        participants.put(&mut front);
        SharedPrepare { front, flags: (is_deferred, is_parallel) }
    }

    /// The request to one participant.
    pub fn with(&self, heard: &[Uuid], committed: &[(Uuid, Epoch)]) -> Vec<u8> {
        let mut out = Vec::with_capacity(USUAL_BYTES + size_of_val(heard) + size_of_val(committed));
        out.extend_from_slice(&self.front);
        heard.put(&mut out);
        committed.put(&mut out);
        self.flags.put(&mut out);
        out.extend_from_slice(GROWN);
        out
    }
}

/// Encodes a validated part for its prepared entry. It was decoded from `received`, and is unchanged except for data moved out of line.
pub fn encode_placed(part: &TxPart, received: &[u8]) -> Vec<u8> {
    splice_placed(part, received).unwrap_or_else(|| encode(part))
}

/// Fast path for a single update: copies its bytes from `received`, without the data. It puts the out-of-line marker before the
/// checksums; VOS accepts both orders.
fn splice_placed(TxPart { target, reads, writes }: &TxPart, received: &[u8]) -> Option<Vec<u8>> {
    let [before @ .., TxWrite::OutOfLine, TxWrite::Update { iods, data, .. }] = &writes[..] else { return None };
    let ([], [] | [TxWrite::Sums(_)], [iod], []) = (&reads[..], before, &iods[..], &data[..]) else { return None };
    let moved = usize::try_from(iod.data_bytes().ok()?).ok()?;
    let mut input = received.strip_prefix(&[VERSION as u8])?;
    TxTarget::take(&mut input)?;
    let input = input.strip_prefix(&[0, writes.len() as u8 - 1])?;
    let mut out = Vec::with_capacity(USUAL_BYTES);
    moved.put(&mut out);
    let descriptors = input[..input.len().checked_sub(moved + GROWN.len())?].strip_suffix(&out[..])?;
    out.clear();
    out.push(VERSION as u8);
    target.put(&mut out);
    out.extend([0, writes.len() as u8, OUT_OF_LINE]);
    out.extend_from_slice(descriptors);
    data.put(&mut out);
    out.extend_from_slice(GROWN);
    Some(out)
}

impl Put for ReadScope {
    fn put(&self, out: &mut Vec<u8>) {
        let ReadScope::Akey { dkey, akey, recxs } = self else { return put_by_serde(self, out) };
        out.push(AKEY);
        dkey.put(out);
        akey.put(out);
        recxs.put(out);
    }
}

impl Take for ReadScope {
    fn take(input: &mut &[u8]) -> Option<ReadScope> {
        let Some(rest) = input.strip_prefix(&[AKEY]) else { return take_by_serde(input) };
        *input = rest;
        let (dkey, akey) = (take_bytes(input)?.to_vec(), take_bytes(input)?.to_vec());
        Some(ReadScope::Akey { dkey, akey, recxs: Take::take(input)? })
    }
}

impl Put for TxWrite {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            TxWrite::Update { oid, dkey, flags, iods, data } => {
                out.push(UPDATE);
                oid.put(out);
                dkey.put(out);
                flags.put(out);
                iods.put(out);
                data.put(out);
            }
            TxWrite::Sums(Sums { scheme, bytes }) => {
                out.push(SUMS);
                scheme.put(out);
                bytes.put(out);
            }
            TxWrite::OutOfLine => out.push(OUT_OF_LINE),
            TxWrite::Elsewhere => out.push(ELSEWHERE),
            TxWrite::Punch { .. } | TxWrite::Staged(_) => put_by_serde(self, out),
        }
    }
}

impl Take for TxWrite {
    #[inline(always)]
    fn take(input: &mut &[u8]) -> Option<TxWrite> {
        let whole = *input;
        Some(match *input.split_off_first()? {
            UPDATE => TxWrite::Update {
                oid: Take::take(input)?,
                dkey: Take::take(input)?,
                flags: Take::take(input)?,
                iods: Take::take(input)?,
                data: take_bytes(input)?.to_vec(),
            },
            SUMS => TxWrite::Sums(Sums { scheme: Take::take(input)?, bytes: SumBytes::from_slice(take_bytes(input)?) }),
            ELSEWHERE => TxWrite::Elsewhere,
            _ => {
                *input = whole;
                take_by_serde(input)?
            }
        })
    }
}

#[cfg(test)]
mod tests;
