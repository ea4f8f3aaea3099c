//! One replica: start, pre-vote, messages of its peers, proposals and membership changes.

use crate::flushes::Flushes;
use crate::log::{Log, LogContent, LogStore};
use crate::machine::{AsyncStateMachine, Machine};
use crate::message::{AppendReply, Message, Reply};
use crate::network::{Network, Transport};
use crate::runtime::{Driver, Executor, within};
use crate::types::{Config, LogId, Members, Snapshot, Types};
use daos_common::{Der, Error, Result};
use futures_util::FutureExt;
use futures_util::future::join_all;
use openraft::errors::{ClientWriteError, Fatal, ForwardReason};
use openraft::impls::ProgressResponder;
use openraft::metrics::RaftServerMetrics;
use openraft::raft::VoteRequest;
use openraft::rt::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{ChangeMembers, EntryPayload, Raft, ReadPolicy, ServerState, SnapshotPolicy};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::coop::unconstrained;

/// The longest that sending a snapshot may take.
const SNAPSHOT_TIMEOUT_MS: u64 = 30_000;
/// The pauses before an unreachable replica is tried again. Three equal ones stand for all that follow.
const BACKOFF: &str = "500ms 500ms 500ms";

/// Timing and log compaction of a service.
#[derive(Clone, Copy)]
pub struct Settings {
    /// Between a leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Election timeout: from, to. Others grant their votes only after the longer one, and a leader that has heard no
    /// quorum for so long takes no proposal.
    pub election_ms: (u64, u64),
    /// How long a replica must have heard no leader before it agrees to an election.
    pub silence_ms: u64,
    /// How long an answer is awaited before entries are first sent again. Pre-votes take half of it.
    pub retry_ms: u64,
    /// Entries between snapshots.
    pub snapshot_entries: u64,
    /// Entries that compaction keeps for replicas that are behind.
    pub kept_entries: u64,
}

/// A replica.
pub struct Node<C: Types, S: AsyncStateMachine<C>> {
    raft: Raft<Config<C>, Machine<C, S>>,
    driver: Rc<Driver>,
    settings: Settings,
    flushes: Rc<Flushes>,
    /// When a leader was last heard.
    heard: Cell<Instant>,
}

impl<C: Types, S: AsyncStateMachine<C>> Node<C, S> {
    /// Starts replica `id` on what its stores hold. Its election timeouts come from `seed`.
    ///
    /// # Errors
    /// `IO`: a store failed.
    pub async fn start<T: Transport<C>>(
        (id, settings): (C::NodeId, Settings),
        (executor, seed): (Rc<dyn Executor>, u64),
        (store, content): (impl LogStore<C>, LogContent<C>),
        state: S,
        transport: T,
    ) -> Result<Rc<Self>> {
        let logged = content.entries.values().rev().find_map(|entry| match &entry.payload {
            EntryPayload::Membership(membership) => Some(membership),
            _ => None,
        });
        let voters = logged.unwrap_or(state.applied().membership.membership()).voter_ids().count();
        // The only voter leads again at once. Other former leaders must not depose their successors, and go through pre-vote.
        let resumes = voters == 1 && content.vote.as_ref().is_some_and(|it| it.committed && it.leader_id.node_id == id);
        let config = Arc::new(openraft::Config {
            heartbeat_interval: settings.heartbeat_ms,
            election_timeout_min: settings.election_ms.0,
            election_timeout_max: settings.election_ms.1,
            install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(settings.snapshot_entries),
            max_in_snapshot_log_to_keep: settings.kept_entries,
            enable_elect: false,
            enable_leader_restore: Some(resumes),
            backoff: Some(BACKOFF.to_owned()),
            // A follower's log goes back when its host starts from an old image.
            allow_log_reversion: Some(true),
            // The core must not wait for a state machine that waits for the disk.
            enable_unbounded_state_machine_buffer: Some(true),
            ..openraft::Config::default()
        });
        let driver = Driver::new(executor.clone(), seed);
        let flushes = store.write_behind().unwrap_or_else(|| Flushes::new(executor.clone()));
        let log = Log { store, flushes: flushes.clone(), content: Rc::new(RefCell::new(content)) };
        let machine =
            Machine { snapshot: Rc::new(RefCell::new(state.loaded_snapshot())), flushes: flushes.clone(), state };
        let retry = Duration::from_millis(settings.retry_ms);
        let network =
            Network { transport: transport.clone(), executor: executor.clone(), flushes: flushes.clone(), retry };
        let raft = driver.within(Raft::new(id, config, network, log, machine)).await.map_err(out_of_service)?;
        let node = Rc::new(Node { raft, driver, settings, flushes, heard: Cell::new(executor.now()) });
        if resumes {
            // That election waits for neither the disk nor the network. If it fails, an ordinary one follows.
            node.within(retry, node.metrics().wait_until(|now| now.state == ServerState::Leader)).await;
        }
        executor.spawn(Box::pin(Node::pre_vote(Rc::downgrade(&node), transport)));
        Ok(node)
    }

