//! Blocking device I/O on a thread of its own, which can be given up when the device hangs.

use daos_common::{Der, Error, Result};
use daos_fabric::Runtime;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// The first and the longest pause between two looks at a job.
const POLL_FIRST: Duration = Duration::from_micros(200);
const POLL_LONGEST: Duration = Duration::from_millis(20);

/// Work under way. It goes on when this is dropped.
pub struct Job<T> {
    outcome: Receiver<Result<T>>,
}

impl<T: Send + 'static> Job<T> {
    pub(super) fn spawn(work: impl FnOnce() -> Result<T> + Send + 'static) -> Job<T> {
        let (sender, outcome) = channel();
        match std::thread::Builder::new().name("device".into()).spawn(move || sender.send(work()).is_ok()) {
            Ok(_) => Job { outcome },
            Err(error) => Job::done(Err(Error::from(error).at("starting a thread for device I/O"))),
        }
    }

    pub(super) fn done(result: Result<T>) -> Job<T> {
        let (sender, outcome) = channel();
        let _ = sender.send(result);
        Job { outcome }
    }

    /// Waits for the outcome as long as `check` succeeds.
    ///
    /// # Errors
    /// That of the work, or of `check`.
    pub async fn wait_while(self, runtime: &Runtime, check: impl Fn() -> Result<()>) -> Result<T> {
        let mut pause = POLL_FIRST;
        loop {
            match self.outcome.try_recv() {
                Ok(outcome) => return outcome,
                Err(std::sync::mpsc::TryRecvError::Empty) => check()?,
                Err(_) => return Err(Der::MISC.err("a thread for device I/O has panicked")),
            }
            runtime.sleep(pause).await;
            pause = POLL_LONGEST.min(pause * 2);
        }
    }

    /// Waits for the outcome until `deadline`.
    ///
    /// # Errors
    /// That of the work; `TIMEDOUT`.
    pub async fn wait_until(self, runtime: &Runtime, deadline: Instant) -> Result<T> {
        self.wait_while(runtime, || if runtime.now() < deadline { Ok(()) } else { Err(timed_out()) }).await
    }

    pub(super) fn block_until(self, deadline: Instant) -> Result<T> {
        self.outcome.recv_timeout(deadline.saturating_duration_since(Instant::now())).map_err(|_| timed_out())?
    }
}

fn timed_out() -> Error {
    Der::TIMEDOUT.err("a device does not answer")
}
