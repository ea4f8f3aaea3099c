//! The thread pool backend, for kernels without io_uring: blocking system calls with the same flags, and so the same durability.
//!
//! Linux AIO is not used since `io_submit` blocks, on a full device queue and on a file system's locks. Threads are started on demand,
//! one for each command in flight, so those that hang on one device delay no other. A request costs two thread switches.

use crate::command::{Action, Command, Completion};
use rustix::event::{EventfdFlags, eventfd};
use std::cell::Cell;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

const STACK_BYTES: usize = 128 << 10;

pub(super) struct Threads {
    /// Dropped, the threads end.
    commands: Sender<Command>,
    queues: Arc<Queues>,
    started: Cell<usize>,
    in_flight: Cell<usize>,
}

struct Queues {
    commands: Mutex<Receiver<Command>>,
    completions: Mutex<Vec<Completion>>,
    /// Readable exactly while there are completions; changed under their lock.
    event: OwnedFd,
}

impl Threads {
    pub(super) fn new() -> io::Result<Threads> {
        let (commands, receiver) = channel();
        let event = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let queues = Arc::new(Queues { commands: Mutex::new(receiver), completions: Mutex::default(), event });
        Ok(Threads { commands, queues, started: Cell::new(0), in_flight: Cell::new(0) })
    }

    pub(super) fn fd(&self) -> RawFd {
        self.queues.event.as_raw_fd()
    }

    pub(super) fn push(&self, command: Command) {
        self.in_flight.set(self.in_flight.get() + 1);
        if self.started.get() < self.in_flight.get() {
            let queues = self.queues.clone();
            let thread = std::thread::Builder::new().name("blob-io".into()).stack_size(STACK_BYTES);
            match thread.spawn(move || queues.work()) {
                Ok(_) => self.started.set(self.started.get() + 1),
                Err(_) if self.started.get() > 0 => {}
                Err(_) => return self.queues.complete(Completion { slot: command.slot, result: -libc::ENOMEM }),
            }
        }
        assert!(self.commands.send(command).is_ok(), "the pool keeps its receiver");
    }

    /// Takes completions; how many.
    pub(super) fn take(&self, batch: &mut [Completion]) -> usize {
        if self.in_flight.get() == 0 {
            return 0;
        }
        let mut completions = self.queues.completions.lock().unwrap_or_else(PoisonError::into_inner);
        let count = completions.len().min(batch.len());
        batch[..count].copy_from_slice(completions.drain(..count).as_slice());
        if count > 0 && completions.is_empty() {
            let _ = rustix::io::read(&self.queues.event, &mut [0u8; 8]);
        }
        self.in_flight.set(self.in_flight.get() - count);
        count
    }
}

impl Queues {
    fn work(&self) {
        // Off the core that the ring's thread is pinned to, and spins on.
        if let Ok(cores) = rustix::thread::sched_getaffinity(Some(rustix::process::getpid())) {
            let _ = rustix::thread::sched_setaffinity(None, &cores);
        }
        let next = || self.commands.lock().unwrap_or_else(PoisonError::into_inner).recv();
        while let Ok(command) = next() {
            self.complete(Completion { slot: command.slot, result: execute(&command) });
        }
    }

    fn complete(&self, completion: Completion) {
        let mut completions = self.completions.lock().unwrap_or_else(PoisonError::into_inner);
        completions.push(completion);
        if completions.len() == 1 {
            let _ = rustix::io::write(&self.event, &1u64.to_ne_bytes());
        }
    }
}

fn execute(command: &Command) -> i32 {
    let memory = libc::iovec { iov_base: command.address.cast(), iov_len: command.len as usize };
    let (fd, offset) = (command.fd, command.offset as libc::off_t);
    // SAFETY: the command's slot keeps its buffer and its file until the completion.
    let result = unsafe {
        match command.action {
            Action::Read => libc::preadv(fd, &raw const memory, 1, offset),
            Action::Write => libc::pwritev2(fd, &raw const memory, 1, offset, libc::RWF_DSYNC),
            Action::WriteBehind => libc::pwritev(fd, &raw const memory, 1, offset),
            Action::Flush => libc::fdatasync(fd) as isize,
        }
    };
    if result < 0 { -io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) } else { result as i32 }
}
