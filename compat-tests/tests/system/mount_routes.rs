//! One container at several places of a dfuse mount.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::System;
use crate::tools::ask;
use rustix::fs::{AtFlags, FlockOperation, fcntl_lock, statat};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::{DirEntryExt, FileExt, MetadataExt, PermissionsExt};
use std::path::Path;

fn link(system: &System, container: &str, path: &Path) {
    ask(system, "daos", &["container", "link", "dev", container, "--path", &path.to_string_lossy()]);
}

fn number(path: &Path) -> u64 {
    fs::symlink_metadata(path).expect("it is there").ino()
}

/// Checks that two paths are one directory, and leaves it as it was.
fn check_same(one: &Path, other: &Path) {
    fs::create_dir(one.join("d")).expect("a directory");
    fs::write(one.join("d/a"), "old").expect("written");
    let (inside, above) = (File::open(one.join("d")).expect("open"), number(&one.join("..")));
    for name in ["", "d", "d/a", ".snap"] {
        assert_eq!(number(&one.join(name)), number(&other.join(name)), "{name:?} in {one:?} and {other:?}");
    }
    let listed = fs::read_dir(other).expect("a directory").flatten().find(|entry| entry.file_name() == "d");
    assert_eq!(listed.expect("it is listed").ino(), number(&other.join("d")));
    assert_eq!(statat(&inside, "../..", AtFlags::empty()).expect("a directory").st_ino, above, "it has not moved");

    let files = [one, other].map(|it| File::options().read(true).write(true).open(it.join("d/a")).expect("open"));
    let mut bytes = [0; 3];
    files[0].read_exact_at(&mut bytes, 0).expect("read");
    files[1].write_all_at(b"new", 0).expect("written");
    files[0].read_exact_at(&mut bytes, 0).expect("read");
    assert_eq!(&bytes, b"new");
    for file in &files {
        fcntl_lock(file, FlockOperation::NonBlockingLockExclusive).expect("a process is not in its own way");
    }

    fs::rename(other.join("d/a"), other.join("d/b")).expect("renamed");
    assert!(!one.join("d/a").exists());
    fs::rename(other.join("d/b"), one.join("d/c")).expect("renamed");
    fs::hard_link(one.join("d/c"), other.join("d/e")).expect("linked");
    fs::set_permissions(other.join("d"), fs::Permissions::from_mode(0o711)).expect("changed");
    assert_eq!(inside.metadata().expect("a directory").mode() & 0o777, 0o711);
    let into_itself = fs::rename(one.join("d"), other.join("d/below"));
    assert_eq!(into_itself.map_err(|error| error.kind()), Err(ErrorKind::CrossesDevices));
    fs::remove_dir_all(other.join("d")).expect("removed");
    assert!(!one.join("d").exists());
    files[0].write_all_at(b"still open", 0).expect("written");
}

/// Aim: by its pool's directory, by links, by a link behind a link and by a link to the mount's root, a container has the same inode
/// numbers, pages, locks and names. Removing a link doesn't disturb the other places.
#[test]
fn every_route_leads_to_the_same_files() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let cached = "dfuse-attr-time:5m,dfuse-dentry-time:5m,dfuse-data-cache:on";
    for label in ["outer", "inner"] {
        ask(&system, "daos", &["container", "create", "dev", label, "--type", "POSIX", "--attrs", cached]);
    }
    let [pool, outer] = [("pool", &["dev"][..]), ("outer", &["dev", "outer"])].map(|(name, arguments)| {
        fs::create_dir(system.dir().join(name)).expect("a directory");
        Mount::at(&system, system.dir().join(name), arguments)
    });
    for (container, name) in [("inner", "first"), ("inner", "second"), ("outer", "first/back")] {
        link(&system, container, &outer.path(name));
    }
    for (mount, one, other) in [
        (&pool, "outer/first", "inner"),
        (&pool, "inner/back", "outer"),
        (&outer, "first", "second"),
        (&outer, "", "first/back"),
        (&outer, "second/back/first", "first"),
    ] {
        check_same(&mount.path(one), &mount.path(other));
    }
    let second = rustix::fs::open(outer.path("second"), rustix::fs::OFlags::PATH, 0.into()).expect("open");
    fs::remove_dir(outer.path("first/back")).expect("the link goes");
    fs::remove_dir(outer.path("first")).expect("the link goes");
    rustix::fs::mkdirat(second, "later", 0o755.into()).expect("a directory");
    assert!(outer.path("second/later").exists() && !outer.path("second/back").exists());
}
