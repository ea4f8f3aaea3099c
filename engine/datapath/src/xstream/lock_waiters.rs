//! Waiting for DTX locks, bounded in time and in the number of requests.

use crate::runtime::slots::Slots;
use crate::shard::locks::Locks;
use daos_common::{Der, Error, Result};
use std::time::Duration;

/// How long a request outside transactions waits for the outcome of one, before its sender is asked to come again. Less
/// than the closing of a pool shard waits for requests.
const LOCK_TIMEOUT: Duration = Duration::from_secs(4);
/// Requests of a target that may wait so.
const WAITING_MAX: usize = 256;

/// The requests of a target that wait for a transaction to release its locks.
pub struct LockWaiters {
    runtime: daos_fabric::Runtime,
    waiting: Slots,
}

impl LockWaiters {
    pub(crate) fn new(runtime: &daos_fabric::Runtime) -> LockWaiters {
        LockWaiters { runtime: runtime.clone(), waiting: Slots::default() }
    }

    /// Waits while `blocked` says so, for the outcome of transactions.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long, or too many wait; the sender may come again.
    pub async fn wait_while(&self, locks: &Locks, mut blocked: impl FnMut(&Locks) -> bool) -> Result<()> {
        if locks.is_empty() || !blocked(locks) {
            return Ok(());
        }
        let _place = self.waiting.enter(WAITING_MAX).ok_or_else(busy)?;
        let deadline = self.runtime.now() + LOCK_TIMEOUT;
        let mut timeout = Box::pin(self.runtime.sleep(LOCK_TIMEOUT));
        while blocked(locks) {
            let changed = locks.changed();
            futures_util::future::select(changed, &mut timeout).await;
            if self.runtime.endpoint().looked_at() >= deadline {
                return Err(busy());
            }
        }
        Ok(())
    }
}

fn busy() -> Error {
    Der::TX_BUSY.err("a transaction whose outcome is not known yet holds the key")
}
