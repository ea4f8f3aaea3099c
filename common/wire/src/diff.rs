//! The difference between two epochs of a container, as its targets find it in the epochs of their versions. Since version 21.
//!
//! A client asks every target which shards were written between the epochs ([`ContDiffRequest`]), and one shard of each such
//! group what has changed in it ([`ObjDiffRequest`]). Answers name keys and extents, and carry no data: a parity shard of an
//! erasure-coded group knows them, and the data is read by ordinary fetches.
//!
//! Aggregation keeps the state at each snapshot, and a punch as long as it hides something of an earlier one; rebuild keeps
//! epochs. So between two snapshots every shard of a group answers with the same effect, at any time.

use crate::object::ObjHeader;
use daos_common::{Epoch, ObjectId, Recx};
use serde::{Deserialize, Serialize};

/// Asks a target for the shards that were written between two epochs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContDiffRequest {
    /// Handle, and the later epoch (0: the newest). The shard is ignored.
    pub header: ObjHeader,
    /// The earlier epoch; 0: before anything was written.
    pub since: Epoch,
    /// Only objects behind this one, in the order of [`order`].
    pub after: Option<ObjectId>,
}

/// A shard that was written after the earlier epoch, and holds something at one of the two.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ChangedShard {
    /// Its object.
    pub oid: ObjectId,
    /// Its number in the layout.
    pub shard: u32,
    /// It was punched whole between the epochs.
    pub punched: bool,
}

/// Answer to a [`ContDiffRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ContDiffReply {
    /// In the order of their objects. There may be none though more follow.
    pub shards: Vec<ChangedShard>,
    /// The last object that was looked at, with all its shards; `None`: nothing follows.
    pub last: Option<ObjectId>,
}

/// The order in which targets keep objects.
pub fn order(oid: ObjectId) -> (u64, u64) {
    (oid.file().hi, oid.lo)
}

/// Asks what has changed in a shard between two epochs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjDiffRequest {
    /// Shard, handle, and the later epoch (0: the newest).
    pub header: ObjHeader,
    /// The earlier epoch; 0: before anything was written.
    pub since: Epoch,
    /// Where to go on.
    pub anchor: DiffAnchor,
    /// About so many entries at most; 0 asks for [`ObjDiffReply::cleared`] alone.
    pub limit: u32,
}

/// Answer to an [`ObjDiffRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ObjDiffReply {
    /// What turns the earlier state into the later one, beginning with a dkey. A punch of the shard is given as punches of the dkeys
    /// that it had. There may be none though more follow.
    pub entries: Vec<Entry>,
    /// Where to go on; `None`: nothing follows.
    pub next: Option<DiffAnchor>,
    /// Nothing of the earlier state is left, since the shard was punched or was empty. Told only when the limit is 0.
    pub cleared: bool,
}

/// One step of a difference. Keys and values belong to the last object, dkey and akey before them. [`crate::stream`] stores these.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Entry {
    /// An object; only in streams.
    Object {
        /// Its id.
        oid: ObjectId,
        /// All that it had is gone.
        punched: bool,
    },
    /// A dkey.
    Dkey {
        /// The key.
        #[serde(with = "serde_bytes")]
        key: Vec<u8>,
        /// All that it had is gone.
        punched: bool,
    },
    /// An akey.
    Akey {
        /// The key.
        #[serde(with = "serde_bytes")]
        key: Vec<u8>,
        /// All that it had is gone.
        punched: bool,
    },
    /// The akey's single value.
    Value {
        /// Its bytes; 0: it is gone.
        size: u64,
    },
    /// Records of the akey. Its extents come in ascending order, and don't overlap.
    Extent {
        /// Which.
        recx: Recx,
        /// Bytes of each; 0: they are a hole now.
        size: u64,
    },
}

impl Entry {
    /// Bytes of the data that it stands for; 2^64-1 if there are more.
    pub fn data_bytes(&self) -> u64 {
        match self {
            Entry::Value { size } => *size,
            Entry::Extent { recx, size } => recx.nr.saturating_mul(*size),
            Entry::Object { .. } | Entry::Dkey { .. } | Entry::Akey { .. } => 0,
        }
    }
}

/// A place in the difference of a redundancy group. It names keys, so it holds for every shard of the group.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct DiffAnchor {
    /// The dkeys before this one are done, and its own punch; empty: the beginning.
    #[serde(with = "serde_bytes")]
    pub dkey: Vec<u8>,
    /// Likewise for the akeys of that dkey.
    #[serde(with = "serde_bytes")]
    pub akey: Vec<u8>,
    /// The records of that akey before this one are done; 2^64-1: all, or its single value.
    pub record: u64,
}
