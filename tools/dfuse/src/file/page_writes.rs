//! The buffered writes to one file that are under way, and the reads of their pages.
//!
//! The kernel unlocks a cached page before it sends a write to it. If the page is dropped and read again meanwhile, the read has to wait
//! for the write. Otherwise the new page would lack it, and a mapping could write the old bytes back.
//!
//! The read may even reach dfuse before the write does. Then the write's pages are dropped before it is answered ([`crate::cache::overtaken`]).
//! If a mapping has stored to such a page, its old bytes are written back. They can't be corrected: dfuse gets the same requests when the
//! page had the write, and the mapping has put the old bytes back on purpose.

use crate::base::sync::locked;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::time::Instant;

/// Older reads are remembered as one that covers them all.
const READS_MAX: usize = 64;
/// The kernel gives this for each thread that it can't name.
const UNKNOWN_THREAD: u32 = 0;

/// Those of one file.
#[derive(Default)]
pub struct PageWrites {
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Default)]
struct State {
    writes: Vec<Range<u64>>,
    /// Newest first, since the last request of a write call began; the kernel makes those one after another.
    reads: VecDeque<Arc<RecentRead>>,
}

/// What is remembered of a read of pages.
pub struct RecentRead {
    bytes: Range<u64>,
    pub thread: u32,
    pub answered: OnceLock<Instant>,
}

/// A write whose pages may have been filled again without its bytes.
pub struct Overtaken {
    pub bytes: Range<u64>,
    pub by: Vec<Arc<RecentRead>>,
}

/// A read of pages. It is dropped after its answer.
pub struct PageRead {
    record: Arc<RecentRead>,
    /// A write to its pages is under way.
    pub must_wait: bool,
}

/// A write. Reads of its pages wait until it is dropped.
pub struct PageWrite {
    all: Arc<PageWrites>,
    range: Range<u64>,
    pub overtaken: Option<Overtaken>,
}

impl PageWrites {
    /// `writer` is the thread of a write call; `None` for the pages of a mapping, which aren't dropped while they are written.
    pub fn begin(self: &Arc<Self>, range: Range<u64>, writer: Option<u32>) -> PageWrite {
        let mut state = locked(&self.state);
        state.writes.push(range.clone());
        let overtaken = writer.and_then(|writer| {
            let may_have_passed = |read: &Arc<RecentRead>| {
                (read.thread != writer || writer == UNKNOWN_THREAD) && overlap(&range, &read.bytes)
            };
            let by = Vec::from_iter(std::mem::take(&mut state.reads).into_iter().filter(may_have_passed));
            (!by.is_empty()).then(|| Overtaken { bytes: range.clone(), by })
        });
        PageWrite { all: self.clone(), range, overtaken }
    }

    /// Notes a thread's read of pages.
    pub fn begin_read(&self, bytes: &Range<u64>, thread: u32) -> PageRead {
        let record = Arc::new(RecentRead { bytes: bytes.clone(), thread, answered: OnceLock::new() });
        let mut state = locked(&self.state);
        state.reads.push_front(record.clone());
        if state.reads.len() > READS_MAX {
            let merged = state.reads.drain(READS_MAX - 1..).reduce(|one, other| Arc::new(one.merge(&other)));
            state.reads.extend(merged);
        }
        PageRead { record, must_wait: state.is_written(bytes) }
    }

    /// The newest reads of these bytes since the last request of a write call.
    pub fn reads_of(&self, bytes: &Range<u64>) -> Vec<Arc<RecentRead>> {
        locked(&self.state)
            .reads
            .iter()
            .take(READS_MAX - 1)
            .filter(|read| overlap(&read.bytes, bytes))
            .cloned()
            .collect()
    }

    /// Whether a write to these bytes is under way.
    pub fn is_written(&self, bytes: &Range<u64>) -> bool {
        locked(&self.state).is_written(bytes)
    }

    /// Waits until none is. No new one can begin while a read has their pages locked.
    pub fn wait_for(&self, bytes: &Range<u64>) {
        drop(self.ended.wait_while(locked(&self.state), |state| state.is_written(bytes)));
    }
}

impl State {
    fn is_written(&self, bytes: &Range<u64>) -> bool {
        self.writes.iter().any(|write| overlap(write, bytes))
    }
}

impl RecentRead {
    fn merge(&self, other: &RecentRead) -> RecentRead {
        RecentRead {
            bytes: self.bytes.start.min(other.bytes.start)..self.bytes.end.max(other.bytes.end),
            thread: if self.thread == other.thread { self.thread } else { UNKNOWN_THREAD },
            answered: Instant::now().into(),
        }
    }
}

impl Drop for PageRead {
    fn drop(&mut self) {
        self.record.answered.get_or_init(Instant::now);
    }
}

impl Drop for PageWrite {
    fn drop(&mut self) {
        let writes = &mut locked(&self.all.state).writes;
        let at = writes.iter().position(|range| *range == self.range).expect("a write is listed until it ends");
        writes.swap_remove(at);
        self.all.ended.notify_all();
    }
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> bool {
    one.start < other.end && other.start < one.end
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a read of a write's page by another thread either waits for the write, or makes it count as overtaken, however many follow.
    #[test]
    fn no_read_passes_a_write_unnoticed() {
        let all = Arc::new(PageWrites::default());
        for further in [0, 3 * READS_MAX] {
            for (page, reader, expected) in [(0..4096, 2, true), (0..4096, 1, false), (4096..8192, 2, false)] {
                assert!(!all.begin_read(&page, reader).must_wait);
                (0..further).for_each(|_| drop(all.begin_read(&(8192..12288), 1)));
                assert_eq!(all.begin(40..80, Some(1)).overtaken.is_some(), expected);
            }
        }
        let write = all.begin(40..80, Some(1));
        assert!(all.begin_read(&(0..4096), 2).must_wait && write.overtaken.is_none());
    }
}
