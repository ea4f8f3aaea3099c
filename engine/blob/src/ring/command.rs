//! A request as the backends of a ring get it.

use std::os::fd::RawFd;

/// What a device is asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    Read,
    /// Durable when it completes.
    Write,
    /// Durable after the next flush.
    WriteBehind,
    /// Makes durable what was written to the file; moves no bytes.
    Flush,
}

/// One system call's worth. Its slot keeps the memory and the descriptor until its [`Completion`].
pub(super) struct Command {
    pub(super) slot: usize,
    pub(super) action: Action,
    pub(super) fd: RawFd,
    pub(super) offset: u64,
    pub(super) address: *mut u8,
    pub(super) len: u32,
    /// Places of file and buffer among those registered with io_uring.
    pub(super) file_place: Option<u32>,
    pub(super) buffer_place: Option<u16>,
}

// SAFETY: nobody else touches the memory until the completion.
unsafe impl Send for Command {}

#[derive(Clone, Copy, Default)]
pub(super) struct Completion {
    pub(super) slot: usize,
    /// Bytes, or a negative errno.
    pub(super) result: i32,
}
