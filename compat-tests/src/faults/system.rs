//! The system under test: a `daos_server` and an engine on every host, one agent, one pool over all ranks or most.

use crate::Run;
use crate::class::Class;
use crate::client::load::{Action, Measured};
use crate::client::session::POOL;
use crate::network::{INTERFACE, address, build, on_host};
use crate::sandbox::mount;
use clap::ValueEnum;
use daos_compat_tests::waiting::Waiting;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// How long the system may take to start, and a tool to succeed, on a loaded machine.
const START_LIMIT: Duration = Duration::from_secs(120);
const PORT: u16 = 10001;

/// See the module. Its processes end with the sandbox.
pub struct System {
    folder: PathBuf,
    bin: PathBuf,
    _daemons: Vec<Child>,
    /// Rank of the engine of each host.
    ranks: Vec<u32>,
    /// Hosts that the pool isn't on yet.
    spare: Mutex<Vec<usize>>,
}

impl System {
    /// Starts everything, and makes pool and containers.
    pub fn start(folder: &Path, run: &Run) -> System {
        let (hosts, has_data_tier) = (run.hosts as usize, run.data_tier);
        let stage = std::env::var_os("DAOS_STAGE").expect("DAOS_STAGE names the staged programs: run `make faults`");
        let bin = PathBuf::from(stage).join("bin");
        let other = run.beside.as_ref().map_or(bin.clone(), |prefix| prefix.join("bin"));
        build(hosts);
        let mut daemons = Vec::new();
        for host in 0..hosts {
            for name in ["run", "scm"] {
                std::fs::create_dir(folder.join(format!("{name}{host}"))).expect("a folder");
            }
            mount("tmpfs", &folder.join(format!("scm{host}")));
            let config = folder.join(format!("server{host}.yml"));
            std::fs::write(&config, server_config(folder, host, has_data_tier)).expect("written");
            let mut server = on_host(host, &[&bin, &other][host % 2].join("daos_server"));
            server.args(["start", "--auto-format", "-o"]).arg(config).env("TMPDIR", folder);
            daemons.push(daemon(&mut server, folder.join(format!("errors-server{host}"))));
        }
        write_client_configs(folder);
        let mut agent = Command::new(other.join("daos_agent"));
        agent.args(["start", "-o"]).arg(folder.join("agent.yml"));
        daemons.push(daemon(&mut agent, folder.join("errors-agent")));
        let mut system =
            System { folder: folder.to_owned(), bin, _daemons: daemons, ranks: Vec::new(), spare: Mutex::default() };
        system.wait_for("all ranks joined", || system.joined() == hosts);
        system.ranks = (0..hosts).map(|host| system.read_rank(host)).collect();
        system.spare = Mutex::new((hosts.saturating_sub(run.spare as usize)..hosts).collect());
        system.make_pool(run);
        system
    }

    fn make_pool(&self, run: &Run) {
        let first: Vec<String> = (0..self.ranks.len())
            .filter(|host| !self.spare().contains(host))
            .map(|host| self.rank(host).to_string())
            .collect();
        let tiers = if run.data_tier { &["--nvme-size", "2.2G"][..] } else { &[] };
        self.succeed(
            "dmg",
            &[&["pool", "create", POOL, "--scm-size", &run.scm_size, "--ranks", &first.join(",")], tiers].concat(),
        );
        for class in &run.classes {
            let (label, redundancy) = (class.to_string(), format!("rd_fac:{},rd_lvl:1", class.bears()));
            let create = ["container", "create", POOL, &label, "--type", "POSIX", "--properties", &redundancy];
            self.succeed("daos", &create);
        }
    }

