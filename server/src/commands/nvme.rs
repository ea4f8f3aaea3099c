//! `daos_server nvme`: listing controllers, and passing them between the kernel's driver and SPDK.

use super::host::{load_if_any, user_id};
use crate::cli::{NvmeArgs, NvmeCommand};
use crate::config::ServerConfig;
use crate::engine::process::program;
use crate::storage::{bdev, spdk};
use daos_blob::{Content, Kind};
use daos_cli::hardware::{Machine, Nvme};
use daos_cli::{Outcome, Table};
use daos_common::size::print_size_decimal;
use daos_common::{Der, Error, Result};
use serde_json::{Value, json};
use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Without `--hugepages`, and without drives of SPDK in a configuration.
const HUGE_PAGES_DEFAULT: u64 = 1024;
const KERNEL_DRIVER: &str = "nvme";

pub(super) fn run(machine: &Machine, command: NvmeCommand) -> Result<Outcome> {
    let (args, (pages, notes)) = match &command {
        NvmeCommand::Scan { .. } => return Ok(view(&machine.nvme())),
        NvmeCommand::Prepare { nvme, hugepages } => (nvme, prepare(machine, nvme, *hugepages)?),
        NvmeCommand::Reset { nvme } => (nvme, reset(machine, nvme)?),
    };
    let shown = view(&Selection::of(args, None).among(machine));
    let notes: String = notes.iter().map(|note| format!("{note}\n")).collect();
    let json = json!({ "hugepages": pages, "controllers": shown.json });
    Ok(Outcome::new(json, format!("Huge pages: {pages}\n{}{notes}", shown.text)))
}

/// The controllers that a command is for.
struct Selection {
    /// `None`: all.
    allowed: Option<Vec<String>>,
    blocked: Vec<String>,
}

impl Selection {
    /// Those of the command line, or else those of the configuration.
    fn of(args: &NvmeArgs, config: Option<&ServerConfig>) -> Selection {
        let list =
            |text: &String| text.split([',', ' ']).filter(|it| !it.is_empty()).map(str::to_owned).collect::<Vec<_>>();
        let configured = config.map(|config| config.engines.iter().flat_map(spdk::addresses).cloned().collect());
        let excluded = config.into_iter().flat_map(|config| config.spdk.excluded.clone());
        Selection {
            allowed: args.pci_allow_list.as_ref().map(list).or(configured),
            blocked: args.pci_block_list.iter().flat_map(list).chain(excluded).collect(),
        }
    }

    fn among(&self, machine: &Machine) -> Vec<Nvme> {
        let names =
            |list: &Vec<String>, it: &Nvme| list.iter().any(|address| address.eq_ignore_ascii_case(&it.pci_address));
        let is_meant =
            |it: &Nvme| self.allowed.as_ref().is_none_or(|list| names(list, it)) && !names(&self.blocked, it);
        machine.nvme().into_iter().filter(is_meant).collect()
    }
}

/// Returns the number of huge pages, and notes.
fn prepare(machine: &Machine, args: &NvmeArgs, pages: Option<u64>) -> Result<(u64, Vec<String>)> {
    let has_spdk = program(None).and_then(|engine| spdk::is_built_in(&engine)).unwrap_or(false);
    let config = if has_spdk { load_if_any(&args.storage.file)? } else { None };
    let selection = Selection::of(args, config.as_ref());
    let (mut ready, mut failures) = (Vec::new(), Vec::new());
    if has_spdk && !args.disable_vfio && config.as_ref().is_none_or(|config| config.spdk.may_bind) {
        let is_there = |address: &&String| machine.nvme().iter().any(|it| it.pci_address.eq_ignore_ascii_case(address));
        let absent = selection.allowed.iter().flatten().filter(|address| !is_there(address));
        failures.extend(
            absent.map(|address| Der::NONEXIST.err(format!("{address}: this host has no NVMe controller there"))),
        );
        let named_in = match (&args.pci_allow_list, &selection.allowed) {
            (Some(_), _) => NamedIn::CommandLine,
            (None, Some(_)) => NamedIn::Configuration,
            (None, None) => NamedIn::Nothing,
        };
        for controller in selection.among(machine) {
            match Claim::of(machine, &controller, named_in) {
                Ok(claim) => ready.push(claim),
                Err(error) => failures.push(error.at(format!("{} keeps its driver", controller.pci_address))),
            }
        }
    }
    // First, so that the kernel keeps the drives if there are too few.
    let (pages, shortage) = set_huge_pages(machine, config.as_ref(), &ready, pages)?;
    let user = if ready.is_empty() { None } else { user_id(args.target_user.as_deref())? };
    failures.extend(ready.into_iter().filter_map(|claim| claim.give_to_spdk(machine, user).err()));
    let mut notes = tolerate(args, failures.into_iter())?;
    notes.extend(shortage);
    if selection.among(machine).iter().any(|it| it.driver == KERNEL_DRIVER) {
        notes
            .push("Devices with driver nvme are ready: engines use them through the kernel, without huge pages".into());
    }
    Ok((pages, notes))
}

