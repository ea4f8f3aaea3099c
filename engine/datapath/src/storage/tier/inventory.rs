//! The pools in the engine's directory at its start: what a device without a label has to agree with.

use crate::storage::directory::{self, PoolRecord, Storage};
use daos_blob::{BlobId, Kind, Roles};
use daos_common::Result;
use std::collections::BTreeSet;
use std::path::Path;
use uuid::Uuid;

pub(super) struct Inventory {
    /// Also those that were being created or destroyed.
    pub(super) pools: BTreeSet<Uuid>,
    /// The blobs that they must have.
    blobs: Vec<BlobId>,
}

impl Inventory {
    pub(super) fn read(home: &Path) -> Result<Inventory> {
        let mut inventory = Inventory { pools: directory::interrupted(home)?, blobs: Vec::new() };
        for pool in directory::pools_in(home)? {
            inventory.pools.insert(pool);
            let directory = home.join(pool.to_string());
            let Ok(record) = PoolRecord::read(&directory) else { continue };
            let mut kinds = Vec::from_iter((record.blob_bytes > 0).then_some(Kind::Data));
            if !Storage::target_path(&directory, 0).exists() {
                kinds.extend([Kind::Log, Kind::Image]);
            }
            for kind in kinds {
                inventory.blobs.extend((0..record.targets).map(|target| BlobId { pool, target, kind }));
            }
        }
        Ok(inventory)
    }

    /// The blobs that a device with these roles must have.
    pub(super) fn expected(&self, roles: Roles) -> impl Iterator<Item = &BlobId> {
        self.blobs.iter().filter(move |id| roles.of(id.kind).contains(id.target))
    }
}
