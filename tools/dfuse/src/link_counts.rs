//! Keeps the kernel's link count of a file from reaching 0 while the file has a name. `link()` would fail with ENOENT.
//!
//! The kernel lowers its count when it takes the answer to an unlink or rename. If another answer has brought it the new count before,
//! the name is subtracted twice. So until then, an answer that a program sees is held back, which makes the kernel discard its
//! attributes. The other answers, whose callers may hold locks, still count the name, and aren't cached.

use crate::sync::locked;
use crate::wake::{POLL_TIME, Progress, Wake};
use std::sync::Mutex;
use std::thread::ThreadId;
use std::time::{Duration, Instant};

/// How long an answer is held back at most, and how long a removal is remembered after its own answer.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The removals of hard links that the kernel may be yet to subtract: at most one for each inode, which it locks for that.
#[derive(Default)]
pub struct LinkCounts(Mutex<Vec<Removal>>);

#[derive(Clone, Copy, PartialEq, Eq)]
struct Removal {
    number: u64,
    caller: u32,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    ServedBy(ThreadId),
    Answered(Instant),
}

/// A request that may remove a name. It is dropped after its answer, on the thread that served it.
pub struct Request<'a>(&'a LinkCounts);

impl LinkCounts {
    pub fn begin_request(&self) -> Request<'_> {
        Request(self)
    }

    /// Notes that this thread's [`Request`] is about to remove one of several names of an inode.
    pub fn note_removal(&self, number: u64, caller: u32) {
        let mut all = locked(&self.0);
        all.retain(|other| match other.state {
            _ if other.number == number => false,
            State::ServedBy(_) => true,
            State::Answered(at) => other.caller != caller && at.elapsed() < TIMEOUT,
        });
        all.push(Removal { number, caller, state: State::ServedBy(std::thread::current().id()) });
    }

    /// Whether the kernel may be yet to lower an inode's count.
    pub fn is_pending(&self, number: u64, caller: u32) -> bool {
        self.of(number, caller).is_some_and(|removal| !self.is_over(removal, &mut None))
    }

    /// Waits until it has done so.
    pub fn wait(&self, number: u64, caller: u32) {
        let Some(first) = self.of(number, caller) else { return };
        let (began, mut wake) = (Instant::now(), None);
        while began.elapsed() < TIMEOUT
            && self.of(number, caller).is_some_and(|now| now.caller == first.caller && !self.is_over(now, &mut wake))
        {
            std::thread::sleep(POLL_TIME);
        }
    }

    fn of(&self, number: u64, caller: u32) -> Option<Removal> {
        // The kernel gives 0 for each thread that it can't name.
        locked(&self.0).iter().find(|it| it.number == number && (it.caller != caller || caller == 0)).copied()
    }

    fn is_over(&self, removal: Removal, wake: &mut Option<Wake>) -> bool {
        let State::Answered(at) = removal.state else { return false };
        let wake = wake.get_or_insert_with(|| Wake::new(removal.caller, at));
        let is_over = at.elapsed() >= TIMEOUT || wake.progress() != Progress::Waking;
        if is_over {
            locked(&self.0).retain(|other| *other != removal);
        }
        is_over
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        let own = State::ServedBy(std::thread::current().id());
        for removal in locked(&self.0.0).iter_mut().filter(|it| it.state == own) {
            removal.state = State::Answered(Instant::now());
        }
    }
}
