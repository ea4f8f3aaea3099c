//! Preconditions: checks that a dkey holds what a transaction assumes without having read it, and returns what it holds instead.
//!
//! Cost: that of a fetch, and a look at each akey where there may be no other.

use crate::index::btree::KeyTree;
use crate::index::checksums::Row;
use crate::index::container::ContState;
use crate::index::evtree::{Piece, Pieces, Query, visible};
use crate::index::keys::punched;
use crate::index::visibility::{akey_exists, dkey_exists};
use crate::media::bytes::Mem;
use crate::media::record::{Record, Version};
use crate::ops::locate::{find_akey, locate};
use crate::store::Store;
use crate::types::Place;
use daos_common::ids::EPOCH_MAX;
use daos_common::{IodKind, Result, UnitOid};
use daos_wire::tx::{Peek, Precondition};
use std::rc::Rc;

/// See [`crate::VosCont::peek`].
pub(crate) fn peek(
    inner: &Rc<Store>,
    cont: &Rc<ContState>,
    oid: UnitOid,
    dkey: &[u8],
    peek: &Peek,
) -> Result<Option<Vec<u8>>> {
    cont.check_alive()?;
    let mem = &inner.state.borrow().arena;
    let path = locate(mem, cont, oid, dkey, EPOCH_MAX)?;
    let akey = find_akey(mem, &path, oid, &peek.akey)?.filter(|_| (1..=Peek::BYTES_MAX).contains(&peek.bytes));
    let Some(akey) = akey else { return Ok(None) };
    let mut found = Vec::new();
    for piece in first_pieces(mem, &akey, path.floor, peek.bytes)? {
        let Some(bytes) = at_hand(mem, &piece, (piece.lo, piece.hi))? else { return Ok(None) };
        // A precondition made of damaged bytes would hold, and its transaction would act on them.
        if let Some(sums) = Row::read(mem, piece.sums)? {
            let (sum, chunk) = (sums.of_record(piece.start, piece.lo)?, sums.chunk((piece.start, piece.end), piece.lo));
            if piece.hi > chunk.1 || !at_hand(mem, &piece, chunk)?.is_some_and(|chunk| sums.kind.is_sum_of(sum, chunk))
            {
                return Ok(None);
            }
        }
        found.extend_from_slice(bytes);
    }
    Ok(Some(found).filter(|found| found.len() as u64 == peek.bytes))
}

/// Whether a precondition holds for the newest state of a dkey.
///
/// # Errors
/// `INVAL`: a bad key; `DF_INVAL`.
pub(crate) fn holds(
    mem: &impl Mem,
    cont: &ContState,
    oid: UnitOid,
    dkey: &[u8],
    precondition: &Precondition,
) -> Result<bool> {
    let path = locate(mem, cont, oid, dkey, EPOCH_MAX)?;
    let Some(dkey) = &path.dkey else { return Ok(*precondition == Precondition::Absent) };
    let Precondition::Begins { akey, bytes, alone } = precondition else {
        return Ok(!dkey_exists(mem, dkey, EPOCH_MAX, path.floor)?);
    };
    let Some(akey) = find_akey(mem, &path, oid, akey)? else { return Ok(false) };
    let is_other =
        |[.., off]: [u64; 4]| Ok(off != akey.off && akey_exists(mem, &Record::read(mem, off)?, EPOCH_MAX, path.floor)?);
    Ok(begins_with(mem, &akey, path.floor, bytes)? && !(*alone && KeyTree::any(mem, dkey.root, is_other)?))
}

/// Whether the first records of an akey are these bytes, all of them in the arena.
fn begins_with(mem: &impl Mem, akey: &Record, floor: Version, bytes: &[u8]) -> Result<bool> {
    let mut rest = bytes;
    for piece in first_pieces(mem, akey, floor, bytes.len() as u64)? {
        let found = at_hand(mem, &piece, (piece.lo, piece.hi))?;
        let Some(behind) = found.and_then(|found| rest.strip_prefix(found)) else { return Ok(false) };
        rest = behind;
    }
    // With a hole the pieces are too short.
    Ok(rest.is_empty())
}

/// What is there of the first records of an akey; nothing unless it is an array of bytes.
fn first_pieces(mem: &impl Mem, akey: &Record, floor: Version, records: u64) -> Result<Pieces> {
    if akey.kind() != Some(IodKind::Array) || akey.extra != 1 {
        return Ok(Pieces::new());
    }
    let floor = punched(mem, akey, EPOCH_MAX, floor)?;
    visible(mem, akey.root, &Query { lo: 0, hi: records, epoch: EPOCH_MAX, floor, limit: usize::MAX })
}

/// Some bytes of a piece's extent, if they are in the arena.
fn at_hand<'m>(mem: &'m impl Mem, piece: &Piece, (lo, hi): (u64, u64)) -> Result<Option<&'m [u8]>> {
    match piece.place(lo, hi, 1) {
        Place::Arena { offset, len } => mem.view(offset, len).map(Some),
        _ => Ok(None),
    }
}
