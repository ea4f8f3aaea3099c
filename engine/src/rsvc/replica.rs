//! A replica of a pool service, with pipelined proposals.
//!
//! The leader works on records that are ahead of the log: [`Replica::propose`] returns at once, and the next operation builds on what
//! it proposed. [`Replica::settled`] waits until all of it is committed, and nothing is answered before. If a proposal is lost to
//! another leader, so is everything built on it, since proposals are guarded (`daos_raft`), and this leader's tenure ends.
//!
//! A *tenure* is the time from taking over until such a loss. One Raft term may have several: a proposal is also lost if the leader has
//! heard no quorum within the election timeout.

use super::admission::{Priority, Space};
use super::health::Health;
use super::log::Log;
use super::machine::Machine;
use super::network::{Network, Request};
use super::snapshot::{self, Assembled, Assembly, Chunk, ChunkReply};
use super::store::{Content, KEPT_ENTRIES, Store};
use super::types::{Image, Proposal, Records, Types, Write, Writes};
use crate::membership::cluster::Cluster;
use crate::node::state::Node;
use daos_common::{Der, Error, Rank, Result};
use daos_raft::{Message, Reply, Settings, Snapshot, Vote};
use daos_wire as wire;
use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, join_all, select};
use openraft::rt::WatchReceiver;
use openraft::{EmptyNode, ServerState};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use uuid::Uuid;

const SETTINGS: Settings = Settings {
    heartbeat_ms: 375,
    election_ms: (750, 1500),
    silence_ms: 500,
    retry_ms: 250,
    snapshot_entries: 1000,
    kept_entries: KEPT_ENTRIES,
};
/// How long new replicas may take to catch up.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a leader waits for a quorum to store what it has logged, before it counts as none.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);
/// Between looks at the store.
const LOOK: Duration = Duration::from_secs(1);
/// Bytes of entries after which the log in memory is compacted, however few they are.
const LOG_BYTES: u64 = 16 << 20;

/// A replica.
pub struct Replica {
    pool: Uuid,
    raft: Rc<daos_raft::Node<Types, Machine>>,
    node: Rc<Node>,
    network: Network,
    assembly: Assembly,
    /// The least capacity of the other replicas whose stores can't grow.
    peer_ceiling_bytes: Cell<Option<u64>>,
    monitor: Cell<Option<daos_fabric::Task<()>>>,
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
    /// Whether it leads.
    pub leads: bool,
    /// The records, with all of its log applied.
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
    /// Size of the records at the start of the tenure.
    inherited_bytes: u64,
    /// What proposals that aren't applied yet add to them.
    pending_bytes: u64,
    waiting: Vec<(u64, oneshot::Sender<()>)>,
}

impl Replica {
    /// Starts the replica whose store is at `path`.
    ///
    /// # Errors
    /// `DF_INVAL`: the store is damaged; `DF_INCOMPT`: of a newer release; `NOSPACE`: no space to convert it; `IO`.
    pub async fn open(cluster: &Rc<Cluster>, pool: Uuid, path: &Path) -> Result<Rc<Replica>> {
        let node = cluster.node.clone();
        let (store, Content { rank, log, .. }) = Store::open(&node, path, pool).await?;
        let machine = Machine { store: store.clone(), log_bytes: Rc::default() };
        let network = Network { cluster: Rc::downgrade(cluster), pool, refusing: Rc::default() };
        let start = async {
            let (executor, seed) = (Rc::new(node.runtime.clone()), node.incarnation ^ u64::from(rank.0));
            let log = (Log(store.clone()), log);
            let raft =
                daos_raft::Node::start((rank.0, SETTINGS), (executor, seed), log, machine.clone(), network.clone())
                    .await?;
            raft.started().await.map(|()| raft)
        };
        let raft = match start.await {
            Ok(raft) => raft,
            Err(error) => {
                store.close().await;
                return Err(error.at(path.display()));
            }
        };
        let (assembly, peer_ceiling_bytes, monitor, work, over, is_stopped) = Default::default();
        let own = Rc::new(Replica {
            pool,
            raft,
            node,
            network,
            assembly,
            peer_ceiling_bytes,
            monitor,
            machine,
            store,
            work,
            over,
            is_stopped,
        });
        own.monitor.set(Some(own.node.runtime.spawn(own.clone().monitor())));
        Ok(own)
    }

