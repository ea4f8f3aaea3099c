//! What the users of this crate differ in.

use crate::entry::Entry;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::dfs::{Dfs, Ids};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Akey of the records of `daos_s3`.
pub const S3_AKEY: &[u8] = b"x:user.s3";
/// Akey of the records of libds3.
pub const RGW_AKEY: &[u8] = b"x:rgw_entry";
/// How often something is begun anew because another client has changed what it was based on.
pub const ATTEMPTS_MAX: usize = 1000;

/// How a store keeps its objects.
pub struct Layout {
    /// Akey of the xattr with what the store knows of an entry, its *record*.
    pub record_akey: Option<&'static [u8]>,
    /// Permissions of new directories.
    pub directory_mode: u32,
    /// Symlinks to directories are followed, and a container link counts as the entry that carries it. Else neither is a directory or
    /// an object, and [`Store::may`] is asked about each directory on a path.
    pub follows_links: bool,
    /// A directory without objects is a common prefix, which saves searching it.
    pub lists_empty_directories: bool,
}

/// A mounted container as one user of one store sees it.
pub trait Store {
    /// The mount.
    fn dfs(&self) -> &Dfs;

    /// The layout.
    fn layout(&self) -> &Layout;

    /// Whether a file or directory with this path, the latter with a slash at its end, is listed. It is asked about prefixes, too.
    fn is_listed(&self, _key: &[u8]) -> bool {
        true
    }

    /// Whether a directory is *implicit*: there only for the objects below it, and to be pruned with the last.
    fn is_implicit(&self, _inode: &Inode, _record: Option<&[u8]>) -> bool {
        false
    }

    /// The record of a new implicit directory.
    fn implicit_record(&self) -> Option<Vec<u8>> {
        None
    }

    /// How many names lead from the container's root to the store's top, which is never pruned.
    fn top_depth(&self) -> usize {
        0
    }

    /// Who new entries belong to.
    fn owner(&self) -> Ids {
        Ids::of_process()
    }

    /// Whether the user has `R_OK` or `X_OK` on an entry.
    fn may(&self, _access: i32, _entry: &Entry) -> bool {
        true
    }
}

/// `None` for what isn't there, or is no directory where one is needed.
///
/// # Errors
/// All but ENOENT and ENOTDIR.
pub fn existing<T>(found: Result<T>) -> Result<Option<T>> {
    match found {
        Err(Errno(libc::ENOENT | libc::ENOTDIR)) => Ok(None),
        found => found.map(Some),
    }
}

/// Locks a mutex whose contents are valid at every step, also after a panic.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
