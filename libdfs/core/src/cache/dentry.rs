//! Dentry cache: what the entries of files and directories held when this mount last saw them.
//!
//! It saves round trips and is never trusted. An object is asked for its size, or for the next name of a path, in parallel with the read
//! of its entry ([`crate::ops::walk`]). A removal or rename is sent at once, with the cached entry as a precondition that the engine checks
//! ([`crate::ops::names`]).
//!
//! Cost: 130 bytes for each entry, below 2 MiB in all.

use crate::layout::entry::Inode;
use daos_common::ObjectId;
use rustc_hash::FxHashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A mount remembers the last so many entries at least, and twice as many at most. A table of 8192 places is full with these.
const ENTRIES: usize = 7168;

/// A file or directory as its entry described it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// Its inode.
    pub inode: Inode,
    /// As far as this mount knows, the entry holds just these bytes; else it only names the same object.
    pub is_exact: bool,
    /// The same, but also of a file with several names, whose attributes aren't in its entries.
    pub is_verbatim: bool,
}

/// Entries by their hashes: the newer ones, and those that go when these are [`ENTRIES`]. None is in both.
#[derive(Default)]
pub struct DentryCache(Mutex<[FxHashMap<u64, Known>; 2]>);

impl DentryCache {
    /// Remembers what an entry names, if that is a file or a directory.
    pub fn note(&self, parent: ObjectId, name: &[u8], inode: &Inode) {
        // Of a file with several names it may be the inode that they share.
        self.insert(parent, name, inode, inode.shared().is_none());
    }

    /// As [`DentryCache::note`], of the very bytes that an entry or a shared inode holds.
    pub fn note_verbatim(&self, parent: ObjectId, name: &[u8], inode: &Inode) {
        self.insert(parent, name, inode, true);
    }

    fn insert(&self, parent: ObjectId, name: &[u8], inode: &Inode, is_verbatim: bool) {
        if !matches!(inode.kind(), libc::S_IFREG | libc::S_IFDIR) {
            return self.forget(parent, name);
        }
        let (hash, [newer, older]) = (hash(parent, name), &mut *self.tables());
        older.remove(&hash);
        newer.insert(
            hash,
            Known { inode: inode.clone(), is_exact: is_verbatim && inode.shared().is_none(), is_verbatim },
        );
        if newer.len() >= ENTRIES {
            std::mem::swap(newer, older);
            newer.clear();
        }
    }

    /// Takes note of what reading an entry has found, or that there is none.
    pub fn learn(&self, parent: ObjectId, name: &[u8], found: Option<&Inode>) {
        match found {
            Some(inode) => self.note_verbatim(parent, name, inode),
            None => self.forget(parent, name),
        }
    }

    /// Takes note that this mount changes an entry's attributes.
    pub fn doubt(&self, parent: ObjectId, name: &[u8]) {
        let hash = hash(parent, name);
        for known in self.tables().iter_mut().filter_map(|table| table.get_mut(&hash)) {
            known.is_exact = false;
            known.is_verbatim = false;
        }
    }

    /// What an entry named when it was last seen.
    pub fn get(&self, parent: ObjectId, name: &[u8]) -> Option<Known> {
        let hash = hash(parent, name);
        self.tables().iter().find_map(|table| table.get(&hash)).cloned()
    }

    /// As [`DentryCache::get`], and forgets it.
    pub fn take(&self, parent: ObjectId, name: &[u8]) -> Option<Known> {
        let hash = hash(parent, name);
        self.tables().iter_mut().find_map(|table| table.remove(&hash))
    }

    /// As [`DentryCache::take`], if the very bytes are known.
    pub fn take_verbatim(&self, parent: ObjectId, name: &[u8]) -> Option<Inode> {
        self.take(parent, name).filter(|known| known.is_verbatim).map(|known| known.inode)
    }

    /// Forgets what an entry named.
    pub fn forget(&self, parent: ObjectId, name: &[u8]) {
        self.take(parent, name);
    }

    fn tables(&self) -> MutexGuard<'_, [FxHashMap<u64, Known>; 2]> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn hash(parent: ObjectId, name: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (parent.lo, parent.hi, name).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: ObjectId = ObjectId { lo: 1, hi: 2 };

    fn inode(mode: u32, lo: u64) -> Inode {
        Inode { mode, oid: ObjectId { lo, hi: 0 }, ..Inode::default() }
    }

    /// Aim: an entry finds the last file that it named, until it names something else; no other entry finds one.
    #[test]
    fn files_are_found_by_their_entries() {
        let expected = DentryCache::default();
        expected.note(PARENT, b"a", &inode(libc::S_IFREG, 7));
        expected.note(PARENT, b"a", &inode(libc::S_IFREG, 8));
        assert_eq!(
            expected.get(PARENT, b"a"),
            Some(Known { inode: inode(libc::S_IFREG, 8), is_exact: true, is_verbatim: true })
        );
        assert_eq!((expected.get(PARENT, b"b"), expected.get(ObjectId { lo: 2, hi: 1 }, b"a")), (None, None));
        expected.doubt(PARENT, b"a");
        assert_eq!(
            expected.get(PARENT, b"a"),
            Some(Known { inode: inode(libc::S_IFREG, 8), is_exact: false, is_verbatim: false })
        );
        expected.note(PARENT, b"a", &inode(libc::S_IFLNK, 9));
        assert_eq!(expected.get(PARENT, b"a"), None);
    }

    /// Aim: the last files are all remembered, each once, and old ones go.
    #[test]
    fn the_last_files_are_remembered() {
        let (expected, file) = (DentryCache::default(), inode(libc::S_IFREG, 7));
        let numbers = 0..3 * ENTRIES + 100;
        numbers.clone().chain([3 * ENTRIES - 1]).for_each(|number| expected.note(PARENT, &number.to_le_bytes(), &file));
        let is_taken = |number: usize| expected.take(PARENT, &number.to_le_bytes()).is_some();
        assert!(numbers.clone().rev().take(ENTRIES).all(|number| is_taken(number) && !is_taken(number)));
        assert!(!numbers.rev().skip(2 * ENTRIES).any(is_taken));
    }
}
