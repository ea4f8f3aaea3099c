//! Making, removing, linking and renaming, with Linux's reasons to refuse in Linux's order.

use super::connection::Connection;
use super::permissions::{self, User};
use super::walk::Spot;
use super::{removed_directories, unlinked};
use crate::report;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links;
use daos_dfs::layout::entry::{Inode, PATH_MAX};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::{ancestry, names};

/// Name, mode and owner of a new entry at a spot. That the name is taken comes before all other reasons to refuse.
///
/// # Errors
/// EEXIST, EACCES, EROFS; ENOENT: the directory was removed, or a slash follows what is to be none.
pub fn new_entry(spot: &mut Spot, mode: u32) -> Result<(Vec<u8>, u32, Ids)> {
    let (name, user) = (spot.name.clone().ok_or(Errno(libc::EEXIST))?, User::effective());
    let directory = spot.parent_inode()?;
    let wants_directory = std::mem::take(&mut spot.wants_directory);
    let allowed = match wants_directory && mode & libc::S_IFMT != libc::S_IFDIR {
        true => Errno::err(libc::ENOENT),
        false => spot
            .connection
            .check_writable()
            .and_then(|()| user.check(&spot.connection.dfs, spot.parent(), &directory, libc::W_OK | libc::X_OK)),
    };
    allowed.map_err(|error| unless_taken(spot, error))?;
    let umask = if mode & libc::S_IFMT == libc::S_IFLNK {
        0
    } else {
        permissions::umask_in(&spot.connection.dfs, spot.parent(), &directory)?
    };
    let (mode, owner) = user.new_entry(&directory, mode, umask);
    Ok((name, mode, owner))
}

fn unless_taken(spot: &mut Spot, error: Errno) -> Errno {
    if spot.entry().is_ok() { Errno(libc::EEXIST) } else { error }
}

/// Makes what `mode` says, with a symlink's target or a device's number.
///
/// # Errors
/// As [`new_entry`].
pub fn make(mut spot: Spot, mode: u32, target: &[u8], device: u32) -> Result<()> {
    let (name, mode, owner) = new_entry(&mut spot, mode)?;
    let dfs = &spot.connection.dfs;
    match mode & libc::S_IFMT {
        libc::S_IFBLK | libc::S_IFCHR if !User::effective().is_root() => {
            Err(unless_taken(&mut spot, Errno(libc::EPERM)))
        }
        // `mkdir -p .snap/NAME` would seem to make a snapshot, and hide those that there are from every mount.
        libc::S_IFDIR if name == b".snap" && spot.parent().oid == dfs.root.oid => match spot.entry() {
            Ok(_) => Errno::err(libc::EEXIST),
            Err(_) => report::refuse(libc::EOPNOTSUPP, "using .snap"),
        },
        libc::S_IFDIR => names::mkdir(dfs, spot.parent(), &name, mode, 0, owner),
        libc::S_IFREG | libc::S_IFLNK => {
            let flags = libc::O_CREAT | libc::O_EXCL | libc::O_RDWR;
            let request = OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target: Some(target), owner };
            open::open(dfs, spot.parent(), &name, request).map(drop)
        }
        _ => open::make_special(dfs, spot.parent(), &name, mode, device.into(), owner).map(drop),
    }
}

/// `mknod`
///
/// # Errors
/// EPERM: a directory; EINVAL: no type; as [`make`].
pub fn make_node(spot: Spot, mode: u32, device: u32) -> Result<()> {
    match mode & libc::S_IFMT {
        0 => make(spot, libc::S_IFREG | mode & 0o7777, &[], 0),
        libc::S_IFREG | libc::S_IFIFO | libc::S_IFSOCK => make(spot, mode & 0xffff, &[], 0),
        libc::S_IFBLK | libc::S_IFCHR => make(spot, mode & 0xffff, &[], device),
        kind => Errno::err(if kind == libc::S_IFDIR { libc::EPERM } else { libc::EINVAL }),
    }
}

