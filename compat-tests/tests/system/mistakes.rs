//! What the tools tell a new user: messages for common mistakes, versions, and the names of tiers.

use crate::dfuse::there_is_fuse;
use crate::engines::LIBRARIES;
use crate::harness::{System, compile, stage, text, tree};
use daos_launcher::waiting::Waiting;
use daos_launcher::{Cluster, Directory};
use std::process::{Command, Output};

const TABLE: &str = include_str!("mistakes/table.txt");

fn shell(system: &System, line: &str) -> Output {
    let script = format!("py() {{ /usr/bin/python3 -B \"$RUNNER\" \"$1\"; }}; {line}");
    let mut command = system.command("sh");
    command.env("PYTHONPATH", tree().join("pydaos/src"));
    command.env("RUNNER", tree().join("compat-tests/tests/system/mistakes/statement.py"));
    command.env_remove("D_LOG_MASK").env_remove("D_LOG_FILE");
    command.args(["-c", &script]).current_dir(system.dir()).output().expect("sh runs")
}

/// Runs a section of the table; what was wrong.
fn run_section(system: &System, name: &str) -> Vec<String> {
    let (_, section) = TABLE.split_once(&format!("\n[{name}]\n")).expect("a section");
    let lines = section.lines().take_while(|line| !line.starts_with('['));
    let mut faults = Vec::new();
    let mut shared = "";
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(command) = line.strip_prefix("$ ") {
            let output = shell(system, command);
            assert!(output.status.success(), "{command}: {}{}", text(&output.stdout), text(&output.stderr));
        } else if let Some(row) = line.strip_prefix("    ") {
            let (command, own) = row.split_once(" => ").unwrap_or((row, ""));
            let output = shell(system, command);
            let said = text(&output.stderr);
            println!("{command}\n    {}", said.trim_end());
            let missing: Vec<_> =
                shared.split(" | ").chain(own.split(" | ")).filter(|part| !said.contains(part)).collect();
            let names_function =
                ["daos_init", "daos_pool_", "daos_cont_", "daos_obj_", "dfs_"].iter().any(|name| said.contains(name));
            if output.status.code() != Some(1) || said.lines().count() != 1 || names_function || !missing.is_empty() {
                faults.push(format!("{command}: {}, lacks {missing:?}: {said}", output.status));
            }
        } else {
            shared = line;
        }
    }
    faults
}

/// Aim: each mistake of the table gets one line with the thing, the cause and the remedy, and what can never work is refused when it
/// is set. One host with two engines goes through all states.
#[test]
fn common_mistakes() {
    if !there_is_fuse() {
        return;
    }
    let mut cluster = Cluster::new(Directory::in_memory(), &[2]);
    compile(&tree().join("compat-tests/tests/system/mistakes/classes.c"), &LIBRARIES, cluster.dir());
    let mut faults = run_section(&cluster, "no agent");

    cluster.boot_unformatted();
    cluster.wait_for("the agent listens", || cluster.path("run/daos_agent.sock").exists());
    faults.extend(run_section(&cluster, "not formatted"));

    cluster.said("dmg", &["storage", "format"]);
    cluster.wait_until_joined();
    faults.extend(run_section(&cluster, "running"));

    cluster.agent.stop();
    cluster.hosts[0].stop();
    cluster.agent.start();
    cluster.wait_for("the agent listens", || cluster.path("run/daos_agent.sock").exists());
    faults.extend(run_section(&cluster, "no server"));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Aim: every program tells its name and release, without a system or other arguments.
#[test]
fn every_program_has_a_version() {
    let programs: Vec<_> = std::fs::read_dir(stage().join("bin")).expect("the stage").flatten().collect();
    assert!(programs.len() >= 13, "{programs:?}");
    for program in programs {
        let output = Command::new(program.path())
            .arg("--version")
            .env("LD_LIBRARY_PATH", stage().join("lib"))
            .output()
            .expect("it runs");
        let said = text(&output.stdout) + &text(&output.stderr);
        let is_named = said.starts_with(&*program.file_name().to_string_lossy());
        assert!(output.status.success() && is_named && said.contains(env!("CARGO_PKG_VERSION")), "{program:?}: {said}");
    }
}

/// Aim: both tools say that a pool has its metadata on SSD. The table has the opposite case.
#[test]
fn queries_tell_of_md_on_ssd() {
    let system = System::start(&["--md-on-ssd", "--targets", "1", "--size", "128M", "--data-size", "1800M"]);
    for tool in ["dmg", "daos"] {
        for query in ["query dev", "query-targets dev --rank 0 --target-idx 0", "list --verbose"] {
            let json = text(&shell(&system, &format!("{tool} --json pool {query}")).stdout);
            assert!(json.contains("\"md_on_ssd_active\": true"), "{tool} {query}: {json}");
            let shown = text(&shell(&system, &format!("{tool} pool {query}")).stdout).to_uppercase();
            assert!(shown.contains("META") && !shown.contains("SCM"), "{tool} {query}: {shown}");
        }
    }
}
