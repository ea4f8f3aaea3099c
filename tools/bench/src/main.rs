//! `daos_bench`: what applications get from libdaos and libdfs, and what the rooms behind them do alone, each beside a limit or a
//! peer that is taken in turns with it.
//!
//! `daos_bench measure PART...` adds figures to a file, `daos_bench table` prints it; `make bench` does both. Some parts run on a
//! system that exists (DAOS_POOL, DAOS_CONT), some need none.

mod aggregation;
mod checksums;
mod cores;
mod durable;
mod engine;
mod erasure;
mod fairness;
mod files;
mod fio;
mod interleave;
mod kv;
mod limits;
mod objects;
mod queue;
mod redis;
mod redundancy;
mod report;
mod rocksdb;
mod scale;
mod start;
mod store;
mod worker;

use clap::{Args, Parser, Subcommand};
use daos_api::{Container, Pool, PoolRef};
use daos_common::flags::OPEN_RW;
use daos_common::{Der, Error, Result};
use report::{Report, Row};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Measures libdaos, libdfs and what is behind them beside their limits.
#[derive(Parser, Debug)]
#[command(name = "daos_bench", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Measures parts and puts their figures into the file of results.
    Measure(Box<Setting>),
    /// Prints the file of results.
    Table {
        /// The file.
        #[arg(long, default_value = RESULTS)]
        results: PathBuf,
        /// As Markdown.
        #[arg(long)]
        markdown: bool,
        /// Put it as Markdown into this file too, between the lines that begin with `<!-- table` and `<!-- end`.
        #[arg(long)]
        into: Option<PathBuf>,
        /// Fail if a part is missing.
        #[arg(long)]
        whole: bool,
    },
    /// One process of a measurement with several.
    #[command(hide = true)]
    Worker {
        #[arg(long)]
        pool: String,
        #[arg(long)]
        cont: String,
    },
}

const RESULTS: &str = "target/bench/results.json";

/// What to measure, and where.
#[derive(Args, Clone, Debug)]
struct Setting {
    /// The parts.
    #[arg(required = true, value_parser = PARTS.map(|(name, _)| name))]
    parts: Vec<String>,
    /// The file of results.
    #[arg(long, default_value = RESULTS)]
    results: PathBuf,
    /// Pool label or UUID.
    #[arg(long, env = "DAOS_POOL", default_value = "dev")]
    pool: String,
    /// Container label or UUID; a POSIX container.
    #[arg(long, env = "DAOS_CONT", default_value = "dev")]
    cont: String,
    /// Rounds that count, after one that doesn't; the median is the figure.
    #[arg(long, env = "ROUNDS", default_value_t = 11, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Fabric provider of the raw limits.
    #[arg(long, env = "D_PROVIDER", default_value = "ofi+tcp")]
    provider: String,
    /// Network interface of the raw limits.
    #[arg(long, env = "D_INTERFACE", default_value = "lo")]
    interface: String,
    /// Dkeys in the store of part `store`.
    #[arg(long, env = "VOS_KEYS", default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// Size of part `scale`, in percent of 100,000 processes, 10,000 containers and 2,000 snapshots.
    #[arg(long, env = "SCALE", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=1000))]
    scale: u64,
    /// The program that measures RocksDB (part `rocksdb`).
    #[arg(long, env = "ROCKSDB_BENCH")]
    rocksdb: Option<PathBuf>,
    /// The program that starts as a client (part `start`).
    #[arg(long, env = "START_CLIENT")]
    start_client: Option<PathBuf>,
    /// A fio with the dfs engine (part `fio`).
    #[arg(long, env = "FIO")]
    fio: Option<PathBuf>,
}

impl Setting {
    fn rounds(&self) -> usize {
        self.rounds as usize
    }
}

type MeasureOpen = fn(&Setting, PoolRef, &Container) -> Result<Vec<Row>>;

/// How a part is measured.
#[derive(Clone, Copy)]
enum Measure {
    /// On a system, with its pool and POSIX container open.
    Open(MeasureOpen),
    /// Without a handle.
    Alone(fn(&Setting) -> Result<Vec<Row>>),
}

