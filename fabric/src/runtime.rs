//! The single-threaded runtime: executor, endpoint, pollers, timers, and when to sleep.
//!
//! # Progress
//! A turn runs ready tasks, polls the endpoint and the pollers, and fires timers. When a turn finds nothing to do, the
//! runtime spins for a while ([`crate::spin`]), then sleeps in `epoll_wait`.
//!
//! # Threads
//! Nothing here is `Send`, and nothing is bound to the thread: no thread-locals, no thread ids. An owner that makes
//! sure that only one thread at a time uses a runtime and all that belongs to it (endpoint, peers, futures, messages)
//! may move it between threads, for example under a mutex, with an `unsafe impl Send` of its own. Wakers and
//! [`RemoteWaker`] are `Send` and may be used from any thread at any time.

use crate::endpoint::Endpoint;
use crate::launched::Launched;
use crate::spin::SpinWindow;
use crate::timers::{Timers, earlier};
use crate::types::Poller;
use crate::wake::{RemoteWaker, WakeTarget};
use async_executor::LocalExecutor;
use daos_common::Result;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

/// Tasks run in one turn at most, before the endpoint is polled again.
const TASKS_PER_TURN: usize = 64;
/// The first sleep while something without a descriptor must be polled; each that brings nothing doubles the next.
const POLLED_SLEEP_FIRST: Duration = Duration::from_micros(20);
/// The longest such sleep.
const POLLED_SLEEP_LONGEST: Duration = Duration::from_millis(1);

/// A single-threaded executor bound to an endpoint. Cheap to clone; not `Send`.
///
/// It polls while there is work, spins for a short, measured while after the last message, then sleeps on the
/// file descriptors of the endpoint, the pollers and a wake-up eventfd.
#[derive(Clone)]
pub struct Runtime {
    inner: Rc<Inner>,
}

struct Inner {
    /// Replaced when all tasks are cancelled.
    executor: RefCell<LocalExecutor<'static>>,
    launched: Launched,
    pollers: RefCell<Vec<Rc<dyn Poller>>>,
    polled_only: Cell<bool>,
    polled_sleep: Cell<Duration>,
    timers: RefCell<Timers>,
    wake: Arc<WakeTarget>,
    waker: Waker,
    epoll: OwnedFd,
    spin: Cell<SpinWindow>,
    endpoint: Endpoint,
}

