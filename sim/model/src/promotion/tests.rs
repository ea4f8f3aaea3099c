//! The bounds that are checked, and what each planted error violates.

use super::*;
use crate::check::{exhaust, refute};

const SMALL: Promotion = Promotion { writes: 3, crashes: 0, planted: None };

/// Aim: the invariants hold for three writes, and for two with a crash, and each race is reached.
#[test]
fn holds_within_small_bounds() {
    exhaust(&[SMALL, Promotion { writes: 2, crashes: 1, ..SMALL }]);
}

/// Aim: the invariants hold for four writes and two crashes.
#[test]
#[ignore = "make model"]
fn holds_within_large_bounds() {
    exhaust(&[Promotion { writes: 4, crashes: 2, planted: None }]);
}

/// Aim: each planted error has a counterexample, within bounds in which the protocol has none.
#[test]
#[ignore = "make model"]
fn planted_errors_are_found() {
    let refute_with = |error, invariant| refute(Promotion { planted: Some(error), ..SMALL }, invariant);
    refute_with(Planted::CopyNotValidated, KEPT);
    refute_with(Planted::WriteNotChecked, ONE_PART);
    refute_with(Planted::AbsenceNotChecked, KEPT);
    refute_with(Planted::EmptyHeadCopied, KEPT);
    refute_with(Planted::ReadPassesLock, READS);
    refute_with(Planted::CachedEarly, KEPT);
    refute_with(Planted::RecordOverlooked, READS);
    refute_with(Planted::MarkerNotAdded, RECORDED);
}
