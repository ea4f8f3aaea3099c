//! Finding freed space of the data tier that the device can discard (TRIM).
//!
//! Frees mark the chunks of 1 MiB that they touch, in memory only. A marked chunk that is wholly free is taken out of the allocator while
//! the device discards it. Space reaches the allocator only when its release is durable and no fetch reads it, so nothing else is needed.

use crate::VosPool;
use crate::store::{Inner, Tier};
use std::ops::Range;
use std::rc::Rc;

/// Bytes of a chunk.
const CHUNK_BYTES: u64 = 1 << 20;
/// Chunks that are looked at for one batch.
const CHUNKS_MAX: usize = 4096;
/// A batch takes at most this part of the free space, so that it is no cause of NOSPACE.
const FREE_PARTS: u64 = 4;

/// The chunks that a run of the data tier touches.
pub(crate) fn chunks(unit: u64, units: u64) -> Range<u64> {
    let per_chunk = CHUNK_BYTES / Tier::Blob.unit();
    unit / per_chunk..(unit + units).div_ceil(per_chunk)
}

/// Free space of the data tier that isn't allocated until this is dropped.
pub struct Trim {
    inner: Rc<Inner>,
    /// In bytes, in order.
    ranges: Vec<Range<u64>>,
}

impl Trim {
    /// Its byte ranges.
    pub fn ranges(&self) -> &[Range<u64>] {
        &self.ranges
    }
}

impl Drop for Trim {
    fn drop(&mut self) {
        let (mut state, unit) = (self.inner.state.borrow_mut(), Tier::Blob.unit());
        for range in &self.ranges {
            state.blob.give(range.start / unit, (range.end - range.start) / unit);
            state.trimming_bytes -= range.end - range.start;
        }
    }
}

impl VosPool {
    /// Has frees on the data tier noted from now on, for [`VosPool::trim`].
    pub fn track_frees(&self) {
        self.inner.state.borrow_mut().freed_chunks.get_or_insert_default();
    }

    /// The next batch of space that was freed and is still free; `None` if there is none.
    pub fn trim(&self) -> Option<Trim> {
        let (mut state, unit) = (self.inner.state.borrow_mut(), Tier::Blob.unit());
        state.settle();
        let (mut left, mut ranges) =
            (state.free_bytes(Tier::Blob) / FREE_PARTS / CHUNK_BYTES, Vec::<Range<u64>>::new());
        for _ in 0..CHUNKS_MAX {
            let Some(chunk) = state.freed_chunks.as_mut().filter(|_| left > 0).and_then(|freed| freed.pop_first())
            else {
                break;
            };
            let start = chunk * CHUNK_BYTES;
            if state.blob.claim(start / unit, CHUNK_BYTES / unit) {
                left -= 1;
                state.trimming_bytes += CHUNK_BYTES;
                match ranges.last_mut() {
                    Some(last) if last.end == start => last.end += CHUNK_BYTES,
                    _ => ranges.push(start..start + CHUNK_BYTES),
                }
            }
        }
        drop(state);
        (!ranges.is_empty()).then(|| Trim { inner: self.inner.clone(), ranges })
    }
}
