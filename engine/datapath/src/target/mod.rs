//! A target: one thread, one fabric context, one share of every pool.
//!
//! The thread owns everything it touches: the stores of its shares, the ring to the data tier, the handles it knows.
//! Requests of clients reach it directly ([`crate::object`]); the service thread reaches it through its
//! [`Remote`] for what happens to whole pools and containers.

pub mod aggregation;
pub mod fill;
pub mod handles;
pub mod history;
mod leftovers;
pub mod listing;
pub mod map;
pub mod metadata;
pub mod operations;
mod restore;
pub mod scrub;
pub mod share;
pub mod source;
mod trim;

use crate::admission::Admission;
use crate::clock;
use crate::contact::Contact;
use crate::dtx;
use crate::dtx::peers::Peers;
use crate::mailbox::{Inbox, Remote, mailbox};
use crate::object::Counts;
use crate::object::read::yield_now;
use crate::service_link::ServiceLink;
use crate::telemetry::{Counters, Metrics, Requests, Traffic};
use crate::tier::Tiers;
use daos_blob::{BlobId, Kind, Ring};
use daos_common::hlc::Clock;
use daos_common::{Der, Error, Rank, Result};
use daos_fabric::{Endpoint, FabricConfig, Incoming, Poller, Runtime, Task};
use daos_vos::{Durability, PoolConfig, VosPool};
use daos_wire::Opcode;
use daos_wire::pool::{FillProgress, TierSpace};
use daos_wire::tx::TxTarget;
use futures_channel::oneshot;
use futures_util::poll;
use handles::Grant;
use operations::Operations;
use rustc_hash::FxHashMap;
use share::Share;
use std::cell::{Cell, OnceCell, RefCell};
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::task::Poll;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Bytes of data that requests of one target may have in flight.
const IN_FLIGHT_BYTES: u64 = 64 << 20;
/// Requests that a target works on at once; more wait for their turn.
const IN_FLIGHT_REQUESTS: u64 = 1024;
/// Depth of the ring to the data tier.
const RING_DEPTH: u32 = 128;
/// Others get their turn after so many requests.
const REQUESTS_PER_TURN: u32 = 16;
/// How long a stopping thread waits for requests in progress.
const STOP_PATIENCE: Duration = Duration::from_secs(5);

/// What a target thread is started with.
pub struct TargetSetup {
    /// Number within the engine.
    pub index: u32,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// The block tiers.
    pub tier: Option<Arc<Tiers>>,
    /// What commits survive.
    pub durability: Durability,
    /// The memory tier's directory.
    pub memory: PathBuf,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// Metrics of its updates.
    pub updates: Requests,
    /// Metrics of its fetches.
    pub fetches: Requests,
    /// Where metrics of its shares go.
    pub pool_metrics: Metrics,
    /// Age that versions reach before they are merged in the background.
    pub aggregation_gap: Duration,
    /// Whether the engine is in contact with the others.
    pub contact: Arc<Contact>,
}

/// What a started target thread tells.
pub struct TargetReady {
    /// URI of its context.
    pub uri: String,
    /// Its door.
    pub remote: Remote<Target>,
}

/// State of a target thread.
pub struct Target {
    /// Number within the engine.
    pub index: u32,
    /// Its executor.
    pub runtime: Runtime,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// Metrics of its updates.
    pub updates: Requests,
    /// Metrics of its fetches.
    pub fetches: Requests,
    /// Where metrics of its shares go.
    pub pool_metrics: Metrics,
    /// Bounds the bytes of data in flight.
    pub budget: Rc<Admission>,
    /// Updates and punches done and under way, to recognise resends.
    pub operations: Operations,
    /// Results of long counts.
    pub counts: Counts,
    /// Ways to other targets.
    pub peers: Peers,
    /// Requests that wait for the outcome of a transaction.
    pub waiting: dtx::Places,
    /// Transactions under way that this target leads.
    pub leading: dtx::Places,
    /// Bounds the requests that wait for something.
    requests: Rc<Admission>,
    /// Requests so far.
    accepted: Cell<u64>,
    /// Requests so far that were of use to clients, not to targets that are filled.
    served: Cell<u64>,
    ring: Option<Ring>,
    tier: RefCell<Option<Arc<Tiers>>>,
    durability: Durability,
    memory: PathBuf,
    /// Whether block devices keep the metadata.
    journaled: bool,
    contact: Arc<Contact>,
    service: OnceCell<Box<dyn ServiceLink>>,
    rank: Cell<Rank>,
    shares: RefCell<FxHashMap<Uuid, Rc<Share>>>,
    stop: RefCell<Option<oneshot::Sender<()>>>,
}

