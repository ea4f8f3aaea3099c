//! Read-only views of a container, at a snapshot or as its snapshot directory, and the name that is reserved for them.

use crate::base::sync::locked;
use crate::cache::inodes::Inode;
use crate::container::volume::Volume;
use daos_api::NO_TX;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

/// Name of the snapshot directory.
pub const DIRECTORY: &[u8] = b".snap";

/// The views that the kernel has inodes of, by the id of the live volume and the epoch; `EPOCH_MAX` for `.snap` itself.
#[derive(Default)]
pub struct Views(Mutex<HashMap<(u64, u64), Weak<Volume>>>);

impl Views {
    /// The view of a volume at an epoch, opened if the kernel has no inode of it.
    ///
    /// # Errors
    /// As [`Volume::view`].
    pub fn open(&self, live: &Arc<Volume>, epoch: u64) -> Result<Arc<Volume>> {
        let key = (live.id, epoch);
        if let Some(view) = locked(&self.0).get(&key).and_then(Weak::upgrade) {
            return Ok(view);
        }
        let (opened, mut open) = (Arc::new(Volume::view(live, epoch)?), locked(&self.0));
        open.retain(|_, view| view.strong_count() > 0);
        // Another thread may have been quicker.
        Ok(open.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            open.insert(key, Arc::downgrade(&opened));
            opened
        }))
    }
}

/// Whether a name is the snapshot directory's, unless an entry has it.
pub fn is_reserved(parent: &Inode, name: &[u8]) -> bool {
    name == DIRECTORY && parent.is_container_root() && parent.volume.is_live()
}

/// Refuses to remove, move or replace the snapshot directory.
///
/// # Errors
/// EROFS; what reading the entry gives.
pub fn check_not_directory(parent: &Inode, name: &[u8]) -> Result<()> {
    if is_reserved(parent, name) && entry::fetch(&parent.node.directory()?.object, NO_TX, name)?.is_none() {
        return Errno::err(libc::EROFS);
    }
    Ok(())
}
