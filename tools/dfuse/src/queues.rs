//! Event queues: calls that are answered from their completions, on a queue's thread, while the serving threads go on.

use crate::handles::locked;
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
    /// Serving threads that wait for one.
    blocked: AtomicUsize,
    blocked_max: usize,
    queues: Vec<LazyQueue>,
    next: AtomicUsize,
}

/// Where a read or write waits.
pub enum Lane<'a> {
    /// On the serving thread, while this lives.
    Here(Blocked<'a>),
    /// In a queue.
    Queued(Queue),
}

/// Counts a serving thread as waiting.
pub struct Blocked<'a>(&'a AtomicUsize);

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Transfers {
    /// For so many serving threads, half of which are kept for other requests, and queues.
    pub fn new(threads: usize, queues: usize) -> Transfers {
        let queues = (0..queues).map(|_| LazyQueue::default()).collect();
        Transfers { blocked: AtomicUsize::new(0), blocked_max: threads / 2, queues, next: AtomicUsize::new(0) }
    }

    /// Where the next one waits. Without a queue, that is the serving thread.
    pub fn lane(&self) -> Lane<'_> {
        let (before, here) = (self.blocked.fetch_add(1, Ordering::Relaxed), Blocked(&self.blocked));
        if before < self.blocked_max {
            return Lane::Here(here);
        }
        self.queues[self.next.fetch_add(1, Ordering::Relaxed) % self.queues.len()]
            .get()
            .map_or(Lane::Here(here), Lane::Queued)
    }
}

struct Task(Mutex<Option<Pin<Box<dyn Future<Output = ()> + Send>>>>);

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let (waker, mut future) = (Waker::from(self.clone()), locked(&self.0));
        future.take_if(|future| future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());
    }
}

/// Runs a future that waits only for calls of queues: up to the first one here, and then on the threads that complete them.
pub fn start(future: impl Future<Output = ()> + Send + 'static) {
    Arc::new(Task(Mutex::new(Some(Box::pin(future))))).wake();
}
