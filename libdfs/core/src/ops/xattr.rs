//! Extended attributes: akeys `x:NAME` of the entry, or of the shared inode of a file with several names.
//!
//! DAOS doesn't tell an empty value from none, so an empty one is stored as [`EMPTY`].

use super::setattr::write_fields;
use crate::errno::{Errno, Result};
use crate::inode::links::{Home, change_at_home};
use crate::layout::entry;
use crate::layout::entry::{NAME_MAX, Time, XATTR_MAX, XATTR_PREFIX};
use crate::mount::dfs::Dfs;
use crate::mount::node::{DefaultAcl, Node};
use daos_api::{Anchor, FetchValue, NO_TX, ObjectMode, TxRef, UpdateValue};

/// What stands for an empty value: random bytes, which are refused as a value of their own.
pub const EMPTY: [u8; 16] = *b"\x9d\x1e\x6b\xf2\x07\xc4\x58\xa3\xe1\x3a\x8f\x76\xd0\x2b\xb5\x49";
/// Akeys that are listed at once, and how long one may be.
const LISTED: (usize, usize) = (32, NAME_MAX + XATTR_PREFIX.len());

/// Sets an attribute; `XATTR_CREATE` and `XATTR_REPLACE` as in setxattr(2). Two round trips, three with one of these.
///
/// # Errors
/// EPERM, EINVAL (name or value too long), EEXIST, ENODATA, ENOENT (the entry is gone).
pub fn set(dfs: &Dfs, node: &Node, name: &[u8], value: &[u8], how: i32) -> Result<()> {
    dfs.check_writable()?;
    let akey = akey(name)?;
    if value.len() > XATTR_MAX || value == EMPTY {
        return Errno::err(libc::EINVAL);
    }
    let value = if value.is_empty() { &EMPTY } else { value };
    change(dfs, node, |tx, home| {
        match how {
            libc::XATTR_CREATE if exists(tx, home, &akey)? => return Errno::err(libc::EEXIST),
            libc::XATTR_REPLACE if !exists(tx, home, &akey)? => return Errno::err(libc::ENODATA),
            _ => {}
        }
        Ok(home.object().update(tx, 0, home.dkey(), &[(&akey, UpdateValue::Single(value))])?)
    })
}

/// Reads an attribute into `room`; its size. No room asks for the size.
///
/// # Errors
/// ENODATA; ERANGE: the room is too small; EINVAL; ENOENT: the entry is gone.
pub fn get(dfs: &Dfs, node: &Node, name: &[u8], room: &mut [u8]) -> Result<usize> {
    let akey = akey(name)?;
    let (mut short, capacity) = ([0; EMPTY.len()], room.len());
    if capacity == 0 {
        let (size, _) = fetch(dfs, node, &akey, &mut [])?;
        let is_empty = size == EMPTY.len()
            && fetch(dfs, node, &akey, &mut short).is_ok_and(|(again, _)| again == size)
            && short == EMPTY;
        return Ok(if is_empty { 0 } else { size });
    }
    let buffer = if capacity < EMPTY.len() { &mut short[..] } else { &mut *room };
    let (size, _) = fetch(dfs, node, &akey, buffer)?;
    match size {
        _ if buffer[..size] == EMPTY => Ok(0),
        _ if size > capacity => Errno::err(libc::ERANGE),
        _ if capacity < EMPTY.len() => {
            room[..size].copy_from_slice(&short[..size]);
            Ok(size)
        }
        _ => Ok(size),
    }
}

/// Removes an attribute.
///
/// # Errors
/// EPERM, EINVAL, ENODATA, ENOENT.
pub fn remove(dfs: &Dfs, node: &Node, name: &[u8]) -> Result<()> {
    dfs.check_writable()?;
    let akey = akey(name)?;
    change(dfs, node, |tx, home| match exists(tx, home, &akey)? {
        true => Ok(home.object().punch_akey(tx, 0, home.dkey(), &akey)?),
        false => Errno::err(libc::ENODATA),
    })
}

