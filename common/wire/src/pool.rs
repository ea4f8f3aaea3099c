//! Pool and container messages, to context 0 of the pool service leader.

use daos_common::checksum::Scheme;
use daos_common::health::Health;
use daos_common::label::ContName;
use daos_common::placement::{ObjectLayout, Spread};
use daos_common::pool_map::PoolMap;
use daos_common::props::{Prop, PropValue};
use daos_common::{Epoch, Rank};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Opens a pool handle.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolConnectRequest {
    /// The pool.
    pub pool: Uuid,
    /// Handle chosen by the client; a resend carries the same.
    pub handle: Uuid,
    /// `daos_common::flags::OPEN_*`.
    pub flags: u64,
    /// The agent's credential (`auth.Credential`, protobuf).
    pub credential: Vec<u8>,
}

/// A connected pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolConnectReply {
    /// Its map.
    pub map: PoolMap,
    /// Its properties.
    pub props: Vec<Prop>,
    /// Ranks of the service, the leader first.
    pub service_ranks: Vec<Rank>,
}

/// A request that a pool handle alone determines.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolHandleRequest {
    /// The pool.
    pub pool: Uuid,
    /// The handle.
    pub handle: Uuid,
}

/// A pool's map.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolMapReply {
    /// The pool.
    pub pool: Uuid,
    /// The map.
    pub map: PoolMap,
    /// What goes with this version of it; only engines are told. Since version 17.
    pub health: Health,
}

/// Asks for a pool's map on an engine's behalf.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetMapRequest {
    /// The pool.
    pub pool: Uuid,
    /// The engine.
    pub rank: Rank,
}

/// A message of the protocol between the replicas of a pool service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReplicateRequest {
    /// The pool.
    pub pool: Uuid,
    /// The message, which only engines understand.
    #[serde(with = "serde_bytes")]
    pub message: Vec<u8>,
}

/// Asks for a pool's state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolQueryRequest {
    /// The pool.
    pub pool: Uuid,
    /// The handle; nil for the control plane.
    pub handle: Uuid,
    /// Also collect space from every target.
    pub space: bool,
    /// Property numbers wanted; empty for none, `[u32::MAX]` for all.
    pub props: Vec<u32>,
    /// Whether to ask the targets how far a rebuild is. Since version 17.
    pub rebuild: bool,
}

/// Space of one storage tier, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct TierSpace {
    /// All.
    pub total: u64,
    /// Free.
    pub free: u64,
}

/// Space of a pool or of one target, by tier: SCM first, then the data tier.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PoolSpace {
    /// Sum over targets.
    pub sum: [TierSpace; 2],
    /// Smallest free bytes on one target.
    pub free_min: [u64; 2],
    /// Largest free bytes on one target.
    pub free_max: [u64; 2],
    /// Mean free bytes.
    pub free_mean: [u64; 2],
    /// Number of targets.
    pub targets: u32,
}

/// A pool's state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolQueryReply {
    /// UUID.
    pub pool: Uuid,
    /// Label; may be empty.
    pub label: String,
    /// Its map.
    pub map: PoolMap,
    /// Space, when asked for.
    pub space: Option<PoolSpace>,
    /// Properties asked for.
    pub props: Vec<Prop>,
    /// Leader of the service.
    pub leader: Rank,
    /// Ranks of the service.
    pub service_ranks: Vec<Rank>,
    /// Number of open handles.
    pub handles: u32,
    /// Number of containers.
    pub containers: u32,
    /// Its rebuild. Since version 17.
    pub rebuild: RebuildStatus,
    /// Whether its metadata is on SSD. Since version 26.
    pub md_on_ssd: bool,
    /// Excluded targets whose ranks are retired. Since version 26.
    pub retired_targets: u32,
}

/// The rebuild of a pool that is under way, or its last one. Reintegration, drain and extension count as rebuilds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RebuildStatus {
    /// What it is at.
    pub state: RebuildState,
    /// Version of the pool map that it works by, or ended with; 0 if there was none.
    pub version: u32,
    /// Whether some shards have fewer copies than their class says, and have not been rebuilt.
    pub degraded: bool,
    /// Objects that targets have rebuilt since their engines started it.
    pub objects: u64,
    /// Changes of them.
    pub records: u64,
    /// How long it took so far.
    pub seconds: u32,
    /// Of the slowest target: thousandths that are done.
    pub done_permille: u32,
    /// How long that one will take at its rate so far.
    pub remaining_s: u32,
}

