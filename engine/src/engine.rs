//! Start, watch and stop of the engine.
//!
//! Start: take the storage, open the data tier, open the fabric contexts (a thread each), open the pools, listen for
//! daos_server, tell it. What fails before that ends the process with a message; afterwards only a panic or the end of
//! a thread does.

use crate::dispatch::thread::{ServiceReady, ServiceSetup};
use crate::dispatch::watchdog::{TargetDevices, Watchdog, Watched};
use crate::dispatch::{link, thread};
use crate::mgmt::listener;
use crate::node::server_client::ServerClient;
use crate::node::service_disk::HostDisk;
use crate::process::cli::Options;
use crate::process::cores::Cores;
use crate::process::environment::Environment;
use crate::process::watch::{Event, Signals};
use crate::process::{cores, environment};
use crate::service::state::Service;
use daos_common::{Der, Error, Result};
use daos_datapath::dispatch::thread::{TargetReady, TargetSetup};
use daos_datapath::runtime::clock::Clock;
use daos_datapath::runtime::faults;
use daos_datapath::runtime::lease::ReadLease;
use daos_datapath::runtime::mailbox::Remote;
use daos_datapath::storage::directory::Storage;
use daos_datapath::storage::tier::{Owner, Tiers};
use daos_datapath::telemetry::{Counters, Telemetry};
use daos_datapath::xstream::state::Target;
use daos_fabric::FabricConfig;
use daos_proto::drpc::Server;
use daos_vos::Durability;
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long a stop may take before the process ends anyway.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// What an engine is started with.
#[derive(Clone, Debug)]
pub struct Config {
    /// Number of targets.
    pub targets: u32,
    /// Name of the system.
    pub system: String,
    /// Directory on the SCM tier.
    pub storage: PathBuf,
    /// Directory of the sockets shared with daos_server.
    pub socket_dir: PathBuf,
    /// The engine's dRPC socket.
    pub listener: PathBuf,
    /// Description of the bdev tiers.
    pub nvme: Option<PathBuf>,
    /// Number of this engine on its host.
    pub instance: u32,
    /// First core to pin threads to.
    pub first_core: u32,
    /// The node among whose cores that is counted.
    pub numa_node: Option<u32>,
    /// What commits survive.
    pub durability: Durability,
    /// Clients are kept out.
    pub check: bool,
    /// Fabric and timeouts.
    pub environment: Environment,
}

impl Config {
    /// The configuration that command line and environment make.
    ///
    /// # Errors
    /// `INVAL`: the environment.
    pub fn new(options: &Options) -> Result<Config> {
        Ok(Config {
            targets: options.target_count(),
            system: options.group.clone(),
            storage: options.storage.clone(),
            socket_dir: options.socket_dir.clone(),
            listener: daos_proto::drpc::engine_socket(&options.socket_dir, std::process::id()),
            nvme: options.nvme.clone(),
            instance: options.instance_idx,
            first_core: options.firstcore,
            numa_node: options.pinned_numa_node,
            durability: environment::durability(&options.storage),
            check: options.check,
            environment: Environment::read()?,
        })
    }
}

/// Runs the engine until it is told to stop.
///
/// # Errors
/// Why it could not start, or what ended it.
pub fn run(options: &Options, signals: Signals) -> Result<()> {
    let config = Config::new(options)?;
    let (sender, events) = channel();
    signals.watch(sender.clone())?;
    let engine = Engine::start(config, sender, events)?;
    engine.serve()
}

/// A running engine.
pub struct Engine {
    events: Receiver<Event>,
    service: Remote<Service>,
    targets: Vec<Remote<Target>>,
    counters: Vec<(String, Arc<Counters>)>,
    threads: Vec<JoinHandle<()>>,
    drpc: Option<Server>,
    watchdog: Watchdog,
    /// Keeps the metrics readable.
    _telemetry: Telemetry,
    /// URI of context 0.
    pub uri: String,
}

