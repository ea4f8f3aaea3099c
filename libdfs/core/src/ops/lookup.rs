//! Path lookup: one message for each name, and a round trip for all those that the mount has seen ([`crate::ops::walk`]).

use super::ancestry::seen_in;
use super::attr;
use super::attr::Stat;
use super::walk::Reader;
use crate::errno::{Errno, Result};
use crate::inode::links;
use crate::layout::entry;
use crate::layout::entry::{Inode, PATH_MAX, check_name};
use crate::layout::location::Location;
use crate::mount::dfs::Dfs;
use crate::mount::node::{DefaultAcl, Node, NodeKind};
use crate::mount::transact::at_one_epoch;
use daos_api::{NO_TX, ObjectMode};
use daos_common::ObjectId;

/// Symlinks followed in one lookup (`DFS_MAX_RECURSION`).
const LINK_DEPTH_MAX: usize = 40;

/// A node that was looked up, and its inode.
pub struct Found {
    /// The open node.
    pub node: Node,
    /// Its inode.
    pub inode: Inode,
}

/// Looks up an absolute path under the mount's prefix.
///
/// # Errors
/// EINVAL: not absolute, too long, outside the prefix; ENOTSUP: O_APPEND; ENOENT, ELOOP, ENOTDIR.
pub fn lookup(dfs: &Dfs, path: &[u8], flags: i32) -> Result<Found> {
    by_path(dfs, path, flags, &mut Reader::default())
}

/// As [`lookup`], with the attributes.
///
/// # Errors
/// As [`lookup`] and [`crate::ops::attr::of_inode`].
pub fn lookup_with_stat(dfs: &Dfs, path: &[u8], flags: i32) -> Result<(Found, Stat)> {
    with_stat(dfs, flags, |reader| by_path(dfs, path, flags, reader))
}

fn with_stat(dfs: &Dfs, flags: i32, find: impl Fn(&mut Reader) -> Result<Found>) -> Result<(Found, Stat)> {
    let look = |mut reader: Reader| {
        let found = find(&mut reader)?;
        let stat = reader.stat(dfs, &found.inode, Some(&found.node))?;
        Ok((found, stat))
    };
    // The size before truncating is of no use, and a second look would truncate again.
    if flags & libc::O_TRUNC != 0 {
        return look(Reader::default());
    }
    attr::confirmed(|| look(Reader::for_stat()), |found| found.inode.oid)
}

fn by_path(dfs: &Dfs, path: &[u8], flags: i32, reader: &mut Reader) -> Result<Found> {
    if flags & libc::O_APPEND != 0 {
        return Errno::err(libc::ENOTSUP);
    }
    if path.first() != Some(&b'/') || path.len() >= PATH_MAX {
        return Errno::err(libc::EINVAL);
    }
    walk(dfs, vec![root_step(dfs)?], &without_prefix(dfs, path)?, flags, 0, reader)
}

/// Looks up a path from the root, whatever the prefix.
///
/// # Errors
/// As [`lookup`].
pub fn lookup_from_root(dfs: &Dfs, path: &[u8], flags: i32) -> Result<Found> {
    walk(dfs, vec![root_step(dfs)?], path, flags, 0, &mut Reader::default())
}

/// What is left of a path behind the mount's prefix: nothing, or a path that begins with a slash.
///
/// # Errors
/// EINVAL: it is outside the prefix.
pub fn without_prefix(dfs: &Dfs, path: &[u8]) -> Result<Vec<u8>> {
    let prefix = dfs.prefix.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    match path.strip_prefix(&prefix[..]) {
        Some(rest) if rest.is_empty() || rest[0] == b'/' => Ok(rest.to_vec()),
        _ => Errno::err(libc::EINVAL),
    }
}

/// Looks up one name in a directory; a symlink is followed unless O_NOFOLLOW.
///
/// # Errors
/// As [`lookup`].
pub fn lookup_in(dfs: &Dfs, parent: &Node, name: &[u8], flags: i32) -> Result<Found> {
    by_name(dfs, parent, name, flags, &mut Reader::default())
}

