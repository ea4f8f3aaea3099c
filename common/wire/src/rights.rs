//! What a sender needs for each request. Engines enforce it where the system has certificates; handles are checked in any case.

use super::Opcode;

/// What a request needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Right {
    /// Nothing: it tells addresses, of engines or of a pool whose name the sender knows.
    Anyone,
    /// A user's credential, signed by an agent: in the body of a connect, else as the payload.
    Credential,
    /// An open pool or container handle, in its body.
    Handle,
    /// The proof of the engines' secret.
    Engine,
}

impl Opcode {
    /// What a request with it needs.
    pub fn right(self) -> Right {
        use Opcode::*;
        match self {
            RankInfo | Ping | PoolFind | PoolServiceRanks => Right::Anyone,
            PoolConnect | PoolList | Debug => Right::Credential,
            PoolDisconnect | PoolQuery | PoolAttr | PoolListCont | PoolTargetQuery | PoolMapFetch | PoolFilterCont
            | PoolStopService => Right::Handle,
            ContChangeAcl | ContCreate | ContDestroy | ContOpen | ContClose | ContQuery | ContSetProp | ContAttr
            | ContAllocOids | ContUsage | ContSpace => Right::Handle,
            ContSnapCreate | ContSnapDestroy | ContSnapList | ContSnapOit | ContSnapWait | ContAggregate
            | ContRollback => Right::Handle,
            ObjUpdate | ObjFetch | ObjPunch | ObjList | ObjQueryKey | ObjKeyAnchor | ObjVerify | ObjPipeline => {
                Right::Handle
            }
            ObjQueryMany | TxCommitColumn | ContDiff | ObjDiff | ContLosses | ContForgetLosses => Right::Handle,
            ObjEntries | LeaseAcquire | LeaseWatch | LeaseRelease | ContClaimFiles => Right::Handle,
            TxEpoch | TxCommit | TxCommitDelta | TxValidate | TxStage | FileLocks => Right::Handle,
            TargetCreate | TargetDestroy | MgmtForward | GroupMap | Swim | GroupMapFetch | Relay => Right::Engine,
            PoolEvict | PoolHandleCheck | PoolHandleRevoke | PoolScrub | PoolTargetDamaged | PoolReplicate
            | PoolReplicas => Right::Engine,
            PoolShardReport | TargetInspect | TargetRenew | TargetUpgrade | TargetCreateUpgraded => Right::Engine,
            PoolMapPush | PoolTargetMap | PoolLost | PoolRebuildPlan | PoolTargetRebuilt => Right::Engine,
            ClockRead | LinkProbe | ProbesFailed | Detour | PoolLease => Right::Engine,
            PoolTargetFull | ObjRegister | TargetGrow | TargetWidths | TargetCreateBalanced => Right::Engine,
            ContTargetDestroy | ContHistoryFetch | ContTargetHistory | ContQuotaClaim | ContTargetUsage
            | ContClaimsQuery => Right::Engine,
            RebuildScan | RebuildPull | RebuildPullSmall | RebuildOutline | RebuildResends | RebuildCells
            | RebuildOffer | RebuildGather => Right::Engine,
            TxPrepare | TxPrepareDelta | TxOldData | TxDecide | TxCommitted | TxStatus | TxKept => Right::Engine,
        }
    }
}
