//! The buffered writes of a file that are in flight.
//!
//! The kernel unlocks a cached page before it sends a write to it. If the page is dropped and read again meanwhile, the read has to wait
//! for the write. Otherwise the new page would lack it, and a mapping could write the old bytes back.

use crate::sync::locked;
use std::ops::Range;
use std::sync::{Arc, Condvar, Mutex};

/// Their byte ranges.
#[derive(Default)]
pub struct PageWrites {
    ranges: Mutex<Vec<Range<u64>>>,
    ended: Condvar,
}

/// One of them, until it is dropped.
pub struct PageWrite {
    all: Arc<PageWrites>,
    range: Range<u64>,
}

impl PageWrites {
    pub fn begin(self: &Arc<Self>, range: Range<u64>) -> PageWrite {
        locked(&self.ranges).push(range.clone());
        PageWrite { all: self.clone(), range }
    }

    /// Whether any goes to these bytes.
    pub fn touch(&self, bytes: &Range<u64>) -> bool {
        overlap(&locked(&self.ranges), bytes)
    }

    /// Waits until none does. No new one can begin while a read has their pages locked.
    pub fn wait_for(&self, bytes: &Range<u64>) {
        drop(self.ended.wait_while(locked(&self.ranges), |ranges| overlap(ranges, bytes)));
    }
}

impl Drop for PageWrite {
    fn drop(&mut self) {
        let mut ranges = locked(&self.all.ranges);
        let index = ranges.iter().position(|range| *range == self.range).expect("it was noted at its beginning");
        ranges.swap_remove(index);
        self.all.ended.notify_all();
    }
}

fn overlap(ranges: &[Range<u64>], bytes: &Range<u64>) -> bool {
    ranges.iter().any(|range| range.start < bytes.end && bytes.start < range.end)
}
