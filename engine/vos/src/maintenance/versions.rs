//! Version iterator for rebuild: an object as the updates and punches that made it, with their original epochs.
//!
//! A pass gives the punches of the object, then for each dkey its punches, for each akey its punches, and its values. Of
//! several changes at one epoch the later counts, so a value comes after all punches that it was written after; one that was
//! punched at its own epoch is never seen, and is left out.
//!
//! Aggregation in between drops punches after what they hide, and hidden values before what hides them. Since punches are given
//! first, and single values from the newest down, nothing is given whose cover went unseen. For extents, see `sweep`.
//!
//! Cost: for each change a look-up of its key; no data is read or copied.

use super::aggregation::{Child, Done, child_at};
use crate::index::btree::{KeyTree, Probe};
use crate::index::chunks::Checks;
use crate::index::container::ContState;
use crate::index::evtree::{Data, Piece, Query, shown};
use crate::index::keys::{Value, find_object, object_of, object_words, punched};
use crate::index::sweep::{Given, Room, Sweep};
use crate::media::arena::lease::{Ranges, ReadLease};
use crate::media::bytes::{Mem, damaged};
use crate::media::record::{Record, Version, key_bytes};
use crate::ops::fetch::{Fetch, pin_leased};
use crate::store::{Fetched, Store};
use crate::types::Place;
use daos_common::ids::KeyOrder;
use daos_common::{Epoch, Iod, IodKind, Recx, Result, UnitOid};
use std::rc::Rc;

/// Steps of one call: so many keys, punches and windows of extents are looked at at most.
const STEPS: usize = 4096;

/// One change of an object, as it can be made again elsewhere.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// One version of a value or of some extents: by [`VosCont::reserve_summed`] and [`crate::Update::commit`].
    Update {
        /// When it was written.
        epoch: Epoch,
        /// Its dkey.
        dkey: Vec<u8>,
        /// Its akey and just its extents. Size 0: they, or the value, were punched.
        iod: Iod,
        /// Number of its data in `iods` of [`Changes::data`].
        data: usize,
        /// The data of the extents is with other shards ([`daos_wire::tx::TxWrite::Elsewhere`]).
        elsewhere: bool,
    },
    /// By [`VosCont::punch`].
    Punch {
        /// When it was punched.
        epoch: Epoch,
        /// `None`: the object was.
        dkey: Option<Vec<u8>>,
        /// `None`: the whole dkey was.
        akey: Option<Vec<u8>>,
    },
}

/// Some changes of an object, in the order in which they are to be made again.
pub struct Changes {
    /// The changes. There may be none though more follow.
    pub changes: Vec<Change>,
    /// The data of the updates, as if each had been fetched by itself. Its places stay as they are while this lives.
    pub data: Fetch,
}

/// How far a pass over the versions of one object has come.
///
/// Made again in order in a container without the object, by a pass from its beginning to its end, the changes make one that
/// answers every fetch, listing and query as this one does at `until` and at each earlier epoch that aggregation has left
/// readable here. What is not kept of the object is what aggregation drops too: the newest epoch and the record size of
/// what is gone, and that a key holds nothing but data which was punched, extent by extent, at the epoch that it was
/// written at.
///
/// What the caller sees to:
/// - Nothing is written here any more at or before `until`, not by prepared transactions either, and aggregation does not go
///   beyond it, from before the pass begins until it ends: joined extents are of the epoch of the latest. All else may go on in
///   between: later writes, aggregation and removal of what is earlier.
/// - The copy may have versions later than `until` already, and get more meanwhile. They are later than all that is made
///   again, and in the end it is as if they had been written after it. But nothing is aggregated there before the end: a
///   punch that hides nothing yet would be dropped. And a key written there meanwhile as one of another kind or
///   record size refuses what comes (`NO_PERM`, `REC_SIZE`).
/// - Extents of an array have checksums or none has. So where data comes with [`daos_common::checksum::Sums`], punched extents
///   do too, with none in them.
///
/// After an interruption, the last changes may be made again once more, or a new pass may begin on what the first has made. But a
/// copy that has missed changes for a time first loses all at or before `until` ([`crate::Discard::object`]): what has been
/// punched and dropped here since would stay there.
#[derive(Clone, Debug)]
pub struct Versions {
    oid: UnitOid,
    until: Epoch,
    /// The newest punch of the object that is yet to be given is at or before this.
    punches: Option<Epoch>,
    dkey: Option<Key>,
    akey: Option<Key>,
    /// Likewise for single values of the akey.
    values: Option<Epoch>,
    extents: Sweep,
    without_records: bool,
    complete: bool,
}

