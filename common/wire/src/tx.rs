//! Transactions: optimistic reads at one epoch, validated and applied by a two-phase commit among targets.
//!
//! A transaction reads at one epoch, which the first target that it reads from gives, and keeps its writes in the
//! client. At commit the client sends everything to the leader, the first target that is written to:
//!
//! ```text
//! client ── TxCommit(parts) ──▶ leader ── TxPrepare(part) ──▶ each other participant
//!                                  │  every one: lock the keys, check that nothing read has changed since the read
//!                                  │  epoch, try the writes, keep the part durably; answer with its epoch
//!                                  ▼
//!                               decision: epoch = the latest of all answers; own part applied and the decision kept
//!                                  │  in one step of the store, durable before anybody hears of it
//!        ◀── reply(epoch) ─────────┤
//!                                  └── TxDecide(commit, epoch) ──▶ each other participant: apply, unlock
//! ```
//!
//! A participant that hears nothing asks the leader with TxStatus. A leader that knows nothing of a transaction and is
//! not at work on it answers "aborted", which is then the truth of that attempt for good. Readers at or after a prepared
//! transaction's epoch, and writers, wait until its outcome is known; transactions that meet one give up with
//! TX_RESTART. A transaction with one participant needs no prepare: the leader validates and applies in one step.
//!
//! When the pool map has lost the leader, the participants that are left find the outcome among themselves: if one knows it,
//! that is it; if all have prepared, the leader may have told the client that it is committed, so it is, at the latest epoch
//! that one of them has prepared it at; and if one knows nothing of it, the leader can't have decided, and never will, since
//! nobody prepares anything placed by the older map any more. For that a client is told that a transaction was aborted only
//! when all who prepared it know, and a participant whose map has lost the leader takes no abort from it.
//!
//! Who isn't left may have refused. So of each redundancy group that the transaction reads or writes someone has to be left that
//! speaks for it ([`TxParty::groups`]), else a return is waited for. For that all replicas check what was read of one. Of an
//! erasure-coded group there have to be as many as it takes to read it: with fewer nothing is written, so that those who come back
//! are read at once, and must have all there is (`placement`).
//!
//! **Parallel commit.** With a WAL, prepare and decision would be two flushes in a row. So where every group survives the loss of any one
//! participant, the leader prepares its own part while the others prepare theirs. The transaction is committed once all have, at the latest
//! of their epochs; the leader answers then, and its decision is flushed later. A leader that restarts with such a part asks the
//! participants and comes to the same outcome. An abort is durable at the leader before anybody hears of it. If a participant
//! is lost as well, its vote is missing, so all that are left may commit at an earlier epoch than the client was told.
//! A column update with layout conditions is never parallel: only its parity shards check them, and resync may do without those.
//!
//! **Deferred commit.** The commit of a plain update travels with the leader's next prepare to each participant, or in a batch some
//! milliseconds later ([`TxCommittedRequest`]). A request that meets its locks before that makes the participant ask at once. An update
//! of three replicas so takes six messages.
//!
//! **Column updates.** The erasure code is linear, so a small update of a partial stripe needs nothing from the other columns. In a
//! compact container whose group is all in service, it involves only the data shard and the p parity shards
//! ([`TxColumnRequest`]). The data shard leads: it reads the old data, and sends each parity shard the parity of the difference. That adds
//! its stored parity, and prepares the sum as an ordinary update. So parity is valid at every epoch, and nothing is encoded later.
//! The other data shards are *bystanders*, and never hear of the update:
//!
//! - A parity shard knows all records, and a data shard those of its column. Without a parity shard, clients and rebuild ask all data shards.
//! - Every shard knows which keys exist. The first write to an array goes to all, and punching extents never removes a key.
//! - DTX resync counts a bystander as a participant that has prepared. So an outcome is still found only while the group can be read.
//! - Other changes are led by a parity shard, and so is a resend after a failure; without one, by the data shard. Both know of the update.
//! - The data shard's locks are held first, so a parity shard refuses for now where waiting could deadlock.
//!
//! Engines' clocks differ by up to [`daos_common::hlc::MAX_OFFSET`], so a version that is up to that much later than a transaction's epoch
//! may have been acknowledged before it began. A read that finds one in this *uncertainty window* is answered TX_RESTART
//! ([`daos_common::flags::UNCERTAIN`]). And a transaction without writes has its reads checked again at its commit ([`TxValidateRequest`]):
//! else it could miss one write and see a later one that an engine with a slower clock has made. So transactions are strictly
//! serialisable. A pool on one rank has one clock, and needs neither.
//!
//! A client that believes to know what a dkey holds may send that as a [`Precondition`] instead of reading. It is locked and checked where
//! a read would be, by its contents. An engine that doesn't know preconditions refuses its part, so that nothing happens; the client
//! reads from then on. A leader that refuses tells what it has instead ([`Peek`]), so that the next try needs no read either.
//!
//! Large data need not go through the leader. Before the commit the client has each target read its own to its place
//! ([`TxStageRequest`]), and the part only names it. A target promises nothing by that: if it has lost the data, it refuses its part
//! for now, and the commit that is sent again has all data in it.
//!
//! A change of a replicated object is a transaction too: of all replicas, led by the first that is in service, which reads
//! nothing and waits for its keys.
//!
//! A client that got no answer sends its TxCommit again, with the same identity: one that is committed gets the same
//! answer, one that was aborted is tried anew. Each try of the leader's has a number of its own, its `attempt`, that
//! grows: an abort, or an answer "aborted", that is late undoes the attempt that it was meant for and no later one. The numbers of
//! different leaders have no order, so TxDecide aborts only the very attempt that it names; any other part asks its leader.
//!
//! Parts and late prepares of an attempt without an answer may be left, and a resync would commit them. So a participant refuses the
//! prepare of an operation that it has carried out, and a leader refuses a resend for good only after a [`TxFence`] at each participant.

