//! Conflict detection: has what a transaction read been changed since its epoch?
//!
//! The newest epoch of what a scope covers is read off the trees, which keep every version, hidden or not, until
//! aggregation drops it. Aggregation says durably how far it goes before it drops anything
//! ([`Conflicts::aggregated_to`]), so a question about an epoch before that is answered with "changed".
//!
//! Cost: a look-up of the key, then the last entry of each tree of punches and values. Extents are found by
//! their epochs in the tree's summaries. All akeys of a dkey are visited for a scope of that dkey.

use super::precondition;
use crate::index::akey::{Akey, Values};
use crate::index::container::ContState;
use crate::index::dkey::Dkey;
use crate::index::evtree::ALL_RECORDS;
use crate::index::keys::{check_key, probe};
use crate::index::object::Object;
use crate::media::arena::Arena;
use crate::media::version::Hlc;
use crate::ops::locate::DkeyName;
use crate::store::Store;
use daos_common::reach::REACH_DKEY;
use daos_common::{Der, Epoch, Recx, Result, UnitOid};
use daos_wire::tx::{ReadScope, TxRead};
use std::ops::Bound;
use std::rc::Rc;

/// Dkeys of one step of [`Conflicts::shard_changed_in`].
const SCANNED_DKEYS: usize = if cfg!(test) { 2 } else { 128 };

/// What a step of [`Conflicts::shard_changed_in`] has found.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Scan {
    /// A version in the window.
    Changed,
    /// There is none.
    Unchanged,
    /// None up to this dkey.
    GoesOnAfter(Vec<u8>),
}

/// Conflict detection for transactions. A view of one container.
pub struct Conflicts<'a> {
    pub(crate) inner: &'a Rc<Store>,
    pub(crate) cont: &'a Rc<ContState>,
}

impl Conflicts<'_> {
    /// The newest epoch at which anything in the scope was written or punched; 0 if nothing was. A punch of an object or
    /// dkey changes all below it. It is exact above [`Conflicts::aggregated_to`]; below, aggregation may have
    /// dropped the latest change.
    ///
    /// # Errors
    /// `INVAL`: a bad key; `DF_INVAL`.
    pub fn newest_change(&self, oid: UnitOid, scope: &ReadScope) -> Result<Epoch> {
        self.inner.read(self.cont, |mem| {
            Ok(Window { after: Hlc::MIN, until: Hlc::MAX }.newest(mem, self.cont, oid, scope)?.0)
        })
    }

    /// Whether a dkey, or a part of one, has a version after the first epoch of a window and up to its second. Where aggregation has
    /// passed the window, any later version counts.
    ///
    /// # Errors
    /// As [`Conflicts::newest_change`].
    pub fn changed_in(&self, oid: UnitOid, scope: &ReadScope, window: (Epoch, Epoch)) -> Result<bool> {
        self.inner.read(self.cont, |mem| {
            Ok(self.widened(window.0, window.1)?.newest(mem, self.cont, oid, scope)? > Hlc(window.0))
        })
    }

    /// The same of a whole shard, by steps: `after` is empty at first. It takes one step, unless the shard has changed after the window;
    /// then all its dkeys are visited.
    ///
    /// # Errors
    /// As [`Conflicts::newest_change`].
    pub fn shard_changed_in(&self, oid: UnitOid, window: (Epoch, Epoch), after: &[u8]) -> Result<Scan> {
        self.inner.read(self.cont, |mem| match self.cont.object(mem, oid)? {
            None => Ok(Scan::Unchanged),
            Some(object) => self.widened(window.0, window.1)?.scan(mem, &object, after),
        })
    }

    /// Whether anything in the scope may have changed since a read at `epoch`: for certain when it says no. Of a precondition:
    /// whether it doesn't hold.
    ///
    /// # Errors
    /// As [`Conflicts::newest_change`].
    pub fn changed_since(&self, oid: UnitOid, scope: &ReadScope, epoch: Epoch) -> Result<bool> {
        self.inner.read(self.cont, |mem| changed_since(mem, self.cont, oid, scope, Hlc(epoch)))
    }

    /// That nothing of `reads` has changed since it was read at `epoch`.
    ///
    /// # Errors
    /// `TX_RESTART`: something has; `INVAL`: a bad key; `DF_INVAL`.
    pub fn validate(&self, epoch: Epoch, reads: &[TxRead]) -> Result<()> {
        self.inner.read(self.cont, |mem| validate(mem, self.cont, Hlc(epoch), reads))
    }

    /// The newest epoch up to which aggregation has dropped or may be dropping versions: reads at earlier epochs
    /// may miss what was there. 0 if there was none.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn aggregated_to(&self) -> Result<Epoch> {
        self.inner.read(self.cont, |mem| Ok(self.cont.tables(mem)?.aggregated_to.0))
    }

    /// Notes that versions were written here which aggregation had merged elsewhere, up to `epoch`.
    ///
    /// # Errors
    /// `NOSPACE`: never in practice; `DF_INVAL`.
    pub fn note_aggregated(&self, epoch: Epoch) -> Result<()> {
        self.inner.write(self.cont, |state| state.maintain(|tx| self.cont.raise_aggregated_to(tx, Hlc(epoch))))
    }

    /// Aggregation may have replaced a version in the window by a later one.
    fn widened(&self, after: Epoch, until: Epoch) -> Result<Window> {
        Ok(Window { after: Hlc(after), until: if after < self.aggregated_to()? { Hlc::MAX } else { Hlc(until) } })
    }
}