/// The ring as a source of completions of the runtime.
struct RingPoller {
    ring: Ring,
    /// Its completions wake nobody.
    is_silent: bool,
}

impl Poller for RingPoller {
    fn poll(&self) -> usize {
        self.ring.poll()
    }

    fn fd(&self) -> Option<RawFd> {
        (!self.is_silent).then(|| self.ring.fd())
    }
}

/// The target thread, from start to stop. Tells `ready` once, when it serves or why it can't.
///
/// # Errors
/// What opening the endpoint or the ring says.
pub fn run(setup: TargetSetup, fabric: &FabricConfig, ready: &SyncSender<Result<TargetReady>>) -> Result<()> {
    let opened = match Endpoint::open(fabric).and_then(|endpoint| Opened::new(setup, endpoint)) {
        Ok(opened) => opened,
        Err(error) => {
            let _ = ready.send(Err(error.clone()));
            return Err(error);
        }
    };
    let Opened { target, remote, stopped, serving } = opened;
    let _ = ready.send(Ok(TargetReady { uri: target.runtime.endpoint().uri(), remote }));
    target.runtime.clone().block_on(async {
        let _ = stopped.await;
        drop(serving);
        target.drain().await;
    });
    target.close();
    Ok(())
}

/// A target on a runtime that its owner turns: a thread of its own, or a simulation.
pub struct Opened {
    /// The target.
    pub target: Rc<Target>,
    /// Its door.
    pub remote: Remote<Target>,
    /// Tells when the target is to end.
    pub stopped: oneshot::Receiver<()>,
    /// Dropped, no more requests are taken.
    pub serving: Vec<Task<()>>,
}

impl Opened {
    /// Begins to serve on an endpoint.
    ///
    /// # Errors
    /// `NOMEM`, `IO`: no descriptors left, or no ring.
    pub fn new(setup: TargetSetup, endpoint: Endpoint) -> Result<Opened> {
        let gap = setup.aggregation_gap;
        let (target, remote, inbox, stopped) = open(setup, endpoint)?;
        let runtime = target.runtime.clone();
        runtime.spawn(inbox.serve(target.clone(), runtime.clone())).detach();
        let accepting = runtime.spawn(accept(target.clone()));
        let merging = runtime.spawn(aggregation::run(Rc::downgrade(&target), gap));
        Ok(Opened { target, remote, stopped, serving: vec![accepting, merging] })
    }
}

type Parts = (Rc<Target>, Remote<Target>, Inbox<Target>, oneshot::Receiver<()>);

