//! Aggregation: aggregates versions that no snapshot or reader needs, in slices between requests.
//!
//! Each pool shard is looked at once a second, and containers that were written to or lost a snapshot get a pass. Versions younger than
//! `DAOS_VOS_AGG_GAP` stay, so that running transactions can still read them; when space is short, only those younger than
//! [`TIGHT_GAP`]. Writers that outrun it [take part](super::relief).

use super::claims::Review;
use super::rewrite;
use crate::runtime::log_scope::LogScope;
use crate::shard::epochs::{History, Progress};
use crate::shard::passes::Goal;
use crate::shard::pool_shard::PoolShard;
use crate::shard::repairs::Suspect;
use crate::xstream::state::Target;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Der, Epoch, Result};
use daos_failpoints as failpoints;
use daos_vos::{Format, Space, TierBytes, VosPool};
use daos_wire::history::ContHistory;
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
pub(super) const COURTESY: Duration = Duration::from_micros(500);
/// Age when less than a quarter of the space is free.
pub(crate) const TIGHT_GAP: Epoch = 2_000_000_000 * UNITS_PER_NS;
/// Between questions to a pool service that can't tell which files are claimed.
const REVIEW_PAUSE: Duration = Duration::from_millis(50);
/// What a rewrite takes at most, about.
const REWRITE_BYTES: TierBytes = TierBytes { arena: 128 << 10, blob: 1 << 20 };

/// Whether aggregation gives way to requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    Background,
    Urgent,
}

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
            shard.traffic.store.publish(store.kept.as_ref().map(|kept| &*kept.log), &store.vos.aggregation_counts());
            let (age, pace) =
                if is_tight(&space) { (gap.min(TIGHT_GAP), Pace::Urgent) } else { (gap, Pace::Background) };
            let wanted = strong.clock.now().saturating_sub(age);
            // Fewer passes look less often at keys that are written all the time.
            let wanted = wanted - wanted % (age / PASSES_PER_GAP).max(1);
            let pass = aggregate_shard(&strong, Rc::downgrade(&shard), wanted, pace, &|| false);
            LogScope::task("aggregation", shard.pool).over(pass).await;
        }
    }
}

/// Whether less than a quarter of a tier is free.
pub(crate) fn is_tight(space: &Space) -> bool {
    space.arena_free < space.arena_total / 4 || space.blob_free < space.blob_total / 4
}

/// What aggregation up to an epoch is to do in a store as full as this.
pub(crate) fn goal(vos: &VosPool, until: Epoch) -> Goal {
    let (space, missing) = (vos.space(), REWRITE_BYTES.minus(vos.available()));
    let is_fuller = u128::from(space.arena_free) * u128::from(space.blob_total)
        < u128::from(space.blob_free) * u128::from(space.arena_total);
    let evicts = space.arena_free < space.arena_total / 4 && is_fuller && missing.blob == 0;
    Goal { until, evicts, has_space: missing.arena == 0 && (missing.blob == 0 || space.blob_total == 0) }
}

/// Aggregates a container up to now, as far as its history lets it, for at most `timeout`.
///
/// # Errors
/// As [`step`].
pub(super) async fn catch_up(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    (cont, word): (Uuid, ContHistory),
    timeout: Duration,
) -> Result<()> {
    let (history, now, deadline) = (shard.history(cont), target.clock.now(), target.runtime.now() + timeout);
    history.learn(word);
    shard.known(cont).inspect(|opened| history.note_written(opened.dtx.newest.get()));
    if !history.allows_background() || !history.is_due(goal(&shard.store()?.vos, now)) {
        return Ok(());
    }
    let enough = || target.runtime.now() >= deadline;
    aggregate_container(target, &Rc::downgrade(shard), &history, now, Pace::Urgent, &enough).await.map(drop)
}

/// Aggregates what is due in a pool shard up to `wanted`, or as much of it as there is before `enough` says so. It is `Done` if nothing
/// more can be done now.
pub(super) async fn aggregate_shard(
    target: &Rc<Target>,
    shard: Weak<PoolShard>,
    wanted: Epoch,
    pace: Pace,
    enough: &dyn Fn() -> bool,
) -> Progress {
    let mut progress = Progress::Done;
    let Some(conts) = shard.upgrade().and_then(|shard| shard.store().ok()?.vos.containers().ok()) else {
        return progress;
    };
    for (count, uuid) in (1usize..).zip(conts) {
        if count.is_multiple_of(CONTAINERS_PER_SLICE) {
            target.runtime.sleep(Duration::ZERO).await;
        }
        let Some(strong) = shard.upgrade() else { return progress };
        let Ok(goal) = strong.store().map(|store| goal(&store.vos, wanted)) else { return progress };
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
        let is_due = history.is_due(goal) || is_loss_forgotten(&strong, &history);
        drop(strong);
        if !is_due {
            continue;
        }
        if pace == Pace::Background || !history.allows_background() || !history.is_complete() {
            match async { target.service.get()?.fetch_history(pool, uuid).await }.await {
                Ok(word) => history.learn(word),
                Err(error) => {
                    tracing::debug!("target {}: container {uuid} is not aggregated: {error}", target.index);
                    continue;
                }
            }
        }
        if !history.allows_background() {
            continue;
        }
        match aggregate_container(target, &shard, &history, wanted, pace, enough).await {
            Ok(Progress::Done) => {}
            Ok(unfinished) => progress = unfinished,
            Err(error) if matches!(error.code(), Der::CONT_NONEXIST | Der::CONT_DESTROYING) => {}
            Err(error) => tracing::error!("target {}: aggregating container {uuid}: {error}", target.index),
        }
        if enough() {
            return Progress::More;
        }
    }
    progress
}

