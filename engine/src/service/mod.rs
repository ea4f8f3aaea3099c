//! The service thread: context 0 of the engine.
//!
//! It knows the system (rank, group map), makes and deletes this rank's shares of pools ([`rank_pools`]), runs the pool
//! services whose replica is here ([`crate::pool`]), answers what daos_server asks by dRPC ([`crate::drpc`]) and asks
//! daos_server what only the management service knows ([`find`]).

mod access;
pub mod broadcast;
mod check;
mod debug;
pub mod devices;
pub mod find;
pub mod group;
pub mod link;
pub mod membership;
mod pool_maps;
pub mod rank_pools;
mod replicas;
mod self_heal;
mod spread;
pub mod swim;

use crate::drpc::client::ServerClient;
use crate::pool::{self, PoolService};
use daos_common::hlc::Clock;
use daos_common::{Der, Error, Rank, Result};
use daos_datapath::budget::Budget;
use daos_datapath::contact::Contact;
use daos_datapath::mailbox::{Inbox, Remote, mailbox};
use daos_datapath::storage::{PoolRecord, Storage};
use daos_datapath::target::map::Published;
use daos_datapath::target::{Target, TargetReady, ping};
use daos_datapath::telemetry::{Counters, Deaths, DeviceMetrics, Gauge, Metrics};
use daos_datapath::tier::Tiers;
use daos_fabric::{Endpoint, FabricConfig, Incoming, RemoteWaker, Runtime, Task};
use daos_vos::Durability;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use futures_channel::oneshot;
use futures_util::future::LocalBoxFuture;
use group::Group;
use membership::Membership;
use serde::Serialize;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::Duration;
use swim::Timing;
use uuid::Uuid;

/// Requests worked on at once; more wait in the fabric.
const IN_FLIGHT_REQUESTS: u64 = 4096;

/// What the service thread is started with.
pub struct ServiceSetup {
    /// Name of the system.
    pub system: String,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// The engine's directory.
    pub storage: Storage,
    /// The data tier.
    pub tier: Option<Arc<Tiers>>,
    /// What commits survive.
    pub durability: Durability,
    /// The way to daos_server.
    pub server: ServerClient,
    /// Timeout of a request to another engine.
    pub timeout: Duration,
    /// When a silent engine counts as dead.
    pub swim: Timing,
    /// Where it is kept whether the engine is in contact with the others.
    pub contact: Arc<Contact>,
    /// What is random in the service comes from it.
    pub seed: u64,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// The metric of the rank.
    pub rank: Gauge,
    /// Metrics of dead ranks.
    pub deaths: Deaths,
    /// Where metrics of pools go.
    pub pool_metrics: Metrics,
    /// Metrics of the block devices, in the order of `tier`.
    pub devices: Vec<DeviceMetrics>,
}

/// What a started service thread tells.
pub struct ServiceReady {
    /// URI of context 0.
    pub uri: String,
    /// Its door.
    pub remote: Remote<Service>,
}

/// State of the service thread.
pub struct Service {
    /// Its executor.
    pub runtime: Runtime,
    /// Wakes it.
    pub home: RemoteWaker,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// The way to daos_server.
    pub server: ServerClient,
    /// Timeout of a request to another engine.
    pub timeout: Duration,
    /// Name of the system.
    pub system: String,
    /// What commits survive.
    pub durability: Durability,
    /// Changes with every start.
    pub incarnation: u64,
    /// Where metrics of pools go.
    pub pool_metrics: Metrics,
    counters: Arc<Counters>,
    rank_gauge: Gauge,
    deaths: Deaths,
    storage: Storage,
    tier: RefCell<Option<Arc<Tiers>>>,
    targets: RefCell<Vec<Remote<Target>>>,
    uris: RefCell<Vec<String>>,
    rank: Cell<Rank>,
    up: Cell<bool>,
    /// Clients are kept out: the system is being checked.
    closed: Cell<bool>,
    group: RefCell<Group>,
    spread: spread::Spread,
    self_heal: self_heal::SelfHeal,
    membership: Membership,
    records: RefCell<HashMap<Uuid, PoolRecord>>,
    pools: RefCell<HashMap<Uuid, Result<Rc<PoolService>>>>,
    /// Newest maps that this rank knows of its pools.
    maps: RefCell<HashMap<Uuid, Published>>,
    /// Held while pools are made or deleted on this rank: one at a time.
    changing: futures_util::lock::Mutex<()>,
    stop: RefCell<Option<oneshot::Sender<Result<()>>>>,
}

