//! Raft state machine of the system database. The state is in memory; only its snapshots are stored.

use super::files::{Files, Image};
use super::log::Log;
use super::types::{Entry, Types};
use crate::system::state::State;
use daos_common::{Der, Result};
use daos_raft::StateMachine;
use openraft::{BasicNode, Snapshot};
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::watch;

type Applied = daos_raft::Applied<u64, BasicNode>;

/// The state machine. Clones are the same.
#[derive(Clone)]
pub struct Machine {
    files: Files,
    log: Log,
    applied: Rc<RefCell<Applied>>,
    /// Where others read the state.
    state: watch::Sender<Arc<State>>,
}

/// The position in the log that a snapshot has, and its state.
pub fn unpack(Image { last, membership, state, .. }: Image) -> (Applied, Arc<State>) {
    (Applied { log: last, membership, version: state.version }, Arc::new(state))
}

/// Applies entries to a state; whether each took effect.
pub fn apply(applied: &mut Applied, state: &mut Arc<State>, entries: Vec<Entry>) -> Vec<bool> {
    // A change that doesn't fit was refused before it was proposed; on the same version it fits here, too.
    applied
        .advance(entries, |proposal| proposal.change.is_some_and(|change| Arc::make_mut(state).apply(&change).is_ok()))
}

impl Machine {
    /// Starts from the snapshot that was loaded, if any, and publishes the state by `state`.
    pub fn open(files: &Files, log: &Log, image: Option<Image>, state: watch::Sender<Arc<State>>) -> Machine {
        let (applied, loaded) = image.map(unpack).unzip();
        if let Some(loaded) = loaded {
            state.send_replace(loaded);
        }
        Machine {
            files: files.clone(),
            log: log.clone(),
            applied: Rc::new(RefCell::new(applied.unwrap_or_default())),
            state,
        }
    }

    fn current(&self) -> Snapshot<Types> {
        self.applied().snapshot(State::clone(&self.state.borrow()))
    }

    fn store(&self, Snapshot { meta, snapshot }: &Snapshot<Types>) -> Result<Image> {
        let database =
            self.log.database().ok_or_else(|| Der::UNINIT.err("a snapshot of a database that isn't known"))?;
        let (last, membership) = (meta.last_log_id, meta.last_membership.clone());
        let image = Image { database, last, membership, state: State::clone(snapshot) };
        self.files.write_snapshot(&image).map(|()| image)
    }
}

impl StateMachine<Types> for Machine {
    fn applied(&self) -> Applied {
        self.applied.borrow().clone()
    }

    fn apply(&self, entries: Vec<Entry>) -> Result<Vec<bool>> {
        let mut state = self.state.borrow().clone();
        let outcomes = apply(&mut self.applied.borrow_mut(), &mut state, entries);
        self.state.send_replace(state);
        Ok(outcomes)
    }

    async fn snapshot(&self) -> Result<Snapshot<Types>> {
        let snapshot = self.current();
        self.store(&snapshot).map(|_| snapshot)
    }

    fn install(&self, snapshot: &Snapshot<Types>) -> Result<()> {
        let (applied, state) = unpack(self.store(snapshot)?);
        self.applied.replace(applied);
        self.state.send_replace(state);
        Ok(())
    }

    fn loaded_snapshot(&self) -> Option<Snapshot<Types>> {
        self.applied.borrow().log.map(|_| self.current())
    }
}
