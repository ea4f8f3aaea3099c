//! Endpoint pool: a fixed number of contexts for the blocking calls of all threads. An endpoint has a connection to each target, so
//! without this a process has as many connections as threads times targets.
//!
//! A call takes the first context with the fewest users. Whoever holds a context's lock drives it for all of them, and gives the lock up
//! as soon as another thread wants it. A thread whose call isn't done then parks until its future is woken. The last one to leave unparks
//! a successor, so a context with parked threads is always driven. A future is only polled by its own thread, under the lock.
//!
//! Cost: while there are no more calls than contexts, an uncontended lock. Beyond that, up to three thread switches for each RPC.

use super::confined::Confined;
use super::context::{Context, discard};
use super::{fork, process};
use daos_common::{Der, Result};
use daos_fabric::RemoteWaker;
use std::cell::{Cell, RefCell};
use std::marker::PhantomData;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{self, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

const ENDPOINTS_MAX: usize = 1024;
/// Any event ends the sleep of a driver earlier.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

static POOL: OnceLock<Pool> = OnceLock::new();

/// It serves one attachment of one process. After a fork or another `daos_init`, threads have their own contexts again.
struct Pool {
    identity: u64,
    fork_depth: u32,
    members: Box<[Member]>,
}

#[derive(Default)]
struct Member {
    /// Opened when it is first needed.
    open: Mutex<Option<Confined<Open>>>,
    waker: OnceLock<RemoteWaker>,
    /// Threads that are bound to it.
    users: AtomicUsize,
    /// Threads that wait for its lock.
    contenders: AtomicUsize,
}

struct Open {
    context: Rc<Context>,
    parked: RefCell<Vec<Thread>>,
}

thread_local! {
    /// The member that this thread is bound to, and its number of [`Binding`]s.
    static BOUND: Cell<Option<(&'static Member, usize)>> = const { Cell::new(None) };
    /// Whether this thread has a [`Driver`].
    static IS_DRIVING: Cell<bool> = const { Cell::new(false) };
}

/// Has all further blocking calls of this process share so many endpoints.
///
/// # Errors
/// `UNINIT`; `INVAL`: not from 1 to 1,024; `ALREADY`: it was called before.
pub fn create(endpoints: usize) -> Result<()> {
    if !(1..=ENDPOINTS_MAX).contains(&endpoints) {
        return Err(Der::INVAL.err(format!("threads can share 1 to {ENDPOINTS_MAX} endpoints, not {endpoints}")));
    }
    let system = process::system()?;
    let members = (0..endpoints).map(|_| Member::default()).collect();
    let pool = Pool { identity: system.identity(), fork_depth: system.fork_depth(), members };
    POOL.set(pool).map_err(|_| Der::ALREADY.err("the number of shared endpoints can be set only once"))
}

/// Closes the contexts that no call is using, after the last `daos_fini`.
pub fn close() {
    let own = POOL.get().filter(|pool| pool.fork_depth == fork::depth());
    for member in own.iter().flat_map(|pool| &pool.members) {
        let Ok(mut open) = member.open.try_lock() else { continue };
        if member.users.load(Ordering::SeqCst) == 0 {
            open.take().map(|open| open.get().context.clone()).into_iter().for_each(discard);
        }
    }
}

/// Locks a context for a call. `None`: there is no pool, or this call is made from within another.
///
/// # Errors
/// What opening an endpoint answers.
#[allow(unsafe_code)]
pub(super) fn enter() -> Result<Option<Driver>> {
    let pool = POOL.get().filter(|pool| process::is_current(pool.identity, pool.fork_depth) && !IS_DRIVING.get());
    let Some(pool) = pool else { return Ok(None) };
    let least_used = || pool.members.iter().min_by_key(|member| member.users.load(Ordering::Relaxed));
    let member = BOUND.get().map(|(member, _)| member).or_else(least_used).expect("a pool has members");
    let binding = Binding::new(member);
    let mut guard = member.lock();
    if guard.is_none() {
        let context = Context::open(process::system()?)?;
        member.waker.set(context.runtime().remote_waker()).map_err(|_| Der::UNINIT.err("the library was finalised"))?;
        // SAFETY: the context is new. A `Driver` lends it only while it holds the mutex, and `blocking` makes, polls and drops the
        // futures that have clones of it only while it has a `Driver`. Their results are `Send`, so they hold none.
        *guard = Some(unsafe { Confined::new(Open { context, parked: RefCell::default() }) });
    }
    IS_DRIVING.set(true);
    Ok(Some(Driver { guard: Some(guard), binding }))
}

impl Member {
    fn lock(&self) -> MutexGuard<'_, Option<Confined<Open>>> {
        if let Ok(guard) = self.open.try_lock() {
            return guard;
        }
        // Counted before the wake-up, after which the driver looks at the count.
        self.contenders.fetch_add(1, Ordering::SeqCst);
        self.wake_driver();
        let guard = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        self.contenders.fetch_sub(1, Ordering::SeqCst);
        guard
    }

    fn wake_driver(&self) {
        self.waker.get().into_iter().for_each(RemoteWaker::wake);
    }

    fn is_contended(&self) -> bool {
        self.contenders.load(Ordering::SeqCst) > 0
    }
}

/// Keeps a thread's calls on one context.
pub(super) struct Binding {
    member: &'static Member,
    _not_send: PhantomData<Rc<()>>,
}

impl Binding {
    fn new(member: &'static Member) -> Binding {
        let others = BOUND.get().map_or(0, |(_, count)| count);
        if others == 0 {
            member.users.fetch_add(1, Ordering::SeqCst);
        }
        BOUND.set(Some((member, others + 1)));
        Binding { member, _not_send: PhantomData }
    }
}

impl Drop for Binding {
    fn drop(&mut self) {
        let others = BOUND.get().map_or(0, |(_, count)| count - 1);
        BOUND.set((others > 0).then_some((self.member, others)));
        if others == 0 {
            self.member.users.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

/// A thread's hold on the lock of a context.
pub(super) struct Driver {
    /// `None` only while the thread is parked.
    guard: Option<MutexGuard<'static, Option<Confined<Open>>>>,
    binding: Binding,
}

/// The waker of a call's future.
struct Signal {
    is_woken: AtomicBool,
    thread: Thread,
    member: &'static Member,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        // The thread is parked, or sleeps as the driver.
        self.thread.unpark();
        self.member.wake_driver();
    }
}

impl Driver {
    pub(super) fn context(&self) -> &Rc<Context> {
        &self.open().context
    }

    pub(super) fn binding(&self) -> Binding {
        Binding::new(self.binding.member)
    }

    /// Polls a future until it is done. In between, this thread drives the context or parks.
    pub(super) fn drive<T>(&mut self, mut future: Pin<&mut dyn Future<Output = T>>) -> T {
        let member = self.binding.member;
        let signal = Arc::new(Signal { is_woken: AtomicBool::new(true), thread: thread::current(), member });
        let waker = Waker::from(signal.clone());
        loop {
            if signal.is_woken.swap(false, Ordering::SeqCst)
                && let Poll::Ready(output) = future.as_mut().poll(&mut task::Context::from_waker(&waker))
            {
                return output;
            }
            if member.is_contended() {
                self.park(&signal);
            } else {
                self.context().runtime().wait(SLEEP_MAX);
            }
        }
    }

    /// Leaves the context to a contender, until the future is woken or this thread is the successor.
    fn park(&mut self, signal: &Signal) {
        // Else a steady line of contenders would keep all from looking for answers.
        self.context().runtime().turn();
        // Takes the token of an earlier wake-up. It comes before the check, so that a later one stays.
        signal.thread.unpark();
        thread::park();
        if signal.is_woken.load(Ordering::SeqCst) {
            return;
        }
        self.open().parked.borrow_mut().push(signal.thread.clone());
        self.guard = None;
        thread::park();
        self.guard = Some(self.binding.member.lock());
        self.open().parked.borrow_mut().retain(|parked| parked.id() != signal.thread.id());
    }

    fn open(&self) -> &Open {
        self.guard.as_ref().and_then(|guard| guard.as_ref()).expect("a context with users stays open").get()
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        IS_DRIVING.set(false);
        // A contender drives it next, or comes here in turn.
        if !self.binding.member.is_contended() {
            self.open().parked.borrow().first().into_iter().for_each(Thread::unpark);
        }
    }
}
