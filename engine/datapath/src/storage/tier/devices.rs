//! Device faults, and the devices as administrators see them (`dmg storage query list-devices`, `set nvme-faulty`).
//!
//! A device that is marked faulty takes no more writes: they answer NVME_IO. It is still read, because no other copy may exist.

use super::config::Class;
use super::disk::Disk;
pub use super::state::FaultKind;
use super::state::{Found, Slot, State, Tiers};
use daos_blob::{Device, Errors, Kind, Roles, Smart};
use daos_common::{Der, Error, Result};
use daos_wal::checkpoint::checkpoint_bytes;
use daos_wal::log_bytes;
use std::path::PathBuf;
use uuid::Uuid;

/// Why a device can't be used in full.
#[derive(Clone, Debug)]
pub struct DeviceFault {
    /// How bad it is.
    pub kind: FaultKind,
    /// Names the device, the cause and the remedy.
    pub error: Error,
}

/// What the engine makes of a device.
#[derive(Clone, Debug, Default)]
pub enum DeviceState {
    /// In use.
    #[default]
    Normal,
    /// It has targets, which can't use it.
    Failed(DeviceFault),
    /// Blank, and without targets.
    New,
    /// In `bdev_list` and left alone, for this reason.
    Unused(String),
}

/// A device as administrators see it.
#[derive(Default)]
pub struct DeviceInfo {
    /// Whether it is in use.
    pub state: DeviceState,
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
    /// Since the engine started, or it was replaced.
    pub errors: Errors,
    /// It is marked faulty.
    pub is_faulty: bool,
    /// What the kernel knows of it; `None` for a file.
    pub disk: Option<Disk>,
}

impl Tiers {
    /// The worst fault among a target's devices. It never waits for a device.
    pub fn fault_of(&self, target: u32) -> Option<DeviceFault> {
        let state = self.state();
        let slots = state.slots.iter().filter(|slot| slot.record.roles.serves(target));
        slots.filter_map(|slot| self.fault(&state, slot)).max_by_key(|fault| fault.kind)
    }

    pub(super) fn fault(&self, state: &State, slot: &Slot) -> Option<DeviceFault> {
        let Some(device) = slot.online() else { return Some(self.outage(state, slot)) };
        device.is_faulty().then(|| {
            let (uuid, path) = (slot.record.uuid, slot.record.path.display());
            let text = format!(
                "device {uuid} ({path}) is marked faulty; replace or revive it with `dmg storage replace nvme`"
            );
            DeviceFault { kind: FaultKind::Faulty, error: Der::NVME_IO.err(text) }
        })
    }

    /// The fault of a slot that has no device online.
    pub(super) fn outage(&self, state: &State, slot: &Slot) -> DeviceFault {
        let (uuid, path) = (slot.record.uuid, slot.record.path.display());
        let found = state.candidate(&slot.record.path).map(|it| &it.found);
        let fails = matches!(found, Some(Found::Unusable(it)) if ![Der::NONEXIST, Der::DF_INVAL, Der::NOTSUPPORTED].contains(&it.code()));
        let is_it = |it: &Found| it.uuid() == Some(uuid) && !it.is_foreign(&self.shared.owner);
        let is_there = slot.device.is_some() || state.candidates.iter().any(|it| is_it(&it.found));
        let cause = slot.device.as_ref().and_then(Device::offline).or(slot.failure.as_deref());
        let (kind, text) = if is_there || (cause.is_some() && (fails || slot.record.generation == 0)) {
            let cause = cause.unwrap_or("it is being opened");
            // The remedy is in why it can't be opened now.
            let now = match found {
                Some(Found::Unusable(error)) if !is_there && error.message() != cause => {
                    format!("; now: {}", error.message())
                }
                _ => String::new(),
            };
            (FaultKind::Offline, format!("({path}) is offline: {cause}{now}; it is taken back when it works again"))
        } else {
            let found = found.map_or_else(|| "not in bdev_list".to_owned(), |it| it.describe(&self.shared.owner));
            (FaultKind::Missing, format!("is missing ({path}: {found}); put it back"))
        };
        DeviceFault {
            kind,
            error: Der::IO.err(format!("device {uuid} {text}, or replace it with `dmg storage replace nvme`")),
        }
    }

