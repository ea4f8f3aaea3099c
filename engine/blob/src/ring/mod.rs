//! One thread's queue of device requests: submission, completion, retries, and who owns memory meanwhile.
//!
//! A request in flight keeps its buffer, its file and its clusters in a slot of the ring until the device has answered. A future is
//! only a view of its slot: when it is dropped, or fails because the device went offline, the slot stays until the completion comes.
//!
//! Devices see at most `depth` requests at a time, not counting those abandoned on offline devices; more wait in a queue. Short
//! transfers go on where they stopped. With a timer ([`Ring::drive`]), failed reads and writes are retried with back-off.

#[cfg(feature = "spdk")]
mod lanes;
mod threads;
mod uring;

use crate::BLOCK;
use crate::command::{Action, Command, Completion};
use crate::health::{Class, Health, RETRIES, RETRY_PAUSE};
use crate::medium::Medium;
use crate::memory::{Buffer, Pool};
use crate::shared::{Extents, Shared};
use daos_common::{Error, Result};
use rustix::event::{PollFd, PollFlags, Timespec};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::{Future, poll_fn};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};
use threads::Threads;
use uring::Uring;

/// The depth of a ring on threads at most.
const THREADS_MAX: u32 = 32;
/// A larger transfer is submitted at once, so that the device works while the next one is prepared.
const BATCHED_MAX_BYTES: u32 = 64 << 10;
/// Between looks at the requests in flight: for their age, and for devices that other threads took offline.
const SWEEP: Duration = Duration::from_millis(100);
/// A request is not retried when its first failure is longer ago.
const RETRY_WINDOW: Duration = Duration::from_secs(2);
/// How long dropping a ring waits for requests in flight.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// Changes the answer to a request: whether it writes, and bytes or a negative errno.
pub type Turn = fn(bool, i32) -> i32;

static INTERCEPT: OnceLock<Turn> = OnceLock::new();

/// Has this process change what devices answer from now on, for tests; the first call counts.
pub fn intercept(turn: Turn) {
    let _ = INTERCEPT.set(turn);
}

/// The clock of the executor that a ring runs on.
pub trait Timer {
    /// The time that `sleep` goes by.
    fn now(&self) -> Instant;
    /// Completes after `duration`.
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()>>>;
}

/// One thread's way to the devices. Cheap to clone; not `Send`.
#[derive(Clone)]
pub struct Ring {
    inner: Rc<Inner>,
}

enum Backend {
    Uring(Box<Uring>),
    Threads(Threads),
}

struct Inner {
    backend: Backend,
    slots: RefCell<Slots>,
    files: RefCell<Vec<Weak<Registration>>>,
    /// Not strong: the executor keeps the ring.
    timer: RefCell<Option<Weak<dyn Timer>>>,
    /// Wakes [`Ring::drive`].
    driver: Cell<Option<Waker>>,
    next_sweep: Cell<Option<Instant>>,
    depth: usize,
    /// See [`Ring::submit_in_batches`].
    is_batching: Cell<bool>,
    pool: Rc<Pool>,
    /// Requests that drives of SPDK have, abandoned ones too.
    in_lanes: Cell<usize>,
    /// Empty between polls; kept for its memory.
    #[cfg(feature = "spdk")]
    from_lanes: Cell<Vec<Completion>>,
    #[cfg(test)]
    fault: RefCell<Option<Fault>>,
}

/// Test seam: turns the kernel's answer for (write, device offset) into another.
#[cfg(test)]
pub(crate) type Fault = Box<dyn FnMut(bool, u64, i32) -> i32>;

#[derive(Default)]
struct Slots {
    all: Vec<Slot>,
    free: Vec<usize>,
    /// Slots in [`Stage::Queued`].
    queue: VecDeque<usize>,
    /// Retries and requests of emulated disks, by when they are due and a sequence number.
    timed: BTreeMap<(Instant, u64), usize>,
    sequence: u64,
    /// Number of slots in [`Stage::Submitted`].
    submitted: usize,
}

/// Free when it has neither a transfer nor a [`Request`].
#[derive(Default)]
struct Slot {
    transfer: Option<Transfer>,
    /// Its [`Request`] lives.
    is_wanted: bool,
    outcome: Option<io::Result<()>>,
    waker: Option<Waker>,
}

