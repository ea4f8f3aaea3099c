//! The last attributes of the directories that the session has removed, for processes that still have one open.
//!
//! Only the newest [`REMOVED_DIRECTORIES`] are kept. Of an older one, and of one that another client has removed, a process knows
//! the attributes that it opened it with.

use super::open_file::OpenFile;
use super::session::{self, REMOVED_DIRECTORIES};
use daos_dfs::layout::entry::Inode;
use std::sync::atomic::Ordering::Relaxed;

/// Records a directory that is about to be removed.
pub fn record(directory: &Inode) {
    let tables = session::tables();
    let index = tables.directory_removals.fetch_add(1, Relaxed) as usize % REMOVED_DIRECTORIES;
    tables.removed_directories[index].store(&directory.pack());
}

/// The last known inode of something open that was removed.
pub fn last_inode(open: &OpenFile) -> Inode {
    let tables = session::tables();
    let next = tables.directory_removals.load(Relaxed) as usize;
    let newest_first = (next..next + REMOVED_DIRECTORIES).rev().map(|index| index % REMOVED_DIRECTORIES);
    newest_first
        .filter_map(|index| tables.removed_directories[index].load().first_chunk().map(Inode::unpack))
        .find(|inode| inode.oid == open.inode.oid)
        .unwrap_or_else(|| open.inode.clone())
}
