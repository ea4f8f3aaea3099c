//! Where a request waits for the engines.
//!
//! Waiting on the serving thread is quickest, so requests may do that while another serving thread stays free to take the next one. Further
//! reads and writes go to [event queues](crate::queues). Other requests are sequences of blocking libdfs calls, and go to spare threads,
//! which exist only while they are needed. So an engine that hangs holds up only the programs that need it.

use crate::handles::locked;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Each has an endpoint. Further requests wait for one of them.
const SPARE_MAX: usize = 64;
/// How long a spare thread waits for work before it ends.
const IDLE_TIME: Duration = Duration::from_secs(30);

type Work = Box<dyn FnOnce() + Send>;

/// The threads of a mount.
pub struct Threads {
    serving: usize,
    /// Serving threads that may be waiting.
    blocked: AtomicUsize,
    spare: Mutex<Spare>,
    has_work: Condvar,
}

#[derive(Default)]
struct Spare {
    work: VecDeque<Work>,
    threads: Vec<JoinHandle<()>>,
    running: usize,
    idle: usize,
    is_closed: bool,
}

/// Counts a serving thread as waiting.
pub struct Blocked<'a>(&'a AtomicUsize);

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Threads {
    /// Beside so many serving threads.
    pub fn new(serving: usize) -> Arc<Threads> {
        Arc::new(Threads { serving, blocked: AtomicUsize::new(0), spare: Mutex::default(), has_work: Condvar::new() })
    }

    /// Lets the serving thread wait, unless it is the last free one.
    pub fn block(&self) -> Option<Blocked<'_>> {
        self.block_up_to(self.serving - 1)
    }

    /// The same for a read or write: half of the threads are kept for other requests.
    pub fn block_for_transfer(&self) -> Option<Blocked<'_>> {
        self.block_up_to(self.serving / 2)
    }

    fn block_up_to(&self, blocked_max: usize) -> Option<Blocked<'_>> {
        let (before, blocked) = (self.blocked.fetch_add(1, Ordering::Relaxed), Blocked(&self.blocked));
        (before < blocked_max).then_some(blocked)
    }

    /// Has a spare thread do some work. If there is none and none can be started, the caller does it.
    pub fn hand_over(self: &Arc<Self>, work: impl FnOnce() + Send + 'static) {
        let mut spare = locked(&self.spare);
        if spare.work.len() >= spare.idle && spare.running < SPARE_MAX {
            let own = self.clone();
            match std::thread::Builder::new().name("dfuse-spare".into()).spawn(move || own.work()) {
                Ok(thread) => {
                    spare.threads.retain(|thread| !thread.is_finished());
                    spare.threads.push(thread);
                    spare.running += 1;
                }
                Err(_) if spare.running == 0 => {
                    drop(spare);
                    return work();
                }
                Err(_) => {}
            }
        }
        spare.work.push_back(Box::new(work));
        self.has_work.notify_one();
    }

    /// Waits until the spare threads have done their work, and have ended.
    pub fn close(&self) {
        let threads = {
            let mut spare = locked(&self.spare);
            spare.is_closed = true;
            std::mem::take(&mut spare.threads)
        };
        self.has_work.notify_all();
        threads.into_iter().for_each(|thread| drop(thread.join()));
    }

    fn work(&self) {
        loop {
            let mut spare = locked(&self.spare);
            spare.idle += 1;
            let waited = self.has_work.wait_timeout_while(spare, IDLE_TIME, |it| it.work.is_empty() && !it.is_closed);
            let mut spare = waited.unwrap_or_else(PoisonError::into_inner).0;
            spare.idle -= 1;
            let Some(work) = spare.work.pop_front() else { return spare.running -= 1 };
            drop(spare);
            work();
        }
    }
}
