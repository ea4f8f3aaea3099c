//! Calls that are under way at the same time, by events of the calling thread's own.

use crate::check;
use daos_common::Result;
use daos_sys as sys;

/// Calls under way at once.
const UNDER_WAY_MAX: usize = 64;

/// A call that ends before this does, also in a panic.
struct UnderWay<'a> {
    event: &'a mut sys::daos_event_t,
    /// What launching it answered, until the call has ended.
    launched: Option<i32>,
}

impl<'a> UnderWay<'a> {
    /// Launches a call, which gives the event to the library and returns what that answers.
    fn new(event: &'a mut sys::daos_event_t, launch: impl FnOnce(*mut sys::daos_event_t) -> i32) -> UnderWay<'a> {
        // SAFETY: the event stays where it is until `daos_beside_end`.
        let rc = match unsafe { sys::daos_beside_begin(event) } {
            0 => launch(event),
            rc => rc,
        };
        UnderWay { event, launched: Some(rc) }
    }

    /// Waits for the call; its result.
    fn end(&mut self) -> i32 {
        let Some(rc) = self.launched.take() else { return 0 };
        // SAFETY: begun above, by this thread: the type is neither `Send` nor seen outside.
        let ended = unsafe { sys::daos_beside_end(self.event) };
        if rc == 0 { ended } else { rc }
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.end();
    }
}

/// Does `work` while the call that `launch` makes with its event is under way; what both say. The call has ended when this
/// returns.
pub(crate) fn beside<T>(
    what: &str,
    launch: impl FnOnce(*mut sys::daos_event_t) -> i32,
    work: impl FnOnce() -> T,
) -> (T, Result<()>) {
    let mut event = sys::daos_event_t::default();
    let mut call = UnderWay::new(&mut event, launch);
    let done = work();
    (done, check(call.end(), what))
}

/// Launches a call for each index below `count`, which gives its event, or NULL, to the library and returns what that answers; the
/// result of each. None is under way any more when this returns, so what the calls use needs to live only as long.
pub(crate) fn together(
    count: usize,
    what: &str,
    mut launch: impl FnMut(usize, *mut sys::daos_event_t) -> i32,
) -> Vec<Result<()>> {
    let mut results = Vec::with_capacity(count);
    let mut events = vec![sys::daos_event_t::default(); count.min(UNDER_WAY_MAX).saturating_sub(1)];
    while results.len() < count {
        let first = results.len();
        let batch = events.iter_mut().take(count - first - 1).enumerate();
        let calls = batch.map(|(at, event)| UnderWay::new(event, |event| launch(first + at, event)));
        let mut calls: Vec<UnderWay<'_>> = calls.collect();
        // It blocks, which is cheaper, and drives the others.
        let last = launch(first + calls.len(), std::ptr::null_mut());
        results.extend(calls.iter_mut().map(UnderWay::end).chain([last]).map(|rc| check(rc, what)));
    }
    results
}
