//! The server as a whole: its engines, its listeners, its part in the management service.
//!
//! [`start`] binds the two listeners (gRPC on the control port, dRPC on `daos_server.sock`), then lets each engine's
//! task run. The hosts that `mgmt_svc_replicas` names hold the system database, from the moment the storage of their engine 0
//! is formatted; one of them leads, and is asked by the others by gRPC.

use crate::access::{self, Guard};
use crate::config::ServerConfig;
use crate::ctl::Ctl;
use crate::drpc::EngineCalls;
use crate::engine_secret;
use crate::instance::{Instance, Wanted, supervise};
use crate::mgmt::check::Checking;
use crate::mgmt::{Mgmt, Replicas, events};
use crate::superblock::Superblock;
use crate::system::{Place, System};
use crate::{group_map, page, sys, telemetry, version};
use daos_common::{Der, Error, Result};
use daos_proto::control::{Caller, Component, Mgmt as MgmtClient, ask_mgmt};
use daos_proto::ctl::ctl_svc_server::CtlSvcServer;
use daos_proto::drpc::{Listener, SERVER_SOCKET};
use daos_proto::mgmt::engine_secret_req::Holder;
use daos_proto::mgmt::mgmt_svc_server::MgmtSvcServer;
use daos_proto::mgmt::{JoinReq, JoinResp};
use daos_proto::ms::replicas_server::ReplicasServer;
use daos_proto::shared::{ClusterEventReq, RasEvent};
use daos_proto::srv::NotifyReadyReq;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;
use tower::Layer;

/// Limit of one question to the management service.
const ATTEMPT: Duration = Duration::from_secs(10);
/// How long joining is tried in all.
const JOIN_TOTAL: Duration = Duration::from_secs(3600);
/// Between two attempts to join.
const JOIN_PAUSE: Duration = Duration::from_secs(1);
/// How long a host may take to be known by its name.
const NAME_PATIENCE: Duration = Duration::from_secs(60);
/// How often pools that could not be destroyed at once are tried again.
const DESTROY_RETRY: Duration = Duration::from_secs(2);
/// Connections that wait to be accepted; the kernel has whoever comes then try again after a second.
const BACKLOG: u32 = 4096;
/// Largest gRPC message.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// Most problems that stay unsaid while they repeat: a persistent failure is logged once in so many times.
pub(crate) const LOG_EVERY: u32 = 60;

/// The server of this host; see the module.
pub struct Server {
    /// What its engines know of their secret.
    pub(crate) secrets: engine_secret::Told,
    /// Its configuration.
    pub config: ServerConfig,
    /// Its engines, by number.
    pub instances: Vec<Arc<Instance>>,
    /// `host:port` by which others reach it; host 0.0.0.0 when it doesn't know.
    pub address: String,
    /// As which it calls other servers.
    pub caller: Caller,
    /// Whether this host has a replica of the system database.
    pub is_replica: bool,
    system: RwLock<Option<Arc<System>>>,
    /// At most one pool is created or destroyed at a time.
    pub(crate) pool_serial: tokio::sync::Mutex<()>,
    /// The check of the system that is under way.
    pub(crate) checking: Checking,
    /// Woken when engines of this host may lack the current group map.
    group_wake: Notify,
    stopping: watch::Sender<bool>,
    event_sequence: Mutex<u64>,
}

impl Server {
    /// The system database, if the replica of this host leads.
    ///
    /// # Errors
    /// `NOTLEADER`; those of [`Server::replica`].
    pub fn system(&self) -> Result<Arc<System>> {
        let replica = self.replica()?;
        if replica.leads() {
            return Ok(replica);
        }
        let standing = replica.standing();
        Err(standing.failure.unwrap_or_else(|| match replica.leader() {
            Some(leader) => {
                Der::NOTLEADER.err(format!("{} doesn't lead the management service; ask {leader}", self.address))
            }
            None => Der::NOTLEADER.err("the management service has no leader at present; try again"),
        }))
    }

