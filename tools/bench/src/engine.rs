//! What the engine of a system takes while nobody wants anything: of a core, and of memory. Runs as a child of the system's
//! `daos_server dev`, by which it finds the engine.

use crate::Setting;
use crate::interleave::{Series, take};
use crate::objects;
use crate::report::{Goal, Row};
use daos_api::{Container, FetchValue, PoolRef};
use daos_common::{Der, Result};
use daos_sys::DAOS_TX_NONE;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::sync::Barrier;
use std::time::{Duration, Instant};

/// How long one round looks.
const ROUND: Duration = Duration::from_secs(2);
/// Clients at once.
const CONNECTIONS: usize = 200;
const ENGINE: &str = "daos_engine";

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    let process = find()?;
    let [share, memory] = take(setting.rounds(), |_| {
        let (started, before) = (Instant::now(), core_ns(&process)?);
        std::thread::sleep(ROUND);
        let share = (core_ns(&process)? - before) as f64 / started.elapsed().as_nanos() as f64;
        Ok([100.0 * share, resident_kib(&process)? / 1024.0])
    })?;
    Ok(vec![
        Row::new("engine, idle: share of a core", &share, "%").reaching(Goal::AtMost(1.0)),
        Row::new("engine, empty pool: resident memory", &memory, "MiB").reaching(Goal::AtMost(120.0)),
    ])
}

/// Memory that connections take on both sides: threads that each have one to a target.
pub fn connections(_: &Setting, _: PoolRef, cont: &Container) -> Result<Vec<Row>> {
    let (engine, own) = (find()?, PathBuf::from("/proc/self"));
    let object = objects::open(cont.as_ref(), 3000)?;
    let fetch = || {
        let mut akeys: [(&[u8], _); 1] = [(b"a", FetchValue::Single { room: &mut [0; 8], size: 0 })];
        object.fetch(DAOS_TX_NONE, 0, b"nothing", &mut akeys)
    };
    fetch()?;
    let before = [resident_kib(&engine)?, resident_kib(&own)?];
    let (connected, measured) = (Barrier::new(CONNECTIONS + 1), Barrier::new(CONNECTIONS + 1));
    let after = std::thread::scope(|scope| {
        let client = || {
            let outcome = fetch();
            connected.wait();
            measured.wait();
            outcome
        };
        let clients: Vec<_> = (0..CONNECTIONS).map(|_| scope.spawn(client)).collect();
        connected.wait();
        let after = resident_kib(&engine).and_then(|engine| Ok([engine, resident_kib(&own)?]));
        measured.wait();
        for client in clients {
            client.join().map_err(|_| Der::MISC.err("a client panicked"))??;
        }
        after
    })?;
    let each = |side: usize| Series::known((after[side] - before[side]) / CONNECTIONS as f64);
    Ok(vec![
        Row::new("engine: memory of a connection", &each(0), "KiB"),
        Row::new("client: memory of a context with one connection", &each(1), "KiB"),
    ])
}

/// The engine that has our parent.
pub fn find() -> Result<PathBuf> {
    let server = std::os::unix::process::parent_id().to_string();
    let is_engine = |process: &Path| {
        // Number, name in parentheses, state, parent.
        let stat = read_to_string(process.join("stat")).ok()?;
        let (start, rest) = stat.rsplit_once(')')?;
        Some(start.ends_with(&format!("({ENGINE}")) && rest.split_whitespace().nth(1) == Some(&server))
    };
    let processes = std::fs::read_dir("/proc")?.flatten().map(|entry| entry.path());
    let mut engines = processes.filter(|process| is_engine(process) == Some(true));
    engines
        .next()
        .ok_or_else(|| Der::NONEXIST.err(format!("no {ENGINE} beside this: run it by `daos_server dev -- ...`")))
}

/// Time that all threads have had a core, in ns.
fn core_ns(process: &Path) -> Result<u64> {
    let mut sum = 0;
    for thread in std::fs::read_dir(process.join("task"))? {
        let path = thread?.path().join("schedstat");
        let text = read_to_string(&path)?;
        let time = text.split_whitespace().next().and_then(|time| time.parse::<u64>().ok());
        sum += time.ok_or_else(|| Der::MISC.err(format!("{}: {text:?}", path.display())))?;
    }
    Ok(sum)
}

/// Its resident memory.
fn resident_kib(process: &Path) -> Result<f64> {
    memory_kib(process, "VmRSS:")
}

/// A line of its status about memory.
pub fn memory_kib(process: &Path, field: &str) -> Result<f64> {
    let status = read_to_string(process.join("status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let number = line.and_then(|line| line.split_whitespace().next()).and_then(|number| number.parse().ok());
    number.ok_or_else(|| Der::MISC.err(format!("{}: no resident memory", process.display())))
}
