//! An intercepted system call: its saved registers, its outcome, and the signals that are blocked while it runs.

use super::raw;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Signals with a handler, as far as known.
static HANDLED: AtomicU64 = AtomicU64::new(0);
/// A handler was set since [`HANDLED`] was worked out.
static HANDLERS_CHANGED: AtomicBool = AtomicBool::new(true);

/// What becomes of a system call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It happens as it stands.
    Pass,
    /// It is over with this result.
    Done(i64),
}

impl Outcome {
    /// The call has failed.
    pub fn failed(errno: i32) -> Outcome {
        Outcome::Done(-i64::from(errno))
    }
}

/// Registers of a system call. The assembly in `gate.rs` relies on this layout.
#[repr(C, align(16))]
pub struct Frame {
    vectors: [[u64; 2]; 16],
    /// The arguments, in order.
    pub arguments: [u64; 6],
    /// The number; the result when it is done.
    number: u64,
    resume: u64,
    stack: u64,
    signals: u64,
    signals_held: u64,
    padding: u64,
}

const _: () = assert!(size_of::<Frame>() == 352 && std::mem::offset_of!(Frame, number) == 304);

impl Frame {
    /// The number of the call.
    pub fn call(&self) -> i64 {
        self.number as i64
    }

    /// Ends the call with this result.
    pub fn finish(&mut self, result: i64) {
        self.number = result as u64;
        // Length of the instruction `syscall`.
        self.resume += 2;
    }

    /// Holds back signals that have a handler until the call ends: the handler might use DAOS, too. Those without one
    /// do what they do at once, so that an interrupt ends a program that waits for an engine.
    pub fn hold_signals(&mut self) {
        if self.signals_held != 0 {
            return;
        }
        if HANDLERS_CHANGED.swap(false, Ordering::Relaxed) {
            HANDLED.store(signals_with_handler(), Ordering::Relaxed);
        }
        let held = HANDLED.load(Ordering::Relaxed);
        let arguments = [
            libc::SIG_BLOCK as u64,
            std::ptr::from_ref(&held).addr() as u64,
            std::ptr::from_mut(&mut self.signals).addr() as u64,
            size_of::<u64>() as u64,
            0,
            0,
        ];
        // SAFETY: both sets are live and of the kernel's size.
        unsafe { raw::call(libc::SYS_rt_sigprocmask, arguments) };
        self.signals_held = 1;
    }

    /// Lets signals go before the call ends: another program would inherit that they are held back.
    pub fn release_signals(&mut self) {
        if std::mem::take(&mut self.signals_held) != 0 {
            let arguments = [libc::SIG_SETMASK as u64, std::ptr::from_ref(&self.signals).addr() as u64, 0, 8, 0, 0];
            // SAFETY: the set is live and of the kernel's size.
            unsafe { raw::call(libc::SYS_rt_sigprocmask, arguments) };
        }
    }
}

/// Says that a signal's handler was set.
pub fn note_handler() {
    HANDLERS_CHANGED.store(true, Ordering::Relaxed);
}

fn signals_with_handler() -> u64 {
    // Raised by an instruction: held back they would kill the process.
    let synchronous = [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGTRAP, libc::SIGSYS];
    let mut handled = 0;
    for signal in (1..=64).filter(|signal| !synchronous.contains(signal)) {
        // The kernel's `struct sigaction`: handler, flags, restorer, mask.
        let mut action = [0u64; 4];
        let arguments = [signal as u64, 0, action.as_mut_ptr().addr() as u64, 8, 0, 0];
        // SAFETY: the structure is live and has the kernel's size.
        let known = unsafe { raw::call(libc::SYS_rt_sigaction, arguments) } == 0;
        if known && action[0] > 1 {
            handled |= 1 << (signal - 1);
        }
    }
    handled
}
