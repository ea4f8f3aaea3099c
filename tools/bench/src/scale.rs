//! What the pool service's operations cost in a pool with ten times the handles, containers and snapshots of another, and how soon a new
//! leader serves it.
//!
//! It takes a system of its own with three engines, and `dmg`: it makes both pools, and kills a rank.

use crate::Setting;
use crate::interleave::{Series, median, take};
use crate::report::{Goal, Row};
use daos_api::{Container, KeyValue, NO_TX, ObjectMode, Pool, PoolRef, PropList, generate_oid};
use daos_common::acl::OPEN_EVICT;
use daos_common::flags::OPEN_RW;
use daos_common::props::co;
use daos_common::{Der, Error, ObjectId, Result, oclass};
use std::process::Command;
use std::time::Instant;

/// Of the larger pool, at a scale of 100 %. Each process has a pool handle and a container handle.
const PROCESSES: u64 = 100_000;
const CONTAINERS: u64 = 10_000;
const SNAPSHOTS: u64 = 2_000;
const GROWTH: u64 = 10;
const SAME_COST: Goal = Goal::RatioAtMost(1.5);
const TAKEOVER_S: Goal = Goal::AtMost(10.0);
/// Threads that fill a pool.
const THREADS: u64 = 16;
/// Times that each operation is done in a round.
const REPEATS: usize = 9;
/// The container with all handles and snapshots.
const SHARED: &str = "shared";

/// In the order of [`Site::operations`].
const OPERATIONS: [&str; 12] = [
    "pool connect",
    "pool query",
    "container open by label",
    "container query",
    "first read of a handle",
    "snapshot create",
    "snapshot destroy",
    "container close",
    "container create",
    "open that evicts a handle",
    "container destroy",
    "pool disconnect",
];

/// A filled pool.
struct Site {
    label: &'static str,
    pool: Pool,
    processes: u64,
}

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    daos_api::init()?;
    let small = Site::fill("scale-small", |count| (count * setting.scale / 100).div_ceil(GROWTH))?;
    let large = Site::fill("scale-large", |count| count * setting.scale / 100)?;
    let series: [Series; 2 * OPERATIONS.len()] = take(setting.rounds(), |_| {
        let both = |_| Ok([small.operations()?, large.operations()?].concat());
        let repeats = (0..REPEATS).map(both).collect::<Result<Vec<_>>>()?;
        Ok(std::array::from_fn(|at| median(repeats.iter().map(|times| times[at]).collect())))
    })?;
    let processes = large.processes;
    let row = |name: &str, small: &Series, large: &Series| {
        Row::beside(format!("{name}, {processes} processes"), large, "us", "a tenth of the size", small)
            .reaching(SAME_COST)
    };
    let (of_small, of_large) = series.split_at(OPERATIONS.len());
    let mut rows: Vec<Row> =
        (0..OPERATIONS.len()).map(|at| row(OPERATIONS[at], &of_small[at], &of_large[at])).collect();
    let name = format!("until a new leader serves, {processes} processes");
    rows.push(Row::new(name, &large.takeover_s()?, "s").reaching(TAKEOVER_S));
    rows.push(row("pool evict, for each", &small.evict_us()?, &large.evict_us()?));
    for Site { label, pool, .. } in [small, large] {
        drop(pool);
        dmg(&format!("pool destroy --force --recursive {label}"))?;
    }
    daos_api::fini()?;
    Ok(rows)
}

impl Site {
    fn fill(label: &'static str, scaled: impl Fn(u64) -> u64) -> Result<Site> {
        dmg(&format!("pool create --scm-size=64M --nsvc=3 {label}"))?;
        let site = Site { label, pool: Pool::connect(label, None, true)?, processes: scaled(PROCESSES) };
        let pool = site.pool.as_ref();
        create(pool, SHARED)?;
        in_threads(scaled(CONTAINERS), |number| create(pool, &format!("container-{number}")))?;
        let shared = Container::open(pool, SHARED, OPEN_RW as u32)?;
        for number in 0..scaled(SNAPSHOTS) {
            shared.as_ref().create_snapshot(Some(&format!("snapshot-{number}")))?;
        }
        in_threads(site.processes, |_| {
            let pool = Pool::connect(label, None, true)?;
            let cont = Container::open(pool.as_ref(), SHARED, OPEN_RW as u32)?;
            read(&cont)?;
            // They stay open until they are evicted.
            let _ = (cont.into_raw(), pool.into_raw());
            Ok(())
        })?;
        Ok(site)
    }

