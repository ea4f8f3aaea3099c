//! Listings: of a folder with what is below, or of a folder alone. They need no order, and so stream the entries as they are stored.
//!
//! Cost: a message for up to [`BATCH`] entries and one for size and version of each object, all at the same time. Without what is
//! below, one more for each folder, to pass over those that hold no object.

use crate::error;
use crate::object::describe;
use crate::session::{Session, UPLOADS};
use daos_api::Anchor;
use daos_dfs::View;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links;
use daos_dfs::layout::entry::Inode;
use daos_dfs::layout::filter::{EVERYTHING, list};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr;
use daos_dfs::ops::tree::BATCH;
use daos_dfs_objects::{Store, Visit, existing, in_view, search};
use object_store::path::{Path, PathPart};
use object_store::{ListResult, ObjectMeta};
use std::sync::Arc;

/// A folder that is being listed.
struct Folder {
    node: Node,
    location: Path,
    anchor: Anchor,
}

impl Folder {
    fn new(node: Node, location: Path) -> Folder {
        Folder { node, location, anchor: Anchor::default() }
    }

    /// Some of its entries; `None` at the end.
    fn entries(&mut self, session: &Session, view: &mut View) -> Result<Option<Contents>> {
        if self.anchor.is_eof() {
            return Ok(None);
        }
        let dfs = session.dfs();
        let object = &self.node.directory()?.object;
        let at_root = self.node.oid == dfs.root.oid;
        let locate = |(name, inode): (Vec<u8>, Inode)| {
            let name = part(&name)?;
            let hidden = at_root && name.as_ref() == UPLOADS;
            (!hidden).then(|| (self.location.clone().join(name), inode))
        };
        let (told, anchor) = in_view(dfs, view, |view| {
            let mut anchor = self.anchor;
            let found = list(dfs.cont, view.tx(), object, &EVERYTHING, &mut anchor, BATCH, &mut 0)?;
            Ok((contents(session, view, &self.node, found.into_iter().filter_map(locate).collect())?, anchor))
        })?;
        self.anchor = anchor;
        Ok(Some(told))
    }
}

/// Names that no location can have are those of other programs' files.
fn part(name: &[u8]) -> Option<PathPart<'_>> {
    PathPart::parse(str::from_utf8(name).ok()?).ok()
}

/// What a folder has in it: objects with what is told of them, and folders.
type Contents = (Vec<ObjectMeta>, Vec<Folder>);

fn contents(session: &Session, view: &View, parent: &Node, entries: Vec<(Path, Inode)>) -> Result<Contents> {
    let (mut locations, mut inodes, mut folders) = (Vec::new(), Vec::new(), Vec::new());
    for (location, inode) in entries {
        if inode.kind() == libc::S_IFDIR {
            let name = location.filename().unwrap_or_default().as_bytes();
            let node = Node::from_inode(session.dfs(), parent.oid, name, &inode, Vec::new(), libc::O_RDONLY)?;
            folders.push(Folder::new(node, location));
        } else if inode.kind() == libc::S_IFREG
            && let Some(inode) = links::resolve(session.dfs(), view.tx(), inode)?
        {
            locations.push(location);
            inodes.push(inode);
        }
    }
    if inodes.is_empty() {
        return Ok((Vec::new(), folders));
    }
    let (stats, epoch) = (attr::of_inodes(session.dfs(), view.tx(), &inodes)?, view.epoch()?);
    let told = locations.into_iter().zip(&inodes).zip(&stats);
    let objects = told.map(|((location, inode), stat)| describe(location, inode.oid, stat, epoch)).collect();
    Ok((objects, folders))
}

/// A listing under way.
pub struct Listing {
    view: View,
    folders: Vec<Folder>,
    session: Arc<Session>,
}

impl Listing {
    /// Begins with a folder; what isn't there, or is an object, has nothing in it.
    ///
    /// # Errors
    /// What looking it up gives.
    pub fn new(session: &Arc<Session>, location: &Path) -> Result<Listing> {
        let found = session.path_to_find(location).and_then(|path| session.fs.lookup(&path, libc::O_RDONLY));
        let found = existing(found)?.filter(|found| found.node.directory().is_ok());
        let folders = Vec::from_iter(found.map(|it| Folder::new(it.node, location.clone())));
        Ok(Listing { view: View::open(session.dfs())?, folders, session: session.clone() })
    }

    /// Some more objects, of all that is below; `None` at the end.
    ///
    /// # Errors
    /// What listing gives.
    pub fn next(&mut self) -> Result<Option<Vec<ObjectMeta>>> {
        while let Some(folder) = self.folders.last_mut() {
            let Some((objects, folders)) = folder.entries(&self.session, &mut self.view)? else {
                self.folders.pop();
                continue;
            };
            self.folders.extend(folders);
            if !objects.is_empty() {
                return Ok(Some(objects));
            }
        }
        Ok(None)
    }

    /// The folder alone: its objects, and the folders in it that have any below them.
    ///
    /// # Errors
    /// As [`Listing::next`].
    pub fn shallow(mut self) -> Result<ListResult> {
        let mut result =
            ListResult { common_prefixes: Vec::new(), objects: Vec::new(), extensions: Default::default() };
        let Some(mut top) = self.folders.pop() else { return Ok(result) };
        while let Some((objects, folders)) = top.entries(&self.session, &mut self.view)? {
            result.objects.extend(objects);
            for folder in folders {
                if self.has_object(&folder)? {
                    result.common_prefixes.push(folder.location);
                }
            }
        }
        result.common_prefixes.sort_unstable();
        result.objects.sort_unstable_by(|one, other| one.location.cmp(&other.location));
        Ok(result)
    }

    /// Whether there is an object below a folder.
    fn has_object(&mut self, folder: &Folder) -> Result<bool> {
        let dfs = self.session.dfs();
        in_view(dfs, &mut self.view, |view| {
            search(dfs, view.tx(), &folder.node, |_, name, inode| {
                Ok(part(name).map_or(Visit::Skip, |_| Visit::found_if(inode.kind() == libc::S_IFREG)))
            })
        })
    }
}

/// The error of a listing.
pub fn failed(location: &Path, errno: Errno) -> object_store::Error {
    error::of_errno(location.as_ref(), errno)
}