/// The service thread, from start to stop. Tells `ready` once.
///
/// # Errors
/// What opening the endpoint says; `EXCLUDED`: the system has excluded this engine.
pub fn run(setup: ServiceSetup, fabric: &FabricConfig, ready: &SyncSender<Result<ServiceReady>>) -> Result<()> {
    let opened = match Endpoint::open(fabric).and_then(|endpoint| Opened::new(setup, endpoint)) {
        Ok(opened) => opened,
        Err(error) => {
            let _ = ready.send(Err(error.clone()));
            return Err(error);
        }
    };
    let Opened { service, remote, stopped, serving } = opened;
    let _ = ready.send(Ok(ServiceReady { uri: service.runtime.endpoint().uri(), remote }));
    let runtime = service.runtime.clone();
    let outcome = runtime.block_on(async {
        let outcome = stopped.await;
        drop(serving);
        // What is being committed is synchronous; what waits for others ends with the process.
        runtime.sleep(Duration::from_millis(10)).await;
        outcome.unwrap_or(Ok(()))
    });
    service.close();
    outcome
}

/// A service on a runtime that its owner turns: a thread of its own, or a simulation.
pub struct Opened {
    /// The service.
    pub service: Rc<Service>,
    /// Its door.
    pub remote: Remote<Service>,
    /// Tells when the engine is to end, and why.
    pub stopped: oneshot::Receiver<Result<()>>,
    /// Dropped, no more requests are taken.
    pub serving: Vec<Task<()>>,
}

impl Opened {
    /// Begins to serve on an endpoint.
    ///
    /// # Errors
    /// `NOMEM`, `IO`: no descriptors left.
    pub fn new(mut setup: ServiceSetup, endpoint: Endpoint) -> Result<Opened> {
        let devices = std::mem::take(&mut setup.devices);
        let (service, remote, inbox, stopped) = open(setup, endpoint)?;
        let runtime = service.runtime.clone();
        service.uris.borrow_mut().push(runtime.endpoint().uri());
        runtime.spawn(inbox.serve(service.clone(), runtime.clone())).detach();
        let accepting = runtime.spawn(accept(service.clone()));
        let watching = runtime.spawn(devices::watch(Rc::downgrade(&service), runtime.clone(), devices));
        Ok(Opened { service, remote, stopped, serving: vec![accepting, watching] })
    }
}

type Parts = (Rc<Service>, Remote<Service>, Inbox<Service>, oneshot::Receiver<Result<()>>);

fn open(setup: ServiceSetup, endpoint: Endpoint) -> Result<Parts> {
    let runtime = Runtime::new(endpoint)?;
    let (remote, inbox) = mailbox(&runtime);
    let (stop, stopped) = oneshot::channel();
    let service = Service {
        home: runtime.remote_waker(),
        runtime,
        incarnation: setup.clock.now(),
        clock: setup.clock,
        server: setup.server,
        timeout: setup.timeout,
        system: setup.system,
        durability: setup.durability,
        counters: setup.counters,
        rank_gauge: setup.rank,
        deaths: setup.deaths,
        pool_metrics: setup.pool_metrics,
        storage: setup.storage,
        tier: RefCell::new(setup.tier),
        targets: RefCell::default(),
        uris: RefCell::default(),
        rank: Cell::new(Rank::NONE),
        up: Cell::new(false),
        closed: Cell::new(false),
        group: RefCell::default(),
        spread: spread::Spread::default(),
        self_heal: self_heal::SelfHeal::default(),
        membership: Membership::new(setup.swim, setup.seed, setup.contact),
        records: RefCell::default(),
        pools: RefCell::default(),
        maps: RefCell::default(),
        changing: futures_util::lock::Mutex::new(()),
        stop: RefCell::new(Some(stop)),
    };
    Ok((Rc::new(service), remote, inbox, stopped))
}

