//! The network interfaces of this host that engines can use, by fabric provider.

use daos_cli::hardware::{DeviceKind, Machine};
use daos_cli::rdma::RdmaDevice;
use daos_cli::{Outcome, Table};
use daos_common::Result;
use daos_proto::ctl::{FabricInterface, NetworkScanResp};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::Path;

/// Scans this host for `provider`: one such as `ofi+tcp`, or all, if it is `all` or empty. Priorities are the order in which
/// libfabric would take providers.
///
/// # Errors
/// `INVAL`: libfabric has nothing to offer.
pub fn scan(provider: &str, excluded: &[&str]) -> Result<NetworkScanResp> {
    let machine = Machine::here();
    let devices = machine.devices().into_iter().filter(|device| device.kind == DeviceKind::Network);
    let devices: Vec<_> = devices.map(|it| (it.clone(), RdmaDevice::of(Path::new("/sys"), &it.name))).collect();
    let (mut interfaces, mut order) = (Vec::<FabricInterface>::new(), Vec::new());
    for offer in daos_fabric::offers()? {
        if !matches!(provider, "" | "all") && offer.provider != provider {
            continue;
        }
        let priority = order.iter().position(|known| *known == offer.provider).unwrap_or_else(|| {
            order.push(offer.provider.clone());
            order.len() - 1
        });
        let is_on = |interface: &str, rdma: Option<&RdmaDevice>| match rdma.and_then(|it| it.domain(&offer.provider)) {
            // UCX has one domain for all devices.
            Some(domain) => domain == offer.device || offer.device == "ucx",
            None => interface == offer.device,
        };
        for (device, _) in devices.iter().filter(|(device, rdma)| is_on(&device.name, rdma.as_ref())) {
            let interface = FabricInterface {
                provider: offer.provider.clone(),
                numanode: device.numa_node,
                priority: u32::try_from(priority).unwrap_or(u32::MAX),
                netdevclass: device_class(&device.name),
                device: device.name.clone(),
            };
            if !excluded.contains(&device.name.as_str()) && !interfaces.contains(&interface) {
                interfaces.push(interface);
            }
        }
    }
    let nodes = machine.nodes();
    let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    Ok(NetworkScanResp { interfaces, numacount: number(nodes.len()), corespernuma: number(nodes[0].cores.len()) })
}

/// What `daos_server network scan` shows of a scan.
pub fn view(found: &NetworkScanResp) -> Outcome {
    let mut by_place: BTreeMap<(u32, &str), Vec<&str>> = BTreeMap::new();
    for interface in &found.interfaces {
        by_place.entry((interface.numanode, &interface.provider)).or_default().push(&interface.device);
    }
    let mut table = Table::new(&["NUMA Node", "Provider", "Interfaces"]);
    for ((node, provider), devices) in by_place {
        table.row([node.to_string(), provider.to_string(), devices.join(", ")]);
    }
    let text = if table.is_empty() { "No interface fits\n".to_string() } else { table.render() };
    let interface = |it: &FabricInterface| {
        json!({
            "Provider": it.provider, "Device": it.device, "NumaNode": it.numanode, "Priority": it.priority,
            "NetDevClass": it.netdevclass,
        })
    };
    let interfaces: Vec<_> = found.interfaces.iter().map(interface).collect();
    let json = json!({ "Interfaces": interfaces, "NumaCount": found.numacount, "CoresPerNuma": found.corespernuma });
    Outcome::new(json, text)
}

/// The kernel's class of a network interface (1 Ethernet, 32 InfiniBand, 772 loopback).
pub fn device_class(interface: &str) -> u32 {
    let path = format!("/sys/class/net/{interface}/type");
    std::fs::read_to_string(path).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(DEVICE_CLASS_ETHERNET)
}

/// Class of a network device about which nothing is known (`ARPHRD_ETHER` of Linux).
pub(crate) const DEVICE_CLASS_ETHERNET: u32 = 1;

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: loopback is there for TCP, once for each provider; a provider that isn't there has none, nor has one left out.
    #[test]
    fn loopback_is_found() {
        let all = scan("all", &[]).unwrap();
        let with =
            |provider: &str| all.interfaces.iter().filter(|it| it.provider == provider && it.device == "lo").count();
        assert_eq!(with("ofi+tcp"), 1, "{all:?}");
        assert!(all.numacount > 0 && all.corespernuma > 0);
        assert!(
            scan("ofi+tcp", &["lo"]).unwrap().interfaces.iter().all(|it| it.device != "lo" && it.provider == "ofi+tcp")
        );
        let none = scan("ofi+nothing", &[]).unwrap();
        assert!(none.interfaces.is_empty() && view(&none).text.contains("No interface"));
    }
}
