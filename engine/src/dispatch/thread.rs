//! Start and stop of the service thread.

use super::requests::{accept, execute};
use crate::membership::cluster::{Cluster, Loopback};
use crate::membership::liveness::Membership;
use crate::membership::swim::Timing;
use crate::node::conditions::Conditions;
use crate::node::server_client::ServerClient;
use crate::node::service_disk::ServiceDisk;
use crate::node::state::Node;
use crate::node::{devices, self_heal};
use crate::service::state::Service;
use crate::shards::state::RankPools;
use daos_common::{Der, Rank, Result};
use daos_datapath::runtime::clock::{Clock, host_time};
use daos_datapath::runtime::lease::ReadLease;
use daos_datapath::runtime::mailbox::{Inbox, Remote, mailbox};
use daos_datapath::storage::directory::Storage;
use daos_datapath::storage::tier::Tiers;
use daos_datapath::telemetry::DeviceMetrics;
use daos_datapath::telemetry::{Counters, Deaths};
use daos_datapath::telemetry::{Gauge, Metrics};
use daos_fabric::{Endpoint, FabricConfig, Runtime, Task};
use daos_vos::Durability;
use futures_channel::oneshot;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// What the service thread is started with.
pub struct ServiceSetup {
    /// Name of the system.
    pub system: String,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// The engine's directory.
    pub storage: Storage,
    /// The file system under it.
    pub service_disk: Arc<dyn ServiceDisk>,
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
    pub lease: Arc<ReadLease>,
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
    let _ = ready.send(Ok(ServiceReady { uri: service.node.runtime.endpoint().uri(), remote }));
    let runtime = service.node.runtime.clone();
    let outcome = runtime.block_on(async {
        let outcome = stopped.await;
        drop(serving);
        // What is not durable yet was not answered, and ends with the process.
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
        let runtime = service.node.runtime.clone();
        service.node.uris.borrow_mut().push(runtime.endpoint().uri());
        runtime.spawn(inbox.serve(service.clone(), runtime.clone())).detach();
        let accepting = runtime.spawn(accept(service.clone()));
        let watching = runtime.spawn(devices::watch(Rc::downgrade(&service.node), runtime.clone(), devices));
        Ok(Opened { service, remote, stopped, serving: vec![accepting, watching] })
    }
}

/// A number for this start of the engine. It only has to differ from the last; older releases expect the time of day, like an epoch.
fn new_incarnation() -> u64 {
    match host_time() {
        0 => SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64,
        time => time,
    }
}

type Parts = (Rc<Service>, Remote<Service>, Inbox<Service>, oneshot::Receiver<Result<()>>);

fn open(setup: ServiceSetup, endpoint: Endpoint) -> Result<Parts> {
    let runtime = Runtime::new(endpoint)?;
    let (remote, inbox) = mailbox(&runtime);
    let (stop, stopped) = oneshot::channel();
    let node = Rc::new(Node {
        home: runtime.remote_waker(),
        runtime,
        incarnation: new_incarnation(),
        clock: setup.clock,
        server: setup.server,
        timeout: setup.timeout,
        system: setup.system,
        durability: setup.durability,
        rank_gauge: setup.rank,
        pool_metrics: setup.pool_metrics,
        conditions: Conditions::default(),
        move_failure: RefCell::default(),
        storage: Arc::new(setup.storage),
        service_disk: setup.service_disk,
        tier: RefCell::new(setup.tier),
        targets: RefCell::default(),
        uris: RefCell::default(),
        rank: Cell::new(Rank::NONE),
        closed: Cell::new(false),
        self_heal: self_heal::SelfHeal::default(),
        stop: RefCell::new(Some(stop)),
    });
    let service = Rc::new_cyclic(|service: &std::rc::Weak<Service>| {
        let service = service.clone();
        let loopback: Loopback = Box::new(move |opcode, body| match service.upgrade() {
            Some(service) => execute(service, opcode, body),
            None => Box::pin(async { Err(Der::SHUTDOWN.err("the engine is stopping")) }),
        });
        let membership = Membership::new(setup.swim, setup.seed, setup.lease);
        let (group, tree, records, maps, up, pools, changing) = Default::default();
        let cluster = Rc::new(Cluster {
            node: node.clone(),
            group,
            tree,
            routes: Default::default(),
            membership,
            deaths: setup.deaths,
            loopback,
        });
        let shards = Rc::new(RankPools { node: node.clone(), cluster: cluster.clone(), records, maps });
        Service {
            node,
            cluster,
            shards,
            counters: setup.counters,
            up,
            pools,
            changing,
            creations: Default::default(),
            outages: RefCell::default(),
        }
    });
    Ok((service, remote, inbox, stopped))
}
