//! Pools as text and JSON, with upstream's columns and fields. `dmg` and `daos` show them alike.

use crate::{Outcome, Table, ranks_text};
use daos_common::Result;
use daos_common::size::print_size_decimal as size;
use daos_proto::control::expand_numbers;
use daos_proto::mgmt::list_pools_resp::Pool;
use daos_proto::mgmt::pool_rebuild_status::State as RebuildState;
use daos_proto::mgmt::{
    PoolCreateResp, PoolQueryResp, PoolQueryTargetInfo, PoolQueryTargetResp, PoolRebuildStatus, PoolServiceState,
    StorageMediaType, StorageUsageStats,
};
use serde_json::{Value, json};

/// Bits of a query (`DPI_*`) by upstream's names, in the order in which it prints them.
const QUERY_BITS: [(u64, &str); 6] = [
    (0x10, "dead_engines"),
    (8, "disabled_engines"),
    (4, "enabled_engines"),
    (2, "rebuild"),
    (0x40, "self_heal_policy"),
    (1, "space"),
];

/// A pool of a list.
pub struct Listed {
    /// What the management service knows of it.
    pub entry: Pool,
    /// What it answered, if it was asked.
    pub answer: Option<Result<PoolQueryResp>>,
}

/// What `pool create` answers.
pub fn created(uuid: &str, answer: &PoolCreateResp) -> Outcome {
    let ranks = answer.tgt_ranks.len() as u64;
    let per_rank: u64 = answer.tier_bytes.iter().sum();
    let total =
        |tier: usize| answer.tier_totals.get(tier).copied().unwrap_or(answer.tier_bytes[tier].saturating_mul(ranks));
    let share = |bytes: u64| if per_rank == 0 { 0.0 } else { 100.0 * bytes as f64 / per_rank as f64 };
    let ratio: Vec<String> = answer.tier_bytes.iter().map(|bytes| format!("{:.2}%", share(*bytes))).collect();
    let title = format!("Pool created with {} storage tier ratio", ratio.join(","));
    let mut lines = vec![
        ("UUID".to_string(), uuid.to_string()),
        ("Service Leader".to_string(), answer.svc_ldr.to_string()),
        ("Service Ranks".to_string(), ranks_text(&answer.svc_reps)),
        ("Storage Ranks".to_string(), ranks_text(&answer.tgt_ranks)),
        ("Total Size".to_string(), size((0..answer.tier_bytes.len()).map(total).fold(0, u64::saturating_add))),
    ];
    for (tier, bytes) in answer.tier_bytes.iter().enumerate() {
        let name = tier_name(tier, answer.md_on_ssd_active).replace("NVME", "NVMe");
        let limit = if total(tier) < bytes.saturating_mul(ranks) { "up to " } else { "" };
        let text = format!("{} ({limit}{} / rank)", size(total(tier)), size(*bytes));
        lines.push((format!("Storage tier {tier} ({name})"), text));
    }
    lines.extend(survival(answer).map(|text| ("Survives".to_string(), text)));
    let width = lines.iter().map(|(key, _)| key.len()).max().unwrap_or(0);
    let mut text = format!("{title}\n{}\n", "-".repeat(title.len()));
    for (key, value) in lines {
        text.push_str(&format!("  {key:<width$} : {value}\n"));
    }
    let json = json!({
        "uuid": uuid, "svc_ldr": answer.svc_ldr, "svc_reps": answer.svc_reps, "tgt_ranks": answer.tgt_ranks,
        "tier_bytes": answer.tier_bytes, "mem_file_bytes": answer.mem_file_bytes,
        "md_on_ssd_active": answer.md_on_ssd_active, "rd_fac": answer.rd_fac, "svc_survives": answer.svc_survives,
    });
    Outcome::new(json, text)
}

/// What a new pool survives, if its server tells.
fn survival(answer: &PoolCreateResp) -> Option<String> {
    let hosts = |count: u32| match count {
        0 => "no failure of a host".to_string(),
        1 => "the loss of 1 host".to_string(),
        count => format!("the loss of {count} hosts at once"),
    };
    let (factor, service) = (answer.rd_fac?, answer.svc_survives?);
    let data = format!("{} (rd_fac {factor})", hosts(factor));
    Some(if service < factor { format!("data: {data}; the pool service: {}", hosts(service)) } else { data })
}

