//! Attributes of files: stat in its forms, permissions, owners, times, extended attributes, and what a file system says of
//! itself. Each call is answered alike for a path and for a descriptor.

use super::connection::{Connection, served};
use super::open_file::OpenFile;
use super::outside::path_at;
use super::permissions::{self, User};
use super::walk::Spot;
use super::{cwd, data, session};
use crate::hook::raw;
use crate::memory::{check_memory, get, put, put_bytes};
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::{NAME_MAX, Time, XATTR_MAX};
use daos_dfs::ops::acl::{self, Which};
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::removed::stale;
use daos_dfs::ops::setattr;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::{space, xattr};
use std::sync::atomic::Ordering::SeqCst;

/// `f_type` of dfuse's file systems.
const FUSE_MAGIC: i64 = 0x6573_5546;
/// Unit in which space is told.
const BLOCK_BYTES: u64 = 4096;

/// Calls with a path that write to the program's memory, beside `stat` and `readlink`.
pub const GIVES_DATA: [i64; 5] =
    [libc::SYS_statfs, libc::SYS_getxattr, libc::SYS_lgetxattr, libc::SYS_listxattr, libc::SYS_llistxattr];

/// Answers a call; `after` are its arguments behind the path or descriptor.
///
/// # Errors
/// As the call's manual page has them.
pub fn call(number: i64, after: &[u64], mut spot: Spot) -> Result<i64> {
    let connection = spot.connection;
    let mut stat = || spot.stat().map(|(oid, stat)| to_stat(connection, oid, &stat));
    match number {
        libc::SYS_stat | libc::SYS_lstat | libc::SYS_fstat | libc::SYS_newfstatat => put(after[0], stat()?),
        libc::SYS_statx => put(after[2], to_statx(&stat()?)),
        libc::SYS_statfs | libc::SYS_fstatfs => spot.entry().and_then(|_| put(after[0], space(connection)?)),
        libc::SYS_access | libc::SYS_faccessat => access(&mut spot, after[0] as i32, User::real()),
        libc::SYS_faccessat2 => access(
            &mut spot,
            after[0] as i32,
            if after[1] as i32 & libc::AT_EACCESS != 0 { User::effective() } else { User::real() },
        ),
        libc::SYS_readlink | libc::SYS_readlinkat => {
            return match spot.entry()? {
                (inode, target) if inode.kind() == libc::S_IFLNK => put_text(&target, after),
                _ => Errno::err(if spot.open.is_some() { libc::ENOENT } else { libc::EINVAL }),
            };
        }
        libc::SYS_truncate => truncate(&spot.open_file()?, after[0]),
        libc::SYS_chmod | libc::SYS_fchmod | libc::SYS_fchmodat | libc::SYS_fchmodat2 => {
            change_mode(&spot.open_file()?, after[0] as u32)
        }
        libc::SYS_chown | libc::SYS_lchown | libc::SYS_fchown | libc::SYS_fchownat => {
            change_owner(&spot.open_file()?, after[0] as u32, after[1] as u32)
        }
        libc::SYS_utime | libc::SYS_utimes | libc::SYS_futimesat | libc::SYS_utimensat => {
            let times = times(number, after[0])?;
            change_times(&spot.open_file()?, times)
        }
        _ => return extended(number, after, &spot.open_file()?),
    }
    .map(|()| 0)
}

/// `readlink` of a link in `/proc` to an open file.
///
/// # Errors
/// EINVAL, EFAULT: of the buffer.
pub fn path_of_link(spot: &Spot, after: &[u64]) -> Result<i64> {
    let (file, _) = spot.open.as_ref().ok_or(Errno(libc::ENOENT))?;
    match cwd::path_of(file) {
        Err(Errno(libc::ENOENT)) => {
            put_text(&[&served().point[..], b"/", &file.node.location().name, b" (deleted)"].concat(), after)
        }
        path => put_text(&path?, after),
    }
}

/// The number that a file shows: the low half of its object's id counts allocations, the lower part of the high half counts
/// within one.
pub fn inode_number(oid: ObjectId) -> u64 {
    oid.lo << 32 | oid.hi & 0xffff_ffff
}

/// A device number of its own for each container.
fn device(connection: &Connection) -> u64 {
    let (high, low) = connection.dfs.cont_uuid.as_u64_pair();
    let mixed = high ^ low;
    libc::makedev(0x1000 | (mixed >> 32) as u32 & 0xfff, mixed as u32 & 0xf_ffff)
}

