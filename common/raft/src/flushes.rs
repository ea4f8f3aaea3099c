//! Write-behind: tracks which changes of a log are durable.
//!
//! openraft's core awaits `save_vote`, `truncate_after` and `purge`, and meanwhile neither sends nor answers heartbeats; a follower's
//! replies also queue behind its appends. So a store may only queue its changes, and flush them in order and in batches. Raft stays safe
//! because nothing that depends on a change leaves the replica before the change is durable:
//!
//! | output | waits for |
//! |---|---|
//! | a vote request; any reply but to a pre-vote | the vote, and truncations |
//! | entries sent to a follower, acknowledged to a leader, or applied | those entries too |
//!
//! A leader counts its own copy at once, but no follower can acknowledge an entry before that copy is durable.

use crate::runtime::{Executor, within};
use daos_common::{Der, Error, Result};
use futures_channel::oneshot;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A store that completes no flush for this long is hung. Its replica stops sending, so that another is elected.
const HUNG_AFTER: Duration = Duration::from_secs(5);

/// The position of a change in a store's queue.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(u64);

/// The progress of a store that writes behind.
pub struct Flushes {
    executor: Rc<dyn Executor>,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    queued: Ticket,
    durable: Ticket,
    /// Since when changes have waited without any flush completing.
    waiting_since: Option<Instant>,
    /// The last vote or truncation.
    barrier: Ticket,
    /// Appends that aren't durable, by their first index.
    appends: BTreeMap<u64, Ticket>,
    waiters: Vec<(Ticket, oneshot::Sender<()>)>,
    failure: Option<Error>,
}

impl Flushes {
    /// Nothing is queued.
    pub fn new(executor: Rc<dyn Executor>) -> Rc<Flushes> {
        Rc::new(Flushes { executor, state: RefCell::default() })
    }

    /// Counts a change that the store queues.
    ///
    /// # Errors
    /// The store's failure.
    pub fn queue(&self) -> Result<Ticket> {
        self.check_running()?;
        let mut state = self.state.borrow_mut();
        state.waiting_since.get_or_insert_with(|| self.executor.now());
        state.queued.0 += 1;
        Ok(state.queued)
    }

    /// All changes up to `ticket` are durable.
    pub fn complete(&self, ticket: Ticket) {
        let mut state = self.state.borrow_mut();
        assert!(state.durable <= ticket && ticket <= state.queued, "changes are flushed in order");
        state.durable = ticket;
        state.waiting_since = (ticket < state.queued).then(|| self.executor.now());
        state.appends.retain(|_, append| *append > ticket);
        state.waiters.retain(|(awaited, _)| *awaited > ticket);
    }

    /// No more changes become durable. The first cause is kept.
    pub fn fail(&self, cause: Error) {
        let mut state = self.state.borrow_mut();
        state.failure.get_or_insert(cause);
        state.waiters.clear();
    }

    /// That the store takes changes.
    ///
    /// # Errors
    /// Its failure; `SHUTDOWN`: the replica was stopped.
    pub fn check_running(&self) -> Result<()> {
        self.state.borrow().failure.clone().map_or(Ok(()), Err)
    }

    /// Whether changes have waited for seconds without any flush completing.
    pub fn is_hung(&self) -> bool {
        let since = self.state.borrow().waiting_since;
        since.is_some_and(|since| self.executor.now().saturating_duration_since(since) >= HUNG_AFTER)
    }

    /// Waits until a change is durable.
    ///
    /// # Errors
    /// As [`Flushes::check_running`].
    pub async fn wait(&self, ticket: Ticket) -> Result<()> {
        self.check_running()?;
        if ticket > self.state.borrow().durable {
            let (sender, receiver) = oneshot::channel();
            self.state.borrow_mut().waiters.push((ticket, sender));
            // Dropping the sender is the signal.
            let _ = receiver.await;
        }
        self.check_running()
    }

    /// As [`Flushes::wait`], for messages, which must not pile up behind a hung store.
    pub(crate) async fn wait_unless_hung(&self, ticket: Ticket) -> Result<()> {
        loop {
            self.check_responsive()?;
            if ticket <= self.state.borrow().durable {
                return Ok(());
            }
            within(&*self.executor, HUNG_AFTER, self.wait(ticket)).await;
        }
    }

    /// Fails with `UNREACH`, after which openraft pauses, if the replica has to be silent.
    pub(crate) fn check_responsive(&self) -> Result<()> {
        self.check_running().map_err(|cause| Der::UNREACH.err(cause.message()))?;
        match self.is_hung() {
            true => Err(Der::UNREACH.err(format!("the replica's store has completed no flush for {HUNG_AFTER:?}"))),
            false => Ok(()),
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.state.borrow().waiting_since.is_none()
    }

    /// The last queued change is a vote.
    pub(crate) fn note_vote(&self) {
        let mut state = self.state.borrow_mut();
        state.barrier = state.queued;
    }

    /// The last queued change is a truncation.
    pub(crate) fn note_truncation(&self) {
        let mut state = self.state.borrow_mut();
        state.barrier = state.queued;
        state.appends.clear();
    }

    /// The last queued changes are entries from `first_index` on.
    pub(crate) fn note_append(&self, first_index: u64) {
        let state = &mut *self.state.borrow_mut();
        if state.queued > state.durable {
            state.appends.insert(first_index, state.queued);
        }
    }

    /// The change after which the vote, and the log up to `index`, are durable.
    pub(crate) fn ticket_of(&self, index: Option<u64>) -> Ticket {
        let state = self.state.borrow();
        let append = index.and_then(|index| state.appends.range(..=index).next_back());
        append.map_or(state.barrier, |(_, ticket)| state.barrier.max(*ticket))
    }
}