/// Takes requests as long as there is room for them, each into a task of its own.
async fn accept(service: Rc<Service>) {
    let endpoint = service.runtime.endpoint().clone();
    let requests = Budget::new(IN_FLIGHT_REQUESTS);
    loop {
        let held = requests.take(1).await;
        let incoming = endpoint.accept().await;
        let own = service.clone();
        let task = async move {
            serve(&own, incoming).await;
            drop(held);
        };
        service.runtime.spawn(task).detach();
    }
}

async fn serve(service: &Rc<Service>, incoming: Incoming) {
    if incoming.opcode == Opcode::Ping as u16 {
        return ping(incoming);
    }
    let outcome = match Opcode::from_number(incoming.opcode) {
        Some(opcode) => {
            tracing::debug!("{opcode:?}");
            match service.authorize(opcode, &incoming).await {
                Ok(()) => service.clone().execute(opcode, incoming.message.body().to_vec()).await,
                Err(error) => Err(error),
            }
        }
        None => Err(Der::UNREG.err(format!("no operation has the number {}", incoming.opcode))),
    };
    service.counters.service_requests.add(1);
    match outcome {
        Ok(body) => incoming.reply(&body, &[]),
        Err(error) => {
            service.counters.errors.add(1);
            if matches!(error.code(), Der::PROTO | Der::UNREG) {
                service.counters.malformed.add(1);
            }
            tracing::debug!("operation {}: {error}", incoming.opcode);
            incoming.fail(&error);
        }
    }
}

impl Service {
    /// Drops all that is under way, and gives the engine's directory back: another engine may take it. Not to be called from
    /// a task of the service.
    pub fn close(&self) {
        self.pools.borrow_mut().clear();
        // Those of the replicas hold their stores.
        self.runtime.cancel_tasks();
        self.tier.take();
        self.storage.release();
    }

    /// Gives the thread its targets, by index.
    pub fn set_targets(&self, targets: Vec<TargetReady>) {
        for target in targets {
            self.uris.borrow_mut().push(target.uri);
            self.targets.borrow_mut().push(target.remote);
        }
    }

    /// URIs of the contexts.
    pub fn uris(&self) -> Vec<String> {
        self.uris.borrow().clone()
    }

    /// The rank; [`Rank::NONE`] until daos_server has told it.
    pub fn rank(&self) -> Rank {
        self.rank.get()
    }

    /// Takes the rank that the system gave this engine.
    ///
    /// # Errors
    /// `ALREADY`: it has another one.
    pub fn set_rank(&self, rank: Rank) -> Result<()> {
        let known = self.rank.get();
        if known != Rank::NONE && known != rank {
            return Err(Der::ALREADY.err(format!("this engine is rank {known}, it cannot become rank {rank}")));
        }
        self.rank.set(rank);
        self.rank_gauge.set(u64::from(rank.0));
        Ok(())
    }

    /// Opens the engine for service.
    pub fn set_up(self: &Rc<Self>) {
        self.up.set(true);
        self.watch_engines();
    }

    /// Asks the thread to stop.
    pub fn stop(&self) {
        self.end(Ok(()));
    }

    /// Has the thread end with an outcome; an error ends the engine.
    fn end(&self, outcome: Result<()>) {
        if let Some(stop) = self.stop.borrow_mut().take() {
            let _ = stop.send(outcome);
        }
    }