    /// The devices that have targets, each of which has so much memory for a new pool.
    pub fn devices(&self, arena_bytes: u64) -> Vec<DeviceInfo> {
        let state = self.state();
        let data_bytes =
            state.slots.iter().filter_map(|slot| self.data_of_a_target(slot, arena_bytes)).min().unwrap_or(0);
        let info = |slot: &Slot| {
            let (roles, device) = (slot.record.roles, slot.device.as_ref());
            let (total_bytes, free_bytes) = device.map(Device::space).unwrap_or_default();
            DeviceInfo {
                state: self.fault(&state, slot).map_or(DeviceState::Normal, DeviceState::Failed),
                uuid: slot.record.uuid,
                path: slot.record.path.clone(),
                targets: (0..self.shared.owner.targets).filter(|target| roles.serves(*target)).collect(),
                kinds: roles.kinds().collect(),
                total_bytes,
                free_bytes,
                usable_bytes: self.count_targets(roles, Kind::Data) * data_bytes,
                cluster_bytes: device.map_or(0, Device::cluster_bytes),
                errors: device.map_or(slot.errors, Device::errors),
                is_faulty: state.faulty.contains(&slot.record.uuid),
                ..DeviceInfo::default()
            }
        };
        let devices: Vec<DeviceInfo> = state.slots.iter().map(info).collect();
        drop(state);
        devices.into_iter().map(|device| self.with_disk(device)).collect()
    }

    /// The other entries of `bdev_list`, as of the last scan. One that can't be read has the nil UUID.
    pub fn unused_devices(&self) -> Vec<DeviceInfo> {
        let (state, mut devices) = (self.state(), Vec::new());
        let is_neighbours = |slot: &Slot| state.candidate(&slot.record.path).is_some_and(|it| it.listed.is_none());
        // Where two engines have traded names, each lists its own devices.
        let has_traded = state.slots.iter().any(is_neighbours);
        for candidate in state.unused().filter(|it| !(has_traded && it.found.is_foreign(&self.shared.owner))) {
            let (found, path) = (&candidate.found, candidate.path.clone());
            let total_bytes = match found {
                Found::Blank { bytes, .. } => *bytes,
                Found::Formatted(formatted) => formatted.bytes,
                // The fault of that slot says it.
                Found::Unusable(_) if state.slots.iter().any(|slot| slot.record.path == path) => continue,
                Found::Unusable(_) | Found::Open(_) => 0,
            };
            let state =
                if found.is_new() { DeviceState::New } else { DeviceState::Unused(found.describe(&self.shared.owner)) };
            let kinds = candidate.listed.iter().flat_map(|listed| listed.roles.kinds()).collect();
            let uuid = found.uuid().unwrap_or_default();
            let free_bytes = if found.is_new() { total_bytes } else { 0 };
            devices.push(DeviceInfo { state, uuid, path, kinds, total_bytes, free_bytes, ..DeviceInfo::default() });
        }
        drop(state);
        devices.into_iter().map(|device| self.with_disk(device)).collect()
    }

    fn with_disk(&self, device: DeviceInfo) -> DeviceInfo {
        let class = self.state().candidate(&device.path).and_then(|it| it.listed.as_ref()).map(|it| it.class);
        // The file system of a file may hang, and the path of a missing device may lead to another.
        let is_missing = matches!(&device.state, DeviceState::Failed(fault) if fault.kind == FaultKind::Missing);
        let open = self.state().slot(device.uuid).ok().and_then(|slot| slot.device.clone());
        let disk = if class == Some(Class::File) || is_missing { None } else { Disk::of(&device.path, open.as_ref()) };
        let address = disk.as_ref().filter(|_| class == Some(Class::Nvme)).and_then(Disk::pci_address);
        DeviceInfo { name: address.unwrap_or_else(|| device.path.display().to_string()), disk, ..device }
    }

    fn count_targets(&self, roles: Roles, kind: Kind) -> u64 {
        (0..self.shared.owner.targets).filter(|target| roles.of(kind).contains(*target)).count() as u64
    }

