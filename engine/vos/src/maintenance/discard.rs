//! Discard: drops all versions after an epoch (rollback), or one object's versions up to an epoch (before it is rebuilt).
//!
//! A pass goes key by key in small transactions, as aggregation does. Repeating it, whole or from anywhere, changes nothing
//! more, so that it may be interrupted at any point and begun again. Keys that have nothing left go too. What transactions
//! are prepared to write is in no object yet, and stays.

use super::aggregation::stretches::store_progress;
use super::rebuild_log;
use super::walk::{AtAkey, Next, Walk};
use crate::index::akey::Values;
use crate::index::container::ContState;
use crate::index::data::Value;
use crate::index::evtree::ALL_RECORDS;
use crate::index::history::History;
use crate::index::object::Object;
use crate::index::root::MarkKind;
use crate::media::run::Room;
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::ops::times::{self, Origin, Touch};
use crate::types::Retention;
use daos_common::{Epoch, ObjectId, Result, UnitOid};
use std::ops::RangeInclusive;

/// Removals in one transaction.
const BATCH: usize = 64;

/// How far a pass has come: make a new one for each pass.
#[derive(Clone, Debug)]
pub struct Discard {
    /// What goes.
    epochs: RangeInclusive<Hlc>,
    of: Of,
    only: Option<Vec<Vec<u8>>>,
    begun: bool,
    walk: Walk<()>,
}

/// Of which objects versions go.
#[derive(Clone, Copy, Debug)]
enum Of {
    /// Of all but those that `keep` names (given the object and the last epoch that stays).
    Container {
        last: Hlc,
        keep: fn(ObjectId, Epoch) -> bool,
        /// Objects that lose something count as changed then.
        now: Hlc,
    },
    One(UnitOid),
}

impl Discard {
    /// A pass that drops versions later than `after`, but of objects that `keep` names (given the object and `after`). The others count
    /// as changed `now`, so that a copy which was away finds out ([`crate::VosCont::objects`]). `after` has to be a snapshot: objects
    /// that store their past times get its times back.
    pub fn new(after: Epoch, now: Epoch, keep: fn(ObjectId, Epoch) -> bool) -> Discard {
        // If `after` is the last epoch of all, no object is looked into.
        let (epochs, of) =
            (Hlc(after.saturating_add(1))..=Hlc::MAX, Of::Container { last: Hlc(after), keep, now: Hlc(now) });
        Discard { epochs, of, only: None, begun: false, walk: Walk::default() }
    }

    /// A pass that drops all versions of one object at or before `until`, and with `Epoch::MAX` the object. Others may be written
    /// meanwhile, also later versions of this one. But nobody reads it, or asks what has changed, since what was hidden may
    /// show for a while; and aggregation does not go beyond `until`.
    pub fn object(oid: UnitOid, until: Epoch) -> Discard {
        Discard {
            epochs: Hlc::MIN..=Hlc(until),
            of: Of::One(oid),
            only: None,
            begun: false,
            walk: Walk::at_object(oid),
        }
    }

    /// With a list, a pass over one object drops only the versions of those dkeys. The object keeps its punches and times.
    pub fn of_dkeys(self, only: Option<Vec<Vec<u8>>>) -> Discard {
        assert!(matches!(self.of, Of::One(_)), "dkeys are those of one object");
        Discard { only, ..self }
    }

    /// One step, in one local transaction; `true` at the end.
    pub(crate) fn step(&mut self, state: &mut State, cont: &ContState) -> Result<bool> {
        let newest = Hlc(state.arena.newest_epoch()?);
        let (mut tx, mut walk) = (Tx::begin(state, Room::Kept)?, self.walk.clone());
        if let Of::One(oid) = self.of {
            tx.touch(oid, None);
        }
        if !self.begun {
            store_progress(&mut tx, cont, &[])?;
            match self.of {
                // A transaction that has read what goes now must not be told that nothing has changed.
                Of::Container { now, .. } => cont.raise_aggregated_to(&mut tx, newest.max(now))?,
                Of::One(oid) => rebuild_log::forget_whole(&mut tx, cont, oid)?,
            }
        }
        let is_complete = self.advance(&mut tx, cont, &mut walk)?;
        tx.commit()?;
        (self.begun, self.walk) = (true, walk);
        Ok(is_complete)
    }

