//! The directory of a test system, with its logs and mounts.

use crate::process::text;
use rustix::io::Errno;
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change};
use rustix::thread::{UnshareFlags, unshare_unsafe};
use std::ffi::CString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Lines of each log that a failed test shows.
const LOG_LINES: usize = 30;

/// A directory that is removed when this drops, after all that is mounted below it.
pub struct Directory {
    path: PathBuf,
    _temporary: Option<TempDir>,
}

impl Directory {
    /// A new one for device files. Not in /tmp, which is a tmpfs on many hosts.
    pub fn on_disk() -> Directory {
        Directory::below("/var/tmp")
    }

    /// A new one that never waits for a disk that other tests keep busy.
    pub fn in_memory() -> Directory {
        Directory::below("/dev/shm")
    }

    /// One that exists, and whose files are kept.
    pub fn kept(path: &Path) -> Directory {
        Directory { path: path.to_owned(), _temporary: None }
    }

    fn below(parent: &str) -> Directory {
        let temporary = tempfile::Builder::new().prefix("daos").tempdir_in(parent).expect("a temporary directory");
        Directory { path: temporary.path().canonicalize().expect("it exists"), _temporary: Some(temporary) }
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The last lines of each `*.log` and `*.out`, here and in `log`.
    pub fn logs(&self, lines_max: usize) -> String {
        let entries = [self.path.clone(), self.path.join("log")].into_iter().flat_map(fs::read_dir).flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.retain(|file| file.extension().is_some_and(|it| it == "log" || it == "out"));
        files.sort();
        let tail = |file: &PathBuf| {
            let log = text(&fs::read(file).unwrap_or_default());
            let lines: Vec<&str> = log.lines().collect();
            format!("--- {}\n{}\n", file.display(), lines[lines.len().saturating_sub(lines_max)..].join("\n"))
        };
        files.iter().map(tail).collect()
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.logs(LOG_LINES).lines().for_each(|line| eprintln!("{line:.300}"));
        }
        unmount_all(|point, _| point.starts_with(&self.path));
    }
}

/// Mounts an empty tmpfs, as root.
pub fn mount_tmpfs(point: &Path, options: &str) {
    fs::create_dir_all(point).expect("a directory");
    let options = CString::new(options).expect("no NUL");
    mount("tmpfs", point, "tmpfs", MountFlags::empty(), options.as_c_str()).expect("a tmpfs is mounted");
}

/// Detaches what is mounted there, if anything. An ordinary user can do that with their FUSE mounts.
pub fn unmount(point: &Path) {
    if rustix::mount::unmount(point, UnmountFlags::DETACH) == Err(Errno::PERM) {
        let _ = Command::new("fusermount3").arg("-uqz").arg(point).status();
    }
}

/// Gives this thread and its children a mount namespace. It lacks the dfuse mounts of other tests: a copy would keep their dfuse
/// running, and its container open, after they have unmounted it.
///
/// # Errors
/// `EPERM` for an ordinary user; `EINVAL` in a chroot whose root is no mount point.
pub fn enter_mount_namespace() -> std::io::Result<()> {
    // SAFETY: the table of descriptors stays shared.
    unsafe { unshare_unsafe(UnshareFlags::NEWNS) }?;
    // Not private: a user namespace can't detach what it has inherited, but so it gets the host's unmounts.
    mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
    unmount_all(|_, kind| kind == "fuse.daos");
    Ok(())
}

/// Detaches mounts by their mount point and type, the newest first.
fn unmount_all(is_meant: impl Fn(&Path, &str) -> bool) {
    for line in text(&fs::read("/proc/thread-self/mounts").unwrap_or_default()).lines().rev() {
        if let [_, point, kind, ..] = line.split(' ').collect::<Vec<_>>()[..]
            && is_meant(Path::new(point), kind)
        {
            unmount(Path::new(point));
        }
    }
}
