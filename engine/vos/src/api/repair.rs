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
        self.inner.watch(|| repair::next_of_akey(&self.inner, &self.cont, scan))
    }

    /// Overwrites damaged bytes of a version, at an offset in the arena.
    ///
    /// # Errors
    /// `IO`; `AGAIN`: the WAL has no room.
    pub fn rewrite(&self, stored: &Summed, offset: u64, bytes: &[u8]) -> Result<()> {
        self.inner.watch(|| repair::rewrite(&self.inner, stored, offset, bytes))
    }

    /// Replaces the checksum of one chunk of a version.
    ///
    /// # Errors
    /// `AGAIN`: the version was cut or dropped since it was found; `IO`; `DF_INVAL`.
    pub fn replace_checksum(&self, stored: &Summed, chunk: usize, sum: &[u8]) -> Result<()> {
        self.inner.watch(|| repair::replace_checksum(&self.inner, &self.cont, stored, chunk, sum))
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
        self.cont.check_alive()?;
        self.inner.watch(|| Ok(self.cont.object_in(&self.inner.state.borrow().arena, oid)? != 0))
    }
}
