//! The upgrade of a store from format 8 to 9. It runs beside requests, and is resumed after a crash at any point.
//!
//! 1. [`begin`] writes the second root record, and then the header. Every record of format 8 is one of format 9, so the store is whole.
//! 2. A [`Migration`] of each container packs the dkeys of each object, stores the times that its snapshots show, and flags it.
//!    Flagged objects are skipped when it is resumed.
//! 3. [`finish`] notes that all are done.

use super::walk::{Level, Next};
use crate::index::container::ContState;
use crate::index::object::Object;
use crate::index::root::RootExtension;
use crate::media::run::Room;
use crate::media::tx::State;
use crate::media::version::Hlc;
use crate::ops::times;
use crate::types::Format;
use daos_common::{Epoch, Result, UnitOid};

/// See [`crate::VosPool::upgrade`].
pub(crate) fn begin(state: &mut State) -> Result<()> {
    if state.format() < Format::V9 {
        state.maintain(RootExtension::create)?;
    }
    for (at, word) in state.arena.layout().upgraded_words() {
        state.maintain(|tx| tx.write_new(at, &word))?;
    }
    state.arena.set_format(Format::NEWEST);
    Ok(())
}

/// See [`crate::VosPool::finish_upgrade`].
pub(crate) fn finish(state: &mut State) -> Result<()> {
    assert_eq!(state.format(), Format::NEWEST, "an upgrade begins before it ends");
    state.maintain(|tx| RootExtension { is_migrated: true, ..RootExtension::read(tx)? }.store(tx))
}

/// How far the migration of a container has come.
#[derive(Clone, Debug)]
pub struct Migration {
    snapshots: Vec<Hlc>,
    objects: Level<ObjectProgress>,
    current: Option<UnitOid>,
}

#[derive(Clone, Debug, Default)]
struct ObjectProgress {
    dkeys: Level<()>,
    /// The times of the snapshots from this epoch on are stored.
    stored_from: Option<Hlc>,
}

impl Migration {
    /// `snapshots` are in order, and include all that were begun before [`crate::VosPool::upgrade`].
    pub fn new(snapshots: &[Epoch]) -> Migration {
        assert!(snapshots.is_sorted(), "snapshots are in order");
        Migration { snapshots: snapshots.iter().copied().map(Hlc).collect(), objects: Level::default(), current: None }
    }

    /// The object that it has come to.
    pub fn position(&self) -> Option<UnitOid> {
        self.current
    }

    /// One step; `true` at the end.
    pub(crate) fn step(&mut self, state: &mut State, cont: &ContState) -> Result<bool> {
        assert_eq!(state.format(), Format::NEWEST, "the header is upgraded first");
        let mem = &state.arena;
        let object = match self.objects.object(mem, cont, |object| object.stores_times)? {
            Next::At(object) => object,
            Next::Later => return Ok(false),
            Next::End => return Ok(true),
        };
        self.current = Some(object.oid);
        match self.objects.below.dkeys.dkey(mem, &object, |dkey| Ok(dkey.packable(mem, &object.punches)?.is_none()))? {
            Next::At(dkey) => state.maintain(|tx| dkey.pack(tx))?,
            Next::Later => {}
            Next::End => self.store_times(state, cont, object)?,
        }
        Ok(false)
    }

    /// Stores the times of the newest snapshot that lacks them, or flags the object.
    fn store_times(&mut self, state: &mut State, cont: &ContState, mut object: Object) -> Result<()> {
        let stored_from = self.objects.below.stored_from.get_or_insert(object.written);
        let earlier = &self.snapshots[..self.snapshots.partition_point(|snapshot| snapshot < stored_from)];
        let Some(&snapshot) = earlier.last().filter(|_| !object.oid.is_parity()) else {
            return state.maintain(|tx| Object { stores_times: true, ..object }.store(tx));
        };
        let shown = times::searched(&state.arena, &object, snapshot)?;
        state.maintain_within(Room::Rebuild, |tx| {
            times::merge(tx, cont, &mut object, shown, Hlc::MAX).and_then(|()| object.store(tx))
        })?;
        *stored_from = Hlc(shown.written).min(snapshot);
        Ok(())
    }
}
