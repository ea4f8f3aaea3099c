//! Writes to the data tier that become durable together with a group of the log, so that an update costs one flush and not two in a row.
//!
//! A large write has completed, without a flush, before the record that names it is appended. A few small ones are *deferred*: they stay
//! in memory, where reads find them, and are issued at the same time as the group. So a small update waits for the device once.
//!
//! The group lists both kinds with checksums, and counts as durable only when they are. After a crash only the last group can lack its
//! data; replay verifies that group's list, and drops the group if something is missing. None of its records was acknowledged then.
//!
//! That needs the listed bytes to stay as they are until a later group is durable, even if their space is freed.
//!
//! | size | behind the records of a group |
//! |---|---|
//! | 8 | number of writes; zero, or no room for it: none |
//! | 24 each | offset on the data tier, bytes, XXH3-64 of them |

use crate::{BLOCK, Media, damaged, fits, word};
use daos_common::Result;
use std::ops::Range;
use std::rc::Rc;
use xxhash_rust::xxh3::xxh3_64;

/// Most writes that a group lists: they fit into one block.
const LISTED_MAX: usize = 160;
const ENTRY_BYTES: usize = 24;
/// Most writes of a group that are deferred. Further ones are better issued at once, while the group before is under way.
const DEFERRED_MAX: usize = 4;
/// A deferred write is copied twice more.
const DEFERRED_MAX_BYTES: usize = 64 << 10;

/// Data that may not have reached the device yet.
#[derive(Clone)]
pub struct Deferred {
    pub(crate) offset: u64,
    pub(crate) bytes: Rc<[u8]>,
}

impl Deferred {
    /// Its bytes in a range of the data tier, if it has all of them.
    pub fn get(&self, offset: u64, len: usize) -> Option<&[u8]> {
        self.bytes.get(usize::try_from(offset.checked_sub(self.offset)?).ok()?..)?.get(..len)
    }

    /// Puts its bytes over what was read of the device at `offset`.
    pub fn overlay(&self, offset: u64, read: &mut [u8]) {
        let start = offset.max(self.offset);
        let end = (offset + read.len() as u64).min(self.offset + self.bytes.len() as u64);
        if start < end {
            let len = (end - start) as usize;
            read[(start - offset) as usize..][..len]
                .copy_from_slice(&self.bytes[(start - self.offset) as usize..][..len]);
        }
    }
}

/// What the data of a group still needs.
pub(crate) struct GroupData {
    pub(crate) deferred: Vec<Deferred>,
    /// Some was written already, and may be in the device's cache.
    pub(crate) needs_flush: bool,
}

/// One write to the data tier.
pub(crate) struct DataWrite {
    offset: u64,
    len: u64,
    sum: u64,
    deferred: Option<Deferred>,
}

impl DataWrite {
    pub(crate) fn of(offset: u64, bytes: &[u8]) -> DataWrite {
        DataWrite { offset, len: bytes.len() as u64, sum: xxh3_64(bytes), deferred: None }
    }

    /// The blocks that it covers.
    pub(crate) fn range(&self) -> Range<u64> {
        self.offset..self.offset + self.len.next_multiple_of(BLOCK)
    }

    fn meets(&self, ranges: &[Range<u64>]) -> bool {
        let own = self.range();
        ranges.iter().any(|range| range.start < own.end && own.start < range.end)
    }
}

/// The writes that replay may have to verify.
#[derive(Default)]
pub(crate) struct DataWrites {
    /// For the next group.
    next: Vec<DataWrite>,
    /// Of the group that is being written.
    writing: Vec<DataWrite>,
    /// Of the last durable group.
    last: Vec<DataWrite>,
}

impl DataWrites {
    /// Adds a completed write to the next group; `false` if its list is full.
    pub(crate) fn add(&mut self, write: DataWrite) -> bool {
        let has_room = self.next.len() < LISTED_MAX;
        self.next.extend(has_room.then_some(write));
        has_room
    }

