//! `daos_server config validate`: checks a configuration file without starting or changing anything.
//!
//! What `daos_server start` would refuse on any host is an error. What this host lacks is only a warning, since the file may be
//! meant for another host, or for this one after it has been set up.

use crate::base::sys;
use crate::config;
use crate::config::{BdevTier, EngineConfig, ServerConfig, TierClass};
use crate::storage::bdev;
use crate::storage::upstream::check_not_upstream;
use daos_cli::Outcome;
use daos_cli::hardware::Machine;
use daos_common::size::print_size_decimal;
use daos_common::{Der, Result};
use daos_proto::control::Caller;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Checks `file`, or the default one. A `fault_cb` in it is run, as at a start.
///
/// # Errors
/// As [`crate::config::find`] and [`crate::config::load`]; `INVAL`: an entry of `bdev_list` is no absolute path, or no PCI address.
pub fn run(file: Option<&Path>, machine: &Machine) -> Result<Outcome> {
    let config = config::load(&config::find(file)?)?;
    // Only a kernel device has to be looked at to know that its name is wrong.
    let named = config.engines.iter().flat_map(devices).filter(|(class, _)| *class != TierClass::Kdev);
    let mut errors = named.filter_map(|(class, device)| bdev::check_name(class, device).err());
    if let Some(error) = errors.find(|error| error.code() == Der::INVAL) {
        return Err(error.at(config.path.display()));
    }
    check_ports(&config).map_err(|error| error.at(config.path.display()))?;
    let mut warnings = config.durability_warnings();
    let is_durable = warnings.is_empty() && !config.engines.is_empty();
    warnings.extend((0..config.engines.len()).filter_map(|index| config.dax_warning(index)));
    warnings.extend(host_warnings(&config, machine));
    warnings.extend(config.unused_keys.clone());
    let summary = match (config.engines.len(), is_durable) {
        (0, _) => "no engines, so the server only reports hardware".to_string(),
        (count, true) => format!("{count} engine(s), pools survive a reboot"),
        (count, false) => format!("{count} engine(s), pools do NOT survive a reboot"),
    };
    let mut text = format!("{} is valid: {summary}\n", config.path.display());
    text.extend(warnings.iter().map(|warning| format!("WARNING: {warning}\n")));
    let path = config.path.display().to_string();
    let json = json!({ "path": path, "engines": config.engines.len(), "durable": is_durable, "warnings": warnings });
    Ok(Outcome::new(json, text))
}

/// Checks that the server's own listeners have different ports.
fn check_ports(config: &ServerConfig) -> Result<()> {
    let listeners = listeners(config);
    for (index, (key, port)) in listeners.iter().enumerate() {
        if let Some((other, _)) = listeners[..index].iter().find(|(_, earlier)| earlier == port) {
            return Err(Der::INVAL.err(format!("{other} and {key} are both {port}; give each its own")));
        }
    }
    Ok(())
}

/// The server's own ports, by their keys.
fn listeners(config: &ServerConfig) -> Vec<(&'static str, u16)> {
    let all = [("port", config.port), ("telemetry_port", config.telemetry_port), ("web_port", config.web_port)];
    all.into_iter().filter(|(_, port)| *port != 0).collect()
}

/// What would keep this host from running the configuration.
fn host_warnings(config: &ServerConfig, machine: &Machine) -> Vec<String> {
    let mut warnings = Vec::from_iter(missing_directory("control_log_file", config.control_log_file.as_deref()));
    if let Err(error) = Caller::new(&config.transport).certificates() {
        warnings.push(error.message().to_string());
    }
    if let Some(problem) = config.control_iface.as_deref().and_then(missing_interface) {
        warnings.push(format!("control_iface {problem}"));
    }
    for (index, engine) in config.engines.iter().enumerate() {
        warnings.extend(engine_warnings(engine).into_iter().map(|warning| format!("engine {index}: {warning}")));
        // Only a warning: the fabric may have an address of its own, or ports that aren't TCP's.
        if let Some((key, port)) = listeners(config).into_iter().find(|(_, port)| *port == engine.fabric_port) {
            warnings.push(format!("engine {index}: fabric_iface_port and {key} are both {port}; give each its own"));
        }
        let is_absent = |address: &str| !machine.nvme().iter().any(|it| it.pci_address.eq_ignore_ascii_case(address));
        for (_, address) in devices(engine).filter(|(class, address)| *class == TierClass::Nvme && is_absent(address)) {
            warnings.push(format!(
                "engine {index}: bdev_list: this host has no NVMe controller at {address}; see `daos_server nvme scan`"
            ));
        }
        warnings.extend(check_not_upstream(config, index).err().map(|error| error.message().to_string()));
    }
    let wanted = config.engines.iter().fold(0u64, |sum, engine| sum.saturating_add(engine.scm.bytes));
    if wanted > machine.memory_bytes() {
        warnings.push(format!(
            "scm_size adds up to {}, and this host has {} of memory; lower it, or leave it out for half of the memory",
            print_size_decimal(wanted),
            print_size_decimal(machine.memory_bytes())
        ));
    }
    warnings
}

