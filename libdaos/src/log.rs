//! The library's log: `D_LOG_MASK` says how much (its first word: `DEBUG`, `INFO`, `NOTE`, `WARN`, `ERR`, `CRIT`; unset,
//! `WARN` to a file and `ERR` to stderr), `D_LOG_FILE` where to (stderr when unset; the process id is added with `D_LOG_FILE_APPEND_PID`).

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Metadata, span};
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

static START: Once = Once::new();
static IS_CONFIGURED: AtomicBool = AtomicBool::new(false);

/// Whether the user has asked for a log.
pub(crate) fn is_configured() -> bool {
    IS_CONFIGURED.load(Ordering::Relaxed)
}

/// Begins to log; effective once.
pub(crate) fn start() {
    START.call_once(|| {
        let file = std::env::var("D_LOG_FILE").ok().filter(|path| !path.is_empty()).and_then(|mut path| {
            if std::env::var("D_LOG_FILE_APPEND_PID").is_ok_and(|value| value != "0") {
                path = format!("{path}.{}", std::process::id());
            }
            OpenOptions::new().create(true).append(true).open(path).ok()
        });
        IS_CONFIGURED.store(file.is_some() || std::env::var_os("D_LOG_MASK").is_some(), Ordering::Relaxed);
        let unset = if file.is_some() { "WARN" } else { "ERR" };
        let level = level(&std::env::var("D_LOG_MASK").unwrap_or_else(|_| unset.to_owned()));
        // Another subscriber of this library cannot be there; if one is, it gets the messages.
        _ = tracing::subscriber::set_global_default(Log { level, file });
    });
}

/// Writes a line for each event. It keeps nothing for a thread: programs call the library in exit handlers, when such state is gone.
struct Log {
    level: LevelFilter,
    /// Else stderr.
    file: Option<File>,
}

impl tracing::Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= self.level
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.level)
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = String::new();
        _ = SystemTime.format_time(&mut Writer::new(&mut line));
        line += &format!(" {:>5} ", event.metadata().level());
        _ = DefaultFields::new().format_fields(Writer::new(&mut line), event);
        line.push('\n');
        _ = match self.file.as_ref() {
            Some(mut file) => file.write_all(line.as_bytes()),
            None => std::io::stderr().write_all(line.as_bytes()),
        };
    }

    // No span is enabled.
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

fn level(mask: &str) -> LevelFilter {
    let word = mask.split(',').find(|part| !part.contains('=')).unwrap_or("").trim().to_ascii_uppercase();
    match word.as_str() {
        "DEBUG" | "DBUG" => LevelFilter::DEBUG,
        "INFO" => LevelFilter::INFO,
        "NOTE" | "WARN" => LevelFilter::WARN,
        "CRIT" | "ALRT" | "EMRG" | "FATAL" | "EMIT" => LevelFilter::OFF,
        _ => LevelFilter::ERROR,
    }
}
