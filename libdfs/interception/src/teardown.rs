//! Teardown order: a thread-local destructor that runs before those of libdaos, and the flag that the process is ending.
//!
//! The layers that open connections arm the destructor. What it does is set at start-up ([`crate::exit`]).

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// The first thread has ended, and libdaos goes with it.
static IS_ENDING: AtomicBool = AtomicBool::new(false);
static AT_THREAD_END: OnceLock<fn()> = OnceLock::new();

/// Notes that the process is ending.
pub fn begin() {
    IS_ENDING.store(true, Ordering::Relaxed);
}

/// Whether the process is ending.
pub fn is_ending() -> bool {
    IS_ENDING.load(Ordering::Relaxed)
}

/// Sets what runs at the end of each thread that has called [`watch_thread`]. The first call counts.
pub fn at_thread_end(handler: fn()) {
    let _ = AT_THREAD_END.set(handler);
}

/// To be called after a thread has connected: the destructor that is registered last runs first.
pub fn watch_thread() {
    thread_local! {
        static GUARD: Guard = const { Guard };
    }
    let _ = GUARD.try_with(|_| ());
}

struct Guard;

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(handler) = AT_THREAD_END.get() {
            handler();
        }
    }
}
