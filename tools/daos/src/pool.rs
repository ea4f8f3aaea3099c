//! `daos pool`.

use crate::{Tool, pool_label};
use daos_api::{PoolEntry, Rebuild, TierSpace};
use daos_cli::pools::{self, Listed};
use daos_cli::{Outcome, ranks_text};
use daos_common::{Der, Result};
use daos_proto::mgmt::pool_rebuild_status::State;
use daos_proto::mgmt::{
    PoolQueryResp, PoolQueryTargetInfo, PoolQueryTargetResp, PoolRebuildStatus, PoolServiceState, StorageTargetUsage,
    StorageUsageStats, list_pools_resp,
};
use daos_sys as sys;
use daos_tool::options;

const SPACE: u64 = sys::DPI_SPACE as u64;
const REBUILD: u64 = sys::DPI_REBUILD_STATUS as u64;
pub const ENGINES_ENABLED: u64 = sys::DPI_ENGINES_ENABLED as u64;
const ENGINES_DISABLED: u64 = sys::DPI_ENGINES_DISABLED as u64;
/// What a plain query asks.
pub const QUERY_DEFAULT: u64 = SPACE | REBUILD | ENGINES_DISABLED;

impl Tool {
    pub fn pools(&self) -> Result<Vec<PoolEntry>> {
        daos_api::list_pools(self.system.as_deref()).map_err(|error| self.of_system(error))
    }

    pub fn pool_list(&self, verbose: bool, no_query: bool) -> Result<Outcome> {
        let listed = |pool: PoolEntry| {
            let uuid = pool.uuid.to_string();
            let ask = || query(&self.connect(&uuid, false)?, QUERY_DEFAULT, &pool.service_ranks);
            let answer = (!no_query).then(ask);
            let (label, svc_reps, state) = (pool.label, pool.service_ranks, "Ready".into());
            Listed { entry: list_pools_resp::Pool { uuid, label, svc_reps, state, ..Default::default() }, answer }
        };
        Ok(pools::list_view(&self.pools()?.into_iter().map(listed).collect::<Vec<_>>(), verbose, false))
    }

    pub fn pool_query(&self, pool: &str, show_enabled: bool, health_only: bool) -> Result<Outcome> {
        let mask =
            QUERY_DEFAULT & !if health_only { SPACE } else { 0 } | if show_enabled { ENGINES_ENABLED } else { 0 };
        let mut answer =
            query(&self.connect(pool, false)?, mask, &[]).map_err(|error| error.at(format!("pool {pool}")))?;
        // A pool is of use without the management service, which alone lists its replicas.
        let entry = self.pools().unwrap_or_default().into_iter().find(|entry| entry.uuid.to_string() == answer.uuid);
        answer.svc_reps = entry.map(|entry| entry.service_ranks).unwrap_or_default();
        Ok(Outcome::new(pools::pool_json(&answer), pools::query_text(&answer, health_only)))
    }

    pub fn query_targets(&self, pool: &str, rank: u32, targets: Option<&str>) -> Result<Outcome> {
        let handle = self.connect(pool, false)?;
        let targets = match targets {
            Some(list) => options::numbers(list).map_err(|error| error.at("--target-idx"))?,
            // Every engine of a pool has as many targets as the others.
            None => {
                let info = handle.as_ref().query(REBUILD)?;
                (0..info.targets.checked_div(info.engines).unwrap_or(0)).collect()
            }
        };
        let md_on_ssd_active = handle.as_ref().has_md_on_ssd()?;
        let ask = |target: &u32| {
            let info = handle.as_ref().query_target(rank, *target)?;
            let usage = |(tier, media_type): (TierSpace, i32)| StorageTargetUsage {
                total: tier.total,
                free: tier.free,
                media_type,
            };
            let space = info.tiers.into_iter().zip(0..).map(usage).collect();
            Ok(PoolQueryTargetInfo {
                state: info.state as i32,
                space,
                md_on_ssd_active,
                mem_file_bytes: info.tiers[0].total,
            })
        };
        let infos = targets.iter().map(ask).collect::<Result<_>>();
        let infos = infos.map_err(|error| error.at(format!("pool {pool}, rank {rank}")))?;
        let outcome = pools::targets_view(rank, &targets, &PoolQueryTargetResp { status: 0, infos });
        Ok(Outcome { json: outcome.json["Infos"].clone(), ..outcome })
    }
}

/// Asks a pool by the C API, and puts the answer in the form that `dmg` gets.
pub fn query(pool: &daos_api::Pool, mask: u64, service_ranks: &[u32]) -> Result<PoolQueryResp> {
    let ranks = |ranks: &[u32]| if ranks.is_empty() { String::new() } else { ranks_text(ranks) };
    // One query tells one kind of ranks.
    let info = pool.as_ref().query(mask & !ENGINES_ENABLED)?;
    let enabled = if mask & ENGINES_ENABLED == 0 { Vec::new() } else { pool.as_ref().query(ENGINES_ENABLED)?.ranks };
    let usage = |(TierSpace { total, free, min, max, mean }, media_type)| StorageUsageStats {
        total,
        free,
        min,
        max,
        mean,
        media_type,
    };
    Ok(PoolQueryResp {
        uuid: info.uuid.to_string(),
        label: pool_label(pool)?,
        state: PoolServiceState::Ready as i32,
        query_mask: mask,
        total_targets: info.targets,
        active_targets: info.targets.saturating_sub(info.disabled_targets),
        disabled_targets: info.disabled_targets,
        retired_targets: if info.disabled_targets == 0 { 0 } else { pool.as_ref().retired_targets()? },
        total_engines: info.engines,
        version: info.map_version,
        svc_ldr: info.leader,
        svc_reps: service_ranks.to_vec(),
        rebuild: Some(rebuild(info.rebuild, pool.as_ref().is_degraded()?)),
        md_on_ssd_active: pool.as_ref().has_md_on_ssd()?,
        mem_file_bytes: info.tiers[0].total,
        tier_stats: info.tiers.into_iter().zip(0..).map(usage).collect(),
        enabled_ranks: ranks(&enabled),
        disabled_ranks: ranks(&info.ranks),
        ..Default::default()
    })
}

fn rebuild(Rebuild { status, state, objects_total, objects, records }: Rebuild, degraded: bool) -> PoolRebuildStatus {
    let derived_state = match status {
        0 => state,
        status if status == Der::OP_CANCELED.rc() => State::Stopped as i32,
        _ => State::Failed as i32,
    };
    let done = objects.saturating_mul(1000).checked_div(objects_total).filter(|done| *done < 1000);
    let done_permille = done.unwrap_or(0) as u32;
    PoolRebuildStatus { status, state, objects, records, derived_state, degraded, done_permille, remaining_s: 0 }
}
