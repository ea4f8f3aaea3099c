//! Messages of the data plane: client to engine, engine to engine.
//!
//! A request is an [`Opcode`] in the RPC header, a body, and a payload. The body is one of the structs here in
//! postcard encoding (field order is the format; how it may change stands in `body`). The payload is raw
//! bytes behind the body (record data), or absent when the data moves by RMA. A reply carries a status (0 or a
//! negative DER_ number) in the RPC header, and a body and payload likewise; a failed request's body is an
//! [`ErrorBody`].
//!
//! Which context of an engine serves what: context 0 is the service thread (pool, container, management), context
//! `1 + i` is target `i` (objects).
#![forbid(unsafe_code)]

mod body;
pub mod claims;
pub mod diff;
pub mod direct;
pub mod entries;
mod failure;
pub mod file_locks;
pub mod history;
pub mod lease;
pub mod lost;
pub mod mgmt;
mod named_bytes;
pub mod object;
pub mod peers;
pub mod pipeline;
pub mod place;
pub mod pool;
pub mod quota;
pub mod rebuild;
pub mod refusal;
mod rights;
pub mod shards;
pub mod stream;
pub mod tx;

pub use body::{
    OLDEST, ShortBody, VERSION, decode, decode_stored, encode, encode_behind, encode_short, pool_of, version_of,
};
pub use failure::{ErrorBody, decode_error, encode_error};
pub use rights::Right;

/// Data of at most this many bytes travels in the message, more goes by RMA.
pub const INLINE_MAX_BYTES: usize = 16 * 1024;

