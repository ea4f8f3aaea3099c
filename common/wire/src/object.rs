//! Object I/O messages, each to the context of the target that owns the shard.
//!
//! Every request names the container handle; the target asks the pool service once about a handle it does not know
//! and keeps the answer until it is revoked. A handle that doesn't exist or lacks the right is answered NO_HDL or
//! NO_PERM.

use daos_common::Keys;
use daos_common::checksum::{SumBytes, Sums};
use daos_common::ids::KeyOrder;
use daos_common::reach::Reach;
use daos_common::{Epoch, Iod, Iods, Key, OperationId, Recx, UnitOid};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

/// I/O descriptors in one update or fetch. A client cuts a larger operation; the limits bound how long a target works on
/// one request while others wait.
pub const IODS_MAX: usize = 4096;
/// Extents in one update or fetch, over all descriptors.
pub const RECXS_MAX: usize = 64 * 1024;
/// Bytes of one dkey or akey. A listing that has this much room always goes on.
pub const KEY_MAX_BYTES: u64 = 1 << 20;
/// Bytes of data in one update. A client asks for no more in one fetch, but a target would answer it.
pub const DATA_MAX_BYTES: u64 = 4 << 30;
/// Regions of the sender's memory in one update or fetch.
pub const REGIONS_MAX: usize = 64 * 1024;

/// What every object request starts with.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjHeader {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// The shard.
    pub oid: UnitOid,
    /// Version of the pool map that the sender placed by; older than the target's → STALE.
    pub map_version: u32,
    /// Epoch of the read or write. 0: write at the target's current HLC, read the newest.
    pub epoch: Epoch,
    /// `daos_common::flags::COND_*`.
    pub flags: u64,
}

/// A region of the sender's memory open for RMA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BulkDesc {
    /// Address to name in the RMA call (virtual, or 0-based, as the provider wants).
    pub addr: u64,
    /// Length in bytes.
    pub len: u64,
    /// Protection key.
    pub key: u64,
}

/// Where the data of a request is, or is to go.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum DataPath {
    /// Behind the body, of the request (update) or the reply (fetch).
    Inline,
    /// In the sender's memory; the regions in order form one byte string.
    Bulk(Vec<BulkDesc>),
}

/// Writes one dkey's akeys. The data is that of all iods one after another, each in the order of its recxs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjUpdateRequest {
    /// Object, handle, epoch, conditions.
    pub header: ObjHeader,
    /// Identity of the operation, the same in every resend.
    pub operation: OperationId,
    /// The dkey; not empty.
    pub dkey: Key,
    /// What is written.
    pub iods: Iods,
    /// Where the data is.
    pub data: DataPath,
    /// Its checksums, made as the container's properties say; `None` if that has none.
    pub sums: Option<Sums>,
}

/// An [`ObjUpdateRequest`] of what its sender keeps, to be encoded.
#[derive(Clone, Copy, Serialize)]
#[allow(missing_docs)]
pub struct ObjUpdateOf<'a> {
    pub header: &'a ObjHeader,
    pub operation: OperationId,
    #[serde(with = "serde_bytes")]
    pub dkey: &'a [u8],
    pub iods: &'a [Iod],
    pub data: &'a DataPath,
    pub sums: Option<&'a Sums>,
}

/// Answer to an update or a punch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjUpdateReply {
    /// The epoch at which it stands.
    pub epoch: Epoch,
}

/// Reads one dkey's akeys. With no room given (`Bulk` of no regions and `Inline` limit 0) it answers sizes only.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjFetchRequest {
    /// Object, handle, epoch, conditions.
    pub header: ObjHeader,
    /// The dkey; not empty.
    pub dkey: Key,
    /// What is read. `size` 0 of a single value or array asks for the size.
    pub iods: Iods,
    /// Where the data goes.
    pub data: DataPath,
    /// Room for each iod's data in bytes, in the order of the iods; data that doesn't fit is REC2BIG for a single
    /// value. All 0: sizes only. Iod `i`'s data starts at the sum of the rooms before it, for `Bulk` and `Inline`.
    pub rooms: SmallVec<[u64; 1]>,
    /// What came before was damaged: the target verifies what it has stored, to tell whether it is the store or the way.
    pub verify: bool,
}

