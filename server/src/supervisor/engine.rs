//! Supervision of one engine: waits for its storage, starts the process, has it join, and restarts it when it ends.

use crate::base::sys;
use crate::base::version;
use crate::engine::instance::{Instance, Wanted};
use crate::engine::process::{self, Process};
use crate::node::server::Server;
use crate::storage::superblock::Superblock;
use crate::storage::upstream::check_not_upstream;
use crate::storage::{format, permissions, unflushed};
use crate::supervisor::report;
use crate::supervisor::restarts::{RESTART_FLOOR, Restarts};
use crate::system::member::MemberState;
use crate::system::replica::startup::History;
use daos_common::{Der, Error, Result};
use daos_fabric::canonical_provider;
use daos_proto::drpc::{Method, engine_socket};
use daos_proto::mgmt::{JoinResp, SetRankReq};
use daos_proto::srv::NotifyReadyReq;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::process::Child;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Runs engine `instance` until [`Wanted::Exit`] or [`Wanted::ExitNow`].
pub async fn supervise(server: Arc<Server>, instance: Arc<Instance>) {
    let mut wanted = instance.wanted.subscribe();
    let mut restarts = Restarts::new(Duration::from_secs(server.config.engine_restart_min_delay_s.into()));
    loop {
        if !wait_until_wanted(&instance, &mut wanted).await {
            return;
        }
        let mut joined_at = None;
        let outcome = match await_storage(&server, &instance, &mut wanted).await {
            Ok(Some(superblock)) => run_engine(&server, &instance, superblock, &mut wanted, &mut joined_at).await,
            Ok(None) => continue, // asked to stop
            Err(error) => Err(error),
        };
        instance.set(|status| {
            status.pid = None;
            status.socket = None;
        });
        let reason = match outcome {
            Ok(()) => {
                instance.set_state(MemberState::Stopped, "");
                continue;
            }
            Err(error) => error,
        };
        tracing::error!("engine {}: {reason}", instance.index);
        instance.set(|status| status.failure = Some(reason.code()));
        instance.set_state(MemberState::Errored, reason.to_string());
        report::engine_died(&server, &instance, &reason);
        if !may_restart(&server, &reason) {
            // Nothing but a request starts it again.
            instance.want(Wanted::Stop);
            continue;
        }
        instance.note_crash(&reason);
        let delay = restarts.delay_after_crash(joined_at.as_ref().map(Instant::elapsed));
        if delay > RESTART_FLOOR {
            tracing::warn!(
                "engine {} ended repeatedly in a short time: next start in {} s",
                instance.index,
                delay.as_secs()
            );
        }
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            _ = wanted.changed() => {}
        }
        restarts.restart();
    }
}

/// Whether a restart could help.
fn may_restart(server: &Server, reason: &Error) -> bool {
    let hopeless =
        matches!(reason.code(), Der::NONEXIST | Der::DF_INVAL | Der::DF_INCOMPT | Der::INVAL | Der::EXCLUDED);
    server.config.engine_auto_restart && !hopeless
}

/// Waits until the engine is to run; `false` when the server ends.
async fn wait_until_wanted(instance: &Instance, wanted: &mut watch::Receiver<Wanted>) -> bool {
    loop {
        match *wanted.borrow_and_update() {
            Wanted::Run => return true,
            Wanted::Exit | Wanted::ExitNow => return false,
            Wanted::Stop | Wanted::Kill => {}
        }
        if instance.status.borrow().state != MemberState::Errored {
            instance.set_state(MemberState::Stopped, "");
        }
        if wanted.changed().await.is_err() {
            return false;
        }
    }
}

/// The superblock, as soon as there is one; `None` when asked to stop before.
async fn await_storage(
    server: &Arc<Server>,
    instance: &Instance,
    wanted: &mut watch::Receiver<Wanted>,
) -> Result<Option<Superblock>> {
    let config = &server.config;
    let home = config
        .superblock_dir(instance.index)
        .ok_or_else(|| Der::NONEXIST.err(format!("engine {} isn't in the configuration", instance.index)))?;
    loop {
        check_not_upstream(config, instance.index)?;
        permissions::make_private(config, instance.index);
        if let Some(superblock) = Superblock::read(&home, &config.name)? {
            if instance.index == 0 {
                let was_member = superblock.rank().is_some() || instance.replaces();
                server.open_system(if was_member { History::Member } else { History::None })?;
            }
            return Ok(Some(superblock));
        }
        instance.set_state(MemberState::AwaitFormat, "");
        if config.auto_format {
            let formatted = format::format(config, instance.index, format::Consent::Nothing)?;
            if !formatted.note.is_empty() {
                tracing::info!("engine {}: {}", instance.index, formatted.note);
            }
            continue;
        }
        tracing::info!("engine {}: storage isn't formatted; waiting for `dmg storage format`", instance.index);
        tokio::select! {
            () = instance.formatted.notified() => {}
            _ = wanted.changed() => return Ok(None),
        }
    }
}

