//! Keys in byte order, with S3's prefix, delimiter and marker: a depth-first walk over sorted names ([`crate::sorted`]).
//!
//! Cost: a round trip and a scan for each directory that is entered, unless its window is kept. Subtrees before the marker aren't
//! entered, and one that is a single common prefix at most as far as its first file.

use crate::directory::Directory;
use crate::scan::{Visit, search};
use crate::sorted::{Window, Windows};
use crate::store::{Store, existing};
use crate::trail::Trail;
use daos_api::NO_TX;
use daos_dfs::errno::{Errno, Result};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

/// Which keys are wanted.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    /// What they begin with.
    pub prefix: &'a [u8],
    /// Keys that have it behind the prefix are rolled up into common prefixes; empty for none.
    pub delimiter: &'a [u8],
    /// Only what is greater.
    pub after: &'a [u8],
}

impl<'a> Selection<'a> {
    /// The common prefix that a key is rolled up into.
    pub fn common_prefix<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        let rest = key.strip_prefix(self.prefix).filter(|_| !self.delimiter.is_empty())?;
        let at = rest.windows(self.delimiter.len()).position(|it| it == self.delimiter)?;
        Some(&key[..self.prefix.len() + at + self.delimiter.len()])
    }

    /// The prefix up to and with its last slash.
    fn directory(&self) -> &'a [u8] {
        &self.prefix[..self.prefix.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
    }
}

/// What a listed key is.
pub enum Item {
    /// It stands for all that begin with it.
    CommonPrefix,
    /// A directory, whose key ends in a slash. What is in it follows.
    Directory(Rc<Directory>),
    /// A file when its directory was scanned; it may be gone by now.
    File {
        /// Where it is.
        parent: Rc<Directory>,
        /// Its name there.
        name: Vec<u8>,
        /// There are symlinks beside it.
        is_among_symlinks: bool,
    },
}

/// An iterator over keys and their items. Directories that the user can't read are passed over.
pub struct Listing<'a> {
    store: &'a dyn Store,
    windows: &'a Windows,
    selection: Selection<'a>,
    begun: Instant,
    levels: Vec<Level>,
    /// The directory that was just entered, if it is selected.
    entered: Option<(Vec<u8>, Item)>,
    /// The last common prefix, or at first the marker.
    passed: Vec<u8>,
}

/// A directory on the way.
struct Level {
    directory: Rc<Directory>,
    key: Vec<u8>,
    /// Names from this one on are to come.
    bound: Vec<u8>,
    window: Option<Arc<Window>>,
}

impl<'a> Listing<'a> {
    /// Begins one. It may miss what was put since `begun`, when its first page was asked for.
    ///
    /// # Errors
    /// EACCES: the prefix names a directory that the user can't read.
    pub fn new(
        store: &'a dyn Store,
        windows: &'a Windows,
        selection: Selection<'a>,
        begun: Instant,
    ) -> Result<Listing<'a>> {
        let (path, passed) = (selection.directory(), selection.after.to_vec());
        let mut listing = Listing { store, windows, selection, begun, levels: Vec::new(), entered: None, passed };
        if (path.is_empty() || store.is_listed(path))
            && let Some(trail) = Trail::whole(store, path)?
        {
            if !store.may(libc::R_OK, &trail.last.entry) {
                return Errno::err(libc::EACCES);
            }
            listing.enter(trail.last, path.to_vec());
        }
        Ok(listing)
    }

    fn enter(&mut self, directory: Directory, key: Vec<u8>) {
        let (Selection { prefix, after, .. }, directory) = (self.selection, Rc::new(directory));
        if key.starts_with(prefix) && *key > *after {
            self.entered = Some((key.clone(), Item::Directory(directory.clone())));
        }
        if self.store.may(libc::R_OK | libc::X_OK, &directory.entry) {
            let marked =
                after.strip_prefix(&key[..]).and_then(|rest| rest.split_inclusive(|byte| *byte == b'/').next());
            let bound = prefix.strip_prefix(&key[..]).max(marked).unwrap_or_default().to_vec();
            self.levels.push(Level { directory, key, bound, window: None });
        }
    }

    fn advance(&mut self) -> Result<Option<(Vec<u8>, Item)>> {
        let Selection { prefix, after, .. } = self.selection;
        while self.entered.is_none()
            && let Some(level) = self.levels.last_mut()
        {
            let window = match level.window.take().filter(|window| window.covers(&level.bound)) {
                Some(window) => window,
                None => self.windows.get(self.store.dfs(), &level.directory.node, &level.bound, self.begun)?,
            };
            let next = window.first_from(&level.bound).map(|name| (name, [&level.key, name].concat()));
            let Some((name, key)) = next.filter(|(_, key)| key.starts_with(prefix)) else {
                self.levels.pop();
                continue;
            };
            (level.bound, level.window) = ([name, b"\0"].concat(), Some(window.clone()));
            let parent = level.directory.clone();
            match (self.selection.common_prefix(&key), name.strip_suffix(b"/")) {
                _ if !self.store.is_listed(&key) => {}
                (Some(common), _) if *common > *self.passed && self.makes_prefix(&parent, name)? => {
                    self.passed = common.to_vec();
                    return Ok(Some((common.to_vec(), Item::CommonPrefix)));
                }
                (None, None) if *key > *after => {
                    return Ok(Some((
                        key,
                        Item::File { parent, name: name.to_vec(), is_among_symlinks: window.has_symlinks },
                    )));
                }
                (None, Some(name)) if *key > *after || after.starts_with(&key) => {
                    if let Some(child) = existing(parent.child(self.store, name))? {
                        self.enter(child, key);
                    }
                }
                _ => {}
            }
        }
        Ok(self.entered.take())
    }

    /// Whether an entry is enough for its common prefix to be listed.
    fn makes_prefix(&self, parent: &Directory, name: &[u8]) -> Result<bool> {
        let Some(name) = name.strip_suffix(b"/").filter(|_| !self.store.layout().lists_empty_directories) else {
            return Ok(true);
        };
        let Some(child) = existing(parent.child(self.store, name))? else { return Ok(false) };
        search(self.store.dfs(), NO_TX, &child.node, |_, _, inode| Ok(Visit::found_if(inode.kind() == libc::S_IFREG)))
    }
}

impl Iterator for Listing<'_> {
    type Item = Result<(Vec<u8>, Item)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance().transpose()
    }
}
