//! `--enable-wb-cache`: which changes of names and attributes are deferred ([`daos_dfs::ops::deferred`]), and who hears of a loss.
//!
//! A new file is committed by its close at the latest. The kernel caches nothing of an entry that has a deferred change, so it asks before
//! the next use, and that request commits. Three requests that come with nearly every change are answered from memory instead: for the
//! attributes of the directory, for those of a new file that is still empty, and for `security.capability`.

use crate::base::log::log;
use crate::base::sync::locked;
use crate::cache::inodes::{DeferredChange, Inode};
use crate::cache::kernel::Kernel;
use crate::ops::tree::{self, Tree};
use crate::ops::write_back::{WriteBack, note_lost_writes};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Time;
use daos_dfs::layout::location::Location;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::attr::{self, Stat};
use daos_dfs::ops::deferred::{self, Loss, Report};
use daos_dfs::ops::removed;
use daos_dfs::ops::setattr::Change;
use std::sync::{Arc, OnceLock, Weak};

/// A larger file is removed at once: it may be on every target, and its space may be needed.
const UNLINKED_MAX_BYTES: u64 = 16 << 20;

/// The calls of a mount that may be deferred.
pub struct Deferring<'a> {
    pub tree: &'a Tree,
    pub write_back: &'a WriteBack,
}

/// Who hears of the loss of a change.
struct Listeners {
    kernel: Kernel,
    name: Vec<u8>,
    directory: Weak<Inode>,
    /// Of a new file, it is set just after the change is deferred.
    inode: Arc<OnceLock<Weak<Inode>>>,
}

impl Deferring<'_> {
    /// Creates a file for an open with these `O_*` flags. The kernel gets a reference. `None`: the caller has to create it.
    pub fn create(&self, parent: &Arc<Inode>, name: &[u8], mode: u32, flags: i32, owner: Ids) -> Option<Arc<Inode>> {
        let volume = &parent.volume;
        self.write_back.defer(volume, || {
            if flags & libc::O_ACCMODE == libc::O_RDONLY
                || flags & (libc::O_DSYNC | libc::O_DIRECT | libc::O_APPEND) != 0
            {
                return None;
            }
            let (mode, owner) = tree::inherited(parent, libc::S_IFREG | (mode & !libc::S_IFMT), owner);
            let created = Arc::new(OnceLock::new());
            let report = self.report(Some(parent), name, created.clone());
            let (node, inode) = changing_names(parent, || {
                deferred::create(&volume.dfs, &volume.deferred, &parent.node, name, mode, owner, report)
            })?;
            let inode = self.tree.inodes.remember(volume, parent.route(), node, attr::of_new(&volume.dfs, &inode));
            created.get_or_init(|| Arc::downgrade(&inode));
            Some(inode)
        })
    }

    /// Changes attributes; what they are afterwards. `None`: the caller has to change them.
    pub fn change(&self, inode: &Arc<Inode>, change: Change) -> Option<Stat> {
        let volume = &inode.volume;
        self.write_back.defer(volume, || {
            inode.pending.check_created().ok()?;
            // The kernel doesn't lock a directory that is being renamed within its parent.
            let _no_renames = inode.is_directory().then(|| volume.renames.try_write()).transpose().ok()?;
            let Location { parent, name } = inode.node.location();
            let report = self.report(
                self.tree.inodes.find(inode, parent).as_ref(),
                &name,
                Arc::new(Arc::downgrade(inode).into()),
            );
            let stat = deferred::change_attributes(&volume.dfs, &volume.deferred, &inode.node, change, report)?;
            inode.known().stat = stat.clone();
            Some(stat)
        })
    }

    /// Removes the name of anything but a directory.
    ///
    /// # Errors
    /// As [`Tree::remove`].
    pub fn unlink(&self, parent: &Arc<Inode>, name: &[u8]) -> Result<()> {
        tree::check_changeable(parent, name)?;
        let volume = &parent.volume;
        let agrees = |oid| {
            self.tree.may_lose_name(parent, oid);
            self.tree.inodes.find(parent, oid).is_some_and(|inode| {
                let known = inode.known();
                known.opens == 0 && known.stat.size <= UNLINKED_MAX_BYTES
            })
        };
        let removed = self.write_back.defer(volume, || {
            let report = self.report(Some(parent), name, Arc::new(Weak::new().into()));
            changing_names(parent, || {
                deferred::unlink(&volume.dfs, &volume.deferred, Location::new(parent.node.oid, name), agrees, report)
            })
        });
        let Some(oid) = removed else { return self.tree.remove(parent, name, false) };
        self.tree.note_removed(parent, oid);
        Ok(())
    }

    /// Removes a directory, in one commit with what is deferred.
    ///
    /// # Errors
    /// As [`Tree::remove`].
    pub fn remove_directory(&self, parent: &Inode, name: &[u8]) -> Result<()> {
        tree::check_changeable(parent, name)?;
        let volume = &parent.volume;
        let removed = self.write_back.defer(volume, || {
            let announce = |oid| self.tree.may_lose_name(parent, oid);
            deferred::remove_directory(&volume.dfs, &volume.deferred, Location::new(parent.node.oid, name), announce)
                .transpose()
        });
        let Some(oid) = removed.transpose()? else { return self.tree.remove(parent, name, true) };
        self.tree.note_removed(parent, oid);
        Ok(())
    }

    fn report(&self, directory: Option<&Arc<Inode>>, name: &[u8], inode: Arc<OnceLock<Weak<Inode>>>) -> Report {
        let directory = directory.map(Arc::downgrade).unwrap_or_default();
        let listeners = Listeners { kernel: self.tree.kernel.clone(), name: name.to_vec(), directory, inode };
        Box::new(move |loss, error| listeners.tell(loss, error))
    }
}

impl Listeners {
    fn tell(&self, loss: Loss, error: Errno) {
        let inode = self.inode.wait().upgrade();
        let what = match loss {
            Loss::Data => return inode.iter().for_each(|inode| note_lost_writes(&self.kernel, inode, error)),
            Loss::File => "creation",
            Loss::Attributes => "change of attributes",
            Loss::Removal => "removal",
        };
        let place = self.directory.upgrade().map_or_else(String::new, |it| {
            format!(" in directory \"{}\" (inode {})", it.node.location().name.escape_ascii(), it.shown_number)
        });
        log!(
            "the deferred {what} of \"{}\"{place} has failed: {}",
            self.name.escape_ascii(),
            std::io::Error::from_raw_os_error(error.0)
        );
        if let Some(inode) = inode.as_ref().filter(|_| loss == Loss::File) {
            *locked(&inode.pending.not_created) = Some(error);
            inode.pending.count_failure(error);
            removed::doubt(&inode.node);
        }
        for affected in inode.into_iter().chain(self.directory.upgrade()) {
            *locked(&affected.pending.lost_change) = Some(error);
            affected.known().deferred_change = None;
            self.kernel.drop_attributes(&affected);
        }
    }
}

/// Has a directory show new times if `defer` succeeds.
fn changing_names<T>(directory: &Inode, defer: impl FnOnce() -> Option<T>) -> Option<T> {
    let mut known = directory.known();
    // Before the change, whose commit or loss may follow at once.
    let change = DeferredChange { after: known.stat.object_epoch, time: Time::now().max(known.stat.ctime.next()) };
    known.deferred_change = Some(change);
    drop(known);
    defer().or_else(|| {
        directory.volume.commit_deferred();
        directory.known().deferred_change = None;
        None
    })
}
