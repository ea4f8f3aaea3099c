//! daos_metrics: shows the metrics of an engine or a client of this host, from their shared memory.
#![forbid(unsafe_code)]

use clap::Parser;
use daos_cli::{Outcome, printable, utc};
use daos_common::telemetry::{key, kind};
use daos_common::{Der, Result};
use daos_metrics::{Snapshot, Summary, Value};
use std::fmt::Write as _;
use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Largest segment that is read.
const BYTES_MAX: usize = 1 << 30;

/// Show the metrics of an engine or a client of this host. Without a filter by kind, all kinds are shown.
#[derive(Parser)]
#[command(name = "daos_metrics", rename_all = "snake_case")]
struct Options {
    /// Index of the engine on this host
    #[arg(short = 'S', long, default_value_t = 0)]
    srv_idx: i32,
    /// A client's process instead, if it keeps metrics
    #[arg(short = 'P', long, value_name = "PID", conflicts_with = "srv_idx")]
    cli_pid: Option<u32>,
    /// Only what is at or below this path
    #[arg(short = 'p', long, default_value = "/")]
    path: String,
    /// How often to show them; 0 for no end
    #[arg(short = 'i', long, default_value_t = 1)]
    iterations: u64,
    /// Seconds between two iterations
    #[arg(short = 'D', long, default_value_t = 1)]
    delay: u64,
    /// Comma-separated values instead of a tree
    #[arg(short = 'C', long)]
    csv: bool,
    /// Also show what each metric means
    #[arg(short = 'M', long)]
    meta: bool,
    /// Also show the kind of each
    #[arg(short = 'T', long = "type")]
    show_kind: bool,
    /// Also show when each was read
    #[arg(short = 'r', long)]
    read: bool,
    /// Counters
    #[arg(short = 'c', long)]
    counter: bool,
    /// Durations
    #[arg(short = 'd', long)]
    duration: bool,
    /// Timestamps
    #[arg(short = 't', long)]
    timestamp: bool,
    /// Timer snapshots
    #[arg(short = 's', long)]
    snapshot: bool,
    /// Gauges
    #[arg(short = 'g', long)]
    gauge: bool,
}

fn main() -> ExitCode {
    match daos_cli::parse::<Options>(std::env::args_os()) {
        Ok(options) => daos_cli::finish("daos_metrics", false, options.run().map(|()| Outcome::default())),
        Err(code) => code,
    }
}

impl Options {
    fn run(&self) -> Result<()> {
        let mut out = std::io::stdout().lock();
        let mut text = if self.csv { self.titles() } else { String::new() };
        for iteration in 1.. {
            let snapshot = self.take()?;
            let values = self.select(&snapshot)?;
            let root = printable(&snapshot.name());
            text += &if self.csv { self.rows(&root, &values) } else { self.tree(&root, &values) };
            // A closed pipe is the reader's choice.
            if out.write_all(std::mem::take(&mut text).as_bytes()).is_err() || iteration == self.iterations {
                break;
            }
            std::thread::sleep(Duration::from_secs(self.delay));
        }
        Ok(())
    }

    fn take(&self) -> Result<Snapshot> {
        let (snapshot, whose) = match self.cli_pid {
            Some(pid) => (Snapshot::of(pid as i32, pid, BYTES_MAX), format!("process {pid}")),
            None => (Snapshot::with_key(key(self.srv_idx), BYTES_MAX), format!("engine {}", self.srv_idx)),
        };
        let hint = "it must run on this host and keep metrics, and this user must be its own or root";
        snapshot.ok_or_else(|| Der::NONEXIST.err(format!("no metrics of {whose}: {hint}")))
    }

    fn select(&self, snapshot: &Snapshot) -> Result<Vec<Value>> {
        let below = format!("{}/", self.path.trim_matches('/'));
        let mut values = snapshot.values();
        values.retain(|value| below == "/" || format!("{}/", value.path).starts_with(&below));
        if values.is_empty() {
            return Err(Der::NONEXIST.err(format!("there is no metric at or below {:?}", self.path)));
        }
        let filters = [
            (self.counter, kind::COUNTER),
            (self.duration, kind::DURATION),
            (self.timestamp, kind::TIMESTAMP),
            (self.snapshot, kind::TIMER_SNAPSHOT),
            (self.gauge, kind::GAUGE | kind::STATS_GAUGE),
        ];
        let kinds: i32 = filters.iter().filter(|(wanted, _)| *wanted).map(|(_, kind)| kind).sum();
        values.retain(|value| kinds == 0 || value.kind & kinds != 0);
        Ok(values)
    }