async fn aggregate_container(
    target: &Rc<Target>,
    shard: &Weak<PoolShard>,
    history: &History,
    wanted: Epoch,
    pace: Pace,
    enough: &dyn Fn() -> bool,
) -> Result<Progress> {
    let began = target.runtime.now();
    let mut turns = target.load.accepted.get();
    // The loss records come with the map.
    if let Some(shard) = shard.upgrade()
        && let Err(error) = target.ensure_map(&shard, 1).await
    {
        tracing::debug!("target {}: container {} is not aggregated: {error}", target.index, history.cont);
        return Ok(Progress::Done);
    }
    loop {
        let Some(strong) = shard.upgrade().filter(|shard| shard.may_aggregate()) else { return Ok(Progress::Done) };
        let progress = step(target, &strong, history, wanted).await?;
        if progress != Progress::More || enough() {
            strong.traffic.store.note_pass(target.runtime.now() - began);
            return Ok(progress);
        }
        drop(strong);
        match pace {
            Pace::Urgent => target.runtime.sleep(Duration::ZERO).await,
            Pace::Background => give_way(target, &mut turns).await,
        }
    }
}

/// Whether the punches can go that were kept for a loss record.
fn is_loss_forgotten(shard: &PoolShard, history: &History) -> bool {
    history.kept_for_loss.get() && matches!(shard.map.lost_groups(history.cont), Ok(None))
}

/// One slice of aggregation, and the rewrite that it may end with.
///
/// # Errors
/// As [`History::aggregate`]; those of the data tier; why the pool shard is out of service.
pub(crate) async fn step(target: &Target, shard: &PoolShard, history: &History, until: Epoch) -> Result<Progress> {
    let was_free = shard.may_aggregate();
    let (_alone, store) = (history.aggregating.lock().await, shard.store()?);
    let room = store.admit(0).await?;
    if was_free && !shard.may_aggregate() {
        return Ok(Progress::Held);
    }
    let Some(opened) = shard.existing(history.cont)? else { return Ok(Progress::Done) };
    if is_loss_forgotten(shard, history) {
        // Later passes skip what wasn't written since.
        opened.vos.set_aggregated_stretches(&[])?;
        history.forget_passes();
    }
    let lost = shard.map.lost_groups(history.cont)?;
    history.kept_for_loss.set(lost.is_some());
    opened.vos.set_lost_groups(lost);
    // Older versions may be stale, and yet to be discarded by the rebuild.
    opened.vos.set_coalescing_floor(shard.map.get().filter(|_| shard.rebuilding.get()).map(|map| map.made_at));
    let goal = goal(&store.vos, until);
    // Nothing is awaited between this look and the beginning of the pass.
    if let Some(bound) = history.next_bound(until).filter(|_| store.vos.format() >= Format::V9) {
        let review = Review { target, shard, history, vos: &opened.vos };
        if history.removals.has_new(&opened.vos, bound) {
            drop(room);
            return unless_unknown(target, Box::pin(review.new_removals(bound)).await.map(|()| Progress::More)).await;
        } else if history.removals.are_kept_due(until) {
            drop(room);
            // Without an answer they stay, and the pass skips them.
            unless_unknown(target, Box::pin(review.kept(until)).await.map(|()| Progress::More)).await?;
            return Ok(if history.is_due(goal) { Progress::More } else { Progress::Done });
        }
    }
    let goes_on = |step: &_| matches!(step, (Progress::More, None)) && history.has_running_pass();
    let (progress, rewrite) = slice(|| history.aggregate(&opened.vos, goal, 1), goes_on)?;
    drop(room);
    if let Some(rewrite) = rewrite {
        rewrite::carry_out(store, *rewrite).await?;
    }
    Ok(progress)
}

/// Holds aggregation after a review that got no answer.
async fn unless_unknown(target: &Target, reviewed: Result<Progress>) -> Result<Progress> {
    match reviewed {
        Err(error) if error.code() == Der::INPROGRESS => {
            tracing::debug!("target {}: aggregation waits: {error}", target.index);
            target.runtime.sleep(REVIEW_PAUSE).await;
            Ok(Progress::Held)
        }
        reviewed => reviewed,
    }
}

/// Repeats a step while it says that there is more, until it is time for requests; the last answer.
pub(super) fn slice<T>(mut step: impl FnMut() -> Result<T>, more: impl Fn(&T) -> bool) -> Result<T> {
    let end = Instant::now() + SLICE;
    loop {
        let answer = step()?;
        if !more(&answer) || Instant::now() >= end || failpoints::in_small_steps() {
            return Ok(answer);
        }
    }
}

/// Lets requests in between slices of other work; for longer when some came since the last time, at `turns`.
pub(super) async fn give_way(target: &Rc<Target>, turns: &mut u64) {
    let before = std::mem::replace(turns, target.load.accepted.get());
    let busy = target.load.requests.used() > 0 || before != *turns;
    target.runtime.sleep(if busy { COURTESY } else { Duration::ZERO }).await;
}
