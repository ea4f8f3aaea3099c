//! The health of this host: its engines, its replica of the system database, its control disk and its certificates.

use crate::base::time::now_s;
use crate::config::ServerConfig;
use crate::engine::instance::{CRASH_MEMORY, Instance, Status};
use crate::node::server::Server;
use crate::system::properties::self_heal_policy;
use crate::system::{Member, MemberState, PoolService, System};
use daos_common::Der;
use daos_proto::control::{RELEASE, daos_version, expiry};
use daos_proto::ctl::{EngineHealthResp, HostHealthResp, SystemView, system_view};
use daos_proto::drpc::Method;
use daos_proto::health::Severity::{Notice, Warning};
use daos_proto::health::{self, Condition, Kind};
use futures_util::future::join_all;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// How long engines and disks may take: longer than an engine waits for its parts.
const TIMEOUT: Duration = Duration::from_secs(3);
/// A control disk is short of space below a twentieth of its size, unless it has so much.
const ENOUGH_BYTES: u64 = 1 << 30;
/// The same for the system database alone, which may share the memory tier with pools that have taken all of that.
const DATABASE_ENOUGH_BYTES: u64 = 1 << 20;

/// What is wrong, as far as this host knows.
pub(crate) async fn report(server: &Arc<Server>) -> HostHealthResp {
    let began = Instant::now();
    let (engines, mut conditions) =
        tokio::join!(join_all(server.instances.iter().map(|it| of_engine(it))), of_files(server));
    conditions.extend(server.instances.iter().filter_map(|it| of_rankless(it)));
    conditions.extend(server.instances.iter().filter_map(|it| of_crashes(it)));
    conditions.extend(of_replica(server));
    conditions.extend(health::of_log("", daos_log::lost_lines()));
    HostHealthResp {
        conditions,
        engines: engines.into_iter().flatten().collect(),
        view: server.replica().ok().map(|replica| view(server, &replica)),
        version: format!("{} ({RELEASE})", daos_version()),
        busy_ms: began.elapsed().as_millis() as u32,
        clock_ms: chrono::DateTime::<chrono::Utc>::from(SystemTime::now()).timestamp_millis(),
    }
}

async fn of_engine(instance: &Instance) -> Option<EngineHealthResp> {
    let rank = instance.status().rank?;
    let answer = match instance.is_joined() {
        true => instance.call(Method::Health, &(), TIMEOUT).await.map_err(|error| error.code()),
        false => Err(Der::NO_SERVICE),
    };
    Some(answer.unwrap_or_else(|code| EngineHealthResp { status: code.rc(), rank, ..Default::default() }))
}

/// An engine that hasn't joined since the server started: the system may not know of it, or why.
fn of_rankless(instance: &Instance) -> Option<Condition> {
    let Status { rank: None, state, info, .. } = instance.status() else { return None };
    let remedy = match state {
        MemberState::AwaitFormat => "`dmg storage format -l HOST`, with `--replace` if it has had a rank",
        _ => "see the host's logs; `dmg system start` tries again",
    };
    let detail = format!("it hasn't joined, and is in state {} {info}", state.name());
    Some(Kind::RankDown.found(Warning, &format!("engine {}", instance.index), detail.trim_end(), remedy))
}

fn of_crashes(instance: &Instance) -> Option<Condition> {
    const REPEATED: usize = 3;
    let (rank, crashes) = (instance.status().rank?, instance.crashes.borrow());
    let count = crashes.iter().filter(|(at, _)| at.elapsed() < CRASH_MEMORY).count();
    let (_, reason) = crashes.last().filter(|_| count > 0)?;
    let detail = format!("its engine has ended {count} time(s) within an hour, last: {reason}");
    let remedy = "see the engine's log and `dmesg`; `dmg support collect-log` gathers them";
    Some(
        Kind::Crash
            .found(if count < REPEATED { Notice } else { Warning }, &format!("rank {rank}"), detail, remedy)
            .of_ranks([rank]),
    )
}

/// Counted from outside: an engine that has none left can't accept a call.
fn of_descriptors(instance: &Instance) -> Option<Condition> {
    let Status { rank: Some(rank), pid: Some(pid), .. } = instance.status() else { return None };
    let limits = std::fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    let limit: usize =
        limits.lines().find_map(|line| line.strip_prefix("Max open files"))?.split_whitespace().next()?.parse().ok()?;
    let open = std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count();
    let detail = format!("its engine has {open} descriptors open, and may have {limit}; each connection takes one");
    let remedy = format!(
        "raise the limit: `prlimit --pid {pid} --nofile=NUMBER` now, and LimitNOFILE of daos_server.service for good"
    );
    (open >= limit - limit / 10)
        .then(|| Kind::Descriptors.found(Warning, &format!("rank {rank}"), detail, remedy).of_ranks([rank]))
}