use super::object::{BulkDesc, ObjHeader};
use daos_common::checksum::Sums;
use daos_common::{Der, Epoch, Iod, IodKind, Iods, Key, ObjectId, OperationId, Rank, Recx, Result, UnitOid};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use uuid::Uuid;

/// One target of the system.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct TxTarget {
    /// Rank of the engine.
    pub rank: Rank,
    /// Target in it.
    pub target: u32,
}

/// What of a shard a transaction has read, so that a later write to it means a conflict.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum ReadScope {
    /// Anything of the shard: listed or queried dkeys.
    Object,
    /// Anything under a dkey: whether it exists, its listed or queried akeys.
    Dkey(#[serde(with = "serde_bytes")] Vec<u8>),
    /// A value, or extents of an array (none: all of the akey).
    Akey {
        /// The dkey.
        #[serde(with = "serde_bytes")]
        dkey: Vec<u8>,
        /// The akey.
        #[serde(with = "serde_bytes")]
        akey: Vec<u8>,
        /// The extents.
        recxs: Vec<Recx>,
    },
    /// A dkey that was not read, and has to be as the transaction presumes when that takes effect.
    Presumed {
        /// The dkey.
        dkey: Key,
        /// What is presumed.
        #[serde(rename = "premise")]
        precondition: Precondition,
    },
}

impl ReadScope {
    /// What a fetch with these flags reads.
    pub fn of_fetch<'a>(flags: u64, dkey: &'a [u8], iods: &'a [Iod]) -> impl Iterator<Item = ReadScope> + 'a {
        let whole = (flags & daos_common::flags::COND_DKEY_FETCH != 0).then(|| ReadScope::Dkey(dkey.to_vec()));
        whole.into_iter().chain(iods.iter().map(move |iod| {
            // Who asks for the record size, or whether the akey exists, reads all of it.
            let conditions = (flags | iod.flags) & daos_common::flags::COND_AKEY_FETCH;
            let recxs = if iod.size == 0 || conditions != 0 { Vec::new() } else { iod.recxs.clone() };
            ReadScope::Akey { dkey: dkey.to_vec(), akey: iod.akey.clone().into(), recxs }
        }))
    }

    /// Whether it was read at no epoch.
    pub fn is_presumed(&self) -> bool {
        matches!(self, ReadScope::Presumed { .. })
    }
}

/// What a dkey is presumed to hold.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename = "Premise")]
pub enum Precondition {
    /// Nothing.
    Absent,
    /// An array of bytes that begins with these. They count only where the target has them at hand: not on its data tier, nor with
    /// other shards.
    Begins {
        /// The array.
        akey: Key,
        /// Its first records; at least one.
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
        /// The dkey has no other akey.
        alone: bool,
    },
}

/// One thing read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxRead {
    /// The shard.
    pub oid: UnitOid,
    /// What of it.
    pub scope: ReadScope,
}

