//! Forked children. The connector initialises libdaos once, at `import h5py`; a child has to attach anew.
//!
//! That happens in its first callback, or when it first drives the connector's scheduler. So a
//! child that only calls `exec` pays nothing.
//!
//! An open file has a range of object IDs in memory. Parent and children would take the same IDs from their copies, and
//! their new objects would overwrite each other: a child may not create objects in a file that it has inherited.

use crate::errors::{Failure, Kind, Outcome};
use crate::libdaos;
use std::ffi::{c_int, c_void};
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};

/// Forks between the connector's start and this process.
static DEPTH: AtomicU32 = AtomicU32::new(0);
/// Forks of this process and of those that it comes from.
static COUNT: AtomicU32 = AtomicU32::new(0);
/// The depth at which libdaos was last attached.
static ATTACHED: AtomicU32 = AtomicU32::new(0);

/// Begins to count forks.
pub fn watch() {
    extern "C" fn in_child() {
        DEPTH.fetch_add(1, Ordering::Relaxed);
    }
    extern "C" fn before() {
        COUNT.fetch_add(1, Ordering::Relaxed);
    }
    static ONCE: Once = Once::new();
    // SAFETY: plain functions.
    ONCE.call_once(|| _ = unsafe { libc::pthread_atfork(Some(before), None, Some(in_child)) });
}

/// Forks between the connector's start and this process.
pub fn depth() -> u32 {
    DEPTH.load(Ordering::Relaxed)
}

/// It changes with each fork, in the parent and in the child.
pub fn count() -> u32 {
    COUNT.load(Ordering::Relaxed)
}

/// Whether this process may create objects in a file that was opened at this depth.
pub fn check_may_create(opened_at: u32) -> Outcome<()> {
    let text = "this file was opened before the fork: open it in this process to add to it";
    if opened_at == depth() { Ok(()) } else { Err(Failure::new(Kind::Unsupported, text)) }
}

/// Attaches libdaos unless it is attached, and gives its error code. `daos_reinit` would cut off the event queues of other
/// users of the library in this process.
fn attach() -> c_int {
    // SAFETY: the connector's own reference keeps the library initialised.
    unsafe {
        match libdaos::daos_init() {
            0 => libdaos::daos_fini(),
            code => code,
        }
    }
}

/// Why libdaos can't be initialised, if it can't.
pub fn attach_error() -> Option<String> {
    Some(attach()).filter(|code| *code != 0).map(libdaos::describe)
}

fn attach_once() -> c_int {
    if ATTACHED.load(Ordering::Relaxed) == depth() {
        return 0;
    }
    let code = attach();
    if code == 0 {
        ATTACHED.store(depth(), Ordering::Relaxed);
    }
    code
}

/// Attaches libdaos if this is a child that hasn't yet.
pub fn attach_child() -> Outcome<()> {
    libdaos::checked(attach_once())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn daos_progress(scheduler: *mut c_void, timeout_us: i64, is_empty: *mut bool) -> c_int {
    match attach_once() {
        // SAFETY: the contract.
        0 => unsafe { libdaos::daos_progress(scheduler, timeout_us, is_empty) },
        code => code,
    }
}
