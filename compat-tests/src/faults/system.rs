//! The system under test: a `daos_server` and an engine on every host, one agent, one pool over all ranks or most.

use crate::Run;
use crate::class::Class;
use crate::client::load::{Action, Measured};
use crate::client::session::POOL;
use crate::network::{INTERFACE, address, build, on_host};
use clap::ValueEnum;
use daos_launcher::waiting::{LIMIT, Waiting, retry};
use daos_launcher::{Cluster, Directory, mount_tmpfs, text};
use serde_json::{Value, json};
use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// See the module. The index of an engine is the number of its host.
pub struct System {
    /// Its processes and mounts end with the sandbox.
    cluster: ManuallyDrop<Cluster>,
    /// Hosts that the pool isn't on yet.
    spare: Mutex<Vec<usize>>,
}

impl System {
    /// Starts everything, and makes pool and containers.
    pub fn start(folder: &Path, run: &Run) -> System {
        let hosts = run.hosts as usize;
        build(hosts);
        let cluster = ManuallyDrop::new(configure(folder, run));
        cluster.boot();
        let spare = Mutex::new((hosts.saturating_sub(run.spare as usize)..hosts).collect());
        let system = System { cluster, spare };
        system.make_pool(run);
        system
    }

    fn make_pool(&self, run: &Run) {
        let first: Vec<String> = (0..self.hosts.len())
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

    /// Runs a tool until it succeeds.
    fn succeed(&self, name: &str, arguments: &[&str]) {
        let attempt = || match self.tool(name, arguments) {
            output if output.status.success() => Ok(()),
            output => Err(text(&output.stderr)),
        };
        retry(LIMIT, Duration::from_millis(200), attempt).unwrap_or_else(|said| panic!("{name} {arguments:?}: {said}"));
    }

    /// What keeps the pool from being whole: ranks that are away, targets that are out, a rebuild. `None`: it is whole.
    pub fn lacks(&self) -> Option<String> {
        let joined = self.joined();
        if joined < self.hosts.len() {
            return Some(format!("{joined} of {} ranks joined", self.hosts.len()));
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
        self.hosts.len()
    }
}

impl Deref for System {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Waiting for System {
    /// Short, because rebuilds are timed by waiting for them.
    const PAUSE: Duration = Duration::from_millis(100);
}

/// Hosts on the sandbox's network. Only the first has the management service.
fn configure(folder: &Path, run: &Run) -> Cluster {
    let mut cluster = Cluster::new(Directory::kept(folder), &vec![1; run.hosts as usize]);
    let first = [format!("{}:{}", address(0), cluster.hosts[0].config["port"])];
    cluster.set_replicas(&first);
    cluster.control["hostlist"] = json!(first);
    cluster.agent.config["include_fabric_ifaces"] = json!([INTERFACE]);
    for (number, host) in cluster.hosts.iter_mut().enumerate() {
        mount_tmpfs(&folder.join(format!("scm{number}")), "");
        host.prefix = on_host(number);
        host.config["control_iface"] = INTERFACE.into();
        let engine = &mut host.config["engines"][0];
        engine["fabric_iface"] = INTERFACE.into();
        engine["log_mask"] = std::env::var("D_LOG_MASK").as_deref().unwrap_or("INFO").into();
        // The report's times are those of the default timers.
        engine["env_vars"] = json!([]);
        engine["env_pass_through"] = json!(["DAOS_REBUILD_SHARE"]);
    }
    if run.data_tier {
        cluster.add_data_tier();
    }
    if let Some(other) = &run.beside {
        let services = cluster.hosts.iter_mut().skip(1).step_by(2).chain([&mut cluster.agent]);
        services.for_each(|service| service.stage.clone_from(other));
    }
    cluster
}
