//! Calls of daos_server about block devices.

use super::answer::run;
use super::pools::parse;
use crate::node::devices::QUERY_TIMEOUT;
use crate::node::events::{DEVICE_LED_SET, SEVERITY_NOTICE};
use crate::service::state::Service;
use daos_blob::Kind;
use daos_common::{Der, Rank, Result};
use daos_datapath::storage::tier::Replacement;
use daos_datapath::storage::tier::devices::{DeviceInfo, DeviceState, FaultKind};
use daos_proto::ctl;
use daos_proto::ctl::nvme_controller::Namespace;
use daos_proto::ctl::smd_pool_resp::Pool;
use daos_proto::ctl::{LedAction, LedState, NvmeDevState};
use daos_proto::drpc::{Method, Reply};
use std::rc::Rc;
use std::time::Duration;

/// How long a light shines unless the administrator says otherwise, in minutes.
const LIGHT_MINUTES: u32 = 2;

/// Carries out a call about devices; `None` if it isn't such a call.
pub async fn call(service: &Rc<Service>, method: Method, body: &[u8]) -> Option<Reply> {
    let own = service.clone();
    Some(match method {
        Method::SmdListDevs => run(method, body, |request| async move { Ok(list(&own, &request).await) }).await,
        Method::SmdListPools => run(method, body, |_: ctl::SmdPoolReq| async move { Ok(pools(&own)) }).await,
        Method::BioHealthQuery => run(method, body, |request| async move { health(&own, &request).await }).await,
        Method::DevSetFaulty => run(method, body, |request| async move { set_faulty(&own, &request).await }).await,
        Method::DevReplace => run(method, body, |request| async move { replace(&own, &request).await }).await,
        Method::DevAdd => run(method, body, |request| async move { add(&own, &request).await }).await,
        Method::LedManage => run(method, body, |request| async move { light(&own, &request) }).await,
        _ => return None,
    })
}

async fn list(service: &Service, request: &ctl::SmdDevReq) -> ctl::SmdDevResp {
    service.node.scan_devices().await;
    let (rank, devices) = (service.node.rank(), all(service, request.mem_ratio));
    ctl::SmdDevResp { status: 0, devices: devices.iter().map(|device| described(device, rank)).collect() }
}

/// The devices with targets, and then the others.
fn all(service: &Service, mem_ratio: f32) -> Vec<DeviceInfo> {
    let unused = service.node.tiers().map(|tiers| tiers.unused_devices()).unwrap_or_default();
    service.node.devices(mem_ratio).into_iter().chain(unused).collect()
}

fn described(device: &DeviceInfo, rank: Rank) -> ctl::SmdDevice {
    let role = |kind: &Kind| match kind {
        Kind::Data => 1,
        Kind::Image | Kind::Memory => 2,
        Kind::Log => 4,
    };
    let path = device.name.clone();
    let disk = device.disk.as_ref();
    let light = match disk.and_then(|disk| disk.is_lit()) {
        None => LedState::Na,
        Some(false) => LedState::Off,
        Some(true) => LedState::QuickBlink,
    };
    let state = match &device.state {
        DeviceState::Normal => NvmeDevState::Normal,
        DeviceState::Failed(fault) if fault.kind == FaultKind::Missing => NvmeDevState::Unplugged,
        DeviceState::Failed(_) => NvmeDevState::Evicted,
        DeviceState::New => NvmeDevState::New,
        DeviceState::Unused(_) => NvmeDevState::Unknown,
    };
    ctl::SmdDevice {
        uuid: device.uuid.to_string(),
        tgt_ids: device.targets.iter().map(|&target| target as i32).collect(),
        total_bytes: device.total_bytes,
        avail_bytes: device.free_bytes,
        usable_bytes: device.usable_bytes,
        cluster_size: device.cluster_bytes,
        rank: rank.0,
        role_bits: device.kinds.iter().map(role).sum(),
        ctrlr: Some(ctl::NvmeController {
            model: disk.map_or_else(|| "file".to_owned(), |disk| disk.model()),
            serial: disk.map(|disk| disk.serial()).unwrap_or_default(),
            fw_rev: disk.map(|disk| disk.firmware()).unwrap_or_default(),
            socket_id: disk.map_or(-1, |disk| disk.numa_node()),
            namespaces: vec![Namespace { id: 1, size: device.total_bytes, ctrlr_pci_addr: path.clone() }],
            pci_addr: path,
            dev_state: state as i32,
            led_state: light as i32,
            ..Default::default()
        }),
        ctrlr_namespace_id: 1,
        problem: match &device.state {
            DeviceState::Failed(fault) => fault.error.message().to_owned(),
            DeviceState::Unused(why) => format!("{} is not used: {why}", device.name),
            DeviceState::Normal | DeviceState::New => String::new(),
        },
        ..Default::default()
    }
}

/// Blobs have no numbers of their own here: only pools and targets are told.
fn pools(service: &Service) -> ctl::SmdPoolResp {
    let pools = service.node.tiers().map(|tiers| tiers.pools()).unwrap_or_default();
    let pool = |(uuid, targets): (uuid::Uuid, std::collections::BTreeSet<u32>)| Pool {
        uuid: uuid.to_string(),
        tgt_ids: targets.into_iter().map(|target| target as i32).collect(),
        blobs: Vec::new(),
        // While a pool is created or destroyed, it has blobs without a record.
        orphan: service.is_orphan(uuid) && service.changing.try_lock().is_some(),
    };
    ctl::SmdPoolResp { status: 0, pools: pools.into_iter().map(pool).collect() }
}

