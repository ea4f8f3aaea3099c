//! Changing attributes: chmod, chown, times and size; and access checks.

use super::acl::{self, Which};
use super::attr::{Stat, ask_node_beside, complete, place};
use super::{lookup, size};
use crate::errno::{Errno, Result};
use crate::inode::links;
use crate::inode::links::{Home, change_at_home};
use crate::layout::classes;
use crate::layout::entry;
use crate::layout::entry::{Inode, Time};
use crate::mount::dfs::Dfs;
use crate::mount::node::{Node, NodeKind};
use daos_api::{ArrayStat, Extent, NO_TX, ObjectMode, TxRef, UpdateValue};
use daos_common::oclass::ObjectClass;
use daos_common::{flags, hlc};
use std::time::UNIX_EPOCH;

/// What `dfs_osetattr` changes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Change {
    /// Permissions (with the type bits of the node).
    pub mode: Option<u32>,
    /// Last change of the contents.
    pub mtime: Option<Time>,
    /// Size in bytes.
    pub size: Option<u64>,
    /// Owner.
    pub uid: Option<u32>,
    /// Group.
    pub gid: Option<u32>,
    /// The inode gets a new ctime even if nothing else changes.
    pub touch: bool,
}

/// Checks permissions as `access(2)` does, for the real user; symlinks are followed.
///
/// # Errors
/// EACCES; EPERM: write on a read-only mount; ENOENT, EINVAL, ENOTDIR.
pub fn access(dfs: &Dfs, parent: &Node, name: Option<&[u8]>, mask: i32) -> Result<()> {
    if mask & libc::W_OK != 0 {
        dfs.check_writable()?;
    }
    let (object, name) = place(dfs, parent, name)?;
    let (inode, target) = entry::fetch_following(object, dfs.tx, name)?.ok_or(Errno(libc::ENOENT))?;
    let (inode, followed) = if inode.kind() == libc::S_IFLNK {
        let found = lookup::follow(dfs, parent, &target, libc::O_RDONLY)?;
        (found.inode, Some(found.node))
    } else {
        (links::resolve(dfs, dfs.tx, inode)?.ok_or(Errno(libc::ENOENT))?, None)
    };
    let mode = followed.as_ref().map_or(inode.mode, |node| node.mode);
    if mask == libc::F_OK {
        return Ok(());
    }
    let (uid, gid) = daos_api::host::real_ids();
    if uid != inode.uid && mode & libc::S_IRWXG != 0 && inode.may_have_xattrs() {
        let above = if name == b"/" { dfs.super_oid } else { parent.oid };
        let node =
            followed.map_or_else(|| Node::from_inode(dfs, above, name, &inode, Vec::new(), libc::O_RDONLY), Ok)?;
        if let Some(acl) = acl::get(dfs, &node, Which::Access)? {
            return if acl.grants(mask, uid, inode.gid, |group| group == gid) {
                Ok(())
            } else {
                Errno::err(libc::EACCES)
            };
        }
    }
    check_access(&inode, mode, uid, gid, mask)
}

/// The rule of upstream's check: the owner's, group's and others' bits that apply are all looked at.
fn check_access(inode: &Inode, mode: u32, uid: u32, gid: u32, mask: i32) -> Result<()> {
    let mut applies = libc::S_IRWXO;
    if uid == inode.uid {
        applies |= libc::S_IRWXU;
    }
    if gid == inode.gid {
        applies |= libc::S_IRWXG;
    }
    let mode = mode & applies;
    let denied = [
        (libc::X_OK, libc::S_IXUSR | libc::S_IXGRP | libc::S_IXOTH),
        (libc::W_OK, libc::S_IWUSR | libc::S_IWGRP | libc::S_IWOTH),
        (libc::R_OK, libc::S_IRUSR | libc::S_IRGRP | libc::S_IROTH),
    ]
    .into_iter()
    .any(|(wanted, bits)| mask & wanted != 0 && mode & bits == 0);
    if mode == 0 || denied { Errno::err(libc::EACCES) } else { Ok(()) }
}

