//! File handles (`open_by_handle_at`, NFS servers): the kernel looks up `.` and `..` in an inode that it may have forgotten.
//!
//! A number doesn't tell where its entry is. So the mount remembers that ([`crate::forgotten`]), and follows renames as for an open file.
//! A number that it doesn't know, as after a remount, is searched for in the mounted container. The search notes all that it passes, and
//! the next one goes on from there.

use crate::catalog::Found;
use crate::files;
use crate::forgotten::Trail;
use crate::inodes::{FIRST_OF_CONTAINERS, Inode, ROOT};
use crate::log::log;
use crate::routes::Route;
use crate::snapshots;
use crate::sync::locked;
use crate::tree::Tree;
use crate::views;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::location::Location;
use daos_dfs::ops::removed::stale;
use daos_dfs::ops::tree::{Batch, Walk};
use daos_dfs::ops::{attr, lookup};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Steps from an inode to one that is known: two for each container link above it.
const STEPS_MAX: usize = 64;
/// After a search that has noted everything, the next waits so many times as long as that took. Handles of removed files are common.
const REST_FACTOR: u32 = 10;

/// The search of a mount.
#[derive(Default)]
pub struct FileHandles(Mutex<Option<Search>>);

struct Search {
    walk: Walk,
    began: Instant,
    /// [`crate::forgotten::Forgotten::evictions`] then.
    evictions: u64,
    spent: Duration,
    ended: Option<Instant>,
    /// Why it has left out a directory.
    failure: Option<Errno>,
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
        let found = match noted.map_or_else(|| self.search(tree, number), Ok)? {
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

    fn search(&self, tree: &Tree, number: u64) -> Result<Trail> {
        let root = tree.inodes.get(ROOT).ok_or(Errno(libc::ESTALE))?;
        let asked = Instant::now();
        let mut current = locked(&self.0);
        loop {
            let mut forgotten = tree.inodes.forgotten();
            if let Some(trail) = forgotten.get(number) {
                return Ok(trail);
            }
            let evictions = forgotten.evictions;
            drop(forgotten);
            if current.is_none() {
                log!("a file handle is of no file that this mount remembers: searching the container");
            }
            let begin = || Search::new(&root, evictions);
            let search = current.get_or_insert_with(begin);
            if let Some(ended) = search.ended {
                let has_all = search.evictions == evictions && search.failure.is_none();
                if search.began >= asked || (has_all && ended.elapsed() < search.spent * REST_FACTOR) {
                    return Err(search.failure.unwrap_or(Errno(libc::ESTALE)));
                }
                *search = begin();
            }
            if let Some(trail) = search.advance(tree, &root, number)? {
                return Ok(trail);
            }
        }
    }
}

impl Search {
    fn new(root: &Inode, evictions: u64) -> Search {
        Search {
            walk: Walk::new(root.node.oid),
            began: Instant::now(),
            evictions,
            spent: Duration::ZERO,
            ended: None,
            failure: None,
        }
    }

    /// Notes the next entries; the wanted one, if it is among them.
    fn advance(&mut self, tree: &Tree, root: &Inode, wanted: u64) -> Result<Option<Trail>> {
        let began = Instant::now();
        let batch = self.walk.next_batch(&root.volume.dfs, root.volume.dfs.tx);
        self.spent += began.elapsed();
        let mut found = None;
        match batch.inspect_err(|error| self.failure = Some(*error)) {
            // A directory that has lost data.
            Err(Errno(libc::EIO)) => {}
            Err(error) => return Err(error),
            Ok(None) => self.ended = Some(Instant::now()),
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