fn open(setup: TargetSetup, endpoint: Endpoint) -> Result<Parts> {
    let runtime = Runtime::new(endpoint)?;
    let ring = match &setup.tier {
        Some(tier) => {
            let ring = Ring::new(RING_DEPTH)?;
            runtime.add_poller(Rc::new(RingPoller { ring: ring.clone(), is_silent: tier.must_be_polled() }))?;
            Some(ring)
        }
        None => None,
    };
    let (remote, inbox) = mailbox(&runtime);
    let (stop, stopped) = oneshot::channel();
    let target = Rc::new(Target {
        index: setup.index,
        runtime: runtime.clone(),
        clock: setup.clock,
        counters: setup.counters,
        updates: setup.updates,
        fetches: setup.fetches,
        pool_metrics: setup.pool_metrics,
        budget: Admission::new(IN_FLIGHT_BYTES, runtime.clone()),
        operations: Operations::default(),
        counts: Counts::default(),
        peers: Peers::default(),
        waiting: dtx::Places::default(),
        leading: dtx::Places::default(),
        rank: Cell::new(Rank::NONE),
        requests: Admission::new(IN_FLIGHT_REQUESTS, runtime),
        accepted: Cell::new(0),
        served: Cell::new(0),
        ring,
        journaled: setup.tier.as_ref().is_some_and(|tier| tier.keep_metadata()),
        tier: RefCell::new(setup.tier),
        durability: setup.durability,
        memory: setup.memory,
        contact: setup.contact,
        service: OnceCell::new(),
        shares: RefCell::default(),
        stop: RefCell::new(Some(stop)),
    });
    Ok((target, remote, inbox, stopped))
}

/// Takes requests as long as there is room for them. One that has to wait for something goes on as a task of its own; the
/// others, most, need no memory but that of the one before.
async fn accept(target: Rc<Target>) {
    let endpoint = target.runtime.endpoint().clone();
    let (mut place, mut in_a_row) = (None, 0);
    loop {
        let incoming = endpoint.accept().await;
        target.accepted.set(target.accepted.get() + 1);
        let (own, peer, is_slack) = (target.clone(), incoming.peer().clone(), target.requests.is_slack());
        let request = async move {
            let _held = if is_slack { None } else { Some(Box::pin(own.requests.take(incoming.peer(), 1)).await) };
            serve(&own, incoming).await;
        };
        let mut request = match place.take() {
            None => Box::pin(request),
            Some(mut place) => {
                Pin::set(&mut place, request);
                place
            }
        };
        match poll!(request.as_mut()) {
            Poll::Ready(()) => place = Some(request),
            Poll::Pending => {
                // Most requests end at once, and are never counted.
                let held = is_slack.then(|| target.requests.force(&peer, 1));
                let counted = async move {
                    request.await;
                    drop(held);
                };
                target.runtime.spawn(counted).detach();
            }
        }
        in_a_row += 1;
        if in_a_row == REQUESTS_PER_TURN {
            in_a_row = 0;
            yield_now().await;
        }
    }
}

/// Each request has room for the largest of these futures: only those of updates, fetches and queries aren't in boxes of their own.
async fn serve(target: &Rc<Target>, incoming: Incoming) {
    if let Err(error) = crate::access::check_sender(&incoming) {
        return crate::object::fail(target, incoming, &error);
    }
    let opcode = Opcode::from_number(incoming.opcode);
    match opcode {
        Some(Opcode::Ping) => ping(incoming),
        Some(
            opcode @ (Opcode::TxEpoch
            | Opcode::TxStage
            | Opcode::TxCommit
            | Opcode::TxPrepare
            | Opcode::TxDecide
            | Opcode::TxStatus
            | Opcode::TxKept),
        ) => {
            let is_clients = matches!(opcode, Opcode::TxCommit | Opcode::TxPrepare);
            target.served.set(target.served.get() + u64::from(is_clients));
            Box::pin(dtx::serve(target, opcode, incoming)).await;
        }
        Some(Opcode::FillList) => {
            let outcome = Box::pin(listing::list(target, &incoming)).await;
            crate::object::answer(target, incoming, outcome).await;
        }
        Some(Opcode::FillOperations) => {
            let outcome = Box::pin(source::operations(target, &incoming)).await;
            crate::object::answer(target, incoming, outcome).await;
        }
        Some(Opcode::FillCells) => match Box::pin(source::cells(target, &incoming)).await {
            Ok((answer, body_len)) => incoming.reply_whole(answer, body_len),
            Err(error) => crate::object::fail(target, incoming, &error),
        },
        Some(Opcode::FillObject) => match Box::pin(source::object(target, &incoming)).await {
            Ok((answer, body_len)) => incoming.reply_whole(answer, body_len),
            Err(error) => crate::object::fail(target, incoming, &error),
        },
        Some(opcode) => {
            target.served.set(target.served.get() + 1);
            crate::object::serve(target, opcode, incoming).await;
        }
        None => {
            target.counters.malformed.add(1);
            let number = incoming.opcode;
            incoming.fail(&Der::UNREG.err(format!("no operation has the number {number}")));
        }
    }
}

