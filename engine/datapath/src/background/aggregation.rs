//! Aggregation: aggregates versions that no snapshot or reader needs, in slices between requests. Also carries out the pool service's
//! orders for snapshots and rollback.
//!
//! Each pool shard is looked at once a second, and containers that were written to or lost a snapshot get a pass. Versions younger than
//! `DAOS_VOS_AGG_GAP` stay, so that running transactions can still read them; when space is short, only those younger than
//! [`TIGHT_GAP`]. A write that finds no space aggregates until there is enough, for at most [`RELIEF_TIMEOUT`]: a pass over millions of
//! extents takes longer than clients wait.

use crate::runtime::log_scope::LogScope;
use crate::shard::epochs::{History, Progress};
use crate::shard::pool_shard::PoolShard;
use crate::shard::repairs::Suspect;
use crate::xstream::state::Target;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Der, Epoch, Result};
use daos_failpoints as failpoints;
use daos_failpoints::fail_point;
use daos_vos::{Space, VosCont};
use daos_wire::history::{ContHistory, HistoryAction};
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Between looks at a pool shard.
const TICK: Duration = Duration::from_secs(1);
/// Passes over a container while a version comes of age.
const PASSES_PER_GAP: u64 = 4;
/// Work before the thread turns to requests again.
const SLICE: Duration = Duration::from_micros(50);
/// Containers that are looked at in one slice.
const CONTAINERS_PER_SLICE: usize = 128;
/// Between slices while requests come.
const COURTESY: Duration = Duration::from_micros(500);
/// Age when less than a quarter of the space is free.
pub(crate) const TIGHT_GAP: Epoch = 2_000_000_000 * UNITS_PER_NS;
/// How long an action asked for by the pool service is worked on before it is answered.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long writes under way may keep a snapshot from being made.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a write that finds no space may wait for some. Clients wait 60 s for an answer.
pub const RELIEF_TIMEOUT: Duration = Duration::from_secs(20);

/// Looks after all pool shards of a target until it ends.
pub async fn run(target: Weak<Target>, gap: Duration) {
    let gap = u64::try_from(gap.as_nanos()).unwrap_or(u64::MAX).saturating_mul(UNITS_PER_NS);
    let Some(runtime) = target.upgrade().map(|target| target.runtime.clone()) else { return };
    loop {
        runtime.sleep(TICK).await;
        let Some(strong) = target.upgrade() else { return };
        for shard in strong.shards.in_service() {
            let Ok(store) = shard.store() else { continue };
            let space = store.vos.space();
            shard.traffic.set_space(&space);
            let tight = is_tight(&space);
            let age = if tight { gap.min(TIGHT_GAP) } else { gap };
            let wanted = strong.clock.now().saturating_sub(age);
            // A pass looks at all keys of the objects that were written to since the last one.
            let wanted = wanted - wanted % (age / PASSES_PER_GAP).max(1);
            let pass = aggregate_shard(&strong, Rc::downgrade(&shard), wanted, tight, &|| false);
            LogScope::task("aggregation", shard.pool).over(pass).await;
        }
    }
}

/// Whether less than a quarter of a tier is free.
pub(crate) fn is_tight(space: &Space) -> bool {
    space.arena_free < space.arena_total / 4 || space.blob_free < space.blob_total / 4
}

/// Aggregates a pool shard's versions that nobody needs, until that gave `bytes` or the deadline has come; whether trying again makes
/// sense.
pub async fn relieve(target: &Rc<Target>, shard: &Rc<PoolShard>, bytes: u64, deadline: Instant) -> bool {
    let free = |shard: &PoolShard| {
        shard.store().map_or(0, |store| {
            let space = store.vos.space();
            space.arena_free + space.blob_free
        })
    };
    let before = free(shard);
    let enough = || free(shard) >= before.saturating_add(bytes.max(1)) || Instant::now() >= deadline;
    aggregate_shard(target, Rc::downgrade(shard), target.clock.now(), true, &enough).await;
    // What is freed on the data tier can be used from then on.
    if let Ok(store) = shard.store() {
        let _ = store.settled().await;
    }
    free(shard) > before && Instant::now() < deadline
}

/// On a full target, frees what earlier removals left, before one that takes `bytes` runs out of the space that is kept for them.
pub(crate) async fn refill_reserve(target: &Rc<Target>, shard: &Rc<PoolShard>, bytes: u64) {
    /// Well within the time that a leader waits for a participant.
    const TIMEOUT: Duration = Duration::from_secs(2);
    const SPARE_BYTES: u64 = 64 << 10;
    Box::pin(relieve(target, shard, bytes + SPARE_BYTES, Instant::now() + TIMEOUT)).await;
}

/// Aggregates a container up to now, as far as its history lets it, for at most `timeout`.
///
/// # Errors
/// As [`VosCont::aggregate`].
pub(super) async fn catch_up(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    (cont, word): (Uuid, ContHistory),
    timeout: Duration,
) -> Result<()> {
    let (history, now, deadline) = (shard.history(cont), target.clock.now(), target.runtime.now() + timeout);
    history.learn(word);
    shard.known(cont).inspect(|opened| history.note_written(opened.dtx.newest.get()));
    if !history.allows_background() || !history.is_due(now) {
        return Ok(());
    }
    let enough = || target.runtime.now() >= deadline;
    aggregate_container(target, &Rc::downgrade(shard), cont, &history, (now, true), &enough).await
}

