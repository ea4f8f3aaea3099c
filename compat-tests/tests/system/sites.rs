//! What sites bring along from upstream: scripts that read the tools' output, files, measuring tools, and programs that link.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::{System, stage, text, tree};
use serde_json::{Value, json};
use std::process::{Command, Output};

/// How far apart the numbers are that an engine tries for its metrics.
const ID_STEP: u32 = 256;
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Commands that tell a version, and their standard output since the first release.
const VERSIONS: [(&str, &str); 7] = [
    ("dmg version", "DAOS Admin Tool version 2.9.100"),
    ("dmg server-version", "DAOS Control Server v2.9.100"),
    ("daos version", "DAOS CLI version 2.9.100, libdaos v2.8.0"),
    ("daos server-version", "daos_server version 2.9.100"),
    ("daos_server version", "DAOS Control Server v2.9.100"),
    ("daos_agent version", "DAOS Agent v2.9.100"),
    ("dfuse --version", "dfuse version 2.9.100, libdaos API v2.8.0"),
];

fn run(system: &System, line: &str) -> Output {
    let mut shell = system.command("sh");
    shell.arg("-c").arg(format!("PATH={}/bin:$PATH; {line}", stage().display())).current_dir(system.dir());
    shell.output().expect("a shell")
}

fn said(system: &System, line: &str) -> String {
    let output = run(system, line);
    assert!(output.status.success(), "{line}: {}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

fn refusal(system: &System, line: &str) -> String {
    let output = run(system, line);
    assert_eq!(output.status.code(), Some(1), "{line}: {}", text(&output.stdout));
    text(&output.stderr)
}

fn envelope(system: &System, line: &str) -> Value {
    serde_json::from_slice(&run(system, line).stdout).unwrap_or_else(|error| panic!("{line}: {error}"))
}

/// Aim: both tools answer in upstream's shapes, also for wrong arguments; mistakes are refused with their cause, options without effect
/// are warned of, and what users have stored can't command a terminal.
#[test]
fn output_and_refusals() {
    let system = System::start_in_memory(&[]);
    let response = |line: &str| envelope(&system, line)["response"].take();
    let keys = |value: &Value| value.as_object().expect("an object").keys().cloned().collect::<Vec<_>>();
    let pool = response("daos -j pool query dev");
    assert_eq!(
        (&pool["usage"][0]["tier_name"], &pool["disabled_ranks"], &pool["svc_reps"]),
        (&json!("SCM"), &json!([]), &json!([0]))
    );
    assert_eq!(keys(&pool["rebuild"]), keys(&response("dmg -j pool query dev")["rebuild"]));
    assert_eq!(response("daos -j pool query-targets dev --rank 0")[0]["target_state"], "up_in");
    assert_eq!(response("daos -j version")["version"], response("dmg -j version")["version"]);
    assert_eq!(response("dmg -j system query -v")["members"][0]["release_version"], RELEASE);
    for (line, scripts_read) in VERSIONS {
        let output = run(&system, line);
        assert_eq!(text(&output.stdout), format!("{scripts_read}\n"));
        assert_eq!(text(&output.stderr), format!("DAOS in Rust, release {RELEASE}\n"), "{line}");
    }
    assert_eq!(response("daos -j cont list -v dev")[0]["container_type"], "POSIX");
    assert_eq!(envelope(&system, "dmg -j pool query")["status"], -1003);
    assert!(said(&system, "dmg storage query usage").starts_with("Hosts "));

    said(&system, "daos cont set-attr dev dev \"$(printf 'a:\\033[2J')\"");
    assert_eq!(response("daos -j cont list-attrs -V dev dev"), json!({ "a": "G1sySg==" }));
    assert!(said(&system, "daos cont get-attr dev dev a").contains("\\u{1b}[2J"));

    for tool in ["dmg pool overwrite-acl dev", "daos cont overwrite-acl dev dev"] {
        assert!(refusal(&system, &format!(": > empty; {tool} --acl-file empty")).contains("no entry"));
        let typed = "printf '\\357\\273\\277A::OWNER@:rwdtT\\r\\nA :: bin@ : r\\r\\n' > typed";
        let typed = if tool.starts_with("dmg") { typed.replace("rwdtT", "rw") } else { typed.replace("tT", "tTaA") };
        assert!(said(&system, &format!("{typed}; {tool} --acl-file typed")).contains("\nA::bin@:r\n"));
    }
    assert!(refusal(&system, "dmg pool create other --size 0,2G").contains("0,2G"));
    let low = refusal(&system, "daos cont create dev low --type POSIX --properties rd_fac:1");
    assert!(low.contains("domain") && !low.contains("disk"), "{low}");
    let warned = said(&system, "daos cont create dev small --properties dedup:hash 2>&1");
    assert_eq!(warned.matches("dedup has no effect").count(), 1, "{warned}");
    for line in [
        "dmg pool set-prop dev reclaim:batch",
        "dmg pool update-acl dev --entry A::bin@:ra",
        "daos cont update-acl dev dev --entry A::bin@:rc",
    ] {
        assert!(said(&system, &format!("{line} 2>&1")).contains("no effect"), "{line}");
    }
}

/// Aim: who may only read a pool writes into a container whose ACL allows it, but creates none.
#[test]
fn writers_need_only_read_the_pool() {
    let system = System::start_in_memory(&[]);
    said(&system, "echo A::OWNER@:r > acl; dmg pool overwrite-acl dev --acl-file acl");
    said(
        &system,
        "mkdir tree; echo x > tree/x; daos fs copy -s tree -d daos://dev/dev; daos cont set-attr dev dev a:b",
    );
    let preloaded = format!("LD_PRELOAD={}/lib/libpil4dfs.so", stage().display());
    let mount = "D_IL_MOUNT_POINT=/daos-dev D_IL_POOL=dev D_IL_CONTAINER=dev";
    said(&system, &format!("{mount} {preloaded} cp /daos-dev/tree/x /daos-dev/y"));
    assert_eq!(said(&system, "daos fs copy -s daos://dev/dev -d back >&2; cat back/y"), "x\n");
    assert!(refusal(&system, "daos cont create dev other").contains("DER_NO_PERM"));
    if there_is_fuse() {
        let mount = Mount::new(&system, "mount", &[]);
        std::fs::copy(mount.path("y"), mount.path("z")).expect("written through the mount");
    }
}

/// Aim: a change of `data_thresh` decides the tier of what is written afterwards, on each replica and after a restart, and 0 keeps all
/// in the memory tier.
#[test]
fn data_threshold_changes() {
    const FILE_BYTES: u64 = 4 << 20;
    let system = System::start(&["--engines", "2", "--targets", "1", "--size", "256M", "--data-size", "2G"]);
    said(&system, "daos cont create dev mirrored --type POSIX --file-oclass RP_2G1 --properties rd_lvl:rank");
    said(&system, &format!("head -c {FILE_BYTES} /dev/urandom > file"));
    let free = |tier: usize| {
        envelope(&system, "dmg -j pool query dev")["response"]["tier_stats"][tier]["free"].as_u64().unwrap()
    };
    let expect_in = |tier: usize, name: &str| {
        let before = free(tier);
        said(&system, &format!("daos fs copy -s file -d daos://dev/mirrored/{name}"));
        assert!(before.saturating_sub(free(tier)) > FILE_BYTES * 3 / 2, "{name}");
    };
    for (threshold, tier) in [("0", 0), ("4KiB", 1), ("2MiB", 0)] {
        said(&system, &format!("dmg pool set-prop dev data_thresh:{threshold}"));
        expect_in(tier, threshold);
    }
    said(&system, "dmg system stop && dmg system start && daos cont query dev mirrored");
    expect_in(0, "restarted");
}

/// Aim: files of `--preserve-props` are read that libhdf5 has written in upstream's form, and release 0.1 as JSON; ours are HDF5,
/// and a damaged one is refused before a container is made.
#[test]
fn files_of_properties() {
    let system = System::start_in_memory(&[]);
    let old = r#"{"properties": {"cksum_size": 8192, "encryption": 6}, "attributes": {"color": "726564"}}"#;
    std::fs::write(system.dir().join("json"), old).expect("written");
    std::fs::copy(tree().join("compat-tests/tests/system/properties.h5"), system.dir().join("libhdf5"))
        .expect("copied");
    said(&system, "mkdir tree; echo x > tree/x");
    for file in ["libhdf5", "json", "ours"] {
        said(&system, &format!("daos fs copy -s tree -d daos://dev/{file} --preserve-props {file}"));
        assert!(said(&system, &format!("daos cont get-prop dev {file} cksum_size")).contains("8.0 KiB"), "{file}");
        assert!(said(&system, &format!("daos cont get-attr dev {file} color")).contains("red"), "{file}");
        said(&system, &format!("daos fs copy -s daos://dev/{file} -d from-{file} --preserve-props ours"));
    }
    assert!(std::fs::read(system.dir().join("ours")).expect("written").starts_with(b"\x89HDF"));
    let cut = refusal(&system, "head -c 300 ours > cut; daos fs copy -s tree -d daos://dev/cut --preserve-props cut");
    assert!(cut.contains("damaged") && !said(&system, "daos cont list dev").contains("cut"), "{cut}");
}

/// Aim: `daos_perf` verifies what it wrote and notices what it didn't, `self_test` reaches an engine, and `daos_metrics` shows a
/// process's requests.
#[test]
fn measuring_tools() {
    let system = System::start_in_memory(&[]);
    for options in ["", "-C 8 -A R", "-A -c TINY"] {
        let report = said(
            &system,
            &format!("daos_perf -u dev -o 2 -d 4 -a 2 -n 3 -s 1K {options} -R 'U;p;i=2;k F;p V;i=2;k O'"),
        );
        assert_eq!((report.matches("successfully").count(), report.matches("IO/sec").count()), (4, 2), "{report}");
    }
    assert!(refusal(&system, "daos_perf -u dev -d 1 -R V").contains("DER_MISMATCH"));
    assert!(refusal(&system, "daos_perf -u dev -R 'U;s=65'").contains("64 bytes"));
    assert_eq!(envelope(&system, "daos -j cont list dev")["response"].as_array().map(Vec::len), Some(1));

    let report = said(&system, "self_test -u --endpoint 0:0-1 --message-sizes '(0 0) b65536' -r 20");
    assert_eq!((report.matches("RPC Failures: 0").count(), report.matches("\t0:1 - ").count()), (2, 2), "{report}");
    assert!(refusal(&system, "self_test --endpoint 9:0").contains("no rank 9"));

    // Engines of other tests take the first numbers.
    let pid = system.engines()[0];
    let has_pid = |index: &u32| {
        text(&run(&system, &format!("daos_metrics -S {index} -C -p pid")).stdout).contains(&format!(",{pid}\n"))
    };
    let index = (0..64).map(|step| step * ID_STEP).find(has_pid).expect("the engine's metrics");
    let shown = said(&system, &format!("daos_metrics -S {index} -g -p io/ops/update/latency"));
    assert!(shown.contains("tgt_0: ") && shown.contains("samples: "), "{shown}");
    assert!(refusal(&system, &format!("daos_metrics -S {index} -p io/op")).contains("no metric"));
}

/// Aim: to linker and loader the prefix looks like upstream's.
#[test]
fn the_prefix_links() {
    let tool = |name: &str, flag: &str, library: &str| {
        text(&Command::new(name).arg(flag).arg(stage().join("lib64").join(library)).output().expect("binutils").stdout)
    };
    for soname in ["libdaos.so.2", "libgurt.so.4", "libcart.so.4", "libdfs.so", "libduns.so", "libdaos_common.so"] {
        assert!(tool("readelf", "-d", soname).contains(&format!("soname: [{soname}]")), "{soname}");
    }
    assert!(tool("readelf", "-d", "libdaos.so").contains("[libuuid.so.1]"));
    // A profiler that wraps both names would call itself for ever if one called the other.
    let symbols = tool("nm", "-D", "libdaos.so");
    let address =
        |name: &str| symbols.lines().find_map(|line| line.strip_suffix(&format!(" T {name}"))).expect(name).to_owned();
    assert_eq!(address("daos_cont_open"), address("daos_cont_open2"));
}

/// Aim: a new pool scrubs as the system's properties say, unless it has its own.
#[test]
fn scrub_defaults_of_the_system() {
    let system = System::start_in_memory(&["--targets", "1", "--size", "64M"]);
    assert!(said(&system, "dmg pool get-prop dev scrub").contains("lazy"));
    said(&system, "dmg system set-prop pool_scrub_mode:timed,pool_scrub_thresh:77777");
    said(&system, "dmg pool create other --scm-size 64M --properties scrub:off");
    let shown = said(&system, "dmg pool get-prop other scrub,scrub_thresh");
    assert!(shown.contains("off") && shown.contains("77777"), "{shown}");
}
