//! Merging versions on the target's own thread, in small steps between requests; and what the pool service asks of a
//! container's history.
//!
//! In the background each share is looked at every second; containers that were written to, or lost a snapshot, are
//! passed over. Versions younger than `DAOS_VOS_AGG_GAP` stay, so that transactions find what they began with; when space is short,
//! only those younger than [`TIGHT_GAP`]. A write that finds no space merges what nobody needs until there is enough, or until
//! [`RELIEF_PATIENCE`] is over: a pass over millions of extents takes longer than clients wait.

use super::Target;
use super::history::{History, Progress};
use super::share::Share;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Der, Epoch, Result};
use daos_failpoints as failpoints;
use daos_failpoints::moment;
use daos_vos::{Space, VosCont};
use daos_wire::history::HistoryAction;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Between looks at a share.
const TICK: Duration = Duration::from_secs(1);
/// Passes over a container while a version comes of age.
const PASSES_PER_GAP: u64 = 4;
/// Work before the thread turns to requests again.
const SLICE: Duration = Duration::from_micros(50);
/// Between slices while requests come.
const COURTESY: Duration = Duration::from_micros(500);
/// Age when less than a quarter of the space is free.
const TIGHT_GAP: Epoch = 2_000_000_000 * UNITS_PER_NS;
/// How long an action asked for by the pool service is worked on before it is answered.
const PATIENCE: Duration = Duration::from_secs(2);
/// How long writes under way may keep a snapshot from being made.
const CLOSE_PATIENCE: Duration = Duration::from_secs(30);
/// How long a write that finds no space may wait for some. Clients wait 60 s for an answer.
pub const RELIEF_PATIENCE: Duration = Duration::from_secs(20);

/// Looks after all shares of a target until it ends.
pub async fn run(target: Weak<Target>, gap: Duration) {
    let gap = u64::try_from(gap.as_nanos()).unwrap_or(u64::MAX).saturating_mul(UNITS_PER_NS);
    let Some(runtime) = target.upgrade().map(|target| target.runtime.clone()) else { return };
    loop {
        runtime.sleep(TICK).await;
        let Some(strong) = target.upgrade() else { return };
        for share in strong.share_list() {
            let Ok(store) = share.store() else { continue };
            let space = store.vos.space();
            share.traffic.set_space(&space);
            let tight = is_tight(&space);
            let age = if tight { gap.min(TIGHT_GAP) } else { gap };
            let wanted = strong.clock.now().saturating_sub(age);
            // A pass looks at all keys of the objects that were written to since the last one.
            let wanted = wanted - wanted % (age / PASSES_PER_GAP).max(1);
            merge_share(&strong, Rc::downgrade(&share), wanted, tight, &|| false).await;
        }
    }
}

/// Whether less than a quarter of a tier is free.
fn is_tight(space: &Space) -> bool {
    space.arena_free < space.arena_total / 4 || space.blob_free < space.blob_total / 4
}

/// Merges a share's versions that nobody needs, until that gave `bytes` or the deadline has come; whether trying again makes
/// sense.
pub async fn relieve(target: &Rc<Target>, share: &Rc<Share>, bytes: u64, deadline: Instant) -> bool {
    let free = |share: &Share| {
        share.store().map_or(0, |store| {
            let space = store.vos.space();
            space.arena_free + space.blob_free
        })
    };
    let before = free(share);
    let enough = || free(share) >= before.saturating_add(bytes.max(1)) || Instant::now() >= deadline;
    merge_share(target, Rc::downgrade(share), target.clock.now(), true, &enough).await;
    // What is freed on the data tier can be used from then on.
    if let Ok(store) = share.store() {
        let _ = store.settled().await;
    }
    free(share) > before && Instant::now() < deadline
}

/// Merges what is due in a share up to `wanted`, or as much of it as there is before `enough` says so.
async fn merge_share(target: &Rc<Target>, share: Weak<Share>, wanted: Epoch, urgent: bool, enough: &dyn Fn() -> bool) {
    let Some(conts) = share.upgrade().and_then(|share| share.store().ok()?.vos.containers().ok()) else { return };
    for uuid in conts {
        let Some(strong) = share.upgrade() else { return };
        let history = strong.history(uuid);
        let pool = strong.pool;
        if let Some(opened) = strong.known(uuid) {
            history.note_written(opened.dtx.newest.get());
            if let Err(error) = opened.vos.forget_operations(target.clock.now()) {
                tracing::error!("target {}: container {uuid}: old operations are not forgotten: {error}", target.index);
            }
        }
        drop(strong);
        if !history.is_due(wanted) {
            continue;
        }
        if !urgent || !history.allows_background() {
            match target.fetch_history(pool, uuid).await {
                Ok(word) => history.learn(word),
                Err(error) => {
                    tracing::debug!("target {}: container {uuid} is not aggregated: {error}", target.index);
                    continue;
                }
            }
        }
        if history.allows_background()
            && let Err(error) = merge_container(target, &share, uuid, &history, (wanted, urgent), enough).await
            && !matches!(error.code(), Der::CONT_NONEXIST | Der::CONT_DESTROYING)
        {
            tracing::error!("target {}: aggregating container {uuid}: {error}", target.index);
        }
        if enough() {
            return;
        }
    }
}

