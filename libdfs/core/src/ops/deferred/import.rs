//! Creates several small files with their contents and attributes, for a copy. It needs no lease, since nothing is held back.
//!
//! Cost: two commits for all, and a batched stat between them: an explicit mtime names the epoch of the last write.

use super::calls::new_file_inode;
use super::change::{Action, Deferred, Fields};
use super::commit::{with_preconditions, with_reads};
use crate::errno::Result;
use crate::layout::entry::{Time, check_name};
use crate::layout::location::Location;
use crate::mount::dfs::{Dfs, Ids};
use crate::mount::node::Node;
use crate::ops::{acl, attr};
use daos_api::NO_TX;
use daos_common::head::HEAD_BYTES;
use std::time::Instant;

/// A regular file without extended attributes.
pub struct NewFile<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// All its contents.
    pub data: &'a [u8],
    /// Its permissions.
    pub mode: u32,
    /// Its user and group.
    pub owner: Ids,
    /// The last change of its contents.
    pub mtime: Time,
}

/// Creates files under names that are free. After `false` some may exist without their attributes: the caller makes the ordinary calls
/// for each, which also find the errors.
///
/// # Errors
/// EPERM, ENOTDIR; ENOENT: the directory is removed; those of an outage.
pub fn import(dfs: &Dfs, parent: &Node, files: &[NewFile<'_>]) -> Result<bool> {
    dfs.check_writable()?;
    if files.iter().any(|file| check_name(file.name).is_err()) || acl::default_of(dfs, parent)?.is_some() {
        return Ok(false);
    }
    let create = || {
        let batch = files.iter().map(|file| creation(dfs, parent, file)).collect::<Result<Vec<_>>>()?;
        // A file that outgrows its head is promoted by a commit of its own, which would stay behind if the batch were refused.
        if batch.iter().zip(files).any(|(new, file)| file.data.len() as u64 > HEAD_BYTES.min(new.inode.chunk_bytes)) {
            return Ok(None);
        }
        with_preconditions(dfs, &batch, |_| Ok(())).map(|is_done| is_done.then_some(batch))
    };
    // A crowded directory refuses the first attempt.
    let Some(mut batch) = create()?.map_or_else(create, |batch| Ok(Some(batch)))? else { return Ok(false) };
    // A removed directory refuses entries only until aggregation drops its punch.
    attr::inode_of(dfs, parent)?;
    let stats = attr::of_inodes(dfs, NO_TX, &Vec::from_iter(batch.iter().map(|change| change.inode.clone())))?;
    for ((change, file), stat) in batch.iter_mut().zip(files).zip(stats) {
        change.action = Action::Set(Fields {
            mode: Some(libc::S_IFREG | (file.mode & !libc::S_IFMT)),
            uid: Some(file.owner.uid),
            gid: Some(file.owner.gid),
            mtime: Some((file.mtime, stat.object_epoch)),
            ctime: Time::now(),
        });
    }
    // The first attempt counts as one that adds, and the files may have used up a quota.
    Ok(with_preconditions(dfs, &batch, |_| Ok(()))? || with_reads(dfs, &batch))
}

fn creation(dfs: &Dfs, parent: &Node, file: &NewFile<'_>) -> Result<Deferred> {
    Ok(Deferred {
        location: Location::new(parent.oid, file.name),
        inode: new_file_inode(dfs, parent, libc::S_IFREG | 0o600, Ids::of_process())?,
        action: Action::Create { data: file.data.to_vec(), parent: parent.tracked.clone() },
        // The only loss is that of the directory, which is looked for anyway.
        report: Box::new(|_, _| {}),
        since: Instant::now(),
    })
}
