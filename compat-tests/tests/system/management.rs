//! Three replicas of the management service, each a daos_server with an engine, while the leading one is killed or stopped.
//!
//! `DAOS_LEADER_KILLS`: how often; 3 without.

use crate::harness::{stage, text};
use daos_compat_tests::waiting::Waiting;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const REPLICAS: usize = 3;
/// Length of a UUID as text; nothing else in a memory tier has such a name.
const UUID_LENGTH: usize = 36;
/// How long anything waited for may take on a loaded machine.
const LIMIT: Duration = Duration::from_secs(120);

/// The servers, in a folder of their own.
struct Servers {
    dir: TempDir,
    ports: Vec<u16>,
    running: Mutex<Vec<Child>>,
}

impl Servers {
    fn start() -> Servers {
        let dir = tempfile::Builder::new().prefix("daos").tempdir_in("/tmp").expect("a temporary folder");
        // Held until all are known, so that they differ.
        let held: Vec<_> =
            (0..2 * REPLICAS).map(|_| std::net::TcpListener::bind("127.0.0.1:0").expect("a free port")).collect();
        let ports: Vec<u16> = held.iter().map(|listener| listener.local_addr().expect("bound").port()).collect();
        drop(held);
        let servers = Servers { dir, ports, running: Mutex::default() };
        let control = format!(
            "name: daos_server\nport: {}\nhostlist: [{}]\ntransport_config:\n  allow_insecure: true\n",
            servers.ports[0],
            servers.replicas()
        );
        std::fs::write(servers.path("control.yml"), control).expect("written");
        for index in 0..REPLICAS {
            for folder in ["run", "scm"] {
                std::fs::create_dir(servers.path(&format!("{folder}{index}"))).expect("a folder");
            }
            std::fs::write(servers.path(&format!("server{index}.yml")), servers.configuration(index)).expect("written");
            let child = servers.spawn(index);
            servers.running().push(child);
        }
        servers.wait_for("all ranks joined", || servers.joined() == REPLICAS);
        servers
    }

    fn replicas(&self) -> String {
        let list: Vec<String> = self.ports[..REPLICAS].iter().map(|port| format!("'127.0.0.1:{port}'")).collect();
        list.join(", ")
    }

    fn configuration(&self, index: usize) -> String {
        let (place, replicas) = (self.dir.path().display(), self.replicas());
        let (port, fabric) = (self.ports[index], self.ports[REPLICAS + index]);
        format!(
            "name: daos_server\nport: {port}\nmgmt_svc_replicas: [{replicas}]\ncontrol_iface: lo\nfault_path: \
             /host{index}\nprovider: ofi+tcp\nsocket_dir: {place}/run{index}\ncontrol_log_file: \
             {place}/server{index}.log\nengine_auto_restart_min_delay: 0\nsystem_ram_reserved: 1\ntransport_config:\n  \
             allow_insecure: true\nengines:\n- targets: 1\n  nr_xs_helpers: 0\n  fabric_iface: lo\n  fabric_iface_port: \
             {fabric}\n  log_file: {place}/engine{index}.log\n  env_vars: [DAOS_MD_CAP=128]\n  storage:\n  - class: \
             ram\n    scm_mount: {place}/scm{index}\n    scm_size: 4\n"
        )
    }

    fn spawn(&self, index: usize) -> Child {
        let mut server = Command::new(stage().join("bin/daos_server"));
        server.args(["start", "--auto-format", "-o"]).arg(self.path(&format!("server{index}.yml")));
        server.env("LD_LIBRARY_PATH", stage().join("lib")).env("TMPDIR", self.dir.path());
        server.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        server.spawn().expect("daos_server runs")
    }

