//! Outputs of the C calls that take an event.

use crate::harness::{System, compile, text, tree};
use daos_export::build::TABLE;
use std::collections::BTreeSet;

/// Prefixes of the functions that manage events and start no operation.
const EVENT_FUNCTIONS: [&str; 3] = ["daos_event_", "daos_eq_", "daos_beside_"];

/// Aim: every output of every exported asynchronous call is set before a callback runs (`outputs.c` says how).
#[test]
fn outputs_are_set_before_callbacks() {
    let system = System::start_in_memory(&[]);
    let source = tree().join("compat-tests/c/completion/outputs.c");
    let program = compile(&source, &["ds3", "dfs", "daos", "daos_common", "gurt"], system.dir());
    let output = system.test_program(&program).output().expect("it runs");
    assert!(output.status.success(), "{}\n{}", output.status, text(&output.stderr));

    let printed = text(&output.stdout);
    let is_operation = |symbol: &&str| !EVENT_FUNCTIONS.iter().any(|prefix| symbol.starts_with(prefix));
    let covered: BTreeSet<&str> = printed.lines().filter(is_operation).collect();
    // The libraries export what this table lists.
    let exported: BTreeSet<&str> = TABLE
        .lines()
        .map(|line| line.split('\t').collect::<Vec<_>>())
        .filter(|row| row[4] == "function" && row[6].contains("daos_event"))
        .map(|row| row[2])
        .filter(is_operation)
        .collect();
    let differing: Vec<_> = exported.symmetric_difference(&covered).collect();
    assert!(differing.is_empty(), "outputs.c has to call exactly the functions that take an event: {differing:?}");
}