macro_rules! opcodes {
    ($($name:ident = $code:literal, $doc:literal;)*) => {
        /// What a request asks for.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
        #[repr(u16)]
        pub enum Opcode { $(#[doc = $doc] $name = $code,)* }

        impl Opcode {
            /// Every opcode.
            pub const ALL: &[Opcode] = &[$(Opcode::$name,)*];

            /// The opcode of a number from the wire.
            pub fn from_number(number: u16) -> Option<Opcode> {
                match number { $($code => Some(Opcode::$name),)* _ => None }
            }
        }
    };
}

opcodes! {
    RankInfo = 1, "Context 0: [`mgmt::RankInfoRequest`] → [`mgmt::RankInfoReply`].";
    PoolFind = 2, "Context 0 of any rank: [`mgmt::PoolFindRequest`] → [`mgmt::PoolFindReply`].";
    PoolList = 3, "Context 0 of a management rank: [`mgmt::PoolListRequest`] → [`mgmt::PoolListReply`].";
    TargetCreate = 4, "Engine to engine, context 0: [`mgmt::TargetCreateRequest`] → ().";
    TargetDestroy = 5, "Engine to engine, context 0: [`mgmt::TargetDestroyRequest`] → ().";
    Ping = 6, "Any context: () → (); the payload comes back.";
    MgmtForward = 7, "Engine to pool service, context 0: [`mgmt::ForwardRequest`] → [`mgmt::ForwardReply`].";
    GroupMap = 8, "Engine to engine, context 0: [`mgmt::GroupMapRequest`] → [`mgmt::GroupVersion`].";
    Debug = 9, "Context 0: [`mgmt::DebugRequest`] → [`mgmt::DebugReply`].";
    Swim = 10, "Engine to engine, context 0: [`mgmt::SwimMessage`] → [`peers::SwimReply`].";
    GroupMapFetch = 11, "Engine to engine, context 0: () → [`mgmt::GroupMapRequest`] with the whole map.";
    Relay = 12, "Engine to engine, context 0: [`mgmt::RelayRequest`] → [`mgmt::RelayReply`].";
    TargetInspect = 13, "Pool service to engine, context 0: [`shards::TargetInspectRequest`] → [`shards::TargetInspectReply`]. Since version 22, as the next.";
    TargetRenew = 14, "Pool service to engine, context 0: [`shards::TargetRenewRequest`] → ().";
    ClockRead = 140, "Engine to engine, context 0: () → [`peers::ClockReading`]. Since version 22, as the next three.";
    LinkProbe = 141, "Engine to engine, context 0: [`peers::LinkProbe`] → ().";
    Detour = 142, "Engine to engine, context 0: [`peers::DetourRequest`] → the answer to the request in it.";
    PoolLease = 143, "Engine to pool service: [`peers::LeaseRequest`] → [`peers::LeaseReply`].";

    PoolConnect = 20, "[`pool::PoolConnectRequest`] → [`pool::PoolConnectReply`].";
    PoolDisconnect = 21, "[`pool::PoolHandleRequest`] → ().";
    PoolQuery = 22, "[`pool::PoolQueryRequest`] → [`pool::PoolQueryReply`].";
    PoolAttr = 23, "[`pool::AttrRequest`] → [`pool::AttrReply`].";
    PoolListCont = 24, "[`pool::PoolHandleRequest`] → [`pool::PoolListContReply`].";
    PoolEvict = 25, "Server or agent on behalf of dead clients: [`pool::PoolEvictRequest`] → [`pool::PoolEvictReply`].";
    PoolTargetQuery = 26, "Context 0 of a rank of the pool: [`pool::TargetSpaceRequest`] → [`pool::TargetSpaceReply`].";
    PoolHandleCheck = 27, "Engine to pool service: [`pool::HandleCheckRequest`] → [`pool::HandleCheckReply`].";
    PoolHandleRevoke = 28, "Pool service to engines: [`pool::HandleRevokeRequest`] → ().";
    PoolMapFetch = 29, "[`pool::PoolHandleRequest`] → [`pool::PoolMapReply`].";

    PoolScrub = 30, "Engine to pool service: [`pool::ScrubRequest`] → [`pool::ScrubReply`].";
    PoolTargetDamaged = 31, "Engine to pool service: [`pool::TargetDamagedRequest`] → ().";
    PoolReplicate = 32, "Between the replicas of a pool service, context 0: [`pool::ReplicateRequest`] → bytes.";

    PoolMapPush = 33, "Pool service to engines, context 0: [`pool::PoolMapReply`] → [`shards::MapPushReply`].";
    PoolTargetMap = 34, "Engine to pool service: [`pool::TargetMapRequest`] → [`pool::PoolMapReply`].";
    PoolRebuildPlan = 35, "Engine to pool service: [`rebuild::RebuildPlanRequest`] → [`rebuild::RebuildPlanReply`].";
    PoolTargetRebuilt = 36, "Engine to pool service: [`rebuild::TargetRebuiltRequest`] → ().";
    PoolReplicas = 37, "Pool service to engines, context 0: [`pool::ReplicasRequest`] → whether the rank has a replica.";

    PoolShardReport = 38, "Engine to pool service: [`shards::ShardReportRequest`] → [`shards::ShardReportReply`]. Since version 22.";
    ContChangeAcl = 39, "[`pool::ContChangeAclRequest`] → (). Since version 17.";
    ContCreate = 40, "[`pool::ContCreateRequest`] → ().";
    ContDestroy = 41, "[`pool::ContDestroyRequest`] → ().";
    ContOpen = 42, "[`pool::ContOpenRequest`] → [`pool::ContOpenReply`].";
    ContClose = 43, "[`pool::ContHandleRequest`] → ().";
    ContQuery = 44, "[`pool::ContQueryRequest`] → [`pool::ContQueryReply`].";
    ContSetProp = 45, "[`pool::ContSetPropRequest`] → ().";
    ContAttr = 46, "[`pool::AttrRequest`] → [`pool::AttrReply`].";
    ContAllocOids = 47, "[`pool::ContAllocOidsRequest`] → [`pool::ContAllocOidsReply`].";
    ContSnapCreate = 48, "[`pool::ContSnapCreateRequest`] → [`pool::ContSnapReply`].";
    ContSnapDestroy = 49, "[`pool::ContSnapDestroyRequest`] → [`pool::ContSnapDestroyReply`].";
    ContSnapList = 50, "[`pool::ContHandleRequest`] → [`pool::ContSnapListReply`].";
    ContTargetDestroy = 51, "Pool service to engines, context 0: [`pool::ContTargetDestroyRequest`] → ().";
    ContHistoryFetch = 52, "Engine to pool service: [`history::ContHistoryRequest`] → [`history::ContHistory`].";
    ContTargetHistory = 53, "Pool service to engines, context 0: [`history::ContTargetRequest`] → [`history::ContTargetReply`].";
    ContAggregate = 54, "[`history::ContAggregateRequest`] → [`history::ContProgressReply`].";
    ContRollback = 55, "[`history::ContRollbackRequest`] → [`history::ContProgressReply`].";
    ContSnapOit = 56, "[`history::ContSnapOitRequest`] → [`history::ContSnapOitReply`].";
    ContSnapWait = 57, "[`history::ContSnapWaitRequest`] → [`history::ContSnapWaitReply`].";
    PoolFilterCont = 58, "[`pool::PoolFilterContRequest`] → [`pool::PoolFilterContReply`].";
    PoolStopService = 59, "[`pool::PoolHandleRequest`] → ().";
    ContUsage = 100, "[`pool::ContHandleRequest`] → [`quota::UsageReply`]. Since version 21, as the next two.";
    ContQuotaClaim = 101, "Engine to pool service: [`quota::ClaimRequest`] → [`quota::ClaimReply`].";
    ContTargetUsage = 102, "Pool service to engines, context 0: [`quota::TargetUsageRequest`] → a list of [`quota::TargetUsage`].";
    ContSpace = 103, "As `ContUsage`, also of a container without a quota. Since version 26.";
    TargetUpgrade = 150, "Pool service to engines, context 0: [`mgmt::TargetUpgradeRequest`] → whether it is done. Since version 23.";
    TargetCreateUpgraded = 151, "As `TargetCreate`, with stores of the newest format. Since version 23.";
    TargetGrow = 152, "Pool service to engines, context 0: [`mgmt::TargetGrowRequest`] → whether no store is left out. Since version 26.";
    ProbesFailed = 153, "Engine to engine, context 0: [`peers::FailedProbes`] → (). Since version 26.";
    TargetWidths = 154, "Pool service to engines, context 0: [`rebuild::WidthsRequest`] → for each target its [`daos_common::health::Width`]s, if it knows them yet. Since version 26.";
    TargetCreateBalanced = 155, "As `TargetCreateUpgraded`, for a pool with balanced placement. Since version 26.";
    PoolServiceRanks = 156, "Context 0 of any rank of a pool: its UUID → the ranks of its service, as last heard of. Since version 26.";
    PoolLost = 120, "Engine to pool service: [`pool::TargetMapRequest`] → [`lost::PoolLostReply`]. Since version 22, as the next two.";
    ContLosses = 121, "[`pool::ContHandleRequest`] → [`lost::ContLossesReply`].";
    ContForgetLosses = 122, "[`pool::ContHandleRequest`] → ().";

    ObjUpdate = 60, "Context of the target: [`object::ObjUpdateRequest`] → [`object::ObjUpdateReply`].";
    ObjFetch = 61, "Context of the target: [`object::ObjFetchRequest`] → [`object::ObjFetchReply`].";
    ObjPunch = 62, "Context of the target: [`object::ObjPunchRequest`] → [`object::ObjUpdateReply`].";
    ObjList = 63, "Context of the target: [`object::ObjListRequest`] → [`object::ObjListReply`].";
    ObjQueryKey = 64, "Context of the target: [`object::ObjQueryKeyRequest`] → [`object::ObjQueryShardReply`].";
    ObjKeyAnchor = 65, "Context of the target: [`object::ObjKeyAnchorRequest`] → [`object::ObjKeyAnchorReply`].";
    ObjVerify = 66, "Context of the target: [`object::ObjVerifyRequest`] → [`object::ObjVerifyReply`].";
    RebuildScan = 67, "Target to target: [`rebuild::RebuildScanRequest`] → [`rebuild::RebuildScanReply`].";
    RebuildPull = 68, "Target to target: [`rebuild::RebuildPullRequest`] → [`rebuild::RebuildPullReply`].";
    RebuildResends = 69, "Target to target: [`rebuild::RebuildResendsRequest`] → [`rebuild::RebuildResendsReply`].";
    RebuildCells = 71, "Target to target: [`rebuild::RebuildCellsRequest`] → [`rebuild::RebuildCellsReply`].";
    RebuildOffer = 72, "Target to target: [`rebuild::RebuildOfferRequest`] → (). Since version 20.";
    RebuildGather = 73, "Target to target: [`rebuild::RebuildGatherRequest`] → (), with [`rebuild::Gathered`] as the payload. Since version 20.";
    RebuildPullSmall = 111, "Target to target: [`rebuild::RebuildPullSmallRequest`] → (), with the objects as the payload. Since version 26.";
    RebuildOutline = 112, "Target to target: [`rebuild::RebuildOutlineRequest`] → (), with a [`rebuild::Outline`] as the payload. Since version 26.";
    PoolTargetFull = 110, "Engine to pool service: [`rebuild::TargetFullRequest`] → (). Since version 22.";
    ObjPipeline = 70, "Context of the target: [`pipeline::ObjPipelineRequest`] → [`pipeline::ObjPipelineReply`].";
    ContDiff = 74, "Context of a target: [`diff::ContDiffRequest`] → [`diff::ContDiffReply`]. Since version 21, as the next.";
    ObjDiff = 75, "Context of the target: [`diff::ObjDiffRequest`] → [`diff::ObjDiffReply`].";

    ObjQueryMany = 76, "Context of the target: [`object::ObjQueryManyRequest`] → [`object::ObjQueryManyReply`]. Since version 23, as the next.";
    ObjRegister = 77, "Target to target: [`object::ObjRegisterRequest`] → [`tx::TxEpochReply`].";
    ObjEntries = 78, "Context of the target: [`entries::ObjEntriesRequest`] → [`entries::ObjEntriesReply`]. Since version 24, as the next three.";
    LeaseAcquire = 160, "Context of a target: [`lease::LeaseAcquireRequest`] → [`lease::LeaseAcquireReply`].";
    LeaseWatch = 161, "Context of a target: [`lease::Holder`] → [`lease::LeaseWatchReply`].";
    LeaseRelease = 162, "Context of a target: [`lease::LeaseReleaseRequest`] → ().";
    ContClaimFiles = 170, "[`claims::ClaimFilesRequest`] → [`claims::ClaimFilesReply`]. Since version 26.";
    ContClaimsQuery = 171, "Engine to pool service: [`claims::ClaimsQuery`] → [`claims::ClaimsReply`]. Since version 26.";
    TxCommitColumn = 92, "Context of the data shard: [`tx::TxColumnRequest`] → [`tx::TxCommitReply`]. Since version 23.";
    FileLocks = 93, "Context of the leader: [`file_locks::FileLocksRequest`] → [`daos_locks::Reply`]. Since version 26.";
    TxEpoch = 80, "Context of a target: [`tx::TxEpochRequest`] → [`tx::TxEpochReply`].";
    TxCommit = 81, "Context of the leader: [`tx::TxCommitRequest`] → [`tx::TxCommitReply`].";
    TxPrepare = 82, "Leader to participant: [`tx::TxPrepareRequest`] → [`tx::TxEpochReply`].";
    TxDecide = 83, "Leader to participant: [`tx::TxDecideRequest`] → ().";
    TxStatus = 84, "Participant to leader, or to another: [`tx::TxStatusRequest`] → [`tx::TxStatusReply`].";
    TxKept = 85, "Participant to leader: [`tx::TxKeptRequest`] → [`tx::TxKeptReply`].";
    TxValidate = 87, "Context of a target: [`tx::TxValidateRequest`] → (). Since version 17.";
    TxCommitted = 88, "Leader to participant: [`tx::TxCommittedRequest`] → (). Since version 19.";
    TxCommitDelta = 89, "Retired, and answered NOTSUPPORTED: a classic parity delta, from a client of release 0.2 or 0.3.";
    TxPrepareDelta = 90, "Leader of a column update to parity shard: as TxPrepare, but the part's parity is added to the stored one.";
    TxOldData = 91, "Retired, and answered NOTSUPPORTED: from the leader of a classic parity delta to a data shard.";
    TxStage = 86, "Context of a target: [`tx::TxStageRequest`] → ().";
}
