//! What a rebuild asks about a store, besides its versions.

use super::container::VosCont;
use super::pool::VosPool;
use crate::index::btree::Probe;
use crate::index::object::object_key;
use crate::index::root::{self, RootExtension};
use crate::maintenance::outline;
use crate::media::version::Hlc;
use crate::ops::times;
use crate::types::Format;
use daos_common::{Epoch, Result, UnitOid};
use daos_wire::rebuild::Outline;

impl VosPool {
    /// Since when the store records every [resync](VosCont::resynced) and [torn object](crate::RebuildLog::note_torn). Release 0.3 and
    /// format 8 don't, so outlines say nothing about their time. A new store has 1, and one that has gone back to 0.3 has none.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn tracked_since(&self) -> Result<Option<Epoch>> {
        self.inner.watch(|| Ok(root::tracked_since(&self.inner.state.borrow().arena)?.map(|epoch| epoch.0)))
    }

    /// Raises [`VosPool::tracked_since`], unless the format is 8.
    ///
    /// # Errors
    /// `IO`; `AGAIN`: the WAL has no room; `DF_INVAL`.
    pub fn track_since(&self, epoch: Epoch) -> Result<()> {
        if self.format() < Format::V9 || self.tracked_since()? >= Some(epoch) {
            return Ok(());
        }
        let tracked_since = Some(Hlc(epoch));
        self.inner.watch(|| {
            self.inner.state.borrow_mut().maintain(|tx| {
                tx.resume_tracking();
                RootExtension { tracked_since, ..RootExtension::read(tx)? }.store(tx)
            })
        })
    }
}

impl VosCont {
    /// A page of a shard's outline, from the place of a dkey on.
    ///
    /// # Errors
    /// `INVAL`: a bad key; `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn outline(&self, oid: UnitOid, from: Option<&[u8]>) -> Result<Outline> {
        self.inner.read(&self.cont, |mem| outline::page(mem, &self.cont, oid, from))
    }

    /// When an object last changed without getting a version of that time, as by a rollback or DTX resync; 0 if it never did.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn resynced(&self, oid: UnitOid) -> Result<Epoch> {
        self.inner.read(&self.cont, |mem| {
            self.cont.object(mem, oid)?.map_or(Ok(0), |object| Ok(times::resynced(mem, &object)?.0))
        })
    }

    /// About which part of the objects is before one, from 0 to 1.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn share_before(&self, oid: UnitOid) -> Result<f64> {
        self.inner.read(&self.cont, |mem| self.cont.objects(mem)?.share_before(mem, &Probe::exact(object_key(oid))))
    }
}
