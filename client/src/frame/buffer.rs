//! Buffers for frames, reused within a thread: zeroing a new one costs a third of what encrypting it does.

use daos_common::{Der, Result};
use std::cell::RefCell;
use std::ops::{Deref, DerefMut};

/// Bytes of unused buffers that a thread keeps.
const KEPT_BYTES_MAX: usize = 64 << 20;
/// Smaller ones are cheap to make.
const KEPT_BYTES_MIN: usize = 64 << 10;

thread_local! {
    static KEPT: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// A buffer that may hold what an earlier user left in it.
pub(crate) struct Buffer {
    bytes: Vec<u8>,
    len: usize,
}

impl Buffer {
    /// # Errors
    /// `NOMEM`.
    pub(crate) fn of(len: usize) -> Result<Buffer> {
        let kept = if len < KEPT_BYTES_MIN { None } else { KEPT.try_with(|kept| kept.borrow_mut().pop()).ok() };
        let mut bytes = kept.flatten().unwrap_or_default();
        if let Some(more) = len.checked_sub(bytes.len()) {
            bytes.try_reserve_exact(more).map_err(|_| Der::NOMEM.err(format!("a buffer of {len} bytes for frames")))?;
            bytes.resize(len, 0);
        }
        Ok(Buffer { bytes, len })
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[..self.len]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.bytes.len() < KEPT_BYTES_MIN {
            return;
        }
        // A thread that is ending keeps nothing.
        let _ = KEPT.try_with(|kept| {
            let mut kept = kept.borrow_mut();
            if kept.iter().map(Vec::len).sum::<usize>() + self.bytes.len() <= KEPT_BYTES_MAX {
                kept.push(std::mem::take(&mut self.bytes));
            }
        });
    }
}
