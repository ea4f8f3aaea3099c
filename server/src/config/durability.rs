//! Whether a configuration keeps its pools over a reboot.
//!
//! The same warnings are given by `daos_server start`, `daos_server config validate` and `dmg storage format`.

use super::{BdevRole, EngineConfig, ServerConfig, TierClass};
use crate::base::mounts::{self, is_in_memory};
use std::path::Path;

impl EngineConfig {
    /// Whether its metadata is in class `ram`, without a WAL.
    pub(crate) fn keeps_metadata_in_ram_only(&self) -> bool {
        self.scm.class == TierClass::Ram && !self.bdevs.iter().any(|tier| tier.roles.contains(&BdevRole::Meta))
    }
}

impl ServerConfig {
    /// A warning for each engine that would lose its pools in a reboot.
    pub fn durability_warnings(&self) -> Vec<String> {
        (0..self.engines.len()).filter_map(|index| self.durability_warning(index)).collect()
    }

    /// The warning for engine `index`, with cause and remedy; `None` if its pools survive a reboot.
    pub fn durability_warning(&self, index: usize) -> Option<String> {
        let cause = self.why_volatile(self.engines.get(index)?)?;
        Some(format!("engine {index} keeps data in memory only, so a reboot or power failure loses its pools: {cause}"))
    }

    /// A warning if engine `index` has class `dcpm` on a file system without DAX.
    pub fn dax_warning(&self, index: usize) -> Option<String> {
        let mount = &self.engines.get(index).filter(|engine| engine.scm.class == TierClass::Dcpm)?.scm.mount;
        let has_dax = mounts::mount_options(mount)?.split(',').any(|it| matches!(it, "dax" | "dax=always"));
        (!has_dax).then(|| {
            format!("engine {index}: {} is of class dcpm and has no DAX, so every commit waits for msync; mount it with -o dax", mount.display())
        })
    }

    fn why_volatile(&self, engine: &EngineConfig) -> Option<String> {
        if engine.keeps_metadata_in_ram_only() {
            let remedy = "set control_metadata.path, and give it a tier of class file, kdev or nvme";
            return Some(format!("its metadata is in class ram alone; before formatting, {remedy}"));
        }
        if engine.scm.class == TierClass::Dcpm && is_in_memory(&engine.scm.mount) {
            return Some(format!("scm_mount {} is a tmpfs; mount persistent memory there", engine.scm.mount.display()));
        }
        let control = self.control_metadata.iter().map(|metadata| ("control_metadata.path", metadata.path.as_path()));
        let files = engine.bdevs.iter().filter(|tier| tier.class == TierClass::File).flat_map(|tier| &tier.devices);
        let mut paths = control.chain(files.map(|file| ("bdev_list", Path::new(file))));
        let (key, path) = paths.find(|(_, path)| is_in_memory(path) || self.will_be_mounted_over(path))?;
        Some(format!("{key} {} is on a tmpfs; choose a place on a disk, outside any scm_mount", path.display()))
    }

    /// Whether a path is below a directory on which a format mounts a tmpfs: one that is empty or missing, and no mount point.
    fn will_be_mounted_over(&self, path: &Path) -> bool {
        let is_empty = |dir: &Path| std::fs::read_dir(dir).map_or(true, |mut entries| entries.next().is_none());
        self.engines.iter().map(|engine| &engine.scm).any(|scm| {
            scm.class == TierClass::Ram
                && path.starts_with(&scm.mount)
                && is_empty(&scm.mount)
                && mounts::mount_options(&scm.mount).is_none()
        })
    }
}