/// See [`Conflicts::validate`].
pub(crate) fn validate(mem: &Arena, cont: &ContState, epoch: Hlc, reads: &[TxRead]) -> Result<()> {
    for read in reads {
        // For the writes that follow.
        cont.cached_object(mem, read.oid)?;
        if changed_since(mem, cont, read.oid, &read.scope, epoch)? {
            return Err(
                Der::TX_RESTART.err(format!("object {} has changed since the transaction read it", read.oid.oid))
            );
        }
    }
    Ok(())
}

fn changed_since(mem: &Arena, cont: &ContState, oid: UnitOid, scope: &ReadScope, epoch: Hlc) -> Result<bool> {
    if let ReadScope::Presumed { dkey, precondition } = scope {
        return Ok(!precondition::holds(mem, cont, DkeyName { oid, dkey }, precondition)?);
    }
    let since = Window { after: epoch, until: Hlc::MAX };
    let newest = || match scope {
        ReadScope::Object => Ok(cont.object(mem, oid)?.map_or(epoch, |object| object.written)),
        ReadScope::Dkey(dkey) if *dkey == REACH_DKEY => since.newest(mem, cont, oid, &ReadScope::Object),
        _ => since.newest(mem, cont, oid, scope),
    };
    Ok(epoch < cont.tables(mem)?.aggregated_to || newest()? > epoch)
}

/// The epochs after one and up to another. Its searches return the newest change in it, or else `after`.
#[derive(Clone, Copy)]
struct Window {
    after: Hlc,
    until: Hlc,
}

impl Window {
    /// Of a whole shard it returns the newest change of all.
    fn newest(self, mem: &Arena, cont: &ContState, oid: UnitOid, scope: &ReadScope) -> Result<Hlc> {
        match scope {
            ReadScope::Object => {}
            ReadScope::Presumed { .. } => return Err(Der::INVAL.err("a precondition is of no epoch")),
            ReadScope::Dkey(dkey) => check_key(oid.oid.dkey_order(), dkey)?,
            ReadScope::Akey { dkey, akey, .. } => {
                check_key(oid.oid.dkey_order(), dkey).and(check_key(oid.oid.akey_order(), akey))?
            }
        }
        let Some(object) = cont.object(mem, oid)? else { return Ok(self.after) };
        let (ReadScope::Dkey(dkey) | ReadScope::Akey { dkey, .. }) = scope else {
            return Ok(self.newest_registration(mem, &object)?.max(object.written));
        };
        if object.written <= self.after {
            return Ok(self.after);
        }
        let rest = self.behind(object.punches.newest_epoch(mem, self.until)?);
        let Some(dkey) = object.dkeys.find(mem, dkey)? else { return Ok(rest.after) };
        let dkey = object.dkey(mem, dkey)?;
        let ReadScope::Akey { akey, recxs, .. } = scope else { return rest.newest_of_dkey(mem, &dkey) };
        let rest = rest.behind(dkey.punches.newest_epoch(mem, self.until)?);
        dkey.find_akey(mem, akey)?.map_or(Ok(rest.after), |akey| rest.newest_of_akey(mem, &akey, recxs))
    }

    /// Who has read the home of a file has left out the groups beyond its reach, so a wider one is a change.
    fn newest_registration(self, mem: &Arena, object: &Object) -> Result<Hlc> {
        let epochs = object.registrations(mem)?.into_iter().map(|(_, since)| since);
        Ok(epochs.filter(|since| *since <= self.until).fold(self.after, Hlc::max))
    }

    /// What is left of it after a change that was found.
    fn behind(self, found: Hlc) -> Window {
        Window { after: self.after.max(found), ..self }
    }

    fn newest_of_dkey(self, mem: &Arena, dkey: &Dkey) -> Result<Hlc> {
        let mut rest = self.behind(dkey.punches.newest_epoch(mem, self.until)?);
        dkey.akeys.any(mem, |akey| {
            rest.after = rest.newest_of_akey(mem, &dkey.akey(mem, akey)?, &[])?;
            Ok(false)
        })?;
        Ok(rest.after)
    }

    fn newest_of_akey(self, mem: &Arena, akey: &Akey, recxs: &[Recx]) -> Result<Hlc> {
        let Window { after, until } = self.behind(akey.punches.newest_epoch(mem, self.until)?);
        match &akey.values {
            Values::None => Ok(after),
            Values::Single(history) => Ok(history.newest_epoch(mem, until)?.max(after)),
            Values::Array(array) if recxs.is_empty() => array.newest_epoch(mem, ALL_RECORDS, after, until),
            Values::Array(array) => recxs.iter().try_fold(after, |best, recx| {
                array.newest_epoch(mem, recx.idx..recx.idx.saturating_add(recx.nr), best, until)
            }),
        }
    }

    /// See [`Conflicts::shard_changed_in`].
    fn scan(self, mem: &Arena, object: &Object, after: &[u8]) -> Result<Scan> {
        if self.newest_registration(mem, object)? > self.after {
            return Ok(Scan::Changed);
        }
        if object.written <= self.until || object.punches.newest_epoch(mem, self.until)? > self.after {
            return Ok(if object.written > self.after { Scan::Changed } else { Scan::Unchanged });
        }
        let start =
            if after.is_empty() { Bound::Unbounded } else { Bound::Excluded(probe(object.dkeys.order, after)?) };
        for (count, entry) in (1..).zip(object.dkeys.entries(mem)?.iter_from(mem, start)?) {
            let dkey = object.dkey(mem, entry?.record)?;
            if self.newest_of_dkey(mem, &dkey)? > self.after {
                return Ok(Scan::Changed);
            }
            if count == SCANNED_DKEYS {
                return Ok(Scan::GoesOnAfter(dkey.key(mem)?.to_vec()));
            }
        }
        Ok(Scan::Unchanged)
    }
}
