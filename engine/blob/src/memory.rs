//! Memory aligned for O_DIRECT, kept for reuse.
//!
//! Buffers come in powers of two from 4 KiB. The pool keeps the memory of returned buffers up to [`KEPT_BYTES_MAX`]; what
//! it has kept once stays its own, lent or on the shelf of its size, so that the kernel can be told of it for good. Beyond
//! that memory goes back to the system.

use crate::BLOCK;
use std::alloc::{Layout, alloc_zeroed, dealloc, handle_alloc_error};
use std::cell::RefCell;
use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;
use std::rc::Rc;

/// Most bytes one ring's pool keeps for reuse, those in use among them.
pub const KEPT_BYTES_MAX: usize = 64 << 20;

/// Largest buffer worth keeping.
const KEPT_BUFFER_MAX: usize = 8 << 20;

/// One thread's shelves.
#[derive(Default)]
pub(crate) struct Pool {
    shelves: RefCell<Shelves>,
    /// It takes memory that SPDK's drives can reach, if SPDK runs.
    wants_dma: bool,
}

#[derive(Default)]
struct Shelves {
    /// By power of two above one block.
    by_size: Vec<Vec<Region>>,
    /// Bytes of all regions that are the pool's own.
    own: usize,
}

/// Owned aligned memory, initialised.
struct Region {
    start: NonNull<u8>,
    layout: Layout,
    /// The pool keeps it.
    is_own: bool,
    /// Its place among the buffers that the ring's kernel side knows; None inside: it could not be told.
    place: Option<Option<u16>>,
    source: Source,
}

#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "spdk"), allow(dead_code))]
enum Source {
    Heap,
    /// SPDK's memory, which its drives can reach.
    Dma,
    /// From the heap, since SPDK's memory was short. It isn't kept, so that copying ends with the shortage.
    Substitute,
}

impl Region {
    fn new(bytes: usize, wants_dma: bool) -> Region {
        let Ok(layout) = Layout::from_size_align(bytes, BLOCK as usize) else {
            // More than the address space; no caller gets here with a length checked against a device.
            handle_alloc_error(Layout::new::<[u8; 4096]>());
        };
        let source = match wants_dma {
            #[cfg(feature = "spdk")]
            true if crate::spdk::dma::is_started() => match crate::spdk::dma::allocate(bytes) {
                Some(start) => return Region { start, layout, is_own: false, place: None, source: Source::Dma },
                None => Source::Substitute,
            },
            _ => Source::Heap,
        };
        // SAFETY: `layout` is not of size zero: sizes are at least one block.
        let start = NonNull::new(unsafe { alloc_zeroed(layout) });
        let Some(start) = start else { handle_alloc_error(layout) };
        Region { start, layout, is_own: false, place: None, source }
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        #[cfg(feature = "spdk")]
        if self.source == Source::Dma {
            // SAFETY: it came from there and is freed once, here.
            return unsafe { crate::spdk::dma::free(self.start, self.layout.size()) };
        }
        // SAFETY: `start` came from `alloc_zeroed` with this layout and is freed once, here.
        unsafe { dealloc(self.start.as_ptr(), self.layout) }
    }
}

/// Memory aligned for O_DIRECT, from a ring's pool, returned to it on drop.
///
/// Its length is what was asked for; its capacity is a multiple of 4096. A fresh buffer's bytes are unspecified
/// (zeros or what an earlier buffer held).
pub struct Buffer {
    /// Always there until drop.
    region: Option<Region>,
    length: usize,
    pool: Rc<Pool>,
}

impl Pool {
    pub(crate) fn of_ring() -> Pool {
        Pool { wants_dma: true, ..Pool::default() }
    }

    /// A buffer of `bytes`.
    pub(crate) fn buffer(self: &Rc<Pool>, bytes: usize) -> Buffer {
        let capacity = bytes.max(BLOCK as usize);
        let capacity = match capacity <= KEPT_BUFFER_MAX {
            true => capacity.next_power_of_two(),
            false => capacity.next_multiple_of(BLOCK as usize),
        };
        let take = || self.shelves.borrow_mut().by_size.get_mut(shelf_of(capacity)).and_then(Vec::pop);
        let kept = (capacity <= KEPT_BUFFER_MAX).then(take).flatten();
        let region = kept.unwrap_or_else(|| Region::new(capacity, self.wants_dma));
        Buffer { region: Some(region), length: bytes, pool: Rc::clone(self) }
    }

    /// Bytes the pool keeps.
    #[cfg(test)]
    pub(crate) fn own(&self) -> usize {
        self.shelves.borrow().own
    }

