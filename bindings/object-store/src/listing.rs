//! Listings: of a folder with what is below, or of a folder alone.
//!
//! Cost: a message for up to [`BATCH`] entries and one for size and version of each object, all at the same time. Without what is
//! below, one more for each folder, to pass over those that hold no object.

use crate::error;
use crate::object::{at_one_moment, describe, is_object};
use crate::session::{Session, UPLOADS};
use daos_api::{Anchor, Object, ObjectMode};
use daos_common::ObjectId;
use daos_dfs::View;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links;
use daos_dfs::layout::entry::Inode;
use daos_dfs::layout::filter::{EVERYTHING, list};
use daos_dfs::ops::attr;
use daos_dfs::ops::tree::BATCH;
use object_store::path::{Path, PathPart};
use object_store::{ListResult, ObjectMeta};
use std::sync::Arc;

/// A folder that is being listed.
struct Folder {
    oid: ObjectId,
    location: Path,
    anchor: Anchor,
}

impl Folder {
    fn new(oid: ObjectId, location: Path) -> Folder {
        Folder { oid, location, anchor: Anchor::default() }
    }

    /// Some of its entries, each with its location, or what `tell` makes of them at the same moment; `None` at the end.
    fn entries<T>(
        &mut self,
        session: &Session,
        view: &mut View,
        tell: impl Fn(&View, Vec<(Path, Inode)>) -> Result<T>,
    ) -> Result<Option<T>> {
        if self.anchor.is_eof() {
            return Ok(None);
        }
        let dfs = session.dfs();
        let object = Object::open(dfs.cont, self.oid, ObjectMode::ReadOnly)?;
        let at_root = self.oid == dfs.root.oid;
        let locate = |(name, inode): (Vec<u8>, Inode)| {
            // Names that no location can have are those of other programs' files.
            let name = PathPart::parse(std::str::from_utf8(&name).ok()?).ok()?;
            let hidden = at_root && name.as_ref() == UPLOADS;
            (!hidden).then(|| (self.location.clone().join(name), inode))
        };
        let (told, anchor) = at_one_moment(session, view, |view| {
            let mut anchor = self.anchor;
            let found = list(dfs.cont, view.tx(), &object, &EVERYTHING, &mut anchor, BATCH, &mut 0)?;
            Ok((tell(view, found.into_iter().filter_map(locate).collect())?, anchor))
        })?;
        self.anchor = anchor;
        Ok(Some(told))
    }
}

/// What a folder has in it: objects with what is told of them, and folders.
type Contents = (Vec<ObjectMeta>, Vec<Folder>);

fn contents(session: &Session, view: &View, entries: Vec<(Path, Inode)>) -> Result<Contents> {
    let (mut locations, mut inodes, mut folders) = (Vec::new(), Vec::new(), Vec::new());
    for (location, inode) in entries {
        if inode.kind() == libc::S_IFDIR {
            folders.push(Folder::new(inode.oid, location));
        } else if is_object(&inode)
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
        let folders = match found {
            Ok(found) if found.node.directory().is_ok() => vec![Folder::new(found.node.oid, location.clone())],
            Ok(_) | Err(Errno(libc::ENOENT | libc::ENOTDIR)) => Vec::new(),
            Err(error) => return Err(error),
        };
        Ok(Listing { view: View::open(session.dfs())?, folders, session: session.clone() })
    }

    /// Some more objects, of all that is below; `None` at the end.
    ///
    /// # Errors
    /// What listing gives.
    pub fn next(&mut self) -> Result<Option<Vec<ObjectMeta>>> {
        while let Some(folder) = self.folders.last_mut() {
            let tell = |view: &View, entries| contents(&self.session, view, entries);
            let Some((objects, folders)) = folder.entries(&self.session, &mut self.view, tell)? else {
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
        let session = self.session.clone();
        let tell = |view: &View, entries| contents(&session, view, entries);
        while let Some((objects, folders)) = top.entries(&session, &mut self.view, tell)? {
            result.objects.extend(objects);
            for folder in folders {
                let location = folder.location.clone();
                if self.has_object(folder)? {
                    result.common_prefixes.push(location);
                }
            }
        }
        result.common_prefixes.sort_unstable();
        result.objects.sort_unstable_by(|one, other| one.location.cmp(&other.location));
        Ok(result)
    }

    /// Whether there is an object below a folder.
    fn has_object(&mut self, folder: Folder) -> Result<bool> {
        let mut pending = vec![folder];
        while let Some(folder) = pending.last_mut() {
            let Some(entries) = folder.entries(&self.session, &mut self.view, |_, entries| Ok(entries))? else {
                pending.pop();
                continue;
            };
            if entries.iter().any(|(_, inode)| is_object(inode)) {
                return Ok(true);
            }
            let folders = entries.into_iter().filter(|(_, inode)| inode.kind() == libc::S_IFDIR);
            pending.extend(folders.map(|(location, inode)| Folder::new(inode.oid, location)));
        }
        Ok(false)
    }
}

/// The error of a listing.
pub fn failed(location: &Path, errno: Errno) -> object_store::Error {
    error::of_errno(location.as_ref(), errno)
}