/// An [`ObjFetchRequest`] of what its sender keeps, to be encoded.
#[derive(Clone, Copy, Serialize)]
#[allow(missing_docs)]
pub struct ObjFetchOf<'a> {
    pub header: &'a ObjHeader,
    #[serde(with = "serde_bytes")]
    pub dkey: &'a [u8],
    pub iods: &'a [Iod],
    pub data: &'a DataPath,
    pub rooms: &'a [u64],
    pub verify: bool,
}

/// Part of the answer about one iod.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct FetchedIod {
    /// Record size (array) or size of the value (single); 0 when nothing is there.
    pub size: u64,
    /// Bytes of the room that the data covers, holes included.
    pub data_bytes: u64,
    /// Parts of the requested extents that hold data, in the order of the request; the rest are holes. Holes are
    /// zero bytes in inline data and are left untouched by RMA. Empty for a single value.
    pub present: Vec<Recx>,
    /// Bytes of the data that each checksum covers, in order, holes left out. Empty in a container without checksums, and
    /// when there was no room.
    pub covers: SmallVec<[u64; 1]>,
    /// The checksums, one behind the other.
    pub sums: SumBytes,
}

/// Answer to a fetch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjFetchReply {
    /// One per iod of the request.
    pub iods: SmallVec<[FetchedIod; 1]>,
    /// Epoch that was read.
    pub epoch: Epoch,
    /// For the flags `WITH_END` and `WITH_HEAD`. Since version 23.
    pub summary: Summary,
}

/// What a key query of a shard would answer.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Summary {
    /// It has to be asked for.
    #[default]
    Untold,
    /// The shard is of a head that has moved.
    Moved,
    /// This.
    Found(Box<ObjQueryKeyReply>),
}

/// Punches an object shard (no dkey), dkeys (no akeys), or akeys of one dkey.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjPunchRequest {
    /// Object, handle, epoch, conditions.
    pub header: ObjHeader,
    /// Identity of the operation, the same in every resend.
    pub operation: OperationId,
    /// Empty: the whole shard.
    pub dkeys: Vec<Vec<u8>>,
    /// Akeys to punch; then `dkeys` holds exactly one.
    pub akeys: Vec<Vec<u8>>,
}

/// What to list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ListKind {
    /// Dkeys of the shard.
    Dkeys,
    /// Akeys of a dkey.
    Akeys,
    /// Extents of an array akey, or the single value as one entry.
    Recxs {
        /// The akey.
        akey: Vec<u8>,
        /// Only values of this kind; `None` for either.
        kind: Option<daos_common::IodKind>,
        /// From the highest index down.
        descending: bool,
    },
    /// Objects of the container on this target (the shard in the header is ignored).
    Objects,
}

/// Lists keys, extents or objects from an anchor on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjListRequest {
    /// Object, handle, epoch.
    pub header: ObjHeader,
    /// What.
    pub what: ListKind,
    /// The dkey, where `what` needs one.
    #[serde(with = "serde_bytes")]
    pub dkey: Vec<u8>,
    /// Where to go on: what the last reply gave; empty to begin. At most 96 bytes.
    #[serde(with = "serde_bytes")]
    pub anchor: Vec<u8>,
    /// At most this many entries.
    pub limit: u32,
    /// At most this many bytes of keys; the first key goes out even if the room is too small → KEY2BIG with the
    /// needed size in `key_bytes_needed`.
    pub room_bytes: u64,
}

/// One listed extent.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListedRecx {
    /// The extent; (0, 1) for a single value.
    pub recx: Recx,
    /// Record size.
    pub size: u64,
    /// Epoch at which it was written.
    pub epoch: Epoch,
}

/// Entries found.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Listed {
    /// Dkeys or akeys.
    Keys(Keys),
    /// Extents.
    Recxs(Vec<ListedRecx>),
    /// Objects.
    Objects(Vec<UnitOid>),
}

/// Answer to a list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjListReply {
    /// The entries.
    pub entries: Listed,
    /// Where to go on; meaningless when `eof`.
    #[serde(with = "serde_bytes")]
    pub anchor: Vec<u8>,
    /// Nothing follows.
    pub eof: bool,
    /// Not 0: the next key has this many bytes and the room is smaller; no entries.
    pub key_bytes_needed: u64,
    /// Epoch that was read; 0: it isn't told.
    pub epoch: Epoch,
}

