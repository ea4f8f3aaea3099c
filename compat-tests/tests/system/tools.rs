//! The administrator's and the user's tools on a running system.

use crate::harness::{System, kill, text};
use serde_json::Value;

/// Runs a tool with `--json`; its response.
pub fn ask(system: &System, tool: &str, arguments: &[&str]) -> Value {
    let output = system.tool(tool, &[&["--json"], arguments].concat());
    let said = text(&output.stdout);
    assert!(output.status.success(), "{tool} {arguments:?}: {said}{}", text(&output.stderr));
    let envelope: Value =
        serde_json::from_str(&said).unwrap_or_else(|error| panic!("{tool} {arguments:?}: {error}: {said}"));
    assert_eq!(envelope["status"], 0, "{tool} {arguments:?}: {said}");
    envelope["response"].clone()
}

/// Runs a tool that must fail with this DER code; its message.
pub fn refused(system: &System, tool: &str, arguments: &[&str], code: i64) -> String {
    let output = system.tool(tool, &[&["--json"], arguments].concat());
    let said = text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{tool} {arguments:?}: {said}");
    let envelope: Value =
        serde_json::from_str(&said).unwrap_or_else(|error| panic!("{tool} {arguments:?}: {error}: {said}"));
    assert_eq!(envelope["status"], code, "{tool} {arguments:?}: {said}");
    envelope["error"].to_string()
}

/// Aim: a pool and a container live from creation to destruction by `dmg` and `daos`, in tables and in JSON, and wrong
/// names and doubles are refused with upstream's codes.
#[test]
fn pools_and_containers_by_the_tools() {
    let system = System::start(&["--size", "512M", "--data-size", "0"]);
    let members = ask(&system, "dmg", &["system", "query"]);
    assert_eq!(members["members"].as_array().map(Vec::len), Some(1), "{members}");

    // The pool of `dev` has all the space: it makes room for one by the tools.
    refused(&system, "dmg", &["pool", "query", "nothing"], -1005);
    ask(&system, "dmg", &["pool", "destroy", "dev", "--recursive", "--force"]);
    ask(&system, "dmg", &["pool", "create", "tank", "--scm-size", "128MiB"]);
    refused(&system, "dmg", &["pool", "create", "tank", "--scm-size", "64MiB"], -1004);
    let list = ask(&system, "dmg", &["pool", "list"]);
    assert!(list.to_string().contains("tank"), "{list}");
    let query = ask(&system, "dmg", &["pool", "query", "tank"]);
    assert_eq!(query["total_targets"], 2, "{query}");
    let acl = text(&system.tool("dmg", &["pool", "get-acl", "tank"]).stdout);
    assert!(acl.contains("OWNER@"), "{acl}");
    let table = text(&system.tool("dmg", &["pool", "list"]).stdout);
    assert!(table.contains("tank") && !table.contains('\u{1b}'), "a table without colours in a pipe: {table}");

    for kind in ["POSIX", "PYTHON"] {
        ask(&system, "daos", &["container", "create", "tank", &format!("c-{kind}"), "--type", kind]);
    }
    refused(&system, "daos", &["container", "create", "tank", "c-POSIX"], -1004);
    let list = ask(&system, "daos", &["container", "list", "tank"]);
    assert!(list.to_string().contains("c-POSIX") && list.to_string().contains("c-PYTHON"), "{list}");
    let query = ask(&system, "daos", &["container", "query", "tank", "c-POSIX"]);
    assert!(query.to_string().contains("c-POSIX"), "{query}");
    let check = ask(&system, "daos", &["filesystem", "check", "tank", "c-POSIX", "--flags", "print,relink"]);
    assert_eq!((&check["leaked"], &check["entries"]), (&0.into(), &0.into()), "{check}");
    let scan = ask(&system, "daos", &["filesystem", "scan", "tank", "c-POSIX"]);
    assert_eq!(scan["directories"], 0, "{scan}");
    refused(&system, "daos", &["filesystem", "check", "tank", "c-POSIX", "--flags", "remove,relink"], -1003);
    let query = ask(&system, "daos", &["pool", "query", "tank"]);
    assert_eq!(query["total_targets"], 2, "{query}");
    refused(&system, "dmg", &["pool", "destroy", "tank"], -1012);
    ask(&system, "daos", &["container", "destroy", "tank", "c-PYTHON"]);
    ask(&system, "daos", &["container", "destroy", "tank", "c-POSIX"]);
    refused(&system, "daos", &["container", "query", "tank", "c-POSIX"], -1005);
    ask(&system, "dmg", &["pool", "destroy", "tank"]);
    assert!(!ask(&system, "dmg", &["pool", "list"]).to_string().contains("tank"));
}

