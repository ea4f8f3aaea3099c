//! Scrub iterator: visits every value and extent that has checksums, in all versions.
//!
//! Keys are found again by themselves, as in aggregation, so that requests get in between and things may come and go.

use super::aggregation::{Child, Done, next_child};
use crate::index::btree::node::Words;
use crate::index::btree::{ExtentTree, KeyTree, Probe};
use crate::index::chunks::Checks;
use crate::index::container::ContState;
use crate::index::evtree::Piece;
use crate::index::keys::{Value, object_of, object_words};
use crate::media::bytes::Mem;
use crate::media::record::{Record, key_bytes};
use crate::media::tx::State;
use crate::ops::fetch::{Fetch, pin};
use crate::store::{Fetched, Store};
use crate::types::AkeyPath;
use daos_common::ids::KeyOrder;
use daos_common::{Epoch, IodKind, Recx, Result, UnitOid};
use std::rc::Rc;

/// How far a pass has come: make a new one for each pass.
#[derive(Clone, Debug, Default)]
pub struct Scrub {
    object_done: Option<Words>,
    /// The last object of the pass, unless that is the last of the container.
    last: Option<Words>,
    /// The object that the current step is in, once it is found.
    object: Option<Words>,
    /// Of the object at the offset.
    dkey_done: Option<(u64, Done)>,
    /// Of the dkey at the offset.
    akey_done: Option<(u64, Done)>,
    /// Of the akey at the offset: the last value or extent looked at.
    value_done: Option<(u64, Words)>,
}

/// A stored value or extent, pinned like a fetch.
pub struct Summed {
    /// The object.
    pub oid: UnitOid,
    /// The dkey.
    pub dkey: Vec<u8>,
    /// The akey.
    pub akey: Vec<u8>,
    /// When it was written.
    pub epoch: Epoch,
    /// Its data and checksums, as those of the only descriptor.
    pub fetch: Fetch,
    /// The records of an extent; `None` for a single value.
    pub recx: Option<Recx>,
    /// Its key in the akey's tree.
    pub(super) words: Words,
}

/// What a pass has come to.
pub enum Scrubbed {
    /// This.
    Value(Box<Summed>),
    /// Nothing with checksums yet.
    More,
    /// The end.
    Done,
}

/// A version of an akey's data.
pub(super) struct Found {
    pub(super) words: Words,
    epoch: Epoch,
    pub(super) recx: Option<Recx>,
    pub(super) fetched: Fetched,
}

impl Found {
    pub(super) fn pinned(self, inner: &Rc<Store>, cont: &Rc<ContState>, path: AkeyPath) -> Scrubbed {
        let (Found { words, epoch, recx, fetched }, AkeyPath { oid, dkey, akey }) = (self, path);
        let fetch = Fetch { pin: pin(inner, cont, &fetched), iods: vec![fetched] };
        Scrubbed::Value(Box::new(Summed { oid, dkey, akey, epoch, fetch, recx, words }))
    }
}

/// See [`crate::VosCont::next_stored`].
pub(crate) fn next_stored(
    inner: &Rc<Store>,
    cont: &Rc<ContState>,
    pass: &mut Scrub,
    budget: usize,
) -> Result<Scrubbed> {
    cont.check_alive()?;
    for _ in 0..budget {
        let state = inner.state.borrow();
        let found = pass.step(&state, cont);
        drop(state);
        match found? {
            Step::Done => return Ok(Scrubbed::Done),
            Step::Next => {}
            Step::Value(path, found) => return Ok(found.pinned(inner, cont, path)),
        }
    }
    Ok(Scrubbed::More)
}

enum Step {
    Value(AkeyPath, Box<Found>),
    Next,
    Done,
}

impl Scrub {
    /// Two passes that cover a container together: of the objects behind `oid`, and of the others.
    pub fn split_at(oid: UnitOid) -> [Scrub; 2] {
        let words = Some(object_words(oid));
        [Scrub { object_done: words, ..Scrub::default() }, Scrub { last: words, ..Scrub::default() }]
    }

