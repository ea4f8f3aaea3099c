//! `daos_server dev`: a whole system on one machine from nothing, as an ordinary user.
//!
//! The server runs in this process as `daos_server start` runs it, from a configuration made here; engine and agent
//! are the same programs as ever. A pool and a POSIX container are made ready. In the foreground the system runs until
//! SIGINT, SIGTERM or SIGHUP; with a command it runs as long as the command, whose exit code it hands on.
//!
//! Nothing is waited for by time: the engine's joining is watched, the agent's socket is tried, so that the start
//! takes what the programs take.

mod children;
mod claims;
mod configuration;
mod environment;
mod gateway;
mod ready;
mod site;
mod sizes;

use crate::base::mounts::is_in_memory;
use crate::base::sys;
use crate::cli::DevArgs;
use crate::config::SYSTEM_NAME_MAX;
use crate::config::resolve::check_log_mask;
use crate::engine::process::{PROGRAM as ENGINE, find_program};
use crate::mgmt::pool_size::SCM_TARGET_MIN;
use crate::{daemon, log};
use children::{Agent, Environment, UserCommand, end_descendants, end_orphans, reap_orphans};
use configuration::Owner;
use daos_common::{Der, Error, Result};
use gateway::Gateway;
use ready::{BY_RANK, make_ready};
use site::{Settings, Site};
use sizes::{check_space, data_size, least_data, metadata_bytes};
use std::net::{Ipv4Addr, TcpListener as StdListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Limit of the whole start.
const START_LIMIT: Duration = Duration::from_secs(60);
/// Where ports of engines are chosen: below those that Linux gives to outgoing connections, which would take one at any time.
const PORTS: std::ops::Range<u16> = 20_000..31_000;
/// Starts that are tried while other programs take the ports that were chosen.
const STARTS_MAX: usize = 3;
/// Lines of a log shown when the start fails.
const TAIL_LINES: usize = 15;

/// Programs of the system.
struct Programs {
    agent: PathBuf,
    daos: PathBuf,
    /// If one is wanted.
    gateway: Option<PathBuf>,
}

impl Programs {
    fn find(args: &DevArgs) -> Result<Programs> {
        find_program(ENGINE)?;
        let gateway = args.s3.then(|| find_program(gateway::PROGRAM)).transpose()?;
        Ok(Programs { agent: find_program("daos_agent")?, daos: find_program("daos")?, gateway })
    }
}

/// How far a start has come.
struct Progress {
    begin: Instant,
    /// The ports that were chosen for its engines.
    ports: Vec<u16>,
    /// From then on it may hold users' data.
    was_up: bool,
}

/// The signals that end a system.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// Unless it is ignored.
    hangup: Option<Signal>,
}

impl Signals {
    fn new() -> Result<Signals> {
        let listen = |kind| signal(kind).map_err(|error| Error::from(error).at("signal handler"));
        Ok(Signals {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hangup: (!sys::is_ignored(libc::SIGHUP)).then(|| listen(SignalKind::hangup())).transpose()?,
        })
    }

    /// The number of the next one.
    async fn next(&mut self) -> i32 {
        tokio::select! {
            _ = self.interrupt.recv() => libc::SIGINT,
            _ = self.terminate.recv() => libc::SIGTERM,
            Some(()) = async { self.hangup.as_mut()?.recv().await } => libc::SIGHUP,
        }
    }
}

/// Runs a system as `args` say.
///
/// # Errors
/// A missing program, a directory in use, or why the start failed, with the end of the logs.
pub async fn run(args: DevArgs, debug: bool) -> Result<ExitCode> {
    let begin = Instant::now();
    check(&args)?;
    let mut signals = Signals::new()?;
    let programs = Programs::find(&args)?;
    sys::adopt_orphans();
    let site = Site::open(&args)?;
    let first_start = site.first_start(args.engines);
    let mut progress = Progress { begin, ports: Vec::new(), was_up: false };
    let mut starts = 0;
    let outcome = loop {
        starts += 1;
        let outcome = live(&args, debug, &programs, &site, &mut signals, &mut progress).await;
        end_descendants().await;
        match progress
            .ports
            .drain(..)
            .find(|port| outcome.is_err() && !progress.was_up && bind_loopback(*port).is_err())
        {
            Some(port) if starts < STARTS_MAX => {
                tracing::warn!("another program has taken port {port}; starting again")
            }
            _ => break outcome,
        }
    };
    let outcome = outcome.map_err(|error| with_logs(error, &site));
    if let Some(first_start) = first_start.filter(|_| outcome.is_err() && !progress.was_up) {
        first_start.undo();
    }
    site.close();
    outcome
}