/// The kernel's `struct stat`.
fn to_stat(connection: &Connection, oid: ObjectId, from: &Stat) -> libc::stat {
    // SAFETY: a structure of numbers.
    let mut to: libc::stat = unsafe { std::mem::zeroed() };
    to.st_dev = device(connection);
    to.st_ino = inode_number(oid);
    to.st_nlink = from.links.into();
    to.st_mode = from.mode;
    to.st_rdev = from.device;
    to.st_uid = from.uid;
    to.st_gid = from.gid;
    to.st_size = from.size as i64;
    to.st_blksize = if from.block_bytes == 0 { BLOCK_BYTES } else { from.block_bytes } as i64;
    to.st_blocks = from.blocks as i64;
    (to.st_mtime, to.st_mtime_nsec) = (from.mtime.seconds as i64, from.mtime.nanos as i64);
    (to.st_ctime, to.st_ctime_nsec) = (from.ctime.seconds as i64, from.ctime.nanos as i64);
    let accessed = from.mtime.max(from.ctime);
    (to.st_atime, to.st_atime_nsec) = (accessed.seconds as i64, accessed.nanos as i64);
    to
}

/// `struct statx` from `struct stat`.
fn to_statx(from: &libc::stat) -> libc::statx {
    // SAFETY: a structure of numbers.
    let mut to: libc::statx = unsafe { std::mem::zeroed() };
    to.stx_mask = libc::STATX_BASIC_STATS;
    to.stx_blksize = from.st_blksize as u32;
    to.stx_nlink = from.st_nlink as u32;
    (to.stx_uid, to.stx_gid, to.stx_mode) = (from.st_uid, from.st_gid, from.st_mode as u16);
    (to.stx_ino, to.stx_size, to.stx_blocks) = (from.st_ino, from.st_size as u64, from.st_blocks as u64);
    (to.stx_dev_major, to.stx_dev_minor) = (libc::major(from.st_dev), libc::minor(from.st_dev));
    (to.stx_rdev_major, to.stx_rdev_minor) = (libc::major(from.st_rdev), libc::minor(from.st_rdev));
    (to.stx_atime.tv_sec, to.stx_atime.tv_nsec) = (from.st_atime, from.st_atime_nsec as u32);
    (to.stx_mtime.tv_sec, to.stx_mtime.tv_nsec) = (from.st_mtime, from.st_mtime_nsec as u32);
    (to.stx_ctime.tv_sec, to.stx_ctime.tv_nsec) = (from.st_ctime, from.st_ctime_nsec as u32);
    to
}

/// Gives as much of a text as fits into the buffer that the first two arguments describe.
fn put_text(text: &[u8], after: &[u64]) -> Result<i64> {
    let capacity = usize::try_from(after[1] as i32).ok().filter(|capacity| *capacity > 0).ok_or(Errno(libc::EINVAL))?;
    put_bytes(&text[..text.len().min(capacity)], after[0])
}

fn access(spot: &mut Spot, wanted: i32, user: User) -> Result<()> {
    if wanted & !0o7 != 0 {
        return Errno::err(libc::EINVAL);
    }
    user.check_file(&spot.open_file()?, wanted)?;
    if wanted & libc::W_OK != 0 { spot.connection.check_writable() } else { Ok(()) }
}

fn truncate(file: &OpenFile, size: u64) -> Result<()> {
    match file.inode.kind() {
        _ if (size as i64) < 0 => Errno::err(libc::EINVAL),
        libc::S_IFDIR => Errno::err(libc::EISDIR),
        libc::S_IFREG => {
            file.connection.check_writable()?;
            User::effective().check_file(file, libc::W_OK)?;
            data::truncate(file, size)
        }
        _ => Errno::err(libc::EINVAL),
    }
}

/// Changes attributes that may be changed.
fn change(file: &OpenFile, is_allowed: Result<()>, change: Change) -> Result<()> {
    file.connection.check_writable().and(is_allowed)?;
    setattr::change_only(&file.connection.dfs, &file.node, Change { touch: true, ..change }).map_err(stale)?;
    if file.is_directory() && change.mtime.is_none() {
        permissions::note_change();
    } else if change.mode.is_some_and(|mode| mode & (libc::S_ISUID | libc::S_ISGID) != 0) {
        session::tables().set_id_changes.fetch_add(1, SeqCst);
    }
    Ok(())
}

