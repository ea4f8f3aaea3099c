//! The configurations that a newcomer is given, over a reboot: all daemons are killed, and the memory tier is emptied.

use crate::harness::{is_root, kill, stage, text, tree};
use daos_launcher::waiting::{Waiting, wait_until};
use daos_launcher::{Cluster, Directory, config, mount_tmpfs, unmount};
use std::fs;
use std::process::{Command, Output};

/// The memory tier of a host with 4 GB of memory: half of it.
const TMPFS_OPTIONS: &str = "size=1900m";
/// What the daemons may use of the other half, KiB.
const DAEMONS_KIB_MAX: u64 = 1 << 20;

/// One host: a configuration for /etc/daos, with its paths and ports moved to a temporary directory.
struct Host {
    system: Cluster,
}

impl Host {
    fn new(configuration: &str) -> Host {
        let mut system = Cluster::new(Directory::on_disk(), &[1]);
        let place = system.dir().display();
        let moved = configuration.replace("/var/log/daos/", "/var/log/").replace("/var/", &format!("{place}/"));
        let mut given = config::parse(&moved.replace("/mnt/", &format!("{place}/mnt/")));
        let own = &mut system.hosts[0].config;
        for key in ["port", "telemetry_port", "control_iface", "socket_dir", "transport_config"] {
            given[key] = own[key].take();
        }
        for key in ["fabric_iface", "fabric_iface_port"] {
            given["engines"][0][key] = own["engines"][0][key].take();
        }
        *own = given;
        // The packages make these.
        for directory in ["daos", "log"] {
            fs::create_dir(system.path(directory)).expect("a directory");
        }
        Host { system }
    }

    fn try_run(&self, line: &str) -> Output {
        let mut words = line.split_whitespace();
        let mut command = self.system.command(words.next().expect("a program"));
        command.args(words).current_dir(self.system.dir()).output().expect("the tool runs")
    }

    fn run(&self, line: &str) -> String {
        let output = self.try_run(line);
        assert!(output.status.success(), "{line}: {}{}", text(&output.stdout), text(&output.stderr));
        text(&output.stdout)
    }

    /// Mounts an empty memory tier and starts the daemons, as systemd does.
    fn boot(&mut self) {
        mount_tmpfs(&self.system.path("mnt/daos0"), TMPFS_OPTIONS);
        self.system.boot_unformatted();
    }

    fn wait_until_serving(&self) {
        self.system.wait_until_joined();
        self.system.wait_for("the agent serves", || self.try_run("daos system query").status.success());
    }

    /// Memory of the daemons beside the tmpfs, KiB.
    fn daemons_kib(&self) -> u64 {
        let anonymous = |pid: i32| -> Option<u64> {
            let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
            status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next()?.parse().ok())
        };
        let pids = [self.system.hosts[0].pid(), self.system.agent.pid()].into_iter().chain(self.system.engines());
        pids.map(|pid| anonymous(pid).expect("it runs")).sum()
    }

    /// Kills all daemons, and drops the memory tier with all that it holds.
    fn power_off(&self) {
        self.system.engines().into_iter().for_each(kill);
        self.system.hosts[0].kill();
        self.system.agent.kill();
        wait_until("the engine has exited", || self.system.engines().is_empty());
        unmount(&self.system.path("mnt/daos0"));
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
    if !is_root("only root mounts a tmpfs") {
        return None;
    }
    let mut host = Host::new(configuration);
    host.boot();
    Some(host)
}

fn files_survive_a_reboot(configuration: &str) {
    let Some(mut host) = booted(configuration) else { return };
    assert!(host.run("daos_server config validate -o server.yml").ends_with("pools survive a reboot\n"));
    let formatted = host.run("dmg storage format");
    assert!(
        !formatted.contains("WARNING") && !host.system.logs().contains("memory only"),
        "{formatted}{}",
        host.system.logs()
    );
    host.wait_until_serving();
    host.run(&quick_start_command("dmg pool create"));
    host.run(&quick_start_command("daos container create"));
    // In the arena, and on the data tier.
    let files =
        [("small", b"Hello, DAOS\n".to_vec()), ("large", (0..3_000_000u32).map(|at| (at % 251) as u8).collect())];
    for (name, content) in &files {
        fs::write(host.system.path(name), content).expect("written");
        host.run(&format!("daos filesystem copy --src={name} --dst=daos://tank/files/{name}"));
    }
    assert!(host.daemons_kib() < DAEMONS_KIB_MAX, "{} KiB", host.daemons_kib());

    host.power_off();
    assert_eq!(
        fs::read_dir(host.system.path("mnt/daos0")).expect("a directory").count(),
        0,
        "the memory tier is empty"
    );
    host.boot();
    host.wait_until_serving();
    for (name, content) in &files {
        host.run(&format!("daos filesystem copy --src=daos://tank/files/{name} --dst={name}.back"));
        assert!(fs::read(host.system.path(&format!("{name}.back"))).expect("copied") == *content, "{name} differs");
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
    let at_start = host.system.read("server.out");
    for said in [at_start, host.run("dmg storage format")] {
        assert!(said.contains("WARNING") && said.contains("engine 0 keeps data in memory only"), "{said}");
    }
    host.wait_until_serving();
    host.power_off();
    host.boot();
    assert!(text(&host.try_run("dmg system query").stderr).contains("dmg storage format"));
}

/// Aim: `daos_server start` refuses a memory tier on a disk that wasn't flushed before a reboot, and a format makes it usable again.
#[test]
fn an_unflushed_tier_is_refused_until_it_is_formatted() {
    let cluster = Cluster::new(Directory::on_disk(), &[1]);
    let marker = cluster.path("scm0/unflushed");
    // An empty directory would get a tmpfs.
    fs::create_dir(cluster.path("scm0/lost+found")).expect("a directory");
    cluster.boot();
    assert!(marker.exists());
    cluster.hosts[0].stop();
    assert!(!marker.exists());

    fs::write(&marker, "an-earlier-boot\n").expect("a marker");
    cluster.hosts[0].start();
    cluster.wait_for("the tier is refused", || cluster.logs().contains("was not flushed"));
    assert!(cluster.engines().is_empty());
    cluster.wait_for("it is formatted", || cluster.tool("dmg", &["storage", "format", "--force"]).status.success());
    cluster.wait_until_joined();
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "64MiB"]);
}
