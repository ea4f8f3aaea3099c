//! Finds the containers with groups that a rebuild has left degraded, because they have more shards than there are fault domains.
//!
//! Only the objects' classes tell, so a target scans its object IDs: on request, in a pool that has given up targets, and for at most
//! a hundredth of its time while the map stays the same.

use crate::shard::pool_shard::{PoolShard, TooWide};
use crate::xstream::lifetime::while_open;
use crate::xstream::state::Target;
use daos_common::Result;
use daos_common::placement::LAYOUT_VERSION;
use daos_common::pool_map::{PoolMap, Spared};
use daos_wire::rebuild::RebuildCont;
use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Objects looked at in one step.
const STEP: usize = 256;
/// A scan ends when it has found so many.
const CONTAINERS_MAX: usize = 10;
const PAUSE_MIN: Duration = Duration::from_secs(10);

/// Some of those containers, if there are any. `None` until a scan, which this starts, has found out.
pub fn containers(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Option<Vec<Uuid>> {
    let has_given_up = |map: &PoolMap| map.targets.iter().any(|it| it.state.failed() && it.spared != Spared::None);
    let is_read = shard.map.target(target.address()).is_some_and(|own| own.is_read());
    let Some(map) = shard.map.get().filter(|map| is_read && has_given_up(map)) else { return Some(Vec::new()) };
    let began = target.runtime.now();
    let known = shard.too_wide.borrow().clone().filter(|known| known.map_version == map.version);
    if known.as_ref().is_none_or(|known| known.expires <= began) && !shard.seeks_too_wide.replace(true) {
        let (own, shard) = (target.clone(), shard.clone());
        let task = async move {
            match while_open(&own, &shard, scan(&own, &shard, &map)).await {
                Ok(containers) => {
                    let expires = began + PAUSE_MIN + (own.runtime.now() - began) * 100;
                    shard.too_wide.replace(Some(TooWide { map_version: map.version, expires, containers }));
                }
                Err(error) => {
                    tracing::debug!("target {}: pool {}: scan for degraded groups: {error}", own.index, shard.pool)
                }
            }
            shard.seeks_too_wide.set(false);
        };
        target.runtime.spawn(task).detach();
    }
    known.map(|known| known.containers)
}

async fn scan(target: &Rc<Target>, shard: &Rc<PoolShard>, map: &PoolMap) -> Result<Vec<Uuid>> {
    let mut found = Vec::new();
    for cont in target.service.get()?.rebuild_plan(shard.pool, None).await?.containers {
        target.yield_turn().await;
        if map.may_lack_spares(cont.spread.level) && scan_container(target, shard, map, &cont).await? {
            found.push(cont.cont);
        }
        if found.len() == CONTAINERS_MAX {
            break;
        }
    }
    Ok(found)
}

async fn scan_container(target: &Target, shard: &Rc<PoolShard>, map: &PoolMap, cont: &RebuildCont) -> Result<bool> {
    let Some(opened) = shard.existing(cont.cont)? else { return Ok(false) };
    let domains = map.count_domains(cont.spread.level, |it| it.spared == Spared::None);
    let (locator, mut narrow, mut after) = (shard.map.locator(cont.cont, cont.spread)?, HashSet::new(), None);
    loop {
        let objects = opened.vos.objects(after, STEP)?;
        after = objects.last().map(|(oid, _)| *oid);
        for (oid, _) in objects.iter().filter(|(oid, _)| oid.layout == LAYOUT_VERSION) {
            if narrow.contains(&oid.oid.class()) {
                continue;
            }
            let layout = locator.layout(oid.oid)?;
            if layout.group_size <= domains.max(1) {
                narrow.insert(oid.oid.class());
            } else if layout.places(oid.place() / layout.group_size).any(|place| place.failed) {
                return Ok(true);
            }
        }
        if objects.len() < STEP {
            return Ok(false);
        }
        target.runtime.sleep(Duration::ZERO).await;
    }
}
