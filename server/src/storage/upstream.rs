//! Recognises storage that upstream DAOS has formatted, so that only `dmg storage format --force` changes it.
//!
//! Upstream uses the same directories and a superblock of the same form, so it is known by files that no release of ours has written.

use super::names::NVME_CONF;
use crate::config::ServerConfig;
use daos_common::{Der, Result};
use std::path::{Path, PathBuf};

/// Upstream's database of an engine, in the engine's directory.
const ENGINE_DATABASE: &str = "daos_sys/sys_db";
/// Upstream's system database, in the directory of ours.
const SYSTEM_DATABASE: &str = "daos_system.db";

/// Checks that the storage of engine `index` isn't upstream's.
///
/// # Errors
/// `DF_INCOMPT`, naming the file that shows it.
pub fn check_not_upstream(config: &ServerConfig, index: usize) -> Result<()> {
    let Some(file) = find_file(config, index) else { return Ok(()) };
    Err(Der::DF_INCOMPT.err(format!(
        "the storage of engine {index} was formatted by upstream DAOS (it has {}), whose formats this server can't read; nothing \
         was changed. To keep the data, run upstream's daos_server and copy it out (\"Moving a site over\" in the manual); \
         `dmg storage format --force` destroys it",
        file.display()
    )))
}

fn find_file(config: &ServerConfig, index: usize) -> Option<PathBuf> {
    let directories = [config.superblock_dir(index)?, config.engines.get(index)?.scm.mount.clone()];
    let system_database = config.database_dir().filter(|_| index == 0).map(|dir| dir.join(SYSTEM_DATABASE));
    let mut databases = directories.iter().map(|dir| dir.join(ENGINE_DATABASE)).chain(system_database);
    let mut device_lists = directories.iter().map(|dir| dir.join(NVME_CONF));
    databases.find(|path| path.exists()).or_else(|| device_lists.find(|path| configures_spdk(path)))
}

/// Upstream's device list is a configuration of SPDK.
fn configures_spdk(path: &Path) -> bool {
    let content = std::fs::read(path).ok().and_then(|text| serde_json::from_slice::<serde_json::Value>(&text).ok());
    content.is_some_and(|content| content.get("subsystems").is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ControlMetadata;
    use crate::config::tests::sample;
    use crate::storage::format::{Consent, erase, format};

    /// Aim: each of upstream's files stops all but a forced format, with and without metadata on SSD, and that removes it.
    #[test]
    fn only_a_forced_format_takes_it_over() {
        for (has_control_metadata, which) in [false, true].into_iter().flat_map(|it| [(it, 0), (it, 1), (it, 2)]) {
            let dir = tempfile::tempdir().unwrap();
            let mut config = sample(dir.path());
            let control =
                ControlMetadata { path: dir.path().join("md"), device: None, allow_spdk_conf_override: false };
            config.control_metadata = has_control_metadata.then_some(control);
            // Nothing is mounted on a directory that holds something.
            std::fs::create_dir_all(config.engines[0].scm.mount.join("other")).unwrap();
            let home = config.superblock_dir(0).unwrap();
            let database = config.database_dir().unwrap();
            let file = &[home.join(ENGINE_DATABASE), home.join(NVME_CONF), database.join(SYSTEM_DATABASE)][which];
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, r#"{"subsystems": []}"#).unwrap();

            let formats = [Consent::Nothing, Consent::LostEngine].map(|consent| format(&config, 0, consent).map(drop));
            for outcome in formats.into_iter().chain([erase(&config, 0)]) {
                assert!(outcome.unwrap_err().message().contains("upstream DAOS"));
            }
            assert!(configures_spdk(file));
            format(&config, 0, Consent::Everything).unwrap();
            check_not_upstream(&config, 0).unwrap();
        }
    }
}
