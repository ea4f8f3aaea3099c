//! Writes to the data tier that become durable together with a group of the log, so that an update costs one flush and not two in a row.
//!
//! Such a write has completed, without a flush, before the record that names it is appended. The next group lists it with a checksum and
//! counts as durable only when the data tier is flushed as well. After a crash only the last group can lack its data; replay verifies
//! that group's list, and drops the group if something is missing. None of its records was acknowledged then.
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
use xxhash_rust::xxh3::xxh3_64;

/// Most writes that a group lists: they fit into one block.
const LISTED_MAX: usize = 160;
const ENTRY_BYTES: usize = 24;

/// One write to the data tier.
#[derive(Clone, Copy)]
pub(crate) struct DataWrite {
    offset: u64,
    len: u64,
    sum: u64,
}

impl DataWrite {
    pub(crate) fn of(offset: u64, bytes: &[u8]) -> DataWrite {
        DataWrite { offset, len: bytes.len() as u64, sum: xxh3_64(bytes) }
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

    /// Whether free ranges may be changed now. Writes to them that no group lists yet were never committed, and are dropped.
    pub(crate) fn release(&mut self, ranges: &[Range<u64>]) -> bool {
        self.next.retain(|write| !write.meets(ranges));
        !self.writing.iter().chain(&self.last).any(|write| write.meets(ranges))
    }

    /// Whether the last durable group lists any.
    pub(crate) fn is_pinned(&self) -> bool {
        !self.last.is_empty()
    }

    /// Appends the list to the group that is about to be written; whether there is one.
    pub(crate) fn list_in(&mut self, group: &mut Vec<u8>) -> bool {
        self.writing.append(&mut self.next);
        if !self.writing.is_empty() {
            let words = self.writing.iter().flat_map(|write| [write.offset, write.len, write.sum]);
            group.extend([self.writing.len() as u64].into_iter().chain(words).flat_map(u64::to_le_bytes));
        }
        !self.writing.is_empty()
    }

    /// Notes that the group that was being written is durable.
    pub(crate) fn advance(&mut self) {
        self.last.clear();
        self.last.append(&mut self.writing);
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
    let entry =
        |at: usize| DataWrite { offset: word(behind, at), len: word(behind, at + 8), sum: word(behind, at + 16) };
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
