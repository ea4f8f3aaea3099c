//! The health of the block devices: what administrators see of them and do with them (`dmg storage query list-devices`,
//! `set nvme-faulty`, `replace nvme`), and which of them fail.
//!
//! A faulty device takes no more writes: what would write to it answers NVME_IO. What is on it is still read, because no
//! other copy may exist. The mark is kept in `daos_devices.json` beside `daos_nvme.conf`, and holds over restarts.

use super::Tiers;
use super::disk::Disk;
use crate::storage::directory::write_durably;
use daos_blob::{Device, Errors, Kind, Smart};
use daos_common::{Der, Error, Result};
use daos_wal::checkpoint::checkpoint_bytes;
use daos_wal::log_bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use uuid::Uuid;

const MARKS: &str = "daos_devices.json";

/// What must hold over restarts.
#[derive(Default, Serialize, Deserialize)]
struct Marks {
    /// UUIDs of the faulty devices.
    faulty: BTreeSet<Uuid>,
}

/// Errors after which a device is marked faulty (`bdev_auto_faulty`).
#[derive(Clone, Copy, Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// So many failed reads and writes are borne.
    pub max_io_errs: u32,
    /// So many damaged chunks are borne.
    pub max_csum_errs: u32,
}

/// A device as administrators see it.
pub struct DeviceInfo {
    /// From its superblock.
    pub uuid: Uuid,
    /// The file or block device.
    pub path: PathBuf,
    /// What `bdev_list` calls it: that, or a PCI address.
    pub name: String,
    /// What it holds.
    pub kinds: Vec<Kind>,
    /// Targets of which it holds anything.
    pub targets: Vec<u32>,
    /// All bytes for blobs.
    pub total_bytes: u64,
    /// Of them in no blob.
    pub free_bytes: u64,
    /// Of them for the data of a new pool at most.
    pub usable_bytes: u64,
    /// Sizes of blobs are multiples of it.
    pub cluster_bytes: u64,
    /// Since the engine started.
    pub errors: Errors,
    /// It takes no more writes.
    pub is_faulty: bool,
    /// What the kernel knows of it; `None` for a file.
    pub disk: Option<Disk>,
}

impl Tiers {
    /// The devices, for an engine of so many targets, each with as much memory for a new pool.
    pub fn devices(&self, targets: u32, arena_bytes: u64) -> Vec<DeviceInfo> {
        let data_bytes = self.data_of_a_target(targets, arena_bytes);
        let info = |(index, (path, device)): (usize, &(PathBuf, Device))| {
            let kinds: Vec<Kind> = [Kind::Data, Kind::Image, Kind::Log]
                .into_iter()
                .filter(|kind| self.roles.get(kind).is_some_and(|devices| devices.contains(&index)))
                .collect();
            let (total_bytes, free_bytes) = device.space();
            let disk = Disk::of(path);
            let address = disk.as_ref().filter(|_| self.nvme.contains(&index)).and_then(Disk::pci_address);
            DeviceInfo {
                name: address.unwrap_or_else(|| path.display().to_string()),
                uuid: device.uuid(),
                path: path.clone(),
                targets: (0..targets)
                    .filter(|target| kinds.iter().any(|kind| self.holds(index, *kind, *target)))
                    .collect(),
                kinds,
                total_bytes,
                free_bytes,
                usable_bytes: self.shard(index, Kind::Data, targets) * data_bytes,
                cluster_bytes: device.cluster_bytes(),
                errors: device.errors(),
                is_faulty: device.is_faulty(),
                disk,
            }
        };
        self.devices.iter().enumerate().map(info).collect()
    }

    fn holds(&self, index: usize, kind: Kind, target: u32) -> bool {
        self.roles.get(&kind).is_some_and(|devices| devices[target as usize % devices.len()] == index)
    }

    /// Of how many targets a device holds a kind.
    fn shard(&self, index: usize, kind: Kind, targets: u32) -> u64 {
        (0..targets).filter(|target| self.holds(index, kind, *target)).count() as u64
    }

    /// Bytes of data that every target of a new pool can have, in whole clusters and beside its log and its checkpoint.
    fn data_of_a_target(&self, targets: u32, arena_bytes: u64) -> u64 {
        let room = |(index, (_, device)): (usize, &(PathBuf, Device))| {
            let clusters = |kind, bytes: u64| self.shard(index, kind, targets) * bytes.div_ceil(device.cluster_bytes());
            let metadata =
                clusters(Kind::Log, log_bytes(arena_bytes)) + clusters(Kind::Image, checkpoint_bytes(arena_bytes));
            let free = device.space().1 / device.cluster_bytes();
            let each = free.saturating_sub(metadata).checked_div(self.shard(index, Kind::Data, targets))?;
            Some(each * device.cluster_bytes())
        };
        self.devices.iter().enumerate().filter_map(room).min().unwrap_or(0)
    }

    /// Pools with blobs, and the targets that have them.
    pub fn pools(&self) -> BTreeMap<Uuid, BTreeSet<u32>> {
        let mut pools = BTreeMap::<Uuid, BTreeSet<u32>>::new();
        for (id, _) in self.devices.iter().flat_map(|(_, device)| device.blobs()) {
            pools.entry(id.pool).or_default().insert(id.target);
        }
        pools
    }

    /// The SMART values of a device, if it is NVMe and they may be read.
    pub fn smart(&self, uuid: Uuid) -> Option<Smart> {
        let (path, device) = self.devices.iter().find(|(_, device)| device.uuid() == uuid)?;
        Disk::of(path)?.pci_address()?;
        device
            .smart()
            .inspect_err(|error| {
                tracing::warn!("{}: no SMART values, which take CAP_SYS_ADMIN: {error}", path.display())
            })
            .ok()
    }

