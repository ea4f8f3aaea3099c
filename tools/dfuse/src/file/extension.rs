//! A write by this mount that extends a file, until the kernel has taken the new size.
//!
//! The kernel does so only at the end of the writer's call, and nothing else may raise the size by then ([`crate::file::pages`]). Whoever is told
//! the size waits for that: it may map the new bytes, or read what another client has written before them.
//!
//! A truncation or an allocation counts as such a write from its start. Until it returns, the kernel discards all other attributes, and
//! some versions show the program their old size instead. After a truncation it sets the size of that answer, even if it had a newer one.

use crate::base::convert::TRANSFER_MAX;
use crate::base::signals;
use crate::base::sync::locked;
use crate::base::system_call::{WriteCall, line_of};
use crate::base::wake::{POLL_TIME, Progress, Wake};
use std::ops::{ControlFlow, Range};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

/// How long the call may go on without a request.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Between two looks at a call that takes longer than that.
const SLOW_POLL_TIME: Duration = Duration::from_millis(20);
/// What a `writev` is taken to write. Reading its vector could fault a page in that the request has locked.
const VECTOR_BYTES: u64 = 16 << 20;
const PAGE_BYTES: u64 = 4096;

/// Where a request begins, by the size that the kernel has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Within,
    BehindGap,
}

/// The last one of a file. The kernel makes them one after another.
#[derive(Default)]
pub struct Extensions(Mutex<Option<Arc<Write>>>);

#[derive(Default)]
struct Write {
    thread: u32,
    /// Its system call, if further requests of that are waited for.
    call: Option<String>,
    /// That call writes nothing from here on.
    call_end: u64,
    /// It ends the call of the one before.
    is_rest: bool,
    /// It is a truncation or an allocation.
    is_resize: bool,
    answered: OnceLock<Instant>,
    further: Mutex<FurtherRequests>,
}

#[derive(Default)]
struct FurtherRequests {
    unanswered: u32,
    last_answer: Option<Instant>,
}

/// One of them. It is dropped after its answer.
pub struct Extension(Arc<Write>);

/// A further request of its call. It is dropped after its answer, which may wait for the engines for any time.
pub struct FurtherRequest(Arc<Write>);

impl Write {
    fn has_timed_out(&self) -> bool {
        let further = locked(&self.further);
        let last_answer = further.last_answer.or(self.answered.get().copied());
        further.unanswered == 0 && last_answer.is_some_and(|at| at.elapsed() >= TIMEOUT)
    }

    fn may_go_on(&self, thread: u32) -> bool {
        self.thread == thread && self.call.is_some() && !self.has_timed_out()
    }
}

impl Extensions {
    /// Notes a request that has just come.
    pub fn note_request(&self, thread: u32) -> Option<FurtherRequest> {
        let write = locked(&self.0).clone().filter(|last| last.may_go_on(thread))?;
        locked(&write.further).unanswered += 1;
        Some(FurtherRequest(write))
    }

    /// Notes a request that is about to be answered. The kernel splits a call behind a partial first page, and into whole transfers.
    pub fn begin(&self, thread: u32, bytes: Range<u64>, start: Start) -> Option<Extension> {
        let begins_page = bytes.start.is_multiple_of(PAGE_BYTES);
        let is_whole = bytes.end - bytes.start > u64::from(TRANSFER_MAX) / 2;
        let first =
            locked(&self.0).clone().filter(|last| start == Start::Within && begins_page && last.may_go_on(thread));
        let is_rest = first.is_some();
        if is_whole && first.is_some_and(|first| bytes.end < first.call_end) {
            return None;
        }
        let may_be_split = !is_rest && (is_whole || (!begins_page && bytes.end.is_multiple_of(PAGE_BYTES)));
        let call_end = bytes.start.saturating_add(may_be_split.then(|| call_bytes(thread)).flatten().unwrap_or(0));
        let call = (bytes.end < call_end).then(|| line_of(thread)).flatten();
        Some(self.replace(Write { thread, call, call_end, is_rest, ..Write::default() }))
    }

    /// Notes a truncation or an allocation that has just come.
    pub fn begin_resize(&self, thread: u32) -> Extension {
        self.replace(Write { thread, is_resize: true, ..Write::default() })
    }

    fn replace(&self, write: Write) -> Extension {
        let write = Arc::new(write);
        *locked(&self.0) = Some(write.clone());
        Extension(write)
    }

    /// As [`Extensions::wait`], if the last one is a truncation or an allocation. Attributes that are read afterwards are either newer
    /// than its size, or older than that of the next.
    pub fn wait_for_resize(&self, caller: u32) {
        self.wait_if(caller, |write| write.is_resize);
    }

    /// Has a thread wait until the kernel has the size of the last one.
    pub fn wait(&self, caller: u32) {
        self.wait_if(caller, |_| true);
        self.wait_if(caller, |write| write.is_rest);
    }

    fn wait_if(&self, caller: u32, is_wanted: impl Fn(&Write) -> bool) {
        let Some(write) = locked(&self.0).clone().filter(|it| it.thread != caller && is_wanted(it)) else { return };
        let is_it = |last: &Arc<Write>| Arc::ptr_eq(last, &write);
        let began = Instant::now();
        let answered = loop {
            match write.answered.get() {
                Some(answered) => break answered,
                None if pause(caller, began).is_break() => return,
                None => {}
            }
        };
        let watch = if write.call.is_some() { Wake::within_call } else { Wake::new };
        let mut wake = watch(write.thread, *answered);
        while !write.has_timed_out() && locked(&self.0).as_ref().is_some_and(is_it) {
            let is_over = match wake.progress() {
                Progress::Waking => false,
                Progress::Asleep => {
                    write.call.is_none() || line_of(write.thread).is_some_and(|now| Some(now) != write.call)
                }
                Progress::Gone => true,
            };
            if is_over {
                break;
            }
            if pause(caller, *answered).is_break() {
                return;
            }
        }
        locked(&self.0).take_if(|last| is_it(last));
    }
}

impl Drop for Extension {
    fn drop(&mut self) {
        self.0.answered.get_or_init(Instant::now);
    }
}

impl Drop for FurtherRequest {
    fn drop(&mut self) {
        let mut further = locked(&self.0.further);
        further.unanswered -= 1;
        further.last_answer = Some(Instant::now());
    }
}

/// Sleeps between two looks, unless the wait has become long and its caller was killed.
fn pause(caller: u32, since: Instant) -> ControlFlow<()> {
    let is_slow = since.elapsed() >= TIMEOUT;
    if is_slow && signals::is_killed(caller) {
        return ControlFlow::Break(());
    }
    std::thread::sleep(if is_slow { SLOW_POLL_TIME } else { POLL_TIME });
    ControlFlow::Continue(())
}

/// How much a thread's call writes at most; `None` if it is not seen in a write.
fn call_bytes(thread: u32) -> Option<u64> {
    Some(WriteCall::of(thread)?.plain_bytes().unwrap_or(VECTOR_BYTES))
}
