//! Keeps the kernel's link count of a file from reaching 0 while the file has a name. `link()` would fail with ENOENT.
//!
//! The kernel lowers its count when it takes the answer to an unlink or rename. If another answer has brought it the new count before,
//! the name is subtracted twice. So until then, an answer that a program sees is held back, which makes the kernel discard its
//! attributes. The other answers, whose callers may hold locks, still count the name, and aren't cached.

use crate::base::sync::locked;
use crate::base::wake::{POLL_TIME, Progress, Wake};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

/// How long an answer is held back at most, and how long a removal is remembered after its own answer.
const TIMEOUT: Duration = Duration::from_millis(500);
/// How many names are remembered. The kernel looks a hard link up just before it removes it.
const TOLD_MAX: usize = 256;

#[derive(Default)]
pub struct LinkCounts {
    /// Removed names that the kernel may not have subtracted from its link count yet.
    removals: Mutex<Vec<Arc<Removal>>>,
    /// The last hard links that were looked up. The kernel lowers the count of that inode, even if another client has replaced the name.
    told: Mutex<VecDeque<Link>>,
}

/// A name of an inode, as the kernel has it.
struct Link {
    parent: u64,
    name: Vec<u8>,
    number: u64,
}

struct Removal {
    number: u64,
    /// The program's thread.
    caller: u32,
    /// The thread that serves its request.
    server: ThreadId,
    answered: OnceLock<Instant>,
}

/// A request that may remove a name. It is dropped after its answer, on the thread that served it.
pub struct Request<'a>(&'a LinkCounts);

impl LinkCounts {
    /// Notes that a lookup has found a hard link.
    pub fn note_link(&self, parent: u64, name: &[u8], number: u64) {
        let mut told = locked(&self.told);
        told.truncate(TOLD_MAX - 1);
        told.push_front(Link { parent, name: name.to_vec(), number });
    }

    /// Begins a request that removes or replaces a name.
    pub fn begin_request(&self, parent: u64, name: &[u8], caller: u32) -> Request<'_> {
        let number = locked(&self.told).iter().find(|it| it.parent == parent && it.name == name).map(|it| it.number);
        number.into_iter().for_each(|number| self.note_removal(number, caller));
        Request(self)
    }

    /// Notes that this thread's [`Request`] is about to remove one of several names of an inode.
    pub fn note_removal(&self, number: u64, caller: u32) {
        let mut all = locked(&self.removals);
        all.retain(|other| other.answered.get().is_none_or(|at| other.caller != caller && at.elapsed() < TIMEOUT));
        all.push(Arc::new(Removal { number, caller, server: std::thread::current().id(), answered: OnceLock::new() }));
    }

    /// Whether the kernel may still have to lower an inode's count.
    pub fn is_pending(&self, number: u64, caller: u32) -> bool {
        self.of(number, caller).iter().any(|removal| !self.is_over(removal, &mut None))
    }

    /// Waits until it has done so. Returns whether there was a removal, which makes the kernel discard the caller's answer.
    pub fn wait(&self, number: u64, caller: u32) -> bool {
        let (removals, began) = (self.of(number, caller), Instant::now());
        for removal in &removals {
            let mut wake = None;
            while began.elapsed() < TIMEOUT && !self.is_over(removal, &mut wake) {
                std::thread::sleep(POLL_TIME);
            }
        }
        !removals.is_empty()
    }

    fn of(&self, number: u64, caller: u32) -> Vec<Arc<Removal>> {
        // The kernel gives 0 for each thread that it can't name.
        let concerns = |it: &&Arc<Removal>| it.number == number && (it.caller != caller || caller == 0);
        locked(&self.removals).iter().filter(concerns).cloned().collect()
    }

    fn is_over(&self, removal: &Arc<Removal>, wake: &mut Option<Wake>) -> bool {
        let Some(answered) = removal.answered.get() else { return false };
        let wake = wake.get_or_insert_with(|| Wake::new(removal.caller, *answered));
        let is_over = answered.elapsed() >= TIMEOUT || wake.progress() != Progress::Waking;
        if is_over {
            locked(&self.removals).retain(|other| !Arc::ptr_eq(other, removal));
        }
        is_over
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        let own = std::thread::current().id();
        for removal in locked(&self.0.removals).iter().filter(|it| it.server == own) {
            removal.answered.get_or_init(Instant::now);
        }
    }
}
