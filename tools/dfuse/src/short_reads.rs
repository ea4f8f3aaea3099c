//! Reads of pages that end before the kernel's size, because another client has truncated the file.
//!
//! The kernel fills such pages with zeros and takes the end for its size, unless another answer or a notification has overtaken the
//! request. Then it would serve the zeros. So an overtaken read is completed from the version that the kernel has its size from, as if
//! it had come before the truncation.
//!
//! Cost: one more read, in that case only.

use daos_common::Epoch;
use daos_dfs::ops::attr::Stat;
use std::ops::Range;
use std::time::{Duration, Instant};

/// How long a request may have waited in the kernel before dfuse sees it.
const QUEUE_TIME: Duration = Duration::from_millis(20);
/// How long a version is read after the kernel was last told of it.
const VERSION_TIME: Duration = Duration::from_secs(2);
const PAGE_BYTES: u64 = 4096;

/// A read of pages that has met the file's end.
pub struct ShortRead {
    pub thread: u32,
    /// When dfuse took it from the kernel.
    pub arrived: Instant,
    /// The bytes that it has asked for and not got.
    pub missing: Range<u64>,
    /// The pages are being dropped, and the size may be about to be raised.
    pub is_beside_drop: bool,
}

/// How it is answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    Short,
    FromPast,
}

/// A version of a file that the kernel was told of.
#[derive(Clone, Copy, Debug)]
pub struct Told {
    pub size: u64,
    pub epoch: Epoch,
    at: Instant,
}

/// An answer or notification that has set a file's attributes.
#[derive(Clone, Copy, Debug)]
struct Update {
    /// Whose call it was for.
    thread: u32,
    at: Instant,
}

/// What decides about the short reads of one file.
#[derive(Clone, Debug, Default)]
pub struct ShortReads {
    newest: Option<Told>,
    /// A recent one that was longer.
    longer: Option<Told>,
    /// The last update, and the last one for another thread.
    updates: [Option<Update>; 2],
    /// When a read last lowered the size. That overtakes the other reads of its readahead.
    shortened: Option<Instant>,
}

impl ShortReads {
    /// Notes attributes that the kernel may take.
    pub fn note_version(&mut self, stat: &Stat) {
        if self.newest.is_some_and(|newest| stat.object_epoch < newest.epoch) {
            return;
        }
        self.longer = self.versions().filter(|told| told.size > stat.size).max_by_key(|told| told.size);
        self.newest = Some(Told { size: stat.size, epoch: stat.object_epoch, at: Instant::now() });
    }

    /// Notes a lock, or a change by this mount: nothing from before may be read.
    pub fn forget_versions(&mut self) {
        self.newest = None;
        self.longer = None;
    }

    /// Notes that the reads under way are overtaken, for a call of this thread.
    pub fn note_update(&mut self, thread: u32) {
        let [last, before] = self.updates;
        self.updates =
            [Some(Update { thread, at: Instant::now() }), last.filter(|last| last.thread != thread).or(before)];
    }

    pub fn note_short_answer(&mut self) {
        self.shortened = Some(Instant::now());
    }

    /// Whether a read ends before the size that the kernel has from a version. It asks for no page behind that, and is believed to
    /// have `size_max` at most.
    pub fn is_truncated(&self, read: &ShortRead, size_max: u64) -> bool {
        let end = read.missing.start;
        let is_within = end < size_max || self.is_untold(end) || read.missing.end - end >= PAGE_BYTES;
        is_within && self.version_with(end).is_some()
    }

    /// Whether a read has to count as overtaken. An update just before its arrival counts only if no answer has told of the truncation
    /// yet, since the old version is still a right one then.
    pub fn is_overtaken(&self, read: &ShortRead) -> bool {
        let may_be_later = |at: Instant| at + QUEUE_TIME > read.arrived;
        let is_untold = self.is_untold(read.missing.start);
        let overtakes = |update: &Update| {
            update.at > read.arrived || (is_untold && update.thread != read.thread && may_be_later(update.at))
        };
        read.is_beside_drop || self.shortened.is_some_and(may_be_later) || self.updates.iter().flatten().any(overtakes)
    }

    fn is_untold(&self, end: u64) -> bool {
        self.newest.is_some_and(|newest| newest.size > end)
    }

    /// The newest version that has the byte at an offset.
    pub fn version_with(&self, offset: u64) -> Option<Told> {
        self.versions().find(|told| told.size > offset)
    }

    fn versions(&self) -> impl Iterator<Item = Told> {
        self.newest.into_iter().chain(self.longer).filter(|told| told.at.elapsed() < VERSION_TIME)
    }
}
