//! `config generate` of dmg and daos_server: a daos_server.yml for hosts with the hardware that a scan found.
//!
//! An engine for each NUMA node, or so many as are asked for, each with the network interface, the persistent memory and the
//! SSDs near it (`storage`). Of the providers that reach enough nodes the best one is taken.
//!
//! | cores of a node, less 2 for services | targets | helpers |
//! |---|---|---|
//! | c, without SSDs | c, at most 16 | 0 |
//! | c, with s SSDs | as many for each SSD as 80 % of c allow, or the lesser of c and s | a quarter of the targets |

mod storage;

use clap::{Args, ValueEnum};
use daos_common::{Der, Result};
use daos_proto::ctl::FabricInterface;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use storage::{Plan, Tier};

/// Fabric port of the first engine, and between two engines.
const FABRIC_PORT: u16 = 31416;
const FABRIC_PORT_STEP: u16 = 1000;
/// Cores of an engine that aren't for targets.
const SERVICE_CORES: u32 = 2;
/// Most targets of an engine without SSDs.
const TARGETS_MAX: u32 = 16;

/// Kind of network; the numbers are the kernel's (`ARPHRD_*`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[allow(missing_docs)]
pub enum NetClass {
    Ethernet = 1,
    Infiniband = 32,
}

/// What is wanted.
#[derive(Args, Clone, Debug)]
pub struct Wanted {
    /// Old name of --ms-replicas
    #[arg(short = 'a', long, hide = true, value_name = "HOSTS")]
    access_points: Option<String>,
    /// Hosts of the management service, an odd number, e.g. node1,node2,node3
    #[arg(short = 'r', long, default_value = "localhost", value_name = "HOSTS")]
    ms_replicas: String,
    /// Number of engines on each host; without, one for each NUMA node. Those without an interface near them share another's
    #[arg(short = 'e', long, value_name = "COUNT")]
    num_engines: Option<u32>,
    /// Without SSDs or files; with --use-tmpfs-scm, a reboot then loses all data
    #[arg(short = 's', long)]
    scm_only: bool,
    /// Block devices to take instead of NVMe SSDs, e.g. /dev/sdb,/dev/sdc; formatting erases them
    #[arg(long, value_delimiter = ',', value_name = "DEVICES", conflicts_with_all = ["scm_only", "file_size"])]
    disks: Vec<String>,
    /// Keep each engine's data in a file of this size instead of NVMe SSDs [default: 4 for each target, at least 16]
    #[arg(long, value_name = "GB", value_parser = clap::value_parser!(u64).range(1..), conflicts_with = "scm_only")]
    file_size: Option<u64>,
    /// Kind of network [default: infiniband if the host has any, else ethernet]
    #[arg(short = 'c', long, value_enum)]
    net_class: Option<NetClass>,
    /// Fabric provider, e.g. ofi+tcp; without, the best one
    #[arg(short = 'p', long, value_name = "PROVIDER")]
    net_provider: Option<String>,
    /// Memory instead of persistent memory, with the NVMe SSDs that there are
    #[arg(short = 't', long)]
    use_tmpfs_scm: bool,
    /// Directory on a disk for control metadata and data files, without persistent memory [default: /var/daos]
    #[arg(short = 'm', long, value_name = "DIR")]
    control_metadata_path: Option<String>,
    /// Fabric port of each engine, e.g. 20000,21000
    #[arg(short = 'f', long, value_name = "PORTS")]
    fabric_ports: Option<String>,
}

/// A network interface with a provider that works on it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Interface {
    pub provider: String,
    pub device: String,
    pub numa_node: u32,
    /// The lower, the better.
    pub priority: u32,
    /// The kernel's number of its kind.
    pub class: u32,
}

impl From<FabricInterface> for Interface {
    fn from(found: FabricInterface) -> Interface {
        Interface {
            provider: found.provider,
            device: found.device,
            numa_node: found.numanode,
            priority: found.priority,
            class: found.netdevclass,
        }
    }
}