/// What a rebuild is at.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum RebuildState {
    /// There never was one.
    #[default]
    Idle,
    /// One is under way, or will begin by itself.
    Busy,
    /// An administrator has stopped it.
    Stopped,
    /// The last one has ended.
    Done,
}

/// One container of a pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContEntry {
    /// UUID.
    pub uuid: Uuid,
    /// Label; may be empty.
    pub label: String,
}

/// A pool's containers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolListContReply {
    /// In order of label, then UUID.
    pub containers: Vec<ContEntry>,
}

/// Evicts handles of a pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolEvictRequest {
    /// The pool.
    pub pool: Uuid,
    /// Handles; empty for all of them.
    pub handles: Vec<Uuid>,
    /// Only handles of clients on this machine; empty for any.
    pub machine: String,
}

/// How many handles went.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolEvictReply {
    /// Number of handles.
    pub evicted: u32,
}

/// Asks a rank for the space of its targets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetSpaceRequest {
    /// The pool.
    pub pool: Uuid,
    /// A client's pool handle. Since version 18.
    pub handle: Option<Uuid>,
}

/// Space of each target of a rank, and how far they have come with what they get from others.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetSpaceReply {
    /// By target index: SCM, data tier.
    pub targets: Vec<[TierSpace; 2]>,
    /// By target index.
    pub filled: Vec<RebuildProgress>,
    /// Of the slowest target whose store is being upgraded: thousandths that are done. Since version 26.
    pub upgraded_permille: Option<u32>,
}

/// How far a target has come with what it gets from others: shards that move to it, or what it missed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RebuildProgress {
    /// Objects it got.
    pub objects: u64,
    /// Changes of them.
    pub records: u64,
    /// Thousandths of the places that it asks.
    pub done_permille: u32,
    /// Since it began.
    pub elapsed_ms: u64,
}

/// Asks the pool service whether a container handle is open.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HandleCheckRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// The reply may have a digest in place of the snapshots. Since version 22.
    pub brief: bool,
}

/// What an open container handle may do.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HandleCheckReply {
    /// The container.
    pub cont: Uuid,
    /// `daos_common::flags::OPEN_*`.
    pub flags: u64,
    /// Version of the pool map.
    pub map_version: u32,
    /// Which epochs of the container are still needed.
    pub history: super::history::ContHistory,
    /// How its data is summed; `None`: not at all.
    pub scheme: Option<Scheme>,
    /// Whether data is verified before it is stored.
    pub verify_updates: bool,
    /// The container's quota. Since version 21.
    pub quota: super::quota::Quota,
    /// If there is one, `history` lacks its snapshots. Since version 22.
    pub digest: Option<super::history::SnapshotDigest>,
    /// Since version 23.
    pub layout: Option<ContLayout>,
}

/// What a target has to know of where a container's objects are.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContLayout {
    /// Their placement.
    pub spread: Spread,
    /// Its byte arrays are files.
    pub is_posix: bool,
    /// The pool has the newest format, even if the target has missed that.
    pub is_upgraded: bool,
}

/// Tells a rank which ones have the replicas of a pool's service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReplicasRequest {
    /// The pool.
    pub pool: Uuid,
    /// The ranks.
    pub replicas: Vec<Rank>,
    /// Since which index of the service's log. What an older one says has no effect.
    pub since: u64,
    /// The rank is to make a replica if it has none.
    pub make: bool,
}

/// Tells a rank to forget container handles.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HandleRevokeRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handles.
    pub cont_handles: Vec<Uuid>,
}

/// Reads and changes user attributes of a pool or container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AttrRequest {
    /// The pool.
    pub pool: Uuid,
    /// The pool handle, or the container handle for `ContAttr`.
    pub handle: Uuid,
    /// What to do.
    pub action: AttrAction,
}

/// What to do with attributes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum AttrAction {
    /// Names of all.
    List,
    /// Values of these; NONEXIST if one is missing.
    Get(Vec<String>),
    /// Set these.
    Set(#[serde(with = "crate::named_bytes")] Vec<(String, Vec<u8>)>),
    /// Remove these.
    Delete(Vec<String>),
}

/// Answer to an attribute request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AttrReply {
    /// Names, for `List`.
    pub names: Vec<String>,
    /// Values in the order asked for, for `Get`.
    pub values: Vec<Vec<u8>>,
}

/// Asks how a pool's data is to be scrubbed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ScrubRequest {
    /// The pool.
    pub pool: Uuid,
}

/// When stored data is verified in the background.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum ScrubMode {
    /// Never.
    #[default]
    Off,
    /// While a target has nothing else to do.
    Lazy,
    /// Evenly.
    Timed,
}