/// One life of the engine's process. `Ok` when it was asked to end. Sets `joined_at` once it has joined.
async fn run_engine(
    server: &Arc<Server>,
    instance: &Arc<Instance>,
    superblock: Superblock,
    wanted: &mut watch::Receiver<Wanted>,
    joined_at: &mut Option<Instant>,
) -> Result<()> {
    let config = &server.config;
    instance.set_state(MemberState::Starting, "");
    let mut ready = instance.ready_out.lock().await;
    while ready.try_recv().is_ok() {} // of an earlier process
    if let Some(engine) = config.engines.get(instance.index) {
        format::prepare_memory(config, engine)?;
        unflushed::mark(engine)?;
    }
    crate::storage::spdk::reserve_huge_pages(config);
    let nvme_conf = format::write_nvme_conf(config, instance.index)?;
    let for_check = instance.for_check.load(Ordering::Relaxed);
    let Process { mut child, output, fatal_error } =
        process::spawn(config, instance.index, nvme_conf.as_deref(), for_check)?;
    let pid = child.id();
    let uses_shm =
        config.engines.get(instance.index).is_some_and(|engine| canonical_provider(&engine.provider) == "ofi+shm");
    let _files =
        pid.map(|pid| ProcessFiles { instance: instance.index, pid, socket_dir: &config.socket_dir, uses_shm });
    instance.set(|status| status.pid = pid);
    tracing::info!("engine {}: started, pid {}", instance.index, pid.unwrap_or(0));
    let mut stuck_in_exit = std::pin::pin!(until_stuck_in_exit(pid, output));
    loop {
        let bring_up = async {
            match ready.recv().await {
                Some(request) => join(server, instance, &superblock, request).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            status = child.wait() => {
                let status = status.map_err(|error| Error::from(error).at("waiting for the engine"))?;
                let message = tokio::time::timeout(EXIT_GRACE, fatal_error).await.ok().and_then(|read| read.ok()?);
                let cause = message.map(|message| format!(": {message}")).unwrap_or_default();
                return Err(Der::IO.err(format!("daos_engine ended unasked: {status}{cause}")));
            }
            () = &mut stuck_in_exit => {
                return Err(Der::IO.err("daos_engine ended unasked, and its process stays until a hung device answers"));
            }
            joined = bring_up => {
                if let Err(error) = joined {
                    report::join_failed(server, instance, &error);
                    stop_process(instance, &mut child, false).await;
                    return Err(error);
                }
                joined_at.get_or_insert_with(Instant::now);
            }
            now = until_unwanted(wanted) => {
                instance.set_state(MemberState::Stopping, "");
                stop_process(instance, &mut child, matches!(now, Wanted::Kill | Wanted::ExitNow)).await;
                return Ok(());
            }
        }
    }
}

/// Resolves when the engine is to end. Another request to run must not resolve it: that would cancel a join in progress.
async fn until_unwanted(wanted: &mut watch::Receiver<Wanted>) -> Wanted {
    wanted.wait_for(|now| *now != Wanted::Run).await.map_or(Wanted::Exit, |now| *now)
}

/// Resolves when an engine has closed its descriptors and exits, but is kept by a thread that waits for a device. The next one can have
/// its ports and locks then.
async fn until_stuck_in_exit(pid: Option<u32>, output: JoinHandle<()>) {
    // Copying lines doesn't panic.
    let _ = output.await;
    while !pid.is_some_and(sys::is_exiting) {
        tokio::time::sleep(EXIT_GRACE).await;
    }
    tokio::time::sleep(EXIT_GRACE).await;
}

async fn stop_process(instance: &Instance, child: &mut Child, at_once: bool) {
    let Some(pid) = child.id() else { return };
    if !at_once {
        sys::signal(pid, libc::SIGTERM);
        match tokio::time::timeout(STOP_TIMEOUT, child.wait()).await {
            Ok(_) => return,
            Err(_) => tracing::warn!("engine {} didn't stop within {STOP_TIMEOUT:?}: killed", instance.index),
        }
    }
    match tokio::time::timeout(STOP_TIMEOUT, child.kill()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!("engine {}: kill: {error}", instance.index),
        Err(_) => {
            tracing::error!("engine {}: process {pid} is killed, but stays until a hung device answers", instance.index)
        }
    }
}

/// From NOTIFY_READY to Joined.
async fn join(
    server: &Arc<Server>,
    instance: &Arc<Instance>,
    superblock: &Superblock,
    ready: NotifyReadyReq,
) -> Result<()> {
    tracing::debug!("engine {}: ready at {}", instance.index, ready.uri);
    instance.set(|status| {
        status.socket = Some(PathBuf::from(&ready.drpc_listener_sock));
        status.incarnation = ready.incarnation;
        status.state = MemberState::Ready;
    });
    let home = server
        .config
        .superblock_dir(instance.index)
        .ok_or_else(|| Der::NONEXIST.err(format!("engine {} isn't in the configuration", instance.index)))?;
    let mut superblock = superblock.clone();
    let joined = report::join_system(server, instance.index, &superblock, &ready).await;
    if joined.as_ref().is_err_and(|error| error.code() == Der::NOTAPPLICABLE) {
        // A check began or ended while this host was away.
        instance.run_for_check(!ready.check_mode);
    }
    let response: JoinResp = joined?;
    instance.replace(false);
    superblock.rank = response.rank;
    superblock.validrank = true;
    superblock.uri = ready.uri;
    superblock.hostfaultdomain = server.config.fault_path_of(instance.index);
    superblock.incarnation = ready.incarnation;
    superblock.write(&home)?;
    let set_rank =
        SetRankReq { rank: response.rank, map_version: response.map_version, daos_version: version::packed() };
    instance.command(Method::SetRank, &set_rank).await?;
    instance.command(Method::SetUp, &()).await?;
    instance.set(|status| {
        status.state = MemberState::Joined;
        status.rank = Some(response.rank);
        status.info.clear();
    });
    tracing::info!("engine {}: joined system {:?} as rank {}", instance.index, server.config.name, response.rank);
    server.group_changed();
    Ok(())
}

/// The dRPC socket, the metrics and the `ofi+shm` regions of an engine process. They are removed on drop, since an engine that is killed
/// leaves them behind.
struct ProcessFiles<'a> {
    instance: usize,
    pid: u32,
    socket_dir: &'a Path,
    uses_shm: bool,
}

