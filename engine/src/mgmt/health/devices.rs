//! Health conditions of an engine's block devices.

use crate::node::devices::QUERY_TIMEOUT;
use crate::node::state::Node;
use daos_datapath::storage::tier::devices::{DeviceInfo, DeviceState};
use daos_proto::health::{Condition, Kind, Severity};
use futures_util::future::join_all;

/// Devices that have failed, or are about to.
pub(super) async fn conditions(node: &Node) -> Vec<Condition> {
    let (rank, failing) = (node.rank(), &node.failing_devices());
    let judge = |device: DeviceInfo| async move {
        let replace = format!(
            "put a blank device in, and `dmg storage replace nvme -l HOST --old-uuid {} --new-uuid NEW`",
            device.uuid
        );
        let targets: Vec<String> = device.targets.iter().map(u32::to_string).collect();
        let drain = format!(
            "`dmg pool drain POOL --ranks {rank} --target-idx {}`, `dmg storage set nvme-faulty -l HOST --uuid {}`; then {replace}",
            targets.join(","),
            device.uuid
        );
        let (detail, remedy) = match &device.state {
            DeviceState::Failed(fault) => (fault.error.message().to_owned(), replace),
            _ if failing.iter().any(|it| it.uuid == device.uuid) => ("it has had too many errors".to_owned(), drain),
            _ => (smart_warning(node, &device).await?.to_owned(), drain),
        };
        Some(
            Kind::Device
                .found(Severity::Warning, &format!("rank {rank} device {}", device.name), detail, remedy)
                .of_ranks([rank.0]),
        )
    };
    let devices = node.tiers().map(|tiers| tiers.devices(0)).unwrap_or_default();
    join_all(devices.into_iter().map(judge)).await.into_iter().flatten().collect()
}

async fn smart_warning(node: &Node, device: &DeviceInfo) -> Option<&'static str> {
    let uuid = device.disk.as_ref().map(|_| device.uuid)?;
    let job = node.tiers().ok()?.spawn(move |tiers| Ok(tiers.smart_log(uuid)));
    let Ok(smart) = job.wait_until(&node.runtime, node.runtime.now() + QUERY_TIMEOUT).await else {
        return Some("it doesn't answer a query of its SMART values");
    };
    let smart = smart?;
    let warnings = [
        (smart.is_read_only, "SMART: it has become read-only"),
        (smart.reliability_is_degraded, "SMART: its reliability is degraded"),
        (smart.spare_is_low, "SMART: it has few spare blocks left"),
        (smart.memory_backup_has_failed, "SMART: its power loss protection has failed"),
        (smart.temperature_is_critical, "SMART: its temperature is critical"),
        (smart.percentage_used >= 100, "SMART: its rated endurance is used up"),
    ];
    warnings.into_iter().find_map(|(holds, text)| holds.then_some(text))
}

/// The server compares them with those of other engines.
pub(super) fn latencies_ms(node: &Node) -> Vec<(String, u32)> {
    let Ok(tiers) = node.tiers() else { return Vec::new() };
    tiers.devices(0).into_iter().filter_map(|it| Some((it.name, tiers.latency(it.uuid)?.as_millis() as u32))).collect()
}
