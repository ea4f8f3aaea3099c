//! The operations of [`VosCont`] that tell the difference between two epochs.

use super::container::VosCont;
use crate::maintenance::diff::{self, Between};
use daos_common::{ObjectId, Result, UnitOid};
use daos_wire::diff::{ContDiffReply, DiffAnchor, ObjDiffReply};

impl VosCont {
    /// Some of the shards behind an object that may differ between two epochs. Parity is left out.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn changed_shards(&self, between: Between, after: Option<ObjectId>) -> Result<ContDiffReply> {
        self.inner.read(&self.cont, |mem| diff::changed_shards(mem, &self.cont, between, after))
    }

    /// About `limit` entries at most of the difference of a shard between two epochs, from an anchor on.
    ///
    /// # Errors
    /// `INVAL`: the anchor has no key of this object; as [`VosCont::changed_shards`].
    pub fn diff(&self, oid: UnitOid, between: Between, anchor: &DiffAnchor, limit: usize) -> Result<ObjDiffReply> {
        self.inner.read(&self.cont, |mem| diff::diff(mem, &self.cont, oid, between, anchor, limit))
    }
}
