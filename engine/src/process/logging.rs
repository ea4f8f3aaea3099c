//! The log: upstream's line format and masks on top of `tracing`.
//!
//! `D_LOG_FILE` names the file (standard error without it), `D_LOG_MASK` is `LEVEL[,FACILITY=LEVEL...]`. A line reads
//! `MM/DD-HH:MM:SS.cc HOST DAOS[PID/THREAD] FACILITY LEVEL MESSAGE pool=UUID op=NAME`.

use daos_common::{Der, Result};
use daos_datapath::runtime::log_scope::LogScope;
use daos_datapath::runtime::variables;
use std::fmt;
use std::path::Path;
use std::sync::OnceLock;
use std::time::SystemTime;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, reload};

/// Mask when `D_LOG_MASK` is not set.
const DEFAULT_MASK: &str = "INFO";

/// Upstream's log facilities and the modules that stand for them here; the last of a module's is shown.
const FACILITIES: &[(&str, &str)] = &[
    ("server", "daos_engine"),
    ("server", "daos_datapath"),
    ("mgmt", "daos_engine::service"),
    ("mgmt", "daos_engine::node"),
    ("mgmt", "daos_engine::membership"),
    ("mgmt", "daos_engine::shards"),
    ("mgmt", "daos_engine::dispatch"),
    ("drpc", "daos_engine::mgmt"),
    ("drpc", "daos_engine::node::server_client"),
    ("drpc", "daos_engine::node::events"),
    ("pool", "daos_engine::pool"),
    ("pool", "daos_engine::rsvc"),
    ("container", "daos_engine::container"),
    ("cont", "daos_engine::container"),
    ("rdb", "daos_engine::rsvc::store"),
    ("obj", "daos_datapath::object"),
    ("object", "daos_datapath::object"),
    ("obj", "daos_datapath::io"),
    ("object", "daos_datapath::io"),
    ("bio", "daos_blob"),
    ("vos", "daos_vos"),
    ("rpc", "daos_fabric"),
    ("hg", "daos_fabric"),
    ("fi", "daos_fabric"),
];

static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Starts the log of this process.
///
/// # Errors
/// `INVAL`: a mask that isn't one, or a log was started before; what opening the file says.
pub fn start() -> Result<()> {
    let mask = variables::text("D_LOG_MASK").unwrap_or_else(|| DEFAULT_MASK.to_owned());
    let (filter, handle) = reload::Layer::new(parse_mask(&mask)?);
    let layer = tracing_subscriber::fmt::layer().event_format(Line::new());
    let log = open()?;
    let started =
        tracing_subscriber::registry().with(filter).with(layer.with_ansi(false).with_writer(move || log)).try_init();
    started.map_err(|error| Der::INVAL.err(format!("the log cannot start: {error}")))?;
    let _ = FILTER.set(handle);
    Ok(())
}

/// Changes the mask of the running log; an empty one returns to that of the environment.
///
/// # Errors
/// `INVAL`: not a mask. `UNINIT`: no log was started.
pub fn set_mask(mask: &str) -> Result<()> {
    let initial = || variables::text("D_LOG_MASK").unwrap_or_else(|| DEFAULT_MASK.to_owned());
    let mask = if mask.trim().is_empty() { initial() } else { mask.to_owned() };
    let filter = parse_mask(&mask)?;
    let handle = FILTER.get().ok_or_else(|| Der::UNINIT.err("no log was started"))?;
    handle.reload(filter).map_err(|error| Der::MISC.err(format!("the log mask cannot be changed: {error}")))
}

fn open() -> Result<&'static daos_log::Log> {
    let Some(mut path) = variables::text("D_LOG_FILE") else { return Ok(daos_log::start(None)?) };
    if variables::text("D_LOG_FILE_APPEND_PID").is_some_and(|flag| flag != "0") {
        path = format!("{path}.{}", std::process::id());
    }
    let log = daos_log::start(Some(Path::new(&path)));
    log.map_err(|error| daos_common::Error::from(error).at(format!("log file {path} (D_LOG_FILE)")))
}

