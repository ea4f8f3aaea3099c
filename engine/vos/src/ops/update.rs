//! Updates and punches. An update reserves space, the caller copies the data in, and a local transaction publishes it.

use super::locate::{check_conditions, check_extents, condition, find_akey, locate, locate_by};
use super::{resend, times};
use crate::index::btree::Cursor;
use crate::index::checksums::Given;
use crate::index::container::ContState;
use crate::index::evtree::{Data, Piece, put_extent};
use crate::index::keys::{Found, Looked, Parent, VALUE_HEADER, Value, change_key, find_place, probe, put_version};
use crate::index::{checksums, container, keys, visibility};
use crate::media::arena::format::UNIT;
use crate::media::arena::lease::WriteLease;
use crate::media::bytes::Mem;
use crate::media::priority::Priority;
use crate::media::record::{Record, Version};
use crate::media::run::{Room, Run, Tier};
use crate::media::tx::{State, Tx};
use crate::store::{LastReserved, Lists, Store};
use crate::types::Place;
use daos_common::checksum::Sums;
use daos_common::flags::*;
use daos_common::{Der, Epoch, Iod, IodKind, OperationId, Recx, Result, UnitOid};
use std::rc::Rc;

/// Extents of more than this many bytes are stored in several places when no free run is long enough.
const SPLIT_MIN_BYTES: u64 = 64 << 10;

fn check_overlaps(recxs: &[Recx]) -> Result<()> {
    if recxs.windows(2).all(|pair| pair[0].idx + pair[0].nr <= pair[1].idx) {
        return Ok(());
    }
    let mut sorted = recxs.to_vec();
    sorted.sort_unstable_by_key(|recx| recx.idx);
    match sorted.windows(2).find(|pair| pair[0].idx + pair[0].nr > pair[1].idx) {
        None => Ok(()),
        Some(pair) => Err(Der::INVAL.err(format!("the extents at {} and {} overlap", pair[0].idx, pair[1].idx))),
    }
}

pub(crate) fn check_iods(oid: UnitOid, iods: &[Iod]) -> Result<()> {
    if iods.is_empty() || iods.len() > usize::from(u16::MAX) {
        return Err(Der::INVAL.err(format!("{} I/O descriptors; an update has 1 to 65535", iods.len())));
    }
    for iod in iods {
        probe(oid.oid.akey_order(), &iod.akey)?;
        if iod.kind == IodKind::Array {
            if iod.recxs.is_empty() {
                return Err(Der::INVAL.err("an array's descriptor without extents"));
            }
            check_extents(&iod.recxs, iod.size)?;
            check_overlaps(&iod.recxs)?;
        }
    }
    Ok(())
}

/// That an akey takes values of this kind and record size.
fn check_akey(akey: &Record, iod: &Iod) -> Result<()> {
    if akey.kind().is_some_and(|kind| kind != iod.kind) {
        return Err(Der::NO_PERM.err("single value and array in one akey"));
    }
    if iod.kind == IodKind::Array && iod.size != 0 && akey.root != 0 && akey.extra != 0 && akey.extra != iod.size {
        return Err(Der::REC_SIZE.err(format!("records of {} bytes in an array of {}", iod.size, akey.extra)));
    }
    Ok(())
}

/// What an update asks for.
pub(crate) struct Asked<'a> {
    pub(crate) oid: UnitOid,
    pub(crate) epoch: Epoch,
    pub(crate) dkey: &'a [u8],
    pub(crate) flags: u64,
    pub(crate) iods: &'a [Iod],
    pub(crate) sums: Option<&'a Sums>,
}

/// An update between reservation and commit; `Update` of the face wraps it.
pub(crate) struct Reserved<'a> {
    inner: Rc<Store>,
    cont: Rc<ContState>,
    asked: Asked<'a>,
    lists: Lists,
    pub(crate) lease: WriteLease,
    number: u64,
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        self.cont.in_flight.set(self.cont.in_flight.get().saturating_sub(1));
        let mut state = self.inner.state.borrow_mut();
        for run in self.lists.runs.drain(..) {
            state.space.give(run);
        }
        self.lists.ranges = self.lease.end();
        self.inner.spare.borrow_mut().give_lists(std::mem::take(&mut self.lists));
    }
}

