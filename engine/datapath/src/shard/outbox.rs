//! Deferred commits that a leader has yet to tell, by participant. `crate::dtx::deferred` sends them.

use daos_common::Epoch;
use daos_wire::tx::TxTarget;
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Commits in one message.
const BATCH_MAX: usize = 512;

/// Transactions with their epochs.
pub(crate) type Commits = Vec<(Uuid, Epoch)>;

/// The deferred commits of one container on this target.
#[derive(Default)]
pub(crate) struct Outbox {
    queues: RefCell<BTreeMap<TxTarget, Queue>>,
    /// Participants of each, and how many of them have not acknowledged it.
    untold: RefCell<FxHashMap<Uuid, (Vec<TxTarget>, usize)>>,
    /// Those that all have acknowledged.
    told: RefCell<Vec<(Uuid, Vec<TxTarget>)>>,
    /// A task looks after it.
    pub(crate) is_tended: Cell<bool>,
}

#[derive(Default)]
struct Queue {
    commits: Commits,
    /// The last call of [`Outbox::take_overdue`] has left it.
    is_overdue: bool,
}

impl Outbox {
    /// Queues a commit for its participants.
    pub(crate) fn add(&self, tx: Uuid, epoch: Epoch, participants: Vec<TxTarget>) {
        let (mut queues, count) = (self.queues.borrow_mut(), participants.len());
        participants.iter().for_each(|to| queues.entry(*to).or_default().commits.push((tx, epoch)));
        self.untold.borrow_mut().insert(tx, (participants, count));
    }

    /// Whether a transaction is committed and not yet acknowledged by all.
    pub(crate) fn has(&self, tx: Uuid) -> bool {
        self.untold.borrow().contains_key(&tx)
    }

    /// Whether nothing is queued, on its way, or waiting to be forgotten.
    pub(crate) fn is_empty(&self) -> bool {
        self.queues.borrow().is_empty() && self.untold.borrow().is_empty() && self.told.borrow().is_empty()
    }

    /// Takes what the next message to a participant is to carry.
    pub(crate) fn take(&self, to: TxTarget) -> Commits {
        let mut queues = self.queues.borrow_mut();
        match queues.get_mut(&to) {
            Some(queue) if queue.commits.len() > BATCH_MAX => queue.commits.drain(..BATCH_MAX).collect(),
            _ => queues.remove(&to).unwrap_or_default().commits,
        }
    }

    /// Queues again what a message may not have delivered.
    pub(crate) fn put_back(&self, to: TxTarget, commits: Commits) {
        if !commits.is_empty() {
            self.queues.borrow_mut().entry(to).or_default().commits.extend(commits);
        }
    }

    /// Takes the queues that no message has emptied since the last call.
    pub(crate) fn take_overdue(&self) -> Vec<(TxTarget, Commits)> {
        let mut queues = self.queues.borrow_mut();
        let overdue = queues.extract_if(.., |_, queue| std::mem::replace(&mut queue.is_overdue, true));
        let batches = |(to, queue): (TxTarget, Queue)| -> Vec<_> {
            queue.commits.chunks(BATCH_MAX).map(|some| (to, some.to_vec())).collect()
        };
        overdue.flat_map(batches).collect()
    }

    /// Notes that one participant has these commits durably.
    pub(crate) fn acknowledge(&self, commits: &[(Uuid, Epoch)]) {
        let mut untold = self.untold.borrow_mut();
        for (tx, _) in commits {
            let Some((_, left)) = untold.get_mut(tx) else { continue };
            *left -= 1;
            if *left == 0 {
                self.told.borrow_mut().extend(untold.remove(tx).map(|(participants, _)| (*tx, participants)));
            }
        }
    }

    /// Hands a commit over to another way of telling; its participants, unless that was done before.
    pub(crate) fn withdraw(&self, tx: Uuid) -> Option<Vec<TxTarget>> {
        self.untold.borrow_mut().remove(&tx).map(|(participants, _)| participants)
    }

    /// Takes those that all participants have acknowledged.
    pub(crate) fn take_told(&self) -> Vec<(Uuid, Vec<TxTarget>)> {
        self.told.take()
    }
}
