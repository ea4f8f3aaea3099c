//! Aggregation: dropping versions that no reader can see any more.
//!
//! A pass over a container goes key by key in small transactions, so that requests get in between. It drops single
//! values that a newer one or a punch hides, extents that are hidden whole, punches older than a newer one, and keys
//! with nothing left. An extent that is hidden in part is cut to what shows, in place: its data does not move, and whole
//! units around and between the parts are freed. Small neighbours that show whole are joined (`merge`).

use super::coalesce::Neighbours;
use crate::dtx::table::oldest_prepared;
use crate::index::btree::node::Words;
use crate::index::btree::{Cursor, ExtentTree, KeyTree, Probe};
use crate::index::container::{ContState, set_aggregated_to};
use crate::index::evtree::{Cut, Data, Piece, Query};
use crate::index::keys::{free_branch, object_of, punched};
use crate::index::{evtree, keys};
use crate::media::bytes::Mem;
use crate::media::record;
use crate::media::record::{Record, Version};
use crate::media::run::Room;
use crate::media::tx::{State, Tx, set_record_word};
use crate::store::Store;
use crate::types::AkeyPath;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Epoch, IodKind, Result};
use std::ops::RangeInclusive;

/// Removals in one transaction.
const BATCH: usize = 64;
/// Extents looked at in one step.
const LOOK: usize = 256;
/// Dkeys that one step passes over.
const PASS_OVER: usize = 64;
/// Bytes after whose summing or copying a step ends.
const TOUCHED_MAX_BYTES: u64 = 256 << 10;
/// Damaged arrays that a container remembers until they are taken.
const SUSPECTS_MAX: usize = 64;

/// How far a pass has come: make a new one for each pass.
#[derive(Clone, Debug)]
pub struct Aggregation {
    epochs: RangeInclusive<Epoch>,
    begun: bool,
    /// Objects written at or before this and not later have been looked at by an earlier pass.
    since: Epoch,
    object_done: Option<Words>,
    /// Of the object at the offset.
    dkey_done: Option<(u64, Done)>,
    /// Of the dkey at the offset.
    akey_done: Option<(u64, Done)>,
    /// Of the akey at the offset: the last extent looked at.
    extent_done: Option<(u64, Words)>,
    /// The object at hand has lost its data up to this epoch ([`crate::VosCont::set_lost_groups`]).
    lost_until: Option<Epoch>,
    /// This step has left extents alone because their data is damaged.
    met_damage: bool,
}

/// Which key a pass has come to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Done {
    pub(crate) words: Words,
    pub(crate) key: Vec<u8>,
}

impl Done {
    fn at(mem: &impl Mem, order: KeyOrder, [a, b, c, record]: [u64; 4]) -> Result<Done> {
        let key = if order == KeyOrder::Lexical { record::key_bytes(mem, record)?.to_vec() } else { Vec::new() };
        Ok(Done { words: [a, b, c], key })
    }

    /// What to look for to find it in a tree of this order.
    pub(crate) fn probe(&self, order: KeyOrder) -> Probe<'_> {
        Probe { words: self.words, bytes: (order == KeyOrder::Lexical).then_some(&self.key[..]) }
    }
}

impl Aggregation {
    /// A pass over versions of `epochs`. The caller knows that nobody reads at an epoch in it other than its last, and
    /// that nothing is written any more at or below its last.
    pub fn new(epochs: RangeInclusive<Epoch>) -> Aggregation {
        Aggregation {
            epochs,
            begun: false,
            since: 0,
            object_done: None,
            dkey_done: None,
            akey_done: None,
            extent_done: None,
            lost_until: None,
            met_damage: false,
        }
    }

    /// Passes over objects that nothing was written to after `since`. The caller knows that a pass over a range that
    /// began like this one's was completed up to there.
    pub fn since(self, since: Epoch) -> Aggregation {
        Aggregation { since, ..self }
    }

    /// The last epoch of the pass once it has begun: earlier than it was asked for when a transaction was prepared before
    /// that. The next pass goes on from here.
    pub fn last(&self) -> Epoch {
        *self.epochs.end()
    }
}

/// A key or object below a record.
pub(crate) struct Child {
    pub(crate) cursor: Cursor,
    pub(crate) done: Done,
    pub(crate) record: Record,
}

/// The first child of a tree behind `done`.
pub(crate) fn next_child(mem: &impl Mem, root: u64, order: KeyOrder, done: Option<&Done>) -> Result<Option<Child>> {
    let cursor = match done {
        None => KeyTree::first(mem, root)?,
        Some(done) => KeyTree::seek_above(mem, root, &done.probe(order))?,
    };
    child_at(mem, order, cursor)
}

