//! The readiness probe of a storage host.

use daos_launcher::waiting::Waiting;
use daos_launcher::{Cluster, Directory};
use std::io::{Read, Write};
use std::net::TcpStream;

fn probe(cluster: &Cluster, host: usize) -> String {
    let address = format!("127.0.0.1:{}", cluster.hosts[host].config["telemetry_port"]);
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.write_all(b"GET /ready HTTP/1.1\r\nHost: here\r\n\r\n").expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}

/// Aim: a host that returns is ready only when its pool has taken it back, and the others stay ready meanwhile.
#[test]
fn a_host_is_ready_after_its_rebuild() {
    let cluster = Cluster::new(Directory::in_memory(), &[1, 1, 1]);
    cluster.boot();
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
    let is_ready = |host| probe(&cluster, host).starts_with("HTTP/1.1 200");
    cluster.wait_for("all are ready", || (0..3).all(is_ready));
    let rank = &format!("--ranks={}", cluster.rank(2));
    cluster.said("dmg", &["pool", "exclude", "tank", rank]);
    cluster.said("dmg", &["system", "stop", rank]);
    assert!(probe(&cluster, 2).contains("hasn't joined"));
    cluster.said("dmg", &["system", "start", rank]);
    cluster.wait_until_joined();
    assert!(probe(&cluster, 2).starts_with("HTTP/1.1 503") && is_ready(0));
    cluster
        .wait_for("a reintegration", || cluster.tool("dmg", &["pool", "reintegrate", "tank", rank]).status.success());
    cluster.wait_for("it is ready", || is_ready(2));
    let pool = cluster.said("dmg", &["pool", "query", "tank"]);
    assert!(pool.contains("disabled=0") && pool.contains("Rebuild done"), "{pool}");
}
