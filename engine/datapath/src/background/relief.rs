//! Backpressure: a write that finds no space runs aggregation itself, and so is slowed down to its pace.
//!
//! It fails with `NOSPACE` only when aggregation has caught up and has not freed enough. While there is hope, it gets `TX_BUSY` after a
//! timeout, and its client sends it again.

use super::aggregation::{self, Pace, TIGHT_GAP};
use super::during_rebuild;
use crate::shard::epochs::Progress;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::{Der, Result};
use daos_vos::TierBytes;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long a write may wait. Clients wait 60 s for an answer.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(20);
/// The same for a part of a transaction: well within the time that a leader waits for a participant.
pub(crate) const PART_TIMEOUT: Duration = Duration::from_secs(2);
/// Between looks whether a snapshot is made, or a destroyed container is freed.
const PAUSE: Duration = Duration::from_millis(10);

/// Frees space for a write that was refused; whether trying again makes sense.
///
/// # Errors
/// `TX_BUSY`: the deadline has come, and there may be more to free; why the pool shard is out of service.
pub(crate) async fn relieve(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    needed: TierBytes,
    deadline: Instant,
) -> Result<bool> {
    let store = shard.store()?;
    let (before, missing) = (store.vos.reclaimed(), needed.minus(store.vos.available()));
    // If nothing is missing, the free space is in pieces that are too small.
    let wanted = if missing.is_zero() { needed } else { missing };
    let has_come = || !missing.is_zero() && needed.minus(store.vos.available()).is_zero();
    let is_freed = || has_come() || wanted.minus(store.vos.reclaimed().minus(before)).is_zero();
    let is_over = || is_freed() || target.runtime.now() >= deadline;
    // The newest versions go last, because that restarts transactions.
    let (mut age, earlier) = (TIGHT_GAP, store.vos.newest_epoch()?.min(target.clock.now()));
    loop {
        let until = target.clock.now().saturating_sub(age);
        let mut progress = Progress::Held;
        if shard.may_aggregate() {
            progress = aggregation::aggregate_shard(target, Rc::downgrade(shard), until, Pace::Urgent, &is_over).await;
        }
        // A rebuild may have begun meanwhile.
        if !shard.may_aggregate() {
            progress = during_rebuild::aggregate_in_turn(target, shard, earlier, deadline, &is_over).await;
        }
        // What is freed on the data tier can be used from then on.
        store.settled().await?;
        if target.runtime.now() >= deadline {
            return Err(
                Der::TX_BUSY.err(format!("target {}: the write waits for aggregation to free space", target.index))
            );
        }
        if is_freed() || (age == 0 && progress == Progress::Done && !shard.reclaiming.get() && !awaits_review(shard)) {
            return Ok(is_freed());
        }
        if std::mem::take(&mut age) == 0 {
            target.runtime.sleep(PAUSE).await;
        }
    }
}

fn awaits_review(shard: &PoolShard) -> bool {
    let conts = shard.store().and_then(|store| store.vos.containers()).unwrap_or_default();
    conts.into_iter().any(|cont| shard.history(cont).awaits_review())
}

/// On a full target, frees what earlier removals left, before one that takes `bytes` runs out of the space that is kept for them.
pub(crate) async fn refill_reserve(target: &Rc<Target>, shard: &Rc<PoolShard>, bytes: u64) {
    const SPARE_BYTES: u64 = 64 << 10;
    let needed = TierBytes { arena: bytes + SPARE_BYTES, blob: 0 };
    // The removal is tried in any case.
    let _ = Box::pin(relieve(target, shard, needed, target.runtime.now() + PART_TIMEOUT)).await;
}
