//! A block device as the data tier: a loop device on a sparse file, whose size on disk shows what is discarded.

use crate::engines::Engines;
use crate::harness::{cannot_run, text};
use daos_compat_tests::waiting::Waiting;
use daos_launcher::{Directory, config};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::process::Command;

/// A loop device of this test's own.
struct Disk {
    device: String,
    file: tempfile::NamedTempFile,
}

impl Disk {
    fn new() -> Option<Disk> {
        let file = tempfile::NamedTempFile::new_in("/dev/shm").expect("a file");
        file.as_file().set_len(3 << 30).expect("a size");
        let made = Command::new("losetup").args(["--find", "--show"]).arg(file.path()).output().ok()?;
        made.status.success().then(|| Disk { device: text(&made.stdout).trim().to_owned(), file })
    }

    /// Opens it as a mounted file system has it.
    fn claim(&self) -> std::io::Result<std::fs::File> {
        std::fs::File::options().read(true).write(true).custom_flags(libc::O_EXCL).open(&self.device)
    }

    fn used_mib(&self) -> u64 {
        self.file.as_file().metadata().expect("its size").blocks() >> 11
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("losetup").args(["--detach", &self.device]).status();
    }
}

/// Aim: a device that is in use isn't formatted, also not by force, and one of an engine can't be mounted; what a format, a destroyed
/// container and a destroyed pool free is discarded, and nothing else.
#[test]
fn claimed_and_discarded() {
    let Some(disk) = Disk::new() else { return cannot_run("losetup can't make a loop device") };
    let mounted = disk.claim().expect("nobody uses it");
    mounted.write_all_at(&vec![7; 64 << 20], 0).and_then(|()| mounted.sync_all()).expect("written");
    let mut system = Engines::new(Directory::in_memory(), &[1]);
    let tier = serde_json::json!({"class": "kdev", "bdev_list": [disk.device]});
    config::add_tier(&mut system.hosts[0].config["engines"][0], tier);
    system.boot_unformatted();
    let refused = system.tool("dmg", &["storage", "format", "--force"]);
    let said = text(&refused.stdout) + &text(&refused.stderr);
    assert!(!refused.status.success() && said.contains(&disk.device) && said.contains("mounted"), "{said}");
    let mut front = [0; 4096];
    disk.file.as_file().read_exact_at(&mut front, 0).expect("read");
    assert_eq!(front, [7; 4096]);

    drop(mounted);
    system.said("dmg", &["storage", "format", "--force"]);
    system.wait_until_joined();
    assert_eq!(disk.claim().expect_err("the engine has it").raw_os_error(), Some(libc::EBUSY));
    system.wait_for("the former content is discarded", || disk.used_mib() < 32);
    let empty = disk.used_mib();
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "256M", "--nvme-size", "2GiB"]);
    let content: Vec<u8> = (0..32u32 << 20).map(|at| (at / 4099) as u8).collect();
    std::fs::write(system.path("data"), &content).expect("written");
    let path = |name: &str| system.path(name).display().to_string();
    for cont in ["gone", "kept"] {
        system.said("daos", &["container", "create", "tank", cont, "--type", "POSIX"]);
        system.said("daos", &["filesystem", "copy", "--src", &path("data"), "--dst", &format!("daos://tank/{cont}/")]);
    }
    assert!(disk.used_mib() >= empty + 64, "{} MiB", disk.used_mib());
    system.said("daos", &["container", "destroy", "tank", "gone"]);
    system.wait_for("the container's space is discarded", || disk.used_mib() < empty + 40);
    system.said("daos", &["filesystem", "copy", "--src", "daos://tank/kept/data", "--dst", &path("back")]);
    assert!(std::fs::read(system.path("back")).expect("the copy") == content);
    system.said("dmg", &["pool", "destroy", "tank", "--recursive"]);
    system.wait_for("the pool's space is discarded", || disk.used_mib() <= empty + 1);
}
