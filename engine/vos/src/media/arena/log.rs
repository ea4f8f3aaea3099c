//! The redo log: one transaction at a time.
//!
//! | offset | size | log header field |
//! |---|---|---|
//! | 0 | 8 | sequence number of the transaction in the log |
//! | 8 | 16 | its body: offset, bytes |
//! | 24 | 8 | XXH3-64 of the 24 bytes before and the newest epoch, XORed with that of the body |
//! | 32 | 8 | sequence number of the last transaction that was applied, checksummed (`seal`) |
//! | 40 | 8 | newest epoch: every epoch that was ever committed is at or below it |
//! | 48 | 8 | newest epoch in units of 65536, rounded up, checksummed |
//! | 56 | 8 | sequence number of the last *tracked* transaction ([`crate::VosPool::tracked_since`]) |
//!
//! The body is a row of entries: offset (8), bytes (8), the bytes padded to 8. It stands behind the log's header, or,
//! if it is larger than that, in free space that nobody else gets before the transaction is applied.
//! A commit stores body, then header, then applies the entries, then says that it has. What a crash leaves is
//! either no valid checksum (the transaction never was), or one (the entries are applied again, which is harmless).
//!
//! The newest epoch is stored with the header, before the transaction exists; a crash in between leaves it too high, never
//! too low, and a header that got to the medium without it has a wrong checksum. It is exact rather than raised in
//! steps ahead of the epochs because that costs nothing here: the word is in the cache line that every commit flushes
//! anyway, no entry is logged for it, and a clock that starts at it after a restart is not pushed ahead of the time.
//!
//! Where the checksum doesn't hold, since the log was torn, its place was used again, or a bit has flipped, the newest epoch
//! is taken from the word behind it: at most 65536 too late, which is some microseconds, and never too early.
//!
//! Release 0.3 leaves the last word alone. So once it has committed, that word is behind, and stays so until tracking is resumed.
//!
//! Cost of a commit for [`crate::Durability::Power`]: four waits for the medium.

use super::Arena;
use crate::media::bytes::{Mem, damaged, set_word, word};
use crate::media::checksum;
use daos_common::{Epoch, Result};
use xxhash_rust::xxh3::xxh3_64;

/// Bytes of the log's header.
pub(super) const LOG_HEADER: u64 = 64;
const SUM: usize = 24;
pub(super) const APPLIED: usize = 32;
const NEWEST_EPOCH: usize = 40;
const BOUND: usize = 48;
const TRACKED: usize = 56;

/// What the log's header gets from a transaction.
#[derive(Clone, Copy)]
pub(crate) struct Commit {
    pub(crate) seq: u64,
    /// The newest one in it; 0 if it has none.
    pub(crate) epoch: Epoch,
    /// It is tracked even if the one before it wasn't.
    pub(crate) resumes_tracking: bool,
}

impl Commit {
    /// The word at [`TRACKED`] afterwards. A transaction that is replayed may have stored it already.
    fn tracked(self, header: &[u8]) -> u64 {
        let before = word(header, TRACKED);
        if self.resumes_tracking || before.wrapping_add(1) == self.seq { self.seq } else { before }
    }
}

/// A number below 2^48 and its checksum.
fn checksummed(number: u64) -> [u8; 8] {
    let mut words = [number];
    checksum::close(&mut words, 0);
    words[0].to_le_bytes()
}

pub(super) fn opened(header: &[u8], at: usize) -> Result<u64> {
    let mut words = [word(header, at)];
    if checksum::open(&mut words, 0) { Ok(words[0]) } else { Err(damaged("its log's header has changed (seal)")) }
}

/// What a header says after a transaction, from [`APPLIED`] on.
pub(super) fn numbers(header: &[u8], commit: Commit) -> [u8; 32] {
    let newest = word(header, NEWEST_EPOCH).max(commit.epoch);
    let mut numbers = [0; 32];
    numbers[..8].copy_from_slice(&checksummed(commit.seq));
    numbers[8..16].copy_from_slice(&newest.to_le_bytes());
    numbers[16..24].copy_from_slice(&checksummed(bound_of(newest)));
    numbers[24..].copy_from_slice(&commit.tracked(header).to_le_bytes());
    numbers
}

