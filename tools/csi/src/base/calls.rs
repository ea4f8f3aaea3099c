//! What every call goes through: one at a time for a volume or path, a deadline, and a log line if it fails.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tonic::{Response, Status};

/// The result of a call.
pub type Answer<T> = Result<T, Status>;

/// The volumes or paths that are being worked on.
#[derive(Default)]
pub struct InFlight(Arc<Mutex<HashSet<String>>>);

/// One of them, until the last copy of this drops.
pub struct Guard {
    all: Arc<Mutex<HashSet<String>>>,
    key: String,
}

impl InFlight {
    /// Takes a key. Callers retry, so none waits: what hangs holds one thread or process, however often it is asked for.
    ///
    /// # Errors
    /// ABORTED: it is taken.
    pub fn take(&self, key: &str) -> Answer<Arc<Guard>> {
        if !locked(&self.0).insert(key.to_owned()) {
            return Err(Status::aborted(format!("an earlier call for {key:?} is still under way; try again")));
        }
        Ok(Arc::new(Guard { all: self.0.clone(), key: key.to_owned() }))
    }
}

impl Guard {
    /// Makes system calls that may block, on a thread for that. The key stays taken until they return, also if nobody waits any more.
    pub async fn blocking<T: Send + 'static>(
        self: &Arc<Guard>,
        work: impl FnOnce() -> Answer<T> + Send + 'static,
    ) -> Answer<T> {
        let guard = self.clone();
        blocking(move || {
            let _held = guard;
            work()
        })
        .await
    }
}

/// Makes system calls that may block, on a thread for that.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Answer<T> + Send + 'static) -> Answer<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Status::internal(error.to_string()))?
}

impl Drop for Guard {
    fn drop(&mut self) {
        locked(&self.all).remove(&self.key);
    }
}

/// Locks a table that is consistent between any two statements.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Carries out a call; `what` begins its error.
///
/// # Errors
/// Those of `work`; DEADLINE_EXCEEDED, after which `work` is dropped.
pub async fn call<T>(what: &str, timeout: Duration, work: impl Future<Output = Answer<T>>) -> Answer<Response<T>> {
    let late = || format!("DAOS did not answer within {} s; see `dmg system health`", timeout.as_secs());
    let done = tokio::time::timeout(timeout, work).await.unwrap_or_else(|_| Err(Status::deadline_exceeded(late())));
    done.map(Response::new).map_err(|status| {
        let message = daos_cli::printable(&format!("{what}: {}", status.message())).to_string();
        tracing::warn!(code = ?status.code(), "{message}");
        Status::new(status.code(), message)
    })
}