async fn merge_container(
    target: &Rc<Target>,
    share: &Weak<Share>,
    uuid: Uuid,
    history: &History,
    (wanted, urgent): (Epoch, bool),
    enough: &dyn Fn() -> bool,
) -> Result<()> {
    let mut turns = target.accepted.get();
    loop {
        let Some(strong) = share.upgrade().filter(|share| share.may_merge()) else { return Ok(()) };
        let cont = strong.container(uuid)?;
        let _room = strong.store()?.admit(0).await?;
        drop(strong);
        let merge = || history.aggregate(&cont, wanted, 1);
        if slice(merge, |progress| *progress == Progress::More)? != Progress::More || enough() {
            return Ok(());
        }
        drop(cont);
        match urgent {
            true => target.runtime.sleep(Duration::ZERO).await,
            false => target.give_way(&mut turns).await,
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

impl Target {
    /// Does what the pool service asks of a container's history; whether it is done.
    ///
    /// # Errors
    /// As [`Target::share`]; `BUSY`: a write under way keeps a snapshot from being made; `HLC_SYNC`; `IO`.
    pub async fn act_on_history(self: &Rc<Self>, pool: Uuid, cont: Uuid, action: HistoryAction) -> Result<bool> {
        let share = self.share(pool)?;
        share.store()?;
        let history = share.history(cont);
        match action {
            HistoryAction::Hold(stamp) => history.hold(stamp),
            HistoryAction::Learn(word) => history.learn(word),
            HistoryAction::Close(epoch) => self.close_history(&history, &share.container(cont)?, epoch).await?,
            HistoryAction::Aggregate(_) if !share.may_merge() => return Ok(false),
            HistoryAction::Aggregate(epoch) => {
                moment!(MergingBegins, self.address().rank);
                let merge = || {
                    let cont = share.container(cont)?;
                    let progress =
                        slice(|| history.aggregate(&cont, epoch, 1), |progress| *progress == Progress::More)?;
                    Ok(progress == Progress::Done)
                };
                return self.work(&share, merge).await;
            }
            HistoryAction::Discard { after, stamp } => {
                self.clock.merge(stamp)?;
                if !history.begin_discard(stamp) {
                    return Ok(false);
                }
                let now = self.clock.now();
                let discard = || {
                    let cont = share.container(cont)?;
                    slice(|| history.discard(&cont, after, now, 1), |done| !done)
                };
                return self.work(&share, discard).await;
            }
        }
        Ok(true)
    }

    /// Lets requests in between slices of other work; for longer when some came since the last time, at `turns`.
    async fn give_way(&self, turns: &mut u64) {
        let before = std::mem::replace(turns, self.accepted.get());
        let busy = self.requests.used() > 0 || before != *turns;
        self.runtime.sleep(if busy { COURTESY } else { Duration::ZERO }).await;
    }

    /// Repeats a step until it is done, for a while.
    async fn work(&self, share: &Share, step: impl Fn() -> Result<bool>) -> Result<bool> {
        let deadline = Instant::now() + PATIENCE;
        let store = share.store()?;
        while !store.admit(0).await.and_then(|_room| step())? {
            if Instant::now() > deadline {
                return Ok(false);
            }
            moment!(PartMerged, self.address().rank);
            // Also on an idle target: the step may be waiting for a transaction to end.
            self.runtime.sleep(COURTESY).await;
        }
        store.settled().await?;
        Ok(true)
    }

    async fn close_history(&self, history: &History, cont: &VosCont, epoch: Epoch) -> Result<()> {
        self.clock.merge(epoch)?;
        let deadline = Instant::now() + CLOSE_PATIENCE;
        while !history.close(cont, epoch)? {
            if Instant::now() > deadline {
                return Err(Der::BUSY.err(format!("target {}: writes before the snapshot do not end", self.index)));
            }
            self.runtime.sleep(Duration::from_micros(200)).await;
        }
        Ok(())
    }
}
