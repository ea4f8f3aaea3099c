//! A replica of a pool service: Raft (openraft) over the pool's store.
//!
//! The leader works on records that are ahead of the log: [`Replica::propose`] returns at once, and the next operation
//! builds on what it proposed. [`Replica::settled`] waits until the log has all of it, and nothing is answered before.
//! What was proposed in vain (another replica leads now) takes what was built on it with it: [`machine`] accepts a
//! proposal only on the version that it was made on, and the leader's turn ends.
//!
//! A replica that was cut off must not end the leader's turn when it is back, by a vote that it has asked for in vain: it asks
//! for none unless most others miss their leader, too ([`Replica::hold_back`]).

pub mod log;
pub mod machine;
pub mod network;
pub mod runtime;

use super::store::{Store, Write};
use crate::service::Service;
use daos_common::{Der, Error, Rank, Result, stored};
use daos_fabric::Runtime;
use daos_wire as wire;
use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, join_all, select};
use log::Log;
use machine::{Machine, Proposal, Records};
use network::{Message, Network};
use openraft::error::Fatal;
use openraft::raft::AppendEntriesResponse;
use openraft::{
    AnyError, ChangeMembers, Config, EmptyNode, Entry, ErrorSubject, ErrorVerb, Raft, ServerState, Snapshot,
    SnapshotPolicy, StorageError, StorageIOError,
};
use runtime::{Driver, ServiceRuntime};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use uuid::Uuid;

/// Between signs of life of a leader.
const HEARTBEAT_MS: u64 = 250;
/// Silence after which another replica wants to lead: from, to. The others give it their votes after the longer one.
const ELECTION_MS: (u64, u64) = (750, 1500);
/// Silence after which a replica misses its leader, and how often it looks.
const MISSED: Duration = Duration::from_millis(2 * HEARTBEAT_MS);
const LOOK: Duration = Duration::from_millis(HEARTBEAT_MS / 2);
/// The longest that a transfer of all records may take.
const SNAPSHOT_MS: u64 = 30_000;
/// How long a leader waits for a majority before it counts as none.
const PATIENCE: Duration = Duration::from_secs(10);
/// Entries after which the log is cut short, and those that are kept for replicas that are behind.
const LOG_ENTRIES: u64 = 1000;
const LOG_KEPT: u64 = 100;
/// The rank of a replica.
const RANK: &[u8] = b"r/rank";

openraft::declare_raft_types!(
    /// What openraft is used with here. A proposal is answered with whether it took effect.
    pub Types:
        D = Proposal,
        R = bool,
        NodeId = u32,
        Node = EmptyNode,
        Entry = Entry<Types>,
        SnapshotData = Vec<u8>,
        AsyncRuntime = ServiceRuntime,
);

/// A replica.
pub struct Replica {
    pool: Uuid,
    raft: Raft<Types>,
    driver: Rc<Driver>,
    machine: Machine,
    store: Rc<Store>,
    work: RefCell<Work>,
    network: Network,
    /// When a leader was last heard.
    heard: Cell<Instant>,
    /// Rung when a turn ends.
    over: Notify,
    is_stopped: Cell<bool>,
}

/// What a replica has.
pub struct Seen {
    /// Term and index of the last entry of its log.
    pub last: (u64, u64),
    /// Ranks of the replicas that it knows of.
    pub replicas: Vec<u32>,
    /// The records.
    pub records: Records,
}

/// A leader's work.
#[derive(Default)]
struct Work {
    /// Number of the turn; a new one with every loss.
    turn: u64,
    leads: bool,
    /// Version of the records with all that was proposed.
    version: u64,
    /// The version that the log has.
    settled: u64,
    waiting: Vec<(u64, oneshot::Sender<()>)>,
}

impl Replica {
    /// The first records of a replica on `rank`.
    ///
    /// # Errors
    /// `MISC`.
    pub fn first_records(rank: Rank) -> Result<Vec<Write>> {
        Ok(vec![(RANK.to_vec(), Some(stored::encode(&rank)?))])
    }

