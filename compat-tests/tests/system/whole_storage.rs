//! Pools that take all there is, on memory that is mounted for them.

use crate::engines::Engines;
use crate::harness::cannot_run;
use std::process::Command;

/// Aim: `--size 100%` is what really fits on a tmpfs, with and without huge pages, also when another pool has its part.
#[test]
fn whole_storage() {
    if !rustix::process::geteuid().is_root() {
        return cannot_run("only root mounts a tmpfs");
    }
    for huge in ["never", "always"] {
        let system = Engines::start_on(2, |folder| {
            let options = format!("size=900m,huge={huge}");
            let mount = Command::new("mount").args(["-t", "tmpfs", "-o", &options, "tmpfs"]).arg(folder).status();
            assert!(mount.expect("mount runs").success(), "{options}");
        });
        system.said("dmg", &["pool", "create", "--size", "100%", "whole"]);
        assert!(!system.tool("dmg", &["pool", "create", "--size", "100%", "more"]).status.success());
        system.said("dmg", &["pool", "destroy", "whole"]);
        system.said("dmg", &["pool", "create", "--scm-size", "300M", "part"]);
        system.said("dmg", &["pool", "create", "--size", "100%", "rest"]);
    }
}
