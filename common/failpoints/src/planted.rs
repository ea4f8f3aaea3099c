//! Bugs that are planted on purpose, to see whether the simulator finds them.
//!
//! They are in the code only with the feature `planted`, which nothing but `daos_sim` asks for; else [`is`] is false
//! wherever it stands. One at a time is switched on, for a thread.

use crate::FailPoint;
use std::cell::Cell;

/// A bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// Participants of a transaction drop what the leader has committed.
    LostCommit,
    /// Targets take requests that were placed by an older pool map.
    StaleMapAccepted,
    /// Transactions whose leader is lost are aborted, though it may have committed them.
    SkippedResync,
    /// The pool service answers before its log has what it answers for.
    AnsweredBeforeLog,
    /// Container handles are forgotten when another replica of the pool service takes over.
    HandlesForgotten,
    /// The leader of a transaction takes its own clock's epoch, whatever the others say.
    EpochTooEarly,
    /// What is sent again is carried out again.
    ResendAppliedTwice,
    /// A target that is back keeps what was changed while it was away.
    RebuildSkipped,
    /// A target that is back may be read before it has what it missed.
    ReadBeforeRebuilt,
    /// A participant doesn't hold the keys of what it has prepared.
    KeysNotHeld,
    /// An engine that was cut off, or stood still, answers reads as if it hadn't been.
    LeaseIgnored,
    /// Transactions are committed though what they have read has changed.
    ReadsNotValidated,
    /// What a commit stores is not flushed, and goes with the power.
    CommitNotFlushed,
    /// Shards that move aren't written where they are to be until they are read there.
    MovesNotWritten,
    /// Groups that had too few shards for a rebuild aren't frozen: their empty spares are read.
    DoubleFaultCountedOnce,
    /// Shards are where they are to be when the first target has all of its own.
    FirstRebuiltIsAll,
    /// Removal of what has moved away takes shards that haven't.
    LiveShardsDropped,
    /// Writes to erasure-coded objects leave their parity as it was.
    ParityNotUpdated,
    /// New parity is made as if nothing else were in the stripe.
    RestOfStripeForgotten,
    /// Of an erasure-coded group, too, the last shard that was lost counts as having all.
    LastOneIsEnough,
    /// A source tells what it has while transactions are under way that were placed by an older map.
    InFlightMissed,
    /// When the leader of a transaction is lost, one whole shard speaks for an erasure-coded group.
    OneSpeaksForAll,
    /// An engine that was restarted makes shards from old versions as if there were no snapshots.
    SnapshotsForgotten,
    /// No rebuild begins or ends while two fault domains are away, whatever the redundancy factor.
    OneFailureAtATime,
    /// Transactions read at their epoch without an uncertainty window: they miss what an engine wrote whose clock is ahead.
    NoUncertaintyWindow,
    /// A leader that restarts with its part of a parallel commit aborts it, though it may have answered.
    ParallelCommitAborted,
    /// A participant drops the deferred commits that a prepare brings.
    DeferredCommitDropped,
    /// A parity delta is made as if nothing were overwritten.
    OldDataIgnored,
    /// A parity shard stores a delta in place of its parity.
    DeltaNotAdded,
    /// A column update creates an array that the other data shards never hear of.
    NewArrayUnannounced,
    /// Without a parity shard, a client asks only the first data shard which records exist.
    OneColumnAsked,
    /// Parity is rebuilt from the changes that the first data shard knows.
    OneColumnRebuilt,
    /// A zone that is split off forgets the writes to its keys.
    ZoneBoundTooLow,
    /// A returning target keeps the keys whose punch its sources have aggregated away.
    DroppedPunchMissed,
    /// A head that has moved still takes writes.
    MovedHeadWritten,
    /// The move of a head misses what is written to it meanwhile.
    MoveNotValidated,
    /// An append is written where its client believes the file to end.
    EndNotChecked,
    /// A removal or an append passes though the file has further groups.
    ReachNotChecked,
    /// A group registers only at the first shard of its file's home.
    RegisteredAtOneShard,
    /// A rebuilt shard lacks what was registered at its source.
    ReachNotRebuilt,
    /// Aggregation drops the reach of a removed file that a snapshot has.
    ReachDroppedEarly,
    /// An upgrade doesn't register the shards that exist.
    ExistingNotRegistered,
    /// A target that has lost offers by a restart asks only those whose offers it has.
    LostOffersIgnored,
    /// Devices are taken by their place in the configuration, whoever they belong to.
    DevicesTakenByName,
    /// A target whose device or store has failed stays in the pool map.
    FailedTargetStays,
    /// A device may take any time for a request.
    StallUnnoticed,
    /// Reintegration leaves a target on a new device without a store.
    StoreNotRenewed,
    /// A damaged copy stays as it is.
    DamageNotRepaired,
    /// A store that went back in time is trusted.
    RollbackUnnoticed,
    /// After a loss is accepted, what was lost reads as if it had never been written.
    LossReadsAsHole,
    /// The service thread waits for the flushes of a pool service's store.
    FlushBlocksService,
    /// A committed entry with very many records can't be applied.
    LargeEntryNotApplied,
    /// An engine makes epochs from a clock that has stepped.
    ClockStepTrusted,
    /// A full pool service refuses removals too.
    NoReserveForRemovals,
    /// The checksums of a pool service's store are not verified.
    ServiceStoreUnchecked,
    /// A Raft message carries entries of any total size.
    UnboundedAppend,
    /// Ranks that can't reach each other both stay in the pool.
    BrokenLinkIgnored,
    /// A read lease needs a majority of all ranks, excluded or not.
    LeaseNeedsMajority,
    /// The copy of the system database lags behind its changes.
    BackupIsStale,
    /// A service replica whose store has failed once stays down.
    FailedReplicaStaysDown,
    /// Aggregation drops the record of an emptied object, and with it its times.
    EmptiedObjectDropped,
    /// A write doesn't keep the times that a snapshot shows.
    SnapshotTimesNotKept,
    /// Rebuild copies only the present times of an object.
    SnapshotTimesNotRebuilt,
    /// Aggregation drops the last hidden version of an akey, which then leaves the listings.
    WitnessDropped,
    /// A target that restarts takes writes at once, though leases may last that it has forgotten.
    LeasesForgottenAtRestart,
    /// A rebuild doesn't wait for the leases of older pool maps.
    LeasesOutliveRebuild,
    /// A write to a head doesn't recall the leases on its family.
    HeadsNotRecalled,
    /// The renewal of an expired lease misses that others have written meanwhile.
    TokenOutlivesWrite,
    /// A client asks only the leader of a group for a lease.
    LeaseOnlyAtLeader,
    /// A holder uses its cache for longer than a term.
    LeaseOutlivesTerm,
    /// A registration doesn't recall the leases on the home of its file.
    ReachNotRecalled,
}