    /// Takes up a replica.
    ///
    /// # Errors
    /// `DF_INVAL`: its records are damaged; `IO`.
    pub async fn open(service: &Rc<Service>, pool: Uuid, store: Store) -> Result<Rc<Replica>> {
        let store = Rc::new(store);
        let records = store.load_by_steps().await?;
        let rank = rank_of(&records)?;
        let driver = Driver::new(service.runtime.clone(), service.incarnation ^ u64::from(rank.0));
        let (log, machine) = (Log::open(store.clone(), &records)?, Machine::open(store.clone(), &records)?);
        let network = Network::new(service, pool);
        let config = Config {
            cluster_name: pool.to_string(),
            heartbeat_interval: HEARTBEAT_MS,
            election_timeout_min: ELECTION_MS.0,
            election_timeout_max: ELECTION_MS.1,
            install_snapshot_timeout: SNAPSHOT_MS,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(LOG_ENTRIES),
            max_in_snapshot_log_to_keep: LOG_KEPT,
            enable_elect: false,
            ..Config::default()
        };
        let raft = driver.within(Raft::new(rank.0, Arc::new(config), network.clone(), log, machine.clone())).await;
        let raft = raft.map_err(|error| Der::IO.err(error.to_string()))?;
        let (work, heard, over) = (RefCell::default(), Cell::new(service.runtime.now()), Notify::new());
        let is_stopped = Cell::new(false);
        let own = Rc::new(Replica { pool, raft, driver, machine, store, work, network, heard, over, is_stopped });
        service.runtime.spawn(Replica::hold_back(Rc::downgrade(&own), service.runtime.clone())).detach();
        Ok(own)
    }

    /// Makes a replica the only one of its service, when others are lost for good. It goes on from all that it has: more than had been
    /// agreed on, perhaps, and less than others had.
    ///
    /// # Errors
    /// `DF_INVAL`: its records are damaged; `NOSPACE`, `IO`.
    pub fn stand_alone(store: Store) -> Result<()> {
        let store = Rc::new(store);
        let records = store.load()?;
        let rank = rank_of(&records)?.0;
        let (entries, writes) = Log::open(store.clone(), &records)?.close(rank)?;
        Machine::open(store, &records)?.stand_alone(rank, entries, writes)
    }

    /// What it has.
    ///
    /// # Errors
    /// `DF_INVAL`, `IO`: damaged.
    pub fn look(&self) -> Result<Seen> {
        let last = Log::open(self.store.clone(), &self.store.load()?)?.last();
        let metrics = self.raft.server_metrics();
        let replicas = metrics.borrow().membership_config.membership().voter_ids().collect();
        let last = last.map_or((0, 0), |last| (last.leader_id.term, last.index));
        Ok(Seen { last, replicas, records: self.machine.read()?.1 })
    }

    /// Lets the replica ask for votes only while most of the replicas miss their leader.
    async fn hold_back(own: Weak<Replica>, runtime: Runtime) {
        while let Some(replica) = own.upgrade() {
            let can_ask = replica.misses_leader() && {
                let (own_id, members) = {
                    let metrics = replica.raft.server_metrics();
                    let metrics = metrics.borrow();
                    (metrics.id, metrics.membership_config.membership().clone())
                };
                let others = members.voter_ids().filter(|id| *id != own_id);
                let asked = others.map(|id| {
                    let answer = replica.network.misses_leader(Rank(id), LOOK);
                    async move { answer.await.then_some(id) }
                });
                let agree: BTreeSet<u32> = join_all(asked).await.into_iter().flatten().chain([own_id]).collect();
                // While replicas are replaced, both groups count, each by itself.
                members.get_joint_config().iter().all(|group| 2 * group.intersection(&agree).count() > group.len())
            };
            replica.raft.runtime_config().elect(can_ask);
            drop(replica);
            runtime.sleep(LOOK).await;
        }
    }

    /// Whether no leader has been heard for long, and this isn't one.
    fn misses_leader(&self) -> bool {
        let silence = self.driver.runtime().now().saturating_duration_since(self.heard.get());
        silence >= MISSED && self.raft.server_metrics().borrow().state != ServerState::Leader
    }

    /// Founds the service: these ranks have its replicas from now on. Nothing if it is founded.
    ///
    /// # Errors
    /// `IO`: the store.
    pub async fn found(&self, ranks: &[Rank]) -> Result<()> {
        let members: BTreeMap<u32, EmptyNode> = ranks.iter().map(|rank| (rank.0, EmptyNode {})).collect();
        let raft = &self.raft;
        let outcome = async {
            match raft.is_initialized().await {
                Ok(true) => Ok(()),
                _ => raft.initialize(members).await.map_err(|error| Der::IO.err(error.to_string())),
            }
        };
        self.driver.within(outcome).await
    }

    /// Since which index of the log which ranks have the replicas, in order; `None` until that is agreed on. If an earlier leader had begun
    /// to change them, this finishes it first: until then most of both the old and the new ones are needed for everything.
    ///
    /// # Errors
    /// As [`Replica::change_members`].
    pub async fn settle_members(&self) -> Result<Option<(u64, Vec<Rank>)>> {
        let known = || Arc::clone(&self.raft.server_metrics().borrow().membership_config);
        if let [_, .., goal] = known().membership().get_joint_config().as_slice() {
            self.change_members(&[], &goal.iter().copied().map(Rank).collect::<Vec<_>>()).await?;
        }
        let (known, applied) = (known(), self.raft.metrics().borrow().last_applied);
        let ranks = known.membership().voter_ids().map(Rank).collect();
        Ok((*known.log_id() <= applied).then(|| (known.log_id().map_or(0, |id| id.index), ranks)))
    }