/// An anchor between two hashed keys that a listing gave one after the other, as a target reads it: `k`, and the three words of
/// the place in its tree. The last one numbers keys of the same hash; any large one is behind them all, so it has room for a
/// `mark` of the caller's. `None`: the two have the same hash.
pub fn anchor_between(last: &[u8], next: &[u8], mark: u64) -> Option<Vec<u8>> {
    let hash = xxh3_64(last);
    (hash != xxh3_64(next)).then(|| [b"k", [hash, 0, mark | 1 << 63].map(u64::to_le_bytes).as_flattened()].concat())
}

/// The anchor at which a listing of extents goes on from a record.
pub fn recx_anchor(record: u64, descending: bool) -> Vec<u8> {
    [if descending { b"d" } else { b"r" }, &record.to_le_bytes()[..]].concat()
}

/// What a target orders keys by, before their bytes.
pub fn key_rank(order: KeyOrder, key: &[u8]) -> u64 {
    match order {
        KeyOrder::Hashed => xxh3_64(key),
        KeyOrder::Integer => key.try_into().map_or(0, u64::from_le_bytes),
        KeyOrder::Lexical => 0,
    }
}

/// Finds the largest or smallest dkey, akey or record (`daos_obj_query_key`; integer keys only).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjQueryKeyRequest {
    /// Object, handle, epoch.
    pub header: ObjHeader,
    /// `DAOS_GET_*` bits: MAX 1, MIN 2, DKEY 4, AKEY 8, RECX 16.
    pub what: u64,
    /// The dkey, when it is not asked for; else the least (largest) that counts, or empty.
    #[serde(with = "serde_bytes")]
    pub dkey: Vec<u8>,
    /// The akey, when it is not asked for.
    #[serde(with = "serde_bytes")]
    pub akey: Vec<u8>,
    /// Also count the records that the array `akey` holds, over all dkeys.
    pub count: bool,
}

/// Answer to a key query.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ObjQueryKeyReply {
    /// The dkey; `None` when nothing matches.
    pub dkey: Option<Vec<u8>>,
    /// The akey.
    pub akey: Option<Vec<u8>>,
    /// The extent that holds the largest (smallest) record.
    pub recx: Option<Recx>,
    /// Newest epoch at which the shard was written.
    pub max_epoch: Epoch,
    /// Records that were asked to be counted: those that a read would find, without holes.
    pub records: u64,
    /// How long before `max_epoch` a dkey was last created or punched. 0 except in objects of the type of directories.
    pub keys_age: Epoch,
    /// Epoch of the newest punch of the whole shard; 0 if there is none.
    pub punched_at: Epoch,
    /// How far the file reaches, if the shard is of its home. Since version 23.
    pub reach: Option<Reach>,
}

/// The body of the reply to an [`ObjQueryKeyRequest`]. [`ObjQueryKeyReply`] itself can't grow, since it is also within other bodies.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ObjQueryShardReply {
    /// The answer.
    pub found: ObjQueryKeyReply,
    /// The shard has changed lately, and has punched records behind the last one. Set only if the newest end of an array with several
    /// groups was asked for. Since version 26.
    pub is_cut: bool,
}

/// An [`ObjQueryKeyRequest`] without a dkey, for several shards of a target and outside transactions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjQueryManyRequest {
    /// Handle and epoch. Shard and flags are ignored.
    pub header: ObjHeader,
    /// `DAOS_GET_*` bits.
    pub what: u64,
    /// The akey.
    #[serde(with = "serde_bytes")]
    pub akey: Vec<u8>,
    /// Also count its records.
    pub count: bool,
    /// At most [`ObjQueryManyRequest::SHARDS_MAX`].
    pub shards: Vec<UnitOid>,
}

impl ObjQueryManyRequest {
    /// Shards in one request.
    pub const SHARDS_MAX: usize = 128;
}

/// Answer to an [`ObjQueryManyRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjQueryManyReply {
    /// Of the shards in order, up to the first that fails.
    pub summaries: Vec<Summary>,
}

