//! The consistency contract of `docs/files.md` (`tests/contract.py`), between each kind of client and a dfuse mount.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::{System, stage, text, tree};
use crate::pil4dfs::preloaded;

/// `library`: what is preloaded over a mount; `None`: libpil4dfs without one.
fn keeps_contract(library: Option<&str>) {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "2"]);
    let (there, here) = (Mount::new(&system, "there", &[]), library.map(|_| Mount::new(&system, "mount", &[])));
    let mut command = if here.is_some() { system.command("timeout") } else { preloaded(&system, "python3") };
    if let Some(library) = library {
        command
            .args(["300", "python3"])
            .envs((!library.is_empty()).then(|| ("LD_PRELOAD", stage().join("lib").join(library))));
    }
    command.arg(tree().join("compat-tests/tests/contract.py")).arg(system.dir().join("mount")).arg(there.path("."));
    let output = command.args(here.as_ref().map(|_| "locks")).output().expect("it runs");
    assert!(output.status.success(), "{}\n{}", output.status, text(&output.stderr));
}

/// Aim: dfuse keeps it with default caching.
#[test]
fn dfuse() {
    keeps_contract(Some(""));
}

/// Aim: so does libioil.
#[test]
fn libioil() {
    keeps_contract(Some("libioil.so"));
}

/// Aim: so does libpil4dfs over a mount.
#[test]
fn libpil4dfs() {
    keeps_contract(Some("libpil4dfs.so"));
}

/// Aim: so does libpil4dfs without a mount, which refuses locks.
#[test]
fn libpil4dfs_alone() {
    keeps_contract(None);
}