impl Engine {
    /// Starts an engine; `events` is where its threads and signals report to.
    ///
    /// # Errors
    /// Storage missing or in use, port taken, socket directory missing, ...: the message names it.
    pub fn start(config: Config, sender: Sender<Event>, events: Receiver<Event>) -> Result<Engine> {
        faults::reach_devices();
        let tier = match &config.nvme {
            Some(path) => Tiers::open(path, &owner(&config, path)?)?.map(Arc::new),
            None => None,
        };
        let beside = config.nvme.as_deref().and_then(Path::parent);
        let (home, durability) = match beside.filter(|_| tier.as_ref().is_some_and(|tier| tier.keep_metadata())) {
            // What isn't in the devices is in files there: a loss of power empties the memory tier.
            Some(beside) => (beside, Durability::Power),
            None => (config.storage.as_path(), config.durability),
        };
        let storage = Storage::open(home, &config.storage)?;
        let (clock, lease) = (Arc::new(Clock::new(config.environment.clock_max_jump)), Arc::new(ReadLease::alone()));
        let (server, callers) = ServerClient::new(&config.socket_dir);
        let telemetry = Telemetry::new(config.instance, config.targets);
        let cores = Cores::find(config.numa_node, config.first_core, config.targets + 1);
        let mut starter = Starter { sender, cores, telemetry: &telemetry, counters: Vec::new(), threads: Vec::new() };
        for (index, caller) in callers.into_iter().enumerate() {
            starter.spawn(format!("drpc-call-{index}"), None, move || {
                caller.run();
                Ok(())
            })?;
        }
        let counters = starter.counters("service", None);
        let setup = ServiceSetup {
            system: config.system.clone(),
            clock: clock.clone(),
            storage,
            service_disk: Arc::new(HostDisk),
            tier: tier.clone(),
            durability,
            server,
            timeout: config.environment.timeout,
            swim: config.environment.swim,
            lease: lease.clone(),
            seed: Uuid::new_v4().as_u64_pair().0,
            counters,
            rank: telemetry.rank(),
            deaths: telemetry.deaths(),
            pool_metrics: telemetry.pools(),
            devices: tier.iter().flat_map(|tier| tier.devices(0)).map(|d| telemetry.device(d.uuid)).collect(),
        };
        let fabric = config.environment.fabric.clone();
        // First: context 0 has the fixed port, and a taken one should be found before all else.
        let ServiceReady { uri, remote: service } =
            starter.start("service", 0, move |ready| thread::run(setup, &fabric, ready))?;
        let mut targets = Vec::new();
        for index in 0..config.targets {
            let name = format!("target-{index}");
            let setup = TargetSetup {
                index,
                clock: clock.clone(),
                tier: tier.clone(),
                wal_stores: None,
                durability,
                memory: config.storage.clone(),
                counters: starter.counters(&name, Some(index)),
                updates: telemetry.requests("update", index),
                fetches: telemetry.requests("fetch", index),
                pool_metrics: telemetry.pools(),
                aggregation_gap: config.environment.aggregation_gap,
                lease: lease.clone(),
            };
            let fabric = FabricConfig { port: None, ..config.environment.fabric.clone() };
            targets.push(starter.start::<TargetReady>(&name, 1 + index, move |ready| {
                daos_datapath::dispatch::thread::run(setup, &fabric, ready)
            })?);
        }
        let remotes: Vec<Remote<Target>> = targets.iter().map(|target| target.remote.clone()).collect();
        introduce(&service, targets)?;
        let check = config.check;
        service.ask_blocking(move |service| async move {
            service.node.keep_clients_out(check);
            service.open_pools().await
        })?;
        let Starter { sender, counters, threads, .. } = starter;
        let watchdog = Watchdog::start(service.clone(), watched(&service, &remotes, &counters, tier), sender)?;
        telemetry.serving();
        let drpc = listener::listen(&config.listener, service.clone())?;
        tell_server(&service, &config.listener, config.instance)?;
        tracing::info!("context 0 listens at {uri}; {} targets; dRPC at {}", remotes.len(), config.listener.display());
        Ok(Engine {
            events,
            service,
            targets: remotes,
            counters,
            threads,
            drpc: Some(drpc),
            watchdog,
            _telemetry: telemetry,
            uri,
        })
    }

    /// The service thread's door.
    pub fn service(&self) -> &Remote<Service> {
        &self.service
    }

    /// Waits for what happens, and stops when it must.
    ///
    /// # Errors
    /// What ended a thread.
    pub fn serve(self) -> Result<()> {
        loop {
            match self.events.recv() {
                Ok(Event::Report) => self.report(),
                Ok(Event::Stop(why)) => {
                    tracing::info!("stopping: {why}");
                    self.stop();
                    return Ok(());
                }
                // They end when the service thread has, which says why.
                Ok(Event::Ended(name, Ok(()))) if name.starts_with("drpc-call") => {}
                Ok(Event::Ended(name, outcome)) => {
                    let error = outcome.err().unwrap_or_else(|| Der::SHUTDOWN.err("it ended by itself"));
                    // No clean stop: the other threads may depend on the one that is gone.
                    return Err(error.at(format!("thread {name} has ended")));
                }
                Err(_) => return Err(Der::SHUTDOWN.err("every thread has ended")),
            }
        }
    }

    /// Logs the counters of every thread.
    pub fn report(&self) {
        for (name, counters) in &self.counters {
            tracing::error!(target: "daos_datapath::telemetry", "telemetry {name}: {counters}");
        }
    }

