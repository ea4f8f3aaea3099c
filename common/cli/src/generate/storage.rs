//! The storage tiers of a generated configuration.
//!
//! Pools survive a reboot unless `--use-tmpfs-scm --scm-only` asks for memory alone: without persistent memory, the block tiers
//! keep the metadata (MD-on-SSD). No disk is taken by surprise: on a host without persistent memory, NVMe SSDs are only used with
//! `--use-tmpfs-scm`, since one of them may hold the operating system.

use super::{Hardware, Wanted, near};
use daos_common::{Der, Result};
use serde::Serialize;
use std::path::Path;

/// Directory of control metadata and data files when none is named. The packages create it.
const DEFAULT_DIRECTORY: &str = "/var/daos";
/// Default size of a data file, GB: the least, and for each target. A pool takes at least 1 GiB on each target.
const FILE_GB_MIN: u64 = 16;
const FILE_GB_PER_TARGET: u64 = 4;

/// An entry of an engine's `storage`.
#[derive(Serialize, Debug, Default)]
pub(super) struct Tier {
    class: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    scm_mount: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    scm_list: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    bdev_list: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bdev_size: Option<u64>,
}

/// What the block tiers are made of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Blocks {
    None,
    Nvme,
    Disks,
    Files,
}

/// The kind of storage that all engines get.
pub(super) struct Plan<'a> {
    wanted: &'a Wanted,
    hardware: &'a Hardware,
    engines: usize,
    uses_pmem: bool,
    blocks: Blocks,
}

