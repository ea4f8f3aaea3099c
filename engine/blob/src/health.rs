//! Device health: error counts, the faulty mark, the offline state, and the watchdog for stalls.
//!
//! Offline is final for an open device and all its blob handles; it comes back by being opened again. A request is counted before
//! it looks at that state, so once an offline device has no request outstanding it never gets another.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// The pause before the first retry of a failed request; each further one is twice as long.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(16);
/// Retries of a failed request: their pauses add up to two seconds.
pub(crate) const RETRIES: u32 = 7;
/// After so many timeouts a request counts as lost, even if the device completes others.
const LOST_AFTER: u32 = 3;
/// Ticks of the watchdog, and probes, by which latency is judged.
const LATENCY_TICKS: usize = 30;
const LATENCY_PROBES: usize = 4;
/// No queue of a sound device makes every probe wait so long.
const QUEUEING_MAX: Duration = Duration::from_secs(1);

/// What went wrong with a device since it was opened.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Errors {
    /// Reads that failed for good.
    pub reads: u32,
    /// Writes and flushes that failed for good.
    pub writes: u32,
    /// Stored chunks that were read and found damaged.
    pub checksums: u32,
}

/// Requests whose progress is watched together: a frozen file system still reads, and a cache still takes writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Class {
    Read,
    Write,
    /// Durable writes and flushes.
    Durable,
    /// Probes and discards, which may wait behind all others.
    Background,
}

const CLASSES: [Class; 4] = [Class::Read, Class::Write, Class::Durable, Class::Background];

/// What the watchdog last saw of a class.
#[derive(Default)]
struct Progress {
    ended: u64,
    stalled: Duration,
    /// For each of the last ticks: whether requests were outstanding, and how many had ended.
    recent: VecDeque<(bool, u64)>,
}

/// Shared by all threads.
#[derive(Default)]
pub(crate) struct Health {
    reads: AtomicU32,
    writes: AtomicU32,
    checksums: AtomicU32,
    faulty: AtomicBool,
    is_offline: AtomicBool,
    /// See [`crate::Device::mark_rolled_back`].
    pub(crate) is_rolled_back: AtomicBool,
    cause: OnceLock<String>,
    begun: [AtomicU64; CLASSES.len()],
    ended: [AtomicU64; CLASSES.len()],
    longest_wait_ms: AtomicU64,
    probes: Mutex<VecDeque<Duration>>,
    progress: Mutex<[Progress; CLASSES.len()]>,
}

impl Health {
    pub(crate) fn errors(&self) -> Errors {
        let count = |counter: &AtomicU32| counter.load(Ordering::Relaxed);
        Errors { reads: count(&self.reads), writes: count(&self.writes), checksums: count(&self.checksums) }
    }

    pub(crate) fn set_errors(&self, errors: Errors) {
        self.reads.store(errors.reads, Ordering::Relaxed);
        self.writes.store(errors.writes, Ordering::Relaxed);
        self.checksums.store(errors.checksums, Ordering::Relaxed);
    }

    /// What fails because the device is offline isn't counted.
    pub(crate) fn read_failed(&self) {
        self.reads.fetch_add(self.offline().is_none().into(), Ordering::Relaxed);
    }

    pub(crate) fn write_failed(&self, cause: String) {
        self.writes.fetch_add(self.offline().is_none().into(), Ordering::Relaxed);
        self.take_offline(cause);
    }

    pub(crate) fn damaged(&self) {
        self.checksums.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn is_faulty(&self) -> bool {
        self.faulty.load(Ordering::Relaxed)
    }

    pub(crate) fn set_faulty(&self, faulty: bool) {
        self.faulty.store(faulty, Ordering::Relaxed);
    }

    /// Why it is offline, if it is.
    pub(crate) fn offline(&self) -> Option<&str> {
        self.is_offline.load(Ordering::SeqCst).then(|| self.cause.get().map_or("", String::as_str))
    }

    /// The first cause counts.
    pub(crate) fn take_offline(&self, cause: String) {
        self.cause.get_or_init(|| cause);
        self.is_offline.store(true, Ordering::SeqCst);
    }

    pub(crate) fn check_online(&self) -> std::io::Result<()> {
        self.offline().map_or(Ok(()), |cause| Err(std::io::Error::other(format!("the device is offline: {cause}"))))
    }

    /// Counts a request as outstanding until [`Health::end`], unless the device is offline.
    pub(crate) fn begin(&self, class: Class) -> std::io::Result<()> {
        self.begun[class as usize].fetch_add(1, Ordering::SeqCst);
        self.check_online().inspect_err(|_| self.end(class))
    }

    pub(crate) fn end(&self, class: Class) {
        self.ended[class as usize].fetch_add(1, Ordering::SeqCst);
    }

    fn outstanding(&self, class: Class) -> u64 {
        let ended = self.ended[class as usize].load(Ordering::SeqCst);
        let begun = self.begun[class as usize].load(Ordering::SeqCst);
        assert!(ended <= begun, "a request ends once");
        begun - ended
    }

    pub(crate) fn is_quiet(&self) -> bool {
        CLASSES.into_iter().all(|class| self.outstanding(class) == 0)
    }

    pub(crate) fn note_wait(&self, wait: Duration) {
        self.longest_wait_ms.fetch_max(wait.as_millis() as u64, Ordering::Relaxed);
    }

    pub(crate) fn note_probe(&self, took: Duration) {
        let mut probes = self.probes.lock().unwrap_or_else(PoisonError::into_inner);
        probes.truncate(LATENCY_PROBES - 1);
        probes.push_front(took);
    }

    /// See [`crate::Device::latency`]. A busy device is judged by its time for each request, which a deep queue doesn't raise.
    pub(crate) fn latency(&self, period: Duration) -> Duration {
        let service_time = |progress: &Progress| {
            let busy = progress.recent.iter().filter(|(is_busy, _)| *is_busy).count();
            let ended = progress.recent.front()?.1 - progress.recent.back()?.1;
            (2 * busy >= LATENCY_TICKS).then(|| (period * busy as u32).div_f64(ended.max(1) as f64))
        };
        let progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        let busy = progress[..Class::Background as usize].iter().filter_map(service_time).max();
        let probes = self.probes.lock().unwrap_or_else(PoisonError::into_inner);
        let probed = probes
            .iter()
            .copied()
            .min()
            .filter(|it| probes.len() == LATENCY_PROBES && (busy.is_none() || *it >= QUEUEING_MAX));
        busy.max(probed).unwrap_or_default()
    }

    /// One tick of the watchdog. It adds up periods instead of reading a clock, so a suspended process sees no stall.
    pub(crate) fn watch(&self, period: Duration, timeout: Duration) {
        let ended = self.ended.each_ref().map(|count| count.load(Ordering::SeqCst));
        let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        for (class, progress) in CLASSES.into_iter().zip(progress.iter_mut()) {
            let ended = if class == Class::Background { ended.iter().sum() } else { ended[class as usize] };
            let is_stuck = ended == progress.ended && self.outstanding(class) > 0;
            (progress.ended, progress.stalled) =
                (ended, if is_stuck { progress.stalled + period } else { Duration::ZERO });
            progress.recent.truncate(LATENCY_TICKS - 1);
            progress.recent.push_front((self.outstanding(class) > 0, ended));
            if progress.stalled > timeout {
                self.take_offline(format!("it has not answered for {timeout:?}"));
            }
        }
        if Duration::from_millis(self.longest_wait_ms.load(Ordering::Relaxed)) >= timeout * LOST_AFTER {
            self.take_offline(format!("it has not answered a request for {:?}", timeout * LOST_AFTER));
        }
    }
}
