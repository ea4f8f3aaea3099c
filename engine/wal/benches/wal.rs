//! MD-on-SSD beside the first: latency of a durable update, updates a second with many under way, how fast a log is
//! replayed and a checkpoint loaded. The devices are a file in `TMPDIR`, or the block device that `JOURNAL_DEVICE` names (its
//! content is lost).

#![allow(missing_docs)]

use daos_blob::{Blob, BlobId, Device, Kind, Ring};
use daos_common::{Iod, IodKind, ObjectId, UnitOid};
use daos_vos::{Durability, Memory, PoolConfig, VosCont, VosPool};
use daos_wal::checkpoint::checkpoint_bytes;
use daos_wal::{Devices, Keeper, log_bytes};
use futures_util::future::{Either, select};
use rustix::event::{PollFd, PollFlags};
use std::cell::Cell;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};
use uuid::Uuid;

const ARENA: u64 = 512 << 20;
const OBJECT: UnitOid = UnitOid { oid: ObjectId { lo: 1, hi: 0 }, shard: 0, layout: 0 };
const KEYS: u64 = 100_000;
const VALUE: [u8; 64] = [7; 64];
const SPAN: Duration = Duration::from_secs(3);

fn put(cont: &VosCont, number: u64) {
    let iods = [Iod { akey: b"value".into(), kind: IodKind::Single, size: 64, recxs: Vec::new(), flags: 0 }];
    let mut dkey = *b"dkey....padding.";
    dkey[4..12].copy_from_slice(&(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % KEYS).to_le_bytes());
    let mut update = cont.reserve_update(OBJECT, 1, &dkey, 0, &iods).expect("reserve");
    let place = update.places()[0];
    update.bytes_mut(place).copy_from_slice(&VALUE);
    update.commit().expect("commit");
}

/// Runs a future as the engine does: spins on the ring.
fn run<F: Future>(ring: &Ring, future: F) -> F::Output {
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return output;
        }
        if ring.poll() == 0 && ring.in_flight() > 0 {
            let soon = rustix::event::Timespec { tv_sec: 1, tv_nsec: 0 };
            rustix::event::poll(&mut [PollFd::new(ring, PollFlags::IN)], Some(&soon)).expect("poll");
            ring.poll();
        }
    }
}

fn percentiles(mut times: Vec<Duration>) -> String {
    times.sort_unstable();
    let at = |part: f64| times[((times.len() - 1) as f64 * part) as usize].as_nanos() as f64 / 1000.0;
    format!("p50 {:.1} us, p99 {:.1} us", at(0.5), at(0.99))
}

fn config(path: PathBuf, durability: Durability) -> PoolConfig {
    PoolConfig {
        path,
        pool: Uuid::nil(),
        arena_bytes: ARENA,
        blob_bytes: 0,
        blob_threshold_bytes: u64::MAX,
        durability,
    }
}

fn first_home(dir: &Path, durability: Durability) {
    let pool = VosPool::create(&config(dir.join(format!("{durability:?}")), durability)).expect("a store");
    let cont = pool.container(Uuid::nil(), true).expect("a container");
    let (begin, mut times) = (Instant::now(), Vec::new());
    while begin.elapsed() < SPAN {
        let start = Instant::now();
        put(&cont, times.len() as u64);
        times.push(start.elapsed());
    }
    let rate = times.len() as f64 / begin.elapsed().as_secs_f64();
    println!("first home, {durability:?}: {rate:.0} updates/s, {}", percentiles(times));
}

/// Runs `work` while the keeper's loops run.
fn with_loops<T>(ring: &Ring, keeper: &Keeper<Blob>, work: impl Future<Output = T>) -> T {
    let began = Cell::new(Instant::now());
    let pause = |length: Duration| {
        began.set(Instant::now());
        let until = began.get() + length;
        std::future::poll_fn(move |_| if Instant::now() > until { Poll::Ready(()) } else { Poll::Pending })
    };
    let loops = futures_util::future::join(keeper.write_log(|_| async {}), keeper.checkpoints(pause));
    match run(ring, select(pin!(work), pin!(loops))) {
        Either::Left((output, _)) => output,
        Either::Right(_) => panic!("the device failed"),
    }
}

async fn updates(keeper: &Keeper<Blob>, cont: &VosCont, depth: usize) {
    let (begin, next) = (Instant::now(), Rc::new(Cell::new(0)));
    let one = || async {
        let mut times = Vec::new();
        while begin.elapsed() < SPAN {
            let start = Instant::now();
            let room = keeper.admit(64).await.expect("room");
            next.set(next.get() + 1);
            put(cont, next.get());
            drop(room);
            keeper.settled().await.expect("durable");
            times.push(start.elapsed());
        }
        times
    };
    let times = futures_util::future::join_all((0..depth).map(|_| one())).await.concat();
    let rate = times.len() as f64 / begin.elapsed().as_secs_f64();
    println!("second home, {depth} under way: {rate:.0} updates/s, {}", percentiles(times));
}

fn main() {
    let dir = tempfile::tempdir().expect("a directory");
    let memory = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    first_home(memory.path(), Durability::Process);
    first_home(dir.path(), Durability::Power);
    let path = std::env::var_os("JOURNAL_DEVICE").map_or(dir.path().join("bdev"), PathBuf::from);
    let bytes = if path.starts_with("/dev") { 0 } else { 2 << 30 };
    Device::format(&path, bytes, true).expect("a formatted device");
    let device = Device::open(&path).expect("a device");
    let ring = Ring::new(128).expect("a ring");
    let open = |kind, bytes| {
        let id = BlobId { pool: Uuid::nil(), target: 0, kind };
        device.create_blob(id, bytes).expect("space");
        device.blob(id, &ring).expect("a blob")
    };
    let (log, image) = (open(Kind::Log, log_bytes(ARENA)), open(Kind::Image, checkpoint_bytes(ARENA)));
    let devices = Devices { log, image, data: None };
    let arena = memory.path().join("arena");
    let keeper = run(
        &ring,
        Keeper::create(&config(arena.clone(), Durability::Process), &Memory::from(&*arena), devices.clone()),
    );
    let keeper = keeper.expect("a store");
    let cont = keeper.vos().container(Uuid::nil(), true).expect("a container");
    for depth in [1, 16, 64] {
        with_loops(&ring, &keeper, updates(&keeper, &cont, depth));
    }
    // A log nearly full, without a checkpoint.
    let filling = async {
        let mut number = 0;
        while keeper.log_used() < log_bytes(ARENA) / 10 * 9 {
            for _ in 0..1000 {
                number += 1;
                put(&cont, number);
            }
            keeper.settled().await.expect("durable");
        }
        keeper.log_used()
    };
    let mut writing = Box::pin(keeper.write_log(|_| async {}));
    let mut filling = Box::pin(filling);
    let used = run(
        &ring,
        std::future::poll_fn(|context| {
            let _ = Pin::new(&mut writing).poll(context);
            Pin::new(&mut filling).poll(context)
        }),
    );
    drop((writing, filling));
    drop((cont, keeper));
    let begin = Instant::now();
    let keeper = run(&ring, Keeper::open(&Memory::from(&*arena), devices)).expect("the store again");
    let (took, gib) = (begin.elapsed().as_secs_f64(), used as f64 / (1u64 << 30) as f64);
    println!("opening with {gib:.2} GiB of log: {took:.2} s, {:.2} s for each GiB", took / gib);
    drop(keeper);
}
