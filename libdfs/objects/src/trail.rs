//! Path resolution: finding, making and pruning the directories above a key.
//!
//! The caller has checked that no name is `.` or `..`. Cost: a round trip for the root and for each name; where links are followed,
//! one lookup of libdfs, and one more for each name that is missing.

use crate::directory::Directory;
use crate::entry::Entry;
use crate::removal::remove_directory;
use crate::store::{ATTEMPTS_MAX, Store, existing};
use crate::transact::Failure;
use daos_api::NO_TX;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry;
use daos_dfs::ops::lookup;

/// The directories of a path, as far as they are there. The user may search each.
pub struct Trail<'a> {
    store: &'a dyn Store,
    names: Vec<&'a [u8]>,
    /// How many of the names lead to `last`.
    depth: usize,
    /// Those above `last` that are open, the nearest last.
    above: Vec<Directory>,
    /// The deepest.
    pub last: Directory,
}

impl<'a> Trail<'a> {
    /// Follows a path until a name is missing. Leading, trailing and repeated slashes count for nothing.
    ///
    /// # Errors
    /// ENOTDIR: one is no directory; EACCES, ELOOP.
    pub fn follow(store: &'a dyn Store, path: &'a [u8]) -> Result<Trail<'a>> {
        let names: Vec<_> = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty()).collect();
        if store.layout().follows_links {
            let (depth, last) = deepest(store, &names)?;
            return Ok(Trail { store, names, depth, above: Vec::new(), last });
        }
        let last = searchable(store, Directory::root(store.dfs())?)?;
        let mut trail = Trail { store, names, depth: 0, above: Vec::new(), last };
        while let Some(name) = trail.missing() {
            match trail.last.child(store, name) {
                Err(Errno(libc::ENOENT)) => break,
                found => trail.descend(found?)?,
            }
        }
        Ok(trail)
    }

    /// As [`Trail::follow`]; `None` unless all are there.
    ///
    /// # Errors
    /// EACCES, ELOOP.
    pub fn whole(store: &'a dyn Store, path: &'a [u8]) -> Result<Option<Trail<'a>>> {
        Ok(existing(Trail::follow(store, path))?.filter(|trail| trail.missing().is_none()))
    }

    /// The first name that isn't there.
    pub fn missing(&self) -> Option<&'a [u8]> {
        self.names.get(self.depth).copied()
    }

    /// Removes the directories at its end that are empty, implicit and untouched, up to the store's top. One that stays by a failure
    /// does no harm.
    pub fn prune(mut self) {
        while self.depth > self.store.top_depth() && self.prune_last() == Ok(true) {}
    }

    fn prune_last(&mut self) -> Result<bool> {
        let Directory { node, entry } = &self.last;
        let is_implicit = entry.is_untouched() && self.store.is_implicit(&entry.inode, entry.record.as_deref());
        if !is_implicit || !entry::is_empty(&node.directory()?.object, NO_TX)? {
            return Ok(false);
        }
        let (depth, parent) = match self.above.pop() {
            Some(parent) => (self.depth - 1, parent),
            None => deepest(self.store, &self.names[..self.depth - 1])?,
        };
        let is_gone = remove_directory(self.store, &parent, self.names[depth], entry)?;
        (self.depth, self.last) = (depth, parent);
        Ok(is_gone)
    }

    fn complete(&mut self) -> Result<()> {
        while let Some(name) = self.missing() {
            let access = (self.store.layout().directory_mode, self.last.ids_for(self.store));
            self.descend(self.last.make(self.store, name, access, self.store.implicit_record())?)?;
        }
        Ok(())
    }

    fn descend(&mut self, next: Directory) -> Result<()> {
        self.above.push(std::mem::replace(&mut self.last, searchable(self.store, next)?));
        self.depth += 1;
        Ok(())
    }
}

/// Does something in a directory, which is made if it isn't there, and again whenever `act` says ENOENT: it was pruned meanwhile.
///
/// # Errors
/// As [`Trail::follow`]; EBUSY: it keeps vanishing; what `act` says, and then what was made for it is pruned.
pub fn in_directory<T, E: Failure>(
    store: &dyn Store,
    path: &[u8],
    act: impl Fn(&Directory) -> Result<T, E>,
) -> Result<T, E> {
    for _ in 0..ATTEMPTS_MAX {
        let mut trail = Trail::follow(store, path)?;
        let found = trail.depth;
        match trail.complete().map_err(E::from).and_then(|()| act(&trail.last)) {
            Err(error) if error.errno() == Some(Errno(libc::ENOENT)) => {}
            Err(error) => {
                while trail.depth > found && trail.prune_last() == Ok(true) {}
                return Err(error);
            }
            done => return done,
        }
    }
    Err(Errno(libc::EBUSY).into())
}

/// The last directory that is there, through symlinks and without its record, and how many names lead to it.
fn deepest(store: &dyn Store, names: &[&[u8]]) -> Result<(usize, Directory)> {
    let dfs = store.dfs();
    for depth in (1..=names.len()).rev() {
        let found = match lookup::lookup_from_root(dfs, &names[..depth].join(&b'/'), dfs.root.flags) {
            Err(Errno(libc::ENOENT)) => continue,
            found => found?,
        };
        found.node.directory()?;
        return Ok((depth, Directory { node: found.node, entry: Entry::new(found.inode, None) }));
    }
    Ok((0, Directory::root(dfs)?))
}

fn searchable(store: &dyn Store, directory: Directory) -> Result<Directory> {
    if store.may(libc::X_OK, &directory.entry) { Ok(directory) } else { Errno::err(libc::EACCES) }
}