/// The state of a pool, as upstream's dmg derives it.
fn state(answer: &PoolQueryResp) -> &'static str {
    match answer.state() {
        PoolServiceState::Ready if answer.disabled_targets > answer.retired_targets => {
            PoolServiceState::TargetsExcluded.as_str_name()
        }
        PoolServiceState::Ready if answer.problems.iter().any(|problem| problem.fails_io) => "Degraded",
        state => state.as_str_name(),
    }
}

fn tier_name(tier: usize, md_on_ssd: bool) -> &'static str {
    match (tier, md_on_ssd) {
        (0, false) => "SCM",
        (_, false) => "NVME",
        (0, true) => "META",
        (_, true) => "DATA",
    }
}

/// What `pool list` answers.
pub fn list_view(pools: &[Listed], verbose: bool, rebuild_only: bool) -> Outcome {
    let json: Vec<Value> = pools
        .iter()
        .map(|pool| match &pool.answer {
            Some(Ok(answer)) => pool_json(answer),
            _ => entry_json(&pool.entry),
        })
        .collect();
    let json = json!({ "status": 0, "pools": json });
    let failure = pools.iter().find_map(|pool| match &pool.answer {
        Some(Err(error)) => Some(error.clone().at(format!("pool {}", name(pool)))),
        _ => None,
    });
    if pools.is_empty() {
        return Outcome::new(json, "No pools in system");
    }
    let text = match (rebuild_only, verbose) {
        (true, _) => rebuild_table(pools),
        (false, true) => verbose_table(pools),
        (false, false) => pools_table(pools),
    };
    Outcome::new(json, text).with_failure(failure)
}

fn name(pool: &Listed) -> &str {
    if pool.entry.label.is_empty() { &pool.entry.uuid } else { &pool.entry.label }
}

fn answer(pool: &Listed) -> Option<&PoolQueryResp> {
    pool.answer.as_ref()?.as_ref().ok()
}

fn listed_state(pool: &Listed) -> String {
    match &pool.answer {
        Some(Err(error)) => error.code().name().to_string(),
        Some(Ok(answer)) => state(answer).to_string(),
        None => pool.entry.state.clone(),
    }
}

fn pools_table(pools: &[Listed]) -> String {
    let mut table = Table::new(&["Pool", "Size", "State", "Used", "Imbalance", "Disabled"]);
    for pool in pools {
        let [total, used, imbalance, disabled] = answer(pool).map_or_else(|| ["-"; 4].map(String::from), figures);
        table.row([name(pool).to_string(), total, listed_state(pool), used, imbalance, disabled]);
    }
    table.render()
}

fn verbose_table(pools: &[Listed]) -> String {
    let md_on_ssd = pools.iter().filter_map(answer).any(|answer| answer.md_on_ssd_active);
    let tiers = if md_on_ssd { ["Meta", "Data"] } else { ["SCM", "NVME"] };
    let of_tiers = tiers.map(|tier| ["Size", "Used", "Imbalance"].map(|what| format!("{tier} {what}")));
    let mut titles = vec!["Label", "UUID", "State", "SvcReps"];
    titles.extend(of_tiers.iter().flatten().map(String::as_str));
    titles.extend(["Disabled", "UpgradeNeeded?", "Rebuild State"]);
    let mut table = Table::new(&titles);
    for pool in pools {
        let entry = &pool.entry;
        let mut row = vec![name(pool).to_string(), entry.uuid.clone(), listed_state(pool), ranks_text(&entry.svc_reps)];
        if let Some(answer) = answer(pool) {
            for tier in [0, 1].map(|at| answer.tier_stats.get(at).copied().unwrap_or_default()) {
                let imbalance = format!("{}%", imbalance(&tier, answer.active_targets));
                row.extend([size(tier.total), size(tier.total.saturating_sub(tier.free)), imbalance]);
            }
            let (has, newest) = (answer.pool_layout_ver, answer.upgrade_layout_ver);
            row.push(format!("{}/{}", answer.disabled_targets, answer.total_targets));
            row.push(if has == newest { "None".into() } else { format!("{has}->{newest}") });
        }
        row.resize(titles.len() - 1, "-".into());
        table.row(row.into_iter().chain([rebuild_word(pool)]));
    }
    table.render()
}

