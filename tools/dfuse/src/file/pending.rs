//! A file's gathered writes that are not sent yet, and their failures. [`crate::ops::write_back`] decides when they are sent.

use crate::base::sync::locked;
use crate::file::in_flight::InFlight;
use daos_dfs::errno::Errno;
use daos_dfs::ops::gather::Gathered;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering};
use std::time::Instant;

/// What is held back of one file.
#[derive(Default)]
pub struct Pending {
    /// Locked while they are added to or sent.
    pub state: Mutex<State>,
    /// Those that were gathered before. Only the holder of `state` adds to them.
    pub in_flight: InFlight,
    /// Writes have been gathered at some time.
    is_used: AtomicBool,
    /// Flushes that have failed.
    failures: AtomicU64,
    /// The errno value of the last of them.
    last_error: AtomicI32,
    /// Why its deferred creation has failed; until a lookup finds that it took effect after all.
    pub not_created: Mutex<Option<Errno>>,
    /// Why a deferred change of its attributes, or of an entry in it, has failed; until an fsync has told that.
    pub lost_change: Mutex<Option<Errno>>,
}

/// The writes of [`Pending`].
#[derive(Default)]
pub struct State {
    /// Their data.
    pub gathered: Gathered,
    /// When the last of them came.
    pub last_gathered: Option<Instant>,
    /// Writes to the file so far, gathered or not.
    pub writes: u32,
}

impl Pending {
    /// Whether the stored size may have been behind what programs have written.
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Acquire)
    }

    /// Notes that a write is about to be gathered.
    pub fn mark_used(&self) {
        self.is_used.store(true, Ordering::Release);
    }

    /// # Errors
    /// That of its deferred creation.
    pub fn check_created(&self) -> Result<(), Errno> {
        locked(&self.not_created).map_or(Ok(()), Err)
    }

    /// # Errors
    /// [`Pending::lost_change`], once.
    pub fn tell_lost_change(&self) -> Result<(), Errno> {
        locked(&self.lost_change).take().map_or(Ok(()), Err)
    }

    /// Flushes that have failed so far.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Acquire)
    }

    /// Why the last of them did.
    pub fn last_error(&self) -> Errno {
        Errno(self.last_error.load(Ordering::Relaxed))
    }

    /// Counts a flush that has failed.
    pub fn count_failure(&self, error: Errno) {
        self.last_error.store(error.0, Ordering::Relaxed);
        self.failures.fetch_add(1, Ordering::AcqRel);
    }
}
