//! A system of some engines started by `daos_server start`, administered by dmg, used through daos_agent: pools over all
//! ranks, an engine killed and an engine stopped.

use crate::harness::{compile, kill, processes, stage, text, tree};
use crate::management::unmount;
use daos_compat_tests::waiting::Waiting;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// How long anything waited for may take on a loaded machine.
const LIMIT: Duration = Duration::from_secs(60);
pub const LIBRARIES: [&str; 6] = ["dfs", "duns", "daos", "daos_common", "gurt", "uuid"];

/// Server, agent and configuration files in a folder of their own.
pub struct Engines {
    server: Child,
    agent: Child,
    dir: TempDir,
    count: usize,
}

impl Engines {
    /// Starts so many, and waits until all ranks have joined.
    pub fn start(count: usize) -> Engines {
        Engines::start_on(count, |_| {})
    }

    /// The same, once `prepare` was told of each engine's folder for memory.
    pub fn start_on(count: usize, prepare: impl Fn(&Path)) -> Engines {
        let dir = folder(count, prepare);
        let server = start_server(dir.path());
        let system = Engines::with_agent(dir, count, server);
        system.wait_until_joined();
        system
    }

    /// The same, with certificates and without `--auto-format`.
    pub fn start_secured(count: usize) -> Engines {
        let dir = folder(count, |_| {});
        let path = dir.path();
        let made = Command::new(stage().join("bin/daos_server")).args(["certs", "generate"]).arg(path).output();
        let made = made.expect("daos_server runs");
        assert!(made.status.success(), "{}", text(&made.stderr));
        let certs = path.join("daosCA/certs").display().to_string();
        for (file, name) in [("server.yml", "server"), ("agent.yml", "agent"), ("control.yml", "admin")] {
            let keys =
                format!("  ca_cert: {certs}/daosCA.crt\n  cert: {certs}/{name}.crt\n  key: {certs}/{name}.key\n");
            let clients =
                if name == "server" { format!("  client_cert_dir: {certs}/clients\n") } else { String::new() };
            let insecure = std::fs::read_to_string(path.join(file)).expect("a file");
            let secured = insecure.replace("  allow_insecure: true\n", &(keys + &clients));
            std::fs::write(path.join(file), secured).expect("written");
        }
        let server = daemon(path, "daos_server", &["start", "-o"], "server.yml").spawn().expect("daos_server runs");
        let system = Engines::with_agent(dir, count, server);
        system.wait_for("storage is formatted", || system.tool("dmg", &["storage", "format"]).status.success());
        system.wait_until_joined();
        system
    }

    /// One engine whose data tier is a block device. Its storage isn't formatted.
    pub fn start_on_device(device: &str) -> Engines {
        let dir = folder(1, |_| {});
        let file = dir.path().join("server.yml");
        let config = std::fs::read_to_string(&file).expect("a file");
        let (before, _) = config.split_once("class: file").expect("a data tier");
        std::fs::write(&file, format!("{before}class: kdev\n    bdev_list: [{device}]\n")).expect("written");
        let server =
            daemon(dir.path(), "daos_server", &["start", "-o"], "server.yml").spawn().expect("daos_server runs");
        let system = Engines::with_agent(dir, 1, server);
        system.wait_for("the server answers", || system.tool("dmg", &["storage", "scan"]).status.success());
        system
    }

    fn with_agent(dir: TempDir, count: usize, server: Child) -> Engines {
        let agent = daemon(dir.path(), "daos_agent", &["start", "-o"], "agent.yml").spawn().expect("daos_agent runs");
        Engines { server, agent, dir, count }
    }

    pub fn wait_until_joined(&self) {
        let joined = if self.count == 1 { "0 Joined".to_owned() } else { format!("0-{} Joined", self.count - 1) };
        self.wait_for("all ranks joined", || self.states() == joined);
        self.wait_for("the agent's socket", || self.path("run/daos_agent.sock").exists());
    }