fn rebuild_table(pools: &[Listed]) -> String {
    let mut table = Table::new(&["Pool", "Rebuild State"]);
    for pool in pools {
        table.row([name(pool).to_string(), rebuild_word(pool)]);
    }
    table.render()
}

fn rebuild_word(pool: &Listed) -> String {
    match &pool.answer {
        Some(Ok(PoolQueryResp { rebuild: Some(rebuild), .. })) => rebuild_state(rebuild).to_string(),
        _ if pool.entry.rebuild_state.is_empty() => "-".into(),
        _ => pool.entry.rebuild_state.clone(),
    }
}

/// Total, share used, imbalance among targets, and disabled targets of all.
fn figures(answer: &PoolQueryResp) -> [String; 4] {
    let total: u64 = answer.tier_stats.iter().map(|tier| tier.total).sum();
    let free: u64 = answer.tier_stats.iter().map(|tier| tier.free).sum();
    let used = if total == 0 { 0 } else { (u128::from(total - free.min(total)) * 100 / u128::from(total)) as u64 };
    let imbalance = answer.tier_stats.iter().map(|tier| imbalance(tier, answer.active_targets)).max().unwrap_or(0);
    [
        size(total),
        format!("{used}%"),
        format!("{imbalance}%"),
        format!("{}/{}", answer.disabled_targets, answer.total_targets),
    ]
}

/// How far the fullest and the emptiest target are apart, in percent of a target's share.
fn imbalance(tier: &StorageUsageStats, targets: u32) -> u64 {
    let share = tier.total.checked_div(u64::from(targets)).unwrap_or(0);
    let apart = u128::from(tier.max.saturating_sub(tier.min));
    (apart * 100).checked_div(u128::from(share)).unwrap_or(0) as u64
}

/// What `pool query` prints.
pub fn query_text(answer: &PoolQueryResp, health_only: bool) -> String {
    let state = state(answer);
    let mut text = format!(
        "Pool {}, ntarget={}, disabled={}, leader={}, version={}, state={state}\n",
        answer.uuid, answer.total_targets, answer.disabled_targets, answer.svc_ldr, answer.version
    );
    text.push_str("Pool health info:\n");
    for (what, ranks) in [
        ("Enabled ranks", &answer.enabled_ranks),
        ("Disabled ranks", &answer.disabled_ranks),
        ("Dead ranks", &answer.dead_ranks),
    ] {
        if !ranks.is_empty() {
            text.push_str(&format!("- {what}: [{}]\n", ranks.trim_matches(['[', ']'])));
        }
    }
    if let Some(rebuild) = &answer.rebuild {
        let mut objects = format!("{} objs, {} recs", rebuild.objects, rebuild.records);
        if rebuild.done_permille > 0 {
            let (percent, left) = (rebuild.done_permille / 10, rebuild.remaining_s);
            objects.push_str(&format!(", {percent} % done, about {left} s left"));
        }
        let state = rebuild_state(rebuild);
        text.push_str(&match rebuild.status {
            0 => format!("- Rebuild {state}, {objects}\n"),
            status => format!("- Rebuild {} (state={state}, status={status})\n", derived_state(rebuild)),
        });
        text.push_str(&format!("- Data redundancy: {}\n", if rebuild.degraded { "degraded" } else { "normal" }));
    }
    for reason in answer.failed_drains.values() {
        text.push_str(&format!("- Drain failed: {}\n", reason.replace(char::is_control, " ")));
    }
    for problem in &answer.problems {
        let what = problem.text.replace(char::is_control, " ");
        text.push_str(&format!("- Rank {}, target {}: {what}\n", problem.rank, problem.target));
    }
    if !answer.self_heal_policy.is_empty() {
        text.push_str(&format!("- Self-healing: {}\n", answer.self_heal_policy));
    }
    if health_only {
        return text;
    }
    text.push_str(&format!("Pool space info:\n- Target count:{}\n", answer.active_targets));
    if answer.unmeasured_targets > 0 {
        text.push_str(&format!(
            "- {} of them don't answer, and are missing in these sizes\n",
            answer.unmeasured_targets
        ));
    }
    for (index, tier) in answer.tier_stats.iter().enumerate() {
        text.push_str(&format!("- Storage tier {index} ({}):\n", tier_name(index, answer.md_on_ssd_active)));
        text.push_str(&format!("  Total size: {}\n", size(tier.total)));
        text.push_str(&format!(
            "  Free: {}, min:{}, max:{}, mean:{}\n",
            size(tier.free),
            size(tier.min),
            size(tier.max),
            size(tier.mean)
        ));
    }
    text
}

