//! The system that sites run: metadata on SSD and `rd_fac` 1, beside the same engines with `rd_fac` 0 and beside the disk itself.
//!
//! Both containers are made as users make them, so objects have the default classes and checksums.

use crate::Setting;
use crate::interleave::take;
use crate::objects::Parts;
use crate::report::{Goal, Row};
use crate::worker::{FILES, Worker};
use daos_api::{Container, Pool, PoolRef};
use daos_common::flags::OPEN_RW;
use daos_common::{Der, Error, Result};
use std::os::unix::fs::FileExt;
use std::process::Command;
use std::time::Instant;

const BLOCK: usize = 4 << 10;
const SMALL_WRITES: usize = 1000;
const LARGE_WRITES: usize = 96;
/// Name, unit, and the ratio of `rd_fac` 1 to `rd_fac` 0 that is to be reached.
const FIGURES: [(&str, &str, Option<f64>); 8] = [
    ("create and write 2,000 B", "op/s", Some(0.45)),
    ("stat", "op/s", Some(0.8)),
    ("open and read 2,000 B", "op/s", Some(0.8)),
    ("unlink", "op/s", None),
    ("4 KiB write, depth 1", "op/s", Some(0.45)),
    ("4 KiB write, depth 32", "op/s", Some(0.45)),
    ("1 MiB write, depth 8", "MiB/s", None),
    ("1 MiB read, depth 8", "MiB/s", None),
];

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    daos_api::init()?;
    let pool = Pool::connect(&setting.pool, None, true)?;
    let series: [_; 1 + 2 * FIGURES.len()] = take(setting.rounds(), |_| {
        let figures = [of_factor(setting, pool.as_ref(), 1)?, of_factor(setting, pool.as_ref(), 0)?].concat();
        let disk = synchronous_writes()?;
        Ok(std::array::from_fn(|at| figures.get(at).copied().unwrap_or(disk)))
    })?;
    drop(pool);
    daos_api::fini()?;
    let (redundant, plain, disk) = (&series, &series[FIGURES.len()..], &series[2 * FIGURES.len()]);
    let rows = FIGURES.iter().enumerate().map(|(at, (name, unit, goal))| {
        let row = Row::beside(format!("SSD, rd_fac 1: {name}"), &redundant[at], unit, "rd_fac 0", &plain[at]);
        goal.iter().fold(row, |row, goal| row.reaching(Goal::RatioAtLeast(*goal)))
    });
    let name = format!("SSD, rd_fac 0: {}", FIGURES[0].0);
    let alone =
        Row::beside(name, &plain[0], "op/s", "synchronous 4 KiB writes", disk).reaching(Goal::RatioAtLeast(0.45));
    Ok(rows.chain([alone]).collect())
}

/// The figures of a new container, which leaves its space to the next one.
fn of_factor(setting: &Setting, pool: PoolRef, factor: u32) -> Result<[f64; FIGURES.len()]> {
    let (name, properties) = (format!("durable-{}", std::process::id()), format!("rd_fac:{factor},rd_lvl:rank"));
    let arguments = ["container", "create", &setting.pool, &name, "--type", "POSIX", "--properties", &properties];
    let made = Command::new("daos").args(arguments).output().map_err(|error| Error::from(error).at("daos"))?;
    if !made.status.success() {
        return Err(Der::MISC.err(format!("daos container create: {}", String::from_utf8_lossy(&made.stderr))));
    }
    let mut worker = Worker::start(&setting.pool, &name)?;
    let mut rate = |steps: &[&str]| {
        let mut started = Instant::now();
        for step in steps {
            started = Instant::now();
            worker.tell(step)?;
            worker.wait()?;
        }
        Ok::<_, Error>(FILES as f64 / started.elapsed().as_secs_f64())
    };
    let files =
        [rate(&["write"])?, rate(&["shuffle", "forget", "stat"])?, rate(&["forget", "read"])?, rate(&["remove"])?];
    worker.end()?;
    let cont = Container::open(pool, &name, OPEN_RW as u32)?;
    let array = |number, bytes, depth| Parts::of_class(cont.as_ref(), u64::MAX - number, 0, bytes, depth);
    let mut large = array(0, 1 << 20, 8)?;
    let small =
        |depth| Ok::<_, Error>(array(depth as u64, BLOCK, depth)?.write(SMALL_WRITES)? * ((1 << 20) / BLOCK) as f64);
    let data = [small(1)?, small(32)?, large.write(LARGE_WRITES)?, large.read(LARGE_WRITES)?];
    drop((large, cont));
    Container::destroy(pool, &name, true)?;
    Ok(std::array::from_fn(|at| [files, data].as_flattened()[at]))
}

/// Blocks that a second takes in the directory for temporary files, each overwritten and flushed before the next.
fn synchronous_writes() -> Result<f64> {
    let file = tempfile::tempfile()?;
    file.write_all_at(&vec![1; SMALL_WRITES * BLOCK], 0)?;
    file.sync_all()?;
    let started = Instant::now();
    for number in 0..SMALL_WRITES {
        file.write_all_at(&[2; BLOCK], (number * BLOCK) as u64)?;
        file.sync_data()?;
    }
    Ok(SMALL_WRITES as f64 / started.elapsed().as_secs_f64())
}
