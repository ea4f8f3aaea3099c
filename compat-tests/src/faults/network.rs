//! A network of hosts on this machine: a network namespace for each, joined by a bridge; clients stand at the bridge itself.
//!
//! Who is cut off is moved to a second bridge. So those that are cut off together still reach each other, and packets just
//! vanish, as they do when a switch fails.

use std::process::Command;

/// Name of the interface in every host, and here.
pub const INTERFACE: &str = "fabric0";
/// The bridge of those that are cut off.
const ISLAND: &str = "island0";

/// Address of a host.
pub fn address(host: usize) -> String {
    format!("10.77.0.{}", 10 + host)
}

/// Makes the network.
pub fn build(hosts: usize) {
    ip("link set lo up");
    for bridge in [INTERFACE, ISLAND] {
        ip(&format!("link add {bridge} type bridge"));
        ip(&format!("link set {bridge} up"));
    }
    ip(&format!("address add 10.77.0.1/24 dev {INTERFACE}"));
    for host in 0..hosts {
        ip(&format!("netns add host{host}"));
        ip(&format!("link add port{host} type veth peer name {INTERFACE} netns host{host}"));
        ip(&format!("-n host{host} address add {}/24 dev {INTERFACE}", address(host)));
        for interface in ["lo", INTERFACE] {
            ip(&format!("-n host{host} link set {interface} up"));
        }
        ip(&format!("link set port{host} master {INTERFACE} up"));
    }
}

/// Cuts hosts off from all others and from the clients.
pub fn cut(hosts: &[usize]) {
    hosts.iter().for_each(|host| ip(&format!("link set port{host} master {ISLAND}")));
}

/// Undoes a cut.
pub fn join(hosts: &[usize]) {
    hosts.iter().for_each(|host| ip(&format!("link set port{host} master {INTERFACE}")));
}

/// The words before a command that runs on a host: there are no other differences than its network.
pub fn on_host(host: usize) -> Vec<String> {
    vec!["nsenter".into(), format!("--net=/run/netns/host{host}")]
}

fn ip(arguments: &str) {
    let output = Command::new("ip").args(arguments.split(' ')).output().expect("ip runs (Debian: iproute2)");
    assert!(output.status.success(), "ip {arguments}: {}", String::from_utf8_lossy(&output.stderr));
}
