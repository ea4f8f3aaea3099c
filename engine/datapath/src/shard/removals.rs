//! Which removed files of a container a target has asked about, and which it keeps (`daos_wire::claims`).

use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Epoch, UnitOid};
use daos_vos::VosCont;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

/// Writers that wait for space ask about the kept ones at most so often.
const KEPT_INTERVAL: Epoch = 100_000_000 * UNITS_PER_NS;

/// A scan for the files that were removed after `since`, and up to `bound`.
#[derive(Clone, Copy)]
pub(crate) struct Scan {
    pub(crate) since: Epoch,
    pub(crate) bound: Epoch,
    pub(crate) after: Option<UnitOid>,
}

/// It is volatile. The first review after a start finds the marks in the store.
#[derive(Default)]
pub(crate) struct Removals {
    /// All before this epoch have been asked about, once the scan has ended.
    pub(crate) unreviewed_from: Cell<Epoch>,
    pub(crate) scan: Cell<Option<Scan>>,
    pub(crate) kept: RefCell<BTreeSet<UnitOid>>,
    /// The goal of aggregation when those were last asked about.
    pub(crate) kept_reviewed_for: Cell<Epoch>,
    /// Some of them stay only until the pool service can tell.
    pub(crate) has_undecided: Cell<bool>,
}

impl Removals {
    /// Whether a pass up to an epoch may meet one that wasn't asked about.
    pub(crate) fn has_new(&self, vos: &VosCont, bound: Epoch) -> bool {
        self.unreviewed_from.update(|from| from.min(vos.take_oldest_removal()));
        self.unreviewed_from.get() <= bound || self.scan.get().is_some()
    }

    /// Whether space may come free once the review is complete.
    pub(crate) fn is_pending(&self) -> bool {
        self.has_undecided.get() || self.scan.get().is_some()
    }

    /// Whether the kept ones are to be asked about again.
    pub(crate) fn are_kept_due(&self, goal: Epoch) -> bool {
        goal.saturating_sub(KEPT_INTERVAL) > self.kept_reviewed_for.get() && !self.kept.borrow().is_empty()
    }
}
