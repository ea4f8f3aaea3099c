//! Live copy of a target's blobs to another device, in rounds: each copies what was written during the last one. A round while the blobs
//! are closed makes the copy exact. Everything here blocks.

use crate::device::Device;
use crate::health::Class;
use crate::medium::Medium;
use crate::memory::aligned;
use crate::table::{BlobId, Kind};
use daos_common::{Der, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::Ordering;

const CHUNK_BYTES_MAX: u64 = 1 << 20;
/// Chunks of a step, during which no blob of the destination is made or deleted.
const STEP_CHUNKS: usize = 32;

/// A copy under way. A device is the source of one at a time.
pub struct BlobCopy {
    from: Device,
    to: Device,
    target: u32,
    chunk_bytes: u64,
    /// By blob: its chunks that have been in a round.
    known: BTreeMap<BlobId, u64>,
    /// What is left of this round: chunks of blobs.
    pending: BTreeSet<(BlobId, u64)>,
}

impl BlobCopy {
    /// Begins to note the writes to `from`.
    ///
    /// # Errors
    /// `BUSY`: it is the source of another copy.
    pub fn begin(from: Device, to: Device, target: u32) -> Result<BlobCopy> {
        let chunk_bytes = CHUNK_BYTES_MAX.min(from.cluster_bytes()).min(to.cluster_bytes());
        let taken =
            from.shared.written.chunk_bytes.compare_exchange(0, chunk_bytes, Ordering::SeqCst, Ordering::SeqCst);
        taken.map_err(|_| Der::BUSY.err("an earlier copy still waits for a device"))?;
        Ok(BlobCopy { from, to, target, chunk_bytes, known: BTreeMap::new(), pending: BTreeSet::new() })
    }

    /// Begins a round with the blobs that are new or have grown, and with what was written.
    ///
    /// # Errors
    /// `NOSPACE`; `INVAL`: the devices' clusters don't go together; `IO`.
    pub fn begin_round(&mut self) -> Result<()> {
        let written = self.from.shared.written.take();
        for (id, bytes) in self.from.blobs().into_iter().filter(|(id, _)| id.target == self.target) {
            // A WAL is a ring, and can't change its size.
            if id.kind == Kind::Log && !bytes.is_multiple_of(self.to.cluster_bytes()) {
                return Err(Der::INVAL.err(format!(
                    "the {id} is no multiple of the new device's clusters; replace the old device instead"
                )));
            }
            if !self.known.contains_key(&id) || self.to.blob_bytes(id).is_none() {
                self.known.remove(&id);
                self.to.delete_blob(id)?;
            }
            self.to.grow_blob(id, bytes)?;
            let chunks = bytes / self.chunk_bytes;
            let known = self.known.insert(id, chunks).unwrap_or(0);
            if id.kind == Kind::Memory {
                continue;
            }
            self.pending.extend((known..chunks).map(|chunk| (id, chunk)));
            let mut first = 0;
            for run in self.runs(&self.from, id) {
                self.pending.extend(written.range(run.clone()).map(|chunk| (id, first + chunk - run.start)));
                first += run.end - run.start;
            }
        }
        Ok(())
    }

    /// Bytes that are left of the round.
    pub fn pending_bytes(&self) -> u64 {
        self.pending.len() as u64 * self.chunk_bytes
    }

    /// Copies some of them, durably.
    ///
    /// # Errors
    /// `IO`: the copy is of no use any more.
    pub fn step(&mut self) -> Result<()> {
        let _changing = self.to.shared.changing();
        let mut buffer = aligned(self.chunk_bytes as usize);
        for (id, chunk) in Vec::from_iter(std::iter::from_fn(|| self.pending.pop_first()).take(STEP_CHUNKS)) {
            // Its pool may have been destroyed.
            let Some((from, to)) = self.offset(&self.from, id, chunk).zip(self.offset(&self.to, id, chunk)) else {
                continue;
            };
            if self.from.shared.watched(Class::Read, |medium| medium.read(&mut buffer, from))? < buffer.len() {
                return Err(Der::IO.err(format!("the device ends within the {id}")));
            }
            self.to.shared.watched(Class::Write, |medium| medium.write(&buffer, to))?;
        }
        self.to.shared.watched(Class::Durable, Medium::sync)
    }

    /// Destination and source. The copy is void once one of them is offline: opened anew, it has not noted its writes.
    pub fn devices(&self) -> [Device; 2] {
        [self.to.clone(), self.from.clone()]
    }

    /// The chunks of a device that a blob has, in its order.
    fn runs(&self, device: &Device, id: BlobId) -> Vec<Range<u64>> {
        let chunk = |cluster: u32| u64::from(cluster) * device.cluster_bytes() / self.chunk_bytes;
        device
            .shared
            .state()
            .table
            .blobs
            .get(&id)
            .into_iter()
            .flatten()
            .map(|run| chunk(run.first)..chunk(run.first + run.count))
            .collect()
    }

    fn offset(&self, device: &Device, id: BlobId, chunk: u64) -> Option<u64> {
        let on_device = self.runs(device, id).into_iter().flatten().nth(chunk as usize)?;
        Some(device.shared.superblock.data_offset + on_device * self.chunk_bytes)
    }
}

impl Drop for BlobCopy {
    fn drop(&mut self) {
        self.from.shared.written.chunk_bytes.store(0, Ordering::SeqCst);
        self.from.shared.written.take();
    }
}
