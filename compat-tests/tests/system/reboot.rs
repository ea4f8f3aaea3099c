//! The configurations that a newcomer is given, over a reboot: all daemons are killed, and the memory tier is emptied.

use crate::harness::{cannot_run, kill, processes, stage, text, tree};
use crate::management::unmount;
use daos_compat_tests::waiting::Waiting;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// How long a condition is waited for.
const LIMIT: Duration = Duration::from_secs(120);
/// The memory tier of a host with 4 GB of memory: half of it.
const TMPFS_OPTIONS: &str = "size=1900m";
/// What the daemons may use of the other half, KiB.
const DAEMONS_KIB_MAX: u64 = 1 << 20;

/// One host: a configuration for /etc/daos, with its paths and ports moved to a temporary directory.
struct Host {
    dir: TempDir,
    daemons: Vec<Child>,
}

impl Host {
    fn new(configuration: &str) -> Host {
        let host = Host { dir: tempfile::tempdir_in("/var/tmp").expect("a temporary directory"), daemons: Vec::new() };
        let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("a free port"));
        let [port, fabric] = listeners.each_ref().map(|listener| listener.local_addr().expect("bound").port());
        let place = host.dir.path().display();
        let common = format!("port: {port}\ntransport_config: {{allow_insecure: true}}\n");
        let mut server = format!("{common}control_iface: lo\nsocket_dir: {place}\n");
        for line in configuration.lines() {
            match line.trim_start().split(':').next() {
                Some("port" | "telemetry_port") => {}
                Some("fabric_iface") => server.push_str("  fabric_iface: lo\n"),
                Some("fabric_iface_port") => server.push_str(&format!("  fabric_iface_port: {fabric}\n")),
                _ => {
                    let moved = line.replace("/var/", &format!("{place}/var/"));
                    server.push_str(&(moved.replace("/mnt/", &format!("{place}/mnt/")) + "\n"));
                }
            }
        }
        let agent = format!("{common}access_points: [localhost]\nruntime_dir: {place}\n");
        for (name, content) in [("daos_server.yml", server), ("daos_agent.yml", agent), ("daos_control.yml", common)] {
            fs::write(host.path(name), content).expect("written");
        }
        // The packages make these.
        for directory in ["var/daos", "var/log/daos", "mnt/daos0"] {
            fs::create_dir_all(host.path(directory)).expect("a directory");
        }
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = Command::new(stage().join("bin").join(words.next().expect("a program")));
        command.args(words).current_dir(self.dir.path()).stdin(Stdio::null());
        command.env("DAOS_AGENT_DRPC_DIR", self.dir.path()).env("DAOS_CONTROL_CONFIG", self.path("daos_control.yml"));
        command.env("LD_LIBRARY_PATH", stage().join("lib"));
        command
    }

    fn try_run(&self, line: &str) -> Output {
        self.command(line).output().expect("the tool runs")
    }

    fn run(&self, line: &str) -> String {
        let output = self.try_run(line);
        assert!(output.status.success(), "{line}: {}{}\n{}", text(&output.stdout), text(&output.stderr), self.logs());
        text(&output.stdout)
    }

    fn logs(&self) -> String {
        let names = ["daos_server.stderr", "var/log/daos/daos_server.log", "var/log/daos/daos_engine.0.log"];
        names.map(|name| fs::read_to_string(self.path(name)).unwrap_or_default()).join("\n")
    }

    /// Mounts an empty memory tier and starts the daemons, as systemd does.
    fn boot(&mut self) {
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", TMPFS_OPTIONS, "tmpfs"]).arg(self.path("mnt/daos0"));
        assert!(mount.status().expect("mount runs").success());
        for daemon in ["daos_server", "daos_agent"] {
            let stderr = File::create(self.path(&format!("{daemon}.stderr"))).expect("a file");
            let mut command = self.command(&format!("{daemon} start -o {daemon}.yml"));
            self.daemons.push(command.stdout(Stdio::null()).stderr(stderr).spawn().expect("the daemon runs"));
        }
        self.wait_for("the server listens", || self.try_run("dmg storage scan").status.success());
    }

    fn wait_until_serving(&self) {
        self.wait_for("the rank joins", || text(&self.try_run("dmg system query").stdout).contains("Joined"));
        self.wait_for("the agent serves", || self.try_run("daos system query").status.success());
    }

    fn engines(&self) -> Vec<i32> {
        processes("daos_engine", &self.dir.path().to_string_lossy())
    }

    /// Memory of the daemons beside the tmpfs, KiB.
    fn daemons_kib(&self) -> u64 {
        let anonymous = |pid: i32| -> Option<u64> {
            let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
            status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next()?.parse().ok())
        };
        let pids = self.daemons.iter().map(|daemon| daemon.id() as i32).chain(self.engines());
        pids.map(|pid| anonymous(pid).expect("it runs")).sum()
    }

    /// Kills all daemons, and drops the memory tier with all that it holds.
    fn power_off(&mut self) {
        self.engines().into_iter().for_each(kill);
        for mut daemon in self.daemons.drain(..) {
            let _ = (daemon.kill(), daemon.wait());
        }
        self.engines().into_iter().for_each(kill);
        unmount(&self.path("mnt/daos0"));
    }
}

