//! The bindings of SPDK, and what all their users need.

#[allow(missing_docs, non_camel_case_types, non_upper_case_globals, non_snake_case, dead_code, clippy::all)]
#[allow(clippy::undocumented_unsafe_blocks, unsafe_op_in_unsafe_fn, unnecessary_transmutes)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/spdk.rs"));
}

pub(super) use generated::*;

use daos_common::{Error, Result};
use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::ptr::NonNull;
use std::rc::Rc;

unsafe extern "C" {
    /// Exported, but declared in a header that isn't installed.
    fn spdk_thread_get_first_io_channel(thread: *mut spdk_thread) -> *mut spdk_io_channel;
}

/// What a negative errno means.
pub(super) fn check(rc: c_int, what: &str) -> Result<()> {
    match rc {
        0 => Ok(()),
        rc => Err(Error::from(std::io::Error::from_raw_os_error(rc.saturating_neg())).at(format!("SPDK: {what}"))),
    }
}

/// An SPDK thread: a message queue and pollers, which one system thread at a time may run.
pub(super) struct Thread(NonNull<spdk_thread>);

// SAFETY: SPDK lets its threads move between system threads; `Thread` isn't `Sync`.
unsafe impl Send for Thread {}

impl Thread {
    /// `None` without memory. SPDK must have been started.
    pub(super) fn new(name: &std::ffi::CStr) -> Option<Thread> {
        // SAFETY: the name is copied.
        NonNull::new(unsafe { spdk_thread_create(name.as_ptr(), std::ptr::null()) }).map(Thread)
    }

    /// Makes it the current one, until another is entered.
    pub(super) fn enter(&self) {
        // SAFETY: it lives.
        unsafe { spdk_set_thread(self.0.as_ptr()) };
    }

    /// Runs `calls` with it as the current one.
    pub(super) fn run<T>(&self, calls: impl FnOnce() -> T) -> T {
        // SAFETY: only reads a thread-local variable.
        let outer = unsafe { spdk_get_thread() };
        self.enter();
        let outcome = calls();
        // SAFETY: null, or the thread that our caller runs.
        unsafe { spdk_set_thread(outer) };
        outcome
    }

    /// Runs its messages and pollers; whether they did anything.
    pub(super) fn poll(&self) -> bool {
        // SAFETY: it lives, and no other system thread has it.
        unsafe { spdk_thread_poll(self.0.as_ptr(), 0, 0) > 0 }
    }

    /// Polls until the outcome has come.
    pub(super) fn wait(&self, outcome: &Outcome) -> c_int {
        loop {
            if let Some(rc) = outcome.get() {
                return rc;
            }
            if !self.poll() {
                std::thread::sleep(std::time::Duration::from_micros(100));
            }
        }
    }

    pub(super) fn has_channels(&self) -> bool {
        // SAFETY: it lives, and no other system thread has it.
        !unsafe { spdk_thread_get_first_io_channel(self.0.as_ptr()) }.is_null()
    }

    /// Has it end.
    pub(super) fn exit(&self) {
        // SAFETY: on itself.
        self.run(|| unsafe { spdk_thread_exit(self.0.as_ptr()) });
    }

    /// Frees it if it has ended, and otherwise gives it back.
    pub(super) fn destroy(self) -> Option<Thread> {
        // SAFETY: it lives until it is destroyed, and isn't used afterwards.
        unsafe {
            if !spdk_thread_is_exited(self.0.as_ptr()) {
                return Some(self);
            }
            spdk_thread_destroy(self.0.as_ptr());
        }
        None
    }
}

/// The result of a call that ends by a callback on the calling thread.
#[derive(Clone, Default)]
pub(super) struct Outcome(Rc<Cell<Option<c_int>>>);

impl Outcome {
    pub(super) fn get(&self) -> Option<c_int> {
        self.0.get()
    }

    /// The argument for one call of [`Outcome::set`].
    pub(super) fn context(&self) -> *mut c_void {
        Rc::into_raw(self.0.clone()).cast_mut().cast()
    }

    /// # Safety
    /// `context` is from [`Outcome::context`] on this thread, and is used once.
    pub(super) unsafe extern "C" fn set(context: *mut c_void, rc: c_int) {
        // SAFETY: the caller's promise.
        unsafe { Rc::from_raw(context.cast::<Cell<Option<c_int>>>()) }.set(Some(rc));
    }

    /// Begins a call that takes the context, and calls back unless it fails at once.
    ///
    /// # Safety
    /// The callback passes the context to [`Outcome::set`].
    pub(super) unsafe fn of(call: impl FnOnce(*mut c_void) -> c_int) -> Outcome {
        let outcome = Outcome::default();
        let context = outcome.context();
        match call(context) {
            0 => {}
            // SAFETY: there will be no callback.
            rc => unsafe { Outcome::set(context, rc) },
        }
        outcome
    }
}
