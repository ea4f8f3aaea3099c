//! Open files and directories, by the handle numbers that the kernel has.

use crate::base::sync::locked;
use crate::cache::inodes::Inode;
use crate::cache::readahead::Stream;
use crate::container::claims::Claim;
use crate::container::snapshot_list::Shown;
use crate::file::appends::Appends;
use crate::file::lease::Role;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::open_files::Hold;
use daos_dfs::ops::listing::Listing;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// The kernel's flag of an open for execve(2).
const FMODE_EXEC: i32 = 0x20;

/// One opening of a file or directory.
pub struct Handle {
    /// Keeps a file's data if this mount removes it. Dropped before the container.
    pub hold: Option<Hold>,
    /// Keeps it readable if another client does.
    _claim: Option<Claim>,
    /// Where a directory's reader is.
    pub listing: Mutex<Listing>,
    /// What a reader of `.snap` goes through.
    pub snapshots: Mutex<Option<Shown>>,
    /// What is open.
    pub inode: Arc<Inode>,
    /// It was opened for writing.
    pub is_writable: bool,
    /// It was opened after the lease of a lock on the file had run out.
    pub is_reopened: bool,
    /// Failures of gathered writes for which one of its writes has failed, or that were before it.
    pub failures_at_write: AtomicU64,
    /// The same for a rename or link of its file.
    pub failures_at_rename: AtomicU64,
    /// The same for its fsyncs. Only those are certain to have reached the program.
    pub failures_told: AtomicU64,
    /// Locked while a write that may be an append is looked at.
    pub appends: Mutex<Appends>,
    /// Its readahead.
    pub stream: Mutex<Stream>,
    is_executed: bool,
    role: Mutex<Role>,
}

impl Handle {
    /// Opens an inode with these `O_*` flags.
    pub fn new(inode: Arc<Inode>, flags: i32) -> Handle {
        let hold = (!inode.is_directory()).then(|| inode.volume.dfs.hold(inode.node.oid));
        inode.known().opens += 1;
        inode.leases.opened();
        let is_writable = flags & libc::O_ACCMODE != libc::O_RDONLY;
        let (listing, snapshots) = Default::default();
        let is_reopened = inode.may_have_lost_locks();
        let failures = inode.pending.failures();
        Handle {
            hold,
            _claim: inode.claim(),
            listing,
            snapshots,
            inode,
            is_writable,
            is_reopened,
            failures_at_write: failures.into(),
            failures_at_rename: failures.into(),
            failures_told: failures.into(),
            appends: Mutex::default(),
            stream: Mutex::default(),
            is_executed: flags & FMODE_EXEC != 0,
            role: Mutex::new(Role::Watcher),
        }
    }

    /// What it has to do with leases.
    pub fn role(&self) -> Role {
        *locked(&self.role)
    }

    /// Gives it another role, unless it is mapped; the one that it had.
    pub fn take_role(&self, wanted: Role) -> Role {
        let mut role = locked(&self.role);
        let before = *role;
        if before != wanted && before != Role::Mapper {
            *role = wanted;
            self.inode.leases.change_role(before, wanted);
        }
        before
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.inode.known().opens -= 1;
        self.inode.leases.closed(self.role());
    }
}

/// All handles.
#[derive(Default)]
pub struct Handles {
    open: Mutex<HashMap<u64, Arc<Handle>>>,
    last: AtomicU64,
}

impl Handles {
    /// Gives a handle its number, which is never 0.
    pub fn insert(&self, handle: Handle) -> u64 {
        let number = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        locked(&self.open).insert(number, Arc::new(handle));
        number
    }

    /// The handle of a number.
    ///
    /// # Errors
    /// EBADF.
    pub fn get(&self, number: u64) -> Result<Arc<Handle>> {
        locked(&self.open).get(&number).cloned().ok_or(Errno(libc::EBADF))
    }

    /// Takes a handle out; it is closed when it is dropped.
    pub fn remove(&self, number: u64) -> Option<Arc<Handle>> {
        locked(&self.open).remove(&number)
    }

    /// Those that were opened for writing.
    pub fn writable(&self) -> Vec<Arc<Handle>> {
        locked(&self.open).values().filter(|handle| handle.is_writable).cloned().collect()
    }

    /// The files that are open for writing, or mapped since they were.
    pub fn written(&self) -> Vec<Arc<Inode>> {
        locked(&self.open).values().filter(|handle| handle.is_writable).map(|handle| handle.inode.clone()).collect()
    }

    /// Whether a program runs from a file. Looks at all handles.
    pub fn is_executed(&self, inode: &Inode) -> bool {
        locked(&self.open).values().any(|handle| handle.is_executed && handle.inode.number == inode.number)
    }

    /// How many there are.
    pub fn count(&self) -> u64 {
        locked(&self.open).len() as u64
    }
}
