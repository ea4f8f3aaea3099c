//! Discard: drops all versions after an epoch (rollback), or one object's versions up to an epoch (before it is rebuilt).
//!
//! A pass goes key by key in small transactions, as aggregation does. Repeating it, whole or from anywhere, changes nothing
//! more, so that it may be interrupted at any point and begun again. Keys that have nothing left go too. What transactions
//! are prepared to write is in no object yet, and stays.

use super::aggregation::{Child, Done, child_at, next_child};
use super::rebuild_log;
use crate::index::btree::node::Words;
use crate::index::btree::{Cursor, ExtentTree, KeyTree, Probe};
use crate::index::container::{ContState, set_aggregated_to};
use crate::index::keys::{free_branch, object_of, object_words};
use crate::index::sweep::{Look, walk};
use crate::index::{evtree, keys};
use crate::media::bytes::{Mem, damaged};
use crate::media::record::Record;
use crate::media::run::Room;
use crate::media::tx::{State, Tx, set_record_word};
use crate::ops::update::note_epoch;
use crate::store::Store;
use daos_common::ids::KeyOrder;
use daos_common::{Epoch, IodKind, ObjectId, Result, UnitOid};
use std::ops::{ControlFlow, RangeInclusive};

/// Removals in one transaction.
const BATCH: usize = 64;

/// How far a pass has come: make a new one for each pass.
#[derive(Clone, Debug)]
pub struct Discard {
    /// What goes.
    epochs: RangeInclusive<Epoch>,
    /// When: objects that lose something count as changed then.
    now: Epoch,
    of: Of,
    begun: bool,
    object_done: Option<Words>,
    /// Of the object at the offset.
    dkey_done: Option<(u64, Done)>,
    /// Of the dkey at the offset.
    akey_done: Option<(u64, Done)>,
}

/// Of which objects versions go.
#[derive(Clone, Copy, Debug)]
enum Of {
    /// Of all but those that `keep` names (given the object and the last epoch that stays).
    Container {
        last: Epoch,
        keep: fn(ObjectId, Epoch) -> bool,
    },
    One(UnitOid),
}

impl Discard {
    /// A pass that drops versions later than `after`, but of objects that `keep` names (given the object and `after`). The others count
    /// as changed `now`, so that a copy which was away finds out ([`crate::VosCont::objects`]).
    pub fn new(after: Epoch, now: Epoch, keep: fn(ObjectId, Epoch) -> bool) -> Discard {
        // If `after` is the last epoch of all, no object is looked into.
        Discard::over(after.saturating_add(1)..=Epoch::MAX, now, Of::Container { last: after, keep })
    }

    /// A pass that drops all versions of one object at or before `until`, and with `Epoch::MAX` the object. Others may be written
    /// meanwhile, also later versions of this one. But nobody reads it, or asks what has changed, since what was hidden may
    /// show for a while; and aggregation does not go beyond `until`.
    pub fn object(oid: UnitOid, until: Epoch) -> Discard {
        Discard::over(0..=until, until, Of::One(oid))
    }

    fn over(epochs: RangeInclusive<Epoch>, now: Epoch, of: Of) -> Discard {
        Discard { epochs, now, of, begun: false, object_done: None, dkey_done: None, akey_done: None }
    }
}

