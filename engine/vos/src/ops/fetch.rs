//! Fetch: finds the values visible at an epoch and pins them, so that the caller can send them without a copy.

use super::locate::{Path, check_conditions, check_extents, find_akey, locate_known};
use crate::index::container::ContState;
use crate::index::evtree::{Query, visible};
use crate::index::keys::{Value, newest_value, punched};
use crate::media::arena::lease::{Ranges, ReadLease};
use crate::media::bytes::{Mem, damaged};
use crate::media::record::Record;
use crate::store::{Fetched, Store};
use crate::types::Place;
use daos_common::flags::{COND_MASK, HERE};
use daos_common::{Der, Epoch, Iod, IodKind, Recx, Result, UnitOid};
use std::rc::Rc;

/// Bytes at the beginning of a value that the processor fetches while its description is made.
const SOON_READ: u64 = 4096;

/// Keeps what a fetch names from being reused.
pub(crate) struct Pin {
    inner: Rc<Store>,
    cont: Rc<ContState>,
    number: u64,
    pub(crate) lease: ReadLease,
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.cont.in_flight.set(self.cont.in_flight.get().saturating_sub(1));
        let mut state = self.inner.state.borrow_mut();
        state.space.unpin(self.number);
        self.inner.spare.borrow_mut().give_ranges(self.lease.end());
    }
}

impl Pin {
    /// Keeps the lists of an answer for the next one.
    pub(crate) fn keep(&self, found: Vec<Fetched>) {
        self.inner.spare.borrow_mut().give_found(found);
    }

    /// The pinned bytes of an arena place; empty for any other.
    pub(crate) fn bytes(&self, place: Place) -> &[u8] {
        match place {
            Place::Arena { offset, len } => self.lease.bytes(offset, len),
            Place::Blob { .. } | Place::Hole { .. } => &[],
        }
    }
}

/// Finds the data of `iods`.
///
/// # Errors
/// As [`crate::VosCont::fetch`].
pub(crate) fn fetch(
    inner: &Rc<Store>,
    cont: &Rc<ContState>,
    oid: UnitOid,
    epoch: Epoch,
    dkey: &[u8],
    flags: u64,
    iods: &[Iod],
) -> Result<(Vec<Fetched>, Pin)> {
    cont.check_alive()?;
    let mut state = inner.state.borrow_mut();
    let path = locate_known(&mut state, cont, oid, dkey, epoch)?;
    if flags & COND_MASK != 0 {
        check_conditions(&state.arena, &path, oid, epoch, flags, iods)?;
    }
    let mut spare = inner.spare.borrow_mut();
    let ranges = spare.take_ranges();
    let mut lease = state.arena.read_lease(ranges);
    let mut found = spare.take_found(iods.len());
    for (iod, fetched) in iods.iter().zip(&mut found) {
        fetch_one(&state.arena, &path, (oid, flags), epoch, iod, &mut lease, fetched)?;
    }
    let number = state.space.pin();
    cont.in_flight.set(cont.in_flight.get() + 1);
    Ok((found, Pin { inner: Rc::clone(inner), cont: Rc::clone(cont), number, lease }))
}

/// See [`crate::VosCont::fetch_more`].
pub(crate) fn fetch_more(
    (fetched, pin): (&mut Fetched, &mut Pin),
    (oid, dkey): (UnitOid, &[u8]),
    epoch: Epoch,
    flags: u64,
    iod: &Iod,
) -> Result<()> {
    pin.cont.check_alive()?;
    let mut state = pin.inner.state.borrow_mut();
    let path = locate_known(&mut state, &pin.cont, oid, dkey, epoch)?;
    fetch_one(&state.arena, &path, (oid, flags), epoch, iod, &mut pin.lease, fetched)
}

/// Pins what a look at the trees has just found.
pub(crate) fn pin(inner: &Rc<Store>, cont: &Rc<ContState>, found: &Fetched) -> Pin {
    let mut lease = inner.state.borrow().arena.read_lease(Ranges::default());
    for place in &found.places {
        if let Place::Arena { offset, len } = *place {
            lease.add(offset, len);
        }
    }
    pin_leased(inner, cont, lease)
}

/// Pins places that are leased, and were just found.
pub(crate) fn pin_leased(inner: &Rc<Store>, cont: &Rc<ContState>, lease: ReadLease) -> Pin {
    let number = inner.state.borrow_mut().space.pin();
    cont.in_flight.set(cont.in_flight.get() + 1);
    Pin { inner: Rc::clone(inner), cont: Rc::clone(cont), number, lease }
}

