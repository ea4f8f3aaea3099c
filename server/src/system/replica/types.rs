//! The Raft types of the system database.

use crate::system::state::{Change, State};
use openraft::BasicNode;
use serde::{Deserialize, Serialize};

openraft::declare_raft_types!(
    /// Replicas have random numbers, and are found by their addresses.
    pub Types:
        D = Proposal,
        R = bool,
        NodeId = u64,
        Node = BasicNode,
        Entry = openraft::Entry<Types>,
        SnapshotData = State,
        AsyncRuntime = daos_raft::DriverRuntime,
);

impl daos_raft::Types for Types {}

/// An entry of the log.
pub type Entry = openraft::Entry<Types>;
/// Term, leader and index of an entry.
pub type LogId = openraft::LogId<u64>;
/// Whom a replica follows.
pub type Vote = openraft::Vote<u64>;

/// A change that a leader proposes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The version that it was decided on.
    pub base: u64,
    /// `None` changes nothing: a barrier behind all earlier proposals.
    pub change: Option<Change>,
}

impl daos_raft::Guarded for Proposal {
    fn base(&self) -> u64 {
        self.base
    }
}