/// Checks an update and takes its space.
///
/// # Errors
/// As [`crate::VosCont::reserve_summed`].
pub(crate) fn reserve<'a>(inner: &Rc<Store>, cont: &Rc<ContState>, asked: Asked<'a>) -> Result<Reserved<'a>> {
    let Asked { oid, epoch, dkey, flags, iods, sums } = asked;
    cont.check_alive()?;
    check_iods(oid, iods)?;
    sums.map_or(Ok(()), |sums| sums.check_count(iods))?;
    let mut state = inner.state.borrow_mut();
    let mem = &state.arena;
    let object = cont.find_object(mem, oid)?;
    let mut place = Cursor::default();
    let (path, found) = locate_by(mem, object, (oid, dkey, epoch), |mem, object, order, key, probe| {
        find_place(mem, object.root, (order, key, probe), &mut place)
    })?;
    check_conditions(mem, &path, oid, epoch, flags, iods)?;
    if path.dkey.is_some() {
        for iod in iods {
            if let Some(akey) = find_akey(mem, &path, oid, &iod.akey)? {
                check_akey(&akey, iod)?;
            }
        }
    }
    let number = inner.reserved.get() + 1;
    inner.reserved.set(number);
    if let (Some(object), Some(found)) = (path.object, found) {
        *inner.way.borrow_mut() =
            Some(LastReserved { number, seq: state.seq, object: object.off, dkey: Looked { found, place } });
    }
    let mut lists = inner.spare.borrow_mut().take_lists();
    let lease = state.arena.write_lease(std::mem::take(&mut lists.ranges));
    cont.in_flight.set(cont.in_flight.get() + 1);
    let (inner, cont) = (Rc::clone(inner), Rc::clone(cont));
    let mut reserved = Reserved { inner, cont, asked, lists, lease, number };
    let taken = reserved.take_all(&mut state);
    // Dropping what was reserved borrows the state again.
    drop(state);
    taken.map(|()| reserved)
}

impl Reserved<'_> {
    /// Where the data goes.
    pub(crate) fn places(&self) -> &[Place] {
        &self.lists.places
    }

    fn room(&self) -> Room {
        let Asked { oid, dkey, flags, iods, .. } = self.asked;
        Priority::of_update(oid.oid, dkey, flags, iods).into()
    }

    fn take_all(&mut self, state: &mut State) -> Result<()> {
        for iod in self.asked.iods.iter().filter(|iod| iod.size != 0) {
            match iod.kind {
                IodKind::Single => self.take(state, iod.size, VALUE_HEADER)?,
                IodKind::Array => {
                    iod.recxs.iter().try_for_each(|recx| self.take_records(state, *recx, iod.size))?;
                }
            }
        }
        Ok(())
    }

    /// Space for records: in a row, or, when no run is that long but there is enough in all, in several places, each of whole
    /// chunks of checksums.
    fn take_records(&mut self, state: &mut State, Recx { idx, nr }: Recx, record: u64) -> Result<()> {
        let Err(error) = self.take(state, nr * record, 0) else { return Ok(()) };
        let enough = state.space.free_bytes(state.tier_of(nr * record)) >= nr * record;
        let chunk = self.asked.sums.map_or(1, |sums| sums.scheme.chunk_records(record));
        let middle = ((idx + nr / 2) / chunk * chunk).saturating_sub(idx);
        if middle == 0 || nr * record <= SPLIT_MIN_BYTES || !enough || error.code() != Der::NOSPACE {
            return Err(error);
        }
        self.take_records(state, Recx { idx, nr: middle }, record)?;
        self.take_records(state, Recx { idx: idx + middle, nr: nr - middle }, record)
    }

    fn take(&mut self, state: &mut State, len: u64, header: u64) -> Result<()> {
        let room = self.room();
        let (run, place) = take_place(state, &mut self.lease, len, header, room)?;
        self.lists.runs.push(run);
        self.lists.places.push(place);
        Ok(())
    }

    /// Commits an operation at `epoch`, or at that of the reservation.
    ///
    /// # Errors
    /// As [`crate::Update::commit`].
    pub(crate) fn commit(mut self, epoch: Option<Epoch>, operation: OperationId) -> Result<()> {
        self.cont.check_alive()?;
        let Asked { oid, dkey, flags, iods, sums, .. } = self.asked;
        let epoch = epoch.unwrap_or(self.asked.epoch);
        let inner = Rc::clone(&self.inner);
        let mut state = inner.state.borrow_mut();
        let seq = state.seq;
        let mut way = inner.way.borrow_mut().take_if(|way| way.number == self.number);
        let way = way.as_mut().filter(|way| way.seq == seq);
        let mut tx = Tx::begin(&mut state, self.room())?;
        for run in self.lists.runs.drain(..) {
            tx.adopt(run);
        }
        for place in &self.lists.places {
            if let Place::Arena { offset, len } = *place {
                tx.note_leased(offset, len)?;
            }
        }
        // Of a dkey that still has no record, conditions say the same at any epoch.
        let is_absent = way.as_ref().is_some_and(|way| matches!(way.dkey.found, Found::Absent { .. }));
        if flags & COND_MASK != 0 && !is_absent {
            let path = locate(&tx, &self.cont, oid, dkey, epoch)?;
            check_conditions(&tx, &path, oid, epoch, flags, iods)?;
        }
        let version = Version { epoch, seq: tx.seq() };
        let written = Written { iods, places: &self.lists.places, sums, elsewhere: false, way };
        insert(&mut tx, &self.cont, oid, dkey, version, written)?;
        resend::note(&mut tx, &self.cont, operation, epoch)?;
        tx.commit()
    }
}

