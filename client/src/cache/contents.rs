//! What is cached under one lease, and how the holder's own writes change it.

use daos_common::{Epoch, Key, ObjectId};
use daos_wire::entries::{Entry, INODE_AKEY, INODE_BYTES, VALUE_MAX_BYTES};
use daos_wire::stream::Times;
use rustc_hash::FxHashMap;
use std::sync::{Arc, LazyLock};

/// Memory of an item beside its keys and values.
const ITEM_BYTES: usize = 160;
/// A directory is read ahead at its second miss, and then after so many more each time.
const MISSES_PER_SCAN: u32 = 8;

static MISSING: LazyLock<Arc<Entry>> = LazyLock::new(Arc::default);

/// Size and time of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FileStat {
    pub(crate) size: u64,
    pub(crate) max_epoch: Epoch,
    pub(crate) stored: u64,
    /// The chunk size that the size was computed with; `None` for a head.
    pub(crate) chunk_cells: Option<u64>,
}

/// Where the read-ahead of a directory goes on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Cursor {
    pub(crate) group: u32,
    pub(crate) anchor: Key,
}

/// The contents of a directory, a file's body, or a family of heads.
#[derive(Default)]
pub(crate) struct Contents {
    entries: FxHashMap<Key, Slot>,
    cursor: Cursor,
    /// Names without a slot don't exist.
    is_complete: bool,
    misses: u32,
    pub(crate) files: FxHashMap<ObjectId, FileStat>,
    pub(crate) times: Option<Times>,
    /// Memory, without regard to what was removed.
    pub(crate) bytes: usize,
}

enum Slot {
    Known(Arc<Entry>),
    Unknown,
    /// So many writes are under way; their order isn't known once there have been two.
    Written {
        count: u32,
        have_overlapped: bool,
    },
}

/// What a write does to a dkey.
pub(crate) enum Edit {
    /// It makes it, and fails if it exists.
    Create,
    Punch,
    PunchAkey(Key),
    /// A single value.
    Set(Key, Key),
    /// Bytes of the inode from an offset on.
    Patch(u64, Key),
    Other,
}

/// The write of one dkey, while it is under way.
pub(crate) struct EntryWrite {
    pub(crate) name: Key,
    pub(crate) edits: Vec<Edit>,
    pub(crate) before: Option<Arc<Entry>>,
}

impl Contents {
    /// An entry, which has no akeys if it doesn't exist.
    pub(crate) fn entry(&self, name: &Key) -> Option<Arc<Entry>> {
        match self.entries.get(name) {
            Some(Slot::Known(entry)) => Some(entry.clone()),
            None if self.is_complete => Some(MISSING.clone()),
            _ => None,
        }
    }

    /// Counts a miss; where to read ahead, if it is time for that.
    pub(crate) fn note_miss(&mut self) -> Option<Cursor> {
        self.misses = self.misses.wrapping_add(1);
        (!self.is_complete && self.misses % MISSES_PER_SCAN == 2).then(|| self.cursor.clone())
    }

    /// Stores what was read of an entry. No write is under way.
    pub(crate) fn put_entry(&mut self, name: Key, entry: Option<Arc<Entry>>) {
        if self.is_complete && entry.as_ref().is_some_and(|entry| entry.akeys.is_empty()) {
            self.entries.remove(&name);
            return;
        }
        let akeys = entry.iter().flat_map(|entry| &entry.akeys);
        let bytes = akeys.map(|(akey, value)| ITEM_BYTES + akey.len() + value.as_deref().map_or(0, <[u8]>::len));
        let bytes = ITEM_BYTES + name.len() + bytes.sum::<usize>();
        if !matches!(self.entries.insert(name, entry.map_or(Slot::Unknown, Slot::Known)), Some(Slot::Known(_))) {
            self.bytes += bytes;
        }
    }

    pub(crate) fn put_file(&mut self, file: ObjectId, stat: FileStat) {
        self.bytes += if self.files.insert(file, stat).is_none() { ITEM_BYTES } else { 0 };
    }

    /// Notes that all entries from one cursor to the next were stored; `None` is the end.
    pub(crate) fn advance(&mut self, from: &Cursor, to: Option<Cursor>) {
        match to {
            _ if self.cursor != *from => {}
            Some(to) => self.cursor = to,
            None => self.is_complete = true,
        }
    }

    /// Takes an entry out until its write has ended.
    pub(crate) fn begin_write(&mut self, write: &mut EntryWrite) {
        write.before = self.entry(&write.name);
        let slot = self.entries.entry(write.name.clone()).or_insert(Slot::Unknown);
        *slot = match *slot {
            Slot::Written { count, .. } => Slot::Written { count: count + 1, have_overlapped: true },
            _ => Slot::Written { count: 1, have_overlapped: false },
        };
    }

