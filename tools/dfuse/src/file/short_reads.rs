//! Reads of pages that end before the kernel's size, because another client has truncated the file.
//!
//! The kernel fills such pages with zeros and takes the end for its size, unless another answer or a notification has overtaken the
//! request. Then it would serve the zeros. So an overtaken read is completed from the version that the kernel has its size from, as if
//! it had come before the truncation.
//!
//! Cost: one more read, in that case only.

use daos_common::{Epoch, hlc};
use daos_dfs::ops::attr::Stat;
use std::ops::Range;
use std::time::{Duration, Instant, UNIX_EPOCH};

/// How long a request may have waited in the kernel before dfuse sees it.
const QUEUE_TIME: Duration = Duration::from_millis(20);
/// How long a version is read after the kernel was last told of it.
const VERSION_TIME: Duration = Duration::from_secs(2);
/// For this long after a lock or a change by this mount, attributes may be from before that.
const ANSWER_TIME: Duration = Duration::from_secs(1);
/// An older version is read as it was so long before it was told: more than clocks differ by, and less than aggregation leaves.
const AGE_MAX: Duration = Duration::from_secs(3);
const VERSIONS_MAX: usize = 8;
const PAGE_BYTES: u64 = 4096;

/// A read of pages that has met the file's end.
pub struct ShortRead {
    pub thread: u32,
    /// When dfuse took it from the kernel.
    pub arrived: Instant,
    /// The bytes that it has asked for and not got.
    pub missing: Range<u64>,
    /// It has got nothing, so the file may end anywhere before it.
    pub is_empty: bool,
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
    /// Of its last change.
    epoch: Epoch,
    at: Instant,
}

impl Told {
    /// An epoch at which it can be read.
    pub fn read_epoch(&self) -> Epoch {
        let before = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(self.at.elapsed() + AGE_MAX);
        self.epoch.max(hlc::from_unix(before))
    }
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
    /// Recent ones, each older and longer than the one before.
    longer: Vec<Told>,
    forgotten: Option<Instant>,
    /// The last update, and the last one for another thread.
    updates: [Option<Update>; 2],
    /// When a read last lowered the size, and to what. That overtakes the other reads of its readahead.
    shortened: Option<(Instant, u64)>,
}

impl ShortReads {
    /// Notes attributes that the kernel may take.
    pub fn note_version(&mut self, stat: &Stat) {
        if self.newest.is_some_and(|newest| stat.object_epoch < newest.epoch)
            || self.forgotten.is_some_and(|at| at.elapsed() < ANSWER_TIME)
        {
            return;
        }
        self.longer = self.versions().filter(|told| told.size > stat.size).take(VERSIONS_MAX).collect();
        self.newest = Some(Told { size: stat.size, epoch: stat.object_epoch, at: Instant::now() });
    }

    /// Notes a lock, or a change by this mount: nothing from before may be read.
    pub fn forget_versions(&mut self) {
        self.newest = None;
        self.longer.clear();
        self.forgotten = Some(Instant::now());
    }

    /// Notes that the reads under way are overtaken, for a call of this thread.
    pub fn note_update(&mut self, thread: u32) {
        let [last, before] = self.updates;
        self.updates =
            [Some(Update { thread, at: Instant::now() }), last.filter(|last| last.thread != thread).or(before)];
    }

    pub fn note_short_answer(&mut self, end: u64) {
        self.shortened = Some((Instant::now(), end));
    }

    /// Whether a read ends before the size that the kernel has from a version. It asks for no page behind that, and is believed to
    /// have `size_max` at most.
    pub fn is_truncated(&self, read: &ShortRead, size_max: u64) -> bool {
        let end = read.missing.start;
        let is_within = end < size_max || self.is_untold(end) || read.missing.end - end >= PAGE_BYTES;
        // Old bytes behind a size that the kernel has taken would show when this mount extends the file.
        let is_behind =
            end >= size_max && self.shortened.is_some_and(|(at, size)| at + QUEUE_TIME > read.arrived && end >= size);
        is_within && !is_behind && self.version_with(end).is_some()
    }

