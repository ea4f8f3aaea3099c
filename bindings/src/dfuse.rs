//! What dfuse and tools say to each other about the memory that a mount uses: ioctls of any open file or directory of the mount,
//! with the numbers and the structure of upstream's dfuse.
//!
//! | offset | type | field of [`Usage`] |
//! |---|---|---|
//! | 0 | u64 | inodes |
//! | 8 | u64 | open files |
//! | 16 | u64 | pools |
//! | 24 | u64 | containers |
//! | 32 | u64 | inode asked for |
//! | 40 | u32 | number of statistics, which a third ioctl asks for: none here |
//! | 44 | u8 | whether that inode is in memory; 3 bytes follow |

use std::io::{Error, Result};
use std::os::fd::{AsRawFd, BorrowedFd};

/// Bytes of the structure.
pub const USAGE_BYTES: usize = 48;
/// Asks for the usage, and whether an inode is in memory.
pub const QUERY: u32 = number(READ | WRITE, 0xcb, USAGE_BYTES);
/// Has the file or directory forgotten that it is asked of; answers with the usage.
pub const EVICT: u32 = number(READ, 0xcc, USAGE_BYTES);
/// Asks for no statistics.
pub const NO_STATISTICS: u32 = number(READ, 0xcd, 0);
/// Asks for the user and group that run dfuse: two u32.
pub const USER: u32 = number(READ, 0xca, 8);
/// Asks whether dfuse refuses all changes, whatever the kernel's flags are; the result is 1 or 0. Upstream has no such ioctl.
pub const READ_ONLY: u32 = number(0, 0xe5, 0);

/// Direction of an ioctl: the caller writes.
pub const WRITE: u32 = 1;
/// The caller reads.
pub const READ: u32 = 2;

/// The number of one of dfuse's ioctls.
pub const fn number(direction: u32, command: u32, bytes: usize) -> u32 {
    direction << 30 | (bytes as u32) << 16 | 0xa3 << 8 | command
}

/// What a mount has in memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Files, directories and symlinks that the kernel knows.
    pub inodes: u64,
    /// Open files and directories.
    pub open_files: u64,
    /// Connected pools.
    pub pools: u64,
    /// Open containers.
    pub containers: u64,
    /// The inode asked for; 0 for none.
    pub inode: u64,
    /// Whether that is in memory.
    pub is_resident: bool,
}

impl Usage {
    /// The structure.
    pub fn to_bytes(self) -> [u8; USAGE_BYTES] {
        let mut bytes = [0; USAGE_BYTES];
        let words = [self.inodes, self.open_files, self.pools, self.containers, self.inode];
        for (place, word) in bytes.as_chunks_mut::<8>().0.iter_mut().zip(words) {
            *place = word.to_ne_bytes();
        }
        bytes[44] = self.is_resident.into();
        bytes
    }

    /// What a structure says.
    pub fn from_bytes(bytes: &[u8; USAGE_BYTES]) -> Usage {
        let word = |at: usize| u64::from_ne_bytes(std::array::from_fn(|byte| bytes[at * 8 + byte]));
        let [inodes, open_files, pools, containers, inode] = std::array::from_fn(word);
        Usage { inodes, open_files, pools, containers, inode, is_resident: bytes[44] != 0 }
    }
}

/// What the mount of an open file or directory has in memory; `inode` is one to look for, 0 for none.
///
/// # Errors
/// ENOTTY: no file of a dfuse mount.
pub fn query(file: BorrowedFd<'_>, inode: u64) -> Result<Usage> {
    ask(file, QUERY, Usage { inode, ..Usage::default() })
}

/// Has a mount and the kernel forget an open file or directory with all below it, until it is used again; what is in memory
/// then.
///
/// # Errors
/// As [`query`].
pub fn evict(file: BorrowedFd<'_>) -> Result<Usage> {
    ask(file, EVICT, Usage::default())
}

/// Whether the mount of an open file or directory was made read-only. A remount can't change that.
///
/// # Errors
/// As [`query`].
pub fn is_read_only(file: BorrowedFd<'_>) -> Result<bool> {
    // SAFETY: the descriptor is open, and the command has no argument.
    match unsafe { libc::ioctl(file.as_raw_fd(), READ_ONLY as _, 0) } {
        result @ 0.. => Ok(result != 0),
        _ => Err(Error::last_os_error()),
    }
}

fn ask(file: BorrowedFd<'_>, command: u32, usage: Usage) -> Result<Usage> {
    let mut bytes = usage.to_bytes();
    // SAFETY: the descriptor is open; the command's number says how many bytes are read and written, which is their size.
    match unsafe { libc::ioctl(file.as_raw_fd(), command as _, bytes.as_mut_ptr()) } {
        0.. => Ok(Usage::from_bytes(&bytes)),
        _ => Err(Error::last_os_error()),
    }
}

/// The user who runs dfuse, if a file is in one of its mounts.
///
/// # Errors
/// What `fstatfs` says.
pub fn user(file: BorrowedFd<'_>) -> Result<Option<u32>> {
    // SAFETY: plain data.
    let (mut info, mut ids): (libc::statfs, [u32; 2]) = unsafe { std::mem::zeroed() };
    // SAFETY: the descriptor is open, and `info` live.
    if unsafe { libc::fstatfs(file.as_raw_fd(), &mut info) } != 0 {
        return Err(Error::last_os_error());
    }
    let is_fuse = info.f_type == libc::FUSE_SUPER_MAGIC;
    // SAFETY: the request writes two ids. Another file system over FUSE refuses it.
    Ok((is_fuse && unsafe { libc::ioctl(file.as_raw_fd(), USER as _, ids.as_mut_ptr()) } == 0).then_some(ids[0]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: numbers and structure are those of upstream's dfuse, so that either side understands the other's.
    #[test]
    fn the_original_understands() {
        assert_eq!([QUERY, EVICT, NO_STATISTICS], [0xc030_a3cb, 0x8030_a3cc, 0x8000_a3cd]);
        let usage = Usage { inodes: 1, open_files: 2, pools: 3, containers: 4, inode: 5, is_resident: true };
        let bytes = usage.to_bytes();
        assert_eq!([0, 8, 16, 24, 32, 40, 44].map(|at| bytes[at]), [1, 2, 3, 4, 5, 0, 1]);
        assert_eq!(Usage::from_bytes(&bytes), usage);
    }
}
