//! What operations on the hot path allocate.

use crate::harness::{System, compile, processes, stage, text, tree};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Most allocations of the client's thread for an update and for a fetch.
const OF_CLIENT: [u64; 2] = [1, 2];

/// Aim: updates and fetches of 4 KiB in memory, one at a time, allocate nothing in the engine, but for what it does now and then, and
/// little in the client.
#[test]
fn values_take_next_to_no_allocations() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = |name: &str| dir.path().join(name);
    let (count, engine_counts, own_counts) = (path("count.so"), path("engine"), path("own"));
    let output = Command::new("cc")
        .args(["-O1", "-g", "-Wall", "-Werror", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o"])
        .arg(&count)
        .arg(tree().join("compat-tests/c/allocations/count.c"))
        .output()
        .expect("cc runs");
    assert!(output.status.success(), "{}", text(&output.stderr));
    let values = compile(&tree().join("compat-tests/c/allocations/values.c"), &["daos"], dir.path());

    // daos_server starts the engine that lies beside it.
    let bin = path("bin");
    std::fs::create_dir(&bin).expect("a folder");
    for entry in std::fs::read_dir(stage().join("bin")).expect("the stage").flatten() {
        let to = bin.join(entry.file_name());
        match entry.file_name().to_str() {
            Some("daos_engine") => {}
            // A link would be followed to where it leads.
            Some("daos_server") => drop(std::fs::copy(entry.path(), to).expect("copied")),
            _ => std::os::unix::fs::symlink(entry.path(), to).expect("a link"),
        }
    }
    let engine = bin.join("daos_engine");
    let (shown, real) = (engine_counts.display(), stage().join("bin/daos_engine"));
    let script = format!(
        "#!/bin/sh\nDAOS_NO_ALLOC_CACHE=1 ALLOCATIONS={shown} LD_PRELOAD={} exec {} \"$@\"\n",
        count.display(),
        real.display()
    );
    std::fs::write(&engine, script).expect("written");
    std::fs::set_permissions(&engine, PermissionsExt::from_mode(0o755)).expect("made executable");

    let system = System::start_with(&bin.join("daos_server"), &["--targets", "1", "--data-size", "0"]);
    let pids = processes("daos_engine", &system.dir().display().to_string());
    let tasks = std::fs::read_dir(format!("/proc/{}/task", pids[0])).expect("the engine runs").flatten();
    let is_target = |task: &std::fs::DirEntry| {
        std::fs::read_to_string(task.path().join("comm")).is_ok_and(|name| name.trim() == "target-0")
    };
    let target = tasks.into_iter().find(is_target).expect("it has a target").file_name();
    let mut command = system.command(&values);
    command.env("LD_PRELOAD", &count).env("ALLOCATIONS", &own_counts).args([&own_counts, &engine_counts]).arg(target);
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    let said = text(&output.stdout);
    let numbers: Vec<u64> = said.split_whitespace().map(|word| word.parse().expect("a number")).collect();
    assert_eq!(numbers.len(), 2 * OF_CLIENT.len(), "{said}");
    for (counts, most) in numbers.chunks(2).zip(OF_CLIENT) {
        let [client, engine] = [counts[0], counts[1]];
        let told = format!("for 1000 calls {client} in the client and {engine} in the engine, of:\n{said}");
        assert!(client <= most * 1000 + 50 && engine < 100, "{told}");
    }
}
