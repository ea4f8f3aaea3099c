//! Write-behind: the writes of a file that have returned to their programs and are on their way to the engines.

use crate::base::sync::locked;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};

/// Writes of up to 1 MiB each, of a file and of the mount. All have to be stored in the last quarter of a lease.
const OF_FILE_MAX: usize = 8;
const OF_MOUNT_MAX: usize = 16;

static OF_MOUNT: AtomicUsize = AtomicUsize::new(0);

/// Their ranges, which don't overlap.
#[derive(Default)]
pub struct InFlight {
    ranges: Mutex<Vec<Range<u64>>>,
    ended: Condvar,
}

impl InFlight {
    /// Waits until a write can join them; `false` if the mount has too many.
    pub fn begin(&self, range: &Range<u64>) -> bool {
        let overlaps = |other: &Range<u64>| other.start < range.end && range.start < other.end;
        let waited =
            self.ended.wait_while(locked(&self.ranges), |all| all.len() >= OF_FILE_MAX || all.iter().any(overlaps));
        let mut ranges = waited.unwrap_or_else(PoisonError::into_inner);
        let fits = OF_MOUNT
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |count| (count < OF_MOUNT_MAX).then_some(count + 1))
            .is_ok();
        ranges.extend(fits.then(|| range.clone()));
        fits
    }

    /// Notes that a write is stored, or that its failure is counted.
    pub fn end(&self, range: &Range<u64>) {
        locked(&self.ranges).retain(|other| other != range);
        OF_MOUNT.fetch_sub(1, Ordering::Relaxed);
        self.ended.notify_all();
    }

    pub fn is_empty(&self) -> bool {
        locked(&self.ranges).is_empty()
    }

    /// Waits until all have ended.
    pub fn drain(&self) {
        drop(self.ended.wait_while(locked(&self.ranges), |all| !all.is_empty()));
    }
}
