//! Bounds-checked access to stored bytes. Damage is an error, never a panic.

use super::address::Addr;
use daos_common::{Der, Result};

/// Read access to the arena, as committed or as a transaction sees it.
pub(crate) trait Mem {
    /// `len` bytes at `off`. A block that a transaction may have changed is viewed from its start.
    ///
    /// # Errors
    /// `DF_INVAL` when the range is outside the arena, so an offset read there is wrong.
    fn view(&self, off: u64, len: u64) -> Result<&[u8]>;

    /// As [`Mem::view`].
    ///
    /// # Errors
    /// As [`Mem::view`].
    #[inline(always)]
    fn at(&self, addr: Addr, len: u64) -> Result<&[u8]> {
        self.view(addr.get(), len)
    }

    /// The block at `off`, whose length its first bytes tell: at least those, with what follows, up to `most` bytes in all.
    ///
    /// # Errors
    /// `DF_INVAL`: nothing is there.
    fn view_up_to(&self, off: u64, most: u64) -> Result<&[u8]>;

    /// Has the processor fetch bytes that are soon read here and there, so that its misses overlap.
    fn prefetch(&self, _off: u64, _len: u64) {}
}

/// The error for something read in the arena that cannot be.
#[cold]
pub(crate) fn damaged(what: impl Into<String>) -> daos_common::Error {
    Der::DF_INVAL.err(format!("the store is damaged: {}; restore the target from its replicas", what.into()))
}

/// The little-endian word at byte `at` of `bytes`; 0 past the end.
#[inline]
pub(crate) fn word(bytes: &[u8], at: usize) -> u64 {
    match bytes.get(at..at + 8).and_then(|slice| slice.try_into().ok()) {
        Some(array) => u64::from_le_bytes(array),
        None => 0,
    }
}

/// Sets the little-endian word at byte `at`; nothing past the end.
#[inline]
pub(crate) fn set_word(bytes: &mut [u8], at: usize, value: u64) {
    if let Some(slice) = bytes.get_mut(at..at + 8) {
        slice.copy_from_slice(&value.to_le_bytes());
    }
}
