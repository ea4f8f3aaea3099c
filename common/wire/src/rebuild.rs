//! Rebuilding a target: what it missed while it was away, or is to have in another's place, it fetches from the replicas.
//!
//! The pool map has the target as `Up`, or shards on their way to it: from that version on it takes part in their writes. What was
//! written before, it asks of those who may be read, object by object:
//!
//! ```text
//! target ── PoolRebuildPlan ──▶ pool service: the containers there are; it drops the others. What was said of it before is void
//!        ── RebuildResends ───▶ every target that takes part: the clients' operations that it knows to be done
//!        ── RebuildScan ──────▶ each of them: the objects that it is the source of for the asker
//!        ── RebuildPullSmall ─▶ the source: all versions of many small ones
//!        ── RebuildOutline ───▶ the source of a large one that it still has: the dkeys, to find those that have changed
//!        ── RebuildPull ──────▶ the source: the versions of one, a part at a time, with the epochs that they have there
//!        ── RebuildCells ─────▶ others of an erasure-coded group: what they have in the same rows
//!        ── PoolTargetRebuilt ▶ pool service: the target comes into service; if all have said so, shards are where they are to be
//! ```
//!
//! A source answers once nothing placed by an older map is under way there, so that every write is either in what it
//! answers or was sent to the target, too.
//!
//! While shards move, all targets pull. In a large pool they don't all ask each other: each source scans its objects and tells those that
//! get some ([`RebuildOfferRequest`]). A reduction over a tree of the targets ([`RebuildGatherRequest`]) tells each that all offers are
//! in, and merges the resend tables.

use super::tx::TxWrite;
use daos_common::checksum::Scheme;
use daos_common::placement::Spread;
use daos_common::{Epoch, Iod, OperationId, Rank, UnitOid};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A rebuild of a target.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetRebuild {
    /// The engine.
    pub rank: Rank,
    /// The target in it.
    pub target: u32,
    /// Version of the map that has lost it: if there is a later one, this is void.
    pub lost_in: u32,
    /// [`daos_common::pool_map::PoolMap::moving_since`] of the map that it is rebuilt by.
    pub moving_since: u32,
    /// When it began, by the target's clock: of two the later one counts.
    pub began: Epoch,
}

/// Asks what is to be rebuilt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildPlanRequest {
    /// The pool.
    pub pool: Uuid,
    /// What begins with the answer. Objects lack something while they are rebuilt, also those that were whole before: until the
    /// target says anew that it has all, it hasn't.
    pub fill: Option<TargetRebuild>,
    /// The asker can read [`RebuildPlanReply::destroyed`], which is too long for older versions to skip. Since version 22.
    pub with_destroyed: bool,
}

/// A container to be rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildCont {
    /// The container.
    pub cont: Uuid,
    /// Where its objects are.
    pub spread: Spread,
    /// How its data is summed; `None`: not at all.
    pub scheme: Option<Scheme>,
    /// Records of a cell of erasure-coded objects (`ec_cell_sz`).
    pub cell: u64,
}

/// What is to be rebuilt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildPlanReply {
    /// The containers that there are.
    pub containers: Vec<RebuildCont>,
    /// For a target that is being reintegrated: the containers whose destroy is on record. Since version 22.
    pub destroyed: Vec<Uuid>,
    /// The pool's stores have the newest format, or are getting it. Since version 23.
    pub is_upgraded: bool,
    /// They are still getting it, so no client relies on the reach of files yet. Since version 26.
    pub is_upgrading: bool,
}

/// Tells that a target has all it missed, and all that it is to have.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetRebuiltRequest {
    /// The pool.
    pub pool: Uuid,
    /// What has ended.
    pub fill: TargetRebuild,
    /// Shards that it is to give away, and that nobody can take: it keeps all it has then.
    pub stranded: u64,
    /// Unclean containers that it has left out, because the outcome of a transaction in them can't be found. Since version 17.
    pub skipped: Vec<Uuid>,
}

/// Tells that a target has no space for what it is to get.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetFullRequest {
    /// The pool.
    pub pool: Uuid,
    /// Version of the map that it works by.
    pub map_version: u32,
}

