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
#[derive(Clone, Copy)]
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
    let mut walk = Walk::new(top);
    while let Some(Batch { place, entries }) = walk.next_batch(dfs, tx)? {
        entries.iter().try_for_each(|(_, inode)| visit(&place, inode))?;
    }
    Ok(())
}

/// A [`walk`] that goes on when it is asked to.
pub struct Walk {
    seen: HashSet<ObjectId>,
    pending: Vec<Place>,
    current: Option<(Place, Anchor)>,
}

/// Some entries of one directory.
pub struct Batch {
    /// The directory.
    pub place: Place,
    /// Names and inodes.
    pub entries: Vec<(Vec<u8>, Inode)>,
}

impl Walk {
    /// Below a directory.
    pub fn new(top: ObjectId) -> Walk {
        Walk { seen: HashSet::from([top]), pending: vec![Place { directory: top, depth: 1 }], current: None }
    }

    /// The next entries; `None` at the end.
    ///
    /// # Errors
    /// What listing gives. The next call goes on with another directory.
    pub fn next_batch(&mut self, dfs: &Dfs, tx: TxRef) -> Result<Option<Batch>> {
        let next = self.current.take().or_else(|| Some((self.pending.pop()?, Anchor::default())));
        let Some((place, mut anchor)) = next else { return Ok(None) };
        let object = Object::open(dfs.cont, place.directory, ObjectMode::ReadOnly)?;
        let entries = list(dfs.cont, tx, &object, &EVERYTHING, &mut anchor, BATCH, &mut 0)?;
        self.current = (!anchor.is_eof()).then_some((place, anchor));
        for (_, inode) in &entries {
            if inode.kind() == libc::S_IFDIR && self.seen.insert(inode.oid) {
                self.pending.push(Place { directory: inode.oid, depth: place.depth + 1 });
            }
        }
        Ok(Some(Batch { place, entries }))
    }
}
