//! Locked ranges, and when they conflict.

use daos_common::ObjectId;
use serde::{Deserialize, Serialize};

/// Bytes that are locked in one mode.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Range {
    /// The first byte.
    pub first: u64,
    /// The last byte.
    pub last: u64,
    /// Otherwise shared.
    pub exclusive: bool,
}

impl Range {
    /// The range that conflicts with every other.
    pub const ALL: Range = Range { first: 0, last: u64::MAX, exclusive: true };

    /// Whether different holders can't have both.
    pub fn conflicts_with(self, other: Range) -> bool {
        self.first <= other.last && other.first <= self.last && (self.exclusive || other.exclusive)
    }
}

/// A lock in a table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// What is locked. Entries are sorted by it.
    pub range: Range,
    /// The object whose heartbeats keep it valid.
    pub session: ObjectId,
    /// Its name within the session. A number that is never used again; for releases up to 0.3, the lock's owner.
    pub tag: u64,
    /// For releases up to 0.3, the owner's process; otherwise 0.
    pub pid: u32,
}

/// The smallest shared and exclusive ranges that include some locks. What conflicts with one of those, conflicts with one of these.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Bounds {
    shared: Option<Range>,
    exclusive: Option<Range>,
}

impl Bounds {
    pub(crate) fn of(ranges: impl Iterator<Item = Range>) -> Bounds {
        let mut bounds = Bounds::default();
        for range in ranges {
            let bound = if range.exclusive { &mut bounds.exclusive } else { &mut bounds.shared }.get_or_insert(range);
            bound.first = bound.first.min(range.first);
            bound.last = bound.last.max(range.last);
        }
        bounds
    }

    pub(crate) fn ranges(self) -> impl Iterator<Item = Range> {
        self.shared.into_iter().chain(self.exclusive)
    }
}