struct Transfer {
    part: Part,
    stage: Stage,
    done_bytes: u32,
    /// Sweeps since it was submitted.
    sweeps: u32,
    failures: u32,
    first_failure: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Queued,
    Submitted,
    /// It has failed, and waits for its retry.
    BackingOff,
    /// Submitted to a device that has gone offline since.
    Abandoned,
}

/// One contiguous transfer, or a flush.
pub(crate) struct Part {
    pub(crate) action: Action,
    pub(crate) file: RegisteredFile,
    pub(crate) device_offset: u64,
    pub(crate) buffer: Rc<Buffer>,
    /// Where in the buffer it starts.
    pub(crate) at: usize,
    pub(crate) len: u32,
    pub(crate) may_retry: bool,
    /// Kept until the transfer is done: while it is, nobody else gets the blob's clusters.
    pub(crate) _extents: Arc<Extents>,
}

/// A file a ring knows.
#[derive(Clone)]
pub(crate) struct RegisteredFile {
    registration: Rc<Registration>,
}

struct Registration {
    shared: Arc<Shared>,
    /// Place in the ring's table.
    place: Option<u32>,
    /// Not strong: a request's file must not keep the ring that keeps the request.
    ring: Weak<Inner>,
    /// Of a drive of SPDK, from its first request on.
    #[cfg(feature = "spdk")]
    lane: RefCell<Option<crate::spdk::Lane>>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let (Some(place), Some(ring)) = (self.place, self.ring.upgrade()) else { return };
        if let Backend::Uring(uring) = &ring.backend {
            uring.register_file(place, -1);
        }
    }
}

impl Ring {
    /// A ring with room for `depth` requests in flight; more wait their turn. It uses io_uring, or threads where that is missing
    /// or forbidden.
    ///
    /// # Errors
    /// As [`Ring::on_threads`].
    pub fn new(depth: u32) -> Result<Ring> {
        let depth = depth.clamp(1, 4096);
        match Uring::new(depth) {
            Ok(uring) => Ok(Ring::on(Backend::Uring(Box::new(uring)), depth)),
            Err(error) => {
                tracing::warn!("device I/O runs on threads, which is slower: setting up io_uring failed: {error}");
                Ring::on_threads(depth)
            }
        }
    }

    /// A ring without io_uring. It starts threads on demand, and none for emulated disks.
    ///
    /// # Errors
    /// `NOMEM`, `IO`: no descriptors left.
    pub fn on_threads(depth: u32) -> Result<Ring> {
        let threads = Threads::new().map_err(|error| Error::from(error).at("eventfd of a ring"))?;
        Ok(Ring::on(Backend::Threads(threads), depth.clamp(1, THREADS_MAX)))
    }

    fn on(backend: Backend, depth: u32) -> Ring {
        let inner = Inner {
            backend,
            slots: RefCell::default(),
            files: RefCell::default(),
            depth: depth as usize,
            is_batching: Cell::new(false),
            pool: Rc::new(Pool::of_ring()),
            in_lanes: Cell::new(0),
            timer: RefCell::default(),
            driver: Cell::default(),
            next_sweep: Cell::default(),
            #[cfg(feature = "spdk")]
            from_lanes: Cell::default(),
            #[cfg(test)]
            fault: RefCell::default(),
        };
        Ring { inner: Rc::new(inner) }
    }

    /// Gives the ring a timer, for retries, offline devices and emulated disks. The future has to run as long as the ring is used;
    /// it sets no timer while the ring is idle.
    pub fn drive(&self, timer: Rc<dyn Timer>) -> impl Future<Output = ()> + use<> {
        self.inner.timer.replace(Some(Rc::downgrade(&timer)));
        let (ring, mut sleep) = (Rc::downgrade(&self.inner), None);
        poll_fn(move |context| {
            let Some(inner) = ring.upgrade() else { return Poll::Ready(()) };
            inner.driver.take();
            let now = timer.now();
            sleep.take();
            let next = inner.run_due(now).map(|next| sleep.insert(timer.sleep(next.saturating_duration_since(now))));
            inner.driver.set(Some(context.waker().clone()));
            if next.is_some_and(|sleep| sleep.as_mut().poll(context).is_ready()) {
                inner.wake_driver();
            }
            Poll::Pending
        })
    }

    /// Leaves small requests to the next [`Ring::poll`], which submits them all with one system call. The owner has to poll before it
    /// waits for [`Ring::fd`].
    pub fn submit_in_batches(&self) {
        self.inner.is_batching.set(true);
    }