    /// Puts it back, changed if the write was committed. Whether that has made or punched the dkey, if that is known.
    pub(crate) fn end_write(&mut self, write: &EntryWrite, is_committed: bool) -> Option<bool> {
        let Some(Slot::Written { count, have_overlapped }) = self.entries.get_mut(&write.name) else {
            unreachable!("a write has its slot until the contents are dropped");
        };
        *count -= 1;
        let (is_last, is_alone) = (*count == 0, !*have_overlapped);
        let after = (is_committed && is_alone).then(|| write.outcome()).flatten();
        let changes_keys = after.as_ref().and_then(|after| write.changes_keys(after));
        if is_last {
            self.put_entry(write.name.clone(), after.map(Arc::new));
        }
        changes_keys
    }
}

impl EntryWrite {
    fn outcome(&self) -> Option<Entry> {
        let mut entry = self.before.as_deref().cloned();
        for edit in &self.edits {
            entry = match edit {
                Edit::Create | Edit::Punch => Some(Entry::default()),
                edit => entry.and_then(|entry| apply(entry, edit)),
            };
        }
        entry
    }

    fn changes_keys(&self, after: &Entry) -> Option<bool> {
        let has = |wanted: fn(&Edit) -> bool| self.edits.iter().any(wanted);
        let existed = self.before.as_ref().map(|before| !before.akeys.is_empty());
        match (existed, !after.akeys.is_empty(), has(|edit| matches!(edit, Edit::Punch))) {
            (_, true, false) if has(|edit| matches!(edit, Edit::Create)) => Some(true),
            (Some(true), true, false) => Some(false),
            (Some(false), true, _) | (Some(true), false, true) => Some(true),
            _ => None,
        }
    }
}

fn apply(mut entry: Entry, edit: &Edit) -> Option<Entry> {
    let (akey, value) = match edit {
        Edit::PunchAkey(akey) => {
            entry.akeys.retain(|(name, _)| name != akey);
            return Some(entry);
        }
        Edit::Set(akey, value) => (akey.clone(), (value.len() <= VALUE_MAX_BYTES).then(|| value.clone())),
        Edit::Patch(0, bytes) if bytes.len() == INODE_BYTES => (INODE_AKEY.into(), Some(bytes.clone())),
        Edit::Patch(at, bytes) => {
            let (mut inode, at) = (entry.value(INODE_AKEY)?.to_vec(), usize::try_from(*at).ok()?);
            inode.get_mut(at..at.checked_add(bytes.len())?)?.copy_from_slice(bytes);
            (INODE_AKEY.into(), Some(inode.into()))
        }
        Edit::Create | Edit::Punch | Edit::Other => return None,
    };
    entry.akeys.retain(|(name, _)| *name != akey);
    entry.akeys.push((akey, value));
    Some(entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(contents: &mut Contents, edits: Vec<Edit>) -> EntryWrite {
        let mut write = EntryWrite { name: b"name".into(), edits, before: None };
        contents.begin_write(&mut write);
        write
    }

    fn inode(contents: &Contents) -> Option<Vec<u8>> {
        Some(contents.entry(&b"name".into())?.value(INODE_AKEY)?.to_vec())
    }

    /// Aim: own writes keep an entry known, and tell whether the directory's names have changed.
    #[test]
    fn writes_go_through() {
        let mut contents = Contents::default();
        contents.advance(&Cursor::default(), None);
        let write = begin(&mut contents, vec![Edit::Patch(0, (&[1; INODE_BYTES]).into())]);
        assert_eq!(inode(&contents), None);
        assert_eq!(contents.end_write(&write, true), Some(true));
        let write = begin(&mut contents, vec![Edit::Patch(1, (&[7]).into())]);
        assert_eq!(contents.end_write(&write, true), Some(false));
        assert_eq!(inode(&contents).unwrap()[..3], [1, 7, 1]);
        let write = begin(&mut contents, vec![Edit::Punch]);
        assert_eq!(contents.end_write(&write, true), Some(true));
        assert_eq!(inode(&contents), Some(Vec::new()));
    }

    /// Aim: an entry is read anew after a write that failed, and after writes whose order isn't known.
    #[test]
    fn doubtful_writes_drop_the_entry() {
        let mut contents = Contents::default();
        contents.advance(&Cursor::default(), None);
        let write = begin(&mut contents, vec![Edit::Punch]);
        assert_eq!((contents.end_write(&write, false), inode(&contents)), (None, None));
        let (first, second) = (begin(&mut contents, vec![Edit::Punch]), begin(&mut contents, vec![Edit::Punch]));
        contents.end_write(&first, true);
        contents.end_write(&second, true);
        assert_eq!(inode(&contents), None);
    }
}
