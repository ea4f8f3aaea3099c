//! Bounce buffers: registered memory of our own that data is copied through.
//!
//! They stand in for memory that can't be registered (DAX), that is too small to be worth a registration, or that a peer might still
//! write to after a transfer was given up. Sizes are powers of two. A pool keeps up to [`IDLE_BYTES_MAX`] registered for reuse; how much
//! is in use is bounded by its callers (an engine's admission control).

use super::registration::{Domain, Registration};
use daos_common::{Der, Result};
use libfabric_sys as lf;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ptr::NonNull;
use std::rc::Rc;

const SMALLEST_BYTES: usize = 32 << 10;
const IDLE_BYTES_MAX: usize = 32 << 20;
/// Buffers of transfers that were given up, whose addresses aren't used again. They take no memory.
const QUARANTINED_MAX: usize = 4096;

/// Anonymous pages.
struct Pages {
    start: NonNull<u8>,
    len: usize,
}

impl Pages {
    fn new(len: usize) -> Result<Pages> {
        let (protection, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: a new mapping, anywhere.
        let start = unsafe { libc::mmap(std::ptr::null_mut(), len, protection, flags, -1, 0) };
        let start = NonNull::new(start.cast()).filter(|_| start != libc::MAP_FAILED);
        Ok(Pages {
            start: start.ok_or_else(|| Der::NOMEM.err(format!("no memory for a bounce buffer of {len} bytes")))?,
            len,
        })
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        // SAFETY: mapped in `new`, and not used any more.
        unsafe { libc::munmap(self.start.as_ptr().cast(), self.len) };
    }
}

/// One buffer. Dropping it frees it.
pub(crate) struct Bounce {
    // Closed before the pages go.
    pub(crate) registration: Registration,
    pages: Pages,
}

impl Bounce {
    /// Its first byte.
    pub(crate) fn start(&self) -> *mut u8 {
        self.pages.start.as_ptr()
    }
}

/// Buffers that are registered for one kind of access.
pub(crate) struct BouncePool {
    domain: Rc<Domain>,
    access: u64,
    /// By the logarithm of their size.
    idle: RefCell<[Vec<Bounce>; usize::BITS as usize]>,
    idle_bytes: Cell<usize>,
    quarantined: RefCell<VecDeque<(Option<Registration>, Pages)>>,
}

impl BouncePool {
    pub(crate) fn new(domain: &Rc<Domain>, access: u64) -> BouncePool {
        let idle = RefCell::new(std::array::from_fn(|_| Vec::new()));
        BouncePool { domain: domain.clone(), access, idle, idle_bytes: Cell::new(0), quarantined: RefCell::default() }
    }

    /// A buffer of at least `len` bytes, with any content.
    ///
    /// # Errors
    /// `NOMEM`; as [`Domain::register`].
    pub(crate) fn take(&self, len: usize) -> Result<Bounce> {
        // One that is too large to be kept needn't fit others.
        let size = if len > IDLE_BYTES_MAX { len } else { len.max(SMALLEST_BYTES).next_power_of_two() };
        if let Some(buffer) = self.idle.borrow_mut()[size.ilog2() as usize].pop_if(|idle| idle.pages.len == size) {
            self.idle_bytes.set(self.idle_bytes.get() - size);
            return Ok(buffer);
        }
        let pages = Pages::new(size)?;
        Ok(Bounce { registration: self.domain.register(pages.start.as_ptr(), size, self.access)?, pages })
    }

    /// Takes back a buffer that no operation uses any more.
    pub(crate) fn give_back(&self, buffer: Bounce) {
        let size = buffer.pages.len;
        if self.idle_bytes.get() + size <= IDLE_BYTES_MAX {
            self.idle_bytes.set(self.idle_bytes.get() + size);
            self.idle.borrow_mut()[size.ilog2() as usize].push(buffer);
        }
    }

    /// Takes back a buffer that a peer may still write to. Its pages are freed and its addresses stay mapped, so a late write lands
    /// in nothing that is ever read.
    pub(crate) fn quarantine(&self, buffer: Bounce) {
        let Bounce { registration, pages } = buffer;
        // The shm provider never ends a write to an unknown key. A registration that pins no pages costs nothing to keep.
        let registration = (!self.domain.wants(lf::LF_MR_ALLOCATED)).then_some(registration);
        // SAFETY: our own mapping, whose content nobody needs.
        unsafe { libc::madvise(pages.start.as_ptr().cast(), pages.len, libc::MADV_DONTNEED) };
        let mut quarantined = self.quarantined.borrow_mut();
        if quarantined.len() == QUARANTINED_MAX {
            quarantined.pop_front();
        }
        quarantined.push_back((registration, pages));
    }
}

impl Drop for BouncePool {
    fn drop(&mut self) {
        // Over shared memory a peer writes by address, whether the endpoint is open or not.
        self.quarantined.take().into_iter().for_each(|(_, pages)| std::mem::forget(pages));
    }
}
