//! Hands the connections of mounts from a stopping agent to the next, in a file of the runtime directory.
//!
//! An eviction would keep a mount from storing its gathered writes before its leases end. So its connections stay open, and the next
//! agent closes them if it dies.

use crate::monitor::{Monitor, Processes};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

const FILE_NAME: &str = "daos_agent.mounts";
/// Whoever knows a handle can use it.
const FILE_MODE: u32 = 0o600;

/// Moves the processes that outlast the agent to the file. If that fails, the monitor keeps them.
pub fn save(monitor: &Monitor, runtime_dir: &Path) {
    let path = runtime_dir.join(FILE_NAME);
    let processes = monitor.take_outlasting();
    if processes.is_empty() {
        return;
    }
    match write(&path, &processes) {
        Ok(()) => tracing::info!(processes = processes.len(), "connections of mounts stay open"),
        Err(error) => {
            tracing::warn!(file = %path.display(), %error, "mounts can't be left to the next agent, and are evicted");
            monitor.adopt(processes);
        }
    }
}

/// Moves the processes in the file to the monitor.
pub fn restore(monitor: &Monitor, runtime_dir: &Path) {
    let path = runtime_dir.join(FILE_NAME);
    match take(&path) {
        Ok(processes) => monitor.adopt(processes),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!(file = %path.display(), %error, "earlier mounts aren't watched; if one dies, run `dmg system cleanup`");
        }
    }
}

fn write(path: &Path, processes: &Processes) -> io::Result<()> {
    File::options().write(true).create_new(true).mode(FILE_MODE).open(path)?.write_all(&serde_json::to_vec(processes)?)
}

fn take(path: &Path) -> io::Result<Processes> {
    let bytes = fs::read(path);
    fs::remove_file(path)?;
    Ok(serde_json::from_slice(&bytes?)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_proto::mgmt::PoolMonitorReq;
    use uuid::Uuid;

    fn watching_this_process(outlasts_agent: bool) -> Monitor {
        let id = Uuid::from_u128(1).to_string();
        let request =
            PoolMonitorReq { pool_uuid: id.clone(), pool_handle_uuid: id, outlasts_agent, ..Default::default() };
        let monitor = Monitor::default();
        monitor.connected(std::process::id() as i32, &request).unwrap();
        monitor
    }

    /// Aim: exactly one of two agents answers for a connection: the next one for a mount's, if the file can be written.
    #[test]
    fn one_agent_has_each_connection() {
        let directory = tempfile::tempdir().unwrap();
        for (is_mount, below, expected) in [(true, "", [0, 1]), (false, "", [1, 0]), (true, "missing", [1, 0])] {
            let agents = [watching_this_process(is_mount), Monitor::default()];
            save(&agents[0], &directory.path().join(below));
            restore(&agents[1], &directory.path().join(below));
            assert_eq!(agents.map(|agent| agent.drain().len()), expected);
        }
    }

    /// Aim: a damaged file is not in the way of the next handover.
    #[test]
    fn a_damaged_file_is_dropped() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(FILE_NAME), "{").unwrap();
        let monitor = watching_this_process(true);
        restore(&monitor, directory.path());
        save(&monitor, directory.path());
        assert!(monitor.drain().is_empty());
    }
}
