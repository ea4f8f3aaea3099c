//! The store of one pool shard: its VOS pool, its blob on the data tier, and under MD-on-SSD its WAL.
//!
//! With a WAL a commit is visible at once and durable later, with its group. Nothing may leave the target before what it reports is
//! durable, so every answer waits for all earlier commits ([`Store::settled`]): even "no such key" may stem from a commit that a crash
//! would undo. Only a fetch that found its dkey waits for less, the last change of that dkey ([`Store::wait`]).

use super::prefill::Prefill;
use daos_blob::Blob;
use daos_common::Error;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Der, Epoch, Result};
use daos_fabric::{Runtime, Task};
use daos_vos::{VosPool, Wal};
use daos_wal::{Admission, Keeper, Log};
use std::rc::Rc;

/// So much further than it has to, a store remembers the clock: 0.1 s, so that few reads write.
const REMEMBERED_AHEAD: Epoch = 100_000_000 * UNITS_PER_NS;

impl Store {
    /// Waits for room for a change with `bytes` of data in the arena, and keeps it while the answer lives.
    ///
    /// # Errors
    /// `NOSPACE`: there will never be that much; `IO`.
    pub async fn admit(&self, bytes: u64) -> Result<Option<Admission>> {
        match &self.kept {
            Some(kept) => kept.log.admit(bytes).await.map(Some),
            None => Ok(None),
        }
    }

    /// Waits until so many records of the WAL are durable, as `VosCont::fetch_needs` says.
    ///
    /// # Errors
    /// `IO`: they may never be.
    pub async fn wait(&self, records: u64) -> Result<()> {
        match &self.kept {
            Some(kept) if records > 0 => kept.log.wait(records).await,
            _ => Ok(()),
        }
    }

    /// The number of records that the WAL has taken.
    pub(crate) fn appended(&self) -> u64 {
        self.kept.as_ref().map_or(0, |kept| kept.log.appended())
    }

    /// Waits until all that is committed is durable.
    ///
    /// # Errors
    /// `IO`: it may never be.
    pub async fn settled(&self) -> Result<()> {
        match &self.kept {
            Some(kept) => kept.log.wait(kept.log.appended()).await,
            None => Ok(()),
        }
    }

    /// As [`Store::settled`], without a flush of its own unless none comes for a few milliseconds.
    ///
    /// # Errors
    /// As [`Store::settled`].
    pub async fn settled_lazily(&self) -> Result<()> {
        match &self.kept {
            Some(kept) => kept.log.wait_lazily(kept.log.appended()).await,
            None => Ok(()),
        }
    }
}

/// What keeps a store durable; dropped, it stops.
pub struct Kept {
    pub(crate) vos: VosPool,
    pub(crate) log: Rc<Log>,
    _loops: [Task<()>; 2],
}

impl Kept {
    /// Starts to write a store's WAL and checkpoints.
    pub fn start<M: daos_wal::Media>(keeper: Keeper<M>, runtime: &Runtime) -> Kept {
        let keeper = Rc::new(keeper);
        let (writing, saving, timers, more) = (keeper.clone(), keeper.clone(), runtime.clone(), runtime.clone());
        let loops = [
            runtime.spawn(async move { writing.write_log(|pause| timers.sleep(pause)).await }),
            runtime.spawn(async move { saving.checkpoints(|pause| more.sleep(pause)).await }),
        ];
        Kept { vos: keeper.vos().clone(), log: keeper.log().clone(), _loops: loops }
    }
}

/// Where the data is.
pub struct Store {
    /// Trees and small values.
    pub vos: VosPool,
    /// Large values; `None` without a data tier.
    pub blob: Option<Blob>,
    /// What keeps the trees durable where the arena isn't.
    pub kept: Option<Kept>,
    /// All of its blobs: data, WAL and checkpoint.
    pub(crate) blobs: Vec<Blob>,
    /// If the data tier is in a file.
    pub(crate) prefill: Option<Prefill>,
}

impl Store {
    /// Why the store takes no more commits, if its medium has failed.
    pub(crate) fn failure(&self) -> Option<Error> {
        if self.blobs.iter().any(Blob::is_offline) {
            return Some(Der::IO.err("a device of the target has been offline"));
        }
        match &self.kept {
            Some(kept) => kept.log.failure(),
            // An empty commit writes nothing.
            None => self.vos.remember_epoch(0).err().filter(|error| error.code() == Der::IO),
        }
    }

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