    /// Takes completions without blocking; how many.
    pub fn poll(&self) -> usize {
        self.inner.reap()
    }

    /// Whether completions are due that don't make [`Ring::fd`] readable: those of SPDK.
    pub fn must_be_polled(&self) -> bool {
        self.inner.in_lanes.get() > 0
    }

    /// Readable when completions wait.
    pub fn fd(&self) -> RawFd {
        self.as_fd().as_raw_fd()
    }

    /// An aligned buffer of at least `bytes` (its length is `bytes`; its capacity a multiple of 4096). Its content is
    /// unspecified.
    pub fn buffer(&self, bytes: usize) -> Buffer {
        let mut buffer = self.inner.pool.buffer(bytes);
        if let Backend::Uring(uring) = &self.inner.backend {
            buffer.register(|start, bytes| uring.register_buffer(start, bytes));
        }
        buffer
    }

    /// Requests that working devices have, or that wait for their turn.
    pub fn in_flight(&self) -> usize {
        let slots = self.inner.slots.borrow();
        slots.submitted + slots.queue.len()
    }

    /// Makes a device's file known to the ring; repeated calls share.
    pub(crate) fn register(&self, shared: &Arc<Shared>) -> RegisteredFile {
        let mut files = self.inner.files.borrow_mut();
        let mut known = files.iter().filter_map(Weak::upgrade);
        if let Some(registration) = known.find(|known| Arc::ptr_eq(&known.shared, shared)) {
            return RegisteredFile { registration };
        }
        let vacant = files.iter().position(|file| file.strong_count() == 0).unwrap_or(files.len());
        let place = match (&self.inner.backend, shared.medium.file()) {
            (Backend::Uring(uring), Some(file)) if uring.register_file(vacant as u32, file.as_raw_fd()) => {
                Some(vacant as u32)
            }
            _ => None,
        };
        let registration = Rc::new(Registration {
            shared: Arc::clone(shared),
            place,
            ring: Rc::downgrade(&self.inner),
            #[cfg(feature = "spdk")]
            lane: RefCell::default(),
        });
        match files.get_mut(vacant) {
            Some(slot) => *slot = Rc::downgrade(&registration),
            None => files.push(Rc::downgrade(&registration)),
        }
        RegisteredFile { registration }
    }

    /// Starts a transfer; the future says how it went.
    pub(crate) fn start(&self, part: Part) -> Request {
        assert!(part.at + part.len as usize <= part.buffer.capacity(), "a transfer stays in its buffer");
        let is_batched = self.inner.is_batching.get() && part.len <= BATCHED_MAX_BYTES;
        let slot = self.inner.slots.borrow_mut().add(part);
        if is_batched {
            self.inner.dequeue();
        } else {
            self.inner.advance();
        }
        if self.inner.next_sweep.get().is_none() {
            self.inner.next_sweep.set(self.inner.now().map(|now| now + SWEEP));
            self.inner.wake_driver();
        }
        Request { ring: self.clone(), slot }
    }

    #[cfg(test)]
    pub(crate) fn inject(&self, fault: Option<Fault>) {
        *self.inner.fault.borrow_mut() = fault;
    }
}

impl AsFd for Ring {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.inner.backend.as_fd()
    }
}

impl AsFd for Backend {
    fn as_fd(&self) -> BorrowedFd<'_> {
        let fd = match self {
            Backend::Uring(uring) => uring.fd(),
            Backend::Threads(threads) => threads.fd(),
        };
        // SAFETY: the descriptor is open as long as the backend, which the borrow keeps.
        unsafe { BorrowedFd::borrow_raw(fd) }
    }
}

impl Slots {
    fn add(&mut self, part: Part) -> usize {
        let index = self.free.pop().unwrap_or_else(|| {
            self.all.push(Slot::default());
            self.all.len() - 1
        });
        assert!(self.all[index].transfer.is_none() && !self.all[index].is_wanted, "a free slot is empty");
        let transfer =
            Transfer { part, stage: Stage::Queued, done_bytes: 0, sweeps: 0, failures: 0, first_failure: None };
        self.all[index] = Slot { transfer: Some(transfer), is_wanted: true, outcome: None, waker: None };
        self.queue.push_back(index);
        index
    }