    /// Microseconds of each of [`OPERATIONS`].
    fn operations(&self) -> Result<Vec<f64>> {
        let mut times = Vec::new();
        let connection = timed(&mut times, || Pool::connect(self.label, None, true))?;
        let pool = connection.as_ref();
        timed(&mut times, || pool.query(0))?;
        let cont = timed(&mut times, || Container::open(pool, SHARED, OPEN_RW as u32))?;
        timed(&mut times, || cont.as_ref().query(&mut PropList::query(&[co::LABEL])))?;
        timed(&mut times, || read(&cont))?;
        let epoch = timed(&mut times, || cont.as_ref().create_snapshot(Some("measured")))?;
        timed(&mut times, || cont.as_ref().destroy_snapshots(epoch, epoch))?;
        timed(&mut times, || drop(cont));
        timed(&mut times, || create(pool, "measured"))?;
        let evicted = Container::open(pool, "measured", OPEN_RW as u32)?;
        let evicting = timed(&mut times, || Container::open(pool, "measured", (OPEN_RW | OPEN_EVICT) as u32))?;
        drop((evicted, evicting));
        timed(&mut times, || Container::destroy(pool, "measured", false))?;
        timed(&mut times, || drop(connection));
        Ok(times)
    }

    /// From the order to kill the leader until another one answers. The rank is started again.
    fn takeover_s(&self) -> Result<Series> {
        let (leader, began) = (self.pool.as_ref().query(0)?.leader, Instant::now());
        dmg(&format!("system stop --force --ranks={leader}"))?;
        if self.pool.as_ref().query(0)?.leader == leader {
            return Err(Der::MISC.err(format!("rank {leader} was stopped, and still leads pool {}", self.label)));
        }
        let seconds = began.elapsed().as_secs_f64();
        dmg(&format!("system start --ranks={leader}"))?;
        Ok(Series::known(seconds))
    }

    /// Microseconds for each process.
    fn evict_us(&self) -> Result<Series> {
        // Waits for a leader, and for all ranks.
        self.pool.as_ref().query(daos_sys::DPI_SPACE as u64)?;
        let began = Instant::now();
        dmg(&format!("pool evict {}", self.label))?;
        Ok(Series::known(began.elapsed().as_secs_f64() * 1e6 / self.processes as f64))
    }
}

fn timed<T>(times_us: &mut Vec<f64>, operation: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let outcome = operation();
    times_us.push(began.elapsed().as_secs_f64() * 1e6);
    outcome
}

fn in_threads(count: u64, job: impl Fn(u64) -> Result<()> + Sync) -> Result<()> {
    let job = &job;
    std::thread::scope(|scope| {
        let spawn = |first| scope.spawn(move || (first..count).step_by(THREADS as usize).try_for_each(job));
        let threads: Vec<_> = (0..THREADS).map(spawn).collect();
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| Der::MISC.err("a thread has panicked"))?)
    })
}

fn create(pool: PoolRef, label: &str) -> Result<()> {
    let mut props = PropList::new();
    props.set_text(co::LABEL, label)?;
    // They survive the loss of the leader's rank.
    props.set_number(co::REDUN_LVL, daos_sys::DAOS_PROP_CO_REDUN_RANK.into());
    props.set_number(co::REDUN_FAC, 1);
    Container::create(pool, &mut props).map(drop)
}

/// Has a target check the handle, and keep it.
fn read(cont: &Container) -> Result<()> {
    let (kind, class) = (daos_sys::DAOS_OT_KV_HASHED as u8, oclass::ObjectClass::from_name("RP_2G1")?.id());
    let oid = generate_oid(cont.as_ref(), ObjectId { lo: 1, hi: 0 }, kind, class, 0)?;
    KeyValue::open(cont.as_ref(), oid, ObjectMode::ReadOnly)?.size(NO_TX, "key").map(drop)
}

fn dmg(arguments: &str) -> Result<()> {
    let output = Command::new("dmg").args(arguments.split(' ')).output().map_err(|it| Error::from(it).at("dmg"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(Der::MISC.err(format!("dmg {arguments}: {}", String::from_utf8_lossy(&output.stderr).trim()))),
    }
}