    /// Discards from an akey, or finishes a dkey or object.
    fn advance(&self, tx: &mut Tx<'_>, cont: &ContState, objects: &mut Walk<()>) -> Result<bool> {
        let skip = |object: &Object| match self.of {
            Of::Container { last, keep, .. } => object.written <= last || keep(object.oid.oid, last.0),
            Of::One(_) => false,
        };
        let object = match (objects.object(tx, cont, skip)?, self.of) {
            (Next::At(other), Of::One(oid)) if other.oid != oid => return Ok(true),
            (Next::At(object), _) => object,
            (Next::Later, _) => return Ok(false),
            (Next::End, _) => return Ok(true),
        };
        if object.retention() == Retention::Kept {
            return object.store_retention(tx, Retention::Released).map(|()| false);
        }
        let dkeys = &mut objects.below;
        let Some(mut dkey) = dkeys.listed_dkey(tx, &object, self.only.as_deref())? else {
            objects.leave_if(self.only.is_some() || self.finish_object(tx, cont, object)?);
            return Ok(false);
        };
        let account = dkey.account(cont);
        if let Some(akey) = dkeys.below.akey(tx, &dkey)? {
            dkeys.below.leave_if(self.discard_in_akey(tx, &akey)?);
        } else {
            dkeys.leave_if(self.discard_in(tx, &mut dkey.dkey.punches)? < BATCH);
            dkey.store_or_remove(tx, Some(cont))?;
        }
        tx.charge(account);
        Ok(false)
    }

    /// Removes a batch of the values or punches that go; how many.
    fn discard_in(&self, tx: &mut Tx<'_>, history: &mut History) -> Result<usize> {
        for removed in 0..BATCH {
            let oldest = history.oldest(tx, *self.epochs.start())?;
            let Some(old) = oldest.filter(|old| self.epochs.contains(&old.version.epoch)) else { return Ok(removed) };
            history.remove(tx, &old)?;
            Value::free(tx, old.value)?;
        }
        Ok(BATCH)
    }

    /// Removes versions first, and then punches; `true` when none is left.
    fn discard_in_akey(&self, tx: &mut Tx<'_>, at: &AtAkey) -> Result<bool> {
        let mut akey = at.akey;
        let mut removed = match &mut akey.values {
            Values::None => 0,
            Values::Single(history) => self.discard_in(tx, history)?,
            Values::Array(array) => {
                let found = array.select(tx, ALL_RECORDS, self.epochs.clone(), BATCH, |_| true)?;
                found.iter().try_for_each(|extent| array.remove(tx, extent)).map(|()| found.len())?
            }
        };
        if removed < BATCH {
            removed += self.discard_in(tx, &mut akey.punches)?;
        }
        if removed > 0 || !akey.has_versions() {
            at.store_or_remove(tx, akey)?;
        }
        Ok(removed < BATCH)
    }

    /// Removes punches and marks, and then the record if nothing is left; `true` when done.
    fn finish_object(&self, tx: &mut Tx<'_>, cont: &ContState, mut object: Object) -> Result<bool> {
        let mut has_past = false;
        if let Of::Container { last, now, .. } = self.of {
            if !times::has_past_times(&object) {
                times::note_write(tx, cont, &mut object, now, Touch::Keys, Origin::Client)?;
            }
            has_past = object.mark_at(tx, MarkKind::Written, last)?.is_some();
        }
        let is_done = self.discard_in(tx, &mut object.punches)? < BATCH;
        // The first batch may hold only what was just added.
        let has_more_marks = object.remove_marks(tx, &self.epochs)? && object.remove_marks(tx, &self.epochs)?;
        has_past |= !object.registrations(tx)?.is_empty();
        let has_versions = !object.dkeys.is_empty() || !object.punches.is_empty();
        if matches!(self.of, Of::One(_)) && !has_versions && self.epochs.contains(&object.written) {
            // A later registration keeps the record. Rebuild only raises times, and its source may have been rolled back.
            (object.written, object.keys_changed) = (Hlc::MIN, Hlc::MIN);
        }
        if has_past || has_more_marks || has_versions {
            let is_done = is_done && !has_more_marks;
            // Last, since a pass that begins again skips an object with the snapshot's time.
            if let Of::Container { last, now, .. } = self.of
                && is_done
            {
                match times::has_past_times(&object) {
                    true => times::roll_back(tx, cont, &mut object, last, now)?,
                    false => times::note_resync(tx, cont, &mut object, now)?,
                }
            }
            return object.store(tx).map(|()| is_done);
        }
        cont.remove_object(tx, &object).map(|()| true)
    }
}
