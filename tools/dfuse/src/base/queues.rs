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
    queues: Vec<LazyQueue>,
    next: AtomicUsize,
}

/// Where a read or write waits.
pub enum Lane<'a> {
    /// On the serving thread, while this lives.
    Here(Option<Blocked<'a>>),
    /// In a queue.
    Queued(Queue),
}

impl Transfers {
    /// With so many queues.
    pub fn new(threads: Arc<Threads>, queues: usize) -> Transfers {
        let queues = (0..queues).map(|_| LazyQueue::default()).collect();
        Transfers { threads, queues, next: AtomicUsize::new(0) }
    }

    /// Where the next one waits. Without a queue, that is the calling thread.
    pub fn lane(&self) -> Lane<'_> {
        if let Some(blocked) = self.threads.block_for_transfer() {
            return Lane::Here(Some(blocked));
        }
        self.queue().map_or(Lane::Here(None), Lane::Queued)
    }

    /// The next queue in turn, if it can be opened.
    pub fn queue(&self) -> Option<Queue> {
        self.queues[self.next.fetch_add(1, Ordering::Relaxed) % self.queues.len()].get().ok()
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