/// One thing to write, or what belongs to it; those of a transaction are applied in order, and each sees those before it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum TxWrite {
    /// As [`super::object::ObjUpdateRequest`].
    Update {
        /// The shard.
        oid: UnitOid,
        /// The dkey; not empty.
        dkey: Key,
        /// `daos_common::flags::COND_*`.
        flags: u64,
        /// What is written.
        iods: Iods,
        /// The data of all iods one after another.
        #[serde(with = "serde_bytes")]
        data: Vec<u8>,
    },
    /// As [`super::object::ObjPunchRequest`].
    Punch {
        /// The shard.
        oid: UnitOid,
        /// Empty: the whole shard.
        dkeys: Vec<Vec<u8>>,
        /// Akeys to punch; then `dkeys` holds exactly one.
        akeys: Vec<Vec<u8>>,
        /// `daos_common::flags::COND_PUNCH` or 0.
        flags: u64,
    },
    /// The checksums of the data of the update that follows. No part of it, so that what a target keeps of transactions that were
    /// prepared before there were checksums can be read.
    Sums(Sums),
    /// The large values of the update that follows are on the data tier, and its data has only the others. In what a target keeps of a
    /// transaction, never in a message.
    #[serde(rename = "Far")]
    OutOfLine,
    /// The data of the arrays of the update that follows is with other shards: these records exist, and the update has only the
    /// single values' data.
    Elsewhere,
    /// The update that follows has no data: the target has read all of it before, as this [`TxStageRequest::id`].
    Staged(u64),
}

/// The descriptors of an update that its data is for: of one whose records are [`TxWrite::Elsewhere`] the single values'.
pub fn with_data(iods: &[Iod], elsewhere: bool) -> Cow<'_, [Iod]> {
    match elsewhere {
        true => Cow::Owned(iods.iter().filter(|iod| iod.kind == IodKind::Single).cloned().collect()),
        false => Cow::Borrowed(iods),
    }
}

/// What a transaction does on one target.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxPart {
    /// The target.
    pub target: TxTarget,
    /// What it read there.
    pub reads: Vec<TxRead>,
    /// What it writes there.
    pub writes: Vec<TxWrite>,
}

/// Longest payload of a [`TxCommitRequest`] in bytes.
pub const PARTS_MAX_BYTES: usize = 64 << 20;

/// Where a part lies among the encoded parts of a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxPartPlace {
    /// Whose it is.
    pub target: TxTarget,
    /// Bytes of the encoded [`TxPart`].
    pub len: u64,
    /// See [`TxParty::groups`].
    pub groups: TxGroups,
}

/// A redundancy group that a transaction reads or writes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct TxGroup {
    /// Its number, which the client gives it for this transaction.
    pub number: u32,
    /// How many of its shards it takes to read it; at least 1.
    pub needed: u32,
}

/// Some groups; seldom more than two.
pub type TxGroups = smallvec::SmallVec<[TxGroup; 2]>;

/// A target that takes part in a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxParty {
    /// The target.
    pub target: TxTarget,
    /// The redundancy groups that it speaks for: those of which it has a whole shard, so that it refuses what any other of them
    /// would.
    pub groups: TxGroups,
}

impl TxParty {
    /// The group that marks a bystander. It needs no speaker.
    const BYSTANDERS: TxGroup = TxGroup { number: u32::MAX, needed: 0 };

    /// A data shard of `group` that a column update leaves out.
    pub fn bystander(target: TxTarget, group: TxGroup) -> TxParty {
        TxParty { target, groups: TxGroups::from_buf([group, TxParty::BYSTANDERS]) }
    }

    /// Whether it is one: it is neither asked nor told anything.
    pub fn is_bystander(&self) -> bool {
        self.groups.last() == Some(&TxParty::BYSTANDERS)
    }
}

/// Cuts a payload into the parts of targets, still encoded.
///
/// # Errors
/// `PROTO`: the lengths are not those of the payload.
pub fn split_parts<'a>(places: &[TxPartPlace], payload: &'a [u8]) -> Result<Vec<(TxTarget, &'a [u8])>> {
    let mut rest = payload;
    let cut = |place: &TxPartPlace| {
        let (part, behind) = rest.split_at_checked(usize::try_from(place.len).ok()?)?;
        rest = behind;
        Some((place.target, part))
    };
    let parts: Option<Vec<_>> = places.iter().map(cut).collect();
    parts.filter(|_| rest.is_empty()).ok_or_else(|| {
        Der::PROTO.err(format!("parts of a transaction that don't fill their payload of {} bytes", payload.len()))
    })
}