    fn running(&self) -> std::sync::MutexGuard<'_, Vec<Child>> {
        self.running.lock().expect("nobody panicked")
    }

    fn end(&self, index: usize) {
        let mut running = self.running();
        running[index].kill().expect("it runs");
        running[index].wait().expect("it has ended");
    }

    fn signal(&self, index: usize, signal: i32) {
        // SAFETY: a plain system call; the process isn't reaped while it is in the list.
        unsafe { libc::kill(self.running()[index].id() as i32, signal) };
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn dmg(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(stage().join("bin/dmg"));
        command.env("DAOS_CONTROL_CONFIG", self.path("control.yml")).env("LD_LIBRARY_PATH", stage().join("lib"));
        command.args(arguments).stdin(Stdio::null()).output().expect("dmg runs")
    }

    fn ask(&self, arguments: &[&str]) -> Option<Value> {
        let output = self.dmg(&[&["--json"], arguments].concat());
        let answer: Value = serde_json::from_slice(&output.stdout).ok()?;
        answer.get("response").filter(|response| !response.is_null()).cloned()
    }

    fn joined(&self) -> usize {
        let answer = self.ask(&["system", "query"]).unwrap_or_default();
        let members = answer["members"].as_array().cloned().unwrap_or_default();
        members.iter().filter(|member| member["state"] == "joined").count()
    }

    /// Number of the server that leads.
    fn leader(&self) -> Option<usize> {
        let answer = self.ask(&["system", "leader-query"])?;
        let port = answer["current_leader"].as_str()?.rsplit_once(':')?.1.parse::<u16>().ok()?;
        self.ports[..REPLICAS].iter().position(|known| *known == port)
    }

    /// Label, UUID and state of all pools.
    fn pools(&self) -> Option<Vec<[String; 3]>> {
        let answer = self.ask(&["pool", "list", "--no-query"])?;
        let field = |pool: &Value, name: &str| pool[name].as_str().unwrap_or_default().to_owned();
        let pools = answer["pools"].as_array().cloned().unwrap_or_default();
        Some(pools.iter().map(|pool| ["label", "uuid", "state"].map(|name| field(pool, name))).collect())
    }

    /// UUIDs of the pools that engines have something of.
    fn stored(&self) -> BTreeSet<String> {
        let entries = |index| std::fs::read_dir(self.path(&format!("scm{index}"))).expect("a folder").flatten();
        let names = (0..REPLICAS).flat_map(entries).map(|entry| entry.file_name().to_string_lossy().into_owned());
        names.filter(|name| name.len() == UUID_LENGTH).collect()
    }

    fn logs(&self) -> String {
        let read = |index| std::fs::read_to_string(self.path(&format!("server{index}.log"))).unwrap_or_default();
        (0..REPLICAS).map(read).collect::<Vec<_>>().join("\n")
    }

    /// `daos_server ms` on a host whose server is down.
    fn ms(&self, index: usize, arguments: &[&str]) {
        for arguments in [arguments, &["status"]] {
            let mut command = Command::new(stage().join("bin/daos_server"));
            command.arg("ms").args(arguments).arg("-o").arg(self.path(&format!("server{index}.yml")));
            let output = command.stdin(Stdio::null()).output().expect("daos_server runs");
            let said = text(&output.stdout);
            assert!(output.status.success() && said.contains("DB Version"), "{said}{}", text(&output.stderr));
        }
    }

    /// Ends all servers, does something, and starts them again, `first` before the others.
    fn start_over(&self, first: usize, change: impl FnOnce(&Servers)) {
        for child in self.running().iter_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
        change(self);
        for index in std::iter::once(first).chain((0..REPLICAS).filter(|index| *index != first)) {
            self.running()[index] = self.spawn(index);
        }
        self.wait_for("all ranks joined after a new start", || self.joined() == REPLICAS);
    }

    /// Creates a pool, again until it is there.
    fn create(&self, label: &str) {
        self.wait_for(label, || {
            let made = self.dmg(&["pool", "create", label, "--scm-size", "64M"]);
            let is_ready = |pools: Vec<[String; 3]>| pools.iter().any(|[it, _, state]| it == label && state == "Ready");
            made.status.success() || self.pools().is_some_and(is_ready)
        });
    }

    /// Destroys a pool, again until it is gone.
    fn destroy(&self, label: &str) {
        self.wait_for(label, || {
            let gone = self.dmg(&["pool", "destroy", label, "--force", "--recursive"]);
            gone.status.success() || self.pools().is_some_and(|pools| pools.iter().all(|[it, ..]| it != label))
        });
    }
}

impl Waiting for Servers {
    const LIMIT: Duration = LIMIT;
    const PAUSE: Duration = Duration::from_millis(50);

    fn diagnosis(&self) -> String {
        self.logs()
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for child in self.running().iter_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
        for index in 0..REPLICAS {
            unmount(&self.path(&format!("scm{index}")));
        }
    }
}

