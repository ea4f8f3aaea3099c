//! openraft's tasks, time and random numbers, taken from an [`Executor`] and a seed, so that a simulation controls them.
//!
//! openraft asks for them by functions without arguments. So whatever polls it goes through [`Driver::within`], which sets a
//! thread-local to the replica's driver.

use futures_channel::oneshot;
use futures_util::future::LocalBoxFuture;
use openraft::{AsyncRuntime, OptionalSend, TokioRuntime};
use openraft_rand::rngs::StdRng;
use openraft_rand::{RngCore, SeedableRng};
use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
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

/// A future that is given up after a while.
pub struct Timeout<F> {
    future: Pin<Box<F>>,
    sleep: LocalBoxFuture<'static, ()>,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(task) {
            return Poll::Ready(Ok(output));
        }
        self.sleep.as_mut().poll(task).map(|()| Err(Elapsed))
    }
}

/// Time is up.
#[derive(Debug)]
pub struct Elapsed;

impl std::fmt::Display for Elapsed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("no answer in time")
    }
}

impl AsyncRuntime for DriverRuntime {
    type JoinError = oneshot::Canceled;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = LocalBoxFuture<'static, ()>;
    type Instant = Time;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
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

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Time, future: F) -> Timeout<F> {
        Self::timeout(deadline - <Time as openraft::Instant>::now(), future)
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
