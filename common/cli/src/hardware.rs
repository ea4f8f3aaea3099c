//! What the kernel tells of a machine: NUMA nodes, network and block devices, NVMe, persistent memory, huge pages.
//!
//! Read from sysfs and procfs below a root that tests choose. Only the number of huge pages and the drivers of NVMe controllers are ever changed.

use daos_common::size::print_size_decimal;
use daos_common::{Der, Error, Result};
use daos_os::huge_pages::HugePages;
use serde_json::{Map, Value, json};
use std::fs;
use std::path::{Path, PathBuf};

/// Bytes of the sectors in which the kernel gives sizes.
const SECTOR_BYTES: u64 = 512;
/// PCI class of NVMe controllers: storage, non-volatile, NVM Express.
const NVME_CLASS: &str = "0x010802";

/// A machine.
#[derive(Clone, Debug)]
pub struct Machine {
    root: PathBuf,
}

/// A NUMA node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its number.
    pub id: u32,
    /// Its processor cores.
    pub cores: Vec<u32>,
}

/// Kind of a [`Device`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum DeviceKind {
    Network,
    Block,
}

impl DeviceKind {
    fn name(self) -> &'static str {
        match self {
            DeviceKind::Network => "network interface",
            DeviceKind::Block => "block device",
        }
    }
}

/// A network or block device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Device {
    /// The kernel's name, e.g. `eth0`.
    pub name: String,
    /// What it is.
    pub kind: DeviceKind,
    /// NUMA node that it is near.
    pub numa_node: u32,
    /// PCI address of the hardware behind it; `None` for a virtual one.
    pub pci_address: Option<String>,
    /// Size in bytes; 0 for a network device.
    pub bytes: u64,
}

/// An NVMe controller.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Nvme {
    pub pci_address: String,
    pub numa_node: u32,
    /// The driver that it is bound to: `nvme`, `vfio-pci`, `uio_pci_generic`; empty without.
    pub driver: String,
    /// Known only while the kernel's own driver has it, as is the rest.
    pub model: String,
    pub serial: String,
    pub firmware: String,
    pub bytes: u64,
    /// Its first namespace.
    pub block_device: Option<String>,
    /// The block devices of all its namespaces.
    pub namespaces: Vec<String>,
}

/// A namespace of persistent memory.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Pmem {
    /// Name below /dev.
    pub device: String,
    pub numa_node: u32,
    pub bytes: u64,
}

impl Machine {
    /// This one.
    pub fn here() -> Machine {
        Machine::at("/")
    }

    /// One whose `sys` and `proc` are below `root`.
    pub fn at(root: impl Into<PathBuf>) -> Machine {
        Machine { root: root.into() }
    }

    fn read(&self, path: impl AsRef<Path>) -> String {
        fs::read_to_string(self.root.join(path)).map(|text| text.trim().to_string()).unwrap_or_default()
    }

    /// Names in a folder, sorted; none when it isn't there.
    fn list(&self, path: impl AsRef<Path>) -> Vec<String> {
        let entries = fs::read_dir(self.root.join(path)).into_iter().flatten().flatten();
        let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.sort();
        names
    }

    /// The NUMA node of a device's folder; 0 where the machine has one node or doesn't say (-1).
    fn numa_node(&self, device: &str) -> u32 {
        self.read(format!("{device}/numa_node")).parse().unwrap_or(0)
    }

    /// The NUMA nodes, at least one.
    pub fn nodes(&self) -> Vec<Node> {
        let folder = "sys/devices/system/node";
        let mut nodes: Vec<Node> = self
            .list(folder)
            .iter()
            .filter_map(|name| {
                let cores = numbers(&self.read(format!("{folder}/{name}/cpulist")));
                Some(Node { id: name.strip_prefix("node")?.parse().ok()?, cores })
            })
            .collect();
        nodes.sort_by_key(|node| node.id);
        if nodes.is_empty() {
            nodes.push(Node { id: 0, cores: numbers(&self.read("sys/devices/system/cpu/online")) });
        }
        nodes
    }

    /// Network and block devices, by kind and name. Block devices without a size (unused loops) are left out.
    pub fn devices(&self) -> Vec<Device> {
        let of = |kind: DeviceKind, folder: &str| -> Vec<Device> {
            let device = |name: String| {
                let path = format!("{folder}/{name}");
                let bytes = self.read(format!("{path}/size")).parse::<u64>().unwrap_or(0) * SECTOR_BYTES;
                let numa_node = self.numa_node(&format!("{path}/device"));
                Device { pci_address: self.pci_address(&path), name, kind, numa_node, bytes }
            };
            self.list(folder).into_iter().map(device).collect()
        };
        let mut devices = of(DeviceKind::Network, "sys/class/net");
        devices.extend(of(DeviceKind::Block, "sys/block").into_iter().filter(|device| device.bytes > 0));
        devices
    }

    /// The last PCI address on the way to a device.
    fn pci_address(&self, device: &str) -> Option<String> {
        let path = fs::canonicalize(self.root.join(device)).ok()?;
        let names = path.iter().rev().filter_map(|name| name.to_str());
        names.map(str::to_string).find(|name| is_pci_address(name))
    }