    fn transfer(&mut self, index: usize) -> &mut Transfer {
        let Some(transfer) = &mut self.all[index].transfer else { unreachable!("slot {index} has no transfer") };
        transfer
    }

    fn enqueue(&mut self, index: usize) {
        self.transfer(index).stage = Stage::Queued;
        self.queue.push_back(index);
    }

    fn schedule(&mut self, index: usize, due: Instant) {
        self.sequence += 1;
        self.timed.insert((due, self.sequence), index);
    }

    /// Takes a transfer out of its queue; `false` if the device has it.
    fn withdraw(&mut self, index: usize) -> bool {
        match self.transfer(index).stage {
            Stage::Queued => self.queue.retain(|other| *other != index),
            Stage::BackingOff => self.timed.retain(|_, other| *other != index),
            Stage::Submitted | Stage::Abandoned => return false,
        }
        true
    }
}

impl Transfer {
    fn health(&self) -> &Health {
        &self.part.file.registration.shared.health
    }

    fn medium(&self) -> &Medium {
        &self.part.file.registration.shared.medium
    }

    fn class(&self) -> Class {
        match self.part.action {
            Action::Read => Class::Read,
            Action::WriteBehind => Class::Write,
            Action::Write | Action::Flush => Class::Durable,
        }
    }

    /// What is left to do.
    fn command(&self, slot: usize) -> Command {
        let part = &self.part;
        Command {
            slot,
            action: part.action,
            fd: self.medium().file().map_or(-1, AsRawFd::as_raw_fd),
            offset: part.device_offset + u64::from(self.done_bytes),
            address: part.buffer.address().wrapping_add(part.at + self.done_bytes as usize),
            len: part.len - self.done_bytes,
            file_place: part.file.registration.place,
            buffer_place: part.buffer.place(),
        }
    }

    /// Carries it out on its emulated disk; `None` while that is stalled.
    fn emulate(&self, slot: usize) -> Option<Completion> {
        let Medium::Emulated(handle) = self.medium() else { unreachable!("only emulated disks complete by timer") };
        if handle.is_stalled() {
            return None;
        }
        let Command { action, offset, address, len, .. } = self.command(slot);
        // SAFETY: inside the buffer (`Ring::start`), whose bytes nobody else refers to while a slot has it.
        let memory = unsafe { std::slice::from_raw_parts_mut(address, len as usize) };
        let done = handle.ready().and_then(|disk| match action {
            Action::Read => disk.read(offset, memory),
            Action::Write | Action::WriteBehind => disk.write(offset, memory, action == Action::Write),
            Action::Flush => disk.flush(),
        });
        let result = done.map_or_else(|error| -error.raw_os_error().unwrap_or(libc::EIO), |()| len as i32);
        Some(Completion { slot, result })
    }

    /// Takes in the device's answer; `None`: the transfer goes on.
    fn outcome(&mut self, result: i32) -> Option<io::Result<()>> {
        let cut = |text| Some(Err(io::Error::new(io::ErrorKind::UnexpectedEof, text)));
        match result {
            errno if [-libc::EINTR, -libc::EAGAIN].contains(&errno) => None,
            errno if errno < 0 => Some(Err(io::Error::from_raw_os_error(-errno))),
            0 if self.part.action == Action::Flush => Some(Ok(())),
            0 => cut("the device ends here"),
            // O_DIRECT cannot go on from inside a block.
            bytes if !(bytes as u64).is_multiple_of(BLOCK) => cut("the device ends inside a block"),
            bytes => {
                self.done_bytes += bytes as u32;
                assert!(self.done_bytes <= self.part.len, "no more is transferred than was asked for");
                (self.done_bytes == self.part.len).then_some(Ok(()))
            }
        }
    }

    /// Counts a failure; when to try again, if at all.
    fn back_off(&mut self, now: Instant) -> Option<Instant> {
        let first = *self.first_failure.get_or_insert(now);
        if !self.part.may_retry || self.failures == RETRIES || now > first + RETRY_WINDOW {
            return None;
        }
        let pause = RETRY_PAUSE * (1 << self.failures);
        (self.failures, self.stage) = (self.failures + 1, Stage::BackingOff);
        Some(now + pause)
    }
}

impl Inner {
    /// `None` without a timer.
    fn now(&self) -> Option<Instant> {
        Some(self.timer.borrow().as_ref()?.upgrade()?.now())
    }

    fn wake_driver(&self) {
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }

