//! Reading directories.
//!
//! Names alone are listed ahead ([`daos_api::Object::open_directory`]): what other mounts change while a listing goes on may be a tenth
//! of a second late in it.

use super::attr;
use super::attr::Stat;
use super::tree::BATCH;
use crate::errno::{Errno, Result};
use crate::inode::links;
use crate::layout::entry::{Inode, NAME_MAX};
use crate::layout::filter::{EVERYTHING, list};
use crate::mount::dfs::Dfs;
use crate::mount::node::Node;
use daos_api::{Anchor, Keys, Object};
use daos_common::ObjectId;

/// Lists up to `limit` names from the anchor on; fewer only at the end.
///
/// # Errors
/// ENOTDIR; what listing gives.
pub fn read(dfs: &Dfs, node: &Node, anchor: &mut Anchor, limit: usize) -> Result<Keys> {
    let directory = node.directory()?;
    let mut names = Keys::default();
    while !anchor.is_eof() && names.len() < limit {
        names.append(directory.object.list_dkeys(dfs.tx, anchor, limit - names.len(), NAME_MAX)?);
    }
    Ok(names)
}

/// As [`read`], with the inode that stands in each entry: a message for many. The mount has seen them then.
///
/// # Errors
/// As [`read`].
pub fn read_entries(dfs: &Dfs, node: &Node, anchor: &mut Anchor, limit: usize) -> Result<Vec<(Vec<u8>, Inode)>> {
    entries_of(dfs, (node.oid, &node.directory()?.object), anchor, limit)
}

/// As [`read_entries`], of a directory's object.
pub(crate) fn entries_of(
    dfs: &Dfs,
    (oid, directory): (ObjectId, &Object),
    anchor: &mut Anchor,
    limit: usize,
) -> Result<Vec<(Vec<u8>, Inode)>> {
    let mut entries = Vec::new();
    while !anchor.is_eof() && entries.len() < limit {
        let batch = (limit - entries.len()).min(BATCH);
        entries.extend(list(dfs.cont, dfs.tx, directory, &EVERYTHING, anchor, batch, &mut 0)?);
    }
    entries.iter().for_each(|(name, inode)| dfs.dentries.note_verbatim(oid, name, inode));
    Ok(entries)
}

/// As [`read`], with the attributes of each entry: a message for many entries, and one for the size and time of each, all at
/// the same time.
///
/// # Errors
/// As [`read`].
pub fn read_with_stats(dfs: &Dfs, node: &Node, anchor: &mut Anchor, limit: usize) -> Result<Vec<(Vec<u8>, Stat)>> {
    node.directory()?;
    let mut entries = Vec::new();
    while !anchor.is_eof() && entries.len() < limit {
        let batch = (limit - entries.len()).min(BATCH);
        let (mut names, mut inodes) = (Vec::with_capacity(batch), Vec::with_capacity(batch));
        for (name, inode) in read_entries(dfs, node, anchor, batch)? {
            if let Some(inode) = links::resolve(dfs, dfs.tx, inode)? {
                names.push(name);
                inodes.push(inode);
            }
        }
        for (name, stat) in names.into_iter().zip(attr::of_inodes(dfs, dfs.tx, &inodes)?) {
            match if stat.may_be_of_removed_file() { attr::stat(dfs, node, Some(&name)) } else { Ok(stat) } {
                Err(Errno(libc::ENOENT)) => {}
                stat => entries.push((name, stat?)),
            }
        }
    }
    Ok(entries)
}

/// Calls `each` with up to `limit` names, listing at most `room_bytes` of names at a time; how many it was called with.
/// A non-zero return of `each` stops and is returned.
///
/// # Errors
/// As [`read`]; what `each` returned.
pub fn iterate(
    dfs: &Dfs,
    node: &Node,
    anchor: &mut Anchor,
    limit: usize,
    room_bytes: usize,
    mut each: impl FnMut(&[u8]) -> Result<()>,
) -> Result<usize> {
    let directory = node.directory()?;
    let batch = (room_bytes / NAME_MAX).clamp(1, limit.max(1));
    let mut called = 0;
    while !anchor.is_eof() && called < limit {
        for name in directory.object.list_dkeys(dfs.tx, anchor, batch.min(limit - called), NAME_MAX)?.iter() {
            each(name)?;
            called += 1;
        }
    }
    Ok(called)
}
