//! Files that are removed while a mount has them in use.

use crate::dfuse::{Mount, there_are_private_mounts, there_is_fuse, wait_until};
use crate::harness::System;
use crate::snap_directory::succeeds;
use daos_launcher::Cluster;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

/// Until a mount has claimed what is open, on a busy machine.
const CLAIMED: Duration = Duration::from_secs(3);

/// Aim: open files of any size are whole long after their removal or replacement: in each kind of container, on a read-only mount too, and
/// through a bind mount.
#[test]
fn open_files_outlive_aggregation() {
    if !there_are_private_mounts() {
        return;
    }
    let cluster = Cluster::start(3);
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "256M"]);
    let kinds = [
        ("plain", "", "--read-only"),
        ("coded", "--file-oclass=EC_2P1GX --properties=rd_fac:1,rd_lvl:rank", "--enable-caching"),
        ("restored", "", "--enable-caching"),
        ("packed", "--properties=compression:lz4", "--disable-caching"),
    ];
    let mut mounts = Vec::new();
    let mut files = Vec::new();
    for (label, options, mount_option) in kinds {
        let create = match label {
            "restored" => {
                "mkdir plain/.snap/s; daos container send tank plain --snap s | daos container receive tank restored"
                    .into()
            }
            _ => format!("daos container create tank {label} --type=POSIX {options}"),
        };
        succeeds(&cluster, &format!("({create}) &>/dev/null; mkdir {label} {label}-reader"));
        let writer = Mount::at(&cluster, cluster.path(label), &["tank", label]);
        let reader = Mount::at(&cluster, cluster.path(&format!("{label}-reader")), &["tank", label, mount_option]);
        for bytes in [0, 5000, 1 << 20, 3_500_000] {
            let contents = Vec::from_iter((0..bytes).map(|at| (at % 251) as u8));
            let name = &bytes.to_string();
            fs::write(writer.path(name), "").expect("a file");
            let file = File::open(reader.path(name)).expect("open");
            fs::write(writer.path(name), &contents).expect("written");
            files.push((label, file, contents));
        }
        File::create(writer.path("sparse")).and_then(|file| file.set_len(7 << 20)).expect("a hole");
        files.push((label, File::open(reader.path("sparse")).expect("open"), vec![0; 7 << 20]));
        mounts.extend([writer, reader]);
    }
    succeeds(
        &cluster,
        "echo bound >plain/bound; echo gone >plain/unclaimed; touch bound; mount --bind plain/bound bound",
    );
    succeeds(&cluster, "setfacl -m u:1:- plain/5000; getfacl plain-reader/5000 >/dev/null");
    let unclaimed = rustix::fs::open(mounts[1].path("unclaimed"), rustix::fs::OFlags::PATH, 0.into()).expect("open");
    std::thread::sleep(CLAIMED);
    succeeds(
        &cluster,
        "for top in plain coded restored packed; do mv $top/5000 $top/3500000; mv $top/0 $top/3500000; rm $top/*; done",
    );
    let path = format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&unclaimed));
    std::thread::sleep(Duration::from_secs(32));
    assert!(fs::read(path).is_err(), "nothing was aggregated");
    assert_eq!(files[1].1.metadata().expect("a stat").nlink(), 0);
    rustix::fs::fgetxattr(&files[1].1, "system.posix_acl_access", &mut [0u8; 64][..]).expect("it keeps its ACL");
    for (label, mut file, contents) in files {
        let mut found = Vec::new();
        file.read_to_end(&mut found).unwrap_or_else(|error| panic!("{label}, {} bytes: {error}", contents.len()));
        assert!(found == contents, "{label}: {} bytes of {}", found.len(), contents.len());
        assert_eq!(file.metadata().map(|it| (it.len(), it.nlink())).expect("a stat"), (contents.len() as u64, 0));
    }
    succeeds(&cluster, "grep -q bound bound; umount bound");
}

/// Aim: a removed file keeps its space while it is open, even in a full pool, and no longer.
#[test]
fn space_comes_free_at_the_close() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "128M"]);
    let [writer, reader] = ["writer", "reader"].map(|name| Mount::new(&system, name, &[]));
    let space = rustix::fs::statvfs(writer.path("")).expect("its space");
    let contents = vec![7; (space.f_bavail * space.f_frsize * 6 / 10) as usize];
    fs::write(writer.path("old"), &contents).expect("written");
    let mut file = File::open(reader.path("old")).expect("open");
    std::thread::sleep(CLAIMED);
    fs::remove_file(writer.path("old")).expect("removed");
    assert_eq!(fs::write(writer.path("new"), &contents).expect_err("no space").raw_os_error(), Some(libc::ENOSPC));
    let mut found = Vec::new();
    file.read_to_end(&mut found).expect("read");
    assert!(found == contents);
    drop(file);
    wait_until("its space", || fs::write(writer.path("new"), &contents).is_ok());
}
