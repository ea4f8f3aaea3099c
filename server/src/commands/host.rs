//! Commands that show or prepare this host without a running server.

use super::{nvme, validate};
use crate::base::network;
use crate::cli::{CertsCommand, Command, ConfigCommand, ConfigFile, NetworkCommand, ScmCommand, SupportCommand};
use crate::config::{ServerConfig, TierClass};
use crate::engine::support;
use crate::storage::format;
use crate::storage::upstream::check_not_upstream;
use crate::{certs, config};
use daos_cli::generate::{Hardware, Interface};
use daos_cli::hardware::{Machine, Pmem};
use daos_cli::support::{Collect, LogKinds, archive};
use daos_cli::{Outcome, Spinner, Table, generate};
use daos_common::size::print_size_decimal;
use daos_common::{Der, Error, Result};
use daos_os::users;
use daos_proto::control::{RELEASE, daos_version};
use daos_proto::ctl::{CollectLogReq, NetworkScanResp};
use serde_json::{Value, json};
use std::path::Path;

const NAME: &str = "DAOS Control Server";

/// Runs a command that ends by itself.
pub fn run(command: Command) -> Result<Outcome> {
    let machine = Machine::here();
    match command {
        Command::Version => {
            let version = daos_version();
            Ok(Outcome::new(json!({ "name": NAME, "version": version }), format!("{NAME} v{version}"))
                .with_release(RELEASE))
        }
        Command::Network(NetworkCommand::Scan { file, provider }) => {
            let provider = provider.or(provider_of(&file)?).unwrap_or_default();
            network::scan(&provider, &[]).map(|found| network::view(&found))
        }
        Command::Scm(command) => scm(&machine, command),
        Command::Nvme(command) => nvme::run(&machine, command),
        Command::DumpTopology { output } => {
            let mut text = machine.topology_text();
            if output != "stdout" {
                std::fs::write(&output, &text).map_err(|error| Error::from(error).at(output))?;
                text.clear();
            }
            Ok(Outcome::new(machine.topology_json(), text))
        }
        Command::Support(SupportCommand::CollectLog { file, collect, kinds }) => collect_log(&file, &collect, &kinds),
        Command::Config(ConfigCommand::Generate { wanted, .. }) => {
            let made = generate::generate(&wanted, &hardware(&machine)?, false)?;
            let json = serde_json::to_value(&made).map_err(|error| Der::MISC.err(error.to_string()))?;
            Ok(Outcome::new(json, made.to_yaml()?))
        }
        Command::Config(ConfigCommand::Validate { config }) => validate::run(config.as_deref(), &machine),
        Command::Certs(CertsCommand::Generate { dir }) => generate_certificates(&dir),
        Command::Start(_) | Command::Dev(_) | Command::Ms(_) => Err(Der::MISC.err("this command needs a runtime")),
    }
}

fn generate_certificates(dir: &Path) -> Result<Outcome> {
    let home = certs::generate(dir)?;
    let certs = home.join("certs");
    let text = format!(
        "Certificates are in {}. Copy to /etc/daos/certs, each file owned by the user that reads it:\n  hosts of \
         daos_server: daosCA.crt server.crt server.key clients/\n  hosts of daos_agent:  daosCA.crt agent.crt \
         agent.key\n  hosts of dmg:         daosCA.crt admin.crt admin.key\nKeep {} safe, and away from them.\n",
        certs.display(),
        home.join("private/daosCA.key").display()
    );
    Ok(Outcome::new(json!({ "directory": certs }), text))
}

/// The provider of the configuration. The default file needn't be valid yet: a scan helps to write it.
fn provider_of(file: &ConfigFile) -> Result<Option<String>> {
    if file.ignore_config {
        return Ok(None);
    }
    match config::find(file.config.as_deref()).and_then(|path| config::load(&path)) {
        Ok(config) => Ok(config.provider),
        Err(error) if file.config.is_some() => {
            Err(error.with_message(format!("{}; --ignore-config scans without the file", error.message())))
        }
        Err(error) => {
            if error.code() != Der::NONEXIST {
                eprintln!("scanning without the configuration: {}", daos_cli::printable(error.message()));
            }
            Ok(None)
        }
    }
}

fn hardware(machine: &Machine) -> Result<Hardware> {
    let NetworkScanResp { interfaces, .. } = network::scan("all", &[])?;
    let nodes = machine.nodes();
    Ok(Hardware {
        interfaces: interfaces.into_iter().map(Interface::from).collect(),
        nodes: nodes.len() as u32,
        cores_per_node: nodes.iter().map(|node| node.cores.len() as u32).min().unwrap_or(0),
        nvme: machine.nvme().into_iter().map(|it| (it.pci_address, it.numa_node)).collect(),
        pmem: machine.pmem().into_iter().map(|it| (it.device, it.numa_node)).collect(),
    })
}

