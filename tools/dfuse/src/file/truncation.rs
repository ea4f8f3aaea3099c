//! A truncation by this mount, until the kernel has taken the new size.
//!
//! The kernel fills a short read with zeros, and serves those up to the size that it has. So the answer to such a read waits. The kernel
//! sets the size as soon as the truncating thread wakes, and then waits for the read's pages: the size is set once that thread sleeps again.

use crate::base::signals;
use crate::base::sync::locked;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long a thread may take to run after its answer.
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);
/// What is waited for a thread that can't be seen.
const WAKE_TIME: Duration = Duration::from_millis(20);
const POLL_TIME: Duration = Duration::from_micros(200);

#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct State {
    unanswered: usize,
    /// The thread that was answered last, and when.
    answered: Option<(u32, Instant)>,
}

/// Those of one file.
#[derive(Default)]
pub struct Truncations(Mutex<State>);

/// One of them. It is dropped after its answer.
pub struct Truncation<'a> {
    all: &'a Truncations,
    thread: u32,
}

impl Truncations {
    pub fn begin(&self, thread: u32) -> Truncation<'_> {
        locked(&self.0).unanswered += 1;
        Truncation { all: self, thread }
    }

    /// Notes a program's write, for which the last truncation has given up the inode's lock.
    pub fn note_write(&self) {
        locked(&self.0).answered = None;
    }

    /// Whether the kernel may have a size from before one.
    pub fn is_pending(&self) -> bool {
        let state = locked(&self.0);
        state.unanswered > 0 || state.answered.is_some_and(|(_, at)| at.elapsed() < WAKE_TIMEOUT)
    }

    /// Waits until it hasn't.
    pub fn wait(&self) {
        while self.is_pending() {
            let before = *locked(&self.0);
            if let State { unanswered: 0, answered: Some((thread, at)) } = before
                && signals::is_running(thread).map_or(at.elapsed() >= WAKE_TIME, |is_running| !is_running)
            {
                locked(&self.0).answered.take_if(|last| *last == (thread, at));
                return;
            }
            std::thread::sleep(POLL_TIME);
        }
    }
}

impl Drop for Truncation<'_> {
    fn drop(&mut self) {
        let mut state = locked(&self.all.0);
        state.unanswered -= 1;
        state.answered = Some((self.thread, Instant::now()));
    }
}
