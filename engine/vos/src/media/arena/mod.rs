//! The arena: one file, mapped whole, addressed by offsets from its start. All `unsafe` of the store is in here.
//!
//! [`Arena::view`] borrows bytes, [`Arena::store`] needs the arena exclusively, so the compiler keeps the two apart.
//! Two kinds of memory are used past such borrows and never touched through them meanwhile: space that an update
//! reserved and nobody can reach yet ([`WriteLease`]), and values that a fetch pinned ([`ReadLease`]).

mod blocks;
pub(crate) mod format;
mod growth;
pub(crate) mod lease;
pub(crate) mod log;
pub(crate) mod map;
pub(crate) mod pages;
pub(crate) mod pmem;

use super::bitmap::{LINE_BYTES, LINE_UNITS, flip};
use super::bytes::Mem;
use crate::media::record;
use crate::types::{Durability, Format, PoolConfig, Provisioning};
use daos_common::Result;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use format::HEADER_BYTES;
use map::Map;
use std::path::Path;
use std::rc::Rc;

pub(crate) use format::{Layout, UNIT};
pub(crate) use lease::{Ranges, ReadLease, WriteLease};
#[cfg(test)]
pub(crate) use map::Event;

#[cfg(test)]
thread_local! {
    /// Record what arenas of this thread do while they are opened.
    pub(crate) static RECORD_OPENING: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// The mapped file and what its header says.
pub(crate) struct Arena {
    map: Rc<Map>,
    layout: Layout,
    logged: Option<pages::Logged>,
    #[cfg(test)]
    pub(crate) recorder: Option<Vec<Event>>,
}

impl Mem for Arena {
    #[inline]
    fn view(&self, off: u64, len: u64) -> Result<&[u8]> {
        self.map.check(off, len)?;
        // SAFETY: the range is inside the mapping, which lives as long as `self`; stores need `&mut self`, and memory
        // under a `WriteLease` is unreachable, so no view of it is asked for.
        Ok(unsafe { std::slice::from_raw_parts(self.map.at(off), len as usize) })
    }

    #[inline]
    fn view_up_to(&self, off: u64, most: u64) -> Result<&[u8]> {
        self.view(off, most.min(self.layout.arena_bytes.saturating_sub(off)))
    }

    #[cfg(target_arch = "x86_64")]
    #[inline]
    fn prefetch(&self, off: u64, len: u64) {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        let (mut line, end) = (off, off.saturating_add(len).min(self.layout.arena_bytes));
        while line < end {
            // SAFETY: a hint, which brings nothing into the program and fails silently, at an address of the mapping.
            unsafe { _mm_prefetch::<_MM_HINT_T0>(self.map.at(line).cast()) };
            line += 64;
        }
    }
}

impl Arena {
    /// Makes the file, formats it and maps it.
    ///
    /// # Errors
    /// `EXIST`; `NOSPACE`; `INVAL`; `IO`.
    pub(crate) fn create(config: &PoolConfig, format: Format, provisioning: Provisioning) -> Result<Arena> {
        let layout = Layout::plan(config, format)?;
        let map = map::create_file(&config.path, layout.arena_bytes, config.durability, provisioning)?;
        let mut arena = Arena::over(map, layout, None);
        arena.format_metadata()?;
        Ok(arena)
    }

    /// Maps the file after checking its length and header, and replays its log.
    ///
    /// # Errors
    /// `NONEXIST`; `DF_INVAL`; `DF_INCOMPT`; `BUSY`; `IO`.
    pub(crate) fn open(path: &Path, durability: Durability) -> Result<(Arena, u64)> {
        let (file, layout) = map::lock_and_read_header(path)?;
        let file_bytes = file.metadata()?.len();
        let map = map::map_file(path, file, file_bytes, durability)?;
        map.back(layout.maps().end)?;
        let mut arena = Arena::over(map, layout, None);
        let last_seq = arena.recover().map_err(|error| error.at(path.display()))?;
        Ok((arena, last_seq))
    }

    fn over(map: Map, layout: Layout, logged: Option<pages::Logged>) -> Arena {
        Arena {
            map: Rc::new(map),
            layout,
            logged,
            #[cfg(test)]
            recorder: RECORD_OPENING.get().then(Vec::new),
        }
    }

    /// Another owner of its mapping.
    pub(crate) fn shared_map(&self) -> Rc<Map> {
        Rc::clone(&self.map)
    }

    /// Where things are.
    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Notes that the header has been upgraded.
    pub(crate) fn set_format(&mut self, format: Format) {
        self.layout.format = format;
    }

    /// Copies `bytes` to `off`.
    ///
    /// # Errors
    /// `DF_INVAL` when the range is outside the arena.
    #[inline]
    pub(crate) fn store(&mut self, off: u64, bytes: &[u8]) -> Result<()> {
        self.map.check(off, bytes.len() as u64)?;
        #[cfg(test)]
        if let Some(recorder) = &mut self.recorder {
            recorder.push(Event::Store { off, bytes: bytes.to_vec() });
        }
        if let Some(logged) = &mut self.logged {
            logged.mark(off, bytes.len() as u64);
        }
        // SAFETY: the destination is inside the mapping, no view is alive (`&mut self`), leased memory is disjoint
        // from what the store's code writes, and `bytes` is not part of the mapping for the same reason.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), self.map.at(off), bytes.len()) };
        Ok(())
    }

    /// Keeps the compiler from moving stores across: what is stored before is stored before what follows, and that is
    /// the order in which a killed process leaves them.
    #[inline]
    pub(crate) fn order(&self) {
        std::sync::atomic::compiler_fence(std::sync::atomic::Ordering::SeqCst);
    }

    /// Begins to make a range survive power loss; nothing to do for [`Durability::Process`].
    ///
    /// # Errors
    /// `IO` when the file is no persistent memory and could not be synchronised.
    #[inline]
    pub(crate) fn flush(&mut self, off: u64, len: u64) -> Result<()> {
        #[cfg(test)]
        if let Some(recorder) = &mut self.recorder {
            recorder.push(Event::Flush { off, len });
        }
        if planted::is(Bug::CommitNotFlushed) { Ok(()) } else { self.map.flush(off, len) }
    }

    /// Waits until what was flushed survives power loss.
    #[inline]
    pub(crate) fn drain(&mut self) {
        #[cfg(test)]
        if let Some(recorder) = &mut self.recorder {
            recorder.push(Event::Drain);
        }
        self.map.drain();
    }

    /// Tells the recorder of a crash test about bytes that came through a [`WriteLease`].
    pub(crate) fn note_leased(&mut self, off: u64, len: u64) -> Result<()> {
        #[cfg(test)]
        if self.recorder.is_some() {
            let bytes = self.view(off, len)?.to_vec();
            if let Some(recorder) = &mut self.recorder {
                recorder.push(Event::Store { off, bytes });
            }
        }
        self.flush(off, len)
    }

    /// A lease to fill space that the allocator handed out and nothing points to; `ranges` gives its memory.
    pub(crate) fn write_lease(&self, ranges: Ranges) -> WriteLease {
        WriteLease::new(Rc::clone(&self.map), ranges)
    }

    /// A lease to read values that are pinned against reuse; `ranges` gives its memory.
    pub(crate) fn read_lease(&self, ranges: Ranges) -> ReadLease {
        ReadLease::new(Rc::clone(&self.map), ranges)
    }
}

/// Has the processor fetch the cache line at a place in DRAM.
#[inline]
pub(crate) fn prefetch_line<T: ?Sized>(place: &T) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a hint, which changes nothing, at an address that is borrowed.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(std::ptr::from_ref(place).cast()) };
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = place;
}