    /// The replica of the system database on this host, whoever leads.
    ///
    /// # Errors
    /// `NOTREPLICA` naming the hosts that have one; `NO_SERVICE` until the storage of engine 0 is formatted.
    pub fn replica(&self) -> Result<Arc<System>> {
        if !self.is_replica {
            let replicas = self.config.replicas.join(", ");
            return Err(
                Der::NOTREPLICA.err(format!("{} isn't a management service replica; ask {replicas}", self.address))
            );
        }
        let system = self.system.read().unwrap_or_else(PoisonError::into_inner);
        system.clone().ok_or_else(|| {
            Der::NO_SERVICE.err(
                "the management service isn't up yet: the storage of engine 0 isn't formatted; run `dmg storage format`",
            )
        })
    }

    /// Opens the replica of the system database, if this host has one and it isn't open.
    ///
    /// # Errors
    /// Those of [`System::open`].
    pub fn open_system(&self) -> Result<()> {
        let Some(place) = self.is_replica.then(|| place_at(&self.config, self.address.clone(), &self.caller)).flatten()
        else {
            return Ok(());
        };
        let mut system = self.system.write().unwrap_or_else(PoisonError::into_inner);
        if system.is_none() {
            tracing::info!("system database in {}", place.dir.display());
            *system = Some(Arc::new(System::open(place)?));
        }
        Ok(())
    }

    /// Ends the replica of the system database, whose storage is to be formatted anew; `false`: there was none.
    pub(crate) fn close_system(&self) -> bool {
        let system = self.system.write().unwrap_or_else(PoisonError::into_inner).take();
        system.inspect(|system| system.close()).is_some()
    }

    /// The management service's operations on this host.
    pub fn mgmt(self: &Arc<Server>) -> Mgmt {
        Mgmt::new(Arc::clone(self))
    }

    /// Engine `index`.
    ///
    /// # Errors
    /// `NONEXIST` when the configuration has no such engine.
    pub fn instance(&self, index: u32) -> Result<&Arc<Instance>> {
        self.instances
            .get(index as usize)
            .ok_or_else(|| Der::NONEXIST.err(format!("engine {index} isn't in the configuration of {}", self.address)))
    }

    /// Whether an engine of this host is up, and not excluded: one that stands still has its process all the same.
    pub fn serves(&self, instance: &Instance) -> bool {
        let is_excluded = |rank: u32| {
            let state = self.system().map(|system| system.state());
            state.is_ok_and(|state| state.members.get(&rank).is_some_and(|member| !member.state.is_in_group()))
        };
        instance.is_joined() && !instance.status().rank.is_some_and(is_excluded)
    }

    /// An engine of this host that serves calls, one of `preferred` ranks if there is one.
    ///
    /// # Errors
    /// `NO_SERVICE` when none does.
    pub fn any_engine(&self, preferred: &[u32]) -> Result<&Arc<Instance>> {
        let joined = || self.instances.iter().filter(|instance| self.serves(instance));
        joined()
            .find(|instance| instance.status().rank.is_some_and(|rank| preferred.contains(&rank)))
            .or_else(|| joined().next())
            .ok_or_else(|| Der::NO_SERVICE.err("no engine of the management service's host is up; try again"))
    }

    /// Has the engine join the system: here, or at the host that holds the database. Tries for an hour.
    ///
    /// # Errors
    /// A refusal, or the last failure when the hour is over.
    pub async fn join(
        self: &Arc<Server>,
        index: usize,
        superblock: &Superblock,
        ready: &NotifyReadyReq,
    ) -> Result<JoinResp> {
        let request = JoinReq {
            sys: self.config.name.clone(),
            uuid: superblock.uuid.to_string(),
            rank: superblock.rank().unwrap_or(u32::MAX),
            uri: ready.uri.clone(),
            nctxs: ready.nctxs,
            addr: self.address.clone(),
            srv_fault_domain: self.config.fault_path.clone(),
            idx: u32::try_from(index).unwrap_or(u32::MAX),
            incarnation: ready.incarnation,
            secondary_uris: ready.secondary_uris.clone(),
            secondary_nctxs: ready.secondary_nctxs.clone(),
            check_mode: ready.check_mode,
            replace: self.instances.get(index).is_some_and(|instance| instance.replaces()),
        };
        let deadline = tokio::time::Instant::now() + JOIN_TOTAL;
        let mut failures = 0_u32;
        loop {
            let error = match self.join_once(&request).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let passing = matches!(
                error.code(),
                Der::UNREACH | Der::TIMEDOUT | Der::NO_SERVICE | Der::AGAIN | Der::NOTREPLICA | Der::NOTLEADER
            );
            if !passing || tokio::time::Instant::now() >= deadline {
                return Err(error.at("joining the system"));
            }
            if failures.is_multiple_of(LOG_EVERY) {
                tracing::warn!("engine {index} can't join yet: {error}");
            }
            failures += 1;
            tokio::time::sleep(JOIN_PAUSE).await;
        }
    }

