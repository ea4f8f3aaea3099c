//! Memory that controllers can reach.
//!
//! SPDK gets all its memory when it starts. Buffers may take only a budget of that, so that a channel can always be opened. A buffer beyond
//! the budget is ordinary memory, and its requests go through [`Bounce`] buffers, which are set aside at the start.

use super::sys;
use crate::BLOCK;
use daos_common::{Der, Result};
use std::ptr::{NonNull, null_mut};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

pub(super) const BOUNCE_BYTES: usize = 256 << 10;
const BOUNCE_BUFFERS: usize = 32;
/// What SPDK's allocator loses in front of each aligned allocation.
const OVERHEAD_BYTES: usize = BLOCK as usize;

static IS_STARTED: AtomicBool = AtomicBool::new(false);
static BUDGET_LEFT: AtomicUsize = AtomicUsize::new(0);
static FREE_BOUNCES: Mutex<Vec<Memory>> = Mutex::new(Vec::new());

#[cfg(test)]
thread_local! {
    pub(crate) static BOUNCES_TAKEN: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

struct Memory(NonNull<u8>);

// SAFETY: plain memory with one owner.
unsafe impl Send for Memory {}

/// SPDK must have been started.
fn allocate_unbudgeted(bytes: usize) -> Option<NonNull<u8>> {
    // SAFETY: a size and an alignment.
    NonNull::new(unsafe { sys::spdk_dma_zmalloc(bytes, BLOCK as usize, null_mut()) }.cast())
}

/// Sets the bounce buffers aside, and opens the budget.
pub(super) fn start(budget_bytes: usize) -> Result<()> {
    let buffers: Option<Vec<_>> = (0..BOUNCE_BUFFERS).map(|_| allocate_unbudgeted(BOUNCE_BYTES).map(Memory)).collect();
    *FREE_BOUNCES.lock().unwrap_or_else(PoisonError::into_inner) =
        buffers.ok_or_else(|| Der::NOMEM.err("SPDK: no memory for bounce buffers"))?;
    BUDGET_LEFT.store(budget_bytes, Ordering::Release);
    IS_STARTED.store(true, Ordering::Release);
    Ok(())
}

pub(crate) fn is_started() -> bool {
    IS_STARTED.load(Ordering::Acquire)
}

/// Zeroed memory, if SPDK runs and the budget has room.
pub(crate) fn allocate(bytes: usize) -> Option<NonNull<u8>> {
    let cost = bytes + OVERHEAD_BYTES;
    BUDGET_LEFT.try_update(Ordering::AcqRel, Ordering::Acquire, |left| left.checked_sub(cost)).ok()?;
    let memory = allocate_unbudgeted(bytes);
    if memory.is_none() {
        BUDGET_LEFT.fetch_add(cost, Ordering::AcqRel);
    }
    memory
}

/// # Safety
/// The memory came from [`allocate`] with this size, and nobody uses it any more.
pub(crate) unsafe fn free(memory: NonNull<u8>, bytes: usize) {
    // SAFETY: the caller's promise.
    unsafe { sys::spdk_dma_free(memory.as_ptr().cast()) };
    BUDGET_LEFT.fetch_add(bytes + OVERHEAD_BYTES, Ordering::AcqRel);
}

/// A buffer of [`BOUNCE_BYTES`].
pub(super) struct Bounce(NonNull<u8>);

// SAFETY: as `Memory`.
unsafe impl Send for Bounce {}

impl Bounce {
    /// `None` while all are in use.
    pub(super) fn take() -> Option<Bounce> {
        #[cfg(test)]
        BOUNCES_TAKEN.set(BOUNCES_TAKEN.get() + 1);
        FREE_BOUNCES.lock().unwrap_or_else(PoisonError::into_inner).pop().map(|memory| Bounce(memory.0))
    }

    pub(super) fn address(&self) -> *mut u8 {
        self.0.as_ptr()
    }
}

impl Drop for Bounce {
    fn drop(&mut self) {
        FREE_BOUNCES.lock().unwrap_or_else(PoisonError::into_inner).push(Memory(self.0));
    }
}
