//! `daos server-version`, `daos health check` and `net-test`.

use crate::pool::{self, ENGINES_ENABLED, QUERY_DEFAULT};
use crate::{API_VERSION, Tool};
use daos_api::{PoolEntry, PropList};
use daos_cli::{Outcome, Spinner, Table};
use daos_common::props::{self, co};
use daos_common::size::{parse_size, print_size};
use daos_common::{Der, Error, Result};
use daos_proto::mgmt::PoolQueryResp;
use daos_proto::mgmt::pool_rebuild_status::State;
use daos_tool::cli::NetTest;
use daos_tool::latency::Latencies;
use daos_tool::{options, view};
use serde_json::{Value, json};
use std::fmt::Write;
use std::time::{Duration, Instant};

/// A library that this process has loaded, by the beginning of its name. `version` is that in its file's name, if there is one.
fn library(name: &str) -> Option<Value> {
    let maps = std::fs::read_to_string("/proc/self/maps").ok()?;
    let mut paths = maps.lines().filter_map(|line| Some(&line[line.find('/')?..]));
    let path = paths.find(|path| path.rsplit('/').next().is_some_and(|file| file.starts_with(name)))?;
    Some(json!({ "version": path.rsplit_once(".so.").map_or("", |(_, version)| version), "lib_path": path }))
}

/// The version of the servers, as `name`, `version` and `build_info`.
fn servers() -> Result<Value> {
    let found = daos_api::server_version()?;
    let [major, minor, patch] = found.numbers;
    Ok(json!({ "name": "daos_server", "version": format!("{major}.{minor}.{patch}"), "build_info": found.tag }))
}

fn version_of(component: &Value) -> &str {
    component["version"].as_str().unwrap_or_default()
}

impl Tool {
    pub fn server_version(&self) -> Result<Outcome> {
        let json = servers()?;
        let text = format!("daos_server version {}", version_of(&json));
        let release = json["build_info"].as_str().unwrap_or_default().to_owned();
        Ok(Outcome::new(json, text).with_release(&release))
    }

    /// Tells how everything is that this user can see.
    pub fn health_check(&self, verbose: bool) -> Result<Outcome> {
        let system = daos_api::system_info(self.system.as_deref()).map_err(|error| self.of_system(error))?;
        let client = json!({ "version": daos_proto::control::daos_version(), "build_info": format!("libdaos API v{API_VERSION}") });
        let servers = servers()?;
        let mut text = format!(
            "Component Build Information\n  Server: {}\n  Client: {}\nSystem Information\n  System Name: {}\n  Fabric Provider: {}\n",
            version_of(&servers),
            version_of(&client),
            system.name,
            system.provider
        );
        let managing = system.ranks.iter().filter(|(rank, _)| system.management_ranks.contains(rank));
        let _ = writeln!(text, "  Access Points: {:?}", managing.map(|(_, uri)| uri).collect::<Vec<_>>());
        if verbose {
            let _ = writeln!(text, "  Agent Path: {}\n  Ranks: {}", system.agent, system.ranks.len());
        }
        text.push_str("Pool Status\n");
        let (mut pools, mut containers) = (json!({}), json!({}));
        let entries = self.pools()?;
        if entries.is_empty() {
            text.push_str("  No pools in system.\n");
        }
        for entry in entries {
            let uuid = entry.uuid.to_string();
            match self.pool_health(&entry, verbose) {
                Ok(pool) => {
                    text.push_str(&pool.text);
                    pools[&uuid] = pool.json["pool"].clone();
                    containers[&uuid] = pool.json["containers"].clone();
                }
                Err(error) => {
                    let _ = writeln!(text, "  {}: {error}", entry.label);
                    pools[&uuid] = json!({ "uuid": uuid, "label": entry.label, "error": error.to_string() });
                }
            }
        }
        let json = json!({
            "system_info": view::system(&system).json,
            "component_build_info": {
                "client": client, "server": servers, "libdaos": library("libdaos.so"),
                "libfabric": library("libdaos_fabric.so").or_else(|| library("libfabric.so")),
            },
            "pools": pools, "pool_containers": containers,
        });
        Ok(Outcome::new(json, text))
    }

    /// A pool with its containers.
    fn pool_health(&self, entry: &PoolEntry, verbose: bool) -> Result<Outcome> {
        let pool = self.connect(&entry.uuid.to_string(), false)?;
        let info = pool::query(&pool, QUERY_DEFAULT | ENGINES_ENABLED, &entry.service_ranks)?;
        let mut text = format!("  {}: {}\n    Container Status\n", info.label, state(&info, verbose));
        let mut list = Vec::new();
        for (cont, name) in pool.as_ref().list_containers()? {
            let name = if name.is_empty() { cont.to_string() } else { name };
            // Who may not read a container's properties doesn't learn how it is.
            let health = match cont_status(&pool, &cont.to_string()) {
                Ok(props::STATUS_HEALTHY) => "HEALTHY".to_owned(),
                Ok(_) => "UNCLEAN".to_owned(),
                Err(error) => format!("unknown ({})", error.code().name()),
            };
            let _ = writeln!(text, "      {name}: {health}");
            list.push(json!({ "container_uuid": cont.to_string(), "container_label": name, "health": health }));
        }
        if list.is_empty() {
            text.push_str("      No containers in pool.\n");
        }
        let json = json!({ "pool": daos_cli::pools::pool_json(&info), "containers": list });
        Ok(Outcome::new(json, text))
    }

