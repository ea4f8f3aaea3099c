//! Where a request waits for the engines.
//!
//! Waiting on the serving thread is quickest, so requests may do that while another serving thread stays free to take the next one. Further
//! reads and writes go to [event queues](crate::base::queues). Other requests are sequences of blocking libdfs calls, and go to spare threads,
//! which exist only while they are needed. So an engine that hangs holds up only the programs that need it.

use crate::base::outage;
use crate::base::sync::locked;
use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Further requests wait for one of them.
const SPARE_MAX: usize = 64;
/// See [`Threads::for_pages`].
const PAGE_WRITERS_MAX: usize = 16;
/// How long a spare thread waits for work before it ends.
const IDLE_TIME: Duration = Duration::from_secs(30);

type Work = Box<dyn FnOnce() + Send>;

/// The threads of a mount.
pub struct Threads {
    serving: usize,
    /// Serving threads that may be waiting.
    blocked: AtomicUsize,
    spare_max: usize,
    page_writers: Option<Arc<Threads>>,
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

thread_local! {
    /// This thread has a [`Blocked`].
    static IS_COUNTED: Cell<bool> = const { Cell::new(false) };
}

/// Counts a serving thread as waiting. `None`: an outer one does.
pub struct Blocked<'a>(Option<&'a AtomicUsize>);

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        if let Some(blocked) = self.0 {
            blocked.fetch_sub(1, Ordering::Relaxed);
            IS_COUNTED.set(false);
        }
    }
}

impl Threads {
    /// Beside so many serving threads.
    pub fn new(serving: usize) -> Arc<Threads> {
        Threads::with(serving, SPARE_MAX, Some(Threads::with(serving, PAGE_WRITERS_MAX, None)))
    }

    fn with(serving: usize, spare_max: usize, page_writers: Option<Arc<Threads>>) -> Arc<Threads> {
        let blocked = AtomicUsize::new(0);
        Arc::new(Threads {
            serving,
            blocked,
            spare_max,
            page_writers,
            spare: Mutex::default(),
            has_work: Condvar::new(),
        })
    }

    /// The spare threads for buffered writes and truncations. Those hold up pages, which all the others may be waiting for.
    pub fn for_pages(self: &Arc<Self>) -> &Arc<Threads> {
        self.page_writers.as_ref().unwrap_or(self)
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
        if IS_COUNTED.replace(true) {
            return (self.blocked.load(Ordering::Relaxed) <= blocked_max).then_some(Blocked(None));
        }
        let before = self.blocked.fetch_add(1, Ordering::Relaxed);
        (before < blocked_max).then_some(Blocked(Some(&self.blocked)))
    }

    /// Has a spare thread do some work. If there is none and none can be started, the caller does it.
    pub fn hand_over(self: &Arc<Self>, work: impl FnOnce() + Send + 'static) {
        let mut spare = locked(&self.spare);
        if spare.work.len() >= spare.idle && spare.running < self.spare_max {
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
        spare.work.push_back(Box::new(outage::inherit(work)));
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
        self.page_writers.iter().for_each(|writers| writers.close());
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
            // The request gets EIO as its reply is dropped. The thread is counted as running, so it has to go on.
            let _ = catch_unwind(AssertUnwindSafe(work));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{RwLock, mpsc};

    const LIMIT: Duration = Duration::from_secs(60);

    /// Aim: work that blocks gets no more than the limit of threads, the rest is done later, and no thread outlives the mount.
    #[test]
    fn spare_threads_are_limited() {
        let (threads, gate) = (Threads::new(2), Arc::new(RwLock::new(())));
        let ((started, starts), closed) = (mpsc::channel(), gate.write().unwrap());
        for _ in 0..2 * SPARE_MAX {
            let (started, gate) = (started.clone(), gate.clone());
            threads.hand_over(move || {
                started.send(()).unwrap();
                drop(gate.read());
            });
        }
        (0..SPARE_MAX).for_each(|_| starts.recv_timeout(LIMIT).unwrap());
        let counts = || {
            let spare = locked(&threads.spare);
            (spare.running, spare.work.len())
        };
        assert_eq!(counts(), (SPARE_MAX, SPARE_MAX));
        drop(closed);
        threads.close();
        assert_eq!((counts(), starts.try_iter().count()), ((0, 0), SPARE_MAX));
    }

    /// Aim: a thread counts once, so half of them can wait for transfers whatever else they were allowed to wait for.
    #[test]
    fn a_thread_counts_once() {
        let threads = Threads::new(2);
        let outer = threads.block().unwrap();
        assert!(threads.block_for_transfer().is_some());
        let other_may_wait = || std::thread::scope(|scope| scope.spawn(|| threads.block().is_some()).join().unwrap());
        assert!(!other_may_wait());
        drop(outer);
        assert!(other_may_wait());
    }

    /// Aim: requests that panic don't use up the spare threads.
    #[test]
    fn panics_cost_no_threads() {
        let (threads, (done, ends)) = (Threads::new(2), mpsc::channel());
        (0..2 * SPARE_MAX).for_each(|_| threads.hand_over(|| std::panic::resume_unwind(Box::new(()))));
        threads.hand_over(move || done.send(()).unwrap());
        ends.recv_timeout(LIMIT).unwrap();
        threads.close();
    }
}
