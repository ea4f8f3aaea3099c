//! The I/O thread of a replica: runs its file operations in order, so that Raft's thread never waits for the disk.

use daos_common::{Der, Result};
use std::sync::mpsc::{Sender, channel};
use tokio::sync::oneshot;

type Job = Box<dyn FnOnce() + Send>;

/// Where file operations run. Clones are the same.
#[derive(Clone)]
pub(crate) enum Disk {
    /// In the caller: the simulator has one thread.
    Inline,
    Thread(Sender<Job>),
}

impl Disk {
    /// Starts the thread, which ends after the last clone.
    ///
    /// # Errors
    /// What starting a thread says.
    pub(crate) fn spawn() -> Result<Disk> {
        let (sender, jobs) = channel::<Job>();
        std::thread::Builder::new().name("system-io".into()).spawn(|| jobs.into_iter().for_each(|job| job()))?;
        Ok(Disk::Thread(sender))
    }

    /// Runs a job after all earlier ones.
    pub(super) fn submit(&self, job: impl FnOnce() + Send + 'static) {
        match self {
            Disk::Inline => job(),
            // Without the thread, the disk counts as hung.
            Disk::Thread(jobs) => drop(jobs.send(Box::new(job))),
        }
    }

    /// Blocks until all jobs up to now have run.
    pub(crate) fn drain(&self) {
        let (sender, dropped) = channel::<()>();
        self.submit(move || drop(sender));
        let _ = dropped.recv();
    }

    /// As [`Disk::submit`], and waits for the outcome.
    pub(super) async fn run<T: Send + 'static>(&self, job: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
        let (sender, outcome) = oneshot::channel();
        self.submit(move || drop(sender.send(job())));
        outcome.await.map_err(|_| Der::SHUTDOWN.err("the I/O thread of the system database has ended"))?
    }
}
