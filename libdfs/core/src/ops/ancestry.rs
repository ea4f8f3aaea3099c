//! Ancestry of directories: finds a directory's path, and keeps a rename from making a cycle.
//!
//! Entries lead down only. Each mount remembers in which entry it last saw each directory, and a rename leaves a record of the new one
//! ([`crate::layout::location`]). Following these up to the root, each read again, gives a directory's path, and shows whether a directory
//! would move below itself. Where both have gaps, the tree is searched from above instead.
//!
//! Cost: a message for each directory on the way to the root. A search reads everything below the directory where it begins.

use super::tree::{BATCH, walk};
use crate::cache::parents::SEEN_MAX;
use crate::errno::{Errno, Result};
use crate::inode::links::Home;
use crate::inode::moves;
use crate::layout::entry;
use crate::layout::entry::Inode;
use crate::layout::filter::{EVERYTHING, list};
use crate::layout::location::Location;
use crate::mount::dfs::Dfs;
use crate::mount::node::Node;
use crate::ops::attr;
use daos_api::{Anchor, Object, ObjectMode, TxRef};
use daos_common::ObjectId;
use std::collections::HashSet;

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
    let above = dfs.parents.chain(location.parent);
    [vec![location], above].concat()
}

/// Takes note of the ancestors in a chain of [`chain_of`].
pub fn learn(dfs: &Dfs, chain: &[Location]) {
    if let [own, above @ ..] = chain {
        dfs.parents.learn(own.parent, above);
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
        return Ok(Some((dfs.root.duplicate(dfs, dfs.root.flags)?, attr::root_inode(dfs)?)));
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
pub(crate) fn check_not_below(dfs: &Dfs, tx: TxRef, directory: ObjectId, new_parent: ObjectId) -> Result<()> {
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
pub(crate) fn seen_in(dfs: &Dfs, tx: TxRef, directory: ObjectId) -> Result<Option<(ObjectId, Entry)>> {
    let Some(Location { parent, name }) = dfs.parents.table().get(&directory).cloned() else { return Ok(None) };
    let inode = entry::fetch(&Object::open(dfs.cont, parent, ObjectMode::ReadOnly)?, tx, &name)?;
    Ok(inode.filter(|inode| inode.oid == directory).map(|inode| (parent, Entry { name, inode })))
}

/// As [`seen_in`], also where another client has moved it to.
fn recorded_in(dfs: &Dfs, directory: ObjectId) -> Result<Option<(ObjectId, Entry)>> {
    if let Some(found) = seen_in(dfs, dfs.tx, directory)? {
        return Ok(Some(found));
    }
    let chain = moves::read(dfs, dfs.tx, directory)?;
    let Some(own) = chain.first() else { return Ok(None) };
    dfs.parents.note(directory, own.parent, &own.name);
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
            let entries = list(dfs.cont, dfs.tx, &object, &EVERYTHING, &mut anchor, BATCH, &mut 0)?;
            for (name, inode) in entries.into_iter().filter(|(_, inode)| inode.kind() == libc::S_IFDIR) {
                dfs.parents.note(inode.oid, parent, &name);
                if inode.oid == wanted {
                    return Ok(Some((parent, Entry { name, inode })));
                }
                pending.extend(visited.insert(inode.oid).then_some(inode.oid));
            }
        }
    }
    Ok(None)
}