    /// Whether a device is marked faulty; `None` if it isn't here.
    pub fn is_faulty(&self, uuid: Uuid) -> Option<bool> {
        self.devices.iter().find(|(_, device)| device.uuid() == uuid).map(|(_, device)| device.is_faulty())
    }

    /// Marks a device faulty or fit, durably.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such device; `ALREADY`: it is so; `IO`: the mark holds only until the engine ends.
    pub fn set_faulty(&self, uuid: Uuid, faulty: bool) -> Result<()> {
        let known = self.devices.iter().find(|(_, device)| device.uuid() == uuid);
        let (path, device) = known.ok_or_else(|| Der::NONEXIST.err(format!("this engine has no device {uuid}")))?;
        if device.is_faulty() == faulty {
            let state = if faulty { "faulty already" } else { "not faulty" };
            return Err(Der::ALREADY.err(format!("device {uuid} ({}) is {state}", path.display())));
        }
        device.set_faulty(faulty);
        let marked = self.devices.iter().filter(|(_, device)| device.is_faulty());
        write_durably(&self.home.join(MARKS), &Marks { faulty: marked.map(|(_, device)| device.uuid()).collect() })
    }

    /// Marks what was faulty when the engine ended.
    pub(super) fn restore_marks(&self) -> Result<()> {
        let path = self.home.join(MARKS);
        let marks: Marks = match std::fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(Error::from(error).at(path.display())),
            Ok(text) => {
                let damaged = |error| Der::DF_INVAL.err(format!("{}: {error}; remove it", path.display()));
                serde_json::from_slice(&text).map_err(damaged)?
            }
        };
        for (path, device) in &self.devices {
            if marks.faulty.contains(&device.uuid()) {
                tracing::error!("{}: the device is marked faulty: it takes no writes", path.display());
                device.set_faulty(true);
            }
        }
        Ok(())
    }

    /// Devices that had more errors than are borne, and are not marked yet.
    pub fn failing(&self) -> Vec<(Uuid, Errors)> {
        let Some(limits) = self.limits else { return Vec::new() };
        let is_failing = |errors: &Errors| {
            errors.reads.saturating_add(errors.writes) > limits.max_io_errs || errors.checksums > limits.max_csum_errs
        };
        let devices = self.devices.iter().filter(|(_, device)| !device.is_faulty());
        devices.map(|(_, device)| (device.uuid(), device.errors())).filter(|(_, errors)| is_failing(errors)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_blob::BlobId;

    /// Aim: devices are listed with roles and targets; a mark refuses new blobs, holds over a restart, and can be taken back.
    #[test]
    fn marks() {
        let dir = tempfile::tempdir().unwrap();
        let conf = dir.path().join("daos_nvme.conf");
        let path = |name: &str| dir.path().join(name).display().to_string();
        let tier = |names: &[&str], roles: &[&str]| {
            let devices: Vec<String> = names.iter().map(|name| path(name)).collect();
            serde_json::json!({ "class": "file", "devices": devices, "bytes": 64 << 20, "roles": roles })
        };
        let text = serde_json::json!({
            "tiers": [tier(&["a"], &["wal", "meta"]), tier(&["b", "c"], &["data"])],
            "auto_faulty": { "max_io_errs": 10, "max_csum_errs": 10 },
        });
        std::fs::write(&conf, text.to_string()).unwrap();
        let tiers = Tiers::open(&conf).unwrap().unwrap();
        let devices = tiers.devices(3, 0);
        assert_eq!(devices[0].kinds, [Kind::Image, Kind::Log]);
        assert_eq!(
            devices.iter().map(|device| device.targets.clone()).collect::<Vec<_>>(),
            [vec![0, 1, 2], vec![0, 2], vec![1]]
        );
        let cluster = devices[1].cluster_bytes;
        let usable = devices.iter().map(|device| device.usable_bytes).collect::<Vec<_>>();
        assert_eq!(usable, [0, 2, 1].map(|targets| targets * (devices[1].free_bytes / cluster / 2 * cluster)));
        assert!(tiers.failing().is_empty() && devices.iter().all(|device| !device.is_faulty));

        let data = |target| BlobId { pool: Uuid::from_u128(1), target, kind: Kind::Data };
        tiers.create(data(0), 1 << 20).unwrap();
        assert_eq!(tiers.pools(), BTreeMap::from([(Uuid::from_u128(1), BTreeSet::from([0]))]));
        let faulty = devices[2].uuid;
        tiers.set_faulty(faulty, true).unwrap();
        assert_eq!(tiers.set_faulty(faulty, true).unwrap_err().code(), Der::ALREADY);
        assert_eq!(tiers.set_faulty(Uuid::nil(), true).unwrap_err().code(), Der::NONEXIST);
        drop(tiers);

        let tiers = Tiers::open(&conf).unwrap().unwrap();
        assert_eq!(tiers.devices(1, 0).iter().map(|d| d.is_faulty).collect::<Vec<_>>(), [false, false, true]);
        assert_eq!(tiers.create(data(1), 1 << 20).unwrap_err().code(), Der::NVME_IO);
        tiers.set_faulty(faulty, false).unwrap();
        tiers.create(data(1), 1 << 20).unwrap();
        drop(tiers);
        assert!(Tiers::open(&conf).unwrap().unwrap().devices(1, 0).iter().all(|device| !device.is_faulty));
        std::fs::write(dir.path().join(MARKS), "{").unwrap();
        assert_eq!(Tiers::open(&conf).err().map(|error| error.code()), Some(Der::DF_INVAL));
    }

    /// Aim: what is stored changes only with a new version and its fixtures. The file has no version field: that is version 1.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("device-marks", 1u8).record::<super::Marks>(super::MARKS).check();
    }
}
