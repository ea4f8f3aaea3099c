//! The RDMA device behind a network interface, and the fabric domain that a provider has for it. Read from sysfs.

use std::fs;
use std::path::Path;

/// An RDMA device, or a Slingshot NIC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RdmaDevice {
    /// The kernel's name, such as `mlx5_0`, `rxe0` or `cxi0`.
    pub name: String,
    /// The port that the interface is on, from 1.
    pub port: u32,
}

impl RdmaDevice {
    /// That of a network interface; `sysfs` is where sysfs is mounted.
    pub fn of(sysfs: &Path, interface: &str) -> Option<RdmaDevice> {
        // RoCE ports name their interfaces, also those without hardware of their own: VLANs, bonds, software devices.
        let devices = sysfs.join("class/infiniband");
        for name in names(&devices) {
            for port in names(&devices.join(&name).join("ports")) {
                let gids = devices.join(&name).join("ports").join(&port).join("gid_attrs/ndevs");
                if names(&gids).iter().any(|gid| read(&gids.join(gid)) == interface) {
                    return Some(RdmaDevice { name, port: port.parse().unwrap_or(1) });
                }
            }
            if read(&devices.join(&name).join("parent")) == interface {
                return Some(RdmaDevice { name, port: 1 });
            }
        }
        let own = sysfs.join("class/net").join(interface);
        let name =
            ["device/cxi", "device/infiniband"].iter().find_map(|kind| names(&own.join(kind)).into_iter().next())?;
        Some(RdmaDevice { name, port: read(&own.join("dev_port")).parse::<u32>().map_or(1, |port| port + 1) })
    }

    /// The domain by which a provider knows it; `None` for providers that know only the interface.
    pub fn domain(&self, provider: &str) -> Option<String> {
        let name = &self.name;
        match provider.split([';', '+']).collect::<Vec<_>>()[..] {
            ["ofi", "verbs" | "cxi", ..] => Some(name.clone()),
            ["ofi", "efa", ..] => Some(format!("{name}-rdm")),
            ["ofi", "opx", ..] => name.strip_prefix("hfi1_").map(|unit| format!("ib{unit}")),
            ["ucx", transports] if transports != "tcp" => Some(format!("{name}:{}", self.port)),
            _ => None,
        }
    }
}

/// Whether a provider works only on interfaces that have an RDMA device.
pub fn needs_rdma(provider: &str) -> bool {
    ["ofi+verbs", "ofi+cxi", "ofi+opx", "ucx+rc", "ucx+ud", "ucx+dc"].iter().any(|kind| provider.starts_with(kind))
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).map(|text| text.trim().to_owned()).unwrap_or_default()
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: InfiniBand, RoCE on a VLAN, software RoCE, Omni-Path and Slingshot are found as the kernel lays them out, and each provider
    /// gets its own name of them; TCP gets none.
    #[test]
    fn devices_and_domains() {
        let sysfs = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("class/net/ib1/device/infiniband/mlx4_0/node_type", ""),
            ("class/net/ib1/dev_port", "1\n"),
            ("class/net/ibs2/device/infiniband/hfi1_1/node_type", ""),
            ("class/net/hsn0/device/cxi/cxi0/dev", ""),
            ("class/net/eth9/type", "1\n"),
            ("class/infiniband/mlx5_2/ports/1/gid_attrs/ndevs/4", "eth0.7\n"),
            ("class/infiniband/rxe0/parent", "dummy0\n"),
        ] {
            let path = sysfs.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        for (interface, provider, domain) in [
            ("ib1", "ofi+verbs;ofi_rxm", Some("mlx4_0")),
            ("ib1", "ucx+dc_x", Some("mlx4_0:2")),
            ("ib1", "ofi+tcp", None),
            ("ibs2", "ofi+opx", Some("ib1")),
            ("hsn0", "ofi+cxi", Some("cxi0")),
            ("eth0.7", "ofi+verbs", Some("mlx5_2")),
            ("dummy0", "ofi+verbs", Some("rxe0")),
            ("eth9", "ofi+verbs", None),
        ] {
            let found = RdmaDevice::of(sysfs.path(), interface).and_then(|device| device.domain(provider));
            assert_eq!(found.as_deref(), domain, "{interface} with {provider}");
        }
    }
}
