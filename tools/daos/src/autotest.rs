//! `daos pool autotest`: whether a pool serves.
//!
//! Makes a container for each redundancy factor that the pool has the ranks for, writes values of several sizes to an object in
//! it, reads them back and compares, and destroys the container, also after a failure. Each step has a time limit, after which
//! it goes on with what it has written: a slow pool passes, with smaller figures.

use crate::{Open, Tool, open_cont};
use daos_api::NO_TX;
use daos_api::{Container, FetchValue, Object, ObjectMode, ObjectTable, Pool, PropList, UpdateValue, generate_oid};
use daos_cli::{Outcome, Spinner, Table};
use daos_common::props::co;
use daos_common::{Der, ObjectId, Result};
use serde_json::json;
use std::time::{Duration, Instant};

/// Bytes of the values, how many of them, and of which redundancy factor the container is.
const STEPS: &[(usize, u64, u64)] =
    &[(128, 10_000, 0), (4 << 10, 5_000, 0), (1 << 20, 256, 0), (4 << 10, 1_000, 1), (4 << 10, 1_000, 2)];
/// What `--skip-big` leaves out.
const BIG_BYTES: usize = 1 << 20;
const AKEY: &[u8] = b"value";

impl Tool {
    pub fn autotest(&self, pool_name: &str, skip_big: bool, limit: Duration) -> Result<Outcome> {
        let pool = self.connect(pool_name, true)?;
        let engines = u64::from(pool.as_ref().query(0)?.engines);
        let mut table = Table::new(&["Step", "Values", "Time"]);
        let mut results = Vec::new();
        for (bytes, count, redundancy) in STEPS {
            if (skip_big && *bytes >= BIG_BYTES) || *redundancy >= engines {
                continue;
            }
            let what = format!("{bytes} bytes, redundancy factor {redundancy}");
            let _spinner = Spinner::start(&what, self.json);
            let steps = try_values(&pool, *bytes, *count, *redundancy, limit).map_err(|error| error.at(&what))?;
            for (verb, done, time) in steps {
                table.row([format!("{verb} {what}"), done.to_string(), format!("{:.3} s", time.as_secs_f64())]);
                results.push(json!({
                    "step": verb, "size": bytes, "rd_fac": redundancy, "count": done, "seconds": time.as_secs_f64(),
                }));
            }
        }
        Ok(Outcome::new(json!({ "steps": results }), format!("{}All steps passed.\n", table.render())))
    }
}

type Step = (&'static str, u64, Duration);

/// Writes, reads and punches values in a container of its own.
fn try_values(pool: &Pool, bytes: usize, count: u64, redundancy: u64, limit: Duration) -> Result<Vec<Step>> {
    let mut props = PropList::new();
    props.set_number(co::REDUN_FAC, redundancy);
    let uuid = Container::create(pool.as_ref(), &mut props)?.to_string();
    let done = open_cont(pool, "", &uuid, Open::Write).and_then(|cont| try_object(&cont, bytes, count, limit));
    let destroyed = Container::destroy(pool.as_ref(), &uuid, true);
    let steps = done?;
    destroyed.map(|()| steps)
}

fn try_object(cont: &Container, bytes: usize, count: u64, limit: Duration) -> Result<Vec<Step>> {
    let oid = generate_oid(cont.as_ref(), ObjectId { lo: 1, hi: 0 }, 0, 0, 0)?;
    let object = Object::open(cont.as_ref(), oid, ObjectMode::ReadWrite)?;
    let (written, writing) = timed(count, limit, |number| {
        object.update(NO_TX, 0, &number.to_le_bytes(), &[(AKEY, UpdateValue::Single(&value(number, bytes)))])
    })?;
    let mut room = vec![0; bytes];
    let (read, reading) = timed(written, limit, |number| {
        room.fill(0);
        let mut found = [(AKEY, FetchValue::Single { room: &mut room, size: 0 })];
        object.fetch(NO_TX, 0, &number.to_le_bytes(), &mut found)?;
        let same = matches!(&found[0].1, FetchValue::Single { room, size } if *size == bytes && **room == value(number, bytes));
        if same { Ok(()) } else { Err(Der::MISMATCH.err(format!("value {number} isn't what was written"))) }
    })?;
    let began = Instant::now();
    object.punch(NO_TX, 0)?;
    let mut left = [(AKEY, FetchValue::Single { room: &mut [], size: 0 })];
    object.fetch(NO_TX, 0, &0u64.to_le_bytes(), &mut left)?;
    if matches!(left[0].1, FetchValue::Single { size: 1.., .. }) {
        return Err(Der::MISMATCH.err("a punched object still has a value"));
    }
    Ok(vec![("write", written, writing), ("read", read, reading), ("punch", 1, began.elapsed())])
}

/// Does something for each number until the time is over; for how many, and how long it took.
fn timed(count: u64, limit: Duration, mut work: impl FnMut(u64) -> Result<()>) -> Result<(u64, Duration)> {
    let (began, mut done) = (Instant::now(), 0);
    while done < count && (done == 0 || began.elapsed() < limit) {
        ObjectTable::check_not_cancelled()?;
        work(done)?;
        done += 1;
    }
    Ok((done, began.elapsed()))
}

/// The value of a number: no two are alike.
fn value(number: u64, bytes: usize) -> Vec<u8> {
    let seed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes();
    seed.iter().copied().cycle().take(bytes).collect()
}
