//! Single flight: of the operations on one context that need the same work done, one does it while the others wait.
//!
//! It never spans contexts. Nobody may be driving the other one, so a wait could last for ever.

use super::waiter::Waiter;
use daos_common::Result;
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::collections::hash_map::Entry;
use std::hash::Hash;

/// The work that is under way, with its waiters.
#[derive(Default)]
pub(crate) struct SingleFlight<K>(RefCell<FxHashMap<K, Vec<oneshot::Sender<Result<()>>>>>);

/// Removes an entry, also if its operation is cancelled. A waiter then takes over.
struct Flight<'a, K: Hash + Eq> {
    table: &'a SingleFlight<K>,
    key: K,
}

impl<K: Hash + Eq + Copy> SingleFlight<K> {
    /// Does the work, or takes the outcome of an operation that is doing it.
    pub(crate) async fn run(&self, key: K, work: impl Future<Output = Result<()>>) -> Result<()> {
        while let Some(under_way) = self.join(key) {
            // The other operation may have been given up by its own caller.
            if let Ok(outcome) = under_way.await
                && (outcome.is_ok() || Waiter::current().is_none())
            {
                return outcome;
            }
        }
        let _flight = Flight { table: self, key };
        let outcome = work.await;
        for waiter in self.0.borrow_mut().get_mut(&key).expect("a flight has its entry until it ends").drain(..) {
            // Its operation may have been cancelled.
            let _ = waiter.send(outcome.clone());
        }
        outcome
    }

    /// `None`: the caller is the first.
    fn join(&self, key: K) -> Option<oneshot::Receiver<Result<()>>> {
        match self.0.borrow_mut().entry(key) {
            Entry::Vacant(entry) => {
                entry.insert(Vec::new());
                None
            }
            Entry::Occupied(waiters) => {
                let (sender, outcome) = oneshot::channel();
                waiters.into_mut().push(sender);
                Some(outcome)
            }
        }
    }
}

impl<K: Hash + Eq> Drop for Flight<'_, K> {
    fn drop(&mut self) {
        self.table.0.borrow_mut().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::Der;
    use futures_util::FutureExt;
    use std::future::pending;

    /// Aim: one waiter takes over after a cancellation, and its outcome counts for the other.
    #[test]
    fn a_waiter_takes_over() {
        let table = SingleFlight::default();
        let (finish, finished) = oneshot::channel();
        let mut first = table.run(1, pending()).boxed_local();
        let mut second = table.run(1, async { finished.await.unwrap() }).boxed_local();
        let mut third = table.run(1, async { Ok(()) }).boxed_local();
        assert_eq!([&mut first, &mut second, &mut third].map(|it| it.now_or_never()), [None, None, None]);
        drop(first);
        assert_eq!([&mut second, &mut third].map(|it| it.now_or_never()), [None, None]);
        finish.send(Err(Der::NOSPACE.into())).unwrap();
        assert_eq!([second, third].map(|it| it.now_or_never().unwrap().unwrap_err().code()), [Der::NOSPACE; 2]);
    }
}