    fn titles(&self) -> String {
        let with = |wanted: bool, title: &'static str| if wanted { title } else { "" };
        let (time, kind, meta) =
            (with(self.read, "timestamp,"), with(self.show_kind, "type,"), with(self.meta, ",description"));
        format!("{time}name,{kind}value,min,max,mean,sample_size,sum,std_dev{meta}\n")
    }

    fn rows(&self, root: &str, values: &[Value]) -> String {
        let cell =
            |text: String| if text.contains([',', '"']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text };
        let row = |value: &Value| {
            let mut cells: Vec<String> = self.read.then(|| utc(SystemTime::now())).into_iter().collect();
            cells.push(format!("{root}/{}", printable(&value.path)));
            cells.extend(self.show_kind.then(|| kind_name(value).into()));
            cells.push(shown(value));
            match statistics(value) {
                Some(figures) => cells.extend(figures),
                None if self.meta => cells.extend([""; 6].map(String::from)),
                None => {}
            }
            cells.extend(self.meta.then(|| printable(&value.description)));
            cells.into_iter().map(cell).collect::<Vec<_>>().join(",") + "\n"
        };
        values.iter().map(row).collect()
    }

    fn tree(&self, root: &str, values: &[Value]) -> String {
        let (mut text, mut open) = (format!("{root}\n"), Vec::new());
        for value in values {
            let mut directories: Vec<String> = value.path.split('/').map(printable).collect();
            let name = directories.pop().unwrap_or_default();
            let common = directories.iter().zip(&open).take_while(|(new, old)| new == old).count();
            for (depth, directory) in directories.iter().enumerate().skip(common) {
                let _ = writeln!(text, "{}{directory}", "    ".repeat(depth + 1));
            }
            let _ = write!(text, "{}{name}: {}", "    ".repeat(directories.len() + 1), shown(value));
            if let Some([min, max, mean, samples, sum, deviation]) = statistics(value) {
                let _ = write!(
                    text,
                    " [min: {min}, max: {max}, avg: {mean}, sum: {sum}, stddev: {deviation}, samples: {samples}]"
                );
            }
            text.extend(self.show_kind.then(|| format!(", type: {}", kind_name(value))));
            text.extend(self.meta.then(|| format!(", desc: {}", printable(&value.description))));
            text.extend(self.read.then(|| format!(", read at: {}", utc(SystemTime::now()))));
            text.push('\n');
            open = directories;
        }
        text
    }
}

fn kind_name(value: &Value) -> &'static str {
    let names = [
        (kind::COUNTER, "counter"),
        (kind::TIMESTAMP, "timestamp"),
        (kind::TIMER_SNAPSHOT, "snapshot"),
        (kind::DURATION, "duration"),
    ];
    names.iter().find(|(kind, _)| value.kind & kind != 0).map_or("gauge", |(_, name)| name)
}

/// Timestamps as dates, durations in microseconds.
fn shown(value: &Value) -> String {
    match kind_name(value) {
        "timestamp" => utc(UNIX_EPOCH + Duration::from_secs(value.value.min(1 << 40))),
        "duration" => (value.value / 1000).to_string(),
        _ => value.value.to_string(),
    }
}

/// Minimum, maximum, mean, samples, sum and standard deviation, if there are samples.
fn statistics(value: &Value) -> Option<[String; 6]> {
    let Summary { min, max, sum, sum_of_squares, samples } = value.stats.filter(|stats| stats.samples > 0)?;
    let (count, mean) = (samples as f64, sum as f64 / samples as f64);
    let deviation = ((sum_of_squares - count * mean * mean) / (count - 1.0).max(1.0)).max(0.0).sqrt();
    Some([
        min.to_string(),
        max.to_string(),
        format!("{mean:.2}"),
        samples.to_string(),
        sum.to_string(),
        format!("{deviation:.2}"),
    ])
}
