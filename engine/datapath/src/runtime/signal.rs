//! Wakes the tasks of one thread when something rare happens. Waiting allocates nothing, so every request can afford it.

use slab::Slab;
use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// The side that notifies. Dropping it notifies too.
#[derive(Default)]
pub struct Signal(Rc<Waiters>);

#[derive(Default)]
struct Waiters {
    notifications: Cell<u64>,
    wakers: RefCell<Slab<Waker>>,
}

/// Resolves at the first notification after it was made.
pub struct Notified {
    waiters: Rc<Waiters>,
    seen: u64,
    /// Its place among the wakers, until the notification.
    key: Option<usize>,
}

impl Signal {
    /// Wakes all who wait.
    pub fn notify(&self) {
        self.0.notifications.update(|count| count + 1);
        self.0.wakers.take().drain().for_each(Waker::wake);
    }

    /// Begins to wait.
    pub fn notified(&self) -> Notified {
        Notified { waiters: self.0.clone(), seen: self.0.notifications.get(), key: None }
    }
}

impl Drop for Signal {
    fn drop(&mut self) {
        self.notify();
    }
}

impl Notified {
    fn is_done(&self) -> bool {
        self.waiters.notifications.get() != self.seen
    }
}

impl Future for Notified {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = self.get_mut();
        if this.is_done() {
            return Poll::Ready(());
        }
        let mut wakers = this.waiters.wakers.borrow_mut();
        match this.key {
            Some(key) => wakers[key].clone_from(context.waker()),
            None => this.key = Some(wakers.insert(context.waker().clone())),
        }
        Poll::Pending
    }
}

impl Drop for Notified {
    fn drop(&mut self) {
        let waker = self.key.filter(|_| !self.is_done()).map(|key| self.waiters.wakers.borrow_mut().remove(key));
        // Dropped outside the borrow: it may free a task that holds another `Notified`.
        drop(waker);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Aim: exactly those who still wait are woken, through their latest waker; a finished one doesn't take a later one's place away.
    #[test]
    fn waiters_are_woken_once() {
        let (signal, wakes) = (Signal::default(), Arc::new(Wakes::default()));
        let wait = || {
            let mut notified = signal.notified();
            assert!((&mut notified).now_or_never().is_none());
            assert!(notified.poll_unpin(&mut Context::from_waker(&wakes.clone().into())).is_pending());
            notified
        };
        let mut left: Vec<_> = (0..100).map(|_| wait()).collect();
        left.truncate(10);
        left.push(signal.notified());
        signal.notify();
        let later = wait();
        assert!(left.into_iter().all(|notified| notified.now_or_never().is_some()));
        assert_eq!(wakes.0.load(Ordering::Relaxed), 10);
        drop(signal);
        assert_eq!((wakes.0.load(Ordering::Relaxed), later.now_or_never()), (11, Some(())));
    }
}
