//! What a rebuild asks about a container, besides its versions.

use super::container::VosCont;
use crate::index::btree::Probe;
use crate::index::object::object_key;
use daos_common::{Result, UnitOid};

impl VosCont {
    /// About which part of the objects is before one, from 0 to 1.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn share_before(&self, oid: UnitOid) -> Result<f64> {
        self.inner.read(&self.cont, |mem| self.cont.objects(mem)?.share_before(mem, &Probe::exact(object_key(oid))))
    }
}