    /// Whether the next group would take a write of so many bytes as a deferred one.
    pub(crate) fn can_defer(&self, len: usize) -> bool {
        len <= DEFERRED_MAX_BYTES && self.next.len() < DEFERRED_MAX
    }

    /// Adds a write to the next group, which is to issue it.
    pub(crate) fn defer(&mut self, write: DataWrite, bytes: &[u8]) {
        assert!(self.can_defer(bytes.len()), "the memory of deferred writes is bounded");
        let deferred = Some(Deferred { offset: write.offset, bytes: bytes.into() });
        self.next.push(DataWrite { deferred, ..write });
    }

    /// The deferred writes that meet a range. They don't overlap.
    pub(crate) fn deferred_in(&self, range: Range<u64>) -> Vec<Deferred> {
        let writes = [&self.writing, &self.next].into_iter().flat_map(|list| list.iter().take(DEFERRED_MAX));
        writes
            .filter(|write| write.meets(std::slice::from_ref(&range)))
            .filter_map(|write| write.deferred.clone())
            .collect()
    }

    /// Whether free ranges may be changed now. Writes to them that no group lists yet were never committed, and are dropped.
    pub(crate) fn release(&mut self, ranges: &[Range<u64>]) -> bool {
        self.next.retain(|write| !write.meets(ranges));
        !self.writing.iter().chain(&self.last).any(|write| write.meets(ranges))
    }

    /// Whether the last durable group lists any.
    pub(crate) fn is_pinned(&self) -> bool {
        !self.last.is_empty()
    }

    /// Appends the list to the group that is about to be written.
    pub(crate) fn list_in(&mut self, group: &mut Vec<u8>) {
        self.writing.append(&mut self.next);
        if !self.writing.is_empty() {
            let words = self.writing.iter().flat_map(|write| [write.offset, write.len, write.sum]);
            group.extend([self.writing.len() as u64].into_iter().chain(words).flat_map(u64::to_le_bytes));
        }
    }

    /// Of the group that is being written.
    pub(crate) fn of_group(&self) -> GroupData {
        let deferred = Vec::from_iter(self.writing.iter().filter_map(|write| write.deferred.clone()));
        GroupData { needs_flush: deferred.len() < self.writing.len(), deferred }
    }

    /// Notes that the group that was being written is durable.
    pub(crate) fn advance(&mut self) {
        self.last.clear();
        self.last.extend(self.writing.drain(..).map(|write| DataWrite { deferred: None, ..write }));
    }
}

/// The list behind the records of a group.
///
/// # Errors
/// `DF_INVAL`: it is cut off.
pub(crate) fn listed(behind: &[u8]) -> Result<Vec<DataWrite>> {
    let count = word(behind, 0);
    if count > 0 && (count > LISTED_MAX as u64 || behind.len() < 8 + count as usize * ENTRY_BYTES) {
        return Err(damaged("a list of data ends outside of its group"));
    }
    let entry = |at: usize| DataWrite {
        offset: word(behind, at),
        len: word(behind, at + 8),
        sum: word(behind, at + 16),
        deferred: None,
    };
    Ok((0..count as usize).map(|index| entry(8 + index * ENTRY_BYTES)).collect())
}

/// Whether all of these writes have reached the data tier.
///
/// # Errors
/// `IO`; `DF_INVAL`: one is outside of it.
pub(crate) async fn are_whole(data: &impl Media, writes: &[DataWrite]) -> Result<bool> {
    for write in writes {
        if !write.offset.is_multiple_of(BLOCK) || write.offset.saturating_add(write.len) > data.bytes() {
            return Err(damaged(format!("the log names {} bytes at {} of the data tier", write.len, write.offset)));
        }
        let stored = data.read(write.offset, write.len.next_multiple_of(BLOCK) as usize).await?;
        if !fits(write.sum, xxh3_64(&stored[..write.len as usize])) {
            return Ok(false);
        }
    }
    Ok(true)
}
