//! Where the entries of a container's DTX table are stored, and their index in DRAM.
//!
//! Most entries are small and live for milliseconds. Since format 9 those take a slot in a page that is used again and again, which costs
//! no allocation and no change of a tree. Larger entries are records of their own. The container's tree has those and the pages.
//!
//! The index is built when it is first needed, and changes only after a commit. An idle table has no pages.

use super::record::{Content, DtxRecord, Page, SLOTS};
use crate::index::container::{ContState, DtxIndex, Tables};
use crate::index::root::UuidEntry;
use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged};
use crate::media::run::{Room, Tier};
use crate::media::tx::{State, Tx};
use crate::types::Format;

use daos_common::{Der, Result};
use rustc_hash::FxHashSet;
use std::cell::RefMut;
use uuid::Uuid;

/// A store with less free space gets no new pages.
const PAGES_NEED_BYTES: u64 = 64 << 10;
/// Free slots that a busy table keeps, besides those of pages in use.
const SPARE_SLOTS: usize = 512;
/// Pages freed in one local transaction.
const PAGES_AT_ONCE: usize = 32;

/// The entries of one container. All functions fail with `DF_INVAL` on damage.
pub(super) struct Entries<'a> {
    cont: &'a ContState,
    index: RefMut<'a, DtxIndex>,
}

impl<'a> Entries<'a> {
    pub(super) fn of(mem: &impl Mem, cont: &'a ContState) -> Result<Entries<'a>> {
        let mut index = cont.dtx_index.borrow_mut();
        if !index.is_loaded {
            *index = load(mem, cont.record)?;
        }
        Ok(Entries { cont, index })
    }

    #[inline]
    pub(super) fn find(&self, mem: &impl Mem, uuid: Uuid) -> Result<Option<DtxRecord>> {
        self.index.records.get(&uuid).map(|&record| DtxRecord::read_header(mem, UuidEntry { uuid, record })).transpose()
    }

    /// Provides a free slot for the next [`Entries::commit`], if the store has space for it.
    pub(super) fn provide_slot(&mut self, state: &mut State) -> Result<()> {
        if !self.index.free_slots.is_empty()
            || state.format() < Format::V9
            || state.space.available_bytes(Tier::Arena, Room::Ordinary) < PAGES_NEED_BYTES
        {
            return Ok(());
        }
        let add = |change: &mut Tx<'_>| Page::create(change).and_then(|page| self.link(change, page.0).map(|()| page));
        match state.maintain_within(Room::Ordinary, add) {
            Ok(page) => self.index.free_slots.extend(page.slots()),
            Err(error) if error.code() == Der::NOSPACE => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Commits a local transaction, with which some entries go and another may come.
    ///
    /// # Errors
    /// As [`Tx::commit`].
    pub(super) fn commit(&mut self, mut change: Tx<'_>, gone: &[DtxRecord], new: Option<Content<'_>>) -> Result<()> {
        for found in gone {
            match found.is_in_slot {
                true => found.clear_slot(&mut change)?,
                false => self.unlink(&mut change, found.entry)?,
            }
        }
        let slot = self.index.free_slots.last().copied().filter(|_| new.as_ref().is_some_and(Content::fits_slot));
        let added = new.map(|content| content.store(&mut change, slot)).transpose()?;
        if let (Some(entry), None) = (added, slot) {
            self.link(&mut change, entry)?;
        }
        change.commit()?;

        let DtxIndex { records, free_slots, .. } = &mut *self.index;
        free_slots.pop_if(|_| slot.is_some());
        for found in gone {
            assert!(records.remove(&found.entry.uuid).is_some(), "an entry is removed once");
            free_slots.extend(found.is_in_slot.then_some(found.entry.record));
        }
        if let Some(UuidEntry { uuid, record }) = added {
            assert!(records.insert(uuid, record).is_none(), "a transaction has one entry");
        }
        Ok(())
    }

    /// Frees the empty pages if the table is idle, or much smaller than it was. What fails is left for the next time.
    pub(super) fn shrink(&mut self, state: &mut State) {
        let used = self.index.records.len();
        if self.index.free_slots.len() > if used == 0 { 0 } else { used * SLOTS + SPARE_SLOTS }
            && let Err(error) = self.free_empty_pages(state)
        {
            tracing::debug!("the DTX table keeps its pages: {error}");
        }
    }

    fn free_empty_pages(&mut self, state: &mut State) -> Result<()> {
        let free = FxHashSet::from_iter(self.index.free_slots.iter().copied());
        let linked = self.cont.tables(&state.arena)?.transactions.iter(&state.arena)?.collect::<Result<Vec<_>>>()?;
        let pages = linked.into_iter().filter_map(Page::of);
        let empty: Vec<Page> = pages.filter(|page| page.slots().all(|slot| free.contains(&slot))).collect();
        self.index.is_loaded = false;
        for some in empty.chunks(PAGES_AT_ONCE) {
            state.maintain(|change| some.iter().try_for_each(|page| self.unlink(change, page.0)))?;
        }
        Ok(())
    }

    fn link(&self, change: &mut Tx<'_>, entry: UuidEntry) -> Result<()> {
        let mut tables = self.cont.tables(change)?;
        tables.transactions.insert(change, entry)?;
        tables.store(change)
    }

    fn unlink(&self, change: &mut Tx<'_>, entry: UuidEntry) -> Result<()> {
        let mut tables = self.cont.tables(change)?;
        tables.transactions.remove(change, &entry)?;
        DtxRecord::free(change, entry)?;
        tables.store(change)
    }
}

fn load(mem: &impl Mem, container: Addr) -> Result<DtxIndex> {
    let mut index = DtxIndex { is_loaded: true, ..DtxIndex::default() };
    for linked in Tables::read(mem, container)?.transactions.iter(mem)? {
        let linked = linked?;
        let found = DtxRecord::all_in(mem, linked)?;
        let is_free = |slot: &Addr| found.iter().all(|it| it.entry.record != *slot);
        index.free_slots.extend(Page::of(linked).into_iter().flat_map(Page::slots).filter(is_free));
        for UuidEntry { uuid, record } in found.iter().map(|it| it.entry) {
            if index.records.insert(uuid, record).is_some() {
                return Err(damaged(format!("transaction {uuid} has two entries")));
            }
        }
    }
    Ok(index)
}

/// All entries of a container, verified, by UUID.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn records(mem: &impl Mem, container: Addr) -> Result<Vec<DtxRecord>> {
    let mut all = Vec::new();
    for linked in Tables::read(mem, container)?.transactions.iter(mem)? {
        all.extend(DtxRecord::all_in(mem, linked?)?);
    }
    all.sort_unstable_by_key(|found| found.entry.uuid);
    Ok(all)
}
