//! How an exported function runs its work: at once on the calling thread's context, or launched for an event.
//!
//! Without an event the function returns the result. With one it returns 0 as soon as the work is launched, and
//! the result, also that of checks before anything was sent, goes to the event; only an event that cannot be launched
//! is the function's own error.

use crate::event::{self, Event};
use crate::failure::answer;
use crate::{beside, queue};
use daos_client::{Context, block_on};
use daos_common::Result;
use daos_sys::daos_event_t;
use std::ffi::c_int;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;

/// The work of any call.
type Work = Box<dyn FnOnce(Rc<Context>) -> Pin<Box<dyn Future<Output = Result<()>>>>>;

/// A call with its event, if it has one.
pub(crate) struct Call(Event);

impl Call {
    /// A call for an event, or a blocking one.
    ///
    /// # Safety
    /// The contract of [`crate::c`].
    pub(crate) unsafe fn on(event: *mut daos_event_t) -> Call {
        Call(event)
    }

    /// Runs work that talks to the system. `prepare` checks arguments and gives the work.
    ///
    /// Each use compiles all three ways of running it anew, so that none allocates: this is for the hot path only.
    pub(crate) fn run<M, F>(self, prepare: impl FnOnce() -> Result<M>) -> c_int
    where
        M: FnOnce(Rc<Context>) -> F + 'static,
        F: Future<Output = Result<()>> + 'static,
    {
        if self.0.is_null() {
            return answer(prepare().and_then(block_on));
        }
        // SAFETY: the contract of `on`.
        if unsafe { beside::is_here(self.0) } {
            // SAFETY: the contract of `on`.
            return answer(unsafe { beside::launch(self.0, prepare) });
        }
        // SAFETY: the contract of `on`.
        unsafe { event::revive(self.0) };
        // SAFETY: the contract of `on`.
        answer(unsafe { event::check(self.0) }.and_then(queue::of).and_then(|queue| queue.launch(self.0, prepare)))
    }

    /// As [`Call::run`], for two more allocations and far less code.
    pub(crate) fn run_boxed<M, F>(self, prepare: impl FnOnce() -> Result<M>) -> c_int
    where
        M: FnOnce(Rc<Context>) -> F + 'static,
        F: Future<Output = Result<()>> + 'static,
    {
        let boxed = |make: M| -> Work { Box::new(|context| Box::pin(make(context))) };
        let mut prepare = Some(prepare);
        self.run_erased(&mut || prepare.take().expect("it is prepared once")().map(boxed))
    }

    #[inline(never)]
    fn run_erased(self, prepare: &mut dyn FnMut() -> Result<Work>) -> c_int {
        self.run(prepare)
    }

    /// Runs work that is done at once.
    pub(crate) fn finish(self, work: impl FnOnce() -> Result<()>) -> c_int {
        if self.0.is_null() {
            return answer(work());
        }
        self.run_boxed(|| work().map(|()| |_| async { Ok(()) }))
    }
}
