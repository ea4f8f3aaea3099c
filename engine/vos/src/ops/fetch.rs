//! Fetch: finds the values that are visible at an epoch, and pins them.

use super::locate::{DkeyName, Flags, Path, check_extents};
use super::pin::Reader;
use crate::index::akey::{Akey, Values};
use crate::index::data::Value;
use crate::index::evtree::Array;
use crate::media::bytes::{Mem, damaged};
use crate::media::version::{Hlc, View};
use crate::store::Fetched;
use crate::types::Place;
use daos_common::flags::{COND_AKEY_FETCH, COND_MASK, HERE, OF_RECORD_SIZE};
use daos_common::{Der, Iod, IodKind, Result};

/// Bytes at the beginning of a value that are prefetched: they are about to be copied.
const PREFETCH_BYTES: u64 = 4096;

/// Adds the data of each of `iods` to its answer.
///
/// # Errors
/// As [`crate::VosCont::fetch`].
#[inline]
pub(crate) fn fetch(
    reader: &mut Reader<'_>,
    name: DkeyName<'_>,
    epoch: Hlc,
    flags: Flags,
    iods: &[Iod],
    answers: &mut [Fetched],
) -> Result<()> {
    let mem = reader.mem;
    let path = Path::cached(mem, reader.hints, reader.cont, name, epoch)?;
    // Records that are found prove that their akey exists.
    let may_be_proved = flags.0 & COND_MASK == COND_AKEY_FETCH;
    if flags.any(COND_MASK) && !may_be_proved {
        path.check_conditions(mem, flags, iods)?;
    }
    let outcome =
        iods.iter().zip(&mut *answers).try_for_each(|(iod, fetched)| fetch_akey(reader, &path, flags, iod, fetched));
    if may_be_proved && (outcome.is_err() || answers.iter().any(|fetched| fetched.present.is_empty())) {
        path.check_conditions(mem, flags, iods)?;
    }
    outcome
}

/// As [`fetch`], of one akey below a dkey that was found.
#[inline]
pub(crate) fn fetch_akey(
    reader: &mut Reader<'_>,
    path: &Path,
    flags: Flags,
    iod: &Iod,
    fetched: &mut Fetched,
) -> Result<()> {
    let (mem, akey) = (reader.mem, path.akey(reader.mem, &iod.akey)?);
    let akey = akey.as_ref().unwrap_or(&Akey::EMPTY);
    let view = akey.punches.narrow(mem, path.view)?;
    if iod.kind == IodKind::Array {
        return fetch_array(reader, akey.array().unwrap_or(&Array::EMPTY), view, flags, iod, fetched);
    }
    let Values::Single(history) = &akey.values else { return Ok(()) };
    let Some(value) = history.visible(mem, view)?.and_then(|newest| newest.value) else { return Ok(()) };
    mem.prefetch(value.get(), iod.size.min(PREFETCH_BYTES));
    reader.add_value(&Value::read(mem, value)?, fetched)
}

fn fetch_array(
    reader: &mut Reader<'_>,
    array: &Array,
    view: View,
    flags: Flags,
    iod: &Iod,
    fetched: &mut Fetched,
) -> Result<()> {
    let record_bytes = match iod.size {
        0 => array.visible_record_bytes(reader.mem, view)?.unwrap_or(0),
        asked => asked,
    };
    check_extents(&iod.recxs, record_bytes)?;
    for recx in &iod.recxs {
        let (mut at, end) = (recx.idx, recx.idx + recx.nr);
        for piece in &array.visible(reader.mem, view, at..end, usize::MAX)? {
            let stored = piece.extent.record_bytes;
            if flags.any(HERE) && !piece.extent.data.is_here() || flags.any(OF_RECORD_SIZE) && stored != record_bytes {
                continue;
            }
            if stored != record_bytes {
                return Err(Der::INVAL.err(format!("records of {record_bytes} bytes asked of an array of {stored}")));
            }
            if piece.lo < at {
                return Err(damaged("an extent tree is not in order"));
            }
            fetched.places.extend((at < piece.lo).then(|| Place::Hole { len: (piece.lo - at) * record_bytes }));
            reader.add_piece(piece, fetched)?;
            if let Some(&Place::Arena { offset, len }) = fetched.places.last() {
                reader.mem.prefetch(offset, len.min(PREFETCH_BYTES));
            }
            match fetched.present.last_mut().filter(|_| at == piece.lo && at > recx.idx) {
                Some(last) => last.nr += piece.hi - piece.lo,
                None => fetched.present.push(piece.recx()),
            }
            at = piece.hi;
        }
        fetched.places.extend((at < end).then(|| Place::Hole { len: (end - at) * record_bytes }));
    }
    Ok(())
}