    /// Sends messages to the contexts of engines and tells how fast they came back.
    pub fn net_test(&self, wanted: &NetTest) -> Result<Outcome> {
        let system = daos_api::system_info(self.system.as_deref()).map_err(|error| self.of_system(error))?;
        let ranks = match &wanted.ranks {
            Some(list) => options::numbers(list).map_err(|error| error.at("--ranks"))?,
            None => system.ranks.iter().map(|(rank, _)| *rank).collect(),
        };
        let tags = options::numbers(&wanted.tags).map_err(|error| error.at("--tags"))?;
        let bytes = parse_size(&wanted.size).map_err(|error| error.at("--size"))?;
        let (mut results, mut lost) = (Vec::new(), 0);
        let mut table = Table::new(match wanted.verbose {
            true => &["Endpoint", "Messages/s", "Bandwidth", "Average", "50%", "95%", "99%", "Min", "Max", "Failed"],
            false => &["Endpoint", "Messages/s", "Bandwidth", "Average", "95%", "99%"],
        });
        for (rank, tag) in ranks.iter().flat_map(|rank| tags.iter().map(move |tag| (*rank, *tag))) {
            let spinner = Spinner::start(format!("testing rank {rank}, context {tag}"), self.json);
            let began = Instant::now();
            let times = daos_api::ping(rank, tag, bytes, wanted.rep_count, wanted.max_inflight)
                .map_err(|error| error.at(format!("rank {rank}, context {tag}")))?;
            let seconds = began.elapsed().as_secs_f64();
            drop(spinner);
            let found = Latencies::of(times);
            lost += found.failed;
            let rate = found.sorted.len() as f64 / seconds;
            // What is sent comes back.
            let (amount, unit) = if wanted.bytes { (1.0, "B/s") } else { (8.0, "bps") };
            let bandwidth = print_rate(rate * 2.0 * bytes as f64 * amount, unit);
            let mut row = vec![format!("{rank}:{tag}"), format!("{rate:.0}"), bandwidth, us(found.average())];
            row.extend(wanted.verbose.then(|| us(found.percentile(50))));
            row.extend([95, 99].map(|percent| us(found.percentile(percent))));
            if wanted.verbose {
                row.extend([us(found.percentile(0)), us(found.percentile(100)), found.failed.to_string()]);
            }
            table.row(row);
            let nanos = |time: Duration| time.as_nanos() as u64;
            results.push(json!({
                "rank": rank, "tag": tag, "repetitions": wanted.rep_count, "send_size": bytes, "reply_size": bytes,
                "duration": (seconds * 1e9) as u64,
                "master_latency": {
                    "total_rpcs": wanted.rep_count, "fail_count": found.failed, "average": nanos(found.average()),
                    "min": nanos(found.percentile(0)), "max": nanos(found.percentile(100)),
                    "p50": nanos(found.percentile(50)), "p95": nanos(found.percentile(95)),
                    "p99": nanos(found.percentile(99)),
                },
            }));
        }
        let configuration = json!({
            "group_name": system.name, "endpoint_ranks": ranks, "endpoint_tags": tags,
            "repetitions": wanted.rep_count, "send_sizes": [bytes], "reply_sizes": [bytes],
            "max_inflight_rpcs": wanted.max_inflight,
        });
        let text = format!(
            "{} messages of {} to each endpoint (rank:context) and back, {} at a time:\n{}",
            wanted.rep_count,
            print_size(bytes),
            wanted.max_inflight,
            table.render()
        );
        let failure = (lost > 0).then(|| Der::NOREPLY.err(format!("{lost} messages didn't come back")));
        Ok(Outcome::new(json!({ "configuration": configuration, "results": results }), text).with_failure(failure))
    }
}

fn cont_status(pool: &daos_api::Pool, cont: &str) -> Result<u64, Error> {
    let cont = crate::open_cont(pool, "", cont, crate::Open::Read)?;
    let mut list = PropList::query(&[co::STATUS]);
    cont.as_ref().query(&mut list)?;
    let status = list.number(co::STATUS).ok_or_else(|| Der::NO_PERM.err("its properties may not be read"))?;
    Ok(props::unpack_status(status).0)
}

fn state(info: &PoolQueryResp, verbose: bool) -> String {
    let mut found = Vec::new();
    if info.disabled_targets > info.retired_targets {
        let count = format!(" ({}/{} targets disabled)", info.disabled_targets, info.total_targets);
        found.push(format!("TargetsExcluded{}", if verbose { &count } else { "" }));
    }
    if let Some(rebuild) = info.rebuild.filter(|rebuild| rebuild.state() == State::Busy) {
        found.push(format!("Rebuilding ({} % done)", rebuild.done_permille / 10));
    }
    if found.is_empty() {
        let free = info.tier_stats.iter().map(|tier| tier.free).sum();
        found.push(format!("Healthy ({} Free)", print_size(free)));
    }
    found.join(", ")
}

/// Microseconds.
fn us(time: Duration) -> String {
    format!("{:.1} us", time.as_secs_f64() * 1e6)
}

/// A rate with a decimal prefix.
fn print_rate(rate: f64, unit: &str) -> String {
    let step = ["", "k", "M", "G", "T"].iter().enumerate().rev();
    let found = step.map(|(power, prefix)| (rate / 1000f64.powi(power as i32), prefix)).find(|(rate, _)| *rate >= 1.0);
    let (rate, prefix) = found.unwrap_or((rate, &""));
    format!("{rate:.1} {prefix}{unit}")
}
