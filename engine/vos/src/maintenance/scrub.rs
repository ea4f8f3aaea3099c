//! Scrub iterator: visits every value and extent that has checksums, in all versions.
//!
//! Keys are found again by themselves, as in aggregation, so that requests get in between and things may come and go.

use super::aggregation::{Child, Done, next_child};
use crate::index::btree::node::Words;
use crate::index::btree::{ExtentTree, KeyTree, Probe};
use crate::index::chunks::Checks;
use crate::index::container::ContState;
use crate::index::evtree::Piece;
use crate::index::keys::{Value, object_of};
use crate::media::bytes::Mem;
use crate::media::record::{Record, key_bytes};
use crate::media::tx::State;
use crate::ops::fetch::{Fetch, pin};
use crate::store::{Fetched, Store};
use daos_common::ids::KeyOrder;
use daos_common::{Epoch, IodKind, Result, UnitOid};
use std::rc::Rc;

/// How far a pass has come: make a new one for each pass.
#[derive(Clone, Debug, Default)]
pub struct Scrub {
    object_done: Option<Words>,
    /// Of the object at the offset.
    dkey_done: Option<(u64, Done)>,
    /// Of the dkey at the offset.
    akey_done: Option<(u64, Done)>,
    /// Of the akey at the offset: the last value or extent looked at.
    value_done: Option<(u64, Words)>,
}

/// A value or extent with checksums, pinned like a fetch.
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

/// A version of an akey's data: its key in the tree, when it was written, and what is to be verified.
type Found = Option<(Words, Epoch, Fetched)>;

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
        let found = pass.step(&state, cont)?;
        drop(state);
        match found {
            Step::Done => return Ok(Scrubbed::Done),
            Step::Next => {}
            Step::Value { oid, dkey, akey, epoch, fetched } => {
                let pin = pin(inner, cont, &fetched);
                let fetch = Fetch { iods: vec![fetched], pin };
                return Ok(Scrubbed::Value(Box::new(Summed { oid, dkey, akey, epoch, fetch })));
            }
        }
    }
    Ok(Scrubbed::More)
}

enum Step {
    Value { oid: UnitOid, dkey: Vec<u8>, akey: Vec<u8>, epoch: Epoch, fetched: Fetched },
    Next,
    Done,
}

impl Scrub {
    fn step(&mut self, state: &State, cont: &ContState) -> Result<Step> {
        let mem = &state.arena;
        let objects = Record::read(mem, cont.record)?;
        let after = self.object_done.map(|words| Done { words, key: Vec::new() });
        let Some(object) = next_child(mem, objects.root, KeyOrder::Hashed, after.as_ref())? else {
            return Ok(Step::Done);
        };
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
        let found = match akey.record.kind() {
            Some(IodKind::Array) => next_extent(mem, &akey.record, begin)?,
            _ => next_value(mem, &akey.record, begin)?,
        };
        let Some((words, epoch, fetched)) = found else {
            self.akey_done = Some((dkey.record.off, akey.done));
            return Ok(Step::Next);
        };
        self.value_done = Some((akey.record.off, words));
        if fetched.checks.chunks.is_empty() {
            return Ok(Step::Next);
        }
        let key = |child: &Child| key_bytes(mem, child.record.off).map(<[u8]>::to_vec);
        Ok(Step::Value { oid, dkey: key(&dkey)?, akey: key(&akey)?, epoch, fetched })
    }
}

/// The first single value behind `begin`.
fn next_value(mem: &impl Mem, akey: &Record, begin: Words) -> Result<Found> {
    let Some(cursor) = KeyTree::seek_above(mem, akey.root, &Probe::exact(begin))? else { return Ok(None) };
    let entry = KeyTree::entry(mem, &cursor)?;
    let mut fetched = Fetched::default();
    if entry[3] != 0 {
        let value = Value::read(mem, entry[3])?;
        fetched = Fetched { size: value.len, places: vec![value.place()], ..fetched };
        fetched.checks = Checks::of_value(mem, &value)?;
    }
    Ok(Some(([entry[0], entry[1], entry[2]], entry[0], fetched)))
}

/// The first extent behind `begin`.
fn next_extent(mem: &impl Mem, akey: &Record, begin: Words) -> Result<Found> {
    let Some(cursor) = ExtentTree::seek_above(mem, akey.root, &Probe::exact(begin))? else { return Ok(None) };
    let entry = ExtentTree::entry(mem, &cursor)?;
    let piece = Piece::whole(&entry);
    let places = vec![piece.place(piece.lo, piece.hi, akey.extra)];
    let mut fetched = Fetched { size: akey.extra, places, ..Fetched::default() };
    fetched.checks.add_piece(mem, &piece, akey.extra)?;
    Ok(Some(([entry[0], entry[1], entry[2]], piece.version.epoch, fetched)))
}
