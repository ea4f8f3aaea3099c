//! MD-on-SSD: a store whose arena is volatile, and is recovered from a checkpoint and a write-ahead log (WAL).

use super::pool::VosPool;
use crate::media::arena::Arena;
use crate::media::arena::pages::Recovering;
use crate::media::wal::{Memory, PAGE_BYTES, Wal};
use crate::types::Format;
use crate::types::PoolConfig;
use daos_common::Result;
use std::rc::Rc;

impl VosPool {
    /// Makes a store whose changes go to `wal`. What [`VosPool::next_changed_page`] names after this has to be in the
    /// image before the first record counts. `config.path` is not used.
    ///
    /// # Errors
    /// `NOSPACE`: the file system or the size is too small; `IO`.
    pub fn create_with_wal(config: &PoolConfig, memory: &Memory, wal: Rc<dyn Wal>) -> Result<VosPool> {
        VosPool::create_with_wal_as(config, Format::NEWEST, memory, wal)
    }

    /// As [`VosPool::create_with_wal`], in any format.
    ///
    /// # Errors
    /// As [`VosPool::create_with_wal`].
    pub fn create_with_wal_as(
        config: &PoolConfig,
        format: Format,
        memory: &Memory,
        wal: Rc<dyn Wal>,
    ) -> Result<VosPool> {
        VosPool::over(Arena::create_with_wal(config, format, memory, wal)?, 0)
    }

    /// Size of the arena: what was asked for, in whole pages.
    pub fn arena_bytes(&self) -> u64 {
        self.inner.state.borrow().arena.layout().arena_bytes
    }

    /// The first page at or behind `from` that has changed since it was last taken.
    pub fn next_changed_page(&self, from: u64) -> Option<u64> {
        self.inner.state.borrow().arena.next_changed_page(from)
    }

    /// Copies a page for the checkpoint. It may go there when all records appended so far are durable.
    ///
    /// # Errors
    /// `DF_INVAL`: no such page.
    pub fn take_page(&self, page: u64, into: &mut [u8; PAGE_BYTES as usize]) -> Result<()> {
        self.inner.state.borrow_mut().arena.take_page(page, into)
    }
}

/// A store that is being put together again: pages first, then records in order.
pub struct Recovery {
    arena: Recovering,
}

impl Recovery {
    /// Begins with an arena of `bytes` zeros.
    ///
    /// # Errors
    /// `NOSPACE`; `IO`.
    pub fn begin(memory: &Memory, bytes: u64) -> Result<Recovery> {
        Ok(Recovery { arena: Recovering::begin(memory, bytes)? })
    }

    /// Puts pages from the checkpoint in place, `first` and those that follow it.
    ///
    /// # Errors
    /// `DF_INVAL`: outside.
    pub fn put_pages(&mut self, first: u64, bytes: &[u8]) -> Result<()> {
        self.arena.put(first.saturating_mul(PAGE_BYTES), bytes)
    }

    /// Carries out a record again.
    ///
    /// # Errors
    /// `DF_INVAL`: it is none of this store.
    pub fn replay(&mut self, changes: &[u8]) -> Result<()> {
        self.arena.replay(changes)
    }

    /// The store. Pages that records have changed count as changed.
    ///
    /// # Errors
    /// `DF_INVAL`, `DF_INCOMPT`: it is none.
    pub fn finish(self, wal: Rc<dyn Wal>) -> Result<VosPool> {
        let (arena, seq) = self.arena.finish(wal)?;
        VosPool::over(arena, seq)
    }
}
