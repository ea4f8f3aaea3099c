//! C programs against the libraries, on one system.

use crate::harness::{System, compile, text, tree};
use std::path::PathBuf;

/// Aim: every C test of libdaos and libdfs holds.
#[test]
fn c_programs_hold() {
    let system = System::start(&[]);
    let mut sources: Vec<PathBuf> = ["compat-tests/c", "libdaos/tests/c"]
        .iter()
        .filter_map(|folder| std::fs::read_dir(tree().join(folder)).ok())
        .flat_map(|entries| entries.flatten().map(|entry| entry.path()))
        .filter(|path| path.extension().is_some_and(|extension| extension == "c") && !path.ends_with("records.c"))
        .collect();
    sources.sort();
    sources.push(tree().join("demo/demo.c"));
    let mut failed = Vec::new();
    for source in sources {
        let program = compile(&source, &["dfs", "duns", "daos", "daos_common", "gurt", "uuid"], system.dir());
        let output = system.test_program(&program).output().expect("it runs");
        println!("{}: {}\n{}", source.display(), output.status, text(&output.stdout));
        if !output.status.success() {
            failed.push(format!(
                "{}: {}\n{}{}",
                source.display(),
                output.status,
                text(&output.stdout),
                text(&output.stderr)
            ));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

/// Aim: a program that asks for progress of its tasks in a loop gives up the core while nothing happens (`progress.c` says more).
#[test]
fn short_looks_leave_the_core_to_others() {
    let system = System::start(&[]);
    let program = compile(&tree().join("compat-tests/c/progress/progress.c"), &["daos", "daos_common"], system.dir());
    let engine = system.engines()[0].to_string();
    let output = system.command(&program).arg(engine).output().expect("it runs");
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
}

/// Aim: the first program of the README compiles and runs as it stands there.
#[test]
fn the_readme_program_runs() {
    let system = System::start_in_memory(&[]);
    let readme = std::fs::read_to_string(tree().join("README.md")).expect("a README");
    let (code, _) = readme.split_once("```c\n").and_then(|(_, rest)| rest.split_once("```")).expect("a program");
    let source = system.dir().join("hello.c");
    std::fs::write(&source, code).expect("written");
    let program = compile(&source, &["dfs", "daos"], system.dir());
    let runs = || system.command(&program).status().expect("it runs").success();
    assert!(runs() && !runs(), "the directory is made once");
}

/// Aim: empty results, sizes that don't match, handles of another kind and the list I/O limit behave as upstream's do.
#[test]
fn corner_cases_match_upstream() {
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1", "--size", "128M"]);
    let program = compile(&tree().join("compat-tests/c/corners/corners.c"), &["daos"], system.dir());
    let output = system.test_program(&program).output().expect("it runs");
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
}
