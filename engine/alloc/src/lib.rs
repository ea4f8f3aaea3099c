//! The global allocator of a program that links this crate: each thread keeps the small blocks that it frees, in a list for each size.
//!
//! A transaction allocates some dozen blocks, always of the same sizes. Rust tells the size when it frees one, so that costs a fifth of
//! what it does in malloc. All blocks come from malloc and return to it, so its tuning, trimming and tools still apply.
//! With `DAOS_NO_ALLOC_CACHE` in the environment nothing is kept, so that such a tool sees every allocation.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ffi::c_void;
use std::ptr::{dangling, null_mut};
use std::sync::OnceLock;

/// The step between sizes, and the alignment of blocks.
const STEP: usize = 16;
const CLASSES: usize = 1024;
/// A cache that reaches this size is emptied, so it follows the workload.
const CACHED_MAX_BYTES: usize = 2 << 20;

/// Blocks of one size.
#[derive(Clone, Copy)]
struct Class(usize);

impl Class {
    /// Sizes are those that malloc rounds to anyway: 8 more than a multiple of the step.
    #[inline]
    fn of(layout: Layout) -> Option<Class> {
        let index = (layout.size() + 7) / STEP;
        (index < CLASSES && layout.align() <= STEP).then_some(Class(index))
    }

    fn bytes(self) -> usize {
        self.0 * STEP + 8
    }
}

struct Cache {
    /// Free blocks, linked through their first word.
    lists: [Cell<*mut u8>; CLASSES],
    /// Bytes that it still takes; none until the end of its thread is provided for.
    room: Cell<usize>,
    has_ended: Cell<bool>,
}

thread_local! {
    static CACHE: Cache = const { Cache { lists: [const { Cell::new(null_mut()) }; CLASSES], room: Cell::new(0), has_ended: Cell::new(false) } };
}

impl Cache {
    #[inline]
    fn pop(&self, class: Class) -> Option<*mut u8> {
        let block = Some(self.lists[class.0].get()).filter(|block| !block.is_null())?;
        // SAFETY: a block in a list belongs to the cache, and begins with its link.
        self.lists[class.0].set(unsafe { block.cast::<*mut u8>().read() });
        self.room.set(self.room.get() + class.bytes());
        Some(block)
    }

    /// Gives all blocks back, and has that done again when the thread ends.
    fn reset(&self) {
        static KEY: OnceLock<Option<libc::pthread_key_t>> = OnceLock::new();
        for block in (0..CLASSES).flat_map(|index| std::iter::from_fn(move || self.pop(Class(index)))) {
            // SAFETY: it is from malloc, and was the cache's.
            unsafe { libc::free(block.cast()) };
        }
        let key = KEY.get_or_init(create_key);
        // SAFETY: the key exists, and its value is never read.
        let goes_on =
            !self.has_ended.get() && key.is_some_and(|key| unsafe { libc::pthread_setspecific(key, dangling()) } == 0);
        self.has_ended.set(!goes_on);
        self.room.set(if goes_on { CACHED_MAX_BYTES } else { 0 });
    }

    /// Frees a block that there is no room for.
    ///
    /// # Safety
    /// It is from malloc, and not used again.
    #[cold]
    #[inline(never)]
    unsafe fn overflow(&self, block: *mut u8) {
        // SAFETY: the caller's.
        unsafe { libc::free(block.cast()) };
        if !self.has_ended.get() {
            self.reset();
        }
    }
}

/// The key whose destructor empties a thread's cache; without one, no thread has a cache. Unlike a thread-local with a destructor, a key
/// never calls this allocator.
fn create_key() -> Option<libc::pthread_key_t> {
    // SAFETY: a NUL-terminated name. The value is not read.
    if !unsafe { libc::getenv(c"DAOS_NO_ALLOC_CACHE".as_ptr()) }.is_null() {
        return None;
    }
    let mut key = 0;
    // SAFETY: `key` is writable.
    (unsafe { libc::pthread_key_create(&mut key, Some(end_thread)) } == 0).then_some(key)
}

extern "C" fn end_thread(_: *mut c_void) {
    CACHE.with(|cache| {
        cache.has_ended.set(true);
        cache.reset();
    });
}

struct Allocator;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

// SAFETY: a layout with a class gets a block of malloc with the size of that class, which is aligned to `STEP` on 64-bit Linux. A block is
// in at most one list, and only while it is free. All other layouts go to `System`.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match Class::of(layout) {
            Some(class) => {
                // SAFETY: any size may be asked for.
                CACHE.with(|cache| cache.pop(class)).unwrap_or_else(|| unsafe { libc::malloc(class.bytes()).cast() })
            }
            // SAFETY: the caller's.
            None => unsafe { System.alloc(layout) },
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's.
        let Some(class) = Class::of(layout) else { return unsafe { System.dealloc(block, layout) } };
        CACHE.with(|cache| {
            let Some(room) = cache.room.get().checked_sub(class.bytes()) else {
                // SAFETY: the caller gives the block up.
                return unsafe { cache.overflow(block) };
            };
            cache.room.set(room);
            // SAFETY: the same; it has at least 8 bytes, and is aligned.
            unsafe { block.cast::<*mut u8>().write(cache.lists[class.0].replace(block)) };
        });
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's; a new block has the size of its layout.
        unsafe {
            if Class::of(layout).is_none() {
                return System.alloc_zeroed(layout);
            }
            let block = self.alloc(layout);
            if !block.is_null() {
                block.write_bytes(0, layout.size());
            }
            block
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: the caller's, which includes that the new layout is valid. Both blocks have the bytes that are copied.
        unsafe {
            let wanted = Layout::from_size_align_unchecked(bytes, layout.align());
            if Class::of(layout).or(Class::of(wanted)).is_none() {
                return System.realloc(block, layout, bytes);
            }
            let new = self.alloc(wanted);
            if !new.is_null() {
                new.copy_from_nonoverlapping(block, bytes.min(layout.size()));
                self.dealloc(block, layout);
            }
            new
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: blocks of all sizes keep their contents while they and others grow, shrink and are reused, and zeroed ones are zero.
    #[test]
    fn contents_are_kept() {
        let mut all = vec![Vec::new(); 251];
        for step in 0..100_000usize {
            let (at, bytes) = (step % all.len(), step * step % if step % 3 == 0 { 20_011 } else { 97 });
            assert!(vec![0u8; bytes] == [0; 20_011][..bytes]);
            all[at].truncate(bytes);
            let missing = bytes - all[at].len();
            all[at].extend_from_slice(&vec![at as u8; missing]);
            all[at].shrink_to_fit();
            assert!(all[at] == vec![at as u8; bytes], "step {step}");
        }
    }

    /// Aim: a thread keeps a bounded amount, also of blocks from others, and nothing after its end.
    #[test]
    fn memory_is_given_back() {
        // SAFETY: it only reads malloc's statistics.
        let in_use = || unsafe { libc::mallinfo() }.uordblks as usize;
        let limit = in_use() + 4 * CACHED_MAX_BYTES;
        for _ in 0..30 {
            let blocks = vec![vec![1u8; 1000]; 16_000];
            let freeing = std::thread::spawn(move || {
                drop(blocks);
                in_use()
            });
            assert!(freeing.join().unwrap() < limit);
        }
    }
}
