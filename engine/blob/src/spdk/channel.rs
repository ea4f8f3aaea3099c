//! An SPDK thread with one I/O channel to one bdev. Its lane submits and polls; the admin thread polls it while that is idle, and ends it.

use super::bdev::{Bdev, Events};
use super::environment::threads_max;
use super::sys::{self, Thread};
use crate::command::Completion;
use std::cell::RefCell;
use std::ffi::{c_int, c_void};
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

static THREADS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// What has completed during the current call into SPDK, which runs only one channel's thread.
    static COMPLETED: RefCell<Vec<Completion>> = const { RefCell::new(Vec::new()) };
}

/// What a drive is asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Operation {
    Read,
    Write,
    Flush,
    Discard,
}

/// One request to SPDK. Its completion has the slot, and `len` or a negative errno.
pub(super) struct Submission {
    pub(super) slot: u32,
    pub(super) operation: Operation,
    pub(super) offset: u64,
    /// Memory that the drive can reach.
    pub(super) address: *mut u8,
    /// Less than 2 GiB.
    pub(super) len: u32,
}

#[derive(Default)]
pub(super) struct Channel {
    events: Arc<Events>,
    /// Both are made for the first request.
    thread: Option<Thread>,
    channel: Option<NonNull<sys::spdk_io_channel>>,
    in_flight: usize,
    /// For the lane to take.
    pub(super) completions: Vec<Completion>,
    /// The lane has polled since the admin thread last looked.
    pub(super) is_attended: bool,
    is_ending: bool,
}

// SAFETY: the I/O channel is used only with its thread as the current one.
unsafe impl Send for Channel {}

impl Channel {
    pub(super) fn new(bdev: &Bdev) -> Channel {
        Channel { events: bdev.events.clone(), ..Channel::default() }
    }

    /// Returns 0, or a negative errno; `ENOMEM` is for trying again later.
    ///
    /// # Safety
    /// The memory stays until the completion. The channel is among those of the bdev.
    pub(super) unsafe fn submit(&mut self, bdev: &Bdev, submission: &Submission) -> c_int {
        if bdev.is_closing() {
            return -libc::ENODEV;
        }
        if self.thread.is_none() {
            self.thread = new_thread();
        }
        let Some(thread) = &self.thread else { return -libc::ENOMEM };
        let rc = thread.run(|| {
            if self.channel.is_none() {
                // SAFETY: the descriptor stays open until this channel has ended.
                self.channel = NonNull::new(unsafe { sys::spdk_bdev_get_io_channel(bdev.descriptor) });
            }
            let Some(channel) = self.channel else {
                tracing::warn!(
                    "SPDK: a drive is being reset, or has no I/O queue left; it needs one for each target, and one more"
                );
                return -libc::ENOBUFS;
            };
            // SAFETY: the caller's promise, and the channel's thread is the current one.
            unsafe { begin(bdev, channel.as_ptr(), submission) }
        });
        self.in_flight += usize::from(rc == 0);
        self.collect();
        rc
    }

    /// Whether anything has happened.
    pub(super) fn poll(&mut self) -> bool {
        let has_worked = self.thread.as_ref().is_some_and(Thread::poll);
        self.collect();
        has_worked
    }

    fn collect(&mut self) {
        COMPLETED.with_borrow_mut(|completed| {
            assert!(completed.len() <= self.in_flight, "requests complete on their own channel");
            self.in_flight -= completed.len();
            if completed.iter().any(|it| it.result < 0) {
                // SAFETY: the bdev stays open until this channel has ended.
                unsafe { self.events.fence_if_broken() };
            }
            self.completions.append(completed);
        });
    }

    /// A step to its end, which waits for the requests in flight; whether it has ended. Nothing may be submitted any more.
    pub(super) fn end(&mut self) -> bool {
        if let Some(thread) = self.thread.as_ref().filter(|_| self.in_flight == 0 && !self.is_ending) {
            if let Some(channel) = self.channel.take() {
                // SAFETY: on its thread, and without requests.
                thread.run(|| unsafe { sys::spdk_put_io_channel(channel.as_ptr()) });
            }
            // SPDK gives an exiting thread five seconds to release its channels, and a controller may take longer.
            if !thread.has_channels() {
                thread.exit();
                self.is_ending = true;
            }
        }
        self.poll();
        if let Some(thread) = self.thread.take() {
            self.thread = thread.destroy();
            THREADS.fetch_sub(self.thread.is_none().into(), Ordering::Relaxed);
        }
        self.thread.is_none()
    }
}

fn new_thread() -> Option<Thread> {
    let is_allowed = THREADS.fetch_add(1, Ordering::Relaxed) < threads_max();
    let thread = is_allowed.then(|| Thread::new(c"lane")).flatten();
    THREADS.fetch_sub(thread.is_none().into(), Ordering::Relaxed);
    thread
}

/// # Safety
/// As [`Channel::submit`], on the channel's thread.
unsafe fn begin(bdev: &Bdev, channel: *mut sys::spdk_io_channel, submission: &Submission) -> c_int {
    let Submission { slot, operation, offset, address, len } = *submission;
    // The context is no pointer, which saves an allocation.
    let context = std::ptr::without_provenance_mut((slot as usize) << 32 | len as usize);
    let (descriptor, memory, done) = (bdev.descriptor, address.cast(), Some(completed as _));
    // SAFETY: the caller's promise. An admin command is 16 words, and is copied.
    unsafe {
        match operation {
            Operation::Read => sys::spdk_bdev_read(descriptor, channel, memory, offset, len.into(), done, context),
            Operation::Write => sys::spdk_bdev_write(descriptor, channel, memory, offset, len.into(), done, context),
            Operation::Flush => sys::spdk_bdev_flush(descriptor, channel, 0, crate::BLOCK, done, context),
            Operation::Discard => sys::spdk_bdev_unmap(descriptor, channel, offset, len.into(), done, context),
        }
    }
}

unsafe extern "C" fn completed(io: *mut sys::spdk_bdev_io, is_success: bool, context: *mut c_void) {
    // SAFETY: SPDK hands the request over to be freed.
    unsafe { sys::spdk_bdev_free_io(io) };
    let result = if is_success { context.addr() as u32 as i32 } else { -libc::EIO };
    COMPLETED.with_borrow_mut(|completed| completed.push(Completion { slot: context.addr() >> 32, result }));
}