/// The hardware of a host. Devices stand with their NUMA node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Hardware {
    pub interfaces: Vec<Interface>,
    pub nodes: u32,
    pub cores_per_node: u32,
    /// PCI addresses.
    pub nvme: Vec<(String, u32)>,
    /// Names below /dev.
    pub pmem: Vec<(String, u32)>,
}

/// The file.
#[derive(Serialize, Debug)]
pub struct ServerFile {
    #[serde(skip)]
    comment: Option<&'static str>,
    port: u16,
    mgmt_svc_replicas: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transport_config: Option<BTreeMap<&'static str, bool>>,
    provider: String,
    control_log_file: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    control_metadata: Option<BTreeMap<&'static str, String>>,
    engines: Vec<Engine>,
}

#[derive(Serialize, Debug)]
struct Engine {
    targets: u32,
    nr_xs_helpers: u32,
    pinned_numa_node: u32,
    fabric_iface: String,
    fabric_iface_port: u16,
    log_file: String,
    storage: Vec<Tier>,
}

impl ServerFile {
    /// Its text.
    ///
    /// # Errors
    /// `MISC`: it can't be written as YAML.
    pub fn to_yaml(&self) -> Result<String> {
        let keys = serde_saphyr::to_string(self).map_err(|error| Der::MISC.err(format!("daos_server.yml: {error}")))?;
        Ok(self.comment.map(|comment| format!("# {comment}\n")).unwrap_or_default() + &keys)
    }
}

/// Makes the file; `insecure`: for a system without certificates.
///
/// # Errors
/// `INVAL`: wishes that exclude each other; `NONEXIST`: hardware that is missing, with the option that does without it.
pub fn generate(wanted: &Wanted, hardware: &Hardware, insecure: bool) -> Result<ServerFile> {
    let count = wanted.num_engines.filter(|count| *count > 0).unwrap_or(hardware.nodes.max(1)) as usize;
    let plan = Plan::new(wanted, hardware, count)?;
    let (port, replicas) = replicas(wanted)?;
    let (provider, chosen) = choose_interfaces(wanted, hardware, &plan.nodes()?, count)?;
    let ports = fabric_ports(wanted, count)?;
    let ssds = plan.ssds(chosen.iter().map(|interface| interface.numa_node));
    let (targets, nr_xs_helpers) = threads(hardware.cores_per_node, ssds as u32);
    let engine = |(index, interface): (usize, &Interface)| Engine {
        targets,
        nr_xs_helpers,
        pinned_numa_node: interface.numa_node,
        fabric_iface: interface.device.clone(),
        fabric_iface_port: ports[index],
        log_file: format!("/var/log/daos/daos_engine.{index}.log"),
        storage: plan.tiers(index, interface.numa_node, ssds, targets),
    };
    Ok(ServerFile {
        comment: plan.comment(),
        port,
        mgmt_svc_replicas: replicas,
        transport_config: insecure.then(|| BTreeMap::from([("allow_insecure", true)])),
        provider,
        control_log_file: "/var/log/daos/daos_server.log",
        control_metadata: plan.control_metadata().map(|path| BTreeMap::from([("path", path.to_string())])),
        engines: chosen.iter().enumerate().map(engine).collect(),
    })
}

fn near(devices: &[(String, u32)], node: u32) -> Vec<String> {
    devices.iter().filter(|(_, of)| *of == node).map(|(name, _)| name.clone()).collect()
}

/// The replicas, and the port that they all have.
fn replicas(wanted: &Wanted) -> Result<(u16, Vec<String>)> {
    const PORT: u16 = 10001;
    let list = wanted.access_points.as_ref().unwrap_or(&wanted.ms_replicas);
    let list: Vec<String> =
        list.split(',').map(|host| host.trim().to_string()).filter(|host| !host.is_empty()).collect();
    if list.len().is_multiple_of(2) {
        return Err(Der::INVAL.err(format!("--ms-replicas names {} hosts; an odd number is needed", list.len())));
    }
    let port = |host: &String| match host.rsplit_once(':') {
        Some((_, port)) => port.parse().map_err(|_| Der::INVAL.err(format!("--ms-replicas: {host:?} has no port"))),
        None => Ok(PORT),
    };
    let ports = list.iter().map(port).collect::<Result<BTreeSet<u16>>>()?;
    match (ports.len(), ports.first()) {
        (1, Some(port)) => Ok((*port, list)),
        _ => Err(Der::INVAL.err("--ms-replicas: all must have the same port")),
    }
}

