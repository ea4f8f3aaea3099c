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

use super::walk::{AtAkey, Level};
use crate::index::akey::Values;
use crate::index::btree::Probe;
use crate::index::container::ContState;
use crate::index::data::{Data, Value};
use crate::index::evtree::Array;
use crate::index::history::{History, Revision};
use crate::index::object::{Object, object_key};
use crate::index::sweep::{Given, Room, Sweep};
use crate::index::visibility::Piece;
use crate::media::bytes::{Mem, damaged};
use crate::media::version::{Hlc, View};
use crate::ops::pin::{Fetch, Reader};
use crate::ops::times;
use crate::store::{Fetched, Store};
use crate::types::Place;
use daos_common::{Epoch, Iod, IodKind, Recx, Result, UnitOid};
use std::ops::Bound;
use std::rc::Rc;

/// Steps of one call: so many keys, punches and windows of extents are looked at at most.
const STEPS: usize = 4096;

/// One change of an object, as it can be made again elsewhere.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// One version of a value or of some extents: by [`crate::VosCont::reserve_summed`] and [`crate::Update::commit`].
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
    /// By [`crate::VosCont::punch`].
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
/// readable here. The object's times are copied apart ([`crate::VosCont::take_history`]). A key is not kept if it holds
/// nothing but data that was punched, extent by extent, at the epoch at which it was written.
///
/// What the caller sees to:
/// - Nothing is written here any more at or before `until`, not by prepared transactions either, and aggregation does not go
///   beyond it, from before the pass begins until it ends: joined extents are of the epoch of the latest. All else may go on in
///   between: later writes, aggregation and removal of what is earlier.
/// - The copy may have versions later than `until` already, and get more meanwhile. They are later than all that is made
///   again, and in the end it is as if they had been written after it. But nothing is aggregated there before the end: a
///   punch that hides nothing yet would be dropped. And a key written there meanwhile as one of another kind
///   refuses what comes (`NO_PERM`), and in format 8 one of another record size does (`REC_SIZE`).
/// - Extents of an array have checksums or none has. So where data comes with [`daos_common::checksum::Sums`], punched extents
///   do too, with none in them.
///
/// After an interruption, the last changes may be made again once more, or a new pass may begin on what the first has made. But a
/// copy that has missed changes for a time first loses all at or before `until` ([`crate::Discard::object`]): what has been
/// punched and dropped here since would stay there.
#[derive(Clone, Debug)]
pub struct Versions {
    oid: UnitOid,
    until: Hlc,
    punches: Descent,
    dkeys: Level<InDkey>,
    only: Option<Vec<Vec<u8>>>,
    without_records: bool,
    complete: bool,
}

#[derive(Clone, Debug, Default)]
struct InDkey {
    punches: Descent,
    akeys: Level<InAkey>,
}

#[derive(Clone, Debug, Default)]
struct InAkey {
    punches: Descent,
    values: Descent,
    extents: Option<Sweep>,
}

/// A position in a version tree, from the newest entry down: the epoch that was given last.
#[derive(Clone, Copy, Debug, Default)]
struct Descent(Option<Hlc>);

impl Descent {
    fn next(&mut self, mem: &impl Mem, history: &History, until: Hlc) -> Result<Option<Revision>> {
        let Some(from) = self.0.map_or(Some(until), Hlc::previous) else { return Ok(None) };
        let found = history.newest(mem, from)?;
        self.0 = Some(found.map_or(Hlc::MIN, |found| found.version.epoch.min(from)));
        Ok(found)
    }
}

impl Versions {
    /// A pass over what was written to an object at or before `until`.
    pub fn new(oid: UnitOid, until: Epoch) -> Versions {
        let (punches, dkeys) = Default::default();
        Versions { oid, until: Hlc(until), punches, dkeys, only: None, without_records: false, complete: false }
    }

    /// Gives extents as if their data were with other shards: then they take no room.
    pub fn without_records(self) -> Versions {
        Versions { without_records: true, ..self }
    }