fn engine_warnings(engine: &EngineConfig) -> Vec<String> {
    let interface = missing_interface(&engine.fabric_iface).map(|problem| format!("fabric_iface {problem}"));
    let errors = devices(engine).filter_map(|(class, device)| bdev::check_name(class, device).err());
    let errors = errors.map(|error| error.message().to_string());
    let log = missing_directory("log_file", engine.log_file.as_deref());
    let space = engine.bdevs.iter().filter_map(missing_space);
    interface.into_iter().chain(missing_provider(&engine.provider)).chain(errors).chain(log).chain(space).collect()
}

/// Whether the files of a tier that don't exist yet are too large for their file systems.
fn missing_space(tier: &BdevTier) -> Option<String> {
    let mut needed_by_device = BTreeMap::<u64, u64>::new();
    let mut new_files =
        tier.devices.iter().map(Path::new).filter(|file| tier.class == TierClass::File && !file.exists());
    new_files.find_map(|file| {
        let directory = file.parent()?;
        let needed = needed_by_device.entry(directory.metadata().ok()?.dev()).or_default();
        *needed = needed.saturating_add(tier.bytes);
        let space = rustix::fs::statvfs(directory).ok()?;
        let free = space.f_bavail.saturating_mul(space.f_frsize);
        (*needed > free).then(|| {
            let [needed, free] = [*needed, free].map(print_size_decimal);
            format!(
                "bdev_size needs {needed} in {directory:?}, which has {free} free; lower it, or choose another place"
            )
        })
    })
}

fn missing_directory(key: &str, file: Option<&Path>) -> Option<String> {
    let directory = file?.parent().filter(|directory| directory.is_absolute())?;
    let is_missing = directory.try_exists().is_ok_and(|exists| !exists);
    is_missing
        .then(|| format!("{key}: this host has no directory {directory:?}; create it for the user of daos_server"))
}

fn devices(engine: &EngineConfig) -> impl Iterator<Item = (TierClass, &String)> {
    engine.bdevs.iter().flat_map(|tier| tier.devices.iter().map(|device| (tier.class, device)))
}

fn missing_provider(provider: &str) -> Option<String> {
    // Without the utility provider that may be layered on it.
    let core = |name: &str| match daos_fabric::canonical_provider(name) {
        ucx if ucx.starts_with("ucx+") => "ucx+all".to_string(),
        other => other.split(';').next().unwrap_or_default().to_string(),
    };
    let offers = daos_fabric::offers().unwrap_or_default();
    let known: BTreeSet<String> = offers.iter().map(|offer| core(&offer.provider)).collect();
    let list = || Vec::from_iter(known.iter().map(String::as_str)).join(", ");
    (!known.contains(&core(provider))).then(|| format!("this host has no provider {provider:?}; it has: {}", list()))
}

