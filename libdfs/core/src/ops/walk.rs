//! Path walk with readahead: reads the entries along a path in one round trip, as far as the dentry cache has its directories.
//!
//! The next name is looked up in the cached directory before that directory's own entry has arrived. The answer counts only if that entry
//! equals the cached one byte for byte. Every rename changes an entry's ctime, so it has then been in place all the time, and the order of
//! the two reads doesn't matter.

use super::attr;
use super::attr::{Stat, Told};
use crate::errno::Result;
use crate::layout::entry;
use crate::layout::entry::{Inode, check_name};
use crate::mount::dfs::Dfs;
use crate::mount::node::Node;
use daos_api::{Object, ObjectMode};
use daos_common::ObjectId;

/// Directories that are presumed at once. Each takes room on the caller's stack.
const AHEAD_MAX: usize = 15;

/// An entry's inode, and the target of a symlink; `None` when there is no such entry.
pub type Entry = Option<(Inode, Vec<u8>)>;

/// Serves one walk along a path: what it has read ahead is too old for another.
#[derive(Default)]
pub struct Reader {
    wants_stat: bool,
    /// Directory, name and outcome of the entries to come, the next one last.
    ahead: Vec<(ObjectId, Vec<u8>, Result<Entry>)>,
    told: Option<Told>,
}

impl Reader {
    /// One that also asks for size and time of what it expects at the end, for [`Reader::stat`].
    pub fn for_stat() -> Reader {
        Reader { wants_stat: true, ..Reader::default() }
    }

    /// Whether it is one of [`Reader::for_stat`].
    pub fn wants_stat(&self) -> bool {
        self.wants_stat
    }

    /// The entry `name` of a directory. `behind` are the names that will be asked for after it.
    ///
    /// # Errors
    /// ENOTDIR; as [`crate::layout::entry::fetch_following`].
    pub fn entry<'a>(
        &mut self,
        dfs: &Dfs,
        parent: &Node,
        name: &[u8],
        mut behind: impl Iterator<Item = &'a [u8]>,
    ) -> Result<Entry> {
        if let Some((.., entry)) = self.ahead.pop_if(|(directory, next, _)| *directory == parent.oid && next == name) {
            return entry;
        }
        self.discard();
        self.read(dfs, (parent.oid, &parent.directory()?.object), name, &mut behind, AHEAD_MAX)
    }

    /// The attributes of what the path has led to; a round trip unless that was expected.
    ///
    /// # Errors
    /// As [`crate::ops::attr::of_inode`].
    pub fn stat(&mut self, dfs: &Dfs, inode: &Inode, open: Option<&Node>) -> Result<Stat> {
        attr::of_told(dfs, inode, self.told.take(), open)
    }

    fn read(
        &mut self,
        dfs: &Dfs,
        (oid, directory): (ObjectId, &Object),
        name: &[u8],
        behind: &mut dyn Iterator<Item = &[u8]>,
        room: usize,
    ) -> Result<Entry> {
        let next = behind.next();
        let seen = || dfs.dentries.get(oid, name).map(|known| known.inode);
        let alone = || read_alone(dfs, (oid, directory), name);
        let Some(next) = next else {
            if !self.wants_stat {
                return alone();
            }
            let seen = seen();
            if attr::may_be_beside(dfs, oid, seen.as_ref()) {
                let found;
                (found, self.told) = attr::fetch_with_head(directory, name);
                return with_target(dfs, (oid, directory), name, found?);
            }
            let (entry, told) = attr::ask_beside(dfs, seen.as_ref(), alone);
            self.told = told;
            return entry;
        };
        let expected = (room > 0 && next != b".." && check_name(next).is_ok()).then(seen).flatten();
        let Some(expected) = expected.filter(|inode| inode.kind() == libc::S_IFDIR) else { return alone() };
        let Ok(below) = Object::open(dfs.cont, expected.oid, ObjectMode::ReadOnly) else { return alone() };
        let read_on = || self.read(dfs, (expected.oid, &below), next, behind, room - 1);
        let (following, found) = entry::fetch_beside(directory, dfs.tx, name, read_on);
        let found = found?;
        if found.as_ref() == Some(&expected) {
            self.ahead.push((expected.oid, next.to_vec(), following));
        } else {
            self.discard();
        }
        with_target(dfs, (oid, directory), name, found)
    }

    fn discard(&mut self) {
        self.ahead.clear();
        self.told = None;
    }
}

/// The entry of an inode that was read without a symlink's target.
fn with_target(dfs: &Dfs, (oid, directory): (ObjectId, &Object), name: &[u8], found: Option<Inode>) -> Result<Entry> {
    dfs.dentries.learn(oid, name, found.as_ref());
    match found {
        Some(inode) if inode.kind() == libc::S_IFLNK => read_alone(dfs, (oid, directory), name),
        found => Ok(found.map(|inode| (inode, Vec::new()))),
    }
}

// Its room for a symlink's target is not to be in each level of `read`.
#[inline(never)]
fn read_alone(dfs: &Dfs, (oid, directory): (ObjectId, &Object), name: &[u8]) -> Result<Entry> {
    let entry = entry::fetch_following(directory, dfs.tx, name)?;
    dfs.dentries.learn(oid, name, entry.as_ref().map(|(inode, _)| inode));
    Ok(entry)
}
