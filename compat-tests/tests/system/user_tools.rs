//! What `daos` and `daos_agent` do beside the life of containers ([`crate::tools`]): copies, repairs, looks at the system.

use crate::engines::Engines;
use crate::harness::{System, text};
use crate::tools::{ask, refused};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

fn copy(system: &System, from: &str, to: &str) -> bool {
    system.tool("daos", &["filesystem", "copy", "--src", from, "--dst", to]).status.success()
}

/// Aim: a clone has all files, attributes and properties of its source and goes its own way afterwards; objects are counted, and
/// found where they are.
#[test]
fn clones_and_objects() {
    let system = System::start(&["--data-size", "0"]);
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let large: Vec<u8> = (0..3_000_000u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    fs::create_dir(path("tree")).expect("a folder");
    fs::write(path("tree/large"), &large).expect("a file");
    fs::write(path("tree/small"), "old").expect("a file");
    std::os::unix::fs::symlink("small", path("tree/link")).expect("a link");
    ask(&system, "daos", &["container", "create", "dev", "first", "--type", "POSIX", "--properties", "cksum:crc64"]);
    ask(&system, "daos", &["container", "set-attr", "dev", "first", "colour:red"]);
    assert!(copy(&system, &path("tree"), "daos://dev/first/tree"));

    let clone = ask(&system, "daos", &["container", "clone", "-S", "daos://dev/first", "-D", "daos://dev/second"]);
    let stat = |name| ask(&system, "daos", &["container", "stat", "dev", name]);
    assert_eq!(clone["objects"], stat("first")["objects"], "{clone}");
    assert_eq!(stat("first"), stat("second"));
    refused(&system, "daos", &["container", "clone", "-S", "daos://dev/first", "-D", "daos://dev/second"], -1004);
    let property = ask(&system, "daos", &["container", "get-prop", "dev", "second", "cksum"]);
    assert!(property.to_string().contains("crc64"), "{property}");
    assert!(ask(&system, "daos", &["container", "get-attr", "dev", "second", "colour"]).to_string().contains("colour"));
    // What is new in either has objects of its own.
    fs::write(path("new"), "new").expect("a file");
    assert!(copy(&system, &path("new"), "daos://dev/second/tree/small"));
    assert!(copy(&system, &path("new"), "daos://dev/second/new"));
    for (cont, small) in [("first", "old"), ("second", "new")] {
        assert!(copy(&system, &format!("daos://dev/{cont}/tree"), &path(cont)));
        assert!(fs::read(path(&format!("{cont}/large"))).expect("a file") == large, "{cont}");
        assert_eq!(fs::read_to_string(path(&format!("{cont}/link"))).expect("a file"), small);
    }

    let of_file = ask(&system, "daos", &["filesystem", "get-attr", "dev", "first", "-H", "/tree/large"]);
    let oid = of_file["oid"].as_str().expect("an id");
    let layout = ask(&system, "daos", &["object", "query", "dev", "first", oid]);
    assert_eq!((&layout["oid"], &layout["shards"][0]["replicas"][0]["rank"]), (&of_file["oid"], &0.into()), "{layout}");
    refused(&system, "daos", &["object", "query", "dev", "first", "7"], -1003);
}

/// Aim: what a file system can't be mounted or read without is mended, and the files are as they were.
#[test]
fn mended_file_systems() {
    let system = System::start(&["--data-size", "0"]);
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let large: Vec<u8> = (0..2_500_000u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    fs::write(path("large"), &large).expect("a file");
    assert!(copy(&system, &path("large"), "daos://dev/dev/large"));
    let comes_back = || {
        // Of a damaged container a folder may have come back.
        let _ = fs::remove_file(path("back")).or_else(|_| fs::remove_dir_all(path("back")));
        copy(&system, "daos://dev/dev/large", &path("back")) && fs::read(path("back")).is_ok_and(|bytes| bytes == large)
    };
    assert!(comes_back());
    let entry = ["fix-entry", "dev", "dev", "-H", "/large"];
    for (damage, remedy) in [
        ("superblock", vec!["fix-sb", "dev", "dev", "-z", "1MiB"]),
        ("super-object", vec!["fix-sb", "dev", "dev", "-z", "1MiB"]),
        ("root", vec!["fix-root", "dev", "dev"]),
        ("type", [&entry[..], &["--type"]].concat()),
        ("chunk", [&entry[..], &["--chunk-size", "1MiB"]].concat()),
    ] {
        let output =
            system.command(env!("CARGO_BIN_EXE_file-checks")).args(["damage", damage]).output().expect("it runs");
        assert!(output.status.success(), "{damage}: {}", text(&output.stderr));
        assert!(!comes_back(), "{damage} does damage");
        ask(&system, "daos", &[&["filesystem"], &remedy[..]].concat());
        assert!(comes_back(), "{damage} is mended");
    }
}

/// Aim: a program loses its handle of a container by `evict --all`, and works on with a new one.
#[test]
fn evicted_handles() {
    let system = System::start(&["--data-size", "0"]);
    let mut command = system.command(env!("CARGO_BIN_EXE_access-probe"));
    let mut probe = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    let (mut tell, hear) = (probe.stdin.take().expect("piped"), BufReader::new(probe.stdout.take().expect("piped")));
    let mut answers = hear.lines();
    let mut does = |action: &str| {
        writeln!(tell, "{action}").expect("the probe listens");
        answers.next().expect("an answer").expect("text").trim().to_owned()
    };
    for how in [&[][..], &["--all"]] {
        for action in ["connect write dev", "open write dev", "write gold"] {
            assert_eq!(does(action), "ok", "{action}");
        }
        ask(&system, "daos", &[&["container", "evict", "dev", "dev"], how].concat());
        assert_eq!(does("read"), "DER_NO_HDL", "{how:?}");
    }
    drop(tell);
    probe.wait().expect("it ends");
}

/// Aim: the system's state, its network and a pool are tried out, and versions told, by `daos` and by `daos_agent`.
#[test]
fn looks_at_the_system() {
    let system = System::start(&["--data-size", "0"]);
    let version = ask(&system, "daos", &["server-version"]);
    let config = system.dir().join("daos_agent.yml").display().to_string();
    let agent = |command: &[&str]| ask(&system, "daos_agent", &[&["-o", &config], command].concat());
    assert_eq!(agent(&["server-version"])["version"], version["version"]);
    assert_eq!(agent(&["dump-attachinfo"])["rank_uris"][0]["rank"], 0);
    let dumped = system.dir().join("attach").display().to_string();
    agent(&["dump-attachinfo", "-o", &dumped, "-n", "0"]);
    assert!(fs::read_to_string(&dumped).expect("a file").starts_with("name daos_server\nsize 1\nall\n0 ofi+"));
    refused(&system, "daos_agent", &["-o", &config, "dump-attachinfo", "-n", "1"], -1003);
    assert!(agent(&["dump-topology"])["numa_nodes"]["0"].is_object());

    let debugged = system.tool("daos", &["--debug", "pool", "query", "dev"]);
    assert!(text(&debugged.stderr).contains("PoolQuery"), "messages are logged");

    let health = ask(&system, "daos", &["health", "check"]);
    assert_eq!(health["component_build_info"]["server"]["version"], version["version"], "{health}");
    assert!(health["pool_containers"].to_string().contains("HEALTHY"), "{health}");
    let test = ask(&system, "daos", &["health", "net-test", "-c", "200", "-t", "0-2", "-s", "40KiB", "-m", "4"]);
    let results = test["results"].as_array().expect("results");
    let came_back =
        |result: &Value| result["master_latency"]["fail_count"] == 0 && result["master_latency"]["p50"] != 0;
    assert!(results.len() == 3 && results.iter().all(came_back), "{test}");
    refused(&system, "daos", &["health", "net-test", "-c", "1", "-t", "9"], -2007);
    let tried = ask(&system, "daos", &["pool", "autotest", "dev", "--skip-big", "--deadline-limit", "1"]);
    assert_eq!(tried["steps"].as_array().map(Vec::len), Some(6), "{tried}");
    refused(&system, "daos", &["faults", "set-param", "-l", "DAOS_SHARD_OBJ_FAIL"], -2037);
}

/// Aim: engines that were started for it make the fault that is asked for as often as said, and none after a reset.
#[test]
fn faults_on_request() {
    let system = Engines::start(2);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "256M", "--ranks", "0"]);
    system.said("daos", &["container", "create", "tank", "posix", "--type", "POSIX"]);
    let file = system.path("file").display().to_string();
    fs::write(&file, "text").expect("a file");
    // To new names: opening a file that exists gets over a refused update.
    let mut names = (0..).map(|number| format!("daos://tank/posix/{number}"));
    let mut copies = || {
        system.tool("daos", &["filesystem", "copy", "-s", &file, "-d", &names.next().expect("a name")]).status.success()
    };
    assert!(copies());
    let fault = ["faults", "container", "tank", "posix", "-l", "DAOS_OBJ_UPDATE_NOSPACE", "-r", "0", "-f"];
    system.said("daos", &[&fault[..], &["once"]].concat());
    assert!(!copies() && copies());
    system.said("daos", &[&fault[..], &["always"]].concat());
    assert!(!copies() && !copies());
    system.said("daos", &["faults", "set-param", "--reset"]);
    assert!(copies());
}
