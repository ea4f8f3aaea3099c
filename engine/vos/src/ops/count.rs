//! Counts the records that an array akey holds over all dkeys of an object: what a file takes, without its holes.
//!
//! Cost: a step for each dkey and each visible piece. The caller bounds how many it takes at once.

use super::locate::Path;
use crate::index::akey::Akey;
use crate::index::btree::{Probe, Words};
use crate::index::data::Data;
use crate::index::object::Object;
use crate::media::bytes::Mem;
use crate::media::version::Hlc;
use daos_common::Result;
use std::ops::Bound;

/// A count under way.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    /// Records found so far.
    pub records: u64,
    /// Records whose data is with other shards don't count.
    pub only_here: bool,
    /// The dkey to go on with, by its key in the tree, and the record there.
    dkey: Words,
    record: u64,
}

impl Count {
    /// See [`crate::VosCont::count_records`]. The dkeys are not lexical.
    pub(crate) fn advance(
        &mut self,
        mem: &impl Mem,
        object: &Object,
        epoch: Hlc,
        akey: &[u8],
        steps: usize,
    ) -> Result<bool> {
        let mut left = steps.max(1);
        for entry in object.dkeys.entries(mem)?.iter_from(mem, Bound::Included(Probe::exact(self.dkey)))? {
            let entry = entry?;
            if entry.words != self.dkey {
                (self.dkey, self.record) = (entry.words, 0);
            }
            if left == 0 {
                return Ok(false);
            }
            let pieces = self.add_dkey(mem, &Path::below(mem, object, Some(entry.record), epoch)?, akey, left)?;
            if pieces >= left {
                return Ok(false);
            }
            left -= pieces.max(1);
        }
        Ok(true)
    }

    /// Adds the next records of a dkey; in how many pieces they were. If in `limit`, there may be more.
    fn add_dkey(&mut self, mem: &impl Mem, path: &Path, akey: &[u8], limit: usize) -> Result<usize> {
        let akey = path.akey(mem, akey)?.unwrap_or(Akey::EMPTY);
        let Some(array) = akey.array() else { return Ok(0) };
        let pieces = array.visible(mem, akey.punches.narrow(mem, path.view)?, self.record..u64::MAX, limit)?;
        for piece in &pieces {
            let records = if self.only_here && piece.extent.data == Data::Elsewhere { 0 } else { piece.hi - piece.lo };
            (self.records, self.record) = (self.records.saturating_add(records), piece.hi);
        }
        Ok(pieces.len())
    }
}