    /// Gives queued requests to their devices as far as the depth allows.
    fn advance(&self) {
        self.dequeue();
        if let Backend::Uring(uring) = &self.backend {
            uring.submit();
        }
    }

    /// As [`Inner::advance`], but io_uring only has them in its submission queue.
    fn dequeue(&self) {
        while self.slots.borrow().submitted < self.depth {
            let mut slots = self.slots.borrow_mut();
            let Some(index) = slots.queue.pop_front() else { break };
            let class = slots.transfer(index).class();
            if let Err(offline) = slots.transfer(index).health().begin(class) {
                drop(slots);
                self.finish(index, Err(offline));
            } else if self.submit(&mut slots, index) {
                slots.submitted += 1;
                let transfer = slots.transfer(index);
                (transfer.stage, transfer.sweeps) = (Stage::Submitted, 0);
            } else {
                slots.transfer(index).health().end(class);
                slots.queue.push_front(index);
                break;
            }
        }
    }

    /// `false`: there is no room for it now.
    fn submit(&self, slots: &mut Slots, index: usize) -> bool {
        let transfer = slots.transfer(index);
        match (transfer.medium(), &self.backend) {
            (Medium::File { .. }, Backend::Uring(uring)) => return uring.push(&transfer.command(index)),
            (Medium::File { .. }, Backend::Threads(threads)) => threads.push(transfer.command(index)),
            #[cfg(feature = "spdk")]
            (Medium::Spdk(disk), _) => self.submit_to_lane(disk, transfer, index),
            (Medium::Emulated(handle), _) => {
                let Some(now) = self.now() else { return false };
                let due = now + handle.disk.latency(transfer.class() == Class::Durable);
                slots.schedule(index, due);
                self.wake_driver();
            }
        }
        true
    }

    fn reap(&self) -> usize {
        let mut taken = 0;
        #[cfg(feature = "spdk")]
        if self.in_lanes.get() > 0 {
            taken += self.reap_lanes();
        }
        loop {
            let mut batch = [Completion::default(); 64];
            let count = match &self.backend {
                Backend::Uring(uring) => uring.take(&mut batch),
                Backend::Threads(threads) => threads.take(&mut batch),
            };
            if count == 0 {
                return taken;
            }
            batch[..count].iter().for_each(|completion| self.complete(*completion));
            taken += count;
            self.advance();
        }
    }

    fn complete(&self, Completion { slot: index, result }: Completion) {
        let mut slots = self.slots.borrow_mut();
        let (stage, is_wanted) = (slots.transfer(index).stage, slots.all[index].is_wanted);
        assert!(matches!(stage, Stage::Submitted | Stage::Abandoned), "a request completes that is {stage:?}");
        slots.submitted -= usize::from(stage == Stage::Submitted);
        let transfer = slots.transfer(index);
        if let Part { action: Action::Write | Action::WriteBehind, file, device_offset, len, .. } = &transfer.part {
            let shared = &file.registration.shared;
            shared.written.note(device_offset.saturating_sub(shared.superblock.data_offset), *len);
        }
        transfer.health().end(transfer.class());
        let writes = transfer.part.action != Action::Read;
        let result = INTERCEPT.get().map_or(result, |turn| turn(writes, result));
        #[cfg(test)]
        let result = match self.fault.borrow_mut().as_mut() {
            Some(fault) => fault(writes, transfer.part.device_offset, result),
            None => result,
        };
        let outcome = match (transfer.health().check_online(), transfer.outcome(result)) {
            // After a failed flush, the success of another one means nothing.
            (Err(offline), _) => Err(offline),
            (_, None) if is_wanted => return slots.enqueue(index),
            (_, None | Some(Ok(()))) => Ok(()),
            (_, Some(Err(error))) if transfer.part.action == Action::Flush => {
                transfer.health().write_failed(format!("a flush failed: {error}"));
                Err(error)
            }
            (_, Some(Err(error))) => match self.now().filter(|_| is_wanted).and_then(|now| transfer.back_off(now)) {
                Some(due) => {
                    if transfer.failures == 1 {
                        tracing::warn!("{}: {error}; retrying", transfer.part.file.registration.shared.path.display());
                    }
                    slots.schedule(index, due);
                    return self.wake_driver();
                }
                None => Err(error),
            },
        };
        drop(slots);
        self.finish(index, outcome);
    }

