//! SIGBUS. SPDK installs a handler when the program is loaded, to survive the registers of a drive that is pulled. That handler returns from
//! any other bus error too, such as that of a mapped file, so the thread would repeat the access for ever instead of ending the process.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;

/// Faults in a row at one address that SPDK evidently doesn't mend.
const REPEATS_MAX: u32 = 1000;

type Handler = unsafe extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);

static INNER: OnceLock<Option<Handler>> = OnceLock::new();

thread_local! {
    /// The address of the last fault, and how often it has come.
    static LAST: Cell<(usize, u32)> = const { Cell::new((0, 0)) };
}

/// Puts our handler around SPDK's; effective once.
pub(crate) fn guard_bus_errors() {
    // SAFETY: plain data for `sigaction`; a handler with SA_SIGINFO has that signature.
    INNER.get_or_init(|| unsafe {
        let (mut ours, mut old): (libc::sigaction, libc::sigaction) = (std::mem::zeroed(), std::mem::zeroed());
        ours.sa_sigaction = handle as Handler as usize;
        ours.sa_flags = libc::SA_SIGINFO;
        libc::sigaction(libc::SIGBUS, &ours, &mut old);
        let is_function = old.sa_flags & libc::SA_SIGINFO != 0 && old.sa_sigaction > libc::SIG_IGN;
        is_function.then(|| std::mem::transmute::<usize, Handler>(old.sa_sigaction))
    });
}

unsafe extern "C" fn handle(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel's arguments, which are passed on; `signal` and `raise` may be called in a handler.
    unsafe {
        let (address, (last, count)) = ((*info).si_addr() as usize, LAST.get());
        let count = if address == last { count + 1 } else { 0 };
        LAST.set((address, count));
        match INNER.get() {
            Some(Some(inner)) if (*info).si_code == libc::BUS_ADRERR && count < REPEATS_MAX => {
                inner(signal, info, context);
            }
            _ => {
                libc::signal(signal, libc::SIG_DFL);
                libc::raise(signal);
            }
        }
    }
}
