//! File handles (`open_by_handle_at`, NFS servers): the kernel looks up `.` and `..` in an inode that it may have forgotten.
//!
//! A number doesn't tell where its entry is. So the mount remembers that ([`crate::cache::forgotten`]), and follows renames as for an open file.
//! A number that it doesn't know, as after a remount, is searched for in the mounted container. The search notes all that it passes, and
//! the next one goes on from there.

use crate::base::log::log;
use crate::base::signals;
use crate::base::sync::locked;
use crate::cache::catalog::Found;
use crate::cache::forgotten::Trail;
use crate::cache::inodes::{FIRST_OF_CONTAINERS, Inode, ROOT};
use crate::cache::views;
use crate::container::routes::Route;
use crate::ops::files;
use crate::ops::snapshots;
use crate::ops::tree::Tree;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::location::Location;
use daos_dfs::ops::removed::stale;
use daos_dfs::ops::tree::{Batch, Walk};
use daos_dfs::ops::{attr, lookup};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Steps from an inode to one that is known: two for each container link above it.
const STEPS_MAX: usize = 64;
/// A number that a search hasn't found counts as stale for so many times as long as that took.
const REST_FACTOR: u32 = 10;
const MISSING_MAX: usize = 1 << 16;
/// Between looks whether another thread's search has found a number.
const PAUSE: Duration = Duration::from_millis(10);

/// The search of a mount.
#[derive(Default)]
pub struct FileHandles {
    /// Locked by the thread that takes its next step.
    search: Mutex<Option<Search>>,
    /// Numbers that count as stale, and until when.
    missing: Mutex<HashMap<u64, Instant>>,
}

struct Search {
    walk: Walk,
    began: Instant,
    has_ended: bool,
    /// Why it has left out a directory.
    failure: Option<Errno>,
    /// When the one before it began, if that has left out nothing.
    last_whole: Option<Instant>,
}

impl FileHandles {
    /// Gives the kernel a reference to the inode with a number.
    ///
    /// # Errors
    /// ESTALE: there is none; what reading gives.
    pub fn find(&self, tree: &Tree, thread: u32, number: u64) -> Result<Arc<Inode>> {
        self.find_within(tree, thread, number, STEPS_MAX).map_err(stale)
    }

    fn find_within(&self, tree: &Tree, thread: u32, number: u64, steps: usize) -> Result<Arc<Inode>> {
        let steps = steps.checked_sub(1).ok_or(Errno(libc::ESTALE))?;
        if let Some(known) = tree.inodes.reference(number) {
            return files::stat(&known).map(|_| known).inspect_err(|_| tree.inodes.forget(number, 1));
        }
        let by_way_of = |above: u64, open: &dyn Fn(&Inode) -> Result<Arc<Inode>>| {
            let inode =
                tree.inodes.reference(above).map_or_else(|| self.find_within(tree, thread, above, steps), Ok)?;
            let opened = open(&inode);
            tree.inodes.forget(above, 1);
            opened
        };
        let noted = tree.inodes.forgotten().get(number);
        let found = match noted.map_or_else(|| self.search(tree, thread, number), Ok)? {
            Trail::Entry { root, oid, last_seen } => by_way_of(root, &|root| {
                let volume = &root.volume;
                let node = lookup::lookup_object(&volume.dfs, oid, last_seen.clone(), volume.open_flags())?;
                let stat = attr::stat_node(&volume.dfs, &node)?;
                Ok(tree.inodes.remember(volume, root.route(), node, stat))
            }),
            Trail::Root { parent, name } => match tree.catalog.as_ref().filter(|_| parent < FIRST_OF_CONTAINERS) {
                Some(catalog) => {
                    let Found::Container(pool, cont) = catalog.lookup(parent, &name)? else {
                        return Errno::err(libc::ESTALE);
                    };
                    tree.enter((parent, &name), Default::default(), (&pool.to_string(), &cont.to_string()))
                }
                None => by_way_of(parent, &|parent| enter(tree, thread, parent, &name)),
            },
        }?;
        if found.number != number {
            tree.inodes.forget(found.number, 1);
            return Errno::err(libc::ESTALE);
        }
        Ok(found)
    }

