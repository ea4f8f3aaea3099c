//! Write-ahead log with checkpoints: the blocking side of a store.
//!
//! A checkpoint begins when the file holds twice the records' size, so its cost is proportional to the changes since the last one. It is
//! written to the unused half in steps, between which appends go on, and ends with three flushes. It needs no new space.
//!
//! The file starts with the size of `DAOS_MD_CAP`, and doubles when the records take a quarter of that, long before it has to.
//! With thin provisioning it starts with an eighth of that, and grows with the records.

use super::content::{Content, Item};
use super::file::{Cursor, FrameFile, Place, damaged};
use super::migration;
use crate::rsvc::blob::Blob;
use crate::rsvc::types::{Applied, Image};
use daos_common::{Der, Rank, Result, stored};
use uuid::Uuid;

/// Least growth of the log between checkpoints, where there is space for it.
const LOG_BYTES: u64 = 4 << 20;
/// Steps of a checkpoint between flushes, so that no flush has much to write.
const FLUSH_STEPS: u32 = 32;
/// Applied entries that are kept for replicas that are a little behind.
pub const KEPT_ENTRIES: u64 = 100;

/// An open store.
pub(super) struct Wal {
    file: FrameFile,
    pub content: Content,
    checkpoint: Option<Checkpoint>,
}

/// A checkpoint under way. Meanwhile the content keeps exactly the entries after its image.
struct Checkpoint {
    image: Image,
    cursor: Cursor,
    /// The last key that is written.
    last: Option<Blob>,
    steps: u32,
}

/// The size of a file.
#[derive(Clone, Copy)]
pub(super) struct Capacity {
    /// What records and log can take.
    pub bytes: u64,
    /// It should have grown, and couldn't.
    pub is_stuck: bool,
}

impl Wal {
    /// Makes the store of a new replica.
    pub fn create(place: &Place, rank: Rank) -> Result<Wal> {
        if place.path.exists() {
            return Err(Der::EXIST.err("the store exists"));
        }
        let mut file = FrameFile::draft(place)?;
        file.grow(place.wanted_half_bytes(0))?;
        Wal::publish(file, Content::new(place.pool, rank, Applied::default()))
    }

    fn publish(file: FrameFile, content: Content) -> Result<Wal> {
        let mut wal = Wal { file, content, checkpoint: None };
        wal.rewrite()?;
        wal.file.publish()?;
        Ok(wal)
    }

    /// Opens a store. One of VOS is replaced by a rename, and until then the new file takes only what its content needs.
    pub fn open(place: &Place) -> Result<Wal> {
        if let Some(content) = migration::read(place)? {
            tracing::info!("pool {}: converting {} from VOS", place.pool, place.path.display());
            return Wal::publish(FrameFile::draft(place)?, content);
        }
        let mut content = Content::new(Uuid::nil(), Rank::NONE, Applied::default());
        let file = FrameFile::open(place, |payload| {
            stored::decode::<Vec<Item>>(payload)?.into_iter().try_for_each(|item| content.replay(item))?;
            content.trim(KEPT_ENTRIES);
            match content.pool == place.pool {
                true => Ok(()),
                false => Err(damaged(format_args!("it belongs to pool {}", content.pool))),
            }
        })?;
        Ok(Wal { file, content, checkpoint: None })
    }

    /// Takes note of how far the log is applied.
    pub fn advance(&mut self, image: Image) {
        if image.applied.log > self.content.image.applied.log {
            self.content.image = image;
        }
        if self.checkpoint.is_none() {
            self.content.purge();
        }
    }

    /// Makes changes of the log durable, all or none.
    pub fn append(&mut self, mut items: Vec<Item>) -> Result<()> {
        if items.is_empty() {
            return Ok(());
        }
        items.extend(self.content.image.applied.log.map(|last| Item::Committed(last.index)));
        let payload = stored::encode(&items)?;
        items.into_iter().try_for_each(|item| self.content.replay(item))?;
        if !self.file.fits(payload.len()) {
            return self.rewrite();
        }
        self.file.append(&payload)?;
        let live = self.content.image.live_bytes();
        let spare = self.file.half_bytes().saturating_sub(live);
        if self.checkpoint.is_none() && self.file.used_bytes() > live + (live + LOG_BYTES).min(spare / 4 * 3) {
            self.begin_checkpoint()?;
        }
        Ok(())
    }

    /// Replaces the records by a snapshot, durably.
    pub fn install(&mut self, image: Image) -> Result<()> {
        self.content.image = image;
        self.rewrite()
    }

    /// Writes a whole checkpoint of the content.
    pub fn rewrite(&mut self) -> Result<()> {
        self.begin_checkpoint()?;
        while self.is_checkpointing() {
            self.step()?;
        }
        Ok(())
    }

    pub fn begin_checkpoint(&mut self) -> Result<()> {
        self.content.purge();
        let Content { pool, rank, image, .. } = &self.content;
        let base = vec![Item::Base { pool: *pool, rank: *rank, applied: image.applied.clone() }];
        let cursor = self.file.write_frame(self.file.next_generation(), &stored::encode(&base)?)?;
        self.checkpoint = Some(Checkpoint { image: image.clone(), cursor, last: None, steps: 0 });
        Ok(())
    }

    pub fn is_checkpointing(&self) -> bool {
        self.checkpoint.is_some()
    }

    /// Does one step of the checkpoint, if one is under way.
    pub fn step(&mut self) -> Result<()> {
        let Some(mut checkpoint) = self.checkpoint.take() else { return Ok(()) };
        let records = checkpoint.image.chunk_after(checkpoint.last.as_ref());
        let Some((last, _)) = records.last() else { return self.finish_checkpoint(checkpoint.cursor) };
        checkpoint.last = Some(last.clone());
        checkpoint.cursor =
            self.file.write_frame(checkpoint.cursor, &stored::encode(&vec![Item::Records(records)])?)?;
        checkpoint.steps += 1;
        if checkpoint.steps.is_multiple_of(FLUSH_STEPS) {
            self.file.flush()?;
        }
        self.checkpoint = Some(checkpoint);
        Ok(())
    }

    fn finish_checkpoint(&mut self, cursor: Cursor) -> Result<()> {
        let Content { log, image, .. } = &self.content;
        let mut items = Vec::from_iter(log.vote.map(Item::Vote));
        items.extend(log.entries.values().cloned().map(Item::Entry));
        items.extend(image.applied.log.map(|last| Item::Committed(last.index)));
        let cursor = self.file.write_frame(cursor, &stored::encode(&items)?)?;
        self.file.switch_to(cursor)
    }

    /// Grows the file ahead of need, if the file system lets it.
    pub fn reserve(&mut self) -> Capacity {
        let (live, limit) = (self.content.image.live_bytes(), self.file.place.limit_bytes);
        let wanted = self.file.place.wanted_half_bytes(live);
        // The least first: a converted file may get no more. It is above the limit if that was lowered, or the leader's is higher.
        let least = (live + live / 12).max(limit / 16);
        let grown = [least, wanted.min(limit / 2), wanted].into_iter().try_for_each(|bytes| self.file.grow(bytes));
        Capacity { bytes: self.file.half_bytes(), is_stuck: grown.is_err() }
    }
}
