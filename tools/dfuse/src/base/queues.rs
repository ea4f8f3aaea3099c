//! Event queues: calls that are answered from their completions, on a queue's thread, while the serving threads go on.

use crate::base::outage::Wait;
use crate::base::sync::locked;
use crate::base::threads::{Blocked, Threads};
use daos_api::aio::Queue;
use daos_dfs::errno::Result;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

/// A queue that is opened when it is first needed: it has a thread and an endpoint.
#[derive(Default, Debug)]
pub struct LazyQueue(Mutex<Option<Queue>>);

impl LazyQueue {
    /// The queue.
    ///
    /// # Errors
    /// What opening it gives.
    pub fn get(&self) -> Result<Queue> {
        let mut queue = locked(&self.0);
        let opened = queue.take().map_or_else(Queue::new, Ok)?;
        Ok(queue.insert(opened).clone())
    }
}

/// Decides where reads and writes wait. Waiting on the serving thread is quicker and saves a copy, so some of them may.
pub struct Transfers {
    pub threads: Arc<Threads>,
    queues: Queues,
    direct_reads: Queues,
}

/// Queues that are used in turn.
struct Queues {
    all: Vec<LazyQueue>,
    next: AtomicUsize,
}

impl Queues {
    fn new(count: usize) -> Queues {
        Queues { all: (0..count).map(|_| LazyQueue::default()).collect(), next: AtomicUsize::new(0) }
    }

    fn next(&self) -> Option<Queue> {
        self.all[self.next.fetch_add(1, Ordering::Relaxed) % self.all.len()].get().ok()
    }
}

/// Where a read or write waits.
pub enum Lane<'a> {
    /// On the serving thread, while this lives.
    Here(Option<Blocked<'a>>),
    /// In a queue.
    Queued(Queue),
}

impl Transfers {
    /// With so many queues for direct reads, and as many for the rest.
    pub fn new(threads: Arc<Threads>, queues: usize) -> Transfers {
        Transfers { threads, queues: Queues::new(queues), direct_reads: Queues::new(queues) }
    }

    /// Where the next write or buffered read waits.
    pub fn lane(&self) -> Lane<'_> {
        self.lane_in(&self.queues)
    }

    /// Where the next direct read waits. Its reply can block: the kernel locks the pages of the program's buffer to mark them dirty, and
    /// those may be pages of a mapped file that are being written back. So no other I/O may depend on the thread that sends it.
    pub fn direct_read_lane(&self) -> Lane<'_> {
        self.lane_in(&self.direct_reads)
    }

    /// Without a queue, it is the calling thread.
    fn lane_in(&self, queues: &Queues) -> Lane<'_> {
        if let Some(blocked) = self.threads.block_for_transfer() {
            return Lane::Here(Some(blocked));
        }
        queues.next().map_or(Lane::Here(None), Lane::Queued)
    }

    /// A queue for readahead, if it can be opened.
    pub fn queue(&self) -> Option<Queue> {
        self.queues.next()
    }
}

struct Task {
    future: Mutex<Option<Pin<Box<dyn Future<Output = ()> + Send>>>>,
    wait: Wait,
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let _scope = self.wait.enter();
        let (waker, mut future) = (Waker::from(self.clone()), locked(&self.future));
        future.take_if(|future| future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());
    }
}

/// Runs a future that waits only for calls of queues: up to the first one here, and then on the threads that complete them.
pub fn start(future: impl Future<Output = ()> + Send + 'static) {
    Arc::new(Task { future: Mutex::new(Some(Box::pin(future))), wait: Wait::current() }).wake();
}
