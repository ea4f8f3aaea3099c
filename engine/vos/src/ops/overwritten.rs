//! Whether an answer follows from the writes and punches after an epoch alone. The engine asks that of shards that have lost data.
//!
//! Cost: that of a fetch of the same keys and extents.

use super::locate::{check_extents, find_akey, locate};
use crate::index::container::ContState;
use crate::index::evtree::{Query, is_covered};
use crate::index::keys::{newest_value, punched};
use crate::index::visibility::{akey_exists, dkey_exists};
use crate::media::record::Version;
use crate::store::Store;
use daos_common::{Epoch, Iod, IodKind, Result, UnitOid};

/// What is asked about a dkey.
#[derive(Clone, Copy, Debug)]
pub enum Question<'a> {
    /// All that it holds.
    All,
    /// Whether it exists.
    Exists,
    /// Whether an akey exists.
    AkeyExists(&'a [u8]),
    /// A value, some extents, or without extents an array's record size.
    Value(&'a Iod),
}

/// See [`crate::VosCont::is_overwritten`].
pub(crate) fn is_overwritten(
    inner: &Store,
    cont: &ContState,
    oid: UnitOid,
    since: Epoch,
    epoch: Epoch,
    dkey: &[u8],
    question: Question<'_>,
) -> Result<bool> {
    cont.check_alive()?;
    let (mem, floor) = (&inner.state.borrow().arena, Version { epoch: since, seq: u64::MAX });
    let path = locate(mem, cont, oid, dkey, epoch)?;
    let akey = match question {
        _ if path.floor > floor => return Ok(true),
        Question::All => return Ok(false),
        Question::Exists => return path.dkey.map_or(Ok(false), |dkey| dkey_exists(mem, &dkey, epoch, floor)),
        Question::AkeyExists(akey) => akey,
        Question::Value(iod) => &iod.akey[..],
    };
    let Some(akey) = find_akey(mem, &path, oid, akey)? else { return Ok(false) };
    match question {
        _ if punched(mem, &akey, epoch, floor)? > floor => Ok(true),
        Question::Value(_) if akey.kind() != Some(IodKind::Array) => {
            Ok(newest_value(mem, akey.root, epoch, floor)?.is_some())
        }
        Question::Value(iod) if !iod.recxs.is_empty() => {
            check_extents(&iod.recxs, 1)?;
            iod.recxs.iter().try_fold(true, |so_far, recx| {
                let query = Query { lo: recx.idx, hi: recx.idx + recx.nr, epoch, floor, limit: usize::MAX };
                Ok(so_far && is_covered(mem, akey.root, &query)?)
            })
        }
        _ => akey_exists(mem, &akey, epoch, floor),
    }
}