    fn take_back(&self, mut region: Region) {
        let bytes = region.layout.size();
        let mut shelves = self.shelves.borrow_mut();
        if !region.is_own {
            if region.source == Source::Substitute || bytes > KEPT_BUFFER_MAX || shelves.own + bytes > KEPT_BYTES_MAX {
                return;
            }
            shelves.own += bytes;
            region.is_own = true;
        }
        let shelf = shelf_of(bytes);
        if shelves.by_size.len() <= shelf {
            shelves.by_size.resize_with(shelf + 1, Vec::new);
        }
        shelves.by_size[shelf].push(region);
    }
}

/// Zeroed aligned memory, at least `bytes`, a multiple of a block.
pub(crate) fn aligned(bytes: usize) -> Buffer {
    // A pool of its own, so the memory is fresh.
    Rc::new(Pool::default()).buffer(bytes.next_multiple_of(BLOCK as usize))
}

fn shelf_of(capacity: usize) -> usize {
    (capacity / BLOCK as usize).trailing_zeros() as usize
}

impl Buffer {
    /// Bytes it could hold.
    pub fn capacity(&self) -> usize {
        self.region.as_ref().map_or(0, |region| region.layout.size())
    }

    /// Changes its length; bytes that come in are unspecified. Lengths above the capacity are cut to it.
    pub fn set_len(&mut self, length: usize) {
        self.length = length.min(self.capacity());
    }

    /// Its place among the buffers that the kernel knows, if it has one.
    pub(crate) fn place(&self) -> Option<u16> {
        self.region.as_ref().and_then(|region| region.place).flatten()
    }

    /// Whether SPDK's drives can reach it.
    #[cfg(feature = "spdk")]
    pub(crate) fn is_dma(&self) -> bool {
        self.region.as_ref().is_some_and(|region| region.source == Source::Dma)
    }

    /// Has `register` tell the kernel of the whole region, at most once and only when the pool keeps it: it never frees
    /// that memory while its ring lives.
    pub(crate) fn register(&mut self, register: impl FnOnce(*mut u8, usize) -> Option<u16>) {
        if let Some(region) = self.region.as_mut().filter(|region| region.is_own && region.place.is_none()) {
            region.place = Some(register(region.start.as_ptr(), region.layout.size()));
        }
    }

    /// Makes the length a multiple of 4096, with zeros for what comes in.
    pub(crate) fn pad(&mut self) {
        let end = self.length;
        self.set_len(end.next_multiple_of(BLOCK as usize));
        self[end..].fill(0);
    }

    /// Where its memory is. Stays put however the buffer moves.
    pub(crate) fn address(&self) -> *mut u8 {
        self.region.as_ref().map_or(std::ptr::null_mut(), |region| region.start.as_ptr())
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.region {
            // SAFETY: the region is initialised memory of at least `length` bytes that this buffer alone owns. While
            // the kernel may write to it, the ring holds the buffer and gives out no reference.
            Some(region) => unsafe { std::slice::from_raw_parts(region.start.as_ptr(), self.length) },
            None => &[],
        }
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        match &self.region {
            // SAFETY: as for `deref`, and `&mut self` makes the borrow exclusive.
            Some(region) => unsafe { std::slice::from_raw_parts_mut(region.start.as_ptr(), self.length) },
            None => &mut [],
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if let Some(region) = self.region.take() {
            self.pool.take_back(region);
        }
    }
}

impl std::fmt::Debug for Buffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Buffer({} of {} bytes)", self.length, self.capacity())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: buffers are aligned, come back to the shelf, and what the pool keeps stays bounded and is registered once.
    #[test]
    fn reuse_and_bound() {
        let pool = Rc::new(Pool::default());
        let mut one = pool.buffer(5000);
        assert_eq!((one.len(), one.capacity(), one.address() as usize % 4096), (5000, 8192, 0));
        one.fill(7);
        one.pad();
        assert_eq!((one.len(), one[4999], one[5000], one[8191]), (8192, 7, 0, 0));
        let address = one.address();
        drop(one);
        assert_eq!(pool.own(), 8192);
        let mut again = pool.buffer(8000);
        assert_eq!((again.address(), again.place()), (address, None));
        again.register(|start, bytes| (start == address && bytes == 8192).then_some(3));
        again.register(|_, _| Some(4));
        assert_eq!(again.place(), Some(3));
        drop(again);
        assert_eq!(pool.buffer(8192).place(), Some(3));
        let mut fresh = pool.buffer(4096);
        fresh.register(|_, _| Some(5));
        assert_eq!(fresh.place(), None, "the pool may yet free it");
        assert_eq!((pool.buffer(0).capacity(), pool.buffer(9 << 20).capacity()), (4096, 9 << 20));
        assert_eq!(pool.buffer((8 << 20) + 8192).capacity(), (8 << 20) + 8192, "no shelf has such sizes");
        let many: Vec<Buffer> = (0..20).map(|_| pool.buffer(8 << 20)).collect();
        drop(many);
        assert!(pool.own() <= KEPT_BYTES_MAX);
    }
}