    /// Looks after space and health, until the replica is stopped.
    async fn monitor(self: Rc<Self>) {
        let health = Health::new(&self.node, self.pool);
        loop {
            self.node.runtime.sleep(LOOK).await;
            self.store.retry_growth();
            self.peer_ceiling_bytes.set(self.ask_ceilings().await);
            health.update(&self.store, self.leads().then(|| self.space()));
            if self.machine.log_bytes.get() > LOG_BYTES && self.raft.compact().await.is_err() {
                return;
            }
        }
    }

    /// Cost: no message until the stores have to grow.
    async fn ask_ceilings(&self) -> Option<u64> {
        if !self.leads() || self.space().used_bytes <= self.store.place.wanted_half_bytes(0) / 2 {
            return None;
        }
        let others = self.raft.voters().into_keys().map(Rank).filter(|rank| *rank != self.node.rank());
        let replies = join_all(others.map(|rank| self.network.send(rank, &Request::Ceiling, LOOK))).await;
        replies.into_iter().filter_map(|reply| wire::decode::<Option<u64>>(&reply.ok()?).ok()?).min()
    }

    fn space(&self) -> Space {
        let (work, ceilings) = (self.work.borrow(), [self.store.ceiling_bytes(), self.peer_ceiling_bytes.get()]);
        Space {
            used_bytes: self.store.image().live_bytes() + work.pending_bytes,
            limit_bytes: ceilings.into_iter().flatten().fold(self.store.place.limit_bytes, u64::min),
            inherited_bytes: work.inherited_bytes,
        }
    }