/// Takes space for `len` bytes on the tier where they belong; in the arena with `header` bytes before them, and under `lease`.
///
/// # Errors
/// `NOSPACE`.
#[inline]
pub(crate) fn take_place(
    state: &mut State,
    lease: &mut WriteLease,
    len: u64,
    header: u64,
    room: Room,
) -> Result<(Run, Place)> {
    let tier = state.tier_of(len);
    let (kept, header) =
        if tier == Tier::Arena { (state.space.kept(room), header) } else { (state.space.kept_on_blob(room), 0) };
    let too_long = || Der::NOSPACE.err(format!("a value of {len} bytes"));
    let run = state.space.reserve(tier, len.checked_add(header).ok_or_else(too_long)?, kept)?;
    let offset = run.unit * tier.unit() + header;
    if tier == Tier::Blob {
        return Ok((run, Place::Blob { offset, len }));
    }
    lease.add(offset, len);
    Ok((run, Place::Arena { offset, len }))
}

/// What an update has written.
pub(crate) struct Written<'a> {
    pub(crate) iods: &'a [Iod],
    /// Where the data of the iods is, in order.
    pub(crate) places: &'a [Place],
    /// Its checksums.
    pub(crate) sums: Option<&'a Sums>,
    /// The data of arrays is with other shards.
    pub(crate) elsewhere: bool,
    /// Where object and dkey are, if that was looked for and nothing has changed since.
    pub(crate) way: Option<&'a mut LastReserved>,
}

