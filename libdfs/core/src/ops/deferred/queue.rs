//! The batch that takes changes, and the one that is being committed. Callers that wait at the same time share a commit.

use super::change::{Action, Deferred, Fields};
use super::commit;
use crate::errno::Result;
use crate::layout::entry::Inode;
use crate::layout::location::Location;
use crate::mount::dfs::Dfs;
use daos_api::TxRef;
use daos_common::ObjectId;
use daos_common::head::HEAD_BYTES;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Entries of a batch.
pub(super) const BATCH_MAX: usize = 64;
/// Nothing is deferred for so long after a loss, so that calls get their own errors.
const PAUSE_AFTER_LOSS: Duration = Duration::from_secs(10);

/// The deferred changes of a mount.
pub struct Queue {
    run_commit: fn(&mut dyn FnMut()),
    /// Never held during a request.
    state: Mutex<State>,
    /// Held during a commit.
    committer: Mutex<()>,
}

#[derive(Default)]
struct State {
    /// No entry is in both, or twice in one.
    open: Vec<Deferred>,
    committing: Arc<Vec<Deferred>>,
    /// The number of the open batch.
    number: u64,
    /// Leases whose return has begun.
    returns: u64,
    last_change: Option<Instant>,
    paused_until: Option<Instant>,
    is_stopped: bool,
}

/// Proof of a lease, until any is returned.
pub(super) struct Permit {
    returns: u64,
    pub since: Instant,
}

impl State {
    fn changes(&self) -> impl Iterator<Item = &Deferred> {
        self.committing.iter().chain(&self.open)
    }

    fn defers(&self) -> bool {
        !self.is_stopped && self.paused_until < Some(Instant::now())
    }

    fn open_change(&mut self, oid: ObjectId) -> Option<&mut Deferred> {
        let change = self.open.iter_mut().find(|change| change.inode.oid == oid)?;
        self.last_change = Some(Instant::now());
        Some(change)
    }
}

impl Queue {
    /// `run_commit` calls its argument once. A commit is for calls that have returned, so it must outlast the caller that waits for it.
    pub fn new(run_commit: fn(&mut dyn FnMut())) -> Queue {
        Queue { run_commit, state: Mutex::default(), committer: Mutex::default() }
    }

    /// The size of a file whose creation isn't committed yet.
    pub fn size_if_new(&self, file: ObjectId) -> Option<usize> {
        self.state().changes().find(|change| change.inode.oid == file)?.data().map(<[u8]>::len)
    }

    /// Whether a change of an object's entry isn't committed yet.
    pub fn has_entry_of(&self, oid: ObjectId) -> bool {
        self.state().changes().any(|change| change.inode.oid == oid)
    }

    /// The time until the open batch is to be committed: when changes have paused, and well before any lease of it can end.
    pub fn due_in(&self, pause: Duration) -> Option<Duration> {
        let state = self.state();
        let due = (state.open.first()?.since + commit::LEASE_LEFT / 2).min(state.last_change? + pause);
        Some(due.saturating_duration_since(Instant::now()))
    }

    /// Adds a write to a new file. `false`: it isn't new any more, or would get a hole or outgrow its head.
    pub fn write(&self, file: ObjectId, offset: u64, bytes: &[u8]) -> bool {
        let mut state = self.state();
        let Some(Deferred { action: Action::Create { data, .. }, inode, .. }) = state.open_change(file) else {
            return false;
        };
        if offset > data.len() as u64 || offset + bytes.len() as u64 > HEAD_BYTES.min(inode.chunk_bytes) {
            return false;
        }
        let range = offset as usize..offset as usize + bytes.len();
        data.resize(data.len().max(range.end), 0);
        data[range].copy_from_slice(bytes);
        true
    }

    /// Commits all changes so far.
    pub fn commit(&self, dfs: &Dfs) {
        self.commit_if(dfs, |_| true);
    }

    /// Commits if an object's entry has changed.
    pub fn commit_entry_of(&self, dfs: &Dfs, oid: ObjectId) {
        self.commit_if(dfs, |change| change.inode.oid == oid);
    }

    /// Commits if a name has changed.
    pub fn commit_name(&self, dfs: &Dfs, directory: ObjectId, name: &[u8]) {
        self.commit_if(dfs, |change| change.location.parent == directory && change.location.name == name);
    }

