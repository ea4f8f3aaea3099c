//! `--wait`: follows a rebuild to its end, and checks that the targets are where the command was to bring them.

use super::pool::{QUERY_ENABLED, QUERY_REBUILD, QUERY_SPACE, query};
use crate::context::{CALL_TIMEOUT, Context, Progress};
use clap::Args;
use daos_cli::Estimate;
use daos_common::props::{UpgradeStatus, po};
use daos_common::{Der, Error, Result};
use daos_proto::control::Mgmt;
use daos_proto::mgmt::pool_property::Value;
use daos_proto::mgmt::pool_query_target_info::TargetState;
use daos_proto::mgmt::pool_rebuild_status::State;
use daos_proto::mgmt::{PoolGetPropReq, PoolQueryResp, PoolQueryTargetReq};
use std::time::{Duration, Instant};

/// How long a pool may fail to answer, or its rebuild report an obstacle.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// Looks, a second apart, for a rebuild that has not begun: a target may still be opening its store.
const START_LOOKS: u32 = 15;

/// The option.
#[derive(Args)]
pub(super) struct Wait {
    /// Show the progress, and end when it is done or has failed
    #[arg(short = 'w', long)]
    pub(super) wait: bool,
}

/// What a command does to targets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    InService,
    Excluded,
    Drained,
}

/// Waits until some targets of a rank, or all, have reached a goal.
///
/// # Errors
/// They have not, with the reason.
pub(super) async fn for_targets(context: &Context, pool: &str, rank: u32, targets: &[u32], goal: Goal) -> Result<()> {
    for _ in 0..START_LOOKS {
        match after_rebuild(context, pool, rank, targets, goal).await {
            Err(error) if error.code() == Der::MISC => tokio::time::sleep(Duration::from_secs(1)).await,
            outcome => return outcome,
        }
    }
    after_rebuild(context, pool, rank, targets, goal).await
}

async fn after_rebuild(context: &Context, pool: &str, rank: u32, targets: &[u32], goal: Goal) -> Result<()> {
    let answer = for_rebuild(context, pool).await?;
    if let Some(reason) = answer.failed_drains.get(&rank).filter(|_| goal == Goal::Drained) {
        return Err(Der::RF.err(reason));
    }
    let request = PoolQueryTargetReq {
        sys: context.sys(),
        id: pool.to_owned(),
        rank,
        targets: targets.to_vec(),
        svc_ranks: Vec::new(),
    };
    let ask = |mut client: Mgmt| {
        let request = request.clone();
        async move { client.pool_query_target(request).await }
    };
    let found = context.mgmt("asking the targets", CALL_TIMEOUT, ask).await?;
    Error::from_status(found.status, format!("query of targets of pool {pool}"))?;
    let wanted = if goal == Goal::InService { TargetState::UpIn } else { TargetState::DownOut };
    let cause = answer.problems.iter().find(|it| it.rank == rank).map_or("see `dmg system health`", |it| &it.text);
    match found.infos.iter().find(|info| info.state() != wanted) {
        Some(info) => Err(Der::MISC.err(format!("a target of rank {rank} is {}: {cause}", info.state().as_str_name()))),
        None => Ok(()),
    }
}

/// Waits until a pool has no rebuild that is due or under way.
///
/// # Errors
/// It was stopped, or is stuck.
pub(super) async fn for_rebuild(context: &Context, pool: &str) -> Result<PoolQueryResp> {
    let (mut progress, mut was_well) = (Progress::new(context), Instant::now());
    loop {
        let obstacle = match query(context, pool, QUERY_REBUILD).await {
            Err(error) if error.code() == Der::NONEXIST => return Err(error),
            Err(error) => error,
            Ok(answer) => {
                let rebuild = answer.rebuild.unwrap_or_default();
                match (rebuild.derived_state(), answer.problems.iter().find(|it| it.fails_io || it.stalls_rebuild)) {
                    (State::Stopped, _) => {
                        return Err(Der::OP_CANCELED
                            .err(format!("the rebuild was stopped; `dmg pool rebuild start {pool}` resumes it")));
                    }
                    (State::Busy, Some(it)) => {
                        Der::BUSY.err(format!("rank {}, target {}: {}", it.rank, it.target, it.text))
                    }
                    (State::Busy, None) => {
                        was_well = Instant::now();
                        let left =
                            format!(", {} % done, about {} s left", rebuild.done_permille / 10, rebuild.remaining_s);
                        let left = if rebuild.done_permille > 0 { left.as_str() } else { "" };
                        progress.show(format!("Pool {pool}: rebuild busy, {} objects{left}", rebuild.objects)).await;
                        continue;
                    }
                    _ => return Ok(answer),
                }
            }
        };
        if was_well.elapsed() > TIMEOUT {
            return Err(obstacle.at("the rebuild is stuck, and goes on when this is mended"));
        }
        progress.show(format!("Pool {pool}: {}", obstacle.message())).await;
    }
}

/// Waits until a pool has no upgrade in progress; its version then.
///
/// # Errors
/// The upgrade has failed; as [`for_rebuild`].
pub(super) async fn for_upgrade(context: &Context, pool: &str) -> Result<u32> {
    let (mut progress, mut estimate) = (Progress::new(context), Estimate::default());
    loop {
        let was_upgrading = is_upgrading(context, pool).await?;
        let version = for_rebuild(context, pool).await?.pool_layout_ver;
        if !was_upgrading {
            return Ok(version);
        }
        let done = match query(context, pool, QUERY_SPACE).await.map(|answer| answer.upgraded_permille) {
            Ok(done @ 1..) => format!(", {} % done{}", done / 10, estimate.time_left(f64::from(done) / 1000.0)),
            _ => String::new(),
        };
        progress.show(format!("Pool {pool}: upgrade in progress{done}")).await;
    }
}

/// A pool's version; `None` while an upgrade is in progress.
///
/// # Errors
/// The upgrade has failed.
pub(super) async fn version_unless_upgrading(context: &Context, pool: &str) -> Result<Option<u32>> {
    match is_upgrading(context, pool).await? {
        true => Ok(None),
        // The pool service answers this alone. Other masks, 0 too, make it wait for every rank.
        false => Ok(Some(query(context, pool, QUERY_ENABLED).await?.pool_layout_ver)),
    }
}

/// An upgrade that has failed is an error.
async fn is_upgrading(context: &Context, pool: &str) -> Result<bool> {
    let ask = |mut client: Mgmt| {
        let request = PoolGetPropReq { sys: context.sys(), id: pool.to_owned(), ..Default::default() };
        async move { client.pool_get_prop(request).await }
    };
    let answer = context.mgmt("asking the pool", CALL_TIMEOUT, ask).await?;
    Error::from_status(answer.status, format!("properties of pool {pool}"))?;
    let status = answer.properties.iter().find_map(|it| match it.value {
        Some(Value::Numval(status)) if it.number == po::UPGRADE_STATUS => Some(status),
        _ => None,
    });
    if status == Some(UpgradeStatus::Failed as u64) {
        return Err(
            Der::NOSPACE.err("a target's memory tier is too full; remove data or `dmg pool resize`, and upgrade again")
        );
    }
    Ok(status == Some(UpgradeStatus::InProgress as u64))
}
