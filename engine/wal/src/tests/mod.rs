//! The whole of it over disks that lose power, break and rot.

mod crash;
mod damage;
mod flushes;
mod growth;
mod machine;

use crate::log::log_bytes;
use crate::{BLOCK, Devices, Keeper};
use daos_common::{Iod, IodKind, ObjectId, UnitOid};
use daos_vos::{Durability, Memory, Place, PoolConfig, VosCont};
use futures_util::stream::{FuturesUnordered, Stream};
use machine::{Machine, Range};
use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use uuid::Uuid;

const ARENA: u64 = 256 << 10;
const LOG: u64 = 128 << 10;
const DATA: u64 = 512 << 10;
const THRESHOLD: u64 = 600;
const CONT: Uuid = Uuid::from_u128(1);
const KEYS: u8 = 40;

/// What dkeys hold.
type Model = BTreeMap<u8, Vec<u8>>;

fn env(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default)
}

/// A directory in memory, if there is one.
fn folder() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn config(dir: &Path) -> PoolConfig {
    PoolConfig {
        path: dir.join("vos-0"),
        pool: Uuid::from_u128(77),
        arena_bytes: ARENA,
        blob_bytes: DATA,
        blob_threshold_bytes: THRESHOLD,
        durability: Durability::Process,
    }
}

/// The three roles, on one disk or on three.
#[derive(Clone)]
struct Ranges {
    log: Range,
    image: Range,
    data: Range,
}

impl Ranges {
    fn devices(&self) -> Devices<Range> {
        Devices { log: self.log.clone(), image: self.image.clone(), data: Some(self.data.clone()) }
    }
}

fn image_len() -> u64 {
    Keeper::<Range>::checkpoint_bytes(ARENA)
}

fn blank_disks(shared: bool) -> Vec<Vec<u8>> {
    let sizes = if shared { vec![LOG + image_len() + DATA] } else { vec![LOG, image_len(), DATA] };
    sizes.into_iter().map(|bytes| vec![0x5a; bytes as usize]).collect()
}

fn ranges(machine: &Machine, shared: bool) -> Ranges {
    let image = image_len();
    match shared {
        true => Ranges {
            log: machine.range(0, 0, LOG),
            image: machine.range(0, LOG, image),
            data: machine.range(0, LOG + image, DATA),
        },
        false => {
            Ranges { log: machine.range(0, 0, LOG), image: machine.range(1, 0, image), data: machine.range(2, 0, DATA) }
        }
    }
}

/// Polls once.
fn poll_once<F: Future>(future: Pin<&mut F>) -> Option<F::Output> {
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}

/// Runs what needs no other than instant disks.
fn at_once<F: Future>(future: F) -> F::Output {
    poll_once(pin!(future)).expect("waits for something on instant disks")
}

type Tasks = FuturesUnordered<Pin<Box<dyn Future<Output = ()>>>>;

/// The loops of a keeper, as the engine runs them: each is polled only when it is woken.
fn tasks_of(keeper: &Rc<Keeper<Range>>, machine: &Machine) -> Tasks {
    let tasks = Tasks::new();
    let (one, two, machine, clock) = (keeper.clone(), keeper.clone(), machine.clone(), machine.clone());
    tasks.push(Box::pin(async move { one.write_log(|_| clock.timer()).await }));
    tasks.push(Box::pin(async move { two.checkpoints(|_| machine.timer()).await }));
    tasks
}

fn run_tasks(tasks: &mut Tasks) {
    while let Poll::Ready(Some(())) = Pin::new(&mut *tasks).poll_next(&mut Context::from_waker(Waker::noop())) {}
}

/// Makes all commits durable, on instant disks.
fn settle_at_once(keeper: &Keeper<Range>, tasks: &mut Tasks) {
    poll_once(pin!(keeper.settled()));
    run_tasks(tasks);
    assert!(keeper.is_settled());
}

fn object() -> UnitOid {
    UnitOid { oid: ObjectId { lo: 3, hi: 0 }, shard: 0, layout: 0 }
}

fn single(size: u64) -> Iod {
    Iod { akey: b"v".into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 }
}

/// All that a container holds, large values from their disk.
fn contents(keeper: &Keeper<Range>, cont: &VosCont, data: &Range) -> Model {
    let mut model = Model::new();
    for key in 0..KEYS {
        let fetch = cont.fetch(object(), u64::MAX, &[b'd', key], 0, &[single(0)]).unwrap();
        let mut value = Vec::new();
        for place in &fetch.iods[0].places {
            match *place {
                Place::Blob { offset, len } => {
                    let start = offset / BLOCK * BLOCK;
                    let blocks = (offset + len).next_multiple_of(BLOCK) - start;
                    let bytes = at_once(crate::Media::read(data, start, blocks as usize)).unwrap();
                    value.extend_from_slice(&bytes[(offset - start) as usize..][..len as usize]);
                }
                place => value.extend_from_slice(keeper.vos().bytes(&fetch, place)),
            }
        }
        if !value.is_empty() {
            model.insert(key, value);
        }
    }
    model
}

/// Opens what disks hold on a machine of its own, checks it and reads all of it.
fn recover(path: &Path, disks: Vec<Vec<u8>>, shared: bool) -> daos_common::Result<Model> {
    let ranges = ranges(&Machine::new(disks), shared);
    let keeper = at_once(Keeper::open(&path.into(), ranges.devices()))?;
    let report = keeper.vos().check();
    assert!(report.is_sound(), "{:?}", report.findings.iter().map(ToString::to_string).collect::<Vec<_>>());
    let cont = keeper.vos().container(CONT, false)?;
    Ok(contents(&keeper, &cont, &ranges.data))
}

/// Aim: a log is never larger than it may be, nor too small for one large change.
#[test]
fn sizes_of_logs() {
    assert_eq!([1 << 20, 1 << 30, 1 << 40].map(log_bytes), [32 << 20, 512 << 20, 512 << 20]);
}
