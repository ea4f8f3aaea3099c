//! Progress contexts: one fabric endpoint with the executor that drives it.
//!
//! A blocking call drives a context until the call is done ([`super::blocking`]). An event queue has a
//! [`SharedContext`] that whoever calls the queue drives. There are no hidden threads: nothing happens while nobody
//! drives.

use super::confined::Confined;
use super::operation::Slots;
use super::single_flight::SingleFlight;
use super::system::System;
use super::{fork, process};
use daos_common::{Cause, Der, Error, Rank, Result};
use daos_fabric::{Endpoint, Peer, RemoteWaker, Runtime};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::mem::ManuallyDrop;
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::{Duration, Instant};

/// How long a rank that was found silent is passed over where others can answer.
const SILENCE_COUNTS: Duration = Duration::from_secs(2);

/// One endpoint and its executor.
pub struct Context {
    system: Arc<System>,
    runtime: Runtime,
    endpoint: Endpoint,
    peers: RefCell<Peers>,
    slots: Slots,
    /// When ranks were last found silent.
    silent: RefCell<FxHashMap<Rank, Instant>>,
    /// An engine has refused a transaction with preconditions: it is of an older version.
    pub(crate) lacks_preconditions: Cell<bool>,
    /// An engine has lately not known how to change a lock table.
    pub(crate) lacks_file_locks_until: Cell<Option<std::time::Instant>>,
    /// The promotions of files, by the addresses of their handles.
    pub(crate) promotions: SingleFlight<usize>,
}

/// Peers resolved so far, valid for one version of the system's addresses.
struct Peers {
    version: u64,
    resolved: FxHashMap<(Rank, u32), Peer>,
}

/// Adds to the failure of opening an endpoint those variables that are set and may have caused it.
fn with_variables(error: Error) -> Error {
    const NAMES: [&str; 8] = [
        "D_PROVIDER",
        "D_INTERFACE",
        "D_DOMAIN",
        "CRT_PHY_ADDR_STR",
        "OFI_INTERFACE",
        "OFI_DOMAIN",
        "FI_TCP_PORT_LOW_RANGE",
        "FI_TCP_PORT_HIGH_RANGE",
    ];
    let shown =
        |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(|value| format!("{name}={value:?}"));
    let set: Vec<String> = NAMES.into_iter().filter_map(shown).collect();
    if set.is_empty() {
        return error;
    }
    error.with_message(format!("{}; correct or unset {}", error.message(), set.join(", ")))
}

impl Context {
    pub(super) fn open(system: Arc<System>) -> Result<Rc<Context>> {
        // The fabric's library has locks of its own.
        let _section = fork::section();
        let endpoint =
            Endpoint::open(system.fabric()).map_err(|error| with_variables(error).with_cause(Cause::NoEndpoint))?;
        Context::over(system, endpoint)
    }

    /// A context over an endpoint that is open already, whose runtime the caller turns.
    ///
    /// # Errors
    /// `NOMEM`, `IO`: no descriptors left.
    pub fn over(system: Arc<System>, endpoint: Endpoint) -> Result<Rc<Context>> {
        let peers = Peers { version: system.addresses_version(), resolved: FxHashMap::default() };
        Ok(Rc::new(Context {
            runtime: Runtime::new(endpoint.clone())?,
            endpoint,
            peers: RefCell::new(peers),
            slots: Slots::new(),
            silent: RefCell::default(),
            lacks_file_locks_until: Cell::default(),
            lacks_preconditions: Cell::new(false),
            promotions: SingleFlight::default(),
            system,
        }))
    }

    /// The system it is attached to.
    pub fn system(&self) -> &Arc<System> {
        &self.system
    }

    /// The executor.
    pub fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    /// The endpoint.
    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// What its operations are identified by.
    pub(crate) fn slots(&self) -> &Slots {
        &self.slots
    }

    /// Takes note that a rank is silent, and checks whether it has moved to another address.
    pub(crate) fn note_silence(&self, rank: Rank) {
        self.silent.borrow_mut().insert(rank, self.runtime.now());
        self.look_for_moves();
    }

    /// Asks the agent, now and then, whether ranks that don't answer have other addresses.
    pub(crate) fn look_for_moves(&self) {
        self.system.look_for_moves(|| self.runtime.now());
    }

    /// Ranks that were silent a moment ago: others are better asked.
    pub(crate) fn silent_ranks(&self) -> Vec<Rank> {
        let mut silent = self.silent.borrow_mut();
        if silent.is_empty() {
            return Vec::new();
        }
        let now = self.runtime.now();
        silent.retain(|_, found| now.saturating_duration_since(*found) < SILENCE_COUNTS);
        silent.keys().copied().collect()
    }

