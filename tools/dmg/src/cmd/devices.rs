//! `dmg storage query`, `set`, `replace` and `led`: the block devices of the engines, how they fare, and what is done with them.

use super::pool::mem_ratio;
use super::storage::{by_host_json, error_lines, scan, scan_json};
use super::wait::TIMEOUT;
use crate::context::Progress;
use crate::context::{ByHost, CALL_TIMEOUT, Context};
use clap::{Args, Subcommand};
use daos_cli::{Outcome, Table, confirm};
use daos_common::size::print_size_decimal;
use daos_common::{Der, Error, Result};
use daos_proto::ctl::{
    BioHealthResp, DevAddReq, DevReplaceReq, LedAction, LedManageReq, LedState, NvmeController, ScanNvmeReq,
    SetFaultyReq, SmdDevice, SmdManageReq, SmdManageResp, SmdQueryReq, SmdQueryResp, smd_manage_req::Op,
};
use serde_json::{Map, Value, json};
use std::time::Instant;

/// Selects all ranks.
const ANY_RANK: u32 = u32::MAX;

/// What the answers of hosts about devices are called in JSON.
const DEVICES: &str = "host_storage_map";

/// What can be asked about devices.
#[derive(Subcommand)]
pub enum Query {
    /// List the block devices of the engines
    ListDevices(ListDevices),
    /// List the pools that have data on block devices
    ListPools(ListPools),
    /// Show how much of the storage is in use
    Usage(Usage),
}

/// Options of `storage query list-devices`.
#[derive(Args)]
pub struct ListDevices {
    /// Only of this rank
    #[arg(short = 'r', long)]
    rank: Option<u32>,
    /// Show how the devices fare
    #[arg(short = 'b', long)]
    health: bool,
    /// Only this device
    #[arg(short = 'u', long)]
    uuid: Option<String>,
    /// Only devices that were taken out of use
    #[arg(short = 'e', long)]
    show_evicted: bool,
}

/// Options of `storage query list-pools`.
#[derive(Args)]
pub struct ListPools {
    /// Only of this rank
    #[arg(short = 'r', long)]
    rank: Option<u32>,
    /// Only this pool
    #[arg(short = 'u', long)]
    uuid: Option<String>,
    /// Show the targets
    #[arg(short = 'v', long)]
    verbose: bool,
}

/// Options of `storage query usage`.
#[derive(Args)]
pub struct Usage {
    /// Show what new pools could use
    #[arg(short = 'u', long)]
    show_usable: bool,
    /// Percentage of new pools' metadata that is in memory
    #[arg(long, requires = "show_usable")]
    mem_ratio: Option<String>,
}

/// States that can be set.
#[derive(Subcommand)]
pub enum Set {
    /// Mark a device faulty: it takes no more writes, and its targets are excluded unless they have the last copy
    NvmeFaulty(SetFaulty),
}

/// Options of `storage set nvme-faulty`.
#[derive(Args)]
pub struct SetFaulty {
    /// UUID of the device
    #[arg(short = 'u', long)]
    uuid: String,
    /// Ask nothing
    #[arg(short = 'f', long)]
    force: bool,
}

/// What can be replaced.
#[derive(Subcommand)]
pub enum Replace {
    /// Put a new device in the place of a failed one, or a faulty one back into use, and reintegrate its targets
    Nvme(ReplaceNvme),
}

/// Options of `storage replace nvme`.
#[derive(Args)]
pub struct ReplaceNvme {
    /// UUID of the faulty device
    #[arg(long)]
    old_uuid: String,
    /// UUID of the device for its place, listed as NEW; the same one puts it back into use
    #[arg(long)]
    new_uuid: String,
}

/// The lights of devices.
#[derive(Subcommand)]
pub enum Led {
    /// Show the lights
    Check(LedCheck),
    /// Light devices up, to find them in their rack
    Identify(LedIdentify),
}

/// Options of `storage led check`.
#[derive(Args)]
pub struct LedCheck {
    /// UUIDs or paths of devices, separated by commas; all without
    ids: Option<String>,
}

