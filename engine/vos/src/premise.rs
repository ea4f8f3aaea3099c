//! Whether a dkey holds what a transaction presumes without having read it.
//!
//! Cost: that of a fetch, and a look at each akey where there may be no other.

use crate::arena::Mem;
use crate::extent::{Query, visible};
use crate::face::Place;
use crate::record::{Record, Version, akey_exists, dkey_exists, punched};
use crate::store::ContState;
use crate::tree::KeyTree;
use crate::update::{find_akey, locate};
use daos_common::ids::EPOCH_MAX;
use daos_common::wire::tx::Premise;
use daos_common::{IodKind, Result, UnitOid};

/// Whether a premise holds for the newest state of a dkey.
///
/// # Errors
/// `INVAL`: a bad key; `DF_INVAL`.
pub(crate) fn holds(mem: &impl Mem, cont: &ContState, oid: UnitOid, dkey: &[u8], premise: &Premise) -> Result<bool> {
    let path = locate(mem, cont, oid, dkey, EPOCH_MAX)?;
    let Some(dkey) = &path.dkey else { return Ok(*premise == Premise::Absent) };
    let Premise::Begins { akey, bytes, alone } = premise else {
        return Ok(!dkey_exists(mem, dkey, EPOCH_MAX, path.floor)?);
    };
    let Some(akey) = find_akey(mem, &path, oid, akey)? else { return Ok(false) };
    let is_other =
        |[.., off]: [u64; 4]| Ok(off != akey.off && akey_exists(mem, &Record::read(mem, off)?, EPOCH_MAX, path.floor)?);
    Ok(begins_with(mem, &akey, path.floor, bytes)? && !(*alone && KeyTree::any(mem, dkey.root, is_other)?))
}

/// Whether the first records of an akey are these bytes, all of them in the arena.
fn begins_with(mem: &impl Mem, akey: &Record, floor: Version, bytes: &[u8]) -> Result<bool> {
    if akey.kind() != Some(IodKind::Array) || akey.extra != 1 {
        return Ok(false);
    }
    let floor = punched(mem, akey, EPOCH_MAX, floor)?;
    let query = Query { lo: 0, hi: bytes.len() as u64, epoch: EPOCH_MAX, floor, limit: usize::MAX };
    let mut rest = bytes;
    for piece in visible(mem, akey.root, &query)? {
        let Place::Arena { offset, len } = piece.place(piece.lo, piece.hi, 1) else { return Ok(false) };
        let Some(behind) = rest.strip_prefix(mem.view(offset, len)?) else { return Ok(false) };
        rest = behind;
    }
    // With a hole the pieces are too short.
    Ok(rest.is_empty())
}
