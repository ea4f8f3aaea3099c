//! What requests about one inode mean: its attributes, and opening it.

use crate::base::log::log;
use crate::cache::handles::Handle;
use crate::cache::inodes::{Inode, Standing};
use crate::cache::revalidate::has_moved;
use crate::container::links;
use crate::ops::tree::{Content, Tree};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::Time;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::{DefaultAcl, NodeKind};
use daos_dfs::ops::acl::{self, Which};
use daos_dfs::ops::attr;
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::promise;
use daos_dfs::ops::removed;
use daos_dfs::ops::removed::stale;
use daos_dfs::ops::setattr;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::xattr;
use daos_dfs::uns::mount_system;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Prefix of attributes that upstream's dfuse keeps for itself.
const RESERVED_PREFIX: &[u8] = b"user.dfuse";
/// The attribute that holds an SELinux label. A FUSE mount has one label for all its files, so a file without the attribute answers that
/// labels aren't supported; `ls -l` then stops asking for each.
const SELINUX: &[u8] = b"security.selinux";
/// The kernel asks for it before each write and chown.
const CAPABILITY: &[u8] = b"security.capability";
/// See [`refresh_mode`].
const MODE_TIME: Duration = Duration::from_secs(1);

/// The attributes as they are now. What this mount has removed keeps its last ones, and so does a file that another client has
/// removed or replaced, while it can be read.
///
/// # Errors
/// ESTALE: it can't.
pub fn stat(inode: &Inode) -> Result<Stat> {
    let (dfs, node) = (&inode.volume.dfs, &inode.node);
    if let Some(last) = Some(inode.stat()).filter(|last| removed::is_final(node, last)) {
        return Ok(last);
    }
    inode.commit_entry();
    let stat = match attr::stat_node(dfs, node) {
        Err(Errno(libc::ENOENT)) if is_removed_here(inode) => {
            // The last ones may be older than its last write.
            removed::stat_kept(dfs, node, inode.stat()).unwrap_or_else(|_| Stat { links: 0, ..inode.stat() })
        }
        Err(Errno(libc::ENOENT)) if matches!(node.kind, NodeKind::File(_)) => {
            removed::stat_kept(dfs, node, inode.stat())?
        }
        stat => stat.map_err(stale)?,
    };
    inode.known().stat = stat.clone();
    Ok(stat)
}

/// Whether a missing inode was removed by this mount. An open file is never missing then, so it is another client's doing.
fn is_removed_here(inode: &Inode) -> bool {
    let known = inode.known();
    known.standing == Standing::MaybeRemoved && (known.opens == 0 || inode.is_directory())
}

/// Changes attributes; what they are afterwards.
///
/// # Errors
/// EPERM; ESTALE: another client has removed or replaced it.
pub fn change(inode: &Inode, change: Change) -> Result<Stat> {
    inode.volume.commit_deferred();
    let changed = setattr::change(&inode.volume.dfs, &inode.node, change);
    if change.size.is_some() {
        inode.note_content_change();
    }
    let stat = match changed {
        // A removed directory or FIFO has nothing but what is remembered here.
        Err(Errno(libc::ENOENT)) if is_removed_here(inode) && change.size.is_none() => changed_in_memory(inode, change),
        stat => stat.map_err(stale)?,
    };
    inode.known().stat = stat.clone();
    Ok(stat)
}

/// The attributes of something removed, after a change.
pub fn changed_in_memory(inode: &Inode, change: Change) -> Stat {
    let last = inode.stat();
    let (mode, mtime) = (change.mode.unwrap_or(last.mode), change.mtime.unwrap_or(last.mtime));
    let (uid, gid) = (change.uid.unwrap_or(last.uid), change.gid.unwrap_or(last.gid));
    Stat { mode, uid, gid, mtime, ctime: Time::now(), links: 0, ..last }
}

/// Empties a file for an open with `O_TRUNC`.
///
/// # Errors
/// As [`change`].
pub fn truncate_at_open(inode: &Inode) -> Result<()> {
    let stat = change(inode, Change { size: Some(0), ..Change::default() })?;
    inode.known().pages.changed(&Stat { size: 0, ..stat });
    Ok(())
}