    /// Stops the server with its engines, and starts it again when `change` is done.
    pub fn restart(&mut self, change: impl FnOnce(&Engines)) {
        terminate(&mut self.server);
        change(self);
        self.server = start_server(self.dir.path());
        let joined = format!("0-{} Joined", self.count - 1);
        self.wait_for("all ranks joined again", || self.states() == joined);
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env("DAOS_AGENT_DRPC_DIR", self.path("run")).env("DAOS_CONTROL_CONFIG", self.path("control.yml"));
        command.env("LD_LIBRARY_PATH", stage().join("lib")).env("DAOS_POOL", "tank").env("DAOS_CONT", "posix");
        command.stdin(Stdio::null());
        command
    }

    pub fn tool(&self, name: &str, arguments: &[&str]) -> Output {
        self.command(stage().join("bin").join(name)).args(arguments).output().expect("the tool runs")
    }

    /// What a tool says that must succeed.
    pub fn said(&self, name: &str, arguments: &[&str]) -> String {
        let output = self.tool(name, arguments);
        assert!(output.status.success(), "{name} {arguments:?}: {}{}", text(&output.stdout), text(&output.stderr));
        text(&output.stdout)
    }

    /// The lines of `dmg system query` below its head, spaces made single.
    pub fn states(&self) -> String {
        let said = text(&self.tool("dmg", &["system", "query"]).stdout);
        let lines = said.lines().skip(2).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.filter(|line| !line.is_empty()).collect::<Vec<_>>().join(", ")
    }

    /// Process of the engine with this memory tier.
    pub fn engine(&self, index: usize) -> Option<i32> {
        let scm = self.path(&format!("scm{index}"));
        processes("daos_engine", &scm.to_string_lossy()).first().copied()
    }

    /// Processes of daos_server and daos_agent.
    pub fn daemons(&self) -> [u32; 2] {
        [self.server.id(), self.agent.id()]
    }

    /// What a file in its folder holds; nothing when it isn't there.
    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn logs(&self) -> String {
        let engines = (0..self.count).map(|index| self.read(&format!("engine{index}.log")));
        std::iter::once(self.read("server.log")).chain(engines).collect::<Vec<_>>().join("\n")
    }

    /// Runs a C program that must succeed.
    fn run(&self, source: &str) {
        let program = compile(&tree().join(source), &LIBRARIES, self.dir.path());
        let output = self.command(program).output().expect("it runs");
        assert!(output.status.success(), "{source}: {}{}", text(&output.stdout), text(&output.stderr));
    }
}

impl Waiting for Engines {
    const LIMIT: Duration = LIMIT;
    const PAUSE: Duration = Duration::from_millis(20);

    fn diagnosis(&self) -> String {
        format!("ranks: {}\n{}", self.states(), self.logs())
    }
}

impl Drop for Engines {
    fn drop(&mut self) {
        [&mut self.agent, &mut self.server].into_iter().for_each(terminate);
        for index in 0..self.count {
            unmount(&self.path(&format!("scm{index}")));
        }
    }
}

/// A folder with what so many engines need, and configuration files without certificates.
fn folder(count: usize, prepare: impl Fn(&Path)) -> TempDir {
    let dir = tempfile::Builder::new().prefix("daos").tempdir_in("/tmp").expect("a temporary folder");
    let path = dir.path();
    std::fs::create_dir(path.join("run")).expect("a folder");
    for folder in (0..count).map(|index| path.join(format!("scm{index}"))) {
        std::fs::create_dir(&folder).expect("a folder");
        prepare(&folder);
    }
    write_configuration(path, count);
    dir
}

/// Asks a process to end, and kills it if it doesn't.
fn terminate(child: &mut Child) {
    // SAFETY: a plain system call.
    unsafe { libc::kill(child.id() as i32, libc::SIGTERM) };
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(20) && matches!(child.try_wait(), Ok(None)) {
        std::thread::sleep(Duration::from_millis(20));
    }
    let _ = child.kill();
    let _ = child.wait();
}

