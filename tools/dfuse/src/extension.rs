//! A write by this mount that extends a file, until the kernel has taken the new size.
//!
//! The kernel does so only at the end of the writer's call, and nothing else may raise the size by then ([`crate::pages`]). Whoever is told
//! the size waits for that: it may map the new bytes, or read what another client has written before them.

use crate::convert::TRANSFER_MAX;
use crate::signals;
use crate::sync::locked;
use crate::system_call::line_of;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

/// How long the call may go on after its first answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// What is waited for a running thread whose times can't be read.
const WAKE_TIME: Duration = Duration::from_millis(20);
/// A thread that has run for so long without a request has left the call.
const RUN_TIME: Duration = Duration::from_millis(2);
const POLL_TIME: Duration = Duration::from_micros(200);

/// The last one of a file. The kernel makes them one after another.
#[derive(Default)]
pub struct Extensions(Mutex<Option<Arc<Write>>>);

struct Write {
    thread: u32,
    /// Its system call, if that has left a gap and may have further requests.
    call: Option<String>,
    answered: OnceLock<Instant>,
}

/// One of them. It is dropped after its answer.
pub struct Extension(Arc<Write>);

impl Extensions {
    /// Notes the answer to a request that begins at the end of the file, or before it.
    pub fn begin(&self, thread: u32) -> Option<Extension> {
        let is_same_call = locked(&self.0).as_ref().is_some_and(|last| {
            last.thread == thread && last.call.is_some() && last.answered.get().is_none_or(|at| at.elapsed() < TIMEOUT)
        });
        (!is_same_call).then(|| self.note(thread, None))
    }

    /// The same of one that leaves a gap.
    pub fn begin_behind_gap(&self, thread: u32, bytes: usize) -> Extension {
        self.note(thread, (bytes > TRANSFER_MAX as usize / 2).then(|| line_of(thread)).flatten())
    }

    fn note(&self, thread: u32, call: Option<String>) -> Extension {
        Extension(locked(&self.0).insert(Arc::new(Write { thread, call, answered: OnceLock::new() })).clone())
    }

    /// Has a thread wait until the kernel has the size of the last one.
    pub fn wait(&self, caller: u32) {
        let Some(write) = locked(&self.0).clone().filter(|write| write.thread != caller) else { return };
        let is_it = |last: &Arc<Write>| Arc::ptr_eq(last, &write);
        let answered = write.answered.wait();
        let mut running_since = None;
        while answered.elapsed() < TIMEOUT && locked(&self.0).as_ref().is_some_and(is_it) {
            let is_over = match (signals::is_running(write.thread), cpu_time(write.thread)) {
                (Some(true), Some(now)) => now >= *running_since.get_or_insert(now) + RUN_TIME,
                (Some(false), _) => {
                    running_since = None;
                    write.call.is_none() || line_of(write.thread).is_some_and(|now| Some(now) != write.call)
                }
                (Some(true), None) => answered.elapsed() >= WAKE_TIME,
                (None, _) => true,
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

fn cpu_time(thread: u32) -> Option<Duration> {
    let line = std::fs::read_to_string(format!("/proc/{thread}/schedstat")).ok()?;
    line.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}
