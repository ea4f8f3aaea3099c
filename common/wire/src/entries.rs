//! Whole directory entries of libdfs, for a client that caches them under a [lease](crate::lease).

use crate::object::{ObjHeader, Summary};
use daos_common::Key;
use serde::{Deserialize, Serialize};

/// The akey of an entry's inode, an array of bytes. All other akeys of an entry are single values.
pub const INODE_AKEY: &[u8] = b"DFS_INODE";
/// Bytes of an inode.
pub const INODE_BYTES: usize = 88;
/// Entries in one message.
pub const ENTRIES_MAX: usize = 128;
/// Akeys of an entry that is told.
pub const AKEYS_MAX: usize = 16;
/// Bytes of a value that is told.
pub const VALUE_MAX_BYTES: usize = 512;

/// Reads the newest state of entries in one shard.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjEntriesRequest {
    /// The shard. Epoch and flags are 0.
    pub header: ObjHeader,
    /// Which of them.
    pub selection: Selection,
}

/// Some entries of a shard.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Selection {
    /// These, whether they exist or not; at most [`ENTRIES_MAX`].
    Names(Vec<Key>),
    /// The next ones from an anchor on, which is empty at the start.
    From(Key),
}

/// Answer to an [`ObjEntriesRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ObjEntriesReply {
    /// The entries.
    pub entries: Vec<NamedEntry>,
    /// Where [`Selection::From`] goes on, unless that was all.
    pub next: Option<Key>,
}

/// One entry of an answer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NamedEntry {
    /// Its dkey.
    pub name: Key,
    /// `None`: it has too many akeys, or can't be read; an ordinary fetch tells more.
    pub entry: Option<Entry>,
    /// Of the head of its file, if that is beside it.
    pub head: Summary,
}

/// The akeys of a dkey; none if it doesn't exist.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Entry {
    /// Each with its value; `None` if that is too long, or not of the kind that libdfs stores.
    pub akeys: Vec<(Key, Option<Key>)>,
}

impl Entry {
    /// The value of an akey: empty if there is none, and `None` if it isn't known.
    pub fn value(&self, akey: &[u8]) -> Option<&[u8]> {
        self.akeys.iter().find(|(name, _)| **name == *akey).map_or(Some(&[]), |(_, value)| value.as_deref())
    }
}
