//! openraft's tasks, time and random numbers, taken from an [`Executor`] and a seed, so that a simulation controls them.
//!
//! openraft asks for them by functions without arguments. So whatever polls it goes through [`Driver::within`], which sets a
//! thread-local to the replica's driver.

use crate::watch::Watch;
use futures_channel::oneshot;
use futures_util::future::{Either, LocalBoxFuture, select};
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io::ErrorKind;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

thread_local! {
    static CURRENT: RefCell<Option<Rc<Driver>>> = const { RefCell::new(None) };
}

/// Tasks and time of one thread.
pub trait Executor {
    /// The time.
    fn now(&self) -> Instant;

    /// Resolves after a while.
    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()>;

    /// Runs a task to its end.
    fn spawn(&self, task: LocalBoxFuture<'static, ()>);
}

impl Executor for daos_fabric::Runtime {
    fn now(&self) -> Instant {
        self.now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.sleep(duration))
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        self.spawn(task).detach();
    }
}

/// The outcome of `work`; `None` after `timeout`.
pub(crate) async fn within<T>(executor: &dyn Executor, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), executor.sleep(timeout)).await {
        Either::Left((outcome, _)) => Some(outcome),
        Either::Right(_) => None,
    }
}

/// What drives the tasks of a replica.
pub(crate) struct Driver {
    pub(crate) executor: Rc<dyn Executor>,
    random: RefCell<StdRng>,
}

impl Driver {
    pub(crate) fn new(executor: Rc<dyn Executor>, seed: u64) -> Rc<Driver> {
        Rc::new(Driver { executor, random: RefCell::new(StdRng::seed_from_u64(seed)) })
    }

    /// A future of openraft, or one that calls it.
    pub(crate) fn within<F: Future>(self: &Rc<Self>, future: F) -> impl Future<Output = F::Output> + use<F> {
        let driver = self.clone();
        let mut future = Box::pin(future);
        poll_fn(move |task| {
            let before = CURRENT.replace(Some(driver.clone()));
            let outcome = future.as_mut().poll(task);
            CURRENT.set(before);
            outcome
        })
    }

    fn current() -> Rc<Driver> {
        let current = CURRENT.with_borrow(Clone::clone);
        current.unwrap_or_else(|| unreachable!("openraft is polled only by Driver::within"))
    }
}

/// The runtime as openraft knows it.
#[derive(Debug)]
pub struct DriverRuntime;

/// A time of the runtime's clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Time(Instant);

impl openraft::Instant for Time {
    fn now() -> Time {
        Time(CURRENT.with_borrow(|current| current.as_ref().map_or_else(Instant::now, |driver| driver.executor.now())))
    }

    fn checked_add(&self, duration: Duration) -> Option<Time> {
        self.0.checked_add(duration).map(Time)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Time> {
        self.0.checked_sub(duration).map(Time)
    }
}

impl Add<Duration> for Time {
    type Output = Time;

    fn add(self, duration: Duration) -> Time {
        Time(self.0 + duration)
    }
}

impl AddAssign<Duration> for Time {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for Time {
    type Output = Time;

    fn sub(self, duration: Duration) -> Time {
        Time(self.0 - duration)
    }
}

impl SubAssign<Duration> for Time {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Sub for Time {
    type Output = Duration;

    fn sub(self, earlier: Time) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

/// A future, and the sleep that ends the wait for it.
pub struct Timeout<F> {
    work: Pin<Box<F>>,
    expiry: LocalBoxFuture<'static, ()>,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, ErrorKind>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        match self.work.as_mut().poll(task) {
            Poll::Ready(outcome) => Poll::Ready(Ok(outcome)),
            Poll::Pending => self.expiry.as_mut().poll(task).map(|()| Err(ErrorKind::TimedOut)),
        }
    }
}

impl AsyncRuntime for DriverRuntime {
    type JoinError = oneshot::Canceled;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = LocalBoxFuture<'static, ()>;
    type Instant = Time;
    type TimeoutError = ErrorKind;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    type ThreadLocalRng = StdRng;
    // Tokio's channels and locks work on any executor.
    type Mpsc = TokioMpsc;
    type Watch = Watch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> oneshot::Receiver<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (driver, (sender, receiver)) = (Driver::current(), oneshot::channel());
        let future = driver.within(future);
        let task = async move {
            // The handle may have been dropped.
            let _ = sender.send(future.await);
        };
        driver.executor.spawn(Box::pin(task));
        receiver
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Driver::current().executor.sleep(duration)
    }

    fn sleep_until(deadline: Time) -> Self::Sleep {
        Self::sleep(deadline - <Time as openraft::Instant>::now())
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Timeout<F> {
        Timeout { work: Box::pin(future), expiry: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Time, future: F) -> Timeout<F> {
        Timeout { work: Box::pin(future), expiry: Self::sleep_until(deadline) }
    }

    fn is_panic(_error: &oneshot::Canceled) -> bool {
        false
    }

    fn thread_rng() -> StdRng {
        StdRng::seed_from_u64(Driver::current().random.borrow_mut().next_u64())
    }

    fn new(_threads: usize) -> DriverRuntime {
        DriverRuntime
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _future: F) -> T {
        unreachable!("only openraft's own tests block a thread")
    }
}