    /// Passes what it has to `describe`, on another thread.
    ///
    /// # Errors
    /// `IO`: it is out of service; those of `describe`.
    pub async fn look<T: Send + 'static>(&self, describe: fn(Seen) -> Result<T>) -> Result<T> {
        let content = self.store.content().await?;
        let last = content.log.last().map_or((0, 0), |last| (last.leader_id.term, last.index));
        let (replicas, leads) = (self.raft.members().voter_ids().collect(), self.leads());
        self.node
            .worker()?
            .run(move || describe(Seen { last, replicas, leads, records: content.latest().to_records() }))
            .await
    }

    /// The ranks that have answered since the last call that they have no working replica.
    pub fn take_refusing(&self) -> BTreeSet<Rank> {
        self.network.refusing.take()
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
        let (known, applied) = (self.raft.members(), self.raft.last_applied());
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
        let message = match wire::decode(message)? {
            Request::Append(request) => Message::Append(request),
            Request::Vote(request) => Message::Vote(request),
            Request::Hello => Message::Hello,
            Request::Snapshot { vote, meta, state } => {
                snapshot_message(vote, self.node.worker()?.run(move || snapshot::decode_whole(meta, &state)).await?)
            }
            Request::Chunk(chunk) => return wire::encode(&self.receive_chunk(chunk).await?),
            Request::Ceiling => return wire::encode(&self.store.ceiling_bytes()),
        };
        wire::encode(&self.raft.receive(message).await?)
    }

    async fn receive_chunk(&self, chunk: Chunk) -> Result<ChunkReply> {
        let (vote, own) = (chunk.vote, self.raft.metrics().borrow_watched().vote);
        // A deposed leader must not disturb its successor's transfer.
        if own > vote {
            return Ok(ChunkReply::Done(own));
        }
        match self.assembly.add(chunk).await? {
            Assembled::UpTo(key) => Ok(ChunkReply::Continue(key)),
            Assembled::Whole(image) => match self.raft.receive(snapshot_message(vote, image)).await? {
                Reply::Snapshot(reply) => Ok(ChunkReply::Done(reply.vote)),
                _ => unreachable!("a reply is of its message's kind"),
            },
        }
    }

    /// Whether the service has no other replica: this one leads as soon as it is asked to.
    pub fn is_alone(&self) -> bool {
        self.raft.members().voter_ids().eq([self.raft.metrics().borrow_watched().id])
    }

    /// The leader, as far as this replica knows.
    pub fn leader(&self) -> Option<Rank> {
        self.raft.metrics().borrow_watched().current_leader.map(Rank)
    }

    /// Whether this one leads and has the newest records.
    pub fn leads(&self) -> bool {
        self.work.borrow().leads
    }

    /// Waits until this one should take over, ending its tenure if another leads now; `false` when it has ended.
    pub async fn elected(&self) -> bool {
        let mut metrics = self.raft.metrics();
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
        let of_store = self.store.flushes.check_running().err().filter(|error| error.code() != Der::SHUTDOWN);
        of_store.map(|error| error.to_string()).or_else(|| self.raft.failure())
    }

    /// The newest records, with all that any leader has promised: their version, and what `decode` makes of them on another thread.
    ///
    /// # Errors
    /// `NOTLEADER`; those of `decode`.
    pub async fn newest<T: Send + 'static>(&self, decode: fn(Records) -> Result<T>) -> Result<(u64, T)> {
        // One that is restarted may lead on at once, with entries of its log that aren't agreed on yet, and will be. This comes behind
        // them, and changes nothing.
        let last = Proposal { base: u64::MAX, writes: Writes::default() };
        let applied = self.raft.commit(last);
        let mut metrics = self.raft.metrics();
        let term = metrics.borrow_watched().vote;
        // An entry that another leader's snapshot replaces is never answered.
        let deposed = metrics.wait_until(|now| now.vote != term).map(drop);
        if !matches!(select(pin!(applied), pin!(deposed)).await, Either::Left((Ok(_), _))) {
            return Err(self.not_leader());
        }
        let image = self.store.image().clone();
        let read = self.node.worker()?.run(move || Ok((image.applied.version, decode(image.to_records())?))).await?;
        // Another replica may have led meanwhile.
        if self.raft.metrics().borrow_watched().vote == term && !self.is_stopped() {
            Ok(read)
        } else {
            Err(self.not_leader())
        }
    }

    /// Begins a tenure on these records.
    pub fn begin(&self, version: u64) {
        let mut work = self.work.borrow_mut();
        work.leads = true;
        (work.version, work.settled) = (version, version);
        (work.inherited_bytes, work.pending_bytes) = (self.store.image().live_bytes(), 0);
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
        self.propose_as(Priority::Ordinary, writes.into())
    }

    /// As [`Replica::propose`], for opening a handle, which has a reserve of its own.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub fn propose_handle(self: &Rc<Self>, writes: Vec<Write>) -> Result<()> {
        self.propose_as(Priority::Handle, writes.into())
    }

    /// As [`Replica::propose`], for what must pass when the store is full.
    ///
    /// # Errors
    /// `NOTLEADER`.
    pub fn propose_critical(self: &Rc<Self>, writes: Vec<Write>) -> Result<()> {
        self.propose_as(Priority::Critical, writes.into())
    }

    fn propose_as(self: &Rc<Self>, priority: Priority, writes: Writes) -> Result<()> {
        let (tenure, version) = {
            let work = self.work.borrow();
            if !work.leads {
                return Err(self.not_leader());
            }
            (work.tenure, work.version + 1)
        };
        let admitted = self.space().admit(&self.store.image(), &writes, priority);
        let growth_bytes = admitted.map_err(|error| error.at(format!("pool {}", self.pool)))?;
        let answer = self.raft.propose(Proposal { base: version - 1, writes }).map_err(|_| self.not_leader())?;
        self.work.borrow_mut().version = version;
        self.work.borrow_mut().pending_bytes += growth_bytes;
        let own = self.clone();
        let task = async move {
            match answer.await {
                _ if own.tenure() != tenure => {}
                Ok(true) => own.settle(version, growth_bytes),
                _ => own.lose(),
            }
        };
        self.node.runtime.spawn(task).detach();
        Ok(())
    }

    fn settle(&self, version: u64, growth_bytes: u64) {
        let mut work = self.work.borrow_mut();
        work.pending_bytes -= growth_bytes;
        work.settled = work.settled.max(version);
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
        self.store.close().await;
        self.monitor.take();
    }
}

fn snapshot_message(vote: Vote<u32>, image: Image) -> Message<Types> {
    let Snapshot::<Types> { meta, snapshot } = image.applied.clone().snapshot::<Types>(image);
    Message::Snapshot { vote, meta, state: Box::new(snapshot) }
}
