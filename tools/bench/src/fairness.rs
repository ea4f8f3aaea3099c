//! What other clients cost a polite one: its p99 beside sleeping writers, beside a strided reader, and while clients come and go. And
//! what they leave behind in the engine.
//!
//! The polite client fetches 4 KiB once in a millisecond. Every other client is an event queue of this process, which has an endpoint
//! and a connection of its own.

use crate::Setting;
use crate::engine::{find, memory_kib};
use crate::interleave::{Series, part, take};
use crate::objects::{Parts, open};
use crate::report::{Goal, Row};
use daos_api::{ContRef, Container, FetchValue, Object, PoolRef, PropList, UpdateValue};
use daos_common::flags::OPEN_RW;
use daos_common::{Der, Result};
use daos_sys::DAOS_TX_NONE;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(1);
/// Fetches of the polite client for one figure.
const FETCHES: usize = 1500;
const SLEEPERS: u64 = 24;
const SLEEPER_BYTES: usize = 64 << 20;
/// The strided read: 64 KiB out of 1 MiB, as h5py's `d[::4, ::4]` has it.
const PIECES: usize = 8192;
const PIECE_BYTES: usize = 8;
/// Clients that come and go, in all rounds together.
const CLIENTS: usize = 10_000;
const ROUNDS: usize = 5;
/// Longer than an engine remembers a client that has gone.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(25);

/// The figures of this module.
pub fn measure(_: &Setting, pool: PoolRef, cont: &Container) -> Result<Vec<Row>> {
    let (engine, cont) = (find()?, cont.as_ref());
    let polite = open(cont, 4000)?;
    polite.update(DAOS_TX_NONE, 0, b"d", &[(b"a", UpdateValue::Single(&[7; 4096]))])?;
    let mut strided = Parts::new(cont, 4001, 1 << 20, 1)?;
    strided.write(1)?;
    let before = read_bytes(&engine)?;
    strided.read_strided(PIECES, PIECE_BYTES)?;
    let read_kib = Series::known((read_bytes(&engine)? - before) / 1024.0);

    let quiet = || p99(&polite, |count| count < FETCHES);
    let [alone, sleepers] = take(ROUNDS, |_| Ok([quiet()?, beside_sleepers(pool, quiet)?]))?;
    let read = || {
        let mut reader = Parts::new(cont, 4001, 1 << 20, 1)?;
        (0..1000).try_for_each(|_| reader.read_strided(PIECES, PIECE_BYTES))
    };
    let [unread, reader] = take(ROUNDS, |_| Ok([quiet()?, beside(&polite, read)?]))?;
    let mut used = [0.0; 2];
    let [unvisited, visitors] = take(ROUNDS, |round| {
        // The round that doesn't count has grown the engine's buffers.
        if round == 1 {
            used = resources(&engine)?;
        }
        Ok([quiet()?, beside(&polite, || come_and_go(cont))?])
    })?;
    let after = resources(&engine)?.map(Series::known);

    let row = |what: &str, busy: &Series, quiet: &Series| {
        Row::beside(format!("4 KiB fetch, p99, {what}"), busy, "µs", "alone", quiet).reaching(Goal::RatioAtMost(3.0))
    };
    Ok(vec![
        row("beside 24 sleeping writers", &sleepers, &alone),
        row("beside a strided reader", &reader, &unread),
        row("while 10,000 clients come and go", &visitors, &unvisited),
        Row::beside("engine: descriptors after those clients", &after[0], "", "before", &Series::known(used[0])),
        Row::beside("engine: memory after those clients", &after[1], "MiB", "before", &Series::known(used[1])),
        Row::new("read from the device for 8,192 extents of 8 B", &read_kib, "KiB").reaching(Goal::AtMost(2048.0)),
    ])
}

/// Of the polite client's fetches in µs, as long as `more` says so of their number.
fn p99(object: &Object, more: impl Fn(usize) -> bool) -> Result<f64> {
    let (mut value, mut times) = ([0; 4096], Vec::new());
    while more(times.len()) {
        std::thread::sleep(PAUSE);
        let mut akeys: [(&[u8], _); 1] = [(b"a", FetchValue::Single { room: &mut value, size: 0 })];
        let started = Instant::now();
        object.fetch(DAOS_TX_NONE, 0, b"d", &mut akeys)?;
        times.push(started.elapsed().as_secs_f64() * 1e6);
    }
    Ok(part(times, 99))
}

/// The same while another thread works.
fn beside(object: &Object, work: impl FnOnce() -> Result<()> + Send) -> Result<f64> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let other = scope.spawn(|| {
            let outcome = work();
            is_done.store(true, Ordering::Relaxed);
            outcome
        });
        let figure = p99(object, |_| !is_done.load(Ordering::Relaxed));
        other.join().unwrap_or_else(|_| Err(Der::MISC.err("a client panicked"))).and(figure)
    })
}

/// Takes a figure while writers don't poll. Their writes must succeed afterwards.
fn beside_sleepers(pool: PoolRef, figure: impl FnOnce() -> Result<f64>) -> Result<f64> {
    let name = Container::create(pool, &mut PropList::new())?.to_string();
    let cont = Container::open(pool, &name, OPEN_RW as u32)?;
    let start = |number| {
        let mut writer = Parts::new(cont.as_ref(), number, SLEEPER_BYTES, 1)?;
        // It has its connection afterwards.
        writer.read(1)?;
        writer.start_write()?;
        Ok(writer)
    };
    let mut writers = (1..=SLEEPERS).map(start).collect::<Result<Vec<_>>>()?;
    let figure = figure();
    writers.iter_mut().try_for_each(Parts::finish)?;
    drop((writers, cont));
    Container::destroy(pool, &name, true)?;
    // The engine frees the space meanwhile.
    std::thread::sleep(Duration::from_secs(2));
    figure
}

fn come_and_go(cont: ContRef) -> Result<()> {
    (0..CLIENTS / ROUNDS).try_for_each(|_| Parts::new(cont, 4002, 4096, 1)?.read(1).map(drop))
}

/// The engine's descriptors, and its resident memory beside pools in MiB, once it has forgotten the clients that have gone.
fn resources(engine: &Path) -> Result<[f64; 2]> {
    std::thread::sleep(FORGOTTEN_AFTER);
    Ok([std::fs::read_dir(engine.join("fd"))?.count() as f64, memory_kib(engine, "RssAnon:")? / 1024.0])
}

fn read_bytes(engine: &Path) -> Result<f64> {
    let counters = std::fs::read_to_string(engine.join("io"))?;
    let bytes = counters.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok());
    bytes.ok_or_else(|| Der::MISC.err(format!("{}: no count of the bytes read", engine.display())))
}