fn of_replica(server: &Server) -> Option<Condition> {
    let found = |detail: &str, remedy: &str| Some(Kind::ManagementReplica.found(Warning, "", detail, remedy));
    let standing = match server.is_replica.then(|| server.replica())? {
        Ok(replica) => replica.standing(),
        Err(_) => return found("its replica isn't open", "see to engine 0 of that host, which opens it"),
    };
    match standing.failure {
        Some(failure) => {
            found(failure.message(), "free or repair its disk, and start the other replicas; it returns by itself")
        }
        None if !standing.is_voter => found("its replica has no vote yet", "start all replicas; their leader fills it"),
        None if standing.leader.is_none() => {
            found("its replica hears no leader", "start the other replicas, and check the network to them")
        }
        None => None,
    }
}

fn view(server: &Server, replica: &System) -> SystemView {
    let member = |it: &Member| system_view::Member {
        rank: it.rank,
        host: it.address.clone(),
        state: it.state.name().into(),
        info: it.info.clone(),
        age_ms: now_s().saturating_sub(it.updated_s) * 1000,
    };
    let pool = |it: &PoolService| system_view::Pool {
        uuid: it.uuid.to_string(),
        label: it.label.clone(),
        state: it.state.name().into(),
        replicas: it.replicas.clone(),
    };
    let (state, known) = (replica.state(), server.health.last().unwrap_or_default());
    SystemView {
        leads: replica.leads(),
        version: state.version,
        members: state.members.values().map(member).collect(),
        pools: state.pools.values().map(pool).collect(),
        is_being_checked: state.checker.enabled,
        self_heal: Some(self_heal_policy(&state)),
        known: known.into_iter().map(|it| Condition { detail: String::new(), remedy: String::new(), ..it }).collect(),
    }
}

async fn of_files(server: &Arc<Server>) -> Vec<Condition> {
    let server = server.clone();
    let probe = async move {
        let probing = server.health.probing.clone().lock_owned().await;
        let probe = move || {
            let _probing = probing;
            let descriptors = server.instances.iter().filter_map(|it| of_descriptors(it)).collect();
            [descriptors, of_disks(&server.config), of_certificates(&server.config)].concat()
        };
        tokio::task::spawn_blocking(probe).await.ok()
    };
    let hung = || {
        vec![Kind::ControlDisk.found(
            Warning,
            "",
            "the disk of its metadata or certificates doesn't answer",
            "see `dmesg` there",
        )]
    };
    tokio::time::timeout(TIMEOUT, probe).await.ok().flatten().unwrap_or_else(hung)
}

fn of_disks(config: &ServerConfig) -> Vec<Condition> {
    let metadata = config.control_metadata.as_ref().and_then(|it| of_disk(&it.path, ENOUGH_BYTES));
    Vec::from_iter(metadata.or_else(|| of_disk(&config.database_dir()?, DATABASE_ENOUGH_BYTES)))
}

fn of_disk(path: &Path, enough_bytes: u64) -> Option<Condition> {
    let found = |detail: String, remedy| Kind::ControlDisk.found(Warning, &path.display().to_string(), detail, remedy);
    let space = match rustix::fs::statvfs(path) {
        Ok(space) if space.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY) => {
            return Some(found("it is read-only".into(), "repair that file system; see `dmesg`"));
        }
        Ok(space) => space,
        // The host has no replica, or isn't formatted.
        Err(rustix::io::Errno::NOENT) => return None,
        Err(error) => return Some(found(error.to_string(), "repair that file system; see `dmesg`")),
    };
    let (free, total) = (space.f_bavail * space.f_frsize, space.f_blocks * space.f_frsize);
    (free < enough_bytes.min(total / 20))
        .then(|| found(format!("{} of {} KiB are free", free >> 10, total >> 10), "free space on that file system"))
}

fn of_certificates(config: &ServerConfig) -> Vec<Condition> {
    if config.transport.allow_insecure {
        return Vec::new();
    }
    let now = SystemTime::now();
    let files = std::fs::read_dir(&config.client_cert_dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let of_agents = files.filter(|file| file.extension().is_some_and(|it| it == "crt"));
    of_agents
        .filter_map(|file| expiry::of_trusted(&file, now))
        .chain(expiry::of_component(&config.transport, now))
        .collect()
}