/// The unit of 65536 epochs that one is the last of, or in.
fn bound_of(epoch: Epoch) -> u64 {
    epoch.div_ceil(1 << 16).min(checksum::LIMIT - 1)
}

/// The last epoch of a unit.
fn last_of(bound: u64) -> Epoch {
    if bound == checksum::LIMIT - 1 { Epoch::MAX } else { bound << 16 }
}

/// The checksum of a log: of the fields of its header that tell of the transaction, and of the body.
fn log_checksum(header: &[u8], newest_epoch: Epoch, body: &[u8]) -> u64 {
    let mut fields = [0u8; SUM + 8];
    for at in (0..SUM).step_by(8) {
        set_word(&mut fields, at, word(header, at));
    }
    set_word(&mut fields, SUM, newest_epoch);
    xxh3_64(&fields) ^ xxh3_64(body)
}

/// What a transaction will change, encoded.
#[derive(Default)]
pub(crate) struct LogBody {
    bytes: Vec<u8>,
}

impl LogBody {
    /// Forgets everything, keeping the memory.
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
    }

    /// Adds a change.
    pub(crate) fn push(&mut self, off: u64, bytes: &[u8]) {
        self.bytes.extend_from_slice([off, bytes.len() as u64].map(u64::to_le_bytes).as_flattened());
        self.bytes.extend_from_slice(bytes);
        self.bytes.resize(self.bytes.len().next_multiple_of(8), 0);
    }

    /// Adds a change of whole words, which needs no padding.
    #[inline]
    pub(crate) fn push_words(&mut self, off: u64, words: &[[u8; 8]]) {
        let bytes = words.as_flattened();
        self.bytes.extend_from_slice([off, bytes.len() as u64].map(u64::to_le_bytes).as_flattened());
        self.bytes.extend_from_slice(bytes);
    }

    /// As it is stored.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Bytes it takes.
    pub(crate) fn len(&self) -> u64 {
        self.bytes.len() as u64
    }
}

/// The entries of a body; stops at one that doesn't fit.
pub(super) struct Entries<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for Entries<'a> {
    type Item = (u64, &'a [u8]);

    fn next(&mut self) -> Option<(u64, &'a [u8])> {
        if self.0.len() < 16 {
            return None;
        }
        let (off, len) = (word(self.0, 0), usize::try_from(word(self.0, 8)).ok()?);
        let bytes = self.0.get(16..16usize.checked_add(len)?)?;
        self.0 = self.0.get((16 + len).next_multiple_of(8)..).unwrap_or(&[]);
        Some((off, bytes))
    }
}

impl Arena {
    /// Room for a body in the log itself.
    pub(crate) fn log_room(&self) -> u64 {
        self.layout().log_bytes - LOG_HEADER
    }

    /// Where a body that fits goes.
    pub(crate) fn log_body_off(&self) -> u64 {
        self.layout().log_off + LOG_HEADER
    }

    /// The newest epoch that was ever committed, or a later one that a crash kept from it.
    ///
    /// # Errors
    /// `DF_INVAL`: never with a layout that was checked.
    pub(crate) fn newest_epoch(&self) -> Result<Epoch> {
        Ok(word(self.view(self.layout().log_off, LOG_HEADER)?, NEWEST_EPOCH))
    }

