//! Diagnosis of a pool shard, and the errors that senders get from one that can't work.

use crate::shard::pool_shard::PoolShard;
use crate::storage::tier::devices::FaultKind;
use crate::xstream::state::Target;
use crate::xstream::trouble::Streak;

use daos_common::pool_map::ComponentState;
use daos_common::{Cause, Der, Error};
use daos_wire::shards::Verdict;
use uuid::Uuid;

/// What is wrong with an open store.
pub(crate) enum Fault {
    /// It has to be closed: a device is offline, or a commit could not be stored.
    Fatal(Error),
    /// A device is marked faulty, and is only read.
    ReadOnly(Error),
    /// A part of its metadata is damaged.
    Damaged(Error),
}

impl Target {
    /// What is wrong with a shard's store, if that is open.
    pub(crate) fn diagnose(&self, shard: &PoolShard) -> Option<Fault> {
        let store = shard.open_store()?;
        match self.media.fault().filter(|_| !store.blobs.is_empty()) {
            Some(fault) if matches!(fault.kind, FaultKind::Faulty) => Some(Fault::ReadOnly(fault.error)),
            Some(fault) => Some(Fault::Fatal(fault.error)),
            None => store.failure().map(Fault::Fatal).or_else(|| store.vos.damage().map(Fault::Damaged)),
        }
    }

    /// Whether a pool's shard is out of service and the pool goes on without it, so that orders to all targets leave it out.
    pub fn is_excluded(&self, pool: Uuid) -> bool {
        let is_out = |shard: &PoolShard| self.own_state(shard).is_some_and(ComponentState::failed);
        self.shards.get(pool).is_ok_and(|shard| shard.store().is_err() && is_out(&shard))
    }

    /// The error for the sender of a request to a pool. A failure of the shard becomes one that is retried, because the target is about
    /// to be excluded. Only if the pool service keeps the target does the sender get the cause.
    pub fn error_for_sender(&self, pool: Uuid, error: Error) -> Error {
        let is_of_storage = matches!(
            error.code(),
            Der::IO | Der::NVME_IO | Der::NOSPACE | Der::DF_INVAL | Der::DF_INCOMPT | Der::HLC_SYNC
        );
        let Some(shard) = is_of_storage.then(|| self.shards.get(pool).ok()).flatten() else { return error };
        // A quota is its container's own business.
        if error.code() == Der::NOSPACE && error.known_cause() != Some(Cause::QuotaExceeded) {
            let streak = Streak::extend(self.load.refused.take().map(|(streak, ..)| streak), self.runtime.now());
            self.load.refused.replace(Some((streak, pool, error.clone())));
        }
        let is_sound = shard.store().is_ok() && self.diagnose(&shard).is_none();
        let code = match shard.availability.verdict.get() {
            _ if is_sound => return error,
            _ if self.is_excluded(pool) => Der::STALE,
            Verdict::Kept => return error,
            _ => Der::INPROGRESS,
        };
        code.err(format!("target {} has failed: {}", self.index, error.message()))
    }
}
