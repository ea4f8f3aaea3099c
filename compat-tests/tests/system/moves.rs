//! Ranks that an administrator takes out of a pool and back in, while clients write and read.

use crate::engines::Engines;
use crate::harness::Stopped;
use daos_compat_tests::waiting::Waiting;
use std::sync::atomic::{AtomicBool, Ordering};

/// Aim: an excluded rank's data is on others soon, a drained rank's even if it had no copies; both ranks can be stopped then, and
/// come back with all that was written meanwhile. The last rank can't go.
#[test]
fn ranks_that_go_and_come_back() {
    let system = Engines::start(4);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "512M"]);
    for (name, properties) in [("safe", "rd_fac:1,rd_lvl:1"), ("plain", "rd_fac:0")] {
        system.said("daos", &["container", "create", "tank", name, "--type", "POSIX", "--properties", properties]);
    }
    let all = query(&system)["total_targets"].as_u64().expect("a number");
    let leader = query(&system)["svc_ldr"].as_u64().expect("a rank");
    let rank = (0..4).find(|rank| *rank != leader).expect("another rank").to_string();
    for name in ["safe", "plain"] {
        write(&system, name, "before", 1);
    }

    let busy = AtomicBool::new(true);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut count = 0;
            while busy.load(Ordering::Relaxed) {
                write(&system, "safe", &format!("meanwhile{count}"), count);
                check(&system, "safe", &format!("meanwhile{count}"), count);
                count += 1;
            }
            count
        });
        system.said("dmg", &["pool", "exclude", "tank", "--ranks", &rank]);
        settled(&system, all - all / 4);
        assert_eq!(["safe", "plain"].map(|name| health(&system, name)), ["HEALTHY", "UNCLEAN"]);
        stopped(&system, &rank, &["safe"]);
        system.said(
            "dmg",
            &[
                "pool",
                "reintegrate",
                "tank",
                "--ranks",
                &(0..4).map(|rank| rank.to_string()).collect::<Vec<_>>().join(","),
            ],
        );
        settled(&system, all);
        system.said("daos", &["container", "set-prop", "tank", "plain", "status:healthy"]);

        system.said("dmg", &["pool", "drain", "tank", "--ranks", &rank]);
        settled(&system, all - all / 4);
        stopped(&system, &rank, &["safe", "plain"]);
        system.said("dmg", &["pool", "reintegrate", "tank", "--ranks", &rank]);
        settled(&system, all);
        busy.store(false, Ordering::Relaxed);
        let count = writer.join().expect("the writer");
        println!("{count} files written meanwhile");
        (0..count).for_each(|number| check(&system, "safe", &format!("meanwhile{number}"), number));
    });
    check(&system, "safe", "before", 1);
    check(&system, "plain", "before", 1);
    let refused = system.tool("dmg", &["pool", "exclude", "tank", "--ranks", "0-3"]);
    assert!(!refused.status.success(), "all ranks of a pool were excluded");
}

/// Aim: a pool gets further ranks while clients write and read, which then have their share of the old data; and a rank of all pools can
/// be emptied at once.
#[test]
fn a_pool_grows() {
    let system = Engines::start(4);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "512M", "--ranks", "0-2"]);
    for (name, properties) in [("safe", "rd_fac:1,rd_lvl:1"), ("plain", "rd_fac:0")] {
        system.said("daos", &["container", "create", "tank", name, "--type", "POSIX", "--properties", properties]);
    }
    let targets = query(&system)["total_targets"].as_u64().expect("a number") / 3;
    let names: Vec<String> = (0..8).map(|number| format!("before{number}")).collect();
    let each = || ["safe", "plain"].into_iter().flat_map(|place| names.iter().enumerate().map(move |it| (place, it)));
    each().for_each(|(place, (seed, name))| write(&system, place, name, seed));
    let refused = system.tool("dmg", &["pool", "extend", "tank", "--ranks", "7"]);
    assert!(!refused.status.success(), "a pool grew by a rank that isn't there");

    system.said("dmg", &["pool", "extend", "tank", "--ranks", "3"]);
    write(&system, "safe", "meanwhile", 3);
    settled(&system, 4 * targets);
    let said = system.said("dmg", &["--json", "pool", "query-targets", "tank", "--rank", "3"]);
    let said: serde_json::Value = serde_json::from_str(&said).expect("JSON");
    let used = |info: &serde_json::Value| {
        let bytes = |what: &str| info["space"][0][what].as_u64().expect("a number");
        bytes("total") - bytes("free")
    };
    let used: u64 = said["response"]["Infos"].as_array().expect("targets").iter().map(used).sum();
    assert!(used > 4 << 20, "the new rank has only {used} bytes of about 10 MiB");
    // Once more changes nothing.
    system.said("dmg", &["pool", "extend", "tank", "--ranks", "3"]);

    system.said("dmg", &["system", "drain", "--ranks", "0"]);
    settled(&system, 3 * targets);
    each().for_each(|(place, (seed, name))| check(&system, place, name, seed));
    system.said("dmg", &["system", "reintegrate", "--ranks", "0"]);
    settled(&system, 4 * targets);
    each().for_each(|(place, (seed, name))| check(&system, place, name, seed));
    check(&system, "safe", "meanwhile", 3);
    for name in ["safe", "plain"] {
        let listed = system.said("daos", &["--json", "container", "list-objects", "tank", name]);
        let listed: serde_json::Value = serde_json::from_str(&listed).expect("JSON");
        let listed = listed["response"].as_array().expect("objects").len();
        assert!(listed > names.len(), "{listed} objects of {name}");
        let said = system.said("daos", &["container", "check", "tank", name]);
        assert!(said.contains(&format!("{listed} objects checked")) && said.contains(", 0 are"), "{said}");
    }
}

