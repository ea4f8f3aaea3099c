//! The blocks of a mapped file. Where overwriting one needs another, a store to the mapping raises SIGBUS once the file system is full.

use rustix::fs::{FallocateFlags, IFlags, fallocate, fstatfs, fstatvfs, ioctl_getflags, ioctl_setflags};
use std::fs::File;
use std::ops::Range;

/// What a file leaves of its file system when it takes more blocks: a restart writes small files, and deleting data frees no blocks.
const HEADROOM_BYTES: u64 = 16 << 20;
const UNSHARE_STEP_BYTES: u64 = 64 << 20;

/// Whether the file system has so many bytes beside the headroom. One that tells no size has.
pub(super) fn leaves_headroom(file: &File, bytes: u64) -> bool {
    let space = fstatvfs(file).ok().filter(|space| space.f_blocks > 0);
    space.is_none_or(|space| space.f_bavail.saturating_mul(space.f_frsize) >= bytes + HEADROOM_BYTES)
}

/// For btrfs, which takes this only while the file is empty. Other file systems refuse it, and don't need it.
pub(super) fn disable_copy_on_write(file: &File) {
    let _ = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
}

/// For XFS, where `cp` leaves the blocks shared with the copy. It goes as far as there is space: the data has to stay readable.
pub(super) fn unshare(file: &File, bytes: Range<u64>) {
    if fstatfs(file).is_ok_and(|it| it.f_type == libc::TMPFS_MAGIC) {
        return;
    }
    for start in bytes.clone().step_by(UNSHARE_STEP_BYTES as usize) {
        let len = UNSHARE_STEP_BYTES.min(bytes.end - start);
        if !leaves_headroom(file, len) || fallocate(file, FallocateFlags::UNSHARE_RANGE, start, len).is_err() {
            return;
        }
    }
}