    async fn join_once(self: &Arc<Server>, request: &JoinReq) -> Result<JoinResp> {
        if let Some(instance) = self.instances.get(request.idx as usize) {
            let holder = Holder { uuid: request.uuid.clone(), incarnation: request.incarnation };
            engine_secret::before_join(self, instance, holder).await?;
        }
        if self.leads().await {
            self.mgmt().check_replacement(request, None).await?;
            return self.mgmt().join(request.clone(), None).await;
        }
        self.ask_leader(|mut client| {
            let request = request.clone();
            async move { client.join(request).await }
        })
        .await
    }

    /// Whether the replica of this host leads; waits while a leader is being elected.
    pub(crate) async fn leads(&self) -> bool {
        let Ok(replica) = self.replica() else { return false };
        replica.led().await;
        replica.leads()
    }

    /// Asks the leading replica of the management service.
    ///
    /// # Errors
    /// Those of [`ask_mgmt`].
    pub async fn ask_leader<T, F, Fut>(&self, ask: F) -> Result<T>
    where
        F: Fn(MgmtClient) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        ask_mgmt(&self.config.replicas, &self.caller, ATTEMPT, ask).await
    }

    /// Says that an engine of this host may lack the group map.
    pub(crate) fn group_changed(&self) {
        self.group_wake.notify_one();
    }

    /// Waits for [`Server::group_changed`].
    pub(crate) async fn group_awaited(&self) {
        self.group_wake.notified().await;
    }

    /// Logs a RAS event and delivers it to the management service.
    pub async fn raise(self: &Arc<Server>, event: RasEvent) {
        events::log(&event);
        let sequence = {
            let mut next = self.event_sequence.lock().unwrap_or_else(PoisonError::into_inner);
            *next += 1;
            *next
        };
        let request = ClusterEventReq { sequence, event: Some(event) };
        let outcome = match self.leads().await {
            true => self.mgmt().cluster_event(&request).await.map(|_| ()),
            false => self.send_event(request).await,
        };
        if let Err(error) = outcome {
            tracing::debug!("RAS event not delivered: {error}");
        }
    }

    async fn send_event(&self, request: ClusterEventReq) -> Result<()> {
        self.ask_leader(|mut client| {
            let request = request.clone();
            async move { client.cluster_event(request).await }
        })
        .await
        .map(|_| ())
    }

    /// Reports that an engine ended unasked. Doesn't wait for the report: the restart must not. The incarnation in it
    /// tells a late report from one about the next life.
    pub(crate) fn engine_died(self: &Arc<Server>, instance: &Instance, reason: &Error) {
        let status = instance.status();
        let Some(rank) = status.rank else { return };
        let event = events::engine_died(rank, status.incarnation, instance.index, reason);
        let server = Arc::clone(self);
        tokio::spawn(async move { server.raise(event).await });
    }

    pub(crate) fn join_failed(self: &Arc<Server>, instance: &Instance, reason: &Error) {
        let event = events::join_failed(instance.index, reason);
        let server = Arc::clone(self);
        tokio::spawn(async move { server.raise(event).await });
    }

    /// Waits until the server is asked to stop.
    pub async fn stopped(&self) {
        let mut stopping = self.stopping.subscribe();
        let _ = stopping.wait_for(|stop| *stop).await;
    }
}

/// Comes back to pools that could not be destroyed at once, or whose creation a leader didn't finish.
async fn finish_pools(server: Arc<Server>) {
    loop {
        tokio::time::sleep(DESTROY_RETRY).await;
        server.mgmt().finish_pools().await;
    }
}

/// A running server.
pub struct Running {
    /// What runs.
    pub server: Arc<Server>,
    tasks: JoinSet<()>,
    engines: JoinSet<()>,
}

impl Running {
    /// Stops engines, then listeners, and waits for them.
    pub async fn stop(self) {
        self.end(Wanted::Exit).await;
    }

    /// As [`Running::stop`], but kills the engines: what they hold isn't needed any more.
    pub async fn kill(self) {
        self.end(Wanted::ExitNow).await;
    }

