//! The Raft log of a pool service, as records of its store: one for each entry, the vote, and the last purged entry.

use super::store::{Store, Write};
use super::types::{Records, Types, decode, record};
use daos_common::Result;
use daos_raft::{LogContent, LogStore};
use openraft::{Entry, Vote};
use std::rc::Rc;

const VOTE: &[u8] = b"r/vote";
const PURGED: &[u8] = b"r/purged";
/// With the index behind it, big-endian.
const ENTRY: &[u8] = b"r/entry/";

/// Keeps the log in a store.
#[derive(Clone)]
pub struct Log(pub Rc<Store>);

fn key(index: u64) -> Vec<u8> {
    [ENTRY, &index.to_be_bytes()].concat()
}

/// The log among the records of a store.
///
/// # Errors
/// `DF_INVAL`: a record of it is damaged.
pub fn load(records: &Records) -> Result<LogContent<Types>> {
    let mut log = LogContent::default();
    for (key, value) in records {
        if key.starts_with(ENTRY) {
            let entry: Entry<Types> = decode(key, value)?;
            log.entries.insert(entry.log_id.index, entry);
        } else if key == VOTE {
            log.vote = Some(decode(key, value)?);
        } else if key == PURGED {
            log.purged = Some(decode(key, value)?);
        }
    }
    Ok(log)
}

/// The writes that purge a whole log, and make `rank` the leader of a new term.
///
/// # Errors
/// `MISC`.
pub fn close(log: &LogContent<Types>, rank: u32) -> Result<Vec<Write>> {
    let purged = log.last().map(|last| record(PURGED, &last)).transpose()?;
    let vote = record(VOTE, &Vote::new_committed(log.vote.map_or(0, |vote| vote.leader_id.term) + 1, rank))?;
    Ok(log.entries.keys().map(|index| (key(*index), None)).chain(purged).chain([vote]).collect())
}

impl LogStore<Types> for Log {
    fn save_vote(&self, vote: &Vote<u32>) -> Result<()> {
        self.0.commit(&[record(VOTE, vote)?])
    }

    fn append(&self, entries: &[Entry<Types>]) -> Result<()> {
        self.0.commit(&entries.iter().map(|entry| record(&key(entry.log_id.index), entry)).collect::<Result<Vec<_>>>()?)
    }

    fn remove(&self, indexes: &[u64], rest: &LogContent<Types>) -> Result<()> {
        let purged = rest.purged.map(|last| record(PURGED, &last)).transpose()?;
        self.0.commit(&indexes.iter().map(|index| (key(*index), None)).chain(purged).collect::<Vec<_>>())
    }
}