impl Drop for ProcessFiles<'_> {
    fn drop(&mut self) {
        if let Ok(instance) = u32::try_from(self.instance) {
            daos_metrics::remove_engine(instance, self.pid);
        }
        // With another provider, such names belong to a process of another PID namespace.
        let regions = self.uses_shm.then(|| shm_regions(self.pid)).into_iter().flatten();
        for path in regions.chain([engine_socket(self.socket_dir, self.pid)]) {
            if let Err(error) = std::fs::remove_file(&path)
                && error.kind() != ErrorKind::NotFound
            {
                tracing::warn!("engine {}: can't remove {}: {error}", self.instance, path.display());
            }
        }
    }
}

/// The regions of libfabric's provider `shm` for a process of this user. It names them `PID:UID:ENDPOINT`.
fn shm_regions(pid: u32) -> impl Iterator<Item = PathBuf> {
    let prefix = format!("{pid}:{}:", rustix::process::getuid().as_raw());
    let is_region = move |name: &str| name.strip_prefix(&prefix).is_some_and(|number| number.parse::<u32>().is_ok());
    let entries = std::fs::read_dir("/dev/shm").into_iter().flatten().flatten();
    entries.filter(move |entry| entry.file_name().to_str().is_some_and(&is_region)).map(|entry| entry.path())
}

/// How long an engine may take to end after SIGTERM before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an engine's exit may take once it has closed its descriptors.
const EXIT_GRACE: Duration = Duration::from_secs(2);
