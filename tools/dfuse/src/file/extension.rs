//! A write by this mount that extends a file, until the kernel has taken the new size.
//!
//! The kernel does so only at the end of the writer's call, and nothing else may raise the size by then ([`crate::file::pages`]). Whoever is told
//! the size waits for that: it may map the new bytes, or read what another client has written before them.

use crate::base::convert::TRANSFER_MAX;
use crate::base::sync::locked;
use crate::base::system_call::{WriteCall, line_of};
use crate::base::wake::{POLL_TIME, Progress, Wake};
use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

/// How long the call may go on after its first answer.
const TIMEOUT: Duration = Duration::from_secs(2);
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

struct Write {
    thread: u32,
    /// Its system call, if further requests of that are waited for.
    call: Option<String>,
    /// That call writes nothing from here on.
    call_end: u64,
    /// It ends the call of the one before.
    is_rest: bool,
    answered: OnceLock<Instant>,
}

/// One of them. It is dropped after its answer.
pub struct Extension(Arc<Write>);

impl Extensions {
    /// Notes a request that is about to be answered. The kernel splits a call behind a partial first page, and into whole transfers.
    pub fn begin(&self, thread: u32, bytes: Range<u64>, start: Start) -> Option<Extension> {
        let begins_page = bytes.start.is_multiple_of(PAGE_BYTES);
        let is_whole = bytes.end - bytes.start > u64::from(TRANSFER_MAX) / 2;
        let goes_on = |last: &Arc<Write>| {
            last.thread == thread && last.call.is_some() && last.answered.get().is_none_or(|at| at.elapsed() < TIMEOUT)
        };
        let first = locked(&self.0).clone().filter(|last| start == Start::Within && begins_page && goes_on(last));
        let is_rest = first.is_some();
        if is_whole && first.is_some_and(|first| bytes.end < first.call_end) {
            return None;
        }
        let may_be_split = !is_rest && (is_whole || (!begins_page && bytes.end.is_multiple_of(PAGE_BYTES)));
        let call_end = bytes.start.saturating_add(may_be_split.then(|| call_bytes(thread)).flatten().unwrap_or(0));
        let call = (bytes.end < call_end).then(|| line_of(thread)).flatten();
        let write = Arc::new(Write { thread, call, call_end, is_rest, answered: OnceLock::new() });
        *locked(&self.0) = Some(write.clone());
        Some(Extension(write))
    }

    /// Has a thread wait until the kernel has the size of the last one.
    pub fn wait(&self, caller: u32) {
        self.wait_if(|write| write.thread != caller);
        self.wait_if(|write| write.thread != caller && write.is_rest);
    }

    fn wait_if(&self, is_wanted: impl Fn(&Arc<Write>) -> bool) {
        let Some(write) = locked(&self.0).clone().filter(is_wanted) else { return };
        let is_it = |last: &Arc<Write>| Arc::ptr_eq(last, &write);
        let answered = write.answered.wait();
        let watch = if write.call.is_some() { Wake::within_call } else { Wake::new };
        let mut wake = watch(write.thread, *answered);
        while answered.elapsed() < TIMEOUT && locked(&self.0).as_ref().is_some_and(is_it) {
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
            std::thread::sleep(POLL_TIME);
        }
        locked(&self.0).take_if(|last| is_it(last));
    }
}

impl Drop for Extension {
    fn drop(&mut self) {
        self.0.answered.get_or_init(Instant::now);
    }
}

/// How much a thread's call writes at most; `None` if it is not seen in a write.
fn call_bytes(thread: u32) -> Option<u64> {
    Some(WriteCall::of(thread)?.plain_bytes().unwrap_or(VECTOR_BYTES))
}