/// Asks the kernel for huge pages for memory that wasn't used yet.
pub(crate) fn want_huge_pages(words: &mut [u64]) {
    // SAFETY: a hint, which doesn't change what is in the memory; it fails where the address isn't that of a page, so the
    // first page may be left out.
    unsafe {
        let begin = words.as_mut_ptr().cast::<u8>();
        let skip = begin.align_offset(4096).min(size_of_val(words));
        libc::madvise(begin.add(skip).cast(), size_of_val(words) - skip, libc::MADV_HUGEPAGE);
    }
}

impl Arena {
    /// Writes the maps, and the header last, so that a half-made file is not taken for a store.
    pub(super) fn format_metadata(&mut self) -> Result<()> {
        let layout = self.layout().clone();
        self.map.back(layout.data_off)?;
        let used = layout.data_off / UNIT;
        for line in 0..used.div_ceil(LINE_UNITS) {
            let mut bytes = [0; LINE_BYTES as usize];
            flip(&mut bytes, 0, LINE_UNITS.min(used - line * LINE_UNITS), true)?;
            self.store(layout.map_off + line * LINE_BYTES, &bytes)?;
        }
        self.store(layout.root_off(), &record::encode([0; 4]))?;
        if layout.format >= Format::V9 {
            self.store(format::ROOT_EXTENSION.get(), &record::encode([0, 0, format::MIGRATED, 1]))?;
        }
        self.format_log()?;
        self.flush(0, layout.data_off)?;
        self.drain();
        self.order();
        self.store(0, &layout.encode())?;
        self.flush(0, HEADER_BYTES as u64)?;
        self.drain();
        Ok(())
    }

    pub(crate) fn backed_bytes(&self) -> u64 {
        self.map.backed_bytes().min(self.layout.arena_bytes)
    }

    /// Makes the file as long as a grown layout needs. The arena has to be opened again.
    pub(crate) fn extend_file(mut self, grown: &Layout, provisioning: Provisioning) -> Result<()> {
        // The spare slot may be what explains the length that an interrupted growth has left.
        let used = self.layout.arena_bytes;
        self.map.set_file_bytes(used, used, provisioning)?;
        self.store_slot(grown)?;
        self.map.set_file_bytes(used, grown.arena_bytes, provisioning)
    }

    /// Writes the slot and the maps of a grown layout, which don't count yet. The mapping has room for them.
    pub(crate) fn stage_growth(&mut self, grown: &Layout) -> Result<()> {
        self.map.check(0, grown.arena_bytes)?;
        self.map.check_headroom(grown.maps().end)?;
        self.map.back(grown.maps().end)?;
        self.store_slot(grown)?;
        self.store_durably(grown.map_off, &grown.maps_from(&self.layout, self)?)
    }

    /// Makes what was staged count. Nothing has been allocated or freed since.
    pub(crate) fn commit_growth(&mut self, grown: Layout) -> Result<()> {
        self.store_durably(growth::SELECTOR as u64, &grown.slot()[growth::SUM..])?;
        assert_eq!(Layout::decode(self.view(0, HEADER_BYTES as u64)?)?, grown, "a header reads as it was written");
        self.layout = grown;
        Ok(())
    }

    fn store_slot(&mut self, grown: &Layout) -> Result<()> {
        self.store_durably(growth::spare_slot(self.view(0, HEADER_BYTES as u64)?), &grown.slot())
    }

    fn store_durably(&mut self, off: u64, bytes: &[u8]) -> Result<()> {
        self.store(off, bytes)?;
        self.flush(off, bytes.len() as u64)?;
        self.drain();
        self.order();
        Ok(())
    }
}
