//! Three replicas of the management service, each a daos_server with an engine, while the leading one is killed or stopped.
//!
//! `DAOS_LEADER_KILLS`: how often; 3 without.

use daos_launcher::waiting::Waiting;
use daos_launcher::{Cluster, Directory, Service, Signal, config, signal};
use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::Deref;
use std::process::Output;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const REPLICAS: usize = 3;
/// Length of a UUID as text; nothing else in a memory tier has such a name.
const UUID_LENGTH: usize = 36;

/// Three hosts with one target each.
struct Servers(Cluster);

impl Servers {
    fn start() -> Servers {
        let mut cluster = Cluster::new(Directory::in_memory(), &[1; REPLICAS]);
        cluster.engine_configs().for_each(|engine| engine["targets"] = 1.into());
        cluster.boot();
        Servers(cluster)
    }

    fn dmg(&self, arguments: &[&str]) -> Output {
        self.tool("dmg", arguments)
    }

    /// Number of the server that leads.
    fn leader(&self) -> Option<usize> {
        let answer = self.ask(&["system", "leader-query"])?;
        self.hosts.iter().position(|host| answer["current_leader"] == config::address(&host.config))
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

    /// `daos_server ms` on a host whose server is down.
    fn ms(&self, index: usize, arguments: &[&str]) {
        for arguments in [arguments, &["status"]] {
            let file = self.hosts[index].file.to_string_lossy();
            let said = self.said("daos_server", &[&["ms"], arguments, &["-o", &file]].concat());
            assert!(said.contains("DB Version"), "{said}");
        }
    }

    /// Ends all servers, does something, and starts them again, `first` before the others.
    fn start_over(&self, first: usize, change: impl FnOnce(&Servers)) {
        self.hosts.iter().for_each(Service::kill);
        change(self);
        for index in std::iter::once(first).chain((0..REPLICAS).filter(|index| *index != first)) {
            self.hosts[index].start();
        }
        self.wait_until_joined();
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

impl Deref for Servers {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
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
                signal(servers.hosts[victim].pid(), Signal::STOP);
            } else {
                servers.hosts[victim].kill();
            }
            let served = || finished.lock().expect("nobody panicked").iter().any(|began| *began > gone);
            servers.wait_for("another leader", || servers.leader().is_some_and(|leader| leader != victim));
            pauses.push(gone.elapsed());
            if frozen {
                servers.wait_for("service without the one that stands still", || served() || worker.is_finished());
                signal(servers.hosts[victim].pid(), Signal::CONT);
            } else {
                servers.hosts[victim].start();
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
