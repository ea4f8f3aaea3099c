//! The admin thread: it runs SPDK's first thread, attaches and detaches drives, polls idle channels and ends those that are left.
//!
//! A drive is detached when it was removed, when its user has given it up after a failure, or after some time without users. That doesn't
//! wait for handles that are left: their requests fail. No data passes through this thread.

use super::attach::{Address, Attachment};
use super::bdev::Bdev;
use super::channel::Channel;
use super::environment::{self, Mode};
use super::smart;
use super::sys::{Outcome, Thread};
use crate::SpdkSettings;
use daos_common::{Der, Result};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The pause between two rounds after work, and when idle.
const PAUSE_FIRST: Duration = Duration::from_micros(200);
const PAUSE_LONGEST: Duration = Duration::from_millis(50);
/// How long a controller without users stays attached. Attaching takes seconds, and an engine inspects, formats and opens in a row.
const LINGER: Duration = Duration::from_secs(5);
/// SPDK gives up on deleting a queue after 30 s.
const QUEUE_DELETION_MAX: Duration = Duration::from_secs(20);
/// How long the end of the process waits for controllers to shut down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// `None` until SPDK is started.
static ADMIN: Mutex<Option<Result<Started>>> = Mutex::new(None);

#[derive(Clone)]
struct Started {
    mode: Mode,
    orders: Sender<Order>,
}

/// An attached drive.
pub(super) struct Drive {
    pub(super) address: Address,
    pub(super) bdev: Bdev,
    /// A device has it open for writing.
    pub(super) is_locked: AtomicBool,
    channels: Mutex<Vec<Arc<Mutex<Channel>>>>,
}

enum Order {
    Open(Address, Sender<Result<Arc<Drive>>>),
    Rescan(Address, Sender<()>),
    ReadSmartLog(Arc<Drive>, Sender<smart::Page>),
    ShutDown(Sender<()>),
}

enum Stage {
    Attaching(Attachment),
    Open { attachment: Attachment, drive: Arc<Drive>, last_used: Instant },
    Detaching(Outcome),
}

struct Admin {
    thread: Thread,
    drives: BTreeMap<Address, Stage>,
    /// Who waits for a drive.
    waiting: Vec<(Address, Sender<Result<Arc<Drive>>>)>,
    attachments: u64,
    /// Dropped when no drive is left.
    shutting_down: Option<Sender<()>>,
}

impl Drive {
    /// Attaches it unless that is done; it blocks.
    pub(super) fn open(address: Address) -> Result<Arc<Drive>> {
        let started = start(&address)?;
        if started.mode != address.mode() {
            return Err(Der::NOTSUPPORTED.err("one process can't have both controllers and aio: files"));
        }
        let (sender, answer) = channel();
        _ = started.orders.send(Order::Open(address, sender));
        answer.recv().map_err(|_| Der::SHUTDOWN.err("SPDK has been shut down"))?
    }

    /// Brings its size up to date; it blocks.
    pub(super) fn rescan(&self) {
        if let Ok(started) = start(&self.address) {
            let (sender, done) = channel();
            _ = started.orders.send(Order::Rescan(self.address.clone(), sender));
            _ = done.recv();
        }
    }

    /// `None` if the controller refuses, or doesn't answer in time; it blocks.
    pub(super) fn smart_log(self: &Arc<Drive>) -> Option<smart::Page> {
        let (sender, answer) = channel();
        _ = start(&self.address).ok()?.orders.send(Order::ReadSmartLog(self.clone(), sender));
        answer.recv_timeout(SpdkSettings::current().1).ok()
    }

    /// It ends once the caller has dropped it, or the drive closes.
    pub(super) fn new_channel(&self) -> Arc<Mutex<Channel>> {
        let channel = Arc::new(Mutex::new(Channel::new(&self.bdev)));
        self.channels.lock().unwrap_or_else(PoisonError::into_inner).push(channel.clone());
        channel
    }