/// How a pool's data is to be scrubbed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ScrubReply {
    /// When.
    pub mode: ScrubMode,
    /// Seconds from the beginning of a pass to that of the next.
    pub frequency_s: u64,
    /// Damaged values and extents in a pass after which a target is to say so; 0: never.
    pub threshold: u64,
    /// Containers that are left out.
    pub skipped: Vec<Uuid>,
}

/// Says that a target has found more of its data damaged than the pool allows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetDamagedRequest {
    /// The pool.
    pub pool: Uuid,
    /// Rank of the target.
    pub rank: Rank,
    /// Number of the target in it.
    pub target: u32,
}

/// Creates a container. Repeating it with the same UUID is harmless.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContCreateRequest {
    /// The pool.
    pub pool: Uuid,
    /// The pool handle.
    pub handle: Uuid,
    /// UUID, chosen by the client.
    pub cont: Uuid,
    /// Properties, the label among them.
    pub props: Vec<Prop>,
    /// The newest layout that the client knows. Since version 23.
    pub layout: ObjectLayout,
}

/// Destroys a container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContDestroyRequest {
    /// The pool.
    pub pool: Uuid,
    /// The pool handle.
    pub handle: Uuid,
    /// The container.
    pub cont: ContName,
    /// Although it is open: its handles are revoked.
    pub force: bool,
}

/// Opens a container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContOpenRequest {
    /// The pool.
    pub pool: Uuid,
    /// The pool handle.
    pub handle: Uuid,
    /// The container.
    pub cont: ContName,
    /// Handle chosen by the client; a resend carries the same.
    pub cont_handle: Uuid,
    /// `daos_common::flags::OPEN_*`.
    pub flags: u64,
    /// The newest version of frames that the client knows (`daos_common::data_format`). Since version 21.
    pub frames: u8,
    /// The reply is to list only the newest snapshot. Since version 22.
    pub brief: bool,
    /// The newest layout that the client knows. Since version 23.
    pub layout: ObjectLayout,
    /// Of an evicted handle, when it was first opened. After a takeover since then it gets `OP_CANCELED`. Since version 26.
    pub first_opened: Option<Epoch>,
}

/// An open container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContOpenReply {
    /// UUID.
    pub cont: Uuid,
    /// Label; may be empty.
    pub label: String,
    /// All properties.
    pub props: Vec<Prop>,
    /// Snapshots, ascending.
    pub snapshots: Vec<Epoch>,
    /// When it was last opened and changed (HLC).
    pub open_time: u64,
    /// See `open_time`.
    pub modify_time: u64,
    /// How its data is summed; `None`: not at all.
    pub scheme: Option<Scheme>,
    /// See `daos_common::placement::Spread`.
    pub founders: u32,
    /// Number of the other open handles. Since version 17.
    pub other_handles: u32,
    /// Number of the older snapshots that a brief reply leaves out. Since version 22.
    pub unlisted_snapshots: u32,
    /// The pool has the newest format, so the homes of files know their reach. Since version 23.
    pub is_upgraded: bool,
}

/// A request that a container handle alone determines.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContHandleRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
}

/// Asks for a container's state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContQueryRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// The reply is to list only the newest snapshot. Since version 22.
    pub brief: bool,
}

/// A container's state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContQueryReply {
    /// All properties.
    pub props: Vec<Prop>,
    /// Number of open handles.
    pub handles: u32,
    /// Snapshots, ascending.
    pub snapshots: Vec<Epoch>,
    /// When it was last opened (HLC).
    pub open_time: u64,
    /// When it was last changed (HLC).
    pub modify_time: u64,
    /// Of the permissions to get properties and the ACL, those that the handle lacks. Since version 17.
    pub denied: u64,
    /// Number of the older snapshots that a brief reply leaves out. Since version 22.
    pub unlisted_snapshots: u32,
}

/// Changes entries of a container's ACL, which the handle need not be allowed to read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContChangeAclRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// The change.
    pub change: AclChange,
}

/// A change of entries of an ACL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum AclChange {
    /// Adds the entries of this ACL, or has them replace those of their principals.
    Merge(Vec<u8>),
    /// Removes the entry of a principal: `u:name`, `g:name`, `OWNER@`, `GROUP@` or `EVERYONE@`.
    Remove(String),
}