/// All parts, in the order of the table.
const PARTS: [(&str, Measure); 17] = [
    ("durable", Measure::Alone(durable::measure)),
    ("objects", Measure::Open(objects::measure)),
    ("kv", Measure::Open(kv::measure)),
    ("files", Measure::Alone(files::measure)),
    ("fio", Measure::Open(fio::measure)),
    ("erasure", Measure::Alone(erasure::measure)),
    ("store", Measure::Alone(store::measure)),
    ("rocksdb", Measure::Alone(rocksdb::measure)),
    ("cores", Measure::Alone(cores::measure)),
    ("engine", Measure::Alone(engine::measure)),
    ("connections", Measure::Open(engine::connections)),
    ("start", Measure::Alone(start::measure)),
    ("checksums", Measure::Open(checksums::measure)),
    ("aggregation", Measure::Open(aggregation::measure)),
    ("fairness", Measure::Open(fairness::measure)),
    ("redundancy", Measure::Alone(redundancy::measure)),
    ("scale", Measure::Alone(scale::measure)),
];

fn main() -> ExitCode {
    let outcome = match Arguments::parse().command {
        Command::Measure(setting) => measure(&setting),
        Command::Table { results, markdown, into, whole } => table(&results, markdown, into.as_deref(), whole),
        Command::Worker { pool, cont } => worker::run(&pool, &cont),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("daos_bench: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Measures all parts that can be measured; fails if any can't.
fn measure(setting: &Setting) -> Result<()> {
    let mut failed = Vec::new();
    let mut touched = false;
    for (name, how) in PARTS.iter().filter(|(name, _)| setting.parts.iter().any(|part| part == name)) {
        let rows = match how {
            Measure::Open(measure) => opened(setting, *measure, !std::mem::replace(&mut touched, true)),
            Measure::Alone(measure) => measure(setting),
        };
        let mut report = Report::read(&setting.results)?;
        match rows.and_then(|rows| report.put(name, rows)) {
            Ok(()) => report.write(&setting.results)?,
            Err(error) => {
                eprintln!("daos_bench: {name} can't be measured: {error}");
                failed.push(*name);
            }
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(Der::MISC.err(format!("not measured: {}", failed.join(", ")))),
    }
}

fn opened(setting: &Setting, measure: MeasureOpen, first: bool) -> Result<Vec<Row>> {
    daos_api::init()?;
    let pool = Pool::connect(&setting.pool, None, true)?;
    if first {
        objects::touch(pool.as_ref())?;
    }
    let cont = Container::open(pool.as_ref(), &setting.cont, OPEN_RW as u32)?;
    let rows = measure(setting, pool.as_ref(), &cont)?;
    drop(cont);
    drop(pool);
    daos_api::fini()?;
    Ok(rows)
}

fn table(results: &Path, markdown: bool, into: Option<&Path>, whole: bool) -> Result<()> {
    let mut report = Report::read(results)?;
    report.sort(&PARTS.map(|(name, _)| name));
    print!("{}", report.table(markdown));
    if let Some(path) = into {
        let at = |error: std::io::Error| Error::from(error).at(path.display());
        let text = put_table(&std::fs::read_to_string(path).map_err(at)?, &report.table(true));
        let text = text.ok_or_else(|| Der::INVAL.err(format!("{}: no place for the table", path.display())))?;
        std::fs::write(path, text).map_err(at)?;
    }
    let missing: Vec<_> = PARTS.iter().map(|(name, _)| *name).filter(|name| !report.has(name)).collect();
    match whole && !missing.is_empty() {
        true => Err(Der::MISC.err(format!("{}: no figures of {}", results.display(), missing.join(", ")))),
        false => Ok(()),
    }
}

/// The text with the table between its marks; `None` when there are none.
fn put_table(text: &str, table: &str) -> Option<String> {
    let begin = text.find("\n<!-- table")? + 1;
    let begin = begin + text[begin..].find('\n')? + 1;
    let end = begin + text[begin..].find("<!-- end")?;
    Some(format!("{}\n{table}\n{}", &text[..begin], &text[end..]))
}

#[cfg(test)]
mod tests {
    use super::put_table;

    /// Aim: a table takes the place of the last one, and nothing else changes.
    #[test]
    fn a_table_is_replaced() {
        let text = "before\n<!-- table -->\n\nold\n\n<!-- end -->\nafter\n";
        assert_eq!(put_table(text, "old\n").as_deref(), Some(text));
        assert_eq!(put_table(text, "new\n"), Some(text.replace("old", "new")));
        assert_eq!(put_table("no marks", "new"), None);
    }
}
