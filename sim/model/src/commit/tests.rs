//! The bounds that are checked, and what each planted error violates.

use super::*;
use crate::check::{exhaust, refute};

fn parallel(work: Work, faults: u8, resends: u8) -> Commit {
    Commit { work, has_wal: true, faults, resends, checks_termination: false, planted: None }
}

fn two_phase(work: Work, faults: u8, resends: u8) -> Commit {
    Commit { has_wal: false, ..parallel(work, faults, resends) }
}

fn refute_with(error: Planted, model: Commit, invariant: &'static str) {
    refute(Commit { planted: Some(error), ..model }, invariant);
}

/// Aim: the invariants hold for one client with one fault, and for two without any; each path of recovery is taken.
#[test]
fn holds_within_small_bounds() {
    exhaust(&[parallel(Work::Single, 1, 1), parallel(Work::Queued, 0, 0), parallel(Work::Crossing, 0, 0)]);
}

/// Aim: the invariants hold for two clients with two faults, and for one with three.
#[test]
#[ignore = "make model"]
fn holds_within_large_bounds() {
    exhaust(&[
        parallel(Work::Single, 3, 1),
        Commit { checks_termination: true, ..parallel(Work::Single, 2, 2) },
        Commit { checks_termination: true, ..two_phase(Work::Single, 2, 1) },
        parallel(Work::Queued, 2, 1),
        parallel(Work::Crossing, 2, 1),
        two_phase(Work::Single, 3, 1),
        two_phase(Work::Queued, 1, 1),
        two_phase(Work::Crossing, 2, 1),
    ]);
}

/// Aim: each planted error has a counterexample, within bounds in which the protocol has none.
#[test]
#[ignore = "make model"]
fn planted_errors_are_found() {
    let model = parallel(Work::Single, 3, 1);
    refute_with(Planted::NotFlushed(Record::Prepare), model, DURABLE);
    refute_with(Planted::NotFlushed(Record::Abort), model, ATOMIC);
    refute_with(Planted::NotFlushed(Record::Commit), two_phase(Work::Single, 3, 1), DURABLE);
    refute_with(Planted::ResumePresumesAbort, model, DURABLE);
    refute_with(Planted::VoteIsClock, model, SAME_EPOCH);
    refute_with(Planted::AttemptIgnored, model, DURABLE);
    refute_with(Planted::AttemptNotRenewed, model, ATOMIC);
    refute_with(Planted::StalePrepareAccepted, model, ATOMIC);
    refute_with(Planted::SilenceReportedAsAbort, model, ABORT_STANDS);
    refute_with(Planted::ResendNotLookedUp, model, ONCE);
    refute_with(Planted::CommitForgottenEarly, model, DURABLE);
    refute_with(Planted::NewAttemptCounted, model, ATOMIC);
    refute_with(Planted::LostLeaderAborts, model, ATOMIC);
    refute_with(Planted::ForeignAbortTaken, model, DURABLE);
    refute_with(Planted::RoundOutlivesPart, model, DURABLE);
    refute_with(Planted::VoteIsClock, two_phase(Work::Single, 1, 0), SAME_EPOCH);
    refute_with(Planted::EntryBeforeAttempt, two_phase(Work::Single, 1, 0), SAME_EPOCH);
    refute_with(Planted::OldEntryServes, two_phase(Work::Single, 2, 1), TOLD_EPOCH);
    refute_with(Planted::OldEntryResumed, model, SAME_EPOCH);
    refute_with(Planted::ForgottenDecisionTaken, model, SAME_EPOCH);
    refute_with(Planted::PreparedAfterCommit, parallel(Work::Single, 2, 1), ONCE);
    for error in [Planted::RefusalNotFenced, Planted::FenceIgnored, Planted::StaleFenceAccepted] {
        refute_with(error, parallel(Work::Crossing, 2, 1), ABORT_STANDS);
    }
}

/// Aim: the known gap is still there. Whoever closes it takes its exemption out of the model.
#[test]
#[ignore = "make model"]
fn known_gap_has_a_counterexample() {
    refute_with(Planted::KnownGap, parallel(Work::Single, 2, 0), TOLD_EPOCH);
}
