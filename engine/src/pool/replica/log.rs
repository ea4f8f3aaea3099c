//! The log of a replica: entries, vote and what was left out, in the store and in memory.

use super::{Types, damaged, storage_error};
use crate::pool::store::{Store, Write};
use daos_common::{Error, Result, stored};
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{Entry, ErrorSubject, ErrorVerb, LogId, LogState, OptionalSend, RaftLogReader, StorageError, Vote};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeBounds;
use std::rc::Rc;

const VOTE: &[u8] = b"r/vote";
const PURGED: &[u8] = b"r/purged";
/// With the index behind it, big-endian.
const ENTRY: &[u8] = b"r/entry/";

/// The log. Clones are the same.
#[derive(Clone)]
pub struct Log {
    store: Rc<Store>,
    kept: Rc<RefCell<Kept>>,
}

/// What the store holds of it.
#[derive(Default)]
struct Kept {
    vote: Option<Vote<u32>>,
    purged: Option<LogId<u32>>,
    entries: BTreeMap<u64, Entry<Types>>,
}

fn key(index: u64) -> Vec<u8> {
    [ENTRY, &index.to_be_bytes()].concat()
}

impl Log {
    /// The log that is in the store.
    ///
    /// # Errors
    /// `DF_INVAL`: a record of it is damaged.
    pub fn open(store: Rc<Store>, records: &BTreeMap<Vec<u8>, Vec<u8>>) -> Result<Log> {
        let mut kept = Kept::default();
        for (key, value) in records {
            match key.strip_prefix(ENTRY) {
                Some(_) => {
                    let entry: Entry<Types> = stored::decode(value).map_err(|_| damaged(key))?;
                    kept.entries.insert(entry.log_id.index, entry);
                }
                None if key == VOTE => kept.vote = Some(stored::decode(value).map_err(|_| damaged(key))?),
                None if key == PURGED => kept.purged = Some(stored::decode(value).map_err(|_| damaged(key))?),
                None => {}
            }
        }
        Ok(Log { store, kept: Rc::new(RefCell::new(kept)) })
    }

    /// Term and index of the last entry.
    pub fn last(&self) -> Option<LogId<u32>> {
        let kept = self.kept.borrow();
        kept.entries.values().next_back().map(|entry| entry.log_id).or(kept.purged)
    }

    /// The entries, and the changes of the store that leave none: all are taken for purged, and `rank` for the leader.
    ///
    /// # Errors
    /// `MISC`.
    pub fn close(self, rank: u32) -> Result<(Vec<Entry<Types>>, Vec<Write>)> {
        let last = self.last();
        let entries = std::mem::take(&mut self.kept.borrow_mut().entries);
        let gone = entries.keys().map(|index| (key(*index), None));
        let purged = last.map(|last| record(PURGED, &last)).transpose()?;
        let term = self.kept.borrow().vote.map_or(0, |vote| vote.leader_id.term);
        let vote = record(VOTE, &Vote::new_committed(term + 1, rank))?;
        let writes = gone.chain(purged).chain([vote]).collect();
        Ok((entries.into_values().collect(), writes))
    }

    /// Takes out the entries of a range, and says so in the store with `also`.
    fn remove(&self, range: impl RangeBounds<u64>, also: Option<Write>) -> Result<()> {
        let gone: Vec<u64> = self.kept.borrow().entries.range(range).map(|(index, _)| *index).collect();
        let writes: Vec<Write> = gone.iter().map(|index| (key(*index), None)).chain(also).collect();
        self.store.commit(&writes)?;
        let mut kept = self.kept.borrow_mut();
        gone.iter().for_each(|index| drop(kept.entries.remove(index)));
        Ok(())
    }

    fn add(&self, entries: Vec<Entry<Types>>) -> Result<()> {
        let writes = entries.iter().map(|entry| record(&key(entry.log_id.index), entry)).collect::<Result<Vec<_>>>()?;
        self.store.commit(&writes)?;
        self.kept.borrow_mut().entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        Ok(())
    }
}

fn record<T: serde::Serialize>(key: &[u8], value: &T) -> Result<Write> {
    Ok((key.to_vec(), Some(stored::encode(value)?)))
}

fn failed(error: Error) -> StorageError<u32> {
    storage_error(ErrorSubject::Logs, ErrorVerb::Write, &error)
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>, StorageError<u32>> {
        Ok(self.kept.borrow().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError<u32>> {
        Ok(LogState { last_purged_log_id: self.kept.borrow().purged, last_log_id: self.last() })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u32>) -> Result<(), StorageError<u32>> {
        record(VOTE, vote).and_then(|vote| self.store.commit(&[vote])).map_err(failed)?;
        self.kept.borrow_mut().vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u32>>, StorageError<u32>> {
        Ok(self.kept.borrow().vote)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<Types>) -> Result<(), StorageError<u32>>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.add(entries.into_iter().collect()).map_err(failed)?;
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId<u32>) -> Result<(), StorageError<u32>> {
        self.remove(log_id.index.., None).map_err(failed)
    }

    async fn purge(&mut self, log_id: LogId<u32>) -> Result<(), StorageError<u32>> {
        record(PURGED, &log_id).and_then(|purged| self.remove(..=log_id.index, Some(purged))).map_err(failed)?;
        self.kept.borrow_mut().purged = Some(log_id);
        Ok(())
    }
}