/// Changes permissions; symlinks are followed.
///
/// # Errors
/// EPERM, ENOTSUP (sticky bit), EINVAL (another type), ENOENT.
pub fn chmod(dfs: &Dfs, parent: &Node, name: Option<&[u8]>, mode: u32) -> Result<()> {
    dfs.check_writable()?;
    if mode & libc::S_ISVTX != 0 {
        return Errno::err(libc::ENOTSUP);
    }
    change_entry(dfs, parent, name, true, &|inode, fields| {
        if mode & libc::S_IFMT != 0 && mode & libc::S_IFMT != inode.kind() {
            return Errno::err(libc::EINVAL);
        }
        fields.push((entry::offset::MODE, ((mode & !libc::S_IFMT) | inode.kind()).to_ne_bytes().to_vec()));
        Ok(())
    })
}

/// Changes owner and group (`u32::MAX`: leave it); a symlink is followed unless O_NOFOLLOW.
///
/// # Errors
/// EPERM, ENOENT.
pub fn chown(dfs: &Dfs, parent: &Node, name: Option<&[u8]>, uid: u32, gid: u32, open_flags: i32) -> Result<()> {
    dfs.check_writable()?;
    let follow = open_flags & libc::O_NOFOLLOW == 0;
    change_entry(dfs, parent, name, follow, &|_, fields| {
        if uid != u32::MAX {
            fields.push((entry::offset::UID, uid.to_ne_bytes().to_vec()));
        }
        if gid != u32::MAX {
            fields.push((entry::offset::GID, gid.to_ne_bytes().to_vec()));
        }
        Ok(())
    })
}

/// As [`change`], but refuses the sticky bit, as upstream's `dfs_osetattr` does.
///
/// # Errors
/// ENOTSUP: sticky bit; else as [`change`].
pub fn set(dfs: &Dfs, node: &Node, wanted: Change) -> Result<Stat> {
    match wanted.mode {
        Some(mode) if mode & libc::S_ISVTX != 0 => Errno::err(libc::ENOTSUP),
        _ => change(dfs, node, wanted),
    }
}

/// Changes attributes of an open node; what they are afterwards. A size is set first, and stays if the others fail.
///
/// # Errors
/// EPERM: read-only mount or node; EINVAL: another type; EIO: size of what is no file; ENOENT.
pub fn change(dfs: &Dfs, node: &Node, change: Change) -> Result<Stat> {
    apply(dfs, node, change, true)
}

/// As [`change`] for who doesn't want the outcome: permissions and owner then need no message to the node's own shards.
///
/// # Errors
/// As [`change`].
pub fn change_only(dfs: &Dfs, node: &Node, change: Change) -> Result<()> {
    apply(dfs, node, change, change.mtime.is_some()).map(drop)
}

fn apply(dfs: &Dfs, node: &Node, change: Change, asks_object: bool) -> Result<Stat> {
    dfs.check_writable()?;
    if node.flags & libc::O_ACCMODE == libc::O_RDONLY {
        return Errno::err(libc::EPERM);
    }
    if change.mode.is_some_and(|mode| mode & libc::S_IFMT != node.mode & libc::S_IFMT) {
        return Errno::err(libc::EINVAL);
    }
    let find = || Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite);
    let (found, told) = match change.size {
        None if asks_object => ask_node_beside(dfs, node, find)?,
        None => (find()?, ArrayStat::default()),
        Some(size) => {
            let found = find()?;
            let NodeKind::File(_) = &node.kind else { return Errno::err(libc::EIO) };
            size::truncate(dfs, node, size)?;
            let told = match node.file()?.stat(dfs.tx) {
                // The size is set, so the call must not fail for its answer. A new mtime needs the true epoch.
                Err(_) if change.mtime.is_none() => ArrayStat {
                    size,
                    max_epoch: hlc::from_unix(UNIX_EPOCH.elapsed().unwrap_or_default()),
                    stored: size,
                },
                told => told?,
            };
            (found, told)
        }
    };
    let Change { mode, mtime, uid, gid, touch, .. } = change;
    if mode.or(uid).or(gid).is_none() && mtime.is_none() && !touch {
        return complete(dfs, &found.1, told);
    }
    let inode = change_at_home(dfs, node, found, |tx, home, before| {
        let mut inode = before.clone();
        (inode.mode, inode.uid, inode.gid) =
            (mode.unwrap_or(inode.mode), uid.unwrap_or(inode.uid), gid.unwrap_or(inode.gid));
        if let Some(mtime) = mtime {
            (inode.mtime, inode.object_hlc) = (mtime, told.max_epoch);
        }
        inode.ctime = Time::now();
        let bytes = inode.pack();
        // The id stays as it was written: its epoch says when the entry was made.
        let (mode, rest) = (&bytes[..entry::offset::OID as usize], &bytes[entry::offset::MTIME as usize..]);
        write_fields(tx, home, &[(entry::offset::MODE, mode), (entry::offset::MTIME, rest)]).map(|()| inode)
    })?;
    let location = node.location();
    dfs.dentries.note(location.parent, &location.name, &inode);
    complete(dfs, &inode, told)
}

