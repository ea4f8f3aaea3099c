//! Configurations as values with the keys of the YAML files. A test changes any key before they are written.

use crate::machine::reserve_port;
use serde_json::{Value, json};
use std::path::Path;

/// Timers that are shorter than by default. The fault harness and the tests of reboots run without them.
///
/// SWIM keeps its timeouts: with shorter ones, a healthy engine is excluded on a loaded machine.
pub const SHORT_TIMERS: [(&str, &str); 1] = [("DAOS_REBUILD_DELAY", "5")];

/// A server on loopback, in a fault domain of its own, with its sockets in `socket_dir`. It lacks `mgmt_svc_replicas`.
pub fn server(socket_dir: &Path, engines: impl Iterator<Item = Value>) -> Value {
    std::fs::create_dir_all(socket_dir).expect("a directory");
    let port = reserve_port();
    json!({
        "port": port,
        "control_iface": "lo",
        "fault_path": format!("/host{port}"),
        "provider": "ofi+tcp",
        "socket_dir": socket_dir,
        "engine_auto_restart_min_delay": 0,
        "system_ram_reserved": 1,
        "transport_config": {"allow_insecure": true},
        "engines": engines.collect::<Value>(),
    })
}

/// The address of such a server.
pub fn address(server: &Value) -> String {
    format!("127.0.0.1:{}", server["port"])
}

/// An engine of two targets, with its memory tier in `scm{index}` and its log in `engine{index}.log`.
pub fn engine(dir: &Path, index: usize) -> Value {
    let memory = dir.join(format!("scm{index}"));
    std::fs::create_dir_all(&memory).expect("a directory");
    let variables = SHORT_TIMERS.into_iter().chain([("DAOS_FAULT_INJECTION", "1"), ("DAOS_MD_CAP", "32")]);
    json!({
        "targets": 2,
        "nr_xs_helpers": 0,
        "fabric_iface": "lo",
        "fabric_iface_port": reserve_port(),
        "log_file": dir.join(format!("engine{index}.log")),
        "env_vars": variables.map(|(name, value)| format!("{name}={value}")).collect::<Value>(),
        "storage": [{"class": "ram", "scm_mount": memory, "scm_size": 4}],
    })
}

/// A data tier in the file `bdev{index}`, which the engine reserves whole.
pub fn file_tier(dir: &Path, index: usize, size_gb: u32) -> Value {
    json!({"class": "file", "bdev_list": [dir.join(format!("bdev{index}"))], "bdev_size": size_gb})
}

/// Adds a tier to an engine's storage.
pub fn add_tier(engine: &mut Value, tier: Value) {
    engine["storage"].as_array_mut().expect("a list of tiers").push(tier);
}

/// Reads YAML.
pub fn parse(yaml: &str) -> Value {
    serde_saphyr::from_str(yaml).unwrap_or_else(|error| panic!("{error}:\n{yaml}"))
}

/// Writes a YAML file.
pub fn write(file: &Path, config: &Value) {
    std::fs::write(file, serde_saphyr::to_string(config).expect("YAML")).expect("the configuration is written");
}
