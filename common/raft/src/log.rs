//! The Raft log: all of it in memory, and each change durable in a [`LogStore`] before it counts.

use crate::flushes::Flushes;
use crate::types::{Config, Entry, LogId, Types, Vote, entry_bytes};
use daos_common::Result;
use daos_failpoints::planted::{self, Bug};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogIdOptionExt, LogState, RaftLogReader};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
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

impl<C: Types, S: LogStore<C>> Log<C, S> {
    fn remove(&self, range: impl RangeBounds<u64>) -> Result<()> {
        let mut content = self.content.borrow_mut();
        let indexes: Vec<u64> = content.entries.extract_if(range, |_, _| true).map(|(index, _)| index).collect();
        self.store.remove(&indexes, &content)
    }
}

impl<C: Types, S: LogStore<C>> RaftLogReader<Config<C>> for Log<C, S> {
    async fn try_get_log_entries<R: RangeBounds<u64>>(&mut self, range: R) -> io::Result<Vec<Entry<C>>> {
        Ok(self.content.borrow().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote<C::NodeId>>> {
        Ok(self.content.borrow().vote.clone())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry<C>>> {
        let (content, mut bytes) = (self.content.borrow(), 0);
        let fitting = content.entries.range(start..end).take_while(|(index, entry)| {
            bytes += entry_bytes::<C>(entry);
            **index == start || bytes <= MESSAGE_BYTES || planted::is(Bug::UnboundedAppend)
        });
        Ok(fitting.map(|(_, entry)| entry.clone()).collect())
    }
}

impl<C: Types, S: LogStore<C>> RaftLogStorage<Config<C>> for Log<C, S> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Config<C>>> {
        let content = self.content.borrow();
        Ok(LogState { last_purged_log_id: content.purged.clone(), last_log_id: content.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> io::Result<()> {
        self.store.save_vote(vote).map_err(io::Error::other)?;
        self.flushes.note_vote();
        self.content.borrow_mut().vote = Some(vote.clone());
        Ok(())
    }

    async fn append<I: IntoIterator<Item = Entry<C>>>(
        &mut self,
        entries: I,
        flushed: IOFlushed<Config<C>>,
    ) -> io::Result<()> {
        let entries: Vec<Entry<C>> = entries.into_iter().collect();
        self.store.append(&entries).map_err(io::Error::other)?;
        if let Some(first) = entries.first() {
            self.flushes.note_append(first.log_id.index);
        }
        if planted::is(Bug::FlushBlocksService) {
            self.flushes.wait(self.flushes.ticket_of(Some(u64::MAX))).await.map_err(io::Error::other)?;
        }
        self.content.borrow_mut().entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, kept: Option<LogId<C::NodeId>>) -> io::Result<()> {
        self.remove(kept.next_index()..).map_err(io::Error::other)?;
        self.flushes.note_truncation();
        Ok(())
    }

    async fn purge(&mut self, last: LogId<C::NodeId>) -> io::Result<()> {
        self.content.borrow_mut().purged = Some(last.clone());
        self.remove(..=last.index).map_err(io::Error::other)
    }
}