/// Aggregates what is due in a pool shard up to `wanted`, or as much of it as there is before `enough` says so.
async fn aggregate_shard(
    target: &Rc<Target>,
    shard: Weak<PoolShard>,
    wanted: Epoch,
    urgent: bool,
    enough: &dyn Fn() -> bool,
) {
    let Some(conts) = shard.upgrade().and_then(|shard| shard.store().ok()?.vos.containers().ok()) else { return };
    for (count, uuid) in (1usize..).zip(conts) {
        if count.is_multiple_of(CONTAINERS_PER_SLICE) {
            target.runtime.sleep(Duration::ZERO).await;
        }
        let Some(strong) = shard.upgrade() else { return };
        let history = strong.history(uuid);
        let pool = strong.pool;
        if let Some(opened) = strong.known(uuid) {
            history.note_written(opened.dtx.newest.get());
            for path in opened.vos.take_suspects() {
                strong.repairs.note(Suspect { cont: uuid, path }, 0..u64::MAX, target.runtime.now());
            }
            if let Err(error) = opened.vos.resends().forget_operations(target.clock.now()) {
                tracing::error!("target {}: container {uuid}: old operations are not forgotten: {error}", target.index);
            }
        }
        drop(strong);
        if !history.is_due(wanted) {
            continue;
        }
        if !urgent || !history.allows_background() {
            match async { target.service.get()?.fetch_history(pool, uuid).await }.await {
                Ok(word) => history.learn(word),
                Err(error) => {
                    tracing::debug!("target {}: container {uuid} is not aggregated: {error}", target.index);
                    continue;
                }
            }
        }
        if history.allows_background()
            && let Err(error) = aggregate_container(target, &shard, uuid, &history, (wanted, urgent), enough).await
            && !matches!(error.code(), Der::CONT_NONEXIST | Der::CONT_DESTROYING)
        {
            tracing::error!("target {}: aggregating container {uuid}: {error}", target.index);
        }
        if enough() {
            return;
        }
    }
}

async fn aggregate_container(
    target: &Rc<Target>,
    shard: &Weak<PoolShard>,
    uuid: Uuid,
    history: &History,
    (wanted, urgent): (Epoch, bool),
    enough: &dyn Fn() -> bool,
) -> Result<()> {
    let mut turns = target.load.accepted.get();
    // The loss records come with the map.
    if let Some(shard) = shard.upgrade()
        && let Err(error) = target.ensure_map(&shard, 1).await
    {
        tracing::debug!("target {}: container {uuid} is not aggregated: {error}", target.index);
        return Ok(());
    }
    loop {
        let Some(strong) = shard.upgrade().filter(|shard| shard.may_aggregate()) else { return Ok(()) };
        let cont = strong.container(uuid)?;
        let _room = strong.store()?.admit(0).await?;
        cont.set_lost_groups(strong.map.lost_groups(uuid)?);
        drop(strong);
        let merge = || history.aggregate(&cont, wanted, 1);
        if slice(merge, |progress| *progress == Progress::More)? != Progress::More || enough() {
            return Ok(());
        }
        drop(cont);
        match urgent {
            true => target.runtime.sleep(Duration::ZERO).await,
            false => give_way(target, &mut turns).await,
        }
    }
}

/// Repeats a step while it says that there is more, until it is time for requests; the last answer.
fn slice<T>(step: impl Fn() -> Result<T>, more: impl Fn(&T) -> bool) -> Result<T> {
    let end = Instant::now() + SLICE;
    loop {
        let answer = step()?;
        if !more(&answer) || Instant::now() >= end || failpoints::in_small_steps() {
            return Ok(answer);
        }
    }
}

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
            return work(target, &shard, || shard.store()?.remember(epoch).map(|()| true)).await;
        }
        HistoryAction::Aggregate(_) if !shard.may_aggregate() => return Ok(false),
        HistoryAction::Aggregate(epoch) => {
            fail_point!(AggregationBegins, target.address().rank);
            target.ensure_map(&shard, 1).await?;
            let merge = || {
                let (lost, cont) = (shard.map.lost_groups(cont)?, shard.container(cont)?);
                cont.set_lost_groups(lost);
                let progress = slice(|| history.aggregate(&cont, epoch, 1), |progress| *progress == Progress::More)?;
                Ok(progress == Progress::Done)
            };
            return work(target, &shard, merge).await;
        }
        HistoryAction::Discard { after, stamp } => {
            target.clock.merge(stamp)?;
            if !history.begin_discard(stamp) {
                return Ok(false);
            }
            let now = target.clock.now();
            let discard = || {
                let cont = shard.container(cont)?;
                slice(|| history.discard(&cont, after, now, 1), |done| !done)
            };
            return work(target, &shard, discard).await;
        }
    }
    Ok(true)
}

/// Lets requests in between slices of other work; for longer when some came since the last time, at `turns`.
async fn give_way(target: &Rc<Target>, turns: &mut u64) {
    let before = std::mem::replace(turns, target.load.accepted.get());
    let busy = target.load.requests.used() > 0 || before != *turns;
    target.runtime.sleep(if busy { COURTESY } else { Duration::ZERO }).await;
}

/// Repeats a step until it is done, for a while.
async fn work(target: &Rc<Target>, shard: &PoolShard, step: impl Fn() -> Result<bool>) -> Result<bool> {
    let deadline = Instant::now() + TIMEOUT;
    let store = shard.store()?;
    while !store.admit(0).await.and_then(|_room| step())? {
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
