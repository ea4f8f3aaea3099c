//! Health conditions of a target's pool shards, found on its own thread. Their subjects name no target, so that the server merges them.

use daos_common::{Rank, Result};
use daos_datapath::rebuild::too_wide::{self, Shortage};
use daos_datapath::xstream::state::Target;
use daos_proto::health::Severity::{Error, Warning};
use daos_proto::health::{Condition, Kind};
use daos_wire::pool::TierSpace;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Use of a tier from which it is a warning, and an error.
const NEARLY_FULL_PERCENT: u64 = 85;
const FULL_PERCENT: u64 = 95;
/// How long scans for degraded groups are waited for, and between looks at them.
const SCAN_TIMEOUT: Duration = Duration::from_secs(1);
const SCAN_POLL: Duration = Duration::from_millis(20);
/// Timeouts that end sooner are those of a rank that is about to be excluded.
const TIMEOUTS_MIN: Duration = Duration::from_secs(15);

/// Space, unrepaired data, and groups that are too wide to be rebuilt.
pub(super) async fn conditions(target: Rc<Target>, rank: Rank) -> Result<Vec<Condition>> {
    let deadline = target.runtime.now() + SCAN_TIMEOUT;
    let is_known = || target.shards.in_service().iter().all(|shard| too_wide::containers(&target, shard).is_some());
    while !is_known() && target.runtime.now() < deadline {
        target.runtime.sleep(SCAN_POLL).await;
    }
    let (mut found, place) = (Vec::new(), format!("rank {rank}, target {}", target.index));
    found.extend(of_requests(&target, &place));
    for shard in target.shards.in_service() {
        let pool = shard.pool;
        if shard.map.target(target.address()).is_some_and(|own| own.state.failed()) {
            continue;
        }
        let tiers = ["SCM", "NVMe"].into_iter().zip(target.shards.space(pool)?);
        found.extend(tiers.filter_map(|(tier, space)| of_space(pool, tier, space, &place)));
        for cont in shard.repairs.unrepaired(target.runtime.now()) {
            let detail = format!("damaged data on {place} has no sound copy to be repaired from");
            let remedy = format!(
                "bring missing ranks back, or overwrite or remove what `daos container check {pool} {cont}` names"
            );
            found.push(Kind::Unrepaired.found(Error, &format!("pool {pool} container {cont}"), detail, remedy));
        }
        let map = shard.map.get();
        let out = map.iter().flat_map(|map| &map.targets).filter(|it| it.state.failed()).map(|it| it.rank.0);
        let Some(containers) = too_wide::containers(&target, &shard) else {
            let detail = format!("{place} hasn't finished its search for degraded groups");
            found.push(Kind::Unknown.found(
                Warning,
                &format!("pool {pool}"),
                detail,
                "run `dmg system health` again later",
            ));
            continue;
        };
        found.extend(
            containers.into_iter().map(|(cont, shortage)| of_shortage(pool, cont, shortage).of_ranks(out.clone())),
        );
    }
    Ok(found)
}

fn of_shortage(pool: Uuid, cont: Uuid, shortage: Shortage) -> Condition {
    let subject = format!("pool {pool} container {cont}");
    match shortage {
        Shortage::Degraded => {
            let detail =
                "groups lack shards that can't be rebuilt: they are wider than the fault domains that are left";
            let remedy =
                format!("`dmg pool reintegrate {pool} --ranks RANKS`, or `dmg pool extend {pool} --ranks RANKS`");
            Kind::TooWide.found(Warning, &subject, detail, remedy)
        }
        Shortage::Unreadable => {
            let detail =
                "groups that were too wide to be rebuilt have lost more shards than they tolerate, and their I/O waits";
            let remedy = format!(
                "bring back the rank that has failed last; if it is gone for good, add hosts (`dmg pool extend`) and accept the loss: \
                 `daos container set-prop {pool} {cont} status:healthy`"
            );
            Kind::Frozen.found(Error, &subject, detail, remedy)
        }
    }
}

/// Requests that keep timing out, and writes that were just refused.
fn of_requests(target: &Target, place: &str) -> Vec<Condition> {
    let (now, mut found) = (target.runtime.now(), Vec::new());
    for (to, streak) in target.peers.timeouts().into_iter().filter(|(_, it)| it.length(now) >= Some(TIMEOUTS_MIN)) {
        let detail =
            format!("{} requests of {place} to its target {} have timed out in a row", streak.count, to.target);
        let remedy = format!(
            "check its devices, network and load; `dmg system stop --ranks {}` has pools go on without it",
            to.rank
        );
        found.push(Kind::Timeouts.found(Warning, &format!("rank {}", to.rank), detail, remedy).of_ranks([to.rank.0]));
    }
    if let Some((streak, pool, error)) = &*target.load.refused.borrow()
        && streak.length(now).is_some()
        && target.shards.get(*pool).is_ok()
    {
        let detail = format!("{place} has just refused {} write(s): {}", streak.count, error.message());
        let remedy = format!("remove data or snapshots, or `dmg pool resize {pool} --size SIZE`");
        found.push(Kind::RefusedWrites.found(Warning, &format!("pool {pool}"), detail, remedy));
    }
    found
}

fn of_space(pool: Uuid, tier: &str, space: TierSpace, place: &str) -> Option<Condition> {
    let percent = (space.total.saturating_sub(space.free) * 100).checked_div(space.total)?;
    let severity = match percent {
        ..NEARLY_FULL_PERCENT => return None,
        NEARLY_FULL_PERCENT..FULL_PERCENT => Warning,
        _ => Error,
    };
    let remedy = format!(
        "remove data or snapshots, `dmg pool resize {pool} --size SIZE`, or `dmg pool extend {pool} --ranks RANKS`"
    );
    Some(Kind::PoolSpace.found(
        severity,
        &format!("pool {pool} tier {tier}"),
        format!("{percent} % are used on {place}"),
        remedy,
    ))
}

/// Of a target that doesn't answer.
pub(super) fn silent(rank: Rank, index: u32) -> Condition {
    let remedy = format!("if that lasts: `dmg system stop --force --ranks {rank}`, `dmg system start --ranks {rank}`");
    Kind::Unknown.found(Warning, &format!("rank {rank} target {index}"), "its thread doesn't answer", remedy)
}