/// As [`lookup_in`], with the attributes.
///
/// # Errors
/// As [`lookup_with_stat`].
pub fn lookup_in_with_stat(dfs: &Dfs, parent: &Node, name: &[u8], flags: i32) -> Result<(Found, Stat)> {
    with_stat(dfs, flags, |reader| by_name(dfs, parent, name, flags, reader))
}

/// Opens what has an object, wherever it has moved since it was last seen.
///
/// # Errors
/// ENOENT: it was removed; what reading gives.
pub fn lookup_object(dfs: &Dfs, oid: ObjectId, last_seen: Location, flags: i32) -> Result<Node> {
    let unknown = Node::new(oid, last_seen, 0, flags, NodeKind::Special);
    at_one_epoch(dfs, dfs.tx, |tx| {
        let (home, inode) = links::Home::find(dfs, tx, &unknown, ObjectMode::ReadOnly)?;
        let target = entry::fetch_target(home.object(), tx, home.dkey(), &inode)?;
        let Location { parent, name } = unknown.location();
        Node::from_inode(dfs, parent, &name, &inode, target, flags)
    })
}

/// Opens several entries of a directory, symlinks as they are, with their attributes; `None` for those that aren't there. Two
/// round trips for some dozens, and one for each symlink and each file with several names.
///
/// # Errors
/// ENOTDIR; what reading gives.
pub fn lookup_each(dfs: &Dfs, parent: &Node, names: &[&[u8]], flags: i32) -> Result<Vec<Option<(Found, Stat)>>> {
    let directory = &parent.directory()?.object;
    let places: Vec<_> = names.iter().map(|name| (directory, *name)).collect();
    let (mut nodes, mut inodes) = (Vec::with_capacity(names.len()), Vec::with_capacity(names.len()));
    for (name, inode) in names.iter().zip(entry::fetch_each(&places, dfs.tx)?) {
        let found = match inode {
            Some(inode) if inode.kind() == libc::S_IFLNK => entry::fetch_following(directory, dfs.tx, name)?,
            inode => inode.map(|inode| (inode, Vec::new())),
        };
        if let Some((inode, target)) = found
            && let Some(inode) = links::resolve(dfs, dfs.tx, inode)?
        {
            let node = Node::from_inode(dfs, parent.oid, name, &inode, target, flags)?;
            nodes.push(Some(Found { node, inode: inode.clone() }));
            inodes.push(inode);
        } else {
            nodes.push(None);
        }
    }
    let mut stats = attr::of_inodes(dfs, dfs.tx, &inodes)?.into_iter();
    let confirm = |(name, node): (&&[u8], Option<Found>)| match node.and_then(|node| Some((node, stats.next()?))) {
        Some((_, stat)) if stat.may_be_of_removed_file() => match lookup_in_with_stat(dfs, parent, name, flags) {
            Err(Errno(libc::ENOENT)) => Ok(None),
            found => found.map(Some),
        },
        found => Ok(found),
    };
    names.iter().zip(nodes).map(confirm).collect()
}

fn by_name(dfs: &Dfs, parent: &Node, name: &[u8], flags: i32, reader: &mut Reader) -> Result<Found> {
    if flags & libc::O_APPEND != 0 {
        return Errno::err(libc::ENOTSUP);
    }
    check_name(name)?;
    walk(dfs, vec![step_of(dfs, parent)?], name, flags, 0, reader)
}

/// Follows a symlink's target from the directory that holds the link.
///
/// # Errors
/// As [`lookup`].
pub fn follow(dfs: &Dfs, parent: &Node, target: &[u8], flags: i32) -> Result<Found> {
    walk(dfs, vec![step_of(dfs, parent)?], target, flags, 1, &mut Reader::default())
}

/// One directory on the way: the node and its inode.
struct Step {
    node: Node,
    inode: Inode,
}

