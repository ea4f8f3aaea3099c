//! A machine whose disks lose power: every write and flush that reaches them is known, and what may be left of them.
//!
//! A disk keeps sectors of 512 bytes whole and promises nothing else: a write that isn't durable yet may leave any of
//! its sectors, in any order with others, and of several to one sector any. An operation is under way until
//! [`Machine::complete`] picks it, in any order too.

use crate::Media;
use daos_common::{Der, Result};
use rand::{RngExt, rngs::StdRng};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

const SECTOR: usize = 512;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Write,
    WriteBehind,
    Flush,
    /// Reaches no disk.
    Timer,
}

struct Operation {
    number: u64,
    disk: usize,
    kind: Kind,
    waker: Option<Waker>,
    /// Writes that a flush covers.
    covers: Vec<u64>,
}

/// One disk.
#[derive(Default)]
struct Disk {
    /// What reads see.
    current: Vec<u8>,
    durable: Vec<u8>,
    /// For a sector, what was written since it was durable: number of the write and bytes.
    loose: BTreeMap<usize, Vec<(u64, Vec<u8>)>>,
    /// Writes that have completed without being durable.
    behind: HashSet<u64>,
}

impl Disk {
    fn persist(&mut self, writes: &HashSet<u64>) {
        let durable = &mut self.durable;
        self.loose.retain(|sector, values| {
            if let Some(last) = values.iter().rposition(|(number, _)| writes.contains(number)) {
                durable[sector * SECTOR..][..SECTOR].copy_from_slice(&values[last].1);
                values.drain(..=last);
            }
            !values.is_empty()
        });
    }
}

#[derive(Default)]
struct Inner {
    disks: Vec<Disk>,
    under_way: Vec<Operation>,
    next: u64,
    /// Operations complete at once.
    instant: bool,
    /// Fails every write from this one on.
    broken_from: Option<u64>,
    operations: u64,
    /// Flushes and durable writes among them.
    flushes: u64,
    lacks_fua: bool,
}

/// The machine.
#[derive(Clone, Default)]
pub(super) struct Machine {
    inner: Rc<RefCell<Inner>>,
}

impl Machine {
    pub(super) fn new(disks: Vec<Vec<u8>>) -> Machine {
        let disk = |bytes: Vec<u8>| Disk { current: bytes.clone(), durable: bytes, ..Disk::default() };
        let inner = Inner { disks: disks.into_iter().map(disk).collect(), instant: true, ..Inner::default() };
        Machine { inner: Rc::new(RefCell::new(inner)) }
    }

    /// Whether operations complete at once, or when [`Machine::complete`] says so.
    pub(super) fn set_instant(&self, instant: bool) {
        self.inner.borrow_mut().instant = instant;
    }

    /// Has the disks say that a durable write costs a flush.
    pub(super) fn set_lacks_fua(&self, lacks_fua: bool) {
        self.inner.borrow_mut().lacks_fua = lacks_fua;
    }

    /// Flushes and durable writes that reached the disks.
    pub(super) fn flushes(&self) -> u64 {
        self.inner.borrow().flushes
    }

    /// Breaks all disks: no further write succeeds.
    pub(super) fn break_disks(&self) {
        let mut inner = self.inner.borrow_mut();
        inner.broken_from = Some(inner.next);
    }

    /// A range of a disk.
    pub(super) fn range(&self, disk: usize, start: u64, bytes: u64) -> Range {
        Range { machine: self.clone(), disk, start, bytes }
    }

    /// Writes and flushes that reached the disks.
    pub(super) fn operations(&self) -> u64 {
        self.inner.borrow().operations
    }

    /// Completes all operations that are under way, except timers; whether one of them was a flush or a durable write.
    pub(super) fn complete_round(&self) -> bool {
        let is_flush = |operation: &Operation| matches!(operation.kind, Kind::Write | Kind::Flush);
        let has_flush = self.inner.borrow().under_way.iter().any(is_flush);
        loop {
            let next = self.inner.borrow().under_way.iter().position(|operation| operation.kind != Kind::Timer);
            let Some(index) = next else { return has_flush };
            self.complete_at(index);
        }
    }

    /// Completes one of the operations under way; `false` when there is none.
    pub(super) fn complete(&self, rng: &mut StdRng) -> bool {
        let count = self.inner.borrow().under_way.len();
        if count > 0 {
            self.complete_at(rng.random_range(0..count));
        }
        count > 0
    }

    fn complete_at(&self, index: usize) {
        let mut inner = self.inner.borrow_mut();
        let operation = inner.under_way.swap_remove(index);
        let disk = &mut inner.disks[operation.disk];
        match operation.kind {
            Kind::Write => disk.persist(&HashSet::from([operation.number])),
            Kind::WriteBehind => drop(disk.behind.insert(operation.number)),
            Kind::Timer => {}
            Kind::Flush => {
                let covered = operation.covers.into_iter().collect();
                disk.persist(&covered);
                disk.behind.retain(|number| !covered.contains(number));
            }
        }
        drop(inner);
        operation.waker.into_iter().for_each(Waker::wake);
    }

