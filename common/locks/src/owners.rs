//! The locks of one mount's owners on one file, by the rules of fcntl(2).

use crate::entry::Range;
use crate::tree::{InMemory, Item, Tree};
use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

const IN_MEMORY: &str = "a tree in memory is sound";

/// A lock on a range of bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Lock {
    /// First byte.
    pub first: u64,
    /// Last byte; `u64::MAX` for all there will be.
    pub last: u64,
    /// Nobody else may have a lock in the range; else nobody else may have an exclusive one.
    pub exclusive: bool,
    /// Who has it, as the mount that it is held through names owners.
    pub owner: u64,
    /// Process to tell who asks.
    pub pid: u32,
}

impl From<Lock> for Range {
    fn from(Lock { first, last, exclusive, .. }: Lock) -> Range {
        Range { first, last, exclusive }
    }
}

impl Item for Lock {
    fn range(&self) -> Range {
        Range::from(*self)
    }
}

/// What a call does to one owner's locks.
#[derive(Default, Debug)]
pub struct Edit {
    /// The locks that end.
    pub old: Vec<Lock>,
    /// Those that take their place; at most three.
    pub new: Vec<Lock>,
}

/// A set of locks. Those of one owner are disjoint.
#[derive(Default)]
pub struct Owners {
    /// By owner and last byte.
    by_owner: BTreeMap<(u64, u64), Lock>,
    by_range: InMemory<Lock>,
}

impl Owners {
    /// Whether there is no lock.
    pub fn is_empty(&self) -> bool {
        self.by_owner.is_empty()
    }

    /// All locks.
    pub fn iter(&self) -> impl Iterator<Item = Lock> {
        self.by_owner.values().copied()
    }

    /// An owner's locks on any of these bytes, in order.
    pub fn of(&self, owner: u64, bytes: RangeInclusive<u64>) -> impl Iterator<Item = Lock> {
        let later = self.by_owner.range((owner, *bytes.start())..=(owner, u64::MAX));
        later.map(|(_, lock)| *lock).take_while(move |lock| lock.first <= *bytes.end())
    }

    /// Whether an owner has a lock.
    pub fn has(&self, owner: u64) -> bool {
        self.of(owner, 0..=u64::MAX).next().is_some()
    }

    /// Another owner's lock that conflicts with this one.
    pub fn blocker(&mut self, wanted: &Lock) -> Option<Lock> {
        let mut found = None;
        let note = |lock: &Lock| {
            found = (lock.owner != wanted.owner).then_some(*lock);
            if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        self.by_range.each_conflict(wanted.range(), note).expect(IN_MEMORY);
        found
    }

    /// The edit that gives an owner a lock in place of what it has there, joined with its neighbours of the same mode.
    pub fn locking(&self, lock: Lock) -> Edit {
        let near = self.of(lock.owner, lock.first.saturating_sub(1)..=lock.last.saturating_add(1));
        let joined = near.filter(|other| other.exclusive == lock.exclusive).fold(lock, |joined, other| Lock {
            first: joined.first.min(other.first),
            last: joined.last.max(other.last),
            ..joined
        });
        let mut edit = self.unlocking(lock.owner, joined.first..=joined.last);
        edit.new.push(joined);
        edit
    }

    /// The edit that takes these bytes from an owner's locks.
    pub fn unlocking(&self, owner: u64, bytes: RangeInclusive<u64>) -> Edit {
        let (first, last) = (*bytes.start(), *bytes.end());
        let old: Vec<Lock> = self.of(owner, bytes).collect();
        let before = old.first().filter(|lock| lock.first < first).map(|lock| Lock { last: first - 1, ..*lock });
        let after = old.last().filter(|lock| lock.last > last).map(|lock| Lock { first: last + 1, ..*lock });
        Edit { old, new: before.into_iter().chain(after).collect() }
    }

    /// Applies an edit that was made for this state.
    pub fn apply(&mut self, edit: &Edit) {
        for lock in &edit.old {
            assert_eq!(self.by_owner.remove(&(lock.owner, lock.last)), Some(*lock), "the edit is out of date");
            self.by_range.remove(lock).expect(IN_MEMORY);
        }
        for lock in &edit.new {
            self.by_owner.insert((lock.owner, lock.last), *lock);
            self.by_range.insert(*lock).expect(IN_MEMORY);
        }
    }
}