    /// The NVMe controllers, whatever driver has them.
    pub fn nvme(&self) -> Vec<Nvme> {
        let folder = "sys/bus/pci/devices";
        let is_nvme = |address: &String| self.read(format!("{folder}/{address}/class")) == NVME_CLASS;
        let controller = |pci_address: String| {
            let path = format!("{folder}/{pci_address}");
            let driver = fs::read_link(self.root.join(&path).join("driver")).ok();
            let name = self.list(format!("{path}/nvme")).into_iter().next().unwrap_or_default();
            let own = |file: &str| self.read(format!("{path}/nvme/{name}/{file}"));
            // With native multipath a controller has nvme0c1n1, a hidden path to the block device nvme0n1.
            let mut spaces: Vec<(u32, String)> =
                self.list(format!("{path}/nvme/{name}")).iter().filter_map(|it| namespace(it)).collect();
            spaces.sort();
            let sectors =
                spaces.iter().filter_map(|(_, it)| self.read(format!("sys/block/{it}/size")).parse::<u64>().ok());
            Nvme {
                numa_node: self.numa_node(&path),
                driver: driver.and_then(|it| Some(it.file_name()?.to_str()?.to_string())).unwrap_or_default(),
                model: own("model"),
                serial: own("serial"),
                firmware: own("firmware_rev"),
                bytes: sectors.sum::<u64>() * SECTOR_BYTES,
                block_device: spaces.first().map(|(_, name)| format!("/dev/{name}")),
                namespaces: spaces.iter().map(|(_, name)| format!("/dev/{name}")).collect(),
                pci_address,
            }
        };
        self.list(folder).into_iter().filter(is_nvme).map(controller).collect()
    }

    /// The namespaces of persistent memory.
    pub fn pmem(&self) -> Vec<Pmem> {
        let devices = self.devices().into_iter().filter(|device| device.name.starts_with("pmem"));
        devices.map(|it| Pmem { numa_node: it.numa_node, bytes: it.bytes, device: it.name }).collect()
    }

    /// Memory of the machine in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let text = self.read("proc/meminfo");
        let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
        line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or(0) << 10
    }

    /// The file by which a process would open a PCI device that is bound to `vfio-pci`; `None` without an IOMMU.
    pub fn vfio_group(&self, address: &str) -> Option<PathBuf> {
        let group = fs::read_link(self.root.join(format!("sys/bus/pci/devices/{address}/iommu_group"))).ok()?;
        Some(self.root.join("dev/vfio").join(group.file_name()?))
    }

    /// Binds a PCI device to a driver; without one, to its usual driver.
    ///
    /// # Errors
    /// `NO_PERM` for who isn't root; `IO`: no driver has taken it.
    pub fn bind(&self, address: &str, driver: Option<&str>) -> Result<()> {
        let device = self.root.join("sys/bus/pci/devices").join(address);
        let write =
            |path: PathBuf, text: &str| fs::write(&path, text).map_err(|error| Error::from(error).at(path.display()));
        write(device.join("driver_override"), driver.unwrap_or("\n"))?;
        if device.join("driver").exists() {
            write(device.join("driver/unbind"), address)?;
        }
        write(self.root.join("sys/bus/pci/drivers_probe"), address)?;
        match device.join("driver").exists() {
            true => Ok(()),
            false => Err(Der::IO
                .err(format!("{} has not taken {address}; see `dmesg`", driver.unwrap_or("the kernel's driver")))),
        }
    }

    /// Its huge pages.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the kernel has none.
    pub fn huge_pages(&self) -> Result<HugePages> {
        HugePages::parse(&self.read("proc/meminfo"))
    }

    /// Has the kernel keep so many huge pages; returns how many it has then.
    ///
    /// # Errors
    /// `NO_PERM` for who isn't root; `NOMEM` when it has fewer: memory is taken, or in small pieces.
    pub fn set_huge_pages(&self, count: u64) -> Result<u64> {
        let path = self.root.join("proc/sys/vm/nr_hugepages");
        let place = || format!("huge pages ({})", path.display());
        fs::write(&path, count.to_string()).map_err(|error| Error::from(error).at(place()))?;
        let has = self.read("proc/sys/vm/nr_hugepages").parse().unwrap_or(0);
        match has >= count {
            true => Ok(has),
            false => Err(Der::NOMEM.err(format!(
                "{}: the kernel could set aside {has} of {count}; free memory, or do it right after a start of the machine",
                place()
            ))),
        }
    }

    /// Nodes and devices for people.
    pub fn topology_text(&self) -> String {
        let devices = self.devices();
        let mut text = String::new();
        let line = |device: &Device| {
            let address = device.pci_address.as_ref().map(|address| format!("{address} ")).unwrap_or_default();
            let size = if device.bytes > 0 { format!("{} ", print_size_decimal(device.bytes)) } else { String::new() };
            format!("    {address}{} ({size}{})\n", device.name, device.kind.name())
        };
        for node in self.nodes() {
            let cores: Vec<String> = node.cores.iter().map(u32::to_string).collect();
            text.push_str(&format!("NUMA Node {}\n  CPU cores: {}\n  PCI devices:\n", node.id, cores.join(",")));
            let near = devices.iter().filter(|it| it.numa_node == node.id && it.pci_address.is_some());
            near.for_each(|device| text.push_str(&line(device)));
        }
        text.push_str("Virtual Devices\n");
        devices.iter().filter(|it| it.pci_address.is_none()).for_each(|device| text.push_str(&line(device)));
        text
    }

    /// The same as JSON.
    pub fn topology_json(&self) -> Value {
        let (mut nodes, devices) = (Map::new(), self.devices());
        for node in self.nodes() {
            let near = || devices.iter().filter(|device| device.numa_node == node.id);
            let mut pci = Map::new();
            for device in near() {
                let Some(address) = &device.pci_address else { continue };
                let of_address = pci.entry(address.clone()).or_insert_with(|| json!([]));
                if let Some(list) = of_address.as_array_mut() {
                    list.push(json!({ "name": device.name, "type": device.kind.name(), "pci_address": address }));
                }
            }
            let is_block = |device: &&Device| device.kind == DeviceKind::Block && device.pci_address.is_some();
            let blocks = near().filter(is_block).map(|it| json!({ "name": it.name, "size": it.bytes }));
            let value = json!({
                "id": node.id,
                "cores": node.cores.iter().map(|core| json!({ "id": core })).collect::<Vec<_>>(),
                "pci_devices": pci,
                "block_devices": blocks.collect::<Vec<_>>(),
            });
            nodes.insert(node.id.to_string(), value);
        }
        let free = devices.iter().filter(|device| device.pci_address.is_none());
        let free =
            free.map(|device| json!({ "name": device.name, "type": device.kind.name(), "backing_device": null }));
        json!({ "numa_nodes": nodes, "virtual_devices": free.collect::<Vec<_>>() })
    }
}

