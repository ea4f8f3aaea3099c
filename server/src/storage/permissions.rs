//! Keeps stored data from the other users of a host. Releases up to 0.3 created their files with the umask, and so does a restore by hand.

use super::names::{DEVICE_RECORDS, ENGINE_LOCK, is_of_a_system};
use crate::config::{ServerConfig, TierClass};
use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The permission bits of group and others.
const SHARED: u32 = 0o077;

/// Creates a directory that only its owner can enter, unless it exists. Missing parents get the usual mode: they may serve other users.
///
/// # Errors
/// What the file system says.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Takes all permissions of group and others from what engine `index` has stored. The directories that the configuration names are
/// the administrator's, and keep theirs. A failure is logged: it is no reason to withhold the data.
pub fn make_private(config: &ServerConfig, index: usize) {
    let mount_owner = config.engines.get(index).and_then(|engine| engine.scm.mount.metadata().ok()).map(|it| it.uid());
    let trusted = Vec::from_iter([0, rustix::process::geteuid().as_raw()].into_iter().chain(mount_owner));
    for path in stored(config, index) {
        match path.symlink_metadata() {
            // Everybody can write to a tmpfs with the default mode, and so leave a link to anywhere.
            Ok(entry) if !trusted.contains(&entry.uid()) => tracing::error!(
                "{path:?} belongs to user {} and keeps its permissions; remove it, or give it to the user of daos_server",
                entry.uid()
            ),
            // The administrator may have moved it behind a link.
            _ => path.canonicalize().iter().for_each(|target| restrict_tree(target)),
        }
    }
}

fn stored(config: &ServerConfig, index: usize) -> Vec<PathBuf> {
    let Some(engine) = config.engines.get(index) else { return Vec::new() };
    let is_ours = |name: &str| is_of_a_system(name) || DEVICE_RECORDS.contains(&name) || name == ENGINE_LOCK;
    let entries = fs::read_dir(&engine.scm.mount).into_iter().flatten().flatten();
    let ours = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_ours));
    let mut paths: Vec<PathBuf> = ours.map(|entry| entry.path()).collect();
    if config.control_metadata.is_some() {
        paths.extend(config.superblock_dir(index));
        paths.extend(config.database_dir().filter(|_| index == 0));
    }
    let file_tiers = engine.bdevs.iter().filter(|tier| tier.class == TierClass::File);
    paths.extend(file_tiers.flat_map(|tier| &tier.devices).map(PathBuf::from).filter(|path| path.is_file()));
    paths
}

/// Takes all permissions of group and others from a file or a tree, if it exists. Links aren't followed.
pub fn restrict_tree(path: &Path) {
    let restrict = || -> io::Result<()> {
        let metadata = path.symlink_metadata()?;
        let mode = metadata.permissions().mode();
        if (metadata.is_file() || metadata.is_dir()) && mode & SHARED != 0 {
            fs::set_permissions(path, Permissions::from_mode(mode & !SHARED))?;
        }
        if metadata.is_dir() {
            fs::read_dir(path)?.flatten().for_each(|entry| restrict_tree(&entry.path()));
        }
        Ok(())
    };
    if let Err(error) = restrict()
        && error.kind() != ErrorKind::NotFound
    {
        tracing::error!(
            "other users of this host may be able to read {path:?}: {error}; give it to the user of daos_server"
        );
    }
}
