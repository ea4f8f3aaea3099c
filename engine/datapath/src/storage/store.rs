//! The store of one pool shard: its VOS pool, its blob on the data tier, and under MD-on-SSD its WAL.
//!
//! With a WAL a commit is visible at once and durable later, with its group. Nothing may leave the target before what it reports is
//! durable, so every answer waits for all earlier commits ([`Store::settled`]): even "no such key" may stem from a commit that a crash
//! would undo. Only a fetch that found its dkey waits for less, the last change of that dkey ([`Store::wait`]).

use daos_blob::Blob;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Epoch, Result};
use daos_fabric::Task;
use daos_vos::VosPool;
use daos_wal::{Admission, Keeper};
use std::rc::Rc;

/// So much further than it has to, a store remembers the clock: 0.1 s, so that few reads write.
const REMEMBERED_AHEAD: Epoch = 100_000_000 * UNITS_PER_NS;

impl Store {
    /// Waits for room for a change with `bytes` of data in the arena, and keeps it while the answer lives.
    ///
    /// # Errors
    /// `NOSPACE`: there will never be that much; `IO`.
    pub async fn admit(&self, bytes: u64) -> Result<Option<Admission<Blob>>> {
        match &self.kept {
            Some(kept) => kept.keeper.admit(bytes).await.map(Some),
            None => Ok(None),
        }
    }

    /// Waits until so many records of the WAL are durable, as `VosCont::fetch_needs` says.
    ///
    /// # Errors
    /// `IO`: they may never be.
    pub async fn wait(&self, records: u64) -> Result<()> {
        match &self.kept {
            Some(kept) if records > 0 => kept.keeper.wait(records).await,
            _ => Ok(()),
        }
    }

    /// Waits until all that is committed is durable.
    ///
    /// # Errors
    /// `IO`: it may never be.
    pub async fn settled(&self) -> Result<()> {
        match &self.kept {
            Some(kept) => kept.keeper.settled().await,
            None => Ok(()),
        }
    }
}

/// What keeps a store durable; dropped, it stops.
pub struct Kept {
    pub(crate) keeper: Rc<Keeper<Blob>>,
    pub(crate) _loops: [Task<()>; 2],
}

/// Where the data is.
pub struct Store {
    /// Trees and small values.
    pub vos: VosPool,
    /// Large values; `None` without a data tier.
    pub blob: Option<Blob>,
    /// What keeps the trees durable where the arena isn't.
    pub kept: Option<Kept>,
}

impl Store {
    /// Makes sure that no later life of this target gives an epoch up to this one. What is read from now on is answered when that is
    /// durable.
    ///
    /// # Errors
    /// `IO`: the medium failed.
    pub fn remember(&self, epoch: Epoch) -> Result<()> {
        match epoch > self.vos.newest_epoch()? {
            true => self.vos.remember_epoch(epoch.saturating_add(REMEMBERED_AHEAD)),
            false => Ok(()),
        }
    }
}
