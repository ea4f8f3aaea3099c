//! The io_uring backend, with registered files and buffers.

use crate::command::{Action, Command, Completion};
use io_uring::{IoUring, Probe, opcode, squeue, types};
use std::cell::{Cell, RefCell};
use std::io;
use std::os::fd::{AsRawFd, RawFd};

/// Places for registered files; beyond them files are used unregistered.
const FILES: u32 = 16;
/// Places for registered buffers: the most that Linux has, and as many of the smallest as a pool keeps.
const BUFFERS: u32 = 1 << 14;
/// Tries to hand requests to a kernel that is out of memory, a millisecond apart.
const SUBMIT_TRIES: u32 = 1000;

pub(super) struct Uring {
    uring: RefCell<IoUring>,
    files_usable: bool,
    /// The next free place for a registered buffer; at [`BUFFERS`] none is left, or the kernel takes none.
    buffers: Cell<u32>,
}

impl Uring {
    pub(super) fn new(depth: u32) -> io::Result<Uring> {
        let uring = IoUring::builder().dontfork().build(depth.next_power_of_two())?;
        // Probing came with plain reads and writes, in Linux 5.6.
        uring.submitter().register_probe(&mut Probe::new())?;
        let files_usable = uring.submitter().register_files_sparse(FILES).is_ok();
        let buffers = if uring.submitter().register_buffers_sparse(BUFFERS).is_ok() { 0 } else { BUFFERS };
        Ok(Uring { uring: RefCell::new(uring), files_usable, buffers: Cell::new(buffers) })
    }

    pub(super) fn fd(&self) -> RawFd {
        self.uring.borrow().as_raw_fd()
    }

    /// Registers a file at a place, or with -1 empties it; whether that worked.
    pub(super) fn register_file(&self, place: u32, fd: RawFd) -> bool {
        self.files_usable
            && place < FILES
            && self.uring.borrow().submitter().register_files_update(place, &[fd]).is_ok()
    }

    /// Has the kernel hold on to a buffer's pages, which it else looks up for every transfer; the place it got.
    pub(super) fn register_buffer(&self, start: *mut u8, bytes: usize) -> Option<u16> {
        let place = self.buffers.get();
        if place >= BUFFERS {
            return None;
        }
        let region = libc::iovec { iov_base: start.cast(), iov_len: bytes };
        // SAFETY: the region is memory of this ring's pool, which frees it only when the ring is gone (`Buffer::register`).
        let told = unsafe { self.uring.borrow().submitter().register_buffers_update(place, &[region], None) };
        if let Err(error) = told {
            tracing::debug!(
                "buffers stay unregistered from here on: {error} (the limit of locked memory, ulimit -l, may be low)"
            );
            self.buffers.set(BUFFERS);
            return None;
        }
        self.buffers.set(place + 1);
        u16::try_from(place).ok()
    }

    /// Queues a command for [`Uring::submit`]; `false` if the queue is full.
    pub(super) fn push(&self, command: &Command) -> bool {
        let entry = entry_of(command).user_data(command.slot as u64);
        // SAFETY: the command's slot keeps its buffer and its file until the completion.
        unsafe { self.uring.borrow_mut().submission().push(&entry).is_ok() }
    }

    pub(super) fn submit(&self) {
        let mut uring = self.uring.borrow_mut();
        let queue = uring.submission();
        if !queue.is_empty() || queue.cq_overflow() {
            drop(queue);
            hand_over(&mut uring);
        }
    }

    /// Takes completions; how many.
    pub(super) fn take(&self, batch: &mut [Completion]) -> usize {
        self.submit();
        let mut count = 0;
        for (place, entry) in batch.iter_mut().zip(self.uring.borrow_mut().completion()) {
            *place = Completion { slot: entry.user_data() as usize, result: entry.result() };
            count += 1;
        }
        count
    }
}

/// Hands the submission queue to the kernel. What it does not take stays there for the next call.
fn hand_over(uring: &mut IoUring) {
    for _ in 0..SUBMIT_TRIES {
        match uring.submit() {
            Ok(_) => return,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // Its completion queue is full: `take` empties that and calls again.
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => return,
            Err(error) => {
                tracing::warn!("io_uring takes no requests: {error}");
                std::thread::sleep(std::time::Duration::from_millis(1));
            }
        }
    }
}

fn entry_of(command: &Command) -> squeue::Entry {
    let Command { action, fd, address, len, offset, .. } = *command;
    let flags = if action == Action::Write { libc::RWF_DSYNC } else { 0 };
    macro_rules! entry {
        ($file:expr) => {
            match (action, command.buffer_place) {
                (Action::Flush, _) => opcode::Fsync::new($file).flags(types::FsyncFlags::DATASYNC).build(),
                (Action::Read, None) => opcode::Read::new($file, address, len).offset(offset).build(),
                (Action::Read, Some(at)) => opcode::ReadFixed::new($file, address, len, at).offset(offset).build(),
                (_, None) => opcode::Write::new($file, address, len).offset(offset).rw_flags(flags).build(),
                (_, Some(at)) => {
                    opcode::WriteFixed::new($file, address, len, at).offset(offset).rw_flags(flags).build()
                }
            }
        };
    }
    match command.file_place {
        Some(place) => entry!(types::Fixed(place)),
        None => entry!(types::Fd(fd)),
    }
}
