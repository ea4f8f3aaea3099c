//! Extended attributes: akeys `x:NAME` of the entry, or of the shared inode of a file with several names.

use crate::entry::{self, NAME_MAX, SHARED_MARK, Time, XATTR_MAX, XATTR_PREFIX, offset};
use crate::errno::{Errno, Result};
use crate::links::Home;
use crate::mount::Dfs;
use crate::node::Node;
use crate::superblock::NO_TX;
use daos_api::{Anchor, Extent, FetchValue, ObjectMode, UpdateValue};
use daos_common::{Der, flags};

/// Sets an attribute; `XATTR_CREATE` and `XATTR_REPLACE` as in setxattr(2). Two messages, three with `XATTR_CREATE`.
///
/// # Errors
/// EPERM, EINVAL (name or value too long), EEXIST, ENODATA, ENOENT (the entry is gone); ENOTSUP: an empty value, which
/// DAOS doesn't tell from none.
pub fn set(dfs: &Dfs, node: &Node, name: &[u8], value: &[u8], how: i32) -> Result<()> {
    dfs.check_writable()?;
    let akey = akey(name)?;
    if value.len() > XATTR_MAX {
        return Errno::err(libc::EINVAL);
    }
    if value.is_empty() {
        return Errno::err(libc::ENOTSUP);
    }
    dfs.expected.doubt(node.parent_oid, &node.name);
    let (home, _) = Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite)?;
    let (object, dkey) = (home.object(), home.dkey());
    if how == libc::XATTR_CREATE {
        let condition = flags::COND_DKEY_UPDATE | flags::COND_AKEY_INSERT;
        object.update(NO_TX, condition, dkey, &[(&akey, UpdateValue::Single(value))])?;
        return touch(&home);
    }
    let replace = how == libc::XATTR_REPLACE;
    let condition = flags::COND_DKEY_UPDATE | if replace { flags::COND_AKEY_UPDATE } else { 0 };
    let (seconds, nanos) = now();
    let ctime =
        [Extent { index: offset::CTIME, bytes: &seconds[..] }, Extent { index: offset::CTIME_NS, bytes: &nanos[..] }];
    let akeys = [(&akey[..], UpdateValue::Single(value)), (entry::INODE, UpdateValue::Bytes(&ctime))];
    match object.update(NO_TX, condition, dkey, &akeys) {
        Err(error) if error.code() == Der::NONEXIST && replace => Errno::err(libc::ENODATA),
        other => Ok(other?),
    }
}

/// Reads an attribute into `room`; its size. No room asks for the size.
///
/// # Errors
/// ENODATA; ERANGE: the room is too small; EINVAL; ENOENT: the entry is gone.
pub fn get(dfs: &Dfs, node: &Node, name: &[u8], room: &mut [u8]) -> Result<usize> {
    let akey = akey(name)?;
    loop {
        let home = Home::known(dfs, node, ObjectMode::ReadOnly)?;
        let mut value = [(&akey[..], FetchValue::Single { room: &mut *room, size: 0 })];
        // The inode comes along to tell whether this is the place.
        let inode = match entry::fetch_with(home.object(), dfs.tx, home.dkey(), &mut value) {
            Err(Errno(libc::E2BIG)) => return Errno::err(libc::ERANGE),
            other => other?.ok_or(Errno(libc::ENOENT))?,
        };
        if !home.is_shared() && inode.shared().is_some() && inode.oid == node.oid {
            node.learn_shared(&inode);
            continue;
        }
        return match value[0].1 {
            FetchValue::Single { size: 0, .. } => Errno::err(libc::ENODATA),
            FetchValue::Single { size, .. } => Ok(size),
            FetchValue::Bytes { .. } => Errno::err(libc::EIO),
        };
    }
}

/// Removes an attribute.
///
/// # Errors
/// EPERM, EINVAL, ENODATA.
pub fn remove(dfs: &Dfs, node: &Node, name: &[u8]) -> Result<()> {
    dfs.check_writable()?;
    let akey = akey(name)?;
    dfs.expected.doubt(node.parent_oid, &node.name);
    let mut home = Home::known(dfs, node, ObjectMode::ReadWrite)?;
    loop {
        match home.object().punch_akey(NO_TX, flags::COND_PUNCH, home.dkey(), &akey) {
            Err(error) if error.code() == Der::NONEXIST => {
                let found = Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite)?.0;
                if found.is_shared() == home.is_shared() {
                    return Errno::err(libc::ENODATA);
                }
                home = found;
            }
            other => {
                other?;
                return touch(&home);
            }
        }
    }
}

/// The names, each with a NUL behind it, as listxattr(2) gives them.
///
/// # Errors
/// What listing gives.
pub fn list(dfs: &Dfs, node: &Node) -> Result<Vec<u8>> {
    let mut home = Home::known(dfs, node, ObjectMode::ReadOnly)?;
    let mut names = Vec::new();
    let mut anchor = Anchor::default();
    while !anchor.is_eof() {
        let limit = NAME_MAX + XATTR_PREFIX.len();
        for akey in home.object().list_akeys(dfs.tx, home.dkey(), &mut anchor, 32, limit)?.iter() {
            if akey == SHARED_MARK.0 && !home.is_shared() {
                home = Home::find(dfs, dfs.tx, node, ObjectMode::ReadOnly)?.0;
                (names, anchor) = (Vec::new(), Anchor::default());
                break;
            }
            if let Some(name) = akey.strip_prefix(XATTR_PREFIX) {
                names.extend_from_slice(name);
                names.push(0);
            }
        }
    }
    Ok(names)
}

/// Sets the ctime to now.
fn touch(home: &Home<'_>) -> Result<()> {
    let (seconds, nanos) = now();
    let fields = [(offset::CTIME, &seconds[..]), (offset::CTIME_NS, &nanos[..])];
    entry::update_fields(home.object(), NO_TX, home.dkey(), &fields)
}

fn now() -> ([u8; 8], [u8; 8]) {
    let now = Time::now();
    (now.seconds.to_ne_bytes(), now.nanos.to_ne_bytes())
}

fn akey(name: &[u8]) -> Result<Vec<u8>> {
    if name.is_empty() || name.len() > NAME_MAX {
        return Errno::err(libc::EINVAL);
    }
    Ok([XATTR_PREFIX, name].concat())
}