    /// A command with the environment of a client.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env("DAOS_AGENT_DRPC_DIR", self.folder.join("agent"));
        command.env("DAOS_CONTROL_CONFIG", self.folder.join("control.yml"));
        command
    }

    fn tool(&self, name: &str, arguments: &[&str]) -> Output {
        let mut command = self.command(self.bin.join(name));
        command.args(arguments).stdin(Stdio::null()).output().expect("the tool runs")
    }

    /// Runs a tool until it succeeds.
    fn succeed(&self, name: &str, arguments: &[&str]) {
        let began = Instant::now();
        loop {
            let output = self.tool(name, arguments);
            if output.status.success() {
                return;
            }
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            assert!(began.elapsed() < START_LIMIT, "{name} {}: {said}", arguments.join(" "));
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn ask(&self, arguments: &[&str]) -> Option<Value> {
        let output = self.tool("dmg", &[&["--json"], arguments].concat());
        let answer: Value = serde_json::from_slice(&output.stdout).ok()?;
        answer.get("response").filter(|response| !response.is_null()).cloned()
    }

    /// Ranks that have joined.
    fn joined(&self) -> usize {
        let answer = self.ask(&["system", "query"]).unwrap_or_default();
        let members = answer["members"].as_array().cloned().unwrap_or_default();
        members.iter().filter(|member| member["state"] == "joined").count()
    }

    /// What keeps the pool from being whole: ranks that are away, targets that are out, a rebuild. `None`: it is whole.
    pub fn lacks(&self) -> Option<String> {
        let joined = self.joined();
        if joined < self.ranks.len() {
            return Some(format!("{joined} of {} ranks joined", self.ranks.len()));
        }
        let Some(pool) = self.ask(&["pool", "query", POOL]) else { return Some("the pool doesn't answer".to_owned()) };
        let rebuild = pool["rebuild"]["state"].as_str().unwrap_or("idle");
        let is_quiet = ["idle", "done"].contains(&rebuild);
        match (pool["disabled_targets"].as_u64(), &pool["dead_ranks"]) {
            (Some(0), dead) if is_quiet && dead.as_array().is_none_or(Vec::is_empty) => None,
            (disabled, dead) => {
                Some(format!("{} targets disabled, dead ranks {dead}, rebuild {rebuild}", disabled.unwrap_or(0)))
            }
        }
    }

    /// Process of the engine of a host.
    pub fn engine(&self, host: usize) -> Option<i32> {
        let memory = self.folder.join(format!("scm{host}")).display().to_string();
        let entries = std::fs::read_dir("/proc").expect("/proc").flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).find(|pid: &i32| {
            let read = |name: &str| std::fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default();
            read("comm").trim_ascii_end() == b"daos_engine"
                && read("cmdline").split(|byte| *byte == 0).any(|argument| argument == memory.as_bytes())
        })
    }

    /// Stops a rank and starts it again, as an administrator does.
    pub fn restart(&self, host: usize) {
        self.set_running(host, false);
        self.set_running(host, true);
    }

    /// Starts a rank, or stops it.
    pub fn set_running(&self, host: usize, runs: bool) {
        self.succeed("dmg", &["system", if runs { "start" } else { "stop" }, "--ranks", &self.rank(host).to_string()]);
    }

    /// Runs a load to its end.
    pub fn load(&self, class: &Class, action: Action, amount: u64) -> Measured {
        let mut command = self.command(std::env::current_exe().expect("this program"));
        let action = action.to_possible_value().expect("a name").get_name().to_owned();
        command.args(["load", "--action", &action, "--class", &class.to_string(), "--amount", &amount.to_string()]);
        let output = command.output().expect("a load runs");
        assert!(output.status.success(), "{action}: {}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// Whether targets of the pool are out.
    pub fn lacks_targets(&self) -> bool {
        self.ask(&["pool", "query", POOL]).is_some_and(|pool| pool["disabled_targets"] != 0)
    }

    /// Whether nothing is rebuilt, while a rank is out.
    pub fn is_idle(&self) -> bool {
        let pool = self.ask(&["pool", "query", POOL]).unwrap_or_default();
        pool["disabled_targets"] != 0 && pool["rebuild"]["state"] == "idle"
    }

    /// What the pool uses on a host, in MiB.
    pub fn used_mib(&self, host: usize) -> f64 {
        let answer = self.ask(&["pool", "query-targets", POOL, "--rank", &self.rank(host).to_string()]);
        let targets = answer.unwrap_or_default()["Infos"].as_array().cloned().unwrap_or_default();
        let tiers = targets.iter().flat_map(|target| target["space"].as_array().cloned().unwrap_or_default());
        let used = |tier: Value| tier["total"].as_f64().unwrap_or(0.0) - tier["free"].as_f64().unwrap_or(0.0);
        tiers.map(used).sum::<f64>() / f64::from(1 << 20)
    }

    /// Has an administrator do something with a rank of the pool.
    pub fn move_rank(&self, verb: &str, host: usize) {
        self.succeed("dmg", &["pool", verb, POOL, "--ranks", &self.rank(host).to_string()]);
    }

    /// Adds a host to the pool that it isn't on yet; `false` if there is none.
    pub fn extend(&self) -> bool {
        let Some(host) = self.spare().pop() else { return false };
        self.move_rank("extend", host);
        true
    }

    fn spare(&self) -> MutexGuard<'_, Vec<usize>> {
        self.spare.lock().expect("nobody panicked")
    }

    /// Whether the pool is on a host.
    pub fn is_used(&self, host: usize) -> bool {
        !self.spare().contains(&host)
    }

    /// Number of hosts.
    pub fn hosts(&self) -> usize {
        self.ranks.len()
    }

    /// Ranks are given in the order in which engines join.
    fn read_rank(&self, host: usize) -> u32 {
        let superblock =
            std::fs::read_to_string(self.folder.join(format!("scm{host}/superblock"))).expect("a superblock");
        let rank = superblock.lines().find_map(|line| line.strip_prefix("rank: "));
        rank.and_then(|rank| rank.parse().ok()).expect("a rank")
    }

    /// Rank of the engine of a host.
    pub fn rank(&self, host: usize) -> u32 {
        self.ranks[host]
    }
}

impl Waiting for System {
    const LIMIT: Duration = START_LIMIT;
    const PAUSE: Duration = Duration::from_millis(100);

    fn diagnosis(&self) -> String {
        format!("logs: {}", self.folder.display())
    }
}

/// Starts a daemon that says what it has to say to a file, beside its log.
fn daemon(command: &mut Command, said: PathBuf) -> Child {
    let said = std::fs::File::create(said).expect("a file");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(said).spawn().expect("a daemon runs")
}

fn server_config(folder: &Path, host: usize, has_data_tier: bool) -> String {
    let (place, first) = (folder.display(), address(0));
    let mask = std::env::var("D_LOG_MASK").unwrap_or_else(|_| "INFO".to_owned());
    let data_tier = match has_data_tier {
        true => format!("  - class: file\n    bdev_list: [{place}/bdev{host}]\n    bdev_size: 3\n"),
        false => String::new(),
    };
    format!(
        "name: daos_server\nport: {PORT}\nmgmt_svc_replicas: ['{first}:{PORT}']\ncontrol_iface: {INTERFACE}\n\
         fault_path: /host{host}\nprovider: ofi+tcp\nsocket_dir: {place}/run{host}\ncontrol_log_file: \
         {place}/server{host}.log\nengine_auto_restart_min_delay: 0\nsystem_ram_reserved: 1\ntransport_config:\n  \
         allow_insecure: true\nengines:\n- targets: 2\n  nr_xs_helpers: 0\n  fabric_iface: {INTERFACE}\n  \
         fabric_iface_port: 31316\n  log_file: {place}/engine{host}.log\n  log_mask: {mask}\n  \
         env_vars: [DAOS_MD_CAP=128]\n  env_pass_through: [DAOS_REBUILD_SHARE]\n  storage:\n  - class: ram\n    scm_mount: {place}/scm{host}\n    scm_size: 4\n{data_tier}"
    )
}

fn write_client_configs(folder: &Path) {
    let (place, first) = (folder.display(), address(0));
    let client = format!("name: daos_server\nport: {PORT}\ntransport_config:\n  allow_insecure: true\n");
    let agent = format!(
        "{client}access_points: ['{first}:{PORT}']\nruntime_dir: {place}/agent\nlog_file: {place}/agent.log\n\
         include_fabric_ifaces: [{INTERFACE}]\ncredential_config:\n  client_user_map:\n    default:\n      user: \
         nobody\n      group: nogroup\n"
    );
    std::fs::create_dir(folder.join("agent")).expect("a folder");
    let control = format!("{client}hostlist: ['{first}:{PORT}']\n");
    for (name, content) in [("agent.yml", agent), ("control.yml", control)] {
        std::fs::write(folder.join(name), content).expect("written");
    }
}
