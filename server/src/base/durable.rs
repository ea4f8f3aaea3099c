//! Replacing a small file so that a crash at any moment leaves the old content or the new one, whole.

use daos_common::{Error, Result};
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

/// Replaces `path` by `content`: written beside it, synced, renamed over it, directory synced. Only its owner can read it, and that is
/// the directory's when root writes it: the server has to read what `daos_server ms restore` leaves.
///
/// # Errors
/// What the file system says, with the path. The old content is still there then.
pub fn replace(path: &Path, content: &[u8]) -> Result<()> {
    let directory = path.parent().filter(|_| rustix::process::geteuid().is_root()).and_then(|dir| dir.metadata().ok());
    replace_for(directory.map(|directory| directory.uid()), path, content)
}

/// As [`replace`], for a file that only the user of this process may read.
///
/// # Errors
/// As [`replace`].
pub fn replace_private(path: &Path, content: &[u8]) -> Result<()> {
    // The directory may be shared, and anybody may have put something under that name.
    let _ = std::fs::remove_file(path.with_added_extension("new"));
    replace_for(None, path, content)
}

fn replace_for(owner: Option<u32>, path: &Path, content: &[u8]) -> Result<()> {
    let new = path.with_added_extension("new");
    // What is left of an earlier attempt would keep its mode, and a link would lead elsewhere.
    if new.is_file() || new.is_symlink() {
        let _ = std::fs::remove_file(&new);
    }
    write_and_rename(&new, path, content, owner).map_err(|error| {
        // On a full disk it would keep the last of the space.
        let _ = std::fs::remove_file(&new);
        Error::from(error).at(format!("writing {}", path.display()))
    })
}

fn write_and_rename(new: &Path, path: &Path, content: &[u8], owner: Option<u32>) -> std::io::Result<()> {
    let mut options = File::options();
    let mut file =
        options.write(true).create(true).truncate(true).mode(0o600).custom_flags(libc::O_NOFOLLOW).open(new)?;
    // Root in a container or on NFS may lack the right; the file is then its own, as any other.
    let _ = fchown(&file, owner, None);
    file.write_all(content)?;
    file.sync_all()?;
    drop(file);
    std::fs::rename(new, path)?;
    match path.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => File::open(dir)?.sync_all(),
        _ => Ok(()),
    }
}
