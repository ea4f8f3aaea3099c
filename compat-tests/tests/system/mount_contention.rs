//! The consistency contract under contention: `tests/many_mounts.py` on three mounts of a redundant container on 24 targets.
//!
//! Each test runs for `MOUNT_SECONDS`. With that variable, the agent and the engines restart during all of them, and mounts are evicted.

use crate::dfuse::{Mount, there_is_multi_user_fuse};
use crate::harness::{kill, tree};
use crate::snap_directory::succeeds;
use daos_launcher::waiting::Waiting;
use daos_launcher::{Cluster, Directory, Service, Signal, signal};
use serde_json::{Value, json};
use std::time::Duration;

const ENGINES: usize = 3;
/// Between two restarts.
const CALM: Duration = Duration::from_secs(6);

#[derive(Default)]
struct Setup {
    /// Follows the redundancy among the arguments of `daos container create`.
    container: &'static str,
    mount: &'static [&'static str],
    script: &'static [&'static str],
    restarts: bool,
}

fn contend(setup: Setup) {
    if !there_is_multi_user_fuse() {
        return;
    }
    let mut cluster = Cluster::new(Directory::in_memory(), &[ENGINES]);
    cluster.engine_configs().for_each(|engine| engine["targets"] = 8.into());
    succeeds(&cluster, "mkdir a b c steady; umask 077; printf 'first %064x\\n' 1 >keys");
    cluster.agent.config["encryption_key_file"] = json!(cluster.path("keys"));
    cluster.boot();
    // A program that uses libdfs doesn't outlive an eviction, so it has an agent of its own.
    let mut steady = Service::new("daos_agent", cluster.path("steady.yml"), cluster.agent.config.clone());
    steady.config["runtime_dir"] = json!(cluster.path("steady"));
    steady.start();
    cluster.wait_for("the second agent", || cluster.path("steady/daos_agent.sock").exists());
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "384M"]);
    let create = "daos container create tank posix --type POSIX --properties rd_fac:1,rd_lvl:rank";
    succeeds(&cluster, &format!("{create}{} >/dev/null", setup.container));
    // Under interception, the second user connects by itself.
    succeeds(&cluster, "chmod 755 . steady");
    cluster.said("dmg", &["pool", "update-acl", "tank", "--entry=A::EVERYONE@:r"]);
    cluster.said("daos", &["container", "update-acl", "tank", "posix", "--entry=A::EVERYONE@:rwt"]);
    let arguments = [&["tank", "posix", "--multi-user"], setup.mount].concat();
    let mounts = ["a", "b", "c"].map(|name| Mount::logging(&cluster, name, &arguments));

    let seconds = std::env::var("MOUNT_SECONDS").ok().or_else(|| setup.restarts.then(|| "20".into()));
    let mut command = cluster.command("python3");
    command.arg(tree().join("compat-tests/tests/many_mounts.py")).env("DAOS_AGENT_DRPC_DIR", cluster.path("steady"));
    command.args(mounts.iter().map(|mount| mount.path(""))).arg("--unmounted").arg(cluster.path("unmounted"));
    command.args(seconds.iter().map(|seconds| format!("--seconds={seconds}")));
    let mut script = command.arg(format!("--seed={}", daos_seeds::seed())).args(setup.script).spawn().expect("it runs");
    for round in (0..).take_while(|_| seconds.is_some()) {
        std::thread::sleep(CALM);
        if script.try_wait().expect("its state").is_some() {
            break;
        }
        // Gathered writes of an evicted mount come late, as the manual says.
        if round % 4 == 2 && !setup.mount.contains(&"--enable-wb-cache") {
            println!("the mounts are evicted");
            signal(cluster.agent.pid(), Signal::USR1);
        } else {
            restart(&cluster, round);
        }
    }
    assert!(script.wait().expect("it ends").success());
}

/// Restarts the agent of the mounts or an engine, by turns.
fn restart(cluster: &Cluster, round: usize) {
    if round.is_multiple_of(2) {
        println!("the agent restarts");
        cluster.agent.stop();
        return cluster.agent.start();
    }
    let index = round % ENGINES;
    println!("engine {index} restarts");
    let old = cluster.engine(index).expect("it runs");
    kill(old);
    cluster.wait_for("its successor", || cluster.engine(index).is_some_and(|new| new != old));
    cluster.wait_until_joined();
    // The third kill of an engine within an hour is a warning.
    let is_expected = |condition: &Value| condition["kind"] == "crash" || condition["severity"] == "notice";
    cluster.wait_for("a whole pool", || {
        let health = cluster.ask(&["system", "health"]).unwrap_or_default();
        health["conditions"].as_array().is_some_and(|conditions| conditions.iter().all(is_expected))
    });
}

/// Aim: the contract holds under leases, while the agent and an engine restart.
#[test]
fn with_leases() {
    contend(Setup { restarts: true, ..Setup::default() });
}

/// Aim: also with write-back.
#[test]
fn with_write_back() {
    contend(Setup { mount: &["--enable-wb-cache"], ..Setup::default() });
}

/// Aim: also without caching.
#[test]
fn without_caching() {
    contend(Setup { container: " --file-oclass RP_2GX", mount: &["--disable-caching"], ..Setup::default() });
}

/// Aim: also under libioil.
#[test]
fn under_libioil() {
    contend(Setup { container: " --file-oclass EC_2P1GX", script: &["--library=libioil.so"], ..Setup::default() });
}

/// Aim: with timed caching, and under libpil4dfs, locks and appends still hold.
#[test]
fn timed_under_libpil4dfs() {
    let script = &["--timed", "--library=libpil4dfs.so"];
    contend(Setup { container: " --attrs dfuse-attr-time:1", script, ..Setup::default() });
}

/// Aim: so they do in a container that the engines can't read.
#[test]
fn encrypted_and_compressed() {
    contend(Setup { container: ",compression:lz4,encryption:aes-gcm256", script: &["--timed"], ..Setup::default() });
}
