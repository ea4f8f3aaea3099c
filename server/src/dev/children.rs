//! The processes of a `dev` system other than the engine: agent, tools, the user's command.

use crate::base::sys;
use daos_common::{Der, Error, Result};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ffi::OsString;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};
use tokio::process::{Child, Command};

/// How long a process may take to end after SIGTERM before it is killed.
const GRACE: Duration = Duration::from_secs(2);
/// The same for what the command has left running, which may have data to flush.
const ORPHAN_GRACE: Duration = Duration::from_secs(10);
/// Between two looks for orphans that have ended.
const REAP_INTERVAL: Duration = Duration::from_secs(1);
/// Between two looks at something that can't be waited for.
const LOOK: Duration = Duration::from_millis(2);

/// Variables that programs of the system are started with.
pub type Environment = Vec<(OsString, OsString)>;

/// The agent.
pub struct Agent {
    child: Child,
}

impl Agent {
    /// Starts the agent with its configuration file; its output goes to `log`.
    ///
    /// # Errors
    /// What the system says.
    pub fn start(program: &Path, config: &Path, log: &Path) -> Result<Agent> {
        let output = std::fs::File::options()
            .create(true)
            .append(true)
            .open(log)
            .map_err(|error| Error::from(error).at(log.display()))?;
        let errors = output.try_clone().map_err(|error| Error::from(error).at(log.display()))?;
        let mut command = std::process::Command::new(program);
        command.arg("-o").arg(config).arg("start").stdin(Stdio::null()).stdout(output).stderr(errors);
        // A Ctrl-C at the terminal is for this process, which ends the agent last.
        command.process_group(0);
        sys::die_with_parent(&mut command);
        Ok(Agent { child: spawn(command, program)? })
    }