/// Brings the mode up to date before a write. Without a lease on the directory it does so once in [`MODE_TIME`]: all writers of its
/// files would otherwise queue at its target.
///
/// # Errors
/// What reading the entry gives.
pub fn refresh_mode(inode: &Inode) -> Result<()> {
    let (dfs, node) = (&inode.volume.dfs, &inode.node);
    if inode.size_if_new().is_some() || inode.known().mode_read.is_some_and(|at| at.elapsed() < MODE_TIME) {
        return Ok(());
    }
    inode.commit_entry();
    let found = match attr::inode_of(dfs, node) {
        // The write finds out what has become of it.
        Err(Errno(libc::ENOENT)) => return Ok(()),
        found => found?,
    };
    let mut known = inode.known();
    (known.stat.mode, known.stat.uid, known.stat.gid) = (found.mode, found.uid, found.gid);
    known.mode_read = (!promise::permissions(dfs, node, &known.stat)).then(Instant::now);
    Ok(())
}

/// Takes the set-user-id and set-group-id bits away, as a write by a thread of another user does; whether it had any.
///
/// # Errors
/// As [`change`].
pub fn drop_privileges(thread: u32, inode: &Inode) -> Result<bool> {
    let Stat { mode, gid, .. } = inode.stat();
    match mode_after_write(thread, mode, gid) {
        same if same == mode => Ok(false),
        mode => change(inode, Change { mode: Some(mode), ..Change::default() }).map(|_| true),
    }
}

/// The mode of a file of a group after a thread without privileges has changed its contents.
pub fn mode_after_write(thread: u32, mode: u32, gid: u32) -> u32 {
    let of_outsider = if mode & libc::S_ISGID != 0 && is_outside_group(thread, gid) { libc::S_ISGID } else { 0 };
    without_privileges(mode) & !of_outsider
}

/// Whether a thread is known to be no member of a group.
fn is_outside_group(thread: u32, group: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{thread}/status")).is_ok_and(|status| {
        let lists = status.lines().filter_map(|line| line.strip_prefix("Gid:").or(line.strip_prefix("Groups:")));
        lists.flat_map(str::split_ascii_whitespace).all(|number| number.parse() != Ok(group))
    })
}

/// The mode without set-user-id, and without set-group-id where that isn't the mark of a mandatory lock.
pub fn without_privileges(mode: u32) -> u32 {
    if mode & libc::S_IFMT == libc::S_IFDIR {
        return mode;
    }
    let group = if mode & libc::S_IXGRP != 0 { libc::S_ISGID } else { 0 };
    mode & !(libc::S_ISUID | group)
}

/// Reads the attributes of a file that a thread has come to by a cached name, and sends it back if that name is stale. Whether they
/// differ from those that the kernel has.
///
/// # Errors
/// ESTALE.
pub fn revalidate(tree: &Tree, thread: u32, inode: &Inode) -> Result<bool> {
    inode.commit_entry();
    let (before, caching) = (inode.known().clone(), inode.volume.caching());
    let is_named = before.standing == Standing::Named && !before.has_had_removal;
    if caching.names.is_zero() && caching.attributes.is_zero() && is_named {
        // The kernel has just looked it up.
        return Ok(false);
    }
    let read = || attr::stat_node(&inode.volume.dfs, &inode.node);
    let parent = tree.inodes.find(inode, before.told.0.parent).filter(|_| inode.node.shared().is_none());
    match parent.map_or_else(read, |parent| tree.checking_directory(thread, &parent, read)) {
        Err(Errno(libc::ENOENT)) => {
            tree.retries.send_back(thread, inode)?;
            // It was replaced again since the second lookup: this call may see it as it was.
            stat(inode).map_err(|_| Errno(libc::ENOENT))?;
        }
        // For its directory. By /proc/self/fd it comes back to this file without a lookup.
        Err(Errno(libc::ESTALE)) => tree.retries.begin(thread, inode.number)?,
        now => {
            inode.known().stat = now?;
            if has_moved(inode) {
                tree.retries.send_back(thread, inode)?;
            }
        }
    }
    Ok(inode.stat() != before.stat)
}

/// The mode of a new entry of a directory: the umask counts unless that has a default ACL, which libdfs then applies.
///
/// # Errors
/// What reading the ACL gives.
pub fn without_umask(parent: &Inode, mode: u32, umask: u32) -> Result<u32> {
    let (dfs, directory) = (&parent.volume.dfs, parent.node.directory()?);
    // Without leases it is read as often as the kernel may ask for the directory's mode.
    let is_fresh = parent.known().default_acl_read.is_some_and(|at| at.elapsed() < parent.volume.caching().attributes);
    if !is_fresh {
        directory.note_default_acl(DefaultAcl::Unknown);
        parent.known().default_acl_read = Some(Instant::now());
    }
    Ok(if acl::default_of(dfs, &parent.node)?.is_some() { mode } else { mode & !(umask & 0o777) })
}

