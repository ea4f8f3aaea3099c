//! The system: engines that start, die, stand still and come back, and all that turns them.

use crate::enclosure::{Enclosure, Tier};
use crate::host::Host;
use crate::management::{Management, SYSTEM};
use crate::os;
use crate::service_store::ServiceStore;
use crate::ssd::Ssd;
use daos_common::{Der, Epoch, Result};
use daos_datapath::dispatch::supervision;
use daos_datapath::dispatch::thread::{TargetReady, TargetSetup};
use daos_datapath::runtime::clock::{self, Clock};
use daos_datapath::runtime::lease::ReadLease;
use daos_datapath::storage::directory::Storage;
use daos_datapath::storage::media::WalStores;
use daos_datapath::storage::tier::Owner;
use daos_datapath::telemetry::Telemetry;
use daos_datapath::xstream::state::Target;
use daos_engine::dispatch::link;
use daos_engine::dispatch::thread::Opened;
use daos_engine::dispatch::thread::ServiceSetup;
use daos_engine::membership::swim::Timing;
use daos_engine::mgmt::calls;
use daos_engine::node::server_client::{Caller, ServerClient};
use daos_engine::service::state::Service;
use daos_fabric::{MemoryConfig, MemoryNetwork, Runtime};
use daos_proto::drpc::{Listener, Method, Server};
use daos_proto::{Message, mgmt};
use daos_server::system::membership;
use daos_server::system::state::State;
use daos_vos::Durability;
use daos_wire::shards::Condition;
use futures_util::FutureExt;
use futures_util::future::{Either, select};
use rand::rngs::StdRng;
use std::cell::{Cell, RefCell, RefMut};
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tempfile::TempDir;
use uuid::Uuid;

/// Targets of each engine.
pub const TARGETS: u32 = 2;
/// Replicas of the management service.
pub const MANAGEMENT_REPLICAS: usize = 3;
/// Between an engine's end and its next start.
const RESTART: Duration = Duration::from_millis(300);
/// How far wall clocks are apart at most: a little less than the system bears.
pub const CLOCKS_APART: Duration = Duration::from_millis(900);
/// Limit of a request between engines.
const TIMEOUT: Duration = Duration::from_secs(20);

/// How names of directories begin, before the number of the process.
const LEFTOVER: &str = "daos_sim-";

/// An engine that runs.
struct Life {
    incarnation: u64,
    service: Rc<Service>,
    targets: Vec<Rc<Target>>,
    caller: RefCell<Caller>,
    stopped: RefCell<futures_util::future::LocalBoxFuture<'static, ()>>,
    /// Names of its endpoints.
    names: Vec<String>,
    _telemetry: Telemetry,
}

/// What a host has of its own. A change counts from its next start.
#[derive(Clone, Default)]
pub(crate) struct Profile {
    /// If not as many as the others.
    pub(crate) targets: Option<u32>,
    pub(crate) fault_path: String,
    /// Appended to its addresses.
    pub(crate) subnet: String,
}

/// An engine's place in the system.
struct Seat {
    profile: RefCell<Profile>,
    directory: PathBuf,
    /// One for each target with MD-on-SSD; none with persistent memory.
    ssds: Vec<Ssd>,
    /// Block tiers, in the place of those.
    enclosure: Option<Enclosure>,
    service_store: ServiceStore,
    life: RefCell<Option<Rc<Life>>>,
    lives: Cell<u32>,
    /// Its process is stopped (SIGSTOP).
    stands_still: Cell<bool>,
    /// It is not started again.
    kept_down: Cell<bool>,
    /// It hears nothing of other hosts, nor does the daos_server beside it; clients reach it.
    cut_off: Cell<bool>,
    /// How far its wall clock is ahead of those that are most behind.
    ahead: Cell<Duration>,
    /// Seconds by which that is wrong besides.
    step_s: Cell<i64>,
}

impl Seat {
    fn service(&self) -> Option<Rc<Service>> {
        self.life.borrow().as_ref().map(|life| life.service.clone())
    }
}

impl Seat {
    /// Whether the management service's word comes here.
    fn hears(&self) -> bool {
        !self.stands_still.get() && !self.cut_off.get()
    }
}

