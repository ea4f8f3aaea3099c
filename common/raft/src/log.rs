//! The Raft log: all of it in memory, and each change durable in a [`LogStore`] before it counts.

use crate::flushes::Flushes;
use crate::types::{Types, entry_bytes, write_error};
use daos_common::Result;
use daos_failpoints::planted::{self, Bug};
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{Entry, ErrorSubject, LogId, LogState, RaftLogReader, StorageError, Vote};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::rc::Rc;

/// Most payload of a message between replicas, unless a single entry or record is larger.
pub const MESSAGE_BYTES: u64 = 256 << 10;

/// A log.
#[derive(Clone, Default)]
pub struct LogContent<C: Types> {
    /// The last vote.
    pub vote: Option<Vote<C::NodeId>>,
    /// The last entry that compaction removed.
    pub purged: Option<LogId<C::NodeId>>,
    /// The entries, by index.
    pub entries: BTreeMap<u64, Entry<C>>,
}

impl<C: Types> LogContent<C> {
    /// Term and index of the last entry.
    pub fn last(&self) -> Option<LogId<C::NodeId>> {
        self.entries.values().next_back().map(|entry| entry.log_id.clone()).or(self.purged.clone())
    }
}

/// Where a log is kept. Each change is atomic, and durable when the call returns unless the store writes behind; an
/// error stops the replica.
#[allow(clippy::missing_errors_doc)]
pub trait LogStore<C: Types>: Clone + 'static {
    /// Stores a vote.
    fn save_vote(&self, vote: &Vote<C::NodeId>) -> Result<()>;

    /// Adds entries at the end.
    fn append(&self, entries: &[Entry<C>]) -> Result<()>;

    /// Removes the entries with these indexes, from either end. `rest` is the log afterwards.
    fn remove(&self, indexes: &[u64], rest: &LogContent<C>) -> Result<()>;

    /// The progress of a store whose calls only queue their changes.
    fn write_behind(&self) -> Option<Rc<Flushes>> {
        None
    }
}

/// The log as openraft uses it. Clones are the same.
#[derive(Clone)]
pub(crate) struct Log<C: Types, S> {
    pub(crate) store: S,
    pub(crate) flushes: Rc<Flushes>,
    pub(crate) content: Rc<RefCell<LogContent<C>>>,
}

type Stored<C, T> = Result<T, StorageError<<C as openraft::RaftTypeConfig>::NodeId>>;

impl<C: Types, S: LogStore<C>> Log<C, S> {
    fn remove(&self, range: impl RangeBounds<u64>) -> Result<()> {
        let mut content = self.content.borrow_mut();
        let indexes: Vec<u64> = content.entries.extract_if(range, |_, _| true).map(|(index, _)| index).collect();
        self.store.remove(&indexes, &content)
    }
}

impl<C: Types, S: LogStore<C>> RaftLogReader<C> for Log<C, S> {
    async fn try_get_log_entries<R: RangeBounds<u64>>(&mut self, range: R) -> Stored<C, Vec<Entry<C>>> {
        Ok(self.content.borrow().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Stored<C, Vec<Entry<C>>> {
        let (content, mut bytes) = (self.content.borrow(), 0);
        let fitting = content.entries.range(start..end).take_while(|(index, entry)| {
            bytes += entry_bytes(entry);
            **index == start || bytes <= MESSAGE_BYTES || planted::is(Bug::UnboundedAppend)
        });
        Ok(fitting.map(|(_, entry)| entry.clone()).collect())
    }
}

impl<C: Types, S: LogStore<C>> RaftLogStorage<C> for Log<C, S> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Stored<C, LogState<C>> {
        let content = self.content.borrow();
        Ok(LogState { last_purged_log_id: content.purged.clone(), last_log_id: content.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> Stored<C, ()> {
        self.store.save_vote(vote).map_err(write_error(ErrorSubject::Vote))?;
        self.flushes.note_vote();
        self.content.borrow_mut().vote = Some(vote.clone());
        Ok(())
    }

    async fn read_vote(&mut self) -> Stored<C, Option<Vote<C::NodeId>>> {
        Ok(self.content.borrow().vote.clone())
    }

    async fn append<I: IntoIterator<Item = Entry<C>>>(&mut self, entries: I, flushed: LogFlushed<C>) -> Stored<C, ()> {
        let entries: Vec<Entry<C>> = entries.into_iter().collect();
        self.store.append(&entries).map_err(write_error(ErrorSubject::Logs))?;
        if let Some(first) = entries.first() {
            self.flushes.note_append(first.log_id.index);
        }
        if planted::is(Bug::FlushBlocksService) {
            self.flushes.wait(self.flushes.ticket_of(Some(u64::MAX))).await.map_err(write_error(ErrorSubject::Logs))?;
        }
        self.content.borrow_mut().entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<C::NodeId>) -> Stored<C, ()> {
        self.remove(from.index..).map_err(write_error(ErrorSubject::Logs))?;
        self.flushes.note_truncation();
        Ok(())
    }

    async fn purge(&mut self, last: LogId<C::NodeId>) -> Stored<C, ()> {
        self.content.borrow_mut().purged = Some(last.clone());
        self.remove(..=last.index).map_err(write_error(ErrorSubject::Logs))
    }
}