/// Options of `storage led identify`.
#[derive(Args)]
pub struct LedIdentify {
    /// UUIDs or paths of devices, separated by commas; all without
    ids: Option<String>,
    /// Minutes until the lights go out again (2)
    #[arg(long, conflicts_with = "reset")]
    timeout: Option<u32>,
    /// Switch the lights off
    #[arg(long)]
    reset: bool,
}

impl Query {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        match self {
            Query::ListDevices(options) => {
                let request = SmdQueryReq {
                    omit_pools: true,
                    include_bio_health: options.health,
                    uuid: options.uuid.unwrap_or_default(),
                    rank: options.rank.unwrap_or(ANY_RANK),
                    ..Default::default()
                };
                let mut hosts = ask(context, request).await;
                let evicted = |device: &SmdDevice| ["EVICTED", "UNPLUGGED"].contains(&state(device));
                for rank in hosts.answers.values_mut().flat_map(|answer| &mut answer.ranks) {
                    rank.devices.retain(|device| !options.show_evicted || evicted(device));
                }
                Ok(shown(&hosts, device_text(&hosts, options.health)))
            }
            Query::ListPools(options) => {
                let request = SmdQueryReq {
                    omit_devices: true,
                    uuid: options.uuid.unwrap_or_default(),
                    rank: options.rank.unwrap_or(ANY_RANK),
                    ..Default::default()
                };
                let hosts = ask(context, request).await;
                Ok(shown(&hosts, pool_text(&hosts, options.verbose)))
            }
            Query::Usage(options) => options.run(context).await,
        }
    }
}

async fn ask(context: &Context, request: SmdQueryReq) -> ByHost<SmdQueryResp> {
    let ask = move |mut client: daos_proto::control::Ctl| {
        let request = request.clone();
        async move { client.smd_query(request).await }
    };
    context.each_host("asking for devices", CALL_TIMEOUT, ask).await
}

fn shown(hosts: &ByHost<SmdQueryResp>, text: String) -> Outcome {
    Outcome::new(by_host_json(hosts, DEVICES, query_json), error_lines(hosts) + &text).with_failure(hosts.failure())
}

fn state(device: &SmdDevice) -> &'static str {
    device.ctrlr.as_ref().map_or("UNKNOWN", |controller| controller.dev_state().as_str_name())
}

fn led(device: &SmdDevice) -> &'static str {
    device.ctrlr.as_ref().map_or("NA", |controller| controller.led_state().as_str_name())
}

fn roles(device: &SmdDevice) -> Vec<&'static str> {
    let all = [(1, "data"), (2, "meta"), (4, "wal")];
    all.into_iter().filter(|(bit, _)| device.role_bits & bit != 0).map(|(_, name)| name).collect()
}

