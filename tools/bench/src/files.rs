//! libdfs: how many files of one directory are created, opened, looked at, listed, renamed and removed in a second, by one process
//! and by four at once, each in a directory of its own.
//!
//! The limit is as many bare round trips as the call needs one after another. That of four processes is taken by the same four at once,
//! with one thread that answers: where cores are fewer than five, it pays for taking turns, too.
//!
//! A mount that has seen a file has less to do for stat, rename and unlink. So these are also measured by one that hasn't.

use crate::Setting;
use crate::interleave::{Series, take};
use crate::limits::{Bare, SMALL_BYTES};
use crate::report::{Goal, Row};
use crate::worker::{ENTRIES, FILES, LISTS, PINGS, STEPS, Step, Worker};
use daos_common::Result;
use std::time::Instant;

const PROCESSES: usize = 4;
/// What a mount does to files that it has not seen, in which order, and the round trips that this needs. The names are shuffled after each.
const UNSEEN: [((Step, &str), &str, f64); 4] =
    [(STEPS[2], " in the order made", 1.0), (STEPS[2], " at random", 1.0), (STEPS[4], "", 2.0), (STEPS[5], "", 2.0)];

/// Round trips one after another that the call needs: of a rename both names at once and the change, of a removal the entry and
/// the change. These stay their limits where a mount knows the entry and makes do with one.
fn round_trips(step: Step) -> f64 {
    match step {
        Step::Create | Step::Open | Step::Stat | Step::Readdir => 1.0,
        Step::Rename | Step::Unlink => 2.0,
    }
}

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    let bare = Bare::new(setting);
    let mut workers =
        (0..PROCESSES).map(|_| Worker::start(&setting.pool, &setting.cont)).collect::<Result<Vec<Worker>>>()?;
    let figures = take(setting.rounds(), |_| {
        let mut figures = [0.0; 3 + 2 * STEPS.len() + UNSEEN.len()];
        figures[0] = 1e6 / bare.ping_pong(SMALL_BYTES)?;
        figures[1] = bare.message_rate(SMALL_BYTES, PROCESSES)?;
        let echo = bare.echo()?;
        seconds(&mut workers, &format!("connect {} {} {}", setting.provider, setting.interface, echo.uri()))?;
        figures[2] = (PROCESSES * PINGS) as f64 / seconds(&mut workers, "ping")?;
        drop(echo);
        for (at, (step, name)) in STEPS.into_iter().enumerate() {
            figures[3 + at] = rate(&mut workers[..1], step, name)?;
        }
        for (at, (step, name)) in STEPS.into_iter().enumerate() {
            figures[3 + STEPS.len() + at] = rate(&mut workers, step, name)?;
        }
        seconds(&mut workers[..1], "create")?;
        for (at, ((step, name), ..)) in UNSEEN.into_iter().enumerate() {
            seconds(&mut workers[..1], "forget")?;
            figures[3 + 2 * STEPS.len() + at] = rate(&mut workers[..1], step, name)?;
            seconds(&mut workers[..1], "shuffle")?;
        }
        Ok(figures)
    })?;
    workers.into_iter().try_for_each(Worker::end)?;
    let [alone, pipelined, together, rates @ ..] = &figures;
    let (rates, unseen) = rates.split_at(2 * STEPS.len());
    let unseen = UNSEEN.iter().zip(unseen).map(|(((_, name), order, trips), series)| {
        beside_trips(format!("libdfs {name} of files not seen before{order}, 1 process"), series, *trips, alone)
    });
    let row = |at: usize, series: &Series| {
        let (step, name) = STEPS[at % STEPS.len()];
        let (limit, processes) = if at < STEPS.len() { (alone, "1 process") } else { (together, "4 processes") };
        let entries = if step == Step::Readdir { format!(" of {ENTRIES} entries") } else { String::new() };
        beside_trips(format!("libdfs {name}{entries}, {processes}"), series, round_trips(step), limit)
    };
    let limits = Row::beside("bare round trips, 4 processes", together, "op/s", "1 process, 4 under way", pipelined);
    Ok(rates.iter().enumerate().map(|(at, series)| row(at, series)).chain(unseen).chain([limits]).collect())
}

/// A rate beside that of so many `bare` round trips.
fn beside_trips(name: String, series: &Series, trips: f64, bare: &Series) -> Row {
    let limit = format!("{trips} round trip{}", if trips > 1.0 { "s" } else { "" });
    Row::beside(name, series, "op/s", &limit, &bare.over(trips)).reaching(Goal::RatioAtLeast(0.6))
}

/// Calls per second of all workers together.
fn rate(workers: &mut [Worker], step: Step, name: &str) -> Result<f64> {
    let calls = if step == Step::Readdir { LISTS * FILES / ENTRIES } else { FILES };
    Ok((calls * workers.len()) as f64 / seconds(workers, name)?)
}

/// How long all workers take for what they are told.
fn seconds(workers: &mut [Worker], what: &str) -> Result<f64> {
    let started = Instant::now();
    workers.iter_mut().try_for_each(|worker| worker.tell(what))?;
    workers.iter_mut().try_for_each(Worker::wait)?;
    Ok(started.elapsed().as_secs_f64())
}
