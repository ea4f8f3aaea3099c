//! Where the server's own log goes.

use crate::config::{LogMask, ServerConfig};
use daos_common::{Error, Result};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

fn level(mask: LogMask) -> LevelFilter {
    match mask {
        LogMask::Disabled => LevelFilter::OFF,
        LogMask::Trace => LevelFilter::TRACE,
        LogMask::Debug => LevelFilter::DEBUG,
        LogMask::Info | LogMask::Notice => LevelFilter::INFO,
        LogMask::Error => LevelFilter::ERROR,
    }
}

/// Starts logging as the configuration says: to `control_log_file`, else to stderr; or to the system's log.
///
/// # Errors
/// What the file system says, with the path.
pub fn start(config: &ServerConfig, to_system: bool) -> Result<()> {
    let level = level(config.control_log_mask);
    match &config.control_log_file {
        _ if to_system => install(level, Syslog::open(Path::new(SYSTEM_LOG))?, config.control_log_json),
        path => {
            let log = open(path.as_deref())?;
            install(level, move || log, config.control_log_json);
        }
    }
    Ok(())
}

/// Where the system's log listens.
const SYSTEM_LOG: &str = "/dev/log";
/// Facility `daemon` of RFC 3164, as it stands in a priority.
const FACILITY: u8 = 3 << 3;

/// The system's log: one datagram for each event, `<PRIORITY>daos_server[PID]: EVENT`.
struct Syslog(UnixDatagram);

impl Syslog {
    fn open(path: &Path) -> Result<Syslog> {
        let socket = UnixDatagram::unbound().and_then(|socket| socket.connect(path).map(|()| socket));
        socket.map(Syslog).map_err(|error| Error::from(error).at(format!("--syslog: {}", path.display())))
    }
}

/// One event on its way.
struct Entry<'a> {
    socket: &'a UnixDatagram,
    severity: u8,
}

impl std::io::Write for Entry<'_> {
    fn write(&mut self, event: &[u8]) -> std::io::Result<usize> {
        let head = format!("<{}>daos_server[{}]: ", FACILITY | self.severity, std::process::id());
        // Whoever reads it is gone or slow: the server goes on.
        let _ = self.socket.send(&[head.as_bytes(), event.trim_ascii_end()].concat());
        Ok(event.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for Syslog {
    type Writer = Entry<'a>;

    fn make_writer(&'a self) -> Entry<'a> {
        Entry { socket: &self.0, severity: 6 }
    }

    fn make_writer_for(&'a self, event: &tracing::Metadata<'_>) -> Entry<'a> {
        let severity = match *event.level() {
            tracing::Level::ERROR => 3,
            tracing::Level::WARN => 4,
            tracing::Level::INFO => 6,
            _ => 7,
        };
        Entry { socket: &self.0, severity }
    }
}

fn open(path: Option<&Path>) -> Result<&'static daos_log::Log> {
    let place = path.map_or("the log".into(), |path| format!("control_log_file {}", path.display()));
    daos_log::start(path).map_err(|error| Error::from(error).at(place))
}

fn install<W>(level: LevelFilter, writer: W, json: bool)
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    // What it says of each message that gets lost is said once by `system::replica`.
    let of_openraft = if level >= LevelFilter::DEBUG { level } else { LevelFilter::OFF };
    let targets = Targets::new().with_default(level).with_target("openraft", of_openraft);
    let builder = tracing_subscriber::fmt().with_max_level(level).with_target(false).with_ansi(false);
    // A second installation (tests in one process) changes nothing.
    let _ = match json {
        true => builder.json().with_writer(writer).finish().with(targets).try_init(),
        false => builder.with_writer(writer).finish().with(targets).try_init(),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: an event reaches the system's log whole, with its severity; a log that isn't there is named.
    #[test]
    fn events_in_the_system_log() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let listener = UnixDatagram::bind(&path).unwrap();
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(Syslog::open(&path).unwrap()).finish();
        tracing::subscriber::with_default(subscriber, || tracing::warn!("engine 0 is gone"));
        let mut bytes = [0; 256];
        let count = listener.recv(&mut bytes).unwrap();
        let text = String::from_utf8_lossy(&bytes[..count]);
        assert!(text.starts_with("<28>daos_server[") && text.ends_with("engine 0 is gone"), "{text}");
        assert!(Syslog::open(Path::new("/none")).err().unwrap().message().contains("/none"));
    }
}
