//! Where the inodes were that the kernel has forgotten. A file handle has only the number ([`crate::ops::file_handles`]).

use daos_common::ObjectId;
use daos_dfs::layout::location::Location;
use std::collections::BTreeMap;

/// Inodes that are remembered, at about 150 bytes each: by every mount, and by one whose file handles are used.
const LIMIT: usize = 1 << 16;
const EXPORTED_LIMIT: usize = 1 << 22;

/// The way back to an inode.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Trail {
    /// An object of the container whose root has this number.
    Entry { root: u64, oid: ObjectId, last_seen: Location },
    /// The root of a container or snapshot, under a name in the directory with this number.
    Root { parent: u64, name: Vec<u8> },
}

/// Trails by inode number.
#[derive(Default)]
pub struct Forgotten {
    trails: BTreeMap<u64, Trail>,
    is_exported: bool,
}

impl Forgotten {
    pub fn note(&mut self, number: u64, trail: Trail) {
        let limit = if self.is_exported { EXPORTED_LIMIT } else { LIMIT };
        if self.trails.len() >= limit && !self.trails.contains_key(&number) {
            // Any one, as numbers are scattered; but no root, which many others need.
            let next = self.trails.range(number..).chain(&self.trails).take(8);
            let (&victim, _) = next.min_by_key(|(_, trail)| matches!(trail, Trail::Root { .. })).expect("it is full");
            self.trails.remove(&victim);
        }
        self.trails.insert(number, trail);
    }

    pub fn get(&mut self, number: u64) -> Option<Trail> {
        self.is_exported = true;
        self.trails.get(&number).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: it stays small until a handle is used, and keeps roots and the newest entry.
    #[test]
    fn it_is_bounded() {
        let entry = Trail::Entry { root: 1, oid: ObjectId::default(), last_seen: Location::default() };
        let mut forgotten = Forgotten::default();
        forgotten.note(0, Trail::Root { parent: 1, name: Vec::new() });
        let last = 2 * LIMIT as u64;
        (1..=last).for_each(|number| forgotten.note(number, entry.clone()));
        assert_eq!(forgotten.trails.len(), LIMIT);
        assert!(forgotten.get(0).is_some() && forgotten.get(last).is_some());
        forgotten.note(last + 1, entry);
        assert_eq!(forgotten.trails.len(), LIMIT + 1);
    }
}