/// A system.
pub struct World {
    /// The network.
    pub network: MemoryNetwork,
    /// For whoever tells the run: sleeping, and the time.
    pub narrator: Runtime,
    directory: TempDir,
    pub(crate) targets: u32,
    /// The management service.
    pub management: Management,
    host: Arc<Host>,
    seats: Vec<Seat>,
    clients: RefCell<Vec<Runtime>>,
    next_fault: Cell<Duration>,
    /// Containers that clients make from now on are classic, whatever the pool allows.
    pub makes_classic_containers: Cell<bool>,
    /// Senders and receivers between which nothing passes, also after their restarts.
    broken_links: RefCell<Vec<(u32, u32)>>,
    _servers: Vec<Server>,
}

/// Where engines have their files: in memory, where there is a place for it.
fn folder() -> PathBuf {
    Some(PathBuf::from("/dev/shm")).filter(|path| path.is_dir()).unwrap_or_else(std::env::temp_dir)
}

/// Removes the files of simulators that were killed: up to 2 GB of memory each.
pub fn remove_leftovers() {
    let is_left = |name: &str| {
        let process = name.strip_prefix(LEFTOVER).and_then(|rest| rest.split('-').next());
        process.is_some_and(|process| !Path::new("/proc").join(process).exists())
    };
    for entry in folder().read_dir().into_iter().flatten().flatten() {
        if entry.file_name().to_str().is_some_and(is_left) {
            // Another simulator may be faster.
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

/// Name of a client's endpoint.
pub fn client_name(number: u32) -> String {
    format!("client{number}")
}

impl World {
    /// Places for so many engines; none runs. Under four seeds of seven they have MD-on-SSD, else persistent memory.
    ///
    /// # Errors
    /// What making files and sockets says.
    pub fn new(seed: u64, engines: u32) -> Result<World> {
        let (delay_max, grain) = (Duration::from_millis(2), Duration::from_micros(20));
        let world = World::on(MemoryConfig { seed, delay_max, grain, ..Default::default() }, engines)?;
        let flush_time = |number: u64| Duration::from_micros(100 << ((seed + number) % 6));
        Ok(if seed % 7 >= 3 { world.with_ssds(flush_time) } else { world })
    }

    /// Gives every target an SSD for its metadata, with a flush time by its number in the system.
    #[must_use]
    pub fn with_ssds(mut self, flush_time: impl Fn(u64) -> Duration) -> World {
        let mut ssds = (0..).map(|number| Ssd::new(flush_time(number)));
        self.seats.iter_mut().for_each(|seat| seat.ssds = ssds.by_ref().take(self.targets as usize).collect());
        self
    }

    /// Gives every engine so many targets, on block tiers.
    ///
    /// # Errors
    /// What writing their configuration says.
    pub fn with_devices(mut self, targets: u32, tiers: &[Tier], random: &mut StdRng) -> Result<World> {
        self.targets = targets;
        // The default of real clients, which is longer than that of devices.
        self.set_client_timeout(Duration::from_secs(60));
        for seat in &mut self.seats {
            (seat.ssds, seat.enclosure) = (Vec::new(), Some(Enclosure::new(&seat.directory, tiers, random)?));
        }
        Ok(self)
    }

    /// Sets the `crt_timeout` of clients that connect from now on.
    pub(crate) fn set_client_timeout(&self, timeout: Duration) {
        self.host.timeout_s.store(timeout.as_secs() as u32, std::sync::atomic::Ordering::Relaxed);
    }

    /// The block devices of a rank, if it has some.
    pub fn enclosure(&self, rank: u32) -> Option<&Enclosure> {
        self.seats[rank as usize].enclosure.as_ref()
    }

    /// Has a rank report this fault domain from its next start on.
    pub fn set_fault_path(&self, rank: u32, path: String) {
        self.profile(rank).fault_path = path;
    }

    pub(crate) fn profile(&self, rank: u32) -> RefMut<'_, Profile> {
        self.seats[rank as usize].profile.borrow_mut()
    }

    /// Places for so many engines with persistent memory, on a network of this kind.
    ///
    /// # Errors
    /// As [`World::new`].
    pub fn on(config: MemoryConfig, engines: u32) -> Result<World> {
        let folder = folder();
        let directory =
            tempfile::Builder::new().prefix(&format!("{LEFTOVER}{}-", std::process::id())).tempdir_in(folder)?;
        World::over(config, directory, engines, TARGETS, MANAGEMENT_REPLICAS)
    }

    /// Places for so many engines with so many targets each, and so many replicas of the management service, on a network of
    /// this kind; their files are in `directory`.
    ///
    /// # Errors
    /// As [`World::new`].
    pub fn over(
        config: MemoryConfig,
        directory: TempDir,
        engines: u32,
        targets: u32,
        replicas: usize,
    ) -> Result<World> {
        let network = MemoryNetwork::new(config);
        let management = Management::new(&network, directory.path(), replicas)?;
        let host = Arc::new(Host::new(management.replicas.clone()));
        let serve = |name: &str| {
            let listener = Listener::bind(directory.path().join(name), 0o600)?;
            Server::start(listener, host.clone(), name)
        };
        let servers = vec![serve("daos_server.sock")?, serve("daos_agent.sock")?];
        let seat = |rank: u32| {
            let directory = directory.path().join(rank.to_string());
            std::fs::create_dir(&directory)?;
            let ahead = Duration::from_millis(u64::from(rank) * 37 % 200);
            Ok(Seat {
                profile: RefCell::default(),
                directory,
                ssds: Vec::new(),
                enclosure: None,
                service_store: ServiceStore::default(),
                life: RefCell::default(),
                lives: Cell::new(0),
                stands_still: Cell::new(false),
                kept_down: Cell::new(false),
                cut_off: Cell::new(false),
                ahead: Cell::new(ahead),
                step_s: Cell::new(0),
            })
        };
        Ok(World {
            narrator: Runtime::new(network.open("narrator")?)?,
            seats: (0..engines).map(seat).collect::<Result<_>>()?,
            network,
            targets,
            management,
            host,
            clients: RefCell::default(),
            next_fault: Cell::default(),
            makes_classic_containers: Cell::default(),
            broken_links: RefCell::default(),
            _servers: servers,
            directory,
        })
    }

    /// Where the socket of the agent is.
    pub fn agent(&self) -> &Path {
        self.directory.path()
    }

    /// Where the files of a rank's engine are.
    pub fn storage(&self, rank: u32) -> &Path {
        &self.seats[rank as usize].directory
    }

    /// The disk under a rank's pool services.
    pub fn service_store(&self, rank: u32) -> &ServiceStore {
        &self.seats[rank as usize].service_store
    }

    /// The service of a rank's engine, if it runs.
    pub fn service(&self, rank: u32) -> Option<Rc<Service>> {
        self.seats.get(rank as usize)?.service()
    }

    /// Has a client's runtime turned with the others.
    pub fn add_client(&self, runtime: Runtime) {
        self.clients.borrow_mut().push(runtime);
    }

    /// Number of engines.
    pub fn engines(&self) -> u32 {
        self.seats.len() as u32
    }

    /// As [`World::tell`], with [`World::manage`] running beside it.
    ///
    /// # Errors
    /// As [`World::tell`], and the run's own.
    pub fn tell_managed<T>(&self, run: impl Future<Output = Result<T>>) -> Result<T> {
        self.tell(async {
            match select(pin!(run), pin!(self.manage())).await {
                Either::Left((outcome, _)) => outcome,
                Either::Right(((), _)) => Err(Der::MISC.err("nobody manages the system")),
            }
        })?
    }

    /// Turns all that runs until `story` ends.
    ///
    /// # Errors
    /// `TIMEDOUT`: everything waits, and nothing is on its way.
    pub fn tell<F: Future>(&self, story: F) -> Result<F::Output> {
        let mut story = pin!(story);
        let mut task = Context::from_waker(Waker::noop());
        loop {
            let now = self.network.elapsed();
            os::set_time(now, CLOCKS_APART / 2);
            if let Poll::Ready(output) = story.as_mut().poll(&mut task) {
                return Ok(output);
            }
            let clients = [self.clients.borrow().clone(), self.management.runtimes()].concat();
            let mut turning: Vec<&Runtime> = clients.iter().chain([&self.narrator]).collect();
            let mut happened: usize = turning.iter().map(|runtime| runtime.turn()).sum();
            let running = self.seats.iter().filter(|seat| !seat.stands_still.get());
            let lives: Vec<(&Seat, Rc<Life>)> =
                running.filter_map(|seat| Some((seat, seat.life.borrow().clone()?))).collect();
            for (seat, life) in &lives {
                os::set_time(now, seat.ahead.get());
                os::step_wall_clock(seat.step_s.get());
                let runtimes = life.targets.iter().map(|target| &target.runtime).chain([&life.service.node.runtime]);
                let begun = turning.len();
                turning.extend(runtimes);
                happened += turning[begun..].iter().map(|runtime| runtime.turn()).sum::<usize>();
                let reports = self.host.events().len();
                happened += life.caller.borrow_mut().serve_waiting();
                if seat.cut_off.get() {
                    self.host.events().truncate(reports);
                }
            }
            os::set_time(now, CLOCKS_APART / 2);
            if happened == 0 && !self.network.pass_time(&turning) {
                return Err(Der::TIMEDOUT.err("everything waits and nothing is on its way"));
            }
        }
    }

    /// Waits.
    pub async fn sleep(&self, time: Duration) {
        self.narrator.sleep(time).await;
    }

    /// Starts the engine of a rank, which joins the system.
    ///
    /// # Errors
    /// What the engine says.
    pub async fn start(&self, rank: u32) -> Result<()> {
        let service = self.open(rank).await?;
        self.join(rank, &service).await?;
        self.send_group_map().await;
        let _ = calls::call(&service, Method::SetUp, &mgmt::DaosResp::default().encode_to_vec()).await;
        Ok(())
    }

    /// Starts the engine of a rank, and leaves it to the caller to have it join.
    pub(crate) async fn open(&self, rank: u32) -> Result<Rc<Service>> {
        let seat = &self.seats[rank as usize];
        let number = seat.lives.get();
        seat.lives.set(number + 1);
        let count = self.profile(rank).targets.unwrap_or(self.targets);
        let owner = Owner { system: SYSTEM.into(), engine: Uuid::from_u128(u128::from(rank) + 1), targets: count };
        let tier = seat.enclosure.as_ref().map(|enclosure| enclosure.open(&owner)).transpose()?.flatten();
        let storage = Storage::open(&seat.directory, &seat.directory)?;
        let (server, mut callers) = ServerClient::new(self.directory.path());
        let (clock, telemetry) = (Arc::new(Clock::new(clock::DEFAULT_MAX_JUMP)), Telemetry::private(count));
        let lease = Arc::new(ReadLease::alone());
        let setup = ServiceSetup {
            system: SYSTEM.into(),
            clock: clock.clone(),
            storage,
            service_disk: Arc::new(seat.service_store.clone()),
            tier: tier.clone(),
            durability: Durability::Power,
            server,
            timeout: TIMEOUT,
            swim: Timing::default(),
            lease: lease.clone(),
            seed: Uuid::new_v4().as_u64_pair().0,
            counters: Arc::new(telemetry.counters(None)),
            rank: telemetry.rank(),
            deaths: telemetry.deaths(),
            pool_metrics: telemetry.pools(),
            devices: Vec::new(),
        };
        let mut names = vec![format!("rank{rank}{}", self.profile(rank).subnet)];
        os::step_wall_clock(seat.step_s.get());
        let Opened { service, remote, stopped, serving } = Opened::new(setup, self.network.open(&names[0])?)?;
        os::step_wall_clock(0);
        serving.into_iter().for_each(daos_fabric::Task::detach);
        let (mut targets, mut ready) = (Vec::new(), Vec::new());
        for index in 0..count {
            let setup = TargetSetup {
                index,
                clock: clock.clone(),
                tier: tier.clone(),
                wal_stores: seat.ssds.get(index as usize).map(|ssd| Box::new(ssd.clone()) as Box<dyn WalStores>),
                durability: Durability::Power,
                memory: seat.directory.clone(),
                counters: Arc::new(telemetry.counters(Some(index))),
                updates: telemetry.requests("update", index),
                fetches: telemetry.requests("fetch", index),
                pool_metrics: telemetry.pools(),
                aggregation_gap: Duration::from_secs(20),
                lease: lease.clone(),
            };
            names.push(format!("rank{rank}-target{index}-life{number}"));
            let opened =
                daos_datapath::dispatch::thread::Opened::new(setup, self.network.open(&names[index as usize + 1])?)?;
            opened.serving.into_iter().for_each(daos_fabric::Task::detach);
            link::connect(&opened.target, remote.clone());
            ready.push(TargetReady { uri: opened.target.runtime.endpoint().uri(), remote: opened.remote });
            targets.push(opened.target);
        }
        service.node.set_targets(ready);
        let life = Rc::new(Life {
            incarnation: service.node.incarnation,
            service: service.clone(),
            targets,
            caller: RefCell::new(callers.remove(0)),
            stopped: RefCell::new(stopped.map(drop).boxed_local()),
            names,
            _telemetry: telemetry,
        });
        seat.life.replace(Some(life));
        self.cut_broken_links();
        service.open_pools().await?;
        Ok(service)
    }

    /// Makes an engine a member, and tells it its rank. Ranks are given in the order of the first joins.
    pub(crate) async fn join(&self, rank: u32, service: &Rc<Service>) -> Result<()> {
        let (uri, incarnation) = (service.node.runtime.endpoint().uri(), service.node.incarnation);
        let Profile { targets, fault_path: srv_fault_domain, subnet } = self.profile(rank).clone();
        let nctxs = 1 + targets.unwrap_or(self.targets);
        let request = mgmt::JoinReq { rank: u32::MAX, uri, incarnation, nctxs, srv_fault_domain, ..Default::default() };
        let (uuid, address) = (Uuid::from_u128(u128::from(rank) + 1), format!("host{rank}{subnet}:1"));
        let join =
            |state: &State| membership::on_join(state, &request, (uuid, &address), rank == 0, !subnet.is_empty());
        let state = self.management.commit(&self.narrator, join).await?;
        assert_eq!(state.member_by_uuid(uuid).map(|member| member.rank), Some(rank), "engines first start in order");
        let request = mgmt::SetRankReq { rank, map_version: state.map_version, ..Default::default() };
        let _ = calls::call(service, Method::SetRank, &request.encode_to_vec()).await;
        Ok(())
    }

    /// The system database.
    pub fn state(&self) -> Arc<State> {
        self.management.replicas.state()
    }

    /// The pool with this label.
    pub(crate) fn pool(&self, label: &str) -> Option<Uuid> {
        self.state().pool_by_label(label).map(|pool| pool.uuid)
    }

    /// The group map as daos_server sends it.
    pub(crate) fn group_map(&self) -> mgmt::GroupUpdateReq {
        membership::group_map(&self.state())
    }

    /// Tells every engine that answers the group map.
    pub(crate) async fn send_group_map(&self) {
        let request = self.group_map().encode_to_vec();
        for seat in self.seats.iter().filter(|seat| seat.hears()) {
            let service = seat.service();
            if let Some(service) = service {
                let _ = calls::call(&service, Method::GroupUpdate, &request).await;
            }
        }
    }

    /// Whether all engines run, hear the others and are in the system.
    pub fn all_run(&self) -> bool {
        let runs = |seat: &Seat| seat.life.borrow().is_some() && seat.hears();
        self.seats.iter().all(runs) && self.state().group().count() == self.seats.len()
    }

    /// Whether all engines run, and the shards of a pool serve on all targets.
    pub fn all_serve(&self, label: &str) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let serves = |target: &Rc<Target>| {
            target
                .shards
                .get(pool)
                .is_ok_and(|shard| supervision::report(target, &shard).condition == Condition::Serving)
        };
        self.all_run()
            && self
                .seats
                .iter()
                .filter_map(|seat| seat.life.borrow().clone())
                .all(|life| life.targets.iter().all(serves))
    }

    /// Waits until a rank is in the midst of getting a pool's shards; `None` if none is `within` this time.
    pub async fn filling(&self, label: &str, within: Duration) -> Option<u32> {
        let pool = self.pool(label)?;
        let until = self.network.elapsed() + within;
        let is_filled = |target: &Rc<Target>| {
            target
                .shards
                .rebuilt(pool, target.runtime.now())
                .is_ok_and(|progress| progress.objects > 0 && progress.done_permille < 1000)
        };
        while self.network.elapsed() < until {
            let is_in_midst = |rank: &u32| {
                let life = self.seats[*rank as usize].life.borrow();
                life.as_ref().is_some_and(|life| life.targets.iter().any(is_filled))
            };
            if let Some(rank) = (0..self.engines()).find(is_in_midst) {
                return Some(rank);
            }
            self.sleep(Duration::from_micros(500)).await;
        }
        None
    }

    /// The oldest version of a pool's map that a running target works by.
    pub fn oldest_map(&self, label: &str) -> u32 {
        let Some(pool) = self.pool(label) else { return 0 };
        let version = |target: &Rc<Target>| target.shards.get(pool).map_or(0, |share| share.map.version());
        let lives = self.seats.iter().filter_map(|seat| seat.life.borrow().clone());
        lives.flat_map(|life| life.targets.iter().map(version).collect::<Vec<_>>()).min().unwrap_or_default()
    }

    /// Whether shards of a pool are moving, by the map of any running target that is in service.
    pub fn is_moving(&self, label: &str) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let is_moving = |target: &Rc<Target>| {
            target.shards.get(pool).is_ok_and(|shard| {
                shard.map.is_moving() && target.own_state(&shard).is_some_and(|state| state.in_service())
            })
        };
        self.seats.iter().filter_map(|seat| seat.life.borrow().clone()).any(|life| life.targets.iter().any(is_moving))
    }

    /// Objects that a rank's targets got from others since it was started.
    pub fn filled(&self, label: &str, rank: u32) -> u64 {
        let Some(pool) = self.pool(label) else { return 0 };
        let life = self.seats[rank as usize].life.borrow();
        let targets = life.iter().flat_map(|life| &life.targets);
        targets
            .filter_map(|target| target.shards.rebuilt(pool, target.runtime.now()).ok())
            .map(|progress| progress.objects)
            .sum()
    }

    /// The store of a pool on the first target of a running engine.
    pub fn store(&self, label: &str, rank: u32) -> Option<daos_vos::VosPool> {
        let life = self.seats[rank as usize].life.borrow().clone()?;
        Some(life.targets.first()?.shards.get(self.pool(label)?).ok()?.store().ok()?.vos.clone())
    }

    /// Ranks that are up and have a replica of a pool's service.
    pub fn replicas(&self, label: &str) -> Vec<u32> {
        let Some(pool) = self.pool(label) else { return Vec::new() };
        let has_one = |rank: &u32| self.service(*rank).is_some_and(|service| service.replica(pool).is_ok());
        (0..self.engines()).filter(has_one).collect()
    }

    /// Kills an engine (SIGKILL).
    pub fn kill(&self, rank: u32) {
        let seat = &self.seats[rank as usize];
        seat.stands_still.set(false);
        let Some(life) = seat.life.take() else { return };
        for name in &life.names {
            let _ = self.network.crash(name);
        }
        life.targets.iter().for_each(|target| target.close());
        life.service.close();
    }

    /// Ends an engine with its host's power: what it had not flushed is lost, or parts of it.
    ///
    /// # Errors
    /// What reading and writing its files says.
    pub fn cut_power(&self, rank: u32, random: &mut StdRng) -> Result<()> {
        self.kill(rank);
        self.enclosure(rank).iter().flat_map(|it| it.devices()).for_each(|device| device.lose_power());
        self.service_store(rank).lose_power(random)?;
        crate::disk::lose_power(&self.seats[rank as usize].directory, random)
    }

    /// Sets a rank's wall clock: `ahead` of the one that is most behind, up to [`CLOCKS_APART`].
    pub fn set_clock(&self, rank: u32, ahead: Duration) {
        self.seats[rank as usize].ahead.set(ahead);
    }

    /// Has a rank's wall clock be wrong by so many seconds; 0 corrects it.
    pub fn step_clock(&self, rank: u32, step_s: i64) {
        self.seats[rank as usize].step_s.set(step_s);
    }

    /// Sets the time that a running engine makes its epochs from.
    pub fn set_engine_time(&self, rank: u32, time: Epoch) {
        self.service(rank).inspect(|service| service.node.clock.set(time));
    }

    /// Pauses a rank's virtual machine for whole seconds, which its wall clock and its engine's clock don't count.
    pub async fn pause_host(&self, rank: u32, pause: Duration) {
        let time = self.service(rank).and_then(|service| service.node.clock.time());
        self.stand_still(rank, true);
        self.sleep(pause).await;
        time.inspect(|time| self.set_engine_time(rank, *time));
        self.step_clock(rank, -(pause.as_secs() as i64));
        self.stand_still(rank, false);
    }

    /// Stops an engine's process, or lets it go on (SIGSTOP, SIGCONT).
    pub fn stand_still(&self, rank: u32, still: bool) {
        self.seats[rank as usize].stands_still.set(still);
    }

    /// Has an engine that ended stay away, or lets it be started again.
    pub fn keep_down(&self, rank: u32, down: bool) {
        self.seats[rank as usize].kept_down.set(down);
    }

    /// Lets clients know when the next fault comes.
    pub fn announce_fault(&self, pause: Duration) {
        self.next_fault.set(self.network.elapsed() + pause);
    }

    /// When the next fault comes; past if none is known.
    pub fn next_fault(&self) -> Duration {
        self.next_fault.get()
    }

    /// Cuts a rank's host off from all others, until [`World::heal`], and with it a client.
    pub fn cut_off(&self, rank: u32, client: u32) {
        self.seats[rank as usize].cut_off.set(true);
        for other in (0..self.engines()).filter(|other| *other != rank) {
            self.cut(rank, other);
            self.cut_client(client, other);
        }
    }

    /// Ends every cut.
    pub fn heal(&self) {
        self.seats.iter().for_each(|seat| seat.cut_off.set(false));
        self.broken_links.take();
        self.network.heal();
    }

    /// Lets nothing pass between two engines.
    pub fn cut(&self, a: u32, b: u32) {
        self.cut_names(&self.names(a), &self.names(b));
    }

    /// Lets nothing pass between a client and an engine.
    pub fn cut_client(&self, client: u32, rank: u32) {
        self.cut_names(&[client_name(client)], &self.names(rank));
    }

    /// As [`World::cut`], but it outlasts restarts.
    pub fn break_link(&self, a: u32, b: u32) {
        self.break_one_way(a, b);
        self.break_one_way(b, a);
    }

    /// As [`World::break_link`], in one direction.
    pub fn break_one_way(&self, from: u32, to: u32) {
        self.broken_links.borrow_mut().push((from, to));
        self.cut_broken_links();
    }

    fn cut_broken_links(&self) {
        for &(from, to) in self.broken_links.borrow().iter() {
            for sender in self.names(from) {
                self.names(to).iter().try_for_each(|to| self.network.cut_one_way(&sender, to)).expect("open endpoints");
            }
        }
    }

    fn cut_names(&self, some: &[String], others: &[String]) {
        for (a, b) in some.iter().flat_map(|a| others.iter().map(move |b| (a, b))) {
            // One that isn't there can't be reached anyway.
            let _ = self.network.cut(a, b);
        }
    }

    /// Names of an engine's endpoints.
    fn names(&self, rank: u32) -> Vec<String> {
        self.seats[rank as usize].life.borrow().as_ref().map(|life| life.names.clone()).unwrap_or_default()
    }

    /// The part of each host's daos_server: passes RAS events on to the management service, and starts engines again that have ended.
    pub async fn manage(&self) {
        loop {
            self.sleep(Duration::from_millis(100)).await;
            let (events, before) = (std::mem::take(&mut *self.host.events()), self.state());
            for event in events.iter().filter(|event| membership::CHANGING_EVENTS.contains(&event.id)) {
                let changed = self.management.commit(&self.narrator, |state| membership::on_event(state, event)).await;
                changed.expect("engines send well-formed events");
            }
            if self.state().map_version != before.map_version {
                self.send_group_map().await;
            }
            for rank in 0..self.engines() {
                let seat = &self.seats[rank as usize];
                let ended = match seat.life.borrow().as_ref() {
                    Some(life) => life.stopped.borrow_mut().as_mut().now_or_never().is_some(),
                    None => true,
                };
                if ended && !seat.kept_down.get() {
                    self.kill(rank);
                    self.sleep(RESTART).await;
                    if let Err(error) = self.start(rank).await {
                        println!("rank {rank} doesn't start: {error}");
                    }
                }
            }
            // One that was excluded while it stood still hears of it when it goes on.
            let outsider = |rank: &u32| {
                let seat = &self.seats[*rank as usize];
                let incarnation = seat.life.borrow().as_ref().map(|life| life.incarnation);
                seat.hears()
                    && incarnation.is_some_and(|now| {
                        !self.state().group().any(|member| (member.rank, member.incarnation) == (*rank, now))
                    })
            };
            if (0..self.engines()).any(|rank| outsider(&rank)) {
                self.send_group_map().await;
            }
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        (0..self.engines()).for_each(|rank| self.kill(rank));
        self.clients.borrow().iter().for_each(Runtime::cancel_tasks);
        self.narrator.cancel_tasks();
    }
}