    /// Makes `ranks` those that have the replicas. The `new` ones among them get all records before they count.
    ///
    /// # Errors
    /// `TIMEDOUT`, `NOTLEADER`: it may still come to that.
    pub async fn change_members(&self, new: &[Rank], ranks: &[Rank]) -> Result<()> {
        let change = async {
            for rank in new {
                self.raft.add_learner(rank.0, EmptyNode {}, true).await.map_err(|_| self.not_leader())?;
            }
            let voters = ChangeMembers::ReplaceAllVoters(ranks.iter().map(|rank| rank.0).collect());
            self.raft.change_membership(voters, false).await.map_err(|_| self.not_leader())
        };
        let limit = Duration::from_millis(SNAPSHOT_MS);
        match select(pin!(self.driver.within(change)), pin!(self.driver.runtime().sleep(limit))).await {
            Either::Left((outcome, _)) => outcome.map(drop),
            Either::Right(_) => Err(Der::TIMEDOUT.err(format!("ranks {new:?} don't get the records in {limit:?}"))),
        }
    }

    /// Answers a message of another replica.
    ///
    /// # Errors
    /// `PROTO`; `IO`: this one is out of service.
    pub async fn receive(&self, message: &[u8]) -> Result<Vec<u8>> {
        let (message, raft) = (wire::decode(message)?, &self.raft);
        let answer = async {
            match message {
                Message::Append(request) => {
                    let answer = raft.append_entries(request).await.map_err(out_of_service)?;
                    if !matches!(answer, AppendEntriesResponse::HigherVote(_)) {
                        self.heard.set(self.driver.runtime().now());
                    }
                    wire::encode(&answer)
                }
                Message::Vote(request) => wire::encode(&raft.vote(request).await.map_err(out_of_service)?),
                Message::Snapshot { vote, meta, data } => {
                    self.heard.set(self.driver.runtime().now());
                    let snapshot = Snapshot { meta, snapshot: Box::new(data) };
                    wire::encode(&raft.install_full_snapshot(vote, snapshot).await.map_err(out_of_service)?)
                }
                Message::MissesLeader => wire::encode(&self.misses_leader()),
            }
        };
        self.driver.within(answer).await
    }

    /// Whether the service has no other replica: this one leads as soon as it is asked to.
    pub fn is_alone(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        metrics.membership_config.membership().voter_ids().eq([metrics.id])
    }

    /// Whether this one leads and has the newest records.
    pub fn leads(&self) -> bool {
        self.work.borrow().leads
    }

    /// Waits until this one should take over, ending its turn if another leads now; `false` when it has ended.
    pub async fn elected(&self) -> bool {
        let mut metrics = self.raft.server_metrics();
        loop {
            // These metrics stay as they were at the end.
            if self.has_ended() {
                return false;
            }
            let is_leader = metrics.borrow_and_update().state == ServerState::Leader;
            match (is_leader, self.leads()) {
                (true, false) => return true,
                (false, true) => self.lose(),
                _ => {}
            }
            futures_util::select_biased! {
                changed = Box::pin(metrics.changed()).fuse() => if changed.is_err() { return false },
                () = Box::pin(self.over.notified()).fuse() => {}
            }
        }
    }

    /// Whether it has ended.
    pub fn has_ended(&self) -> bool {
        self.raft.metrics().borrow().running_state.is_err()
    }

    /// Whether [`Replica::stop`] was called; it may not have ended yet.
    pub fn is_stopped(&self) -> bool {
        self.is_stopped.get()
    }

    /// Why it has ended, unless it was stopped.
    pub fn failure(&self) -> Option<String> {
        match &self.raft.metrics().borrow().running_state {
            Ok(()) | Err(Fatal::Stopped) => None,
            Err(fatal) => Some(fatal.to_string()),
        }
    }

    /// The newest records, with all that any leader has promised.
    ///
    /// # Errors
    /// `NOTLEADER`; `DF_INVAL`, `IO`: damaged.
    pub async fn newest(&self) -> Result<(u64, Records)> {
        // One that is restarted may lead on at once, with entries of its log that aren't agreed on yet, and will be. This comes behind
        // them, and changes nothing.
        let last = Proposal { base: u64::MAX, writes: Vec::new() };
        self.driver.within(self.raft.client_write(last)).await.map_err(|_| self.not_leader())?;
        let term = self.raft.server_metrics().borrow().vote;
        let read = self.machine.read_by_steps().await?;
        // Another replica may have led meanwhile.
        if self.raft.server_metrics().borrow().vote == term { Ok(read) } else { Err(self.not_leader()) }
    }