/// Asks a target which operations were carried out, so that one that is sent again to the asker has no effect twice.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildResendsRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the asker works by.
    pub map_version: u32,
    /// Go on behind the slot of this one.
    pub after: Option<OperationId>,
}

/// Some of the operations that were carried out.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildResendsReply {
    /// The last one of each slot, with its epoch; empty at the end.
    pub operations: Vec<(OperationId, Epoch)>,
}

/// Asks a target for the objects that it is the source of.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildScanRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the asker works by.
    pub map_version: u32,
    /// Where the container's objects are.
    pub spread: Spread,
    /// The asker's number in the pool map.
    pub to: u32,
    /// Go on behind this one of the source's objects.
    pub after: Option<UnitOid>,
}

/// Tells a target that the sender is the source of some of its objects.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildOfferRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the sender works by.
    pub map_version: u32,
    /// The sender's number in the pool map.
    pub source: u32,
}

/// Asks a neighbour in the tree of targets for the outcome of the offers. `AGAIN` is the answer while they are under way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildGatherRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the asker works by.
    pub map_version: u32,
    /// Where the container's objects are.
    pub spread: Spread,
    /// From the parent, `None`: it wants the offers that the subtree has made. From a child, its position in the tree: it wants those that
    /// anybody has made to its own subtree.
    pub child: Option<u32>,
}

/// The offers and resend tables of some targets.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Gathered {
    /// A target is of an older version, or the tables are too large. Nothing else counts then, and each target asks all others.
    pub is_incomplete: bool,
    /// The offers cover all that was written up to this epoch.
    pub epoch: Epoch,
    /// By the position of a target in the tree, the sum of the hashes of those who have made it an offer.
    pub offers: Vec<(u32, u64)>,
    /// The last operation of each slot, with its epoch.
    pub operations: Vec<(OperationId, Epoch)>,
}

/// An object to be rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildEntry {
    /// The asker's shard.
    pub own: UnitOid,
    /// The source's.
    pub source: UnitOid,
    /// When the source's was last changed.
    pub changed: Epoch,
    /// What the asker has of it doesn't count.
    pub blank: bool,
}

/// Some of a source's objects.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildScanReply {
    /// The objects.
    pub objects: Vec<RebuildEntry>,
    /// Where to go on; `None` at the end.
    pub next: Option<UnitOid>,
    /// Everything that was written up to this epoch is in the list.
    pub epoch: Epoch,
    /// About how many millionths of the source's objects are before `next`. Since version 26.
    pub scanned_ppm: u32,
}

/// Asks for an object's versions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildPullRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the asker works by.
    pub map_version: u32,
    /// The source's shard.
    pub oid: UnitOid,
    /// How the container's data is summed.
    pub scheme: Option<Scheme>,
    /// The asker has other data of arrays: it wants to know only which records there are.
    pub without_records: bool,
    /// Number of the pass that is to go on; 0: begin one.
    pub pass: u64,
    /// The source verifies and repairs its data, and sends none: the asker still has a copy that may help. Since version 22.
    pub check_only: bool,
    /// The asker stores the times of snapshots. Since version 23, as the next.
    pub with_times: bool,
    /// The pass has no versions.
    pub times_only: bool,
    /// A pass that begins has only these dkeys, and no punches of the object. Since version 26; older ones must not be sent a list.
    pub dkeys: Option<Vec<Vec<u8>>>,
}

/// Some of an object's versions, in the order in which they are to be written. The payload is the encoded list of
/// [`RebuildChange`]s; the fabric moves a long one by RMA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildPullReply {
    /// Number of the pass; 0: it is complete.
    pub pass: u64,
    /// The pass has all versions up to this epoch, and none later.
    pub until: Epoch,
    /// Versions up to this epoch are aggregated.
    pub aggregated_to: Epoch,
    /// When a dkey of the source's shard was last created or punched; 0 if none was. Release 0.1 doesn't send it.
    pub keys_changed: Epoch,
    /// At the end of a pass, if asked for: the shard's present times, and then the others that snapshots show. Since version 23.
    pub times: Vec<crate::stream::Times>,
    /// With them, what is registered at the shard, and since when.
    pub registrations: Vec<(daos_common::reach::Reach, Epoch)>,
    /// The source's shard has been written, even if no version of it is left. Since version 25.
    pub was_written: bool,
    /// Of a removed file, the epoch just before that, if the shard still has its state then ([`crate::claims`]). Since version 26.
    pub before_removal: Option<Epoch>,
    /// When the shard last changed without getting a version of that time; 0 if it never did. Since version 26, as the next.
    pub resynced: Epoch,
    /// Since when the source's store records all such changes, if it does.
    pub tracked_since: Option<Epoch>,
}

