//! A throw-away system and C programs to run on it.

use daos_common::telemetry::ID_STEP;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::HashMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// How long a system may take to come up on a loaded machine.
const START_LIMIT: Duration = Duration::from_secs(60);
/// Lines of the engine's log that a failed test shows.
const LOG_LINES: usize = 20;

/// The staged programs, libraries and headers.
pub fn stage() -> PathBuf {
    let stage = std::env::var_os("DAOS_STAGE").expect("DAOS_STAGE is not set: run the system tests with `make system`");
    PathBuf::from(stage)
}

/// The tree.
pub fn tree() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().expect("the tree is there")
}

/// Says why a test can't run on this machine. Under `CI=true` that fails it.
pub fn cannot_run(reason: &str) {
    let test = std::thread::current().name().unwrap_or("a test").to_owned();
    let said = Command::new(tree().join("scripts/cannot-run.sh")).args([&test, reason]).status();
    assert!(said.expect("the script runs").success(), "{reason}");
}

/// Compiles a C program against the staged headers and libraries.
pub fn compile(source: &Path, libraries: &[&str], into: &Path) -> PathBuf {
    let stage = stage();
    let program = into.join(source.file_stem().expect("a C file has a name"));
    let mut cc = Command::new("cc");
    cc.args(["-O1", "-g", "-Wall", "-Werror", "-o"]).arg(&program).arg(source);
    cc.arg("-I").arg(stage.join("include")).arg("-L").arg(stage.join("lib"));
    cc.args(libraries.iter().map(|library| format!("-l{library}")));
    let output = cc.output().expect("cc runs");
    assert!(output.status.success(), "{} does not compile:\n{}", source.display(), text(&output.stderr));
    program
}

/// Text of a program's output.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Ids of the processes with this name that were given this path.
pub fn processes(name: &str, path: &str) -> Vec<i32> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").expect("/proc").flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<i32>() else { continue };
        let comm = std::fs::read_to_string(entry.path().join("comm")).unwrap_or_default();
        let arguments = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        if comm.trim() == name && text(&arguments).contains(path) {
            found.push(pid);
        }
    }
    found
}

/// Kills a process with SIGKILL.
pub fn kill(pid: i32) {
    // SAFETY: a plain system call.
    unsafe { libc::kill(pid, libc::SIGKILL) };
}

/// A process that is stopped until this drops.
pub struct Stopped(Pid);

impl Stopped {
    pub fn new(process: i32) -> Stopped {
        let process = Pid::from_raw(process).expect("a process");
        kill_process(process, Signal::STOP).expect("stopped");
        Stopped(process)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        let _ = kill_process(self.0, Signal::CONT);
    }
}

/// A system of its own, in a folder of its own; both are gone when this drops.
pub struct System {
    server: Child,
    dir: TempDir,
    lines: mpsc::Receiver<String>,
    /// What `daos_server dev` said to export.
    pub environment: HashMap<String, String>,
}

impl System {
    /// Starts `daos_server dev` with further arguments and waits until it says what to export.
    pub fn start(arguments: &[&str]) -> System {
        System::start_with(&stage().join("bin/daos_server"), arguments)
    }

    /// As [`System::start`], with a certain `daos_server`, which starts the programs beside it.
    pub fn start_with(server: &Path, arguments: &[&str]) -> System {
        System::start_in("/tmp", server, arguments, &[])
    }

    /// As [`System::start`], in memory and without a data tier: it never waits for a disk that others keep busy.
    pub fn start_in_memory(arguments: &[&str]) -> System {
        System::start_in_environment(arguments, &[])
    }

    /// As [`System::start_in_memory`], with variables for the daemons and for all commands.
    pub fn start_in_environment(arguments: &[&str], variables: &[(&str, &Path)]) -> System {
        let arguments = [arguments, &["--data-size", "0"]].concat();
        System::start_in("/dev/shm", &stage().join("bin/daos_server"), &arguments, variables)
    }

