//! Which file an entry most likely names: it can be asked for its size at the same time as the entry is read. What the
//! entry says then counts.

use crate::entry::Inode;
use daos_common::ObjectId;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, PoisonError};

/// A mount remembers files in so many sets of [`WAYS`]; in a full one a new file takes the place of the oldest.
const SETS: usize = 2048;
/// With one, a ninth of a thousand files would meet another, and cost a second round trip each time.
const WAYS: usize = 4;

/// Files with the hashes of their entries, the newest first.
type Set = [Option<(u64, File)>; WAYS];

/// A file as its entry described it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct File {
    /// Its object.
    pub oid: ObjectId,
    /// Its chunk size; 0 for the container's.
    pub chunk_bytes: u64,
}

/// Files by what their entries hash to.
#[derive(Default)]
pub struct Expected(Mutex<Vec<Set>>);

impl Expected {
    /// Remembers what an entry names, if that is a file.
    pub fn note(&self, parent: ObjectId, name: &[u8], inode: &Inode) {
        if inode.kind() != libc::S_IFREG {
            return;
        }
        let hash = hash(parent, name);
        let mut files = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        files.resize(SETS, Set::default());
        let set = &mut files[hash as usize % SETS];
        let replaced = set.iter().flatten().position(|(known, _)| *known == hash).unwrap_or(WAYS - 1);
        set.copy_within(..replaced, 1);
        set[0] = Some((hash, File { oid: inode.oid, chunk_bytes: inode.chunk_bytes }));
    }

    /// The file that an entry named when it was last seen.
    pub fn get(&self, parent: ObjectId, name: &[u8]) -> Option<File> {
        let hash = hash(parent, name);
        let files = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        files.get(hash as usize % SETS)?.iter().flatten().find(|(known, _)| *known == hash).map(|(_, file)| *file)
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

    /// Aim: a file is found by its entry, whatever came after it; no other entry, and no directory, finds one.
    #[test]
    fn files_are_found_by_their_entries() {
        let (expected, parent) = (Expected::default(), ObjectId { lo: 1, hi: 2 });
        let inode = |mode, lo| Inode { mode, oid: ObjectId { lo, hi: 0 }, chunk_bytes: lo, ..Inode::default() };
        assert_eq!(expected.get(parent, b"a"), None);
        expected.note(parent, b"a", &inode(libc::S_IFREG, 7));
        expected.note(parent, b"a", &inode(libc::S_IFREG, 8));
        expected.note(parent, b"d", &inode(libc::S_IFDIR, 9));
        let file = File { oid: ObjectId { lo: 8, hi: 0 }, chunk_bytes: 8 };
        assert_eq!(expected.get(parent, b"a"), Some(file));
        let others = [(parent, &b"d"[..]), (parent, b"b"), (ObjectId { lo: 2, hi: 1 }, b"a")];
        assert!(others.into_iter().all(|(parent, name)| expected.get(parent, name).is_none()));
    }

    /// Aim: the files of a large directory hardly take each other's places.
    #[test]
    fn a_thousand_files_are_remembered() {
        let (expected, parent) = (Expected::default(), ObjectId { lo: 1, hi: 2 });
        let (inode, names) = (Inode { mode: libc::S_IFREG, ..Inode::default() }, (0..1000).map(u32::to_le_bytes));
        names.clone().for_each(|name| expected.note(parent, &name, &inode));
        assert!(names.filter(|name| expected.get(parent, name).is_none()).count() < 10);
    }
}
