//! The Raft state machine, with guarded proposals.
//!
//! A proposal takes effect only on the version that it was derived from. So none takes effect twice, and none that a deposed leader
//! built on entries that were lost.

use crate::flushes::Flushes;
use crate::types::{Config, Entry, Guarded, LogId, Members, Snapshot, SnapshotMeta, Types};
use daos_common::Result;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, Node, NodeId, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::io;
use std::rc::Rc;

/// How far a log has been applied.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Applied<I: NodeId, N: Node> {
    /// The last entry.
    pub log: Option<LogId<I>>,
    /// The replicas.
    pub membership: Members<I, N>,
    /// Number of proposals that took effect.
    pub version: u64,
}

impl<I: NodeId, N: Node> Applied<I, N> {
    /// Passes over entries, and calls `apply` with each proposal whose base is the current version. Whether each took effect.
    pub fn advance<C: Types<NodeId = I, Node = N>>(
        &mut self,
        entries: impl IntoIterator<Item = Entry<C>>,
        mut apply: impl FnMut(C::Proposal) -> bool,
    ) -> Vec<bool> {
        let step = |entry: Entry<C>| {
            self.log = Some(entry.log_id);
            let took_effect = match entry.payload {
                EntryPayload::Blank => false,
                EntryPayload::Normal(proposal) => proposal.base() == self.version && apply(proposal),
                EntryPayload::Membership(membership) => {
                    self.membership = Members::new(self.log.clone(), membership);
                    false
                }
            };
            self.version += u64::from(took_effect);
            took_effect
        };
        entries.into_iter().map(step).collect()
    }

    /// A snapshot of the state at this point.
    pub fn snapshot<C: Types<NodeId = I, Node = N>>(self, state: C::State) -> Snapshot<C> {
        Snapshot::<C> {
            meta: SnapshotMeta { last_log_id: self.log, last_membership: self.membership },
            snapshot: state,
        }
    }
}

/// The replicated state. An error stops the replica.
#[allow(clippy::missing_errors_doc)]
pub trait StateMachine<C: Types>: Clone + 'static {
    /// How far it is.
    fn applied(&self) -> Applied<C::NodeId, C::Node>;

    /// Applies committed entries, by [`Applied::advance`].
    fn apply(&self, entries: Vec<Entry<C>>) -> Result<Vec<bool>>;

    /// Makes a snapshot. Afterwards the log up to it may be compacted.
    fn snapshot(&self) -> impl Future<Output = Result<Snapshot<C>>>;

    /// Replaces the state by the leader's snapshot.
    fn install(&self, snapshot: &Snapshot<C>) -> Result<()>;

    /// The snapshot that it was loaded from, if it is stored as one.
    fn loaded_snapshot(&self) -> Option<Snapshot<C>> {
        None
    }
}

/// A [`StateMachine`] whose changes let other tasks run, or wait for a disk. They never overlap each other.
#[allow(clippy::missing_errors_doc)]
pub trait AsyncStateMachine<C: Types>: Clone + 'static {
    /// As [`StateMachine::applied`].
    fn applied(&self) -> Applied<C::NodeId, C::Node>;

    /// As [`StateMachine::apply`]. The entries are durable in this replica's log.
    fn apply(&self, entries: Vec<Entry<C>>) -> impl Future<Output = Result<Vec<bool>>>;

    /// As [`StateMachine::snapshot`].
    fn snapshot(&self) -> impl Future<Output = Result<Snapshot<C>>>;

    /// As [`StateMachine::install`]; durable when it resolves.
    fn install(&self, snapshot: &Snapshot<C>) -> impl Future<Output = Result<()>>;

    /// As [`StateMachine::loaded_snapshot`].
    fn loaded_snapshot(&self) -> Option<Snapshot<C>> {
        None
    }
}

impl<C: Types, S: StateMachine<C>> AsyncStateMachine<C> for S {
    fn applied(&self) -> Applied<C::NodeId, C::Node> {
        StateMachine::applied(self)
    }

    async fn apply(&self, entries: Vec<Entry<C>>) -> Result<Vec<bool>> {
        StateMachine::apply(self, entries)
    }

    async fn snapshot(&self) -> Result<Snapshot<C>> {
        StateMachine::snapshot(self).await
    }

    async fn install(&self, snapshot: &Snapshot<C>) -> Result<()> {
        StateMachine::install(self, snapshot)
    }

    fn loaded_snapshot(&self) -> Option<Snapshot<C>> {
        StateMachine::loaded_snapshot(self)
    }
}

/// A state machine as openraft uses it, with its newest snapshot. Clones are the same.
#[derive(Clone)]
pub(crate) struct Machine<C: Types, S> {
    pub(crate) state: S,
    pub(crate) flushes: Rc<Flushes>,
    pub(crate) snapshot: Rc<RefCell<Option<Snapshot<C>>>>,
}

type Position<I, N> = (Option<LogId<I>>, Members<I, N>);

impl<C: Types, S: AsyncStateMachine<C>> RaftSnapshotBuilder<Config<C>> for Machine<C, S> {
    type SnapshotData = C::State;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot<C>> {
        let built = self.state.snapshot().await.map_err(io::Error::other)?;
        // A newer one may have been installed meanwhile.
        if self.snapshot.borrow().as_ref().is_none_or(|known| known.meta.last_log_id <= built.meta.last_log_id) {
            self.snapshot.replace(Some(built.clone()));
        }
        Ok(built)
    }
}

impl<C: Types, S: AsyncStateMachine<C>> RaftStateMachine<Config<C>> for Machine<C, S> {
    type SnapshotData = C::State;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<Position<C::NodeId, C::Node>> {
        let Applied { log, membership, .. } = self.state.applied();
        Ok((log, membership))
    }

    async fn apply<E: Stream<Item = io::Result<EntryResponder<Config<C>>>>>(&mut self, entries: E) -> io::Result<()> {
        let (entries, responders): (Vec<Entry<C>>, Vec<_>) = entries.try_collect().await?;
        let ticket = self.flushes.ticket_of(entries.last().map(|entry| entry.log_id.index));
        self.flushes.wait(ticket).await.map_err(io::Error::other)?;
        let outcomes = self.state.apply(entries).await.map_err(io::Error::other)?;
        for (responder, took_effect) in responders.into_iter().zip(outcomes) {
            if let Some(responder) = responder {
                responder.send(took_effect);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<C::NodeId, C::Node>,
        snapshot: C::State,
    ) -> io::Result<()> {
        let snapshot = Snapshot::<C> { meta: meta.clone(), snapshot };
        self.state.install(&snapshot).await.map_err(io::Error::other)?;
        self.snapshot.replace(Some(snapshot));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot<C>>> {
        Ok(self.snapshot.borrow().clone())
    }
}
