//! What merging versions in the background costs those who write meanwhile: the slowest of a hundred updates.

use crate::Setting;
use crate::interleave::{part, take};
use crate::objects::open;
use crate::report::Row;
use daos_api::{ContRef, Container, PoolRef, PropList, UpdateValue, check};
use daos_common::flags::OPEN_RW;
use daos_common::{Der, Result};
use daos_sys as sys;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

/// Versions that are to be merged, in updates of so many values.
const VERSIONS: usize = 100_000;
const VALUES: usize = 64;
const DKEYS: usize = 50;
/// Updates while nothing is merged.
const QUIET_UPDATES: usize = 4000;

/// The figures of this module.
pub fn measure(setting: &Setting, pool: PoolRef, _: &Container) -> Result<Vec<Row>> {
    let name = Container::create(pool, &mut PropList::new())?.to_string();
    let cont = Container::open(pool, &name, OPEN_RW as u32)?;
    // One container for all rounds: removing another would disturb the next.
    let [quiet, busy] = take(setting.rounds(), |_| round(cont.as_ref()))?;
    drop(cont);
    Container::destroy(pool, &name, true)?;
    Ok(vec![Row::beside("4 KiB update, p99, while versions are merged", &busy, "µs", "without", &quiet)])
}

fn round(cont: ContRef) -> Result<[f64; 2]> {
    let mut left = QUIET_UPDATES;
    let quiet = updates(cont, || {
        left -= 1;
        left > 0
    })?;
    overwrite(cont)?;
    let (merged, handle) = (AtomicBool::new(false), cont.raw());
    let busy = std::thread::scope(|scope| {
        let merging = scope.spawn(|| {
            // SAFETY: the handle is open; without an event the call waits.
            let rc = unsafe { sys::daos_cont_aggregate(handle, 0, std::ptr::null_mut()) };
            merged.store(true, Ordering::Relaxed);
            check(rc, "daos_cont_aggregate")
        });
        let busy = updates(cont, || !merged.load(Ordering::Relaxed));
        merging.join().unwrap_or_else(|_| Err(Der::MISC.err("merging panicked"))).and(busy)
    })?;
    Ok([part(quiet, 99), part(busy, 99)])
}

/// Times of updates in µs, as long as `more` says so.
fn updates(cont: ContRef, mut more: impl FnMut() -> bool) -> Result<Vec<f64>> {
    let (object, value, mut times) = (open(cont, 2000)?, [7u8; 4096], Vec::new());
    while more() {
        let dkey = format!("{}", times.len());
        let started = Instant::now();
        object.update(sys::DAOS_TX_NONE, 0, dkey.as_bytes(), &[(b"a", UpdateValue::Single(&value))])?;
        times.push(started.elapsed().as_secs_f64() * 1e6);
    }
    Ok(times)
}

/// Leaves many versions behind.
fn overwrite(cont: ContRef) -> Result<()> {
    let (object, value) = (open(cont, 2001)?, [7u8; 32]);
    let akeys: Vec<String> = (0..VALUES).map(|akey| format!("a{akey}")).collect();
    let values: Vec<_> = akeys.iter().map(|akey| (akey.as_bytes(), UpdateValue::Single(&value))).collect();
    for number in 0..VERSIONS / VALUES {
        object.update(sys::DAOS_TX_NONE, 0, format!("{}", number % DKEYS).as_bytes(), &values)?;
    }
    Ok(())
}
