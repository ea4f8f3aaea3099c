//! Stores whose metadata block devices keep (MD-on-SSD): made, opened, and when what they say may be told.
//!
//! A commit is visible at once and durable later, together with others. So nothing leaves the target before what it tells of is
//! durable: every answer waits for what was committed before it ([`Target::settled`]), whatever it says, since also "there
//! is no such key" may stem from a commit that a crash would undo. Only a fetch that found its dkey waits for less, the last
//! change of that ([`Store::wait`]). Changes don't wait for each other for that.

use super::Target;
use super::share::Store;
use daos_blob::{Blob, BlobId, Kind};
use daos_common::Result;
use daos_fabric::{Incoming, Task};
use daos_journal::{Admission, Keeper};
use daos_vos::{Memory, PoolConfig, VosPool};
use daos_wire as wire;
use std::rc::Rc;
use uuid::Uuid;

/// The devices of a store: log, image.
pub(super) type Devices = (Blob, Blob);

/// What keeps a store durable; dropped, it stops.
pub struct Kept {
    keeper: Rc<Keeper<Blob>>,
    _loops: [Task<()>; 2],
}

impl Kept {
    /// The store.
    pub(super) fn vos(&self) -> VosPool {
        self.keeper.vos().clone()
    }
}

impl Target {
    /// Where the metadata of this target's share of a pool is; `None`: in the memory tier.
    pub(super) fn metadata_devices(&self, pool: Uuid) -> Result<Option<Devices>> {
        let tier = self.tier.borrow();
        let Some((tier, ring)) = tier.as_ref().filter(|tier| tier.keep_metadata()).zip(self.ring.as_ref()) else {
            return Ok(None);
        };
        let blob = |kind| tier.blob(BlobId { pool, target: self.index, kind }, ring);
        Ok(Some((blob(Kind::Log)?, blob(Kind::Image)?)))
    }

    /// Where the arena's memory comes from.
    fn arena_memory(&self, pool: Uuid) -> Result<Memory> {
        let on_device = match self.tier.borrow().as_ref() {
            Some(tier) => tier.memory(pool, self.index)?,
            None => None,
        };
        Ok(on_device.unwrap_or_else(|| Memory::File(self.memory.join(format!("{pool}-{}.arena", self.index)))))
    }

    pub(super) async fn create_journaled(&self, config: PoolConfig, (log, image): Devices) -> Result<()> {
        Keeper::create(&config, &self.arena_memory(config.pool)?, log, image).await.map(drop)
    }

    pub(super) async fn open_journaled(&self, pool: Uuid, (log, image): Devices) -> Result<Kept> {
        let keeper = Rc::new(Keeper::open(&self.arena_memory(pool)?, log, image).await?);
        let (writing, saving, runtime) = (keeper.clone(), keeper.clone(), self.runtime.clone());
        let loops = [
            self.runtime.spawn(async move { writing.write_log().await }),
            self.runtime.spawn(async move { saving.checkpoints(|pause| runtime.sleep(pause)).await }),
        ];
        Ok(Kept { keeper, _loops: loops })
    }

    /// Waits until all that is committed in the pool of a request is durable: then any of it may be told.
    ///
    /// # Errors
    /// `IO`: a device has failed, and what is committed may be lost with the process.
    pub async fn settled(&self, request: &Incoming) -> Result<()> {
        if !self.journaled {
            return Ok(());
        }
        let share = wire::pool_of(request.message.body()).and_then(|pool| self.share(pool).ok());
        match share.as_ref().map(|share| share.store()) {
            Some(Ok(store)) => store.settled().await,
            // Nothing is told of a pool that isn't here, or is out of service.
            Some(Err(_)) | None => Ok(()),
        }
    }
}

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

    /// Waits until so many records of the journal are durable, as `VosCont::fetch_needs` says.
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