fn numbers(targets: &[i32]) -> String {
    targets.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

fn path(device: &SmdDevice) -> &str {
    device.ctrlr.as_ref().map_or("", |controller| &controller.pci_addr)
}

fn device_text(hosts: &ByHost<SmdQueryResp>, with_health: bool) -> String {
    let mut table = Table::new(&["Host", "Rank", "UUID", "Device", "Roles", "Targets", "State", "LED", "Size", "Free"]);
    let errors = ["Device", "Temperature", "Read Errors", "Write Errors", "Checksum Errors"];
    let mut health = Table::new(&[errors, ["Media Errors", "Unsafe Shutdowns", "Hours", "Worn", "Warnings"]].concat());
    let mut problems = String::new();
    for (host, rank, device) in hosts.answers.iter().flat_map(|(host, answer)| {
        answer.ranks.iter().flat_map(move |rank| rank.devices.iter().map(move |d| (host, rank.rank, d)))
    }) {
        table.row([
            host.clone(),
            rank.to_string(),
            device.uuid.clone(),
            path(device).to_owned(),
            roles(device).join(","),
            numbers(&device.tgt_ids),
            state(device).to_owned(),
            led(device).to_owned(),
            print_size_decimal(device.total_bytes),
            print_size_decimal(device.avail_bytes),
        ]);
        if !device.problem.is_empty() {
            problems += &format!("Rank {rank}: {}\n", device.problem);
        }
        if let Some(stats) = device.ctrlr.as_ref().and_then(|controller| controller.health_stats.as_ref()) {
            // A device in use has been written to, unless its SMART values aren't known.
            let smart = |text: String| if stats.host_bytes_written == 0 { "-".to_owned() } else { text };
            health.row([
                path(device).to_owned(),
                if stats.temperature == 0 { "-".to_owned() } else { format!("{} K", stats.temperature) },
                stats.bio_read_errs.to_string(),
                stats.bio_write_errs.to_string(),
                stats.checksum_errs.to_string(),
                smart(stats.media_errs.to_string()),
                smart(stats.unsafe_shutdowns.to_string()),
                smart(stats.power_on_hours.to_string()),
                smart(format!("{}%", stats.percentage_used)),
                smart(warnings(stats)),
            ]);
        }
    }
    match (table.is_empty(), with_health) {
        (true, _) => "No block devices\n".to_owned(),
        (false, false) => table.render() + &problems,
        (false, true) => format!("{}{problems}\n{}", table.render(), health.render()),
    }
}

fn warnings(stats: &BioHealthResp) -> String {
    let all = [
        (stats.avail_spare_warn, "spare"),
        (stats.temp_warn, "temperature"),
        (stats.dev_reliability_warn, "reliability"),
        (stats.read_only_warn, "read-only"),
        (stats.volatile_mem_warn, "memory backup"),
    ];
    let raised: Vec<&str> = all.into_iter().filter(|(is_raised, _)| *is_raised).map(|(_, name)| name).collect();
    if raised.is_empty() { "none".to_owned() } else { raised.join(", ") }
}

fn pool_text(hosts: &ByHost<SmdQueryResp>, verbose: bool) -> String {
    let titles = ["Host", "Rank", "Pool", "Targets"];
    let mut table = Table::new(if verbose { &titles } else { &titles[..3] });
    let mut orphans = String::new();
    for (host, answer) in &hosts.answers {
        for (rank, pool) in answer.ranks.iter().flat_map(|rank| rank.pools.iter().map(move |pool| (rank.rank, pool))) {
            table.row([host.clone(), rank.to_string(), pool.uuid.clone(), numbers(&pool.tgt_ids)]);
            if pool.orphan {
                let remedy = "`dmg pool reintegrate` takes the rank back; `dmg check` adopts or deletes it";
                orphans += &format!("Rank {rank} has data of pool {}, and no record of it: {remedy}\n", pool.uuid);
            }
        }
    }
    if table.is_empty() { "No pools on block devices\n".to_owned() } else { table.render() + &orphans }
}

fn health_json(stats: &BioHealthResp) -> Value {
    json!({
        "timestamp": stats.timestamp, "temperature": stats.temperature, "bio_read_errs": stats.bio_read_errs,
        "bio_write_errs": stats.bio_write_errs, "checksum_errs": stats.checksum_errs,
        "media_errs": stats.media_errs, "err_log_entries": stats.err_log_entries, "unsafe_shutdowns": stats.unsafe_shutdowns,
        "power_cycles": stats.power_cycles, "power_on_hours": stats.power_on_hours, "ctrl_busy_time": stats.ctrl_busy_time,
        "percentage_used": stats.percentage_used, "host_bytes_written": stats.host_bytes_written,
        "warn_temp_time": stats.warn_temp_time, "crit_temp_time": stats.crit_temp_time, "temp_warn": stats.temp_warn,
        "avail_spare_warn": stats.avail_spare_warn, "dev_reliability_warn": stats.dev_reliability_warn,
        "read_only_warn": stats.read_only_warn, "volatile_mem_warn": stats.volatile_mem_warn,
    })
}

fn device_json(device: &SmdDevice) -> Value {
    let controller = |controller: &NvmeController| {
        json!({
            "pci_addr": controller.pci_addr, "model": controller.model, "serial": controller.serial,
            "fw_rev": controller.fw_rev, "socket_id": controller.socket_id, "dev_state": state(device),
            "led_state": led(device), "health_stats": controller.health_stats.as_ref().map(health_json),
        })
    };
    json!({
        "uuid": device.uuid, "tgt_ids": device.tgt_ids, "rank": device.rank, "total_bytes": device.total_bytes,
        "avail_bytes": device.avail_bytes, "usable_bytes": device.usable_bytes, "cluster_size": device.cluster_size,
        "roles": roles(device).join(","), "has_sys_xs": false, "ctrlr": device.ctrlr.as_ref().map(controller),
        "ctrlr_namespace_id": device.ctrlr_namespace_id, "problem": device.problem,
    })
}

fn query_json(answer: &SmdQueryResp) -> Value {
    let devices: Vec<Value> = answer.ranks.iter().flat_map(|rank| &rank.devices).map(device_json).collect();
    let mut pools = Map::new();
    for (rank, pool) in answer.ranks.iter().flat_map(|rank| rank.pools.iter().map(move |pool| (rank.rank, pool))) {
        let part = json!({
            "uuid": pool.uuid, "tgt_ids": pool.tgt_ids, "blobs": pool.blobs, "rank": rank, "orphan": pool.orphan,
        });
        if let Value::Array(parts) = pools.entry(pool.uuid.clone()).or_insert_with(|| json!([])) {
            parts.push(part);
        }
    }
    json!({ "smd_info": { "devices": devices, "pools": pools } })
}

impl Usage {
    async fn run(self, context: &Context) -> Result<Outcome> {
        let mem_ratio = self.mem_ratio.as_deref().map_or(Ok(0.0), mem_ratio)?;
        let hosts = scan(context, ScanNvmeReq { mem_ratio, ..Default::default() }).await;
        let head = if self.show_usable { "Usable" } else { "Free" };
        let (scm, nvme) = (format!("SCM-{head}"), format!("NVMe-{head}"));
        let mut table = Table::new(&["Hosts", "SCM-Total", &scm, "SCM-Used", "NVMe-Total", &nvme, "NVMe-Used"]);
        for (host, answer) in &hosts.answers {
            let mounts = answer.scm.iter().flat_map(|scm| &scm.namespaces).filter_map(|space| space.mount.as_ref());
            let scm = mounts.fold((0, 0), |(total, free), mount| {
                (
                    total + mount.total_bytes,
                    free + if self.show_usable { mount.usable_bytes } else { mount.avail_bytes },
                )
            });
            let devices =
                answer.nvme.iter().flat_map(|nvme| &nvme.ctrlrs).flat_map(|controller| &controller.smd_devices);
            let nvme = devices.fold((0, 0), |(total, free), device| {
                (
                    total + device.total_bytes,
                    free + if self.show_usable { device.usable_bytes } else { device.avail_bytes },
                )
            });
            let cells = [scm, nvme].into_iter().flat_map(|(total, free): (u64, u64)| {
                let used = (total - free.min(total)).saturating_mul(100).checked_div(total);
                let used = used.map_or_else(|| "N/A".to_owned(), |percent| format!("{percent} %"));
                [print_size_decimal(total), print_size_decimal(free), used]
            });
            table.row([host.clone()].into_iter().chain(cells));
        }
        let text = error_lines(&hosts) + &if table.is_empty() { String::new() } else { table.render() };
        Ok(Outcome::new(by_host_json(&hosts, "HostStorage", scan_json), text).with_failure(hosts.failure()))
    }
}

impl Set {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let Set::NvmeFaulty(options) = self;
        if !options.force && !context.quiet {
            confirm(&format!("Device {} will take no more writes. Go on?", options.uuid))?;
        }
        manage(context, Op::Faulty(SetFaultyReq { uuid: options.uuid })).await
    }
}

