//! Parent cache: the entry in which each directory was last seen. A hint, which its users verify.

use crate::layout::location::Location;
use daos_common::ObjectId;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Directories that a mount remembers; with one more it begins anew.
pub(crate) const SEEN_MAX: usize = 1 << 16;
/// Longest chain that is handed on: a stored one has no space for more.
const CHAIN_MAX: usize = 170;

/// The entries in which directories were last seen.
#[derive(Default)]
pub(crate) struct ParentCache(Mutex<HashMap<ObjectId, Location>>);

impl ParentCache {
    /// Remembers a directory's entry.
    pub fn note(&self, directory: ObjectId, parent: ObjectId, name: &[u8]) {
        let mut seen = self.table();
        if seen.get(&directory).is_some_and(|known| known.parent == parent && known.name == name) {
            return;
        }
        if seen.len() >= SEEN_MAX {
            seen.clear();
        }
        seen.insert(directory, Location::new(parent, name));
    }

    /// Remembers the new entry of what has moved, if it is a directory that was seen.
    pub fn follow(&self, moved: ObjectId, parent: ObjectId, name: &[u8]) {
        if let Some(location) = self.table().get_mut(&moved) {
            *location = Location::new(parent, name);
        }
    }

    /// The locations of a directory and its ancestors, as far as they were seen.
    pub fn chain(&self, directory: ObjectId) -> Vec<Location> {
        let seen = self.table();
        std::iter::successors(seen.get(&directory), |below| seen.get(&below.parent)).take(CHAIN_MAX).cloned().collect()
    }

    /// Takes the locations of a directory's chain for those directories that were not seen.
    pub fn learn(&self, mut directory: ObjectId, chain: &[Location]) {
        let mut seen = self.table();
        for location in chain {
            seen.entry(directory).or_insert_with(|| location.clone());
            directory = location.parent;
        }
    }

    pub(crate) fn table(&self) -> MutexGuard<'_, HashMap<ObjectId, Location>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
