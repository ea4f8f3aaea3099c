//! Resend table: records the operations that were carried out, so that a resent one takes effect once, even after a crash.
//!
//! A client numbers its operations ([`OperationId`]): each stands in a slot of the client's session, a slot has one at a time,
//! and the next one in it has a higher sequence. So one entry for each slot says all: what is at or below its sequence is over.
//! It changes in the same step as the data.
//!
//! Each update reads and changes one entry, and few come or go. So the container caches where they are.

use crate::index::btree::{Cursor, Entry, Probe, Spot, Tree};
use crate::index::container::{ContState, ResendEntry};
use crate::media::arena::Arena;
use crate::media::bytes::Mem;
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use crate::store::Store;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Epoch, OperationId, Result};
use daos_failpoints::planted::{self, Bug};
use std::ops::Bound;
use std::rc::Rc;

/// Age after which no client sends an operation again: each ends within minutes, answered or not.
const AGE_MAX: Epoch = 600 * 1_000_000_000 * UNITS_PER_NS;
/// Operations taken over in one step.
const LEARNED: usize = 64;
/// Entries looked at in one step of forgetting.
const LOOK: usize = 512;
/// Positions that a container caches: about 1 MiB.
const SPOTS_MAX: usize = 16 << 10;

/// What is known of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Known {
    /// Nothing: it was not carried out, or has no identity.
    New,
    /// It was carried out, at this epoch.
    Done(Epoch),
    /// Its client has given it up and gone on.
    Over,
}

/// The table that recognises resent operations. A view of one container.
pub struct ResendTable<'a> {
    pub(crate) inner: &'a Rc<Store>,
    pub(crate) cont: &'a Rc<ContState>,
}

impl ResendTable<'_> {
    /// Whether an operation was carried out here.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn operation(&self, id: OperationId) -> Result<Known> {
        self.inner.read(self.cont, |mem| {
            if id.is_none() || planted::is(Bug::ResendAppliedTwice) {
                return Ok(Known::New);
            }
            Ok(match last_of_slot(mem, self.cont, id)? {
                Some(last) if last.id.sequence == id.sequence => Known::Done(last.epoch.0),
                Some(last) if last.id.sequence > id.sequence => Known::Over,
                _ => Known::New,
            })
        })
    }

    /// The last operation of each slot behind that of `after`, at most `most`, with their epochs.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn operations(&self, after: Option<OperationId>, most: usize) -> Result<Vec<(OperationId, Epoch)>> {
        self.inner.read(self.cont, |mem| {
            let start = after.map_or(Bound::Unbounded, |id| Bound::Excluded(end_of_slot(id)));
            let entries = self.cont.tables(mem)?.resends.iter_from(mem, start)?;
            entries.take(most).map(|entry| entry.map(|entry| (entry.id, entry.epoch.0))).collect()
        })
    }

    /// Takes over that operations were carried out, whose changes came another way.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn learn_operations(&self, done: &[(OperationId, Epoch)]) -> Result<()> {
        self.inner.write(self.cont, |state| {
            done.chunks(LEARNED).try_for_each(|some| {
                state.maintain_within(Room::Rebuild, |tx| {
                    some.iter().try_for_each(|(id, epoch)| note(tx, self.cont, *id, Hlc(*epoch)))
                })
            })
        })
    }

    /// Goes on with forgetting operations that no client can send again at `now`; how many were forgotten.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn forget_operations(&self, now: Epoch) -> Result<usize> {
        self.inner.write(self.cont, |state| {
            let (mut tables, swept) = (self.cont.tables(&state.arena)?, &self.cont.resends_swept);
            let entries = tables.resends.iter_from(&state.arena, Bound::Excluded(Probe::exact(swept.get())))?;
            let mut old = entries.take(LOOK).collect::<Result<Vec<_>>>()?;
            swept.set(old.get(LOOK - 1).map(Entry::key).unwrap_or_default());
            old.retain(|entry| entry.epoch.0.saturating_add(AGE_MAX) < now);
            if old.is_empty() {
                return Ok(0);
            }
            self.cont.resend_spots.borrow_mut().clear();
            state.maintain(|tx| {
                old.iter().try_for_each(|entry| tables.resends.remove(tx, entry))?;
                tables.store(tx).map(|()| old.len())
            })
        })
    }
}

/// The committed entry of an operation's slot. Its place is cached for [`note`].
fn last_of_slot(mem: &Arena, cont: &ContState, id: OperationId) -> Result<Option<ResendEntry>> {
    if let Some((_, entry)) = cached(mem, cont, id)? {
        return Ok(Some(entry));
    }
    let (table, mut spots) = (cont.tables(mem)?.resends, cont.resend_spots.borrow_mut());
    let found = find(mem, &table, id)?;
    if let Some(entry) = found.filter(|_| spots.len() < SPOTS_MAX) {
        let mut cursor = Cursor::default();
        table.seek(mem, &Probe::exact(entry.key()), &mut cursor)?;
        spots.insert((id.session, id.slot), cursor.leaf());
    }
    Ok(found)
}

/// Caches the place of an operation's slot, unless it is.
pub(crate) fn locate(mem: &Arena, cont: &ContState, id: OperationId) -> Result<()> {
    let is_known = id.is_none() || cont.resend_spots.borrow().contains_key(&(id.session, id.slot));
    if is_known { Ok(()) } else { last_of_slot(mem, cont, id).map(drop) }
}

fn end_of_slot(id: OperationId) -> Probe<'static> {
    Probe::exact([id.session, id.slot.into(), u64::MAX])
}

fn is_of_slot(entry: &ResendEntry, id: OperationId) -> bool {
    (entry.id.session, entry.id.slot) == (id.session, id.slot)
}

fn find(mem: &impl Mem, table: &Tree<ResendEntry>, id: OperationId) -> Result<Option<ResendEntry>> {
    Ok(table.floor(mem, &end_of_slot(id))?.filter(|entry| is_of_slot(entry, id)))
}

fn cached(mem: &impl Mem, cont: &ContState, id: OperationId) -> Result<Option<(Spot, ResendEntry)>> {
    let Some(spot) = cont.resend_spots.borrow().get(&(id.session, id.slot)).copied() else { return Ok(None) };
    Ok(Some((spot, Tree::at_spot(mem, spot)?)).filter(|(_, entry)| is_of_slot(entry, id)))
}

/// Notes in a transaction that it carries an operation out, at `epoch`.
///
/// # Errors
/// `NOSPACE`; the transaction has to be dropped then.
pub(crate) fn note(tx: &mut Tx<'_>, cont: &ContState, id: OperationId, epoch: Hlc) -> Result<()> {
    if id.is_none() {
        return Ok(());
    }
    let (mut tables, entry) = (cont.tables(tx)?, ResendEntry { id, epoch });
    if let Some((spot, last)) = cached(tx, cont, id)?
        && last.id.sequence <= id.sequence
        && tables.resends.replace_at_spot(tx, spot, entry)?
    {
        return Ok(());
    }
    match find(tx, &tables.resends, id)? {
        // Its client has given this one up, and the next one was faster.
        Some(last) if last.id.sequence > id.sequence => {}
        Some(last) => tables.resends.replace(tx, &Probe::exact(last.key()), entry)?,
        None => {
            cont.resend_spots.borrow_mut().clear();
            tables.resends.insert(tx, entry)?;
        }
    }
    tables.store(tx)
}