    /// Carries out an operation of context 0, whoever asks for it.
    pub fn execute(self: Rc<Self>, opcode: Opcode, body: Vec<u8>) -> LocalBoxFuture<'static, Result<Vec<u8>>> {
        Box::pin(async move {
            let served_early = matches!(opcode, Opcode::RankInfo | Opcode::GroupMap | Opcode::GroupMapFetch);
            if !served_early && !self.up.get() {
                return Err(Der::INPROGRESS.err("the engine is not up yet; daos_server has not released it"));
            }
            self.check_open(opcode)?;
            match opcode {
                Opcode::RankInfo => encode(self.rank_info(&wire::decode(&body)?)),
                Opcode::GroupMap => encode(Ok(self.learn_group(wire::decode(&body)?))),
                Opcode::GroupMapFetch => encode(Ok(self.whole_group())),
                Opcode::Relay => encode(self.relay_here(wire::decode(&body)?).await),
                Opcode::Swim => encode(self.hear_swim(&wire::decode(&body)?)),
                Opcode::Debug => encode(self.debug(wire::decode(&body)?).await),
                Opcode::PoolFind => encode(self.pool_find(wire::decode(&body)?).await),
                Opcode::PoolList => encode(self.pool_list(wire::decode(&body)?).await),
                Opcode::TargetCreate => encode(self.target_create(wire::decode(&body)?).await),
                Opcode::TargetDestroy => encode(self.target_destroy(wire::decode(&body)?).await),
                Opcode::MgmtForward => encode(crate::drpc::mgmt::forwarded(&self, wire::decode(&body)?).await),
                Opcode::PoolTargetQuery => encode(self.target_space(wire::decode(&body)?).await),
                Opcode::PoolHandleRevoke => encode(self.handle_revoke(wire::decode(&body)?).await),
                Opcode::ContTargetHistory => encode(self.cont_history(wire::decode(&body)?).await),
                Opcode::PoolReplicas => encode(self.learn_replicas(wire::decode(&body)?).await),
                Opcode::PoolMapPush => encode(self.learn_pool_map(wire::decode(&body)?).await),
                Opcode::ContTargetDestroy => encode(self.cont_target_destroy(wire::decode(&body)?).await),
                _ => pool::execute(&self, opcode, &body).await,
            }
        })
    }

    fn rank_info(&self, request: &RankInfoRequest) -> Result<RankInfoReply> {
        if !request.system.is_empty() && request.system != self.system {
            let message = format!("this engine belongs to system {:?}, not {:?}", self.system, request.system);
            return Err(Der::INVAL.err(message));
        }
        let context_uris = self.uris.borrow().clone();
        Ok(RankInfoReply { rank: self.rank.get(), incarnation: self.incarnation, context_uris })
    }

    /// The pool service of a pool whose leading replica is here.
    ///
    /// # Errors
    /// As [`Service::replica`]; `NOTLEADER`: another leads, or none yet.
    pub fn pool(&self, pool: Uuid) -> Result<Rc<PoolService>> {
        let replica = self.replica(pool)?;
        match replica.leads() && replica.is_founded() {
            true => Ok(replica),
            false => Err(Der::NOTLEADER.err(format!("rank {} doesn't lead the service of pool {pool}", self.rank()))),
        }
    }

    /// The replica of a pool's service that is here.
    ///
    /// # Errors
    /// `NONEXIST`: no such pool on this rank; `NOTREPLICA`: its service is elsewhere; why it is out of service.
    pub fn replica(&self, pool: Uuid) -> Result<Rc<PoolService>> {
        match self.pools.borrow().get(&pool) {
            Some(Ok(service)) => Ok(service.clone()),
            Some(Err(error)) => Err(error.clone()),
            None => match self.records.borrow().get(&pool) {
                Some(record) => {
                    let ranks = &record.service_ranks;
                    Err(Der::NOTREPLICA.err(format!("the service of pool {pool} is on ranks {ranks:?}")))
                }
                None => Err(Der::NONEXIST.err(format!("pool {pool} is not on rank {}", self.rank.get()))),
            },
        }
    }

    /// Puts a pool service in place.
    pub fn add_pool(&self, pool: Uuid, service: Result<Rc<PoolService>>) {
        if let Err(error) = &service {
            tracing::error!("the service of pool {pool} is out of service: {error}");
        }
        self.pools.borrow_mut().insert(pool, service);
    }

    /// The engine's directory.
    pub fn storage(&self) -> &Storage {
        &self.storage
    }
}

/// Encodes an outcome.
///
/// # Errors
/// The outcome's error.
pub fn encode<T: Serialize>(outcome: Result<T, Error>) -> Result<Vec<u8>> {
    wire::encode(&outcome?)
}
