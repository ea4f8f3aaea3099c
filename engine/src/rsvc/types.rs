//! The Raft types of a pool service.

use super::store::Write;
use daos_common::{Der, Error};
use openraft::{EmptyNode, Entry};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

openraft::declare_raft_types!(
    /// Replicas are named by their ranks.
    pub Types:
        D = Proposal,
        R = bool,
        NodeId = u32,
        Node = EmptyNode,
        Entry = Entry<Types>,
        SnapshotData = Vec<u8>,
        AsyncRuntime = daos_raft::DriverRuntime,
);

impl daos_raft::Types for Types {}

/// How far the log has been applied.
pub type Applied = daos_raft::Applied<u32, EmptyNode>;

/// Records of the store, by key.
pub type Records = BTreeMap<Vec<u8>, Vec<u8>>;

/// Changes that a leader proposes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The version that they were derived from.
    pub base: u64,
    /// The records.
    pub writes: Vec<Write>,
}

impl daos_raft::Guarded for Proposal {
    fn base(&self) -> u64 {
        self.base
    }
}

/// Decodes one of the replica's own records.
pub(crate) fn decode<T: serde::de::DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, Error> {
    let damaged = |_| Der::DF_INVAL.err(format!("record {:?} is damaged", String::from_utf8_lossy(key)));
    daos_common::stored::decode(value).map_err(damaged)
}

/// Encodes one.
pub(crate) fn record<T: Serialize>(key: &[u8], value: &T) -> Result<Write, Error> {
    Ok((key.to_vec(), Some(daos_common::stored::encode(value)?)))
}
