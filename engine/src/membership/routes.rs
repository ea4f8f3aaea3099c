//! Routing table: the ranks that this engine's service thread reaches only through another.

use daos_common::Rank;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use tokio::sync::Notify;

/// What is known of the links to other engines.
#[derive(Default)]
pub(crate) struct Routes {
    /// For each rank to which the link is broken, the one that passes requests on.
    pub(super) detours: RefCell<BTreeMap<Rank, Rank>>,
    /// Ranks that can't reach this one, and when they have last said so.
    pub(super) complaints: RefCell<BTreeMap<Rank, Instant>>,
    /// Ranks whose links are to be tested, and those under test.
    pub(super) doubted: RefCell<BTreeSet<Rank>>,
    pub(super) tested: RefCell<BTreeSet<Rank>>,
    pub(super) has_doubts: Notify,
    /// By rank: how often its link has lately broken.
    pub(super) breaks: RefCell<BTreeMap<Rank, u32>>,
    /// By the engine that has probed: when it said so, and the targets of this one that it could not reach.
    pub(super) failed_probes: RefCell<BTreeMap<Rank, (Instant, Vec<u32>)>>,
}

impl Routes {
    /// Has the link to a rank tested, because a request got no answer.
    pub(crate) fn doubt(&self, rank: Rank) {
        self.doubted.borrow_mut().insert(rank);
        self.has_doubts.notify_one();
    }

    pub(super) fn detour(&self, to: Rank) -> Option<Rank> {
        self.detours.borrow().get(&to).copied()
    }
}
