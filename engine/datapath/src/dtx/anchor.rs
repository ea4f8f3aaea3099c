//! Weak references by which a background task of a transaction finds its container again.

use crate::shard::pool_shard::{Opened, PoolShard};
use crate::xstream::state::Target;
use std::rc::{Rc, Weak};
use uuid::Uuid;

/// What a task in the background goes back to after each pause: nothing, once the pool shard is closed, the container
/// destroyed or the engine stopping.
#[derive(Clone)]
pub(crate) struct Anchor {
    target: Weak<Target>,
    pub(crate) shard: Weak<PoolShard>,
    pub(crate) cont: Uuid,
}

impl Anchor {
    pub(crate) fn new(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid) -> Anchor {
        Anchor { target: Rc::downgrade(target), shard: Rc::downgrade(shard), cont }
    }

    pub(crate) fn here(&self) -> Option<(Rc<Target>, Opened)> {
        let target = self.target.upgrade()?;
        let opened = self.shard.upgrade()?.known(self.cont)?;
        Some((target, opened))
    }

    pub(crate) fn all(&self) -> Option<(Rc<Target>, Rc<PoolShard>, Opened)> {
        let (target, opened) = self.here()?;
        Some((target, self.shard.upgrade()?, opened))
    }

    /// Waits, without causing a flush, until this target's decisions so far are durable; `false` if they may never be. Before that a
    /// restart would have to ask the participants, so they must not forget.
    pub(crate) async fn settled(&self) -> bool {
        let Some(shard) = self.shard.upgrade() else { return false };
        let Ok(store) = shard.store() else { return false };
        store.settled_lazily().await.is_ok()
    }

    pub(crate) fn pool(&self) -> Option<Uuid> {
        self.shard.upgrade().map(|shard| shard.pool)
    }
}
