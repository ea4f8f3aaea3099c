//! Device commands and their completions, as the backends of a ring see them: io_uring, threads and SPDK.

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
pub(crate) struct Command {
    pub(crate) slot: usize,
    pub(crate) action: Action,
    pub(crate) fd: RawFd,
    pub(crate) offset: u64,
    pub(crate) address: *mut u8,
    pub(crate) len: u32,
    /// Places of file and buffer among those registered with io_uring.
    pub(crate) file_place: Option<u32>,
    pub(crate) buffer_place: Option<u16>,
}

// SAFETY: nobody else touches the memory until the completion.
unsafe impl Send for Command {}

#[derive(Clone, Copy, Default)]
pub(crate) struct Completion {
    pub(crate) slot: usize,
    /// Bytes, or a negative errno.
    pub(crate) result: i32,
}