/// A key that a pass has come to.
#[derive(Clone, Debug)]
struct Key {
    key: Done,
    punches: Option<Epoch>,
    done: bool,
}

impl Versions {
    /// A pass over what was written to an object at or before `until`.
    pub fn new(oid: UnitOid, until: Epoch) -> Versions {
        let (punches, values, extents) = (Some(until), Some(until), Sweep::new(until));
        let (dkey, akey, without_records) = (None, None, false);
        Versions { oid, until, punches, dkey, akey, values, extents, without_records, complete: false }
    }

    /// Gives extents as if their data were with other shards: then they take no room.
    pub fn without_records(self) -> Versions {
        Versions { without_records: true, ..self }
    }
}

/// See [`crate::VosCont::versions`].
pub(crate) fn versions(
    inner: &Rc<Store>,
    cont: &Rc<ContState>,
    pass: &mut Versions,
    room_bytes: u64,
    most: usize,
) -> Result<Option<Changes>> {
    cont.check_alive()?;
    if pass.complete {
        return Ok(None);
    }
    let state = inner.state.borrow();
    let lease = state.arena.read_lease(Ranges::default());
    let (changes, iods, without_records) = (Vec::new(), Vec::new(), pass.without_records);
    let mut batch = Batch { changes, iods, lease, bytes: 0, room_bytes, most: most.max(1), without_records };
    for _ in 0..STEPS {
        if batch.is_full() || !pass.step(&state.arena, cont, &mut batch)? {
            break;
        }
    }
    drop(state);
    if pass.complete && batch.changes.is_empty() {
        return Ok(None);
    }
    let pin = pin_leased(inner, cont, batch.lease);
    Ok(Some(Changes { changes: batch.changes, data: Fetch { iods: batch.iods, pin } }))
}

/// See [`crate::VosCont::objects`].
pub(crate) fn objects(
    inner: &Rc<Store>,
    cont: &Rc<ContState>,
    after: Option<UnitOid>,
    most: usize,
) -> Result<Vec<(UnitOid, Epoch)>> {
    cont.check_alive()?;
    let state = inner.state.borrow();
    let (mem, mut found) = (&state.arena, Vec::new());
    let root = Record::read(mem, cont.record)?.root;
    let mut cursor = match after {
        None => KeyTree::first(mem, root)?,
        Some(after) => KeyTree::seek_above(mem, root, &Probe::exact(object_words(after)))?,
    };
    while found.len() < most
        && let Some(at) = &mut cursor
    {
        let entry = KeyTree::entry(mem, at)?;
        found.push((object_of([entry[0], entry[1], entry[2]]), Record::read(mem, entry[3])?.extra));
        if !KeyTree::advance(mem, at)? {
            break;
        }
    }
    Ok(found)
}

/// What a call has found so far.
struct Batch {
    changes: Vec<Change>,
    iods: Vec<Fetched>,
    lease: ReadLease,
    bytes: u64,
    room_bytes: u64,
    most: usize,
    without_records: bool,
}

impl Batch {
    fn is_full(&self) -> bool {
        self.changes.len() >= self.most || (self.bytes >= self.room_bytes && !self.changes.is_empty())
    }

    fn room(&self) -> Room {
        let bytes = self.room_bytes.saturating_sub(self.bytes);
        Room { bytes, most: self.most - self.changes.len(), all: self.changes.is_empty() }
    }

    fn update(&mut self, epoch: Epoch, dkey: &[u8], iod: Iod, fetched: Fetched, elsewhere: bool) {
        if !elsewhere {
            self.bytes = fetched.places.iter().map(Place::len).fold(self.bytes, u64::saturating_add);
        }
        self.changes.push(Change::Update { epoch, dkey: dkey.to_vec(), iod, data: self.iods.len(), elsewhere });
        self.iods.push(fetched);
    }

    fn lease(&mut self, mem: &impl Mem, place: Place) -> Result<()> {
        if let Place::Arena { offset, len } = place {
            mem.view(offset, len)?;
            self.lease.add(offset, len);
        }
        Ok(())
    }

