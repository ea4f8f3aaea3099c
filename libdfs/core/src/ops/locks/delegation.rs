//! Delegation: a mount that locks a file often, and alone, keeps the file's lock table in its memory.
//!
//! It does so under an exclusive lease on the stored table, which it rewrites when that lease is recalled or ends. Meanwhile the stored
//! table has one lock on all of the file. Others meet that only if the mount doesn't answer the recall, and it lasts as any lock does.

use daos_common::ObjectId;
use daos_locks::mirror::State;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// A table is delegated at so many changes within [`WINDOW`].
const CHANGES_MIN: u32 = 4;
const WINDOW: Duration = Duration::from_secs(2);
/// Files whose changes are counted, and files that are delegated.
const FILES_MAX: usize = 64;

/// The delegated tables of a mount.
#[derive(Default)]
pub(super) struct Delegations {
    /// The mount has leases.
    pub(super) is_allowed: bool,
    delegated: HashSet<ObjectId>,
    /// Changes of a file's locks, and when the last one was.
    changes: HashMap<ObjectId, (u32, Instant)>,
}

impl Delegations {
    /// Counts a change of a file's locks; whether its table should be delegated.
    pub(super) fn note_change(&mut self, file: ObjectId) -> bool {
        if self.changes.len() >= FILES_MAX && !self.changes.contains_key(&file) {
            self.changes.clear();
        }
        let now = Instant::now();
        let (count, last) = self.changes.entry(file).or_insert((0, now));
        (*count, *last) = (if now - *last < WINDOW { count.saturating_add(1) } else { 1 }, now);
        self.is_allowed && *count >= CHANGES_MIN && self.delegated.len() < FILES_MAX
    }

    /// Notes whether a file's table is delegated now.
    pub(super) fn note_state(&mut self, file: ObjectId, state: State) {
        if state == State::Delegated {
            self.delegated.insert(file);
        } else {
            self.delegated.remove(&file);
        }
    }

    /// The files whose tables are delegated.
    pub(super) fn files(&self) -> impl Iterator<Item = ObjectId> {
        self.delegated.iter().copied()
    }

    /// Notes that others have locks on a file, too.
    pub(super) fn note_sharing(&mut self, file: ObjectId) {
        self.changes.remove(&file);
    }
}
