//! Containers as stores of the crate `object_store` (`src/objects`).

use crate::harness::{System, text};

fn hold(system: &System, checks: &[&str]) {
    for check in checks {
        let output =
            system.command(env!("CARGO_BIN_EXE_object-checks")).args(check.split(' ')).output().expect("it runs");
        println!("{}{}", text(&output.stdout), text(&output.stderr));
        assert!(output.status.success(), "{check}: {}", output.status);
    }
}

/// Aim: the crate's own tests for stores pass, and the example of our documentation runs.
#[test]
fn suite_of_object_store() {
    hold(&System::start(&[]), &["suite", "example"]);
}

/// Aim: what those leave out: folders, several processes, one that dies, reads that take long.
#[test]
fn folders_and_processes() {
    hold(&System::start(&[]), &["names", "races", "killed", "old"]);
}

/// Aim: the object layer below all three stores agrees with its model.
#[test]
fn layer_against_a_model() {
    hold(&System::start_in_memory(&["--targets", "1"]), &["model 2"]);
}
