//! Gray failures: targets that work too badly to be used. Their device is very slow, large messages don't reach them, or the engine is out
//! of descriptors.
//!
//! Such a target is reported as failing. Where the pool service can spare it, the shard is closed, and so excluded like a failed one. It is
//! opened again when the cause has gone.

use crate::membership::cluster::Cluster;
use std::collections::BTreeMap;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

/// The latency from which a device is of no use.
const LATENCY_MAX: Duration = Duration::from_secs(1);
/// With fewer free descriptors, clients can't connect. The engine needs more before it returns, since closing its stores frees some.
const DESCRIPTORS_MIN: usize = 4;
const DESCRIPTORS_TO_RETURN: usize = 64;
/// How long a target is reported before it leaves. If the cause hits all hosts, the pool service knows by then, and can spare none.
const GRACE: Duration = Duration::from_secs(10);
/// How long it stays out at least. That doubles each time: without load, the cause may only seem to be gone.
const QUARANTINE_MIN: Duration = Duration::from_secs(15);
const QUARANTINE_MAX: Duration = Duration::from_secs(3600);

/// Those of an engine's targets.
#[derive(Default)]
pub(super) struct GrayFailures {
    /// By target: since when, and the cause.
    present: BTreeMap<u32, (Instant, String)>,
    /// By target: the end of its last quarantine, and its length.
    quarantines: BTreeMap<u32, (Instant, Duration)>,
    lacks_descriptors: bool,
}

impl GrayFailures {
    /// Looks at all targets.
    pub(super) fn update(&mut self, cluster: &Cluster) {
        let (node, now) = (&cluster.node, cluster.node.runtime.now());
        self.lacks_descriptors =
            !has_descriptors(if self.lacks_descriptors { DESCRIPTORS_TO_RETURN } else { DESCRIPTORS_MIN });
        for target in 0..node.targets.borrow().len() as u32 {
            let cause = match node.tiers().ok().and_then(|tiers| tiers.slowest(target)) {
                _ if self.lacks_descriptors => "its engine is out of descriptors (too many open files)".to_owned(),
                Some((latency, path)) if latency >= LATENCY_MAX => {
                    format!("its device {} takes over a second for a request", path.display())
                }
                _ if cluster.is_cut_off(target) => "large messages don't reach it".to_owned(),
                _ => {
                    self.present.remove(&target);
                    continue;
                }
            };
            self.present.entry(target).or_insert_with(|| {
                tracing::error!("target {target}: {cause}");
                (now, cause)
            });
        }
    }

    pub(super) fn cause(&self, target: u32) -> Option<&String> {
        self.present.get(&target).map(|(_, cause)| cause)
    }

    /// Begins the quarantine of a target that a pool can spare, if it is time; the cause.
    pub(super) fn quarantine(&mut self, target: u32, now: Instant) -> Option<String> {
        let (_, cause) = self.present.get(&target).filter(|(since, _)| now - *since >= GRACE)?;
        let length = match self.quarantines.get(&target) {
            Some((end, length)) if now < *end => *length,
            Some((end, length)) if now < *end + QUARANTINE_MAX => QUARANTINE_MAX.min(2 * *length),
            _ => QUARANTINE_MIN,
        };
        self.quarantines.insert(target, (now + length, length));
        Some(cause.clone())
    }

    /// Whether a target that is excluded is to stay so.
    pub(super) fn keeps_out(&self, target: u32, now: Instant) -> bool {
        self.quarantines.get(&target).is_some_and(|(end, _)| now < *end || self.present.contains_key(&target))
    }
}

/// Whether so many more descriptors can be opened.
fn has_descriptors(count: usize) -> bool {
    let opened: std::io::Result<Vec<_>> = (0..count).map(|_| std::io::stderr().as_fd().try_clone_to_owned()).collect();
    !opened.is_err_and(|error| error.raw_os_error() == Some(rustix::io::Errno::MFILE.raw_os_error()))
}
