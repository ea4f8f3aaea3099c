//! Rebuild log: which objects were rebuilt here and up to which epoch, so that a rebuild resumes after a crash.
//!
//! The note of an object is written when all its versions are. It goes before the first of them does, with [`crate::Discard`]: so it
//! is never there without them.
//!
//! A note with epoch 0 says that the object is *torn*: it may lack versions that it had when its target was last in service.
//!
//! Cost: a look-up for a question, and a commit of one entry for a note.

use crate::index::container::{ContState, RebuiltEntry};
use crate::index::object::object_key;
use crate::media::bytes::Mem;
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use crate::store::Store;
use daos_common::{Epoch, Result, UnitOid};
use std::rc::Rc;

const TORN: Epoch = 0;

/// The per-object progress of a rebuild. A view of one container.
pub struct RebuildLog<'a> {
    pub(crate) inner: &'a Rc<Store>,
    pub(crate) cont: &'a Rc<ContState>,
}

impl RebuildLog<'_> {
    /// The epoch that all of some objects were rebuilt up to, without its last 16 bits; `None` if one wasn't.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn rebuilt_until(&self, oids: &[UnitOid]) -> Result<Option<Epoch>> {
        self.inner.read(self.cont, |mem| {
            let log = self.cont.tables(mem)?.rebuilt;
            let notes = oids
                .iter()
                .map(|oid| Ok(log.get(mem, object_key(*oid))?.map(|note| note.until.0).filter(|until| *until != TORN)));
            Ok(notes.collect::<Result<Option<Vec<Epoch>>>>()?.and_then(|notes| notes.into_iter().min()))
        })
    }

    /// Notes that objects have all versions up to `until` that others have.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn note_rebuilt(&self, oids: &[UnitOid], until: Epoch) -> Result<()> {
        self.note(oids, until.max(1 << 16), Room::Rebuild)
    }

    /// Notes that old versions of objects are about to be replaced. A full store can do that, since it may get space by it.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn note_torn(&self, oids: &[UnitOid]) -> Result<()> {
        self.note(oids, TORN, Room::Kept)
    }

    /// Whether that is the note of an object.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn is_torn(&self, oid: UnitOid) -> Result<bool> {
        self.inner.read(self.cont, |mem| is_torn(mem, self.cont, oid))
    }

    /// Drops the notes of objects.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn forget(&self, oids: &[UnitOid]) -> Result<()> {
        self.inner
            .write(self.cont, |state| state.maintain(|tx| oids.iter().try_for_each(|oid| forget(tx, self.cont, *oid))))
    }

    fn note(&self, oids: &[UnitOid], until: Epoch, room: Room) -> Result<()> {
        let note = |tx: &mut Tx<'_>, oid: UnitOid| {
            forget(tx, self.cont, oid)?;
            let mut tables = self.cont.tables(tx)?;
            tables.rebuilt.insert(tx, RebuiltEntry { oid, until: Hlc(until) })?;
            tables.store(tx)
        };
        self.inner
            .write(self.cont, |state| state.maintain_within(room, |tx| oids.iter().try_for_each(|oid| note(tx, *oid))))
    }

    /// Forgets some of what [`RebuildLog::note_rebuilt`] noted; `false` when nothing was left.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn forget_rebuilt(&self) -> Result<bool> {
        self.inner.write(self.cont, |state| {
            state.maintain(|tx| {
                let mut tables = self.cont.tables(tx)?;
                let forgotten = tables.rebuilt.pop_leaf(tx)?;
                tables.store(tx).map(|()| !forgotten.is_empty())
            })
        })
    }
}

/// Drops the note that an object is whole.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn forget_whole(tx: &mut Tx<'_>, cont: &ContState, oid: UnitOid) -> Result<()> {
    if is_torn(tx, cont, oid)? { Ok(()) } else { forget(tx, cont, oid) }
}

fn is_torn(mem: &impl Mem, cont: &ContState, oid: UnitOid) -> Result<bool> {
    Ok(cont.tables(mem)?.rebuilt.get(mem, object_key(oid))?.is_some_and(|note| note.until.0 == TORN))
}

fn forget(tx: &mut Tx<'_>, cont: &ContState, oid: UnitOid) -> Result<()> {
    let mut tables = cont.tables(tx)?;
    let Some(note) = tables.rebuilt.get(tx, object_key(oid))? else { return Ok(()) };
    tables.rebuilt.remove(tx, &note)?;
    tables.store(tx)
}
