//! A system whose database, pools and ranks don't agree any more, and what `dmg check` makes of it.

use crate::engines::Engines;
use crate::harness::text;
use crate::moves;
use daos_compat_tests::waiting::Waiting;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;

/// Aim: a pool that the database has lost is there again, with its data, though one rank has lost its part and two of three
/// replicas of its service are gone; a label is decided by an administrator; data of a destroyed container that has come back goes.
/// A dry run changes nothing. Clients are kept out meanwhile, and get at everything afterwards.
#[test]
fn what_does_not_agree_is_found_and_mended() {
    let system = Engines::start(3);
    damage(&system);
    let refused = system.tool("dmg", &["check", "enable"]);
    assert!(text(&refused.stderr).contains("dmg system stop"), "{}", text(&refused.stderr));
    system.said("dmg", &["system", "stop"]);
    system.said("dmg", &["check", "enable"]);
    assert_eq!(system.states(), "0-2 CheckerStarted");
    let refused = system.tool("daos", &["container", "list", "pond"]);
    assert!(text(&refused.stderr).contains("DER_BUSY"), "{}", text(&refused.stderr));

    system.said("dmg", &["check", "start", "--dry-run", "--policies", "CONT_NONEXIST_ON_PS:DISCARD"]);
    let seen = checked(&system, "COMPLETED");
    assert_eq!(of(&seen, "pond"), [(7, 5, 1), (11, 3, 1)]);
    assert_eq!(of(&seen, "tank"), [(2, 6, 1), (4, 4, 1)]);

    system.said("dmg", &["check", "start", "--policies", "POOL_BAD_LABEL:INTERACT,CONT_NONEXIST_ON_PS:DISCARD"]);
    let seen = checked(&system, "RUNNING");
    assert_eq!(of(&seen, "pond"), [(7, 1, 0)]);
    assert_eq!(of(&seen, "tank"), [(2, 6, 0), (4, 4, 0), (10, 7, 0)]);
    let open = reports(&seen).find(|report| report["action"] == 1).expect("something to decide");
    let (id, label) = (open["seq"].to_string(), open["act_details"][1].as_str().expect("an option"));
    assert!(label.contains("lake"), "{label}");
    system.said("dmg", &["check", "repair", &id, "1"]);
    let seen = checked(&system, "COMPLETED");
    assert_eq!(of(&seen, "lake"), [(11, 3, 0)]);

    system.said("dmg", &["check", "stop"]);
    system.said("dmg", &["check", "disable"]);
    system.said("dmg", &["system", "start"]);
    let pools = system.said("dmg", &["pool", "list"]);
    assert!(pools.contains("lake") && pools.contains("tank") && !pools.contains("pond"), "{pools}");
    moves::check(&system, "safe", "file", 3);
    moves::write(&system, "safe", "later", 4);
    moves::check(&system, "safe", "later", 4);
    let containers = system.said("daos", &["container", "list", "lake"]);
    assert!(!containers.contains("doomed"), "{containers}");
}

/// Leaves a system in which `pond` has another label than it says itself, and a part of a container that was destroyed; and `tank` isn't
/// known, has nothing on one rank, and one replica of three of its service.
fn damage(system: &Engines) {
    system.said("dmg", &["pool", "create", "pond", "--scm-size", "128M"]);
    system.said("daos", &["container", "create", "pond", "doomed", "--type", "POSIX"]);
    let file = system.path("server.yml").display().to_string();
    system.said("daos", &["filesystem", "copy", "--src", &file, "--dst", "daos://pond/doomed/file"]);
    let pond = uuid(system, "pond");
    let (mut kept, share) = (Vec::new(), |index: usize, pool: &str| format!("scm{index}/{pool}"));
    system.restart(|system| {
        let stores = [0, 1, 2]
            .map(|index| share(index, &pond))
            .map(|share| [0, 1].map(|target| format!("{share}/vos-{target}")));
        let paths = stores
            .into_iter()
            .flatten()
            .chain(["json", "log"].map(|kind| format!("scm0/control_raft/daos_system.{kind}")))
            .map(|name| system.path(&name));
        kept = paths.map(|path| (fs::read(&path).expect("a file"), path)).collect::<Vec<(Vec<u8>, PathBuf)>>();
    });
    system.said("daos", &["container", "destroy", "pond", "doomed"]);
    system.said("dmg", &["pool", "set-prop", "pond", "label:lake"]);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "128M", "--nsvc", "3"]);
    system
        .said("daos", &["container", "create", "tank", "safe", "--type", "POSIX", "--properties", "rd_fac:1,rd_lvl:1"]);
    moves::write(system, "safe", "file", 3);
    let tank = uuid(system, "tank");
    system.restart(|system| {
        kept.iter().for_each(|(content, path)| fs::write(path, content).expect("written"));
        fs::remove_dir_all(system.path(&share(2, &tank))).expect("removed");
        fs::remove_file(system.path(&share(1, &tank)).join("rdb-pool")).expect("removed");
    });
}

fn uuid(system: &Engines, pool: &str) -> String {
    let said = system.said("dmg", &["--json", "pool", "query", pool]);
    let said: Value = serde_json::from_str(&said).expect("JSON");
    said["response"]["uuid"].as_str().expect("a UUID").to_owned()
}

/// What the check has found when nothing more happens by itself.
fn checked(system: &Engines, status: &str) -> Value {
    let mut seen = Value::Null;
    system.wait_for("the check has come to its end", || {
        let said = system.said("dmg", &["--json", "check", "query"]);
        seen = serde_json::from_str::<Value>(&said).expect("JSON")["response"].take();
        let going_on = ["CPS_UNCHECKED", "CPS_CHECKING"];
        let mut pools = seen["pools"].as_object().expect("pools").values();
        seen["status"] == status && pools.all(|pool| going_on.iter().all(|status| pool["status"] != *status))
    });
    println!("{}", system.said("dmg", &["check", "query", "-v"]));
    seen
}

fn reports(seen: &Value) -> impl Iterator<Item = &Value> {
    seen["reports"].as_array().expect("reports").iter()
}

/// Class, action and result of what was found about a pool.
fn of(seen: &Value, pool: &str) -> Vec<(i64, i64, i64)> {
    let number = |report: &Value, name: &str| report[name].as_i64().expect("a number");
    let of_pool = reports(seen).filter(|report| report["pool_label"] == pool);
    of_pool.map(|report| (number(report, "class"), number(report, "action"), number(report, "result"))).collect()
}
