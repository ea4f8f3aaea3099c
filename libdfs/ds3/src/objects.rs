//! Objects: files whose paths are their keys, and the links to their latest versions.
//!
//! A directory stays when its last object is destroyed, since another client may be about to make one in it. Listings and the
//! destruction of a bucket take no notice of empty ones.

use crate::keys::{self, LATEST, is_key, is_name};
use crate::mount::{File, Mount};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::{lookup, names};
use daos_dfs_objects::{Directory, Trail, in_directory, remove_directory};
use std::sync::Arc;

/// Makes an object, or truncates it.
///
/// # Errors
/// EINVAL: a bad key, or a directory's; ENOTDIR: it goes on below another object's.
pub fn create(bucket: &Arc<Mount>, key: &[u8]) -> Result<File> {
    if !is_key(key) || key.ends_with(LATEST) {
        return Errno::err(libc::EINVAL);
    }
    let ((path, name), store) = (keys::split(key), &**bucket);
    bucket.file(in_directory(store, path, |parent| store.make_file_for(parent.ids_for(store), &parent.node, name))?)
}

/// Opens an object. Without a latest version, `KEY[latest]` is the object from before the bucket had versions.
///
/// # Errors
/// ENOENT.
pub fn open(bucket: &Arc<Mount>, key: &[u8]) -> Result<File> {
    let open = |key| if is_key(key) { bucket.file(find(bucket, key)?) } else { Errno::err(libc::ENOENT) };
    match (open(key), key.strip_suffix(LATEST)) {
        (Err(Errno(libc::ENOENT)), Some(plain)) => open(plain),
        (opened, _) => opened,
    }
}

/// Removes an object, a link, or an empty directory.
///
/// # Errors
/// ENOENT; ENOTEMPTY: the directory has entries, or settings.
pub fn destroy(bucket: &Mount, key: &[u8]) -> Result<()> {
    if !is_key(key) {
        return Errno::err(libc::ENOENT);
    }
    let (path, name) = keys::split(key);
    let parent = directory(bucket, path)?;
    let no_directory = |inode: &Inode| if inode.kind() == libc::S_IFDIR { Errno::err(libc::EISDIR) } else { Ok(()) };
    match names::remove_if(bucket, &parent.node, name, false, no_directory) {
        Err(Errno(libc::EISDIR)) if remove_directory(bucket, &parent, name, &parent.child(bucket, name)?.entry)? => {
            Ok(())
        }
        Err(Errno(libc::EISDIR)) => Errno::err(libc::ENOTEMPTY),
        removed => removed.map(drop),
    }
}

/// Points the link `KEY[latest]` at a version. It is never missing meanwhile: readers would get the object without an instance.
///
/// # Errors
/// ENOENT; EINVAL: the key is such a link's, or too long for one.
pub fn mark_latest(bucket: &Arc<Mount>, key: &[u8]) -> Result<()> {
    let (path, name) = keys::split(key);
    let link = [keys::without_instance(name), LATEST].concat();
    if key.ends_with(LATEST) || !is_name(&link) {
        return Errno::err(libc::EINVAL);
    }
    open(bucket, key)?;
    bucket.replace(&directory(bucket, path)?.node, &link, |parent, temporary| bucket.make_link(parent, temporary, name))
}

fn directory(bucket: &Mount, path: &[u8]) -> Result<Directory> {
    Ok(Trail::whole(bucket, path)?.ok_or(Errno(libc::ENOENT))?.last)
}

/// Follows a path. Symlinks can't lead out of the container.
fn find(bucket: &Mount, path: &[u8]) -> Result<Node> {
    match lookup::lookup_from_root(bucket, path, libc::O_RDWR) {
        Err(Errno(libc::ENOTDIR)) => Errno::err(libc::ENOENT),
        found => Ok(found?.node),
    }
}
