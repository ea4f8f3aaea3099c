//! Reading directories and trees in no order. Cost: a message for up to [`BATCH`] entries.

use daos_api::{Anchor, TxRef};
use daos_dfs::errno::Result;
use daos_dfs::layout::entry::Inode;
use daos_dfs::layout::filter::{EVERYTHING, list};
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::tree::BATCH;

/// The names and inodes of a directory, read as they are asked for.
pub fn entries<'a>(
    dfs: &'a Dfs,
    tx: TxRef,
    directory: &'a Node,
) -> impl Iterator<Item = Result<(Vec<u8>, Inode)>> + 'a {
    let (mut anchor, mut batch) = (Anchor::default(), Vec::new());
    let mut next = move || {
        while batch.is_empty() && !anchor.is_eof() {
            batch = list(dfs.cont, tx, &directory.directory()?.object, &EVERYTHING, &mut anchor, BATCH, &mut 0)?;
        }
        Ok(batch.pop())
    };
    std::iter::from_fn(move || next().transpose())
}

/// What a search makes of an entry.
pub enum Visit {
    /// It is what was sought.
    Found,
    /// It isn't; a directory is entered.
    Continue,
    /// Neither it nor anything below it counts.
    Skip,
}

impl Visit {
    /// Ends the search or goes on.
    pub fn found_if(is_found: bool) -> Visit {
        if is_found { Visit::Found } else { Visit::Continue }
    }
}

/// Whether `visit` finds anything below a directory. It gets the parent, the name and the inode of each entry.
///
/// # Errors
/// What listing gives; what `visit` says.
pub fn search(dfs: &Dfs, tx: TxRef, top: &Node, visit: impl Fn(&Node, &[u8], &Inode) -> Result<Visit>) -> Result<bool> {
    let mut pending = vec![top.duplicate(dfs, libc::O_RDONLY)?];
    while let Some(directory) = pending.pop() {
        for listed in entries(dfs, tx, &directory) {
            let (name, inode) = listed?;
            match visit(&directory, &name, &inode)? {
                Visit::Found => return Ok(true),
                Visit::Continue if inode.kind() == libc::S_IFDIR => {
                    pending.push(Node::from_inode(dfs, directory.oid, &name, &inode, Vec::new(), libc::O_RDONLY)?)
                }
                _ => {}
            }
        }
    }
    Ok(false)
}
