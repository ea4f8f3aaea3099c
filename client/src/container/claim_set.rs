//! The claims of a container handle, as the pool service has them (`daos_wire::claims`).

use daos_common::ObjectId;
use daos_wire::claims::ClaimFilesRequest;
use std::collections::BTreeSet;
use uuid::Uuid;

/// What was acknowledged, and what may have arrived too.
#[derive(Default)]
pub(crate) struct ClaimSet {
    pub(super) claimant: Uuid,
    pub(super) sequence: u64,
    pub(super) files: BTreeSet<ObjectId>,
    /// A request without an answer. It is sent again before any other.
    pub(super) unanswered: Option<ClaimFilesRequest>,
}
