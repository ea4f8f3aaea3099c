//! One replica: start, pre-vote, messages of its peers, proposals and membership changes.

use crate::flushes::Flushes;
use crate::log::{Log, LogContent, LogStore};
use crate::machine::{AsyncStateMachine, Machine};
use crate::network::{Message, Network, Reply, Transport};
use crate::runtime::{Driver, Executor, within};
use crate::types::Types;
use daos_common::{Der, Error, Result};
use futures_util::FutureExt;
use futures_util::future::join_all;
use openraft::entry::RaftPayload;
use openraft::error::{ClientWriteError, Fatal, RaftError};
use openraft::raft::AppendEntriesResponse;
use openraft::{ChangeMembers, Config, Raft, ServerState, Snapshot, SnapshotPolicy, StoredMembership};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The longest that sending a snapshot may take.
const SNAPSHOT_TIMEOUT_MS: u64 = 30_000;

/// Timing and log compaction of a service.
#[derive(Clone, Copy)]
pub struct Settings {
    /// Between a leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Election timeout: from, to. Others grant their votes only after the longer one.
    pub election_ms: (u64, u64),
    /// Heartbeats that a replica has to miss before it agrees to an election.
    pub missed_heartbeats: u64,
    /// Entries between snapshots.
    pub snapshot_entries: u64,
    /// Entries that compaction keeps for replicas that are behind.
    pub kept_entries: u64,
}

/// A replica.
pub struct Node<C: Types> {
    raft: Raft<C>,
    driver: Rc<Driver>,
    settings: Settings,
    flushes: Rc<Flushes>,
    /// When a leader was last heard.
    heard: Cell<Instant>,
}

impl<C: Types> Node<C> {
    /// Starts replica `id` on what its stores hold. Its election timeouts come from `seed`.
    ///
    /// # Errors
    /// `IO`: a store failed.
    pub async fn start<T: Transport<C>>(
        (id, settings): (C::NodeId, Settings),
        (executor, seed): (Rc<dyn Executor>, u64),
        (store, mut content): (impl LogStore<C>, LogContent<C>),
        state: impl AsyncStateMachine<C>,
        transport: T,
    ) -> Result<Rc<Node<C>>> {
        let logged = content.entries.values().rev().find_map(|entry| entry.get_membership());
        let voters = logged.unwrap_or(state.applied().membership.membership()).voter_ids().count();
        // A leader has to be elected again: if its log went back in time, it would give new entries the IDs of committed ones.
        if let Some(vote) = content.vote.as_mut().filter(|vote| vote.leader_id.node_id == id)
            && voters > 1
        {
            vote.committed = false;
        }
        let config = Arc::new(Config {
            heartbeat_interval: settings.heartbeat_ms,
            election_timeout_min: settings.election_ms.0,
            election_timeout_max: settings.election_ms.1,
            install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(settings.snapshot_entries),
            max_in_snapshot_log_to_keep: settings.kept_entries,
            enable_elect: false,
            ..Config::default()
        });
        let driver = Driver::new(executor.clone(), seed);
        let flushes = store.write_behind().unwrap_or_else(|| Flushes::new(executor.clone()));
        let log = Log { store, flushes: flushes.clone(), content: Rc::new(RefCell::new(content)) };
        let machine =
            Machine { snapshot: Rc::new(RefCell::new(state.loaded_snapshot())), flushes: flushes.clone(), state };
        let heartbeat = Duration::from_millis(settings.heartbeat_ms);
        let network =
            Network { transport: transport.clone(), executor: executor.clone(), flushes: flushes.clone(), heartbeat };
        let raft = driver.within(Raft::new(id, config, network, log, machine)).await.map_err(out_of_service)?;
        let node = Rc::new(Node { raft, driver, settings, flushes, heard: Cell::new(executor.now()) });
        executor.spawn(Box::pin(Node::pre_vote(Rc::downgrade(&node), transport)));
        Ok(node)
    }

