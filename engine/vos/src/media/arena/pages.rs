//! The arena under MD-on-SSD: volatile memory whose dirty pages are tracked for checkpoints.
//!
//! Here is what the arena itself does for that: it knows which of its pages have changed since they were last copied to
//! their checkpoint, hands changes over, and is put together again from checkpoint and WAL. Its file has a name only until it is
//! mapped, so that it cannot outlive the process and be taken for more than it is. Or it lies on a device, for metadata larger than
//! memory ([`Memory`]).

use super::format::{HEADER_BYTES, Layout};
use super::log::{APPLIED, Commit, Entries, LOG_HEADER, LogBody, numbers, opened};
use super::map::Map;
use super::{Arena, map};
use crate::media::bytes::{Mem, damaged};
use crate::media::wal::{Memory, PAGE_BYTES, Wal};
use crate::types::Format;
use crate::types::{Durability, PoolConfig, Provisioning};
use daos_common::{Error, Result};
use std::path::Path;
use std::rc::Rc;

/// What an arena under MD-on-SSD has besides.
pub(super) struct Logged {
    wal: Rc<dyn Wal>,
    pages: Pages,
}

impl Logged {
    /// Takes note of changed bytes.
    #[inline]
    pub(super) fn mark(&mut self, off: u64, len: u64) {
        self.pages.mark(off, len);
    }
}

/// Pages that have changed, a bit each.
struct Pages(Vec<u64>);

impl Pages {
    fn new(arena_bytes: u64) -> Pages {
        Pages(vec![0; arena_bytes.div_ceil(64 * PAGE_BYTES) as usize])
    }

    #[inline]
    fn mark(&mut self, off: u64, len: u64) {
        if len == 0 {
            return;
        }
        for page in off / PAGE_BYTES..=(off + len - 1) / PAGE_BYTES {
            if let Some(word) = self.0.get_mut((page / 64) as usize) {
                *word |= 1 << (page % 64);
            }
        }
    }

    fn clear(&mut self, page: u64) {
        if let Some(word) = self.0.get_mut((page / 64) as usize) {
            *word &= !(1 << (page % 64));
        }
    }

    fn next(&self, from: u64) -> Option<u64> {
        let mut index = (from / 64) as usize;
        let mut word = self.0.get(index)? & (u64::MAX << (from % 64));
        while word == 0 {
            index += 1;
            word = *self.0.get(index)?;
        }
        Some(index as u64 * 64 + u64::from(word.trailing_zeros()))
    }
}

impl Memory {
    /// Allocates it ahead for an arena of `bytes`. This is the part of creating or opening a store that blocks; any thread may do it.
    ///
    /// # Errors
    /// `NOSPACE`; `IO`.
    pub fn allocate(&self, bytes: u64) -> Result<Memory> {
        Ok(Memory::Allocated(map::Allocation::new(blank(self, bytes / PAGE_BYTES * PAGE_BYTES)?)))
    }
}

/// Zeros in new memory.
fn blank(memory: &Memory, bytes: u64) -> Result<Map> {
    match memory {
        Memory::File(path) => nameless(path, bytes, Provisioning::Thick),
        Memory::ThinFile(path) => nameless(path, bytes, Provisioning::Thin),
        Memory::Device(file, places) => map::map_places(file.try_clone()?, places, bytes),
        Memory::Allocated(allocation) => allocation.take(bytes),
    }
}

/// Makes the arena's file anew, maps it and takes its name away.
fn nameless(path: &Path, bytes: u64, provisioning: Provisioning) -> Result<Map> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(Error::from(error).at(path.display())),
        _ => {}
    }
    let map = map::create_file(path, bytes, Durability::Process, provisioning)?;
    std::fs::remove_file(path).map_err(|error| Error::from(error).at(path.display()))?;
    Ok(map)
}

impl Arena {
    /// Makes an arena whose changes go to `wal`. All pages that it has written count as changed.
    ///
    /// # Errors
    /// As [`Arena::create`].
    pub(crate) fn create_with_wal(
        config: &PoolConfig,
        format: Format,
        memory: &Memory,
        wal: Rc<dyn Wal>,
    ) -> Result<Arena> {
        let layout = Layout::plan(config, format)?;
        let map = blank(memory, layout.arena_bytes)?;
        let pages = Pages::new(layout.arena_bytes);
        let mut arena = Arena::over(map, layout, Some(Logged { wal, pages }));
        arena.format_metadata()?;
        Ok(arena)
    }

    /// The WAL, if the arena is under MD-on-SSD.
    #[inline]
    pub(crate) fn wal(&self) -> Option<&Rc<dyn Wal>> {
        self.logged.as_ref().map(|logged| &logged.wal)
    }

    /// Adds to a change what the log's header says of a transaction in persistent memory: its number, the newest epoch.
    ///
    /// # Errors
    /// `DF_INVAL`: never with a layout that was checked.
    pub(crate) fn push_numbers(&self, commit: Commit, changes: &mut LogBody) -> Result<()> {
        let log_off = self.layout().log_off;
        changes.push(log_off + APPLIED as u64, &numbers(self.view(log_off, LOG_HEADER)?, commit));
        Ok(())
    }

