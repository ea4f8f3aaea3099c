//! Attributes and times between libdfs's form and the kernel's.

use daos_dfs::layout::entry::Time;
use daos_dfs::ops::attr::Stat;
use fuser::{FileAttr, FileType, INodeNo, Mode};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Largest read or write that the kernel sends.
pub const TRANSFER_MAX: u32 = 1 << 20;
/// Unit of the pool's space.
pub const SPACE_UNIT: u64 = 4096;

/// What the kernel is told about an inode.
pub fn attributes(number: u64, stat: &Stat) -> FileAttr {
    let (mtime, ctime) = (shown_time(stat.mtime), shown_time(stat.ctime));
    FileAttr {
        ino: INodeNo(number),
        size: stat.size,
        blocks: stat.blocks,
        // Not kept, as upstream.
        atime: mtime.max(ctime),
        mtime,
        ctime,
        crtime: UNIX_EPOCH,
        kind: file_type(stat.mode),
        perm: (stat.mode & !libc::S_IFMT) as u16,
        nlink: stat.links,
        uid: stat.uid,
        gid: stat.gid,
        rdev: stat.device as u32,
        blksize: u32::try_from(stat.block_bytes).unwrap_or(TRANSFER_MAX).max(SPACE_UNIT as u32),
        flags: 0,
    }
}

/// The type in a mode.
pub fn file_type(mode: u32) -> FileType {
    match mode & libc::S_IFMT {
        libc::S_IFDIR => FileType::Directory,
        libc::S_IFLNK => FileType::Symlink,
        libc::S_IFIFO => FileType::NamedPipe,
        libc::S_IFSOCK => FileType::Socket,
        libc::S_IFCHR => FileType::CharDevice,
        libc::S_IFBLK => FileType::BlockDevice,
        _ => FileType::RegularFile,
    }
}

/// The mode of a new file, with its type.
pub fn mode(kind: FileType, permissions: Mode) -> u32 {
    let kind = match kind {
        FileType::Directory => libc::S_IFDIR,
        FileType::Symlink => libc::S_IFLNK,
        FileType::NamedPipe => libc::S_IFIFO,
        FileType::Socket => libc::S_IFSOCK,
        FileType::CharDevice => libc::S_IFCHR,
        FileType::BlockDevice => libc::S_IFBLK,
        FileType::RegularFile => libc::S_IFREG,
    };
    kind | u32::from(permissions.bits())
}

/// Times before 1970 are stored as negative seconds in two's complement.
pub fn stored_time(time: SystemTime) -> Time {
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => Time { seconds: since.as_secs(), nanos: since.subsec_nanos().into() },
        Err(before) => {
            let (before, nanos) = (before.duration().as_secs(), before.duration().subsec_nanos());
            let (seconds, nanos) = if nanos == 0 { (before, 0) } else { (before + 1, 1_000_000_000 - nanos) };
            Time { seconds: seconds.wrapping_neg(), nanos: nanos.into() }
        }
    }
}

fn shown_time(time: Time) -> SystemTime {
    let nanos = Duration::from_nanos(time.nanos);
    let shown = match i64::try_from(time.seconds) {
        Ok(seconds) => UNIX_EPOCH.checked_add(Duration::from_secs(seconds as u64)),
        Err(_) => UNIX_EPOCH.checked_sub(Duration::from_secs(time.seconds.wrapping_neg())),
    };
    shown.and_then(|seconds| seconds.checked_add(nanos)).unwrap_or(UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a time reads back as it was stored, before and after 1970; nonsense on the media is no panic.
    #[test]
    fn times() {
        let day = Duration::new(86_400, 250_000_000);
        for time in [UNIX_EPOCH + day, UNIX_EPOCH, UNIX_EPOCH - day, UNIX_EPOCH - Duration::from_secs(1)] {
            assert_eq!(shown_time(stored_time(time)), time);
        }
        shown_time(Time { seconds: 1 << 63, nanos: u64::MAX });
        shown_time(Time { seconds: i64::MAX as u64, nanos: u64::MAX });
    }
}