impl Runtime {
    /// A runtime over an endpoint.
    ///
    /// # Errors
    /// `NOMEM`, `IO`: no descriptors left.
    pub fn new(endpoint: Endpoint) -> Result<Runtime> {
        let wake = WakeTarget::new()?;
        // SAFETY: no pointers.
        let raw = unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) };
        if raw < 0 {
            return Err(daos_common::Error::from(std::io::Error::last_os_error()).at("epoll of a runtime"));
        }
        // SAFETY: just opened, owned by nothing else.
        let epoll = unsafe { OwnedFd::from_raw_fd(raw) };
        watch(&epoll, wake.fd())?;
        for fd in endpoint.fds() {
            watch(&epoll, fd)?;
        }
        let inner = Inner {
            executor: RefCell::default(),
            launched: Launched::new(wake.clone()),
            pollers: RefCell::default(),
            polled_only: Cell::new(endpoint.must_be_polled()),
            polled_sleep: Cell::new(POLLED_SLEEP_FIRST),
            timers: RefCell::default(),
            waker: Waker::from(wake.clone()),
            wake,
            epoll,
            spin: Cell::new(SpinWindow::new()),
            endpoint,
        };
        Ok(Runtime { inner: Rc::new(inner) })
    }

    /// Its endpoint.
    pub fn endpoint(&self) -> &Endpoint {
        &self.inner.endpoint
    }

    /// Runs a future beside others; detach the task, or keep it: a dropped task is cancelled.
    pub fn spawn<F: Future + 'static>(&self, future: F) -> async_executor::Task<F::Output>
    where
        F::Output: 'static,
    {
        self.spawn_boxed(Box::pin(future))
    }

    /// As [`Runtime::spawn`], without a further allocation. The executor only sees this one type of future: it would otherwise be
    /// compiled for each, some thousand lines every time.
    pub fn spawn_boxed<T: 'static>(&self, future: Pin<Box<dyn Future<Output = T>>>) -> async_executor::Task<T> {
        self.inner.executor.borrow().spawn(future)
    }

    /// Drops all tasks, also those that were detached. What they hold may hold this runtime: without this none of it would
    /// ever be dropped.
    ///
    /// Not to be called from within a task of this runtime.
    pub fn cancel_tasks(&self) {
        self.inner.launched.cancel();
        // Dropped while the executor may be used again: the end of a task may spawn another.
        drop(self.inner.executor.take());
    }

    /// Adds a source of completions.
    ///
    /// # Errors
    /// `IO`: its descriptor cannot be watched.
    pub fn add_poller(&self, poller: Rc<dyn Poller>) -> Result<()> {
        match poller.fd() {
            Some(fd) => watch(&self.inner.epoll, fd)?,
            None => self.inner.polled_only.set(true),
        }
        self.inner.pollers.borrow_mut().push(poller);
        Ok(())
    }

    /// For other threads to wake this runtime.
    pub fn remote_waker(&self) -> RemoteWaker {
        RemoteWaker { target: self.inner.wake.clone() }
    }

    /// One turn without blocking: tasks, completions, timers. How much happened; 0 when idle.
    pub fn turn(&self) -> usize {
        let inner = &*self.inner;
        let mut happened = inner.run_tasks();
        happened += inner.endpoint.progress();
        happened += inner.poll_pollers();
        happened += inner.fire_timers();
        // What just arrived is acted upon at once.
        happened += inner.run_tasks();
        inner.endpoint.gather(false);
        happened
    }

    /// Runs what is ready, without a look at what has come. Its messages wait for those that follow, until the next turn or
    /// [`Runtime::send_gathered`].
    pub fn start(&self) {
        self.inner.endpoint.gather(true);
        self.inner.run_tasks();
    }

    /// Begins the `async` block that `work` gives, and leaves the rest of it to later turns: cheaper than a task that is detached.
    /// Its messages wait as after [`Runtime::start`].
    pub fn launch<F: Future<Output = ()> + 'static>(&self, work: impl FnOnce() -> F) {
        if !self.inner.launched.has_room() {
            self.spawn(work()).detach();
            return self.start();
        }
        self.inner.endpoint.gather(true);
        self.inner.launched.begin(work);
        // It may only have paused, between the messages of its parts.
        self.inner.launched.run(TASKS_PER_TURN);
    }

    /// Sends the messages that wait for others.
    pub fn send_gathered(&self) {
        self.inner.endpoint.gather(false);
    }

    /// Turns until `future` is ready, sleeping when idle.
    ///
    /// Not to be called from within a task of this runtime.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        self.drive(pin!(future))
    }

    /// The loop of [`Runtime::block_on`], compiled once for each type of result instead of each future.
    fn drive<T>(&self, mut future: Pin<&mut dyn Future<Output = T>>) -> T {
        let inner = &*self.inner;
        let mut context = Context::from_waker(&inner.waker);
        // The future has not been polled: that is a wake.
        let mut due = true;
        loop {
            if (inner.wake.take() || due)
                && let Poll::Ready(output) = future.as_mut().poll(&mut context)
            {
                return output;
            }
            due = false;
            if self.turn() == 0 {
                self.idle(None);
            } else {
                inner.busy();
            }
        }
    }

    /// Turns until something happened or `timeout` passed (0: one turn). Whether something happened.
    pub fn wait(&self, timeout: Duration) -> bool {
        let inner = &*self.inner;
        let start = inner.endpoint.now();
        let deadline = start.checked_add(timeout);
        loop {
            // A wake from another thread is something that happened: the caller has to look why.
            let woken = inner.wake.take();
            if self.turn() > 0 || woken {
                inner.busy();
                return true;
            }
            if timeout.is_zero() || deadline.is_some_and(|at| inner.endpoint.looked_at() >= at) {
                return false;
            }
            self.idle(deadline);
        }
    }

    /// The time that [`Runtime::sleep`] goes by; virtual over a network in memory.
    pub fn now(&self) -> Instant {
        self.inner.endpoint.now()
    }

    /// Completes after `duration`, but not before the runtime has looked for messages: a task that sleeps for no time gives
    /// others their turn.
    pub fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + 'static {
        let now = self.now();
        Sleep { inner: self.inner.clone(), at: now.checked_add(duration), key: None }
    }

    /// When something is due without anything arriving.
    pub(crate) fn next_time(&self) -> Option<Instant> {
        let timer = self.inner.timers.borrow().next();
        earlier(timer, self.inner.endpoint.next_deadline())
    }

    /// Nothing happened in the last turn: spins a while, then sleeps, at most to `limit`.
    fn idle(&self, limit: Option<Instant>) {
        let inner = &*self.inner;
        let next = earlier(limit, self.next_time());
        if inner.endpoint.pass_time(next) {
            return;
        }
        let (mut spin, now) = (inner.spin.get(), inner.endpoint.looked_at());
        let is_due = inner.endpoint.awaits_answer() || inner.pollers.borrow().iter().any(|poller| poller.is_awaited());
        let keep_spinning = spin.idle(now, is_due);
        if keep_spinning && spin.offers_core() {
            std::thread::yield_now();
            spin.offered(now, now.elapsed());
        }
        inner.spin.set(spin);
        if keep_spinning {
            return;
        }
        inner.sleep_until(next);
    }
}

