//! The Raft log of a pool service: queues each change in its store.

use super::store::{Item, Store};
use super::types::Types;
use daos_common::Result;
use daos_raft::{Entry, Flushes, LogContent, LogStore, Vote};
use std::rc::Rc;

/// Keeps the log in a store.
#[derive(Clone)]
pub(super) struct Log(pub Rc<Store>);

impl LogStore<Types> for Log {
    fn save_vote(&self, vote: &Vote<u32>) -> Result<()> {
        self.0.log(Item::Vote(*vote))
    }

    fn append(&self, entries: &[Entry<Types>]) -> Result<()> {
        entries.iter().try_for_each(|entry| self.0.log(Item::Entry(entry.clone())))
    }

    fn remove(&self, indexes: &[u64], rest: &LogContent<Types>) -> Result<()> {
        match indexes.first() {
            Some(&first) if rest.purged.is_none_or(|purged| purged.index < first) => self.0.log(Item::Truncate(first)),
            // Purged entries leave the file with its next checkpoint.
            _ => Ok(()),
        }
    }

    fn write_behind(&self) -> Option<Rc<Flushes>> {
        Some(self.0.flushes.clone())
    }
}