impl Replace {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let Replace::Nvme(options) = self;
        let request = DevReplaceReq { old_dev_uuid: options.old_uuid, new_dev_uuid: options.new_uuid };
        manage(context, Op::Replace(request)).await
    }
}

/// `storage add`.
#[derive(Subcommand)]
pub enum Add {
    /// Have a blank device of bdev_list take over some targets of its engine's other devices
    Nvme {
        /// The device, which `storage query list-devices` shows as NEW
        #[arg(short = 'u', long)]
        uuid: String,
        /// Wait until it has its targets
        #[arg(short = 'w', long)]
        wait: bool,
    },
}

impl Add {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let Add::Nvme { uuid, wait } = self;
        let (mut progress, mut was_copying) = (Progress::new(context), None);
        loop {
            let hosts = ask_to_manage(context, Op::Add(DevAddReq { uuid: uuid.clone() })).await;
            let results = hosts.answers.values().flat_map(|answer| &answer.ranks).flat_map(|rank| &rank.results);
            match results.flat_map(|result| &result.device).find(|device| wait && device.is_filling) {
                Some(device) => {
                    was_copying = Some(Instant::now());
                    progress.show(format!("Device {uuid}: copying; it has {} targets", device.tgt_ids.len())).await
                }
                None if hosts.answers.is_empty() && was_copying.is_some_and(|at| at.elapsed() < TIMEOUT) => {
                    progress.show(format!("Device {uuid}: its engine doesn't answer")).await
                }
                None => return Ok(managed(&hosts)),
            }
        }
    }
}