    /// Adds a single value; `None`: it was punched.
    fn value(
        &mut self,
        mem: &impl Mem,
        epoch: Epoch,
        (dkey, akey): (&[u8], &[u8]),
        value: Option<Value>,
    ) -> Result<()> {
        let mut fetched = Fetched::default();
        if let Some(value) = value {
            fetched = Fetched { size: value.len, places: vec![value.place()], ..fetched };
            fetched.checks = Checks::of_value(mem, &value)?;
            self.lease(mem, value.place())?;
        }
        let iod = Iod { akey: akey.into(), kind: IodKind::Single, size: fetched.size, recxs: Vec::new(), flags: 0 };
        self.update(epoch, dkey, iod, fetched, false);
        Ok(())
    }

    /// Adds extents of one version.
    fn extents(&mut self, mem: &impl Mem, keys: (&[u8], &[u8]), pieces: &[Piece], record_bytes: u64) -> Result<()> {
        let Some(first) = pieces.first() else { return Ok(()) };
        let size = if first.data == Data::Punched { 0 } else { record_bytes };
        let recxs: Vec<Recx> = pieces.iter().map(|piece| Recx { idx: piece.lo, nr: piece.hi - piece.lo }).collect();
        let mut fetched = Fetched { size, ..Fetched::default() };
        let is_elsewhere = first.data == Data::Elsewhere || (self.without_records && first.data != Data::Punched);
        if first.data != Data::Punched && !self.without_records {
            if size == 0 {
                return Err(damaged("an array with data has no record size"));
            }
            for piece in pieces {
                fetched.places.push(piece.place(piece.lo, piece.hi, size));
                let (lo, hi) = fetched.checks.add_piece(mem, piece, size)?;
                self.lease(mem, piece.place(lo, hi, size))?;
            }
            fetched.present = recxs.clone();
        }
        let iod = Iod { akey: keys.1.into(), kind: IodKind::Array, size, recxs, flags: 0 };
        self.update(first.version.epoch, keys.0, iod, fetched, is_elsewhere);
        Ok(())
    }
}

/// The newest version in a tree of them at or before an epoch, with its entry's value, and where to go on behind it.
fn next_version(mem: &impl Mem, root: u64, at: Option<Epoch>) -> Result<Option<(Version, u64, Option<Epoch>)>> {
    let Some(epoch) = at else { return Ok(None) };
    let newest = KeyTree::peek_floor(mem, root, &Probe::exact([epoch, u64::MAX, u64::MAX]))?;
    let Some(entry) = newest else { return Ok(None) };
    if entry[0] > epoch {
        return Err(damaged("a tree of versions is not in order"));
    }
    Ok(Some((Version { epoch: entry[0], seq: entry[1] }, entry[3], entry[0].checked_sub(1))))
}

/// The key that a pass is at below a record, or the next one if it is done or gone.
fn enter(
    mem: &impl Mem,
    root: u64,
    order: KeyOrder,
    at: &mut Option<Key>,
    until: Epoch,
) -> Result<Option<(Child, bool)>> {
    let cursor = match at {
        None => KeyTree::first(mem, root)?,
        Some(Key { key, done: true, .. }) => KeyTree::seek_above(mem, root, &key.probe(order))?,
        Some(Key { key, .. }) => KeyTree::seek(mem, root, &key.probe(order))?,
    };
    let Some(child) = child_at(mem, order, cursor)? else { return Ok(None) };
    let is_new = at.as_ref().is_none_or(|at| at.done || at.key != child.done);
    if is_new {
        *at = Some(Key { key: child.done.clone(), punches: Some(until), done: false });
    }
    Ok(Some((child, is_new)))
}

impl Versions {
    /// One step: a punch, a value, a window of extents, or the end of a key. `false`: the batch has no room for the next
    /// one, or there is none.
    fn step(&mut self, mem: &impl Mem, cont: &ContState, batch: &mut Batch) -> Result<bool> {
        let object = match find_object(mem, cont.record, self.oid)? {
            0 => return Ok(self.end()),
            off => Record::read(mem, off)?,
        };
        if let Some((version, _, rest)) = next_version(mem, object.punches, self.punches)? {
            self.punches = rest;
            batch.changes.push(Change::Punch { epoch: version.epoch, dkey: None, akey: None });
            return Ok(true);
        }
        self.punches = None;
        let order = self.oid.oid.dkey_order();
        let Some((dkey, is_new)) = enter(mem, object.root, order, &mut self.dkey, self.until)? else {
            return Ok(self.end());
        };
        if is_new {
            self.akey = None;
        }
        let name = key_bytes(mem, dkey.record.off)?;
        if let Some(epoch) = next_punch(mem, &dkey.record, &mut self.dkey)? {
            batch.changes.push(Change::Punch { epoch, dkey: Some(name.to_vec()), akey: None });
            return Ok(true);
        }
        let order = self.oid.oid.akey_order();
        let Some((akey, is_new)) = enter(mem, dkey.record.root, order, &mut self.akey, self.until)? else {
            finish(&mut self.dkey);
            return Ok(true);
        };
        if is_new {
            (self.values, self.extents) = (Some(self.until), Sweep::new(self.until));
        }
        let names = (name, key_bytes(mem, akey.record.off)?);
        if let Some(epoch) = next_punch(mem, &akey.record, &mut self.akey)? {
            batch.changes.push(Change::Punch { epoch, dkey: Some(name.to_vec()), akey: Some(names.1.to_vec()) });
            return Ok(true);
        }
        let path = [&object, &dkey.record, &akey.record];
        match akey.record.kind() {
            Some(IodKind::Array) => self.extents(mem, path, names, batch),
            _ => self.value(mem, path, names, batch),
        }
    }

