//! Processes: starting, finding, signalling and stopping them.

use crate::waiting::{retry, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// Time between SIGTERM and SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// A child process that is stopped when this drops.
pub struct Daemon(Child);

impl Daemon {
    /// Starts a command, and appends what it prints to the file `output`.
    pub fn start(command: &mut Command, output: &Path) -> Daemon {
        let open = || File::options().create(true).append(true).open(output).expect("a file for its output");
        let child = command.stdin(Stdio::null()).stdout(open()).stderr(open()).spawn();
        Daemon(child.unwrap_or_else(|error| panic!("{command:?}: {error}")))
    }

    /// Its process id.
    pub fn pid(&self) -> i32 {
        self.0.id() as i32
    }

    /// Waits until it is ready; fails at once if it exits.
    pub fn wait_until(&mut self, what: &str, mut is_ready: impl FnMut() -> bool) {
        wait_until(what, || {
            assert_eq!(self.status(), None, "{what}: the daemon has exited");
            is_ready()
        });
    }

    /// Stops it with SIGTERM, or with SIGKILL if it hangs.
    pub fn stop(&mut self) -> ExitStatus {
        if self.status().is_none() {
            signal(self.pid(), Signal::TERM);
            signal(self.pid(), Signal::CONT);
        }
        retry(STOP_TIMEOUT, Duration::from_millis(10), || self.status().ok_or(())).unwrap_or_else(|()| self.kill())
    }

    /// Kills it with SIGKILL.
    pub fn kill(&mut self) -> ExitStatus {
        self.0.kill().and_then(|()| self.0.wait()).expect("a child")
    }

    /// How it has exited; `None` while it runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().expect("a child")
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A process that is paused with SIGSTOP until this drops.
pub struct Stopped(i32);

impl Stopped {
    /// Pauses a process, which has to exist.
    pub fn new(pid: i32) -> Stopped {
        kill_process(Pid::from_raw(pid).expect("a process id"), Signal::STOP).expect("it runs");
        Stopped(pid)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        signal(self.0, Signal::CONT);
    }
}

/// Sends a signal to a process, unless that has exited.
pub fn signal(pid: i32, signal: Signal) {
    let _ = kill_process(Pid::from_raw(pid).expect("a process id"), signal);
}

/// Sends SIGKILL.
pub fn kill(pid: i32) {
    signal(pid, Signal::KILL);
}

/// Ids of the processes with this name whose command line contains `path`. A NUL ends each argument there.
pub fn processes(name: &str, path: &str) -> Vec<i32> {
    let read = |pid: i32, file: &str| text(&fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default());
    let entries = fs::read_dir("/proc").expect("/proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| read(*pid, "comm").trim() == name && read(*pid, "cmdline").contains(path)).collect()
}

/// Text of a program's output.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
