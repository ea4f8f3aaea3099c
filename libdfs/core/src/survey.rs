//! Reading a directory's entries ahead of the stats that will name them. A stat of a file that the mount has neither seen nor guessed
//! ([`crate::series`]) is a *miss*: it takes two round trips. Where misses pile up in one directory, its entries are listed, and then
//! they have been seen ([`crate::expected`]).
//!
//! A listing goes on only while it finds what was missed lately. It does in a directory of some thousand entries, and in any whose names
//! come in the order of a listing; in a huge one whose files are taken at random it ends at once.
//!
//! Cost: one page in vain for [`MISSES_FIRST`] misses in a row, which takes less time than they did.

use crate::dir;
use crate::mount::Dfs;
use daos_api::{Anchor, Object, ObjectMode};
use daos_common::ObjectId;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Misses before the first page of a listing, and before each further one.
const MISSES_FIRST: usize = 32;
const MISSES_NEXT: usize = 4;
/// Entries of a page.
const PAGE: usize = 256;

/// The directory of a mount's last misses, and how far it is listed.
#[derive(Default)]
pub struct Survey(Mutex<State>);

#[derive(Default)]
struct State {
    directory: ObjectId,
    /// The objects of the last [`MISSES_FIRST`] misses.
    missed: VecDeque<ObjectId>,
    /// Misses to come before the next page.
    wait: usize,
    /// Pages that may still be listed: each of `missed` that a page had pays for one.
    credit: usize,
    /// `None` while a page is under way, and when the listing has ended.
    anchor: Option<Anchor>,
}

impl Survey {
    /// Takes note of a miss of `object` in `directory`, and lists a page if it is time. A failure only ends the listing.
    pub fn missed(&self, dfs: &Dfs, directory: ObjectId, object: ObjectId) {
        let Some(mut anchor) = self.state().miss(directory, object) else { return };
        let Ok(open) = Object::open(dfs.cont, directory, ObjectMode::ReadOnly) else { return };
        let Ok(page) = dir::entries_of(dfs, (directory, &open), &mut anchor, PAGE) else { return };
        if !anchor.is_eof() {
            self.state().go_on(directory, anchor, page.iter().map(|(_, inode)| inode.oid));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Where to list a page from, if it is time.
    fn miss(&mut self, directory: ObjectId, object: ObjectId) -> Option<Anchor> {
        if directory != self.directory {
            self.missed.clear();
            (self.directory, self.wait, self.credit, self.anchor) =
                (directory, MISSES_FIRST, 1, Some(Anchor::default()));
        }
        // No listing helps a name that is missed again.
        if self.missed.contains(&object) {
            return None;
        }
        self.missed.truncate(MISSES_FIRST - 1);
        self.missed.push_front(object);
        self.wait = self.wait.saturating_sub(1);
        self.anchor.take_if(|_| self.wait == 0)
    }

    /// A page had these objects, and more follow at `anchor`.
    fn go_on(&mut self, directory: ObjectId, anchor: Anchor, page: impl Iterator<Item = ObjectId>) {
        if directory == self.directory {
            self.credit = (self.credit + page.filter(|object| self.missed.contains(object)).count()).saturating_sub(1);
            (self.wait, self.anchor) = (MISSES_NEXT, (self.credit > 0).then_some(anchor));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn oid(lo: u64) -> ObjectId {
        ObjectId { lo, hi: 1 }
    }

    /// Misses and pages of `stats`, each a directory and a file's place in its listing, where directories have so many `files`.
    fn cost(files: u64, stats: impl Iterator<Item = (u64, u64)>) -> (usize, u64) {
        let (mut state, mut misses, mut listed) = (State::default(), 0, 0);
        for (directory, file) in stats {
            if file < listed {
                continue;
            }
            misses += 1;
            if let Some(anchor) = state.miss(oid(directory), oid(file)) {
                let page = listed..listed + PAGE as u64;
                listed = page.end;
                if listed < files {
                    state.go_on(oid(directory), anchor, page.map(oid));
                }
            }
        }
        (misses, listed / PAGE as u64)
    }

    /// The first `count` files of a directory in an order that has nothing to do with its listing.
    fn scattered(files: u64, count: u64) -> impl Iterator<Item = (u64, u64)> {
        (1..=count).map(move |number| (0, number * 618_041 % files))
    }

    /// Aim: few stats miss in a directory that the mount can remember, or whose names come as they are listed.
    #[test]
    fn listings_spare_misses() {
        assert_eq!(cost(1000, scattered(1000, 1000)), (MISSES_FIRST + 3 * MISSES_NEXT, 4));
        assert_eq!(cost(100_000, (0..100_000).map(|file| (0, file))), (MISSES_FIRST + 390 * MISSES_NEXT, 391));
    }

    /// Aim: little or nothing is listed where it wouldn't pay.
    #[test]
    fn listings_in_vain_end() {
        assert_eq!(cost(1_000_000, scattered(1_000_000, 20_000)).1, 1, "a huge directory");
        assert_eq!(cost(1000, scattered(1000, MISSES_FIRST as u64 - 1)).1, 0, "few files");
        assert_eq!(cost(1000, (0..1000).map(|file| (file / 20, file))).1, 0, "few of each directory");
        assert_eq!(cost(1000, (0..1000).map(|_| (0, 7))).1, 0, "one file");
    }
}