impl AclChange {
    /// The property that a container has afterwards, by those that it has.
    ///
    /// # Errors
    /// `NO_PERM`: the ACL isn't among them; `NONEXIST`: no such entry; `INVAL`.
    pub fn apply(&self, props: &[Prop]) -> daos_common::Result<Prop> {
        use daos_common::acl::{Acl, Principal};
        let number = daos_common::props::co::ACL;
        let Some(PropValue::Bytes(bytes)) = daos_common::props::get(props, number) else {
            return Err(daos_common::Der::NO_PERM.err("the container's ACL may not be read"));
        };
        let mut acl = Acl::from_bytes(bytes)?;
        match self {
            AclChange::Merge(other) => {
                Acl::from_bytes(other)?.entries().iter().try_for_each(|it| acl.set(it.clone()))?
            }
            AclChange::Remove(principal) => acl.remove(&Principal::parse(principal)?)?,
        }
        Ok(Prop { number, value: PropValue::Bytes(acl.to_bytes()) })
    }
}

/// Changes properties of a container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContSetPropRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// The new values.
    pub props: Vec<Prop>,
}

/// Reserves object numbers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContAllocOidsRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// How many; not 0.
    pub count: u64,
}

/// Reserved object numbers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContAllocOidsReply {
    /// The first; the others follow it.
    pub first: u64,
}

/// Makes a snapshot. Repeating it with the same operation gives the same snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContSnapCreateRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// Identity of the operation, the same in every resend.
    pub operation: Uuid,
    /// Its name; may be empty.
    pub name: String,
}

/// A new snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContSnapReply {
    /// Its epoch.
    pub epoch: Epoch,
}

/// Destroys the snapshots of an epoch range.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContSnapDestroyRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
    /// First epoch.
    pub low: Epoch,
    /// Last epoch.
    pub high: Epoch,
}

/// Destroyed snapshots.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContSnapDestroyReply {
    /// The objects that listed their objects; nothing refers to them any more.
    pub oits: Vec<daos_common::ObjectId>,
}

/// A snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SnapshotEntry {
    /// Its epoch.
    pub epoch: Epoch,
    /// Its name; may be empty.
    pub name: String,
}

/// A container's snapshots.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContSnapListReply {
    /// In order of epoch.
    pub snapshots: Vec<SnapshotEntry>,
}

/// What of a container's state a filter compares (`PCF_KEY_*`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum FilterKey {
    /// When it was last opened (HLC).
    OpenTime,
    /// When it was last changed (HLC).
    ModifyTime,
    /// Number of snapshots.
    Snapshots,
    /// Number of open handles.
    Handles,
}

/// How a filter compares (`PCF_FUNC_*`): the container's state stands on the left.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Comparison {
    /// ==
    Equal,
    /// !=
    Unequal,
    /// <
    Less,
    /// <=
    LessOrEqual,
    /// >
    Greater,
    /// >=
    GreaterOrEqual,
}

impl Comparison {
    /// Whether `left` compares so with `right`.
    pub fn holds(self, left: u64, right: u64) -> bool {
        match self {
            Comparison::Equal => left == right,
            Comparison::Unequal => left != right,
            Comparison::Less => left < right,
            Comparison::LessOrEqual => left <= right,
            Comparison::Greater => left > right,
            Comparison::GreaterOrEqual => left >= right,
        }
    }
}

/// One condition on a container.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FilterPart {
    /// What is compared.
    pub key: FilterKey,
    /// How.
    pub comparison: Comparison,
    /// With what.
    pub value: u64,
}

/// Lists the containers that meet conditions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolFilterContRequest {
    /// The pool.
    pub pool: Uuid,
    /// The pool handle.
    pub handle: Uuid,
    /// The conditions; none: every container meets them. At most [`FILTER_PARTS_MAX`].
    pub parts: Vec<FilterPart>,
    /// One condition is enough, instead of all.
    pub any: bool,
}

/// Conditions in one filter (`DAOS_POOL_CONT_FILTER_MAX_NPARTS`).
pub const FILTER_PARTS_MAX: usize = 8;

/// A container with its state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContInfo {
    /// UUID and label.
    pub id: ContEntry,
    /// Epoch of the newest snapshot; 0 without one.
    pub newest_snapshot: Epoch,
    /// Number of open handles.
    pub handles: u32,
    /// Number of snapshots.
    pub snapshots: u32,
    /// When it was last opened (HLC).
    pub open_time: u64,
    /// When it was last changed (HLC).
    pub modify_time: u64,
}

/// The containers that meet conditions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolFilterContReply {
    /// In order of label, then UUID.
    pub containers: Vec<ContInfo>,
}

/// Tells a rank to drop its pool shard of a container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContTargetDestroyRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
}
