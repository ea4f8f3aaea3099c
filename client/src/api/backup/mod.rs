//! Backup and restore: a snapshot of a container, or its difference from an earlier one, as a stream ([`daos_wire::stream`]).
//!
//! The targets tell what has changed ([`daos_wire::diff`]). The data is read and written by ordinary fetches and updates, so object
//! classes, checksums and degraded groups need nothing here, and nothing in objects is interpreted. The destination gets epochs of its own.
//!
//! Both sides work frame by frame, with many requests at once. None is under way while a side waits for its file or pipe, so a
//! slow one holds nothing on the targets. In a pipe the sender fetches a frame while the receiver writes the one before.

mod changes;
mod columns;
mod destination;
mod last_loss;
mod ledger;
mod listing;
mod metadata;
mod receive;
mod records;
mod send;
mod three_way;

pub use receive::ReceiveOptions;
pub use send::{Selection, SnapshotName};

use daos_common::Epoch;
use uuid::Uuid;

/// How far a stream has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Objects that are done.
    pub objects: u64,
    /// Objects that may have changed.
    pub objects_total: u64,
    /// Bytes of the stream.
    pub bytes: u64,
}

/// What a complete stream was.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Summary {
    /// The container of this side.
    pub cont: Uuid,
    /// The snapshot's epoch in it.
    pub epoch: Epoch,
    /// The snapshot's name; empty if it has none.
    pub name: String,
    /// Its size.
    pub progress: Progress,
}
