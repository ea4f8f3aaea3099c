//! The replicated pool service of a real system: it goes on when the rank that leads it is gone.

use crate::engines::Engines;
use crate::harness::text;
use daos_compat_tests::waiting::Waiting;
use daos_launcher::{Signal, signal};
use std::time::Instant;

/// The rank that leads the service, and its replicas.
fn service(system: &Engines) -> (u32, String) {
    let said = system.said("dmg", &["--json", "pool", "query", "tank"]);
    let answer: serde_json::Value = serde_json::from_str(&said).expect("JSON");
    let response = &answer["response"];
    (response["svc_ldr"].as_u64().expect("a rank") as u32, response["svc_reps"].to_string())
}

/// Aim: a pool on three ranks has three replicas of its service. When the one that leads is stopped, or only stands still,
/// another leads and knows all that was made; the one that was away follows when it is back, and leads in its
/// turn when the others have changed without it.
#[test]
fn service_survives_its_leader() {
    let system = Engines::start(3);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
    let (_, replicas) = service(&system);
    assert_eq!(replicas, "[0,1,2]");
    let rounds = daos_seeds::short_or_long(4, 6);
    for round in 0..rounds {
        let (gone, _) = service(&system);
        let engine = (0..3).find(|index| system.rank(*index) == gone).expect("an engine of that rank");
        let pid = system.engine(engine).expect("it runs");
        let stands_still = round % 2 == 1;
        match stands_still {
            true => signal(pid, Signal::STOP),
            false => drop(system.said("dmg", &["system", "stop", "--ranks", &gone.to_string()])),
        }
        let began = Instant::now();
        let name = format!("round{round}");
        let made = system.tool("daos", &["container", "create", "tank", &name]);
        // The simulator bounds this time, on a virtual clock.
        let took = began.elapsed();
        println!("rank {gone} {}: served after {took:?}", if stands_still { "stands still" } else { "is stopped" });
        assert!(made.status.success(), "{}{}\n{}", text(&made.stdout), text(&made.stderr), system.logs());
        assert_ne!(service(&system).0, gone);
        match stands_still {
            true => {
                system.wait_for("the rank is excluded", || system.states().contains("Excluded"));
                signal(pid, Signal::CONT);
            }
            false => drop(system.said("dmg", &["system", "start", "--ranks", &gone.to_string()])),
        }
        system.wait_for("all ranks joined", || system.states() == "0-2 Joined");
    }
    let listed = system.said("daos", &["container", "list", "tank"]);
    assert!((0..rounds).all(|round| listed.contains(&format!("round{round}"))), "{listed}");
    destroyed_without_a_majority(&system);
}

/// A pool that is destroyed while a rank is away loses the other replicas of its service; the rest goes all the same.
fn destroyed_without_a_majority(system: &Engines) {
    let (leader, _) = service(system);
    let away = ((leader + 1) % 3).to_string();
    system.said("dmg", &["system", "stop", "--ranks", &away]);
    system.said("dmg", &["pool", "destroy", "tank", "--recursive"]);
    assert!(!system.said("dmg", &["pool", "list"]).contains("tank"));
    system.said("dmg", &["system", "start", "--ranks", &away]);
    let folders = |index| std::fs::read_dir(system.path(&format!("scm{index}"))).expect("a folder").flatten();
    let is_left = || (0..3).flat_map(folders).any(|entry| entry.path().join("rank.json").exists());
    system.wait_for("no part of the pool is left", || !is_left());
}