/// The child under a cursor.
pub(crate) fn child_at(mem: &impl Mem, order: KeyOrder, cursor: Option<Cursor>) -> Result<Option<Child>> {
    let Some(cursor) = cursor else { return Ok(None) };
    let entry = KeyTree::entry(mem, &cursor)?;
    Ok(Some(Child { cursor, done: Done::at(mem, order, entry)?, record: Record::read(mem, entry[3])? }))
}

/// Passes over dkeys from a cursor on that were written once: the last of them, if there is one. An object that grows is looked at
/// again and again, and has hardly others.
fn pass_over(mem: &impl Mem, order: KeyOrder, mut cursor: Cursor) -> Result<Option<Done>> {
    let (mut last, mut passed) = (None, 0);
    KeyTree::visit(mem, &mut cursor, |entry| {
        if !is_written_once(mem, &Record::read(mem, entry[3])?)? {
            return Ok(false);
        }
        (last, passed) = (Some(entry), passed + 1);
        Ok(passed < PASS_OVER)
    })?;
    last.map(|entry| Done::at(mem, order, entry)).transpose()
}

/// Whether a dkey has one akey, that one value or extent, and none of them a punch.
fn is_written_once(mem: &impl Mem, dkey: &Record) -> Result<bool> {
    let Some([.., akey]) = KeyTree::lone(mem, dkey.root) else { return Ok(false) };
    let akey = Record::read(mem, akey)?;
    let has_one = match akey.kind() {
        Some(IodKind::Array) => {
            ExtentTree::lone(mem, akey.root).is_some_and(|it| Piece::whole(&it).data != Data::Punched)
        }
        _ => KeyTree::lone(mem, akey.root).is_some_and(|[.., value]| value != 0),
    };
    Ok(has_one && dkey.punches == 0 && akey.punches == 0)
}