    /// What a power loss now may leave.
    pub(super) fn lose_power(&self, rng: &mut StdRng) -> Vec<Vec<u8>> {
        let inner = self.inner.borrow();
        let lucky = [0.0, 1.0, rng.random_range(0.0..1.0)][rng.random_range(0..3)];
        let mut left = |disk: &Disk| {
            let mut image = disk.durable.clone();
            for (sector, values) in &disk.loose {
                if rng.random_bool(lucky) {
                    let (_, bytes) = &values[rng.random_range(0..values.len())];
                    image[sector * SECTOR..][..SECTOR].copy_from_slice(bytes);
                }
            }
            image
        };
        inner.disks.iter().map(&mut left).collect()
    }

    /// Ends some time.
    pub(super) fn timer(&self) -> impl Future<Output = ()> + use<> {
        let issued = self.begin(0, Kind::Timer, 0, &[]);
        async move { drop(issued.await) }
    }

    fn begin(&self, disk: usize, kind: Kind, at: u64, data: &[u8]) -> Issued {
        let mut inner = self.inner.borrow_mut();
        let number = inner.next;
        inner.next += 1;
        inner.operations += u64::from(kind != Kind::Timer);
        inner.flushes += u64::from(matches!(kind, Kind::Write | Kind::Flush));
        let failed = kind != Kind::Timer && inner.broken_from.is_some_and(|from| number >= from);
        let instant = kind != Kind::Timer && (inner.instant || failed);
        if !failed {
            let disk = &mut inner.disks[disk];
            let at = at as usize;
            disk.current[at..at + data.len()].copy_from_slice(data);
            for (index, sector) in data.chunks(SECTOR).enumerate() {
                disk.loose.entry(at / SECTOR + index).or_default().push((number, sector.to_vec()));
            }
            if instant {
                disk.persist(&HashSet::from([number]));
            }
        }
        if !instant {
            let covers =
                if kind == Kind::Flush { inner.disks[disk].behind.iter().copied().collect() } else { Vec::new() };
            inner.under_way.push(Operation { number, disk, kind, waker: None, covers });
        }
        Issued { machine: self.clone(), number, failed }
    }
}

/// An operation that its issuer waits for.
struct Issued {
    machine: Machine,
    number: u64,
    failed: bool,
}

impl Future for Issued {
    type Output = Result<()>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        if self.failed {
            return Poll::Ready(Err(Der::IO.err("the disk is broken")));
        }
        let mut inner = self.machine.inner.borrow_mut();
        match inner.under_way.iter_mut().find(|operation| operation.number == self.number) {
            Some(operation) => {
                operation.waker = Some(context.waker().clone());
                Poll::Pending
            }
            None => Poll::Ready(Ok(())),
        }
    }
}

/// A range of a disk.
#[derive(Clone)]
pub(super) struct Range {
    machine: Machine,
    disk: usize,
    start: u64,
    bytes: u64,
}

impl Range {
    fn check(&self, offset: u64, len: usize) -> u64 {
        assert!(offset.is_multiple_of(4096) && len.is_multiple_of(4096), "{len} bytes at {offset}");
        assert!(offset + len as u64 <= self.bytes, "{len} bytes at {offset} of {}", self.bytes);
        self.start + offset
    }
}

impl Media for Range {
    type Buffer = Vec<u8>;

    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn buffer(&self, bytes: usize) -> Vec<u8> {
        vec![0xa5; bytes]
    }

    async fn read(&self, offset: u64, bytes: usize) -> Result<Vec<u8>> {
        let at = self.check(offset, bytes) as usize;
        Ok(self.machine.inner.borrow().disks[self.disk].current[at..at + bytes].to_vec())
    }

    fn write(&self, offset: u64, data: Vec<u8>) -> impl Future<Output = Result<()>> {
        self.machine.begin(self.disk, Kind::Write, self.check(offset, data.len()), &data)
    }

    fn write_behind(&self, offset: u64, data: Vec<u8>) -> impl Future<Output = Result<()>> {
        self.machine.begin(self.disk, Kind::WriteBehind, self.check(offset, data.len()), &data)
    }

    fn flush(&self) -> impl Future<Output = Result<()>> {
        self.machine.begin(self.disk, Kind::Flush, self.start, &[])
    }

    fn is_beside(&self, other: &Range) -> bool {
        self.disk == other.disk
    }

    fn lacks_fua(&self) -> bool {
        self.machine.inner.borrow().lacks_fua
    }

    /// A disk that all roles share stands for a file.
    fn is_file(&self) -> bool {
        self.machine.inner.borrow().disks.len() == 1
    }
}
