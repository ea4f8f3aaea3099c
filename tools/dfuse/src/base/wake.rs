//! Whether a thread has taken the answer to its request. The kernel acts on an answer only when that thread runs again.

use crate::base::signals;
use std::time::{Duration, Instant};

/// Between two looks at a thread.
pub const POLL_TIME: Duration = Duration::from_micros(200);
/// What is waited for a running thread whose times can't be read.
const WAKE_TIME: Duration = Duration::from_millis(20);
/// A thread that has run for so long without a request has left the call.
const RUN_TIME: Duration = Duration::from_millis(2);
/// The same between two requests of a write, where it gets and fills a MiB of pages. That is slow if a hypervisor has to map them.
const COPY_TIME: Duration = Duration::from_millis(100);

/// Watches a thread whose request has been answered.
pub struct Wake {
    thread: u32,
    answered: Instant,
    /// Its CPU time when it was first seen running.
    running_since: Option<Duration>,
    /// How long it may run in its call without a request.
    run_time: Duration,
}

/// How far such a thread has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// It may not have taken the answer yet.
    Waking,
    /// It has taken the answer, and sleeps: perhaps for another request of the same call.
    Asleep,
    /// It has left the call, or can't be seen.
    Gone,
}

impl Wake {
    pub fn new(thread: u32, answered: Instant) -> Wake {
        Wake { thread, answered, running_since: None, run_time: RUN_TIME }
    }

    /// As [`Wake::new`], if its call goes on with further requests.
    pub fn within_call(thread: u32, answered: Instant) -> Wake {
        Wake { run_time: COPY_TIME, ..Wake::new(thread, answered) }
    }

    /// Looks at the thread once.
    pub fn progress(&mut self) -> Progress {
        let has_left = match (signals::is_running(self.thread), cpu_time(self.thread)) {
            (Some(true), Some(now)) => now >= *self.running_since.get_or_insert(now) + self.run_time,
            (Some(true), None) => self.answered.elapsed() >= WAKE_TIME.max(self.run_time),
            (Some(false), _) => {
                self.running_since = None;
                return Progress::Asleep;
            }
            (None, _) => true,
        };
        if has_left { Progress::Gone } else { Progress::Waking }
    }
}

fn cpu_time(thread: u32) -> Option<Duration> {
    let line = std::fs::read_to_string(format!("/proc/{thread}/schedstat")).ok()?;
    line.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}
