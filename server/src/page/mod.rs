//! A page that shows the system at a glance, `http://HOST:web_port/`: ranks, pools with their space, traffic and rebuilds, devices.
//!
//! For looking only, and for everybody who reaches the port; off unless the configuration has a `web_port`. The host whose replica of the
//! system's database leads answers, others show its health and say which one that is.
//! However many look, the system is asked once in [`FRESH`].

use crate::mgmt::{Members, Pools};
use crate::node::server::Server;
use daos_common::{Error, Result};
use daos_metrics::http::{Answer, HTML, JSON};
use daos_metrics::scrape;
use daos_metrics::scrape::Family;
use daos_proto::health::{Condition, Severity};
use daos_proto::mgmt::pool_rebuild_status::State as Rebuild;
use daos_proto::mgmt::{ListPoolsReq, PoolQueryReq, PoolQueryResp, SystemQueryReq};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::net::TcpListener;
use tokio::sync::Mutex;

/// How old what is shown may be.
const FRESH: Duration = Duration::from_secs(4);
/// How long a pool or a host may keep the page waiting.
const PATIENCE: Duration = Duration::from_secs(3);
const PAGE: &str = include_str!("page.html");
const ZERO_CELSIUS_K: f64 = 273.0;

/// Serves the page for as long as it is polled.
pub async fn serve(server: Arc<Server>, listener: TcpListener) {
    let kept = Arc::new(Mutex::new(None::<(Instant, String)>));
    let answer = move |path: String| {
        let (server, kept) = (Arc::clone(&server), Arc::clone(&kept));
        async move {
            match path.as_str() {
                "/" => Some(Answer::new(HTML, PAGE)),
                "/status.json" => {
                    let mut kept = kept.lock().await;
                    if kept.as_ref().is_none_or(|(made, _)| made.elapsed() > FRESH) {
                        let (status, health) = tokio::join!(status(&server), health(&server));
                        let mut status = status.unwrap_or_else(|error| json!({ "problem": reason(&server, &error) }));
                        status["health"] = health;
                        *kept = Some((Instant::now(), status.to_string()));
                    }
                    kept.as_ref().map(|(_, status)| Answer::new(JSON, status.as_str()))
                }
                _ => None,
            }
        }
    };
    daos_metrics::http::serve(listener, answer).await;
}

async fn health(server: &Arc<Server>) -> Value {
    let conditions = crate::health::examine(server).await;
    let row = |it: &Condition| {
        json!({
            "kind": it.kind, "severity": it.severity().name(), "subject": it.subject, "detail": it.detail, "remedy": it.remedy,
            "age_s": it.age_ms / 1000, "cause": it.cause,
        })
    };
    json!({ "status": Severity::worst(&conditions).status(), "conditions": conditions.iter().map(row).collect::<Vec<_>>() })
}

/// Why this host can't say how the system is.
fn reason(server: &Server, error: &Error) -> String {
    let leader = server.replica().ok().and_then(|replica| replica.leader());
    match leader.as_deref().and_then(|leader| leader.rsplit_once(':')) {
        Some((host, _)) => format!("{}; see http://{host}:{}", error.message(), server.config.web_port),
        None => error.message().to_owned(),
    }
}