fn check(args: &DevArgs) -> Result<()> {
    if !(1..=SYSTEM_NAME_MAX).contains(&args.name.len()) {
        return Err(Der::INVAL.err(format!("--name {:?}: a system name has 1 to {SYSTEM_NAME_MAX} bytes", args.name)));
    }
    for label in [&args.pool, &args.cont] {
        daos_common::label::check_label(label)?;
    }
    check_log_mask(&args.log_mask).map_err(|reason| Der::INVAL.err(format!("--log-mask: {reason}")))?;
    let least = 2 * SCM_TARGET_MIN * u64::from(args.targets);
    if args.size < least {
        return Err(Der::INVAL.err(format!("--size: {} targets need at least {least} bytes", args.targets)));
    }
    let least = least_data(args.targets) + metadata_bytes(args.md_on_ssd, args.size, args.targets);
    if args.md_on_ssd && args.data_size == Some(0) {
        return Err(Der::INVAL.err("--md-on-ssd needs a data tier"));
    }
    if args.data_size.is_some_and(|size| size > 0 && size < least) {
        return Err(Der::INVAL
            .err(format!("--data-size: {} targets need at least {least} bytes, or 0 for no data tier", args.targets)));
    }
    Ok(())
}

/// One start of the system, and its life.
async fn live(
    args: &DevArgs,
    debug: bool,
    programs: &Programs,
    site: &Site,
    signals: &mut Signals,
    progress: &mut Progress,
) -> Result<ExitCode> {
    let settings = settings(args, site)?;
    let listener = control_listener(args, &settings).await?;
    let port = listener.local_addr().map_err(|error| Error::from(error).at("control port"))?.port();
    // Who has taken the old control port may be a copy of this system, whose engines expect one of theirs at the old fabric port.
    let wanted = if port == settings.control_port { settings.fabric_port } else { 0 };
    // The last one is for telemetry.
    let ports = free_ports(wanted, settings.more_engines + 2)?;
    progress.ports.clone_from(&ports);
    let settings = Settings { control_port: port, fabric_port: ports[0], ..settings };
    let engines = (0..=settings.more_engines)
        .zip(&ports)
        .map(|(at, port)| configuration::engine(&settings, site, args, at, *port));
    let mut config = configuration::server(&settings, site, engines.collect::<Result<_>>()?, debug);
    if let Some(port) = args.web_port {
        // The page has its figures from there.
        (config.web_port, config.telemetry_port) = (port, ports[ports.len() - 1]);
    }
    log::start(&config, false)?;
    if settings.secure {
        site.make_secure()?;
    }
    configuration::write_client_files(&settings, site)?;
    let environment = environment::of(args, site)?;
    let running = daemon::start(config, listener).await?;
    site.save(&settings)?;
    let mut agent = match Agent::start(&programs.agent, &site.path("daos_agent.yml"), &site.log("agent.log")) {
        Ok(agent) => agent,
        Err(error) => return stop(running, site).await.and(Err(error)),
    };
    let mut gateway = None;
    let ready = async {
        let is_usable = make_ready(args, &programs.daos, &running, &mut agent, site, &settings, &environment).await?;
        progress.was_up = true;
        match start_gateway(args, programs, site, &settings, &environment).await {
            // Without a gateway, the command's S3 clients would go to another service.
            Err(error) if !is_usable => Err(error.or_remedy("start without --s3, and put the pool back into service")),
            started => started.map(|started| gateway = started),
        }
    };
    let outcome = tokio::select! {
        ready = tokio::time::timeout(START_LIMIT, ready) => match ready {
            Ok(ready) => ready.map(|()| None),
            Err(_) => Err(Der::TIMEDOUT.err(format!("the system wasn't up after {START_LIMIT:?}"))),
        },
        number = signals.next() => Ok(Some(signal_code(number))),
    };
    let environment = [gateway.as_ref().map(|it| it.environment.clone()).unwrap_or_default(), environment].concat();
    let daemons = [agent.pid(), gateway.as_ref().and_then(Gateway::pid)];
    let engines = || running.server.instances.iter().map(|engine| engine.status().pid);
    let is_daemon = |pid| engines().chain(daemons).any(|ours| ours == Some(pid));
    let outcome = match outcome {
        Ok(None) if args.command.is_empty() => {
            announce(args, site, &settings, &environment, progress.begin.elapsed());
            foreground(&mut agent, gateway.as_mut(), signals).await
        }
        Ok(None) => {
            tracing::info!("ready after {} ms", progress.begin.elapsed().as_millis());
            tokio::select! {
                biased;
                code = command(args, &environment, signals) => code,
                never = reap_orphans(&is_daemon) => match never {},
            }
        }
        Ok(Some(code)) => Ok(code),
        Err(error) => Err(error),
    };
    end_orphans(is_daemon).await;
    if let Some(gateway) = gateway {
        gateway.stop().await;
    }
    agent.stop().await;
    let stopped = stop(running, site).await;
    outcome.and_then(|code| stopped.map(|()| code))
}