fn rebuild_state(rebuild: &PoolRebuildStatus) -> &'static str {
    match rebuild.state() {
        RebuildState::Busy => "busy",
        RebuildState::Idle => "idle",
        RebuildState::Done => "done",
        RebuildState::Stopping => "stopping",
        RebuildState::Stopped => "stopped",
        RebuildState::Failing => "failing",
        RebuildState::Failed => "failed",
    }
}

fn derived_state(rebuild: &PoolRebuildStatus) -> &'static str {
    rebuild_state(&PoolRebuildStatus { state: rebuild.derived_state, ..Default::default() })
}

fn media(kind: StorageMediaType) -> &'static str {
    match kind {
        StorageMediaType::Scm => "scm",
        StorageMediaType::Nvme => "nvme",
    }
}

/// A pool that has been asked.
pub fn pool_json(answer: &PoolQueryResp) -> Value {
    let tiers: Vec<Value> = answer
        .tier_stats
        .iter()
        .map(|tier| {
            json!({
                "total": tier.total, "free": tier.free, "min": tier.min, "max": tier.max, "mean": tier.mean,
                "media_type": media(tier.media_type()),
            })
        })
        .collect();
    let rebuild = answer.rebuild.as_ref().map(|rebuild| {
        json!({
            "status": rebuild.status, "state": rebuild_state(rebuild), "derived_state": derived_state(rebuild),
            "objects": rebuild.objects, "records": rebuild.records, "degraded": rebuild.degraded,
            "total_objects": total_objects(rebuild),
            "done_permille": rebuild.done_permille, "remaining_s": rebuild.remaining_s,
        })
    });
    let usage = answer.tier_stats.iter().map(|tier| {
        json!({
            "tier_name": media(tier.media_type()).to_uppercase(), "size": tier.total, "free": tier.free,
            "imbalance": imbalance(tier, answer.active_targets),
        })
    });
    let problems = answer.problems.iter().map(|problem| {
json!({"rank": problem.rank, "target": problem.target, "text": problem.text, "fails_io": problem.fails_io})
});
    let mut json = json!({
        "problems": problems.collect::<Vec<_>>(),
        "usage": usage.collect::<Vec<_>>(),
        "query_mask": query_mask_text(answer.query_mask),
        "state": state(answer),
        "uuid": answer.uuid,
        "label": answer.label,
        "total_targets": answer.total_targets,
        "active_targets": answer.active_targets,
        "total_engines": answer.total_engines,
        "disabled_targets": answer.disabled_targets,
        "unmeasured_targets": answer.unmeasured_targets,
        "retired_targets": answer.retired_targets,
        "failed_drains": answer.failed_drains,
        "version": answer.version,
        "svc_ldr": answer.svc_ldr,
        "svc_reps": answer.svc_reps,
        "rebuild": rebuild,
        "tier_stats": tiers,
        "pool_layout_ver": answer.pool_layout_ver,
        "upgrade_layout_ver": answer.upgrade_layout_ver,
        "mem_file_bytes": answer.mem_file_bytes,
        "md_on_ssd_active": answer.md_on_ssd_active,
        "self_heal_policy": answer.self_heal_policy,
    });
    for (key, bit, ranks) in [
        ("enabled_ranks", 4, &answer.enabled_ranks),
        ("disabled_ranks", 8, &answer.disabled_ranks),
        ("dead_ranks", 0x10, &answer.dead_ranks),
    ] {
        // Ranks that don't parse are shown as they came.
        if answer.query_mask & bit != 0 || !ranks.is_empty() {
            json[key] = expand_numbers(ranks).map_or_else(|_| json!(ranks), |numbers| json!(numbers));
        }
    }
    json
}