fn missing_interface(name: &str) -> Option<String> {
    let names: Vec<String> = sys::interfaces().ok()?.into_iter().map(|interface| interface.name).collect();
    let is_missing = !names.iter().any(|known| known == name);
    is_missing.then(|| format!("{name:?} isn't up with an IPv4 address on this host; these are: {}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENGINE: &str = "transport_config: {allow_insecure: true}\nprovider: ofi+tcp\nengines:\n- targets: 1\n  \
                          fabric_iface: lo\n  fabric_iface_port: 31316\n  storage:\n  - class: ram\n    \
                          scm_mount: /mnt/daos0\n";

    fn validated(text: &str) -> Result<Outcome> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        run(Some(file.path()), &Machine::here())
    }

    fn on_file(control: &str, file: &str) -> String {
        format!(
            "{ENGINE}  - {{class: file, bdev_list: [{file}], bdev_size: 1}}\ncontrol_metadata: {{path: {control}}}\n"
        )
    }

    /// Aim: every way of keeping data in memory only is told, and a durable configuration gets no warning.
    #[test]
    fn durability_is_told() {
        let durable = validated(&on_file("/var/daos", "/var/data0")).unwrap();
        assert_eq!((&durable.json["durable"], &durable.json["warnings"]), (&json!(true), &json!([])));
        for (text, cause) in [
            (ENGINE.to_string(), "class ram alone"),
            (format!("{ENGINE}  - {{class: file, bdev_list: [/var/data0], bdev_size: 8}}\n"), "class ram alone"),
            (on_file("/dev/shm/not/yet", "/var/data0"), "control_metadata.path /dev/shm/not/yet is on a tmpfs"),
            (on_file("/mnt/daos0/control", "/var/data0"), "outside any scm_mount"),
            (on_file("/var/daos", "/dev/shm/data0"), "bdev_list /dev/shm/data0 is on a tmpfs"),
        ] {
            let outcome = validated(&text).unwrap();
            assert_eq!(outcome.json["durable"], false, "{text}");
            assert!(outcome.text.contains("memory only") && outcome.text.contains(cause), "{}", outcome.text);
        }
    }

    /// Aim: a wrong file fails with its line; what only this host lacks is a warning.
    #[test]
    fn errors_and_warnings() {
        let error = validated(&ENGINE.replace("targets", "tragets")).unwrap_err();
        assert!(error.code() == Der::INVAL && error.message().contains("line 4"), "{error}");
        let error = validated(&on_file("/var/daos", "data0")).unwrap_err();
        assert!(error.message().contains("data0 is not an absolute path"), "{error}");
        let foreign = on_file("/var/daos", "/nowhere/data0")
            .replace("ofi+tcp", "ofi+tpc")
            .replace("iface: lo", "iface: nosuch0\n  log_file: /nologs/engine.log")
            .replace("allow_insecure: true", "ca_cert: /nowhere/ca.crt")
            .replace("/mnt/daos0\n", "/mnt/daos0\n    scm_size: 1000000\n");
        let said = validated(&foreign).unwrap().text;
        for part in [
            "\"nosuch0\"",
            "no provider \"ofi+tpc\"",
            "/nowhere/data0",
            "/nologs",
            "/nowhere/ca.crt",
            "scm_size adds up",
        ] {
            assert!(said.contains(part), "{part}: {said}");
        }
    }

    /// Aim: a file that is yet to be made is compared with the free space, and one that exists isn't.
    #[test]
    fn a_file_that_does_not_fit_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("data0");
        let text = on_file("/var/daos", file.to_str().unwrap()).replace("bdev_size: 1", "bdev_size: 100000000");
        assert!(validated(&text).unwrap().text.contains("bdev_size needs"));
        std::fs::write(&file, "").unwrap();
        assert!(!validated(&text).unwrap().text.contains("bdev_size needs"));
    }

    /// Aim: ports that would collide at the start are named.
    #[test]
    fn equal_ports_are_named() {
        let error = validated(&format!("{ENGINE}telemetry_port: 10001\n")).unwrap_err();
        assert!(error.message().contains("port and telemetry_port are both 10001"), "{error}");
        let said = validated(&ENGINE.replace("31316", "10001")).unwrap().text;
        assert!(said.contains("fabric_iface_port and port are both 10001"), "{said}");
    }

    /// Aim: the configuration that the packages install is valid and durable.
    #[test]
    fn the_installed_example_is_durable() {
        let outcome = validated(include_str!("../../../packaging/etc/daos_server.yml")).unwrap();
        assert_eq!(outcome.json["durable"], true, "{}", outcome.text);
    }
}