    /// Waits until the agent answers on its socket.
    ///
    /// # Errors
    /// `AGENT_COMM` when it ends before.
    pub async fn answers(&mut self, socket: &Path) -> Result<()> {
        loop {
            if daos_proto::drpc::AsyncClient::connect(socket).is_ok() {
                return Ok(());
            }
            if let Ok(Some(status)) = self.child.try_wait() {
                return Err(Der::AGENT_COMM.err(format!("daos_agent ended before it answered: {status}")));
            }
            // The agent says nowhere that it listens, and its socket can't be waited for.
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Its process, until that has ended.
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits until the agent ends.
    pub async fn ended(&mut self) -> String {
        match self.child.wait().await {
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        }
    }

    /// Ends the agent.
    pub async fn stop(mut self) {
        end(&mut self.child).await;
    }
}

/// Starts a program that is killed when its handle drops.
///
/// # Errors
/// What the system says.
pub fn spawn(command: std::process::Command, program: &Path) -> Result<Child> {
    let mut command = Command::from(command);
    command.kill_on_drop(true);
    command.spawn().map_err(|error| Error::from(error).at(format!("starting {}", program.display())))
}

/// Ends a process: by SIGTERM, and by SIGKILL if that takes long.
pub async fn end(child: &mut Child) {
    let Some(pid) = child.id() else { return };
    sys::signal(pid, libc::SIGTERM);
    if tokio::time::timeout(GRACE, child.wait()).await.is_err() {
        let _ = child.kill().await;
    }
}

/// Runs a tool to its end.
///
/// # Errors
/// `EXIST` when that is the status in its JSON output; `MISC` with what it printed when it fails.
pub async fn run_tool(program: &Path, arguments: &[&str], environment: &Environment) -> Result<()> {
    let mut command = std::process::Command::new(program);
    command.args(arguments).envs(environment.iter().cloned()).stdin(Stdio::null());
    sys::die_with_parent(&mut command);
    let mut command = Command::from(command);
    command.kill_on_drop(true);
    let output =
        command.output().await.map_err(|error| Error::from(error).at(format!("starting {}", program.display())))?;
    if output.status.success() {
        return Ok(());
    }
    let mut text = String::from_utf8_lossy(&output.stderr).trim().to_string();
    if text.is_empty() {
        text = String::from_utf8_lossy(&output.stdout).trim().to_string();
    }
    let answer: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let code = if answer["status"] == Der::EXIST.rc() { Der::EXIST } else { Der::MISC };
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    Err(code.err(format!("`{name} {}` ended with {}: {text}", arguments.join(" "), output.status)))
}

/// The user's command.
pub struct UserCommand {
    child: Child,
}

impl UserCommand {
    /// Starts it with this process's terminal and `environment` on top of this process's own.
    ///
    /// # Errors
    /// `NONEXIST` naming the program.
    pub fn start(command_line: &[OsString], environment: &Environment) -> Result<UserCommand> {
        let Some((program, arguments)) = command_line.split_first() else {
            return Err(Der::INVAL.err("no command after --"));
        };
        let mut command = std::process::Command::new(program);
        command.args(arguments).envs(environment.iter().cloned());
        sys::die_with_parent(&mut command);
        Ok(UserCommand { child: spawn(command, Path::new(program))? })
    }

    /// Waits for its end; the exit code that stands for it.
    pub async fn wait(&mut self) -> u8 {
        match self.child.wait().await {
            Ok(status) => exit_code(status),
            Err(_) => 1,
        }
    }

    /// Passes a signal on to it.
    pub fn signal(&self, number: i32) {
        if let Some(pid) = self.child.id() {
            sys::signal(pid, number);
        }
    }

    /// Waits a little for its end, then kills it.
    pub async fn finish(&mut self) {
        if tokio::time::timeout(GRACE, self.child.wait()).await.is_err() {
            let _ = self.child.kill().await;
        }
    }
}

/// As a shell has it: the code, or 128 and the signal's number.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    u8::try_from(code).unwrap_or(1)
}

/// Collects the command's orphans as they end, which `init` would do without this process.
///
/// The server waits for its own children at once. So only those are collected that had ended at the look before.
pub async fn reap_orphans(is_daemon: impl Fn(u32) -> bool) -> Infallible {
    loop {
        let ended = Vec::from_iter(children_of("self").into_iter().filter(|pid| sys::is_exiting(*pid)));
        tokio::time::sleep(REAP_INTERVAL).await;
        ended.into_iter().filter(|pid| !is_daemon(*pid)).for_each(sys::reap);
    }
}

/// Asks what the command has left running to end while the system still serves it: a `dfuse` then flushes and unmounts.
pub async fn end_orphans(is_daemon: impl Fn(u32) -> bool) {
    let deadline = Instant::now() + ORPHAN_GRACE;
    let orphans = || Vec::from_iter(children_of("self").into_iter().filter(|pid| !is_daemon(*pid)));
    // All that run now. What they start from here on may be their way to end.
    let mut asked = BTreeSet::from_iter(orphans().into_iter().flat_map(with_descendants));
    for pid in &asked {
        sys::signal(*pid, libc::SIGTERM);
        sys::signal(*pid, libc::SIGCONT);
    }
    loop {
        let orphans = orphans();
        if orphans.is_empty() {
            return;
        }
        if Instant::now() > deadline {
            return eprintln!(
                "daos_server dev: processes {orphans:?} still run {ORPHAN_GRACE:?} after the command, and are killed; what they haven't flushed is lost"
            );
        }
        for pid in orphans {
            if asked.insert(pid) {
                sys::signal(pid, libc::SIGTERM);
            }
            sys::reap(pid);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Kills every process that descends from this one, and collects them.
pub async fn end_descendants() {
    let deadline = Instant::now() + GRACE;
    loop {
        let children = children_of("self");
        if children.is_empty() || Instant::now() > deadline {
            return;
        }
        for pid in children {
            sys::signal(pid, libc::SIGKILL);
            sys::reap(pid);
        }
        // Grandchildren become children when their parent is gone.
        tokio::time::sleep(LOOK).await;
    }
}

fn with_descendants(pid: u32) -> Vec<u32> {
    children_of(pid).into_iter().flat_map(with_descendants).chain([pid]).collect()
}

/// Of a process by its name in `/proc`.
fn children_of(process: impl std::fmt::Display) -> Vec<u32> {
    let mut list = Vec::new();
    // The `/proc` of another PID namespace has numbers that mean other processes here.
    if !std::fs::read_link("/proc/self").is_ok_and(|own| own == Path::new(&std::process::id().to_string())) {
        return list;
    }
    for task in std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
        let text = std::fs::read_to_string(task.path().join("children")).unwrap_or_default();
        list.extend(text.split_whitespace().filter_map(|pid| pid.parse::<u32>().ok()));
    }
    list
}
