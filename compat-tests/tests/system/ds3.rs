//! libds3, by a C program that links as Ceph's gateway does.

use crate::harness::{System, compile, text, tree};
use crate::tools::ask;

/// Aim: every function of `daos_s3.h` holds (`ds3.c` says more), and the program leaves no bucket and no open handle behind.
#[test]
fn every_function_holds() {
    let system = System::start_in_memory(&[]);
    let source = tree().join("compat-tests/c/ds3/ds3.c");
    let program = compile(&source, &["daos", "dfs", "ds3", "uuid", "duns"], system.dir());
    let seed = daos_seeds::seed().to_string();
    println!("SEED={seed}");
    let output = system.test_program(&program).env("SEED", seed).output().expect("it runs");
    assert!(output.status.success(), "{}\n{}{}", output.status, text(&output.stdout), text(&output.stderr));
    assert_eq!(ask(&system, "daos", &["container", "list", "dev"]).as_array().map(Vec::len), Some(2));
    // Without force, so that a handle would refuse it.
    ask(&system, "daos", &["container", "destroy", "dev", "_METADATA"]);
}
