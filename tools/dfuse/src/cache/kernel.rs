//! Invalidating what the kernel has cached.

use crate::base::{outage, sys};
use crate::cache::inodes::Inode;
use fuser::{INodeNo, Notifier};
use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::sync::{Arc, OnceLock, mpsc};

/// Logarithm of the smallest page.
const PAGE_SHIFT: u32 = 12;

/// The way to have the kernel forget; there is one from the start of the session on.
#[derive(Clone, Default)]
pub struct Kernel(Arc<OnceLock<Connection>>);

struct Connection {
    notifier: Notifier,
    /// The mount's `/dev/fuse`.
    device: OwnedFd,
}

impl Kernel {
    /// Notes the way.
    pub fn connect(&self, notifier: Notifier, device: OwnedFd) {
        let _ = self.0.set(Connection { notifier, device });
    }

    fn notifier(&self) -> Option<&Notifier> {
        self.0.get().map(|connection| &connection.notifier)
    }

    /// Has it forget an inode's attributes. That never waits.
    pub fn drop_attributes(&self, inode: &Inode) {
        inode.note_attribute_update();
        // Fails for what the kernel has forgotten already.
        let _ = self.notifier().map(|kernel| kernel.inval_inode(INodeNo(inode.number), -1, 0));
    }

    /// Has it forget an inode's attributes and pages. That waits for requests about them.
    pub fn drop_pages(&self, inode: &Inode) -> bool {
        inode.note_attribute_update();
        self.notifier().is_some_and(|kernel| kernel.inval_inode(INodeNo(inode.number), 0, 0).is_ok())
    }

    /// As [`Kernel::drop_pages`], of those with these bytes. Changed ones are written first.
    pub fn drop_range(&self, inode: &Inode, bytes: RangeInclusive<u64>) {
        inode.note_attribute_update();
        let (Some(kernel), Ok(start)) = (self.notifier(), i64::try_from(*bytes.start())) else { return };
        let end = i64::try_from(bytes.end().saturating_add(1)).unwrap_or(i64::MAX);
        let _ = kernel.inval_inode(INodeNo(inode.number), start, end - start);
    }

    /// Raises the size that it has of a file.
    pub fn extend(&self, inode: &Inode, size: u64) {
        inode.note_attribute_update();
        let Some(connection) = self.0.get() else { return };
        sys::raise_file_size(connection.device.as_fd(), inode.number, size);
        // Readahead would skip the empty page that this has left.
        self.drop_range(inode, size - 1..=size - 1);
    }

    /// Has it write back and forget the pages that a file has now, and waits for that; syncfs(2) need not wait on FUSE. `stored_bytes`
    /// is the file's size without them.
    ///
    /// The kernel goes through a range upwards, and would follow a program that appends for as long as that writes. So what may lie
    /// behind the stored size is taken from the top, in ranges that halve: it follows at most as far again as the program was ahead.
    pub fn write_back(&self, inode: &Inode, stored_bytes: u64) {
        let (Some(kernel), mut end) = (self.notifier(), i64::MAX) else { return };
        let behind = (PAGE_SHIFT..i64::BITS - 1)
            .rev()
            .filter_map(|shift| i64::try_from(stored_bytes).ok()?.checked_add(1 << shift));
        for start in behind.chain([0]) {
            let _ = kernel.inval_inode(INodeNo(inode.number), start, end - start);
            end = start;
        }
    }

    /// Has it look a name up again before the next use. That waits as [`Kernel::drop_name`] does, which older kernels need for it.
    pub fn expire_name(&self, parent: u64, name: &[u8]) {
        let expired = self.notifier().map(|kernel| kernel.expire_entry(INodeNo(parent), OsStr::from_bytes(name)));
        if matches!(expired, Some(Err(_))) {
            self.drop_name(parent, name);
        }
    }

    /// Has it forget all names, also missing ones, if it can (Linux 6.16). That never waits.
    pub fn drop_all_names(&self) {
        let _ = self.notifier().map(Notifier::inc_epoch);
    }

    /// Has it forget a name. That waits for calls that change the directory.
    pub fn drop_name(&self, parent: u64, name: &[u8]) {
        let _ = self.notifier().map(|kernel| kernel.inval_entry(INodeNo(parent), OsStr::from_bytes(name)));
    }
}

/// For work that waits for the kernel, which may have to wait for requests that the serving threads answer. Without a thread a reply
/// in it is dropped, which answers with an error.
pub fn in_thread(work: impl FnOnce() + Send + 'static) {
    let _ = std::thread::Builder::new().name("dfuse-invalidate".into()).spawn(outage::inherit(work));
}

/// As [`in_thread`], for work that must not be left out and whose waits are bounded.
pub fn in_thread_or_here(work: impl FnOnce() + Send + 'static) {
    let (give, take) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
    in_thread(move || take.into_iter().for_each(|work| work()));
    if let Err(mpsc::SendError(work)) = give.send(Box::new(work)) {
        work();
    }
}