    /// Ends a transfer that is in no queue and with no device.
    fn finish(&self, index: usize, outcome: io::Result<()>) {
        let mut slots = self.slots.borrow_mut();
        let transfer = slots.all[index].transfer.take();
        if !slots.all[index].is_wanted {
            slots.free.push(index);
        }
        // Wakers, buffers and files run others' code when used or dropped: not under the borrow.
        drop(slots);
        drop(transfer);
        self.answer(index, outcome);
    }

    fn answer(&self, index: usize, outcome: io::Result<()>) {
        self.slots.borrow_mut().all[index].outcome = Some(outcome);
        let waker = self.slots.borrow_mut().all[index].waker.take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Does what is due; when to come again.
    fn run_due(&self, now: Instant) -> Option<Instant> {
        loop {
            let mut slots = self.slots.borrow_mut();
            let Some(entry) = slots.timed.first_entry().filter(|entry| entry.key().0 <= now) else { break };
            let index = entry.remove();
            if slots.transfer(index).stage == Stage::BackingOff {
                slots.enqueue(index);
            } else if let Some(completion) = slots.transfer(index).emulate(index) {
                drop(slots);
                self.complete(completion);
            } else {
                slots.schedule(index, now + SWEEP);
            }
        }
        if self.next_sweep.get().is_some_and(|due| due <= now) {
            let count = self.slots.borrow().all.len();
            let waiting = (0..count).filter(|index| self.sweep(*index)).count();
            self.next_sweep.set((waiting > 0).then_some(now + SWEEP));
        }
        self.advance();
        let timed = self.slots.borrow().timed.first_key_value().map(|((due, _), _)| *due);
        timed.into_iter().chain(self.next_sweep.get()).min()
    }

    /// Ages a request, or fails it if its device is offline; whether it still waits.
    fn sweep(&self, index: usize) -> bool {
        let mut slots = self.slots.borrow_mut();
        let Some(transfer) = slots.all[index].transfer.as_mut().filter(|it| it.stage != Stage::Abandoned) else {
            return false;
        };
        let Err(offline) = transfer.health().check_online() else {
            transfer.health().note_wait(SWEEP * transfer.sweeps);
            transfer.sweeps += u32::from(transfer.stage == Stage::Submitted);
            return true;
        };
        if slots.withdraw(index) {
            drop(slots);
            self.finish(index, Err(offline));
        } else {
            slots.transfer(index).stage = Stage::Abandoned;
            slots.submitted -= 1;
            drop(slots);
            self.answer(index, Err(offline));
        }
        false
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // Every `Request` is gone, so all that is left is with a device. Emulated ones forget it.
        for slot in std::mem::take(&mut self.slots.get_mut().timed).into_values() {
            self.complete(Completion { slot, result: -libc::EINTR });
        }
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        while self.slots.get_mut().submitted > 0 && Instant::now() < deadline {
            let pause = Timespec { tv_sec: 0, tv_nsec: 1_000_000 };
            let _ = rustix::event::poll(&mut [PollFd::new(&self.backend, PollFlags::IN)], Some(&pause));
            self.reap();
        }
        if self.slots.get_mut().all.iter().any(|slot| slot.transfer.is_some()) {
            // The device may still write to the buffers: they are given up rather than freed.
            tracing::error!("a device does not finish its requests; their memory is abandoned");
            std::mem::forget(self.slots.take());
        }
    }
}

/// A started transfer.
pub(crate) struct Request {
    ring: Ring,
    slot: usize,
}

impl Future for Request {
    type Output = io::Result<()>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let slot = &mut self.ring.inner.slots.borrow_mut().all[self.slot];
        match (slot.outcome.take(), &mut slot.waker) {
            (Some(outcome), _) => return Poll::Ready(outcome),
            (None, Some(known)) => known.clone_from(context.waker()),
            (None, waker) => *waker = Some(context.waker().clone()),
        }
        Poll::Pending
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        let mut slots = self.ring.inner.slots.borrow_mut();
        let slot = &mut slots.all[self.slot];
        slot.is_wanted = false;
        let (waker, mut transfer) = (slot.waker.take(), None);
        if slot.transfer.is_none() || slots.withdraw(self.slot) {
            transfer = slots.all[self.slot].transfer.take();
            slots.free.push(self.slot);
        }
        drop(slots);
        drop((waker, transfer));
    }
}