fn start_server(dir: &Path) -> Child {
    let mut server = daemon(dir, "daos_server", &["start", "--auto-format", "-o"], "server.yml");
    server.env("TMPDIR", dir).spawn().expect("daos_server runs")
}

fn daemon(dir: &Path, program: &str, arguments: &[&str], config: &str) -> Command {
    let mut command = Command::new(stage().join("bin").join(program));
    command.args(arguments).arg(dir.join(config)).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

fn write_configuration(dir: &Path, count: usize) {
    // Held until all are known, so that they differ.
    // Below those that outgoing connections take.
    let any = || std::net::TcpListener::bind(("127.0.0.1", rand::random_range(20_000..31_000))).ok();
    let held: Vec<_> = std::iter::repeat_with(any).flatten().take(count + 2).collect();
    let ports: Vec<u16> = held.iter().map(|listener| listener.local_addr().expect("bound").port()).collect();
    let (port, telemetry, fabric) = (ports[0], ports[1], &ports[2..]);
    let place = dir.display();
    let mut server = format!(
        "name: daos_server\nport: {port}\nmgmt_svc_replicas: ['127.0.0.1:{port}']\ncontrol_iface: lo\nprovider: \
         ofi+tcp\nsocket_dir: {place}/run\ncontrol_log_file: {place}/server.log\nengine_auto_restart_min_delay: \
         0\nsystem_ram_reserved: 1\ntelemetry_port: {telemetry}\ntransport_config:\n  allow_insecure: true\nengines:\n"
    );
    for (index, fabric) in fabric.iter().enumerate() {
        server.push_str(&format!(
            "- targets: 2\n  nr_xs_helpers: 0\n  fabric_iface: lo\n  fabric_iface_port: {fabric}\n  log_file: \
             {place}/engine{index}.log\n  env_vars: [DAOS_MD_CAP=128, DAOS_FAULT_INJECTION=1]\n  storage:\n  - class: ram\n    scm_mount: \
             {place}/scm{index}\n    scm_size: 4\n  - class: file\n    bdev_list: [{place}/bdev{index}]\n    \
             bdev_size: 3\n"
        ));
    }
    let client = format!("name: daos_server\nport: {port}\ntransport_config:\n  allow_insecure: true\n");
    let agent = format!(
        "{client}access_points: ['127.0.0.1:{port}']\nruntime_dir: {place}/run\nlog_file: \
         {place}/agent.log\ncredential_config:\n  client_user_map:\n    default:\n      user: nobody\n      group: \
         nogroup\n"
    );
    let control = format!("{client}hostlist: ['127.0.0.1:{port}']\n");
    for (name, content) in [("server.yml", server), ("agent.yml", agent), ("control.yml", control)] {
        std::fs::write(dir.join(name), content).expect("written");
    }
}

/// Aim: a pool spans both ranks; objects, arrays, key-values and files spread over them hold; records acknowledged while
/// one engine, then the other, is killed are whole; a stopped rank is reported and takes no pool with it, and a pool
/// destroyed meanwhile is gone everywhere once the rank is back.
#[test]
fn two_engines() {
    let system = Engines::start(2);
    let made = system.said("dmg", &["pool", "create", "tank", "--scm-size", "1G"]);
    assert!(made.lines().any(|line| line.contains("Storage Ranks") && line.ends_with("0-1")), "{made}");
    system.said("daos", &["container", "create", "tank", "posix", "--type", "POSIX"]);
    for source in
        ["compat-tests/c/dfs_basic.c", "libdaos/tests/c/object.c", "libdaos/tests/c/array.c", "libdaos/tests/c/kv.c"]
    {
        system.run(source);
    }
    killed_engines_come_back(&system, None);
    stopped_rank(&system);
    system.run("compat-tests/c/dfs_basic.c");
}

/// Records written while engines are killed are whole; with `copies`, those of a replicated object.
pub fn killed_engines_come_back(system: &Engines, copies: Option<&str>) {
    let program = compile(&tree().join("compat-tests/c/records.c"), &LIBRARIES, system.dir.path());
    let run = || {
        let mut command = system.command(&program);
        command.envs(copies.map(|copies| ("COPIES", copies)));
        command
    };
    let mut writer = run();
    let mut writer = writer.args(["write", "1"]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
    let mut lines = BufReader::new(writer.stdout.take().expect("piped")).lines();
    let mut acked = std::fs::File::create(system.path("acked")).expect("a file");
    let mut collect = |count: usize| {
        for line in lines.by_ref().map_while(Result::ok).take(count) {
            if let Some(number) = line.strip_prefix("ack ") {
                writeln!(acked, "{number}").expect("written");
            }
        }
    };
    collect(20);
    for index in [1, 0, 1] {
        let victim = system.engine(index).expect("it runs");
        kill(victim);
        system.wait_for("another engine", || system.engine(index).is_some_and(|pid| pid != victim));
        collect(20);
    }
    let _ = writer.kill();
    let _ = writer.wait();
    let output = run().arg("verify").arg(system.path("acked")).output().expect("it runs");
    println!("{}", text(&output.stdout).trim());
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    system.wait_for("both ranks joined", || system.states() == "0-1 Joined");
}

/// The rank that doesn't have the service of `tank`, whose one replica has to stay.
pub fn rank_without_service(system: &Engines) -> String {
    let query = system.said("dmg", &["--json", "pool", "query", "tank"]);
    let query: serde_json::Value = serde_json::from_str(&query).expect("JSON");
    if query["response"]["svc_ldr"] == 0 { "1" } else { "0" }.to_owned()
}

fn stopped_rank(system: &Engines) {
    // Ranks are given in the order in which engines join.
    let rank = &rank_without_service(system);
    let has_rank = |index: &usize| system.read(&format!("scm{index}/superblock")).contains(&format!("rank: {rank}\n"));
    let index = (0..2).find(has_rank).expect("an engine of that rank");
    let pools = || std::fs::read_dir(system.path(&format!("scm{index}"))).expect("a folder").flatten().count();
    let before = pools();
    system.said("dmg", &["pool", "create", "barrel", "--scm-size", "256M"]);
    assert_eq!(pools(), before + 1, "the pool has a folder on rank {rank}");

    system.said("dmg", &["system", "stop", "--ranks", rank]);
    let states = if rank == "1" { "0 Joined, 1 Stopped" } else { "0 Stopped, 1 Joined" };
    assert_eq!(system.states(), states);
    let seen = system.said("dmg", &["pool", "query", "tank"]);
    assert!(seen.contains(&format!("Dead ranks: [{rank}]\n")), "{seen}");
    system.said("daos", &["container", "create", "tank", "more"]);
    system.said("daos", &["container", "destroy", "tank", "more"]);
    system.said("dmg", &["pool", "destroy", "barrel", "--force"]);
    let listed = || system.said("dmg", &["pool", "list"]);
    assert!(!listed().contains("barrel"), "{}", listed());

    system.said("dmg", &["system", "start", "--ranks", rank]);
    system.wait_for("nothing of the pool is left on that rank", || pools() == before);
    assert!(listed().contains("tank"), "{}", listed());
}

/// Aim: units of `Type=notify` are told when the services can be used, and when they stop.
#[test]
fn systemd_is_told() {
    let dir = folder(1, |_| {});
    for (program, config) in [("daos_server", "server.yml"), ("daos_agent", "agent.yml")] {
        let path = dir.path().join(program);
        let socket = std::os::unix::net::UnixDatagram::bind(&path).expect("a socket");
        socket.set_read_timeout(Some(LIMIT)).expect("a limit");
        let told = || {
            let mut message = [0; 100];
            let length = socket.recv(&mut message).expect("a message in time");
            text(&message[..length])
        };
        let mut daemon = daemon(dir.path(), program, &["start", "-o"], config);
        let mut daemon = daemon.env("NOTIFY_SOCKET", &path).spawn().expect("it runs");
        assert_eq!(told().trim(), "READY=1", "{program}");
        terminate(&mut daemon);
        assert_eq!(told().trim(), "STOPPING=1", "{program}");
    }
}
