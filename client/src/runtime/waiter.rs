//! Waiters: a caller that decides by itself how long its operations wait through an outage, as a mount does for each request.
//!
//! An operation with a waiter has no timeout of its own, and opens its handles again if they were evicted. It has the waiter that its
//! thread had when it began, whichever thread drives it later.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

/// A shorter wait is part of normal operation, and is never cut short.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// Is asked about once a second whether an operation is to wait longer.
#[derive(Clone, Copy)]
pub struct Waiter {
    /// Called on any thread. It must not call the library. With `is_evicted`, the time counts from when this process noticed the
    /// eviction of the handle, and not from the start of the operation.
    pub keeps_waiting: extern "C" fn(argument: u64, waited_ms: u64, is_evicted: bool) -> bool,
    /// Its first argument.
    pub argument: u64,
}

thread_local! {
    static CURRENT: Cell<Option<Waiter>> = const { Cell::new(None) };
}

impl Waiter {
    /// That of the operation that is being polled, or else of the calling thread.
    pub fn current() -> Option<Waiter> {
        CURRENT.get()
    }

    /// Sets that of the calling thread.
    pub fn set_current(waiter: Option<Waiter>) {
        CURRENT.set(waiter);
    }

    /// Has an operation that other threads may drive keep its waiter.
    pub fn attach<F: Future>(waiter: Option<Waiter>, mut operation: Pin<&mut F>) -> impl Future<Output = F::Output> {
        poll_fn(move |task| {
            let of_thread = CURRENT.replace(waiter);
            let polled = operation.as_mut().poll(task);
            CURRENT.set(of_thread);
            polled
        })
    }

    /// Whether an operation that has waited so long is to fail.
    pub(crate) fn gives_up(self, waited: Duration) -> bool {
        waited >= WAIT_MIN && !(self.keeps_waiting)(self.argument, waited.as_millis() as u64, false)
    }

    /// Whether an operation is to fail whose handle has been evicted for so long.
    pub(crate) fn gives_up_evicted(self, evicted_for: Duration) -> bool {
        !(self.keeps_waiting)(self.argument, evicted_for.as_millis() as u64, true)
    }
}
