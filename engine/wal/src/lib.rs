//! MD-on-SSD: a store's arena is in memory, its changes go to a write-ahead log (WAL), and its pages to a checkpoint.
//!
//! Called by the target threads of `daos_engine`, one [`Keeper`] for each store; never by clients. Knows nothing of keys
//! and values, only of pages and of the records that `daos_vos` hands over.
//!
//! ```text
//!  commit ──record──▶ Log ──group──▶ device "wal"        group commit: what comes while a write is under way is the next
//!    │                 │ durable                          group; an answer waits for the group of what it tells
//!    ▼                 ▼
//!  arena ───pages───▶ Checkpoint ▶ device "meta"          checkpoint: changed pages in steps, then the log's tail moves
//! ```
//!
//! # Why a crash is harmless
//! - A record is in the log whole or not at all ([`mod@log`]: checksums, numbers, chain), and one write is under way at a
//!   time, so the log ends at the first group that isn't good.
//! - A page goes to the checkpoint only after every record that it shows is durable. Replay from the tail of the last complete
//!   checkpoint carries out at least the records that the checkpoint lacks; those that it has already do no harm, because a record
//!   says what bytes are afterwards, not how they change.
//! - A page is never torn in the checkpoint, so that a checksum that doesn't fit always is damage ([`checkpoint`]: each step is written
//!   beside first).
//! - Large values are flushed together with the record that names them, and replay drops a last group whose data is missing
//!   (`data`). What a record frees on the data tier is used again only after it is durable (`daos_vos::Wal`).
//!
//! # Why it never stands still
//! A commit takes its room in the log when it happens, and is refused (`AGAIN`) when there is none; so everything committed
//! can be written, so every page can go to the checkpoint, so the tail moves. Writers wait for room before they begin
//! ([`Keeper::admit`]) and find a refusal in practice never.
//!
//! # Costs
//! A commit: its record copied twice and hashed once; one write of whole blocks of 4 KiB for all commits of a group. A
//! checkpoint: each changed page twice, in steps of [`crate::checkpoint::STEP_PAGES`], two flushes a step. Start: the used pages and at
//! most the log's size are read.
#![deny(unsafe_code)]

pub mod checkpoint;
mod data;
mod keeper;
pub mod log;
mod media;
mod replay;
mod stats;
mod superblock;
#[cfg(test)]
mod tests;

pub use data::Deferred;
pub use keeper::Keeper;
pub use log::{Admission, Log, log_bytes};
pub use media::{Devices, Media};
pub use stats::{Stats, Work};

/// Bytes of a block: the unit of the devices, and of the arena's pages.
pub const BLOCK: u64 = daos_vos::PAGE_BYTES;
const _: () = assert!(BLOCK == daos_blob::BLOCK);

/// The little-endian word at byte `at`; 0 past the end.
fn word(bytes: &[u8], at: usize) -> u64 {
    bytes.get(at..at + 8).and_then(|slice| slice.try_into().ok()).map_or(0, u64::from_le_bytes)
}

/// Sets the little-endian word at byte `at`; nothing past the end.
fn set_word(bytes: &mut [u8], at: usize, value: u64) {
    if let Some(slice) = bytes.get_mut(at..at + 8) {
        slice.copy_from_slice(&value.to_le_bytes());
    }
}

/// Whether a checksum is right. Fuzzers are to reach what is behind it.
fn fits(stored: u64, made: u64) -> bool {
    cfg!(fuzzing) || stored == made
}

/// The error for something on a device that cannot be.
#[cold]
fn damaged(what: impl std::fmt::Display) -> daos_common::Error {
    daos_common::Der::DF_INVAL.err(format!("metadata is damaged: {what}; restore the target from its replicas"))
}
