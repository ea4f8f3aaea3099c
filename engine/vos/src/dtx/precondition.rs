//! Preconditions: checks that a dkey holds what a transaction assumes without having read it, and returns what it holds instead.
//!
//! Cost: that of a fetch, and a look at each akey where there may be no other.

use crate::index::checksums::Row;
use crate::index::container::ContState;
use crate::index::visibility::Pieces;
use crate::media::bytes::Mem;
use crate::media::version::Hlc;
use crate::ops::locate::{DkeyName, Path};
use crate::types::Place;
use daos_common::Result;
use daos_wire::tx::{Peek, Precondition};

/// See [`crate::VosCont::peek`].
pub(crate) fn peek(mem: &impl Mem, cont: &ContState, name: DkeyName<'_>, peek: &Peek) -> Result<Option<Vec<u8>>> {
    let (path, mut found) = (Path::locate(mem, cont, name, Hlc::MAX)?, Vec::new());
    for piece in first_pieces(mem, &path, &peek.akey, peek.bytes.min(Peek::BYTES_MAX))? {
        let (Some(bytes), extent) = (in_arena(mem, piece.place())?, piece.extent) else { return Ok(None) };
        // A precondition made of damaged bytes would hold, and its transaction would act on them.
        if let Some(sums) = Row::read(mem, extent.sums)? {
            let (sum, chunk) =
                (sums.of_record(extent.lo, piece.lo)?, extent.slice(sums.chunk(extent.lo..extent.hi, piece.lo)));
            if piece.hi > chunk.hi
                || !in_arena(mem, chunk.place())?.is_some_and(|chunk| sums.kind.is_sum_of(sum, chunk))
            {
                return Ok(None);
            }
        }
        found.extend_from_slice(bytes);
    }
    Ok(Some(found).filter(|found| !found.is_empty() && found.len() as u64 == peek.bytes))
}

/// Whether a precondition holds for the newest state of a dkey.
///
/// # Errors
/// `INVAL`: a bad key; `DF_INVAL`.
pub(crate) fn holds(mem: &impl Mem, cont: &ContState, name: DkeyName<'_>, precondition: &Precondition) -> Result<bool> {
    let path = Path::locate(mem, cont, name, Hlc::MAX)?;
    let Precondition::Begins { akey, bytes, alone } = precondition else { return Ok(!path.dkey_exists(mem)?) };
    let Some(dkey) = &path.dkey else { return Ok(false) };
    let Some(own) = dkey.akeys.find(mem, akey)? else { return Ok(false) };
    let is_other = |other| Ok(other != own && dkey.akey(mem, other)?.exists(mem, path.view)?);
    Ok(begins_with(mem, &path, akey, bytes)? && !(*alone && dkey.akeys.any(mem, is_other)?))
}

/// Whether the first records of an akey are these bytes, all of them in the arena.
fn begins_with(mem: &impl Mem, path: &Path, akey: &[u8], bytes: &[u8]) -> Result<bool> {
    let mut rest = bytes;
    for piece in first_pieces(mem, path, akey, bytes.len() as u64)? {
        let Some(behind) = in_arena(mem, piece.place())?.and_then(|found| rest.strip_prefix(found)) else {
            return Ok(false);
        };
        rest = behind;
    }
    // With a hole the pieces are too short.
    Ok(rest.is_empty())
}

/// What is there of the first records of an akey; nothing unless it is an array of bytes.
fn first_pieces(mem: &impl Mem, path: &Path, akey: &[u8], records: u64) -> Result<Pieces> {
    let Some(akey) = path.akey(mem, akey)? else { return Ok(Pieces::new()) };
    let Some(array) = akey.array() else { return Ok(Pieces::new()) };
    let mut pieces = array.visible(mem, akey.punches.narrow(mem, path.view)?, 0..records, usize::MAX)?;
    pieces.retain(|piece| piece.extent.record_bytes == 1);
    Ok(pieces)
}

fn in_arena(mem: &impl Mem, place: Place) -> Result<Option<&[u8]>> {
    match place {
        Place::Arena { offset, len } => mem.view(offset, len).map(Some),
        _ => Ok(None),
    }
}