/// The configuration, unless it is to be ignored, or none is named and the default one isn't there.
pub(super) fn load_if_any(file: &ConfigFile) -> Result<Option<ServerConfig>> {
    if file.ignore_config {
        return Ok(None);
    }
    match config::find(file.config.as_deref()).and_then(|path| config::load(&path)) {
        Err(error) if error.code() == Der::NONEXIST && file.config.is_none() => Ok(None),
        other => other.map(Some),
    }
}

pub(super) fn user_id(user: Option<&str>) -> Result<Option<u32>> {
    let Some(name) = user else { return Ok(None) };
    let id = users::user_id(name).map_err(|error| Error::from(error).at(format!("user {name}")))?;
    id.map(Some).ok_or_else(|| Der::NONEXIST.err(format!("there is no user {name:?} on this host")))
}

/// Mounts the memory tiers of class ram, and gives them to `user`: a server that isn't root can't. What was done, a line for each.
fn mount_memory(file: &ConfigFile, user: Option<&str>) -> Result<String> {
    let Some(config) = load_if_any(file)? else { return Ok(String::new()) };
    let owner = user_id(user)?;
    let mut done = String::new();
    for (index, engine) in config.engines.iter().enumerate().filter(|(_, engine)| engine.scm.class == TierClass::Ram) {
        // No failure: the unit runs this before the server, which has to start so that the storage can be formatted.
        if let Err(error) = check_not_upstream(&config, index)
            && engine.scm.mount.read_dir().is_ok_and(|mut entries| entries.next().is_some())
        {
            done.push_str(&format!("{}\n", error.message()));
            continue;
        }
        let note = format::prepare_mount(engine)?;
        let mount = &engine.scm.mount;
        std::os::unix::fs::chown(mount, owner, None).map_err(|error| Error::from(error).at(mount.display()))?;
        done.push_str(&if note.is_empty() { format!("{} is mounted\n", mount.display()) } else { note + "\n" });
    }
    Ok(done)
}

fn scm(machine: &Machine, command: ScmCommand) -> Result<Outcome> {
    let mounted = match &command {
        ScmCommand::Prepare { storage, target_user, .. } => mount_memory(&storage.file, target_user.as_deref())?,
        _ => String::new(),
    };
    let (ScmCommand::Prepare { socket, .. } | ScmCommand::Reset { socket, .. } | ScmCommand::Scan { socket, .. }) =
        command;
    let spaces: Vec<Pmem> =
        machine.pmem().into_iter().filter(|it| socket.is_none_or(|socket| socket == it.numa_node)).collect();
    match command {
        ScmCommand::Prepare { .. } if !mounted.is_empty() => Ok(Outcome::new(scm_view(&spaces).json, mounted)),
        ScmCommand::Prepare { .. } if spaces.is_empty() => Err(Der::NOTSUPPORTED.err(
            "this host has no namespace of persistent memory; if it has modules, make one for each NUMA node with \
             `ndctl create-namespace --mode fsdax`, else use class ram",
        )),
        ScmCommand::Reset { .. } => Err(Der::NOTSUPPORTED.err(format!(
            "this host has {} namespaces of persistent memory; `ndctl destroy-namespace` removes them",
            spaces.len()
        ))),
        _ => Ok(scm_view(&spaces)),
    }
}

fn scm_view(spaces: &[Pmem]) -> Outcome {
    let mut table = Table::new(&["SCM Namespace", "NUMA Node", "Capacity"]);
    for space in spaces {
        table.row([space.device.clone(), space.numa_node.to_string(), print_size_decimal(space.bytes)]);
    }
    let space = |it: &Pmem| json!({ "blockdev": it.device, "numa_node": it.numa_node, "size": it.bytes });
    let json = Value::Array(spaces.iter().map(space).collect());
    Outcome::new(json, if spaces.is_empty() { "No persistent memory on this host\n".into() } else { table.render() })
}