    /// After an error, leaves out the rest of the object; `false` if the index of objects is what can't be read.
    pub fn skip_object(&mut self) -> bool {
        self.object_done = self.object.or(self.object_done);
        self.object.take().is_some()
    }

    fn step(&mut self, state: &State, cont: &ContState) -> Result<Step> {
        let mem = &state.arena;
        self.object = None;
        let objects = Record::read(mem, cont.record)?;
        let after = self.object_done.map(|words| Done { words, key: Vec::new() });
        let Some(object) = next_child(mem, objects.root, KeyOrder::Hashed, after.as_ref())? else {
            return Ok(Step::Done);
        };
        if self.last.is_some_and(|last| object.done.words > last) {
            return Ok(Step::Done);
        }
        self.object = Some(object.done.words);
        let oid = object_of(object.done.words);
        let after = self.dkey_done.as_ref().filter(|done| done.0 == object.record.off).map(|done| &done.1);
        let Some(dkey) = next_child(mem, object.record.root, oid.oid.dkey_order(), after)? else {
            self.object_done = Some(object.done.words);
            return Ok(Step::Next);
        };
        let after = self.akey_done.as_ref().filter(|done| done.0 == dkey.record.off).map(|done| &done.1);
        let Some(akey) = next_child(mem, dkey.record.root, oid.oid.akey_order(), after)? else {
            self.dkey_done = Some((object.record.off, dkey.done));
            return Ok(Step::Next);
        };
        let begin = self.value_done.filter(|done| done.0 == akey.record.off).map_or([0; 3], |done| done.1);
        let Some(found) = next_version(mem, &akey.record, begin)? else {
            self.akey_done = Some((dkey.record.off, akey.done));
            return Ok(Step::Next);
        };
        self.value_done = Some((akey.record.off, found.words));
        if found.fetched.checks.chunks.is_empty() {
            return Ok(Step::Next);
        }
        let key = |child: &Child| key_bytes(mem, child.record.off).map(<[u8]>::to_vec);
        Ok(Step::Value(AkeyPath { oid, dkey: key(&dkey)?, akey: key(&akey)? }, Box::new(found)))
    }
}

/// The first value or extent behind `begin`.
pub(super) fn next_version(mem: &impl Mem, akey: &Record, begin: Words) -> Result<Option<Found>> {
    match akey.kind() {
        Some(IodKind::Array) => next_extent(mem, akey, begin),
        _ => next_value(mem, akey, begin),
    }
}

/// The first single value behind `begin`.
fn next_value(mem: &impl Mem, akey: &Record, begin: Words) -> Result<Option<Found>> {
    let Some(cursor) = KeyTree::seek_above(mem, akey.root, &Probe::exact(begin))? else { return Ok(None) };
    let entry = KeyTree::entry(mem, &cursor)?;
    let mut fetched = Fetched::default();
    if entry[3] != 0 {
        let value = Value::read(mem, entry[3])?;
        fetched = Fetched { size: value.len, places: vec![value.place()], ..fetched };
        fetched.checks = Checks::of_value(mem, &value)?;
    }
    Ok(Some(Found { words: [entry[0], entry[1], entry[2]], epoch: entry[0], recx: None, fetched }))
}

/// The first extent behind `begin`.
fn next_extent(mem: &impl Mem, akey: &Record, begin: Words) -> Result<Option<Found>> {
    let Some(cursor) = ExtentTree::seek_above(mem, akey.root, &Probe::exact(begin))? else { return Ok(None) };
    let entry = ExtentTree::entry(mem, &cursor)?;
    let piece = Piece::whole(&entry);
    let places = vec![piece.place(piece.lo, piece.hi, akey.extra)];
    let mut fetched = Fetched { size: akey.extra, places, ..Fetched::default() };
    fetched.checks.add_piece(mem, &piece, akey.extra)?;
    let recx = Some(Recx { idx: piece.lo, nr: piece.hi.saturating_sub(piece.lo) });
    Ok(Some(Found { words: [entry[0], entry[1], entry[2]], epoch: piece.version.epoch, recx, fetched }))
}
