//! Leases: a client caches what it has read of an object, and the engines recall that right before anybody else changes it.
//!
//! The holder of a lease is a container handle. Its own requests pass; all others are checked, so clients of every version are covered.
//!
//! | mode | others may read | others may write |
//! |---|---|---|
//! | shared | yes | after a recall |
//! | exclusive | after a recall | after a recall |
//!
//! A request that meets a lease waits until the holder releases it, or for the rest of its [`TERM`]. Holders hear of recalls by a watch:
//! a request that the target answers when it has one. An object that others have used within [`QUIET`] gets no lease.
//!
//! # Safety
//! Targets keep leases in memory only. Three rules make up for that:
//! - A lease counts only if every shard of the group that takes writes has granted it. So it survives the loss of a leader.
//! - A rebuild reads from a target only when the leases of older pool maps have expired there. So new shards don't replace all old ones
//!   within a term.
//! - A target that opens an existing store holds back requests to POSIX containers for one term.
//!
//! Both sides measure a term by monotonic clocks, and the holder starts before it asks.
//!
//! # Renewal
//! A lease that has expired costs nothing, and is renewed only when it is needed again. The target remembers its [`Token`] until somebody
//! else writes the object. If the renewal gives the same token, the cache is still valid.

use daos_common::ObjectId;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use uuid::Uuid;

/// How long a lease lasts, and so how long a dead holder delays others.
pub const TERM: Duration = Duration::from_secs(1);
/// How long after another client's use of an object no lease on it is granted.
pub const QUIET: Duration = Duration::from_millis(250);
/// How long a target leaves a watch unanswered at most.
pub const WATCH_TIME: Duration = Duration::from_secs(10);
/// Leases in one message.
pub const LEASES_MAX: usize = 1024;

/// Names a time in which only the holder has written an object. A target never uses one twice.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Token(pub u64);

/// What a lease keeps others from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Mode {
    /// Writing.
    Shared,
    /// Reading and writing.
    Exclusive,
}

/// A lease at one target.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// The object, or a family of heads (`daos_common::head::family`).
    pub oid: ObjectId,
    /// Its token.
    pub token: Token,
}

/// Who holds leases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Holder {
    /// The pool.
    pub pool: Uuid,
    /// The container handle.
    pub cont_handle: Uuid,
}

/// Asks for leases, or renews them. It never waits for other holders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaseAcquireRequest {
    /// The sender.
    pub holder: Holder,
    /// Version of the pool map that the sender placed by.
    pub map_version: u32,
    /// Of all.
    pub mode: Mode,
    /// Objects, each with the token that the sender has of it.
    pub wanted: Vec<(ObjectId, Option<Token>)>,
}

/// Answer to a [`LeaseAcquireRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaseAcquireReply {
    /// In the order of the request; `None`: refused.
    pub tokens: Vec<Option<Token>>,
}

/// Answer to a watch. It is empty if the holder's leases have expired, or after [`WATCH_TIME`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaseWatchReply {
    /// Each is told once.
    pub recalled: Vec<Lease>,
}

/// Gives leases back. Those whose token isn't the current one are left alone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaseReleaseRequest {
    /// The sender.
    pub holder: Holder,
    /// The leases.
    pub leases: Vec<Lease>,
}