/// The device that an id (UUID or path) names.
fn find(service: &Service, id: &str) -> Result<DeviceInfo> {
    let is_it =
        |device: &DeviceInfo| device.uuid.to_string() == id || device.path.to_str() == Some(id) || device.name == id;
    let found = all(service, 0.0).into_iter().find(is_it);
    found.ok_or_else(|| Der::NONEXIST.err(format!("this engine has no device {id}")))
}

async fn health(service: &Service, request: &ctl::BioHealthReq) -> Result<ctl::BioHealthResp> {
    let device = find(service, &request.dev_uuid)?;
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    let (uuid, runtime) = (device.uuid, &service.node.runtime);
    let job = service.node.tiers()?.spawn(move |tiers| Ok(tiers.smart(uuid)));
    let smart = job.wait_until(runtime, runtime.now() + QUERY_TIMEOUT).await.ok().flatten().unwrap_or_default();
    Ok(ctl::BioHealthResp {
        avail_spare_warn: smart.spare_is_low,
        temp_warn: smart.temperature_is_critical,
        dev_reliability_warn: smart.reliability_is_degraded,
        read_only_warn: smart.is_read_only,
        volatile_mem_warn: smart.memory_backup_has_failed,
        percentage_used: smart.percentage_used,
        host_bytes_written: smart.bytes_written,
        ctrl_busy_time: smart.busy_minutes,
        power_cycles: smart.power_cycles,
        power_on_hours: smart.power_on_hours,
        unsafe_shutdowns: smart.unsafe_shutdowns,
        media_errs: smart.media_errors,
        err_log_entries: smart.error_log_entries,
        warn_temp_time: smart.warning_temperature_minutes,
        crit_temp_time: smart.critical_temperature_minutes,
        timestamp: now.as_secs(),
        bio_read_errs: device.errors.reads,
        bio_write_errs: device.errors.writes,
        checksum_errs: device.errors.checksums,
        temperature: smart.temperature_k,
        dev_uuid: device.uuid.to_string(),
        total_bytes: device.total_bytes,
        avail_bytes: device.free_bytes,
        cluster_size: device.cluster_bytes,
        ..Default::default()
    })
}

/// How a device is now, for the administrator who changed it.
fn managed(service: &Service, id: &str) -> Result<ctl::DevManageResp> {
    Ok(ctl::DevManageResp { status: 0, device: Some(described(&find(service, id)?, service.node.rank())) })
}

async fn set_faulty(service: &Rc<Service>, request: &ctl::SetFaultyReq) -> Result<ctl::DevManageResp> {
    service.node.set_faulty(parse(&request.uuid)?, true).await?;
    managed(service, &request.uuid)
}

async fn replace(service: &Rc<Service>, request: &ctl::DevReplaceReq) -> Result<ctl::DevManageResp> {
    let replacement = Replacement { old: parse(&request.old_dev_uuid)?, new: parse(&request.new_dev_uuid)? };
    service.node.scan_devices().await;
    service.node.replace_device(replacement).await?;
    managed(service, &request.new_dev_uuid)
}

async fn add(service: &Rc<Service>, request: &ctl::DevAddReq) -> Result<ctl::DevManageResp> {
    let (node, uuid) = (&service.node, parse(&request.uuid)?);
    let tiers = node.tiers()?;
    node.scan_devices().await;
    tiers.spawn(move |tiers| tiers.add(uuid)).wait_until(&node.runtime, node.runtime.now() + tiers.timeout()).await?;
    let is_filling = tiers.filling().contains(&uuid);
    if let Some(error) = node.move_failure.borrow().clone().filter(|_| is_filling) {
        return Err(error.at("no target can move now, and the engine keeps trying"));
    }
    let mut answer = managed(service, &request.uuid)?;
    answer.device.iter_mut().for_each(|device| device.is_filling = is_filling);
    Ok(answer)
}

fn light(service: &Rc<Service>, request: &ctl::LedManageReq) -> Result<ctl::DevManageResp> {
    let on = match request.led_action() {
        LedAction::Get => return managed(service, &request.ids),
        LedAction::Set => true,
        LedAction::Reset => false,
    };
    let device = find(service, &request.ids)?;
    let (uuid, path) = (device.uuid, device.path.display().to_string());
    let disk = device.disk.ok_or_else(|| Der::NOTSUPPORTED.err(format!("{path} is a file and has no light")))?;
    disk.set_light(on).map_err(|error| error.at(&path))?;
    let state = if on { "on" } else { "off" };
    service.node.report_device(DEVICE_LED_SET, SEVERITY_NOTICE, format!("device {uuid}: the light is {state}"));
    let answer = managed(service, &request.ids);
    if on {
        let minutes = if request.led_duration_mins == 0 { LIGHT_MINUTES } else { request.led_duration_mins };
        let runtime = service.node.runtime.clone();
        let switch_off = async move {
            runtime.sleep(Duration::from_secs(u64::from(minutes) * 60)).await;
            if let Err(error) = disk.set_light(false) {
                tracing::warn!("{path}: {error}");
            }
        };
        service.node.runtime.spawn(switch_off).detach();
    }
    answer
}
