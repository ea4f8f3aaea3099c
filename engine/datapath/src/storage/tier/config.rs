//! `daos_nvme.conf`: JSON, written by daos_server beside the superblock.
//!
//! `{"tiers":[{"class":"file","devices":["/path"],"bytes":N,"roles":["data"]}]}`. Classes are `file`, `kdev` and `nvme` (the kernel's
//! block devices, or PCI addresses for SPDK); `bytes` is the size of each file; without roles a tier holds data. `auto_faulty` has the
//! [`Limits`], and `neighbours` the devices of the host's other engines, with which these may have traded names. `huge_page_bytes` and
//! `spdk_iobuf` are for [`daos_blob::SpdkSettings`].

use daos_blob::{IobufCounts, Roles, Targets};
use daos_common::{Der, Error, Result};
use serde::Deserialize;
use std::path::{Path, PathBuf};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Config {
    tiers: Vec<Tier>,
    #[serde(default)]
    pub(super) auto_faulty: Option<Limits>,
    #[serde(default)]
    pub(super) neighbours: Vec<PathBuf>,
    #[serde(default)]
    pub(super) huge_page_bytes: Option<u64>,
    #[serde(default)]
    pub(super) spdk_iobuf: IobufCounts,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Tier {
    class: Class,
    devices: Vec<PathBuf>,
    #[serde(default)]
    bytes: u64,
    #[serde(default)]
    roles: Vec<Role>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Class {
    File,
    Kdev,
    Nvme,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Role {
    Data,
    Wal,
    Meta,
}

/// Errors beyond which a device is failing (`bdev_auto_faulty`).
#[derive(Clone, Copy, Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub(super) struct Limits {
    pub(super) max_io_errs: u32,
    pub(super) max_csum_errs: u32,
}

/// An entry of `bdev_list`.
#[derive(Clone)]
pub(super) struct Listed {
    pub(super) path: PathBuf,
    pub(super) class: Class,
    /// The size of a new file.
    pub(super) bytes: u64,
    /// What its position in the list would give it.
    pub(super) roles: Roles,
}

impl Config {
    pub(super) fn read(path: &Path) -> Result<Config> {
        let place = path.display();
        let text = std::fs::read_to_string(path).map_err(|error| Error::from(error).at(&place))?;
        let config: Config = serde_json::from_str(&text)
            .map_err(|error| Der::INVAL.err(format!("{place}: not a description of bdev tiers: {error}")))?;
        if (count(&config.tiers, Role::Wal) == 0) != (count(&config.tiers, Role::Meta) == 0) {
            return Err(Der::INVAL.err(format!("{place}: the roles wal and meta go together")));
        }
        Ok(config)
    }

    pub(super) fn listed(&self) -> Vec<Listed> {
        let mut listed = Vec::new();
        for (number, tier) in self.tiers.iter().enumerate() {
            for (position, path) in (0..).zip(&tier.devices) {
                let [data, wal, meta] = [Role::Data, Role::Wal, Role::Meta].map(|role| match tier.has(role) {
                    true => Targets {
                        first: count(&self.tiers[..number], role) + position,
                        step: count(&self.tiers, role),
                        moved: 0,
                    },
                    false => Targets::default(),
                });
                listed.push(Listed {
                    path: path.clone(),
                    class: tier.class,
                    bytes: tier.bytes,
                    roles: Roles { data, wal, meta },
                });
            }
        }
        listed
    }
}

impl Tier {
    fn has(&self, role: Role) -> bool {
        self.roles.contains(&role) || (self.roles.is_empty() && role == Role::Data)
    }
}

fn count(tiers: &[Tier], role: Role) -> u32 {
    tiers.iter().filter(|tier| tier.has(role)).map(|tier| tier.devices.len() as u32).sum()
}
