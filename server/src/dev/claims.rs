//! Space that `dev` systems of one user have claimed in a file system but may not have taken yet.
//!
//! Free space alone would let systems that run side by side each count on the same bytes. A system writes its claim into its directory
//! and then reads those of its neighbours, so of two that start together at least one sees the other. A claim is locked while it
//! counts: that of a killed system doesn't.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Start of the names of throw-away directories.
pub const PREFIX: &str = "daos-dev-";
const FILE: &str = "claim";

/// A claim, until it is dropped.
pub struct Claim {
    path: PathBuf,
    file: File,
}

impl Claim {
    /// Claims `bytes` for the system in `dir`, if they fit beside its neighbours' claims with a quarter to spare.
    pub fn take(dir: &Path, bytes: u64) -> Option<Claim> {
        let path = dir.join(FILE);
        let mut claim = Claim { file: File::create(&path).ok()?, path };
        claim.file.lock().ok()?;
        claim.file.write_all(&bytes.to_le_bytes()).ok()?;
        let needed = of_neighbours(dir).saturating_add(bytes).saturating_add(bytes / 4);
        (free_bytes(dir) > needed).then_some(claim)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        // If it stays, it is unlocked and doesn't count.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Free bytes in the file system of `dir`; 0 if that can't be found out.
pub fn free_bytes(dir: &Path) -> u64 {
    rustix::fs::statvfs(dir).map_or(0, |stat| stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// The throw-away directories of this user in `parent`.
pub fn own_directories(parent: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let is_own = |entry: &std::fs::DirEntry| {
        entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == rustix::process::geteuid().as_raw())
    };
    std::fs::read_dir(parent).into_iter().flatten().flatten().filter(is_own).map(|entry| entry.path())
}

fn of_neighbours(dir: &Path) -> u64 {
    let read = |neighbour: PathBuf| {
        let mut file = File::open(neighbour.join(FILE)).ok()?;
        let mut bytes = [0; 8];
        file.read_exact(&mut bytes).ok()?;
        file.try_lock_shared().is_err().then(|| u64::from_le_bytes(bytes))
    };
    let neighbours = dir.parent().into_iter().flat_map(own_directories).filter(|other| other != dir);
    neighbours.filter_map(read).fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a claim counts for the neighbours while it is held, and that of a killed system doesn't.
    #[test]
    fn claims_count_while_they_are_held() {
        let parent = tempfile::tempdir().unwrap();
        let [first, second] = ["1", "2"].map(|name| parent.path().join(format!("{PREFIX}{name}")));
        [&first, &second].into_iter().try_for_each(std::fs::create_dir).unwrap();
        let claim = Claim::take(&first, 1000).unwrap();
        assert!(Claim::take(&second, u64::MAX).is_none());
        assert_eq!([of_neighbours(&first), of_neighbours(&second)], [0, 1000]);
        claim.file.unlock().unwrap();
        assert_eq!(of_neighbours(&second), 0);
    }
}