async fn stop(running: daemon::Running, site: &Site) -> Result<()> {
    if site.keeps {
        return running.stop().await;
    }
    // Its data is thrown away: nothing to write down in order.
    running.kill().await;
    Ok(())
}

/// The settings of the system that is here, or those asked for.
fn settings(args: &DevArgs, site: &Site) -> Result<Settings> {
    let asked = Settings {
        name: args.name.clone(),
        more_engines: args.engines - 1,
        targets: args.targets,
        scm_bytes: args.size,
        data_bytes: data_size(args, site),
        md_on_ssd: args.md_on_ssd,
        engines_as_hosts: args.engines > 1,
        secure: args.secure,
        directory: Some(site.path("")),
        control_port: args.port.unwrap_or(0),
        fabric_port: 0,
    };
    let Some(found) = site.settings()? else { return check_space(&asked, site).map(|()| asked) };
    let key = |one: &Settings| (one.name.clone(), one.more_engines, one.targets, one.scm_bytes, one.md_on_ssd);
    let same = key(&found) == key(&asked) && args.data_size.is_none_or(|size| size == found.data_bytes);
    if !same {
        eprintln!(
            "daos_server dev: the system here was made with --name {} --engines {} --targets {} --size {} \
             --data-size {}{}; it stays so",
            found.name,
            found.more_engines + 1,
            found.targets,
            found.scm_bytes,
            found.data_bytes,
            if found.md_on_ssd { " --md-on-ssd" } else { "" }
        );
    }
    // Mounts and tools of the original still use its ports, and must not find a copy there.
    let is_elsewhere = found.directory.is_some() && found.directory != asked.directory;
    let control_port = if is_elsewhere { 0 } else { found.control_port };
    Ok(Settings { secure: found.secure || args.secure, directory: asked.directory, control_port, ..found })
}

/// The port asked for, else the one of last time, else any free one.
async fn control_listener(args: &DevArgs, settings: &Settings) -> Result<TcpListener> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    if let Some(port) = args.port {
        return bind(port).await.map_err(|error| match error.kind() {
            std::io::ErrorKind::AddrInUse => {
                Der::BUSY.err(format!("--port {port} is taken by another program; leave it out for any free one"))
            }
            _ => Error::from(error).at(format!("--port {port}")),
        });
    }
    if let Ok(listener) = bind(settings.control_port).await {
        return Ok(listener);
    }
    bind(0).await.map_err(|error| Error::from(error).at("no free port on 127.0.0.1"))
}

fn bind_loopback(port: u16) -> std::io::Result<StdListener> {
    StdListener::bind((Ipv4Addr::LOCALHOST, port))
}

/// So many free ports, first `wanted` if it is free. Another program may take one before its engine listens; [`run`] then
/// starts again.
fn free_ports(wanted: u16, count: u32) -> Result<Vec<u16>> {
    // Held until all are known, so that they differ.
    let any = || PORTS.start + (uuid::Uuid::new_v4().as_u128() % PORTS.len() as u128) as u16;
    let candidates = || [wanted].into_iter().filter(|port| *port != 0).chain(std::iter::repeat_with(any).take(100));
    let bind = |_| candidates().find_map(|port| bind_loopback(port).ok()).map_or_else(|| bind_loopback(0), Ok);
    let held: std::io::Result<Vec<_>> = (0..count).map(bind).collect();
    let ports = held.and_then(|held| held.iter().map(|listener| Ok(listener.local_addr()?.port())).collect());
    ports.map_err(|error| Error::from(error).at("no free port on 127.0.0.1"))
}