/// The number and the block device of an entry `nvme0n1` or `nvme0c1n1`.
fn namespace(entry: &str) -> Option<(u32, String)> {
    let (owner, number) = entry.strip_prefix("nvme")?.split_once('n')?;
    Some((number.parse().ok()?, format!("nvme{}n{number}", owner.split('c').next()?)))
}

/// `0000:81:00.0`
fn is_pci_address(name: &str) -> bool {
    let parts: Vec<&str> = name.split([':', '.']).collect();
    parts.len() == 4 && parts.iter().all(|part| u32::from_str_radix(part, 16).is_ok())
}

/// The numbers of `0-3,8`.
fn numbers(text: &str) -> Vec<u32> {
    let range = |part: &str| {
        let (low, high) = part.split_once('-').unwrap_or((part, part));
        Some(low.trim().parse::<u32>().ok()?..=high.trim().parse::<u32>().ok()?)
    };
    text.split(',').filter_map(range).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: this machine has a node with cores, and loopback as a virtual device.
    #[test]
    fn this_machine() {
        let here = Machine::here();
        assert!(!here.nodes()[0].cores.is_empty() && here.memory_bytes() > 0);
        let is_loopback = |device: &Device| device.name == "lo" && device.pci_address.is_none();
        assert!(here.devices().iter().any(is_loopback), "{}", here.topology_text());
        assert!(here.topology_json()["numa_nodes"]["0"]["cores"].is_array());
    }

    /// Aim: controllers and persistent memory are read as the kernel lays them out, and huge pages that it doesn't give are an
    /// error.
    #[test]
    fn a_storage_host() {
        let dir = tempfile::tempdir().unwrap();
        let put = |path: &str, text: &str| {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let controller = "sys/bus/pci/devices/0000:81:00.0";
        put(&format!("{controller}/class"), "0x010802\n");
        put(&format!("{controller}/numa_node"), "1\n");
        put(&format!("{controller}/nvme/nvme0/model"), "Fast 1T  \n");
        put("sys/bus/pci/devices/0000:00:01.0/class", "0x020000\n");
        put(&format!("{controller}/nvme/nvme0/nvme3c0n1/size"), "2048\n");
        put(&format!("{controller}/nvme/nvme0/ng0n1/dev"), "");
        put("sys/block/nvme3n1/size", "2048\n");
        put("sys/block/pmem0/size", "4096\n");
        put("sys/devices/system/node/node1/cpulist", "0-2,7\n");
        let machine = Machine::at(dir.path());
        let nvme = machine.nvme();
        assert_eq!((nvme.len(), nvme[0].numa_node, nvme[0].bytes, nvme[0].model.as_str()), (1, 1, 1 << 20, "Fast 1T"));
        assert_eq!(nvme[0].block_device.as_deref(), Some("/dev/nvme3n1"));
        assert_eq!(machine.pmem(), [Pmem { device: "pmem0".into(), numa_node: 0, bytes: 2 << 20 }]);
        assert_eq!(machine.nodes(), [Node { id: 1, cores: vec![0, 1, 2, 7] }]);
        put("proc/sys/vm/nr_hugepages", "0");
        assert_eq!(machine.set_huge_pages(12).unwrap(), 12);
        assert!(Machine::at("/nowhere").set_huge_pages(1).is_err());
    }
}
