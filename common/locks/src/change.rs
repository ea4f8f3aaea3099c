//! What is asked of a table, and its answers.

use crate::entry::Entry;
use daos_common::{Epoch, ObjectId};
use serde::{Deserialize, Serialize};

/// The most entries in each list of a change or an outcome.
pub const BATCH: usize = 64;

/// An atomic change of a table. Applying it twice in a row is the same as once.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Change {
    /// Entries that have to be there.
    pub require: Vec<Entry>,
    /// Entries to remove, if they are there.
    pub remove: Vec<Entry>,
    /// New entries, none of which may conflict with one of another session.
    pub add: Vec<Entry>,
}

/// A change, and how to apply it.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The change.
    pub change: Change,
    /// Only tell its outcome.
    pub is_dry_run: bool,
    /// The container's [overflow session](crate::table).
    pub overflow: ObjectId,
    /// The sender renews that along with its own.
    pub renews_overflow: bool,
}

/// What became of a change. Unless it is done, the table is as before.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Outcome {
    /// It was applied.
    Done,
    /// A required entry is not there.
    Missing,
    /// These entries conflict with one of the new ones; all that do, if they are fewer than [`BATCH`].
    Blocked(Vec<Entry>),
    /// The root is full, and the sender doesn't renew the overflow session.
    RootFull,
}

/// The answer to a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The outcome.
    pub outcome: Outcome,
    /// When the table was read. Heartbeats are judged by it.
    pub epoch: Epoch,
}

impl Reply {
    /// No encoded reply is longer.
    pub const BYTES_MAX: usize = 64 * BATCH;
}