impl Inner {
    fn run_tasks(&self) -> usize {
        let mut ran = 0;
        let executor = self.executor.borrow();
        while ran < TASKS_PER_TURN && executor.try_tick() {
            ran += 1;
        }
        ran + self.launched.run(TASKS_PER_TURN)
    }

    fn poll_pollers(&self) -> usize {
        let pollers = self.pollers.borrow();
        pollers.iter().map(|poller| poller.poll()).sum()
    }

    fn fire_timers(&self) -> usize {
        let now = self.endpoint.looked_at();
        let mut fired = 0;
        loop {
            let Some(waker) = self.timers.borrow_mut().take_due(now) else { return fired };
            waker.wake();
            fired += 1;
        }
    }

    /// Something happened.
    fn busy(&self) {
        let mut spin = self.spin.get();
        spin.busy();
        self.spin.set(spin);
        self.polled_sleep.set(POLLED_SLEEP_FIRST);
    }

    /// Sleeps until a descriptor is readable, a waker is woken, or `until`.
    fn sleep_until(&self, until: Option<Instant>) {
        // A tick that finds no task leaves a waker with the executor: from now on, a task made ready by another thread
        // wakes us. It is polled with our waker, which only sets a flag unless we sleep.
        let executor = self.executor.borrow();
        let mut tick = pin!(executor.tick());
        let mut context = Context::from_waker(&self.waker);
        if tick.as_mut().poll(&mut context).is_ready() || !self.endpoint.may_sleep() {
            return;
        }
        if self.wake.fall_asleep() && !self.launched.is_due() {
            let started = Instant::now();
            let mut timeout = until.map(|at| at.saturating_duration_since(started));
            if self.polled_only.get() || self.pollers.borrow().iter().any(|poller| poller.must_be_polled()) {
                let nap = self.polled_sleep.get();
                timeout = Some(timeout.map_or(nap, |timeout| timeout.min(nap)));
                self.polled_sleep.set((nap * 2).min(POLLED_SLEEP_LONGEST));
            }
            let something = self.wait_for_descriptors(timeout);
            let mut spin = self.spin.get();
            spin.slept(something, started.elapsed());
            self.spin.set(spin);
        }
        self.wake.wake_up();
    }

    /// Whether a descriptor became readable.
    fn wait_for_descriptors(&self, timeout: Option<Duration>) -> bool {
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; 8];
        let spec = timeout.map(|timeout| libc::timespec {
            tv_sec: timeout.as_secs().min(3600) as libc::time_t,
            tv_nsec: timeout.subsec_nanos().into(),
        });
        let spec_pointer = spec.as_ref().map_or(std::ptr::null(), std::ptr::from_ref);
        // SAFETY: an epoll descriptor, room for the events said, a timeout or null. epoll_pwait2 takes the timeout in
        // nanoseconds (Linux 5.11).
        let got = unsafe {
            libc::syscall(
                libc::SYS_epoll_pwait2,
                self.epoll.as_raw_fd(),
                events.as_mut_ptr(),
                events.len() as i32,
                spec_pointer,
                std::ptr::null::<libc::sigset_t>(),
                0usize,
            )
        };
        if got < 0 && std::io::Error::last_os_error().raw_os_error() == Some(libc::ENOSYS) {
            let millis = timeout.map_or(-1, |timeout| timeout.as_millis().min(3_600_000) as i32 + 1);
            // SAFETY: as above.
            return unsafe {
                libc::epoll_wait(self.epoll.as_raw_fd(), events.as_mut_ptr(), events.len() as i32, millis) > 0
            };
        }
        got > 0
    }
}

/// Adds a descriptor to an epoll set, for reading.
fn watch(epoll: &OwnedFd, fd: RawFd) -> Result<()> {
    let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: fd as u64 };
    // SAFETY: two descriptors and a valid event.
    if unsafe { libc::epoll_ctl(epoll.as_raw_fd(), libc::EPOLL_CTL_ADD, fd, &mut event) } != 0 {
        return Err(daos_common::Error::from(std::io::Error::last_os_error()).at(format_args!("descriptor {fd}")));
    }
    Ok(())
}

/// A timer's future.
struct Sleep {
    inner: Rc<Inner>,
    /// `None`: for ever.
    at: Option<Instant>,
    key: Option<(Instant, u64)>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Some(at) = self.at else { return Poll::Pending };
        match self.key {
            Some(_) if self.inner.endpoint.now() >= at => return Poll::Ready(()),
            Some(key) => self.inner.timers.borrow_mut().replace(key, context.waker()),
            None => {
                let key = self.inner.timers.borrow_mut().set(at, context.waker().clone());
                self.key = Some(key);
            }
        }
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.inner.timers.borrow_mut().cancel(key);
        }
    }
}
