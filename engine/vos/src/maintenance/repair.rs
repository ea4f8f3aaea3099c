//! Repair of damaged data: finds the stored versions of one akey, and rewrites their bytes or checksums in place.
//!
//! So a repair needs no free space, and changes no epoch, time or usage. A crash in the middle leaves a chunk that still fails its checksum.

use super::scrub::Scrubbed;
use super::scrub::{StoredVersion, Summed};
use super::walk::{AtAkey, Next};
use crate::index::akey::Values;
use crate::index::btree::Words;
use crate::index::checksums;
use crate::index::container::ContState;
use crate::index::data::Value;
use crate::index::evtree::Extent;
use crate::index::packed;
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use crate::media::tx::Tx;
use crate::store::Store;
use crate::types::{AkeyPath, Place};
use daos_common::{Der, Result};
use std::ops::Range;
use std::rc::Rc;

/// Versions that one call passes over.
const STEPS: usize = 256;

/// A pass over the stored versions of one akey, hidden ones too.
pub struct AkeyScan {
    path: AkeyPath,
    records: Range<u64>,
    done: Option<Words>,
}

impl AkeyScan {
    /// Of all single values, or of the extents that overlap `records`.
    pub fn new(path: AkeyPath, records: Range<u64>) -> AkeyScan {
        AkeyScan { path, records, done: None }
    }

    /// See [`crate::VosCont::next_of_akey`].
    pub(crate) fn advance(&mut self, store: &Rc<Store>, cont: &Rc<ContState>) -> Result<Scrubbed> {
        match store.read(cont, |mem| self.find(mem, cont))? {
            Next::At(version) => version.pin(store, cont, self.path.clone()),
            Next::Later => Ok(Scrubbed::More),
            Next::End => Ok(Scrubbed::Done),
        }
    }

    fn find(&mut self, mem: &impl Mem, cont: &ContState) -> Result<Next<StoredVersion>> {
        let Some(at) = AtAkey::find(mem, cont, &self.path)? else { return Ok(Next::End) };
        for _ in 0..STEPS {
            match StoredVersion::next(mem, &at.akey, &mut self.done)? {
                None => return Ok(Next::End),
                Some(StoredVersion::Extent(extent)) if extent.lo >= self.records.end => return Ok(Next::End),
                Some(StoredVersion::Extent(extent)) if extent.hi <= self.records.start || !extent.data.is_here() => {}
                Some(StoredVersion::Single(_, None)) => {}
                Some(version) => return Ok(Next::At(version)),
            }
        }
        Ok(Next::Later)
    }
}

/// See [`crate::VosCont::rewrite`].
pub(crate) fn rewrite(tx: &mut Tx<'_>, stored: &Summed, offset: u64, bytes: &[u8]) -> Result<()> {
    let pinned = stored.fetch.bytes(Place::Arena { offset, len: bytes.len() as u64 }).len();
    assert_eq!(pinned, bytes.len(), "only pinned data is rewritten");
    tx.write_new(Addr::decode(offset)?, bytes)
}

/// See [`crate::VosCont::replace_checksum`].
pub(crate) fn replace_checksum(
    tx: &mut Tx<'_>,
    cont: &ContState,
    stored: &Summed,
    chunk: usize,
    sum: &[u8],
) -> Result<()> {
    let checks = &stored.fetch.iods[0].checks;
    let kind = checks.kind.expect("only data with checksums gets a new one");
    assert_eq!(checks.sum(chunk).len(), sum.len(), "a checksum is replaced by one of its kind");
    let gone = || Der::AGAIN.err("the version was aggregated or discarded during its repair");
    let path = AkeyPath { oid: stored.oid, dkey: stored.dkey.clone(), akey: stored.akey.clone() };
    let at = AtAkey::find(tx, cont, &path)?.ok_or_else(gone)?;
    // Its space is pinned, so whatever is in the same place is the same version.
    match (stored.version, at.akey.values) {
        (StoredVersion::Extent(old), Values::Array(mut array)) => {
            let extent = array.get(tx, old.key())?.filter(|extent| extent.place() == old.place()).ok_or_else(gone)?;
            let sums = checksums::replace(tx, extent.sums, kind, chunk, sum)?;
            if at.parent.dkey.is_packed() {
                return packed::replace_checksum(tx, at.parent.dkey.at, sums);
            }
            array.replace(tx, Extent { sums, ..extent })?;
            at.store_values(tx, cont, Values::Array(array))
        }
        (StoredVersion::Single(revision, Some(old)), Values::Single(history)) => {
            let record = history.newest(tx, revision.version.epoch)?.and_then(|found| found.value).ok_or_else(gone)?;
            let value = Some(Value::read(tx, record)?).filter(|value| value.place() == old.place()).ok_or_else(gone)?;
            let sums = checksums::replace(tx, value.sums, kind, chunk, sum)?;
            value.set_sums(tx, sums)
        }
        _ => Err(gone()),
    }
}