    fn search(&self, tree: &Tree, thread: u32, number: u64) -> Result<Trail> {
        let asked = Instant::now();
        let is_missing = locked(&self.missing).get(&number).is_some_and(|until| asked < *until);
        let root = tree.inodes.get(ROOT).filter(|_| !is_missing).ok_or(Errno(libc::ESTALE))?;
        let mut checked = asked;
        loop {
            if checked.elapsed() >= PAUSE {
                checked = Instant::now();
                if signals::is_killed(thread) {
                    return Errno::err(libc::EINTR);
                }
            }
            let current = self.search.try_lock().ok();
            if let Some(trail) = tree.inodes.forgotten().get(number) {
                return Ok(trail);
            }
            let Some(mut current) = current else {
                std::thread::sleep(PAUSE);
                continue;
            };
            let search = current.get_or_insert_with(|| {
                log!("a file handle is of no file that this mount remembers: searching the container");
                Search::new(&root, None)
            });
            if search.last_whole >= Some(asked) {
                return self.note_missing(number, asked);
            } else if search.has_ended && search.began >= asked {
                return search.failure.map_or_else(|| self.note_missing(number, asked), Err);
            } else if search.has_ended {
                *search = Search::new(&root, search.failure.is_none().then_some(search.began));
            }
            if let Some(trail) = search.advance(tree, &root, number)? {
                return Ok(trail);
            }
        }
    }

    fn note_missing(&self, number: u64, asked: Instant) -> Result<Trail> {
        let mut missing = locked(&self.missing);
        if missing.len() >= MISSING_MAX {
            missing.clear();
        }
        missing.insert(number, Instant::now() + asked.elapsed() * REST_FACTOR);
        Errno::err(libc::ESTALE)
    }
}

impl Search {
    fn new(root: &Inode, last_whole: Option<Instant>) -> Search {
        Search { walk: Walk::new(root.node.oid), began: Instant::now(), has_ended: false, failure: None, last_whole }
    }

    /// Notes the next entries; the wanted one, if it is among them.
    fn advance(&mut self, tree: &Tree, root: &Inode, wanted: u64) -> Result<Option<Trail>> {
        let batch = self.walk.next_batch(&root.volume.dfs, root.volume.dfs.tx);
        let mut found = None;
        match batch.inspect_err(|error| self.failure = Some(*error)) {
            // A directory that has lost data.
            Err(Errno(libc::EIO)) => {}
            Err(error) => return Err(error),
            Ok(None) => self.has_ended = true,
            Ok(Some(Batch { place, entries })) => {
                for (name, inode) in entries {
                    let number = tree.inodes.number(&root.volume, Route::FIRST, inode.oid);
                    let trail = Trail::Entry {
                        root: ROOT,
                        oid: inode.oid,
                        last_seen: Location { parent: place.directory, name },
                    };
                    found = found.or_else(|| (number == wanted).then(|| trail.clone()));
                    tree.inodes.forgotten().note(number, trail);
                }
            }
        }
        Ok(found)
    }
}

/// Looks up the name of a link, of `.snap` or of a snapshot.
fn enter(tree: &Tree, thread: u32, parent: &Inode, name: &[u8]) -> Result<Arc<Inode>> {
    if parent.volume.is_snapshot_directory() {
        snapshots::lookup(tree, parent, name)
    } else if views::is_reserved(parent, name) {
        snapshots::enter_directory(tree, parent)
    } else {
        tree.lookup(thread, parent, name)
    }
}

/// The number of the directory that another one is in now.
///
/// # Errors
/// ESTALE; what reading gives.
pub fn parent_of(tree: &Tree, number: u64) -> Result<u64> {
    if number < FIRST_OF_CONTAINERS {
        return Ok(ROOT);
    }
    let directory = tree.inode(number)?;
    if directory.is_container_root() {
        return Ok(tree.name_of(&directory).0);
    }
    // That follows a rename.
    attr::inode_of(&directory.volume.dfs, &directory.node).map_err(stale)?;
    Ok(tree.inodes.number(&directory.volume, directory.route(), directory.node.location().parent))
}
