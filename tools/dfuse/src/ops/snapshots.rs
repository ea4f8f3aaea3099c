//! The snapshot directory: `.snap` in the root of each container, with a read-only tree for each snapshot.
//!
//! `.snap` is stored nowhere. It answers a lookup that has found no entry of that name, so a stored one wins and other lookups pay
//! nothing. It and each snapshot are volumes of their own over the container's handles ([`crate::cache::views`]): their inodes have numbers
//! and pages apart from the live ones, and the interception libraries are told the snapshot's epoch.
//!
//! A snapshot is identified by its epoch. The kernel may not cache its name, which can be given to another one at any time.

use crate::base::log::log;
use crate::cache::handles::Handles;
use crate::cache::inodes::Inode;
use crate::cache::views::DIRECTORY;
use crate::container::rights;
use crate::ops::tree::Tree;
use crate::ops::write_back::WriteBack;
use daos_common::ids::EPOCH_MAX;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::size;
use std::sync::Arc;

/// Longest name of a snapshot in bytes.
const NAME_MAX_BYTES: usize = daos_sys::DAOS_SNAPSHOT_MAX_LEN as usize - 1;

/// Gives the kernel a reference to the snapshot directory of a container's root.
///
/// # Errors
/// What looking at the root gives.
pub fn enter_directory(tree: &Tree, root: &Inode) -> Result<Arc<Inode>> {
    tree.enter_volume((root.number, DIRECTORY), &tree.views.open(&root.volume, EPOCH_MAX)?, root.route())
}

/// Gives the kernel a reference to the root of the snapshot with a name.
///
/// # Errors
/// ENOENT; as [`enter`].
pub fn lookup(tree: &Tree, directory: &Inode, name: &[u8]) -> Result<Arc<Inode>> {
    enter(tree, directory, name, epoch_of(directory, name)?)
}

/// Gives the kernel a reference to the root of the snapshot at an epoch.
///
/// # Errors
/// What mounting it gives.
pub fn enter(tree: &Tree, directory: &Inode, name: &[u8], epoch: u64) -> Result<Arc<Inode>> {
    tree.enter_volume((directory.number, name), &tree.views.open(directory.volume.live(), epoch)?, directory.route())
}

/// Makes a snapshot, with all that was written through this mount. The kernel gets a reference to its root. This waits for requests
/// of the kernel.
///
/// # Errors
/// EPERM, EEXIST, ENAMETOOLONG; EILSEQ: the name isn't UTF-8; ENOSPC: the container has as many as it may.
pub fn create(
    tree: &Tree,
    handles: &Handles,
    write_back: &WriteBack,
    (directory, name): (&Inode, &[u8]),
    caller: Ids,
) -> Result<Arc<Inode>> {
    let live = directory.volume.live();
    if name.len() > NAME_MAX_BYTES {
        return Errno::err(libc::ENAMETOOLONG);
    }
    let text = str::from_utf8(name).map_err(|_| Errno(libc::EILSEQ))?;
    rights::check_write(live, caller).map_err(|error| refused("make", name, caller, error))?;
    write_back.commit_all();
    for inode in handles.written().iter().filter(|inode| inode.volume.dfs.cont_uuid == live.dfs.cont_uuid) {
        // A file that another client has removed has no size, and is in no snapshot.
        match size::of(&inode.volume.dfs, &inode.node) {
            Err(Errno(libc::ESTALE)) => {}
            stored_bytes => tree.kernel.write_back(inode, stored_bytes?),
        }
    }
    write_back.flush_all();
    let epoch = live.dfs.cont.create_snapshot(Some(text)).map_err(|error| refused("make", name, caller, error))?;
    enter(tree, directory, name, epoch)
}

/// Destroys a snapshot.
///
/// # Errors
/// EPERM, ENOENT.
pub fn destroy(directory: &Inode, name: &[u8], caller: Ids) -> Result<()> {
    let (live, epoch) = (directory.volume.live(), epoch_of(directory, name)?);
    let destroyed = rights::check_write(live, caller).and_then(|()| live.dfs.cont.destroy_snapshots(epoch, epoch));
    destroyed.map_err(|error| refused("destroy", name, caller, error))
}

fn epoch_of(directory: &Inode, name: &[u8]) -> Result<u64> {
    let shown = directory.volume.snapshots()?;
    let found = shown.iter().find(|snapshot| snapshot.name.as_bytes() == name);
    found.map(|snapshot| snapshot.epoch).ok_or(Errno(libc::ENOENT))
}

/// Logs the cause, for which the program's errno has no room.
fn refused(verb: &str, name: &[u8], caller: Ids, error: daos_common::Error) -> Errno {
    log!("user {} can't {verb} the snapshot \"{}\": {error}", caller.uid, name.escape_ascii());
    error.into()
}
