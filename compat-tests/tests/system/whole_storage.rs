//! Pools that take all there is, on memory that is mounted for them.

use crate::engines::Engines;
use crate::harness::is_root;
use daos_launcher::{Directory, mount_tmpfs};

/// Aim: `--size 100%` is what really fits on a tmpfs, with and without huge pages, also when another pool has its part.
#[test]
fn whole_storage() {
    if !is_root("only root mounts a tmpfs") {
        return;
    }
    for huge in ["never", "always"] {
        let mut system = Engines::new(Directory::on_disk(), &[2]);
        system.add_data_tier();
        // With the defaults, stores have their full size and are reserved whole.
        system.engine_configs().for_each(|engine| engine["env_vars"] = serde_json::json!([]));
        for memory in ["scm0", "scm1"] {
            mount_tmpfs(&system.path(memory), &format!("size=900m,huge={huge}"));
        }
        system.boot();
        system.said("dmg", &["pool", "create", "--size", "100%", "whole"]);
        assert!(!system.tool("dmg", &["pool", "create", "--size", "100%", "more"]).status.success());
        system.said("dmg", &["pool", "destroy", "whole"]);
        system.said("dmg", &["pool", "create", "--scm-size", "300M", "part"]);
        system.said("dmg", &["pool", "create", "--size", "100%", "rest"]);
    }
}
