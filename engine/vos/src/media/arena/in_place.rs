//! Has a file overwritten in place. Where a write needs a new block, a store to its mapping raises SIGBUS once the file system is full.
//!
//! Most file systems know neither request and need none, so failures are ignored.

use rustix::fs::{FallocateFlags, IFlags, fallocate, ioctl_getflags, ioctl_setflags};
use std::fs::File;
use std::ops::Range;

/// For btrfs, which takes this only while the file is empty.
pub(super) fn disable_copy_on_write(file: &File) {
    let _ = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
}

/// For XFS, where `cp` leaves the blocks shared with the copy.
pub(super) fn unshare(file: &File, bytes: Range<u64>) {
    let _ = fallocate(file, FallocateFlags::UNSHARE_RANGE, bytes.start, bytes.end - bytes.start);
}