    /// Commits if any entry in a directory has changed; whether one has.
    pub fn commit_entries_in(&self, dfs: &Dfs, directory: ObjectId) -> bool {
        self.commit_if(dfs, |change| change.location.parent == directory)
    }

    /// Commits what a directory's lease covers, and returns that.
    ///
    /// # Errors
    /// The container was closed.
    pub fn give_back(&self, dfs: &Dfs, directory: ObjectId) -> Result<()> {
        // Earlier permits add nothing from now on. There are no later ones for this lease, since it is due.
        self.state().returns += 1;
        self.commit_entries_in(dfs, directory);
        Ok(dfs.cont.return_due(directory)?)
    }

    /// Commits, and defers nothing from now on.
    pub fn stop(&self, dfs: &Dfs) {
        self.state().is_stopped = true;
        self.commit(dfs);
    }

    /// Makes way for the change of an entry, and leases it. What is stored of the entry is then up to date.
    pub(super) fn permit(&self, dfs: &Dfs, location: &Location) -> Result<Option<Permit>> {
        let is_full = self.state().open.len() >= BATCH_MAX;
        self.commit_if(dfs, |change| is_full || change.location == *location);
        let state = self.state();
        let permit =
            (state.defers() && dfs.writable).then_some(Permit { returns: state.returns, since: Instant::now() });
        drop(state);
        Ok(if permit.is_some() && dfs.cont.hold_exclusively(location.parent, &location.name)? { permit } else { None })
    }

    /// Adds a change, unless another thread has come between its permit and now.
    pub(super) fn add(&self, permit: &Permit, change: Deferred) -> bool {
        let mut state = self.state();
        let fits = permit.returns == state.returns
            && state.defers()
            && state.open.len() < BATCH_MAX
            && state.changes().all(|other| other.location != change.location);
        if fits {
            state.open.push(change);
            state.last_change = Some(Instant::now());
        }
        fits
    }

    /// Adds attributes to the open change of an entry; its inode afterwards.
    pub(super) fn merge(&self, oid: ObjectId, fields: Fields) -> Option<Inode> {
        let mut state = self.state();
        let change = state.open_change(oid)?;
        match &mut change.action {
            Action::Create { data, .. } if data.is_empty() => change.inode = fields.applied_to(&change.inode),
            Action::Set(earlier) => *earlier = fields.after(*earlier),
            Action::Create { .. } | Action::Remove(_) => return None,
        }
        change.outcome()
    }

    /// Waits for the commit of the last change that matches; whether there is one.
    pub(super) fn commit_if(&self, dfs: &Dfs, matches: impl Fn(&Deferred) -> bool) -> bool {
        let state = self.state();
        if !state.changes().any(&matches) {
            return false;
        }
        let wanted = state.open.iter().any(matches).then_some(state.number);
        drop(state);
        let committer = self.committer();
        if wanted == Some(self.state().number) {
            // Losses go to the reports.
            let _ = self.commit_open(dfs, committer, |_, _| Ok(()));
        }
        true
    }

    /// Commits, with what `more` adds to the batch if that takes one attempt; whether it did.
    ///
    /// # Errors
    /// As [`commit::with_preconditions`].
    pub(super) fn commit_with(&self, dfs: &Dfs, more: impl Fn(TxRef, &[Deferred]) -> Result<()>) -> Result<bool> {
        if self.state().changes().next().is_none() { Ok(false) } else { self.commit_open(dfs, self.committer(), more) }
    }

    fn commit_open(
        &self,
        dfs: &Dfs,
        _committer: MutexGuard<'_, ()>,
        more: impl Fn(TxRef, &[Deferred]) -> Result<()>,
    ) -> Result<bool> {
        let mut state = self.state();
        let batch = Arc::new(std::mem::take(&mut state.open));
        state.committing = batch.clone();
        state.number += 1;
        drop(state);

        let mut outcome = Ok(false);
        let mut is_whole = false;
        (self.run_commit)(&mut || {
            outcome = commit::with_preconditions(dfs, &batch, |tx| more(tx, &batch));
            match outcome {
                Ok(is_committed) => is_whole = is_committed || commit::with_reads(dfs, &batch),
                Err(error) => batch.iter().for_each(|change| change.report_lost(error)),
            }
        });

        let mut state = self.state();
        state.committing = Arc::default();
        if !is_whole {
            state.paused_until = Some(Instant::now() + PAUSE_AFTER_LOSS);
        }
        outcome
    }

    fn committer(&self) -> MutexGuard<'_, ()> {
        self.committer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
