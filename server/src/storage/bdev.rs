//! The entries of `bdev_list`: which device each is, whether it may be formatted, and blanking it.
//!
//! Class `nvme` names PCI addresses. A controller that the kernel drives is resolved to its first namespace at every start, since the
//! kernel's numbers change; one that is bound to `vfio-pci` is left to an engine with SPDK.

use super::spdk;
use crate::config::{BdevTier, ServerConfig, TierClass};
use daos_blob::Content;
use daos_cli::hardware::Machine;
use daos_common::{Der, Error, Result};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

/// How much of a block device is looked at, and blanked when it is formatted anew. The engine lays out blank ones.
const FRONT_BYTES: usize = 1 << 20;
/// How long the kernel may keep a device for an engine that has just ended.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks that an entry can be a device of its class.
///
/// # Errors
/// `INVAL`: it is of another kind; `NONEXIST`: it, or the directory of a file, isn't there.
pub fn check_name(class: TierClass, device: &str) -> Result<()> {
    let path = Path::new(device);
    if class == TierClass::Nvme {
        // DOMAIN:BUS:DEVICE.FUNCTION
        return match !device.contains('/') && device.split([':', '.']).count() == 4 {
            true => Ok(()),
            false => Err(Der::INVAL.err(format!("bdev_list: {device:?} is no PCI address, e.g. 0000:81:00.0"))),
        };
    }
    if class == TierClass::Kdev {
        if !path.metadata().map_err(at(device))?.file_type().is_block_device() {
            return Err(Der::INVAL.err(format!("bdev_list: {device} is no block device; class file is for files")));
        }
        return Ok(());
    }
    match path.parent() {
        _ if !path.is_absolute() => Err(Der::INVAL.err(format!("bdev_list: {device} is not an absolute path"))),
        Some(dir) if dir.is_dir() => Ok(()),
        _ => Err(Der::NONEXIST.err(format!("bdev_list: the directory of {device} doesn't exist; make it"))),
    }
}

/// The kernel's block device of an entry; `None` for a file, and for a controller that the kernel doesn't drive.
pub fn block_device(class: TierClass, device: &str) -> Option<String> {
    match class {
        TierClass::Kdev => Some(device.to_owned()),
        TierClass::Nvme => {
            Machine::here().nvme().into_iter().find(|it| it.pci_address.eq_ignore_ascii_case(device))?.block_device
        }
        _ => None,
    }
}

/// Checks that an entry may be formatted; with `force`, whatever it holds.
///
/// # Errors
/// As [`check_name`]; `BUSY`: it is in use, or holds data; `NOTSUPPORTED`: no engine here can drive it.
pub fn check_formattable(config: &ServerConfig, class: TierClass, device: &str, force: bool) -> Result<()> {
    check_name(class, device)?;
    let Some(path) = block_device(class, device) else {
        return if class == TierClass::Nvme { check_spdk(config, device, force) } else { Ok(()) };
    };
    let mut front = Vec::new();
    open_exclusively(&path)?.take(FRONT_BYTES as u64).read_to_end(&mut front).map_err(at(&path))?;
    match force || front.iter().all(|byte| *byte == 0) {
        true => Ok(()),
        false => Err(Der::BUSY.err(format!("{path} holds data; format with --force (destroys it)"))),
    }
}

/// As [`check_formattable`], of a controller that has no block device.
fn check_spdk(config: &ServerConfig, address: &str, force: bool) -> Result<()> {
    let Some(found) = Machine::here().nvme().into_iter().find(|it| it.pci_address.eq_ignore_ascii_case(address)) else {
        let remedy = "`daos_server nvme scan` lists them, also those behind VMD";
        return Err(Der::NONEXIST.err(format!("bdev_list: this host has no NVMe controller at {address}; {remedy}")));
    };
    if found.driver == "nvme" {
        return Err(Der::NONEXIST.err(format!("bdev_list: {address} has no namespace; make one with `nvme create-ns`")));
    }
    if found.driver != spdk::DRIVER {
        return Err(Der::NOTSUPPORTED.err(format!(
            "bdev_list: {address} is bound neither to the kernel's driver nvme nor to {}; `daos_server nvme reset {address}` gives it \
             to the kernel",
            spdk::DRIVER
        )));
    }
    match spdk::inspect(config, address) {
        Ok(Content::Blank { .. }) => Ok(()),
        Err(error) if !matches!(error.code(), Der::DF_INVAL | Der::DF_INCOMPT) => Err(error),
        _ if force => Ok(()),
        _ => Err(Der::BUSY.err(format!("{address} holds data; format with --force (destroys it)"))),
    }
}

/// Size of a device: what the configuration says for a file, its own for a block device; 0 if that can't be found out.
pub fn bytes(tier: &BdevTier, device: &str) -> u64 {
    if tier.bytes > 0 {
        return tier.bytes;
    }
    let path = block_device(tier.class, device).unwrap_or_else(|| device.to_owned());
    File::open(path).and_then(|mut file| file.seek(SeekFrom::End(0))).unwrap_or(0)
}

/// Overwrites the beginning of a block device with zeros.
///
/// # Errors
/// `BUSY`: it is in use; what the system says.
pub fn blank(path: &str) -> Result<()> {
    let mut file = open_exclusively(path)?;
    file.write_all(&vec![0; FRONT_BYTES]).and_then(|()| file.sync_all()).map_err(at(path))
}

/// # Errors
/// `BUSY`: something uses it; what the system says.
pub(crate) fn open_exclusively(path: &str) -> Result<File> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match File::options().read(true).write(true).custom_flags(libc::O_EXCL).open(path) {
            Err(error) if error.raw_os_error() == Some(libc::EBUSY) && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(20));
            }
            Err(error) if error.raw_os_error() == Some(libc::EBUSY) => {
                let users = "it is mounted, or in use by swap, LVM, RAID or an engine; `lsblk` shows its users";
                return Err(Der::BUSY.err(format!("bdev_list: {path} is left as it is: {users}")));
            }
            opened => return opened.map_err(at(path)),
        }
    }
}

fn at(device: &str) -> impl Fn(std::io::Error) -> Error {
    move |error| Error::from(error).at(format!("bdev_list: {device}"))
}
