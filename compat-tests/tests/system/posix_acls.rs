//! POSIX ACLs, against those of a local file system. `compat-tests/files/acls.py` does the same in a directory of each, and prints all results.

use crate::dfuse::{Mount, there_is_multi_user_fuse};
use crate::harness::{System, is_root, text, tree};
use crate::pil4dfs::preloaded;
use crate::tools::ask;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

fn run(mut python: Command, directory: &Path, step: &str) -> String {
    let output =
        python.arg(tree().join("compat-tests/files/acls.py")).arg(step).arg(directory).output().expect("it runs");
    assert!(output.status.success(), "{step} in {}: {}", directory.display(), text(&output.stderr));
    text(&output.stdout)
}

fn assert_same(found: &str, expected: &str, what: &str) {
    let differing = found.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
    assert!(
        differing.is_none() && found.len() == expected.len() && expected.contains("posix_acl_default"),
        "{what}: {differing:?}"
    );
}

/// A system, and a local directory in which the changes were made, with what they gave.
fn start() -> (System, PathBuf, String) {
    let system = System::start_in_memory(&[]);
    let local = system.dir().join("local");
    let changes = run(system.command("python3"), &local, "change");
    fs::set_permissions(system.dir(), Permissions::from_mode(0o755)).expect("permissions");
    (system, local, changes)
}

/// Aim: on a mount, ACLs are set, inherited, changed by chmod and enforced as locally. Another mount sees the same, and so it is in
/// a copy, a snapshot and a backup.
#[test]
fn on_mounts_and_in_copies() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let (system, local, changes) = start();
    let python = || system.command("python3");
    let [one, two] = ["one", "two"].map(|name| Mount::new(&system, name, &["--multi-user"]));
    assert_same(&run(python(), &one.path("tree"), "change"), &changes, "changes");
    let access = run(python(), &local, "access");
    assert_same(&run(python(), &two.path("tree"), "access"), &access, "another mount");
    ask(&system, "daos", &["container", "create", "dev", "copy", "--type", "POSIX"]);
    let back = system.dir().join("back");
    for (from, to) in
        [("daos://dev/dev/tree", "daos://dev/copy/tree"), ("daos://dev/copy/tree", &back.to_string_lossy())]
    {
        ask(&system, "daos", &["filesystem", "copy", "--src", from, "--dst", to]);
    }
    assert_same(&run(python(), &back, "access"), &access, "a copy of a copy");

    let stream = system.dir().join("stream").display().to_string();
    ask(&system, "daos", &["container", "create-snap", "dev", "dev", "--snap", "kept"]);
    fs::remove_dir_all(one.path("tree")).expect("removed");
    assert_same(&run(python(), &two.path(".snap/kept/tree"), "access"), &access, "a snapshot");
    ask(&system, "daos", &["container", "send", "dev", "dev", "--snap", "kept", "--output", &stream]);
    ask(&system, "daos", &["container", "receive", "dev", "restored", "--input", &stream]);
    fs::create_dir(system.dir().join("restored")).expect("a directory");
    let restored = Mount::at(&system, system.dir().join("restored"), &["dev", "restored", "--multi-user"]);
    assert_same(&run(python(), &restored.path("tree"), "access"), &access, "a backup");
}

/// Aim: libpil4dfs without a mount sets and inherits them alike.
#[test]
fn without_a_mount() {
    if !is_root("only root gives files to other users") {
        return;
    }
    let (system, _, changes) = start();
    assert_same(&run(preloaded(&system, "python3"), &system.dir().join("mount/tree"), "change"), &changes, "changes");
}