/// Walks `path` from the last of `trail`; `trail` are the directories from the known ancestor down.
fn walk(dfs: &Dfs, mut trail: Vec<Step>, path: &[u8], flags: i32, depth: usize, reader: &mut Reader) -> Result<Found> {
    if depth >= LINK_DEPTH_MAX {
        return Errno::err(libc::ELOOP);
    }
    if path.first() == Some(&b'/') {
        let at_root = trail.last().is_some_and(|step| step.node.oid == dfs.root.oid);
        if !at_root && depth == 0 {
            return Errno::err(libc::EINVAL);
        }
        trail = vec![root_step(dfs)?];
    }
    let mut names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty() && *name != b".").peekable();
    while let Some(name) = names.next() {
        if name == b".." {
            let left = trail.pop().ok_or(Errno(libc::EIO))?.node.oid;
            if left == dfs.root.oid {
                return Errno::err(libc::ENOENT);
            }
            if trail.is_empty() {
                trail.push(step_above(dfs, left)?);
            }
            continue;
        }
        let last = names.peek().is_none();
        let parent = trail.last().ok_or(Errno(libc::EIO))?;
        check_name(name)?;
        let (inode, target) = reader.entry(dfs, &parent.node, name, names.clone())?.ok_or(Errno(libc::ENOENT))?;
        match inode.kind() {
            libc::S_IFLNK if !last || flags & libc::O_NOFOLLOW == 0 => {
                let rest: Vec<u8> = names.flat_map(|name| [b"/", name].concat()).collect();
                let path = [&target[..], &rest].concat();
                if path.len() >= PATH_MAX {
                    return Errno::err(libc::ENAMETOOLONG);
                }
                return walk(dfs, trail, &path, flags, depth + 1, reader);
            }
            libc::S_IFDIR => {
                let node = Node::from_inode(dfs, parent.node.oid, name, &inode, Vec::new(), flags)?;
                trail.push(Step { node, inode });
            }
            _ if !last => return Errno::err(libc::ENOTDIR),
            _ => {
                let inode = links::resolve(dfs, dfs.tx, inode)?.ok_or(Errno(libc::ENOENT))?;
                let node = Node::from_inode(dfs, parent.node.oid, name, &inode, target, flags)?;
                if let NodeKind::File(_) = &node.kind
                    && flags & libc::O_TRUNC != 0
                {
                    dfs.check_writable()?;
                    node.file()?.set_size(NO_TX, 0)?;
                }
                return Ok(Found { node, inode });
            }
        }
    }
    let step = trail.pop().ok_or(Errno(libc::EIO))?;
    let Step { mut node, mut inode } = step;
    if node.oid == dfs.root.oid {
        inode = attr::root_inode(dfs)?;
        node.directory()?.note_default_acl(DefaultAcl::of(&inode));
        node.mode = inode.mode;
    }
    if node.flags != flags {
        node = node.duplicate(dfs, flags)?;
    }
    Ok(Found { node, inode })
}

/// The directory above one.
///
/// # Errors
/// ENOTSUP: this mount has not seen where it is.
fn step_above(dfs: &Dfs, directory: ObjectId) -> Result<Step> {
    let (parent, _) = seen_in(dfs, dfs.tx, directory)?.ok_or(Errno(libc::ENOTSUP))?;
    if parent == dfs.root.oid {
        return root_step(dfs);
    }
    let (above, entry) = seen_in(dfs, dfs.tx, parent)?.ok_or(Errno(libc::ENOTSUP))?;
    let node = Node::from_inode(dfs, above, &entry.name, &entry.inode, Vec::new(), dfs.root.flags)?;
    Ok(Step { node, inode: entry.inode })
}

fn root_step(dfs: &Dfs) -> Result<Step> {
    step_of(dfs, &dfs.root)
}

fn step_of(dfs: &Dfs, node: &Node) -> Result<Step> {
    let directory = node.directory()?;
    let inode = Inode {
        mode: node.mode,
        oid: node.oid,
        class: directory.class(),
        chunk_bytes: directory.chunk_bytes(),
        ..Inode::default()
    };
    Ok(Step { node: node.duplicate(dfs, node.flags & !(libc::O_CREAT | libc::O_EXCL | libc::O_TRUNC))?, inode })
}
