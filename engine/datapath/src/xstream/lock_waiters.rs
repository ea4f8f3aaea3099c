//! Waiting for DTX locks, bounded in time and in the number of requests.

use crate::runtime::slots::Slots;
use crate::shard::locks::Locks;
use daos_common::{Der, Error, Result};
use futures_util::future::{Either, select};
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
            // The time of this turn may be before the deadline of an expired timer, which never yields again. And the timer isn't
            // polled while locks keep changing. So both count.
            let has_expired = matches!(select(locks.changed(), &mut timeout).await, Either::Right(_));
            if has_expired || self.runtime.endpoint().looked_at() >= deadline {
                return Err(busy());
            }
        }
        Ok(())
    }
}

fn busy() -> Error {
    Der::TX_BUSY.err("a transaction whose outcome is not known yet holds the key")
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::Rank;
    use daos_fabric::{MemoryConfig, MemoryNetwork, Runtime};
    use daos_wire::tx::{TxPart, TxTarget};
    use futures_util::FutureExt;
    use std::pin::pin;
    use uuid::Uuid;

    /// Aim: a wait ends if its time runs out in the middle of the runtime's turn.
    #[test]
    fn timeout_within_a_turn() {
        let network = MemoryNetwork::new(MemoryConfig::default());
        let runtime = Runtime::new(network.open("target").unwrap()).unwrap();
        let (waiters, locks, mut checks) = (LockWaiters::new(&runtime), Locks::default(), 0);
        let part = TxPart { target: TxTarget { rank: Rank(0), target: 0 }, reads: Vec::new(), writes: Vec::new() };
        locks.take(Uuid::nil(), 1, &part).unwrap();
        let mut wait = pin!(waiters.wait_while(&locks, |_| {
            checks += 1;
            assert!(checks < 100, "it spins");
            true
        }));
        assert!(wait.as_mut().now_or_never().is_none());
        assert!(network.pass_time(&[&runtime]) && network.elapsed() >= LOCK_TIMEOUT);
        assert_eq!(wait.now_or_never().unwrap().unwrap_err().code(), Der::TX_BUSY);
    }
}
