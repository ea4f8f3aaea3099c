//! A disk's attributes from sysfs, and the LED of its slot.

use daos_blob::{Device, Identity};
use daos_common::{Der, Error, Result};
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// 0 °C in thousandths of a kelvin.
const FREEZING_MK: i64 = 273_150;

/// A disk's directory in sysfs.
pub struct Disk {
    /// That of the PCI device, for a drive of SPDK.
    folder: PathBuf,
    /// Of a drive of SPDK; empty unless it is open.
    identity: Option<Identity>,
}

impl Disk {
    /// The disk of a block device, of a partition or of a PCI address; `None` for a file. `open` is the device there.
    pub fn of(path: &Path, open: Option<&Device>) -> Option<Disk> {
        if daos_blob::is_spdk_address(path) {
            let folder = Path::new("/sys/bus/pci/devices").join(path.to_str()?.to_ascii_lowercase());
            let identity = Some(open.and_then(Device::identity).unwrap_or_default());
            return folder.exists().then_some(Disk { folder, identity });
        }
        let about = fs::metadata(path).ok().filter(|about| about.file_type().is_block_device())?;
        let (major, minor) = (rustix::fs::major(about.rdev()), rustix::fs::minor(about.rdev()));
        let folder = fs::canonicalize(format!("/sys/dev/block/{major}:{minor}")).ok()?;
        let is_partition = folder.join("partition").exists();
        Some(Disk { folder: if is_partition { folder.parent()?.to_owned() } else { folder }, identity: None })
    }

    /// The first of some attributes that is there; else nothing.
    fn text(&self, names: &[&str]) -> String {
        let read = |name: &&str| fs::read_to_string(self.folder.join(name)).ok();
        names.iter().find_map(read).map(|text| text.trim().to_owned()).unwrap_or_default()
    }

    /// The PCI address of its NVMe controller.
    pub fn pci_address(&self) -> Option<String> {
        if self.identity.is_some() {
            return Some(self.folder.file_name()?.to_str()?.to_owned());
        }
        // With native multipath its parent is the subsystem, which has the controllers.
        let parent = self.folder.join("device");
        let mut controllers = std::iter::once(parent.clone()).chain(entries(&parent, "nvme", ""));
        controllers.find_map(|it| fs::read_to_string(it.join("address")).ok()).map(|text| text.trim().to_owned())
    }

    /// Its model.
    pub fn model(&self) -> String {
        self.identity.as_ref().map_or_else(|| self.text(&["device/model"]), |it| it.model.clone())
    }

    /// Its serial number.
    pub fn serial(&self) -> String {
        self.identity.as_ref().map_or_else(|| self.text(&["device/serial", "serial"]), |it| it.serial.clone())
    }

    /// The revision of its firmware.
    pub fn firmware(&self) -> String {
        self.identity
            .as_ref()
            .map_or_else(|| self.text(&["device/firmware_rev", "device/rev"]), |it| it.firmware.clone())
    }

    /// The NUMA node that it hangs on; -1: none.
    pub fn numa_node(&self) -> i32 {
        self.text(&["device/numa_node", "device/device/numa_node", "numa_node"]).parse().unwrap_or(-1)
    }

    /// Its temperature in kelvins, where it has a sensor that the kernel reads.
    pub fn temperature_k(&self) -> Option<u32> {
        let device = self.folder.join("device");
        let sensors = entries(&device, "hwmon", "").chain(entries(&device.join("hwmon"), "hwmon", ""));
        let read = |sensor: PathBuf| fs::read_to_string(sensor.join("temp1_input")).ok()?.trim().parse::<i64>().ok();
        let kelvins = (sensors.filter_map(read).next()? + FREEZING_MK + 500) / 1000;
        u32::try_from(kelvins).ok()
    }

    /// The file that switches the light by which its slot is found: of an SES enclosure, or of the PCIe slot.
    fn light(&self) -> Option<PathBuf> {
        let slots = entries(&self.folder.join("device"), "enclosure_device:", "").map(|slot| slot.join("locate"));
        let leds = self.folder.join(if self.identity.is_some() { "leds" } else { "device/device/leds" });
        let lights = entries(&leds, "", ":enclosure:locate");
        slots.chain(lights.map(|light| light.join("brightness"))).find(|file| file.exists())
    }

    /// Whether that light is on; `None` without one.
    pub fn is_lit(&self) -> Option<bool> {
        let state = fs::read_to_string(self.light()?).ok()?;
        Some(state.trim() != "0")
    }

    /// Switches the light.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: there is none; `NO_PERM`: only root may.
    pub fn set_light(&self, on: bool) -> Result<()> {
        let file = self.light().ok_or_else(|| Der::NOTSUPPORTED.err("its slot has no light that the kernel knows"))?;
        fs::write(&file, if on { "1" } else { "0" }).map_err(|error| Error::from(error).at(file.display()))
    }
}

/// What is in a directory under names with this beginning and end; nothing if there is no directory.
fn entries(folder: &Path, prefix: &str, suffix: &str) -> impl Iterator<Item = PathBuf> + use<> {
    let mut found: Vec<PathBuf> = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| {
            entry.file_name().to_str().is_some_and(|name| name.starts_with(prefix) && name.ends_with(suffix))
        })
        .map(|entry| entry.path())
        .collect();
    found.sort();
    found.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(files: &[(&str, &str)]) -> (tempfile::TempDir, Disk) {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let folder = dir.path().to_owned();
        (dir, Disk { folder, identity: None })
    }

    /// Aim: what SCSI and NVMe disks have in different places is found; the light is switched; a disk without is told.
    #[test]
    fn attributes_and_lights() {
        let (_dir, scsi) = disk(&[
            ("device/model", "ST4000  \n"),
            ("device/rev", "0001\n"),
            ("device/hwmon/hwmon3/temp1_input", "31000\n"),
            ("device/enclosure_device:7/locate", "0\n"),
        ]);
        assert_eq!((scsi.model().as_str(), scsi.firmware().as_str(), scsi.numa_node()), ("ST4000", "0001", -1));
        assert_eq!((scsi.temperature_k(), scsi.is_lit()), (Some(304), Some(false)));
        scsi.set_light(true).unwrap();
        assert_eq!(scsi.is_lit(), Some(true));

        let (_dir, nvme) = disk(&[
            ("device/serial", "S1\n"),
            ("device/firmware_rev", "F2\n"),
            ("device/numa_node", "1\n"),
            ("device/hwmon0/temp1_input", "-1000\n"),
            ("device/device/leds/0000:01:00.0:enclosure:locate/brightness", "1\n"),
        ]);
        assert_eq!((nvme.serial().as_str(), nvme.firmware().as_str(), nvme.numa_node()), ("S1", "F2", 1));
        assert_eq!((nvme.temperature_k(), nvme.is_lit()), (Some(272), Some(true)));

        let (_dir, plain) = disk(&[("size", "8\n")]);
        assert_eq!((plain.model().as_str(), plain.temperature_k(), plain.is_lit()), ("", None, None));
        assert_eq!(plain.set_light(true).unwrap_err().code(), Der::NOTSUPPORTED);
        assert!(Disk::of(Path::new("/proc/self/exe"), None).is_none());
    }
}