    async fn end(mut self, how: Wanted) {
        for instance in &self.server.instances {
            instance.want(how);
        }
        while self.engines.join_next().await.is_some() {}
        let _ = self.server.stopping.send(true);
        // Listeners end by themselves; the rest is cut off.
        let deadline = tokio::time::sleep(Duration::from_millis(500));
        tokio::pin!(deadline);
        loop {
            tokio::select! {
                next = self.tasks.join_next() => if next.is_none() { break },
                () = &mut deadline => {
                    self.tasks.shutdown().await;
                    break;
                }
            }
        }
        self.server.close_system();
    }
}

/// The gRPC listener that the configuration asks for.
///
/// # Errors
/// `BUSY` when the port is taken; `NONEXIST` for an unknown interface.
pub async fn bind_control(config: &ServerConfig) -> Result<TcpListener> {
    let ip = match &config.control_iface {
        None => Ipv4Addr::UNSPECIFIED,
        Some(name) => interface_address(name)?,
    };
    let address = SocketAddr::new(IpAddr::V4(ip), config.port);
    listen(address).map_err(|error| match error.kind() {
        std::io::ErrorKind::AddrInUse => Der::BUSY.err(format!(
            "control port {} is taken by another program; stop it (another daos_server?), or set another `port`",
            config.port
        )),
        _ => Error::from(error).at(format!("listening on {address}")),
    })
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

fn interface_address(name: &str) -> Result<Ipv4Addr> {
    let list = sys::interfaces().map_err(|error| Error::from(error).at("network interfaces"))?;
    let names: Vec<&str> = list.iter().map(|interface| interface.name.as_str()).collect();
    list.iter().find(|interface| interface.name == name).map(|interface| interface.address).ok_or_else(|| {
        Der::NONEXIST
            .err(format!("control_iface {name:?} isn't up with an IPv4 address; those that are: {}", names.join(", ")))
    })
}

/// Starts the server on `listener`.
///
/// # Errors
/// `NO_CERT`, `NO_PERM`, `BAD_CERT` when the certificates aren't good; `NONEXIST` when `socket_dir` isn't there, `BUSY`
/// when another server uses it, or what the system says.
pub async fn start(config: ServerConfig, listener: TcpListener) -> Result<Running> {
    let caller = Caller::new(&config.transport);
    caller.certificates()?;
    let drpc_listener = bind_drpc(&config)?;
    let own = listener.local_addr().map_err(|error| Error::from(error).at("control port"))?.ip();
    let exporter = daos_metrics::http::bind("telemetry_port", own, config.telemetry_port).await?;
    let page = daos_metrics::http::bind("web_port", own, config.web_port).await?;
    let (is_replica, address) = place_in_system(&config).await;
    let instances = (0..config.engines.len()).map(|index| Arc::new(Instance::new(index))).collect();
    let server = Arc::new(Server {
        secrets: engine_secret::Told::default(),
        config,
        instances,
        address,
        caller,
        is_replica,
        system: RwLock::new(None),
        pool_serial: tokio::sync::Mutex::new(()),
        checking: Checking::default(),
        group_wake: Notify::new(),
        stopping: watch::Sender::new(false),
        event_sequence: Mutex::new(0),
    });
    let mut tasks = JoinSet::new();
    let calls = Arc::new(EngineCalls::new(Arc::clone(&server)));
    let stop = Arc::clone(&server);
    tasks.spawn(async move {
        if let Err(error) = daos_proto::drpc::serve(drpc_listener, calls, stop.stopped()).await {
            tracing::error!("dRPC listener: {error}");
        }
    });
    tasks.spawn(serve_grpc(Arc::clone(&server), listener));
    tasks.spawn(group_map::distribute(Arc::clone(&server)));
    if !server.config.transport.allow_insecure {
        tasks.spawn(engine_secret::maintain(Arc::clone(&server)));
    }
    if let Some(listener) = exporter {
        let engines = server.instances.clone();
        tasks.spawn(until_stopped(
            Arc::clone(&server),
            daos_metrics::http::serve_metrics(listener, move || telemetry::text(&engines)),
        ));
    }
    if let Some(listener) = page {
        tasks.spawn(until_stopped(Arc::clone(&server), page::serve(Arc::clone(&server), listener)));
    }
    if server.is_replica {
        tasks.spawn(finish_pools(Arc::clone(&server)));
    }
    let mut engines = JoinSet::new();
    for instance in &server.instances {
        engines.spawn(supervise(Arc::clone(&server), Arc::clone(instance)));
    }
    Ok(Running { server, tasks, engines })
}

fn bind_drpc(config: &ServerConfig) -> Result<Listener> {
    let dir = &config.socket_dir;
    if !dir.is_dir() {
        return Err(Der::NONEXIST.err(format!("socket_dir {} doesn't exist; make it, or set another", dir.display())));
    }
    let listener = Listener::bind(dir.join(SERVER_SOCKET), 0o600)?;
    // Only now: the bind shows that no other server lives here.
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if name.starts_with("daos_engine") && name.ends_with(".sock") {
            let _ = std::fs::remove_file(entry.path());
        }
    }
    Ok(listener)
}