/// Returns their number, and a note if that is less than the engines could use.
fn set_huge_pages(
    machine: &Machine,
    config: Option<&ServerConfig>,
    claims: &[Claim],
    asked: Option<u64>,
) -> Result<(u64, Option<String>)> {
    let present = machine.huge_pages()?;
    let addresses = Vec::from_iter(claims.iter().map(|claim| claim.address.clone()));
    let need = config.and_then(|config| spdk::needed_pages(machine, config, &addresses, present));
    let Some(need) = need.filter(|_| asked.is_none()) else {
        let default = if config.is_some() { 0 } else { HUGE_PAGES_DEFAULT };
        return Ok((machine.set_huge_pages(asked.unwrap_or(present.total.max(default)))?, None));
    };
    // Pages in use are other programs', unless an engine runs.
    let is_in_use = |it: &Nvme| machine.vfio_group(&it.pci_address).is_some_and(|group| is_open(&group));
    let mut own = config.iter().flat_map(|config| &config.engines).flat_map(spdk::addresses);
    let has_engine = own
        .any(|address| machine.nvme().iter().any(|it| it.pci_address.eq_ignore_ascii_case(address) && is_in_use(it)));
    let taken = if has_engine { 0 } else { present.total.saturating_sub(present.free) };
    let shortage = machine.set_huge_pages(present.total.max(taken + need.wanted)).err();
    let total = machine.huge_pages()?.total;
    let available = total.saturating_sub(taken).min(need.wanted);
    if available < need.least {
        _ = machine.set_huge_pages(present.total);
        let remedy =
            shortage.map_or("raise nr_hugepages, or leave it out".to_owned(), |error| error.message().to_owned());
        return Err(Der::NOMEM.err(format!(
            "no controller was bound: the engines need {} huge pages, and can have {available}; {remedy}",
            need.least
        )));
    }
    Ok((total, shortage.map(|error| error.message().to_owned())))
}

fn reset(machine: &Machine, args: &NvmeArgs) -> Result<(u64, Vec<String>)> {
    let has_spdk = program(None).and_then(|engine| spdk::is_built_in(&engine)).unwrap_or(false);
    // Without SPDK it serves only to find drives that a removed engine has left.
    let config = load_if_any(&args.storage.file).or_else(|error| if has_spdk { Err(error) } else { Ok(None) })?;
    let selection = Selection::of(args, config.as_ref());
    // Where no engine uses SPDK, a controller that nobody has named is somebody else's, such as a virtual machine's.
    let is_ours =
        |it: &&Nvme| (has_spdk || selection.allowed.is_some()) && [spdk::DRIVER, ""].contains(&it.driver.as_str());
    let found = selection.among(machine);
    let notes = tolerate(args, found.iter().filter(is_ours).filter_map(|it| give_to_kernel(machine, it).err()))?;
    match has_spdk && machine.nvme().iter().any(|it| it.driver == spdk::DRIVER) {
        true => Ok((machine.huge_pages()?.total, notes)),
        false => Ok((machine.set_huge_pages(0)?, notes)),
    }
}

/// A failure with a controller of the command line is an error. The others are notes, so that a dead drive doesn't keep a host down.
fn tolerate(args: &NvmeArgs, failures: impl Iterator<Item = Error>) -> Result<Vec<String>> {
    let failures: Vec<Error> = failures.collect();
    let notes: Vec<String> = failures.iter().map(|error| error.message().to_owned()).collect();
    match failures.first() {
        Some(first) if args.pci_allow_list.is_some() => Err(first.code().err(notes.join("; "))),
        _ => Ok(notes),
    }
}

/// Where the address of a controller comes from. One in the configuration may have another drive after the buses were renumbered.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NamedIn {
    CommandLine,
    Configuration,
    Nothing,
}

/// A controller that may be given to SPDK.
struct Claim {
    address: String,
    group: PathBuf,
    is_bound: bool,
    /// Its block devices, open exclusively so that nobody mounts one meanwhile.
    _namespaces: Vec<File>,
}

