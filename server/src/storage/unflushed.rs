//! Dirty marker of a memory tier that lies on a disk, as that of `daos_server dev --dir` does.
//!
//! Class `ram` never flushes its mapped files. They survive the end of any process, but a power failure leaves old and new pages mixed, which
//! can look like a sound store. So the file `unflushed` is durable before an engine starts, and is removed once the server has stopped and
//! has flushed the tier. An engine doesn't start on a tier whose marker is from an earlier boot.
//!
//! The marker is one line: the boot ID, a space, and the inode number of the tier's directory. A copy has another directory, and was read
//! through the page cache, so it is sound on any host.

use super::names::{ENGINE_LOCK, UNFLUSHED};
use crate::base::durable;
use crate::base::mounts::is_in_memory;
use crate::config::{EngineConfig, ServerConfig};
use daos_common::{Der, Error, Result};
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

#[derive(PartialEq, Eq, Debug)]
struct Marker {
    boot_id: String,
    directory_inode: u64,
}

impl Marker {
    /// The one for this boot.
    fn current(tier: &Path) -> Result<Marker> {
        let boot_id = std::fs::read_to_string(BOOT_ID).map_err(|error| Error::from(error).at(BOOT_ID))?;
        let metadata = tier.metadata().map_err(|error| Error::from(error).at(tier.display()))?;
        Ok(Marker { boot_id: boot_id.trim().to_owned(), directory_inode: metadata.ino() })
    }

    fn read(tier: &Path) -> Result<Option<Marker>> {
        let path = tier.join(UNFLUSHED);
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| Error::from(error).at(path.display()))?,
        };
        let parse = || {
            let (boot_id, inode) = std::str::from_utf8(&bytes).ok()?.trim().split_once(' ')?;
            Some(Marker { boot_id: boot_id.to_owned(), directory_inode: inode.parse().ok()? })
        };
        parse().map(Some).ok_or_else(|| may_be_torn(tier))
    }

    fn write(&self, tier: &Path) -> Result<()> {
        durable::replace(&tier.join(UNFLUSHED), format!("{} {}\n", self.boot_id, self.directory_inode).as_bytes())
    }
}

/// Marks the memory tier of an engine that is about to start, if it needs that.
///
/// # Errors
/// `DF_INVAL`: the host has restarted since an engine last wrote to it; what the file system says.
pub fn mark(engine: &EngineConfig) -> Result<()> {
    tier_on_disk(engine).map_or(Ok(()), mark_tier)
}

/// Flushes the marked memory tiers of engines that have ended, and removes their markers.
///
/// # Errors
/// What the file system says about the first tier that fails.
pub fn flush(config: &ServerConfig) -> Result<()> {
    config.engines.iter().filter_map(tier_on_disk).map(flush_tier).fold(Ok(()), Result::and)
}

fn tier_on_disk(engine: &EngineConfig) -> Option<&Path> {
    Some(engine.scm.mount.as_path()).filter(|tier| engine.keeps_metadata_in_ram_only() && !is_in_memory(tier))
}

fn mark_tier(tier: &Path) -> Result<()> {
    let current = Marker::current(tier)?;
    match Marker::read(tier)? {
        Some(found) if found == current => Ok(()),
        Some(found) if found.directory_inode == current.directory_inode => Err(may_be_torn(tier)),
        _ => current.write(tier),
    }
}

fn may_be_torn(tier: &Path) -> Error {
    Der::DF_INVAL.err(format!(
        "the memory tier {tier:?} was not flushed before this host went down, so its pools may be damaged or lack recent writes; remove \
         {:?} to start with what is left. Metadata on SSD survives that (`dev --md-on-ssd`, or control_metadata)",
        tier.join(UNFLUSHED)
    ))
}

fn flush_tier(tier: &Path) -> Result<()> {
    // That of an earlier boot stays until somebody accepts the loss.
    let is_ours = Marker::current(tier).is_ok_and(|current| Marker::read(tier) == Ok(Some(current)));
    // Held to the end, so that no engine of another server writes meanwhile.
    let lock = File::open(tier.join(ENGINE_LOCK));
    if !is_ours || lock.as_ref().is_ok_and(|lock| lock.try_lock().is_err()) {
        return Ok(());
    }
    flush_tree(tier)
        .and_then(|()| std::fs::remove_file(tier.join(UNFLUSHED)))
        .and_then(|()| File::open(tier)?.sync_all())
        .map_err(|error| Error::from(error).at(format!("flushing {}", tier.display())))
}

fn flush_tree(path: &Path) -> std::io::Result<()> {
    let flush = || {
        if path.is_dir() {
            for entry in std::fs::read_dir(path)? {
                let entry = entry?;
                if entry.file_type().is_ok_and(|kind| kind.is_dir() || kind.is_file()) {
                    flush_tree(&entry.path())?;
                }
            }
        }
        File::open(path)?.sync_all()
    };
    // What is gone or closed to this user has none of its writes.
    flush().or_else(|error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::PermissionDenied => Ok(()),
        _ => Err(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: only a marker of this directory from another boot, or a damaged one, keeps an engine from starting, and no stop removes it.
    #[test]
    fn only_another_boot_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let tier = dir.path();
        mark_tier(tier).and_then(|()| mark_tier(tier)).unwrap();
        let directory_inode = tier.metadata().unwrap().ino();
        for text in [format!("earlier {directory_inode}\n"), String::new()] {
            std::fs::write(tier.join(UNFLUSHED), text).unwrap();
            flush_tier(tier).unwrap();
            assert_eq!(mark_tier(tier).unwrap_err().code(), Der::DF_INVAL);
        }
        Marker { boot_id: "elsewhere".into(), directory_inode: directory_inode + 1 }.write(tier).unwrap();
        mark_tier(tier).unwrap();
        assert_eq!(Marker::read(tier).unwrap(), Some(Marker::current(tier).unwrap()));
    }

    /// Aim: the marker stays while an engine runs on the tier.
    #[test]
    fn a_tier_in_use_stays_marked() {
        let dir = tempfile::tempdir().unwrap();
        let tier = dir.path();
        let engine = File::create(tier.join(ENGINE_LOCK)).unwrap();
        engine.lock().unwrap();
        mark_tier(tier).and_then(|()| flush_tier(tier)).unwrap();
        assert!(tier.join(UNFLUSHED).exists());
        engine.unlock().unwrap();
        flush_tier(tier).unwrap();
        assert!(!tier.join(UNFLUSHED).exists());
    }
}
