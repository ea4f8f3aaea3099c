//! Routes: the places at which one container appears in a mount, as its root, behind links and in its pool's directory.
//!
//! A file is one inode of the kernel on all routes, with one page cache and one set of locks. A directory can't be: the kernel gives
//! it a single parent, and would move it, with every working directory below, to wherever it was last looked up. So, as with bind
//! mounts, each route has its own inodes for directories, which show the same `st_ino`.
//!
//! The kernel doesn't know that a change in one of those changes the others. Once a second route is used, it may therefore cache
//! neither the container's names nor the attributes of its directories.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// One place of a container; it is mixed into the numbers of the directories there.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Route(pub u64);

impl Route {
    /// The one by which the container was opened. The numbers on it are the `st_ino` of all routes.
    pub const FIRST: Route = Route(0);
}

/// The routes to one container.
#[derive(Default)]
pub struct Routes {
    /// Hash of the place of [`Route::FIRST`].
    first_place: OnceLock<u64>,
    /// The first one on which more was done than a `stat` of the root.
    first_used: OnceLock<Route>,
    are_several_used: AtomicBool,
}

impl Routes {
    /// The route that begins at a place.
    pub fn at(&self, place: impl Hash) -> Route {
        let mut hasher = DefaultHasher::new();
        place.hash(&mut hasher);
        Route(hasher.finish() ^ self.first_place.get_or_init(|| hasher.finish()))
    }

    /// Notes that a route is used; whether it is the second, so that caching ends now.
    pub fn note_use(&self, route: Route) -> bool {
        *self.first_used.get_or_init(|| route) != route && !self.are_several_used.swap(true, Ordering::SeqCst)
    }

    /// Whether more than one has been used.
    pub fn are_several_used(&self) -> bool {
        self.are_several_used.load(Ordering::SeqCst)
    }

    /// Whether this one has been used, and no other.
    pub fn is_only_used(&self, route: Route) -> bool {
        self.first_used.get() == Some(&route) && !self.are_several_used()
    }
}
