//! The operations of [`VosCont`] that repair damaged data.

use super::container::VosCont;
use crate::maintenance::repair;
use crate::maintenance::repair::AkeyScan;
use crate::maintenance::scrub::{Scrubbed, Summed};
use crate::types::AkeyPath;
use daos_common::{Result, UnitOid};

impl VosCont {
    /// Goes on to the next stored version of an akey that has data here, with checksums or without.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn next_of_akey(&self, scan: &mut AkeyScan) -> Result<Scrubbed> {
        self.inner.watch(|| scan.advance(&self.inner, &self.cont))
    }

    /// Overwrites damaged bytes of a version, at an offset in the arena.
    ///
    /// # Errors
    /// `IO`; `AGAIN`: the WAL has no room.
    pub fn rewrite(&self, stored: &Summed, offset: u64, bytes: &[u8]) -> Result<()> {
        self.inner.write(&self.cont, |state| state.maintain(|tx| repair::rewrite(tx, stored, offset, bytes)))
    }

    /// Replaces the checksum of one chunk of a version.
    ///
    /// # Errors
    /// `AGAIN`: the version was cut or dropped since it was found; `IO`; `DF_INVAL`.
    pub fn replace_checksum(&self, stored: &Summed, chunk: usize, sum: &[u8]) -> Result<()> {
        self.inner.write(&self.cont, |state| {
            state.maintain(|tx| repair::replace_checksum(tx, &self.cont, stored, chunk, sum))
        })
    }

    /// The arrays in which aggregation has met damaged data since the last call.
    pub fn take_suspects(&self) -> Vec<AkeyPath> {
        self.cont.suspects.take()
    }

    /// Whether anything of an object shard is stored here.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn has_object(&self, oid: UnitOid) -> Result<bool> {
        self.inner.read(&self.cont, |mem| Ok(self.cont.object(mem, oid)?.is_some()))
    }
}
