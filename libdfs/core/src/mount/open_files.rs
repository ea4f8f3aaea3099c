//! Open files outlive their last name.
//!
//! When a mount removes or replaces the last name of a file that it holds ([`Dfs::hold`]), the file becomes an *orphan*: its attributes
//! move to a shared inode with a link count of 0 ([`crate::inode::links`]), where every call on the open file finds them. The last holder
//! destroys it. Another mount's removal destroys the file at once ([`crate::ops::removed`]). A process that dies with an orphan leaves
//! objects without a name, which the checker removes.
//!
//! Cost: a lock for each opening and closing. Removing an open file takes one round trip more, and two when it is closed.

use super::dfs::Dfs;
use super::transact::in_container;
use crate::errno::Result;
use crate::layout::entry;
use crate::layout::entry::SHARED_INODE;
use daos_api::{ContRef, Object, ObjectMode};
use daos_common::ObjectId;
use rustc_hash::FxHashMap;
use std::sync::RwLock;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};

/// Says whether other processes that count as this client have a file open. They have to destroy its orphan, by
/// [`Dfs::destroy_orphan`].
pub type HeldElsewhere = fn(ObjectId) -> bool;

/// The open files of a mount.
#[derive(Debug)]
pub(crate) struct Held {
    cont: ContRef,
    files: Mutex<FxHashMap<ObjectId, File>>,
    removal_ended: Condvar,
    /// Read-locked by each removal of a file that isn't known yet, so that a new holder can wait for them.
    blind_removals: RwLock<()>,
    /// A forked child does without that lock: it may have inherited it taken.
    process: u32,
    elsewhere: OnceLock<HeldElsewhere>,
}

#[derive(Default, Debug)]
struct File {
    holders: usize,
    /// Removals under way that found it closed: it can't be opened until they have ended.
    removals: usize,
    orphan: Option<Orphan>,
}

#[derive(Clone, Copy, Debug)]
struct Orphan {
    shared: ObjectId,
    /// A forked child leaves it to its parent.
    process: u32,
}

/// Keeps a file's data until it is dropped.
#[derive(Debug)]
pub struct Hold {
    table: Arc<Held>,
    file: ObjectId,
}

/// The removal of a file's last name, from its decision until it is committed or given up.
pub(crate) enum Removal {
    /// Nobody has the file open, and nobody can open it meanwhile.
    Closed(Arc<Held>, ObjectId),
    /// It is open here, and stays so meanwhile.
    Open(Hold),
    /// Another process has it open.
    OpenElsewhere,
}

impl Held {
    /// Runs the removal of a file that isn't known, which has to spare those that are held; `None` if they are many, or not all known here.
    pub fn blind_removal<T>(&self, remove: impl FnOnce(&[ObjectId]) -> T) -> Option<T> {
        const SPARED_MAX: usize = 64;
        let _no_new_holds = self
            .blind_removals
            .try_read()
            .ok()
            .filter(|_| self.elsewhere.get().is_none() && self.process == std::process::id())?;
        let held: Vec<ObjectId> = self.files().keys().copied().take(SPARED_MAX + 1).collect();
        (held.len() <= SPARED_MAX).then(|| remove(&held))
    }

    pub fn new(cont: ContRef) -> Arc<Held> {
        Arc::new(Held {
            cont,
            files: Mutex::default(),
            removal_ended: Condvar::new(),
            blind_removals: RwLock::new(()),
            process: std::process::id(),
            elsewhere: OnceLock::new(),
        })
    }

    /// Decides whether a file outlives the removal of its last name.
    pub fn begin_removal(self: &Arc<Held>, file: ObjectId) -> Removal {
        if self.elsewhere.get().is_some_and(|is_open| is_open(file)) {
            return Removal::OpenElsewhere;
        }
        let mut files = self.files();
        let state = files.entry(file).or_default();
        if state.holders == 0 {
            state.removals += 1;
            return Removal::Closed(self.clone(), file);
        }
        assert_eq!(state.removals, 0, "nobody gets a hold while a removal counts on there being none");
        state.holders += 1;
        Removal::Open(Hold { table: self.clone(), file })
    }

