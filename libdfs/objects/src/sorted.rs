//! The names of a directory in the order of their keys.
//!
//! Directories are hashed, so any page needs all of their names. A *window* keeps the first [`WINDOW_NAMES`] from where a listing is,
//! sorted, for its next pages: N names cost N / `WINDOW_NAMES` scans, in bounded memory. A directory's name has a slash behind it, which
//! puts it where the keys below it belong.

use crate::scan::entries;
use crate::store::locked;
use daos_api::NO_TX;
use daos_common::ObjectId;
use daos_dfs::errno::Result;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use uuid::Uuid;

const WINDOW_NAMES: usize = 250_000;
/// Smaller windows are read again for each page.
const KEPT_NAMES_MIN: usize = 1000;
/// Names of all windows that are kept.
const KEPT_NAMES_MAX: usize = 4 * WINDOW_NAMES;
const KEPT_FOR: Duration = Duration::from_secs(300);

/// The names of a directory from a bound on.
pub struct Window {
    names: Vec<Box<[u8]>>,
    /// No name follows them.
    is_last: bool,
    /// The directory has some, which are not among the names.
    pub has_symlinks: bool,
    bound: Vec<u8>,
    directory: (Uuid, ObjectId),
    /// When the scan began, and the directory's newest epoch before that.
    scanned: (Instant, u64),
}

impl Window {
    /// The first of its names that isn't less than `bound`.
    pub fn first_from(&self, bound: &[u8]) -> Option<&[u8]> {
        self.names.get(self.names.partition_point(|name| **name < *bound)).map(|name| &**name)
    }

    /// Whether it knows which name is the first from `bound` on.
    pub fn covers(&self, bound: &[u8]) -> bool {
        *self.bound <= *bound && (self.is_last || self.first_from(bound).is_some())
    }
}

/// The windows of large directories, oldest first.
#[derive(Default)]
pub struct Windows(Mutex<VecDeque<Arc<Window>>>);

impl Windows {
    /// A window with every name from `bound` on, as far as it reaches, that the directory has had since `begun`.
    ///
    /// # Errors
    /// What listing gives.
    pub(crate) fn get(&self, dfs: &Dfs, node: &Node, bound: &[u8], begun: Instant) -> Result<Arc<Window>> {
        let directory = (dfs.cont_uuid, node.oid);
        let kept = locked(&self.0).iter().rev().find(|it| it.directory == directory && it.covers(bound)).cloned();
        if let Some(kept) = kept.as_ref().filter(|kept| kept.scanned.0 >= begun) {
            return Ok(kept.clone());
        }
        let scanned = (Instant::now(), node.directory()?.object.max_epoch(NO_TX)?);
        if let Some(kept) = kept.filter(|kept| kept.scanned.1 == scanned.1) {
            return Ok(kept);
        }
        let (mut least, mut has_symlinks) = (Least::new(bound, WINDOW_NAMES), false);
        for listed in entries(dfs, NO_TX, node) {
            let (name, inode) = listed?;
            match inode.kind() {
                libc::S_IFREG => least.offer(&name),
                libc::S_IFDIR => least.offer(&[&name[..], b"/"].concat()),
                kind => has_symlinks |= kind == libc::S_IFLNK,
            }
        }
        let (is_last, names) = (!least.has_dropped, least.heap.into_sorted_vec());
        let window = Arc::new(Window { names, is_last, has_symlinks, bound: bound.to_owned(), directory, scanned });
        if window.names.len() >= KEPT_NAMES_MIN {
            let mut kept = locked(&self.0);
            kept.push_back(window.clone());
            while kept.iter().map(|window| window.names.len()).sum::<usize>() > KEPT_NAMES_MAX {
                kept.pop_front();
            }
        }
        Ok(window)
    }

    /// Forgets the old ones.
    pub fn expire(&self) {
        locked(&self.0).retain(|window| window.scanned.0.elapsed() < KEPT_FOR);
    }
}

/// The least names from a bound on, of all that are offered.
struct Least<'a> {
    bound: &'a [u8],
    limit: usize,
    heap: BinaryHeap<Box<[u8]>>,
    has_dropped: bool,
}

impl Least<'_> {
    fn new(bound: &[u8], limit: usize) -> Least<'_> {
        Least { bound, limit, heap: BinaryHeap::new(), has_dropped: false }
    }

    fn offer(&mut self, name: &[u8]) {
        if name >= self.bound {
            self.heap.push(name.into());
        }
        if self.heap.len() > self.limit {
            self.heap.pop();
            self.has_dropped = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: windows that each begin behind the last one have every name once, in order, whatever their size.
    #[test]
    fn windows_follow_each_other() {
        let names: Vec<String> = (0..100u32).map(|number| (number * 37 % 101).to_string()).collect();
        let mut sorted = names.clone();
        sorted.sort();
        for limit in [1, 7, 99, 100, 101] {
            let mut listed: Vec<String> = Vec::new();
            loop {
                let bound = listed.last().map_or(String::new(), |last| format!("{last}\0"));
                let mut least = Least::new(bound.as_bytes(), limit);
                names.iter().for_each(|name| least.offer(name.as_bytes()));
                assert!(least.heap.len() <= limit);
                listed.extend(
                    least.heap.into_sorted_vec().into_iter().map(|name| String::from_utf8(name.into()).unwrap()),
                );
                if !least.has_dropped {
                    break;
                }
            }
            assert_eq!(listed, sorted, "windows of {limit}");
        }
    }
}
