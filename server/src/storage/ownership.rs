//! Which devices formatting and erasing an engine may blank. That goes by their labels, since names change between boots.

use super::superblock::Superblock;
use super::{bdev, spdk};
use crate::config::{EngineConfig, ServerConfig, TierClass};
use daos_blob::{Content, Formatted, Kind, Label};
use daos_cli::hardware::Machine;
use daos_common::{Der, Error, Result};
use std::path::Path;
use uuid::Uuid;

/// An entry of `bdev_list` that can be reached.
pub(super) struct Device {
    pub(super) path: String,
    pub(super) is_file: bool,
}

impl Device {
    fn is_spdk(&self) -> bool {
        daos_blob::is_spdk_address(Path::new(&self.path))
    }
}

/// A device and what it holds.
pub(super) struct Inspected {
    pub(super) device: Device,
    pub(super) owner: Owner,
    content: Result<Content>,
}

/// Whose a device is, as seen from one engine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Owner {
    /// It has this engine's label, or is a device of DAOS without one.
    This,
    /// Another engine of this host, by its number.
    Neighbour(usize),
    /// It is blank, absent, unreadable, or somebody else's.
    Unknown,
}

fn devices(engine: &EngineConfig) -> impl Iterator<Item = Device> {
    let named = engine.bdevs.iter().flat_map(|tier| tier.devices.iter().map(|name| (tier.class, name)));
    named.filter_map(|(class, name)| match class {
        TierClass::File => Some(Device { path: name.clone(), is_file: true }),
        TierClass::Nvme if spdk::has(&Machine::here(), name) => Some(Device { path: name.clone(), is_file: false }),
        _ => Some(Device { path: bdev::block_device(class, name)?, is_file: false }),
    })
}

/// The devices that the other engines of this host name. Not the drives of SPDK: to look at one is to reset it.
pub(super) fn neighbours(config: &ServerConfig, index: usize) -> impl Iterator<Item = Device> {
    let others = config.engines.iter().enumerate().filter(move |(other, _)| *other != index);
    others.flat_map(|(_, engine)| devices(engine)).filter(|device| !device.is_spdk())
}

/// The devices that an engine names, and those with its label that others name.
pub(super) fn inspect(config: &ServerConfig, index: usize) -> Vec<Inspected> {
    let uuid_of = |index| Some(Superblock::read(&config.superblock_dir(index)?, &config.name).ok()??.uuid);
    let engines: Vec<Option<Uuid>> = (0..config.engines.len()).map(uuid_of).collect();
    let inspect = |device: Device| {
        let content = match device.is_spdk() {
            true => spdk::inspect(config, &device.path),
            false => daos_blob::inspect(Path::new(&device.path)),
        };
        let mut found = Inspected { device, owner: Owner::Unknown, content };
        found.owner = match found.label().map(|label| engines.iter().position(|it| *it == Some(label.engine))) {
            Some(Some(other)) if other != index => Owner::Neighbour(other),
            Some(Some(_)) | None if found.formatted().is_some() => Owner::This,
            _ => Owner::Unknown,
        };
        found
    };
    let strayed = neighbours(config, index).map(inspect).filter(|it| it.owner == Owner::This && it.label().is_some());
    config.engines.get(index).into_iter().flat_map(devices).map(inspect).chain(strayed).collect()
}

impl Inspected {
    fn formatted(&self) -> Option<&Formatted> {
        if let Ok(Content::Formatted(formatted)) = &self.content { Some(formatted) } else { None }
    }

    fn label(&self) -> Option<&Label> {
        self.formatted()?.label.as_ref()
    }

    /// Whether it is blank or absent.
    pub(super) fn is_blank(&self) -> bool {
        self.content.as_ref().map_or_else(|error| error.code() == Der::NONEXIST, |_| self.formatted().is_none())
    }

    /// Checks that it is a device of this system whose blobs are all of kinds that are `expendable`.
    pub(super) fn check_expendable(&self, system: &str, expendable: impl Fn(Kind) -> bool) -> Result<()> {
        let is_of_system = self.label().is_none_or(|label| label.system == system);
        if is_of_system && self.formatted().is_some_and(|it| it.blobs.iter().all(|id| expendable(id.kind))) {
            return Ok(());
        }
        let what = match (self.label(), &self.content) {
            (Some(Label { engine, system, .. }), _) => format!("belongs to engine {engine} of system {system}"),
            (None, Ok(_)) => "holds pools".to_owned(),
            (None, Err(error)) => format!("isn't blank ({})", error.message()),
        };
        let remedy = "restore the directory with the engine's superblock, or format with --force (destroys the data)";
        Err(Der::BUSY.err(format!("{} {what}; {remedy}", self.device.path)))
    }

    /// Makes it blank: a file is removed.
    pub(super) fn blank(&self, config: &ServerConfig) -> Result<()> {
        let Device { path, is_file } = &self.device;
        if self.device.is_spdk() {
            return spdk::blank(config, path);
        }
        if !is_file {
            return bdev::blank(path);
        }
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(Error::from(error).at(path)),
            _ => Ok(()),
        }
    }
}
