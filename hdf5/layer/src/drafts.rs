//! A new file is made under a hidden name, and gets its own by one rename once it is complete. So nobody opens a half-made file, and a
//! creation that is refused or killed leaves what was at the path.

use crate::entries::{self, Entry, Origin, c_path};
use crate::errors;
use crate::hdf5;
use crate::random::random_number;
use crate::types::DEFAULT;
use std::ffi::c_uint;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The entry of a file that is being created.
pub struct Draft {
    pub hidden: PathBuf,
    /// Where it belongs; no symbolic link.
    pub path: PathBuf,
}

impl Draft {
    /// Fails if the directory can't be written: the connector's error would not say so.
    pub fn beside(path: PathBuf) -> io::Result<Draft> {
        let directory = c_path(path.parent().unwrap_or(&path));
        // SAFETY: a string.
        if unsafe { libc::faccessat(libc::AT_FDCWD, directory.as_ptr(), libc::W_OK, libc::AT_EACCESS) } != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Draft { hidden: hidden_beside(&path), path })
    }

    /// Gives it its name, unless that is taken.
    pub fn publish(&self) -> io::Result<()> {
        stamp(&self.hidden, &self.path);
        match rename(&self.hidden, &self.path, libc::RENAME_NOREPLACE) {
            Err(error) if is_unsupported(&error) => {}
            other => return other,
        }
        match fs::hard_link(&self.hidden, &self.path) {
            Ok(()) => {
                remove(&self.hidden);
                Ok(())
            }
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(error),
            // Without hard links, two creators can both succeed.
            Err(_) if fs::symlink_metadata(&self.path).is_err() => fs::rename(&self.hidden, &self.path),
            Err(_) => Err(io::Error::from_raw_os_error(libc::EEXIST)),
        }
    }

    /// Puts it in the place of what is there, whose container goes if it was made with that entry and has no other.
    pub fn replace(&self) -> io::Result<()> {
        let is_only_name = |entry: &Entry| matches!(entry.origin(), Origin::Creator) && entry.links == 1;
        let (old, has_container) = loop {
            let old = match fs::metadata(&self.path) {
                Err(error) if error.kind() == ErrorKind::NotFound => match self.publish() {
                    Err(error) if error.kind() == ErrorKind::AlreadyExists && self.path.exists() => continue,
                    other => return other,
                },
                other => other?,
            };
            break (old, Entry::at(&self.path).ok().flatten().is_some_and(|it| is_only_name(&it)));
        };
        self.inherit_from(&old);
        stamp(&self.hidden, &self.path);
        let aside = self.exchange()?;
        // Another creator or a hard link may have come in between. Native bytes over an entry are no reason to destroy what it names.
        let is_unchanged = |found: fs::Metadata| found.ino() == old.ino() && found.nlink() == 1 && found.len() == 0;
        if has_container && fs::metadata(&aside).is_ok_and(is_unchanged) && is_last_name(&aside) {
            destroy_container(&aside);
        }
        remove(&aside);
        Ok(())
    }

    /// Removes what there is of it. It must not be open.
    pub fn discard(&self) {
        if self.hidden.exists() {
            destroy_container(&self.hidden);
            remove(&self.hidden);
        }
    }

    /// Where the old file is afterwards.
    fn exchange(&self) -> io::Result<PathBuf> {
        match rename(&self.hidden, &self.path, libc::RENAME_EXCHANGE) {
            Err(error) if is_unsupported(&error) => {}
            other => return other.map(|()| self.hidden.clone()),
        }
        let aside = hidden_beside(&self.path);
        let is_linked = fs::hard_link(&self.path, &aside).is_ok();
        fs::rename(&self.hidden, &self.path).inspect_err(|_| _ = is_linked.then(|| remove(&aside))).map(|()| aside)
    }

    /// A native file that is truncated keeps all these. Only root can keep another's ownership.
    fn inherit_from(&self, old: &fs::Metadata) {
        entries::copy_attributes(&self.path, &self.hidden);
        _ = std::os::unix::fs::chown(&self.hidden, None, Some(old.gid()));
        _ = std::os::unix::fs::chown(&self.hidden, Some(old.uid()), None);
        if let Err(error) = fs::set_permissions(&self.hidden, old.permissions()) {
            errors::warn(&format!("{:?} doesn't keep its permissions: {error}", self.path));
        }
    }
}

fn hidden_beside(path: &Path) -> PathBuf {
    path.with_file_name(format!(".daos_hdf5-{:x}", random_number()))
}

fn stamp(hidden: &Path, path: &Path) {
    if let Ok(Some(entry)) = Entry::at(hidden) {
        entry.stamp_for(&Origin::Creator, path);
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported)
}

fn rename(from: &Path, to: &Path, flags: c_uint) -> io::Result<()> {
    // SAFETY: two strings.
    match unsafe { libc::renameat2(libc::AT_FDCWD, c_path(from).as_ptr(), libc::AT_FDCWD, c_path(to).as_ptr(), flags) }
    {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Replaces an entry by a copy, and tells whether the entry has gone with that. A `link` that found it by its old name may be under way,
/// and only fails once it has no name at all.
fn is_last_name(entry: &Path) -> bool {
    let Ok(old) = fs::File::options().read(true).custom_flags(libc::O_PATH).open(entry) else { return false };
    // NFS renames a file that is removed while it is open, so its count tells nothing.
    if is_on_nfs(&old) {
        return true;
    }
    let copy = hidden_beside(entry);
    let is_replaced =
        entries::copy_link(entry, &copy).and_then(|()| fs::rename(&copy, entry)).inspect_err(|_| remove(&copy));
    is_replaced.is_ok() && !old.metadata().is_ok_and(|about| about.nlink() > 0)
}

fn is_on_nfs(file: &fs::File) -> bool {
    // SAFETY: plain data, which the call fills in.
    unsafe {
        let mut about: libc::statfs = std::mem::zeroed();
        libc::fstatfs(file.as_raw_fd(), &raw mut about) == 0 && about.f_type == libc::NFS_SUPER_MAGIC
    }
}

/// The connector leaves the entry if its container is gone already.
fn destroy_container(entry: &Path) {
    // SAFETY: a string; HDF5 checks IDs.
    errors::silently(|| unsafe { hdf5::H5Fdelete(c_path(entry).as_ptr(), DEFAULT) });
}

fn remove(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && error.kind() != ErrorKind::NotFound
    {
        errors::warn(&format!("{path:?} is left over: {error}"));
    }
}
