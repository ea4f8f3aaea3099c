//! Attributes of files: stat in its forms, permissions, owners, times, extended attributes, and what a file system says of
//! itself.

use super::Outcome;
use crate::connection::Connection;
use crate::gate::Frame;
use crate::open_file::OpenFile;
use daos_common::ObjectId;
use daos_dfs::attr::{self, Change, Stat};
use daos_dfs::entry::{Inode, Time, XATTR_MAX};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::node::Node;
use daos_dfs::xattr;
use std::ffi::CStr;
use std::sync::Arc;

/// `f_type` of dfuse's file systems.
const FUSE_MAGIC: i64 = 0x6573_5546;
/// `DPI_SPACE`
const SPACE: u64 = 1;
/// Unit in which space is told.
const BLOCK_BYTES: u64 = 4096;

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
pub fn to_stat(connection: &Connection, oid: ObjectId, from: &Stat) -> libc::stat {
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
pub fn to_statx(from: &libc::stat) -> libc::statx {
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

/// Writes a result to where the caller wants it.
///
/// # Safety
/// `to` is the address of room for a `T`.
pub unsafe fn put<T>(to: u64, value: T) {
    let to: *mut T = std::ptr::with_exposed_provenance_mut(to as usize);
    // SAFETY: the caller's promise.
    unsafe { to.write_unaligned(value) };
}

/// `stat` of an open file. One that was removed since has its last attributes.
pub fn stat_open(file: &OpenFile) -> Result<libc::stat> {
    let (connection, node) = file.open_node()?;
    let stat = if node.oid == connection.dfs.root.oid {
        attr::stat(&connection.dfs, &connection.dfs.root, None)
    } else {
        attr::stat_node(&connection.dfs, &node)
    };
    let stat = match stat {
        Err(Errno(libc::ENOENT)) => {
            let size = node.file().ok().map_or(Ok(0), |array| array.size(connection.dfs.tx))?;
            let inode = Inode { mode: file.mode, oid: node.oid, ..Inode::default() };
            let mut stat = to_stat(connection, node.oid, &Stat { mode: inode.mode, size, ..Stat::default() });
            stat.st_nlink = 0;
            return Ok(stat);
        }
        stat => stat?,
    };
    Ok(to_stat(connection, node.oid, &stat))
}

/// Calls about the attributes of an open file.
pub fn of_open(frame: &mut Frame, file: &Arc<OpenFile>) -> Result<Outcome> {
    let [_, second, third, ..] = frame.arguments;
    match frame.number as i64 {
        // SAFETY: the caller's structure.
        libc::SYS_fstat => unsafe { put(second, stat_open(file)?) },
        libc::SYS_fstatfs => {
            let (connection, _) = file.open_node()?;
            // SAFETY: the caller's structure.
            unsafe { put(second, space(connection)?) };
        }
        libc::SYS_fchmod | libc::SYS_fchown => {
            let (connection, node) = file.open_node()?;
            if frame.number as i64 == libc::SYS_fchmod {
                change_mode(connection, &node, second as u32)?;
            } else {
                change_owner(connection, &node, second as u32, third as u32)?;
            }
        }
        _ => {
            let (connection, node) = file.open_node()?;
            return extended(frame, connection, &node);
        }
    }
    Ok(Outcome::Done(0))
}

/// Sets permissions. The sticky bit, which DFS doesn't have, is left out.
pub fn change_mode(connection: &Connection, node: &Node, mode: u32) -> Result<()> {
    let mode = node.mode & libc::S_IFMT | mode & 0o6777;
    attr::change_only(&connection.dfs, node, Change { mode: Some(mode), ..Change::default() })
}

/// Sets owner and group; -1 leaves one.
pub fn change_owner(connection: &Connection, node: &Node, uid: u32, gid: u32) -> Result<()> {
    let given = |id: u32| (id != u32::MAX).then_some(id);
    attr::change_only(&connection.dfs, node, Change { uid: given(uid), gid: given(gid), ..Change::default() })
}

/// Sets the time of the last change. The time of the last access is not kept.
///
/// # Safety
/// `times` is the address of two `timespec`, or 0 for now.
pub unsafe fn change_times(connection: &Connection, node: &Node, times: u64) -> Result<()> {
    let now = Time::now();
    let mut mtime = Some(now);
    if times != 0 {
        let times: *const libc::timespec = std::ptr::with_exposed_provenance(times as usize);
        // SAFETY: the caller's promise.
        let modified = unsafe { times.add(1).read() };
        mtime = match modified.tv_nsec {
            libc::UTIME_NOW => Some(now),
            libc::UTIME_OMIT => None,
            nanos @ 0..1_000_000_000 => Some(Time { seconds: modified.tv_sec as u64, nanos: nanos as u64 }),
            _ => return Errno::err(libc::EINVAL),
        };
    }
    attr::change_only(&connection.dfs, node, Change { mtime, ..Change::default() })
}

/// Extended attributes, for each of the calls' forms: the name and what follows are where they are in all of them.
pub fn extended(frame: &mut Frame, connection: &Connection, node: &Node) -> Result<Outcome> {
    let [_, second, third, fourth, fifth, _] = frame.arguments;
    let number = frame.number as i64;
    let copy = |value: &[u8], room: u64, bytes: u64| {
        if bytes == 0 {
            return Ok(Outcome::Done(value.len() as i64));
        }
        if value.len() > bytes as usize {
            return Errno::err(libc::ERANGE);
        }
        let room: *mut u8 = std::ptr::with_exposed_provenance_mut(room as usize);
        // SAFETY: the caller's buffer, within its length.
        unsafe { std::ptr::copy_nonoverlapping(value.as_ptr(), room, value.len()) };
        Ok(Outcome::Done(value.len() as i64))
    };
    if [libc::SYS_listxattr, libc::SYS_llistxattr, libc::SYS_flistxattr].contains(&number) {
        return copy(&xattr::list(&connection.dfs, node)?, second, third);
    }
    // SAFETY: the caller's C string.
    let name = unsafe { CStr::from_ptr(std::ptr::with_exposed_provenance(second as usize)) }.to_bytes();
    // ACLs and labels, which every `ls -l` asks for, are not there; nor are they to be made by a copy.
    if !name.starts_with(b"user.") && !name.starts_with(b"trusted.") {
        return Errno::err(libc::EOPNOTSUPP);
    }
    match number {
        libc::SYS_getxattr | libc::SYS_lgetxattr | libc::SYS_fgetxattr => {
            let mut room = vec![0; XATTR_MAX];
            let bytes = xattr::get(&connection.dfs, node, name, &mut room)?;
            copy(&room[..bytes], third, fourth)
        }
        libc::SYS_removexattr | libc::SYS_lremovexattr | libc::SYS_fremovexattr => {
            xattr::remove(&connection.dfs, node, name)?;
            Ok(Outcome::Done(0))
        }
        _ => {
            let value = match fourth as usize {
                0 => &[][..],
                // SAFETY: the caller's buffer has this length.
                bytes => unsafe {
                    std::slice::from_raw_parts(std::ptr::with_exposed_provenance(third as usize), bytes)
                },
            };
            xattr::set(&connection.dfs, node, name, value, fifth as i32)?;
            Ok(Outcome::Done(0))
        }
    }
}

/// `access`: what the permissions say to the user, or to the effective one. Root may all but run what nobody may run.
pub fn check_access(inode: &Inode, wanted: i32, effective: bool) -> Result<()> {
    // SAFETY: none of them can fail.
    let (uid, gid) =
        unsafe { if effective { (libc::geteuid(), libc::getegid()) } else { (libc::getuid(), libc::getgid()) } };
    let wanted = wanted as u32 & 0o7;
    let allowed = if uid == 0 {
        let runs = inode.mode & 0o111 != 0 || inode.kind() == libc::S_IFDIR;
        0o6 | u32::from(runs)
    } else if uid == inode.uid {
        inode.mode >> 6
    } else if gid == inode.gid || groups().contains(&inode.gid) {
        inode.mode >> 3
    } else {
        inode.mode
    };
    if wanted & !allowed & 0o7 == 0 { Ok(()) } else { Errno::err(libc::EACCES) }
}

fn groups() -> Vec<u32> {
    let mut groups = vec![0; 256];
    // SAFETY: room for as many groups as said.
    let found = unsafe { libc::getgroups(groups.len() as i32, groups.as_mut_ptr()) };
    groups.truncate(found.max(0) as usize);
    groups
}

/// `statfs`: the pool's space.
pub fn space(connection: &Connection) -> Result<libc::statfs> {
    let info = connection.dfs.pool.query(SPACE)?;
    let (mut total, mut free) = (0, 0);
    for tier in &info.tiers {
        total += tier.total;
        free += tier.free;
    }
    // SAFETY: a structure of numbers.
    let mut to: libc::statfs = unsafe { std::mem::zeroed() };
    to.f_type = FUSE_MAGIC;
    to.f_bsize = BLOCK_BYTES as i64;
    to.f_frsize = BLOCK_BYTES as i64;
    to.f_blocks = total / BLOCK_BYTES;
    to.f_bfree = free / BLOCK_BYTES;
    to.f_bavail = free / BLOCK_BYTES;
    to.f_files = u64::MAX;
    to.f_ffree = u64::MAX;
    to.f_namelen = daos_dfs::entry::NAME_MAX as i64;
    Ok(to)
}
