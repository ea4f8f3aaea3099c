//! A replica of a pool service, with pipelined proposals.
//!
//! The leader works on records that are ahead of the log: [`Replica::propose`] returns at once, and the next operation builds on what
//! it proposed. [`Replica::settled`] waits until all of it is committed, and nothing is answered before. If a proposal is lost to
//! another leader, so is everything built on it, since proposals are guarded (`daos_raft`), and this leader's tenure ends.
//!
//! A *tenure* is the time from taking over until such a loss. One Raft term may have several.

use super::log;
use super::log::Log;
use super::machine::Machine;
use super::network::Network;
use super::store::{Store, Write};
use super::types::{Proposal, Records, Types, decode, record};
use crate::membership::cluster::Cluster;
use daos_common::{Der, Error, Rank, Result};
use daos_fabric::Runtime;
use daos_raft::{Node, Settings};
use daos_wire as wire;
use futures_channel::oneshot;
use futures_util::FutureExt;
use openraft::{EmptyNode, ServerState};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use uuid::Uuid;

const SETTINGS: Settings = Settings {
    heartbeat_ms: 250,
    election_ms: (750, 1500),
    missed_heartbeats: 2,
    snapshot_entries: 1000,
    kept_entries: 100,
};
/// How long new replicas may take to catch up.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a leader waits for a quorum before it counts as none.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);
/// The rank of a replica.
const RANK: &[u8] = b"r/rank";