    /// Polls or ends its channels; whether there is more to do soon.
    fn tend_channels(&self) -> bool {
        // A copy: ending a channel may wait for the controller, and targets must not wait for that.
        let channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut is_busy = false;
        for shared in channels {
            let is_left = Arc::strong_count(&shared) == 2 || self.bdev.is_closing();
            let Ok(mut channel) = shared.try_lock() else { continue };
            if !is_left {
                is_busy |= !std::mem::take(&mut channel.is_attended) && channel.poll();
                continue;
            }
            is_busy = true;
            let began = Instant::now();
            if channel.end() {
                self.channels.lock().unwrap_or_else(PoisonError::into_inner).retain(|it| !Arc::ptr_eq(it, &shared));
            }
            // The controller hasn't answered, and each further channel would wait as long.
            if began.elapsed() > QUEUE_DELETION_MAX {
                // SAFETY: only this thread closes the bdev, and no longer tends its channels then.
                unsafe { self.bdev.fence() };
                break;
            }
        }
        is_busy
    }

    fn has_channels(&self) -> bool {
        !self.channels.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }
}

/// Starts SPDK if it can have this drive, without attaching that; whether it runs. It blocks. Opening a drive tells what has failed.
pub(crate) fn start_for(address: &str) -> bool {
    Address::find(address).and_then(|address| start(&address)).is_ok()
}

/// Starts SPDK and the admin thread, unless that is done.
fn start(first: &Address) -> Result<Started> {
    let mut admin = ADMIN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(started) = &*admin {
        return started.clone();
    }
    let (mode, pci) = (first.mode(), first.pci()?);
    let memory_bytes = environment::plan_memory(mode)?;
    let ((orders, inbox), (tell, ready)) = (channel(), channel());
    let run = move || match environment::start(pci, memory_bytes) {
        Ok(thread) => {
            _ = tell.send(Ok(()));
            Admin { thread, drives: BTreeMap::new(), waiting: Vec::new(), attachments: 0, shutting_down: None }
                .run(&inbox);
        }
        Err(error) => _ = tell.send(Err(error)),
    };
    std::thread::Builder::new().name("spdk".into()).spawn(run)?;
    let outcome = ready.recv().unwrap_or_else(|_| Err(Der::MISC.err("SPDK's thread has ended")));
    // SAFETY: the handler has that signature.
    unsafe { on_exit(shut_down, std::ptr::null_mut()) };
    admin.insert(outcome.map(|()| Started { mode, orders })).clone()
}

unsafe extern "C" {
    fn on_exit(handler: extern "C" fn(c_int, *mut c_void), argument: *mut c_void) -> c_int;
}

/// Shuts the controllers down, and ends the process before SPDK's destructors unmap memory that other threads still use.
extern "C" fn shut_down(status: c_int, _: *mut c_void) {
    if let Some(Ok(started)) = ADMIN.try_lock().ok().and_then(|admin| admin.clone()) {
        let (sender, done) = channel();
        _ = started.orders.send(Order::ShutDown(sender));
        _ = done.recv_timeout(SHUTDOWN_TIMEOUT);
    }
    // SAFETY: flushes C's streams, and doesn't return.
    unsafe {
        libc::fflush(std::ptr::null_mut());
        libc::_exit(status)
    }
}

impl Admin {
    fn run(mut self, orders: &Receiver<Order>) {
        let mut pause = PAUSE_FIRST;
        loop {
            let order = match orders.recv_timeout(pause) {
                Err(RecvTimeoutError::Disconnected) => return,
                other => other.ok(),
            };
            let is_busy = order.map(|order| self.obey(order)).is_some() | self.round();
            pause = if is_busy { PAUSE_FIRST } else { PAUSE_LONGEST.min(pause * 4) };
        }
    }

