//! Finds the containers with groups that a rebuild has left degraded, because they have more shards than there are fault domains.
//!
//! Only the objects' classes tell, so a target scans its object IDs: on request, in a pool that has given up targets, and for at most
//! a hundredth of its time while the map stays the same.

pub use crate::shard::pool_shard::Shortage;
use crate::shard::pool_shard::{Groups, PoolShard, TooWide};
use crate::xstream::lifetime::while_open;
use crate::xstream::state::Target;
use daos_common::Result;
use daos_common::health::Width;
use daos_common::oclass::{ObjectClass, Redundancy};
use daos_common::placement::LAYOUT_VERSION;
use daos_common::pool_map::{PoolMap, Spared};
use daos_wire::rebuild::RebuildCont;
use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Objects looked at in one step.
const STEP: usize = 256;
/// Containers that are named.
const CONTAINERS_MAX: usize = 10;
const PAUSE_MIN: Duration = Duration::from_secs(10);

/// Some of those containers, if there are any. `None` until a scan, which this starts, has found out.
pub fn containers(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Option<Vec<(Uuid, Shortage)>> {
    groups(target, shard).map(|groups| groups.degraded)
}

/// The widths of the groups here, as far as the pool may have too few domains for any. `None` as above.
pub fn widths(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Option<Vec<Width>> {
    let is_read = shard.map.target(target.address()).is_some_and(|own| own.is_read());
    groups(target, shard).filter(|_| is_read).map(|groups| groups.widths)
}

fn groups(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Option<Groups> {
    let has_given_up = |map: &PoolMap| map.targets.iter().any(|it| it.state.failed() && it.spared != Spared::None);
    let is_read = shard.map.target(target.address()).is_some_and(|own| own.is_read());
    let Some(map) = shard.map.get().filter(|map| is_read && has_given_up(map)) else { return Some(Groups::default()) };
    let began = target.runtime.now();
    let known = shard.too_wide.borrow().clone().filter(|known| known.map_version == map.version);
    if known.as_ref().is_none_or(|known| known.expires <= began) && !shard.seeks_too_wide.replace(true) {
        let (own, shard) = (target.clone(), shard.clone());
        let task = async move {
            match while_open(&own, &shard, scan(&own, &shard, &map)).await {
                Ok(groups) => {
                    let expires = began + PAUSE_MIN + (own.runtime.now() - began) * 100;
                    shard.too_wide.replace(Some(TooWide { map_version: map.version, expires, groups }));
                }
                Err(error) => {
                    tracing::debug!("target {}: pool {}: scan for degraded groups: {error}", own.index, shard.pool)
                }
            }
            shard.seeks_too_wide.set(false);
        };
        target.runtime.spawn(task).detach();
    }
    known.map(|known| known.groups)
}

async fn scan(target: &Rc<Target>, shard: &Rc<PoolShard>, map: &PoolMap) -> Result<Groups> {
    let mut found = Groups::default();
    for cont in target.service.get()?.rebuild_plan(shard.pool, None).await?.containers {
        target.yield_turn().await;
        if map.may_lack_spares(cont.spread.level)
            && let Some(shortage) = scan_container(target, shard, map, &cont, &mut found.widths).await?
        {
            found.degraded.push((cont.cont, shortage));
        }
    }
    found.degraded.sort_by_key(|(_, shortage)| std::cmp::Reverse(*shortage));
    found.degraded.truncate(CONTAINERS_MAX);
    Ok(found)
}

/// Adds the widths of its groups; the worst that one of them lacks.
async fn scan_container(
    target: &Target,
    shard: &Rc<PoolShard>,
    map: &PoolMap,
    cont: &RebuildCont,
    widths: &mut Vec<Width>,
) -> Result<Option<Shortage>> {
    let Some(opened) = shard.existing(cont.cont)? else { return Ok(None) };
    let domains = map.count_domains(cont.spread.level, |it| it.spared == Spared::None);
    let (locator, mut settled_classes, mut after) = (shard.map.locator(cont.cont, cont.spread)?, HashSet::new(), None);
    let mut worst = None;
    loop {
        let objects = opened.vos.objects(after, STEP)?;
        after = objects.last().map(|(oid, _)| *oid);
        for (oid, _) in objects.iter().filter(|(oid, _)| oid.layout == LAYOUT_VERSION) {
            if settled_classes.contains(&oid.oid.class()) {
                continue;
            }
            let layout = locator.layout(oid.oid)?;
            let width = Width { level: cont.spread.level, shards: layout.group_size, needed: layout.needed };
            // A replica in every domain is there as long as any domain is.
            if !widths.contains(&width)
                && ObjectClass::from_id(oid.oid.class())?.redundancy() != Redundancy::EveryDomain
            {
                widths.push(width);
            }
            let group = oid.place() / layout.group_size;
            if worst == Some(Shortage::Unreadable) || layout.group_size <= domains.max(1) {
                settled_classes.insert(oid.oid.class());
            } else if layout.places(group).any(|place| place.failed) {
                worst = Some(if layout.can_read(group) { Shortage::Degraded } else { Shortage::Unreadable });
            }
        }
        if objects.len() < STEP {
            return Ok(worst);
        }
        target.runtime.sleep(Duration::ZERO).await;
    }
}
