//! Finding freed space of the data tier that the device can discard (TRIM).
//!
//! Frees mark the chunks of 1 MiB that they touch, in memory only. A marked chunk that is wholly free is taken out of the allocator while
//! the device discards it. Space reaches the allocator only when its release is durable and no fetch reads it, so nothing else is needed.

use crate::media::allocator::CHUNK_BYTES;
use crate::media::run::{Room, Tier};
use crate::store::Store;
use std::ops::Range;
use std::rc::Rc;

/// Chunks that are looked at for one batch.
const CHUNKS_MAX: usize = 4096;
/// A batch takes at most this part of the free space, so that it is no cause of NOSPACE.
const FREE_PARTS: u64 = 4;
/// A single range is withheld only if clients can take so many times as much.
const WITHHELD_PARTS: u64 = 64;

/// Free space of the data tier that isn't allocated until this is dropped.
pub struct Trim {
    inner: Rc<Store>,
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
            state.space.blob.give(range.start / unit, (range.end - range.start) / unit);
            state.space.trimming_bytes -= range.end - range.start;
        }
    }
}

/// See [`crate::VosPool::trim`].
pub(crate) fn trim(inner: &Rc<Store>) -> Option<Trim> {
    let (mut state, unit) = (inner.state.borrow_mut(), Tier::Blob.unit());
    state.space.settle();
    let (mut left, mut ranges) =
        (state.space.free_bytes(Tier::Blob) / FREE_PARTS / CHUNK_BYTES, Vec::<Range<u64>>::new());
    for _ in 0..CHUNKS_MAX {
        let Some(chunk) = state.space.freed_chunks.as_mut().filter(|_| left > 0).and_then(|freed| freed.pop_first())
        else {
            break;
        };
        let start = chunk * CHUNK_BYTES;
        if state.space.blob.claim(start / unit, CHUNK_BYTES / unit) {
            left -= 1;
            state.space.trimming_bytes += CHUNK_BYTES;
            match ranges.last_mut() {
                Some(last) if last.end == start => last.end += CHUNK_BYTES,
                _ => ranges.push(start..start + CHUNK_BYTES),
            }
        }
    }
    drop(state);
    (!ranges.is_empty()).then(|| Trim { inner: inner.clone(), ranges })
}

/// See [`crate::VosPool::withhold`].
pub(crate) fn withhold(inner: &Rc<Store>, range: Range<u64>) -> Option<Trim> {
    let unit = Tier::Blob.unit();
    assert!(range.start.is_multiple_of(unit) && range.end.is_multiple_of(unit), "whole blocks are withheld");
    let bytes = range.end - range.start;
    let space = &mut inner.state.borrow_mut().space;
    if space.available_bytes(Tier::Blob, Room::Ordinary) / WITHHELD_PARTS < bytes
        || !space.blob.claim(range.start / unit, bytes / unit)
    {
        return None;
    }
    space.trimming_bytes += bytes;
    Some(Trim { inner: inner.clone(), ranges: vec![range] })
}
