//! Which changes may use the reserve of a full store, although they add to it.

use super::db::PoolDb;
use super::records::Change;
use daos_common::Result;
use daos_common::props::{STATUS_UNCLEAN, co, number, unpack_status};

impl PoolDb {
    /// Proposes changes as one entry, with the priority of the most urgent.
    pub(super) fn propose(&self, changes: &[Change]) -> Result<()> {
        let writes = changes.iter().map(Change::record).collect::<Result<_>>()?;
        if changes.iter().any(is_critical) {
            self.replica.propose_critical(writes)
        } else if changes
            .iter()
            .any(|change| matches!(change, Change::Handle(_, Some(_)) | Change::ContHandle(_, Some(_))))
        {
            self.replica.propose_handle(writes)
        } else {
            self.replica.propose(writes)
        }
    }
}

/// Whether the handling of failures or a removal depends on a change.
fn is_critical(change: &Change) -> bool {
    match change {
        Change::Meta(_) | Change::Map(_) | Change::Losses(_) | Change::Lost(_) => true,
        Change::Cont(_, Some(cont)) => {
            cont.destroying || unpack_status(number(&cont.props, co::STATUS)).0 == STATUS_UNCLEAN
        }
        // The service's own records, such as watermarks.
        Change::ContAttr(cont, ..) => cont.is_nil(),
        _ => false,
    }
}
