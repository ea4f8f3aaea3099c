//! A few rounds of the fault harness (`src/faults`); `make faults` does many.

use crate::harness::{cannot_run, stage, text};
use std::path::Path;
use std::process::Command;

/// Whether this user can make the harness's sandbox; says so if not. A chroot and some distributions forbid user namespaces.
fn there_are_namespaces() -> bool {
    let mut probe = Command::new("unshare");
    probe.args((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
    let output = probe.args(["--net", "--pid", "--fork", "--mount-proc", "true"]).output().expect("unshare runs");
    if !output.status.success() {
        cannot_run(text(&output.stderr).trim());
    }
    output.status.success()
}

/// Runs the harness, which leaves its logs in `folder` if all isn't well; whether it was, and what it said.
fn faults(folder: &Path, arguments: &[&str]) -> (bool, String) {
    let mut harness = Command::new(env!("CARGO_BIN_EXE_faults"));
    harness.env("DAOS_STAGE", stage()).env("LD_LIBRARY_PATH", stage().join("lib")).env("TMPDIR", folder);
    let output = harness
        .args(["--scm-size", "512M", "--seed", &daos_seeds::seed().to_string()])
        .args(arguments)
        .output()
        .expect("it runs");
    let said = text(&output.stdout) + &text(&output.stderr);
    println!("{said}");
    (output.status.success(), said)
}

/// Aim: engines that are killed, and ones that stand still, lose nothing that clients of five ranks were promised; the
/// histories of clients are linearizable and strictly serialisable, and the checkers find errors that are planted into them.
#[test]
fn faults_lose_nothing() {
    if !there_are_namespaces() {
        return;
    }
    let (is_well, said) = faults(&std::env::temp_dir(), &["--rounds", "4", "--longest", "3", "--only", "kill,stop"]);
    assert!(is_well && said.contains("2 planted errors found"), "{said}");
}

/// Aim: the harness finds an object that was lost, and says which.
#[test]
fn a_lost_object_is_found() {
    if !there_are_namespaces() {
        return;
    }
    let folder = tempfile::Builder::new().prefix("daos").tempdir().expect("a temporary folder");
    let (is_well, said) =
        faults(folder.path(), &["--hosts", "3", "--rounds", "1", "--classes", "RP_2", "--only", "kill", "--harm"]);
    assert!(!is_well && said.contains("WRONG in round 1 (kill "), "{said}");
    assert!(said.contains("objects-rp_2-0: object ") && said.contains("found nothing"), "{said}");
}

/// Aim: engines that are killed while shards are on their way, because a rank goes, comes back or is new, lose nothing; all replicas and
/// all parity are right afterwards.
#[test]
fn moves_under_faults_lose_nothing() {
    if !there_are_namespaces() {
        return;
    }
    let system = ["--hosts", "6", "--spare", "1", "--classes", "RP_2,EC_2P1", "--work", "objects,files"];
    let moves = ["--rounds", "4", "--only", "exclude,drain,extend"];
    let (is_well, said) = faults(&std::env::temp_dir(), &[&system[..], &moves].concat());
    assert!(is_well && said.contains("4 rounds"), "{said}");
}
