//! Discards (TRIM) of free space on block devices and drives of SPDK. Files keep their space, since it is allocated for good.
//!
//! A discard blocks, so each batch has a thread of its own. Clusters in no blob are discarded when a device is activated and when a blob is
//! deleted, a step at a time while the table is fixed. Free space within a blob is discarded when its owner says so ([`crate::Blob::discard`]).

use crate::health::Class;
use crate::shared::{Extents, Shared};
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

/// Bytes that are discarded while no blob can be made, and the pause in which one can.
const STEP_BYTES: u64 = 1 << 30;
const PAUSE: Duration = Duration::from_millis(1);

/// A discard that is under way. Nothing may be written to its ranges until it is finished.
pub struct Discarding {
    thread: Option<JoinHandle<()>>,
    device: Arc<Shared>,
}

impl Discarding {
    /// Begins to discard byte ranges of the blob with these extents.
    pub(crate) fn start(device: &Arc<Shared>, extents: &Arc<Extents>, ranges: Vec<Range<u64>>) -> Discarding {
        let (shared, extents) = (device.clone(), extents.clone());
        let thread = spawn(move || {
            let (cluster, mut start) = (shared.superblock.cluster_bytes, 0);
            for run in &extents.runs {
                let (end, on_device) = (start + u64::from(run.count) * cluster, shared.offset_of(run.first.into()));
                for part in ranges.iter().map(|range| range.start.max(start)..range.end.min(end)) {
                    if !part.is_empty() {
                        shared.discard(on_device + part.start - start, part.end - part.start);
                    }
                }
                start = end;
            }
        });
        Discarding { thread, device: device.clone() }
    }

    /// Whether the device has done it, has refused it, or is offline and so takes no writes before it has.
    pub fn is_finished(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished) || self.device.health.offline().is_some()
    }
}

impl Drop for Discarding {
    fn drop(&mut self) {
        while !self.is_finished() {
            std::thread::sleep(PAUSE);
        }
    }
}

impl Shared {
    fn offset_of(&self, cluster: u64) -> u64 {
        self.superblock.data_offset + cluster * self.superblock.cluster_bytes
    }

    fn discard(&self, offset: u64, len: u64) {
        if !self.discards.load(Ordering::Relaxed) || self.health.is_faulty() {
            return;
        }
        if let Err(error) = self.watched(Class::Background, |medium| Ok(medium.discard(offset, len)?)) {
            self.discards.store(false, Ordering::Relaxed);
            tracing::info!("{}: free space is not discarded: {error}", self.path.display());
        }
    }
}

/// Discards, in the background, those of these clusters that are free when their turn comes.
pub(crate) fn free_clusters(shared: &Arc<Shared>, clusters: Vec<Range<u64>>) {
    if !shared.discards.load(Ordering::Relaxed) {
        return;
    }
    let (step, device) = ((STEP_BYTES / shared.superblock.cluster_bytes).max(1), Arc::downgrade(shared));
    let steps =
        move |all: Range<u64>| all.clone().step_by(step as usize).map(move |first| first..all.end.min(first + step));
    spawn(move || {
        clusters.into_iter().flat_map(steps).all(|clusters| discard_step(&device, clusters));
    });
}

/// Whether to go on.
fn discard_step(device: &Weak<Shared>, clusters: Range<u64>) -> bool {
    std::thread::sleep(PAUSE);
    let Some(shared) = device.upgrade() else { return false };
    let _changing = shared.changing();
    let used = shared.state().table.used(shared.current().clusters);
    let mut first = clusters.start;
    for run in used[clusters.start as usize..clusters.end as usize].chunk_by(|a, b| a == b) {
        if !run[0] {
            shared.discard(shared.offset_of(first), run.len() as u64 * shared.superblock.cluster_bytes);
        }
        first += run.len() as u64;
    }
    shared.discards.load(Ordering::Relaxed)
}

fn spawn(job: impl FnOnce() + Send + 'static) -> Option<JoinHandle<()>> {
    let spawned = std::thread::Builder::new().name("discard".into()).spawn(job);
    spawned.inspect_err(|error| tracing::warn!("free space is not discarded: {error}")).ok()
}
