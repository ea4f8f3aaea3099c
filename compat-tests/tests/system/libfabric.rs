//! Which libfabric programs and engines load.

use crate::harness::{System, compile, text, tree};

/// Aim: over TCP nobody pays for the system's libfabric; who names it, or has it for an MPI, works with engines that have ours; neither
/// touches the program's signals; a wrong name is told.
#[test]
fn tcp_has_a_library_of_its_own() {
    let system = System::start_in_memory(&["--targets", "1"]);
    let engine = std::fs::read_to_string(format!("/proc/{}/maps", system.engines()[0])).expect("the engine's memory");
    assert!(engine.contains("/libdaos_fabric.so") && !engine.contains("/libfabric.so"), "{engine}");

    let program = compile(&tree().join("compat-tests/c/libfabric/libfabric.c"), &["dfs", "daos"], system.dir());
    let run = |named: Option<&str>, argument: &str| {
        let mut command = system.command(&program);
        command.arg(argument).envs(named.map(|file| ("DAOS_LIBFABRIC", file))).output().expect("it runs")
    };
    for (named, argument, loaded) in [
        (None, "alone", "libdaos_fabric.so\n"),
        (None, "mpi", "libfabric.so.1\nlibdaos_fabric.so\n"),
        (Some("libfabric.so.1"), "alone", "libfabric.so.1\n"),
    ] {
        let output = run(named, argument);
        assert!(output.status.success(), "{named:?} {argument}: {}", text(&output.stderr));
        assert_eq!(text(&output.stdout), loaded, "{named:?} {argument}");
    }
    let output = run(Some("libnothing.so"), "alone");
    let said = text(&output.stderr);
    assert!(
        output.status.code() == Some(1) && said.contains("libnothing.so") && said.contains("DAOS_LIBFABRIC"),
        "{said}"
    );
}