/// `symlink`
///
/// # Errors
/// ENOENT, ENAMETOOLONG: of the target; as [`make`].
pub fn make_symlink(spot: Spot, target: &[u8]) -> Result<()> {
    match target.len() {
        0 => Errno::err(libc::ENOENT),
        PATH_MAX.. => Errno::err(libc::ENAMETOOLONG),
        _ => make(spot, libc::S_IFLNK | 0o777, target, 0),
    }
}

/// `unlink`
///
/// # Errors
/// As unlink(2).
pub fn unlink(spot: &Spot) -> Result<()> {
    let name = spot.name.as_deref().ok_or(Errno(libc::EISDIR))?;
    remove(spot, name, |inode, permitted| match inode.kind() == libc::S_IFDIR {
        is_directory if spot.wants_directory => Errno::err(if is_directory { libc::EISDIR } else { libc::ENOTDIR }),
        true => permitted.and(Errno::err(libc::EISDIR)),
        false => permitted,
    })
}

/// `rmdir`
///
/// # Errors
/// As rmdir(2).
pub fn remove_directory(spot: &Spot) -> Result<()> {
    let name = spot.name.as_deref().ok_or(Errno([libc::EBUSY, libc::EINVAL, libc::ENOTEMPTY][spot.dots]))?;
    remove(spot, name, |inode, permitted| match inode.kind() {
        libc::S_IFDIR => permitted.inspect(|()| removed_directories::record(inode)),
        _ => permitted.and(Errno::err(libc::ENOTDIR)),
    })
    .inspect(|()| permissions::note_change())
}

/// Removes an entry if `check` agrees, which is told whether the permissions do.
fn remove(spot: &Spot, name: &[u8], check: impl Fn(&Inode, Result<()>) -> Result<()>) -> Result<()> {
    spot.connection.check_writable()?;
    let removed = names::remove_if(&spot.connection.dfs, spot.parent(), name, false, |inode| {
        check(inode, check_removal(spot, inode))
    });
    unlinked::settle();
    removed.map(drop)
}

/// Checks that an entry may be taken out of a spot's directory.
fn check_removal(spot: &Spot, entry: &Inode) -> Result<()> {
    let (user, dfs) = (User::effective(), &spot.connection.dfs);
    if user.is_root() {
        return Ok(());
    }
    let directory = spot.parent_inode()?;
    let is_sticky = directory.mode & libc::S_ISVTX != 0;
    let shared = if is_sticky { links::resolve(dfs, dfs.tx, entry.clone())? } else { None };
    user.check_removal(dfs, spot.parent(), &directory, shared.as_ref().unwrap_or(entry))
}

/// `link`, with the protection of hard links that distributions turn on.
///
/// # Errors
/// As link(2).
pub fn link(mut old: Spot, mut new: Spot) -> Result<()> {
    let (file, user) = (old.open_file()?, User::effective());
    let is_harmless = file.inode.kind() == libc::S_IFREG
        && file.inode.mode & libc::S_ISUID == 0
        && file.inode.mode & (libc::S_ISGID | libc::S_IXGRP) != libc::S_ISGID | libc::S_IXGRP
        && user.check_file(&file, libc::R_OK | libc::W_OK).is_ok();
    let is_protected = !user.owns(&file.inode) && !is_harmless;
    let name = match new_entry(&mut new, libc::S_IFREG) {
        Err(Errno(libc::EACCES)) if is_protected => return Errno::err(libc::EPERM),
        entry => entry?.0,
    };
    if is_protected || file.is_directory() {
        return Err(unless_taken(&mut new, Errno(libc::EPERM)));
    }
    let may_be_unnamed = old.open.is_some_and(|(_, flags)| flags & (libc::O_TMPFILE | libc::O_EXCL) == libc::O_TMPFILE);
    let add = |dfs, node, parent, name| match may_be_unnamed {
        true => links::link_unnamed(dfs, node, parent, name).map(drop),
        false => links::link(dfs, node, parent, name),
    };
    add(&new.connection.dfs, &file.node, new.parent(), &name).map_err(|error| unless_taken(&mut new, error))
}