    pub(crate) fn known_peer(&self, rank: Rank, context: u32) -> Option<Peer> {
        let mut peers = self.peers.borrow_mut();
        let version = self.system.addresses_version();
        if peers.version != version {
            *peers = Peers { version, resolved: FxHashMap::default() };
        }
        peers.resolved.get(&(rank, context)).cloned()
    }

    pub(crate) fn learn_peer(&self, rank: Rank, context: u32, uri: &str) -> Result<Peer> {
        let peer = self.endpoint.peer(uri).map_err(|error| error.at(format_args!("address of rank {rank}")))?;
        self.peers.borrow_mut().resolved.insert((rank, context), peer.clone());
        Ok(peer)
    }

    pub(super) fn is_current(&self) -> bool {
        process::is_current(self.system.identity(), self.system.fork_depth())
    }
}

/// Contexts of a parent process: never used again nor dropped, since the connections are the parent's. Kept here so that
/// leak checkers know of them.
static INHERITED: Mutex<Vec<Confined<Rc<Context>>>> = Mutex::new(Vec::new());

/// Drops a context and what is under way on it, unless it is a parent process's.
#[allow(unsafe_code)]
pub(super) fn discard(context: Rc<Context>) {
    let _section = fork::section();
    if context.system.fork_depth() != fork::depth() {
        // SAFETY: nobody takes it out again.
        let context = unsafe { Confined::new(context) };
        return INHERITED.lock().unwrap_or_else(PoisonError::into_inner).push(context);
    }
    // Tasks hold their context.
    context.runtime.cancel_tasks();
    drop(context);
}

/// A context that any thread may drive, one at a time, with state of its user under the same lock.
///
/// One thread at a time is the driver and sleeps under the lock; a thread that only wants in for a moment (to launch
/// an operation) wakes it and goes first; further threads that want to drive wait for the driver's turns to end and
/// look in between.
pub struct SharedContext<S: 'static> {
    inner: Mutex<Confined<Inner<S>>>,
    /// The thread that holds the lock (see [`this_thread`]); 0: none.
    holder: AtomicUsize,
    /// Threads that wait for the lock while the driver holds it.
    waiting: AtomicUsize,
    /// Who drives, and the signal that something happened or the driver left.
    driver: Mutex<Driver>,
    happened: Condvar,
    waker: RemoteWaker,
    identity: u64,
    fork_depth: u32,
}

/// The thread that drives, and those that wait for it to leave.
#[derive(Default)]
struct Driver {
    drives: bool,
    /// How many wait for the signal: for none of them it need not be given, which is a system call.
    followers: usize,
}

/// How often a second thread that polls the same queue looks for itself.
const SECOND_LOOK: Duration = Duration::from_millis(5);

struct Inner<S> {
    context: ManuallyDrop<Rc<Context>>,
    state: Rc<S>,
}

#[allow(unsafe_code)]
impl<S> Drop for Inner<S> {
    fn drop(&mut self) {
        // In a fork's child the connections are the parent's.
        // SAFETY: taken once, here.
        discard(unsafe { ManuallyDrop::take(&mut self.context) });
    }
}

