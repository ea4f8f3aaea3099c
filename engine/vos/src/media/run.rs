//! A run of allocation units on one of the two tiers, and the reserve that an allocation may draw on.

use super::priority::Priority;
use crate::types::TierBytes;

/// The arena's unit of space.
pub(crate) const UNIT: u64 = 16;
/// The data tier's unit of space.
pub(crate) const BLOB_UNIT: u64 = 4096;

/// Where space is taken.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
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
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Run {
    pub(crate) tier: Tier,
    pub(crate) unit: u64,
    pub(crate) units: u64,
}

impl Run {
    /// The unit behind its last.
    pub(crate) fn end(self) -> u64 {
        self.unit.saturating_add(self.units)
    }

    pub(crate) fn add_to(self, total: &mut TierBytes) {
        let bytes = if self.tier == Tier::Arena { &mut total.arena } else { &mut total.blob };
        *bytes = bytes.saturating_add(self.bytes());
    }

    /// Byte offset of its first unit.
    pub(crate) fn offset(self) -> u64 {
        self.unit * self.tier.unit()
    }

    pub(crate) fn bytes(self) -> u64 {
        self.units.saturating_mul(self.tier.unit())
    }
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