    /// With a list, gives only those dkeys, and not the punches of the object.
    pub fn of_dkeys(self, only: Option<Vec<Vec<u8>>>) -> Versions {
        Versions { only, ..self }
    }

    /// Whether it is known to have given all.
    pub fn is_complete(&self) -> bool {
        self.complete
    }

    /// See [`crate::VosCont::versions`].
    pub(crate) fn advance(
        &mut self,
        store: &Rc<Store>,
        cont: &Rc<ContState>,
        room_bytes: u64,
        most: usize,
    ) -> Result<Option<Changes>> {
        let mut data = Fetch::new(store, cont, 0);
        let changes = data.fill(|reader, answers| {
            let (until, without_records) = (self.until, self.without_records);
            let room = Room { bytes: room_bytes, most: most.max(1), all: true };
            let mut batch = Batch { reader, answers, changes: Vec::new(), room, until, without_records };
            for _ in 0..STEPS {
                if self.complete || batch.is_full() {
                    break;
                }
                self.step(&mut batch)?;
            }
            Ok(batch.changes)
        })?;
        Ok((!self.complete || !changes.is_empty()).then_some(Changes { changes, data }))
    }

    /// One step: a punch, a value, a window of extents, or the end of a key.
    fn step(&mut self, batch: &mut Batch<'_, '_>) -> Result<()> {
        let mem = batch.reader.mem;
        let Some(object) = batch.reader.cont.object(mem, self.oid)? else {
            self.complete = true;
            return Ok(());
        };
        if self.only.is_none() && batch.add_punch(&object.punches, &mut self.punches, &[])? {
            return Ok(());
        }
        let Some(dkey) = self.dkeys.listed_dkey(mem, &object, self.only.as_deref())? else {
            self.complete = true;
            return Ok(());
        };
        let (InDkey { punches, akeys }, name) = (&mut self.dkeys.below, dkey.dkey.key(mem)?);
        if batch.add_punch(&dkey.dkey.punches, punches, &[name])? {
            return Ok(());
        }
        let Some(at) = akeys.akey(mem, &dkey)? else {
            self.dkeys.leave();
            return Ok(());
        };
        let InAkey { punches, values, extents } = &mut akeys.below;
        let has_more = batch.add_punch(&at.akey.punches, punches, &[name, at.entry.record.key(mem)?])?
            || match &at.akey.values {
                Values::None => false,
                Values::Single(history) => batch.add_value(&at, history, values)?,
                Values::Array(array) => batch.add_window(&at, array, extents.get_or_insert(Sweep::new(self.until)))?,
            };
        akeys.leave_if(!has_more);
        Ok(())
    }
}

/// See [`crate::VosCont::objects`].
pub(crate) fn objects(
    mem: &impl Mem,
    cont: &ContState,
    after: Option<UnitOid>,
    most: usize,
) -> Result<Vec<(UnitOid, Epoch)>> {
    let start = after.map_or(Bound::Unbounded, |after| Bound::Excluded(Probe::exact(object_key(after))));
    let describe = |object: Object| Ok((object.oid, times::changed(mem, &object)?.0));
    cont.objects(mem)?.iter_from(mem, start)?.take(most).map(|entry| describe(Object::read(mem, entry?)?)).collect()
}

/// What a call has found so far. The functions that add to it return `false` at the end of their tree.
struct Batch<'a, 'r> {
    reader: &'a mut Reader<'r>,
    answers: &'a mut Vec<Fetched>,
    changes: Vec<Change>,
    /// What is left.
    room: Room,
    until: Hlc,
    without_records: bool,
}

impl Batch<'_, '_> {
    fn is_full(&self) -> bool {
        self.room.most == 0 || (self.room.bytes == 0 && !self.room.all)
    }

    fn push(&mut self, change: Change, bytes: u64) {
        self.changes.push(change);
        self.room =
            Room { bytes: self.room.bytes.saturating_sub(bytes), most: self.room.most.saturating_sub(1), all: false };
    }