/// `renameat2`
///
/// # Errors
/// As rename(2).
pub fn rename(old: &Spot, mut new: Spot, flags: u32) -> Result<()> {
    if !matches!(flags, 0 | libc::RENAME_NOREPLACE | libc::RENAME_EXCHANGE) {
        return Errno::err(libc::EINVAL);
    }
    let from = old.name.as_deref().ok_or(Errno(libc::EBUSY))?;
    let to = new.name.clone().ok_or(Errno(if flags == libc::RENAME_NOREPLACE { libc::EEXIST } else { libc::EBUSY }))?;
    old.connection.check_writable()?;
    let dfs = &old.connection.dfs;
    if flags == libc::RENAME_EXCHANGE {
        let moved = links::fetch(dfs, &old.parent().directory()?.object, dfs.tx, from)?.ok_or(Errno(libc::ENOENT))?;
        let other = new.entry()?.0;
        check_move(old, &new, &moved, Some(&other), flags)?;
        return names::exchange(dfs, old.parent(), from, new.parent(), &to);
    }
    let check = |_, moved: &Inode, replaced: Option<&Inode>| {
        check_move(old, &new, moved, replaced, flags)?;
        replaced.into_iter().filter(|inode| inode.kind() == libc::S_IFDIR).for_each(removed_directories::record);
        Ok(())
    };
    let renamed = names::rename_if(dfs, (old.parent(), from), (new.parent(), &to), check);
    unlinked::settle();
    if renamed?.replaced.is_some() {
        // It may have been a directory.
        permissions::note_change();
    }
    Ok(())
}

fn check_move(old: &Spot, new: &Spot, moved: &Inode, replaced: Option<&Inode>, flags: u32) -> Result<()> {
    let (is_exchange, is_directory) = (flags == libc::RENAME_EXCHANGE, |inode: &Inode| inode.kind() == libc::S_IFDIR);
    if replaced.is_some() && flags == libc::RENAME_NOREPLACE {
        return Errno::err(libc::EEXIST);
    }
    if !is_directory(moved) && (old.wants_directory || (new.wants_directory && !is_exchange)) {
        return Errno::err(libc::ENOTDIR);
    }
    if replaced.is_some_and(|replaced| replaced.oid == moved.oid) {
        return Ok(());
    }
    let (user, changes_parent) = (User::effective(), old.parent().oid != new.parent().oid);
    let allowed = || {
        check_removal(old, moved)?;
        match replaced {
            Some(replaced) => check_removal(new, replaced)?,
            None => user.check(&new.connection.dfs, new.parent(), &new.parent_inode()?, libc::W_OK | libc::X_OK)?,
        }
        match replaced.filter(|_| !is_exchange).map(is_directory) {
            Some(true) if !is_directory(moved) => return Errno::err(libc::EISDIR),
            Some(false) if is_directory(moved) => return Errno::err(libc::ENOTDIR),
            _ => {}
        }
        // Its `..` changes.
        let mut reparented = [(old, Some(moved)), (new, replaced.filter(|_| is_exchange))].into_iter();
        reparented.try_for_each(|(spot, inode)| {
            let Some(inode) = inode.filter(|inode| changes_parent && is_directory(inode)) else { return Ok(()) };
            let (dfs, name) = (&spot.connection.dfs, spot.name.as_deref().unwrap_or_default());
            user.check(
                dfs,
                &Node::from_inode(dfs, spot.parent().oid, name, inode, Vec::new(), libc::O_RDONLY)?,
                inode,
                libc::W_OK,
            )
        })
    };
    // That one is above the other comes first, but it is costly to ask, and libdfs refuses that by itself.
    allowed().map_err(|error| match replaced {
        _ if is_within(old.connection, new.parent(), moved) => Errno(libc::EINVAL),
        Some(replaced) if is_within(old.connection, old.parent(), replaced) => {
            Errno(if is_exchange { libc::EINVAL } else { libc::ENOTEMPTY })
        }
        _ => error,
    })
}

/// Whether a directory is another one or lies below it.
fn is_within(connection: &Connection, directory: &Node, other: &Inode) -> bool {
    let above = |node: &Node| ancestry::parent_of(&connection.dfs, node).ok().flatten().map(|(parent, _)| parent);
    other.kind() == libc::S_IFDIR
        && (directory.oid == other.oid
            || std::iter::successors(above(directory), above).any(|node| node.oid == other.oid))
}