    fn obey(&mut self, order: Order) {
        match order {
            Order::Open(address, sender) if self.shutting_down.is_none() => self.waiting.push((address, sender)),
            Order::Open(..) => {}
            Order::Rescan(address, _done) => {
                if let Some(Stage::Open { attachment, .. }) = self.drives.get(&address) {
                    attachment.rescan(&self.thread);
                }
            }
            // SAFETY: only this thread closes a bdev, and only one that is closing.
            Order::ReadSmartLog(drive, answer) if !drive.bdev.is_closing() => unsafe {
                smart::begin(&drive.bdev, answer)
            },
            Order::ReadSmartLog(..) => {}
            Order::ShutDown(done) => (self.shutting_down, self.waiting) = (Some(done), Vec::new()),
        }
    }

    /// Whether there is more to do soon.
    fn round(&mut self) -> bool {
        let mut is_busy = self.thread.poll();
        for stage in self.drives.values() {
            if let Stage::Open { drive, .. } = stage {
                // SAFETY: it is open in that stage.
                unsafe { drive.bdev.watch_controller() };
            }
        }
        for (address, stage) in std::mem::take(&mut self.drives) {
            is_busy |= match &stage {
                Stage::Open { drive, .. } => drive.tend_channels(),
                Stage::Attaching(_) | Stage::Detaching(_) => true,
            };
            if let Some(next) = self.advance(&address, stage) {
                self.drives.insert(address, next);
            }
        }
        for (address, sender) in std::mem::take(&mut self.waiting) {
            match self.find(&address).transpose() {
                Some(answer) => _ = sender.send(answer),
                None => self.waiting.push((address, sender)),
            }
        }
        if let Some(done) = self.shutting_down.as_ref().filter(|_| self.drives.is_empty()) {
            _ = done.send(());
        }
        is_busy || !self.waiting.is_empty()
    }

    /// `None` while it is being attached, or detached before that.
    fn find(&mut self, address: &Address) -> Result<Option<Arc<Drive>>> {
        match self.drives.get(address) {
            Some(Stage::Open { drive, .. }) if !drive.bdev.is_closing() => return Ok(Some(drive.clone())),
            Some(_) => {}
            None => {
                self.attachments += 1;
                let attachment = Attachment::begin(&self.thread, address, self.attachments)?;
                self.drives.insert(address.clone(), Stage::Attaching(attachment));
            }
        }
        Ok(None)
    }

    fn advance(&mut self, address: &Address, stage: Stage) -> Option<Stage> {
        Some(match stage {
            Stage::Attaching(attachment) => match attachment.bdev().map(|name| name.and_then(Bdev::open)) {
                None => Stage::Attaching(attachment),
                Some(Ok(bdev)) => {
                    let drive =
                        Drive { address: address.clone(), bdev, is_locked: false.into(), channels: Mutex::default() };
                    Stage::Open { attachment, drive: Arc::new(drive), last_used: Instant::now() }
                }
                Some(Err(error)) => {
                    let waiting = self.waiting.extract_if(.., |(wanted, _)| wanted == address);
                    waiting.for_each(|(_, sender)| _ = sender.send(Err(error.clone())));
                    Stage::Detaching(attachment.detach(&self.thread))
                }
            },
            Stage::Open { attachment, drive, .. } if drive.bdev.is_closing() && !drive.has_channels() => {
                // SAFETY: that is so, and the stage is left. Channels that come later see that it is closing.
                unsafe { drive.bdev.close() };
                Stage::Detaching(attachment.detach(&self.thread))
            }
            Stage::Open { attachment, drive, last_used } => {
                let last_used = if Arc::strong_count(&drive) > 1 { Instant::now() } else { last_used };
                // The name of a file may lead to another one next time.
                let is_kept = address.mode() == Mode::Controllers && !drive.bdev.has_failed.load(Ordering::Relaxed);
                let is_expired = Arc::strong_count(&drive) == 1 && (!is_kept || last_used.elapsed() > LINGER);
                if is_expired || self.shutting_down.is_some() {
                    drive.bdev.begin_closing();
                }
                Stage::Open { attachment, drive, last_used }
            }
            Stage::Detaching(outcome) if outcome.get().is_none() => Stage::Detaching(outcome),
            Stage::Detaching(_) => return None,
        })
    }
}
