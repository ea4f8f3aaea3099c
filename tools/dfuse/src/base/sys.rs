//! System calls that have no safe wrapper in the crates that dfuse uses.
#![allow(unsafe_code)]

use std::os::fd::{AsRawFd, BorrowedFd};

const NOTIFY_STORE: i32 = 4;

/// `fuse_out_header`, followed by `fuse_notify_store_out`.
#[repr(C)]
struct Store {
    message_bytes: u32,
    code: i32,
    /// 0 in a notification.
    request: u64,
    inode: u64,
    offset: u64,
    data_bytes: u32,
    padding: u32,
}

/// Raises the size that the kernel has of a file, without changing its pages. `device` is the mount's `/dev/fuse`, and `size` is not 0.
/// It waits while the page of the last byte is locked.
///
/// Only `FUSE_NOTIFY_STORE` raises the size, and only if it has data. But a write request that waits in the kernel's queue refers to cached
/// pages, and dfuse can't know of it: a byte stored there would replace the program's. Linux sets the size before it copies the data, so
/// the notification names an address that can't be read. It then fails with EFAULT, and leaves at most an empty page.
pub fn raise_file_size(device: BorrowedFd<'_>, inode: u64, size: u64) {
    let mut store = Store {
        message_bytes: size_of::<Store>() as u32 + 1,
        code: NOTIFY_STORE,
        request: 0,
        inode,
        offset: size - 1,
        data_bytes: 1,
        padding: 0,
    };
    let message = [
        libc::iovec { iov_base: (&raw mut store).cast(), iov_len: size_of::<Store>() },
        libc::iovec { iov_base: std::ptr::null_mut(), iov_len: 1 },
    ];
    // SAFETY: the call only reads. The vector and its first buffer are live, and the kernel checks the second.
    unsafe { libc::writev(device.as_raw_fd(), message.as_ptr(), message.len() as i32) };
}

/// The size of the kernel's pages.
pub fn page_bytes() -> u64 {
    // SAFETY: the call takes no pointer.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as u64 }
}