async fn status(server: &Arc<Server>) -> Result<Value> {
    let mgmt = Pools::new(Arc::clone(server));
    let members = Members::new(Arc::clone(server)).system_query(&SystemQueryReq::default()).await?.members;
    let host = |address: &str| address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
    let hosts: BTreeSet<String> = members.iter().map(|member| host(&member.addr)).collect();
    let pools = mgmt.list_pools(&ListPoolsReq::default())?.pools;
    let queries = join_all(pools.iter().map(|pool| {
        let request = PoolQueryReq { id: pool.uuid.clone(), ..PoolQueryReq::default() };
        tokio::time::timeout(PATIENCE, mgmt.pool_query(request))
    }));
    let (queries, traffic) = tokio::join!(queries, Traffic::of(hosts, server.config.telemetry_port));
    let pools: Vec<Value> = pools.iter().zip(queries).map(|(pool, found)| {
        let (found, problem) = match found {
            Ok(Ok(found)) if found.status == 0 => (found, None),
            Ok(Err(error)) => (PoolQueryResp::default(), Some(error.message().to_owned())),
            _ => (PoolQueryResp::default(), Some("its service doesn't answer".to_owned())),
        };
        let bytes = |part: &str| traffic.pools.get(&(pool.uuid.clone(), part)).copied();
        json!({
            "uuid": pool.uuid, "label": pool.label, "problem": problem, "tiers": tiers(&found), "rebuild": rebuild(&found),
            "targets": found.total_targets, "disabled": found.disabled_targets,
            "read": bytes(FETCHED), "written": bytes(UPDATED),
        })
    }).collect();
    let rank = |member: &daos_proto::mgmt::SystemMember| {
        json!({
            "rank": member.rank, "state": member.state, "host": host(&member.addr), "info": member.info,
        })
    };
    let at_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    Ok(json!({
        "system": server.config.name, "at_ms": at_ms, "pools": pools, "devices": traffic.devices,
        "ranks": members.iter().map(rank).collect::<Vec<_>>(),
    }))
}

fn tiers(pool: &PoolQueryResp) -> Vec<Value> {
    let tiers = pool.tier_stats.iter().zip(["Memory", "Devices"]).filter(|(tier, _)| tier.total > 0);
    tiers.map(|(tier, kind)| json!({ "kind": kind, "total": tier.total, "free": tier.free })).collect()
}

fn rebuild(pool: &PoolQueryResp) -> Option<Value> {
    let rebuild = pool.rebuild.as_ref().filter(|rebuild| rebuild.state() == Rebuild::Busy)?;
    Some(json!({ "permille": rebuild.done_permille, "remaining_s": rebuild.remaining_s }))
}

const FETCHED: &str = "engine_pool_xferred_fetch";
const UPDATED: &str = "engine_pool_xferred_update";

/// What the metrics of all hosts say.
#[derive(Default)]
struct Traffic {
    /// Bytes by pool and metric.
    pools: BTreeMap<(String, &'static str), f64>,
    devices: Vec<Value>,
}

impl Traffic {
    async fn of(hosts: BTreeSet<String>, port: u16) -> Traffic {
        let mut traffic = Traffic::default();
        if port == 0 {
            return traffic;
        }
        let reads = hosts.iter().map(|host| tokio::time::timeout(PATIENCE, scrape::read(host, port)));
        // The ranks of a host that has none to tell look as they are.
        for families in join_all(reads).await.into_iter().flatten().flatten() {
            traffic.add(&families);
        }
        traffic
    }

    fn add(&mut self, families: &[Family]) {
        let samples = |name: &str| {
            let family = families.iter().find(|family| family.name == name);
            family.into_iter().flat_map(|family| &family.samples)
        };
        let number = |text: &str| text.parse::<f64>().unwrap_or(0.0);
        for name in [FETCHED, UPDATED] {
            for sample in samples(name) {
                let pool = sample.labels.get("pool").cloned().unwrap_or_default();
                *self.pools.entry((pool, name)).or_default() += number(&sample.value);
            }
        }
        for temperature in samples("engine_nvme_temp_current") {
            let kinds =
                ["read_errs", "write_errs", "checksum_mismatch"].map(|kind| format!("engine_nvme_commands_{kind}"));
            let own = kinds.iter().flat_map(|kind| samples(kind)).filter(|sample| sample.labels == temperature.labels);
            let errors: f64 = own.map(|sample| number(&sample.value)).sum();
            let celsius = Some(number(&temperature.value)).filter(|kelvin| *kelvin > 0.0).map(|it| it - ZERO_CELSIUS_K);
            let label = |name: &str| temperature.labels.get(name).cloned().unwrap_or_default();
            self.devices.push(
                json!({ "device": label("device"), "rank": label("rank"), "errors": errors, "celsius": celsius }),
            );
        }
    }
}
