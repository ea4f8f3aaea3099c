//! The buffered writes of a file that are in flight.
//!
//! The kernel unlocks a cached page before it sends a write to it. If the page is dropped and read again meanwhile, the read has to wait
//! for the write. Otherwise the new page would lack it, and a mapping could write the old bytes back.
//!
//! The read can also reach dfuse before the write. It can't wait then, so the file's cached pages are marked stale when the write ends.

use crate::sync::locked;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

/// How long a write may take from its pages to dfuse, and how many reads may pass it meanwhile.
const DELAY_MAX: Duration = Duration::from_secs(2);
const READS_MAX: usize = 64;

/// Their byte ranges.
#[derive(Default)]
pub struct PageWrites {
    ranges: Mutex<Vec<Range<u64>>>,
    /// The reads of pages since the last write call began; the kernel makes those one after another. Locked after `ranges`.
    reads: Mutex<VecDeque<PageRead>>,
    ended: Condvar,
}

struct PageRead {
    bytes: Range<u64>,
    thread: u32,
    arrived: Instant,
}

/// One of them, until it is dropped.
pub struct PageWrite {
    all: Arc<PageWrites>,
    range: Range<u64>,
    /// Its pages may have been read again without its bytes.
    pub is_overtaken: bool,
}

impl PageWrites {
    /// `writer` is the thread of a write call; `None` for the pages of a mapping, which aren't dropped while they are written.
    pub fn begin(self: &Arc<Self>, range: Range<u64>, writer: Option<u32>) -> PageWrite {
        let mut ranges = locked(&self.ranges);
        ranges.push(range.clone());
        let is_overtaken = writer.is_some_and(|writer| {
            // The kernel gives 0 for each thread that it can't name.
            let is_of_other = |read: &PageRead| read.thread != writer || writer == 0;
            std::mem::take(&mut *locked(&self.reads)).iter().any(|read| {
                is_of_other(read)
                    && overlap(std::slice::from_ref(&range), &read.bytes)
                    && read.arrived.elapsed() < DELAY_MAX
            })
        });
        PageWrite { all: self.clone(), range, is_overtaken }
    }

    /// Notes a thread's read of pages. Whether it has to wait for a write.
    pub fn begin_read(&self, bytes: &Range<u64>, thread: u32) -> bool {
        let ranges = locked(&self.ranges);
        let mut reads = locked(&self.reads);
        reads.truncate(READS_MAX - 1);
        reads.push_front(PageRead { bytes: bytes.clone(), thread, arrived: Instant::now() });
        overlap(&ranges, bytes)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a read of a write's page by another thread either waits for the write, or makes it count as overtaken.
    #[test]
    fn no_read_passes_a_write_unnoticed() {
        let all = Arc::new(PageWrites::default());
        for (page, reader, expected) in [(0..4096, 2, true), (0..4096, 1, false), (4096..8192, 2, false)] {
            assert!(!all.begin_read(&page, reader));
            assert_eq!(all.begin(40..80, Some(1)).is_overtaken, expected);
        }
        let write = all.begin(40..80, Some(1));
        assert!(all.begin_read(&(0..4096), 2) && !write.is_overtaken);
    }
}