fn permitted(is_allowed: bool) -> Result<()> {
    if is_allowed { Ok(()) } else { Errno::err(libc::EPERM) }
}

fn change_mode(file: &OpenFile, mode: u32) -> Result<()> {
    let (inode, user) = (&file.inode, User::effective());
    if inode.kind() == libc::S_IFLNK {
        return Errno::err(libc::EOPNOTSUPP);
    }
    let mode = inode.kind() | mode & if user.is_in(inode.gid) { 0o7777 } else { 0o7777 & !libc::S_ISGID };
    change(file, permitted(user.owns(inode)), Change { mode: Some(mode), ..Change::default() })
}

/// Sets owner and group; -1 leaves one.
fn change_owner(file: &OpenFile, uid: u32, gid: u32) -> Result<()> {
    let (inode, user) = (&file.inode, User::effective());
    let [uid, gid] = [uid, gid].map(|id| (id != u32::MAX).then_some(id));
    let mode = Some(user.without_set_id(inode)).filter(|mode| *mode != inode.mode && !file.is_directory());
    let is_allowed = user.is_root()
        || uid.or(gid).or(mode).is_none()
        || (user.owns(inode)
            && uid.is_none_or(|uid| uid == inode.uid)
            && gid.is_none_or(|gid| gid == inode.gid || user.is_in(gid)));
    change(file, permitted(is_allowed), Change { mode, uid, gid, ..Change::default() })
}

/// The times of a call as seconds and nanoseconds, of which the latter may be `UTIME_NOW` or `UTIME_OMIT`.
fn times(number: i64, address: u64) -> Result<[[i64; 2]; 2]> {
    let times = match number {
        _ if address == 0 => [[0, libc::UTIME_NOW]; 2],
        libc::SYS_utime => get::<[i64; 2]>(address)?.map(|seconds| [seconds, 0]),
        libc::SYS_utimensat => get(address)?,
        _ => get::<[[i64; 2]; 2]>(address)?.map(|[seconds, micros]| [seconds, micros.saturating_mul(1000)]),
    };
    let is_valid = |[_, nanos]: &[i64; 2]| matches!(*nanos, 0..1_000_000_000 | libc::UTIME_NOW | libc::UTIME_OMIT);
    if times.iter().all(is_valid) { Ok(times) } else { Errno::err(libc::EINVAL) }
}

/// Sets the time of the last change. The time of the last access is not kept.
fn change_times(file: &OpenFile, [[_, access_nanos], [seconds, nanos]]: [[i64; 2]; 2]) -> Result<()> {
    let user = User::effective();
    let is_allowed = match (access_nanos, nanos) {
        (libc::UTIME_OMIT, libc::UTIME_OMIT) => return Ok(()),
        (libc::UTIME_NOW, libc::UTIME_NOW) if !user.owns(&file.inode) => user.check_file(file, libc::W_OK),
        _ => permitted(user.owns(&file.inode)),
    };
    let mtime = match nanos {
        libc::UTIME_NOW => Some(Time::now()),
        libc::UTIME_OMIT => None,
        _ => Some(Time { seconds: seconds as u64, nanos: nanos as u64 }),
    };
    change(file, is_allowed, Change { mtime, ..Change::default() })
}