    /// `recxs` are none for a single value.
    fn push_update(&mut self, at: &AtAkey, epoch: Hlc, recxs: Vec<Recx>, fetched: Fetched) -> Result<()> {
        let (path, kind) = (at.path(self.reader.mem)?, if recxs.is_empty() { IodKind::Single } else { IodKind::Array });
        let iod = Iod { akey: path.akey.into(), kind, size: fetched.size, recxs, flags: 0 };
        let (data, elsewhere) = (self.answers.len(), fetched.size != 0 && fetched.places.is_empty());
        let bytes = fetched.places.iter().map(Place::len).fold(0, u64::saturating_add);
        self.push(Change::Update { epoch: epoch.0, dkey: path.dkey, iod, data, elsewhere }, bytes);
        self.answers.push(fetched);
        Ok(())
    }

    /// `keys` lead from the object to the owner of the punches.
    fn add_punch(&mut self, punches: &History, position: &mut Descent, keys: &[&[u8]]) -> Result<bool> {
        let Some(punch) = position.next(self.reader.mem, punches, self.until)? else { return Ok(false) };
        let [dkey, akey] = [0, 1].map(|depth| keys.get(depth).map(|key| key.to_vec()));
        self.push(Change::Punch { epoch: punch.version.epoch.0, dkey, akey }, 0);
        Ok(true)
    }

    fn add_value(&mut self, at: &AtAkey, history: &History, position: &mut Descent) -> Result<bool> {
        let (mem, before, mut fetched) = (self.reader.mem, *position, Fetched::default());
        let Some(Revision { version, value }) = position.next(mem, history, self.until)? else { return Ok(false) };
        if !at.view(mem, version.epoch)?.contains(version) {
            return Ok(true);
        }
        if let Some(value) = value.map(|at| Value::read(mem, at)).transpose()? {
            if !self.room.all && value.len > self.room.bytes {
                (*position, self.room.most) = (before, 0);
                return Ok(true);
            }
            self.reader.add_value(&value, &mut fetched)?;
        }
        self.push_update(at, version.epoch, Vec::new(), fetched).map(|()| true)
    }

    fn add_window(&mut self, at: &AtAkey, array: &Array, sweep: &mut Sweep) -> Result<bool> {
        let (mem, bytes) = (self.reader.mem, if self.without_records { u64::MAX } else { self.room.bytes });
        let pieces = match sweep.next(mem, array, &Room { bytes, ..self.room })? {
            Given::Pieces(pieces) => pieces,
            Given::Later => {
                self.room.most = 0;
                return Ok(true);
            }
            Given::End => return Ok(false),
        };
        let change_of = |piece: &Piece| (piece.extent.version, piece.extent.data.is_here());
        let mut changes = pieces.chunk_by(|one, other| change_of(one) == change_of(other)).peekable();
        while let Some(same) = changes.next() {
            let (version, mut shown) = (same[0].extent.version, Vec::with_capacity(same.len()));
            let may_be_covered = changes.peek().is_some_and(|next| next[0].extent.version.epoch == version.epoch);
            for piece in same {
                if !may_be_covered || !array.uncovered(mem, View::at(version.epoch), piece)?.is_empty() {
                    shown.push(*piece);
                }
            }
            if !shown.is_empty() && at.view(mem, version.epoch)?.contains(version) {
                self.add_pieces(at, &shown)?;
            }
        }
        Ok(true)
    }

    /// Adds pieces of one version.
    fn add_pieces(&mut self, at: &AtAkey, pieces: &[Piece]) -> Result<()> {
        let (first, recxs, mut fetched) =
            (pieces[0].extent, Vec::from_iter(pieces.iter().map(Piece::recx)), Fetched::default());
        if first.data != Data::Punched {
            fetched.size = Some(first.record_bytes)
                .filter(|size| *size != 0)
                .ok_or_else(|| damaged("an array with data has no record size"))?;
        }
        if first.data.is_here() && !self.without_records {
            pieces.iter().try_for_each(|piece| self.reader.add_piece(piece, &mut fetched))?;
            fetched.present = recxs.clone();
        }
        self.push_update(at, first.version.epoch, recxs, fetched)
    }
}
