//! Readahead for sequential readers.
//!
//! The kernel has one limit for its readahead and for what it reads around a page fault. That stays small, so that random access to a
//! mapping fetches little. A handle that reads sequentially gets whole transfers from here instead.
//!
//! A block is used only while the file is leased, and has the [`Version`] that it had before the block was asked for.

use crate::base::convert::TRANSFER_MAX;
use crate::base::queues;
use crate::base::sync::locked;
use crate::cache::inodes::Inode;
use daos_api::Generation;
use daos_api::aio::Queue;
use daos_dfs::ops::io;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

/// The kernel's limit on a mount with leases.
pub const KERNEL_BYTES: u32 = 256 << 10;
const BLOCK_BYTES: u64 = TRANSFER_MAX as u64;
/// The kernel has two requests under way, which may overtake each other.
const DISORDER_BYTES: u64 = 2 * KERNEL_BYTES as u64;
/// A stream gets as much ahead as it has read, from the first amount up to the second.
const FIRST_BYTES: u64 = 3 * KERNEL_BYTES as u64;
const AHEAD_MAX_BYTES: u64 = 4 * BLOCK_BYTES;
/// Of the mount.
const BLOCKS_MAX: usize = 256;

static BLOCKS: AtomicUsize = AtomicUsize::new(0);
/// Those that are under way.
static FETCHING: AtomicUsize = AtomicUsize::new(0);

/// Waits a while for the blocks that are under way, which keep their containers open.
pub fn finish() {
    let deadline = Instant::now() + Duration::from_secs(5);
    while FETCHING.load(Ordering::Acquire) > 0 && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Stays the same only while a file's contents do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Version {
    /// Changes with the writes of other clients.
    generation: Generation,
    /// [`Inode::content_changes`].
    own_changes: u64,
}

impl Version {
    /// `None`: the file isn't leased. It has to be taken before gathered writes are flushed.
    pub fn of(inode: &Inode) -> Option<Version> {
        let generation = inode.node.file().ok().filter(|_| inode.volume.is_leased())?.generation()?;
        Some(Version { generation, own_changes: inode.content_changes() })
    }
}

/// A part of a file that has been asked for.
pub struct Block {
    range: Range<u64>,
    /// `None`: the read has failed, or was short.
    data: OnceLock<Option<Vec<u8>>>,
    waiting: Mutex<Vec<Waker>>,
}

impl Block {
    fn fetch(inode: &Arc<Inode>, queue: Queue, range: Range<u64>) -> Arc<Block> {
        FETCHING.fetch_add(1, Ordering::Relaxed);
        BLOCKS.fetch_add(1, Ordering::Relaxed);
        let block = Arc::new(Block { range, data: OnceLock::new(), waiting: Mutex::default() });
        let own = block.clone();
        let inode = inode.clone();
        queues::start(async move {
            let bytes = (own.range.end - own.range.start) as usize;
            let read = io::read_queued(&inode.volume.dfs, &inode.node, &queue, own.range.start, bytes).await;
            own.data.get_or_init(|| read.ok().filter(|data| data.len() == bytes));
            let waiting = std::mem::take(&mut *locked(&own.waiting));
            waiting.into_iter().for_each(Waker::wake);
            // Its container may close with it, which must not hold up the queue.
            if let Some(last) = Arc::into_inner(inode) {
                let _ = std::thread::Builder::new().name("dfuse-close".into()).spawn(move || drop(last));
            }
            FETCHING.fetch_sub(1, Ordering::Release);
        });
        block
    }

    /// Ends when its read has.
    pub async fn arrival(&self) {
        std::future::poll_fn(|context| {
            let mut waiting = locked(&self.waiting);
            if self.data.get().is_some() {
                return Poll::Ready(());
            }
            waiting.push(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Its part of a range, after its arrival.
    pub fn part(&self, wanted: &Range<u64>) -> Option<&[u8]> {
        let at = |offset: u64| (offset.clamp(self.range.start, self.range.end) - self.range.start) as usize;
        Some(&self.data.get()?.as_ref()?[at(wanted.start)..at(wanted.end)])
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        BLOCKS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The reads of one handle.
#[derive(Default)]
pub struct Stream {
    version: Option<Version>,
    /// Where they have got to, and how much they have read in sequence.
    end: u64,
    bytes: u64,
    /// Adjacent, in ascending order.
    blocks: VecDeque<Arc<Block>>,
}

impl Stream {
    /// Notes a read and reads ahead of it; the blocks that have all of it, or none.
    pub fn read(
        &mut self,
        inode: &Arc<Inode>,
        version: Option<Version>,
        wanted: &Range<u64>,
        queue: impl Fn() -> Option<Queue>,
    ) -> Vec<Arc<Block>> {
        if version.is_none() || version != self.version || wanted.start.abs_diff(self.end) > DISORDER_BYTES {
            *self = Stream { version, end: wanted.start, ..Stream::default() };
        }
        let was_sequential = self.bytes >= FIRST_BYTES;
        self.bytes += wanted.end.saturating_sub(self.end.max(wanted.start));
        self.end = self.end.max(wanted.end);
        self.blocks.retain(|block| block.range.end + DISORDER_BYTES > wanted.start);
        let overlaps = |block: &&Arc<Block>| block.range.start < wanted.end && wanted.start < block.range.end;
        let found: Vec<_> = self.blocks.iter().filter(overlaps).cloned().collect();
        if was_sequential && wanted.end - wanted.start >= u64::from(KERNEL_BYTES) / 2 {
            self.fetch_ahead(inode, queue);
        }
        let is_covered = found
            .first()
            .zip(found.last())
            .is_some_and(|(first, last)| first.range.start <= wanted.start && wanted.end <= last.range.end);
        if is_covered { found } else { Vec::new() }
    }

    fn fetch_ahead(&mut self, inode: &Arc<Inode>, queue: impl Fn() -> Option<Queue>) {
        let size = inode.stat().size;
        let limit = size.min(self.end + self.bytes.min(AHEAD_MAX_BYTES));
        let mut start = self.blocks.back().map_or(self.end, |last| last.range.end);
        while start < limit
            && BLOCKS.load(Ordering::Relaxed) < BLOCKS_MAX
            && let Some(queue) = queue()
        {
            let end = size.min((start + 1).next_multiple_of(BLOCK_BYTES));
            self.blocks.push_back(Block::fetch(inode, queue, start..end));
            start = end;
        }
    }
}