/// A pool that only the management service has told of.
fn entry_json(entry: &Pool) -> Value {
    let known = PoolQueryResp {
        uuid: entry.uuid.clone(),
        label: entry.label.clone(),
        svc_reps: entry.svc_reps.clone(),
        ..Default::default()
    };
    let mut json = pool_json(&known);
    json["state"] = json!(entry.state);
    json
}

/// Targets find their objects as they go, so this is an estimate until the end.
fn total_objects(rebuild: &PoolRebuildStatus) -> u64 {
    rebuild.objects.saturating_mul(1000).checked_div(rebuild.done_permille.into()).unwrap_or(rebuild.objects)
}

fn query_mask_text(mask: u64) -> String {
    let names: Vec<&str> = QUERY_BITS.iter().filter(|(bit, _)| mask & bit != 0).map(|(_, name)| *name).collect();
    names.join(",")
}

/// What `pool query-targets` answers.
pub fn targets_view(rank: u32, targets: &[u32], answer: &PoolQueryTargetResp) -> Outcome {
    let mut text = String::new();
    for (target, info) in targets.iter().zip(&answer.infos) {
        text.push_str(&format!("Target: state {} (rank {rank}, index {target})\n", target_state(info)));
        for (tier, space) in info.space.iter().enumerate() {
            text.push_str(&format!(
                "- Storage tier {tier} ({}):\n  Total size: {}\n  Free: {}\n",
                tier_name(tier, info.md_on_ssd_active),
                size(space.total),
                size(space.free)
            ));
        }
    }
    let infos: Vec<Value> = answer
        .infos
        .iter()
        .map(|info| {
            let space: Vec<Value> = info
                .space
                .iter()
                .map(|s| {
                    json!({
                        // As upstream, which has these for whole pools only.
                        "min": 0, "max": 0, "mean": 0,
                        "total": s.total, "free": s.free, "media_type": media(s.media_type()),
                    })
                })
                .collect();
            json!({
                "target_state": target_state(info), "space": space, "mem_file_bytes": info.mem_file_bytes,
                "md_on_ssd_active": info.md_on_ssd_active,
            })
        })
        .collect();
    Outcome::new(json!({ "status": answer.status, "Infos": infos }), text)
}