/// The names, each with a NUL behind it, as listxattr(2) gives them.
///
/// # Errors
/// ENOENT: the entry is gone; what listing gives.
pub fn list(dfs: &Dfs, node: &Node) -> Result<Vec<u8>> {
    let past = node.tracked.liveness.past();
    match list_in(dfs, past.unwrap_or(dfs.tx), node) {
        Err(Errno(libc::ERESTART)) if past.is_some() => Errno::err(libc::ENOENT),
        listed => listed,
    }
}

fn list_in(dfs: &Dfs, tx: TxRef, node: &Node) -> Result<Vec<u8>> {
    loop {
        let (before, home) = ((node.location(), node.shared()), Home::known(dfs, node, ObjectMode::ReadOnly)?);
        let (mut names, mut anchor) = (Vec::new(), Anchor::default());
        while !anchor.is_eof() {
            // The entry is read behind each part, to see that it is still this node's.
            let find = || Home::find(dfs, tx, node, ObjectMode::ReadOnly);
            let (found, akeys) = home.object().list_akeys_beside(tx, home.dkey(), &mut anchor, LISTED, find)?;
            found?;
            names.extend(akeys.iter().filter_map(|akey| akey.strip_prefix(XATTR_PREFIX)).map(|it| [it, &[0]].concat()));
        }
        if before == (node.location(), node.shared()) {
            // Short names come first, as they mostly do upstream.
            names.sort_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
            return Ok(names.concat());
        }
    }
}

/// Reads the stored value; its size, and the inode.
pub(super) fn fetch(dfs: &Dfs, node: &Node, akey: &[u8], room: &mut [u8]) -> Result<(usize, entry::Inode)> {
    // A replaced file keeps its attributes for as long as its contents.
    let tx = node.tracked.liveness.past().unwrap_or(dfs.tx);
    loop {
        let (shared, home) = (node.shared(), Home::known(dfs, node, ObjectMode::ReadOnly)?);
        let mut value = [(akey, FetchValue::Single { room: &mut *room, size: 0 })];
        // The inode comes along to tell whether this is the place.
        let inode = match entry::fetch_with(home.object(), tx, home.dkey(), &mut value) {
            Err(Errno(libc::E2BIG)) => return Errno::err(libc::ERANGE),
            // That version is no longer kept.
            Err(Errno(libc::ERESTART)) if node.tracked.liveness.past().is_some() => return Errno::err(libc::ENOENT),
            other => other?,
        };
        let Some(inode) = inode.filter(|inode| inode.oid == node.oid && inode.shared() == shared) else {
            Home::find(dfs, tx, node, ObjectMode::ReadOnly)?;
            continue;
        };
        return match value[0].1 {
            FetchValue::Single { size: 0, .. } => Errno::err(libc::ENODATA),
            FetchValue::Single { size, .. } => Ok((size, inode)),
            FetchValue::Bytes { .. } => Errno::err(libc::EIO),
        };
    }
}

fn exists(tx: TxRef, home: &Home, akey: &[u8]) -> Result<bool> {
    let mut value = [(akey, FetchValue::Single { room: &mut [], size: 0 })];
    home.object().fetch(tx, 0, home.dkey(), &mut value)?;
    Ok(matches!(value[0].1, FetchValue::Single { size: 1.., .. }))
}

/// Has `work` change attributes of a node, which gets a new ctime.
fn change(dfs: &Dfs, node: &Node, work: impl Fn(TxRef, &Home) -> Result<()>) -> Result<()> {
    change_at_home(dfs, node, Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite)?, |tx, home, _| {
        work(tx, home)?;
        node.directory().into_iter().for_each(|directory| directory.note_default_acl(DefaultAcl::Unknown));
        let now = Time::now();
        write_fields(
            tx,
            home,
            &[(entry::offset::CTIME, &now.seconds.to_ne_bytes()), (entry::offset::CTIME_NS, &now.nanos.to_ne_bytes())],
        )
    })
}

fn akey(name: &[u8]) -> Result<Vec<u8>> {
    if name.is_empty() || name.len() > NAME_MAX {
        return Errno::err(libc::EINVAL);
    }
    Ok([XATTR_PREFIX, name].concat())
}
