//! In-memory DTX state of one container on one target, and the bodies of its entries in the VOS DTX table.

use super::locks::Locks;
use super::outbox::Outbox;
use super::quota::Admitted;
use super::{committed, staged};
use daos_common::{Epoch, OperationId, UnitOid};
use daos_fabric::Task;
use daos_wire::tx::{TxPart, TxParty, TxTarget};
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use uuid::Uuid;

/// The transactions of one container on this target.
#[derive(Default)]
pub struct Transactions {
    /// Keys held.
    pub locks: Locks,
    /// Results of checks of uncertainty windows.
    pub certain: Certain,
    /// Data that waits for its parts.
    pub staging: staged::Staging,
    /// Newest epoch at which a prepared one was committed here since the start.
    pub newest: Cell<Epoch>,
    /// Those that are prepared here and wait for an outcome: of other leaders, or own parallel commits after a restart.
    pub(crate) prepared: RefCell<FxHashMap<Uuid, Rc<Prepared>>>,
    /// Those that this target leads and has not decided, or has yet to tell of their abort.
    pub(crate) led: RefCell<FxHashMap<Uuid, Led>>,
    /// Those that are committed, and not all know.
    pub(crate) committed: committed::Committed,
    /// Commits that are told later.
    pub(crate) outbox: Outbox,
    /// This target's own prepared entries whose outcome a rebuild replaces, with their epochs.
    pub(crate) abandoned: RefCell<Vec<(Uuid, Epoch)>>,
}

impl Transactions {
    /// Whether nothing is prepared here that was placed by a map older than `version`.
    pub fn is_past(&self, version: u32) -> bool {
        self.prepared.borrow().values().all(|prepared| prepared.promise.map_version >= version)
    }

    pub(crate) fn prepared(&self, tx: Uuid) -> Option<Rc<Prepared>> {
        self.prepared.borrow().get(&tx).cloned()
    }
}

/// One that is prepared here.
pub(crate) struct Prepared {
    pub(crate) promise: Promise,
    /// The leader's latest try that this target knows; 0 after a restart.
    pub(crate) attempt: Cell<Epoch>,
    /// Epoch of the entry.
    pub(crate) epoch: Epoch,
    pub(crate) part: TxPart,
    /// Asks for the outcome as long as this lives.
    pub(crate) _watch: Task<()>,
    /// Its part of the container's quota.
    pub(crate) _admitted: Option<Admitted>,
}

/// What a participant knows of a transaction beside its part.
#[derive(Serialize, Deserialize)]
pub(crate) struct Promise {
    pub(crate) leader: TxParty,
    pub(crate) participants: Vec<TxParty>,
    /// Version of the pool map that it was placed by.
    pub(crate) map_version: u32,
    pub(crate) operation: OperationId,
}

/// Body of a prepared entry in VOS.
#[derive(Serialize, Deserialize)]
pub(crate) struct PreparedBody<'a> {
    pub(crate) promise: Promise,
    /// The part as it was sent, still encoded.
    #[serde(borrow, with = "serde_bytes")]
    pub(crate) part: &'a [u8],
}

/// Body of a committed entry in VOS.
#[derive(Serialize, Deserialize)]
pub(crate) enum Kept {
    /// This target tells the others.
    Led { others: Vec<TxTarget> },
    /// The leader does.
    Followed { leader: TxTarget, participants: Vec<TxTarget>, map_version: u32 },
}

/// A transaction that this target leads.
pub(crate) enum Led {
    /// It is being committed; who waits for the end of that. If anybody does, the commit is not deferred.
    Running(Vec<oneshot::Sender<()>>),
    /// It was aborted, and the others are being told.
    Aborting,
}

/// Shards that have no version in the window after an epoch, which is past.
#[derive(Default)]
pub struct Certain(pub(crate) RefCell<VecDeque<(UnitOid, Epoch)>>);

#[cfg(test)]
mod tests {
    use super::{Kept, PreparedBody};
    use daos_common::{IodKind, checksum, stored};
    use daos_wire::tx::{Precondition, ReadScope, TxPart, TxWrite};

    /// Aim: what is stored changes only with a new version and its fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("dtx", stored::VERSION)
            .variants::<IodKind>()
            .variants::<checksum::Kind>()
            .variants::<Precondition>()
            .variants::<ReadScope>()
            .variants::<TxWrite>()
            .record::<PreparedBody>("prepared")
            .record::<TxPart>("part")
            .record::<Kept>("committed")
            .check();
    }
}