/// Upstream's mask as a filter: its ten levels on the five of `tracing`, its facilities on our modules.
fn parse_mask(mask: &str) -> Result<EnvFilter> {
    let mut directives = Vec::new();
    for part in mask.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        match part.split_once('=') {
            None => directives.insert(0, level(part)?.to_owned()),
            Some((facility, name)) => {
                let level = level(name.trim())?;
                let facility = facility.trim().to_ascii_lowercase();
                // A facility of a part that doesn't exist here has nothing to say.
                let modules = FACILITIES.iter().filter(|(known, _)| *known == facility);
                directives.extend(modules.map(|(_, module)| format!("{module}={level}")));
            }
        }
    }
    // Its view of the replicas is for its builders; what matters of it we say.
    directives.push("openraft=off".to_owned());
    directives.push("daos_engine::container::audit=warn".to_owned());
    let joined = directives.join(",");
    EnvFilter::try_new(&joined).map_err(|error| Der::INVAL.err(format!("log mask {mask:?}: {error}")))
}

fn level(name: &str) -> Result<&'static str> {
    Ok(match name.to_ascii_uppercase().as_str() {
        "DEBUG" | "DBUG" | "DBG" => "debug",
        "TRACE" => "trace",
        "INFO" | "NOTE" | "NOTICE" => "info",
        "WARN" | "WARNING" => "warn",
        "ERR" | "ERROR" | "CRIT" | "ALRT" | "ALERT" | "FATAL" | "EMRG" | "EMERG" | "EMIT" => "error",
        _ => {
            let known = "DEBUG, INFO, NOTE, WARN, ERR, CRIT, ALRT, FATAL, EMIT";
            return Err(Der::INVAL.err(format!("log mask: no level {name:?}; known are {known}")));
        }
    })
}

/// Upstream's line.
struct Line {
    host: String,
    pid: u32,
}

impl Line {
    fn new() -> Line {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let short = host.split('.').next().unwrap_or_default().to_owned();
        Line { host: short, pid: std::process::id() }
    }
}

impl<S, N> FormatEvent<S, N> for Line
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let metadata = event.metadata();
        let level = match *metadata.level() {
            Level::ERROR => "ERR ",
            Level::WARN => "WARN",
            Level::INFO => "INFO",
            Level::DEBUG | Level::TRACE => "DBUG",
        };
        let module = metadata.module_path().unwrap_or_else(|| metadata.target());
        let thread = std::thread::current();
        let thread = thread.name().unwrap_or("-").to_owned();
        write_stamp(&mut out)?;
        let (host, pid, facility) = (&self.host, self.pid, facility(module));
        write!(out, " {host} DAOS[{pid}/{thread}] {facility:<6} {level} ")?;
        context.field_format().format_fields(out.by_ref(), event)?;
        writeln!(out, "{}", LogScope::current())
    }
}

/// The most particular facility of a module.
fn facility(module: &str) -> &'static str {
    let matching = FACILITIES.iter().filter(|(_, prefix)| module.starts_with(prefix));
    matching.max_by_key(|(_, prefix)| prefix.len()).map_or("misc", |(name, _)| name)
}

/// Month, day and time of day in UTC, to a hundredth of a second.
fn write_stamp(out: &mut Writer<'_>) -> fmt::Result {
    let now = chrono::DateTime::<chrono::Utc>::from(SystemTime::now());
    write!(out, "{}.{:02}", now.naive_utc().format("%m/%d-%H:%M:%S"), now.timestamp_subsec_millis() / 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: upstream's masks are understood, unknown levels refused, facilities found by module.
    #[test]
    fn masks_and_facilities() {
        assert!(parse_mask("ERR,pool=DEBUG,vos=INFO,telem=DBUG").unwrap().to_string().contains("daos_vos=info"));
        assert_eq!(parse_mask("LOUD").unwrap_err().code(), Der::INVAL);
        assert_eq!(facility("daos_engine::container::handles"), "cont");
        assert_eq!(facility("daos_engine::process::cli"), "server");
        assert_eq!((facility("daos_datapath::dtx"), facility("daos_datapath::object::fetch")), ("server", "object"));
    }
}
