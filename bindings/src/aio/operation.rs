//! One call under way: the event, what the call uses, and who waits for it, at one place in memory until the event has ended.

use crate::{check, failure};
use daos_common::{Der, Error, Result};
use daos_sys as sys;
use std::cell::UnsafeCell;
use std::future::Future;
use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::ptr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// A call with what it uses.
#[repr(C)]
struct Operation<A: ?Sized> {
    /// First, so that the event's address is the operation's.
    event: UnsafeCell<sys::daos_event_t>,
    progress: Mutex<Progress>,
    /// The library's while the event is under way, then the future's.
    arguments: UnsafeCell<A>,
}

#[derive(Default)]
struct Progress {
    /// The result, once there is one.
    ended: Option<i32>,
    /// Why it has failed, if that is known.
    reason: Option<Error>,
    waker: Option<Waker>,
    /// While the event is under way: the operation stays, whatever becomes of the future.
    itself: Option<Arc<Operation<dyn Send>>>,
}

// SAFETY: the arguments can go to other threads, and one at a time uses them (see `arguments`); so it is with the event.
unsafe impl<A: ?Sized + Send> Send for Operation<A> {}
// SAFETY: as above.
unsafe impl<A: ?Sized + Send> Sync for Operation<A> {}

impl<A: ?Sized> Operation<A> {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Structures of C that point to what lies beside them in the arguments of one call.
pub(super) struct Pointing<T>(pub(super) T);

// SAFETY: what they point to goes along, and is itself `Send` or the call would not be.
unsafe impl<T> Send for Pointing<T> {}

/// Waits for a call; dropping it leaves the call under way.
pub(super) struct UnderWay<A> {
    /// Until it has ended.
    operation: Option<Arc<Operation<A>>>,
    what: &'static str,
}

/// Makes a call for an event of the queue `eq`.
///
/// # Safety
/// `call` passes the event to one function of libdaos, gives what that answers, and all pointers that the function gets are to the
/// arguments, or to memory that they own.
pub(super) unsafe fn launch<A: Send + 'static>(
    eq: sys::daos_handle_t,
    what: &'static str,
    arguments: A,
    call: impl FnOnce(&mut A, *mut sys::daos_event_t) -> i32,
) -> UnderWay<A> {
    let operation = Arc::new(Operation {
        event: UnsafeCell::default(),
        progress: Mutex::default(),
        arguments: UnsafeCell::new(arguments),
    });
    // Of the whole operation, not of its first field: `end` finds the rest by it.
    let event = Arc::as_ptr(&operation).cast::<sys::daos_event_t>().cast_mut();
    // SAFETY: the event stays at its place until `end`, or until it turns out that there is nothing to wait for.
    let mut rc = unsafe { sys::daos_event_init(event, eq, ptr::null_mut()) };
    if rc == 0 {
        // SAFETY: the event is ready. If this fails, the call does without its reason.
        unsafe { sys::daos_event_register_comp_cb(event, Some(keep_reason), ptr::null_mut()) };
        // The event may end before the call returns.
        operation.progress().itself = Some(operation.clone());
        // SAFETY: nobody else has the arguments yet.
        rc = call(unsafe { &mut *operation.arguments.get() }, event);
        if rc != 0 {
            // SAFETY: it was not launched.
            unsafe { sys::daos_event_fini(event) };
        }
    }
    if rc != 0 {
        let mut progress = operation.progress();
        progress.ended = Some(rc);
        let itself = progress.itself.take();
        drop(progress);
        drop(itself);
    }
    UnderWay { operation: Some(operation), what }
}

/// Takes the reason of a failure at the completion. libdaos keeps only the last one of each thread, and a poll may end many calls.
///
/// # Safety
/// It is a callback of an event of [`launch`].
unsafe extern "C" fn keep_reason(_: *mut std::ffi::c_void, event: *mut sys::daos_event_t, rc: i32) -> i32 {
    if let Some(code) = Der::from_number(rc).filter(|_| rc != 0) {
        // SAFETY: as in `end`, which comes later.
        unsafe { &*event.cast::<Operation<()>>() }.progress().reason = failure::last(rc, code);
    }
    0
}

/// Ends the operation of an event and wakes who waits for it.
///
/// # Safety
/// A queue gave the event back, which [`launch`] gave to it.
pub(super) unsafe fn end(event: *mut sys::daos_event_t) {
    // SAFETY: the operation holds itself; it begins with its event, and what is before the arguments is the same in all.
    let operation = unsafe { &*event.cast::<Operation<()>>() };
    // SAFETY: the event is ready, and only this thread has it.
    let rc = unsafe { (*event).ev_error };
    // SAFETY: likewise.
    unsafe { sys::daos_event_fini(event) };
    let mut progress = operation.progress();
    progress.ended = Some(rc);
    let (itself, waker) = (progress.itself.take(), progress.waker.take());
    drop(progress);
    if let Some(waker) = waker {
        waker.wake();
    }
    // The last use of `operation` is above.
    drop(itself);
}

impl<A: Send> Future for UnderWay<A> {
    type Output = Result<Ended<A>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let operation = self.operation.take().expect("a future isn't polled again after its end");
        let mut progress = operation.progress();
        let Some(rc) = progress.ended else {
            match &mut progress.waker {
                Some(waker) => waker.clone_from(context.waker()),
                none => *none = Some(context.waker().clone()),
            }
            drop(progress);
            self.operation = Some(operation);
            return Poll::Pending;
        };
        if let Some(reason) = progress.reason.take() {
            return Poll::Ready(Err(failure::in_context(reason, self.what)));
        }
        drop(progress);
        Poll::Ready(check(rc, self.what).map(|()| Ended(operation)))
    }
}

/// The arguments of a call that has ended well.
pub(super) struct Ended<A>(Arc<Operation<A>>);

impl<A> Deref for Ended<A> {
    type Target = A;

    fn deref(&self) -> &A {
        // SAFETY: the library has done with them, and the future has given them to this alone.
        unsafe { &*self.0.arguments.get() }
    }
}

impl<A> DerefMut for Ended<A> {
    fn deref_mut(&mut self) -> &mut A {
        // SAFETY: as in `deref`.
        unsafe { &mut *self.0.arguments.get() }
    }
}