/// A replica.
pub struct Replica {
    pool: Uuid,
    raft: Rc<Node<Types>>,
    runtime: Runtime,
    machine: Machine,
    store: Rc<Store>,
    work: RefCell<Work>,
    /// Notified when a tenure ends.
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
    /// Number of the tenure; a new one with every loss.
    tenure: u64,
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
        Ok(vec![record(RANK, &rank)?])
    }

    /// Takes up a replica.
    ///
    /// # Errors
    /// `DF_INVAL`: its records are damaged; `IO`.
    pub async fn open(cluster: &Rc<Cluster>, pool: Uuid, store: Store) -> Result<Rc<Replica>> {
        let store = Rc::new(store);
        let records = store.load_by_steps().await?;
        let rank = rank_of(&records)?;
        let (machine, runtime) = (Machine::open(store.clone(), &records)?, cluster.node.runtime.clone());
        let (executor, seed) = (Rc::new(runtime.clone()), cluster.node.incarnation ^ u64::from(rank.0));
        let (log, network) =
            ((Log(store.clone()), log::load(&records)?), Network { cluster: Rc::downgrade(cluster), pool });
        let raft = Node::start((rank.0, SETTINGS), (executor, seed), log, machine.clone(), network).await?;
        let (work, over, is_stopped) = Default::default();
        Ok(Rc::new(Replica { pool, raft, runtime, machine, store, work, over, is_stopped }))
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
        let log = log::load(&records)?;
        let writes = log::close(&log, rank)?;
        Machine::open(store, &records)?.stand_alone(rank, log.entries, writes)
    }

    /// What it has.
    ///
    /// # Errors
    /// `DF_INVAL`, `IO`: damaged.
    pub fn look(&self) -> Result<Seen> {
        let (last, replicas) = (log::load(&self.store.load()?)?.last(), self.raft.members().voter_ids().collect());
        let last = last.map_or((0, 0), |last| (last.leader_id.term, last.index));
        Ok(Seen { last, replicas, records: self.machine.read()?.1 })
    }

    /// Founds the service: these ranks have its replicas from now on. Nothing if it is founded.
    ///
    /// # Errors
    /// `IO`: the store.
    pub async fn found(&self, ranks: &[Rank]) -> Result<()> {
        self.raft.found(ranks.iter().map(|rank| (rank.0, EmptyNode {})).collect()).await
    }

    /// Since which index of the log which ranks have the replicas, in order; `None` until that is agreed on. If an earlier leader had begun
    /// to change them, this finishes it first: until then most of both the old and the new ones are needed for everything.
    ///
    /// # Errors
    /// As [`Replica::change_members`].
    pub async fn settle_members(&self) -> Result<Option<(u64, Vec<Rank>)>> {
        self.change_in_time(&[], self.raft.finish_change()).await?;
        let (known, applied) = (self.raft.members(), self.raft.raft().metrics().borrow().last_applied);
        let ranks = known.voter_ids().map(Rank).collect();
        Ok((*known.log_id() <= applied).then(|| (known.log_id().map_or(0, |id| id.index), ranks)))
    }

    /// Makes `ranks` those that have the replicas. The `new` ones among them get all records before they count.
    ///
    /// # Errors
    /// `TIMEDOUT`, `NOTLEADER`: it may still come to that.
    pub async fn change_members(&self, new: &[Rank], ranks: &[Rank]) -> Result<()> {
        let change = async {
            for rank in new {
                self.raft.add_learner(rank.0, EmptyNode {}).await?;
            }
            self.raft.change_voters(ranks.iter().map(|rank| rank.0).collect()).await
        };
        self.change_in_time(new, change).await
    }

    async fn change_in_time(&self, new: &[Rank], change: impl Future<Output = Result<()>>) -> Result<()> {
        let late = || Der::TIMEDOUT.err(format!("ranks {new:?} don't get the records in {CHANGE_TIMEOUT:?}"));
        self.raft.within(CHANGE_TIMEOUT, change).await.ok_or_else(late)?.map_err(|_| self.not_leader())
    }

    /// Answers a message of another replica.
    ///
    /// # Errors
    /// `PROTO`; `IO`: this one is out of service.
    pub async fn receive(&self, message: &[u8]) -> Result<Vec<u8>> {
        wire::encode(&self.raft.receive(wire::decode(message)?).await?)
    }

    /// Whether the service has no other replica: this one leads as soon as it is asked to.
    pub fn is_alone(&self) -> bool {
        self.raft.members().voter_ids().eq([self.raft.raft().server_metrics().borrow().id])
    }

    /// Whether this one leads and has the newest records.
    pub fn leads(&self) -> bool {
        self.work.borrow().leads
    }

    /// Waits until this one should take over, ending its tenure if another leads now; `false` when it has ended.
    pub async fn elected(&self) -> bool {
        let mut metrics = self.raft.raft().server_metrics();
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
        self.raft.has_ended()
    }

    /// Whether [`Replica::stop`] was called; it may not have ended yet.
    pub fn is_stopped(&self) -> bool {
        self.is_stopped.get()
    }

    /// Why it has ended, unless it was stopped.
    pub fn failure(&self) -> Option<String> {
        self.raft.failure()
    }

    /// The newest records, with all that any leader has promised.
    ///
    /// # Errors
    /// `NOTLEADER`; `DF_INVAL`, `IO`: damaged.
    pub async fn newest(&self) -> Result<(u64, Records)> {
        // One that is restarted may lead on at once, with entries of its log that aren't agreed on yet, and will be. This comes behind
        // them, and changes nothing.
        let last = Proposal { base: u64::MAX, writes: Vec::new() };
        async { self.raft.propose(last)?.await }.await.map_err(|_| self.not_leader())?;
        let term = self.raft.raft().server_metrics().borrow().vote;
        let read = self.machine.read_by_steps().await?;
        // Another replica may have led meanwhile.
        if self.raft.raft().server_metrics().borrow().vote == term { Ok(read) } else { Err(self.not_leader()) }
    }

    /// Its vote. No other replica has changed its records while that stays the same.
    pub fn vote(&self) -> openraft::Vote<u32> {
        self.raft.raft().server_metrics().borrow().vote
    }

    /// Begins a tenure on these records.
    pub fn begin(&self, version: u64) {
        let mut work = self.work.borrow_mut();
        work.leads = true;
        (work.version, work.settled) = (version, version);
    }

    /// Number of the tenure, for [`Replica::settled`].
    pub fn tenure(&self) -> u64 {
        self.work.borrow().tenure
    }

    /// Proposes a change of the records.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub fn propose(self: &Rc<Self>, writes: Vec<Write>) -> Result<()> {
        self.store.check_room(&writes)?;
        let (tenure, version) = {
            let work = self.work.borrow();
            if !work.leads {
                return Err(self.not_leader());
            }
            (work.tenure, work.version + 1)
        };
        let answer = self.raft.propose(Proposal { base: version - 1, writes }).map_err(|_| self.not_leader())?;
        self.work.borrow_mut().version = version;
        let own = self.clone();
        let task = async move {
            let took_effect = answer.await.unwrap_or(false);
            own.heard(tenure, version, took_effect);
        };
        self.runtime.spawn(task).detach();
        Ok(())
    }

    fn heard(&self, tenure: u64, version: u64, took_effect: bool) {
        let mut work = self.work.borrow_mut();
        if work.tenure != tenure {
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

    /// Ends the tenure: what was proposed and isn't settled is void.
    fn lose(&self) {
        let mut work = self.work.borrow_mut();
        if work.leads {
            tracing::info!("pool {}: this rank leads its service no longer", self.pool);
        }
        work.tenure += 1;
        work.leads = false;
        work.waiting.clear();
        drop(work);
        self.over.notify_one();
    }

    /// Waits until all that was proposed is in the log for good, and this replica was the leader then.
    ///
    /// # Errors
    /// `NOTLEADER`: `tenure` is over; whether the changes take effect is unknown.
    pub async fn settled(&self, tenure: u64) -> Result<()> {
        let waits = {
            let mut work = self.work.borrow_mut();
            if work.tenure != tenure || !work.leads {
                return Err(self.not_leader());
            }
            let (sender, receiver) = oneshot::channel();
            let version = work.version;
            (version > work.settled).then(|| {
                work.waiting.push((version, sender));
                receiver
            })
        };
        if let Some(settled) = waits
            && self.raft.within(QUORUM_TIMEOUT, settled).await != Some(Ok(()))
        {
            return Err(self.not_leader());
        }
        self.raft.confirm().await.map_err(|_| self.not_leader())?;
        if self.tenure() == tenure { Ok(()) } else { Err(self.not_leader()) }
    }

    fn not_leader(&self) -> Error {
        Der::NOTLEADER.err(format!("this replica of the service of pool {} doesn't lead", self.pool))
    }

    /// Ends it; its store can be opened anew then.
    pub async fn stop(&self) {
        self.is_stopped.set(true);
        self.lose();
        self.raft.stop().await;
        self.store.close();
    }
}

fn rank_of(records: &Records) -> Result<Rank> {
    match records.get(RANK) {
        Some(value) => decode(RANK, value),
        None => Err(Der::DF_INVAL.err("the store doesn't say which rank's replica it is")),
    }
}
