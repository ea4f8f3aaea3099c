//! The service thread's file I/O: it runs on worker threads, behind a seam at which tests inject faults.

use super::state::Node;
use daos_common::{Der, Result};

use daos_fabric::Runtime;
use futures_channel::oneshot;
use rustix::fs::{FallocateFlags, FlockOperation, IFlags, ioctl_getflags, ioctl_setflags};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

/// Blocking work. It returns the function that delivers its result.
pub type Job = Box<dyn FnOnce() -> Box<dyn FnOnce()> + Send>;

/// The file system under the pool services' stores. The defaults are the real one, and errors are those of the system calls.
#[allow(clippy::missing_errors_doc)]
pub trait ServiceDisk: Send + Sync {
    /// Starts a worker for the tasks of `runtime`. It ends with its last clone.
    fn worker(&self, runtime: &Runtime) -> io::Result<Worker> {
        let ((sender, jobs), home) = (std::sync::mpsc::channel::<Job>(), runtime.remote_waker());
        std::thread::Builder::new().name("service-io".into()).spawn(move || {
            for job in jobs {
                job()();
                home.wake();
            }
        })?;
        Ok(Worker::new(move |job| drop(sender.send(job))))
    }

    /// Waits until no earlier worker has the file open.
    fn lock(&self, file: &File) -> io::Result<()> {
        Ok(rustix::io::retry_on_intr(|| rustix::fs::flock(file, FlockOperation::LockExclusive))?)
    }

    /// Fills `bytes`.
    fn read(&self, file: &File, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        file.read_exact_at(bytes, offset)
    }

    /// Writes all of `bytes`.
    fn write(&self, file: &File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        file.write_all_at(bytes, offset)
    }

    /// Makes a file or a directory durable.
    fn flush(&self, file: &File) -> io::Result<()> {
        file.sync_data()
    }

    /// Grows a file to `bytes`, and reserves its blocks.
    fn allocate(&self, file: &File, bytes: u64) -> io::Result<()> {
        // An allocation that fails halfway would keep all the space that was left.
        let space = rustix::fs::fstatvfs(file)?;
        if space.f_blocks > 0 && space.f_bavail * space.f_frsize < bytes.saturating_sub(file.metadata()?.len()) {
            return Err(Errno::NOSPC.into());
        }
        // On btrfs, reserved blocks are otherwise good for one write. It takes the flag of an empty file; others need none.
        let _ = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
        match rustix::io::retry_on_intr(|| rustix::fs::fallocate(file, FallocateFlags::empty(), 0, bytes)) {
            Err(Errno::OPNOTSUPP) => file.set_len(bytes),
            outcome => Ok(outcome?),
        }
    }
}

/// The host's file system.
pub struct HostDisk;

impl ServiceDisk for HostDisk {}

/// Runs jobs off the service thread, one at a time and in order.
#[derive(Clone)]
pub struct Worker(Rc<dyn Fn(Job)>);

impl Worker {
    /// A worker to which `post` hands jobs.
    pub fn new(post: impl Fn(Job) + 'static) -> Worker {
        Worker(Rc::new(post))
    }

    /// Queues a job at once, and resolves to its result; `SHUTDOWN` if the worker has ended.
    pub(crate) fn run<T, F>(&self, job: F) -> impl Future<Output = Result<T>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce() -> Result<T> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        (self.0)(Box::new(move || {
            let outcome = job();
            Box::new(move || drop(sender.send(outcome)))
        }));
        async { receiver.await.unwrap_or_else(|_| Err(Der::SHUTDOWN.err("the engine is stopping"))) }
    }

    /// Frees something large.
    pub(crate) fn discard(&self, value: impl Send + 'static) {
        (self.0)(Box::new(move || {
            drop(value);
            Box::new(|| ())
        }));
    }
}

impl Node {
    /// Starts a worker.
    pub(crate) fn worker(&self) -> Result<Worker> {
        Ok(self.service_disk.worker(&self.runtime)?)
    }
}
