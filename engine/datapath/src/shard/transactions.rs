//! In-memory DTX state of one container on one target, and the bodies of its entries in the VOS DTX table.

use super::locks::Locks;
use super::outbox::Outbox;
use super::quota::Admitted;
use super::{committed, staged};
use daos_common::{Epoch, UnitOid, stored};
use daos_dtx::Promise;
use daos_dtx::fence::Fence;
use daos_dtx::participant::Held;
use daos_fabric::Task;
use daos_wire::direct::Put;
use daos_wire::tx::{TxPart, TxTarget};
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Instant;
use uuid::Uuid;

/// Room for a body, besides the part in it.
const BODY_BYTES: usize = 96;
/// Fences that a container keeps. The oldest makes way for a new one.
const FENCES_MAX: usize = 4096;

/// The transactions of one container on this target.
#[derive(Default)]
pub struct Transactions {
    /// Keys held.
    pub locks: Locks,
    /// Results of checks of uncertainty windows.
    pub certain: Certain,
    /// Hints about its files.
    pub(crate) files: super::files::Hints,
    /// Data that waits for its parts.
    pub staging: staged::Staging,
    /// Newest epoch at which a prepared one was committed here since the start.
    pub newest: Cell<Epoch>,
    /// Those that are prepared here and wait for an outcome: of other leaders, or own parallel commits after a restart.
    pub(crate) prepared: RefCell<FxHashMap<Uuid, Rc<Prepared>>>,
    /// A task watches the prepared ones.
    pub(crate) is_watched: Cell<bool>,
    /// Those that this target leads and has not decided, or has yet to tell of their abort.
    pub(crate) led: RefCell<FxHashMap<Uuid, Led>>,
    /// Those that are committed, and not all know.
    pub(crate) committed: committed::Committed,
    /// Commits that are told later.
    pub(crate) outbox: Outbox,
    /// This target's own prepared entries whose outcome a rebuild replaces, with their epochs.
    pub(crate) abandoned: RefCell<Vec<(Uuid, Epoch)>>,
    /// Of those whose resend was refused.
    fences: RefCell<FxHashMap<Uuid, Fence>>,
}

impl Transactions {
    /// Whether nothing is prepared here that was placed by a map older than `version`.
    pub fn is_past(&self, version: u32) -> bool {
        self.prepared.borrow().values().all(|prepared| prepared.promise.map_version >= version)
    }

    pub(crate) fn prepared(&self, tx: Uuid) -> Option<Rc<Prepared>> {
        self.prepared.borrow().get(&tx).cloned()
    }

    pub(crate) fn fence(&self, tx: Uuid) -> Option<Fence> {
        self.fences.borrow().get(&tx).copied()
    }

    pub(crate) fn set_fence(&self, tx: Uuid, fence: Fence) {
        let mut fences = self.fences.borrow_mut();
        let fence = fences.remove(&tx).map_or(fence, |before| before.max(fence));
        if fences.len() == FENCES_MAX
            && let Some((&oldest, _)) = fences.iter().min_by_key(|(_, fence)| **fence)
        {
            fences.remove(&oldest);
        }
        fences.insert(tx, fence);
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
    /// When it was prepared, or recovered.
    pub(crate) since: Instant,
    /// Asks for the outcome as long as this lives, once there is a reason to.
    pub(crate) asking: OnceCell<Task<()>>,
    /// Its part of the container's quota.
    pub(crate) _admitted: Option<Admitted>,
}

impl Prepared {
    pub(crate) fn held(&self) -> Held<'_> {
        Held { promise: &self.promise, attempt: self.attempt.get(), epoch: self.epoch }
    }
}

/// Body of a prepared entry in VOS.
#[derive(Serialize, Deserialize)]
pub(crate) struct PreparedBody<'a> {
    pub(crate) promise: Promise,
    /// The part as it was sent, still encoded.
    #[serde(borrow, with = "serde_bytes")]
    pub(crate) part: &'a [u8],
}

impl PreparedBody<'_> {
    /// As [`stored::encode`].
    pub(crate) fn encode(promise: &Promise, part: &[u8]) -> Vec<u8> {
        let Promise { leader, participants, map_version, operation } = promise;
        let mut out = Vec::with_capacity(BODY_BYTES + part.len());
        out.push(stored::VERSION as u8);
        leader.put(&mut out);
        participants.put(&mut out);
        (*map_version, *operation).put(&mut out);
        part.put(&mut out);
        out
    }
}

/// Body of a committed entry in VOS.
#[derive(Serialize, Deserialize)]
pub(crate) enum Kept {
    /// This target tells the others.
    Led { others: Vec<TxTarget> },
    /// The leader does.
    Followed { leader: TxTarget, participants: Vec<TxTarget>, map_version: u32 },
}

impl Kept {
    /// As [`stored::encode`].
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(BODY_BYTES);
        out.extend([stored::VERSION as u8, matches!(self, Kept::Followed { .. }).into()]);
        match self {
            Kept::Led { others } => others.put(&mut out),
            Kept::Followed { leader, participants, map_version } => {
                leader.put(&mut out);
                participants.put(&mut out);
                map_version.put(&mut out);
            }
        }
        out
    }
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
    use super::*;
    use daos_common::{IodKind, OperationId, Rank, checksum};
    use daos_wire::tx::{Precondition, ReadScope, TxGroup, TxParty, TxWrite};

    /// Aim: bodies are written as serde would, which reads them.
    #[test]
    fn bodies_agree_with_serde() {
        let [leader, others @ ..] = [1, 200, 70_000].map(|rank| TxTarget { rank: Rank(rank), target: rank + 1 });
        for kept in [
            Kept::Led { others: others.into() },
            Kept::Followed { leader, participants: others.into(), map_version: 300 },
        ] {
            assert_eq!(kept.encode(), stored::encode(&kept).unwrap());
        }
        let party = |target| TxParty::bystander(target, TxGroup { number: 3, needed: 4 });
        let operation = OperationId { session: u64::MAX, slot: 5, sequence: 6 };
        let (promise, part) = (
            Promise { leader: party(leader), participants: others.map(party).into(), map_version: 300, operation },
            &[7; 400],
        );
        assert_eq!(PreparedBody::encode(&promise, part), stored::encode(&PreparedBody { promise, part }).unwrap());
    }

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