/// Puts an update into the trees. The first iod is of `version`, and each after it of the next `seq`.
///
/// # Errors
/// `NOSPACE`; `NO_PERM`, `REC_SIZE`: the akey is of another kind or record size; `INVAL`: it is an array without checksums. The
/// transaction is to be dropped then.
pub(crate) fn insert(
    tx: &mut Tx<'_>,
    cont: &ContState,
    oid: UnitOid,
    dkey: &[u8],
    version: Version,
    written: Written<'_>,
) -> Result<()> {
    let (object, looked) = match written.way {
        Some(way) => (way.object, Some(&mut way.dkey)),
        None => (container::find_or_make_object(tx, cont, oid)?, None),
    };
    tx.touch(oid, Some(dkey));
    let sums = written.sums.map(Given::new);
    let mut data = Stored { places: written.places.iter(), sums, elsewhere: written.elsewhere };
    change_object(tx, object, version.epoch, |tx, object| {
        let (before, mut changes_keys) = (*object, !times::tracks_keys(oid));
        change_key(tx, Parent::Object(object), (oid.oid.dkey_order(), dkey), looked, |tx, dkey| {
            changes_keys = changes_keys || times::is_new_dkey(tx, &before, dkey, version.epoch)?;
            written.iods.iter().zip(version.seq..).try_for_each(|(iod, seq)| {
                change_key(tx, Parent::Dkey(dkey), (oid.oid.akey_order(), &iod.akey), None, |tx, akey| {
                    put_iod(tx, akey, Version { seq, ..version }, iod, &mut data)
                })
            })
        })?;
        Ok(changes_keys)
    })?;
    charge(tx, cont, oid, dkey)
}

/// Has what was changed in a dkey count towards the container's usage.
#[inline]
fn charge(tx: &mut Tx<'_>, cont: &ContState, oid: UnitOid, dkey: &[u8]) -> Result<()> {
    if cont.meter.is_on() {
        tx.charge(cont.meter.account(oid, Some(&probe(oid.oid.dkey_order(), dkey)?.words)));
    }
    Ok(())
}

/// Notes an epoch that is written at: in the store and in the object's record.
pub(crate) fn note_epoch(tx: &mut Tx<'_>, object: u64, epoch: Epoch) -> Result<()> {
    change_object(tx, object, epoch, |_, _| Ok(true))
}

/// Has `change` write to an object at an epoch, which the store and the object's record take note of. It says whether it changed
/// the set of dkeys.
fn change_object(
    tx: &mut Tx<'_>,
    object: u64,
    epoch: Epoch,
    change: impl FnOnce(&mut Tx<'_>, &mut Record) -> Result<bool>,
) -> Result<()> {
    tx.note_epoch(epoch);
    keys::change(tx, object, |tx, object| {
        let changes_keys = change(tx, object)?;
        object.note_write(epoch, changes_keys);
        Ok(())
    })
}

/// Stored data that is yet to be put into the trees.
struct Stored<'a> {
    places: std::slice::Iter<'a, Place>,
    sums: Option<Given<'a>>,
    elsewhere: bool,
}

impl Stored<'_> {
    /// Makes the record of the next single value; its offset.
    fn next_value(&mut self, tx: &mut Tx<'_>) -> Result<u64> {
        let (tier, offset, len) = match self.places.next() {
            Some(Place::Arena { offset, len }) => (Tier::Arena, *offset, *len),
            Some(Place::Blob { offset, len }) => (Tier::Blob, *offset, *len),
            None | Some(Place::Hole { .. }) => return Err(misplaced()),
        };
        let sums = self.sums.as_mut().map_or(Ok(checksums::NONE), |given| given.store_value(tx))?;
        Value::write(tx, tier, offset, len, sums)
    }

    /// The place of the next extent of an array, from record `lo` and at most to `end`: its data and where it ends.
    fn next_extent(&mut self, lo: u64, end: u64, record_bytes: u64) -> Result<(Data, u64)> {
        let (data, len) = match self.places.next() {
            Some(Place::Arena { offset, len }) => (Data::Arena(*offset), len),
            Some(Place::Blob { offset, len }) => (Data::Blob(*offset), len),
            None | Some(Place::Hole { .. }) => return Err(misplaced()),
        };
        let hi = lo.saturating_add(len / record_bytes).min(end);
        if hi == lo { Err(misplaced()) } else { Ok((data, hi)) }
    }
}

#[cold]
fn misplaced() -> daos_common::Error {
    Der::MISC.err("data that was not given a place for all of it")
}

fn put_iod(tx: &mut Tx<'_>, akey: &mut Record, version: Version, iod: &Iod, data: &mut Stored<'_>) -> Result<()> {
    check_akey(akey, iod)?;
    akey.set_kind(iod.kind);
    if iod.kind == IodKind::Array {
        return put_array(tx, akey, version, iod, data);
    }
    let value = if iod.size == 0 { 0 } else { data.next_value(tx)? };
    match put_version(tx, &mut akey.root, version, value)? {
        None | Some(0) => Ok(()),
        Some(replaced) => Value::read(tx, replaced)?.free(tx),
    }
}