/// Unmounts what a server mounted. Engines end a moment after it.
pub fn unmount(folder: &Path) {
    let began = Instant::now();
    let is_mounted = || std::fs::read_to_string("/proc/mounts").is_ok_and(|it| it.contains(&*folder.to_string_lossy()));
    while is_mounted() && began.elapsed() < Duration::from_secs(10) {
        let _ = Command::new("umount").arg(folder).stderr(Stdio::null()).status();
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Ends the worker, also when its killer fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Aim: the leading server is killed or stopped again and again while pools are created and destroyed. Another one leads soon; in the end
/// there is each pool that was made and not destroyed, once, and nothing of any other is left on an engine.
#[test]
fn leaders_are_killed() {
    let kills = std::env::var("DAOS_LEADER_KILLS").map_or(3, |text| text.parse().expect("a number"));
    let servers = Servers::start();
    let (stops, finished) = (AtomicBool::new(false), Mutex::new(Vec::<Instant>::new()));
    let done = |began: Instant| finished.lock().expect("nobody panicked").push(began);
    let mut pauses = Vec::new();
    let kept = std::thread::scope(|scope| {
        let worker = scope.spawn(|| {
            let mut kept = BTreeSet::new();
            for number in 0.. {
                if stops.load(Ordering::Relaxed) {
                    break;
                }
                let (label, began) = (format!("pool{number}"), Instant::now());
                servers.create(&label);
                done(began);
                kept.insert(label);
                if kept.len() > 3 {
                    let (label, began) = (kept.pop_first().expect("some"), Instant::now());
                    servers.destroy(&label);
                    done(began);
                }
            }
            kept
        });
        let stop = Stop(&stops);
        for kill in 0..kills {
            servers.wait_for("a leader", || servers.leader().is_some());
            let Some(victim) = servers.leader() else { continue };
            // At any moment of an operation.
            std::thread::sleep(Duration::from_millis(kill * 37 % 400));
            let gone = Instant::now();
            // Every second one only stands still, and must not take itself for the leader when it goes on.
            let frozen = kill % 2 == 1;
            if frozen {
                servers.signal(victim, libc::SIGSTOP);
            } else {
                servers.end(victim);
            }
            let served = || finished.lock().expect("nobody panicked").iter().any(|began| *began > gone);
            servers.wait_for("another leader", || servers.leader().is_some_and(|leader| leader != victim));
            pauses.push(gone.elapsed());
            if frozen {
                servers.wait_for("service without the one that stands still", || served() || worker.is_finished());
                servers.signal(victim, libc::SIGCONT);
            } else {
                servers.running()[victim] = servers.spawn(victim);
            }
            servers.wait_for("service by all", || served() || worker.is_finished());
            servers.wait_for("all ranks joined again", || servers.joined() == REPLICAS || worker.is_finished());
        }
        drop(stop);
        worker.join().expect("the worker has ended well")
    });
    pauses.sort();
    println!(
        "{} leaders gone, {} operations; without a leader for {:?} (median), {:?} (longest)",
        pauses.len(),
        finished.lock().expect("nobody panicked").len(),
        pauses[pauses.len() / 2],
        pauses[pauses.len() - 1]
    );
    let listed = || servers.pools().unwrap_or_default();
    let labels = || listed().into_iter().map(|[label, ..]| label).collect::<Vec<_>>();
    servers.wait_for("the pools that were made", || labels().into_iter().collect::<BTreeSet<_>>() == kept);
    assert_eq!(labels().len(), kept.len(), "a pool is there twice");
    let uuids = || listed().into_iter().map(|[_, uuid, _]| uuid).collect::<BTreeSet<_>>();
    servers.wait_for("nothing of other pools on engines", || servers.stored() == uuids());
    assert!(listed().iter().all(|[.., state]| state == "Ready"), "{:?}", listed());
    let before = servers.pools();
    servers.start_over(1, |servers| servers.ms(1, &["recover", "--force"]));
    assert_eq!(servers.pools(), before, "after one replica was made the only one");
    servers.start_over(2, |servers| {
        std::fs::copy(servers.path("scm1/control_raft/daos_system.json"), servers.path("copy")).expect("a snapshot");
        servers.ms(2, &["restore", "--force", "--path", &servers.path("copy").to_string_lossy()]);
    });
    let labels: BTreeSet<String> = servers.pools().into_iter().flatten().map(|[label, ..]| label).collect();
    assert_eq!(labels, kept, "after a snapshot was restored");
    let last = kept.last().expect("some");
    servers.wait_for("a pool that answers", || servers.dmg(&["pool", "query", last]).status.success());
}
