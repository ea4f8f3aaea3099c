//! Supervision of a target's pool shards: closes those that can't work, reports their condition, and follows the pool service's verdicts.
//!
//! The service thread drives it, and carries reports and verdicts (`daos_wire::shards`).

use crate::background::watermark;
use crate::dispatch::shards::{admit_epoch, fail, open_shard, start};
use crate::shard::availability::Stage;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::failure::Fault;
use crate::xstream::state::Target;
use daos_common::{Der, Result};
use daos_wire::shards::{Condition, ShardReport, Verdict};
use std::path::PathBuf;
use std::rc::Rc;
use uuid::Uuid;

/// What a check has found of one shard.
pub struct Finding {
    /// The pool.
    pub pool: Uuid,
    /// For the pool service.
    pub report: ShardReport,
    /// It has failed, and it is time to open it again.
    pub may_reopen: bool,
    /// The pool can't do without it, or may need it to recover frozen groups.
    pub is_needed: bool,
}

/// Closes the shards that can't work, and stamps those that have changed. It waits for nothing.
pub fn check_all(target: &Rc<Target>) -> Vec<Finding> {
    admit_opened(target);
    if target.media.has_closed() {
        let own = target.clone();
        target.runtime.spawn(async move { own.media.unmap_closed().await }).detach();
    }
    for shard in target.shards.all() {
        match (target.diagnose(&shard), shard.availability.stage()) {
            (Some(Fault::Fatal(error)), _) => fail(target, &shard, Stage::Failed, error),
            // The next check tries again, or finds the fault.
            (None, Stage::Serving) => drop(watermark::advance(target, &shard)),
            _ => {}
        }
    }
    let has_devices = target.media.fault().is_none();
    let finding = |shard: Rc<PoolShard>| {
        let state = &shard.availability;
        let is_due = state.backoff.get().is_due(target.runtime.now()) && state.reopening.try_lock().is_some();
        let may_reopen = has_devices && is_due && matches!(state.stage(), Stage::Failed(_));
        let health = shard.map.health();
        let is_needed = state.verdict.get() == Verdict::Kept || !health.losses.is_empty() || !health.unclean.is_empty();
        Finding { pool: shard.pool, is_needed, report: report(target, &shard), may_reopen }
    };
    target.shards.all().into_iter().map(finding).collect()
}

/// Closes a shard that works too badly to be used.
pub fn withdraw(target: &Rc<Target>, pool: Uuid, cause: &str) {
    if let Some(shard) = target.shards.get(pool).ok().filter(|shard| shard.store().is_ok()) {
        fail(target, &shard, Stage::Failed, Der::IO.err(format!("{cause}; it returns by itself when that is over")));
    }
}

/// Closes the shards whose epochs are too far ahead. They may have been opened before the clock was set.
fn admit_opened(target: &Rc<Target>) {
    for shard in target.shards.all().iter().filter(|shard| matches!(shard.availability.stage(), Stage::Opened)) {
        if let Err(error) = admit_epoch(target, shard.availability.watermark.get().stamp) {
            fail(target, shard, Stage::Failed, error);
        }
    }
}

/// The condition of a shard.
pub fn report(target: &Target, shard: &PoolShard) -> ShardReport {
    let lost = |error| Some(format!("{error}; `dmg pool reintegrate` gives the target an empty store and rebuilds it"));
    let (condition, problem) = match (shard.availability.stage(), target.diagnose(shard)) {
        (Stage::Failed(error), _) | (_, Some(Fault::Fatal(error))) => {
            (Condition::Failed, Some(target.media.fault().map_or(error, |fault| fault.error).to_string()))
        }
        (Stage::Lost(error), _) => (Condition::Failed, lost(error)),
        (Stage::Opened | Stage::RolledBack | Stage::Stamped | Stage::Paused, _) => (Condition::Unverified, None),
        (Stage::Serving, Some(Fault::ReadOnly(error))) => (Condition::Impaired, Some(error.to_string())),
        (Stage::Serving, Some(Fault::Damaged(error))) => (Condition::Impaired, lost(error)),
        (Stage::Serving, None) => {
            let obstacle = shard.rebuild_obstacle.borrow().clone();
            (Condition::Serving, obstacle.map(|obstacle| format!("the rebuild waits: {obstacle}")))
        }
    };
    ShardReport { condition, watermark: watermark::durable(shard), problem }
}

/// Follows the verdict on a report, unless the shard has changed since. The shard has the pool map that goes with the verdict.
///
/// # Errors
/// The shard could not be started.
pub async fn follow(target: &Rc<Target>, shard: &Rc<PoolShard>, judged: &ShardReport, verdict: Verdict) -> Result<()> {
    let (now, state) = (report(target, shard), &shard.availability);
    if !target.shards.holds(shard) || (now.condition, now.watermark) != (judged.condition, judged.watermark) {
        return Ok(());
    }
    state.verdict.set(verdict);
    match (state.stage(), target.diagnose(shard), verdict) {
        (_, Some(Fault::Fatal(_)), _) => {}
        (Stage::Opened | Stage::RolledBack, _, Verdict::Serve) => {
            watermark::flush(target, shard).await?;
            if matches!(state.stage(), Stage::Opened | Stage::RolledBack) {
                state.enter(Stage::Stamped);
            }
        }
        (Stage::Opened, _, Verdict::Kept | Verdict::Excluded) => state.enter(Stage::RolledBack),
        (Stage::Stamped, _, Verdict::Serve) => start(target, shard)?,
        (Stage::Serving, Some(Fault::ReadOnly(error)), Verdict::Excluded) => fail(target, shard, Stage::Failed, error),
        (Stage::Serving, Some(Fault::Damaged(error)), Verdict::Excluded) => fail(target, shard, Stage::Lost, error),
        _ => {}
    }
    Ok(())
}

/// Starts all open shards without a verdict: for the checker, which has to work on pools that have lost their service.
pub fn start_for_check(target: &Rc<Target>) {
    admit_opened(target);
    for shard in target.shards.all().iter().filter(|shard| shard.availability.is_starting()) {
        // The checker reports one that fails.
        let _ = start(target, shard);
    }
}

/// Whether a shard needs a new store to be reintegrated. One that has failed is opened again first.
///
/// # Errors
/// It can't be opened, though its store may be sound.
pub async fn is_lost(target: &Rc<Target>, pool: Uuid, path: PathBuf, blob_bytes: u64) -> Result<bool> {
    let shard = target.shards.get(pool)?;
    match target.diagnose(&shard) {
        Some(Fault::Fatal(error)) => fail(target, &shard, Stage::Failed, error),
        Some(Fault::Damaged(error)) => {
            return Err(Der::BUSY.err(format!("{error}; the rest is still read, so exclude the target first")));
        }
        _ => {}
    }
    drop(shard);
    match open_shard(target, pool, path, blob_bytes).await {
        Ok(()) => Ok(false),
        Err(error) if target.media.fault().is_some() => Err(error),
        Err(error) if matches!(error.code(), Der::DF_INVAL | Der::NONEXIST | Der::IO | Der::HLC_SYNC) => Ok(true),
        Err(error) => Err(error),
    }
}