impl Waiting for Host {
    const LIMIT: Duration = LIMIT;
    const PAUSE: Duration = Duration::from_millis(50);

    fn diagnosis(&self) -> String {
        self.logs()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.power_off();
    }
}

fn quick_start() -> String {
    fs::read_to_string(tree().join("docs/quickstart.md")).expect("the quick start")
}

/// The line of the quick start that begins with these words.
fn quick_start_command(words: &str) -> String {
    quick_start().lines().find(|line| line.starts_with(words)).expect("the quick start has the command").to_owned()
}

/// Boots a host with this configuration; `None` if this user can't.
fn booted(configuration: &str) -> Option<Host> {
    if !rustix::process::geteuid().is_root() {
        cannot_run("only root mounts a tmpfs");
        return None;
    }
    let mut host = Host::new(configuration);
    host.boot();
    Some(host)
}

fn files_survive_a_reboot(configuration: &str) {
    let Some(mut host) = booted(configuration) else { return };
    assert!(host.run("daos_server config validate -o daos_server.yml").ends_with("pools survive a reboot\n"));
    let formatted = host.run("dmg storage format");
    assert!(!formatted.contains("WARNING") && !host.logs().contains("memory only"), "{formatted}{}", host.logs());
    host.wait_until_serving();
    host.run(&quick_start_command("dmg pool create"));
    host.run(&quick_start_command("daos container create"));
    // In the arena, and on the data tier.
    let files =
        [("small", b"Hello, DAOS\n".to_vec()), ("large", (0..3_000_000u32).map(|at| (at % 251) as u8).collect())];
    for (name, content) in &files {
        fs::write(host.path(name), content).expect("written");
        host.run(&format!("daos filesystem copy --src={name} --dst=daos://tank/files/{name}"));
    }
    assert!(host.daemons_kib() < DAEMONS_KIB_MAX, "{} KiB", host.daemons_kib());

    host.power_off();
    assert_eq!(fs::read_dir(host.path("mnt/daos0")).expect("a directory").count(), 0, "the memory tier is empty");
    host.boot();
    host.wait_until_serving();
    for (name, content) in &files {
        host.run(&format!("daos filesystem copy --src=daos://tank/files/{name} --dst={name}.back"));
        assert!(fs::read(host.path(&format!("{name}.back"))).expect("copied") == *content, "{name} differs");
    }
}

/// Aim: the files of the quick start are there after a reboot, with its own configuration and commands.
#[test]
fn the_quick_start_is_durable() {
    let page = quick_start();
    let block = page.split_once("```yaml /etc/daos/daos_server.yml\n").expect("the page has a configuration").1;
    files_survive_a_reboot(block.split_once("```").expect("the block ends").0);
}

/// Aim: the same with the configuration that the packages install.
#[test]
fn the_installed_example_is_durable() {
    files_survive_a_reboot(include_str!("../../../packaging/etc/daos_server.yml"));
}

fn generated(options: &[&str]) -> String {
    let mut generate = Command::new(stage().join("bin/daos_server"));
    generate.args(["config", "generate", "--num-engines=1", "--net-provider=ofi+tcp", "--use-tmpfs-scm"]).args(options);
    let output = generate.output().expect("daos_server runs");
    assert!(output.status.success(), "{}", text(&output.stderr));
    // As many targets as the pool of the quick start has space for, whatever cores this machine has.
    let line = |line: &str| if line.starts_with("- targets:") { "- targets: 2\n".into() } else { format!("{line}\n") };
    text(&output.stdout).lines().map(line).collect()
}

/// Aim: the same with a configuration that is generated for this machine.
#[test]
fn a_generated_configuration_is_durable() {
    files_survive_a_reboot(&generated(&["--file-size=16"]));
}

/// Aim: a configuration that keeps data in memory only says so at the start and when it is formatted, and rightly.
#[test]
fn memory_only_says_so() {
    let Some(mut host) = booted(&generated(&["--scm-only"])) else { return };
    let at_start = fs::read_to_string(host.path("daos_server.stderr")).expect("its output");
    for said in [at_start, host.run("dmg storage format")] {
        assert!(said.contains("WARNING") && said.contains("engine 0 keeps data in memory only"), "{said}");
    }
    host.wait_until_serving();
    host.power_off();
    host.boot();
    assert!(text(&host.try_run("dmg system query").stderr).contains("dmg storage format"));
}
