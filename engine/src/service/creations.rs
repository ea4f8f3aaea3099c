//! The creations of pools that this rank coordinates.
//!
//! A creation that fails deletes the pool's shards on all ranks. So a request to destroy the pool cancels it, and waits for its end:
//! otherwise that deletion could hit the next pool with the same UUID.

use super::state::Service;
use daos_common::{Der, Result};
use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Duration;
use uuid::Uuid;

/// Between checks whether a canceled creation has ended.
const POLL: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Running,
    Canceled,
}

/// Those that are under way, by pool.
#[derive(Default)]
pub(crate) struct Creations(RefCell<HashMap<Uuid, Progress>>);

/// A creation is under way until this is dropped.
pub(crate) struct CreationGuard<'a> {
    creations: &'a Creations,
    pool: Uuid,
}

impl Creations {
    /// # Errors
    /// `AGAIN`: one of that pool is under way.
    pub(crate) fn begin(&self, pool: Uuid) -> Result<CreationGuard<'_>> {
        if self.0.borrow().contains_key(&pool) {
            return Err(Der::AGAIN.err(format!("pool {pool} is still being created; try again")));
        }
        self.0.borrow_mut().insert(pool, Progress::Running);
        Ok(CreationGuard { creations: self, pool })
    }

    /// Returns whether one is under way.
    fn cancel(&self, pool: Uuid) -> bool {
        self.0.borrow_mut().get_mut(&pool).map(|progress| *progress = Progress::Canceled).is_some()
    }
}

impl CreationGuard<'_> {
    /// # Errors
    /// `CANCELED`: a request to destroy the pool has come.
    pub(crate) fn check(&self) -> Result<()> {
        match self.creations.0.borrow()[&self.pool] {
            Progress::Running => Ok(()),
            Progress::Canceled => Err(Der::CANCELED.err("another request destroys it")),
        }
    }
}

impl Drop for CreationGuard<'_> {
    fn drop(&mut self) {
        self.creations.0.borrow_mut().remove(&self.pool);
    }
}

impl Service {
    /// Cancels this rank's creation of a pool, if there is one, and waits until it has cleaned up.
    ///
    /// # Errors
    /// `TIMEDOUT`.
    pub(crate) async fn cancel_creation(&self, pool: Uuid) -> Result<()> {
        let deadline = self.node.runtime.now() + self.node.timeout;
        while self.creations.cancel(pool) {
            if self.node.runtime.now() > deadline {
                return Err(Der::TIMEDOUT
                    .err(format!("rank {} is still undoing the creation of pool {pool}", self.node.rank())));
            }
            self.node.runtime.sleep(POLL).await;
        }
        Ok(())
    }
}