    /// Bytes of data that each target of a new pool can have on a device, in whole clusters and beside its log and its checkpoint.
    fn data_of_a_target(&self, slot: &Slot, arena_bytes: u64) -> Option<u64> {
        let (device, targets) = (slot.device.as_ref()?, |kind| self.count_targets(slot.record.roles, kind));
        let clusters = |kind, bytes: u64| targets(kind) * bytes.div_ceil(device.cluster_bytes());
        let metadata =
            clusters(Kind::Log, log_bytes(arena_bytes)) + clusters(Kind::Image, checkpoint_bytes(arena_bytes));
        let free = device.space().1 / device.cluster_bytes();
        Some(free.saturating_sub(metadata).checked_div(targets(Kind::Data))? * device.cluster_bytes())
    }

    /// The SMART values of a device that is online: of another than NVMe, or without the right to read them, at most the
    /// temperature. It blocks.
    pub fn smart(&self, uuid: Uuid) -> Option<Smart> {
        let (disk, device) = self.disk_of(uuid)?;
        let warn = |error: &Error| {
            tracing::warn!("device {uuid}: no SMART values, for which the kernel wants CAP_SYS_ADMIN: {error}")
        };
        let smart = disk.pci_address().and_then(|_| device.smart().inspect_err(warn).ok()).unwrap_or_default();
        Some(Smart { temperature_k: disk.temperature_k().unwrap_or(smart.temperature_k), ..smart })
    }

    /// The SMART log of an NVMe device that is online, if this process may read it. It blocks.
    pub fn smart_log(&self, uuid: Uuid) -> Option<Smart> {
        let (disk, device) = self.disk_of(uuid)?;
        disk.pci_address().and_then(|_| device.smart().ok())
    }

    /// The temperature of a device that is online. It blocks: the disk is asked.
    pub fn temperature_k(&self, uuid: Uuid) -> Option<u32> {
        let (disk, device) = self.disk_of(uuid)?;
        disk.temperature_k().or_else(|| Some(device.identity().and_then(|_| device.smart().ok())?.temperature_k))
    }

    fn disk_of(&self, uuid: Uuid) -> Option<(Disk, Device)> {
        let (path, device) =
            self.state().slot(uuid).map(|slot| (slot.record.path.clone(), slot.online().cloned())).ok()?;
        device.and_then(|device| Some((Disk::of(&path, Some(&device))?, device)))
    }

    /// Whether a device has any fault; `None` if it isn't here.
    pub fn is_faulty(&self, uuid: Uuid) -> Option<bool> {
        Some(self.state().slot(uuid).ok()?.online().is_none_or(Device::is_faulty))
    }

    /// Marks a device faulty or fit, durably.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such device; `ALREADY`: it is so; `IO`: the mark holds only until the engine ends.
    pub fn set_faulty(&self, uuid: Uuid, faulty: bool) -> Result<()> {
        let mut state = self.state_mut();
        let path = state.slot(uuid)?.record.path.clone();
        if !(if faulty { state.faulty.insert(uuid) } else { state.faulty.remove(&uuid) }) {
            let state = if faulty { "faulty already" } else { "not faulty" };
            return Err(Der::ALREADY.err(format!("device {uuid} ({}) is {state}", path.display())));
        }
        if let Some(device) = &state.slot(uuid)?.device {
            device.set_faulty(faulty);
            if !faulty {
                device.set_errors(Errors::default());
            }
        }
        drop(state);
        self.save()
    }

    /// Devices that have had more errors than `bdev_auto_faulty` allows, and are not marked.
    pub fn failing(&self) -> Vec<DeviceInfo> {
        let Some(limits) = self.shared.limits else { return Vec::new() };
        let is_failing = |errors: Errors| {
            errors.reads.saturating_add(errors.writes) > limits.max_io_errs || errors.checksums > limits.max_csum_errs
        };
        if !self.state().slots.iter().any(|slot| is_failing(slot.device.as_ref().map_or(slot.errors, Device::errors))) {
            return Vec::new();
        }
        self.devices(0).into_iter().filter(|device| !device.is_faulty && is_failing(device.errors)).collect()
    }
}
