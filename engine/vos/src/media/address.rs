//! Typed offsets of the two tiers.

use super::bytes::damaged;
use super::run::{BLOB_UNIT, Run, Tier, UNIT};
use daos_common::Result;
use std::fmt;
use std::num::NonZeroU64;

/// A byte offset in the arena. The header is at 0, so a stored 0 is a null pointer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Addr(NonZeroU64);

impl Addr {
    /// Decodes a pointer that may be null.
    pub(crate) const fn new(word: u64) -> Option<Addr> {
        match NonZeroU64::new(word) {
            Some(offset) => Some(Addr(offset)),
            None => None,
        }
    }

    /// Decodes a pointer.
    ///
    /// # Errors
    /// `DF_INVAL`: it is null.
    #[inline]
    pub(crate) fn decode(word: u64) -> Result<Addr> {
        Addr::new(word).ok_or_else(|| damaged("a null pointer"))
    }

    /// Encodes a pointer that may be null.
    pub(crate) fn encode(addr: Option<Addr>) -> u64 {
        addr.map_or(0, Addr::get)
    }

    pub(crate) fn get(self) -> u64 {
        self.0.get()
    }

    #[must_use]
    pub(crate) fn plus(self, bytes: u64) -> Addr {
        Addr(self.0.saturating_add(bytes))
    }

    /// The allocation units that hold `len` bytes from here.
    pub(crate) fn run(self, len: u64) -> Run {
        Run {
            tier: Tier::Arena,
            unit: self.get() / UNIT,
            units: (self.get() % UNIT).saturating_add(len).div_ceil(UNIT),
        }
    }
}

impl fmt::Display for Addr {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

/// A byte offset on the data tier, or in the address space of its [scattered allocations](super::scatter).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct BlobAddr(pub(crate) u64);

impl BlobAddr {
    /// The allocation units that hold `len` bytes from here.
    pub(crate) fn run(self, len: u64) -> Run {
        let units = (self.0 % BLOB_UNIT).saturating_add(len).div_ceil(BLOB_UNIT);
        Run { tier: Tier::Blob, unit: self.0 / BLOB_UNIT, units }
    }
}
