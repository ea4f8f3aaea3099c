//! Which directories are above another one.
//!
//! Entries lead down only. Each mount remembers in which entry it last saw each directory, and a rename leaves a record of the new one
//! ([`crate::location`]). Following these up to the root, each read again, gives a directory's path, and shows whether a directory
//! would move below itself. Where both have gaps, the tree is searched from above instead.
//!
//! Cost: a message for each directory on the way to the root. A search reads everything below the directory where it begins.

use crate::entry::{self, Inode};
use crate::errno::{Errno, Result};
use crate::filter::{EVERYTHING, list};
use crate::links::Home;
use crate::location::{self, Location};
use crate::mount::Dfs;
use crate::node::Node;
use crate::tree::{BATCH, walk};
use daos_api::{Anchor, Object, ObjectMode};
use daos_common::ObjectId;
use daos_sys as sys;
use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Directories that a mount remembers; with one more it begins anew.
const SEEN_MAX: usize = 1 << 16;
/// Longest chain that is handed on: a stored one has no space for more.
const CHAIN_MAX: usize = 170;

/// The entries in which directories were last seen.
#[derive(Default)]
pub(crate) struct Seen(Mutex<HashMap<ObjectId, Location>>);

impl Seen {
    /// Remembers a directory's entry.
    pub fn note(&self, directory: ObjectId, parent: ObjectId, name: &[u8]) {
        let mut seen = self.table();
        if seen.get(&directory).is_some_and(|known| known.parent == parent && known.name == name) {
            return;
        }
        if seen.len() >= SEEN_MAX {
            seen.clear();
        }
        seen.insert(directory, Location::new(parent, name));
    }

    /// Remembers the new entry of what has moved, if it is a directory that was seen.
    pub fn follow(&self, moved: ObjectId, parent: ObjectId, name: &[u8]) {
        if let Some(location) = self.table().get_mut(&moved) {
            *location = Location::new(parent, name);
        }
    }

    /// The locations of a directory and its ancestors, as far as they were seen.
    pub fn chain(&self, directory: ObjectId) -> Vec<Location> {
        let seen = self.table();
        std::iter::successors(seen.get(&directory), |below| seen.get(&below.parent)).take(CHAIN_MAX).cloned().collect()
    }

    /// Takes the locations of a directory's chain for those directories that were not seen.
    pub fn learn(&self, mut directory: ObjectId, chain: &[Location]) {
        let mut seen = self.table();
        for location in chain {
            seen.entry(directory).or_insert_with(|| location.clone());
            directory = location.parent;
        }
    }

