//! Admission of proposals by space. Only the leader refuses: a follower stores whatever it is sent.
//!
//! | a proposal that | passes until the records fill |
//! |---|---|
//! | adds more than [`SMALL_BYTES`] | 7/8 of the limit |
//! | adds less | 1/512 more |
//! | opens a handle, which a removal needs | 15/16, or [`HANDLE_BYTES`] more than the leader found |
//! | adds nothing, or is critical | always |
//!
//! The limit is `DAOS_MD_CAP`, or the capacity of a replica whose file can't grow that far.

use super::types::{Image, Writes, record_bytes};
use daos_common::{Der, Result};
use daos_failpoints::planted::{self, Bug};

/// Growth that may use the reserve.
const SMALL_BYTES: u64 = 256;

/// Space for handles in a store that is over its limit, as after that was lowered.
const HANDLE_BYTES: u64 = 64 << 10;

/// How far a proposal may use the reserve.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    Ordinary,
    Handle,
    Critical,
}

/// The space of a service.
#[derive(Clone, Copy)]
pub(super) struct Space {
    /// The records, and what pending proposals add.
    pub used_bytes: u64,
    pub limit_bytes: u64,
    /// The records when this leader took over.
    pub inherited_bytes: u64,
}

impl Space {
    /// What records may take outside the reserve.
    pub fn usable_bytes(self) -> u64 {
        self.limit_bytes / 8 * 7
    }

    /// Returns an upper bound of what `writes` add to `image`, or `NOSPACE`.
    pub fn admit(self, image: &Image, writes: &Writes, priority: Priority) -> Result<u64> {
        let added: u64 = writes.list.iter().filter_map(|(key, value)| Some(record_bytes(key, value.as_ref()?))).sum();
        let mut growth = added;
        for (key, _) in writes.list.iter() {
            if growth == 0 {
                break;
            }
            growth = growth.saturating_sub(image.bytes_of(key));
        }
        let allowed_bytes = match priority {
            _ if planted::is(Bug::NoReserveForRemovals) => self.usable_bytes().saturating_sub(writes.bytes),
            _ if growth == 0 => u64::MAX,
            Priority::Critical => u64::MAX,
            Priority::Handle => (self.limit_bytes / 16 * 15).max(self.inherited_bytes + HANDLE_BYTES),
            Priority::Ordinary if growth <= SMALL_BYTES => self.usable_bytes() + self.limit_bytes / 512,
            Priority::Ordinary => self.usable_bytes(),
        };
        if self.used_bytes + growth > allowed_bytes {
            return Err(Der::NOSPACE.err(format!(
                "the pool service's records take {} of {allowed_bytes} bytes, so {growth} more don't fit; remove containers, \
                 attributes or handles, or raise DAOS_MD_CAP (see `dmg system health`)",
                self.used_bytes
            )));
        }
        Ok(growth)
    }
}
