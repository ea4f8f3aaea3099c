//! Creates and opens the stores of one target, on the memory tier or, with MD-on-SSD, on block devices.
//!
//! Allocating, mapping and unmapping an arena take time that grows with it, and are offloaded.

use super::directory::Storage;
use super::prefill::Prefill;
use super::store::{Kept, Store};
use super::tier::Tiers;
use crate::runtime::blocking::offload;
use crate::runtime::variables;
use crate::storage::tier::devices::DeviceFault;
use daos_blob::{Blob, BlobId, Kind, Ring};
use daos_common::{Der, Result};
use daos_fabric::Runtime;
use daos_vos::Format;
use daos_vos::{Durability, Mapping, Memory, OpenedPool, PoolConfig, Provisioning, TierBytes, VosPool};
use daos_wal::{Devices, Keeper};
use futures_util::future::LocalBoxFuture;
use futures_util::lock::Mutex;
use std::cell::RefCell;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

/// A new store has the format that every release reads, until the pool's service [orders](crate::background::upgrade) the pool's.
pub const FIRST_FORMAT: Format = Format::V8;

/// MD-on-SSD over other devices than the block tiers: the simulator's.
pub trait WalStores: Send {
    /// As [`Keeper::create_as`], in [`FIRST_FORMAT`].
    fn create(&self, config: PoolConfig, memory: Memory, runtime: Runtime) -> LocalBoxFuture<'_, Result<()>>;
    /// As [`Keeper::open`].
    fn open(&self, pool: Uuid, memory: Memory, runtime: Runtime) -> LocalBoxFuture<'_, Result<Kept>>;
}

/// The devices of one target, on which it creates and opens the stores of its pool shards.
pub struct Media {
    target: u32,
    runtime: Runtime,
    tier: RefCell<Option<Arc<Tiers>>>,
    ring: Option<Ring>,
    wal_stores: Option<Box<dyn WalStores>>,
    durability: Durability,
    /// The memory tier's directory.
    memory: PathBuf,
    /// Whether block devices keep the metadata (MD-on-SSD).
    pub(crate) has_wal: bool,
    /// Pools whose stores were created and have not been opened yet.
    created: RefCell<HashSet<Uuid>>,
    /// The arenas of the stores, kept so that closing one doesn't unmap it on this thread.
    mappings: RefCell<Vec<Mapping>>,
    unmapping: Mutex<()>,
}

impl Media {
    pub(crate) fn new(
        target: u32,
        runtime: &Runtime,
        block: Option<(Arc<Tiers>, Ring)>,
        wal_stores: Option<Box<dyn WalStores>>,
        durability: Durability,
        memory: PathBuf,
    ) -> Media {
        let (tier, ring) = block.unzip();
        let has_wal = wal_stores.is_some() || tier.as_ref().is_some_and(|tier| tier.keep_metadata());
        Media {
            target,
            runtime: runtime.clone(),
            tier: RefCell::new(tier),
            ring,
            wal_stores,
            durability,
            memory,
            has_wal,
            created: RefCell::default(),
            mappings: RefCell::default(),
            unmapping: Mutex::new(()),
        }
    }

    /// The ring to the block devices.
    pub(crate) fn ring(&self) -> Option<&Ring> {
        self.ring.as_ref()
    }

    /// What is wrong with the target's block devices.
    pub(crate) fn fault(&self) -> Option<DeviceFault> {
        self.tier.borrow().as_ref()?.fault_of(self.target)
    }

    /// Whether requests of a pool's store are still on their way to a device.
    pub(crate) fn is_in_use(&self, pool: Uuid) -> bool {
        self.tier.borrow().as_ref().is_some_and(|tiers| tiers.is_in_use(pool, self.target))
    }

    /// Whether a pool's store has just been created; true only once.
    pub(crate) fn take_created(&self, pool: Uuid) -> bool {
        self.created.borrow_mut().remove(&pool)
    }

    /// Lets go of the block devices.
    pub(crate) fn close(&self) {
        self.tier.take();
        self.mappings.take();
    }

    /// Whether a store is closed and still mapped.
    pub(crate) fn has_closed(&self) -> bool {
        !self.mappings.borrow().iter().all(Mapping::is_in_use)
    }

    /// Frees the memory and the file locks of the stores that are closed.
    pub(crate) async fn unmap_closed(&self) {
        let _alone = self.unmapping.lock().await;
        let closed: Vec<_> =
            self.mappings.borrow_mut().extract_if(.., |it| !it.is_in_use()).map(Mapping::detach).collect();
        if !closed.is_empty() {
            // Without a thread they are dropped here.
            let _ = offload(&self.runtime, move || {
                drop(closed);
                Ok(())
            })
            .await;
        }
    }

    async fn allocate(&self, pool: Uuid, bytes: u64) -> Result<Memory> {
        let memory = self.arena_memory(pool)?;
        offload(&self.runtime, move || memory.allocate(bytes)).await
    }

