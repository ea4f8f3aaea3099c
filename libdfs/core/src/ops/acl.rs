//! Reading, setting and inheriting POSIX ACLs ([`crate::layout::acl`]). A value that is no valid ACL counts as none.
//!
//! Cost: a message to read one. An open directory reads its default ACL before it makes its first entry, unless its inode was never changed.

use super::setattr::write_fields;
use super::xattr;
use crate::errno::{Errno, Result};
use crate::inode::links::{Home, change_at_home};
use crate::layout::acl::{ACCESS, Acl, DEFAULT};
use crate::layout::entry::{self, Inode, Time, XATTR_MAX, XATTR_PREFIX, Xattr};
use crate::mount::dfs::Dfs;
use crate::mount::node::{DefaultAcl, Node};
use daos_api::{NO_TX, ObjectMode, UpdateValue};

/// Nearly all fit, and the answer needs no bulk transfer.
const USUAL_BYTES: usize = 4096;

/// Which ACL of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Which {
    /// Its own.
    Access,
    /// The one that it hands down.
    Default,
}

impl Which {
    /// The one that an extended attribute holds.
    pub fn of_xattr(name: &[u8]) -> Option<Which> {
        [Which::Access, Which::Default].into_iter().find(|which| which.xattr() == name)
    }

    fn xattr(self) -> &'static [u8] {
        if self == Which::Access { ACCESS } else { DEFAULT }
    }

    /// Its akey in an entry.
    pub fn akey(self) -> Vec<u8> {
        [XATTR_PREFIX, self.xattr()].concat()
    }
}

/// An ACL of a node, if it has it.
///
/// # Errors
/// ENOENT: the entry is gone; what the fetch gives.
pub fn get(dfs: &Dfs, node: &Node, which: Which) -> Result<Option<Acl>> {
    let read = |bytes| {
        let mut value = vec![0; bytes];
        let (size, inode) = xattr::fetch(dfs, node, &which.akey(), &mut value)?;
        Ok(Acl::unpack(&value[..size]).map(|acl| if which == Which::Access { acl.with_mode(inode.mode) } else { acl }))
    };
    match read(USUAL_BYTES).or_else(|error| if error == Errno(libc::ERANGE) { read(XATTR_MAX) } else { Err(error) }) {
        Err(Errno(libc::ENODATA)) => Ok(None),
        acl => acl,
    }
}

/// Sets an ACL, or with an empty value removes it. An access ACL sets the mode, too, which loses the bits of `cleared`.
///
/// # Errors
/// EINVAL: no valid ACL; EACCES: a default ACL of what is no directory; EOPNOTSUPP: a symlink; EPERM, ENOENT.
pub fn set(dfs: &Dfs, node: &Node, which: Which, value: &[u8], cleared: u32) -> Result<()> {
    dfs.check_writable()?;
    let acl = (!Acl::is_empty_value(value)).then(|| Acl::unpack(value).ok_or(Errno(libc::EINVAL))).transpose()?;
    match node.mode & libc::S_IFMT {
        libc::S_IFLNK => return Errno::err(libc::EOPNOTSUPP),
        kind if kind != libc::S_IFDIR && which == Which::Default => {
            return acl.map_or(Ok(()), |_| Errno::err(libc::EACCES));
        }
        _ => {}
    }
    change_at_home(dfs, node, Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite)?, |tx, home, inode| {
        let mode = acl
            .as_ref()
            .filter(|_| which == Which::Access)
            .map_or(inode.mode, |acl| inode.mode & !0o777 & !cleared | acl.mode());
        match acl.as_ref().filter(|acl| which == Which::Default || !acl.is_minimal()) {
            Some(acl) => {
                home.object().update(tx, 0, home.dkey(), &[(&which.akey(), UpdateValue::Single(&acl.pack()))])?
            }
            None => home.object().punch_akey(tx, 0, home.dkey(), &which.akey())?,
        }
        let now = Time::now();
        let (mode, seconds, nanos) = (mode.to_ne_bytes(), now.seconds.to_ne_bytes(), now.nanos.to_ne_bytes());
        write_fields(
            tx,
            home,
            &[(entry::offset::MODE, &mode), (entry::offset::CTIME, &seconds), (entry::offset::CTIME_NS, &nanos)],
        )
    })?;
    node.directory().into_iter().for_each(|directory| directory.note_default_acl(DefaultAcl::Unknown));
    Ok(())
}

/// Whether a user other than root has `R_OK`, `W_OK` and `X_OK` on an inode. Its access ACL is asked for if that counts.
///
/// # Errors
/// Those of `acl`.
pub fn permits(
    inode: &Inode,
    wanted: i32,
    uid: u32,
    is_member: impl Fn(u32) -> bool,
    acl: impl FnOnce() -> Result<Option<Acl>>,
) -> Result<bool> {
    let suffices = |permissions: u32| wanted as u32 & !permissions & 7 == 0;
    if uid == inode.uid {
        return Ok(suffices(inode.mode >> 6));
    }
    // As in Linux, an ACL with an empty mask isn't looked at.
    let may_count = inode.mode & libc::S_IRWXG != 0
        && inode.may_have_xattrs()
        && (suffices(inode.mode >> 3) || suffices(inode.mode));
    Ok(match may_count.then(acl).transpose()?.flatten() {
        Some(acl) => acl.with_mode(inode.mode).grants(wanted, uid, inode.gid, is_member),
        None => suffices(if is_member(inode.gid) { inode.mode >> 3 } else { inode.mode }),
    })
}

/// The default ACL of a directory as it was when that was first needed. With one, the umask doesn't count.
///
/// # Errors
/// ENOTDIR; as [`get`].
pub fn default_of(dfs: &Dfs, node: &Node) -> Result<Option<Acl>> {
    let directory = node.directory()?;
    if let DefaultAcl::Known(acl) = directory.default_acl() {
        return Ok(acl);
    }
    let acl = get(dfs, node, Which::Default)?;
    directory.note_default_acl(DefaultAcl::Known(acl.clone()));
    Ok(acl)
}

/// Limits the mode of a new inode by its directory's default ACL; the attributes that it has to be stored with.
///
/// # Errors
/// As [`default_of`].
pub fn inherit(dfs: &Dfs, directory: &Node, inode: &mut Inode) -> Result<Vec<Xattr>> {
    let Some(default) = default_of(dfs, directory)? else { return Ok(Vec::new()) };
    inode.mode &= !0o777 | default.mode();
    let access = (!default.is_minimal()).then(|| (Which::Access.akey(), default.with_mode(inode.mode).pack()));
    let handed_on = (inode.kind() == libc::S_IFDIR).then(|| (Which::Default.akey(), default.pack()));
    let xattrs: Vec<Xattr> = access.into_iter().chain(handed_on).collect();
    if !xattrs.is_empty() && !inode.may_have_xattrs() {
        inode.ctime = inode.mtime.next();
    }
    Ok(xattrs)
}
