//! Raft state machine of the system database. The state is in memory.
//!
//! Each change rewrites the snapshot before it is published, so that a copy of that file is a backup. Only the joins and states of ranks
//! in a large system are written in batches, since all of them change at once when it starts.

use super::files::Image;
use super::log::{Log, Reach};
use super::types::{Entry, Types};
use crate::system::state::{Change, State};
use daos_common::{Der, Result};
use daos_failpoints::planted::{self, Bug};
use daos_raft::{Snapshot, StateMachine};
use openraft::{BasicNode, EntryPayload};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::watch;

type Applied = daos_raft::Applied<u64, BasicNode>;

/// Most ranks with which each change of one is written by itself.
const UNBATCHED_RANKS_MAX: usize = 32;

/// The state machine. Clones are the same.
#[derive(Clone)]
pub struct Machine {
    log: Log,
    applied: Rc<RefCell<Applied>>,
    state: Rc<RefCell<Arc<State>>>,
    /// The snapshot file lacks changes of ranks.
    is_behind: Rc<Cell<bool>>,
    /// Where others read the state, as far as it is durable.
    published: watch::Sender<Arc<State>>,
}

/// The position in the log that a snapshot has, and its state.
pub fn unpack(Image { last, membership, state, .. }: Image) -> (Applied, Arc<State>) {
    (Applied { log: last, membership, version: state.version }, Arc::new(state))
}

/// Applies entries to a state; whether each took effect.
pub fn apply(applied: &mut Applied, state: &mut Arc<State>, entries: Vec<Entry>) -> Vec<bool> {
    // A change that doesn't fit was refused before it was proposed; on the same version it fits here, too.
    applied.advance::<Types>(entries, |proposal| {
        proposal.change.is_some_and(|change| Arc::make_mut(state).apply(&change).is_ok())
    })
}

impl Machine {
    /// Starts from the snapshot that was loaded, or else from the state that `published` has.
    pub(super) fn open(log: &Log, image: Option<Image>, published: watch::Sender<Arc<State>>) -> Machine {
        let (applied, state) = image.map_or_else(|| (Applied::default(), published.borrow().clone()), unpack);
        published.send_replace(state.clone());
        let (applied, state) = (Rc::new(RefCell::new(applied)), Rc::new(RefCell::new(state)));
        Machine { log: log.clone(), applied, state, is_behind: Rc::default(), published }
    }

    /// All that is applied.
    ///
    /// # Errors
    /// `UNINIT`: the replica has heard nothing yet.
    pub(super) fn image(&self) -> Result<Image> {
        let database =
            self.log.database().ok_or_else(|| Der::UNINIT.err("a snapshot of a database that isn't known"))?;
        let Applied { log: last, membership, .. } = self.applied();
        Ok(Image { database, last, membership, state: State::clone(&self.state.borrow()) })
    }

    /// Writes the batch of changes that the snapshot file lacks.
    ///
    /// # Errors
    /// As [`Machine::image`].
    pub(super) fn store_batch(&self) -> Result<()> {
        if self.is_behind.get() { self.store(None) } else { Ok(()) }
    }

    fn current(&self) -> Snapshot<Types> {
        self.applied().snapshot::<Types>(State::clone(&self.state.borrow()))
    }

    fn store(&self, affects: Option<Reach>) -> Result<()> {
        let image = self.image()?;
        self.is_behind.set(false);
        self.log.write(affects, move |store| store.save_snapshot(&image));
        Ok(())
    }

    fn publish(&self) {
        let (published, state) = (self.published.clone(), self.state.borrow().clone());
        self.log.write(None, move |_| {
            published.send_replace(state);
            Ok(())
        });
    }
}

impl StateMachine<Types> for Machine {
    fn applied(&self) -> Applied {
        self.applied.borrow().clone()
    }

    fn apply(&self, entries: Vec<Entry>) -> Result<Vec<bool>> {
        let is_small = self.state.borrow().members.len() <= UNBATCHED_RANKS_MAX;
        let is_urgent = entries.iter().any(|entry| match &entry.payload {
            EntryPayload::Blank => false,
            EntryPayload::Membership(_) => true,
            EntryPayload::Normal(proposal) => match &proposal.change {
                Some(Change::AddMember(_) | Change::UpdateMember(_)) => is_small,
                change => change.is_some(),
            },
        });
        let outcomes = apply(&mut self.applied.borrow_mut(), &mut self.state.borrow_mut(), entries);
        match is_urgent {
            _ if planted::is(Bug::BackupIsStale) => {}
            true => self.store(None)?,
            false => self.is_behind.update(|is_behind| is_behind || outcomes.contains(&true)),
        }
        self.publish();
        Ok(outcomes)
    }

    async fn snapshot(&self) -> Result<Snapshot<Types>> {
        self.store(None).map(|()| self.current())
    }

    fn install(&self, Snapshot::<Types> { meta, snapshot }: &Snapshot<Types>) -> Result<()> {
        let (log, membership) = (meta.last_log_id, meta.last_membership.clone());
        self.applied.replace(Applied { log, membership, version: snapshot.version });
        self.state.replace(Arc::new(State::clone(snapshot)));
        self.store(Some(Reach::ORIGIN)).map(|()| self.publish())
    }

    fn loaded_snapshot(&self) -> Option<Snapshot<Types>> {
        self.applied.borrow().log.map(|_| self.current())
    }
}