    /// Stops: no new calls, requests in progress end, stores are closed.
    pub fn stop(mut self) {
        drop(self.drpc.take());
        drop(self.watchdog);
        for target in &self.targets {
            // A thread that has ended needs no word.
            let _ = target.post(|target| async move { target.stop() });
        }
        let _ = self.service.post(|service| async move { service.node.stop() });
        let deadline = Instant::now() + STOP_TIMEOUT;
        self.targets.clear();
        for thread in self.threads {
            let name = thread.thread().name().unwrap_or_default().to_owned();
            while !thread.is_finished() && !name.starts_with("drpc-call") {
                if Instant::now() > deadline {
                    tracing::error!("thread {name} does not stop");
                    break;
                }
                std::thread::sleep(Duration::from_millis(1));
            }
        }
        tracing::info!("stopped");
    }
}

/// Who this engine is, by the superblock that daos_server keeps beside the device list. Started without one, it has the nil UUID.
fn owner(config: &Config, device_list: &Path) -> Result<Owner> {
    #[derive(serde::Deserialize)]
    struct Superblock {
        uuid: Uuid,
    }
    let path = device_list.with_file_name("superblock");
    let damaged = |error| Der::DF_INVAL.err(format!("{} is damaged: {error}", path.display()));
    let engine = match std::fs::read_to_string(&path) {
        Ok(text) => serde_saphyr::from_str::<Superblock>(&text).map_err(damaged)?.uuid,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Uuid::nil(),
        Err(error) => return Err(Error::from(error).at(path.display())),
    };
    Ok(Owner { system: config.system.clone(), engine, targets: config.targets })
}

/// Makes service and targets known to each other.
fn introduce(service: &Remote<Service>, targets: Vec<TargetReady>) -> Result<()> {
    for target in &targets {
        let service = service.clone();
        target.remote.post(move |target| async move { link::connect(&target, service) })?;
    }
    service.ask_blocking(move |service| async move {
        service.node.set_targets(targets);
        Ok(())
    })
}

/// `counters` has the service thread's first, and then the targets'.
fn watched(
    service: &Remote<Service>,
    targets: &[Remote<Target>],
    counters: &[(String, Arc<Counters>)],
    tiers: Option<Arc<Tiers>>,
) -> Vec<Watched> {
    let first = counters.first().map(|(name, counters)| Watched::new(name, counters, service.clone()));
    let others = counters.iter().skip(1).zip(targets).zip(0..).map(|(((name, counters), remote), target)| {
        Watched::new(name, counters, remote.clone()).on(tiers.clone().map(|tiers| TargetDevices { tiers, target }))
    });
    first.into_iter().chain(others).collect()
}

fn tell_server(service: &Remote<Service>, listener: &Path, instance: u32) -> Result<()> {
    let listener = listener.to_owned();
    service.post(move |service| async move { service.node.clone().notify_ready(&listener, instance).await })
}

/// Starts the threads.
struct Starter<'a> {
    sender: Sender<Event>,
    cores: Cores,
    telemetry: &'a Telemetry,
    counters: Vec<(String, Arc<Counters>)>,
    threads: Vec<JoinHandle<()>>,
}

impl Starter<'_> {
    fn counters(&mut self, name: &str, target: Option<u32>) -> Arc<Counters> {
        let counters = Arc::new(self.telemetry.counters(target));
        self.counters.push((name.to_owned(), counters.clone()));
        counters
    }

    /// Starts a thread that tells when it serves.
    fn start<R: Send + 'static>(
        &mut self,
        name: &str,
        core: u32,
        body: impl FnOnce(&SyncSender<Result<R>>) -> Result<()> + Send + 'static,
    ) -> Result<R> {
        let (sender, ready) = sync_channel(1);
        self.spawn(name.to_owned(), Some(core), move || body(&sender))?;
        let none = || Err(Der::MISC.err(format!("thread {name} ended before it served")));
        ready.recv().unwrap_or_else(|_| none())
    }

    /// Starts a thread whose end, by error or panic, is an event.
    fn spawn(
        &mut self,
        name: String,
        core: Option<u32>,
        body: impl FnOnce() -> Result<()> + Send + 'static,
    ) -> Result<()> {
        let (events, own) = (self.sender.clone(), name.clone());
        let cpus = core.map(|core| self.cores.of_thread(core)).unwrap_or_default();
        let run = move || {
            cores::pin(&cpus);
            let outcome = catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|panic| Err(panicked(panic.as_ref())));
            // Without a receiver the engine is stopping.
            let _ = events.send(Event::Ended(own, outcome));
        };
        let started = std::thread::Builder::new().name(name.clone()).spawn(run);
        self.threads.push(started.map_err(|error| Error::from(error).at(format!("starting thread {name}")))?);
        Ok(())
    }
}

fn panicked(panic: &(dyn Any + Send)) -> Error {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default();
    Der::MISC.err(format!("panic: {text}"))
}