    /// Pre-vote: allows elections only while a quorum misses its leader. Cost: no message while a leader is heard.
    async fn pre_vote(node: Weak<Node<C>>, transport: impl Transport<C>) {
        while let Some(node) = node.upgrade().filter(|node| node.flushes.check_running().is_ok()) {
            // An election that waits for this disk must not be overtaken by the next one.
            if !node.flushes.is_idle() {
                node.heard.set(node.driver.executor.now());
            }
            let period = Duration::from_millis(node.settings.heartbeat_ms / 2);
            let may_elect = node.misses_leader() && {
                let (own, members) = (node.raft.server_metrics().borrow().id.clone(), node.members());
                let voters = node.voters();
                let asked = voters
                    .iter()
                    .filter(|(id, _)| **id != own)
                    .map(|to| transport.misses_leader(to, period).map(move |agrees| agrees.then(|| to.0.clone())));
                let agreeing: BTreeSet<_> = join_all(asked).await.into_iter().flatten().chain([own]).collect();
                // During joint consensus each configuration needs its own quorum.
                let configurations = members.membership().get_joint_config();
                configurations.iter().all(|voters| 2 * voters.intersection(&agreeing).count() > voters.len())
            };
            node.raft.runtime_config().elect(may_elect);
            let pause = node.driver.executor.sleep(period);
            drop(node);
            pause.await;
        }
    }

    /// Whether no leader has been heard for long, and this isn't one.
    pub fn misses_leader(&self) -> bool {
        let silence = self.driver.executor.now().saturating_duration_since(self.heard.get());
        silence >= Duration::from_millis(self.settings.missed_heartbeats * self.settings.heartbeat_ms)
            && !self.is_leader()
            && self.flushes.is_idle()
    }

    /// Whether Raft has it as the leader. It may have been deposed without knowing: see [`Node::confirm`].
    pub fn is_leader(&self) -> bool {
        self.raft.server_metrics().borrow().state == ServerState::Leader
    }

    /// The openraft instance, for its metrics.
    pub fn raft(&self) -> &Raft<C> {
        &self.raft
    }

    /// The newest membership in its log.
    pub fn members(&self) -> Arc<StoredMembership<C::NodeId, C::Node>> {
        Arc::clone(&self.raft.server_metrics().borrow().membership_config)
    }

    /// The voters; during joint consensus, those of both configurations.
    pub fn voters(&self) -> BTreeMap<C::NodeId, C::Node> {
        let members = self.members();
        let node = |id: &C::NodeId| members.membership().get_node(id).cloned().unwrap_or_default();
        members.voter_ids().map(|id| (id.clone(), node(&id))).collect()
    }

    /// Answers a message of another replica.
    ///
    /// # Errors
    /// `IO`: this one is out of service; `UNREACH`: its store hangs or has failed.
    pub async fn receive(&self, message: Message<C>) -> Result<Reply<C::NodeId>> {
        let (raft, hear) = (&self.raft, || self.heard.set(self.driver.executor.now()));
        let durable = |index| self.flushes.wait_unless_hung(self.flushes.ticket_of(index));
        let reply = async {
            Ok(match message {
                Message::Append(request) => {
                    let last = request.entries.last().map(|entry| &entry.log_id).or(request.prev_log_id.as_ref());
                    let last_index = last.map(|last| last.index);
                    let reply = self.in_time(raft.append_entries(request)).await?;
                    if !matches!(reply, AppendEntriesResponse::HigherVote(_)) {
                        hear();
                    }
                    durable(last_index).await?;
                    Reply::Append(reply)
                }
                Message::Vote(request) => {
                    let reply = self.in_time(raft.vote(request)).await?;
                    durable(None).await?;
                    Reply::Vote(reply)
                }
                Message::Snapshot { vote, meta, state } => {
                    hear();
                    let reply =
                        self.in_time(raft.install_full_snapshot(vote, Snapshot { meta, snapshot: state })).await?;
                    durable(None).await?;
                    Reply::Snapshot(reply)
                }
                Message::Hello => Reply::MissesLeader(self.misses_leader()),
            })
        };
        self.driver.within(reply).await
    }

    /// Awaits a reply of openraft, which holds all replies back while a snapshot is being stored.
    async fn in_time<T, E: std::fmt::Display>(&self, reply: impl Future<Output = Result<T, E>>) -> Result<T> {
        let reply = self.within(Duration::from_millis(SNAPSHOT_TIMEOUT_MS), reply).await;
        reply.ok_or_else(|| Der::UNREACH.err("the replica is still storing a snapshot"))?.map_err(out_of_service)
    }

    /// Waits until role and membership reflect what the stores hold.
    ///
    /// # Errors
    /// `IO`: it has ended.
    pub async fn started(&self) -> Result<()> {
        self.driver.within(self.raft.is_initialized()).await.map(drop).map_err(out_of_service)
    }