/// Whether this host has a replica of the database, and the address by which it is known. Where addresses come with their hosts, as those
/// of pods do, a name is known a little later, and stands for the old address until then: a host that finds its own among the replicas
/// waits for that.
async fn place_in_system(config: &ServerConfig) -> (bool, String) {
    let deadline = tokio::time::Instant::now() + NAME_PATIENCE;
    let mut is_first = true;
    loop {
        for replica in &config.replicas {
            match is_own_address(replica, config.port).await {
                Some(true) => return (true, replica.clone()),
                None if is_first => tracing::warn!("mgmt_svc_replicas: {replica} can't be resolved"),
                _ => {}
            }
        }
        let own = config.replicas.iter().find(|replica| is_own_name(replica, config.port));
        let Some(own) = own.filter(|_| tokio::time::Instant::now() < deadline) else {
            return (false, format!("0.0.0.0:{}", config.port));
        };
        if std::mem::take(&mut is_first) {
            tracing::info!("{own} isn't an address of this host yet; waiting up to {NAME_PATIENCE:?}");
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Whether `host:port` has our port, and a host whose name begins as this one's.
fn is_own_name(address: &str, port: u16) -> bool {
    let host = address.strip_suffix(&format!(":{port}"));
    host.and_then(|host| host.split('.').next()).is_some_and(|first| first.eq_ignore_ascii_case(&sys::host_name()))
}

/// The replica of the system database that this host has, if it has one.
pub async fn place(config: &ServerConfig) -> Option<Place> {
    let (is_replica, address) = place_in_system(config).await;
    // Nobody is called as long as it isn't open.
    place_at(config, address, &Caller::insecure(Component::Server)).filter(|_| is_replica)
}

fn place_at(config: &ServerConfig, address: String, caller: &Caller) -> Option<Place> {
    Some(Place {
        dir: config.database_dir()?,
        system: config.name.clone(),
        address,
        replicas: config.replicas.clone(),
        caller: caller.clone(),
    })
}

/// Whether `host:port` is this host and our port: an address is ours if a socket can be bound to it. `None`: nobody knows the host.
async fn is_own_address(address: &str, port: u16) -> Option<bool> {
    let found = tokio::net::lookup_host(address).await.ok()?;
    Some(found.into_iter().any(|a| a.port() == port && std::net::UdpSocket::bind(SocketAddr::new(a.ip(), 0)).is_ok()))
}

/// Work that never ends by itself, until the server stops.
async fn until_stopped(server: Arc<Server>, work: impl Future<Output = ()>) {
    tokio::select! {
        () = work => {}
        () = server.stopped() => {}
    }
}

async fn serve_grpc(server: Arc<Server>, listener: TcpListener) {
    let mgmt = MgmtSvcServer::new(server.mgmt())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let ctl = CtlSvcServer::new(Ctl::new(Arc::clone(&server)))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let replicas = ReplicasServer::new(Replicas::new(Arc::clone(&server)))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let routes = Routes::new(InterceptedService::new(mgmt, version::check_caller))
        .add_service(InterceptedService::new(ctl, version::check_caller))
        .add_service(InterceptedService::new(replicas, version::check_caller));
    let certificates = (!server.config.transport.allow_insecure).then(|| server.caller.clone());
    let service = Guard::new(certificates.is_some(), MESSAGE_BYTES_MAX).layer(routes.prepare());
    access::serve(listener, certificates, service, server.stopped()).await;
}