/// Asks for a page of a shard's [`Outline`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildOutlineRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the asker works by.
    pub map_version: u32,
    /// The source's shard.
    pub oid: UnitOid,
    /// The dkey at whose place the page begins.
    pub from: Option<Vec<u8>>,
}

/// Some dkeys of a shard, without their data.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Outline {
    /// It shows what a copy has missed only if that was whole at this epoch, or later.
    pub comparable_from: Epoch,
    /// The shard's newest write.
    pub written: Epoch,
    /// All that are stored, also punched ones.
    pub dkeys: Vec<DkeyOutline>,
    /// The first dkey behind them.
    pub next: Option<Vec<u8>>,
}

/// A dkey in an [`Outline`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DkeyOutline {
    /// The key.
    #[serde(with = "serde_bytes")]
    pub key: Vec<u8>,
    /// Its newest version or punch; 2^64-1 if it has too many akeys to be compared.
    pub newest: Epoch,
    /// The XXH3-64 of each stored akey.
    pub akeys: Vec<u64>,
}

/// Asks for all versions of several objects. The answer's payload is a list of `Option<`[`PulledVersions`]`>` for the first ones, at least
/// one. Those that are large, busy or damaged are `None`, and take a [`RebuildPullRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildPullSmallRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the asker works by.
    pub map_version: u32,
    /// How the container's data is summed.
    pub scheme: Option<Scheme>,
    /// As [`RebuildPullRequest::with_times`].
    pub with_times: bool,
    /// The source's shards.
    pub objects: Vec<UnitOid>,
}

impl RebuildPullSmallRequest {
    /// The most objects in an answer.
    pub const OBJECTS_MAX: usize = 128;
}

/// The answer to a pass over one object.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PulledVersions {
    /// The encoded [`RebuildPullReply`], which may grow.
    #[serde(with = "serde_bytes")]
    pub reply: Vec<u8>,
    /// All its versions.
    pub changes: Vec<RebuildChange>,
}

/// Asks a shard of an erasure-coded object for records of an array, to make those of another from.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildCellsRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Version of the map that the asker works by.
    pub map_version: u32,
    /// The shard, or its parity.
    pub oid: UnitOid,
    /// The dkey.
    pub dkey: Vec<u8>,
    /// The array and the records. Size 0: asks for the size only.
    pub iod: Iod,
    /// When.
    pub epoch: Epoch,
}

/// Answer to a [`RebuildCellsRequest`]; the payload is the data, with zeros in holes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildCellsReply {
    /// The epoch that was asked for, or, without data, the next one whose state is kept.
    pub epoch: Epoch,
    /// Versions up to this epoch are aggregated.
    pub aggregated_to: Epoch,
    /// Bytes of a record; 0: there is none.
    pub size: u64,
}

/// Writes at one epoch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebuildChange {
    /// The epoch.
    pub epoch: Epoch,
    /// The writes, with the source's shard.
    pub writes: Vec<TxWrite>,
}

impl RebuildChange {
    /// Bytes of the data that its updates describe, whether it is there or not.
    pub fn bytes(&self) -> u64 {
        let iods = self.writes.iter().flat_map(|write| match write {
            TxWrite::Update { iods, .. } => iods.as_slice(),
            _ => &[],
        });
        iods.map(|iod| iod.data_bytes().unwrap_or(u64::MAX)).fold(0, u64::saturating_add)
    }
}

/// Asks a rank how wide the groups are that it has shards of.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WidthsRequest {
    /// The pool.
    pub pool: Uuid,
    /// A target with an older map doesn't know.
    pub map_version: u32,
}