/// Aim: a pool that isn't to rebuild by itself waits for a lost rank until an administrator starts it; that can be stopped, and goes on
/// then to its end.
#[test]
fn a_rebuild_waits_for_an_administrator() {
    let system = Engines::start(4);
    let create = ["pool", "create", "tank", "--scm-size", "512M", "--nsvc", "1", "--properties", "self_heal:exclude"];
    system.said("dmg", &create);
    system
        .said("daos", &["container", "create", "tank", "safe", "--type", "POSIX", "--properties", "rd_fac:1,rd_lvl:1"]);
    let all = query(&system)["total_targets"].as_u64().expect("a number");
    let names: Vec<String> = (0..16).map(|number| format!("before{number}")).collect();
    names.iter().enumerate().for_each(|(seed, name)| write(&system, "safe", name, seed));
    let rebuild = |what: &str| system.tool("dmg", &["pool", "rebuild", what, "tank"]).status.success();
    assert!(!rebuild("stop"), "what isn't there was stopped");

    let leader = query(&system)["svc_ldr"].as_u64().expect("a rank");
    let rank = (0..4).find(|rank| *rank != leader).expect("another rank").to_string();
    system.said("dmg", &["system", "stop", "--force", "--ranks", &rank]);
    system.wait_for("the rank is out", || query(&system)["active_targets"] == all - all / 4);
    assert_eq!(query(&system)["rebuild"]["degraded"], true);
    // A rebuild needs every engine, so it can't end before `stop` while one is paused. The service's only replica keeps running.
    let is_bystander = |index: &usize| ![&leader.to_string(), &rank].contains(&&system.rank(*index).to_string());
    let bystander = (0..4).find(is_bystander).expect("a third rank");
    let paused = Stopped::new(system.engine(bystander).expect("it runs"));
    assert!(rebuild("start"));
    assert!(rebuild("stop"));
    drop(paused);
    let seen = || {
        let seen = query(&system)["rebuild"].clone();
        (seen["derived_state"].clone(), seen["degraded"].clone())
    };
    for _ in 0..6 {
        assert_eq!(seen(), ("stopped".into(), true.into()));
        std::thread::sleep(std::time::Duration::from_millis(500));
    }
    let said = system.said("dmg", &["system", "rebuild", "start", "-v"]);
    assert!(said.contains("Requested: 1 pool (tank)"), "{said}");
    system.wait_for("others have its data", || seen() == ("done".into(), false.into()));
    names.iter().enumerate().for_each(|(seed, name)| check(&system, "safe", name, seed));
    system.said("dmg", &["system", "start", "--ranks", &rank]);
    settled(&system, all);
    names.iter().enumerate().for_each(|(seed, name)| check(&system, "safe", name, seed));
}

/// With the rank stopped, everything in these containers can be read and written.
fn stopped(system: &Engines, rank: &str, containers: &[&str]) {
    system.said("dmg", &["system", "stop", "--ranks", rank]);
    for name in containers {
        check(system, name, "before", 1);
        write(system, name, "without", 2);
        check(system, name, "without", 2);
    }
    system.said("dmg", &["system", "start", "--ranks", rank]);
}

pub fn query(system: &Engines) -> serde_json::Value {
    let said = system.said("dmg", &["--json", "pool", "query", "tank"]);
    let said: serde_json::Value = serde_json::from_str(&said).expect("JSON");
    said["response"].clone()
}

fn health(system: &Engines, container: &str) -> String {
    let said = system.said("daos", &["container", "query", "tank", container]);
    let line = said.lines().find(|line| line.trim().starts_with("Health")).expect("its health");
    line.rsplit(' ').next().unwrap_or_default().to_owned()
}

/// Waits until so many targets are in service, and nothing moves.
pub fn settled(system: &Engines, targets: u64) {
    system.wait_for("shards have moved", || {
        let seen = query(system);
        seen["active_targets"] == targets && seen["rebuild"]["state"] == "done"
    });
}

fn content(seed: usize) -> Vec<u8> {
    (0..2usize << 20).map(|at| (at.wrapping_mul(seed + 7) >> 7) as u8).collect()
}

fn place(container: &str, name: &str) -> String {
    format!("daos://tank/{container}/{name}")
}

pub fn write(system: &Engines, container: &str, name: &str, seed: usize) {
    let local = system.path(&format!("{container}-{name}-out"));
    std::fs::write(&local, content(seed)).expect("written");
    let local = local.display().to_string();
    system.said("daos", &["filesystem", "copy", "--src", &local, "--dst", &place(container, name)]);
}

pub fn check(system: &Engines, container: &str, name: &str, seed: usize) {
    let local = system.path(&format!("{container}-{name}-in"));
    let to = local.display().to_string();
    system.said("daos", &["filesystem", "copy", "--src", &place(container, name), "--dst", &to]);
    let found = std::fs::read(&local).expect("a file");
    assert!(found == content(seed), "{container}/{name} differs");
    std::fs::remove_file(local).expect("removed");
}