/// The provider that reaches enough of `nodes` best, and the interface of each engine in the order of their nodes.
fn choose_interfaces(
    wanted: &Wanted,
    hardware: &Hardware,
    nodes: &[u32],
    count: usize,
) -> Result<(String, Vec<Interface>)> {
    let is_network = |it: &Interface| NetClass::value_variants().iter().any(|class| it.class == *class as u32);
    if !hardware.interfaces.iter().any(is_network) {
        return Err(Der::NONEXIST.err(
            "the host has no Ethernet or InfiniBand interface with an address, and other hosts can't reach its loopback: \
             bring one up, or run `daos_server dev` for a system on this host alone",
        ));
    }
    let has_infiniband = hardware.interfaces.iter().any(|it| it.class == NetClass::Infiniband as u32);
    let class = wanted.net_class.unwrap_or(if has_infiniband { NetClass::Infiniband } else { NetClass::Ethernet });
    let mut best: BTreeMap<&str, BTreeMap<u32, &Interface>> = BTreeMap::new();
    let fits = |it: &&Interface| {
        let provider = wanted.net_provider.as_ref().is_none_or(|provider| *provider == it.provider);
        provider && it.class == class as u32 && nodes.contains(&it.numa_node)
    };
    for interface in hardware.interfaces.iter().filter(fits) {
        let of_node = best.entry(&interface.provider).or_default().entry(interface.numa_node).or_insert(interface);
        if interface.priority < of_node.priority {
            *of_node = interface;
        }
    }
    // Who names more engines than any provider has nodes with interfaces wants them to share.
    let shares = wanted.num_engines.is_some() && best.values().all(|interfaces| interfaces.len() < count);
    let of_provider = |(provider, interfaces): (&str, BTreeMap<u32, &Interface>)| {
        let ssds = |it: &Interface| near(&hardware.nvme, it.numa_node).len();
        let without = nodes.iter().filter(|node| shares && !interfaces.contains_key(node));
        let shared =
            without.zip(interfaces.values().cycle()).map(|(&numa_node, it)| Interface { numa_node, ..(*it).clone() });
        let mut interfaces: Vec<Interface> = interfaces.values().copied().cloned().chain(shared).collect();
        interfaces.sort_by_key(|it| (it.priority, std::cmp::Reverse(ssds(it)), it.numa_node));
        interfaces.truncate(count);
        interfaces.sort_by_key(|it| it.numa_node);
        (interfaces.len() == count).then(|| (provider.to_string(), interfaces))
    };
    let possible = best.into_iter().filter_map(of_provider);
    let cost =
        |(_, interfaces): &(String, Vec<Interface>)| interfaces.iter().map(|it| u64::from(it.priority)).sum::<u64>();
    possible.min_by_key(cost).ok_or_else(|| {
        let there =
            hardware.interfaces.iter().map(|it| format!("{} with {} (class {})", it.device, it.provider, it.class));
        let there: Vec<String> = there.collect();
        let class = format!("{class:?}").to_lowercase();
        Der::NONEXIST.err(format!(
            "{count} NUMA nodes with storage and a network interface of class {class} are wanted; there are {}; \
             --net-class and --net-provider choose others, --num-engines fewer engines, or so many that they share interfaces",
            there.join(", ")
        ))
    })
}

fn fabric_ports(wanted: &Wanted, count: usize) -> Result<Vec<u16>> {
    let Some(list) = &wanted.fabric_ports else {
        return Ok((0..count).map(|index| FABRIC_PORT + index as u16 * FABRIC_PORT_STEP).collect());
    };
    let port = |text: &str| text.trim().parse::<u16>().ok().filter(|port| *port > 0);
    match list.split(',').map(port).collect::<Option<Vec<u16>>>() {
        Some(ports) if ports.len() >= count => Ok(ports),
        _ => Err(Der::INVAL.err(format!("--fabric-ports {list:?}: {count} ports are needed, e.g. 20000,21000"))),
    }
}