/// Goes on with a pass for about `budget` steps; `true` when it is complete.
///
/// # Errors
/// As [`crate::VosCont::aggregate`].
pub(crate) fn aggregate(inner: &Store, cont: &ContState, pass: &mut Aggregation, budget: usize) -> Result<bool> {
    cont.check_alive()?;
    let mut state = inner.state.borrow_mut();
    if !pass.begun && !pass.begin(&mut state, cont)? {
        return Ok(true);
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

impl Aggregation {
    /// Stays before prepared transactions, and says durably how far the pass goes; `false` when nothing is left to do.
    fn begin(&mut self, state: &mut State, cont: &ContState) -> Result<bool> {
        if let Some(prepared) = oldest_prepared(&state.arena, cont)?.filter(|epoch| *epoch <= self.last()) {
            self.epochs = *self.epochs.start()..=prepared.saturating_sub(1);
        }
        self.begun = true;
        if self.epochs.is_empty() {
            return Ok(false);
        }
        let mut tx = Tx::begin(state, Room::Kept)?;
        tx.touch_nothing();
        set_aggregated_to(&mut tx, cont, self.last())?;
        tx.commit()?;
        Ok(true)
    }

    /// One step: a part of an akey, or the end of a key.
    fn step(&mut self, state: &mut State, cont: &ContState) -> Result<bool> {
        let mem = &state.arena;
        let objects = Record::read(mem, cont.record)?;
        let after = self.object_done.map(|words| Done { words, key: Vec::new() });
        let Some(object) = next_child(mem, objects.root, KeyOrder::Hashed, after.as_ref())? else { return Ok(true) };
        if object.record.extra <= self.since {
            self.object_done = Some(object.done.words);
            return Ok(false);
        }
        let oid = object_of(object.done.words).oid;
        self.lost_until = cont.lost.borrow().as_ref().and_then(|lost| lost.lost_until(object_of(object.done.words)));
        let floor = punched(mem, &object.record, self.last(), Version::default())?;
        let after = self.dkey_done.as_ref().filter(|done| done.0 == object.record.off).map(|done| &done.1);
        let Some(dkey) = next_child(mem, object.record.root, oid.dkey_order(), after)? else {
            state.account = cont.meter.account(object_of(object.done.words), None);
            if self.finish(state, &objects, &object, 0)? {
                self.object_done = Some(object.done.words);
                self.dkey_done = None;
            }
            return Ok(false);
        };
        if object.record.punches == 0
            && let Some(done) = pass_over(mem, oid.dkey_order(), dkey.cursor)?
        {
            (self.dkey_done, self.akey_done, self.extent_done) = (Some((object.record.off, done)), None, None);
            return Ok(false);
        }
        let floor = punched(mem, &dkey.record, self.last(), floor)?;
        let after = self.akey_done.as_ref().filter(|done| done.0 == dkey.record.off).map(|done| &done.1);
        let Some(akey) = next_child(mem, dkey.record.root, oid.akey_order(), after)? else {
            state.account = cont.meter.account(object_of(object.done.words), Some(&dkey.done.words));
            if self.finish(state, &object.record, &dkey, dkey.record.key_len())? {
                self.dkey_done = Some((object.record.off, dkey.done));
                self.akey_done = None;
            }
            return Ok(false);
        };
        let floor = punched(mem, &akey.record, self.last(), floor)?;
        state.account = cont.meter.account_below(object_of(object.done.words), &dkey.done.words);
        let complete = match akey.record.kind() {
            Some(IodKind::Array) => self.extents(state, &akey.record, floor)?,
            _ => self.values(state, &akey.record, floor)?,
        };
        if std::mem::take(&mut self.met_damage) && cont.suspects.borrow().len() < SUSPECTS_MAX {
            let key = |child: &Child| record::key_bytes(&state.arena, child.record.off).map(<[u8]>::to_vec);
            let path = AkeyPath { oid: object_of(object.done.words), dkey: key(&dkey)?, akey: key(&akey)? };
            cont.suspects.borrow_mut().push(path);
        }
        if complete {
            let akey = Child { record: Record::read(&state.arena, akey.record.off)?, ..akey };
            if self.finish(state, &dkey.record, &akey, akey.record.key_len())? {
                self.akey_done = Some((dkey.record.off, akey.done));
                self.extent_done = None;
            }
        }
        Ok(false)
    }

    /// The first version in the range that is below `newest`.
    fn superseded(&self, mem: &impl Mem, root: u64, newest: Version) -> Result<Option<(Cursor, u64)>> {
        let Some(cursor) = KeyTree::seek(mem, root, &Probe::exact([*self.epochs.start(), 0, 0]))? else {
            return Ok(None);
        };
        let entry = KeyTree::entry(mem, &cursor)?;
        let version = Version { epoch: entry[0], seq: entry[1] };
        Ok((entry[0] <= self.last() && version < newest).then_some((cursor, entry[3])))
    }

    /// Drops hidden single values; `true` when none is left.
    fn values(&self, state: &mut State, akey: &Record, floor: Version) -> Result<bool> {
        let all = Version { epoch: self.last(), seq: u64::MAX };
        let mut newest = match keys::newest_value(&state.arena, akey.root, self.last(), floor)? {
            Some((version, _)) => version,
            // All are punched.
            None => all,
        };
        // A punch that hides nothing is nothing.
        let before = |cursor: Option<Cursor>| cursor.map(|at| KeyTree::entry(&state.arena, &at)).transpose();
        if let Some(first) = before(KeyTree::first(&state.arena, akey.root)?)?
            && first[3] == 0
            && self.lost_until.is_none()
            && (first[0], first[1]) == (newest.epoch, newest.seq)
        {
            newest = all;
        }
        if self.superseded(&state.arena, akey.root, newest)?.is_none() {
            return Ok(true);
        }
        let mut tx = Tx::begin(state, Room::Kept)?;
        tx.touch_nothing();
        let mut root = akey.root;
        let mut removed = 0;
        while removed < BATCH
            && let Some((cursor, value)) = self.superseded(&tx, root, newest)?
        {
            KeyTree::remove(&mut tx, &mut root, &cursor)?;
            if value != 0 {
                keys::Value::read(&tx, value)?.free(&mut tx)?;
            }
            removed += 1;
        }
        set_record_word(&mut tx, akey.off, Record::ROOT, root)?;
        tx.commit()?;
        Ok(false)
    }

    /// Looks at some extents, drops the hidden ones and cuts those hidden in part; `true` when all were looked at.
    fn extents(&mut self, state: &mut State, akey: &Record, floor: Version) -> Result<bool> {
        let mem = &state.arena;
        let begin = self.extent_done.filter(|done| done.0 == akey.off).map_or([0; 3], |done| done.1);
        let mut cursor = ExtentTree::seek_above(mem, akey.root, &Probe::exact(begin))?;
        let (mut hidden, mut cuts) = (Vec::new(), Vec::<Cut>::new());
        let (mut last, mut neighbours) = (begin, Neighbours::default());
        for _ in 0..LOOK {
            let Some(at) = &mut cursor else { break };
            let entry = ExtentTree::entry(mem, at)?;
            last = [entry[0], entry[1], entry[2]];
            let version = Version { epoch: !entry[1], seq: !entry[2] };
            let query = Query { lo: entry[0], hi: entry[4], epoch: self.last(), floor, limit: usize::MAX };
            if self.epochs.contains(&version.epoch) {
                let shown = evtree::shown(mem, akey.root, &query, version)?;
                if shown == [(entry[0], entry[4])] && self.lost_until.is_none_or(|lost| version.epoch > lost) {
                    neighbours.add(&entry, akey.extra);
                }
                match Cut::plan(mem, &entry, &shown, akey.extra) {
                    _ if shown.is_empty() => hidden.push(entry),
                    Ok(cut) => cuts.extend(cut),
                    Err(error) if error.code() == Der::CSUM => {
                        tracing::error!("an extent written at {} is not cut: {error}", version.epoch);
                        self.met_damage = true;
                    }
                    Err(error) => return Err(error),
                }
            }
            if !ExtentTree::advance(mem, at)? {
                cursor = None;
            }
            let summed_bytes: u64 = cuts.iter().map(|cut| cut.summed_bytes).sum();
            if hidden.len() + cuts.len() >= BATCH || summed_bytes + neighbours.copied >= TOUCHED_MAX_BYTES {
                break;
            }
        }
        self.extent_done = Some((akey.off, last));
        match drop_extents(state, akey, &hidden, &cuts) {
            // Parts need entries; a later pass cuts what is whole now.
            Err(error) if error.code() == Der::NOSPACE && !cuts.is_empty() => drop_extents(state, akey, &hidden, &[])?,
            other => other?,
        }
        let complete = cursor.is_none();
        self.met_damage |= neighbours.join(state, akey.off)?;
        Ok(complete)
    }

    /// Drops punches of a key that a newer one makes needless, then the key if nothing is left; `true` when done.
    fn finish(&self, state: &mut State, parent: &Record, child: &Child, key_len: u64) -> Result<bool> {
        let mem = &state.arena;
        let punch = punched(mem, &child.record, self.last(), Version::default())?;
        let needless = self.superseded(mem, child.record.punches, punch)?.is_some();
        let at = |cursor: Option<Cursor>| cursor.map(|at| KeyTree::entry(mem, &at)).transpose();
        let first = at(KeyTree::first(mem, child.record.punches)?)?;
        let last = at(KeyTree::last(mem, child.record.punches)?)?;
        let inside = [first, last].into_iter().flatten().all(|entry| self.epochs.contains(&entry[0]));
        let gone = child.record.root == 0 && inside && self.lost_until.is_none_or(|lost| punch.epoch <= lost);
        if !needless && !gone {
            return Ok(true);
        }
        let mut tx = Tx::begin(state, Room::Kept)?;
        tx.touch_nothing();
        let mut punches = child.record.punches;
        let mut removed = 0;
        while removed < BATCH
            && let Some((cursor, _)) = self.superseded(&tx, punches, punch)?
        {
            KeyTree::remove(&mut tx, &mut punches, &cursor)?;
            removed += 1;
        }
        let complete = removed < BATCH;
        if complete && gone {
            KeyTree::pop_leaf(&mut tx, &mut punches)?;
            let mut root = parent.root;
            KeyTree::remove(&mut tx, &mut root, &child.cursor)?;
            set_record_word(&mut tx, parent.off, Record::ROOT, root)?;
            free_branch(&mut tx, &child.record, key_len);
        } else {
            set_record_word(&mut tx, child.record.off, Record::PUNCHES, punches)?;
        }
        tx.commit()?;
        Ok(complete)
    }
}

/// Takes extents out of an akey and cuts others, in one transaction.
fn drop_extents(state: &mut State, akey: &Record, hidden: &[[u64; 6]], cuts: &[Cut]) -> Result<()> {
    if hidden.is_empty() && cuts.is_empty() {
        return Ok(());
    }
    let mut tx = Tx::begin(state, Room::Kept)?;
    tx.touch_nothing();
    let mut root = akey.root;
    for entry in hidden {
        let probe = Probe::exact([entry[0], entry[1], entry[2]]);
        if let Some(cursor) = ExtentTree::seek(&tx, root, &probe)? {
            ExtentTree::remove(&mut tx, &mut root, &cursor)?;
        }
    }
    evtree::free_entries(&mut tx, hidden, akey.extra)?;
    for cut in cuts {
        cut.carry_out(&mut tx, &mut root, akey.extra)?;
    }
    set_record_word(&mut tx, akey.off, Record::ROOT, root)?;
    tx.commit()
}