/// What every message about a transaction that a client's handle stands behind starts with.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxHeader {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// Version of the pool map that the sender placed by; older than the target's → STALE.
    pub map_version: u32,
    /// Identity of this try to commit; a resend has the same, a restart another.
    pub tx: Uuid,
    /// The operation that commits it.
    pub operation: OperationId,
    /// Epoch of the reads; 0 when nothing was read.
    pub read_epoch: Epoch,
    /// Version of the pool map that they were read by, all of them: another map's replicas may order what is not older than a
    /// loss differently. 0 when nothing was read.
    pub read_version: u32,
    /// Whether it waits for keys that others hold, as single operations do, instead of being restarted. Only for one whose
    /// parts are all of one redundancy group: their leader is the same, so that nobody waits in a circle.
    pub waits: bool,
}

/// Asks a target for an epoch to read at.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxEpochRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
}

/// Answer to the steps before the commit: an epoch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxEpochReply {
    /// To read at (TxEpoch), not earlier than this (TxPrepare).
    pub epoch: Epoch,
}

/// Asks a shard whether what a transaction without writes has read still has no version in its uncertainty window.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxValidateRequest {
    /// The shard, and the epoch of the reads.
    pub header: ObjHeader,
    /// What was read.
    pub scopes: Vec<ReadScope>,
}

/// Has a target read the data of one update of its part, before the commit; from the client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxStageRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// [`TxHeader::operation`] of the commit.
    pub operation: OperationId,
    /// Names the data; an operation uses each number once.
    pub id: u64,
    /// The update's descriptors [`with_data`].
    pub iods: Vec<Iod>,
    /// Its checksums, if the container has any.
    pub sums: Option<Sums>,
    /// Where the data is, that of all iods one after another.
    pub regions: Vec<BulkDesc>,
}

/// Commits a transaction; to its leader, the target of the first part. The payload is the encoded [`TxPart`]s one after
/// another, one for each target; the fabric moves a long one by RMA. The leader hands each on as it is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxCommitRequest {
    /// The transaction.
    pub header: TxHeader,
    /// Where the parts lie in the payload.
    pub parts: Vec<TxPartPlace>,
    /// What to tell instead of `TX_RESTART`.
    pub peek: Option<Peek>,
    /// It removes a directory entry that the client hasn't read. Since version 23.
    pub unlink: Option<Unlink>,
    /// It was sent before, and failed with an error other than [`is_busy`]. Since version 26.
    pub is_resent: bool,
}

/// Whether an error only asks to come back later, and leaves nothing of the attempt behind.
pub fn is_busy(code: Der) -> bool {
    matches!(code, Der::TX_BUSY | Der::OVERLOAD_RETRY)
}

/// Has the leader add the punch of the head that a directory entry names (`daos_common::head`). The transaction punches the entry, and
/// has a precondition on it, which the inode has to match under a mask.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Unlink {
    /// The bits of the inode that are compared.
    #[serde(with = "serde_bytes")]
    pub mask: Vec<u8>,
    /// Files that don't match.
    pub except: Vec<ObjectId>,
}

/// Commits a plain update within one cell of an erasure-coded array whose group is all in service. The payload is the encoded [`TxPart`]
/// of the cell's data shard. NEED_TX is the answer if the array doesn't exist.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxColumnRequest {
    /// The transaction.
    pub header: TxHeader,
    /// The target of the data shard.
    pub leader: TxTarget,
    /// Those of the parity shards, in order.
    pub parity: Vec<TxTarget>,
    /// Those of the other data shards.
    pub bystanders: Vec<TxTarget>,
    /// Records of a cell.
    pub cell_records: u64,
    /// As [`TxCommitRequest::is_resent`].
    pub is_resent: bool,
}

impl TxColumnRequest {
    /// Most bytes that one writes.
    pub const BYTES_MAX: u64 = 256 << 10;
    /// Leaders of release 0.3 answer INVAL to more.
    pub const FIRST_BYTES_MAX: u64 = 64 << 10;
}

/// What is to be told of the dkeys that the leader's part presumes: the beginning of an array of bytes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Peek {
    /// The array.
    pub akey: Key,
    /// How many of its first records; nothing is told for more than [`Peek::BYTES_MAX`].
    pub bytes: u64,
}

