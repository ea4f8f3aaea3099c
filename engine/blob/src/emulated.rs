//! Emulated disks, on which a simulation runs devices, blobs and rings without threads or kernel I/O.
//!
//! A request of a [`crate::Ring`] is carried out after the disk's latency, on the ring's timer. While the disk is stalled it stays
//! pending, also if nobody waits for it any more. Blocking calls take no time, and fail with `TimedOut` on a stalled disk.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A disk and its faults.
pub trait Disk: Send + Sync {
    /// Its size.
    fn bytes(&self) -> u64;
    /// How long the next request takes.
    fn latency(&self, is_durable: bool) -> Duration;
    /// Whether it answers no request just now.
    fn is_stalled(&self) -> bool;
    /// Reads whole blocks.
    ///
    /// # Errors
    /// The injected fault.
    fn read(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
    /// Writes whole blocks.
    ///
    /// # Errors
    /// The injected fault.
    fn write(&self, offset: u64, data: &[u8], is_durable: bool) -> io::Result<()>;
    /// Makes all earlier writes durable.
    ///
    /// # Errors
    /// The injected fault.
    fn flush(&self) -> io::Result<()>;
}

thread_local! {
    static DISKS: RefCell<BTreeMap<PathBuf, Option<Arc<dyn Disk>>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Has `path` open as `disk` on this thread; `None`: unplugged. An open disk that no path leads to any more fails all requests.
pub fn attach(path: &Path, disk: Option<Arc<dyn Disk>>) {
    DISKS.with_borrow_mut(|disks| disks.insert(path.to_owned(), disk));
}

/// Whether [`attach`] was called for a path on this thread.
pub fn is_emulated(path: &Path) -> bool {
    DISKS.with_borrow(|disks| disks.contains_key(path))
}

/// An open emulated disk.
pub(crate) struct Handle {
    pub(crate) disk: Arc<dyn Disk>,
    path: PathBuf,
}

impl Handle {
    pub(crate) fn open(path: &Path) -> io::Result<Handle> {
        let disk = DISKS.with_borrow(|disks| disks.get(path).cloned().flatten());
        Ok(Handle { disk: disk.ok_or_else(|| io::Error::from_raw_os_error(libc::ENOENT))?, path: path.to_owned() })
    }

    pub(crate) fn is_at(&self, path: &Path) -> bool {
        DISKS.with_borrow(|disks| disks.get(path).into_iter().flatten().any(|disk| Arc::ptr_eq(disk, &self.disk)))
    }

    fn is_plugged(&self) -> bool {
        self.is_at(&self.path)
            || DISKS.with_borrow(|disks| disks.values().flatten().any(|disk| Arc::ptr_eq(disk, &self.disk)))
    }

    /// Unplugging a disk ends its pending requests.
    pub(crate) fn is_stalled(&self) -> bool {
        self.disk.is_stalled() && self.is_plugged()
    }

    /// The disk, if it answers now.
    pub(crate) fn ready(&self) -> io::Result<&dyn Disk> {
        if !self.is_plugged() {
            return Err(io::Error::from_raw_os_error(libc::ENODEV));
        }
        if self.disk.is_stalled() {
            return Err(io::Error::from_raw_os_error(libc::ETIMEDOUT));
        }
        Ok(&*self.disk)
    }
}
