//! [`ContService`]: the leader's volatile state for a pool's containers.

use super::claim_table::ClaimTable;
use crate::pool_db::db::PoolDb;
use crate::pool_map::state::MapService;
use daos_common::Epoch;
use daos_wire::quota::Amount;
use daos_wire::tx::TxTarget;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Instant;
use uuid::Uuid;

/// The containers of a pool.
pub struct ContService {
    pub(crate) db: Rc<PoolDb>,
    pub(crate) pool_map: Rc<MapService>,
    /// Snapshots being made, by container.
    pub(crate) holds: RefCell<BTreeMap<Uuid, u32>>,
    /// Containers that are being rolled back.
    pub(crate) returning: RefCell<BTreeSet<Uuid>>,
    /// What containers with a quota use.
    pub(crate) ledgers: RefCell<BTreeMap<Uuid, Rc<RefCell<Ledger>>>>,
    /// The files that mounts have open.
    pub(crate) claims: RefCell<Option<ClaimTable>>,
    /// Inline snapshots are being moved out.
    pub(crate) migrating: Cell<bool>,
}

/// What the targets have said of one container's usage.
#[derive(Default)]
pub(crate) struct Ledger {
    pub(super) records: BTreeMap<TxTarget, Record>,
    /// The leader's tenure and the version of the pool map when all were last asked.
    pub(super) as_of: Option<(u64, u32)>,
    /// When the last complete round of asking began, and the last one with aggregation.
    pub(super) asked_at: Epoch,
    pub(super) reclaimed_at: Epoch,
    /// A round is under way.
    pub(super) is_asking: bool,
    /// The next one may begin then.
    pub(super) next_round: Option<Instant>,
}

/// The last word of one target.
#[derive(Default)]
pub(super) struct Record {
    /// Time of its clock.
    pub(super) stamp: Epoch,
    pub(super) used: Amount,
    /// The usage that its last claim was granted.
    pub(super) promised: Amount,
}
