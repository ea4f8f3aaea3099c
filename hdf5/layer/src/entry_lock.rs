//! A lock among the processes that have a file open. It is on one far byte of the file's entry, so that programs can `flock` the entry for
//! their own purposes.

use crate::fork;
use std::ffi::{c_int, c_short};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

const BYTE: libc::off_t = 1 << 62;
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The descriptor stays open as long as the file, since closing it releases the process's own `lockf` locks.
#[derive(Default)]
pub struct EntryLock(Mutex<Option<Descriptor>>);

struct Descriptor {
    file: Arc<fs::File>,
    /// A forked process needs its own: it would share the lock of an inherited one.
    fork_depth: u32,
}

impl EntryLock {
    /// Runs `work` with the lock, or without it if the entry can't be locked, or the process has locked it itself.
    pub fn hold<T>(&self, entry: BorrowedFd<'_>, work: impl FnOnce() -> T) -> io::Result<T> {
        let file = match self.open(entry) {
            // The container's ACL may allow what the entry's mode doesn't.
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => {
                return Ok(work());
            }
            other => other?,
        };
        let is_held = acquire(&file)?;
        let result = work();
        if is_held {
            request(&file, libc::F_OFD_SETLK, libc::F_UNLCK)?;
        }
        Ok(result)
    }

    fn open(&self, entry: BorrowedFd<'_>) -> io::Result<Arc<fs::File>> {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(descriptor) = slot.as_ref().filter(|it| it.fork_depth == fork::depth()) {
            return Ok(Arc::clone(&descriptor.file));
        }
        let file = Arc::new(fs::File::options().write(true).open(format!("/proc/self/fd/{}", entry.as_raw_fd()))?);
        *slot = Some(Descriptor { file: Arc::clone(&file), fork_depth: fork::depth() });
        Ok(file)
    }
}

fn acquire(file: &fs::File) -> io::Result<bool> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match request(file, libc::F_OFD_SETLK, libc::F_WRLCK).map_err(|error| (error.raw_os_error(), error)) {
            Ok(_) => return Ok(true),
            Err((Some(libc::ENOSYS | libc::EOPNOTSUPP | libc::ENOLCK), _)) => return Ok(false),
            Err((Some(libc::EAGAIN | libc::EACCES | libc::EINTR), _)) => {}
            Err((_, error)) => return Err(error),
        }
        if is_locked_by_this_process(file)? {
            return Ok(false);
        }
        if Instant::now() >= deadline {
            let message =
                format!("it has been locked by fcntl or lockf for {} seconds: release that lock", TIMEOUT.as_secs());
            return Err(io::Error::new(ErrorKind::TimedOut, message));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Such a lock is in the way of a descriptor's, but not of the process's own. FUSE doesn't tell a holder's PID here.
fn is_locked_by_this_process(file: &fs::File) -> io::Result<bool> {
    let holder = |command| {
        request(file, command, libc::F_WRLCK)
            .map(|lock| (c_int::from(lock.l_type) != libc::F_UNLCK).then_some(lock.l_start))
    };
    let (before, other, after) = (holder(libc::F_OFD_GETLK)?, holder(libc::F_GETLK)?, holder(libc::F_OFD_GETLK)?);
    Ok(before.is_some_and(|start| start != BYTE) && other.is_none() && after == before)
}

fn request(file: &fs::File, command: c_int, kind: c_int) -> io::Result<libc::flock> {
    let mut lock =
        libc::flock { l_type: kind as c_short, l_whence: libc::SEEK_SET as c_short, l_start: BYTE, l_len: 1, l_pid: 0 };
    // SAFETY: these commands take a `flock`.
    match unsafe { libc::fcntl(file.as_raw_fd(), command, &raw mut lock) } {
        0 => Ok(lock),
        _ => Err(io::Error::last_os_error()),
    }
}
