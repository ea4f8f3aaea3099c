//! The operations that upgrade a store to the newest format.

use super::container::VosCont;
use super::pool::VosPool;
use crate::index::root::RootExtension;
use crate::maintenance::upgrade::{self, Migration};
use crate::types::Format;
use daos_common::Result;

impl VosPool {
    /// The format that the store has.
    pub fn format(&self) -> Format {
        self.inner.state.borrow().format()
    }

    /// Gives the store the newest format, for good. The caller then [migrates](VosCont::migrate) each container, and calls
    /// [`VosPool::finish_upgrade`]. After a crash it starts here again.
    ///
    /// # Errors
    /// `IO`; `AGAIN`: the WAL has no room.
    pub fn upgrade(&self) -> Result<()> {
        self.inner.watch(|| upgrade::begin(&mut self.inner.state.borrow_mut()))
    }

    /// Notes that all containers are migrated.
    ///
    /// # Errors
    /// As [`VosPool::upgrade`]; `DF_INVAL`.
    pub fn finish_upgrade(&self) -> Result<()> {
        self.inner.watch(|| upgrade::finish(&mut self.inner.state.borrow_mut()))
    }

    /// Whether the store was created with the newest format, or its upgrade is finished.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn is_upgraded(&self) -> Result<bool> {
        self.inner.watch(|| {
            Ok(self.format() == Format::NEWEST && RootExtension::read(&self.inner.state.borrow().arena)?.is_migrated)
        })
    }
}

impl VosCont {
    /// Migrates one dkey, or an object's times in one snapshot; `true` when the container is done.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn migrate(&self, migration: &mut Migration) -> Result<bool> {
        self.inner.write(&self.cont, |state| migration.step(state, &self.cont))
    }
}