impl Claim {
    fn of(machine: &Machine, controller: &Nvme, named_in: NamedIn) -> Result<Claim> {
        let no_iommu =
            || Der::NOTSUPPORTED.err("it has no IOMMU; switch that on in the firmware and the kernel's command line");
        let group = machine.vfio_group(&controller.pci_address).ok_or_else(no_iommu)?;
        match controller.driver.as_str() {
            KERNEL_DRIVER if !controller.namespaces.is_empty() => {}
            KERNEL_DRIVER | spdk::DRIVER | "" if named_in != NamedIn::Nothing => {}
            KERNEL_DRIVER | spdk::DRIVER | "" => {
                return Err(Der::BUSY.err("what it holds can't be seen; name its address to prepare it all the same"));
            }
            other => {
                return Err(
                    Der::BUSY.err(format!("it is bound to {other}; stop the program that uses it, and unbind it"))
                );
            }
        }
        let namespaces =
            controller.namespaces.iter().map(|path| bdev::open_exclusively(path)).collect::<Result<_>>()?;
        controller.namespaces.iter().try_for_each(|namespace| check_content(namespace, named_in))?;
        Ok(Claim {
            address: controller.pci_address.clone(),
            group,
            is_bound: controller.driver == spdk::DRIVER,
            _namespaces: namespaces,
        })
    }

    fn give_to_spdk(self, machine: &Machine, user: Option<u32>) -> Result<()> {
        let Claim { address, group, .. } = &self;
        if !self.is_bound {
            // It may be built in, or loaded; otherwise binding fails.
            _ = std::process::Command::new("modprobe").arg(spdk::DRIVER).output();
            if let Err(error) = machine.bind(address, Some(spdk::DRIVER)) {
                _ = machine.bind(address, None);
                return Err(error.at(format!("{address} keeps its driver")));
            }
        }
        // A killed engine leaves SPDK's lock, which no other user can open.
        if !is_open(group) {
            _ = std::fs::remove_file(PathBuf::from(format!("/var/tmp/spdk_pci_lock_{address}")));
        }
        // It grants nothing without a group, and the kernel makes it so. But systemd makes it root's, until a rule of udev opens it again.
        let container = group.with_file_name("vfio");
        if user.is_some() && container.metadata().is_ok_and(|about| about.permissions().mode() & 0o006 != 0o006) {
            std::fs::set_permissions(&container, Permissions::from_mode(0o666))
                .map_err(|error| Error::from(error).at(container.display()))?;
        }
        std::os::unix::fs::chown(group, user, None).map_err(|error| Error::from(error).at(group.display()))
    }
}

fn check_content(namespace: &str, named_in: NamedIn) -> Result<()> {
    match daos_blob::inspect(Path::new(namespace)) {
        Ok(Content::Formatted(found)) if found.blobs.iter().any(|blob| blob.kind == Kind::Memory) => {
            Err(Der::NOTSUPPORTED.err("it has a pool with --mem-ratio, which needs the kernel's driver"))
        }
        Err(_) if named_in != NamedIn::CommandLine => Err(Der::BUSY
            .err(format!("{namespace} is neither blank nor of DAOS; give the address to `daos_server nvme prepare` to bind it all the same"))),
        _ => Ok(()),
    }
}

fn give_to_kernel(machine: &Machine, controller: &Nvme) -> Result<()> {
    let address = &controller.pci_address;
    if machine.vfio_group(address).is_some_and(|group| is_open(&group)) {
        return Err(Der::BUSY.err(format!("{address} keeps its driver: a process uses it; stop the engine first")));
    }
    _ = std::process::Command::new("modprobe").arg(KERNEL_DRIVER).output();
    machine.bind(address, None)
}

/// VFIO lets one process at a time open a group.
fn is_open(group: &Path) -> bool {
    std::fs::File::open(group).is_err_and(|error| error.raw_os_error() == Some(libc::EBUSY))
}

pub(super) fn view(found: &[Nvme]) -> Outcome {
    let mut table = Table::new(&["NVMe PCI", "Model", "FW Revision", "NUMA Node", "Capacity", "Driver"]);
    for Nvme { pci_address, numa_node, driver, model, firmware, bytes, .. } in found {
        let size = if *bytes > 0 { print_size_decimal(*bytes) } else { String::new() };
        table.row([pci_address.clone(), model.clone(), firmware.clone(), numa_node.to_string(), size, driver.clone()]);
    }
    let controller = |it: &Nvme| {
        json!({
            "pci_addr": it.pci_address, "model": it.model, "serial": it.serial, "fw_rev": it.firmware,
            "socket_id": it.numa_node, "namespaces": [{ "id": 1, "size": it.bytes }],
        })
    };
    let json = Value::Array(found.iter().map(controller).collect());
    Outcome::new(json, if found.is_empty() { "No NVMe SSDs on this host\n".into() } else { table.render() })
}
