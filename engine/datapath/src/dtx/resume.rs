//! Prepared transactions that a returning target can't resume: a rebuild replaces their outcome.

use super::map::LiveMap;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::Prepared;
use crate::xstream::state::Target;
use daos_common::{Epoch, Result, UnitOid};
use daos_dtx::{MapView, Promise};
use daos_wire::tx::TxWrite;
use uuid::Uuid;

/// Stops waiting for the outcome of transactions whose objects are all `pulled` from other targets: own parallel commits, and those of a
/// leader that was given up while this target was away. Those who know the outcome may be gone for good, but their data is not.
///
/// The rebuild has to pull what has changed since [`abandoned_since`], and then to call [`drop_abandoned`]. Until then the entries stay
/// in VOS, for a restart.
pub(crate) fn abandon(
    target: &Target,
    shard: &PoolShard,
    (cont, opened): (Uuid, &Opened),
    pulled: impl Fn(UnitOid) -> bool,
) {
    let map = LiveMap { shard, cont };
    let is_replaced = |prepared: &Prepared| {
        let is_pulled = |write: &TxWrite| match write {
            TxWrite::Update { oid, .. } | TxWrite::Punch { oid, .. } => pulled(*oid),
            _ => true,
        };
        let Promise { leader, map_version, .. } = &prepared.promise;
        let is_given_up = shard.map.target(leader.target).is_some_and(|it| it.state.failed() && !it.awaits_rebuild());
        let has_no_outcome = match leader.target == target.address() {
            true => prepared.promise.is_orphaned(&map),
            false => is_given_up && map.has_lost(target.address(), *map_version),
        };
        has_no_outcome && prepared.part.writes.iter().all(is_pulled)
    };
    let dropped: Vec<_> = opened.dtx.prepared.borrow_mut().extract_if(|_, prepared| is_replaced(prepared)).collect();
    for (tx, prepared) in dropped {
        tracing::info!("transaction {tx} has no known outcome; its objects are rebuilt");
        opened.dtx.abandoned.borrow_mut().push((tx, prepared.epoch));
        opened.dtx.locks.give_back(tx);
    }
}

/// The epoch up to which no abandoned transaction can have written.
pub(crate) fn abandoned_since(opened: &Opened) -> Epoch {
    opened.dtx.abandoned.borrow().iter().map(|(_, epoch)| epoch - 1).min().unwrap_or(Epoch::MAX)
}

/// Removes the entries of abandoned transactions.
///
/// # Errors
/// What VOS says.
pub(crate) fn drop_abandoned(opened: &Opened) -> Result<()> {
    let mut abandoned = opened.dtx.abandoned.borrow_mut();
    abandoned.iter().try_for_each(|(tx, _)| opened.vos.dtx().abort_prepared(*tx).map(drop))?;
    abandoned.clear();
    Ok(())
}
