//! What a target remembers about the files of one container, in memory only; `crate::files` uses it.

use super::append_queues::AppendQueues;
use daos_common::{Error, UnitOid};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::time::Instant;

/// Entries of one table; a full one is emptied.
const ENTRIES_MAX: usize = 4096;

/// Hints about the files of a container.
#[derive(Default)]
pub(crate) struct Hints {
    /// Empty shards, and what came of their registration.
    pub(crate) registered: Table<Registered>,
    /// Directories, and how many more heads fit beside them.
    pub(crate) vacancies: Table<Vacancies>,
    /// Families of heads, and how much more they may store.
    pub(crate) allowances: Table<Allowance>,
    /// Heads that take no updates until then, so that their move gets through.
    pub(crate) moving: Table<Instant>,
    /// Until when column updates lock their parity shards in order.
    pub(crate) parity_ordered_until: Cell<Option<Instant>>,
    /// Shards that several handles append to.
    pub(crate) appends: AppendQueues,
}

#[derive(Clone)]
pub(crate) enum Registered {
    InProgress,
    /// Under this version of the pool map. A rollback, which may undo it, makes a new one.
    Done(u32),
    Failed(Error),
}

#[derive(Clone, Copy)]
pub(crate) struct Vacancies {
    pub(crate) left: usize,
    pub(crate) counted_at: Instant,
}

#[derive(Clone, Copy)]
pub(crate) enum Allowance {
    /// Bytes that may be written before the family is measured.
    Left(u64),
    /// It was found above its budget at this time.
    UsedUp(Instant),
}

/// A bounded map that may forget.
pub(crate) struct Table<T>(RefCell<FxHashMap<UnitOid, T>>);

impl<T> Default for Table<T> {
    fn default() -> Self {
        Table(RefCell::default())
    }
}

impl<T: Clone> Table<T> {
    pub(crate) fn get(&self, oid: UnitOid) -> Option<T> {
        self.0.borrow().get(&oid).cloned()
    }

    pub(crate) fn set(&self, oid: UnitOid, value: T) {
        let mut entries = self.0.borrow_mut();
        if entries.len() == ENTRIES_MAX {
            entries.clear();
        }
        entries.insert(oid, value);
    }

    pub(crate) fn remove(&self, oid: UnitOid) {
        self.0.borrow_mut().remove(&oid);
    }
}