/// Extended attributes, for each of the calls' forms.
fn extended(number: i64, after: &[u64], file: &OpenFile) -> Result<i64> {
    let (dfs, node, user) = (&file.connection.dfs, &file.node, User::effective());
    let give = |value: &[u8], buffer: u64, capacity: u64| match capacity as usize {
        0 => Ok(value.len() as i64),
        capacity if value.len() > capacity => Errno::err(libc::ERANGE),
        _ => put_bytes(value, buffer),
    };
    if matches!(number, libc::SYS_listxattr | libc::SYS_llistxattr | libc::SYS_flistxattr) {
        let names = xattr::list(dfs, node).map_err(stale)?;
        let is_shown = |name: &&[u8]| user.is_root() || !name.starts_with(b"trusted.");
        return give(
            &names.split_inclusive(|byte| *byte == 0).filter(is_shown).collect::<Vec<_>>().concat(),
            after[0],
            after[1],
        );
    }
    let name = path_at(after[0]).ok_or(Errno(libc::EFAULT))?.to_bytes();
    let is_read = matches!(number, libc::SYS_getxattr | libc::SYS_lgetxattr | libc::SYS_fgetxattr);
    check_xattr(file, name, is_read)?;
    let which = Which::of_xattr(name);
    let set_acl = |which, value: &[u8]| {
        let cleared = if user.is_in(file.inode.gid) { 0 } else { libc::S_ISGID };
        acl::set(dfs, node, which, value, cleared).map(|()| permissions::note_change()).map(|()| 0).map_err(stale)
    };
    if let Some(which) = which.filter(|_| is_read) {
        // Every `ls -l` asks for it. What a descriptor knows of its inode may be old.
        let may_have_one = file.inode.may_have_xattrs() || number == libc::SYS_fgetxattr;
        let acl = may_have_one.then(|| acl::get(dfs, node, which)).transpose().map_err(stale)?.flatten();
        return give(&acl.ok_or(Errno(libc::ENODATA))?.pack(), after[1], after[2]);
    } else if is_read {
        let mut value = vec![0; XATTR_MAX];
        let length = xattr::get(dfs, node, name, &mut value).map_err(stale)?;
        return give(&value[..length], after[1], after[2]);
    }
    let value = match (number, after[1], after[2] as usize) {
        (libc::SYS_removexattr | libc::SYS_lremovexattr | libc::SYS_fremovexattr, ..) => {
            return which.map_or_else(
                || xattr::remove(dfs, node, name).map(|()| 0).map_err(stale),
                |which| set_acl(which, &[]),
            );
        }
        (_, _, length) if length > XATTR_MAX => return Errno::err(libc::E2BIG),
        (_, _, 0) => &[][..],
        (_, address, length) => {
            check_memory(address, length, false)?;
            // SAFETY: the caller's buffer has this length.
            unsafe { std::slice::from_raw_parts(raw::pointer(address), length) }
        }
    };
    which.map_or_else(
        || xattr::set(dfs, node, name, value, after[3] as i32).map(|()| 0).map_err(stale),
        |which| set_acl(which, value),
    )
}

fn check_xattr(file: &OpenFile, name: &[u8], is_read: bool) -> Result<()> {
    let (inode, user) = (&file.inode, User::effective());
    let hidden = Errno::err(if is_read { libc::ENODATA } else { libc::EPERM });
    if !is_read {
        file.connection.check_writable()?;
    }
    match inode.kind() {
        _ if name.is_empty() || name.len() > NAME_MAX => Errno::err(libc::ERANGE),
        _ if name.starts_with(b"trusted.") => {
            if user.is_root() {
                Ok(())
            } else {
                hidden
            }
        }
        libc::S_IFLNK if Which::of_xattr(name).is_some() => Errno::err(libc::EOPNOTSUPP),
        _ if Which::of_xattr(name).is_some() => permitted(is_read || user.owns(inode)),
        // Labels, which every `ls -l` asks for, are not there; nor are they to be made by a copy.
        _ if !name.starts_with(b"user.") => Errno::err(libc::EOPNOTSUPP),
        _ if !is_read && name.starts_with(b"user.dfuse") => Errno::err(libc::EPERM),
        libc::S_IFDIR if !is_read && name == b"user.daos" => {
            crate::report::refuse(libc::EOPNOTSUPP, "linking a container")
        }
        libc::S_IFDIR if !is_read && inode.mode & libc::S_ISVTX != 0 && !user.owns(inode) => hidden,
        libc::S_IFDIR | libc::S_IFREG => user.check_file(file, if is_read { libc::R_OK } else { libc::W_OK }),
        _ => hidden,
    }
}

/// `statfs`: the container's quota, or the pool's space.
fn space(connection: &Connection) -> Result<libc::statfs> {
    let space = space::of_container(&connection.dfs)?;
    // SAFETY: a structure of numbers.
    let mut to: libc::statfs = unsafe { std::mem::zeroed() };
    (to.f_type, to.f_bsize, to.f_frsize, to.f_namelen) =
        (FUSE_MAGIC, BLOCK_BYTES as i64, BLOCK_BYTES as i64, NAME_MAX as i64);
    [to.f_blocks, to.f_bfree, to.f_bavail] =
        [space.total, space.free, space.available].map(|bytes| bytes / BLOCK_BYTES);
    (to.f_files, to.f_ffree) = space.files.unwrap_or((u64::MAX, u64::MAX));
    Ok(to)
}
