//! `daos_s3 start`: listens until SIGTERM or SIGINT, and lets the requests that are under way end.

use super::connection::Connection;
use super::tls;
use crate::api::gateway::Gateway;
use crate::api::service;
use crate::base::config::Config;
use crate::base::keys;
use crate::base::watched::Watched;
use daos_common::{Error, Result};
use daos_proto::connections::{Connections, raise_descriptor_limit};
use rustls::ServerConfig;
use sd_notify::NotifyState;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Threads that wait for DAOS, for each core and at least. Each has connections of its own to the engines, so they are kept.
const THREADS: (usize, usize) = (2, 16);
const THREAD_IDLE_LIMIT: Duration = Duration::from_secs(3600);
/// Between two looks at the files of keys and certificate, and at the open buckets.
const TICK: Duration = Duration::from_secs(1);
/// How long requests may go on after a signal.
const GRACE: Duration = Duration::from_secs(10);
/// After a failed accept, which would fail again at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

type Certificate = Option<Arc<Watched<ServerConfig>>>;

/// Runs the gateway.
///
/// # Errors
/// Why it can't start: the keys, the certificate, the pool or the port.
pub fn run(config: Config) -> Result<()> {
    raise_descriptor_limit();
    keep_freed_memory();
    let path = config.keys_file.clone();
    let keys = Watched::new(vec![path.clone()], move || keys::read(&path))?;
    let certificate = config.tls.clone().map(|files| Watched::new(files.to_vec(), move || tls::read(&files)));
    let certificate = certificate.transpose()?.map(Arc::new);
    daos_api::set_errors_reported(true);
    daos_api::init()?;
    let gateway = Arc::new(Gateway::new(Arc::new(config), keys)?);
    daos_api::set_errors_reported(false);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .max_blocking_threads((cores * THREADS.0).max(THREADS.1))
        .thread_keep_alive(THREAD_IDLE_LIMIT)
        .enable_all()
        .build()?;
    let served = runtime.block_on(serve(gateway, certificate));
    // Handles that a request still has are evicted by the agent.
    runtime.shutdown_timeout(GRACE);
    served
}

/// hyper takes a new buffer for each read of an upload. glibc would give each back to the kernel, for a page fault every 10 KiB.
#[allow(unsafe_code)]
fn keep_freed_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: it only sets limits of the allocator, and no other thread runs yet.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 2 << 20);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 32 << 20);
    }
}

async fn serve(gateway: Arc<Gateway>, certificate: Certificate) -> Result<()> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let address = gateway.config.listen;
    let listener =
        TcpListener::bind(address).await.map_err(|error| Error::from(error).at(format!("listen: {address}")))?;
    if let Some(exporter) =
        daos_metrics::http::bind("telemetry_port", address.ip(), gateway.config.telemetry_port).await?
    {
        let metrics = gateway.metrics.clone();
        tokio::spawn(daos_metrics::http::serve_metrics(exporter, move || metrics.to_string()));
    }
    let scheme = if certificate.is_some() { "https" } else { "http" };
    // Whoever has started it may not read that.
    let _ = writeln!(std::io::stdout(), "listening on {scheme}://{}", listener.local_addr()?);
    let _ = sd_notify::notify(&[NotifyState::Ready]);
    let (stop, stopping) = watch::channel(false);
    let (for_files, for_buckets, renewed) = (gateway.clone(), gateway.clone(), certificate.clone());
    tokio::select! {
        () = accept(listener, &gateway, &certificate, stopping) => {}
        // Apart, so that a long sweep doesn't delay the revoking of a key.
        () = every_tick(move || {
            for_files.keys.refresh();
            renewed.iter().for_each(|certificate| certificate.refresh());
        }) => {}
        () = every_tick(move || {
            for_buckets.buckets.sweep();
            for_buckets.buckets.close_idle();
            for_buckets.windows.expire();
        }) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    let _ = sd_notify::notify(&[NotifyState::Stopping]);
    stop.send_replace(true);
    let _ = tokio::time::timeout(GRACE, stop.closed()).await;
    Ok(())
}

async fn accept(listener: TcpListener, gateway: &Arc<Gateway>, tls: &Certificate, stopping: watch::Receiver<bool>) {
    let (service, connections) = (service::new(gateway), Connections::new());
    loop {
        let (socket, peer) = match listener.accept().await {
            Ok((socket, peer)) => (socket, peer.ip()),
            Err(error) => {
                tracing::warn!("accepting a connection: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (entry, gateway) = (connections.admit(peer).await, gateway.clone());
        let connection = Connection { service: service.clone(), entry, peer, gateway, stopping: stopping.clone() };
        tokio::spawn(connection.serve(socket, tls.as_ref().map(|certificate| certificate.get().into())));
    }
}

/// Does work that may block, again and again.
async fn every_tick(work: impl Fn() + Send + Sync + 'static) {
    let work = Arc::new(work);
    loop {
        tokio::time::sleep(TICK).await;
        let work = work.clone();
        let _ = tokio::task::spawn_blocking(move || work()).await;
    }
}