    fn table(&self) -> MutexGuard<'_, HashMap<ObjectId, Location>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A name and what stands there.
pub(crate) struct Entry {
    /// The name.
    pub name: Vec<u8>,
    /// The inode.
    pub inode: Inode,
}

/// The location of a node and those of its ancestors, as far as this mount knows them: what another process needs for [`learn`].
pub fn chain_of(dfs: &Dfs, node: &Node) -> Vec<Location> {
    let location = node.location();
    let above = dfs.seen.chain(location.parent);
    [vec![location], above].concat()
}

/// Takes note of the ancestors in a chain of [`chain_of`].
pub fn learn(dfs: &Dfs, chain: &[Location]) {
    if let [own, above @ ..] = chain {
        dfs.seen.learn(own.parent, above);
    }
}

/// The directory that holds an open node now, opened as the root is, and its inode. The root has none.
///
/// # Errors
/// ENOENT: that directory was removed.
pub fn parent_of(dfs: &Dfs, node: &Node) -> Result<Option<(Node, Inode)>> {
    if node.oid == dfs.root.oid {
        return Ok(None);
    }
    // A removed directory still has the parent that it was removed from.
    let is_removed = match Home::find(dfs, dfs.tx, node, ObjectMode::ReadOnly) {
        Err(Errno(libc::ENOENT)) => true,
        found => found.map(|_| false)?,
    };
    let parent = node.location().parent;
    if parent == dfs.root.oid {
        return Ok(Some((dfs.root.duplicate(dfs, dfs.root.flags)?, crate::attr::root_inode(dfs)?)));
    }
    let found = if is_removed { recorded_in(dfs, parent)? } else { Some(entry_of(dfs, parent)?) };
    let (above, Entry { name, inode }) = found.ok_or(Errno(libc::ENOENT))?;
    Ok(Some((Node::from_inode(dfs, above, &name, &inode, Vec::new(), dfs.root.flags)?, inode)))
}

/// The path of an open node from the root, as it is now: empty for the root, else `/a/b`. A file with several names has the one by
/// which it was opened.
///
/// # Errors
/// ENOENT: it was removed; ELOOP: directories moved in a circle meanwhile.
pub fn path_of(dfs: &Dfs, node: &Node) -> Result<Vec<u8>> {
    if node.oid == dfs.root.oid {
        return Ok(Vec::new());
    }
    if Home::find(dfs, dfs.tx, node, ObjectMode::ReadOnly)?.1.links() == 0 {
        return Errno::err(libc::ENOENT);
    }
    let Location { mut parent, name } = node.location();
    let mut names = vec![name];
    while parent != dfs.root.oid {
        if names.len() > SEEN_MAX {
            return Errno::err(libc::ELOOP);
        }
        let (above, entry) = entry_of(dfs, parent)?;
        names.push(entry.name);
        parent = above;
    }
    Ok(names.iter().rev().flat_map(|name| [b"/", &name[..]].concat()).collect())
}

/// Refuses a new parent that is the directory itself or below it. In a transaction it holds at the commit too.
///
/// # Errors
/// EINVAL: it is; what reading gives.
pub(crate) fn check_not_below(
    dfs: &Dfs,
    tx: sys::daos_handle_t,
    directory: ObjectId,
    new_parent: ObjectId,
) -> Result<()> {
    let mut at = new_parent;
    // Names that change meanwhile could lead round in a circle: the memory's size is a bound that no tree reaches.
    for _ in 0..SEEN_MAX {
        if at == directory {
            return Errno::err(libc::EINVAL);
        }
        if at == dfs.root.oid {
            return Ok(());
        }
        let Some((parent, _)) = seen_in(dfs, tx, at)? else { break };
        at = parent;
    }
    walk(dfs, tx, directory, &mut |_, inode| if inode.oid == new_parent { Errno::err(libc::EINVAL) } else { Ok(()) })
}

/// The directory above one, and the entry there. `None`: this mount has not seen it, or it has moved since.
///
/// # Errors
/// What reading gives.
pub(crate) fn seen_in(dfs: &Dfs, tx: sys::daos_handle_t, directory: ObjectId) -> Result<Option<(ObjectId, Entry)>> {
    let Some(Location { parent, name }) = dfs.seen.table().get(&directory).cloned() else { return Ok(None) };
    let inode = entry::fetch(&Object::open(dfs.cont, parent, ObjectMode::ReadOnly)?, tx, &name)?;
    Ok(inode.filter(|inode| inode.oid == directory).map(|inode| (parent, Entry { name, inode })))
}

/// As [`seen_in`], also where another client has moved it to.
fn recorded_in(dfs: &Dfs, directory: ObjectId) -> Result<Option<(ObjectId, Entry)>> {
    if let Some(found) = seen_in(dfs, dfs.tx, directory)? {
        return Ok(Some(found));
    }
    let chain = location::read(dfs, dfs.tx, directory)?;
    let Some(own) = chain.first() else { return Ok(None) };
    dfs.seen.note(directory, own.parent, &own.name);
    learn(dfs, &chain);
    seen_in(dfs, dfs.tx, directory)
}

/// As [`recorded_in`] of a directory that is known to exist; searches for it if need be.
fn entry_of(dfs: &Dfs, directory: ObjectId) -> Result<(ObjectId, Entry)> {
    match recorded_in(dfs, directory)? {
        Some(found) => Ok(found),
        None => search(dfs, directory)?.ok_or(Errno(libc::ENOENT)),
    }
}

/// Looks for a directory's entry from the root down, and notes the directories on the way.
fn search(dfs: &Dfs, wanted: ObjectId) -> Result<Option<(ObjectId, Entry)>> {
    let (mut pending, mut visited) = (std::collections::VecDeque::from([dfs.root.oid]), HashSet::new());
    while let Some(parent) = pending.pop_front() {
        let (object, mut anchor) = (Object::open(dfs.cont, parent, ObjectMode::ReadOnly)?, Anchor::default());
        while !anchor.is_eof() {
            let entries = list(dfs, dfs.tx, &object, &EVERYTHING, &mut anchor, BATCH, &mut 0)?;
            for (name, inode) in entries.into_iter().filter(|(_, inode)| inode.kind() == libc::S_IFDIR) {
                dfs.seen.note(inode.oid, parent, &name);
                if inode.oid == wanted {
                    return Ok(Some((parent, Entry { name, inode })));
                }
                pending.extend(visited.insert(inode.oid).then_some(inode.oid));
            }
        }
    }
    Ok(None)
}
