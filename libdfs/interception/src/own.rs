//! What libdaos and the fabric library call while they work for us. It happens as it stands, with three exceptions.
//!
//! - Descriptors that they keep are moved up, out of the way of programs that choose numbers themselves (`exec 5> file` in a
//!   shell), and are hidden from programs that close all there are, until the thread that made them ends.
//! - Libraries of the fabric that set signal handlers when they are loaded don't: the program has its own.
//! - The verbs provider reads all of the kernel's symbols when it is loaded, to learn whether it may transfer to and from
//!   GPUs. That takes tens of milliseconds, in every process, for something that isn't asked for here.

use crate::hook::bitmap::{Bitmap, DESCRIPTORS};
use crate::hook::filter::FOREIGN;
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use std::cell::RefCell;
use std::ffi::CStr;
use std::sync::atomic::{AtomicU64, Ordering};

/// Calls that make descriptors to keep.
pub const MAKERS: [i64; 8] = [
    libc::SYS_socket,
    libc::SYS_accept,
    libc::SYS_accept4,
    libc::SYS_epoll_create,
    libc::SYS_epoll_create1,
    libc::SYS_eventfd2,
    libc::SYS_timerfd_create,
    libc::SYS_socketpair,
];
/// Numbers that are left for descriptors moved up, below the limit.
const RESERVED: u64 = 256;

/// Descriptors that the program can neither close nor replace.
pub static HIDDEN: Bitmap = Bitmap::new();

/// Descriptors that a thread's connections have. They are closed at its end, when nobody is at work; this value is dropped
/// before them, because it is made after them.
struct OfThread(RefCell<Vec<i32>>);

thread_local! {
    static OF_THREAD: OfThread = const { OfThread(RefCell::new(Vec::new())) };
}

impl Drop for OfThread {
    fn drop(&mut self) {
        self.0.get_mut().iter().for_each(|fd| HIDDEN.remove(*fd));
    }
}

/// Answers a call made while this thread is at work.
pub fn call(frame: &Frame) -> Outcome {
    let number = frame.call();
    let [first, second, _, fourth, ..] = frame.arguments;
    match number {
        libc::SYS_close => {
            FOREIGN.remove(first as i32);
            if HIDDEN.contains(first as i32) {
                HIDDEN.remove(first as i32);
                let _ = OF_THREAD.try_with(|hidden| hidden.0.borrow_mut().retain(|fd| *fd != first as i32));
            }
            Outcome::Pass
        }
        libc::SYS_openat if second != 0 => {
            // SAFETY: a path is a C string.
            let path = unsafe { CStr::from_ptr(std::ptr::with_exposed_provenance(second as usize)) };
            if path == c"/proc/kallsyms" { Outcome::Done(-i64::from(libc::ENOENT)) } else { Outcome::Pass }
        }
        libc::SYS_rt_sigaction => {
            let question = [first, 0, frame.arguments[2], fourth, 0, 0];
            // SAFETY: the caller's buffer for the answer; nothing is changed.
            Outcome::Done(unsafe { raw::call(number, question) })
        }
        _ if MAKERS.contains(&number) => {
            // SAFETY: the caller's call as it stands.
            let made = unsafe { raw::call(number, frame.arguments) };
            if number == libc::SYS_socketpair && made == 0 {
                let pair: *mut [i32; 2] = std::ptr::with_exposed_provenance_mut(fourth as usize);
                // SAFETY: where the call has just written two descriptors.
                unsafe { pair.write(pair.read().map(move_up)) };
                return Outcome::Done(0);
            }
            Outcome::Done(if made >= 0 { move_up(made as i32).into() } else { made })
        }
        _ => Outcome::Pass,
    }
}

/// Gives a descriptor a high number, which no other program inherits; where there is none, it stays.
fn move_up(fd: i32) -> i32 {
    let moved = raw::fcntl(fd, libc::F_DUPFD_CLOEXEC, lowest());
    if moved < 0 {
        return fd;
    }
    raw::close(fd);
    if OF_THREAD.try_with(|hidden| hidden.0.borrow_mut().push(moved as i32)).is_ok() {
        HIDDEN.insert(moved as i32);
    }
    moved as i32
}

fn lowest() -> u64 {
    static LOWEST: AtomicU64 = AtomicU64::new(0);
    if LOWEST.load(Ordering::Relaxed) == 0 {
        let end = raw::limit(libc::RLIMIT_NOFILE).min(DESCRIPTORS as u64);
        LOWEST.store(end.saturating_sub(RESERVED).max(end / 2), Ordering::Relaxed);
    }
    LOWEST.load(Ordering::Relaxed)
}