/// Sets what new entries of a directory inherit: chunk size or class; 0 for the container's.
///
/// # Errors
/// EPERM, ENOTSUP: not a directory; EINVAL: a class that [`classes::check`] refuses.
pub fn set_inherited(dfs: &Dfs, node: &Node, chunk_bytes: Option<u64>, class: Option<u32>) -> Result<()> {
    dfs.check_writable()?;
    let fixed =
        "a file keeps the class and chunk size that it was created with; set them on a directory, or a new name";
    let directory = node.directory().map_err(|_| daos_common::Der::NOTSUPPORTED.err(fixed))?;
    let mut fields = Vec::new();
    if let Some(chunk_bytes) = chunk_bytes {
        fields.push((entry::offset::CHUNK, chunk_bytes.to_ne_bytes().to_vec()));
    }
    if let Some(class) = class {
        if class != 0 {
            ObjectClass::from_id(class)?;
            classes::check(dfs.cont, class, dfs.redundancy)?;
        }
        fields.push((entry::offset::CLASS, class.to_ne_bytes().to_vec()));
    }
    let found = Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite)?;
    change_at_home(dfs, node, found, |tx, home, _| write_with_ctime(tx, home, &fields))?;
    directory.inherit(class, chunk_bytes);
    if node.oid == dfs.root.oid {
        dfs.root.directory()?.inherit(class, chunk_bytes);
    }
    Ok(())
}

/// Fields of an inode: offset and bytes.
type Fields = Vec<(u64, Vec<u8>)>;

/// Changes the fields that `make` gives in what has a name; of a symlink's target if it is to `follow`.
fn change_entry(
    dfs: &Dfs,
    parent: &Node,
    name: Option<&[u8]>,
    follow: bool,
    make: &dyn Fn(&Inode, &mut Fields) -> Result<()>,
) -> Result<()> {
    let (object, name) = place(dfs, parent, name)?;
    let above = if name == b"/" { dfs.super_oid } else { parent.oid };
    let (entry, target) = entry::fetch_following(object, NO_TX, name)?.ok_or(Errno(libc::ENOENT))?;
    let (node, inode) = if entry.kind() == libc::S_IFLNK && follow {
        let found = lookup::follow(dfs, parent, &target, libc::O_RDWR)?;
        (found.node, found.inode)
    } else {
        let inode = links::resolve(dfs, NO_TX, entry)?.ok_or(Errno(libc::ENOENT))?;
        (Node::from_inode(dfs, above, name, &inode, target, libc::O_RDWR)?, inode)
    };
    let found = (Home::known(dfs, &node, ObjectMode::ReadWrite)?, inode);
    change_at_home(dfs, &node, found, |tx, home, inode| {
        let mut fields = Vec::new();
        make(inode, &mut fields)?;
        write_with_ctime(tx, home, &fields)
    })
}

/// Writes changed fields with a new ctime; nothing when nothing changed.
fn write_with_ctime(tx: TxRef, home: &Home, fields: &Fields) -> Result<()> {
    if fields.is_empty() {
        return Ok(());
    }
    let now = Time::now();
    let (seconds, nanos) = (now.seconds.to_ne_bytes(), now.nanos.to_ne_bytes());
    let ctime = [(entry::offset::CTIME, &seconds[..]), (entry::offset::CTIME_NS, &nanos[..])];
    write_fields(tx, home, &fields.iter().map(|(at, bytes)| (*at, &bytes[..])).chain(ctime).collect::<Vec<_>>())
}

/// Writes fields of an inode that the transaction has read or presumed. That adds nothing for good, so it counts as cleanup.
pub(crate) fn write_fields(tx: TxRef, home: &Home, fields: &[(u64, &[u8])]) -> Result<()> {
    let extents: Vec<_> = fields.iter().map(|(index, bytes)| Extent { index: *index, bytes: *bytes }).collect();
    Ok(home.object().update(tx, flags::WITH_PUNCH, home.dkey(), &[(entry::INODE, UpdateValue::Bytes(&extents))])?)
}