/// Finds the data of one akey below a located dkey, and leases it.
///
/// # Errors
/// As [`crate::VosCont::fetch`].
#[inline]
pub(crate) fn fetch_one(
    mem: &impl Mem,
    path: &Path,
    (oid, flags): (UnitOid, u64),
    epoch: Epoch,
    iod: &Iod,
    lease: &mut ReadLease,
    fetched: &mut Fetched,
) -> Result<()> {
    let akey = find_akey(mem, path, oid, &iod.akey)?;
    if iod.kind == IodKind::Array {
        check_extents(&iod.recxs, iod.size)?;
    }
    match (akey, iod.kind) {
        (Some(akey), IodKind::Single) if akey.kind() == Some(IodKind::Single) => {
            fetch_single(mem, &akey, path, (epoch, iod.size), lease, fetched)
        }
        (Some(akey), IodKind::Array) if akey.kind() == Some(IodKind::Array) && akey.extra != 0 => {
            fetch_array(mem, &akey, path, (epoch, flags), iod, lease, fetched)
        }
        (_, IodKind::Single) => Ok(()),
        (_, IodKind::Array) => {
            let hole = |recx: &Recx| Place::Hole { len: recx.nr * iod.size };
            fetched.places.extend(iod.recxs.iter().map(hole));
            Ok(())
        }
    }
}

fn fetch_single(
    mem: &impl Mem,
    akey: &Record,
    path: &Path,
    (epoch, expected): (Epoch, u64),
    lease: &mut ReadLease,
    fetched: &mut Fetched,
) -> Result<()> {
    let floor = punched(mem, akey, epoch, path.floor)?;
    let Some((_, off)) = newest_value(mem, akey.root, epoch, floor)?.filter(|(_, off)| *off != 0) else {
        return Ok(());
    };
    // The data stands behind the value's head, and is about to be copied.
    mem.prefetch(off, expected.min(SOON_READ));
    let value = Value::read(mem, off)?;
    fetched.size = value.len;
    let place = value.place();
    if let Place::Arena { offset, len } = place {
        mem.view(offset, len)?;
        lease.add(offset, len);
    }
    fetched.places.push(place);
    fetched.checks.add_value(mem, &value)
}

fn fetch_array(
    mem: &impl Mem,
    akey: &Record,
    path: &Path,
    (epoch, flags): (Epoch, u64),
    iod: &Iod,
    lease: &mut ReadLease,
    fetched: &mut Fetched,
) -> Result<()> {
    let record = akey.extra;
    let floor = punched(mem, akey, epoch, path.floor)?;
    check_extents(&iod.recxs, record)?;
    for recx in &iod.recxs {
        let hi = recx.idx + recx.nr;
        let query = Query { lo: recx.idx, hi, epoch, floor, limit: usize::MAX };
        let mut at = recx.idx;
        for piece in visible(mem, akey.root, &query)? {
            if piece.lo < at || piece.hi > hi || piece.lo < piece.start {
                return Err(damaged("extents overlap in an extent tree"));
            }
            if flags & HERE != 0 && !piece.data.is_here() {
                continue;
            }
            if at < piece.lo {
                fetched.places.push(Place::Hole { len: (piece.lo - at) * record });
            }
            fetched.places.push(piece.place(piece.lo, piece.hi, record));
            let (first, last) = fetched.checks.add_piece(mem, &piece, record)?;
            if let Place::Arena { offset, len } = piece.place(first, last, record) {
                mem.view(offset, len)?;
                mem.prefetch(offset, len.min(SOON_READ));
                lease.add(offset, len);
            }
            match fetched.present.last_mut().filter(|last| last.idx + last.nr == piece.lo && piece.lo > recx.idx) {
                Some(last) => last.nr += piece.hi - piece.lo,
                None => fetched.present.push(Recx { idx: piece.lo, nr: piece.hi - piece.lo }),
            }
            at = piece.hi;
        }
        if at < hi {
            fetched.places.push(Place::Hole { len: (hi - at) * record });
        }
    }
    if !fetched.present.is_empty() {
        if iod.size != 0 && iod.size != record {
            return Err(Der::INVAL.err(format!("records of {} bytes asked of an array of {record}", iod.size)));
        }
        fetched.size = record;
    }
    Ok(())
}

/// An answered fetch. Space it names stays unused by others while this lives.
pub struct Fetch {
    /// One per iod.
    pub iods: Vec<Fetched>,
    pub(crate) pin: Pin,
}

impl Drop for Fetch {
    fn drop(&mut self) {
        self.pin.keep(std::mem::take(&mut self.iods));
    }
}
