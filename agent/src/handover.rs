//! Hands the connections of mounts from one agent to the next, in a file of the runtime directory.
//!
//! An eviction would keep a mount from storing its gathered writes before its leases end. So its connections stay open, and the next
//! agent closes them if it dies. The file follows each change, since an agent may be killed.

use crate::monitor::{Monitor, Processes};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

const FILE_NAME: &str = "daos_agent.mounts";
/// Whoever knows a handle can use it.
const FILE_MODE: u32 = 0o600;

/// The file of a running agent.
pub struct Handover {
    path: PathBuf,
    /// What it holds. `None`: it is left to the next agent.
    written: Mutex<Option<Processes>>,
    /// The last update has failed, which was logged.
    is_failing: AtomicBool,
}

impl Handover {
    /// Has the monitor watch the processes in the file.
    pub fn restore(monitor: &Monitor, runtime_dir: &Path) -> Handover {
        let path = runtime_dir.join(FILE_NAME);
        let processes = read(&path).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(file = %path.display(), %error, "earlier mounts aren't watched; if one dies, run `dmg system cleanup`");
            }
            Processes::new()
        });
        monitor.adopt(processes.clone());
        Handover { path, written: Mutex::new(Some(processes)), is_failing: AtomicBool::new(false) }
    }

    /// Writes the processes that outlast the agent, if they have changed.
    pub fn update(&self, monitor: &Monitor) {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let processes = monitor.outlasting();
        let Some(written) = written.as_mut().filter(|written| **written != processes) else { return };
        match write(&self.path, &processes) {
            Ok(()) => {
                *written = processes;
                self.is_failing.store(false, Ordering::Relaxed);
            }
            Err(_) if self.is_failing.swap(true, Ordering::Relaxed) => {}
            Err(error) => {
                tracing::warn!(file = %self.path.display(), %error, "mounts aren't recorded for the next agent; trying again");
            }
        }
    }

    /// Moves the running ones from the monitor to the file. The monitor keeps those that can't be recorded.
    pub fn close(&self, monitor: &Monitor) {
        let written = self.written.lock().unwrap_or_else(PoisonError::into_inner).take().unwrap_or_default();
        let mut processes = monitor.take_outlasting();
        let left = processes.len();
        let outcome = write(&self.path, &processes);
        processes.retain(|pid, process| written.get(pid) != Some(process));
        match outcome {
            Err(error) if !processes.is_empty() => {
                tracing::warn!(file = %self.path.display(), %error, "mounts can't be left to the next agent, and are evicted");
                monitor.adopt(processes);
            }
            _ if left > 0 => tracing::info!(processes = left, "connections of mounts stay open"),
            _ => {}
        }
    }
}

fn write(path: &Path, processes: &Processes) -> io::Result<()> {
    if processes.is_empty() {
        return remove(path);
    }
    let draft = path.with_extension("mounts.new");
    remove(&draft)?;
    let mut file = File::options().write(true).create_new(true).mode(FILE_MODE).open(&draft)?;
    file.write_all(&serde_json::to_vec(processes)?)?;
    fs::rename(draft, path)
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn read(path: &Path) -> io::Result<Processes> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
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
            let runtime_dir = directory.path().join(below);
            let first = Handover::restore(&Monitor::default(), &runtime_dir);
            first.close(&agents[0]);
            first.update(&agents[0]);
            Handover::restore(&agents[1], &runtime_dir);
            assert_eq!(agents.map(|agent| agent.drain().len()), expected);
        }
    }

    /// Aim: after any number of killed agents, the next one knows of a mount's connection, until that is closed.
    #[test]
    fn killed_agents_hand_over() {
        let directory = tempfile::tempdir().unwrap();
        let known_to_next = || {
            let next = Monitor::default();
            Handover::restore(&next, directory.path()).update(&next);
            next.drain().len()
        };
        let monitor = watching_this_process(true);
        let handover = Handover::restore(&monitor, directory.path());
        handover.update(&monitor);
        assert_eq!([known_to_next(), known_to_next()], [1, 1]);
        monitor.drain();
        handover.update(&monitor);
        assert_eq!(known_to_next(), 0);
    }

    /// Aim: a failed write is made up for, and a mount that is recorded isn't evicted for a later failure.
    #[test]
    fn writes_fail_for_a_while() {
        let directory = tempfile::tempdir().unwrap();
        let obstacle = directory.path().join(FILE_NAME).with_extension("mounts.new");
        let agents = [watching_this_process(true), Monitor::default()];
        let handover = Handover::restore(&agents[0], directory.path());
        fs::create_dir(&obstacle).unwrap();
        handover.update(&agents[0]);
        fs::remove_dir(&obstacle).unwrap();
        handover.update(&agents[0]);
        fs::create_dir(&obstacle).unwrap();
        handover.close(&agents[0]);
        Handover::restore(&agents[1], directory.path());
        assert_eq!(agents.map(|agent| agent.drain().len()), [0, 1]);
    }

    /// Aim: a damaged file is not in the way of the next handover.
    #[test]
    fn a_damaged_file_is_dropped() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(FILE_NAME), "{").unwrap();
        let monitor = watching_this_process(true);
        Handover::restore(&monitor, directory.path()).close(&monitor);
        assert!(monitor.drain().is_empty());
    }
}