impl Bug {
    /// All of them.
    pub const ALL: [Bug; 71] = [
        Bug::LostCommit,
        Bug::StaleMapAccepted,
        Bug::SkippedResync,
        Bug::AnsweredBeforeLog,
        Bug::HandlesForgotten,
        Bug::EpochTooEarly,
        Bug::ResendAppliedTwice,
        Bug::RebuildSkipped,
        Bug::ReadBeforeRebuilt,
        Bug::KeysNotHeld,
        Bug::LeaseIgnored,
        Bug::ReadsNotValidated,
        Bug::CommitNotFlushed,
        Bug::MovesNotWritten,
        Bug::DoubleFaultCountedOnce,
        Bug::FirstRebuiltIsAll,
        Bug::LiveShardsDropped,
        Bug::ParityNotUpdated,
        Bug::RestOfStripeForgotten,
        Bug::LastOneIsEnough,
        Bug::InFlightMissed,
        Bug::OneSpeaksForAll,
        Bug::SnapshotsForgotten,
        Bug::OneFailureAtATime,
        Bug::NoUncertaintyWindow,
        Bug::ParallelCommitAborted,
        Bug::DeferredCommitDropped,
        Bug::OldDataIgnored,
        Bug::DeltaNotAdded,
        Bug::NewArrayUnannounced,
        Bug::OneColumnAsked,
        Bug::OneColumnRebuilt,
        Bug::ZoneBoundTooLow,
        Bug::DroppedPunchMissed,
        Bug::MovedHeadWritten,
        Bug::MoveNotValidated,
        Bug::EndNotChecked,
        Bug::ReachNotChecked,
        Bug::RegisteredAtOneShard,
        Bug::ReachNotRebuilt,
        Bug::ReachDroppedEarly,
        Bug::ExistingNotRegistered,
        Bug::LostOffersIgnored,
        Bug::DevicesTakenByName,
        Bug::FailedTargetStays,
        Bug::StallUnnoticed,
        Bug::StoreNotRenewed,
        Bug::DamageNotRepaired,
        Bug::RollbackUnnoticed,
        Bug::LossReadsAsHole,
        Bug::FlushBlocksService,
        Bug::LargeEntryNotApplied,
        Bug::ClockStepTrusted,
        Bug::NoReserveForRemovals,
        Bug::ServiceStoreUnchecked,
        Bug::UnboundedAppend,
        Bug::BrokenLinkIgnored,
        Bug::LeaseNeedsMajority,
        Bug::BackupIsStale,
        Bug::FailedReplicaStaysDown,
        Bug::EmptiedObjectDropped,
        Bug::SnapshotTimesNotKept,
        Bug::SnapshotTimesNotRebuilt,
        Bug::WitnessDropped,
        Bug::LeasesForgottenAtRestart,
        Bug::LeasesOutliveRebuild,
        Bug::HeadsNotRecalled,
        Bug::TokenOutlivesWrite,
        Bug::LeaseOnlyAtLeader,
        Bug::LeaseOutlivesTerm,
        Bug::ReachNotRecalled,
    ];

