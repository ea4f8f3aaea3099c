//! Conflict detection: has what a transaction read been changed since its epoch?
//!
//! The newest epoch of what a scope covers is read off the trees, which keep every version, hidden or not, until
//! aggregation drops it. Aggregation says durably how far it goes before it drops anything
//! ([`Conflicts::aggregated_to`]), so a question about an epoch before that is answered with "changed".
//!
//! Cost: a look-up of the key, then the last entry of each tree of punches and values. Extents are found by
//! their epochs in the tree's summaries. All akeys of a dkey are visited for a scope of that dkey.

use super::precondition;
use crate::index::btree::{KeyTree, Probe};
use crate::index::container::{ContState, cont_tail, set_aggregated_to};
use crate::index::evtree;
use crate::index::keys::{look_up, probe};
use crate::media::arena::Arena;
use crate::media::bytes::Mem;
use crate::media::record::{Record, key_bytes};
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::store::Store;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Epoch, IodKind, Recx, Result, UnitOid};
use daos_wire::tx::{ReadScope, TxRead};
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
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let state = self.inner.state.borrow();
            newest_change(&state.arena, self.cont, oid, scope, (0, Epoch::MAX))
        })
    }

    /// Whether a dkey, or a part of one, has a version after the first epoch of a window and up to its second. Where aggregation has
    /// passed the window, any later version counts.
    ///
    /// # Errors
    /// As [`Conflicts::newest_change`].
    pub fn changed_in(&self, oid: UnitOid, scope: &ReadScope, window: (Epoch, Epoch)) -> Result<bool> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let arena = &self.inner.state.borrow().arena;
            Ok(newest_change(arena, self.cont, oid, scope, widened(arena, self.cont, window)?)? > window.0)
        })
    }

    /// The same of a whole shard, by steps: `after` is empty at first. It takes one step, unless the shard has changed after the window;
    /// then all its dkeys are visited.
    ///
    /// # Errors
    /// As [`Conflicts::newest_change`].
    pub fn shard_changed_in(&self, oid: UnitOid, window: (Epoch, Epoch), after: &[u8]) -> Result<Scan> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let arena = &self.inner.state.borrow().arena;
            let window = widened(arena, self.cont, window)?;
            match self.cont.object_in(arena, oid)? {
                0 => Ok(Scan::Unchanged),
                off => scan_shard(arena, &Record::read(arena, off)?, oid.oid.dkey_order(), window, after),
            }
        })
    }

    /// Whether anything in the scope may have changed since a read at `epoch`: for certain when it says no. Of a precondition:
    /// whether it doesn't hold.
    ///
    /// # Errors
    /// As [`Conflicts::newest_change`].
    pub fn changed_since(&self, oid: UnitOid, scope: &ReadScope, epoch: Epoch) -> Result<bool> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let state = self.inner.state.borrow();
            changed_since(&state.arena, self.cont, oid, scope, epoch)
        })
    }

    /// That nothing of `reads` has changed since it was read at `epoch`.
    ///
    /// # Errors
    /// `TX_RESTART`: something has; `INVAL`: a bad key; `DF_INVAL`.
    pub fn validate(&self, epoch: Epoch, reads: &[TxRead]) -> Result<()> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let state = self.inner.state.borrow();
            validate(&state.arena, self.cont, epoch, reads)
        })
    }

    /// The newest epoch up to which aggregation has dropped or may be dropping versions: reads at earlier epochs
    /// may miss what was there. 0 if there was none.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn aggregated_to(&self) -> Result<Epoch> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            aggregated_to(&self.inner.state.borrow().arena, self.cont)
        })
    }

    /// Notes that versions were written here which aggregation had merged elsewhere, up to `epoch`.
    ///
    /// # Errors
    /// `NOSPACE`: never in practice; `DF_INVAL`.
    pub fn note_aggregated(&self, epoch: Epoch) -> Result<()> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            if epoch <= aggregated_to(&state.arena, self.cont)? {
                return Ok(());
            }
            let mut tx = Tx::begin(&mut state, Room::Kept)?;
            tx.touch_nothing();
            set_aggregated_to(&mut tx, self.cont, epoch)?;
            tx.commit()
        })
    }
}

/// See [`Conflicts::aggregated_to`].
pub(crate) fn aggregated_to(mem: &impl Mem, cont: &ContState) -> Result<Epoch> {
    Ok(cont_tail(mem, cont.record)?.head)
}

fn widened(mem: &impl Mem, cont: &ContState, (after, until): (Epoch, Epoch)) -> Result<(Epoch, Epoch)> {
    Ok((after, if after < aggregated_to(mem, cont)? { Epoch::MAX } else { until }))
}

/// See [`Conflicts::validate`].
pub(crate) fn validate(mem: &Arena, cont: &ContState, epoch: Epoch, reads: &[TxRead]) -> Result<()> {
    for read in reads {
        // It is remembered for the writes that follow.
        cont.find_object(mem, read.oid)?;
        if changed_since(mem, cont, read.oid, &read.scope, epoch)? {
            return Err(
                Der::TX_RESTART.err(format!("object {} has changed since the transaction read it", read.oid.oid))
            );
        }
    }
    Ok(())
}

