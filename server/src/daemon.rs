//! Start and stop of the server: binds its listeners (gRPC on the control port, dRPC on `daos_server.sock`), and runs its tasks.

use crate::access::guard::Guard;
use crate::access::incoming;
use crate::base::{sys, version};
use crate::config::ServerConfig;
use crate::ctl::Ctl;
use crate::engine::instance::{Instance, Wanted};
use crate::engine::telemetry;
use crate::health::readiness::Readiness;
use crate::mgmt::service::Replicas;
use crate::mgmt::{Mgmt, PoolLifecycle, Pools};
use crate::node::address::place_in_system;
use crate::node::server;
use crate::node::server::Server;
use crate::storage::unflushed;
use crate::supervisor::drpc::EngineCalls;
use crate::supervisor::engine::supervise;
use crate::supervisor::{group_map, secret};
use crate::{health, page};
use daos_common::{Der, Error, Result};
use daos_metrics::http::{self, Answer};
use daos_proto::control::Caller;
use daos_proto::ctl::ctl_svc_server::CtlSvcServer;
use daos_proto::drpc::{Listener, SERVER_SOCKET};
use daos_proto::mgmt::mgmt_svc_server::MgmtSvcServer;
use daos_proto::ms::replicas_server::ReplicasServer;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;
use tower::Layer;

/// How often pools that could not be destroyed or renamed at once are tried again.
const POOL_RETRY: Duration = Duration::from_secs(2);
/// Connections that wait to be accepted; the kernel has whoever comes then try again after a second.
const BACKLOG: u32 = 4096;
/// Largest gRPC message.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Comes back to pools that could not be destroyed at once, or whose creation a leader didn't finish.
async fn finish_pools(lifecycle: PoolLifecycle) {
    loop {
        tokio::time::sleep(POOL_RETRY).await;
        lifecycle.finish_pools().await;
    }
}

/// Comes back to renames of pools that a caller or a leader didn't finish.
async fn finish_renames(pools: Pools) {
    loop {
        tokio::time::sleep(POOL_RETRY).await;
        pools.finish_renames().await;
    }
}

/// A running server.
pub struct Running {
    /// What runs.
    pub server: Arc<Server>,
    /// Its management service.
    pub mgmt: Mgmt,
    tasks: JoinSet<()>,
    engines: JoinSet<()>,
}

impl Running {
    /// Stops engines, then listeners, and waits for them. Then it flushes the memory tiers that lie on a disk.
    ///
    /// # Errors
    /// A flush has failed.
    pub async fn stop(self) -> Result<()> {
        let config = self.server.config.clone();
        self.end(Wanted::Exit).await;
        let flushed = tokio::task::spawn_blocking(move || unflushed::flush(&config)).await;
        flushed.map_err(|error| Der::MISC.err(format!("flushing the memory tiers: {error}")))?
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
        secrets: server::Told::default(),
        config,
        instances,
        address,
        caller,
        is_replica,
        system: RwLock::new(None),
        health: Default::default(),
        group_wake: Notify::new(),
        stopping: watch::Sender::new(false),
        event_sequence: Mutex::new(0),
    });
    let mgmt = Mgmt::new(Arc::clone(&server));
    let mut tasks = JoinSet::new();
    let calls = Arc::new(EngineCalls::new(Arc::clone(&server)));
    let stop = Arc::clone(&server);
    tasks.spawn(async move {
        if let Err(error) = daos_proto::drpc::serve(drpc_listener, calls, stop.stopped()).await {
            tracing::error!("dRPC listener: {error}");
        }
    });
    tasks.spawn(serve_grpc(Arc::clone(&server), mgmt.clone(), listener));
    tasks.spawn(group_map::distribute(Arc::clone(&server)));
    if !server.config.transport.allow_insecure {
        tasks.spawn(secret::maintain(Arc::clone(&server)));
    }
    if let Some(listener) = exporter {
        tasks.spawn(until_stopped(Arc::clone(&server), serve_telemetry(Arc::clone(&server), listener)));
    }
    if let Some(listener) = page {
        tasks.spawn(until_stopped(Arc::clone(&server), page::serve(Arc::clone(&server), listener)));
    }
    if server.is_replica {
        tasks.spawn(until_stopped(Arc::clone(&server), health::monitor(Arc::clone(&server))));
        tasks.spawn(finish_pools(mgmt.lifecycle.clone()));
        tasks.spawn(finish_renames(mgmt.pools.clone()));
        tasks.spawn(until_stopped(Arc::clone(&server), mgmt.clone().announce_retirements()));
    }
    let mut engines = JoinSet::new();
    for instance in &server.instances {
        engines.spawn(supervise(Arc::clone(&server), Arc::clone(instance)));
    }
    Ok(Running { server, mgmt, tasks, engines })
}

async fn serve_telemetry(server: Arc<Server>, listener: TcpListener) {
    let readiness = Arc::new(Readiness::default());
    let answer = move |path: String| {
        let server = Arc::clone(&server);
        let readiness = Arc::clone(&readiness);
        async move {
            match path.as_str() {
                "/metrics" => {
                    Some(Answer::new(http::FORMAT, metrics(&server) + &health::metrics::container_space(&server).await))
                }
                "/ready" => Some(match readiness.obstacle(&server).await {
                    None => Answer::new("text/plain", "ready\n"),
                    Some(reason) => Answer::unavailable(reason + "\n"),
                }),
                _ => None,
            }
        }
    };
    http::serve(listener, answer).await;
}

/// Those of the engines, and the system's health where that is kept current.
fn metrics(server: &Server) -> String {
    let conditions = server.health.last().filter(|_| server.is_replica);
    telemetry::text(&server.instances)
        + &conditions.map(|it| health::metrics::text(&server.config.name, &it)).unwrap_or_default()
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

/// Work that never ends by itself, until the server stops.
async fn until_stopped(server: Arc<Server>, work: impl Future<Output = ()>) {
    tokio::select! {
        () = work => {}
        () = server.stopped() => {}
    }
}

async fn serve_grpc(server: Arc<Server>, mgmt: Mgmt, listener: TcpListener) {
    let mgmt = MgmtSvcServer::new(mgmt)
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
    incoming::serve(listener, certificates, service, server.stopped()).await;
}
