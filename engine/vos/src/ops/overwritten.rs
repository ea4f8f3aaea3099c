//! Whether an answer follows from the writes and punches after an epoch alone. The engine asks that of shards that have lost data.
//!
//! Cost: that of a fetch of the same keys and extents.

use super::locate::{Path, check_extents};
use crate::index::akey::Values;
use crate::media::bytes::Mem;
use crate::media::version::Hlc;
use daos_common::{Iod, Result};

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
pub(crate) fn is_overwritten(mem: &impl Mem, path: &Path, since: Hlc, question: Question<'_>) -> Result<bool> {
    let view = path.view.above(since.end());
    let akey = match question {
        _ if view.floor.epoch > since => return Ok(true),
        Question::All => return Ok(false),
        Question::Exists => return path.dkey.map_or(Ok(false), |dkey| dkey.exists(mem, view)),
        Question::AkeyExists(akey) => akey,
        Question::Value(iod) => &iod.akey[..],
    };
    let Some(akey) = path.akey(mem, akey)? else { return Ok(false) };
    match (question, akey.values) {
        _ if akey.punches.visible(mem, view)?.is_some() => Ok(true),
        (Question::Value(_), Values::Single(history)) => Ok(history.visible(mem, view)?.is_some()),
        (Question::Value(iod), Values::Array(array)) if !iod.recxs.is_empty() => {
            check_extents(&iod.recxs, 1)?;
            iod.recxs
                .iter()
                .try_fold(true, |all, recx| Ok(all && array.is_covered(mem, view, recx.idx..recx.idx + recx.nr)?))
        }
        _ => akey.exists(mem, view),
    }
}