fn put_array(tx: &mut Tx<'_>, akey: &mut Record, version: Version, iod: &Iod, data: &mut Stored<'_>) -> Result<()> {
    if iod.size != 0 {
        akey.extra = iod.size;
    }
    let record_bytes = akey.extra;
    for recx in &iod.recxs {
        let (mut lo, end) = (recx.idx, recx.idx + recx.nr);
        while lo < end {
            // Its places in order, each of whole records.
            let (place, hi) = match iod.size {
                0 => (Data::Punched, end),
                _ if data.elsewhere => (Data::Elsewhere, end),
                _ => data.next_extent(lo, end, record_bytes)?,
            };
            let sums = match &mut data.sums {
                None => checksums::NONE,
                Some(_) if !place.is_here() => checksums::PUNCHED,
                Some(given) => given.store_extent(tx, (lo, hi), record_bytes)?,
            };
            let piece = Piece { lo, hi, version, data: place, start: lo, end: hi, sums };
            put_extent(tx, &mut akey.root, &piece, record_bytes)?;
            lo = hi;
        }
    }
    Ok(())
}

/// What a punch names: the object (no dkeys), dkeys (no akeys), or akeys of the one dkey.
pub(crate) struct Punch<'a, K> {
    pub(crate) oid: UnitOid,
    pub(crate) dkeys: &'a [K],
    pub(crate) akeys: &'a [K],
    pub(crate) flags: u64,
}

/// Punches an object, dkeys or akeys.
///
/// # Errors
/// As [`crate::VosCont::punch`].
pub(crate) fn punch<K: AsRef<[u8]>>(
    inner: &Store,
    cont: &ContState,
    epoch: Epoch,
    punch: &Punch<'_, K>,
    operation: OperationId,
) -> Result<()> {
    cont.check_alive()?;
    punch.check()?;
    let mut state = inner.state.borrow_mut();
    let mut tx = Tx::begin(&mut state, Room::Punch)?;
    punch.check_conditions(&tx, cont, epoch)?;
    let version = Version { epoch, seq: tx.seq() };
    punch.insert(&mut tx, cont, version)?;
    resend::note(&mut tx, cont, operation, epoch)?;
    tx.commit()
}

