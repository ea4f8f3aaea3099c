//! Walking all that is below a directory.

use crate::errno::Result;
use crate::layout::entry::Inode;
use crate::layout::filter::{EVERYTHING, list};
use crate::mount::dfs::Dfs;
use daos_api::{Anchor, Object, ObjectMode, TxRef};
use daos_common::ObjectId;
use std::collections::HashSet;

/// Entries of a listing at a time.
pub const BATCH: usize = 256;

/// Where [`walk`] is.
pub struct Place {
    /// The directory.
    pub directory: ObjectId,
    /// 1 in the first directory.
    pub depth: u64,
}

/// Visits the inodes of all that is below a directory, as they stand in the entries, each directory's together, until
/// `visit` fails. A directory that several names lead to, which only damage can bring about, is gone through once.
///
/// # Errors
/// What listing gives; what `visit` says.
pub fn walk(dfs: &Dfs, tx: TxRef, top: ObjectId, visit: &mut dyn FnMut(&Place, &Inode) -> Result<()>) -> Result<()> {
    let mut seen = HashSet::from([top]);
    let mut pending = vec![Place { directory: top, depth: 1 }];
    while let Some(place) = pending.pop() {
        let object = Object::open(dfs.cont, place.directory, ObjectMode::ReadOnly)?;
        let mut anchor = Anchor::default();
        while !anchor.is_eof() {
            for (_, inode) in list(dfs.cont, tx, &object, &EVERYTHING, &mut anchor, BATCH, &mut 0)? {
                visit(&place, &inode)?;
                if inode.kind() == libc::S_IFDIR && seen.insert(inode.oid) {
                    pending.push(Place { directory: inode.oid, depth: place.depth + 1 });
                }
            }
        }
    }
    Ok(())
}