    /// Pre-vote: allows elections only while a quorum misses its leader. Cost: no message while a leader is heard.
    async fn pre_vote(node: Weak<Self>, transport: impl Transport<C>) {
        let mut is_allowed = false;
        while let Some(node) = node.upgrade().filter(|node| node.flushes.check_running().is_ok()) {
            // An election that waits for this disk must not be overtaken by the next one.
            if !node.flushes.is_idle() {
                node.heard.set(node.driver.executor.now());
            }
            let period = Duration::from_millis(node.settings.retry_ms / 2);
            let may_elect = node.misses_leader() && {
                let (own, members) = (node.raft.server_metrics().borrow_watched().id.clone(), node.members());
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
            // Each call wakes openraft's core.
            if std::mem::replace(&mut is_allowed, may_elect) != may_elect {
                node.raft.runtime_config().elect(may_elect);
            }
            let pause = node.driver.executor.sleep(period);
            drop(node);
            pause.await;
        }
    }

    /// Whether no leader has been heard for long, and this isn't one.
    pub fn misses_leader(&self) -> bool {
        let silence = self.driver.executor.now().saturating_duration_since(self.heard.get());
        silence >= Duration::from_millis(self.settings.silence_ms) && !self.is_leader() && self.flushes.is_idle()
    }

    /// Whether Raft has it as the leader. It may have been deposed without knowing: see [`Node::confirm`].
    pub fn is_leader(&self) -> bool {
        self.raft.server_metrics().borrow_watched().state == ServerState::Leader
    }

    /// Watches its role, vote and leader.
    pub fn metrics(&self) -> WatchReceiverOf<Config<C>, RaftServerMetrics<Config<C>>> {
        self.raft.server_metrics()
    }

    /// The last entry that is applied.
    pub fn last_applied(&self) -> Option<LogId<C::NodeId>> {
        self.raft.metrics().borrow_watched().last_applied.clone()
    }

    /// The newest membership in its log.
    pub fn members(&self) -> Arc<Members<C::NodeId, C::Node>> {
        Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config)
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
    pub async fn receive(&self, message: Message<C>) -> Result<Reply<C>> {
        let (raft, hear) = (&self.raft, || self.heard.set(self.driver.executor.now()));
        let durable = |index| self.flushes.wait_unless_hung(self.flushes.ticket_of(index));
        let reply = async {
            Ok(match message {
                Message::Append(request) => {
                    let last = request.last_log_id();
                    let reply = AppendReply::new::<C>(self.in_time(raft.append_entries(request)).await?, &last);
                    if !matches!(reply, AppendReply::HigherVote(_)) {
                        hear();
                    }
                    durable(last.map(|last| last.index)).await?;
                    Reply::Append(reply)
                }
                Message::Vote(request) => {
                    let reply = self.in_time(raft.vote(VoteRequest::new(request.vote, request.last_log_id))).await?;
                    durable(None).await?;
                    Reply::Vote(reply)
                }
                Message::Snapshot { vote, meta, state } => {
                    hear();
                    let reply = self
                        .in_time(raft.install_full_snapshot(vote, Snapshot::<C> { meta, snapshot: *state }))
                        .await?;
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
    /// Here, `IO`: the replica has ended. In the outcome also `NOTLEADER`, which doesn't say whether it takes effect, and `AGAIN`: it
    /// wasn't logged, since no quorum has answered this leader within the election timeout.
    pub fn propose(&self, proposal: C::Proposal) -> Result<impl Future<Output = Result<bool>> + use<C, S>> {
        let (responder, outcome) = ProgressResponder::complete_only();
        // Otherwise a Tokio task that has used up its budget would find the queue full.
        let sent = self.driver.within(unconstrained(self.raft.client_write_ff(proposal, Some(responder))));
        sent.now_or_never().ok_or_else(|| out_of_service("its queue is full"))?.map_err(out_of_service)?;
        Ok(outcome.map(|outcome| match outcome.map_err(out_of_service)? {
            Ok(response) => Ok(response.data),
            Err(ClientWriteError::ForwardToLeader(refusal)) if refusal.reason == ForwardReason::LeaseExpired => {
                Err(Der::AGAIN.err("no quorum answers the leader"))
            }
            Err(ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_)) => Err(not_leader()),
            Err(error) => Err(out_of_service(error)),
        }))
    }

    /// As [`Node::propose`], but waits for a quorum as long as Raft has this one as the leader. Later proposals may overtake it.
    ///
    /// # Errors
    /// `IO`, `NOTLEADER`.
    pub async fn commit(&self, proposal: C::Proposal) -> Result<bool> {
        loop {
            match self.propose(proposal.clone())?.await {
                Err(error) if error.code() == Der::AGAIN => {}
                outcome => return outcome,
            }
            if self.confirm().await.is_err() {
                self.driver.executor.sleep(Duration::from_millis(self.settings.retry_ms)).await;
            }
        }
    }

    /// Read index: makes sure that no other replica leads, and that all committed entries are applied.
    ///
    /// # Errors
    /// `NOTLEADER`.
    pub async fn confirm(&self) -> Result<()> {
        self.driver
            .within(self.raft.ensure_linearizable(ReadPolicy::ReadIndex))
            .await
            .map(drop)
            .map_err(|_| not_leader())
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
        self.raft.metrics().borrow_watched().running_state.is_err()
    }

    /// Why it has ended, unless it was stopped.
    pub fn failure(&self) -> Option<String> {
        match &self.raft.metrics().borrow_watched().running_state {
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

fn not_changed(error: impl std::fmt::Display) -> Error {
    Der::NOTLEADER.err(format!("the replicas were not changed: {error}"))
}

fn out_of_service(error: impl std::fmt::Display) -> Error {
    Der::IO.err(format!("the replica is out of service: {error}"))
}
