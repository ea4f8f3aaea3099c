//! What a check knows of a container: its objects, those that names lead to, and the names of files with hard links.
//!
//! All functions fail with the errors of the [temporary files](super::sorter), and with `CANCELED` after an interrupt.

use super::sorter::{Sorted, Sorter};
use crate::layout::entry::{INODE_BYTES, Inode};
use daos_api::{ObjectTable, TemporarySnapshot};
use daos_common::{ObjectId, Result};
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

const ID_BYTES: usize = 16;
/// The ID of a shared inode, the hash of a name with its directory, and its entry.
const NAME_BYTES: usize = ID_BYTES + 8 + INODE_BYTES;

fn encode(oid: ObjectId) -> [u8; ID_BYTES] {
    (u128::from(oid.hi) << 64 | u128::from(oid.lo)).to_be_bytes()
}

fn decode(record: &[u8]) -> ObjectId {
    let id = u128::from_be_bytes(*record.first_chunk().expect("a record begins with an ID"));
    ObjectId { hi: (id >> 64) as u64, lo: id as u64 }
}

#[derive(Default)]
pub(super) struct Inventory {
    objects: Sorter<ID_BYTES>,
    marked: Sorter<ID_BYTES>,
    names: Sorter<NAME_BYTES>,
    hasher: RandomState,
    /// Files that may be split.
    pub(super) suspects: HashSet<ObjectId>,
}

impl Inventory {
    /// Lists the objects of a snapshot. None is marked.
    pub(super) fn of(snapshot: &TemporarySnapshot) -> Result<Inventory> {
        let mut inventory = Inventory::default();
        snapshot.scan(&mut |objects, split| {
            inventory.suspects.extend(split);
            objects.iter().try_for_each(|oid| inventory.objects.insert(encode(*oid)))
        })?;
        Ok(inventory)
    }

    pub(super) fn mark(&mut self, oid: ObjectId) -> Result<()> {
        ObjectTable::check_not_cancelled()?;
        self.marked.insert(encode(oid))
    }

    /// The objects that have no mark now.
    pub(super) fn unmarked(&mut self) -> Result<Unmarked> {
        Ok(Unmarked { objects: self.objects.sorted()?, marked: self.marked.sorted()? })
    }

    /// Counts a name of the file with this shared inode; once, even if damage has given its directory two names.
    pub(super) fn add_name(&mut self, shared: ObjectId, parent: ObjectId, name: &[u8], entry: &Inode) -> Result<()> {
        let hash = self.hasher.hash_one((parent, name));
        let record = [&encode(shared)[..], &hash.to_be_bytes(), &entry.pack()].concat();
        self.names.insert(record.try_into().expect("the parts make up a record"))
    }

    pub(super) fn linked_files(&mut self) -> Result<LinkedFiles> {
        self.names.sorted().map(LinkedFiles)
    }
}

pub(super) struct Unmarked {
    objects: Sorted<ID_BYTES>,
    marked: Sorted<ID_BYTES>,
}

impl Unmarked {
    pub(super) fn count(mut self) -> Result<u64> {
        std::iter::from_fn(|| self.pop().transpose()).map(|oid| oid.map(|_| 1)).sum()
    }

    pub(super) fn pop(&mut self) -> Result<Option<ObjectId>> {
        while let Some(id) = self.objects.pop()? {
            ObjectTable::check_not_cancelled()?;
            if !self.marked.seek(&id)? {
                return Ok(Some(decode(&id)));
            }
        }
        Ok(None)
    }
}

/// A file with a shared inode.
pub(super) struct LinkedFile {
    pub(super) shared: ObjectId,
    /// That of one of its names.
    pub(super) entry: Inode,
    pub(super) count: u32,
}

pub(super) struct LinkedFiles(Sorted<NAME_BYTES>);

impl LinkedFiles {
    pub(super) fn pop(&mut self) -> Result<Option<LinkedFile>> {
        ObjectTable::check_not_cancelled()?;
        let Some(first) = self.0.pop()? else { return Ok(None) };
        let entry = Inode::unpack(first.last_chunk().expect("a record ends with an entry"));
        let mut file = LinkedFile { shared: decode(&first), entry, count: 1 };
        while self.0.peek().is_some_and(|next| decode(next) == file.shared) {
            self.0.pop()?;
            file.count = file.count.saturating_add(1);
        }
        Ok(Some(file))
    }
}