/// Answers a ping: the payload comes back.
pub fn ping(incoming: Incoming) {
    let payload = incoming.message.payload().to_vec();
    incoming.reply(&[], &[&payload]);
}

impl Target {
    /// Lets requests that have come meanwhile go first.
    pub fn yield_turn(&self) -> impl Future<Output = ()> + 'static {
        self.runtime.sleep(Duration::ZERO)
    }

    /// Drops all that is under way and closes the stores. Not to be called from a task of the target.
    pub fn close(&self) {
        self.shares.borrow_mut().clear();
        self.runtime.cancel_tasks();
        self.tier.take();
    }

    /// Gives the target the rank of its engine.
    pub fn set_rank(&self, rank: Rank) {
        self.rank.set(rank);
    }

    /// Gives the target the way to its service thread; the first call counts.
    pub fn set_service(&self, service: Box<dyn ServiceLink>) {
        let _ = self.service.set(service);
    }

    /// Asks the thread to stop; it ends when requests in progress are done.
    pub fn stop(&self) {
        if let Some(stop) = self.stop.borrow_mut().take() {
            let _ = stop.send(());
        }
    }

    async fn drain(&self) {
        let deadline = Instant::now() + STOP_PATIENCE;
        while self.requests.used() > 0 && Instant::now() < deadline {
            self.runtime.sleep(Duration::from_millis(10)).await;
        }
    }

    /// Asks the service thread about a container handle.
    ///
    /// # Errors
    /// `NO_HDL`: there is no such handle; what reaching the pool service says.
    pub async fn check_handle(&self, pool: Uuid, handle: Uuid) -> Result<daos_wire::pool::HandleCheckReply> {
        self.service()?.check_handle(pool, handle).await
    }

    /// The way to the service thread.
    ///
    /// # Errors
    /// `INPROGRESS`: the engine is starting.
    fn service(&self) -> Result<&dyn ServiceLink> {
        self.service.get().map(Box::as_ref).ok_or_else(|| Der::INPROGRESS.err("the engine is starting"))
    }

    /// A share and what a container handle allows on it.
    ///
    /// # Errors
    /// As [`Target::share`], [`Target::check_handle`]; why the share is out of service.
    pub async fn grant(&self, pool: Uuid, handle: Uuid) -> Result<(Rc<Share>, Grant)> {
        let share = self.share(pool)?;
        share.store()?;
        if let Some(grant) = share.handles.known(handle) {
            return Ok((share, grant));
        }
        let check = || async {
            let reply = self.check_handle(pool, handle).await?;
            share.learn_map_version(reply.map_version);
            share.history(reply.cont).learn(reply.history.clone());
            Ok(reply)
        };
        let grant = Box::pin(share.handles.grant(handle, check)).await?;
        Ok((share, grant))
    }

    /// That a message for `to` is for this target.
    ///
    /// # Errors
    /// `BAD_TARGET`: it is for another; `INPROGRESS`: the engine is starting.
    pub async fn check_addressee(&self, to: TxTarget) -> Result<()> {
        if self.rank.get() == Rank::NONE {
            self.rank.set(self.service()?.rank().await?);
        }
        if self.rank.get() == Rank::NONE {
            return Err(Der::INPROGRESS.err("the engine has not joined the system yet"));
        }
        match to.rank == self.rank.get() && to.target == self.index {
            true => Ok(()),
            false => Err(Der::BAD_TARGET.err(format!("a message for target {} of rank {}", to.target, to.rank))),
        }
    }

    /// URIs of a rank's contexts.
    ///
    /// # Errors
    /// What the rank or reaching it says; `OOG`: it is not in the group map.
    pub async fn context_uris(&self, rank: Rank) -> Result<Vec<String>> {
        self.service()?.context_uris(rank).await
    }

    /// Asks the service thread which epochs of a container are still needed.
    ///
    /// # Errors
    /// As [`ServiceLink::fetch_history`].
    pub async fn fetch_history(&self, pool: Uuid, cont: Uuid) -> Result<daos_wire::history::ContHistory> {
        self.service()?.fetch_history(pool, cont).await
    }

    /// Asks the service thread how a pool's data is to be scrubbed.
    ///
    /// # Errors
    /// As [`ServiceLink::scrub_settings`].
    pub async fn scrub_settings(&self, pool: Uuid) -> Result<daos_wire::pool::ScrubReply> {
        self.service()?.scrub_settings(pool).await
    }

    /// Has the pool service told that this target damages data.
    ///
    /// # Errors
    /// As [`ServiceLink::report_damaged`].
    pub async fn report_damaged(&self, pool: Uuid) -> Result<()> {
        let target = self.index;
        self.service()?.report_damaged(pool, target).await
    }

    /// The shares that are in service.
    pub fn share_list(&self) -> Vec<Rc<Share>> {
        self.shares.borrow().values().filter(|share| share.store().is_ok()).cloned().collect()
    }

    /// The ring to the data tier.
    pub fn ring(&self) -> Option<&Ring> {
        self.ring.as_ref()
    }

    /// This target's share of a pool.
    ///
    /// # Errors
    /// `NONEXIST`: the pool has no share here; why the share is out of service.
    pub fn share(&self, pool: Uuid) -> Result<Rc<Share>> {
        match self.shares.borrow().get(&pool) {
            Some(share) => Ok(share.clone()),
            None => Err(Der::NONEXIST.err(format!("pool {pool} has no share on target {}", self.index))),
        }
    }

    /// Makes the store of a new share and closes it again.
    ///
    /// # Errors
    /// As [`VosPool::create`].
    pub async fn create_store(&self, config: PoolConfig) -> Result<()> {
        if let Some(devices) = self.metadata_devices(config.pool)? {
            return self.create_journaled(config, devices).await;
        }
        let config = PoolConfig { durability: self.durability, ..config };
        VosPool::create(&config).map(drop).map_err(|error| error.at(config.path.display()))
    }

    /// Opens a share; one that cannot be opened stands for why. Opening one again is no error.
    ///
    /// # Errors
    /// Why it cannot be opened; only this share is out of service then.
    pub async fn open_share(self: &Rc<Self>, pool: Uuid, path: PathBuf, blob_bytes: u64) -> Result<()> {
        if self.shares.borrow().get(&pool).is_some_and(|share| share.store().is_ok()) {
            return Ok(());
        }
        let opened = self.recovered_share(pool, &path, blob_bytes).await.map_err(|error| error.at(path.display()));
        let outcome = opened.as_ref().map(|_| ()).map_err(Error::clone);
        if let Err(error) = &outcome {
            tracing::error!("target {}: pool {pool} is out of service: {error}", self.index);
        }
        let share = opened.unwrap_or_else(|error| Rc::new(Share::new(pool, self.traffic(pool), Err(error))));
        self.shares.borrow_mut().insert(pool, share);
        outcome
    }

    /// A share that goes on with what an earlier run did not get to finish.
    async fn recovered_share(self: &Rc<Self>, pool: Uuid, path: &Path, blob_bytes: u64) -> Result<Rc<Share>> {
        let store = self.open_store(pool, path, blob_bytes).await?;
        let share = Rc::new(Share::new(pool, self.traffic(pool), Ok(store)));
        dtx::recovery::recover(self, &share)?;
        share::reclaim_in_background(&share, &self.runtime);
        scrub::run_in_background(self, &share);
        trim::run_in_background(self, &share);
        Ok(share)
    }

    fn traffic(&self, pool: Uuid) -> Traffic {
        Traffic::new(&self.pool_metrics, pool, self.index)
    }

    async fn open_store(&self, pool: Uuid, path: &Path, blob_bytes: u64) -> Result<share::Store> {
        let kept = match self.metadata_devices(pool)? {
            Some(devices) => Some(self.open_journaled(pool, devices).await?),
            None => None,
        };
        let vos = match &kept {
            Some(kept) => kept.vos(),
            None => VosPool::open(path, self.durability)?,
        };
        if vos.pool() != pool {
            return Err(Der::DF_INVAL.err(format!("the store belongs to pool {}, not {pool}", vos.pool())));
        }
        // Before anything is written: what a wall clock that was set back would say hides behind stored versions.
        clock::start_after(&self.clock, vos.newest_epoch()?, path.display())?;
        let id = BlobId { pool, target: self.index, kind: Kind::Data };
        let blob = match (self.tier.borrow().as_ref(), &self.ring) {
            (Some(tier), Some(ring)) if blob_bytes > 0 => Some(tier.blob(id, ring)?),
            _ if blob_bytes > 0 => {
                return Err(
                    Der::NONEXIST.err("the pool has data on the data tier, but the engine was started without (-n)")
                );
            }
            _ => None,
        };
        Ok(share::Store { vos, blob, kept })
    }

    /// Closes a share, when requests on it are done.
    ///
    /// # Errors
    /// `BUSY`: requests on it go on for too long.
    pub async fn close_share(&self, pool: Uuid) -> Result<()> {
        let Some(share) = self.shares.borrow_mut().remove(&pool) else { return Ok(()) };
        share.revoke_all();
        let deadline = Instant::now() + STOP_PATIENCE;
        let mut hung_up = Vec::new();
        while Rc::strong_count(&share) > 1 {
            // A client that doesn't poll would keep the pool. It sends its requests again when it does.
            for peer in self.budget.stalled(STOP_PATIENCE / 2) {
                if !hung_up.contains(&peer.id()) {
                    hung_up.push(peer.id());
                    self.runtime.endpoint().hang_up(&peer);
                }
            }
            if Instant::now() > deadline {
                return Err(Der::BUSY.err(format!("target {}: requests on pool {pool} do not end", self.index)));
            }
            self.runtime.sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }

    /// Space of a share: SCM, data tier.
    ///
    /// # Errors
    /// As [`Target::share`].
    pub fn space(&self, pool: Uuid) -> Result<[TierSpace; 2]> {
        let share = self.share(pool)?;
        let space = share.store()?.vos.space();
        Ok([
            TierSpace { total: space.arena_total, free: space.arena_free },
            TierSpace { total: space.blob_total, free: space.blob_free },
        ])
    }

    /// How far a share has come with what it gets from others.
    ///
    /// # Errors
    /// As [`Target::share`].
    pub fn filled(&self, pool: Uuid) -> Result<FillProgress> {
        let share = self.share(pool)?;
        Ok(share.progress(self.runtime.now()))
    }

    /// Forgets container handles.
    pub fn revoke(&self, pool: Uuid, handles: &[Uuid]) {
        if let Ok(share) = self.share(pool) {
            share.handles.revoke(handles);
        }
    }

    /// Drops this target's part of a container; its space is freed in the background.
    ///
    /// # Errors
    /// As [`Target::share`]; `BUSY`: requests on it go on for too long.
    pub async fn destroy_container(&self, pool: Uuid, cont: Uuid) -> Result<()> {
        let share = self.share(pool)?;
        share.destroy_container(cont, &self.runtime).await?;
        // Who asked forgets the container now.
        share.store()?.settled().await?;
        share::reclaim_in_background(&share, &self.runtime);
        Ok(())
    }
}