/// Goes on with a pass for about `budget` steps; `true` when it is complete.
///
/// # Errors
/// As [`crate::VosCont::discard`].
pub(crate) fn discard(inner: &Store, cont: &ContState, pass: &mut Discard, budget: usize) -> Result<bool> {
    cont.check_alive()?;
    let mut state = inner.state.borrow_mut();
    if !pass.begun {
        if let Of::Container { .. } = pass.of {
            // A transaction that has read what goes now must not be told that nothing has changed.
            let newest = state.arena.newest_epoch()?.max(pass.now);
            let mut tx = pass.begin(&mut state)?;
            set_aggregated_to(&mut tx, cont, newest)?;
            tx.commit()?;
        }
        if let Of::One(oid) = pass.of
            && rebuild_log::note_of(&state.arena, cont, oid)?.is_some()
        {
            let mut tx = pass.begin(&mut state)?;
            rebuild_log::forget(&mut tx, cont, oid)?;
            tx.commit()?;
        }
        pass.begun = true;
    }
    for _ in 0..budget {
        let is_complete = pass.step(&mut state, cont);
        state.account = None;
        if is_complete? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Some extents of certain epochs.
struct Found<'p> {
    epochs: &'p RangeInclusive<Epoch>,
    entries: Vec<[u64; 6]>,
}

impl Look for Found<'_> {
    fn wants(&self, oldest: Epoch, newest: Epoch) -> bool {
        oldest <= *self.epochs.end() && newest >= *self.epochs.start()
    }

    fn take(&mut self, entry: &[u64; 6]) -> ControlFlow<()> {
        self.entries.push(*entry);
        if self.entries.len() == BATCH { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

impl Discard {
    /// One step: a part of an akey, or the end of a key.
    fn step(&mut self, state: &mut State, cont: &ContState) -> Result<bool> {
        let mem = &state.arena;
        let objects = Record::read(mem, cont.record)?;
        let Some(object) = self.next_object(mem, objects.root)? else { return Ok(true) };
        let oid = object_of(object.done.words).oid;
        if let Of::Container { last, keep } = self.of
            && (object.record.extra <= last || keep(oid, last))
        {
            self.object_done = Some(object.done.words);
            return Ok(false);
        }
        let after = self.dkey_done.as_ref().filter(|done| done.0 == object.record.off).map(|done| &done.1);
        let Some(dkey) = next_child(mem, object.record.root, oid.dkey_order(), after)? else {
            state.account = cont.meter.account(object_of(object.done.words), None);
            if self.finish(state, &objects, &object, 0, true)? {
                self.object_done = Some(object.done.words);
                self.dkey_done = None;
            }
            return Ok(false);
        };
        let after = self.akey_done.as_ref().filter(|done| done.0 == dkey.record.off).map(|done| &done.1);
        let Some(akey) = next_child(mem, dkey.record.root, oid.akey_order(), after)? else {
            state.account = cont.meter.account(object_of(object.done.words), Some(&dkey.done.words));
            if self.finish(state, &object.record, &dkey, dkey.record.key_len(), false)? {
                self.dkey_done = Some((object.record.off, dkey.done));
                self.akey_done = None;
            }
            return Ok(false);
        };
        state.account = cont.meter.account_below(object_of(object.done.words), &dkey.done.words);
        let complete = match akey.record.kind() {
            Some(IodKind::Array) => self.extents(state, &akey.record)?,
            _ => self.values(state, &akey.record)?,
        };
        if complete {
            let akey = Child { record: Record::read(&state.arena, akey.record.off)?, ..akey };
            if self.finish(state, &dkey.record, &akey, akey.record.key_len(), false)? {
                self.akey_done = Some((dkey.record.off, akey.done));
            }
        }
        Ok(false)
    }

    /// The object that the pass is at.
    fn next_object(&self, mem: &impl Mem, root: u64) -> Result<Option<Child>> {
        match (self.of, self.object_done) {
            (Of::Container { .. }, done) => {
                let after = done.map(|words| Done { words, key: Vec::new() });
                next_child(mem, root, KeyOrder::Hashed, after.as_ref())
            }
            (Of::One(_), Some(_)) => Ok(None),
            (Of::One(oid), None) => {
                let words = object_words(oid);
                let found = child_at(mem, KeyOrder::Hashed, KeyTree::seek(mem, root, &Probe::exact(words))?)?;
                Ok(found.filter(|object| object.done.words == words))
            }
        }
    }

    fn begin<'s>(&self, state: &'s mut State) -> Result<Tx<'s>> {
        let mut tx = Tx::begin(state, Room::Kept)?;
        if let Of::One(oid) = self.of {
            tx.touch(oid, None);
        }
        Ok(tx)
    }

    /// The first version that goes in a tree of versions.
    fn first(&self, mem: &impl Mem, root: u64) -> Result<Option<Cursor>> {
        let Some(cursor) = KeyTree::seek(mem, root, &Probe::exact([*self.epochs.start(), 0, 0]))? else {
            return Ok(None);
        };
        Ok((KeyTree::entry(mem, &cursor)?[0] <= *self.epochs.end()).then_some(cursor))
    }

    /// Drops some single values; `true` when none was left.
    fn values(&self, state: &mut State, akey: &Record) -> Result<bool> {
        if self.first(&state.arena, akey.root)?.is_none() {
            return Ok(true);
        }
        let mut tx = self.begin(state)?;
        let mut root = akey.root;
        for _ in 0..BATCH {
            let Some(cursor) = self.first(&tx, root)? else { break };
            let value = KeyTree::entry(&tx, &cursor)?[3];
            KeyTree::remove(&mut tx, &mut root, &cursor)?;
            if value != 0 {
                keys::Value::read(&tx, value)?.free(&mut tx)?;
            }
        }
        set_record_word(&mut tx, akey.off, Record::ROOT, root)?;
        tx.commit()?;
        Ok(false)
    }

    /// Drops some extents; `true` when none was left.
    fn extents(&self, state: &mut State, akey: &Record) -> Result<bool> {
        let mut found = Found { epochs: &self.epochs, entries: Vec::new() };
        let _ = walk(&state.arena, akey.root, &(0..u64::MAX), &mut found)?;
        if found.entries.is_empty() {
            return Ok(true);
        }
        let mut tx = self.begin(state)?;
        let mut root = akey.root;
        for entry in &found.entries {
            let probe = Probe::exact([entry[0], entry[1], entry[2]]);
            let cursor = ExtentTree::seek(&tx, root, &probe)?;
            let cursor = cursor.ok_or_else(|| damaged("an extent tree is not in order"))?;
            ExtentTree::remove(&mut tx, &mut root, &cursor)?;
        }
        evtree::free_entries(&mut tx, &found.entries, akey.extra)?;
        set_record_word(&mut tx, akey.off, Record::ROOT, root)?;
        tx.commit()?;
        Ok(false)
    }

    /// Drops punches of a key, then the key if nothing is left; `true` when done.
    fn finish(&self, state: &mut State, parent: &Record, child: &Child, key_len: u64, is_object: bool) -> Result<bool> {
        let child_record = &child.record;
        let none_goes = self.first(&state.arena, child_record.punches)?.is_none();
        let empty = child_record.root == 0 && child_record.punches == 0;
        if none_goes && !empty && !is_object {
            return Ok(true);
        }
        let mut tx = self.begin(state)?;
        let mut punches = child_record.punches;
        for _ in 0..BATCH {
            let Some(cursor) = self.first(&tx, punches)? else { break };
            KeyTree::remove(&mut tx, &mut punches, &cursor)?;
        }
        let complete = self.first(&tx, punches)?.is_none();
        if complete && child_record.root == 0 && punches == 0 {
            let mut root = parent.root;
            KeyTree::remove(&mut tx, &mut root, &child.cursor)?;
            set_record_word(&mut tx, parent.off, Record::ROOT, root)?;
            free_branch(&mut tx, child_record, key_len);
        } else {
            set_record_word(&mut tx, child_record.off, Record::PUNCHES, punches)?;
            if let Of::Container { .. } = self.of
                && complete
                && is_object
            {
                note_epoch(&mut tx, child_record.off, self.now)?;
            }
        }
        tx.commit()?;
        Ok(complete)
    }
}