impl Led {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let request = match self {
            Led::Check(options) => LedManageReq {
                ids: options.ids.unwrap_or_default(),
                led_action: LedAction::Get as i32,
                ..Default::default()
            },
            Led::Identify(options) => LedManageReq {
                ids: options.ids.unwrap_or_default(),
                led_action: if options.reset { LedAction::Reset } else { LedAction::Set } as i32,
                led_state: LedState::QuickBlink as i32,
                led_duration_mins: options.timeout.unwrap_or(0),
            },
        };
        manage(context, Op::Led(request)).await
    }
}

/// Has every host do something with the devices that it has of those wanted.
async fn manage(context: &Context, op: Op) -> Result<Outcome> {
    Ok(managed(&ask_to_manage(context, op).await))
}

async fn ask_to_manage(context: &Context, op: Op) -> ByHost<SmdManageResp> {
    let request = SmdManageReq { op: Some(op) };
    let ask = move |mut client: daos_proto::control::Ctl| {
        let request = request.clone();
        async move { client.smd_manage(request).await }
    };
    let mut hosts = context.each_host("changing devices", CALL_TIMEOUT, ask).await;
    // A device is on one host: that others don't know it is no failure.
    if !hosts.answers.is_empty() {
        hosts.errors.retain(|_, error| error.code() != Der::NONEXIST);
    }
    hosts
}

fn managed(hosts: &ByHost<SmdManageResp>) -> Outcome {
    let mut table = Table::new(&["Host", "Rank", "UUID", "Device", "State", "LED", "Result"]);
    let (mut refused, mut warnings) = (Vec::new(), String::new());
    for (host, answer) in &hosts.answers {
        for (rank, result) in answer.ranks.iter().flat_map(|rank| rank.results.iter().map(move |r| (rank.rank, r))) {
            let device = result.device.clone().unwrap_or_default();
            let outcome = Error::from_status(result.status, format!("device {}", device.uuid));
            let explain =
                |error: Error| if result.reason.is_empty() { error } else { error.code().err(result.reason.clone()) };
            table.row([
                host.clone(),
                rank.to_string(),
                device.uuid.clone(),
                path(&device).to_owned(),
                state(&device).to_owned(),
                led(&device).to_owned(),
                outcome.as_ref().map_or_else(|error| error.code().to_string(), |()| "OK".to_owned()),
            ]);
            refused.extend(outcome.err().map(explain));
            warnings.extend(result.warnings.iter().map(|warning| format!("WARNING: {warning}\n")));
        }
    }
    let text = error_lines(hosts) + &if table.is_empty() { "No block devices\n".to_owned() } else { table.render() };
    let failure = refused.into_iter().next().or_else(|| hosts.failure());
    Outcome::new(by_host_json(hosts, DEVICES, manage_json), text + &warnings).with_failure(failure)
}

fn manage_json(answer: &SmdManageResp) -> Value {
    let results = answer.ranks.iter().flat_map(|rank| rank.results.iter().map(move |result| (rank.rank, result)));
    let one = |(rank, result): (u32, &daos_proto::ctl::smd_manage_resp::Result)| {
        let device = result.device.as_ref().map(device_json);
        json!({ "rank": rank, "status": result.status, "device": device, "warnings": result.warnings })
    };
    json!({ "results": results.map(one).collect::<Vec<_>>() })
}
