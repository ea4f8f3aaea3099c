//! An engine's block tiers on emulated disks, in virtual time.

use crate::storage::tier::devices::FaultKind;
use crate::storage::tier::{Owner, Tiers, monitor};
use daos_blob::{Blob, BlobId, Kind, Ring, Timer, emulated};
use daos_common::Result;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use uuid::Uuid;

pub const POOL: Uuid = Uuid::from_u128(7);
const STEP: Duration = Duration::from_millis(10);

#[derive(Default)]
pub struct Disk(Mutex<Platter>);

#[derive(Default)]
pub struct Platter {
    pub blocks: BTreeMap<u64, Vec<u8>>,
    pub latency: Duration,
    pub added_bytes: u64,
    pub is_stalled: bool,
    pub fails_writes: bool,
    pub failing_flushes: u32,
    pub unreadable_from: Option<u64>,
}

impl Disk {
    pub fn get(&self) -> MutexGuard<'_, Platter> {
        self.0.lock().unwrap()
    }
}

fn fail_if(fails: bool) -> io::Result<()> {
    if fails { Err(io::Error::other("injected")) } else { Ok(()) }
}

impl emulated::Disk for Disk {
    fn bytes(&self) -> u64 {
        (8 << 20) + self.get().added_bytes
    }

    fn latency(&self, _: bool) -> Duration {
        self.get().latency
    }

    fn is_stalled(&self) -> bool {
        self.get().is_stalled
    }

    fn read(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let platter = self.get();
        for (at, block) in (offset / 4096..).zip(into.chunks_mut(4096)) {
            block.copy_from_slice(platter.blocks.get(&at).map_or(&[0; 4096], Vec::as_slice));
        }
        fail_if(platter.unreadable_from.is_some_and(|from| offset >= from))
    }

    fn write(&self, offset: u64, data: &[u8], _: bool) -> io::Result<()> {
        fail_if(self.get().fails_writes)?;
        self.get().blocks.extend((offset / 4096..).zip(data.chunks(4096).map(Vec::from)));
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        let left = self.get().failing_flushes;
        self.get().failing_flushes = left.saturating_sub(1);
        fail_if(left > 0)
    }
}

struct Clock {
    start: Instant,
    elapsed: Cell<Duration>,
}

impl Timer for Clock {
    fn now(&self) -> Instant {
        self.start + self.elapsed.get()
    }

    /// The rig polls at every step.
    fn sleep(&self, _: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }
}

/// Two targets, each with a disk that has a blob of [`POOL`].
pub struct Rig {
    pub home: tempfile::TempDir,
    pub disks: [Arc<Disk>; 2],
    pub tiers: Tiers,
    pub owner: Owner,
    ring: Ring,
    clock: Rc<Clock>,
    driver: RefCell<LocalBoxFuture<'static, ()>>,
}

pub fn id(target: u32) -> BlobId {
    BlobId { pool: POOL, target, kind: Kind::Data }
}

fn open(home: &Path, owner: &Owner, names: &[&str]) -> Tiers {
    let devices: Vec<PathBuf> = names.iter().map(|name| home.join(name)).collect();
    let tier = serde_json::json!({ "class": "kdev", "devices": devices });
    let text = serde_json::json!({ "tiers": [tier], "neighbours": [home.join("neighbour")] });
    std::fs::write(home.join("daos_nvme.conf"), text.to_string()).unwrap();
    Tiers::open(&home.join("daos_nvme.conf"), owner).unwrap().unwrap()
}

impl Rig {
    pub fn new() -> Rig {
        Rig::on(&["a", "b"])
    }

    /// With only these of the disks in `bdev_list`.
    pub fn on(names: &[&str]) -> Rig {
        let (home, disks) = (tempfile::tempdir_in("/dev/shm").unwrap(), <[Arc<Disk>; 2]>::default());
        for (name, disk) in ["a", "b"].iter().zip(&disks) {
            emulated::attach(&home.path().join(name), Some(disk.clone()));
        }
        let owner = Owner { system: "test".into(), engine: Uuid::new_v4(), targets: 2 };
        let tiers = open(home.path(), &owner, names);
        let (ring, clock) =
            (Ring::on_threads(2).unwrap(), Rc::new(Clock { start: Instant::now(), elapsed: Cell::default() }));
        let driver = RefCell::new(ring.drive(clock.clone()).boxed_local());
        (0..2).for_each(|target| tiers.create(id(target), 1 << 20).unwrap());
        Rig { home, disks, tiers, owner, ring, clock, driver }
    }

    pub fn restart(&mut self, names: &[&str]) {
        self.tiers = open(self.home.path(), &self.owner, names);
    }

    pub fn plug(&self, name: &str, disk: &Arc<Disk>) {
        emulated::attach(&self.home.path().join(name), Some(disk.clone()));
    }

    pub fn unplug(&self, name: &str) {
        emulated::attach(&self.home.path().join(name), None);
    }

    pub fn faults(&self) -> [Option<FaultKind>; 2] {
        [0, 1].map(|target| self.tiers.fault_of(target).map(|fault| fault.kind))
    }

    pub fn uuids(&self) -> Vec<Uuid> {
        self.tiers.devices(0).iter().map(|device| device.uuid).collect()
    }

    pub fn blob(&self, target: u32) -> Blob {
        self.tiers.blob(id(target), &self.ring).unwrap()
    }

    /// A write that has been submitted.
    pub fn write(&self, blob: &Blob, fill: u8) -> LocalBoxFuture<'static, Result<()>> {
        let mut data = blob.buffer(4096);
        data.fill(fill);
        let mut write = blob.write(0, data).boxed_local();
        (&mut write).now_or_never().map_or(write, |outcome| Box::pin(async { outcome }))
    }

    pub fn read(&self, target: u32) -> Result<u8> {
        self.run(self.blob(target).read(0, 1)).map(|(data, _)| data[0])
    }

    /// Time passes, and nothing runs.
    pub fn suspend(&self, time: Duration) {
        self.clock.elapsed.set(self.clock.elapsed.get() + time);
    }

    /// Runs until something holds; the whole seconds that it took.
    pub fn until(&self, mut holds: impl FnMut() -> bool) -> u64 {
        let began = self.clock.now();
        while !holds() {
            assert!(self.clock.now() - began < Duration::from_secs(200), "it never happens");
            self.suspend(STEP);
            if self.clock.elapsed.get().as_millis().is_multiple_of(monitor::PERIOD.as_millis()) {
                self.tiers.monitor();
            }
            self.driver.borrow_mut().as_mut().now_or_never();
        }
        (self.clock.now() - began).as_secs()
    }

    pub fn pass(&self, seconds: u64) {
        let end = self.clock.now() + Duration::from_secs(seconds);
        self.until(|| self.clock.now() >= end);
    }

    pub fn run<T>(&self, future: impl Future<Output = T>) -> T {
        let (mut future, mut outcome) = (std::pin::pin!(future), None);
        self.until(|| {
            outcome = future.as_mut().now_or_never();
            outcome.is_some()
        });
        outcome.unwrap()
    }
}