impl<K: AsRef<[u8]>> Punch<'_, K> {
    /// Checks what the punch says by itself.
    ///
    /// # Errors
    /// `INVAL`.
    pub(crate) fn check(&self) -> Result<()> {
        let (dkeys, akeys) = (self.dkeys.len(), self.akeys.len());
        if akeys != 0 && dkeys != 1 {
            return Err(Der::INVAL.err(format!("a punch of akeys of {dkeys} dkeys; it takes one")));
        }
        if dkeys.max(akeys) > usize::from(u16::MAX) {
            return Err(Der::INVAL.err("a punch of more than 65535 keys"));
        }
        self.dkeys.iter().try_for_each(|key| probe(self.oid.oid.dkey_order(), key.as_ref()).map(|_| ()))?;
        self.akeys.iter().try_for_each(|key| probe(self.oid.oid.akey_order(), key.as_ref()).map(|_| ()))
    }

    /// Checks that what is punched is there, if the punch asks for that.
    ///
    /// # Errors
    /// `NONEXIST`.
    pub(crate) fn check_conditions(&self, mem: &impl Mem, cont: &ContState, epoch: Epoch) -> Result<()> {
        if self.flags & COND_PUNCH == 0 {
            return Ok(());
        }
        if self.dkeys.is_empty() {
            let exists = match cont.object_in(mem, self.oid)? {
                0 => false,
                off => visibility::object_exists(mem, &Record::read(mem, off)?, epoch)?,
            };
            return condition(exists, false, true, "object");
        }
        for dkey in self.dkeys {
            let path = locate(mem, cont, self.oid, dkey.as_ref(), epoch)?;
            if self.akeys.is_empty() {
                let exists = match &path.dkey {
                    Some(dkey) => visibility::dkey_exists(mem, dkey, epoch, path.floor)?,
                    None => false,
                };
                condition(exists, false, true, "dkey")?;
            }
            for akey in self.akeys {
                let exists = match find_akey(mem, &path, self.oid, akey.as_ref())? {
                    Some(akey) => visibility::akey_exists(mem, &akey, epoch, path.floor)?,
                    None => false,
                };
                condition(exists, false, true, "akey")?;
            }
        }
        Ok(())
    }

    /// Puts the punch into the trees.
    ///
    /// # Errors
    /// `NOSPACE`; the transaction is to be dropped then.
    pub(crate) fn insert(&self, tx: &mut Tx<'_>, cont: &ContState, version: Version) -> Result<()> {
        let object = container::find_or_make_object(tx, cont, self.oid)?;
        change_object(tx, object, version.epoch, |tx, object| {
            if self.dkeys.is_empty() {
                tx.touch(self.oid, None);
                return keys::add_punch(tx, object, version).map(|()| true);
            }
            self.dkeys.iter().try_for_each(|dkey| {
                tx.touch(self.oid, Some(dkey.as_ref()));
                let key = (self.oid.oid.dkey_order(), dkey.as_ref());
                change_key(tx, Parent::Object(object), key, None, |tx, dkey| self.insert_in(tx, dkey, version))?;
                charge(tx, cont, self.oid, dkey.as_ref())
            })?;
            Ok(self.akeys.is_empty() || !times::tracks_keys(self.oid))
        })
    }

    fn insert_in(&self, tx: &mut Tx<'_>, dkey: &mut Record, version: Version) -> Result<()> {
        if self.akeys.is_empty() {
            return keys::add_punch(tx, dkey, version);
        }
        self.akeys.iter().try_for_each(|akey| {
            let key = (self.oid.oid.akey_order(), akey.as_ref());
            change_key(tx, Parent::Dkey(dkey), key, None, |tx, akey| keys::add_punch(tx, akey, version))
        })
    }
}

const _: () = assert!(VALUE_HEADER.is_multiple_of(UNIT));

/// A reserved update: space is taken, nothing is visible. Dropped without [`Update::commit`], the space returns.
pub struct Update<'a> {
    pub(crate) reserved: Reserved<'a>,
}

impl Update<'_> {
    /// Where the data of the iods goes, in order (arena and blob places only).
    pub fn places(&self) -> &[Place] {
        self.reserved.places()
    }

    /// The bytes of an arena place of this update, to fill; empty for any other place.
    pub fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        match place {
            Place::Arena { offset, len } => self.reserved.lease.bytes_mut(offset, len),
            Place::Blob { .. } | Place::Hole { .. } => &mut [],
        }
    }

    /// Makes the update visible and durable, all of it or nothing, at the epoch that it was reserved with.
    ///
    /// # Errors
    /// `NOSPACE`; `EXIST`, `NONEXIST`: a condition no longer holds; nothing is changed.
    pub fn commit(self) -> Result<()> {
        Rc::clone(&self.reserved.inner).watch(|| self.reserved.commit(None, OperationId::NONE))
    }

    /// As [`Update::commit`], at an epoch that the caller chooses now that the data has come, so that no reader of an
    /// earlier moment has looked past it. The conditions are checked anew at it.
    ///
    /// # Errors
    /// As [`Update::commit`].
    pub fn commit_at(self, epoch: Epoch) -> Result<()> {
        self.commit_as(OperationId::NONE, epoch)
    }

    /// As [`Update::commit_at`], and keeps that the operation was carried out ([`ResendTable::operation`]).
    ///
    /// # Errors
    /// As [`Update::commit`].
    pub fn commit_as(self, operation: OperationId, epoch: Epoch) -> Result<()> {
        Rc::clone(&self.reserved.inner).watch(|| self.reserved.commit(Some(epoch), operation))
    }
}