async fn start_gateway(
    args: &DevArgs,
    programs: &Programs,
    site: &Site,
    settings: &Settings,
    environment: &Environment,
) -> Result<Option<Gateway>> {
    let Some(program) = &programs.gateway else { return Ok(None) };
    let wanted = gateway::Wanted {
        pool: &args.pool,
        port: args.s3_port.unwrap_or(0),
        container_properties: if settings.more_engines > 0 { BY_RANK } else { "" },
        user: &Owner::of_process()?.user,
    };
    Gateway::start(program, wanted, site, environment).await.map(Some)
}

fn announce(args: &DevArgs, site: &Site, settings: &Settings, environment: &Environment, took: Duration) {
    let mut text = format!(
        "# DAOS system {:?} is up after {} ms: pool {:?}, POSIX container {:?}.\n# In another shell:\n",
        settings.name,
        took.as_millis(),
        args.pool,
        args.cont
    );
    for (name, value) in environment {
        let value = value.to_string_lossy().replace('\'', "'\\''");
        text.push_str(&format!("export {}='{value}'\n", name.to_string_lossy()));
    }
    text.push_str(&format!("# Administration: dmg -o {}\n", shown(&site.path("daos_control.yml"))));
    text.push_str(match (site.keeps, settings.md_on_ssd) {
        (false, _) => "# All data is removed at the end; --dir DIR --md-on-ssd keeps it, also over a reboot.\n",
        (true, false) => {
            "# Without --md-on-ssd, metadata is flushed only at the end: a power failure before may lose the pool.\n"
        }
        (true, true) if is_in_memory(&site.path("")) => "# --dir is in memory: a reboot loses all data.\n",
        (true, true) => "",
    });
    if !settings.secure {
        text.push_str("# Without --secure, every user of this host can administer it, and so read its data.\n");
    }
    text.push_str(&format!("# Logs: {}\n# Ctrl-C ends it.\n", shown(&site.path("log"))));
    // The reader may have gone away; the system runs on.
    use std::io::Write;
    let _ = std::io::stdout().write_all(text.as_bytes()).and_then(|()| std::io::stdout().flush());
}

/// A path for a comment in what a shell may evaluate: on one line.
fn shown(path: &std::path::Path) -> String {
    path.to_string_lossy().escape_debug().to_string()
}

async fn foreground(agent: &mut Agent, gateway: Option<&mut Gateway>, signals: &mut Signals) -> Result<ExitCode> {
    tokio::select! {
        Some(status) = async { Some(gateway?.ended().await) } => Err(Der::NO_SERVICE.err(format!("daos_s3 ended: {status}"))),
        _ = signals.next() => Ok(ExitCode::SUCCESS),
        status = agent.ended() => Err(Der::AGENT_COMM.err(format!("daos_agent ended: {status}"))),
    }
}

async fn command(args: &DevArgs, environment: &Environment, signals: &mut Signals) -> Result<ExitCode> {
    let mut command = match UserCommand::start(&args.command, environment) {
        Ok(command) => command,
        // The system is sound, so its logs are of no help.
        Err(error) => {
            eprintln!("ERROR: daos_server: {}; check the command behind --", error.message());
            return Ok(ExitCode::FAILURE);
        }
    };
    loop {
        tokio::select! {
            code = command.wait() => return Ok(ExitCode::from(code)),
            number = signals.next() => {
                // A terminal sends Ctrl-C to the command itself, which decides what to do about it.
                use std::io::IsTerminal;
                if number == libc::SIGINT && std::io::stdin().is_terminal() {
                    continue;
                }
                command.signal(number);
                command.finish().await;
                return Ok(signal_code(number));
            }
        }
    }
}

fn signal_code(number: i32) -> ExitCode {
    ExitCode::from(u8::try_from(128 + number).unwrap_or(1))
}

/// The error with the ends of the logs, which are about to vanish.
fn with_logs(error: Error, site: &Site) -> Error {
    daos_log::flush();
    let mut text = error.message().to_string();
    if let Some(file) = site.foreign_file() {
        text.push_str(&format!(
            "; {file:?} belongs to another user, as after a run with sudo: `chown -R` the --dir to you"
        ));
    }
    for name in ["server.log", "engine.log", "agent.log", "s3.log"] {
        let content = std::fs::read(site.log(name)).unwrap_or_default();
        let content = String::from_utf8_lossy(&content);
        let lines: Vec<&str> = content.lines().collect();
        let tail = &lines[lines.len().saturating_sub(TAIL_LINES)..];
        if !tail.is_empty() {
            text.push_str(&format!("\n--- {name}\n{}", tail.join("\n")));
        }
    }
    error.code().err(text)
}
