//! Dirty marker of a memory tier that lies on a disk, as that of `daos_server dev --dir` does.
//!
//! Class `ram` never flushes its mapped files. They survive the end of any process, but a power failure leaves old and new pages mixed, which
//! can look like a sound store. So the file `unflushed` is durable before an engine starts, and is removed once the server has stopped and
//! has flushed the tier. An engine doesn't start on a tier whose marker is from an earlier boot.
//!
//! The marker holds the boot ID. A copy of the tier is judged alike, since nothing tells whether it was made before or after the failure.

use super::names::{ENGINE_LOCK, UNFLUSHED};
use crate::base::durable;
use crate::base::mounts::is_in_memory;
use crate::config::{EngineConfig, ServerConfig};
use daos_common::{Der, Error, Result};
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// What the marker of a tier says.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// No marker: the disk has every write.
    Flushed,
    /// Marked in this boot: dirty pages are still in the page cache.
    Cached,
    /// Marked in another boot: dirty pages may be lost.
    Unknown,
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

fn boot_id() -> Result<Vec<u8>> {
    std::fs::read(BOOT_ID).map_err(|error| Error::from(error).at(BOOT_ID))
}

fn state(tier: &Path) -> Result<State> {
    let path = tier.join(UNFLUSHED);
    match std::fs::read(&path) {
        Ok(found) if found == boot_id()? => Ok(State::Cached),
        Ok(_) => Ok(State::Unknown),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(State::Flushed),
        Err(error) => Err(Error::from(error).at(path.display())),
    }
}

fn mark_tier(tier: &Path) -> Result<()> {
    match state(tier)? {
        State::Flushed => durable::replace(&tier.join(UNFLUSHED), &boot_id()?),
        State::Cached => Ok(()),
        State::Unknown => Err(may_be_torn(tier)),
    }
}

fn may_be_torn(tier: &Path) -> Error {
    Der::DF_INVAL.err(format!(
        "the memory tier {tier:?} was not flushed before its host went down, so its pools may be damaged or lack recent writes; remove \
         {:?} to start with what is left. Metadata on SSD survives that (`dev --md-on-ssd`, or control_metadata)",
        tier.join(UNFLUSHED)
    ))
}

fn flush_tier(tier: &Path) -> Result<()> {
    // The marker of an earlier boot stays until somebody accepts the loss.
    if state(tier) != Ok(State::Cached) {
        return Ok(());
    }
    // Held to the end, so that no engine of another server writes meanwhile.
    let lock = File::open(tier.join(ENGINE_LOCK));
    if lock.as_ref().is_ok_and(|lock| lock.try_lock().is_err()) {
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

    /// Aim: only a marker from another boot, or a damaged one, keeps an engine from starting, and no stop removes it.
    #[test]
    fn only_another_boot_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let tier = dir.path();
        mark_tier(tier).and_then(|()| mark_tier(tier)).unwrap();
        for text in ["earlier\n", ""] {
            std::fs::write(tier.join(UNFLUSHED), text).unwrap();
            flush_tier(tier).unwrap();
            assert_eq!(mark_tier(tier).unwrap_err().code(), Der::DF_INVAL);
        }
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