fn collect_log(file: &ConfigFile, collect: &Collect, kinds: &LogKinds) -> Result<Outcome> {
    // Wrong dates are better told before anything is made.
    collect.period()?;
    let kinds = kinds.chosen()?;
    let config = config::load(&config::find(file.config.as_deref())?)?;
    let folder = collect.make_folder()?;
    let request = collect.request(&folder);
    let _spinner = Spinner::start(format!("collecting in {}", folder.display()), false);
    let (mut wrong, mut done) = (Vec::new(), 0);
    for (part, command) in collect.parts(kinds.as_deref()) {
        let request = CollectLogReq { log_function: part as i32, log_cmd: command.to_string(), ..request.clone() };
        match support::collect(&config, &[], &request) {
            Ok(()) => done += 1,
            Err(error) if collect.stop_on_error => return Err(error),
            Err(error) => wrong.push(format!("{part:?} {command}: {}", error.message())),
        }
    }
    let mut text = format!("{done} parts are in {}\n", folder.display());
    if collect.archive {
        text.push_str(&format!("Archive: {}\n", archive(&folder)?.display()));
    }
    let failure = (!wrong.is_empty()).then(|| Der::MISC.err(format!("not collected: {}", wrong.join("; "))));
    Ok(Outcome::new(json!({ "target_folder": folder }), text).with_failure(failure))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::Parser;

    fn ran(line: &str) -> Result<Outcome> {
        run(Cli::try_parse_from(line.split(' ')).unwrap().command)
    }

    /// Aim: what a host lacks is said, not failed on; where something is to be done with it, the reason is given.
    #[test]
    fn hosts_without_hardware() {
        let machine = Machine::at("/nowhere");
        assert!(scm_view(&machine.pmem()).text.contains("No persistent memory"));
        assert!(nvme::view(&machine.nvme()).text.contains("No NVMe"));
        let prepare = Cli::try_parse_from("daos_server scm prepare -f --socket 0".split(' ')).unwrap().command;
        let Command::Scm(prepare) = prepare else { panic!("scm expected") };
        assert_eq!(scm(&machine, prepare).unwrap_err().code(), Der::NOTSUPPORTED);
        assert!(ran("daos_server dump-topology").unwrap().text.contains("NUMA Node 0"));
    }

    /// Aim: a generated configuration can be read, and keeps data over a reboot on any hardware, unless memory alone was asked
    /// for. Then it says so.
    #[test]
    fn generated_configurations_load() {
        let dir = tempfile::tempdir().unwrap();
        let interface =
            Interface { provider: "ofi+tcp".into(), device: "eth7".into(), numa_node: 0, priority: 0, class: 1 };
        let plain = Hardware { interfaces: vec![interface], nodes: 1, cores_per_node: 8, ..Hardware::default() };
        let nvme = vec![("0000:81:00.0".to_string(), 0), ("0000:82:00.0".to_string(), 0)];
        let with_nvme = Hardware { nvme, ..plain.clone() };
        let with_pmem = Hardware { pmem: vec![("pmem0".into(), 0)], ..with_nvme.clone() };
        for (hardware, options, classes) in [
            (&plain, "", "ram file"),
            (&plain, "-t", "ram file"),
            (&plain, "--disks /dev/sdb", "ram kdev"),
            (&plain, "-t -s -r a:7,b:7,c:7", "ram"),
            (&with_nvme, "", "ram file"),
            (&with_nvme, "-c ethernet -t", "ram nvme nvme"),
            (&with_nvme, "-c ethernet -t -m /var/daos", "ram nvme nvme"),
            (&with_pmem, "", "dcpm nvme"),
            (&with_pmem, "-s", "dcpm"),
            (&with_pmem, "--file-size 50", "dcpm file"),
        ] {
            let line = format!("daos_server config generate {options}");
            let Command::Config(ConfigCommand::Generate { wanted, .. }) =
                Cli::try_parse_from(line.split_whitespace()).unwrap().command
            else {
                panic!("{line}")
            };
            let path = dir.path().join("daos_server.yml");
            let text = generate::generate(&wanted, hardware, true).unwrap().to_yaml().unwrap();
            std::fs::write(&path, &text).unwrap();
            let config = crate::config::load(&path).unwrap_or_else(|error| panic!("{options}: {error}"));
            let [engine] = &config.engines[..] else { panic!("one engine expected: {text}") };
            assert!(config.transport.allow_insecure && engine.fabric_iface == "eth7", "{text}");
            let tiers = std::iter::once(engine.scm.class).chain(engine.bdevs.iter().map(|tier| tier.class));
            assert_eq!(tiers.map(TierClass::name).collect::<Vec<_>>().join(" "), classes, "{text}");
            let is_volatile = classes == "ram";
            assert_eq!(config.durability_warning(0).is_some(), is_volatile, "{text}");
            assert_eq!(text.contains("memory only"), is_volatile, "{text}");
        }
    }

    /// Aim: a host without a network is told so, not sent to options that can't help.
    #[test]
    fn a_host_with_only_loopback() {
        let interface =
            Interface { provider: "ofi+tcp".into(), device: "lo".into(), numa_node: 0, priority: 0, class: 772 };
        let hardware = Hardware { interfaces: vec![interface], nodes: 1, cores_per_node: 8, ..Hardware::default() };
        let Command::Config(ConfigCommand::Generate { wanted, .. }) =
            Cli::try_parse_from(["daos_server", "config", "generate"]).unwrap().command
        else {
            panic!("config generate expected")
        };
        let error = generate::generate(&wanted, &hardware, true).unwrap_err();
        assert!(error.message().contains("no Ethernet or InfiniBand interface"), "{error}");
    }

    /// Aim: a scan refuses a broken configuration that it was given, unless it is to ignore it.
    #[test]
    fn a_scan_reads_its_configuration() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "provder: ofi+tcp\n").unwrap();
        let read = |ignore_config| provider_of(&ConfigFile { config: Some(file.path().into()), ignore_config });
        assert!(read(false).unwrap_err().message().contains("provder"));
        assert_eq!(read(true), Ok(None));
    }
}
