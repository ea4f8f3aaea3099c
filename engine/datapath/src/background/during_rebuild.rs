//! Aggregation on a target that runs short of space during a rebuild. Otherwise it waits for the rebuild's end.
//!
//! It runs only while the rebuild writes no object here. It may then drop a punch that hides nothing yet. That is harmless: an unfinished
//! object is discarded and pulled again, up to a later epoch, with the source's punches. Passes that this target serves are void if it
//! aggregates beyond their end.

use super::aggregation::{self, TIGHT_GAP};
use crate::shard::epochs::Progress;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::{Epoch, Result};
use futures_util::future::{Either, select};
use std::pin::pin;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long a pass counts as in use after its last request.
const IN_USE: Duration = Duration::from_secs(5);

/// What becomes of the passes that other targets are pulling.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pulls {
    Kept,
    Voided,
}

/// [`aggregate`] for a write that waits, in turn with the objects that are rebuilt here. It is `Done` if it has covered all `earlier` writes.
pub(super) async fn aggregate_in_turn(
    target: &Target,
    shard: &PoolShard,
    earlier: Epoch,
    deadline: Instant,
    enough: &dyn Fn() -> bool,
) -> Progress {
    let timeout = target.runtime.sleep(deadline.saturating_duration_since(target.runtime.now()));
    match select(pin!(shard.rebuild_writes.take(u64::MAX)), pin!(timeout)).await {
        Either::Left((_alone, _)) => {
            let covers = bound(target, shard, Pulls::Kept) >= earlier;
            aggregate(target, shard, Pulls::Kept, enough).await;
            if covers { Progress::Done } else { Progress::Held }
        }
        Either::Right(_) => Progress::Held,
    }
}

/// Aggregates all containers, or as much as there is before `enough` says so.
pub(crate) async fn aggregate(target: &Target, shard: &PoolShard, pulls: Pulls, enough: &dyn Fn() -> bool) {
    for cont in shard.store().and_then(|store| store.vos.containers()).unwrap_or_default() {
        if let Err(error) = aggregate_container(target, shard, cont, bound(target, shard, pulls), enough).await {
            tracing::debug!("target {}: container {cont} is not aggregated: {error}", target.index);
        }
    }
}

fn bound(target: &Target, shard: &PoolShard, pulls: Pulls) -> Epoch {
    let passes = shard.passes.passes.borrow();
    let in_use = passes.values().filter(|pass| pulls == Pulls::Kept && target.runtime.now() < pass.used + IN_USE);
    in_use.map(|pass| pass.until).fold(target.clock.now().saturating_sub(TIGHT_GAP), Epoch::min)
}

async fn aggregate_container(
    target: &Target,
    shard: &PoolShard,
    cont: Uuid,
    until: Epoch,
    enough: &dyn Fn() -> bool,
) -> Result<()> {
    let (Some(opened), history) = (shard.existing(cont)?, shard.history(cont)) else { return Ok(()) };
    history.note_written(opened.dtx.newest.get());
    if !enough() && history.is_due(aggregation::goal(&shard.store()?.vos, until)) {
        shard.passes.aggregated_to.update(|before| before.max(until));
        history.learn(target.service.get()?.fetch_history(shard.pool, cont).await?);
        while history.allows_background()
            && !enough()
            && aggregation::step(target, shard, &history, until).await? == Progress::More
        {
            target.yield_turn().await;
        }
        // What is freed on the data tier can be used from then on.
        shard.store()?.settled().await?;
    }
    Ok(())
}
