//! Waiting for the recall of leases, bounded in time and in the number of requests.

use crate::runtime::slots::Slots;
use crate::shard::leases::{Access, Leases, User};
use daos_common::{Der, ObjectId, Result};
use daos_fabric::Runtime;
use daos_wire::lease::TERM;
use futures_util::future::select;
use std::pin::pin;
use std::time::Instant;

/// Requests of a target that may wait.
const WAITING_MAX: usize = 256;

/// The requests of a target that wait for leases to end.
pub struct LeaseWaiters {
    runtime: Runtime,
    waiting: Slots,
    /// The watches of holders.
    pub(crate) watches: Slots,
}

impl LeaseWaiters {
    pub(crate) fn new(runtime: &Runtime) -> LeaseWaiters {
        LeaseWaiters { runtime: runtime.clone(), waiting: Slots::default(), watches: Slots::default() }
    }

    /// Runs `wait` for whatever else is in the way of an access to some objects, until no lease is in its way right afterwards.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long, or too many wait; the sender may come again. Those of `wait`.
    pub async fn around(
        &self,
        leases: &Leases,
        (user, access): (User, Access),
        objects: &[ObjectId],
        mut wait: impl AsyncFnMut() -> Result<()>,
    ) -> Result<()> {
        let busy = || Der::TX_BUSY.err("another client's lease is being recalled");
        let deadline = self.runtime.now() + 2 * TERM;
        let expiry = |now| objects.iter().map(|oid| leases.clear_way(user, *oid, access, now)).max().flatten();
        loop {
            wait().await?;
            let now = self.runtime.now();
            let Some(expiry): Option<Instant> = expiry(now) else { return Ok(()) };
            let _place = self.waiting.enter(WAITING_MAX).filter(|_| now < deadline).ok_or_else(busy)?;
            select(leases.released(), pin!(self.runtime.sleep(expiry - now))).await;
        }
    }
}
