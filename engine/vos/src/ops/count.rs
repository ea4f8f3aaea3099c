//! Counts the records that an array akey holds over all dkeys of an object: what a file takes, without its holes.
//!
//! Cost: a step for each dkey and each visible piece. The caller bounds how many it takes at once.

use super::locate::{Path, find_akey};
use crate::index::btree::node::Words;
use crate::index::btree::{KeyTree, Probe};
use crate::index::container::ContState;
use crate::index::evtree::{Query, visible};
use crate::index::keys::punched;
use crate::media::bytes::Mem;
use crate::media::record::{Record, Version};
use crate::store::Store;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Epoch, IodKind, Result, UnitOid};

/// A count under way.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    /// Records found so far.
    pub records: u64,
    /// The dkey to go on with, by its words in the tree, and the record there.
    from: (Words, u64),
}

/// What is counted.
pub(crate) struct Counted<'a> {
    pub(crate) oid: UnitOid,
    pub(crate) epoch: Epoch,
    pub(crate) akey: &'a [u8],
}

/// Goes on with a count for about `steps` steps; `true` when it is complete.
///
/// # Errors
/// As [`crate::VosCont::count_records`].
pub(crate) fn count_records(
    inner: &Store,
    cont: &ContState,
    what: &Counted<'_>,
    count: &mut Count,
    steps: usize,
) -> Result<bool> {
    cont.check_alive()?;
    if what.oid.oid.dkey_order() == KeyOrder::Lexical {
        return Err(Der::INVAL.err(format!("the dkeys of object {} are not those of an array", what.oid.oid)));
    }
    let state = inner.state.borrow();
    let mem = &state.arena;
    let off = cont.object_in(mem, what.oid)?;
    if off == 0 {
        return Ok(true);
    }
    let object = Record::read(mem, off)?;
    let floor = punched(mem, &object, what.epoch, Version::default())?;
    let mut cursor = KeyTree::seek(mem, object.root, &Probe::exact(count.from.0))?;
    let mut left = steps.max(1);
    while let Some(at) = &mut cursor {
        let entry = KeyTree::entry(mem, at)?;
        let words = [entry[0], entry[1], entry[2]];
        if words != count.from.0 {
            count.from = (words, 0);
        }
        if left == 0 {
            return Ok(false);
        }
        let pieces = count_dkey(mem, what, &Record::read(mem, entry[3])?, floor, count, left)?;
        if pieces >= left {
            return Ok(false);
        }
        left -= pieces.max(1);
        if !KeyTree::advance(mem, at)? {
            break;
        }
    }
    Ok(true)
}

/// Adds a dkey's records from `count.from.1` on; how many pieces they were in. As many as `limit`: there may be more.
fn count_dkey(
    mem: &impl Mem,
    what: &Counted<'_>,
    dkey: &Record,
    floor: Version,
    count: &mut Count,
    limit: usize,
) -> Result<usize> {
    let floor = punched(mem, dkey, what.epoch, floor)?;
    let path = Path { object: None, dkey: Some(*dkey), floor };
    let Some(akey) = find_akey(mem, &path, what.oid, what.akey)? else { return Ok(0) };
    if akey.kind() != Some(IodKind::Array) {
        return Ok(0);
    }
    let floor = punched(mem, &akey, what.epoch, floor)?;
    let query = Query { lo: count.from.1, hi: u64::MAX, epoch: what.epoch, floor, limit };
    let pieces = visible(mem, akey.root, &query)?;
    count.records = pieces.iter().fold(count.records, |sum, piece| sum.saturating_add(piece.hi - piece.lo));
    if let Some(last) = pieces.last() {
        count.from.1 = last.hi;
    }
    Ok(pieces.len())
}
