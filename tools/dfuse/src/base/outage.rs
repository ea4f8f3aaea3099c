//! How long requests wait while the servers don't answer, or the mount's handles are evicted.
//!
//! The waiting itself is in libdaos, which resends an operation under its ID, so that it takes effect once. It asks here whether to go on.
//! Work that moves to another thread takes its [`Wait`] along.

use crate::base::log::log;
use crate::base::signals;
use crate::base::sync::locked;
use daos_api::serving;
use daos_dfs::ops::locks::{LEASE, RENEW_EVERY};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::cell::Cell;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// The limit of a bounded wait, and of all once the mount is ending.
const BOUNDED_TIME: Duration = Duration::from_secs(60);
/// How long after an eviction a write under a lock may be sent. The next heartbeat notices the eviction, and the write needs some time.
const LOCKED_EVICTION_TIME: Duration = LEASE.saturating_sub(RENEW_EVERY).saturating_sub(Duration::from_secs(2));
/// A wait is logged when it has lasted so long.
const LOGGED_AFTER: Duration = Duration::from_secs(5);
/// Between two such lines.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

struct Mount {
    timeout: Option<Duration>,
    /// Its `/dev/fuse`.
    device: OwnedFd,
    /// [`tell_library`], by a pointer so that the unit tests of threads run without libdaos.
    apply: fn(Option<Wait>),
    is_signalled: AtomicBool,
    logged: Mutex<Option<Instant>>,
}

static MOUNT: OnceLock<Mount> = OnceLock::new();

thread_local! {
    static CURRENT: Cell<Option<Wait>> = const { Cell::new(None) };
}

/// What ends a wait before the mount's timeout.
#[derive(Clone, Copy)]
pub struct Wait {
    /// A fatal signal to this thread. The kernel gives 0 where it has none to name.
    thread: u32,
    /// [`BOUNDED_TIME`].
    is_bounded: bool,
    /// [`LOCKED_EVICTION_TIME`].
    is_under_lock: bool,
}

/// Restores the thread's earlier [`Wait`] when it drops.
pub struct Scope(Option<Wait>);

impl Wait {
    /// For work that must be done even if the caller dies: storing acknowledged writes, and giving up locks.
    pub const OF_MOUNT: Wait = Wait::of_caller(0);

    /// For a request of a thread.
    pub const fn of_caller(thread: u32) -> Wait {
        Wait { thread, is_bounded: false, is_under_lock: false }
    }

    /// For a write that relies on a lock, which others may take meanwhile.
    pub const fn under_lock(self) -> Wait {
        Wait { is_under_lock: true, ..self.bounded() }
    }

    /// For work that other work waits for.
    pub const fn bounded(self) -> Wait {
        Wait { is_bounded: true, ..self }
    }

    /// The thread of the request.
    pub const fn thread(self) -> u32 {
        self.thread
    }

    /// That of the calling thread.
    pub fn current() -> Wait {
        CURRENT.get().unwrap_or(Wait::OF_MOUNT.bounded())
    }

    /// Makes it the calling thread's.
    pub fn enter(self) -> Scope {
        Scope(replace_current(Some(self)))
    }

    fn to_bits(self) -> u64 {
        u64::from(self.is_under_lock) << 33 | u64::from(self.is_bounded) << 32 | u64::from(self.thread)
    }

    fn from_bits(bits: u64) -> Wait {
        Wait { thread: bits as u32, is_bounded: bits & 1 << 32 != 0, is_under_lock: bits & 1 << 33 != 0 }
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        replace_current(self.0);
    }
}

/// Has work for another thread wait as the calling thread's does.
pub fn inherit(work: impl FnOnce() + Send + 'static) -> impl FnOnce() + Send + 'static {
    let wait = CURRENT.get();
    move || {
        let _scope = wait.map(Wait::enter);
        work();
    }
}

/// Sets the mount's timeout, before its first request.
pub fn configure(timeout: Option<Duration>, device: OwnedFd) {
    MOUNT.get_or_init(|| Mount {
        timeout,
        device,
        apply: tell_library,
        is_signalled: false.into(),
        logged: Mutex::default(),
    });
}

/// Bounds all waits, since a signal is ending the mount.
pub fn note_signal() {
    MOUNT.get().into_iter().for_each(|mount| mount.is_signalled.store(true, Ordering::Relaxed));
}

/// Whether callers wait for as long as an outage takes.
pub fn is_unlimited() -> bool {
    MOUNT.get().is_some_and(|mount| mount.timeout.is_none() && !mount.is_ending())
}

fn replace_current(wait: Option<Wait>) -> Option<Wait> {
    if let Some(mount) = MOUNT.get() {
        (mount.apply)(wait);
    }
    CURRENT.replace(wait)
}

fn tell_library(wait: Option<Wait>) {
    match wait {
        Some(wait) => serving::set_waiter(keeps_waiting, wait.to_bits()),
        None => serving::clear_waiter(),
    }
}

extern "C" fn keeps_waiting(wait: u64, waited_ms: u64, is_evicted: bool) -> bool {
    let wait = Wait::from_bits(wait);
    let waited = Duration::from_millis(waited_ms);
    if is_evicted {
        return !wait.is_under_lock || waited < LOCKED_EVICTION_TIME;
    }
    MOUNT.get().is_some_and(|mount| mount.keeps_waiting(wait, waited))
}

impl Mount {
    fn keeps_waiting(&self, wait: Wait, waited: Duration) -> bool {
        let is_over = self.timeout.is_some_and(|timeout| waited >= timeout)
            || (waited >= BOUNDED_TIME && (wait.is_bounded || self.is_ending()))
            || signals::is_killed(wait.thread);
        let mut logged = locked(&self.logged);
        if !is_over && waited >= LOGGED_AFTER && logged.is_none_or(|logged| logged.elapsed() >= LOG_INTERVAL) {
            *logged = Some(Instant::now());
            log!(
                "a call has waited {} s for the servers or the agent, and goes on waiting; see `dmg system health`",
                waited.as_secs()
            );
        }
        !is_over
    }

    fn is_ending(&self) -> bool {
        // The device reports an error once it is unmounted, which the serving threads can't notice while they wait.
        let is_unmounted =
            || poll(&mut [PollFd::new(&self.device, PollFlags::empty())], Some(&Timespec::default())) == Ok(1);
        self.is_signalled.load(Ordering::Relaxed) || is_unmounted()
    }
}
