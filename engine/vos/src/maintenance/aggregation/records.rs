//! Aggregation of an akey, dkey or object itself, after all that is below it: redundant punches and marks, and empty records.
//!
//! Each function commits at most one local transaction, and says whether the record is done. All fail with `DF_INVAL` on damage.

use super::stretches::{BATCH, Stretches};
use crate::index::akey::Akey;
use crate::index::container::ContState;
use crate::index::history::History;
use crate::index::object::Object;
use crate::index::root::MarkKind;
use crate::maintenance::walk::{AtAkey, AtDkey};
use crate::media::priority::is_bookkeeping;
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::types::Format;
use daos_common::{Der, Result};
use daos_failpoints::planted::{self, Bug};

pub(super) struct RecordStep<'a> {
    pub(super) cont: &'a ContState,
    pub(super) stretches: Stretches<'a>,
    /// See [`crate::VosCont::set_lost_groups`].
    pub(super) lost_until: Option<Hlc>,
}

impl RecordStep<'_> {
    pub(super) fn akey(&self, state: &mut State, at: &AtAkey) -> Result<bool> {
        let (mut punches, is_empty) = (at.akey.punches, !at.akey.has_versions());
        if punches.is_empty() && !is_empty {
            return Ok(true);
        }
        state.maintain(|tx| {
            let is_done = self.drop_superseded(tx, &mut punches)?;
            if is_done && is_empty {
                self.drop_all(tx, &mut punches)?;
            }
            at.store_or_remove(tx, Akey { punches, ..at.akey })?;
            tx.charge(at.parent.account(self.cont));
            Ok(is_done)
        })
    }

    pub(super) fn dkey(&self, state: &mut State, mut at: AtDkey) -> Result<bool> {
        let outcome = state.maintain(|tx| {
            let (account, is_done) = (at.account(self.cont), self.drop_superseded(tx, &mut at.dkey.punches)?);
            if is_done && at.dkey.akeys.is_empty() {
                self.drop_all(tx, &mut at.dkey.punches)?;
            }
            let (oid, is_bookkeeping) =
                (at.object.oid, at.dkey.akeys.is_empty() && is_bookkeeping(at.object.oid.oid, at.dkey.key(tx)?));
            match is_done && !at.dkey.akeys.is_empty() && tx.format() >= Format::V9 {
                true => at.pack(tx)?,
                false => at.store_or_remove(tx, Some(self.cont))?,
            }
            tx.charge(account);
            if is_bookkeeping && let Some(object) = self.cont.object(tx, oid)? {
                self.remove_if_empty(tx, &object)?;
            }
            Ok(is_done)
        });
        // Only packing needs space.
        outcome.or_else(|error| if error.code() == Der::NOSPACE { Ok(true) } else { Err(error) })
    }

    /// An empty object stays for its times, unless its last change was its punch and no snapshot shows earlier ones.
    pub(super) fn object(&self, state: &mut State, mut object: Object) -> Result<bool> {
        if object.punches.is_empty() && !object.has_marks && !object.dkeys.is_empty() {
            return Ok(true);
        }
        state.maintain(|tx| {
            let is_done = self.drop_superseded(tx, &mut object.punches)?
                && self.drop_marks(tx, &object, MarkKind::Written, object.written)?
                && self.drop_marks(tx, &object, MarkKind::KeysChanged, object.keys_changed)?;
            let is_removed = object.oid.is_parity()
                || object.punches.newest_epoch(tx, Hlc::MAX)? >= object.written
                || planted::is(Bug::EmptiedObjectDropped);
            if is_done
                && is_removed
                && object.dkeys.is_empty()
                && object.mark_at(tx, MarkKind::Written, Hlc::MAX)?.is_none()
                && self.is_reach_unneeded(tx, &object)?
            {
                self.drop_all(tx, &mut object.punches)?;
                if self.remove_if_empty(tx, &object)? {
                    return Ok(true);
                }
            }
            object.store(tx).map(|()| is_done)
        })
    }

    /// Whether all that was registered at an object is from before its punch, and no snapshot is in between.
    fn is_reach_unneeded(&self, tx: &Tx<'_>, object: &Object) -> Result<bool> {
        let is_over = |(_, since): &(_, Hlc)| {
            *since <= object.written
                && (self.stretches.joins(*since, object.written) || planted::is(Bug::ReachDroppedEarly))
        };
        Ok(object.registrations(tx)?.iter().all(is_over))
    }

    fn remove_if_empty(&self, tx: &mut Tx<'_>, object: &Object) -> Result<bool> {
        let is_empty = object.dkeys.is_empty() && object.punches.is_empty();
        if is_empty {
            self.cont.remove_object(tx, object)?;
        }
        Ok(is_empty)
    }

    /// Removes a batch of redundant punches; `true` if there were none.
    fn drop_superseded(&self, tx: &mut Tx<'_>, punches: &mut History) -> Result<bool> {
        let superseded = self.stretches.superseded(tx, punches)?;
        superseded.iter().try_for_each(|punch| punches.remove(tx, punch)).map(|()| superseded.is_empty())
    }

    /// Removes the punches of an empty record, if all are within the pass and none stands for an overwrite of lost data.
    fn drop_all(&self, tx: &mut Tx<'_>, punches: &mut History) -> Result<()> {
        let may_go = |epoch| self.stretches.hull().contains(epoch) && self.lost_until.is_none_or(|lost| epoch <= lost);
        if !punches.any(tx, |punch| Ok(!may_go(punch.version.epoch)))? {
            while !punches.pop_leaf(tx)?.is_empty() {}
        }
        Ok(())
    }

    /// Removes a batch of the marks that no snapshot shows; `true` if no more are left.
    fn drop_marks(&self, tx: &mut Tx<'_>, object: &Object, kind: MarkKind, current: Hlc) -> Result<bool> {
        let (hull, marks, mut unneeded) = (self.stretches.hull(), object.marks(kind), Vec::new());
        let mut from = object.has_marks.then_some(hull.first);
        while let Some(first) = from.filter(|_| unneeded.len() < BATCH) {
            let mut times = marks.list(tx, first..=hull.last, BATCH)?;
            from = times.get(BATCH - 1).copied();
            times.extend(from.is_none().then_some(current));
            unneeded.extend(times.windows(2).filter(|pair| self.stretches.joins(pair[0], pair[1])).map(|pair| pair[0]));
        }
        if !unneeded.is_empty() {
            marks.remove(tx, &unneeded)?;
        }
        Ok(from.is_none())
    }
}
