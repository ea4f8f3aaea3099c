//! Offloading: work that blocks runs on a thread of its own, while the serving thread that awaits it goes on.
//!
//! Cost: a thread for each job, so it is for the life cycle of pools and not for requests.

use daos_common::{Der, Error, Result};
use daos_fabric::Runtime;
use futures_channel::oneshot;
use rustix::thread::{sched_getaffinity, sched_setaffinity};

/// Runs `job`, which goes on if this is dropped. A simulation has only one thread, and runs it in place.
///
/// # Errors
/// Those of the job; `AGAIN`, `NOMEM`: no thread can be started; `MISC`: the job has panicked.
pub async fn offload<T: Send + 'static>(
    runtime: &Runtime,
    job: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    if runtime.endpoint().is_in_memory() {
        return job();
    }
    let (sender, outcome) = oneshot::channel();
    start(Box::new(move || drop(sender.send(job()))))?;
    outcome.await.map_err(|_| Der::MISC.err("a thread for blocking work has panicked"))?
}

fn start(job: Box<dyn FnOnce() + Send>) -> Result<()> {
    let started = std::thread::Builder::new().name("blocking".into()).spawn(move || {
        // It has inherited the core of the serving thread. If this fails, the two share that.
        let _ = sched_getaffinity(Some(rustix::process::getpid())).and_then(|cores| sched_setaffinity(None, &cores));
        job();
    });
    started.map(drop).map_err(|error| Error::from(error).at("starting a thread for blocking work"))
}