/// Targets and helpers of an engine.
fn threads(cores: u32, ssds: u32) -> (u32, u32) {
    let cores = cores.saturating_sub(SERVICE_CORES).max(1);
    if ssds == 0 {
        return (cores.min(TARGETS_MAX), 0);
    }
    match cores * 4 / 5 / ssds {
        0 => (ssds.min(cores), 0),
        each => (ssds * each, ssds * each / 4),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        wanted: Wanted,
    }

    fn hardware() -> Hardware {
        let interface = |provider: &str, device: &str, numa_node, priority, class| Interface {
            provider: provider.into(),
            device: device.into(),
            numa_node,
            priority,
            class,
        };
        let ssd = |bus: u32| (format!("0000:{bus:02x}:00.0"), bus / 4);
        Hardware {
            interfaces: vec![
                interface("ofi+tcp", "eth0", 0, 3, 1),
                interface("ofi+tcp", "eth1", 1, 3, 1),
                interface("ofi+verbs;ofi_rxm", "ib0", 0, 1, 32),
            ],
            nodes: 2,
            cores_per_node: 26,
            nvme: (0..7).map(ssd).collect(),
            pmem: vec![("pmem0".into(), 0), ("pmem1".into(), 1)],
        }
    }

    fn made(options: &str) -> Result<String> {
        let line = Line::try_parse_from(format!("x {options}").split_whitespace()).unwrap();
        generate(&line.wanted, &hardware(), false)?.to_yaml()
    }

    /// Aim: each engine gets what is near it, all as many SSDs, and threads by the table.
    #[test]
    fn engines_by_node() {
        let text = made("-c ethernet -r a,b,c").unwrap();
        for part in ["eth0", "eth1", "31416", "32416", "/dev/pmem1", "0000:05:00.0", "targets: 18", "nr_xs_helpers: 4"]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert!(!text.contains("0000:03:00.0"), "as many SSDs as the other has: {text}");
        let one = made("-e 1").unwrap();
        assert!(one.contains("ib0") && one.contains("0000:03:00.0") && !one.contains("pmem1"), "{one}");
        let sharing = made("-e 2").unwrap();
        assert!(sharing.matches("ib0").count() == 2 && sharing.contains("pinned_numa_node: 1"), "{sharing}");
        let on_ssd = made("-e 1 -t -m /var/daos -f 7").unwrap();
        assert!(on_ssd.matches("class: nvme").count() == 2 && on_ssd.contains("path: /var/daos"), "{on_ssd}");
        assert_eq!((threads(2, 0), threads(40, 0), threads(6, 8)), ((1, 0), (16, 0), (4, 0)));
    }

    /// Aim: named disks are dealt out evenly, and take the place of the NVMe SSDs, as a file does.
    #[test]
    fn disks_and_files() {
        let disks = made("-c ethernet -t --disks /dev/sdb,/dev/sdc").unwrap();
        assert_eq!(disks.matches("class: kdev").count(), 2, "{disks}");
        let files = made("-e 1 -t -m /srv/daos --file-size 100").unwrap();
        assert!(files.contains("/srv/daos/data0") && files.contains("bdev_size: 100"), "{files}");
        assert!(!disks.contains("nvme") && !files.contains("nvme"), "{disks}{files}");
    }

    /// Aim: what is missing is named with the option that does without it.
    #[test]
    fn refusals() {
        for (options, part) in [
            ("", "class infiniband"),
            ("-c ethernet -e 3", "--use-tmpfs-scm"),
            ("-c ethernet -t -e 3", "--scm-only"),
            ("-e 1 -r a,b", "odd"),
            ("-e 1 -r a:1,b:2,c:1", "same port"),
            ("-e 1 -m /x", "--use-tmpfs-scm"),
            ("-c ethernet -f 1", "2 ports"),
            ("-c ethernet --disks /dev/sdb", "shared evenly"),
            ("-e 1 --disks /dev/sdb,/dev/sdb", "twice"),
            ("-e 1 --disks sdb", "absolute"),
        ] {
            let error = made(options).unwrap_err();
            assert!(error.message().contains(part), "{options:?}: {error}");
        }
    }
}