    fn end(&mut self) -> bool {
        self.complete = true;
        false
    }

    /// Gives the next single value of an akey.
    fn value(&mut self, mem: &impl Mem, path: [&Record; 3], names: (&[u8], &[u8]), batch: &mut Batch) -> Result<bool> {
        let Some((version, off, rest)) = next_version(mem, path[2].root, self.values)? else {
            finish(&mut self.akey);
            return Ok(true);
        };
        if !is_hidden(mem, path, version)? {
            let value = if off == 0 { None } else { Some(Value::read(mem, off)?) };
            let room = batch.room();
            if !room.all && value.is_some_and(|value| value.len > room.bytes) {
                return Ok(false);
            }
            batch.value(mem, version.epoch, names, value)?;
        }
        self.values = rest;
        Ok(true)
    }

    /// Gives the next window of extents of an akey.
    fn extents(
        &mut self,
        mem: &impl Mem,
        path: [&Record; 3],
        names: (&[u8], &[u8]),
        batch: &mut Batch,
    ) -> Result<bool> {
        let (record_bytes, mut room) = (path[2].extra, batch.room());
        if self.without_records {
            room.bytes = u64::MAX;
        }
        let pieces = match self.extents.next(mem, path[2].root, record_bytes, &room)? {
            Given::Pieces(pieces) => pieces,
            Given::Later => return Ok(false),
            Given::End => {
                finish(&mut self.akey);
                return Ok(true);
            }
        };
        let mut versions = pieces.chunk_by(|one, other| one.version == other.version).peekable();
        while let Some(same) = versions.next() {
            let version = same[0].version;
            if is_hidden(mem, path, version)? {
                continue;
            }
            if versions.peek().is_some_and(|next| next[0].version.epoch == version.epoch) {
                batch.extents(mem, names, &ever_shown(mem, path[2].root, same)?, record_bytes)?;
            } else {
                batch.extents(mem, names, same, record_bytes)?;
            }
        }
        Ok(true)
    }
}

/// The next punch of a key that a pass is at.
fn next_punch(mem: &impl Mem, record: &Record, at: &mut Option<Key>) -> Result<Option<Epoch>> {
    let Some(at) = at else { return Ok(None) };
    let next = next_version(mem, record.punches, at.punches)?;
    at.punches = next.and_then(|(_, _, rest)| rest);
    Ok(next.map(|(version, ..)| version.epoch))
}

fn finish(at: &mut Option<Key>) {
    at.iter_mut().for_each(|at| at.done = true);
}

/// Those of some extents that later ones of the same epoch don't hide.
fn ever_shown(mem: &impl Mem, root: u64, pieces: &[Piece]) -> Result<Vec<Piece>> {
    let mut found = Vec::with_capacity(pieces.len());
    for piece in pieces {
        let epoch = piece.version.epoch;
        let floor = epoch.checked_sub(1).map_or(Version::default(), |epoch| Version { epoch, seq: u64::MAX });
        let query = Query { lo: piece.lo, hi: piece.hi, epoch, floor, limit: usize::MAX };
        if !shown(mem, root, &query, piece.version)?.is_empty() {
            found.push(*piece);
        }
    }
    Ok(found)
}

/// Whether a version of an akey was punched at its own epoch: with it, its dkey or its object.
fn is_hidden(mem: &impl Mem, path: [&Record; 3], version: Version) -> Result<bool> {
    let mut newest = Version::default();
    for record in path {
        newest = punched(mem, record, version.epoch, newest)?;
    }
    Ok(version <= newest)
}