fn changed_since(mem: &impl Mem, cont: &ContState, oid: UnitOid, scope: &ReadScope, epoch: Epoch) -> Result<bool> {
    if let ReadScope::Presumed { dkey, precondition } = scope {
        return Ok(!precondition::holds(mem, cont, oid, dkey, precondition)?);
    }
    if epoch < aggregated_to(mem, cont)? {
        return Ok(true);
    }
    Ok(newest_change(mem, cont, oid, scope, (epoch, Epoch::MAX))? > epoch)
}

/// The newest epoch of the scope up to `until`, if it is later than `than`; else `than`, or something between. Of a whole shard it is
/// the newest of all.
fn newest_change(
    mem: &impl Mem,
    cont: &ContState,
    oid: UnitOid,
    scope: &ReadScope,
    (than, until): (Epoch, Epoch),
) -> Result<Epoch> {
    let (dkey_order, akey_order) = (oid.oid.dkey_order(), oid.oid.akey_order());
    let key = |key: &ReadScope| match key {
        ReadScope::Object => Ok(()),
        ReadScope::Presumed { .. } => Err(Der::INVAL.err("a premise is of no epoch")),
        ReadScope::Dkey(dkey) => probe(dkey_order, dkey).map(|_| ()),
        ReadScope::Akey { dkey, akey, .. } => probe(dkey_order, dkey).and(probe(akey_order, akey)).map(|_| ()),
    };
    key(scope)?;
    let object = match cont.object_in(mem, oid)? {
        0 => return Ok(than),
        off => Record::read(mem, off)?,
    };
    let (ReadScope::Dkey(dkey) | ReadScope::Akey { dkey, .. }) = scope else { return Ok(object.extra.max(than)) };
    if object.extra <= than {
        return Ok(than);
    }
    let best = last_epoch(mem, object.punches, until)?.max(than);
    let dkey = match look_up(mem, object.root, dkey_order, dkey, &probe(dkey_order, dkey)?)? {
        0 => return Ok(best),
        off => Record::read(mem, off)?,
    };
    let ReadScope::Akey { akey, recxs, .. } = scope else { return newest_of_dkey(mem, &dkey, (best, until)) };
    let best = last_epoch(mem, dkey.punches, until)?.max(best);
    match look_up(mem, dkey.root, akey_order, akey, &probe(akey_order, akey)?)? {
        0 => Ok(best),
        off => newest_of_akey(mem, &Record::read(mem, off)?, recxs, (best, until)),
    }
}

/// See [`Conflicts::shard_changed_in`].
fn scan_shard(mem: &impl Mem, object: &Record, order: KeyOrder, window: (Epoch, Epoch), after: &[u8]) -> Result<Scan> {
    let (than, until) = window;
    if object.extra <= until || last_epoch(mem, object.punches, until)? > than {
        return Ok(if object.extra > than { Scan::Changed } else { Scan::Unchanged });
    }
    let cursor = match after {
        [] => KeyTree::first(mem, object.root)?,
        key => KeyTree::seek_above(mem, object.root, &probe(order, key)?)?,
    };
    let Some(mut cursor) = cursor else { return Ok(Scan::Unchanged) };
    for left in (0..SCANNED_DKEYS).rev() {
        let off = KeyTree::entry(mem, &cursor)?[3];
        if newest_of_dkey(mem, &Record::read(mem, off)?, window)? > than {
            return Ok(Scan::Changed);
        }
        if left == 0 {
            return Ok(Scan::GoesOnAfter(key_bytes(mem, off)?.to_vec()));
        }
        if !KeyTree::advance(mem, &mut cursor)? {
            break;
        }
    }
    Ok(Scan::Unchanged)
}

fn newest_of_dkey(mem: &impl Mem, dkey: &Record, (best, until): (Epoch, Epoch)) -> Result<Epoch> {
    let mut best = last_epoch(mem, dkey.punches, until)?.max(best);
    let mut cursor = KeyTree::first(mem, dkey.root)?;
    while let Some(at) = &mut cursor {
        let akey = Record::read(mem, KeyTree::entry(mem, at)?[3])?;
        best = newest_of_akey(mem, &akey, &[], (best, until))?;
        if !KeyTree::advance(mem, at)? {
            break;
        }
    }
    Ok(best)
}

fn newest_of_akey(mem: &impl Mem, akey: &Record, recxs: &[Recx], (best, until): (Epoch, Epoch)) -> Result<Epoch> {
    let best = last_epoch(mem, akey.punches, until)?.max(best);
    if akey.kind() != Some(IodKind::Array) {
        return Ok(last_epoch(mem, akey.root, until)?.max(best));
    }
    if recxs.is_empty() {
        return evtree::newest(mem, akey.root, 0..u64::MAX, (best, until));
    }
    let range = |recx: &Recx| recx.idx..recx.idx.saturating_add(recx.nr);
    recxs.iter().try_fold(best, |best, recx| evtree::newest(mem, akey.root, range(recx), (best, until)))
}

/// The epoch of the last entry up to `until` of a tree of versions; 0 if there is none.
fn last_epoch(mem: &impl Mem, root: u64, until: Epoch) -> Result<Epoch> {
    let cursor = match until {
        Epoch::MAX => KeyTree::last(mem, root)?,
        until => KeyTree::seek_floor(mem, root, &Probe::exact([until, u64::MAX, u64::MAX]))?,
    };
    Ok(match cursor {
        Some(cursor) => KeyTree::entry(mem, &cursor)?[0],
        None => 0,
    })
}
