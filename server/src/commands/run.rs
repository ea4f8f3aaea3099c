//! What `start` and `dev` do, and the exit code they give. What shows and prepares this host is in [`host`].

use super::{host, ms};
use crate::base::sys;
use crate::cli::{Cli, Command, StartArgs};
use crate::config::{LogMask, ServerConfig};
use crate::{config, daemon, dev, log};
use daos_common::{Der, Error, Result};
use daos_proto::connections::raise_descriptor_limit;
use daos_proto::control::daos_version;
use sd_notify::NotifyState;
use std::process::ExitCode;
use tokio::signal::unix::{SignalKind, signal};

/// Worker threads of the runtime: the server waits, it doesn't compute.
const WORKERS: usize = 2;
/// Variables that would send gRPC through a proxy.
const PROXY_VARIABLES: [&str; 4] = ["http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"];

/// Runs a command line.
pub fn run(cli: Cli) -> ExitCode {
    // Nothing here reads them (the gRPC client knows no proxies); children get a clean environment.
    let _ = (cli.allow_proxy, PROXY_VARIABLES);
    sys::keep_exit_statuses();
    let outcome = match &cli.command {
        Command::Start(args) => start(&cli, args).map(|()| ExitCode::SUCCESS),
        Command::Dev(args) => runtime().and_then(|runtime| {
            let code = runtime.block_on(dev::run(args.clone(), cli.debug));
            runtime.shutdown_timeout(std::time::Duration::from_millis(100));
            code
        }),
        Command::Ms(command) => {
            runtime().and_then(|runtime| runtime.block_on(ms::run(command))).map(|()| ExitCode::SUCCESS)
        }
        _ => return daos_cli::finish("daos_server", cli.json, host::run(cli.command)),
    };
    daos_log::flush();
    outcome.unwrap_or_else(|error| {
        eprintln!("ERROR: daos_server: {}", error.message());
        ExitCode::FAILURE
    })
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    raise_descriptor_limit();
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKERS)
        .enable_all()
        .build()
        .map_err(|error| Error::from(error).at("starting threads"))
}

fn start(cli: &Cli, args: &StartArgs) -> Result<()> {
    if args.ignore_config {
        return Err(Der::INVAL.err("`start` needs its configuration file; --ignore-config is for scans"));
    }
    let path = config::find(args.config.as_deref())?;
    let mut config = config::load(&path)?;
    apply(args, &mut config)?;
    if cli.debug {
        config.control_log_mask = LogMask::Debug;
    }
    config.control_log_json |= cli.json_logging;
    log::start(&config, cli.syslog)?;
    let without_dax = (0..config.engines.len()).filter_map(|index| config.dax_warning(index));
    for warning in config.durability_warnings().into_iter().chain(without_dax).chain(config.unused_keys.clone()) {
        tracing::warn!("{warning}");
        // Whoever starts the server must see this, wherever the log goes and whatever its mask is.
        if cli.syslog || config.control_log_file.is_some() || !tracing::enabled!(tracing::Level::WARN) {
            eprintln!("WARNING: daos_server: {warning}");
        }
    }
    runtime()?.block_on(serve(config))
}

/// Command-line flags win over the file.
fn apply(args: &StartArgs, config: &mut ServerConfig) -> Result<()> {
    if let Some(port) = args.port {
        // A replica address that had the file's port was made from it.
        let old = format!(":{}", config.port);
        for replica in &mut config.replicas {
            if let Some(host) = replica.strip_suffix(&old) {
                *replica = format!("{host}:{port}");
            }
        }
        config.port = port;
    }
    if let Some(name) = &args.group {
        if !(1..=config::SYSTEM_NAME_MAX).contains(&name.len()) {
            return Err(
                Der::INVAL.err(format!("-g {name:?}: a system name has 1 to {} bytes", config::SYSTEM_NAME_MAX))
            );
        }
        config.name = name.clone();
    }
    if let Some(dir) = &args.socket_dir {
        config.socket_dir = dir.clone();
    }
    if let Some(mount) = &args.storage {
        match config.engines.as_mut_slice() {
            [engine] => engine.scm.mount = mount.clone(),
            engines => {
                return Err(Der::INVAL
                    .err(format!("-s names one mount point; the configuration has {} engines", engines.len())));
            }
        }
    }
    for engine in &mut config.engines {
        if let Some(targets) = args.targets {
            engine.targets = u32::from(targets.max(1));
        }
        if let Some(helpers) = args.xshelpernr {
            engine.xs_helpers = u32::from(helpers);
        }
        if let Some(core) = args.firstcore {
            engine.first_core = Some(u32::from(core));
        }
        if args.modules.is_some() {
            engine.modules = args.modules.clone();
        }
    }
    config.transport.allow_insecure |= args.insecure;
    config.auto_format = args.auto_format;
    Ok(())
}

async fn serve(config: ServerConfig) -> Result<()> {
    let mut terminate = signals(SignalKind::terminate())?;
    let mut interrupt = signals(SignalKind::interrupt())?;
    let mut hangup = signals(SignalKind::hangup())?;
    set_core_dump_filter(config.core_dump_filter);
    if config.engines.is_empty() {
        tracing::warn!("no engines are configured: only scans work");
    }
    let listener = daemon::bind_control(&config).await?;
    let name = config.name.clone();
    let port = config.port;
    let running = daemon::start(config, listener).await?;
    tracing::info!(
        "daos_server {} (pid {}) listens on port {port}, system {name:?}",
        daos_version(),
        std::process::id()
    );
    // For `Type=notify`; without systemd this does nothing.
    let _ = sd_notify::notify(&[NotifyState::Ready]);
    loop {
        tokio::select! {
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            _ = hangup.recv() => {
                daos_log::reopen();
                running.server.instances.iter().for_each(|instance| instance.reopen_log());
            }
        }
    }
    let _ = sd_notify::notify(&[NotifyState::Stopping]);
    tracing::info!("stopping");
    running.stop().await
}

fn signals(kind: SignalKind) -> Result<tokio::signal::unix::Signal> {
    signal(kind).map_err(|error| Error::from(error).at("signal handler"))
}

/// What of the address space goes into core dumps; children inherit it.
fn set_core_dump_filter(filter: u8) {
    if let Err(error) = std::fs::write("/proc/self/coredump_filter", format!("{filter:#x}")) {
        tracing::debug!("core_dump_filter not set: {error}");
    }
}
