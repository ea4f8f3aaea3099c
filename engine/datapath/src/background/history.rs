//! The pool service's orders for snapshots, aggregation and rollback, as one target carries them out.

use super::aggregation::{self, COURTESY, slice};
use crate::shard::epochs::{History, Progress};
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_failpoints::fail_point;
use daos_vos::VosCont;
use daos_wire::history::HistoryAction;
use std::rc::Rc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long an action asked for by the pool service is worked on before it is answered.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long writes under way may keep a snapshot from being made.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Does what the pool service asks of a container's history; whether it is done.
///
/// # Errors
/// As [`crate::shard::table::Shards::get`]; `BUSY`: a write under way keeps a snapshot from being made; `HLC_SYNC`; `IO`.
pub async fn act_on_history(target: &Rc<Target>, pool: Uuid, cont: Uuid, action: HistoryAction) -> Result<bool> {
    let shard = target.shards.get(pool)?;
    shard.store()?;
    let history = shard.history(cont);
    match action {
        HistoryAction::Hold(stamp) => history.hold(stamp),
        HistoryAction::Learn(word) => history.learn(word),
        HistoryAction::LearnDelta(delta) => return Ok(history.learn_delta(delta)),
        HistoryAction::Close(epoch) => {
            close_history(target, &history, &shard.container(cont)?, epoch).await?;
            // No later life of this target may write into the snapshot, whatever the clocks say then.
            let remember =
                async || shard.store()?.admit(0).await.and_then(|_room| shard.store()?.remember(epoch)).map(|()| true);
            return work(target, &shard, remember).await;
        }
        HistoryAction::Aggregate(_) if !shard.may_aggregate() => return Ok(false),
        HistoryAction::Aggregate(epoch) => {
            fail_point!(AggregationBegins, target.address().rank);
            target.ensure_map(&shard, 1).await?;
            let step = async || {
                Ok(shard.may_aggregate() && aggregation::step(target, &shard, &history, epoch).await? == Progress::Done)
            };
            return work(target, &shard, step).await;
        }
        HistoryAction::Discard { after, stamp } => {
            target.clock.merge(stamp)?;
            if !history.begin_discard(stamp) {
                return Ok(false);
            }
            let now = target.clock.now();
            let discard = async || {
                let _room = shard.store()?.admit(0).await?;
                let cont = shard.container(cont)?;
                slice(|| history.discard(&cont, after, now, 1), |done| !done)
            };
            return work(target, &shard, discard).await;
        }
    }
    Ok(true)
}

/// Repeats a step until it is done, for a while.
async fn work(target: &Rc<Target>, shard: &PoolShard, step: impl AsyncFn() -> Result<bool>) -> Result<bool> {
    let deadline = Instant::now() + TIMEOUT;
    let store = shard.store()?;
    while !step().await? {
        if Instant::now() > deadline {
            return Ok(false);
        }
        fail_point!(PartAggregated, target.address().rank);
        // Also on an idle target: the step may be waiting for a transaction to end.
        target.runtime.sleep(COURTESY).await;
    }
    store.settled().await?;
    Ok(true)
}

async fn close_history(target: &Rc<Target>, history: &History, cont: &VosCont, epoch: Epoch) -> Result<()> {
    target.clock.merge(epoch)?;
    let deadline = Instant::now() + CLOSE_TIMEOUT;
    while !history.close(cont, epoch)? {
        if Instant::now() > deadline {
            return Err(Der::BUSY.err(format!("target {}: writes before the snapshot do not end", target.index)));
        }
        target.runtime.sleep(Duration::from_micros(200)).await;
    }
    Ok(())
}

/// All snapshots of a container. Waits while one is being made.
///
/// # Errors
/// `INPROGRESS`: that takes long; what the pool service says.
pub(crate) async fn await_snapshots(target: &Target, pool: Uuid, history: &History) -> Result<Vec<Epoch>> {
    let (deadline, mut pause) = (target.runtime.now() + TIMEOUT, Duration::ZERO);
    while !history.is_complete() {
        if target.runtime.now() > deadline {
            return Err(Der::INPROGRESS.err(format!("a snapshot of container {} is being made", history.cont)));
        }
        target.runtime.sleep(std::mem::replace(&mut pause, Duration::from_millis(20))).await;
        history.learn(target.service.get()?.fetch_history(pool, history.cont).await?);
    }
    Ok(history.snapshots())
}