    /// Moments around which a fault shows it, where chance hardly finds it; none: any run may.
    pub fn fail_points(self) -> &'static [FailPoint] {
        match self {
            Bug::InFlightMissed => &[FailPoint::AllPrepared, FailPoint::Decided],
            Bug::OneSpeaksForAll => &[FailPoint::AllPrepared],
            Bug::SnapshotsForgotten => &[FailPoint::ObjectListed],
            Bug::LostOffersIgnored => &[FailPoint::OffersMade, FailPoint::ObjectListed],
            _ => &[],
        }
    }
}

/// Whether bugs can be switched on.
pub const AVAILABLE: bool = cfg!(feature = "planted");

thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// Switches a bug on for this thread, and the one before off.
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
    #[cfg(feature = "planted")]
    daos_common::PLANTED.set(bug.map_or("", |bug| format!("{bug:?}").leak()));
}

/// Whether a bug is switched on.
#[inline(always)]
pub fn is(bug: Bug) -> bool {
    AVAILABLE && PLANTED.get() == Some(bug)
}

#[cfg(test)]
mod tests {
    use super::Bug;

    /// Aim: the bugs that daos-common plants by name, since it can't use this crate, have the names of bugs.
    #[test]
    fn names_in_common_are_bugs() {
        let sources = [include_str!("../../src/layout/placement.rs"), include_str!("../../src/layout/health.rs")];
        for source in sources {
            let names: Vec<_> =
                source.split("planted::is(\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
            assert!(!names.is_empty());
            for name in names {
                assert!(Bug::ALL.iter().any(|bug| format!("{bug:?}") == name), "{name} is no bug");
            }
        }
    }
}
