//! Settings of a process that serves many callers from many threads, as dfuse does.

use crate::check;
use daos_common::Result;
use daos_sys as sys;

/// Has the blocking calls of all threads share so many endpoints.
///
/// # Errors
/// `UNINIT`; `INVAL`: not from 1 to 1,024; `ALREADY`: it was called before.
pub fn share_endpoints(count: u32) -> Result<()> {
    // SAFETY: a plain call.
    check(unsafe { sys::daos_share_endpoints(count) }, "daos_share_endpoints")
}

/// Has this process's pool connections stay open when the agent stops. Call it before the first connect.
pub fn outlast_agent() {
    // SAFETY: a plain call.
    unsafe { sys::daos_outlast_agent() };
}

/// Has a function decide how long this thread's further calls wait through an outage. They also open evicted handles again.
pub fn set_waiter(
    keeps_waiting: extern "C" fn(argument: u64, waited_ms: u64, is_evicted: bool) -> bool,
    argument: u64,
) {
    // SAFETY: the function is safe to call with any numbers.
    unsafe { sys::daos_set_waiter(Some(keeps_waiting), argument) };
}

/// Gives this thread's further calls the usual timeouts.
pub fn clear_waiter() {
    // SAFETY: a plain call.
    unsafe { sys::daos_set_waiter(None, 0) };
}