    /// Whether a read has to count as overtaken. An update just before its arrival counts only if no answer has told of the truncation
    /// yet, since the old version is still a right one then. An empty read then counts in any case: its answer would set a size that
    /// is too large, and overtake the reads before it, however late they arrive.
    pub fn is_overtaken(&self, read: &ShortRead) -> bool {
        let may_be_later = |at: Instant| at + QUEUE_TIME > read.arrived;
        let is_untold = self.is_untold(read.missing.start);
        let overtakes = |update: &Update| {
            update.at > read.arrived || (is_untold && update.thread != read.thread && may_be_later(update.at))
        };
        read.is_beside_drop
            || (is_untold && read.is_empty)
            || self.shortened.is_some_and(|(at, _)| may_be_later(at))
            || self.updates.iter().flatten().any(overtakes)
    }

    fn is_untold(&self, end: u64) -> bool {
        self.newest.is_some_and(|newest| newest.size > end)
    }

    /// The newest version that has the byte at an offset.
    pub fn version_with(&self, offset: u64) -> Option<Told> {
        self.versions().find(|told| told.size > offset)
    }

    fn versions(&self) -> impl Iterator<Item = Told> {
        self.newest.into_iter().chain(self.longer.iter().copied()).filter(|told| told.at.elapsed() < VERSION_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(sizes: &[u64]) -> ShortReads {
        let mut reads = ShortReads::default();
        for (object_epoch, size) in (1..).zip(sizes.iter().copied()) {
            reads.note_version(&Stat { size, object_epoch, ..Stat::default() });
        }
        reads
    }

    /// Aim: each byte comes from the newest version that has it, at an epoch that aggregation hasn't passed, and none from before a lock.
    #[test]
    fn versions_to_read() {
        let mut reads = after(&[1000, 200, 500, 0]);
        assert_eq!(
            [0, 499, 500, 1000].map(|at| reads.version_with(at).map(|it| it.epoch)),
            [Some(3), Some(3), Some(1), None]
        );
        let read_at = hlc::to_unix(reads.version_with(0).unwrap().read_epoch());
        assert!(UNIX_EPOCH.elapsed().unwrap() - read_at < 3 * AGE_MAX);
        reads.forget_versions();
        reads.note_version(&Stat { size: 1000, object_epoch: 1, ..Stat::default() });
        assert!(reads.version_with(0).is_none());
    }

    /// Aim: before the kernel is told of a truncation, only a read that has met the new end lowers the size.
    #[test]
    fn reads_of_an_untold_truncation() {
        for (missing, is_empty) in [(PAGE_BYTES..2 * PAGE_BYTES, true), (100..PAGE_BYTES, false)] {
            let read = ShortRead { thread: 1, arrived: Instant::now(), missing, is_empty, is_beside_drop: false };
            assert_eq!(after(&[3 * PAGE_BYTES]).is_overtaken(&read), is_empty);
        }
    }

    /// Aim: of the pieces of a readahead, only those before the end that the kernel has taken get old bytes.
    #[test]
    fn pieces_of_a_readahead() {
        let mut reads = after(&[3 * PAGE_BYTES, 0]);
        let [first, second, third] = [0, 1, 2].map(|page| ShortRead {
            thread: 1,
            arrived: Instant::now(),
            missing: page * PAGE_BYTES..(page + 1) * PAGE_BYTES,
            is_empty: true,
            is_beside_drop: false,
        });
        assert!(reads.is_truncated(&second, 3 * PAGE_BYTES) && !reads.is_overtaken(&second));
        reads.note_short_answer(PAGE_BYTES);
        assert!(reads.is_truncated(&first, PAGE_BYTES) && reads.is_overtaken(&first));
        assert!(!reads.is_truncated(&third, PAGE_BYTES));
    }
}