impl<S: 'static> SharedContext<S> {
    /// A context of the attached system.
    ///
    /// # Errors
    /// `UNINIT`; what opening an endpoint answers.
    pub fn open(state: S) -> Result<SharedContext<S>> {
        let context = Context::open(process::system()?)?;
        let (identity, fork_depth) = (context.system.identity(), context.system.fork_depth());
        let waker = context.runtime.remote_waker();
        let inner = confine(Inner { context: ManuallyDrop::new(context), state: Rc::new(state) });
        let (holder, waiting) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let (driver, happened) = (Mutex::default(), Condvar::new());
        Ok(SharedContext { inner, holder, waiting, driver, happened, waker, identity, fork_depth })
    }

    /// Whether the process that opened it is this one and still attached to the same system.
    pub fn is_current(&self) -> bool {
        process::is_current(self.identity, self.fork_depth)
    }

    /// Whether a fork's child inherited it.
    pub fn is_inherited(&self) -> bool {
        fork::depth() != self.fork_depth
    }

    /// Runs `work` under the lock, waking the thread that sleeps under it.
    ///
    /// # Errors
    /// `UNINIT`: the context belongs to the parent of this process, or the library was finalised. `BUSY`: this
    /// thread is inside already.
    pub fn enter<R>(&self, work: impl FnOnce(&Rc<Context>, &Rc<S>) -> R) -> Result<R> {
        let guard = self.lock()?;
        // Also when `work` panics: the lock is then poisoned, which is ignored, and the holder must not stay.
        let _leave = OnDrop(&self.holder);
        let inner = guard.get();
        Ok(work(&inner.context, &inner.state))
    }

    /// Takes the lock, and notes this thread as its holder.
    fn lock(&self) -> Result<MutexGuard<'_, Confined<Inner<S>>>> {
        if !self.is_current() {
            return Err(Der::UNINIT.err("the event queue was made before the library was (re)initialised"));
        }
        let guard = match self.inner.try_lock() {
            Ok(guard) => guard,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) if self.holder.load(Ordering::Relaxed) == this_thread() => {
                return Err(Der::BUSY.err("this thread is in the queue already"));
            }
            Err(TryLockError::WouldBlock) => {
                self.waiting.fetch_add(1, Ordering::AcqRel);
                self.waker.wake();
                let guard = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
                self.waiting.fetch_sub(1, Ordering::AcqRel);
                guard
            }
        };
        self.holder.store(this_thread(), Ordering::Relaxed);
        Ok(guard)
    }

    /// Drives the context until `done`, which runs under the lock, says so or `timeout` passed (`None`: no limit); at
    /// least one turn, unless it is done before. Whether it was done.
    ///
    /// # Errors
    /// As [`SharedContext::enter`].
    pub fn drive(&self, timeout: Option<Duration>, mut done: impl FnMut(&Rc<S>) -> bool) -> Result<bool> {
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let left = || match deadline {
            Some(deadline) => deadline.saturating_duration_since(Instant::now()),
            None => Duration::from_secs(3600),
        };
        loop {
            let drives = self.become_driver();
            let outcome = self.enter(|context, state| self.drive_locked(context, state, drives, &left, &mut done));
            if drives {
                self.leave_driver();
            }
            if let Some(finished) = outcome? {
                return Ok(finished);
            }
            if drives {
                // Others want in for a moment: they come first.
                while self.waiting.load(Ordering::Acquire) > 0 {
                    std::thread::yield_now();
                }
            } else {
                self.follow(left().min(SECOND_LOOK));
            }
        }
    }

    fn driver(&self) -> MutexGuard<'_, Driver> {
        self.driver.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn become_driver(&self) -> bool {
        !std::mem::replace(&mut self.driver().drives, true)
    }

    fn leave_driver(&self) {
        let mut driver = self.driver();
        driver.drives = false;
        if driver.followers > 0 {
            self.happened.notify_all();
        }
    }

    /// Waits until the driver leaves, at most so long.
    fn follow(&self, limit: Duration) {
        let mut driver = self.driver();
        driver.followers += 1;
        let waited = self.happened.wait_timeout_while(driver, limit, |driver| driver.drives);
        waited.unwrap_or_else(PoisonError::into_inner).0.followers -= 1;
    }

    /// `None`: to be continued, after others had their turn.
    fn drive_locked(
        &self,
        context: &Rc<Context>,
        state: &Rc<S>,
        drives: bool,
        left: &impl Fn() -> Duration,
        done: &mut impl FnMut(&Rc<S>) -> bool,
    ) -> Option<bool> {
        if done(state) {
            return Some(true);
        }
        context.runtime.turn();
        loop {
            if done(state) {
                return Some(true);
            }
            let left = left();
            if left.is_zero() {
                return Some(false);
            }
            if !drives || self.waiting.load(Ordering::Acquire) > 0 {
                return None;
            }
            context.runtime.wait(left);
        }
    }
}

/// Clears the holder of a lock.
struct OnDrop<'a>(&'a AtomicUsize);

impl Drop for OnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// A number that no other living thread has; not 0.
fn this_thread() -> usize {
    thread_local! {
        static HERE: u8 = const { 0 };
    }
    HERE.try_with(|here| std::ptr::from_ref(here).addr()).unwrap_or(1)
}

#[allow(unsafe_code)]
fn confine<S>(inner: Inner<S>) -> Mutex<Confined<Inner<S>>> {
    // SAFETY: the context was made here and has no clone elsewhere; `SharedContext` hands out references only under
    // its mutex, and what runs on the context (futures that hold clones) is polled and dropped only by it.
    Mutex::new(unsafe { Confined::new(inner) })
}