    /// Hands a change to the WAL and carries it out: what is `in_place` already, and the `changes` after it.
    ///
    /// # Errors
    /// What the WAL says; `DF_INVAL`: an offset outside. Nothing happened.
    pub(crate) fn append_and_apply(&mut self, in_place: &LogBody, changes: &LogBody) -> Result<()> {
        for (off, bytes) in Entries(changes.bytes()) {
            self.view(off, bytes.len() as u64)?;
        }
        let Some(logged) = &self.logged else { return Err(damaged("it has no WAL")) };
        logged.wal.append([in_place.bytes(), changes.bytes()])?;
        for (off, bytes) in Entries(in_place.bytes()) {
            if let Some(logged) = &mut self.logged {
                logged.mark(off, bytes.len() as u64);
            }
        }
        for (off, bytes) in Entries(changes.bytes()) {
            self.store(off, bytes)?;
        }
        Ok(())
    }

    /// The first changed page at or behind `from`.
    pub(crate) fn next_changed_page(&self, from: u64) -> Option<u64> {
        self.logged.as_ref()?.pages.next(from)
    }

    /// Copies a page, which then counts as unchanged.
    ///
    /// # Errors
    /// `DF_INVAL`: no such page.
    pub(crate) fn take_page(&mut self, page: u64, into: &mut [u8; PAGE_BYTES as usize]) -> Result<()> {
        let off = page.saturating_mul(PAGE_BYTES);
        self.map.check(off, PAGE_BYTES)?;
        if off < self.map.backed_bytes() {
            // SAFETY: inside the mapping, and `into` is not. No reference to the page is made: parts of it may be leased to an
            // update, whose data may just be arriving. Such bytes are in no committed value, so it doesn't matter how much
            // of them is copied.
            unsafe { std::ptr::copy_nonoverlapping(self.map.at(off), into.as_mut_ptr(), into.len()) };
        } else {
            // Reading a hole would need a block.
            into.fill(0);
        }
        if let Some(logged) = &mut self.logged {
            logged.pages.clear(page);
        }
        Ok(())
    }
}

/// An arena that is being put together again.
pub(crate) struct Recovering {
    map: Map,
    pages: Pages,
}

impl Recovering {
    /// Begins with zeros.
    ///
    /// # Errors
    /// `NOSPACE`; `IO`.
    pub(crate) fn begin(memory: &Memory, bytes: u64) -> Result<Recovering> {
        Ok(Recovering { map: blank(memory, bytes)?, pages: Pages::new(bytes) })
    }

    /// Puts bytes where their checkpoint has them.
    ///
    /// # Errors
    /// `DF_INVAL`: outside; `NOSPACE`: thin memory can't grow.
    pub(crate) fn put(&mut self, off: u64, bytes: &[u8]) -> Result<()> {
        self.map.check(off, bytes.len() as u64)?;
        // The repair of a checkpoint may have written a page that was never used.
        if off >= self.map.backed_bytes() && bytes.iter().all(|byte| *byte == 0) {
            return Ok(());
        }
        self.map.back(off + bytes.len() as u64)?;
        // SAFETY: inside the mapping, of which no reference exists; `bytes` is not part of it.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), self.map.at(off), bytes.len()) };
        Ok(())
    }

    /// Carries out a record of the WAL again.
    ///
    /// # Errors
    /// `DF_INVAL`: it names space outside, or the header, or ends inside an entry.
    pub(crate) fn replay(&mut self, changes: &[u8]) -> Result<()> {
        let mut read = 0;
        for (off, bytes) in Entries(changes) {
            if off < HEADER_BYTES as u64 && !Layout::is_upgrade(off, bytes) {
                return Err(damaged("its WAL would overwrite the header"));
            }
            self.put(off, bytes)?;
            self.pages.mark(off, bytes.len() as u64);
            read += 16 + bytes.len().next_multiple_of(8);
        }
        if read != changes.len() {
            return Err(damaged("its WAL has an entry that ends outside of its record"));
        }
        Ok(())
    }

    /// The arena, and the number of its last transaction.
    ///
    /// # Errors
    /// `DF_INVAL`, `DF_INCOMPT`: what was put together is no store.
    pub(crate) fn finish(self, wal: Rc<dyn Wal>) -> Result<(Arena, u64)> {
        let mut header = [0u8; HEADER_BYTES];
        self.map.check(0, HEADER_BYTES as u64)?;
        self.map.back(HEADER_BYTES as u64)?;
        // SAFETY: inside the mapping, as just checked; `header` is not part of it.
        unsafe { std::ptr::copy_nonoverlapping(self.map.at(0), header.as_mut_ptr(), header.len()) };
        let layout = Layout::decode(&header)?;
        // The checkpoint grows before the arena does.
        self.map.check(0, layout.arena_bytes)?;
        self.map.back(layout.maps().end)?;
        let arena = Arena::over(self.map, layout, Some(Logged { wal, pages: self.pages }));
        let seq = opened(arena.view(arena.layout().log_off, LOG_HEADER)?, APPLIED)?;
        Ok((arena, seq))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: changed pages are found in order, also across words, each until it is cleared.
    #[test]
    fn changed_pages() {
        let mut pages = Pages::new(200 * PAGE_BYTES);
        pages.mark(5 * PAGE_BYTES + 4095, 2);
        pages.mark(199 * PAGE_BYTES, 0);
        pages.mark(130 * PAGE_BYTES, PAGE_BYTES);
        let all = |pages: &Pages| {
            let mut found = Vec::new();
            while let Some(page) = pages.next(found.last().map_or(0, |page| page + 1)) {
                found.push(page);
            }
            found
        };
        assert_eq!(all(&pages), [5, 6, 130]);
        pages.clear(6);
        assert_eq!((all(&pages), pages.next(1 << 40)), (vec![5, 130], None));
    }
}
