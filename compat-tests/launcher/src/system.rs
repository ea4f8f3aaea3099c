//! A running system as its clients see it, and its start by `daos_server dev`.

use crate::config::SHORT_TIMERS;
use crate::directory::Directory;
use crate::machine::stage;
use crate::process::{Daemon, processes, text};
use crate::waiting::{Waiting, retry};
use serde_json::Value;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// A system in a directory of its own; both are gone when this drops.
pub struct System {
    /// `daos_server dev`, which prints to `dev.out`; none in a cluster. It drops before its directory.
    dev: Option<Daemon>,
    directory: Directory,
    /// Variables of its clients.
    pub environment: HashMap<String, String>,
}

impl System {
    /// Starts `daos_server dev` on a disk, with further arguments. Its pool and its container are named `dev`.
    pub fn start(arguments: &[&str]) -> System {
        System::start_with(&stage().join("bin/daos_server"), arguments)
    }

    /// As [`System::start`], with a certain `daos_server`, which starts the programs beside it.
    pub fn start_with(server: &Path, arguments: &[&str]) -> System {
        System::new(Directory::on_disk()).run_dev(server, arguments)
    }

    /// As [`System::start`], in memory and without a data tier.
    pub fn start_in_memory(arguments: &[&str]) -> System {
        System::start_in_environment(arguments, &[])
    }

    /// As [`System::start_in_memory`], with variables for the daemons and for all commands. An empty one has its default.
    pub fn start_in_environment(arguments: &[&str], variables: &[(&str, &Path)]) -> System {
        let mut system = System::new(Directory::in_memory());
        variables.iter().for_each(|(name, value)| system.export(name, value));
        system.run_dev(&stage().join("bin/daos_server"), &[arguments, &["--data-size", "0"]].concat())
    }

    pub(crate) fn new(directory: Directory) -> System {
        System { dev: None, directory, environment: HashMap::new() }
    }

    pub(crate) fn export(&mut self, name: &str, value: impl AsRef<OsStr>) {
        self.environment.insert(name.to_owned(), value.as_ref().display().to_string());
    }

    fn run_dev(mut self, server: &Path, arguments: &[&str]) -> System {
        let mut command = Command::new(server);
        command.args(["dev", "--dir"]).arg(self.dir()).args(arguments).envs(SHORT_TIMERS).envs(&self.environment);
        let mut dev = Daemon::start(&mut command, &self.path("dev.out"));
        dev.wait_until("the system is up", || self.read("dev.out").contains("# Ctrl-C"));
        for line in self.read("dev.out").lines().filter_map(|line| line.strip_prefix("export ")) {
            let assignment = shlex::split(line).expect("a line for a shell").concat();
            let (name, value) = assignment.split_once('=').expect("an assignment");
            self.export(name, value);
        }
        self.dev = Some(dev);
        self
    }

    /// The system's directory.
    pub fn dir(&self) -> &Path {
        self.directory.path()
    }

    /// A path in that directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    /// The text of a file there; empty if it is missing.
    pub fn read(&self, name: &str) -> String {
        text(&std::fs::read(self.path(name)).unwrap_or_default())
    }

    /// All that its daemons have logged and printed.
    pub fn logs(&self) -> String {
        self.directory.logs(usize::MAX)
    }

    /// A program with the environment of a client.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let stage = stage();
        let mut command = Command::new(program);
        command.envs(&self.environment).env("LD_LIBRARY_PATH", stage.join("lib")).stdin(Stdio::null());
        command.env("PATH", format!("{}:{}", stage.join("bin").display(), std::env::var("PATH").unwrap_or_default()));
        command
    }

    /// The same under the command in `DAOS_TEST_UNDER`, which `compat-tests/valgrind.sh` sets.
    pub fn test_program(&self, program: &Path) -> Command {
        let under = std::env::var("DAOS_TEST_UNDER").unwrap_or_default();
        let mut words = under.split_whitespace();
        let Some(tool) = words.next() else { return self.command(program) };
        let mut command = self.command(tool);
        command.args(words).arg(program);
        command
    }

    /// Runs a staged tool (`daos`, `dmg`).
    pub fn tool(&self, name: &str, arguments: &[&str]) -> Output {
        self.command(stage().join("bin").join(name)).args(arguments).output().expect("the tool runs")
    }

    /// The standard output of a tool that must succeed.
    pub fn said(&self, name: &str, arguments: &[&str]) -> String {
        let output = self.tool(name, arguments);
        assert!(output.status.success(), "{name} {arguments:?}: {}{}", text(&output.stdout), text(&output.stderr));
        text(&output.stdout)
    }

    /// The response of `dmg --json`, if there is one.
    pub fn ask(&self, arguments: &[&str]) -> Option<Value> {
        let answer: Value =
            serde_json::from_slice(&self.tool("dmg", &[&["--json"], arguments].concat()).stdout).ok()?;
        answer.get("response").filter(|response| !response.is_null()).cloned()
    }

    /// The rows of `dmg system query`, such as `2 Excluded, 0-1 Joined`.
    pub fn states(&self) -> String {
        let said = text(&self.tool("dmg", &["system", "query"]).stdout);
        let lines = said.lines().skip(2).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.filter(|line| !line.is_empty()).collect::<Vec<_>>().join(", ")
    }

    /// The number of ranks that have joined.
    pub fn joined(&self) -> usize {
        let answer = self.ask(&["system", "query"]).unwrap_or_default();
        answer["members"].as_array().into_iter().flatten().filter(|member| member["state"] == "joined").count()
    }

    /// Ids of the system's processes with this name.
    pub fn processes(&self, name: &str) -> Vec<i32> {
        processes(name, &self.dir().to_string_lossy())
    }

    /// The engines' process ids.
    pub fn engines(&self) -> Vec<i32> {
        self.processes("daos_engine")
    }

    /// Waits until an engine runs that is none of `old`.
    pub fn wait_for_new_engine(&self, old: &[i32], limit: Duration) -> Option<i32> {
        let find = || self.engines().into_iter().find(|pid| !old.contains(pid)).ok_or(());
        retry(limit, Duration::from_millis(40), find).ok()
    }
}

impl Waiting for System {
    fn diagnosis(&self) -> String {
        format!("ranks: {}", self.states())
    }
}