fn target_state(info: &PoolQueryTargetInfo) -> String {
    info.state().as_str_name().to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool() -> PoolQueryResp {
        let tier = |total, free, media: StorageMediaType| StorageUsageStats {
            total,
            free,
            min: free / 8 - 10,
            max: free / 8 + 10,
            mean: free / 8,
            media_type: media as i32,
        };
        PoolQueryResp {
            uuid: "abc".into(),
            label: "tank".into(),
            total_targets: 8,
            active_targets: 8,
            total_engines: 1,
            state: 1,
            version: 1,
            rebuild: Some(PoolRebuildStatus { state: 1, derived_state: 1, ..Default::default() }),
            tier_stats: vec![tier(8000, 6000, StorageMediaType::Scm), tier(0, 80, StorageMediaType::Nvme)],
            disabled_ranks: "1,3-4".into(),
            query_mask: 3,
            ..Default::default()
        }
    }

    /// Aim: the figures of a pool, in its line, its text and its JSON.
    #[test]
    fn a_pool() {
        let answer = pool();
        assert_eq!(figures(&answer), ["8.0 kB", "24%", "2%", "0/8"].map(String::from));
        let text = query_text(&answer, false);
        assert!(text.starts_with("Pool abc, ntarget=8, disabled=0, leader=0, version=1, state=Ready\n"), "{text}");
        assert!(text.contains("- Rebuild idle, 0 objs, 0 recs\n") && text.contains("- Disabled ranks: [1,3-4]\n"));
        assert!(text.contains("- Storage tier 0 (SCM):\n  Total size: 8.0 kB\n"));
        assert!(!query_text(&answer, true).contains("space"));
        let stopped =
            PoolRebuildStatus { state: 1, derived_state: 4, status: -2027, degraded: true, ..Default::default() };
        let text = query_text(&PoolQueryResp { rebuild: Some(stopped), ..pool() }, true);
        assert!(text.contains("- Rebuild stopped (state=idle, status=-2027)\n- Data redundancy: degraded\n"), "{text}");
        let json = pool_json(&answer);
        assert_eq!(json["disabled_ranks"], json!([1, 3, 4]));
        assert_eq!((&json["state"], &json["rebuild"]["state"]), (&json!("Ready"), &json!("idle")));
        assert_eq!(json["query_mask"], "rebuild,space");
        assert_eq!(json["usage"][0], json!({ "tier_name": "SCM", "size": 8000, "free": 6000, "imbalance": 2 }));
        assert_eq!(pool_json(&PoolQueryResp { query_mask: 0x10, ..pool() })["dead_ranks"], json!([]));
        assert_eq!(json["tier_stats"][1]["media_type"], "nvme");
    }

    /// Aim: a pool without figures, and one that doesn't answer, are listed nevertheless.
    #[test]
    fn a_list() {
        let entry =
            |label: &str| Pool { label: label.into(), state: "Ready".into(), uuid: "u".into(), ..Default::default() };
        let failed = Some(Err(daos_common::Der::TIMEDOUT.err("no answer")));
        let pools = [
            Listed { entry: entry("a"), answer: Some(Ok(pool())) },
            Listed { entry: entry("b"), answer: failed },
            Listed { entry: entry(""), answer: None },
        ];
        let outcome = list_view(&pools, false, false);
        assert_eq!(
            outcome.text,
            "Pool Size   State        Used Imbalance Disabled\n\
             ---- ----   -----        ---- --------- --------\n\
             a    8.0 kB Ready        24%  2%        0/8\n\
             b    -      DER_TIMEDOUT -    -         -\n\
             u    -      Ready        -    -         -\n"
        );
        assert_eq!(outcome.failure.unwrap().message(), "pool b: no answer");
        assert_eq!(outcome.json["pools"][2]["state"], "Ready");
        assert_eq!(outcome.json["pools"][2]["total_targets"], 0);
        let verbose = list_view(&pools[..1], true, false).text;
        let lines: Vec<String> =
            verbose.lines().map(|it| it.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(
            lines[0],
            "Label UUID State SvcReps SCM Size SCM Used SCM Imbalance NVME Size NVME Used NVME Imbalance Disabled UpgradeNeeded? Rebuild State"
        );
        assert_eq!(lines[2], "a u Ready none 8.0 kB 2.0 kB 2% 0 B 0 B 0% 0/8 None idle");
        assert_eq!(list_view(&[], false, false).text, "No pools in system\n");
    }

    /// Aim: the summary of a new pool has its ranks, sizes and shares.
    #[test]
    fn a_new_pool() {
        let answer = PoolCreateResp {
            svc_reps: vec![0],
            tgt_ranks: vec![0, 1],
            tier_bytes: vec![60_000, 940_000],
            ..Default::default()
        };
        let outcome = created("abc", &answer);
        assert!(outcome.text.starts_with("Pool created with 6.00%,94.00% storage tier ratio\n---"), "{}", outcome.text);
        assert!(outcome.text.contains("  Total Size            : 2.0 MB\n"), "{}", outcome.text);
        assert!(outcome.text.contains("120 kB (60 kB / rank)"), "{}", outcome.text);
        assert_eq!(outcome.json["tier_bytes"], json!([60_000, 940_000]));
    }
}
