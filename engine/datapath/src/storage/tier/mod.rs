//! The block tiers: which devices the engine has, and where each target's shard of a pool is.
//!
//! `daos_nvme.conf` is JSON, written by daos_server beside the superblock:
//! `{"tiers":[{"class":"file","devices":["/path"],"bytes":N,"roles":["data"]}]}`. Classes are `file`, `kdev` and `nvme`
//! (the kernel's block devices, or PCI addresses for SPDK); `bytes` is the size of each file; without roles a tier holds data. Targets are dealt over the devices of a role in turn. With the
//! roles `wal` and `meta` the metadata of all pools lives there (`daos_wal`). `auto_faulty`, with `max_io_errs` and
//! `max_csum_errs`, says when a device is taken out of use ([`devices`]); without it none is.

pub mod devices;
pub mod disk;

use daos_blob::{Blob, BlobId, Device, Kind, Ring};
use daos_common::{Der, Error, Result};
use daos_vos::Memory;
use serde::Deserialize;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// File beside the configuration that has disks of class `nvme` formatted whatever they hold: only the engine can reach them.
const FORMAT_MARK: &str = "daos_nvme.format";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    tiers: Vec<TierConfig>,
    #[serde(default)]
    auto_faulty: Option<devices::Limits>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TierConfig {
    class: String,
    devices: Vec<PathBuf>,
    #[serde(default)]
    bytes: u64,
    #[serde(default)]
    roles: Vec<String>,
}

/// The block devices and what they hold. Shared by the engine's threads.
pub struct Tiers {
    devices: Vec<(PathBuf, Device)>,
    /// Devices by number, for each kind of blob.
    roles: HashMap<Kind, Vec<usize>>,
    /// The numbers of those of class `nvme`.
    nvme: Vec<usize>,
    /// Where the configuration is.
    home: PathBuf,
    limits: Option<devices::Limits>,
}

impl Tiers {
    /// Opens the devices named in a configuration, formatting blank ones; `None` if it names none.
    ///
    /// # Errors
    /// `INVAL`: the file is not such a configuration, or has metadata without its log. `DF_INVAL`: a device holds
    /// something else, or is damaged. What the device layer says otherwise; the message names the device.
    pub fn open(config: &Path) -> Result<Option<Tiers>> {
        let (place, home) = (config.display(), config.parent().unwrap_or(config).to_owned());
        let text = std::fs::read_to_string(config).map_err(|error| Error::from(error).at(&place))?;
        let config: Config = serde_json::from_str(&text)
            .map_err(|error| Der::INVAL.err(format!("{place}: not a description of bdev tiers: {error}")))?;
        let mark = home.join(FORMAT_MARK);
        let format = mark.exists();
        let mut tiers =
            Tiers { devices: Vec::new(), roles: HashMap::new(), nvme: Vec::new(), home, limits: config.auto_faulty };
        for tier in config.tiers {
            if !["file", "kdev", "nvme"].contains(&tier.class.as_str()) {
                let message = format!("{place}: bdev class {:?} is not known; use file, kdev or nvme", tier.class);
                return Err(Der::NOTSUPPORTED.err(message));
            }
            let kinds = kinds_of(&tier.roles).map_err(|error| error.at(&place))?;
            for path in tier.devices {
                if tier.class == "nvme" {
                    tiers.nvme.push(tiers.devices.len());
                }
                let device = open_device(&path, &tier.class, tier.bytes, format);
                let device = device.map_err(|error| error.at(path.display()))?;
                for kind in &kinds {
                    tiers.roles.entry(*kind).or_default().push(tiers.devices.len());
                }
                tiers.devices.push((path, device));
            }
        }
        if tiers.has(Kind::Log) != tiers.has(Kind::Image) {
            return Err(Der::INVAL.err(format!("{place}: the roles wal and meta go together")));
        }
        if format {
            std::fs::remove_file(&mark).map_err(|error| Error::from(error).at(mark.display()))?;
        }
        tiers.restore_marks()?;
        Ok(if tiers.devices.is_empty() { None } else { Some(tiers) })
    }