    /// Creates the store of a new pool shard and closes it again.
    ///
    /// # Errors
    /// As [`VosPool::create`].
    pub async fn create_store(&self, config: PoolConfig) -> Result<()> {
        let pool = config.pool;
        self.format_store(config).await?;
        self.created.borrow_mut().insert(pool);
        Ok(())
    }

    async fn format_store(&self, config: PoolConfig) -> Result<()> {
        if let Some(stores) = &self.wal_stores {
            let memory = self.arena_memory(config.pool)?;
            return stores.create(config, memory, self.runtime.clone()).await;
        }
        if let Some(devices) = self.metadata_devices(config.pool, None)? {
            let memory = self.allocate(config.pool, config.arena_bytes).await?;
            let mapping = Keeper::create_as(&config, FIRST_FORMAT, &memory, devices).await?.vos().mapping();
            self.mappings.borrow_mut().push(mapping);
            self.unmap_closed().await;
            return Ok(());
        }
        let config = PoolConfig { durability: self.durability, ..config };
        let create_file = match variables::provisioning()? {
            Provisioning::Thick => VosPool::create_as,
            Provisioning::Thin => VosPool::create_thin,
        };
        let create =
            move || create_file(&config, FIRST_FORMAT).map(drop).map_err(|error| error.at(config.path.display()));
        offload(&self.runtime, create).await
    }

    /// Opens a store, and has it grow to the sizes in `growth`. Its blobs have those already.
    pub(crate) async fn open_store(
        &self,
        pool: Uuid,
        path: &Path,
        blob_bytes: u64,
        growth: Option<TierBytes>,
    ) -> Result<Store> {
        let id = BlobId { pool, target: self.target, kind: Kind::Data };
        let blob = match (self.tier.borrow().as_ref(), &self.ring) {
            (Some(tier), Some(ring)) if blob_bytes > 0 => Some(tier.blob(id, ring)?),
            _ if blob_bytes > 0 => {
                return Err(Der::NOTSUPPORTED
                    .err("the pool has data on the data tier, but the engine was started without (-n)"));
            }
            _ => None,
        };
        let mut blobs = Vec::from_iter(blob.clone());
        let kept = match (&self.wal_stores, self.metadata_devices(pool, blob.clone())?) {
            (Some(stores), _) => Some(stores.open(pool, self.arena_memory(pool)?, self.runtime.clone()).await?),
            (None, Some(devices)) => {
                blobs.extend([devices.log.clone(), devices.image.clone()]);
                let keeper = Keeper::open_with(
                    async |bytes| self.allocate(pool, bytes).await,
                    devices,
                    growth.unwrap_or_default(),
                )
                .await?;
                Some(Kept::start(keeper, &self.runtime))
            }
            (None, None) => None,
        };
        let vos = match &kept {
            Some(kept) => kept.vos.clone(),
            None => {
                let (path, durability) = (path.to_owned(), self.durability);
                let open = move || {
                    growth.map_or(Ok(()), |sizes| {
                        VosPool::grow_file(&path, durability, variables::provisioning()?, sizes)
                    })?;
                    OpenedPool::open(&path, durability)
                };
                offload(&self.runtime, open).await?.into_pool()
            }
        };
        self.mappings.borrow_mut().push(vos.mapping());
        if vos.pool() != pool {
            return Err(Der::DF_INVAL.err(format!("the store belongs to pool {}, not {pool}", vos.pool())));
        }
        if blob.is_none() && vos.space().blob_total > 0 {
            return Err(Der::NONEXIST.err("the store has a data tier, but no blob of it was found"));
        }
        let prefill = blob.as_ref().is_some_and(Blob::is_file).then(|| Prefill::new(vos.blob_used_until()));
        Ok(Store { vos, blob, kept, blobs, prefill })
    }

    /// The WAL and the checkpoint of a pool shard; `None`: its metadata is in the memory tier.
    fn metadata_devices(&self, pool: Uuid, data: Option<Blob>) -> Result<Option<Devices<Blob>>> {
        let tier = self.tier.borrow();
        let Some((tier, ring)) = tier.as_ref().filter(|tier| tier.keep_metadata()).zip(self.ring.as_ref()) else {
            return Ok(None);
        };
        let blob = |kind| tier.blob(BlobId { pool, target: self.target, kind }, ring);
        Ok(Some(Devices { log: blob(Kind::Log)?, image: blob(Kind::Image)?, data }))
    }

    /// Where the arena's memory comes from.
    fn arena_memory(&self, pool: Uuid) -> Result<Memory> {
        let on_device = match self.tier.borrow().as_ref() {
            Some(tier) => tier.memory(pool, self.target)?,
            None => None,
        };
        let file = match variables::provisioning()? {
            Provisioning::Thick => Memory::File,
            Provisioning::Thin => Memory::ThinFile,
        };
        Ok(on_device.unwrap_or_else(|| file(Storage::arena_path(&self.memory, pool, self.target))))
    }
}
