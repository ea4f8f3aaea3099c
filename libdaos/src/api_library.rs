//! `daos_init`, `daos_fini`, `daos_reinit`, and the settings of a process and a thread.

use crate::failure::answer;
use crate::{handles, log, queue};
use daos_client::runtime::waiter::Waiter;
use daos_client::runtime::{agent, blocking, endpoint_pool, process};
use std::ffi::c_int;

daos_export::export! { Der;
    fn daos_init() -> c_int {
        log::start();
        let rc = answer(process::init());
        queue::watch_forks();
        rc
    }

    fn daos_fini() -> c_int {
        answer(process::fini().map(|last| {
            if last {
                handles::clear();
                blocking::close_thread_context();
                endpoint_pool::close();
            }
        }))
    }

    fn daos_reinit() -> c_int {
        answer(process::reinit())
    }

    /// Not upstream's: has the blocking calls of all threads share so many endpoints.
    fn daos_share_endpoints(count: u32) -> c_int {
        answer(endpoint_pool::create(count as usize))
    }

    /// Not upstream's: has this process's pool connections stay open when the agent stops.
    fn daos_outlast_agent() -> c_int {
        agent::outlast_agent();
        0
    }

    /// Not upstream's: has a function decide how long this thread's further calls wait through an outage; NULL restores the timeouts.
    fn daos_set_waiter(keeps_waiting: Option<unsafe extern "C" fn(u64, u64, bool) -> bool>, argument: u64) -> c_int {
        // SAFETY: the caller promises that it can be called with this argument, on any thread.
        let keeps_waiting: Option<extern "C" fn(u64, u64, bool) -> bool> = unsafe { std::mem::transmute(keeps_waiting) };
        Waiter::set_current(keeps_waiting.map(|keeps_waiting| Waiter { keeps_waiting, argument }));
        0
    }
}
