//! Cursors of the rebuild pulls that this pool shard is serving. Idle ones expire.

use daos_common::{Epoch, UnitOid};
use daos_vos::Versions;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Silence after which a pass is given up.
const IDLE: Duration = Duration::from_secs(60);

/// Passes over objects that are under way.
#[derive(Default)]
pub struct PullCursors {
    last: Cell<u64>,
    pub(crate) passes: RefCell<HashMap<u64, Pass>>,
    /// How far a full pool shard has aggregated during a rebuild. Passes that end earlier are void.
    pub(crate) aggregated_to: Cell<Epoch>,
}

impl PullCursors {
    pub(crate) fn put(&self, pass: Pass) -> u64 {
        let (mut passes, now) = (self.passes.borrow_mut(), pass.used);
        passes.retain(|_, other| now.duration_since(other.used) < IDLE);
        self.last.set(self.last.get() + 1);
        passes.insert(self.last.get(), pass);
        self.last.get()
    }
}

pub(crate) struct Pass {
    pub(crate) cont: Uuid,
    pub(crate) oid: UnitOid,
    pub(crate) versions: Versions,
    pub(crate) until: Epoch,
    pub(crate) used: Instant,
}
