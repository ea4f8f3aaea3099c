//! Repair of damaged data: finds the stored versions of one akey, and rewrites their bytes or checksums in place.
//!
//! So a repair needs no free space, and changes no epoch, time or usage. A crash in the middle leaves a chunk that still fails its checksum.

use super::scrub::{Scrubbed, Summed, next_version};
use crate::index::btree::node::Words;
use crate::index::btree::{ExtentTree, KeyTree, Probe};
use crate::index::checksums;
use crate::index::container::ContState;
use crate::index::evtree::Piece;
use crate::index::keys::Value;
use crate::media::bytes::Mem;
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::ops::locate::{find_akey, locate};
use crate::store::Store;
use crate::types::{AkeyPath, Place};
use daos_common::{Der, Epoch, IodKind, Result};
use std::ops::Range;
use std::rc::Rc;

/// Versions that one call passes over.
const STEPS: usize = 256;

/// A pass over the stored versions of one akey, hidden ones too.
pub struct AkeyScan {
    path: AkeyPath,
    records: Range<u64>,
    done: Words,
}

impl AkeyScan {
    /// Of all single values, or of the extents that overlap `records`.
    pub fn new(path: AkeyPath, records: Range<u64>) -> AkeyScan {
        AkeyScan { path, records, done: [0; 3] }
    }
}

/// See [`crate::VosCont::next_of_akey`].
pub(crate) fn next_of_akey(inner: &Rc<Store>, cont: &Rc<ContState>, scan: &mut AkeyScan) -> Result<Scrubbed> {
    cont.check_alive()?;
    let (state, AkeyPath { oid, dkey, akey }) = (inner.state.borrow(), &scan.path);
    let path = locate(&state.arena, cont, *oid, dkey, Epoch::MAX)?;
    let Some(akey) = find_akey(&state.arena, &path, *oid, akey)? else { return Ok(Scrubbed::Done) };
    for _ in 0..STEPS {
        let found = next_version(&state.arena, &akey, scan.done)?;
        let Some(found) = found.filter(|found| found.recx.is_none_or(|recx| recx.idx < scan.records.end)) else {
            return Ok(Scrubbed::Done);
        };
        scan.done = found.words;
        let has_data = matches!(found.fetched.places[..], [Place::Arena { .. } | Place::Blob { .. }]);
        if has_data && found.recx.is_none_or(|recx| recx.idx + recx.nr > scan.records.start) {
            if let [Place::Arena { offset, len }] = found.fetched.places[..] {
                state.arena.view(offset, len)?;
            }
            drop(state);
            return Ok(found.pinned(inner, cont, scan.path.clone()));
        }
    }
    Ok(Scrubbed::More)
}

/// See [`crate::VosCont::rewrite`].
pub(crate) fn rewrite(inner: &Store, stored: &Summed, offset: u64, bytes: &[u8]) -> Result<()> {
    let pinned = stored.fetch.pin.bytes(Place::Arena { offset, len: bytes.len() as u64 }).len();
    assert_eq!(pinned, bytes.len(), "only pinned data is rewritten");
    let mut state = inner.state.borrow_mut();
    let mut tx = Tx::begin(&mut state, Room::Kept)?;
    tx.touch_nothing();
    tx.write_new(offset, bytes)?;
    tx.commit()
}

/// See [`crate::VosCont::replace_checksum`].
pub(crate) fn replace_checksum(
    inner: &Store,
    cont: &ContState,
    stored: &Summed,
    chunk: usize,
    sum: &[u8],
) -> Result<()> {
    cont.check_alive()?;
    let (fetched, probe) = (&stored.fetch.iods[0], Probe::exact(stored.words));
    let kind = fetched.checks.kind.expect("only data with checksums gets a new one");
    assert_eq!(fetched.checks.sum(chunk).len(), sum.len(), "a checksum is replaced by one of its kind");
    let gone = || Der::AGAIN.err("the version was aggregated or discarded during its repair");
    let mut state = inner.state.borrow_mut();
    let mut tx = Tx::begin(&mut state, Room::Kept)?;
    tx.touch_nothing();
    let path = locate(&tx, cont, stored.oid, &stored.dkey, Epoch::MAX)?;
    let akey = find_akey(&tx, &path, stored.oid, &stored.akey)?.ok_or_else(gone)?;
    // Its space is pinned, so whatever is in the same place is the same version.
    let check_place = |place: Place| if fetched.places == [place] { Ok(()) } else { Err(gone()) };
    if akey.kind() == Some(IodKind::Array) {
        let cursor = ExtentTree::seek(&tx, akey.root, &probe)?.ok_or_else(gone)?;
        let mut entry = ExtentTree::entry(&tx, &cursor)?;
        let piece = Piece::whole(&entry);
        check_place(piece.place(piece.lo, piece.hi, akey.extra))?;
        entry[5] = checksums::replace(&mut tx, piece.sums, kind, chunk, sum)?;
        ExtentTree::exchange(&mut tx, &cursor, entry)?;
    } else {
        let [.., off] = KeyTree::peek(&tx, akey.root, &probe)?.filter(|entry| entry[3] != 0).ok_or_else(gone)?;
        let value = Value::read(&tx, off)?;
        check_place(value.place())?;
        let sums = checksums::replace(&mut tx, value.sums, kind, chunk, sum)?;
        value.set_sums(&mut tx, sums)?;
    }
    tx.commit()
}
