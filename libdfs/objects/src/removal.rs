//! Removing files, and directories that have no settings.
//!
//! A directory that is removed comes back with the next key below it, with the defaults. So one with a mode, owners, xattrs, object
//! class or chunk size of its own stays until a mount removes it.

use crate::directory::Directory;
use crate::entry::Entry;
use crate::scan::entries;
use crate::store::{Store, existing};
use daos_api::NO_TX;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::{self, Inode};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::names;

/// Permissions that are no setting: those that the stores give their directories, upstream's libds3 among them.
const DEFAULT_MODES: [u32; 3] = [0o755, 0o766, 0o666];

/// Removes a regular file.
///
/// # Errors
/// ENOENT: nothing or something else has the name; EPERM.
pub fn remove_file(store: &dyn Store, parent: &Directory, name: &[u8]) -> Result<()> {
    let only_file = |inode: &Inode| if inode.kind() == libc::S_IFREG { Ok(()) } else { Errno::err(libc::ENOENT) };
    names::remove_if(store.dfs(), &parent.node, name, false, only_file).map(drop)
}

/// Removes a directory if it is empty, has no settings and is still as it was `found`; whether it is gone.
///
/// # Errors
/// What the transaction gives.
pub fn remove_directory(store: &dyn Store, parent: &Directory, name: &[u8], found: &Entry) -> Result<bool> {
    if has_settings(store, parent, name, found)? {
        return Ok(false);
    }
    // A later setting changes the ctime.
    let unchanged = |inode: &Inode| if *inode == found.inode { Ok(()) } else { Errno::err(libc::ENOTEMPTY) };
    match names::remove_if(store.dfs(), &parent.node, name, false, unchanged) {
        Ok(_) | Err(Errno(libc::ENOENT)) => Ok(true),
        Err(Errno(libc::ENOTEMPTY)) => Ok(false),
        Err(errno) => Err(errno),
    }
}

/// Removes a tree of nothing but directories without settings; whether it is gone. Of any other tree nothing is removed.
///
/// # Errors
/// What listing and removing give.
pub fn remove_empty_tree(store: &dyn Store, parent: &Directory, name: &[u8]) -> Result<bool> {
    // Each with the index of its parent, which comes before it.
    let mut found: Vec<(Option<usize>, Vec<u8>, Directory)> = Vec::new();
    let mut pending = vec![(None, name.to_vec())];
    while let Some((index, name)) = pending.pop() {
        let above = index.map_or(parent, |index: usize| &found[index].2);
        let Some(directory) = existing(above.child(store, &name))? else { continue };
        if has_settings(store, above, &name, &directory.entry)? {
            return Ok(false);
        }
        for listed in entries(store.dfs(), NO_TX, &directory.node) {
            match listed? {
                (name, inode) if inode.kind() == libc::S_IFDIR => pending.push((Some(found.len()), name)),
                _ => return Ok(false),
            }
        }
        found.push((index, name, directory));
    }
    for (index, name, directory) in found.iter().rev() {
        if !remove_directory(store, index.map_or(parent, |index| &found[index].2), name, &directory.entry)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn has_settings(store: &dyn Store, parent: &Directory, name: &[u8], found: &Entry) -> Result<bool> {
    let (inode, inherited) = (&found.inode, |it: &Inode| (it.mode & libc::S_ISGID, it.class, it.chunk_bytes));
    let is_like_new = inherited(inode) == inherited(&parent.entry.inode)
        && parent.ids_for(store) == Ids { uid: inode.uid, gid: inode.gid };
    let permissions = inode.mode & !(libc::S_IFMT | libc::S_ISGID);
    let is_default = match found.is_untouched() {
        true => DEFAULT_MODES.contains(&permissions),
        false => is_like_new && permissions == store.layout().directory_mode,
    };
    let xattrs = || entry::fetch_xattrs(&parent.node.directory()?.object, NO_TX, name);
    Ok(!is_default || xattrs()?.iter().any(|(akey, _)| Some(&akey[..]) != store.layout().record_akey))
}
