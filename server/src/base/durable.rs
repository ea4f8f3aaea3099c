//! Replacing a small file so that a crash at any moment leaves the old content or the new one, whole.

use daos_common::{Error, Result};
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Replaces `path` by `content`: written beside it, synced, renamed over it, directory synced.
///
/// # Errors
/// What the file system says, with the path. The old content is still there then.
pub fn replace(path: &Path, content: &[u8]) -> Result<()> {
    replace_with_mode(path, content, 0o666)
}

/// As [`replace`], for a file that only its owner may read.
///
/// # Errors
/// As [`replace`].
pub fn replace_private(path: &Path, content: &[u8]) -> Result<()> {
    // What is left of an earlier attempt would keep its mode.
    let _ = std::fs::remove_file(path.with_added_extension("new"));
    replace_with_mode(path, content, 0o600)
}

fn replace_with_mode(path: &Path, content: &[u8], mode: u32) -> Result<()> {
    let new = path.with_added_extension("new");
    write_and_rename(&new, path, content, mode).map_err(|error| {
        // On a full disk it would keep the last of the space.
        let _ = std::fs::remove_file(&new);
        Error::from(error).at(format!("writing {}", path.display()))
    })
}

fn write_and_rename(new: &Path, path: &Path, content: &[u8], mode: u32) -> std::io::Result<()> {
    let mut file = File::options().write(true).create(true).truncate(true).mode(mode).open(new)?;
    file.write_all(content)?;
    file.sync_all()?;
    drop(file);
    std::fs::rename(new, path)?;
    match path.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => File::open(dir)?.sync_all(),
        _ => Ok(()),
    }
}
