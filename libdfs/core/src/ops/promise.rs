//! Promises of a mount that caches under leases: no other client changes what is promised for [`TIME`], so a kernel may cache it.
//!
//! Nothing is sent. What isn't in the cache is not promised. The promise of a file's size and times ends when this mount begins to change
//! its contents.

use super::attr::{self, Stat};
use crate::layout::entry::{INODE_BYTES, Inode, SHARED_INODE};
use crate::layout::location::Location;
use crate::mount::dfs::Dfs;
use crate::mount::node::Node;
use daos_api::{ArrayStat, Generation, Promised};
use daos_common::ObjectId;
use std::time::Duration;

/// The time for which libdaos keeps a promise.
pub const KEPT_TIME: Duration = Duration::from_millis(40);
/// Half of that. The rest is for the kernel's tick, and for the way there.
pub const TIME: Duration = Duration::from_millis(20);

/// Whether a name leads to an object, or to nothing.
pub fn name(dfs: &Dfs, Location { parent, name }: &Location, leads_to: Option<ObjectId>) -> bool {
    inode(dfs, *parent, name).is_some_and(|found| found.map(|inode| inode.oid) == leads_to)
}

/// The attributes of a node; for a file or a directory with the generation of its contents.
pub fn stat(dfs: &Dfs, node: &Node) -> Option<(Stat, Option<Generation>)> {
    let inode = inode_of(dfs, node)?;
    let (told, generation) = match inode.kind() {
        libc::S_IFREG => {
            let chunk_bytes = if inode.chunk_bytes == 0 { dfs.attributes.chunk_bytes } else { inode.chunk_bytes };
            dfs.cont.promise_stat(node.oid, chunk_bytes).map(|(told, generation)| (told, Some(generation)))?
        }
        libc::S_IFDIR => dfs
            .cont
            .promise_stat(node.oid, 0)
            .map(|(told, generation)| (attr::of_directory(told.max_epoch), Some(generation)))?,
        _ => (ArrayStat::default(), None),
    };
    Some((attr::complete(dfs, &inode, told).ok()?, generation))
}

/// Whether the mode and the owner of a node are those in some attributes.
pub fn permissions(dfs: &Dfs, node: &Node, stat: &Stat) -> bool {
    inode_of(dfs, node).is_some_and(|inode| (inode.mode, inode.uid, inode.gid) == (stat.mode, stat.uid, stat.gid))
}

fn inode_of(dfs: &Dfs, node: &Node) -> Option<Inode> {
    let Location { parent, name } =
        node.shared().map_or_else(|| node.location(), |shared| Location::new(shared, SHARED_INODE));
    inode(dfs, parent, &name)?.filter(|inode| inode.oid == node.oid && inode.shared() == node.shared())
}

/// What an entry holds; `Some(None)` if it doesn't exist.
pub(crate) fn inode(dfs: &Dfs, directory: ObjectId, name: &[u8]) -> Option<Option<Inode>> {
    match dfs.cont.promise_inode::<INODE_BYTES>(directory, name)? {
        Promised::Inode(bytes) => Some(Some(Inode::unpack(&bytes))),
        Promised::Missing => Some(None),
    }
}
