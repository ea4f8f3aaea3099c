//! Container quotas. Since version 21.
//!
//! Each target counts what a container uses on it. The pool service keeps the last figure of each, in memory, and lets a target grow by
//! its `slack` beyond that figure as long as their sum is within the limit. A target reports in the background when it has used half of
//! that, so writes wait for the service only at the limit. No target is more than its slack above what the service has on record:
//! the overshoot is at most `slack` times the number of targets.
//!
//! ```text
//! target ── ContQuotaClaim(used, wanted) ──▶ service
//!                                              ├── ContTargetUsage ──▶ every rank, if the records are missing or say no;
//!        ◀── granted or refused ───────────────┘                       then with aggregation, since removed data counts until then
//! ```

use crate::history::ContHistory;
use crate::tx::TxTarget;
use daos_common::Epoch;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Bytes and objects, at [`BYTES`] and [`OBJECTS`].
pub type Amount = [u64; 2];
/// Index of the bytes of an [`Amount`].
pub const BYTES: usize = 0;
/// Index of its objects.
pub const OBJECTS: usize = 1;

/// The sum of two amounts.
pub fn sum(a: Amount, b: Amount) -> Amount {
    [BYTES, OBJECTS].map(|kind| a[kind].saturating_add(b[kind]))
}

/// A container's quota as targets know it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Quota {
    /// Time of the service's clock at which this was so; a later one replaces an earlier one.
    pub stamp: Epoch,
    /// Of the whole container; 0: none.
    pub limit: Amount,
    /// What a target may add to what it has reported.
    pub slack: Amount,
    /// Its objects are the entries of its directories: it is a POSIX container.
    pub counts_entries: bool,
}

impl Quota {
    /// Whether it limits anything.
    pub fn is_set(&self) -> bool {
        self.limit != Amount::default()
    }
}

/// Reports a target's usage, and asks for more.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClaimRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Who asks.
    pub target: TxTarget,
    /// Time of its clock.
    pub stamp: Epoch,
    /// What it has, with the writes that it has admitted.
    pub used: Amount,
    /// What a waiting write adds.
    pub wanted: Amount,
    /// Before a refusal is answered, all targets aggregate and report, so that the next claim may succeed.
    pub reclaims: bool,
}

/// Answer to a claim.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClaimReply {
    /// The quota now.
    pub quota: Quota,
    /// Of each kind: whether the target may have what it wanted, and its slack.
    pub granted: [bool; 2],
    /// What the container uses, by the service's records.
    pub total: Amount,
}

/// Tells a rank a container's quota, and asks for the usage of its targets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetUsageRequest {
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub cont: Uuid,
    /// Its quota.
    pub quota: Quota,
    /// First aggregate, for a moment, all that this history doesn't need.
    pub reclaim: Option<ContHistory>,
    /// Has it counted even without a quota. Since version 26.
    pub counts: bool,
}

/// What a container uses on one target.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TargetUsage {
    /// The target.
    pub target: TxTarget,
    /// Time of its clock.
    pub stamp: Epoch,
    /// As [`ClaimRequest::used`]; `None`: it is still counting.
    pub used: Option<Amount>,
    /// A claim of it is under way, which may have been granted.
    pub is_claiming: bool,
}

/// A container's usage and limits, for its users.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct UsageReply {
    /// Of all targets in service; nothing if it has no quota.
    pub used: Amount,
    /// As [`Quota::limit`].
    pub limit: Amount,
}
