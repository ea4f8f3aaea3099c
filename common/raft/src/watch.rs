//! A watch channel for one thread, which wakes its receivers in a fixed order. Tokio's wakes them in a random one, and a simulated run
//! couldn't be repeated.

use openraft::rt::watch::{RecvError, SendError};
use openraft::rt::{WatchReceiver, WatchSender};
use std::cell::{Cell, Ref, RefCell};
use std::rc::Rc;
use tokio::sync::Notify;

/// The kind of channel, as openraft names it.
pub struct Watch;

struct Shared<T> {
    value: RefCell<T>,
    /// Number of changes.
    version: Cell<u64>,
    senders: Cell<usize>,
    /// Notified at each change, and when the last sender is gone.
    changes: Notify,
}

/// Changes the value.
pub struct Sender<T>(Rc<Shared<T>>);

/// Reads it, and waits for changes.
pub struct Receiver<T> {
    shared: Rc<Shared<T>>,
    seen_version: u64,
}

impl openraft::rt::Watch for Watch {
    type Sender<T: openraft::OptionalSend + openraft::OptionalSync> = Sender<T>;
    type Receiver<T: openraft::OptionalSend + openraft::OptionalSync> = Receiver<T>;
    type Ref<'a, T: openraft::OptionalSend + 'a> = Ref<'a, T>;

    fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
        let shared = Shared { value: value.into(), version: 0.into(), senders: 1.into(), changes: Notify::new() };
        let sender = Sender(Rc::new(shared));
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T> WatchSender<Watch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        let has_receivers = Rc::strong_count(&self.0) > self.0.senders.get();
        if !has_receivers {
            return Err(SendError(value));
        }
        drop(self.0.value.replace(value));
        self.send_if_modified(|_| true);
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = modify(&mut self.0.value.borrow_mut());
        if is_modified {
            self.0.version.update(|version| version + 1);
            self.0.changes.notify_waiters();
        }
        is_modified
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.0.value.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver { shared: self.0.clone(), seen_version: self.0.version.get() }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        self.0.senders.update(|count| count + 1);
        Sender(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.senders.update(|count| count - 1);
        if self.0.senders.get() == 0 {
            self.0.changes.notify_waiters();
        }
    }
}

impl<T> WatchReceiver<Watch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        while self.seen_version == self.shared.version.get() {
            if self.shared.senders.get() == 0 {
                return Err(RecvError(()));
            }
            self.shared.changes.notified().await;
        }
        self.seen_version = self.shared.version.get();
        Ok(())
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.shared.value.borrow()
    }

    fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.seen_version = self.shared.version.get();
        self.shared.value.borrow()
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Receiver<T> {
        Receiver { shared: self.shared.clone(), seen_version: self.seen_version }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use openraft::rt::Watch as _;
    use openraft_rt_tokio::TokioWatch;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// What random calls on the ends of a channel return.
    fn results<W: openraft::rt::Watch>(seed: u64) -> Vec<String> {
        let mut random = StdRng::seed_from_u64(seed);
        let (sender, receiver) = W::channel(0u32);
        let (mut senders, mut receivers) = (vec![sender], vec![receiver]);
        let step = |value: u32| match (random.random_range(0..10), senders.last(), receivers.last_mut()) {
            (0, Some(sender), _) => format!("{}", sender.send(value).is_ok()),
            (1, Some(sender), _) => format!("{}", sender.send_if_different(value / 8)),
            (2, Some(sender), _) => {
                senders.push(sender.clone());
                String::new()
            }
            (3, Some(sender), _) => {
                receivers.push(sender.subscribe());
                String::new()
            }
            (4, _, Some(receiver)) => format!("{:?}", receiver.changed().now_or_never().map(|it| it.is_ok())),
            (5, _, Some(receiver)) => format!("{}", *receiver.borrow_and_update()),
            (6, _, Some(receiver)) => {
                let clone = receiver.clone();
                receivers.push(clone);
                String::new()
            }
            (7, ..) => format!("{}", senders.pop().is_some()),
            (8, ..) => format!("{}", receivers.pop().is_some()),
            _ => String::new(),
        };
        (1..60).map(step).collect()
    }

    /// Aim: every call returns what it does on Tokio's channel.
    #[test]
    fn agrees_with_tokio() {
        for seed in 0..500 {
            assert_eq!(results::<Watch>(seed), results::<TokioWatch>(seed), "seed {seed}");
        }
    }

    /// Aim: a change wakes all receivers, and so does the end of the last sender.
    #[test]
    fn waiting_receivers_are_woken() {
        let (sender, mut first) = Watch::channel(0);
        let mut second = first.clone();
        let mut both = Box::pin(async {
            let changes = futures_util::join!(first.changed(), second.changed());
            (changes.0.is_ok() && changes.1.is_ok(), first.changed().await.is_err())
        });
        assert_eq!((&mut both).now_or_never(), None);
        sender.send(1).unwrap();
        assert_eq!((&mut both).now_or_never(), None);
        drop(sender);
        assert_eq!(both.now_or_never(), Some((true, true)));
    }
}