/// Makes a file with a mode, or finds the one that another client has just made if the `O_*` flags allow. The kernel gets a reference.
///
/// # Errors
/// As [`Tree::make`]; ESTALE: the kernel has to look the name up again, and check what is there.
pub fn create(
    tree: &Tree,
    thread: u32,
    at: (&Inode, &[u8]),
    (mode, flags): (u32, i32),
    owner: Ids,
) -> Result<Arc<Inode>> {
    let (parent, name) = at;
    loop {
        match tree.make(parent, name, libc::S_IFREG | (mode & !libc::S_IFMT), owner, Content::None) {
            Err(Errno(libc::EEXIST)) if flags & libc::O_EXCL == 0 => {}
            made => return made,
        }
        let found = match tree.lookup(thread, parent, name) {
            Err(Errno(libc::ENOENT)) => continue,
            found => found?,
        };
        // The kernel checks no permissions on what it believes to have made.
        let stat = found.stat();
        let is_own = owner.uid == 0 || (stat.uid == owner.uid && stat.mode & 0o600 == 0o600);
        let opened = match found.node.kind {
            NodeKind::File(_) if is_own && flags & libc::O_TRUNC != 0 => match truncate_at_open(&found) {
                // It was removed again.
                Err(Errno(libc::ESTALE)) => {
                    tree.inodes.forget(found.number, 1);
                    continue;
                }
                truncated => truncated,
            },
            NodeKind::File(_) if is_own => Ok(()),
            _ => Errno::err(libc::ESTALE),
        };
        if opened.is_err() {
            tree.inodes.forget(found.number, 1);
        }
        return opened.map(|()| found);
    }
}

/// Opens a file that was made without a name: it goes when it is closed, unless it has got one.
pub fn open_unnamed(inode: Arc<Inode>, flags: i32) -> Handle {
    let handle = Handle::new(inode, flags);
    handle.hold.iter().for_each(|hold| hold.mark_orphan(&handle.inode.volume.dfs));
    handle
}

/// An extended attribute.
///
/// # Errors
/// ENODATA, ERANGE (more than `limit` bytes); EOPNOTSUPP: a missing SELinux label, or
/// `user.daos` of a view.
pub fn xattr(inode: &Inode, name: &[u8], limit: usize) -> Result<Vec<u8>> {
    if name != CAPABILITY {
        inode.commit_entry();
    }
    if name == mount_system::XATTR.to_bytes() {
        return mount_system::describe();
    } else if inode.is_container_root() && name == links::XATTR {
        // With the value, or with none so that they look further up, programs would take a snapshot's path for the live container's.
        let is_view = inode.volume.is_view();
        return if is_view { Errno::err(libc::EOPNOTSUPP) } else { Ok(inode.volume.link_value().into_bytes()) };
    }
    if inode.volume.is_snapshot_directory() || inode.size_if_new().is_some() && name == CAPABILITY {
        return Errno::err(libc::ENODATA);
    } else if let Some(which) = Which::of_xattr(name) {
        return acl_of(inode, which)?.ok_or(Errno(libc::ENODATA));
    }
    let mut value = vec![0; limit.min(entry::XATTR_MAX)];
    let size = match even_if_removed(inode, || xattr::get(&inode.volume.dfs, &inode.node, name, &mut value)) {
        Err(Errno(libc::ENODATA)) if name == SELINUX => return Errno::err(libc::EOPNOTSUPP),
        // The kernel asks before it truncates or writes, and those find out what has become of the file.
        Err(Errno(libc::ENOENT)) if name == CAPABILITY => return Errno::err(libc::ENODATA),
        size => size.map_err(|error| no_xattr(inode, error))?,
    };
    value.truncate(size);
    Ok(value)
}

/// A removed file can be opened again by a descriptor or a bind mount, so its ACL must not seem to be gone.
fn acl_of(inode: &Inode, which: Which) -> Result<Option<Vec<u8>>> {
    inode.known().has_told_acl = true;
    let is_of_file = matches!((&inode.node.kind, which), (NodeKind::File(_), Which::Access));
    let acl = match even_if_removed(inode, || acl::get(&inode.volume.dfs, &inode.node, which)) {
        Err(Errno(libc::ENOENT)) if is_of_file => return inode.known().last_acl.clone().ok_or(Errno(libc::ESTALE)),
        Err(Errno(libc::ENOENT)) if is_removed_here(inode) => None,
        acl => acl.map_err(stale)?.map(|acl| acl.pack()),
    };
    if is_of_file {
        inode.known().last_acl = Some(acl.clone());
    }
    Ok(acl)
}