    /// Begins a turn on these records.
    pub fn begin(&self, version: u64) {
        let mut work = self.work.borrow_mut();
        work.leads = true;
        (work.version, work.settled) = (version, version);
    }

    /// Number of the turn, for [`Replica::settled`].
    pub fn turn(&self) -> u64 {
        self.work.borrow().turn
    }

    /// Proposes a change of the records.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub fn propose(self: &Rc<Self>, writes: Vec<Write>) -> Result<()> {
        self.store.check_room(&writes)?;
        let (turn, version) = {
            let work = self.work.borrow();
            if !work.leads {
                return Err(self.not_leader());
            }
            (work.turn, work.version + 1)
        };
        // Only sends to the task of openraft: ready at once, so that proposals are in the order of the calls.
        let sent = self.driver.within(self.raft.client_write_ff(Proposal { base: version - 1, writes })).now_or_never();
        let Some(Ok(answer)) = sent else { return Err(self.not_leader()) };
        self.work.borrow_mut().version = version;
        let own = self.clone();
        let task = async move {
            let took_effect = matches!(answer.await, Ok(Ok(response)) if response.data);
            own.heard(turn, version, took_effect);
        };
        self.driver.runtime().spawn(task).detach();
        Ok(())
    }

    fn heard(&self, turn: u64, version: u64, took_effect: bool) {
        let mut work = self.work.borrow_mut();
        if work.turn != turn {
            return;
        }
        if !took_effect {
            drop(work);
            return self.lose();
        }
        work.settled = version;
        let ready = work.waiting.extract_if(.., |(awaited, _)| *awaited <= version);
        ready.for_each(|(_, waiting)| {
            // Who waits no longer needs no word.
            let _ = waiting.send(());
        });
    }

    /// Ends the turn: what was proposed and isn't settled is void.
    fn lose(&self) {
        let mut work = self.work.borrow_mut();
        if work.leads {
            tracing::info!("pool {}: this rank leads its service no longer", self.pool);
        }
        work.turn += 1;
        work.leads = false;
        work.waiting.clear();
        drop(work);
        self.over.notify_one();
    }

    /// Waits until all that was proposed is in the log for good, and this replica was the leader then.
    ///
    /// # Errors
    /// `NOTLEADER`: `turn` is over; whether the changes take effect is unknown.
    pub async fn settled(&self, turn: u64) -> Result<()> {
        let waits = {
            let mut work = self.work.borrow_mut();
            if work.turn != turn || !work.leads {
                return Err(self.not_leader());
            }
            let (sender, receiver) = oneshot::channel();
            let version = work.version;
            (version > work.settled).then(|| {
                work.waiting.push((version, sender));
                receiver
            })
        };
        if let Some(settled) = waits {
            match select(settled, pin!(self.driver.runtime().sleep(PATIENCE))).await {
                Either::Left((Ok(()), _)) => {}
                _ => return Err(self.not_leader()),
            }
        }
        self.confirm().await?;
        if self.turn() == turn { Ok(()) } else { Err(self.not_leader()) }
    }

    /// Makes sure that no other replica leads, and that all it knows of is applied.
    async fn confirm(&self) -> Result<()> {
        let confirmed = self.driver.within(self.raft.ensure_linearizable()).await;
        confirmed.map(drop).map_err(|_| self.not_leader())
    }

    fn not_leader(&self) -> Error {
        Der::NOTLEADER.err(format!("this replica of the service of pool {} doesn't lead", self.pool))
    }

    /// Ends it; its store can be opened anew then.
    pub async fn stop(&self) {
        self.is_stopped.set(true);
        self.lose();
        // A task that panicked has ended, too.
        let _ = self.driver.within(self.raft.shutdown()).await;
        self.store.close();
    }
}

fn rank_of(records: &Records) -> Result<Rank> {
    match records.get(RANK) {
        Some(value) => stored::decode(value).map_err(|_| damaged(RANK)),
        None => Err(Der::DF_INVAL.err("the store doesn't say which rank's replica it is")),
    }
}

fn damaged(key: &[u8]) -> Error {
    Der::DF_INVAL.err(format!("record {:?} is damaged", String::from_utf8_lossy(key)))
}

fn out_of_service(error: impl std::fmt::Display) -> Error {
    Der::IO.err(format!("the replica is out of service: {error}"))
}

fn storage_error(subject: ErrorSubject<u32>, verb: ErrorVerb, error: &Error) -> StorageError<u32> {
    StorageIOError::new(subject, verb, AnyError::error(error)).into()
}
