//! The operations of [`VosCont`] for shards that have lost data.

use super::container::VosCont;
use crate::maintenance::diff::Between;
use crate::media::version::Hlc;
use crate::ops::locate::{DkeyName, Path};
use crate::ops::overwritten::{Question, is_overwritten};
use daos_common::lost::LostGroups;
use daos_common::{Result, UnitOid};
use std::rc::Rc;

impl VosCont {
    /// Whether the answer to a question at the later of two epochs is the same whatever the shard held at the earlier one.
    ///
    /// # Errors
    /// `INVAL`: a bad key or extent; `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn is_overwritten(&self, oid: UnitOid, between: Between, dkey: &[u8], question: Question<'_>) -> Result<bool> {
        self.inner.read(&self.cont, |mem| {
            let path = Path::locate(mem, &self.cont, DkeyName { oid, dkey }, Hlc(between.until))?;
            is_overwritten(mem, &path, Hlc(between.since), question)
        })
    }

    /// Has aggregation keep what [`VosCont::is_overwritten`] needs in these groups: punches after the loss, and the epochs of extents
    /// before it. It holds while this handle lives.
    pub fn set_lost_groups(&self, lost: Option<Rc<LostGroups>>) {
        self.cont.lost.replace(lost);
    }
}