/// Reads from an entry; once more, if that is missing and the file's last state can still be read.
fn even_if_removed<T>(inode: &Inode, mut read: impl FnMut() -> Result<T>) -> Result<T> {
    let found = read();
    if matches!(found, Err(Errno(libc::ENOENT)))
        && let Ok(stat) = removed::stat_kept(&inode.volume.dfs, &inode.node, inode.stat())
    {
        inode.known().stat = stat;
        return read();
    }
    found
}

/// The names of the extended attributes. A container's root has `user.daos` among them, but not behind a link: a copy of a tree would
/// become a link to the original there.
///
/// # Errors
/// ESTALE.
pub fn xattr_names(tree: &Tree, thread: u32, inode: &Inode) -> Result<Vec<u8>> {
    if inode.volume.is_snapshot_directory() {
        return Ok(Vec::new());
    }
    inode.commit_entry();
    inode.known().listed_by = Some(thread).filter(|thread| *thread != 0);
    let mut names = match even_if_removed(inode, || xattr::list(&inode.volume.dfs, &inode.node))
        .map_err(|error| no_xattr(inode, error))
    {
        Err(Errno(libc::ENODATA)) => Vec::new(),
        names => names?,
    };
    let is_stored = names.split(|byte| *byte == 0).any(|name| name == links::XATTR);
    if inode.is_container_root() && !inode.volume.is_view() && tree.link_parent(inode).is_none() && !is_stored {
        names.extend([links::XATTR, b"\0"].concat());
    }
    Ok(names)
}

/// Removes an extended attribute.
///
/// # Errors
/// ENODATA, ESTALE; EPERM: a reserved name.
pub fn remove_xattr(inode: &Inode, name: &[u8]) -> Result<()> {
    inode.volume.commit_deferred();
    if is_reserved(inode, name) {
        return Errno::err(libc::EPERM);
    } else if let Some(which) = Which::of_xattr(name) {
        return acl::set(&inode.volume.dfs, &inode.node, which, &[], 0).map_err(stale);
    }
    xattr::remove(&inode.volume.dfs, &inode.node, name).map_err(stale)
}

fn is_reserved(inode: &Inode, name: &[u8]) -> bool {
    name.starts_with(RESERVED_PREFIX)
        || name == mount_system::XATTR.to_bytes()
        || (name == links::XATTR && inode.is_container_root())
}

fn no_xattr(inode: &Inode, error: Errno) -> Errno {
    let is_removed = is_removed_here(inode) || inode.stat().links == 0;
    if error == Errno(libc::ENOENT) && is_removed { Errno(libc::ENODATA) } else { stale(error) }
}

/// Sets an extended attribute; `user.daos` makes a directory a link to a container.
///
/// # Errors
/// As setxattr(2) and [`links::check_new`]; EPERM: a reserved name, or `user.daos` that is being copied from a root.
pub fn set_xattr(thread: u32, is_root: bool, inode: &Inode, name: &[u8], value: &[u8], how: i32) -> Result<()> {
    inode.volume.commit_deferred();
    let is_link = name == links::XATTR && inode.is_directory();
    if let Some(which) = Which::of_xattr(name) {
        let is_outsider = !is_root && is_outside_group(thread, inode.stat().gid);
        acl::set(&inode.volume.dfs, &inode.node, which, value, if is_outsider { libc::S_ISGID } else { 0 })
            .map_err(stale)?;
        return stat(inode).map(drop);
    } else if is_reserved(inode, name) {
        return Errno::err(libc::EPERM);
    } else if is_link && !value.ends_with(b"\0") && inode.known().listed_by == Some(thread) {
        // `rsync -X` lists a new directory's attributes and sets them before it fills it. A root's value has no NUL, unlike a link's.
        log!("user.daos is not copied: the copy would be a link to the original (daos container link makes one)");
        return Errno::err(libc::EPERM);
    } else if is_link {
        links::check_new(&inode.volume, &inode.node, value)?;
    }
    xattr::set(&inode.volume.dfs, &inode.node, name, value, how).map_err(stale)?;
    if is_link {
        inode.known().standing = Standing::Superseded;
    }
    Ok(())
}
