//! A run of allocation units on one of the two tiers, and the reserve that an allocation may draw on.

use super::arena::format::{BLOB_UNIT, UNIT};
use super::priority::Priority;

/// Where space is taken.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tier {
    Arena,
    Blob,
}

impl Tier {
    /// Bytes of a unit.
    pub(crate) fn unit(self) -> u64 {
        match self {
            Tier::Arena => UNIT,
            Tier::Blob => BLOB_UNIT,
        }
    }
}

/// A run of units of a tier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Run {
    pub(crate) tier: Tier,
    pub(crate) unit: u64,
    pub(crate) units: u64,
}

/// How much of the arena's free space a transaction may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Room {
    /// All but what is kept for the others.
    Ordinary,
    /// The reserve for rebuilds, too: for them, and for what the store does by itself.
    Rebuild,
    /// An eighth of what is kept, too.
    ObjectTable,
    /// 14/32 of it.
    Cleanup,
    /// 15/32 of it.
    Lock,
    /// Half of what is kept, too: for punches, so that data can be removed from a full store.
    Punch,
    /// All: for what frees space, and for what was promised to succeed.
    Kept,
}

impl From<Priority> for Room {
    fn from(priority: Priority) -> Room {
        match priority {
            Priority::Data => Room::Ordinary,
            Priority::ObjectTable => Room::ObjectTable,
            Priority::Cleanup => Room::Cleanup,
            Priority::Lock => Room::Lock,
            Priority::Punch => Room::Punch,
        }
    }
}
