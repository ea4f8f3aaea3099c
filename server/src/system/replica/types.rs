//! The Raft types of the system database.

use crate::system::state::{Change, State};
use openraft::BasicNode;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Replicas have random numbers, and are found by their addresses.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Types;

impl daos_raft::Types for Types {
    type NodeId = u64;
    type Node = BasicNode;
    type Proposal = Proposal;
    type State = State;
}

/// An entry of the log.
pub type Entry = daos_raft::Entry<Types>;
/// Term, leader and index of an entry.
pub type LogId = daos_raft::LogId<u64>;
/// Whom a replica follows.
pub type Vote = daos_raft::Vote<u64>;

/// A change that a leader proposes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The version that it was decided on.
    pub base: u64,
    /// `None` changes nothing: a barrier behind all earlier proposals.
    pub change: Option<Change>,
}

impl fmt::Display for Proposal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "a proposal on version {}", self.base)
    }
}

impl daos_raft::Guarded for Proposal {
    fn base(&self) -> u64 {
        self.base
    }
}
