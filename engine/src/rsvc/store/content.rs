//! What a store holds, and the items that it is replayed from.
//!
//! A generation of the file is a checkpoint ([`Item::Base`], the [`Item::Records`], the vote, the entries that weren't applied yet), and
//! then one frame for each batch of changes.

use super::file::damaged;
use crate::rsvc::blob::Blob;
use crate::rsvc::types::{Applied, Image, Types};
use daos_common::{Rank, Result};
use daos_raft::LogContent;
use daos_raft::{Entry, Vote};
use openraft::{LogIdOptionExt, Membership, StoredMembership};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// A part of a frame.
#[derive(Clone, Serialize, Deserialize)]
pub enum Item {
    /// Whose replica it is, and the point of the log that the checkpoint shows.
    Base {
        pool: Uuid,
        rank: Rank,
        applied: Applied,
    },
    /// Records of the checkpoint.
    Records(Vec<(Blob, Blob)>),
    Vote(Vote<u32>),
    /// The next entry.
    Entry(Entry<Types>),
    /// Removes the entries from this index on.
    Truncate(u64),
    /// The entries up to this index are committed. It is written only along with other items, so it may lag.
    Committed(u64),
}

/// A replica's durable state. The log has every entry after the image.
#[derive(Clone)]
pub struct Content {
    pub pool: Uuid,
    pub rank: Rank,
    pub image: Image,
    pub log: LogContent<Types>,
}

impl Content {
    /// Without records, vote and entries.
    pub fn new(pool: Uuid, rank: Rank, applied: Applied) -> Content {
        let log = LogContent { purged: applied.log, ..Default::default() };
        Content { pool, rank, image: Image::at(applied), log }
    }

    /// Fails with `DF_INVAL` if the log would have a gap.
    pub fn replay(&mut self, item: Item) -> Result<()> {
        match item {
            Item::Base { pool, rank, applied } => *self = Content::new(pool, rank, applied),
            Item::Records(records) => records.iter().for_each(|(key, value)| self.image.write(key, Some(value))),
            Item::Vote(vote) => self.log.vote = Some(vote),
            Item::Entry(entry) => {
                let (index, expected) = (entry.log_id.index, self.log.last().next_index());
                if index != expected {
                    return Err(damaged(format_args!("entry {index} stands in the place of entry {expected}")));
                }
                self.log.entries.insert(index, entry);
            }
            Item::Truncate(first) => drop(self.log.entries.split_off(&first)),
            Item::Committed(last) => {
                let due = self.log.entries.range(self.image.applied.log.next_index()..);
                self.image.catch_up(due.take_while(|(index, _)| **index <= last).map(|(_, entry)| entry));
            }
        }
        Ok(())
    }

    /// Drops the applied entries.
    pub fn purge(&mut self) {
        self.log.purged = self.image.applied.log;
        self.log.entries = self.log.entries.split_off(&self.log.purged.next_index());
    }

    /// Drops the applied entries but the last `kept`.
    pub fn trim(&mut self, kept: u64) {
        let end = self.image.applied.log.next_index().saturating_sub(kept);
        while let Some(first) = self.log.entries.first_entry().filter(|first| *first.key() < end) {
            self.log.purged = Some(first.remove().log_id);
        }
    }

    /// The records as they are if the whole log is committed.
    pub fn latest(&self) -> Image {
        let mut image = self.image.clone();
        image.catch_up(self.log.entries.values());
        image
    }

    /// Commits the whole log, and makes this replica the only voter and the leader of a new term.
    pub fn stand_alone(&mut self) {
        self.image = self.latest();
        let alone = Membership::from(BTreeSet::from([self.rank.0]));
        self.image.applied.membership = StoredMembership::new(self.image.applied.log, alone);
        self.log.vote = Some(Vote::new_committed(self.log.vote.map_or(0, |vote| vote.leader_id.term) + 1, self.rank.0));
    }
}
