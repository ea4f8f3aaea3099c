//! Clients that are killed while they commit transactions over the targets of two engines.
//!
//! DAOS_DEATHS has more of them die; SEED repeats the choices of a run, though not its timing.

use crate::engines::{Engines, LIBRARIES};
use crate::harness::{compile, text, tree};
use daos_compat_tests::waiting::Waiting;
use serde_json::Value;
use std::time::Duration;

/// Clients in `make system`.
const DEATHS: &str = "40";

/// Aim: each of their transactions is whole or absent, their keys are soon free again, and nothing of them is left: no
/// handles, which would keep the container and the pool, and no space.
#[test]
fn dying_clients_leave_nothing_half_done() {
    let deaths = std::env::var("DAOS_DEATHS").unwrap_or_else(|_| DEATHS.to_owned());
    let seed = daos_seeds::seed().to_string();
    println!("seed {seed}");
    let system = Engines::start(2);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "256M"]);
    let program = compile(&tree().join("compat-tests/c/tx/dying.c"), &LIBRARIES, &system.path(""));
    // A container that nobody dies in is the measure.
    use_container(&system, &program, ["0", &seed]);
    let mut left = free(&system);
    system.wait_for("space is given back", || {
        std::thread::sleep(Duration::from_secs(1));
        std::mem::replace(&mut left, free(&system)) == left
    });
    use_container(&system, &program, [&deaths, &seed]);
    system.wait_for("all space is given back", || free(&system) >= left);
    system.wait_for("no handle keeps the pool", || system.tool("dmg", &["pool", "destroy", "tank"]).status.success());
}

/// Runs the program in a container of its own.
fn use_container(system: &Engines, program: &std::path::Path, arguments: [&str; 2]) {
    system.said("daos", &["container", "create", "tank", "posix"]);
    let output = system.command(program).args(arguments).output().expect("it runs");
    println!("{}", text(&output.stdout));
    assert!(output.status.success(), "{}{}\n{}", text(&output.stdout), text(&output.stderr), system.logs());
    let destroy = ["container", "destroy", "tank", "posix"];
    system.wait_for("no handle keeps the container", || system.tool("daos", &destroy).status.success());
}

/// Bytes that are free in the pool.
fn free(system: &Engines) -> u64 {
    let said = system.said("dmg", &["--json", "pool", "query", "tank"]);
    let answer: Value = serde_json::from_str(&said).unwrap_or_else(|error| panic!("{error}: {said}"));
    let tiers = answer["response"]["tier_stats"].as_array().unwrap_or_else(|| panic!("{said}"));
    tiers.iter().filter_map(|tier| tier["free"].as_u64()).sum()
}