impl<'a> Plan<'a> {
    /// # Errors
    /// `INVAL`: options that exclude each other, or a path that is not absolute.
    pub fn new(wanted: &'a Wanted, hardware: &'a Hardware, engines: usize) -> Result<Plan<'a>> {
        // Memory alone loses data, so it is never a fallback.
        let uses_pmem = !wanted.use_tmpfs_scm && (wanted.scm_only || !hardware.pmem.is_empty());
        let takes_nvme = wanted.file_size.is_none() && !hardware.nvme.is_empty() && (wanted.use_tmpfs_scm || uses_pmem);
        let blocks = match (wanted.scm_only, wanted.disks.is_empty(), takes_nvme) {
            (true, ..) => Blocks::None,
            (_, false, _) => Blocks::Disks,
            (_, _, true) => Blocks::Nvme,
            _ => Blocks::Files,
        };
        if wanted.control_metadata_path.is_some() && (uses_pmem || wanted.scm_only) {
            return Err(
                Der::INVAL.err("--control-metadata-path is for metadata on SSD: it takes --use-tmpfs-scm, and SSDs")
            );
        }
        let mut paths = wanted.disks.iter().chain(&wanted.control_metadata_path);
        if let Some(path) = paths.find(|path| !Path::new(path).is_absolute()) {
            return Err(Der::INVAL.err(format!("{path:?} is not an absolute path; write it as /dev/sdb or /var/daos")));
        }
        if let Some((_, disk)) = wanted.disks.iter().enumerate().find(|(at, disk)| wanted.disks[..*at].contains(disk)) {
            return Err(Der::INVAL.err(format!("--disks names {disk} twice")));
        }
        if !wanted.disks.len().is_multiple_of(engines) {
            let disks = wanted.disks.len();
            return Err(Der::INVAL.err(format!(
                "--disks: {disks} can't be shared evenly by {engines} engines; name other disks, or set --num-engines"
            )));
        }
        Ok(Plan { wanted, hardware, engines, uses_pmem, blocks })
    }

    /// The NUMA nodes that have this storage.
    ///
    /// # Errors
    /// `NONEXIST`: fewer than there are to be engines.
    pub fn nodes(&self) -> Result<Vec<u32>> {
        let mut nodes: Vec<u32> = (0..self.hardware.nodes.max(1)).collect();
        let mut need = |devices: &[(String, u32)], what: &str, remedy: &str| {
            nodes.retain(|node| !near(devices, *node).is_empty());
            match nodes.len() >= self.engines {
                true => Ok(()),
                false => Err(Der::NONEXIST.err(format!(
                    "{} engines are wanted, and {} NUMA nodes have {what}: {remedy}, or want fewer with --num-engines",
                    self.engines,
                    nodes.len()
                ))),
            }
        };
        if self.uses_pmem {
            need(&self.hardware.pmem, "persistent memory", "take memory with --use-tmpfs-scm")?;
        }
        if self.blocks == Blocks::Nvme {
            need(&self.hardware.nvme, "NVMe SSDs", "do without with --disks, --file-size or --scm-only")?;
        }
        Ok(nodes)
    }

    /// SSDs of each engine, when the engines are on these nodes: as many as all of them can have.
    pub fn ssds(&self, nodes: impl Iterator<Item = u32>) -> usize {
        match self.blocks {
            Blocks::Nvme => nodes.map(|node| near(&self.hardware.nvme, node).len()).min().unwrap_or(0),
            Blocks::Disks => self.wanted.disks.len() / self.engines,
            Blocks::None | Blocks::Files => 0,
        }
    }

    /// `control_metadata.path`. With it, the server derives the roles of the block tiers.
    pub fn control_metadata(&self) -> Option<&str> {
        (!self.uses_pmem && self.blocks != Blocks::None).then(|| self.directory())
    }

    fn directory(&self) -> &str {
        self.wanted.control_metadata_path.as_deref().unwrap_or(DEFAULT_DIRECTORY)
    }

    /// The tiers of engine `index`, which runs on `node` with so many SSDs and targets.
    pub fn tiers(&self, index: usize, node: u32, ssds: usize, targets: u32) -> Vec<Tier> {
        let mut scm = Tier { class: "ram", scm_mount: Some(format!("/mnt/daos{index}")), ..Tier::default() };
        if self.uses_pmem {
            let names = near(&self.hardware.pmem, node).into_iter().take(1);
            (scm.class, scm.scm_list) = ("dcpm", names.map(|name| format!("/dev/{name}")).collect());
        }
        let blocks = match self.blocks {
            Blocks::None => Vec::new(),
            Blocks::Nvme => self.device_tiers("nvme", &near(&self.hardware.nvme, node)[..ssds]),
            Blocks::Disks => self.device_tiers("kdev", &self.wanted.disks[index * ssds..][..ssds]),
            Blocks::Files => {
                let file = Path::new(self.directory()).join(format!("data{index}")).display().to_string();
                let default_gb = FILE_GB_MIN.max(FILE_GB_PER_TARGET * u64::from(targets));
                let bdev_size = Some(self.wanted.file_size.unwrap_or(default_gb));
                vec![Tier { class: "file", bdev_list: vec![file], bdev_size, ..Tier::default() }]
            }
        };
        std::iter::once(scm).chain(blocks).collect()
    }

    /// One tier; or two, where the WAL can have devices of its own.
    fn device_tiers(&self, class: &'static str, devices: &[String]) -> Vec<Tier> {
        let (wal, rest) = devices.split_at(match (self.control_metadata(), devices.len()) {
            (None, _) | (_, 0 | 1) => 0,
            (Some(_), 2..=5) => 1,
            (Some(_), _) => 2,
        });
        let tier = |devices: &[String]| Tier { class, bdev_list: devices.to_vec(), ..Tier::default() };
        [wal, rest].into_iter().filter(|devices| !devices.is_empty()).map(tier).collect()
    }

    /// What the reader of the file should know about its storage.
    pub fn comment(&self) -> Option<&'static str> {
        match self.blocks {
            Blocks::None if !self.uses_pmem => Some(
                "WARNING: data is kept in memory only: a reboot loses all pools. Leave out --scm-only to keep them.",
            ),
            Blocks::Files if self.wanted.file_size.is_none() => {
                Some("Data is kept in files. --file-size sets their size; --disks takes whole block devices instead.")
            }
            _ => None,
        }
    }
}
