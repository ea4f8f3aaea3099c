//! A system as an administrator sets it up: a `daos_server` for each host, an agent, and their configuration files.
//!
//! ```ignore
//! let mut cluster = Cluster::new(Directory::on_disk(), &[1, 1, 2]);
//! cluster.hosts[2].config["fault_path"] = "/rack1/host2".into();
//! cluster.hosts[2].config["engines"][0]["targets"] = 4.into();
//! cluster.hosts[1].stage = older_release;
//! cluster.boot();
//! cluster.agent.kill();
//! cluster.agent.start();
//! ```
//!
//! The first host's files are `server.yml`, `server.log` and `server.out`, the second's `server1.yml` and so on; the agent's are
//! `agent.*`. Engines are indexed across all hosts. Clients are told of a pool `tank` and a container `posix`, which the test creates.

use crate::config;
use crate::directory::Directory;
use crate::machine::{reserve_port, stage};
use crate::process::{Daemon, processes};
use crate::system::System;
use crate::waiting::{Waiting, wait_until};
use serde_json::{Value, json};
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Hosts and an agent. It dereferences to the [`System`] that clients use.
pub struct Cluster {
    /// The agent of all clients. It drops first, while the servers can still evict its handles.
    pub agent: Service,
    /// The servers.
    pub hosts: Vec<Service>,
    /// The configuration of `dmg`.
    pub control: Value,
    system: System,
}

impl Cluster {
    /// Starts one host with so many engines, without a data tier.
    pub fn start(engines: usize) -> Cluster {
        let cluster = Cluster::new(Directory::in_memory(), &[engines]);
        cluster.boot();
        cluster
    }

    /// The same with a data tier.
    pub fn start_with_data_tier(engines: usize) -> Cluster {
        let mut cluster = Cluster::new(Directory::on_disk(), &[engines]);
        cluster.add_data_tier();
        cluster.boot();
        cluster
    }

    /// As [`Cluster::start`], with certificates in `daosCA`, and formatted by `dmg`.
    pub fn start_secured(engines: usize) -> Cluster {
        let mut cluster = Cluster::new(Directory::in_memory(), &[engines]);
        cluster.add_certificates();
        cluster.boot_unformatted();
        cluster.said("dmg", &["storage", "format"]);
        cluster.wait_until_joined();
        cluster
    }

    /// Configures hosts with so many engines each, and starts nothing. The management service has three replicas if there are as
    /// many hosts, else one.
    pub fn new(directory: Directory, engines: &[usize]) -> Cluster {
        let mut system = System::new(directory);
        system.export("DAOS_AGENT_DRPC_DIR", system.path("run"));
        system.export("DAOS_CONTROL_CONFIG", system.path("control.yml"));
        system.export("DAOS_POOL", "tank");
        system.export("DAOS_CONT", "posix");

        let mut hosts = Vec::new();
        let mut all_engines = (0..).map(|index| config::engine(system.dir(), index));
        for (number, count) in engines.iter().enumerate() {
            let path = |name: &str| system.path(&if number == 0 { name.into() } else { format!("{name}{number}") });
            let mut server = config::server(&path("run"), all_engines.by_ref().take(*count));
            server["control_log_file"] = json!(path("server").with_extension("log"));
            server["telemetry_port"] = reserve_port().into();
            let mut host = Service::new("daos_server", path("server").with_extension("yml"), server);
            host.options.push("--auto-format");
            hosts.push(host);
        }
        let addresses: Vec<String> = hosts.iter().map(|host| config::address(&host.config)).collect();
        let control = json!({"hostlist": addresses, "transport_config": {"allow_insecure": true}});
        let agent = json!({
            "runtime_dir": system.path("run"),
            "log_file": system.path("agent.log"),
            "credential_config": {"client_user_map": {"default": {"user": "nobody", "group": "nogroup"}}},
            "transport_config": {"allow_insecure": true},
        });
        let agent = Service::new("daos_agent", system.path("agent.yml"), agent);
        let mut cluster = Cluster { agent, hosts, control, system };
        cluster.set_replicas(&addresses[..if addresses.len() < 3 { 1 } else { 3 }]);
        cluster
    }

    /// Configures the addresses of the management service.
    pub fn set_replicas(&mut self, addresses: &[String]) {
        self.hosts.iter_mut().for_each(|host| host.config["mgmt_svc_replicas"] = json!(addresses));
        self.agent.config["access_points"] = json!(addresses);
    }

    /// The configurations of all engines, by index.
    pub fn engine_configs(&mut self) -> impl Iterator<Item = &mut Value> {
        self.hosts.iter_mut().filter_map(|host| host.config["engines"].as_array_mut()).flatten()
    }

    /// Gives each engine the smallest data tier that holds a pool: 3 GB.
    pub fn add_data_tier(&mut self) {
        let dir = self.dir().to_owned();
        for (index, engine) in self.engine_configs().enumerate() {
            config::add_tier(engine, config::file_tier(&dir, index, 3));
        }
    }