    /// Destroys all orphans: the mount ends, though some of its files were never closed.
    pub fn destroy_orphans(&self) {
        let orphans: Vec<_> =
            self.files().iter_mut().filter_map(|(file, state)| Some((*file, state.orphan.take()?))).collect();
        orphans.into_iter().for_each(|(file, orphan)| self.destroy(file, orphan));
    }

    fn destroy(&self, file: ObjectId, orphan: Orphan) {
        if orphan.process == std::process::id() {
            // Closing has no way to fail. What is left is the checker's to remove.
            let _ = destroy(self.cont, file, orphan.shared);
        }
    }

    /// Changes a file's state, and forgets it when nobody needs it; its orphan, if that is to be destroyed now.
    fn leave(&self, file: ObjectId, change: impl FnOnce(&mut File)) -> Option<Orphan> {
        let mut files = self.files();
        let state = files.get_mut(&file).expect("a file is known while it is held or being removed");
        change(state);
        if state.holders + state.removals == 0 { files.remove(&file)?.orphan } else { None }
    }

    fn files(&self) -> MutexGuard<'_, FxHashMap<ObjectId, File>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hold {
    /// Notes that the file has no name: the last holder destroys it, unless it has got one again.
    pub fn mark_orphan(&self, dfs: &Dfs) {
        let orphan = Orphan { shared: dfs.shared_inode_oid(self.file), process: std::process::id() };
        self.table.files().entry(self.file).or_default().orphan = Some(orphan);
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if let Some(orphan) = self.table.leave(self.file, |state| state.holders = one_less(state.holders)) {
            self.table.destroy(self.file, orphan);
        }
    }
}

impl Drop for Removal {
    fn drop(&mut self) {
        if let Removal::Closed(table, file) = self {
            table.leave(*file, |state| state.removals = one_less(state.removals));
            table.removal_ended.notify_all();
        }
    }
}

impl Dfs {
    /// Keeps a file's data when this mount removes its last name. Waits for a removal that has decided otherwise.
    pub fn hold(&self, file: ObjectId) -> Hold {
        let is_being_removed =
            |files: &mut FxHashMap<ObjectId, File>| files.get(&file).is_some_and(|it| it.removals > 0);
        let files = self.held.removal_ended.wait_while(self.held.files(), is_being_removed);
        files.unwrap_or_else(PoisonError::into_inner).entry(file).or_default().holders += 1;
        // After the count: removals that begin from now on spare the file, and earlier ones are waited for.
        if self.held.blind_removals.try_write().is_err() && self.held.process == std::process::id() {
            drop(self.held.blind_removals.write());
        }
        Hold { table: self.held.clone(), file }
    }

    /// Has removals also ask whether other processes have the file open.
    pub fn share_open_files(&self, is_open: HeldElsewhere) {
        self.held.elsewhere.get_or_init(|| is_open);
    }

    /// Destroys a file if it is an orphan.
    ///
    /// # Errors
    /// What the transaction gives.
    pub fn destroy_orphan(&self, file: ObjectId) -> Result<()> {
        destroy(self.cont, file, self.shared_inode_oid(file))
    }
}

fn one_less(count: usize) -> usize {
    count.checked_sub(1).expect("each hold and each removal ends once")
}

fn destroy(cont: ContRef, file: ObjectId, shared: ObjectId) -> Result<()> {
    let open = |oid| Object::open(cont, oid, ObjectMode::ReadWrite);
    let (file, shared) = (Object::open_file(cont, file, ObjectMode::ReadWrite)?, open(shared)?);
    in_container(cont, daos_api::TxMode::ReadWrite, |tx| {
        if entry::fetch(&shared, tx, SHARED_INODE)?.is_some_and(|inode| inode.links() == 0) {
            shared.punch(tx, 0)?;
            file.punch(tx, 0)?;
        }
        Ok(())
    })
}