    fn start_in(parent: &str, server: &Path, arguments: &[&str], variables: &[(&str, &Path)]) -> System {
        let dir = tempfile::Builder::new().prefix("daos").tempdir_in(parent).expect("a temporary folder");
        let mut command = Command::new(server);
        command.arg("dev").arg("--dir").arg(dir.path()).args(arguments).envs(variables.iter().copied());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut server = command.spawn().expect("daos_server runs");
        let (send, lines) = mpsc::channel();
        for stream in [
            Box::new(server.stdout.take().expect("piped")) as Box<dyn std::io::Read + Send>,
            Box::new(server.stderr.take().expect("piped")),
        ] {
            let send = send.clone();
            std::thread::spawn(move || {
                for line in BufReader::new(stream).lines().map_while(Result::ok) {
                    let _ = send.send(line);
                }
            });
        }
        let mut environment: HashMap<_, _> =
            variables.iter().map(|(name, value)| (name.to_string(), value.display().to_string())).collect();
        let mut said = String::new();
        let started = Instant::now();
        while ["DAOS_AGENT_DRPC_DIR", "DAOS_POOL", "DAOS_CONT", "DAOS_CONTROL_CONFIG"]
            .iter()
            .any(|name| !environment.contains_key(*name))
        {
            let line = match lines.recv_timeout(START_LIMIT.saturating_sub(started.elapsed())) {
                Ok(line) => line,
                Err(_) => {
                    let _ = server.kill();
                    panic!("the system did not start; daos_server said:\n{said}");
                }
            };
            if let Some((name, value)) = line.trim().strip_prefix("export ").and_then(|rest| rest.split_once('=')) {
                environment.insert(name.to_owned(), value.trim_matches(['\'', '"']).to_owned());
            }
            said.push_str(&line);
            said.push('\n');
        }
        System { server, dir, lines, environment }
    }

    /// What `daos_server dev` has said since the start, or since it was last asked.
    pub fn said(&self) -> String {
        self.lines.try_iter().collect::<Vec<_>>().join("\n")
    }

    /// The system's folder.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// A program with the system's environment.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let stage = stage();
        let mut command = Command::new(program);
        command.envs(&self.environment).env("LD_LIBRARY_PATH", stage.join("lib")).stdin(Stdio::null());
        command.env("PATH", format!("{}:{}", stage.join("bin").display(), std::env::var("PATH").unwrap_or_default()));
        command
    }

    /// A C test program with the system's environment, under what DAOS_TEST_UNDER names: valgrind with its options
    /// (`compat-tests/valgrind.sh`).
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

    /// The engines' process ids.
    pub fn engines(&self) -> Vec<i32> {
        self.processes("daos_engine")
    }

    /// The numbers by which `daos_metrics` knows its engines. Those of other tests may have the first ones.
    pub fn metrics_numbers(&self) -> Vec<String> {
        let engines = self.engines();
        let is_own = |number: &String| {
            let shown = text(&self.tool("daos_metrics", &["-S", number, "-C", "-p", "pid"]).stdout);
            engines.iter().any(|pid| shown.contains(&format!(",{pid}\n")))
        };
        let all = (0..64).flat_map(|step| (0..engines.len() as u32).map(move |engine| step * ID_STEP + engine));
        all.map(|number| number.to_string()).filter(is_own).take(engines.len()).collect()
    }

    /// Process ids of the system's processes with this name.
    pub fn processes(&self, name: &str) -> Vec<i32> {
        processes(name, &self.dir.path().to_string_lossy())
    }

    /// Waits until an engine runs that is none of `old`.
    pub fn wait_for_new_engine(&self, old: &[i32], limit: Duration) -> Option<i32> {
        let started = Instant::now();
        while started.elapsed() < limit {
            if let Some(pid) = self.engines().into_iter().find(|pid| !old.contains(pid)) {
                return Some(pid);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        None
    }
}

impl Drop for System {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.dir().join("log/engine.log")).unwrap_or_default();
            eprintln!("the engine's log ends with:");
            log.lines().skip(log.lines().count().saturating_sub(LOG_LINES)).for_each(|line| eprintln!("{line:.300}"));
        }
        // SAFETY: a plain system call.
        unsafe { libc::kill(self.server.id() as i32, libc::SIGTERM) };
        let started = Instant::now();
        while started.elapsed() < Duration::from_secs(20) {
            if let Ok(Some(_)) = self.server.try_wait() {
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}
