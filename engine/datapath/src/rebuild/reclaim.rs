//! Reclaim: removes the object shards that a rebuild has moved elsewhere.
//!
//! When nothing moves any more, each target scans its objects once and drops those that the pool map places elsewhere, such as the spares
//! of a reintegrated target. It stops at a newer map, which may give it such a shard again; the rebuild then discards the rest first
//! ([`crate::rebuild::pull`]). An excluded target keeps everything for its reintegration.
//!
//! A target that is short of space doesn't wait for the end of a move: it drops the shards that are neither read nor written here.

use crate::runtime::log_scope::LogScope;
use crate::shard::pool_map::Locator;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::lifetime::while_open;
use crate::xstream::state::Target;
use daos_common::placement::LAYOUT_VERSION;
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_common::{Der, Epoch, Result, UnitOid};
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_vos::{Discard, VosCont};
use daos_wire::rebuild::RebuildPlanReply;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Before another attempt.
const RETRY: Duration = Duration::from_secs(2);
/// Objects looked at in one step.
const LOOK: usize = 512;
/// Steps of removal before others get their turn.
const SLICE: usize = 16;

/// Begins to drop them, unless that is under way, or done since shards last moved.
pub(super) fn begin(target: &Rc<Target>, shard: &Rc<PoolShard>) {
    if due(target, shard).is_none() || shard.reclaiming_shards.replace(true) {
        return;
    }
    let (runtime, own) = (target.runtime.clone(), target.runtime.clone());
    let scope = LogScope::task("reclaim", shard.pool);
    let (target, shard) = (Rc::downgrade(target), Rc::downgrade(shard));
    let task = async move {
        while let Some(outcome) = attempt(&target, &shard).await {
            if let Err(error) = outcome {
                tracing::debug!("shards that have moved away are still here: {error}");
                own.sleep(RETRY).await;
            }
        }
        if let Some(shard) = shard.upgrade() {
            shard.reclaiming_shards.set(false);
        }
    };
    runtime.spawn(scope.over(task)).detach();
}

/// The map by which there may be such shards.
fn due(target: &Target, shard: &PoolShard) -> Option<Arc<PoolMap>> {
    let map = shard.map.get().filter(|_| shard.store().is_ok())?;
    let is_settled = !shard.map.all_rebuild() && map.count_targets(&[ComponentState::Up]) == 0;
    let is_due = is_settled && map.moved_in != shard.reclaimed_as_of.get();
    (is_due && shard.map.target(target.address())?.is_read()).then_some(map)
}

async fn attempt(target: &Weak<Target>, shard: &Weak<PoolShard>) -> Option<Result<()>> {
    let (target, shard) = (target.upgrade()?, shard.upgrade()?);
    let map = due(&target, &shard)?;
    let outcome = while_open(&target, &shard, drop_all(&target, &shard, &map)).await;
    Some(outcome.map(|()| shard.reclaimed_as_of.set(map.moved_in)))
}

/// Drops the shards that have no place on this target, which is in service.
pub(super) async fn drop_all(target: &Rc<Target>, shard: &Rc<PoolShard>, map: &PoolMap) -> Result<()> {
    let pool = shard.pool;
    let plan: RebuildPlanReply = target.service.get()?.rebuild_plan(pool, None).await?;
    let mut count = 0;
    for cont in plan.containers.iter().filter(|cont| !shard.map.excludes(cont.cont)) {
        let Some(opened) = shard.existing(cont.cont)? else { continue };
        check_map(shard, map, cont.cont)?;
        let (placer, mut after) = (shard.map.locator(cont.cont, cont.spread)?, None);
        loop {
            let objects = opened.vos.objects(after, LOOK)?;
            after = objects.last().map(|(oid, _)| *oid);
            for (oid, _) in objects.iter().filter(|(oid, _)| oid.layout == LAYOUT_VERSION) {
                if !belongs(target, shard, &placer, *oid)? {
                    fail_point!(ShardLeaves, target.address().rank);
                    drop_one(target, shard, map, (cont.cont, &opened.vos), *oid).await?;
                    fail_point!(ShardLeft, target.address().rank);
                    count += 1;
                }
            }
            if objects.len() < LOOK {
                break;
            }
            target.runtime.sleep(Duration::ZERO).await;
            check_map(shard, map, cont.cont)?;
        }
    }
    if count > 0 {
        tracing::info!("target {}: pool {pool}: reclaim has dropped {count} shards that have moved away", target.index);
    }
    Ok(())
}

/// # Errors
/// `STALE`: shards may be on their way here again; `INPROGRESS`: writes by an older map may still come.
fn check_map(shard: &PoolShard, map: &PoolMap, cont: Uuid) -> Result<()> {
    if shard.map.version() != map.version {
        return Err(Der::STALE.err("there is a newer pool map"));
    }
    match shard.is_past(cont, map.version) {
        true => Ok(()),
        false => Err(Der::INPROGRESS.err("writes placed by an older pool map are under way")),
    }
}

fn belongs(target: &Target, shard: &PoolShard, placer: &Locator, oid: UnitOid) -> Result<bool> {
    let layout = placer.layout(oid.oid)?;
    let own = shard.map.target(target.address()).map(|own| own.id);
    let mut places = layout.places(oid.place() / layout.group_size.max(1));
    if planted::is(Bug::LiveShardsDropped) {
        return Ok(places.next().is_some_and(|place| Some(place.target) == own));
    }
    Ok(places.any(|place| place.shard == oid.place() && Some(place.target) == own))
}

async fn drop_one(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    map: &PoolMap,
    (cont, vos): (Uuid, &VosCont),
    oid: UnitOid,
) -> Result<()> {
    let own = map.find_target(target.address().rank, target.index)?;
    assert!(own.is_read(), "a target that is out of service keeps everything");
    let mut pass = Discard::object(oid, Epoch::MAX);
    loop {
        let room = shard.store()?.admit(0).await?;
        check_map(shard, map, cont)?;
        if vos.discard(&mut pass, SLICE)? {
            return Ok(());
        }
        drop(room);
        target.runtime.sleep(Duration::ZERO).await;
    }
}
