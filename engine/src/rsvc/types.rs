//! The Raft types of a pool service, and its replicated state.

use super::blob::Blob;
use daos_raft::{Entry, MESSAGE_BYTES};
use openraft::EmptyNode;
use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

/// What a record counts beside its key and value; more than its encoding takes.
const RECORD_BYTES: u64 = 64;

/// Replicas are named by their ranks.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Types;

impl daos_raft::Types for Types {
    type NodeId = u32;
    type Node = EmptyNode;
    type Proposal = Proposal;
    type State = Image;
}

/// How far the log has been applied.
pub type Applied = daos_raft::Applied<u32, EmptyNode>;

/// A copy of the records, by key.
pub type Records = BTreeMap<Vec<u8>, Vec<u8>>;

/// A record's new value; `None` removes it.
pub type Write = (Vec<u8>, Option<Vec<u8>>);

/// Changes that a leader proposes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The version that they were derived from.
    pub(super) base: u64,
    pub(super) writes: Writes,
}

impl fmt::Display for Proposal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} writes on version {}", self.writes.list.len(), self.base)
    }
}

impl daos_raft::Guarded for Proposal {
    fn base(&self) -> u64 {
        self.base
    }

    fn bytes(&self) -> u64 {
        self.writes.bytes
    }
}

/// The writes of a proposal. Clones share them.
#[derive(Clone, Default, Debug, Deserialize)]
#[serde(from = "Vec<(Blob, Option<Blob>)>")]
pub(super) struct Writes {
    pub list: Arc<[(Blob, Option<Blob>)]>,
    /// By [`record_bytes`].
    pub bytes: u64,
}

impl<B: Into<Blob>> From<Vec<(B, Option<B>)>> for Writes {
    fn from(writes: Vec<(B, Option<B>)>) -> Writes {
        let list: Arc<[(Blob, Option<Blob>)]> =
            writes.into_iter().map(|(key, value)| (key.into(), value.map(B::into))).collect();
        let bytes = list.iter().map(|(key, value)| record_bytes(key, value.as_deref().unwrap_or_default())).sum();
        Writes { list, bytes }
    }
}

impl Serialize for Writes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.list[..].serialize(serializer)
    }
}

/// The records at one point of the log. They are a persistent map, so a clone is a snapshot and takes constant time.
#[derive(Clone, Default)]
pub struct Image {
    pub(super) applied: Applied,
    records: RedBlackTreeMapSync<Blob, Blob>,
    live_bytes: u64,
}

impl Image {
    /// Without records so far.
    pub(super) fn at(applied: Applied) -> Image {
        Image { applied, ..Image::default() }
    }

    /// What all records count.
    pub(super) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// What the record of a key counts; 0 without one.
    pub(super) fn bytes_of(&self, key: &Blob) -> u64 {
        self.records.get(key).map_or(0, |value| record_bytes(key, value))
    }

    pub(super) fn write(&mut self, key: &Blob, value: Option<&Blob>) {
        self.live_bytes -= self.bytes_of(key);
        if let Some(value) = value {
            self.live_bytes += record_bytes(key, value);
            self.records.insert_mut(key.clone(), value.clone());
        } else {
            self.records.remove_mut(key);
        }
    }

    /// Moves past an entry, and returns the writes that are due; `None` if it has no effect on the records.
    pub(super) fn advance(&mut self, entry: Entry<Types>) -> Option<Writes> {
        let mut due = None;
        self.applied.advance::<Types>([entry], |proposal| {
            due = Some(proposal.writes);
            true
        });
        due
    }

    /// Applies those of the entries that are newer than it, without a pause.
    pub(super) fn catch_up<'a>(&mut self, entries: impl IntoIterator<Item = &'a Entry<Types>>) {
        for entry in entries {
            if Some(entry.log_id) > self.applied.log
                && let Some(writes) = self.advance(entry.clone())
            {
                writes.list.iter().for_each(|(key, value)| self.write(key, value.as_ref()));
            }
        }
    }

    /// The records after a key: as many as fit into [`MESSAGE_BYTES`], at least one, and none only at the end.
    pub(super) fn chunk_after(&self, key: Option<&Blob>) -> Vec<(Blob, Blob)> {
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        for (key, value) in
            self.records.range::<Blob, _>((key.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
        {
            bytes += record_bytes(key, value);
            if bytes > MESSAGE_BYTES && !chunk.is_empty() {
                break;
            }
            chunk.push((key.clone(), value.clone()));
        }
        chunk
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Blob, &Blob)> {
        self.records.iter()
    }

    pub(super) fn to_records(&self) -> Records {
        self.iter().map(|(key, value)| (key.to_vec(), value.to_vec())).collect()
    }
}

/// What a record counts against `DAOS_MD_CAP`.
pub(super) fn record_bytes(key: &[u8], value: &[u8]) -> u64 {
    RECORD_BYTES + (key.len() + value.len()) as u64
}

/// The same types as releases with a VOS store declare them.
#[cfg(test)]
pub(crate) mod released {
    pub use super::Applied;

    #[derive(Debug, serde::Serialize, serde::Deserialize)]
    pub struct Proposal {
        pub base: u64,
        pub writes: Vec<super::Write>,
    }

    pub type Payload = openraft::EntryPayload<Proposal, openraft::Membership<u32, openraft::EmptyNode>>;
    pub type Entry = openraft::Entry<daos_raft::Leader<u32>, Payload>;

    impl std::fmt::Display for Proposal {
        fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(out, "{self:?}")
        }
    }
}
