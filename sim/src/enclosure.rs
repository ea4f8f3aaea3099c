//! The slots of an engine's simulated block devices, and the configuration that names them.

use crate::device::Device;
use daos_blob::emulated;
use daos_common::Result;
use daos_datapath::storage::tier::{Owner, Tiers};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) const CONFIG: &str = "daos_nvme.conf";

/// A tier of the configuration.
#[derive(Clone, Copy, Debug)]
pub struct Tier {
    /// Its `bdev_roles`.
    pub roles: &'static [&'static str],
    /// Number of its devices.
    pub devices: usize,
}

/// The devices of one engine.
pub struct Enclosure {
    directory: PathBuf,
    slots: RefCell<Vec<Arc<Device>>>,
}

impl Enclosure {
    /// Blank devices, for the engine of a directory.
    pub(crate) fn new(directory: &Path, tiers: &[Tier], random: &mut StdRng) -> Result<Enclosure> {
        let count = tiers.iter().map(|tier| tier.devices).sum();
        let slots = RefCell::new((0..count).map(|_| Device::new(StdRng::from_rng(random))).collect());
        let enclosure = Enclosure { directory: directory.to_owned(), slots };
        (0..count).for_each(|slot| enclosure.plug(slot, enclosure.device(slot)));
        let mut paths = (0..count).map(|slot| enclosure.path(slot));
        let describe = |Tier { roles, devices }: &Tier| {
            let devices: Vec<_> = paths.by_ref().take(*devices).collect();
            format!(r#"{{"class": "kdev", "devices": {devices:?}, "roles": {roles:?}}}"#)
        };
        let tiers = tiers.iter().map(describe).collect::<Vec<_>>().join(",");
        std::fs::write(directory.join(CONFIG), format!(r#"{{"tiers": [{tiers}]}}"#))?;
        Ok(enclosure)
    }

    pub(crate) fn open(&self, owner: &Owner) -> Result<Option<Arc<Tiers>>> {
        Ok(Tiers::open(&self.directory.join(CONFIG), owner)?.map(Arc::new))
    }

    /// The name of the device in a slot. The messages that have it are as long in each run.
    pub fn path(&self, slot: usize) -> PathBuf {
        Path::new("/simulated").join(self.directory.file_name().unwrap_or_default()).join(format!("disk{slot}"))
    }

    /// The devices, by slot.
    pub fn devices(&self) -> Vec<Arc<Device>> {
        self.slots.borrow().clone()
    }

    /// The device in a slot.
    pub fn device(&self, slot: usize) -> Arc<Device> {
        self.slots.borrow()[slot].clone()
    }

    /// Puts another device into a slot.
    pub fn plug(&self, slot: usize, device: Arc<Device>) {
        emulated::attach(&self.path(slot), Some(device.clone()));
        self.slots.borrow_mut()[slot] = device;
    }

    /// Lists a blank device after the last one, from the engine's next start on.
    pub(crate) fn add(&self, random: &mut StdRng) -> Result<()> {
        let (slot, file) = (self.devices().len(), self.directory.join(CONFIG));
        self.slots.borrow_mut().push(Device::new(StdRng::from_rng(random)));
        self.plug(slot, self.device(slot));
        let last = format!("{:?}", self.path(slot - 1));
        Ok(std::fs::write(
            &file,
            std::fs::read_to_string(&file)?.replace(&last, &format!("{last}, {:?}", self.path(slot))),
        )?)
    }
}
