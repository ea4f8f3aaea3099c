//! A change of a file's lock table (`daos_locks`), which the leader of its redundancy group turns into a transaction.
//!
//! The leader waits until no other transaction holds the table's dkey, reads the table, and commits the new values. So concurrent changes
//! queue instead of restarting each other. Every shard validates that read, even one that is being rebuilt: a resend may write other
//! values than its first attempt, whose late prepare must not stand in for it.
//!
//! A leader that can't read the table from memory answers `NOTSUPPORTED`, and one of an older version `UNREG`. The client then reads it.

use crate::tx::{TxHeader, TxPartPlace};
use serde::{Deserialize, Serialize};

/// Asks for the change. The payload has the parts of a punch of the table's dkey, which only name its shards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FileLocksRequest {
    /// As that of a plain update.
    pub header: TxHeader,
    /// Where the parts lie; the leader's first.
    pub parts: Vec<TxPartPlace>,
    /// An earlier attempt got no answer.
    pub is_resent: bool,
    /// The change.
    pub request: daos_locks::Request,
}
