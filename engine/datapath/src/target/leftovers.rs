//! Removal of shards that have moved away.
//!
//! When nothing moves any more, each target goes once through its objects, and drops what the pool's map places elsewhere: the
//! spares of a target that has come back, for one. It stops as soon as there is a newer map, by which the target may get such a
//! shard again: then that is dropped first of all ([`super::fill`]). A target that is out of service keeps everything, for the
//! day on which it comes back.

use super::Target;
use super::map::Locator;
use super::share::Share;
use daos_common::placement::LAYOUT_VERSION;
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_common::{Der, Epoch, Result, UnitOid};
use daos_failpoints::moment;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_vos::{Discard, VosCont};
use daos_wire::rebuild::FillPlanReply;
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
pub(super) fn begin(target: &Rc<Target>, share: &Rc<Share>) {
    if due(target, share).is_none() || share.dropping.replace(true) {
        return;
    }
    let (runtime, own) = (target.runtime.clone(), target.runtime.clone());
    let (target, share) = (Rc::downgrade(target), Rc::downgrade(share));
    let task = async move {
        while let Some(outcome) = attempt(&target, &share).await {
            if let Err(error) = outcome {
                tracing::debug!("shards that have moved away are still here: {error}");
                own.sleep(RETRY).await;
            }
        }
        if let Some(share) = share.upgrade() {
            share.dropping.set(false);
        }
    };
    runtime.spawn(task).detach();
}

/// The map by which there may be such shards.
fn due(target: &Target, share: &Share) -> Option<Arc<PoolMap>> {
    let map = share.map.get()?;
    let is_settled = !share.map.all_rebuild() && map.count_targets(&[ComponentState::Up]) == 0;
    let is_due = is_settled && map.moved_in != share.dropped_as_of.get();
    (is_due && share.map.target(target.address())?.is_read()).then_some(map)
}

async fn attempt(target: &Weak<Target>, share: &Weak<Share>) -> Option<Result<()>> {
    let (target, share) = (target.upgrade()?, share.upgrade()?);
    let map = due(&target, &share)?;
    Some(drop_all(&target, &share, &map).await)
}

async fn drop_all(target: &Rc<Target>, share: &Rc<Share>, map: &PoolMap) -> Result<()> {
    let pool = share.pool;
    let plan: FillPlanReply = target.service()?.fill_plan(pool, None).await?;
    let mut count = 0;
    for cont in plan.containers.iter().filter(|cont| !share.map.excludes(cont.cont)) {
        let Some(opened) = share.existing(cont.cont)? else { continue };
        check_map(share, map, cont.cont)?;
        let (placer, mut after) = (share.map.locator(cont.cont, cont.spread)?, None);
        loop {
            let objects = opened.vos.objects(after, LOOK)?;
            after = objects.last().map(|(oid, _)| *oid);
            for (oid, _) in objects.iter().filter(|(oid, _)| oid.layout == LAYOUT_VERSION) {
                if !belongs(target, share, &placer, *oid)? {
                    moment!(ShardLeaves, target.address().rank);
                    drop_one(target, share, map, (cont.cont, &opened.vos), *oid).await?;
                    moment!(ShardLeft, target.address().rank);
                    count += 1;
                }
            }
            if objects.len() < LOOK {
                break;
            }
            target.runtime.sleep(Duration::ZERO).await;
            check_map(share, map, cont.cont)?;
        }
    }
    share.dropped_as_of.set(map.moved_in);
    if count > 0 {
        tracing::info!("target {}: pool {pool}: reclaim has dropped {count} shards that have moved away", target.index);
    }
    Ok(())
}

/// # Errors
/// `STALE`: shards may be on their way here again; `INPROGRESS`: writes by an older map may still come.
fn check_map(share: &Share, map: &PoolMap, cont: Uuid) -> Result<()> {
    if share.map.version() != map.version {
        return Err(Der::STALE.err("there is a newer pool map"));
    }
    match share.is_past(cont, map.version) {
        true => Ok(()),
        false => Err(Der::INPROGRESS.err("writes placed by an older pool map are under way")),
    }
}

fn belongs(target: &Target, share: &Share, placer: &Locator, oid: UnitOid) -> Result<bool> {
    let layout = placer.layout(oid.oid)?;
    let own = share.map.target(target.address()).map(|own| own.id);
    let mut places = layout.places(oid.place() / layout.group_size.max(1));
    if planted::is(Bug::LiveShardsDropped) {
        return Ok(places.next().is_some_and(|place| Some(place.target) == own));
    }
    Ok(places.any(|place| place.shard == oid.place() && Some(place.target) == own))
}

async fn drop_one(
    target: &Rc<Target>,
    share: &Rc<Share>,
    map: &PoolMap,
    (cont, vos): (Uuid, &VosCont),
    oid: UnitOid,
) -> Result<()> {
    assert!(!map.is_moving(), "reclaim waits until no shard moves");
    let mut pass = Discard::object(oid, Epoch::MAX);
    loop {
        let room = share.store()?.admit(0).await?;
        check_map(share, map, cont)?;
        if vos.discard(&mut pass, SLICE)? {
            return Ok(());
        }
        drop(room);
        target.runtime.sleep(Duration::ZERO).await;
    }
}
