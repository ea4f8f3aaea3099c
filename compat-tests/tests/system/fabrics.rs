//! Whole systems on other providers than `ofi+tcp`, and under the registration rules of RDMA adapters (`c/libfabric/strict.c`).

use crate::engines::LIBRARIES;
use crate::harness::{System, compile, kill, stage, text, tree};
use daos_launcher::waiting::wait_until;
use std::path::Path;
use std::process::{Command, Output};

/// Two engines, so that they talk to each other, too.
fn start(provider: &str, variables: &[(&str, &Path)]) -> System {
    System::start_in_environment(
        &["--provider", provider, "--engines", "2", "--targets", "1", "--size", "512M"],
        variables,
    )
}

fn succeeds(command: &mut Command) {
    let Output { status, stdout, stderr } = command.output().expect("it runs");
    assert!(status.success(), "{command:?}: {status}: {}{}", text(&stdout), text(&stderr));
}

/// Replicated objects and arrays agree with their models, and transfers of every size and from every kind of memory arrive.
fn works(system: &System) {
    for model in ["object", "array"] {
        succeeds(system.command(env!("CARGO_BIN_EXE_api-models")).arg(model).env("STEPS", "150").env("COPIES", "2"));
    }
    let transfers = compile(&tree().join("compat-tests/c/libfabric/transfers.c"), &LIBRARIES, system.dir());
    succeeds(&mut system.command(transfers));
}

/// Aim: a system works on `ofi_rxm`, which is also what verbs runs under.
#[test]
fn tcp_under_rxm() {
    works(&start("ofi+tcp;ofi_rxm", &[]));
}

/// Aim: a system works on shared memory, whose addresses are texts. The regions of a killed engine are removed, and no others.
#[test]
fn shared_memory() {
    let system = start("ofi+shm", &[]);
    works(&system);
    let has_regions = |pid: i32| {
        let mut entries = std::fs::read_dir("/dev/shm").expect("a directory").flatten();
        entries.any(|entry| entry.file_name().to_string_lossy().starts_with(&format!("{pid}:")))
    };
    let [killed, other] = system.engines()[..] else { panic!("two engines run") };
    assert!(has_regions(killed));
    kill(killed);
    wait_until("its regions are gone", || !has_regions(killed));
    assert!(has_regions(other));
}

/// Aim: a system works on a provider that opens a queue with a wait object, and then doesn't hand that out.
#[test]
fn sockets() {
    works(&start("ofi+sockets", &[]));
}

/// Aim: a system works under all rules of memory registration, with an arena that can't be registered; a registration that fails is an
/// error with a reason, at once.
#[test]
fn strict_registration() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let library = dir.path().join("libstrict.so");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"])
        .arg(&library)
        .arg(tree().join("compat-tests/c/libfabric/strict.c"));
    succeeds(cc.arg(format!("-Wl,-rpath,{}", stage().join("lib").display())));
    let system = start("ofi+strict", &[("DAOS_LIBFABRIC", &library)]);
    works(&system);
    for limit in ["1000", "100000"] {
        let output =
            system.command(system.dir().join("transfers")).env("STRICT_MR_MAX", limit).output().expect("it runs");
        let said = text(&output.stderr);
        assert!(
            output.status.code() == Some(1) && said.contains("can't be registered") && said.contains("ulimit -l"),
            "{said}"
        );
    }
}