    /// Whether the last transaction is tracked.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn is_tracked(&self) -> Result<bool> {
        let header = self.view(self.layout().log_off, LOG_HEADER)?;
        Ok(word(header, TRACKED) == opened(header, APPLIED)?)
    }

    /// Logs a body at `body_off`, whose entries are of bytes that [`Mem::view`] shows, and applies it. All of it is in the arena
    /// after this, or after the next open.
    ///
    /// # Errors
    /// `IO`: the medium failed; `DF_INVAL`: an offset outside, which is a defect.
    pub(crate) fn log_and_apply(&mut self, commit: Commit, body_off: u64, body: &LogBody) -> Result<()> {
        let log_off = self.layout().log_off;
        let old = self.view(log_off, LOG_HEADER)?;
        let before = word(old, NEWEST_EPOCH);
        let tracked = commit.tracked(old);
        let newest = before.max(commit.epoch);
        let mut header = [0u8; APPLIED];
        set_word(&mut header, 0, commit.seq);
        set_word(&mut header, 8, body_off);
        set_word(&mut header, 16, body.len());
        let sum = log_checksum(&header, newest, &body.bytes);
        set_word(&mut header, SUM, sum);
        self.store(body_off, &body.bytes)?;
        self.flush(body_off, body.len())?;
        // Also for new blocks and values, which the checksum doesn't cover.
        self.drain();
        self.order();
        if bound_of(newest) != bound_of(before) {
            self.store(log_off + BOUND as u64, &checksummed(bound_of(newest)))?;
            self.order();
        }
        if newest != before {
            // A store of its own: one word is never torn.
            self.store(log_off + NEWEST_EPOCH as u64, &newest.to_le_bytes())?;
            self.order();
        }
        self.store(log_off, &header)?;
        self.flush(log_off, LOG_HEADER)?;
        self.drain();
        self.order();
        for (off, bytes) in Entries(&body.bytes) {
            self.store(off, bytes)?;
            self.flush(off, bytes.len() as u64)?;
        }
        self.drain();
        self.mark_applied(commit.seq, tracked)
    }

    /// Writes the header of a log that nothing was in.
    pub(super) fn format_log(&mut self) -> Result<()> {
        let log_off = self.layout().log_off;
        self.store(log_off + APPLIED as u64, &checksummed(0))?;
        self.store(log_off + BOUND as u64, &checksummed(0))
    }

    fn mark_applied(&mut self, seq: u64, tracked: u64) -> Result<()> {
        let log_off = self.layout().log_off;
        self.order();
        self.store(log_off + TRACKED as u64, &tracked.to_le_bytes())?;
        self.order();
        self.store(log_off + APPLIED as u64, &checksummed(seq))?;
        self.order();
        self.flush(log_off, LOG_HEADER)?;
        self.drain();
        Ok(())
    }

    /// Applies what the log holds if it is complete and was not applied; the last sequence number.
    ///
    /// # Errors
    /// `DF_INVAL`: a complete log that names space outside, or numbers that contradict.
    pub(super) fn recover(&mut self) -> Result<u64> {
        let layout = self.layout().clone();
        let header = self.view(layout.log_off, LOG_HEADER)?.to_vec();
        let (seq, body_off, body_len) = (word(&header, 0), word(&header, 8), word(&header, 16));
        let applied = opened(&header, APPLIED)?;
        let newest = word(&header, NEWEST_EPOCH);
        let body = match self.view(body_off, body_len) {
            Ok(body) if cfg!(fuzzing) || log_checksum(&header, newest, body) == word(&header, SUM) => body.to_vec(),
            _ => {
                let sound = last_of(opened(&header, BOUND)?);
                if sound != newest {
                    self.store(layout.log_off + NEWEST_EPOCH as u64, &sound.to_le_bytes())?;
                    self.flush(layout.log_off, LOG_HEADER)?;
                    self.drain();
                }
                return Ok(applied);
            }
        };
        if seq == applied {
            return Ok(applied);
        }
        if seq != applied.wrapping_add(1) {
            return Err(damaged(format!("its log holds transaction {seq} after {applied}")));
        }
        let log = layout.log_off..layout.log_off + LOG_HEADER;
        let mut read = 0;
        for (off, bytes) in Entries(&body) {
            self.view(off, bytes.len() as u64)?;
            if off < layout.root_off() || log.contains(&off) {
                return Err(damaged("its log would overwrite the header"));
            }
            read += 16 + (bytes.len() as u64).next_multiple_of(8);
        }
        if read != body_len {
            return Err(damaged("its log has an entry that ends outside of it"));
        }
        for (off, bytes) in Entries(&body) {
            self.store(off, bytes)?;
            self.flush(off, bytes.len() as u64)?;
        }
        self.drain();
        self.mark_applied(seq, Commit { seq, epoch: newest, resumes_tracking: false }.tracked(&header))?;
        tracing::info!(seq, bytes = body_len, "replayed the log of a store");
        Ok(seq)
    }
}
