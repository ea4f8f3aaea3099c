//! Listing a bucket's objects in the order of their keys.
//!
//! Cost beside that of the [`Listing`]: a round trip for each object's record, and two for each key in a directory with versions.

use crate::keys::{self, LATEST};
use crate::mount::{Mount, if_present};
use crate::page::{Page, Query};
use daos_dfs::errno::Result;
use daos_dfs::mount::node::{Node, NodeKind};
use daos_dfs_objects::{Entry, Item, Listing, Windows};
use std::collections::HashMap;
use std::time::Instant;

/// A key and its record.
pub type Object = (Vec<u8>, Vec<u8>);

/// Which versions are listed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Versions {
    /// All.
    All,
    /// Of a key with a latest version, only that.
    Latest,
}

/// Lists a page.
///
/// # Errors
/// As [`Page::add_prefix`]; what reading gives.
pub fn list(bucket: &Mount, query: &Query<'_>, versions: Versions) -> Result<Page<Object>> {
    let (mut page, windows, mut known) = (Page::new(query), Windows::default(), HashMap::new());
    let mut is_superseded = |parent: &Node, name: &[u8]| -> Result<bool> {
        let plain = (parent.oid, keys::without_instance(name).to_vec());
        let found = known.remove(&plain).map_or_else(|| latest(bucket, parent, &plain.1), Ok)?;
        Ok(known.entry(plain).or_insert(found).as_ref().is_some_and(|latest| latest != name))
    };
    let mut listing = Listing::new(bucket, &windows, query.selection(), Instant::now())?;
    while !page.is_truncated
        && let Some((key, item)) = listing.next().transpose()?
    {
        match item {
            Item::CommonPrefix => page.add_prefix(&key, key.clone())?,
            Item::Directory(_) => {}
            Item::File { parent, name, is_among_symlinks: true }
                if versions == Versions::Latest && is_superseded(&parent.node, &name)? => {}
            Item::File { parent, name, .. } => {
                let entry = Entry::fetch(bucket, bucket.tx, &parent.node, &name)?.filter(Entry::is_file);
                if let Some(record) = entry.and_then(|entry| entry.record) {
                    page.add((key.clone(), record), key);
                }
            }
        }
    }
    Ok(page)
}

/// The name of the latest version of a name without an instance, if a link points to one that exists.
fn latest(bucket: &Mount, parent: &Node, plain: &[u8]) -> Result<Option<Vec<u8>>> {
    match if_present(bucket.child(parent, &[plain, LATEST].concat()))?.as_ref().map(|link| &link.kind) {
        Some(NodeKind::Symlink(target)) => Ok(if_present(bucket.child(parent, target))?.map(|_| target.clone())),
        _ => Ok(None),
    }
}
