//! Claims: a file that is open on a live mount stays readable when any client removes it.
//!
//! A removal punches the file as ever, and costs the same. Readers go on at the epoch before the punch, so only aggregation has to know:
//!
//! 1. A mount tells the pool service which files it has had open for a moment, and repeats that every [`RENEW_EVERY`]. The leader has
//!    that in its memory for [`LEASE`]. A new leader learns it from the next renewals ([`Coverage`]).
//! 2. Before a target aggregates the punch of a file, it asks whether that is claimed. If so, it marks its shard as kept, skips it, and
//!    asks again from time to time. Rebuild copies the mark.
//! 3. A target serves a read below what it has aggregated only from a marked shard. So a lost claim gives errors, never wrong data.

use daos_common::ObjectId;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use uuid::Uuid;

/// How long claims outlive their last renewal.
pub const LEASE: Duration = Duration::from_secs(60);
/// How often they are renewed.
pub const RENEW_EVERY: Duration = Duration::from_secs(4);
/// The most files in each list of a request.
pub const BATCH: usize = 1024;

/// Changes and renews the claims of one client.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct ClaimFilesRequest {
    /// The pool.
    pub pool: Uuid,
    /// A handle that may read. The claims outlast its eviction.
    pub cont_handle: Uuid,
    /// Names this set of claims, until it is empty.
    pub claimant: Uuid,
    /// The number of requests before this one about that set.
    pub sequence: u64,
    /// Files that it claims from now on.
    pub add: Vec<ObjectId>,
    /// Files that it no longer claims.
    pub remove: Vec<ObjectId>,
}

/// The answer to it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ClaimFilesReply {
    /// The change is made.
    Renewed,
    /// The service doesn't have the earlier requests. The client has to begin a new set.
    Unknown,
}

/// Asks which of some files are claimed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClaimsQuery {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// The files.
    pub files: Vec<ObjectId>,
}

/// The answer to it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClaimsReply {
    /// Those that are.
    pub claimed: Vec<ObjectId>,
    /// Whether others may be, too.
    pub coverage: Coverage,
}

/// Which claims a leader knows, of a container that is older than its tenure.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Coverage {
    /// Clients have had no time to renew. No removed file may be aggregated.
    Few,
    /// A client may be late. What is kept stays so.
    Most,
    /// All that haven't expired.
    All,
}