/// Registers a group of a file at a shard of its home (`daos_common::reach`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjRegisterRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the pool map that the sender placed by.
    pub map_version: u32,
    /// The shard of home.
    pub oid: UnitOid,
    /// What covers the group.
    pub reach: Reach,
    /// It is refused with NONEXIST if the shard was punched.
    pub unless_punched: bool,
    /// The group is in use already, perhaps in all snapshots.
    pub is_existing: bool,
    /// The container handle whose write causes it, so that this one's leases aren't recalled. Since version 24.
    pub writer: Option<Uuid>,
}

/// Asks where a listing of dkeys (without `akey`), or of the akeys of `dkey`, is to begin so that it begins at a key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjKeyAnchorRequest {
    /// Object, handle.
    pub header: ObjHeader,
    /// The dkey; not empty.
    #[serde(with = "serde_bytes")]
    pub dkey: Vec<u8>,
    /// The akey.
    pub akey: Option<Vec<u8>>,
}

/// Answer to an [`ObjKeyAnchorRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjKeyAnchorReply {
    /// For [`ObjListRequest::anchor`]; `None`: there is nothing to list.
    pub anchor: Option<Vec<u8>>,
}

/// Reads a dkey whole, at most a part at a time, and sums it up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjVerifyRequest {
    /// Object, handle, epoch. Epoch 0 is answered with the one that was read.
    pub header: ObjHeader,
    /// The dkey; not empty.
    #[serde(with = "serde_bytes")]
    pub dkey: Vec<u8>,
    /// Where to go on: [`ObjVerifyReply::next`]; empty and 0 to begin. At most 96 bytes.
    pub akeys_anchor: Vec<u8>,
    /// First record of the akey behind the anchor.
    pub record: u64,
}

/// Answer to an [`ObjVerifyRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjVerifyReply {
    /// Sum, modulo 2^128, of hashes of dkey, akey, kind, record size, records and where they are. Replicas with the same
    /// data have the same sum over all parts, however their data is cut into extents.
    pub sum: u128,
    /// Akeys that were read to their end.
    pub akeys: u64,
    /// Bytes of data that were read.
    pub bytes: u64,
    /// Epoch that was read.
    pub epoch: Epoch,
    /// Where to go on (`akeys_anchor`, `record`); `None`: the dkey is done.
    pub next: Option<(Vec<u8>, u64)>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{decode, encode};
    use daos_common::checksum::{Kind, Scheme};
    use daos_common::{IodKind, ObjectId, Recx};

    /// Aim: what a sender encodes of its own is the request that a target decodes.
    #[test]
    fn requests_of_what_is_kept() {
        let (pool, cont_handle, oid) =
            (Uuid::from_u128(1), Uuid::from_u128(2), UnitOid { oid: ObjectId { lo: 3, hi: 4 }, shard: 5, layout: 1 });
        let header = ObjHeader { pool, cont_handle, oid, map_version: 3, epoch: 7, flags: 0 };
        let iod =
            Iod { akey: b"a".into(), kind: IodKind::Array, size: 2, recxs: vec![Recx { idx: 4, nr: 2 }], flags: 1 };
        let (dkey, iods, data) =
            (b"dkey".to_vec(), vec![iod], DataPath::Bulk(vec![BulkDesc { addr: 1, len: 4, key: 9 }]));
        let scheme = Scheme { kind: Kind::Crc64, chunk_bytes: 4096 };
        let sums = Some(Sums::of(scheme, &iods, &[b"data"]).unwrap());
        let operation = OperationId::default();
        let update =
            ObjUpdateOf { header: &header, operation, dkey: &dkey, iods: &iods, data: &data, sums: sums.as_ref() };
        let fetch = ObjFetchOf { header: &header, dkey: &dkey, iods: &iods, data: &data, rooms: &[4], verify: true };
        let (update, fetch) = (encode(&update).unwrap(), encode(&fetch).unwrap());
        let (dkey, iods, data) = (dkey.clone(), iods.clone(), data.clone());
        let whole =
            ObjUpdateRequest { header: header.clone(), operation, dkey: dkey.into(), iods: iods.into(), data, sums };
        assert_eq!(decode::<ObjUpdateRequest>(&update).unwrap(), whole);
        let ObjUpdateRequest { header, dkey, iods, data, .. } = whole;
        let whole = ObjFetchRequest { header, dkey, iods, data, rooms: vec![4].into(), verify: true };
        assert_eq!(decode::<ObjFetchRequest>(&fetch).unwrap(), whole);
    }
}