    /// Drops the entries up to the last snapshot and takes a new one, for a log that is large in bytes but not in entries.
    ///
    /// # Errors
    /// `IO`: it has ended.
    pub async fn compact(&self) -> Result<()> {
        let trigger = self.raft.trigger();
        self.driver.within(trigger.purge_log(u64::MAX)).await.map_err(out_of_service)?;
        self.driver.within(trigger.snapshot()).await.map_err(out_of_service)
    }

    /// Founds the service with these voters; nothing if it is founded.
    ///
    /// # Errors
    /// `IO`: the store.
    pub async fn found(&self, voters: BTreeMap<C::NodeId, C::Node>) -> Result<()> {
        match self.driver.within(self.raft.is_initialized()).await {
            Ok(true) => Ok(()),
            _ => self.driver.within(self.raft.initialize(voters)).await.map_err(out_of_service),
        }
    }

    /// Proposes a change at once, so proposals are logged in the order of the calls. Resolves to whether it took effect.
    ///
    /// # Errors
    /// Here, `IO`: the replica has ended. In the outcome also `NOTLEADER`, which doesn't say whether it takes effect.
    pub fn propose(&self, proposal: C::D) -> Result<impl Future<Output = Result<bool>> + use<C>> {
        let sent = self.driver.within(self.raft.client_write_ff(proposal)).now_or_never();
        let outcome = sent.ok_or_else(|| out_of_service("its queue is full"))?.map_err(out_of_service)?;
        Ok(outcome.map(|outcome| match outcome.map_err(out_of_service)? {
            Ok(response) => Ok(response.data),
            Err(ClientWriteError::ForwardToLeader(_)) => Err(not_leader()),
            Err(error) => Err(out_of_service(error)),
        }))
    }

    /// Read index: makes sure that no other replica leads, and that all committed entries are applied.
    ///
    /// # Errors
    /// `NOTLEADER`.
    pub async fn confirm(&self) -> Result<()> {
        self.driver.within(self.raft.ensure_linearizable()).await.map(drop).map_err(|_| not_leader())
    }

    /// Adds a replica that doesn't vote, and waits until it has caught up.
    ///
    /// # Errors
    /// `NOTLEADER`.
    pub async fn add_learner(&self, id: C::NodeId, node: C::Node) -> Result<()> {
        self.driver.within(self.raft.add_learner(id, node, true)).await.map(drop).map_err(not_changed)
    }

    /// Makes these the voters. New ones have to be learners.
    ///
    /// # Errors
    /// `NOTLEADER`: it may still come to that.
    pub async fn change_voters(&self, voters: BTreeSet<C::NodeId>) -> Result<()> {
        let change = self.raft.change_membership(ChangeMembers::ReplaceAllVoters(voters), false);
        self.driver.within(change).await.map(drop).map_err(not_changed)
    }

    /// Finishes a membership change that an earlier leader left in joint consensus, where everything needs two quorums.
    ///
    /// # Errors
    /// As [`Node::change_voters`].
    pub async fn finish_change(&self) -> Result<()> {
        match self.members().membership().get_joint_config().as_slice() {
            [_, .., goal] => self.change_voters(goal.clone()).await,
            _ => Ok(()),
        }
    }

    /// The outcome of `work`; `None` after `timeout`.
    pub async fn within<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
        within(&*self.driver.executor, timeout, work).await
    }

    /// Whether it has ended.
    pub fn has_ended(&self) -> bool {
        self.raft.metrics().borrow().running_state.is_err()
    }

    /// Why it has ended, unless it was stopped.
    pub fn failure(&self) -> Option<String> {
        match &self.raft.metrics().borrow().running_state {
            Ok(()) | Err(Fatal::Stopped) => None,
            Err(fatal) => Some(fatal.to_string()),
        }
    }

    /// Ends it, and waits until its stores are no longer used.
    pub async fn stop(&self) {
        // A task that panicked has ended, too.
        let _ = self.driver.within(self.raft.shutdown()).await;
        self.flushes.fail(Der::SHUTDOWN.err("the replica was stopped"));
    }
}

fn not_leader() -> Error {
    Der::NOTLEADER.err("this replica is not the leader")
}

fn not_changed<I: openraft::NodeId, E: std::fmt::Display>(error: RaftError<I, E>) -> Error {
    Der::NOTLEADER.err(format!("the replicas were not changed: {error}"))
}

fn out_of_service(error: impl std::fmt::Display) -> Error {
    Der::IO.err(format!("the replica is out of service: {error}"))
}