/// Aim: a device that is marked faulty takes no more writes and is still read from, also after the engine's death, until it is
/// put back into use.
#[test]
fn devices_by_the_tools() {
    let system = System::start(&["--data-size", "3G"]);
    let list = |options: &[&str]| {
        let hosts = ask(&system, "dmg", &[&["storage", "query", "list-devices"], options].concat());
        let all = hosts["host_storage_map"].as_object().expect("hosts").values();
        all.flat_map(|host| host["storage"]["smd_info"]["devices"].as_array().expect("devices").clone())
            .collect::<Vec<Value>>()
    };
    let devices = list(&["--health"]);
    assert_eq!(devices.len(), 1, "{devices:?}");
    assert_eq!(devices[0]["ctrlr"]["dev_state"], "NORMAL");
    assert_eq!(devices[0]["tgt_ids"], serde_json::json!([0, 1]));
    assert_eq!(devices[0]["ctrlr"]["health_stats"]["bio_write_errs"], 0);
    // Roles would say that metadata is there, too.
    assert_eq!(devices[0]["roles"], "");
    let scan = text(&system.tool("dmg", &["storage", "scan", "--nvme-health"]).stdout);
    assert!(scan.contains("write errors 0"), "{scan}");
    let uuid = devices[0]["uuid"].as_str().expect("a UUID").to_owned();
    let pools = text(&system.tool("dmg", &["storage", "query", "list-pools", "-v"]).stdout);
    assert!(pools.contains("0,1"), "{pools}");
    let usage = ask(&system, "dmg", &["storage", "query", "usage"]).to_string();
    assert!(usage.contains("total_bytes"), "{usage}");

    let folder = tempfile::tempdir().expect("a folder");
    let file = |name: &str| folder.path().join(name).display().to_string();
    std::fs::write(file("large"), vec![7; 3 << 20]).expect("a file");
    let copy = |from: &str, to: &str| system.tool("daos", &["filesystem", "copy", "--src", from, "--dst", to]);
    assert!(copy(&file("large"), "daos://dev/dev/before").status.success());

    refused(&system, "dmg", &["storage", "set", "nvme-faulty", "-u", "5bd91603-d3c7-4fb7-9a71-76bc25690c19"], -1005);
    ask(&system, "dmg", &["storage", "set", "nvme-faulty", "--uuid", &uuid]);
    assert!(!copy(&file("large"), "daos://dev/dev/refused").status.success());
    let engines = system.engines();
    engines.iter().for_each(|engine| kill(*engine));
    system.wait_for_new_engine(&engines, std::time::Duration::from_secs(60)).expect("a new engine");
    assert!(copy("daos://dev/dev/before", &file("back")).status.success());
    assert!(std::fs::read(file("back")).expect("a file") == vec![7; 3 << 20]);
    assert!(!copy(&file("large"), "daos://dev/dev/refused").status.success());
    assert_eq!(list(&["--show-evicted"]).len(), 1);
    refused(&system, "dmg", &["storage", "led", "identify", &uuid], -2037);

    ask(&system, "dmg", &["storage", "replace", "nvme", "--old-uuid", &uuid, "--new-uuid", &uuid]);
    assert!(list(&["--show-evicted"]).is_empty());
    assert!(copy(&file("large"), "daos://dev/dev/after").status.success());
}

/// Aim: a pool whose metadata needn't be in memory as a whole keeps it over the engine's death, and its directories and files too.
#[test]
fn metadata_in_part_in_memory() {
    let system = System::start(&["--md-on-ssd", "--size", "256M", "--data-size", "6G"]);
    ask(&system, "dmg", &["pool", "destroy", "dev", "--recursive", "--force"]);
    let sizes = ["--meta-size", "512MiB", "--data-size", "2GiB", "--mem-ratio", "25"];
    let made = ask(&system, "dmg", &[&["pool", "create", "tank"][..], &sizes].concat());
    assert_eq!((&made["md_on_ssd_active"], &made["mem_file_bytes"]), (&true.into(), &(128u64 << 20).into()), "{made}");
    ask(&system, "daos", &["container", "create", "tank", "files", "--type", "POSIX"]);
    let folder = tempfile::tempdir().expect("a folder");
    for name in 0..200 {
        std::fs::write(folder.path().join(name.to_string()), vec![name as u8; name * 100]).expect("a file");
    }
    let place = folder.path().display().to_string();
    let copy = |from: &str, to: &str| ask(&system, "daos", &["filesystem", "copy", "--src", from, "--dst", to]);
    copy(&place, "daos://tank/files/there");
    let engines = system.engines();
    engines.iter().for_each(|engine| kill(*engine));
    system.wait_for_new_engine(&engines, std::time::Duration::from_secs(60)).expect("a new engine");
    copy("daos://tank/files/there", &format!("{place}/back"));
    let back = (0..200).all(|name| {
        let found = std::fs::read(folder.path().join("back").join(name.to_string()));
        found.is_ok_and(|bytes| bytes == vec![name as u8; name * 100])
    });
    assert!(back, "every file is what it was");
}
