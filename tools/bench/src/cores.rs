//! What a second target on a second core adds: updates and fetches of 64 B in one store by one thread, and in two by two. Beside it what two
//! threads copy more than one: memory has a limit, too.

use crate::Setting;
use crate::interleave::take;
use crate::report::{Goal, Row};
use crate::store::{Copies, Store, Value, dkey};
use daos_common::{Der, Result};
use std::sync::Barrier;
use std::time::Instant;

const OPERATIONS: u64 = 200_000;
const VALUE_BYTES: usize = 64;
const STORE_BYTES: u64 = OPERATIONS * 700;
/// Copies take a twentieth of the time: so often, that a thread isn't done before the other begins.
const COPY_ROUNDS: u32 = 20;

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    if std::thread::available_parallelism()?.get() < 2 {
        return Err(Der::NOTSUPPORTED.err("this machine has one core"));
    }
    let [one, two, copies, more_copies] = take(setting.rounds(), |_| {
        Ok([rate(1, operations)?, rate(2, operations)?, rate(1, copies)?, rate(2, copies)?])
    })?;
    let name = "VOS updates and fetches of 64 B, two targets on two cores";
    Ok(vec![
        Row::beside(name, &two, "op/s", "one target", &one).reaching(Goal::RatioAtLeast(1.7)),
        Row::beside("bare copies of what they take, by two threads", &more_copies, "op/s", "one thread", &copies),
    ])
}

/// Operations in a store of its own, once all others are ready; the seconds that they took.
fn operations(barrier: &Barrier) -> Result<f64> {
    let store = Store::new(STORE_BYTES);
    // Everybody comes here, also who has failed: others would wait for ever.
    barrier.wait();
    let (mut store, mut value) = (store?, Value::new(VALUE_BYTES));
    let started = Instant::now();
    for number in 0..OPERATIONS {
        store.put(&dkey(number), &value)?;
        store.get(&dkey(number / 2), &mut value)?;
    }
    Ok(started.elapsed().as_secs_f64())
}

/// The same, but it only copies into and out of memory.
fn copies(barrier: &Barrier) -> Result<f64> {
    let (mut copies, mut seconds) = (Copies::new(OPERATIONS), 0.0);
    barrier.wait();
    for _ in 0..COPY_ROUNDS {
        seconds += copies.put(0..OPERATIONS) + copies.get(0..OPERATIONS);
    }
    Ok(seconds / f64::from(COPY_ROUNDS))
}

/// Operations per second of so many threads together.
fn rate(threads: usize, work: fn(&Barrier) -> Result<f64>) -> Result<f64> {
    let barrier = Barrier::new(threads);
    let run = || work(&barrier);
    let times = std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(run)).collect();
        let ended = |thread: std::thread::ScopedJoinHandle<'_, Result<f64>>| {
            thread.join().unwrap_or_else(|_| Err(Der::MISC.err("a thread panicked")))
        };
        running.into_iter().map(ended).collect::<Result<Vec<f64>>>()
    })?;
    let slowest = times.into_iter().fold(0.0, f64::max);
    Ok((2 * OPERATIONS) as f64 * threads as f64 / slowest)
}
