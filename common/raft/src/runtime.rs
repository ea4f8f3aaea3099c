//! openraft's tasks, time and random numbers, taken from an [`Executor`] and a seed, so that a simulation controls them.
//!
//! openraft asks for them by functions without arguments. So whatever polls it goes through [`Driver::within`], which sets a
//! thread-local to the replica's driver.

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, NeverError, select};
use openraft::{AsyncRuntime, OptionalSend, TokioRuntime};
use openraft_rand::rngs::StdRng;
use openraft_rand::{RngCore, SeedableRng};
use std::cell::RefCell;
use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::pin;
use std::rc::Rc;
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
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DriverRuntime;

/// A time of the runtime's clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Time(Instant);

impl openraft::Instant for Time {
    fn now() -> Time {
        Time(CURRENT.with_borrow(|current| current.as_ref().map_or_else(Instant::now, |driver| driver.executor.now())))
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

impl AsyncRuntime for DriverRuntime {
    type JoinError = oneshot::Canceled;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = LocalBoxFuture<'static, ()>;
    type Instant = Time;
    type TimeoutError = Infallible;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = NeverError<T>;
    type ThreadLocalRng = StdRng;
    type OneshotSender<T: OptionalSend> = <TokioRuntime as AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiverError = <TokioRuntime as AsyncRuntime>::OneshotReceiverError;
    type OneshotReceiver<T: OptionalSend> = <TokioRuntime as AsyncRuntime>::OneshotReceiver<T>;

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

    /// Never expires: openraft would drop an append that takes longer than a heartbeat. RPCs get their timeouts in `network`.
    fn timeout<R, F: Future<Output = R> + OptionalSend>(_duration: Duration, future: F) -> NeverError<F> {
        future.never_error()
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(_deadline: Time, future: F) -> NeverError<F> {
        future.never_error()
    }

    fn is_panic(_error: &oneshot::Canceled) -> bool {
        false
    }

    fn thread_rng() -> StdRng {
        StdRng::seed_from_u64(Driver::current().random.borrow_mut().next_u64())
    }

    fn oneshot<T: OptionalSend>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        TokioRuntime::oneshot()
    }
}
