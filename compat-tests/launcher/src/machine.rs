//! What tests need of the machine: the build, privileges and ports.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Below the ports of `daos_server dev` and of outgoing connections.
const PORTS: Range<u16> = 12_000..20_000;

/// The staged programs, libraries and headers.
pub fn stage() -> PathBuf {
    std::env::var_os("DAOS_STAGE").expect("DAOS_STAGE is not set: run the system tests with `make system`").into()
}

/// The root of the source tree.
pub fn tree() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the tree is there")
}

/// Says why a test can't run on this machine. Under `CI=true` that fails it.
pub fn cannot_run(reason: &str) {
    let test = std::thread::current().name().unwrap_or("a test").to_owned();
    let said = Command::new(tree().join("scripts/cannot-run.sh")).args([&test, reason]).status();
    assert!(said.expect("the script runs").success(), "{reason}");
}

/// Whether the test runs as root; if not, it [`cannot_run`] for this reason.
pub fn is_root(reason: &str) -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        cannot_run(reason);
    }
    is_root
}

/// A free TCP port that no other test gets while this process lives, even while its daemon is down.
///
/// The lock is an abstract socket named after the port. `launcher.py` takes the same locks.
pub fn reserve_port() -> u16 {
    let reserve = |port: &u16| {
        let lock = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("daos-test-port-{port}"))?)?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).map(|_| std::mem::forget(lock))
    };
    PORTS.map(|_| rand::random_range(PORTS)).find(|port| reserve(port).is_ok()).expect("a free port")
}

#[cfg(test)]
mod tests {
    /// Aim: a port is given out once, although nothing listens on it. So many random ones would collide.
    #[test]
    fn ports_differ() {
        let ports: std::collections::HashSet<u16> = (0..500).map(|_| super::reserve_port()).collect();
        assert_eq!(ports.len(), 500);
    }
}
