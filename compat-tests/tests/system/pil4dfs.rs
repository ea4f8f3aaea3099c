//! Unmodified programs on a container below a folder, with `libpil4dfs.so` preloaded.

use crate::harness::{System, stage, text, tree};
use std::process::Command;

/// A program with the library, told to find the system's container below `mount` in the system's folder.
pub fn preloaded(system: &System, program: &str) -> Command {
    let mount = system.dir().join("mount");
    std::fs::create_dir_all(&mount).expect("a folder");
    let mut command = system.command("timeout");
    command.args(["--kill-after=5", "300", program]);
    command.env("LD_PRELOAD", stage().join("lib/libpil4dfs.so")).env("D_IL_MOUNT_POINT", &mount);
    command.env("D_IL_POOL", &system.environment["DAOS_POOL"]).env("D_IL_CONTAINER", &system.environment["DAOS_CONT"]);
    command
}

/// Runs a script of `compat-tests/pil4dfs` on the mount.
fn run(interpreter: &str, script: &str) {
    let system = System::start(&[]);
    let local = tempfile::tempdir().expect("a temporary folder");
    let mut command = preloaded(&system, interpreter);
    command.arg(tree().join("compat-tests/pil4dfs").join(script)).arg(system.dir().join("mount")).arg(local.path());
    let output = command.output().expect("it runs");
    // What a script that didn't end had come to.
    let come_to = std::fs::read_to_string(local.path().join("here")).unwrap_or_default();
    let (said, errors) = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{}\n{said}{errors}\n{come_to}", output.status);
    println!("{}", text(&output.stdout));
    let left = std::fs::read_dir(system.dir().join("mount")).expect("the folder").count();
    assert_eq!(left, 0, "files went to the folder itself");
}

/// Aim: a shell, its redirections and everyday commands do what they do on a local file system.
#[test]
fn shell_and_commands() {
    run("bash", "shell.sh");
}

/// Aim: Python's ways to files, other programs and threads.
#[test]
fn python() {
    run("python3", "files.py");
}

/// Aim: git's repository is sound.
#[test]
fn git() {
    run("bash", "repository.sh");
}

/// Aim: a program that touches nothing of ours does not even load libdaos.
#[test]
fn others_are_left_alone() {
    let system = System::start(&[]);
    let loaded = |path: &str| {
        let output = preloaded(&system, "cat").args([path, "/proc/self/maps"]).output().expect("it runs");
        assert!(text(&output.stdout).contains("libpil4dfs.so"), "{}", text(&output.stderr));
        text(&output.stdout).contains("libdaos.so")
    };
    assert!(!loaded("/dev/null"));
    assert!(loaded(&system.dir().join("mount/missing").display().to_string()));
}

/// Aim: the summary counts what was answered, also for a program that closes stderr before it ends.
#[test]
fn report() {
    let system = System::start(&[]);
    let mount = system.dir().join("mount");
    let output = preloaded(&system, "ls").arg(&mount).env("D_IL_REPORT", "1").output().expect("it runs");
    let summary = text(&output.stderr);
    assert!(summary.contains("[open   ]  1\n") && !summary.contains("[op_sum ]  0"), "{summary}");
}
