//! [`ContService`]: the leader's volatile state for a pool's containers.

use crate::pool_db::db::PoolDb;
use crate::pool_map::state::MapService;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use uuid::Uuid;

/// The containers of a pool.
pub struct ContService {
    pub(crate) db: Rc<PoolDb>,
    pub(crate) pool_map: Rc<MapService>,
    /// Snapshots being made, by container.
    pub(crate) holds: RefCell<BTreeMap<Uuid, u32>>,
    /// Containers that are being rolled back.
    pub(crate) returning: RefCell<BTreeSet<Uuid>>,
}