    /// Whether completions of some device wake nobody.
    pub fn must_be_polled(&self) -> bool {
        self.devices.iter().any(|(_, device)| device.must_be_polled())
    }

    /// Whether any device holds this kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.roles.contains_key(&kind)
    }

    /// Whether metadata lives on block devices (MD-on-SSD) rather than in the memory tier.
    pub fn keep_metadata(&self) -> bool {
        self.has(Kind::Image)
    }

    fn place(&self, kind: Kind, target: u32) -> Result<&(PathBuf, Device)> {
        // Memory lies beside what it is made of again.
        let role = if kind == Kind::Memory { Kind::Image } else { kind };
        let devices = self.roles.get(&role).filter(|devices| !devices.is_empty());
        let none = || Der::NONEXIST.err(format!("no block tier for {kind:?}; does the configuration give its role?"));
        let devices = devices.ok_or_else(none)?;
        Ok(&self.devices[devices[target as usize % devices.len()]])
    }

    /// Opens a blob on a target's thread.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such blob, or no device for it.
    pub fn blob(&self, id: BlobId, ring: &Ring) -> Result<Blob> {
        self.place(id.kind, id.target)?.1.blob(id, ring)
    }

    /// Memory for a target's shard of a pool that is on a device; `None` if its memory is all in the memory tier.
    ///
    /// # Errors
    /// `IO`.
    pub fn memory(&self, pool: Uuid, target: u32) -> Result<Option<Memory>> {
        let id = BlobId { pool, target, kind: Kind::Memory };
        let places = self.place(id.kind, target)?.1.places(id)?;
        Ok(places.map(|(file, places)| Memory::Device(file, places)))
    }

    /// Makes a blob for a target's shard of a pool.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`: as [`Device::create_blob`], with the device named; `NONEXIST`: no device for it.
    pub fn create(&self, id: BlobId, bytes: u64) -> Result<()> {
        let (path, device) = self.place(id.kind, id.target)?;
        device.create_blob(id, bytes).map_err(|error| error.at(path.display()))
    }

    /// Deletes every pool shard of pools that `keep` denies; failures are logged, the rest goes on.
    pub fn delete(&self, keep: impl Fn(Uuid) -> bool) {
        for (path, device) in &self.devices {
            for (id, _) in device.blobs().into_iter().filter(|(id, _)| !keep(id.pool)) {
                match device.delete_blob(id) {
                    Ok(()) => tracing::info!("{}: deleted the {id}", path.display()),
                    Err(error) => tracing::error!("{}: {id}: {error}", path.display()),
                }
            }
        }
    }
}

/// What a tier's roles let it hold.
fn kinds_of(roles: &[String]) -> Result<Vec<Kind>> {
    if roles.is_empty() {
        return Ok(vec![Kind::Data]);
    }
    let kind = |role: &String| match role.as_str() {
        "data" => Ok(Kind::Data),
        "meta" => Ok(Kind::Image),
        "wal" => Ok(Kind::Log),
        other => Err(Der::INVAL.err(format!("role {other:?} is not one of data, meta, wal"))),
    };
    roles.iter().map(kind).collect()
}

/// Opens a device. Only one that is certainly blank is formatted: a damaged one must not lose what can be saved.
fn open_device(path: &Path, class: &str, bytes: u64, format: bool) -> Result<Device> {
    if class == "nvme" {
        if format || Device::is_blank(path)? {
            tracing::info!("{}: formatting the disk", path.display());
            Device::format(path, 0, format)?;
        }
        return Device::open(path);
    }
    match std::fs::metadata(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && class == "file" => {
            if bytes == 0 {
                return Err(Der::INVAL.err("a new device file needs a size (bdev_size)"));
            }
            tracing::info!("{}: formatting a new device file of {bytes} bytes", path.display());
            Device::format(path, bytes, false)?;
        }
        Err(error) => return Err(error.into()),
        Ok(metadata) => {
            let empty = class == "file" && metadata.len() == 0;
            if empty || Device::is_blank(path)? {
                tracing::info!("{}: formatting a blank device", path.display());
                Device::format(path, if class == "file" { bytes.max(metadata.len()) } else { 0 }, false)?;
            }
        }
    }
    Device::open(path)
}
