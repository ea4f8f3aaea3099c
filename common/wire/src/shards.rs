//! The condition of a rank's pool shards, as it reports them to the pool service. Since version 22.
//!
//! ```text
//!          open                  Verdict::Serve
//! ─────▶ Unverified ───────────────────────────────▶ Serving ──▶ Failing, Impaired
//!            ▲                                          │               │ Verdict::Excluded
//!            └── its devices work again, or it ───── Failed ◀───────────┘
//!                gets a new store
//! ```
//!
//! A rank reports when something has changed, and repeatedly while anything is wrong, so that a new leader learns of it.

use crate::mgmt::TargetCreateRequest;
use daos_common::{Epoch, Rank};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// How far a store has come. The pool service keeps the latest one, and by it recognises a store that went back in time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Watermark {
    /// Identifies an opening of the store. A repeated report of one is no rollback.
    pub opened: Epoch,
    /// An epoch that the store has recorded durably, later than all that it had before.
    pub stamp: Epoch,
    /// The store with that stamp has every write up to this epoch that was sent to it.
    pub whole_until: Epoch,
}

/// The condition of a pool shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Condition {
    /// Its store is open, and serves nothing until the pool service has compared its stamp.
    Unverified,
    /// All is well.
    Serving,
    /// It serves badly, or on a device that has had too many errors. It leaves if it can be spared.
    Failing,
    /// Its device is marked faulty, or a part of its store is damaged. It serves what it can until it is excluded.
    Impaired,
    /// Its store is closed.
    Failed,
}

/// One pool shard of a report.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ShardReport {
    /// Its condition.
    pub condition: Condition,
    /// Its latest watermark; `None` if its store is closed.
    pub watermark: Option<Watermark>,
    /// What is wrong with it, or what its rebuild waits for.
    pub problem: Option<String>,
}

/// Reports a rank's shards of a pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ShardReportRequest {
    /// The pool.
    pub pool: Uuid,
    /// The engine.
    pub rank: Rank,
    /// By target.
    pub shards: Vec<ShardReport>,
}

/// What the pool service makes of a [`ShardReport`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Verdict {
    /// It may serve as the pool map says.
    Serve,
    /// Nothing is decided yet.
    Wait,
    /// It is failing, and the pool can do without it.
    Dispensable,
    /// It is not excluded, because it may have the last copy of something or `self_heal` forbids it. Clients get its errors.
    Kept,
    /// The pool map has lost it.
    Excluded,
}

/// Answer to a [`ShardReportRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ShardReportReply {
    /// The verdicts hold by this version of the pool map, and later ones.
    pub map_version: u32,
    /// By target.
    pub verdicts: Vec<Verdict>,
}

/// Answer to a pushed pool map. An engine before version 22 names no targets.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct MapPushReply {
    /// The rank's targets that can't be reintegrated as they are.
    pub unready: Vec<u32>,
    /// The ranks to which its links are broken.
    pub unreachable: Vec<Rank>,
}

/// Asks whether targets can be reintegrated. It is refused with the reason if a device of one doesn't work.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetInspectRequest {
    /// The pool.
    pub pool: Uuid,
    /// Targets of the rank.
    pub targets: Vec<u32>,
}

/// Answer to a [`TargetInspectRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct TargetInspectReply {
    /// Those whose store is missing or damaged.
    pub lost: Vec<u32>,
}

/// Gives empty stores to targets whose own are lost. Targets with a store that works keep it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetRenewRequest {
    /// The pool, and its sizes on the whole rank.
    pub sizes: TargetCreateRequest,
    /// Targets of the rank.
    pub targets: Vec<u32>,
}
