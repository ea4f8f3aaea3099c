//! Listing a bucket's objects in the order of their keys.
//!
//! A depth-first walk meets keys in that order if each directory is sorted with a slash behind the names of its subdirectories.
//! Subtrees before the marker aren't entered, and one that is a single common prefix only as far as its first file.
//!
//! Cost of a page: directories are unordered, so each one that it touches is read whole; and a round trip for each object's record.

use crate::keys::{self, KEY_MAX_BYTES, LATEST};
use crate::mount::{ENTRY_XATTR, Mount, if_present};
use crate::objects;
use crate::page::{Page, Query};
use daos_dfs::errno::Result;
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::node::{Node, NodeKind};
use std::collections::HashMap;

/// A key and its record.
pub type Object = (Vec<u8>, Vec<u8>);

/// Which versions are listed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Versions {
    /// All.
    All,
    /// Of a key with a latest version, only that.
    Latest,
}

/// A directory on the way.
struct Level {
    node: Node,
    /// The keys of its files and subdirectories that are still to come, the first last.
    pending: Vec<(Vec<u8>, Inode)>,
    /// The names that have a link to their latest version; with that version's name, if it exists, once the link was read.
    latest: HashMap<Vec<u8>, Option<Option<Vec<u8>>>>,
}

/// Lists a page.
///
/// # Errors
/// As [`Page::add_prefix`]; what reading gives.
pub fn list(bucket: &Mount, query: &Query<'_>, versions: Versions) -> Result<Page<Object>> {
    let (mut page, top) = (Page::new(query), keys::split(query.prefix).0);
    let Some(node) = if_present(objects::directory(bucket, top))? else { return Ok(page) };
    let mut levels = vec![Level::read(bucket, node, top, query)?];
    while let Some(level) = levels.last_mut().filter(|_| !page.is_truncated) {
        let Some((key, inode)) = level.pending.pop() else {
            levels.pop();
            continue;
        };
        let (group, is_directory) = (query.group(&key), inode.kind() == libc::S_IFDIR);
        if group.is_some_and(|group| group <= query.marker || page.ends_with(group)) {
            continue;
        }
        let name = keys::split(key.strip_suffix(b"/").unwrap_or(&key)).1;
        let Some(node) = if_present(bucket.listed(&level.node, name, inode))? else { continue };
        if let Some(group) = group {
            if !is_directory || holds(bucket, node, |_, inode| inode.kind() == libc::S_IFREG)? {
                page.add_prefix(group, group.to_vec())?;
            }
        } else if is_directory {
            levels.push(Level::read(bucket, node, &key, query)?);
        } else if (versions == Versions::All || !level.is_superseded(bucket, name)?)
            && let Some(record) = if_present(bucket.xattr(&node, ENTRY_XATTR))?
        {
            page.add((key.clone(), record), key);
        }
    }
    Ok(page)
}

/// Whether anything below a directory `counts`, apart from directories.
///
/// # Errors
/// What reading gives.
pub fn holds(bucket: &Mount, top: Node, counts: impl Fn(&[u8], &Inode) -> bool) -> Result<bool> {
    let mut pending = vec![top];
    while let Some(directory) = pending.pop() {
        for entry in bucket.entries(&directory) {
            let (name, inode) = entry?;
            if inode.kind() == libc::S_IFDIR {
                pending.push(bucket.listed(&directory, &name, inode)?);
            } else if counts(&name, &inode) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl Level {
    /// Reads a directory, whose `path` is empty or ends in a slash.
    fn read(bucket: &Mount, node: Node, path: &[u8], query: &Query<'_>) -> Result<Level> {
        let (mut pending, mut latest) = (Vec::new(), HashMap::new());
        for entry in bucket.entries(&node) {
            let (name, inode) = entry?;
            let key = match (inode.kind(), name.strip_suffix(LATEST)) {
                (libc::S_IFREG, _) => [path, &name].concat(),
                (libc::S_IFDIR, _) => [path, &name, b"/"].concat(),
                (libc::S_IFLNK, Some(plain)) => {
                    latest.insert(plain.to_vec(), None);
                    continue;
                }
                _ => continue,
            };
            let is_to_come = &key[..] > query.marker || (key.ends_with(b"/") && query.marker.starts_with(&key));
            if is_to_come && key.starts_with(query.prefix) && key.len() <= KEY_MAX_BYTES && keys::is_name(&name) {
                pending.push((key, inode));
            }
        }
        pending.sort_unstable_by(|one, other| other.0.cmp(&one.0));
        Ok(Level { node, pending, latest })
    }

    /// Whether a file is a version other than the latest.
    fn is_superseded(&mut self, bucket: &Mount, name: &[u8]) -> Result<bool> {
        let plain = keys::without_instance(name);
        let Some(known) = self.latest.get_mut(plain) else { return Ok(false) };
        if known.is_none() {
            let link = if_present(bucket.child(&self.node, &[plain, LATEST].concat()))?;
            *known = Some(match link.as_ref().map(|link| &link.kind) {
                Some(NodeKind::Symlink(target)) => {
                    if_present(bucket.child(&self.node, target))?.map(|_| target.clone())
                }
                _ => None,
            });
        }
        Ok(matches!(known, Some(Some(latest)) if latest != name))
    }
}