    /// Generates certificates, and configures everything to use them.
    pub fn add_certificates(&mut self) {
        self.said("daos_server", &["certs", "generate", &self.dir().to_string_lossy()]);
        let certs = self.path("daosCA/certs");
        let transport = |name: &str| {
            let file = |extension| certs.join(name).with_extension(extension);
            json!({"ca_cert": certs.join("daosCA.crt"), "cert": file("crt"), "key": file("key")})
        };
        self.control["transport_config"] = transport("admin");
        self.agent.config["transport_config"] = transport("agent");
        for host in &mut self.hosts {
            host.config["transport_config"] = transport("server");
            host.config["transport_config"]["client_cert_dir"] = json!(certs.join("clients"));
        }
    }

    /// Starts all daemons, and waits until all ranks have joined.
    pub fn boot(&self) {
        self.start_daemons();
        self.wait_until_joined();
    }

    /// Starts all daemons without `--auto-format`, and waits until the servers answer.
    pub fn boot_unformatted(&mut self) {
        self.hosts.iter_mut().for_each(|host| host.options.retain(|option| *option != "--auto-format"));
        self.start_daemons();
        self.wait_for("the servers answer", || self.tool("dmg", &["storage", "scan"]).status.success());
    }

    fn start_daemons(&self) {
        config::write(&self.path("control.yml"), &self.control);
        self.hosts.iter().for_each(Service::start);
        self.agent.start();
    }

    /// Waits until all ranks have joined and the agent listens.
    pub fn wait_until_joined(&self) {
        let engines = self.hosts.iter().filter_map(|host| host.config["engines"].as_array()).flatten().count();
        self.wait_for("all ranks joined", || {
            self.hosts.iter().chain([&self.agent]).for_each(Service::assert_running);
            self.joined() == engines && self.path("run/daos_agent.sock").exists()
        });
    }

    /// Stops all servers, and starts them again when `change` is done.
    pub fn restart(&self, change: impl FnOnce(&Cluster)) {
        self.hosts.iter().rev().for_each(Service::stop);
        wait_until("the engines have exited", || self.engines().is_empty());
        change(self);
        self.hosts.iter().for_each(Service::start);
        self.wait_until_joined();
    }

    /// The process of an engine, while it runs.
    pub fn engine(&self, index: usize) -> Option<i32> {
        processes("daos_engine", &format!("{}/scm{index}\0", self.dir().display())).first().copied()
    }

    /// The rank of an engine. Ranks are given in the order in which engines join.
    pub fn rank(&self, index: usize) -> u32 {
        config::parse(&self.read(&format!("scm{index}/superblock")))["rank"].as_u64().expect("a rank") as u32
    }
}

impl Deref for Cluster {
    type Target = System;

    fn deref(&self) -> &System {
        &self.system
    }
}

/// A server or an agent. Changes of its fields count from its next start.
pub struct Service {
    /// Its configuration.
    pub config: Value,
    /// The file that this is written to.
    pub file: PathBuf,
    /// The installation whose programs it runs.
    pub stage: PathBuf,
    /// Words before the program, as for `env`: variables, then a command such as `nsenter`.
    pub prefix: Vec<String>,
    /// Options of its `start` command.
    pub options: Vec<&'static str>,
    program: &'static str,
    daemon: Mutex<Option<Daemon>>,
}

impl Service {
    /// One of the current build that doesn't run yet.
    pub fn new(program: &'static str, file: PathBuf, config: Value) -> Service {
        Service { config, file, stage: stage(), prefix: Vec::new(), options: Vec::new(), program, daemon: None.into() }
    }

    /// Writes its configuration and starts it, without waiting.
    pub fn start(&self) {
        assert!(self.daemon().is_none(), "{} runs already", self.program);
        config::write(&self.file, &self.config);
        let mut command = Command::new("env");
        command.args(&self.prefix).arg(self.stage.join("bin").join(self.program));
        command.args(["start", "-o"]).arg(&self.file).args(&self.options);
        command.env("LD_LIBRARY_PATH", self.stage.join("lib")).env("TMPDIR", self.file.parent().expect("a directory"));
        *self.daemon() = Some(Daemon::start(&mut command, &self.file.with_extension("out")));
    }

    /// Stops it in order, if it runs.
    pub fn stop(&self) {
        self.daemon().take();
    }

    /// Kills it, if it runs. A server's engines die a moment later.
    pub fn kill(&self) {
        if let Some(mut daemon) = self.daemon().take() {
            daemon.kill();
        }
    }

    /// Its process id.
    pub fn pid(&self) -> i32 {
        self.daemon().as_ref().expect("it was started").pid()
    }

    fn assert_running(&self) {
        assert_eq!(self.daemon().as_mut().and_then(Daemon::status), None, "{} has exited", self.program);
    }

    fn daemon(&self) -> MutexGuard<'_, Option<Daemon>> {
        self.daemon.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
