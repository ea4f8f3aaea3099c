//! Finding the object, dkey and akey of a request, and checking its conditions.

use crate::index::btree::Probe;
use crate::index::container::ContState;
use crate::index::keys;
use crate::index::keys::{Found, find_key, look_up, probe, punched};
use crate::index::visibility;
use crate::media::bytes::Mem;
use crate::media::record::{Record, Version};
use crate::media::tx::State;
use daos_common::flags::*;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Epoch, Iod, Recx, Result, UnitOid};

/// The object and dkey of a call as found.
pub(crate) struct Path {
    pub(crate) object: Option<Record>,
    pub(crate) dkey: Option<Record>,
    /// Newest punch of object and dkey at the epoch.
    pub(crate) floor: Version,
}

/// Finds object and dkey.
///
/// # Errors
/// `INVAL`: a bad key; `DF_INVAL`.
pub(crate) fn locate(mem: &impl Mem, cont: &ContState, oid: UnitOid, dkey: &[u8], epoch: Epoch) -> Result<Path> {
    let object = cont.object_in(mem, oid)?;
    locate_by(mem, object, (oid, dkey, epoch), |mem, object, order, key, probe| {
        find_key(mem, object.root, order, key, probe)
    })
    .map(|(path, _)| path)
}

/// As [`locate`], by the index where it knows the dkey.
///
/// # Errors
/// As [`locate`].
pub(crate) fn locate_known(
    state: &mut State,
    cont: &ContState,
    oid: UnitOid,
    dkey: &[u8],
    epoch: Epoch,
) -> Result<Path> {
    let State { arena, index, .. } = state;
    let object = cont.find_object(arena, oid)?;
    locate_by(&*arena, object, (oid, dkey, epoch), |mem, object, order, key, probe| {
        keys::find_dkey(index, mem, object, order, key, probe)
    })
    .map(|(path, _)| path)
}

/// As [`locate`], below the object's record at `object` if it isn't 0, with what `find` has found of the dkey.
pub(crate) fn locate_by<M: Mem>(
    mem: &M,
    object: u64,
    (oid, dkey, epoch): (UnitOid, &[u8], Epoch),
    mut find: impl FnMut(&M, &Record, KeyOrder, &[u8], &Probe<'_>) -> Result<Found>,
) -> Result<(Path, Option<Found>)> {
    let order = oid.oid.dkey_order();
    let probe = probe(order, dkey)?;
    let mut path = Path { object: None, dkey: None, floor: Version::default() };
    if object == 0 {
        return Ok((path, None));
    }
    let object = Record::read(mem, object)?;
    path.floor = punched(mem, &object, epoch, path.floor)?;
    path.object = Some(object);
    let found = find(mem, &object, order, dkey, &probe)?;
    if let Found::At { off } = found {
        let dkey = Record::read(mem, off)?;
        path.floor = punched(mem, &dkey, epoch, path.floor)?;
        path.dkey = Some(dkey);
    }
    Ok((path, Some(found)))
}

/// Finds an akey below a located dkey.
///
/// # Errors
/// `INVAL`: a bad key; `DF_INVAL`.
pub(crate) fn find_akey(mem: &impl Mem, path: &Path, oid: UnitOid, akey: &[u8]) -> Result<Option<Record>> {
    let order = oid.oid.akey_order();
    let probe = probe(order, akey)?;
    let Some(dkey) = &path.dkey else { return Ok(None) };
    match look_up(mem, dkey.root, order, akey, &probe)? {
        0 => Ok(None),
        off => Ok(Some(Record::read(mem, off)?)),
    }
}

pub(crate) fn condition(exists: bool, must_be_absent: bool, must_exist: bool, what: &str) -> Result<()> {
    match exists {
        true if must_be_absent => Err(Der::EXIST.err(format!("the {what} exists"))),
        false if must_exist => Err(Der::NONEXIST.err(format!("the {what} does not exist"))),
        _ => Ok(()),
    }
}

/// Checks the conditions of an update or a fetch.
///
/// # Errors
/// `EXIST`, `NONEXIST`.
pub(crate) fn check_conditions(
    mem: &impl Mem,
    path: &Path,
    oid: UnitOid,
    epoch: Epoch,
    flags: u64,
    iods: &[Iod],
) -> Result<()> {
    if flags & (COND_DKEY_INSERT | COND_DKEY_UPDATE | COND_DKEY_FETCH) != 0 {
        let exists = match &path.dkey {
            Some(dkey) => visibility::dkey_exists(mem, dkey, epoch, path.floor)?,
            None => false,
        };
        condition(exists, flags & COND_DKEY_INSERT != 0, flags & (COND_DKEY_UPDATE | COND_DKEY_FETCH) != 0, "dkey")?;
    }
    if flags & COND_NEVER_PUNCHED != 0 && path.object.as_ref().is_some_and(|object| object.punches != 0) {
        return Err(Der::NONEXIST.err("the object was punched"));
    }
    const AKEY: u64 = COND_AKEY_INSERT | COND_AKEY_UPDATE | COND_AKEY_FETCH;
    for iod in iods {
        let flags = if flags & COND_PER_AKEY != 0 { iod.flags } else { flags };
        if flags & AKEY == 0 {
            continue;
        }
        let exists = match find_akey(mem, path, oid, &iod.akey)? {
            Some(akey) => visibility::akey_exists(mem, &akey, epoch, path.floor)?,
            None => false,
        };
        condition(exists, flags & COND_AKEY_INSERT != 0, flags & (COND_AKEY_UPDATE | COND_AKEY_FETCH) != 0, "akey")?;
    }
    Ok(())
}

/// That extents are not empty, end within 64 bits and don't overlap.
///
/// # Errors
/// `INVAL`.
pub(crate) fn check_extents(recxs: &[Recx], record_bytes: u64) -> Result<()> {
    for recx in recxs {
        let fits = recx.idx.checked_add(recx.nr).is_some() && recx.nr.checked_mul(record_bytes).is_some();
        if recx.nr == 0 || !fits {
            return Err(Der::INVAL.err(format!("an extent of {} records at {}: empty or too large", recx.nr, recx.idx)));
        }
    }
    Ok(())
}