impl Peek {
    /// Most bytes that are told of a dkey: no chunk of checksums has fewer.
    pub const BYTES_MAX: u64 = 1024;
    /// Most dkeys that are looked at.
    pub const DKEYS_MAX: usize = 4;
}

/// What a [`Peek`] has seen, verified by its checksums. It is of no epoch, and may be out of date: good only for another precondition.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Peeked {
    /// The object.
    pub oid: ObjectId,
    /// The dkey.
    pub dkey: Key,
    /// The records.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

/// Answer to a [`TxCommitRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxCommitReply {
    /// Of the commit; 0 with `instead`.
    pub epoch: Epoch,
    /// If there is any, the transaction was refused as with `TX_RESTART`. Only for a request with a peek.
    pub instead: Vec<Peeked>,
}

/// Prepares a part, the encoded [`TxPart`] in the payload; from the leader.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxPrepareRequest {
    /// The transaction.
    pub header: TxHeader,
    /// Who decides.
    pub leader: TxParty,
    /// Which try of the leader's this is.
    pub attempt: Epoch,
    /// All who prepare a part, and then the bystanders.
    pub participants: Vec<TxParty>,
    /// Earlier transactions of this container, committed, of which all have heard: nobody will ask for them.
    pub heard: Vec<Uuid>,
    /// Earlier ones whose commit was deferred, with their epochs. Since version 19, as the next two.
    pub committed: Vec<(Uuid, Epoch)>,
    /// The leader defers telling the commit: a request that meets its locks has to ask.
    pub is_deferred: bool,
    /// A parallel commit: the leader has prepared too, at the epoch `attempt`.
    pub is_parallel: bool,
}

/// The fields of a [`TxPrepareRequest`] that are the same for all participants.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub struct TxPrepareOf<'a> {
    pub header: &'a TxHeader,
    pub leader: &'a TxParty,
    pub attempt: Epoch,
    pub participants: &'a [TxParty],
    pub is_deferred: bool,
    pub is_parallel: bool,
}

/// Tells deferred commits that no prepare has carried.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxCommittedRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// The transactions, with their epochs.
    pub committed: Vec<(Uuid, Epoch)>,
}

/// How a transaction ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum TxOutcome {
    /// Its writes stand at this epoch.
    Committed(Epoch),
    /// Nothing of it happened, and nothing will.
    Aborted,
    /// The leader is at work on it.
    Undecided,
    /// Of one whose leader is lost: it is prepared here, too, at this epoch.
    Prepared(Epoch),
}

/// Tells a participant the outcome (`Committed` or `Aborted`); from the leader, or from one who found it without the leader.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxDecideRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// The transaction.
    pub tx: Uuid,
    /// The try that ended so.
    pub attempt: Epoch,
    /// The outcome.
    pub outcome: TxOutcome,
    /// When it was found without the leader; 0 from the leader. What it writes counts as changed then: targets that were lost
    /// before may lack it, whatever its epoch.
    pub found_at: Epoch,
}

/// Asks the leader for the outcome, or another participant for what it knows; from a participant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxStatusRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// The transaction.
    pub tx: Uuid,
    /// Version of the pool map that it was placed by: a leader that was lost since doesn't know what others have decided. None
    /// if they can't decide without it.
    pub placed_by: Option<u32>,
    /// To another participant: the version of the pool map that has lost the leader. Nothing placed by an older one is
    /// prepared from then on. 0 to the leader.
    pub lost_in: u32,
    /// From a leader that resumes a parallel commit after its restart: its attempt, so that aborts of earlier ones no longer count.
    /// `Epoch::MAX` if a participant was lost, so that commits from before the restart no longer count either. Else 0. Since version 19.
    pub resumed: Epoch,
    /// From a leader that is about to refuse a resend, which was placed by version `lost_in`. Since version 26.
    pub fence: Option<TxFence>,
}

/// Has a participant refuse the prepares of a transaction that are still on their way. One with a newer pool map answers STALE.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxFence {
    /// [`TxHeader::cont_handle`].
    pub cont_handle: Uuid,
    /// The attempts up to this one are over.
    pub attempt: Epoch,
}

/// Asks the leader which committed transactions it still tells others about; from a participant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxKeptRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// The transactions.
    pub txs: Vec<Uuid>,
}

/// Answer to [`TxKeptRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxKeptReply {
    /// Those of them that not all have heard of.
    pub txs: Vec<Uuid>,
}

/// Answer to [`TxStatusRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxStatusReply {
    /// The outcome.
    pub outcome: TxOutcome,
}
