//! Replicated objects and files over two engines: against the models, with engines killed, with a rank away.

use crate::engines::{Engines, LIBRARIES, killed_engines_come_back, rank_without_service};
use crate::harness::{System, compile, stage, text, tree};
use std::time::Duration;

/// Aim: every kind of change reaches both replicas, which hold the same; what was acknowledged while engines are killed is
/// whole; with one of the ranks stopped everything can be read, and changes wait until it is back.
#[test]
fn replicas() {
    let system = Engines::start_with_data_tier(2);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "1G", "--nvme-size", "2.2G"]);
    let redundant = ["--type", "POSIX", "--properties", "rd_fac:1,rd_lvl:1"];
    system.said("daos", &[&["container", "create", "tank", "posix"], &redundant[..]].concat());
    for (model, steps) in [("object", "800"), ("array", "200"), ("kv", "400"), ("posix", "300")] {
        let mut run = system.command(env!("CARGO_BIN_EXE_api-models"));
        let output = run.arg(model).env("COPIES", "2").env("STEPS", steps).output().expect("it runs");
        println!("{model}: {}{}", text(&output.stdout), text(&output.stderr));
        assert!(output.status.success(), "{model}: {}", output.status);
    }
    killed_engines_come_back(&system, Some("2"));
    one_rank_away(&system);
}

fn one_rank_away(system: &Engines) {
    let tool = |arguments: &[&str]| system.said("daos", arguments);
    std::fs::write(system.path("before"), vec![7; 3 << 20]).expect("written");
    let (local, there) = (system.path("before").display().to_string(), "daos://tank/posix/kept");
    tool(&["filesystem", "copy", "--src", &local, "--dst", there]);
    let rank = rank_without_service(system);
    system.said("dmg", &["system", "stop", "--ranks", &rank]);
    let back = system.path("after").display().to_string();
    tool(&["filesystem", "copy", "--src", there, "--dst", &back]);
    assert!(std::fs::read(&back).expect("a file") == std::fs::read(&local).expect("a file"), "the file differs");

    let mut write = system.command(stage().join("bin/daos"));
    let write = write.args(["filesystem", "copy", "--src", &local, "--dst", "daos://tank/posix/late"]);
    let mut write = write.spawn().expect("it runs");
    std::thread::sleep(Duration::from_secs(1));
    assert!(write.try_wait().expect("its child").is_none(), "a change was acknowledged by one replica alone");
    system.said("dmg", &["system", "start", "--ranks", &rank]);
    assert!(write.wait().expect("its child").success(), "a change waits for the rank");
    let program = compile(&tree().join("compat-tests/c/dfs_basic.c"), &LIBRARIES, &system.path(""));
    let output = system.command(program).output().expect("it runs");
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
}

/// Aim: threads that share the chunks and stripes of a file lose nothing (`shared.c` says more), on a `dev` system of three engines.
#[test]
fn a_shared_file() {
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1", "--size", "256M"]);
    let program = compile(&tree().join("compat-tests/c/shared/shared.c"), &LIBRARIES, system.dir());
    for class in ["RP_3G1", "EC_2P1G1"] {
        let output = system.command(&program).args([class, "200"]).output().expect("it runs");
        assert!(output.status.success(), "{class}: {}", text(&output.stderr));
    }
}
