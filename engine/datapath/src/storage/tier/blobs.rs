//! The blobs of pool shards. They are deleted only where their device's slot records that their pool is destroyed, or their target has moved.

use super::job::Job;
use super::record::SlotRecord;
use super::state::Tiers;
use daos_blob::{Blob, BlobId, Device, Kind, Ring};
use daos_common::{Der, Result};
use daos_vos::Memory;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use uuid::Uuid;

impl Tiers {
    /// Opens a blob on a target's thread.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such blob, or no tier for it; `IO`: its device is offline or missing.
    pub fn blob(&self, id: BlobId, ring: &Ring) -> Result<Blob> {
        self.device_of(id)?.blob(id, ring)
    }

    /// Memory for a target's shard of a pool that is on a device; `None` if its memory is all in the memory tier.
    ///
    /// # Errors
    /// As [`Tiers::blob`].
    pub fn memory(&self, pool: Uuid, target: u32) -> Result<Option<Memory>> {
        let id = BlobId { pool, target, kind: Kind::Memory };
        Ok(self.device_of(id)?.places(id)?.map(|(file, places)| Memory::Device(file, places)))
    }

    /// Makes a blob of at least so many bytes, or has it grow. A WAL that is there keeps its size. It blocks.
    ///
    /// # Errors
    /// As [`Device::grow_blob`] and [`Tiers::blob`].
    pub fn create(&self, id: BlobId, bytes: u64) -> Result<()> {
        let device = self.device_of(id)?;
        self.purge(device.uuid())?;
        device.grow_blob(id, device.blob_bytes(id).filter(|_| id.kind == Kind::Log).unwrap_or(bytes))
    }

    /// Checks that blobs can grow to these sizes.
    ///
    /// # Errors
    /// `NOSPACE`; as [`Tiers::blob`].
    pub fn check_room(&self, sizes: &[(BlobId, u64)]) -> Result<()> {
        let mut needs = BTreeMap::<Uuid, (Device, u64)>::new();
        for (id, bytes) in sizes {
            let device = self.device_of(*id)?;
            let more =
                bytes.next_multiple_of(device.cluster_bytes()).saturating_sub(device.blob_bytes(*id).unwrap_or(0));
            needs.entry(device.uuid()).or_insert((device, 0)).1 += more;
        }
        needs.into_iter().try_for_each(|(uuid, (device, more))| match device.space() {
            (_, free) if free < more => Err(Der::NOSPACE.err(format!(
                "device {uuid} has {} MiB free, and {} MiB are needed; \
                 choose a smaller size, or add or enlarge a device",
                free >> 20,
                more >> 20
            ))),
            _ => Ok(()),
        })
    }

    /// As [`Device::is_in_use`], of the devices that are online.
    pub(crate) fn is_in_use(&self, pool: Uuid, target: u32) -> bool {
        self.state().slots.iter().filter_map(|slot| slot.online()).any(|device| device.is_in_use(pool, target))
    }

    /// The blobs on the open devices, with their bytes; not those of destroyed pools.
    pub fn blobs(&self) -> BTreeMap<BlobId, u64> {
        let mut blobs = BTreeMap::new();
        for slot in &self.state().slots {
            blobs.extend(
                slot.device.iter().flat_map(Device::blobs).filter(|(id, _)| !slot.record.destroyed.contains(&id.pool)),
            );
        }
        blobs
    }

    /// Pools with blobs, and the targets that have them.
    pub fn pools(&self) -> BTreeMap<Uuid, BTreeSet<u32>> {
        let mut pools = BTreeMap::<Uuid, BTreeSet<u32>>::new();
        for id in self.blobs().keys() {
            pools.entry(id.pool).or_default().insert(id.target);
        }
        pools
    }

    /// Records that a pool is destroyed, and begins to delete its blobs. Devices with a fault follow when they work again.
    ///
    /// # Errors
    /// `IO`, `NOSPACE`: the record holds only until the engine ends.
    pub fn destroy(&self, pool: Uuid) -> Result<Vec<Job<()>>> {
        let mut devices = Vec::new();
        for slot in &mut self.state_mut().slots {
            slot.record.destroyed.insert(pool);
            devices.push(slot.record.uuid);
        }
        self.save()?;
        Ok(devices.into_iter().map(|uuid| self.spawn(move |tiers| tiers.purge(uuid))).collect())
    }

    /// Deletes the blobs of destroyed pools from a device that takes writes. It blocks.
    pub(super) fn purge(&self, uuid: Uuid) -> Result<()> {
        let state = self.state();
        let slot = state.slot(uuid)?;
        let Some(device) = slot.online().filter(|device| !device.is_faulty()).cloned() else { return Ok(()) };
        let purging = slot.purging.clone();
        drop(state);
        let _purging = purging.lock().unwrap_or_else(PoisonError::into_inner);
        let SlotRecord { destroyed, vacated, roles, .. } = self.state().slot(uuid)?.record.clone();
        let has_left = |id: &BlobId| vacated.contains(&id.target) && !roles.serves(id.target);
        for (id, _) in device.blobs().into_iter().filter(|(id, _)| destroyed.contains(&id.pool) || has_left(id)) {
            device.delete_blob(id)?;
            tracing::info!("device {uuid}: deleted the {id}");
        }
        self.state_mut().slot_mut(uuid)?.record.destroyed.retain(|pool| !destroyed.contains(pool));
        self.state_mut().slot_mut(uuid)?.record.vacated.retain(|target| !vacated.contains(target));
        // Before the pool can get blobs here again.
        self.save()
    }

    fn device_of(&self, BlobId { kind, target, .. }: BlobId) -> Result<Device> {
        let state = self.state();
        let none = || Der::NONEXIST.err(format!("no block tier for {kind:?}; does the configuration give its role?"));
        let slot = state.slots.iter().find(|slot| slot.record.roles.of(kind).contains(target)).ok_or_else(none)?;
        slot.online().cloned().ok_or_else(|| self.outage(&state, slot).error)
    }
}
