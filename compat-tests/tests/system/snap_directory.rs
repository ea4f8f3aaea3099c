//! `.snap` on a mount: snapshots against copies of a local directory, their making and destruction, and who may do that.

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::harness::{System, cannot_run, compile, stage, text, tree};
use crate::pil4dfs::preloaded;
use crate::tools::ask;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::fs::{FlockOperation, RawDir, RenameFlags, XattrFlags};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::Write;
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

const LIBRARIES: [&str; 2] = ["libioil.so", "libpil4dfs.so"];

/// The errno of a call; 0 if it succeeded.
fn errno<T>(result: Result<T, impl Into<std::io::Error>>) -> i32 {
    result.err().map_or(0, |error| error.into().raw_os_error().expect("an errno"))
}

/// Runs a script in the system's directory, with a library preloaded unless that is empty; whether it succeeded, and what it said.
fn run(system: &System, library: &str, script: &str) -> (bool, String) {
    let mut shell = system.command("bash");
    if !library.is_empty() {
        shell.env("LD_PRELOAD", stage().join("lib").join(library)).env("D_IL_NO_BYPASS", "1");
    }
    let output = shell.current_dir(system.dir()).env("LC_ALL", "C").args(["-ec", script]).output().expect("it runs");
    (output.status.success(), text(&output.stdout) + &text(&output.stderr))
}

pub fn succeeds(system: &System, script: &str) {
    assert_eq!(run(system, "", script), (true, String::new()), "{script}");
}

fn container(system: &System, verb: &str, arguments: &[&str]) -> serde_json::Value {
    ask(system, "daos", &[&["container", verb, "dev", &system.environment["DAOS_CONT"]], arguments].concat())
}

/// In the order of the listing.
fn names(directory: PathBuf) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    entries.map(|entry| entry.expect("an entry").file_name().into_string().expect("text")).collect()
}

fn read(path: PathBuf) -> String {
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// All that is below a directory, by relative path.
pub fn below(top: &Path) -> BTreeMap<PathBuf, fs::Metadata> {
    let (mut found, mut pending) = (BTreeMap::new(), vec![PathBuf::new()]);
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(top.join(&directory)).expect("a directory").map(|entry| entry.expect("an entry")) {
            let (path, metadata) = (directory.join(entry.file_name()), entry.metadata().expect("attributes"));
            pending.extend(metadata.is_dir().then(|| path.clone()));
            found.insert(path, metadata);
        }
    }
    found
}

/// What two equal trees have in common: modes, link counts, an extended attribute, and contents or targets.
pub fn picture(top: &Path) -> Vec<(PathBuf, String)> {
    let describe = |(name, metadata): (PathBuf, fs::Metadata)| {
        let (path, mut value) = (top.join(&name), [0; 1]);
        let _ = rustix::fs::lgetxattr(&path, "user.mark", &mut value[..]);
        let contents = match metadata.file_type() {
            kind if kind.is_dir() => String::new(),
            kind if kind.is_symlink() => format!("{:?}", fs::read_link(&path).expect("a target")),
            _ => format!("{} {} {}", metadata.nlink(), metadata.len(), read(path).replace('\0', "")),
        };
        (name, format!("{:o} {value:?} {contents}", metadata.mode()))
    };
    below(top).into_iter().map(describe).collect()
}

/// A random change of a tree, which may fail; the same for the same seed.
pub fn change(top: &Path, seed: u64) -> i32 {
    let mut random = StdRng::seed_from_u64(seed);
    let [one, other] = [(); 2].map(|()| {
        let directory = ["", "d", "e", "d/e"][random.random_range(0..4)];
        (top.join(directory), ["f", "g", "h"][random.random_range(0..3)])
    });
    let (file, new, number) = (one.0.join(one.1), other.0.join(other.1), random.random_range(0..3u64 << 19));
    let open = || File::options().write(true).create(true).custom_flags(libc::O_NOFOLLOW).truncate(false).open(&file);
    match random.random_range(0..13) {
        0..=3 => {
            errno(open().and_then(|file| file.write_all_at(format!("<{seed}>").as_bytes(), number % 9 * (number / 9))))
        }
        4 => errno(open().and_then(|file| file.set_len(number / 2))),
        5 => errno(open().and_then(|file| file.set_permissions(Permissions::from_mode(0o600 | number as u32 & 0o77)))),
        6 => errno(
            open()
                .and_then(|file| Ok(rustix::fs::fsetxattr(&file, "user.mark", &[number as u8], XattrFlags::empty())?)),
        ),
        7 => errno(fs::create_dir_all(one.0)),
        8 => errno(fs::remove_file(file)),
        9 => errno(fs::rename(file, new)),
        10 => errno(fs::hard_link(file, new)),
        11 => errno(symlink(other.1, file)),
        _ => errno(fs::rename(top.join("e"), top.join("d/e"))),
    }
}

/// Aim: after random changes, each snapshot equals the copy that was taken of a local directory with the same changes, also for the
/// interception libraries and the copy tool; no inode number is in two of them, so programs tell old from new.
#[test]
fn snapshots_equal_local_copies() {
    const ROUNDS: u64 = 4;
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (mount, local) = (Mount::new(&system, "mount", &[]), system.dir().join("local"));
    let first = daos_seeds::seed();
    println!("seed {first}");
    succeeds(&system, "mkdir local {local,mount}/{d,e}");
    for round in 0..=ROUNDS {
        for seed in (0..40).map(|step| first * 1000 + round * 40 + step) {
            assert_eq!(change(&mount.path(""), seed), change(&local, seed), "change {seed}");
        }
        succeeds(
            &system,
            &format!("for top in local mount; do echo {round} >$top/round; touch -d @1 $top/round; done"),
        );
        if round < ROUNDS {
            succeeds(&system, &format!("mkdir mount/.snap/{round}; cp -a local copy{round}"));
        }
    }
    assert_eq!(picture(&mount.path("")), picture(&local), ".snap is not listed");
    assert_eq!(names(mount.path(".snap")), ["0", "1", "2", "3"]);

    let numbers =
        |top: PathBuf| -> BTreeSet<u64> { below(&top).values().chain(&top.metadata()).map(MetadataExt::ino).collect() };
    let mut seen = numbers(mount.path(""));
    assert!(seen.insert(mount.path(".snap").metadata().expect("there").ino()));
    for round in 0..ROUNDS {
        let (snapshot, copy) = (mount.path(&format!(".snap/{round}")), system.dir().join(format!("copy{round}")));
        assert_eq!(picture(&snapshot), picture(&copy), "snapshot {round}");
        let own = numbers(snapshot);
        assert_eq!(own.len(), numbers(copy).len(), "only hard links share a number");
        assert!(own.into_iter().all(|number| seen.insert(number)));
    }
    for library in LIBRARIES {
        assert_eq!(run(&system, library, "diff -r --no-dereference copy1 mount/.snap/1"), (true, String::new()));
        // One process has the same object open at three epochs.
        assert_eq!(run(&system, library, "cd mount; paste round .snap/{0,2}/round").1, "4\t0\t2\n");
    }
    let report = run(&system, "libioil.so", "D_IL_REPORT=0 dd if=mount/.snap/2/round status=none").1;
    assert!(report.starts_with("2\n") && report.contains("Performed 1 reads"), "{report}");
    assert!(!run(&system, "", "cmp mount/round mount/.snap/3/round").0, "size and time are the same");

    ask(
        &system,
        "daos",
        &[
            "filesystem",
            "copy",
            "-s",
            &mount.path(".snap/2").to_string_lossy(),
            "-d",
            &local.with_file_name("tool").to_string_lossy(),
        ],
    );
    assert_eq!(picture(&local.with_file_name("tool")), picture(&local.with_file_name("copy2")));
    succeeds(&system, "cp mount/.snap/0/round mount/round; cmp mount/round copy0/round");
    succeeds(&system, "rm -r mount/*; cp -a mount/.snap/1/. mount");
    assert_eq!(picture(&mount.path("")), picture(&local.with_file_name("copy1")), "restored");
}

/// Aim: every change below `.snap` but of its own entries gives EROFS; locks there don't meet those of the live file; a container link
/// has a `.snap` of its own, and is not followed in a snapshot.
#[test]
fn snapshots_are_read_only() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &[]);
    let at = |name: &str| mount.path(name);
    ask(
        &system,
        "daos",
        &["container", "create", "dev", "inner", "--type", "POSIX", "--path", &at("link").to_string_lossy()],
    );
    succeeds(
        &system,
        "cd mount; mkdir dir; echo old | tee file >link/file; mkdir .snap/s link/.snap/own; echo new >link/file",
    );
    let (before, file, directory) = (picture(&at(".snap")), at(".snap/s/file"), at(".snap/s/dir"));
    let open = |flags| File::options().read(true).custom_flags(flags).open(&file);
    let rename =
        |from: &Path, to: &Path, flags| rustix::fs::renameat_with(rustix::fs::CWD, from, rustix::fs::CWD, to, flags);
    let mut refused = vec![
        errno(File::options().write(true).open(&file)),
        errno(File::options().append(true).open(&file)),
        errno(open(libc::O_TRUNC)),
        errno(fs::remove_file(&file)),
        errno(fs::remove_dir(&directory)),
        errno(fs::create_dir(directory.join("new"))),
        errno(fs::rename(&file, at("moved"))),
        errno(fs::rename(at("file"), &file)),
        errno(rename(&at("file"), &file, RenameFlags::EXCHANGE)),
        errno(fs::rename(at(".snap/s"), at(".snap/t"))),
        errno(fs::rename(at(".snap"), at("other"))),
        errno(fs::rename(at("dir"), at(".snap"))),
        errno(fs::remove_dir(at(".snap"))),
    ];
    for parent in [at(".snap"), at(".snap/s"), directory.clone()] {
        let new = parent.join("new");
        refused.extend([errno(File::create(&new)), errno(symlink("x", &new)), errno(fs::hard_link(at("file"), &new))]);
        refused.push(errno(rustix::fs::mkfifoat(rustix::fs::CWD, &new, 0o600.into())));
        refused.push(errno(File::options().write(true).custom_flags(libc::O_TMPFILE).open(&parent)));
    }
    for path in [at(".snap"), at(".snap/s"), directory, file.clone()] {
        refused.extend([
            errno(fs::set_permissions(&path, Permissions::from_mode(0o700))),
            errno(chown(&path, Some(rustix::process::geteuid().as_raw().max(1)), None)),
        ]);
        refused.push(errno(File::open(&path).expect("open").set_modified(std::time::UNIX_EPOCH)));
        refused.push(errno(rustix::fs::setxattr(&path, "user.mark", b"x", XattrFlags::empty())));
        refused.push(errno(rustix::fs::removexattr(&path, "user.mark")));
    }
    assert_eq!(refused, vec![libc::EROFS; refused.len()]);
    assert_eq!(errno(fs::hard_link(&file, at("again"))), libc::EXDEV);
    assert!(!run(&system, "", "rm -rf mount/.snap/s").0);
    for library in LIBRARIES {
        assert!(run(&system, library, "echo x >mount/.snap/s/file").1.contains("Read-only file system"));
    }
    assert_eq!((picture(&at(".snap")), read(at("file"))), (before, "old\n".into()));

    let (live, old) = (File::open(at("file")).expect("open"), open(0).expect("open"));
    live.lock().expect("locked");
    assert_eq!(errno(rustix::fs::flock(&old, FlockOperation::NonBlockingLockShared)), 0);
    assert_eq!(errno(rustix::fs::flock(&old, FlockOperation::NonBlockingLockExclusive)), libc::EROFS);

    assert_eq!((names(at("link/.snap")), read(at("link/.snap/own/file"))), (vec!["own".into()], "old\n".into()));
    assert_eq!((names(at(".snap")), names(at(".snap/s/link"))), (vec!["s".into()], vec![]));
    assert!(["dir/.snap", ".snap/s/.snap", ".snap/.snap"].iter().all(|name| !at(name).exists()));
    // Without force: the link's snapshots keep no handle open.
    ask(&system, "daos", &["container", "destroy", "--path", &at("link").to_string_lossy()]);

    let fixed = Mount::new(&system, "fixed", &["--read-only"]);
    assert_eq!(read(fixed.path(".snap/s/file")), "old\n");
    assert_eq!(
        [errno(fs::create_dir(fixed.path(".snap/t"))), errno(fs::remove_dir(fixed.path(".snap/s")))],
        [libc::EROFS; 2]
    );
}

/// Aim: what `daos container` and other mounts do to snapshots counts at once, however long the kernel may cache; every snapshot has a
/// name; a file that is open in a destroyed one gives its old data and then ESTALE.
#[test]
fn snapshots_come_and_go() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let forever = "dfuse-attr-time:1h,dfuse-dentry-time:1h,dfuse-ndentry-time:1h,dfuse-data-cache:on";
    container(&system, "set-attr", &[forever]);
    let (mount, other) = (Mount::new(&system, "mount", &[]), Mount::new(&system, "other", &[]));
    fs::write(mount.path("file"), "first").expect("written");
    assert!(!mount.path(".snap/daily").exists());
    container(&system, "create-snap", &["--snap", "daily"]);
    assert_eq!(read(mount.path(".snap/daily/file")), "first");
    let open = File::options().read(true).custom_flags(libc::O_DIRECT).open(mount.path(".snap/daily/file"));
    let (open, mut bytes) = (open.expect("open"), [0; 9]);
    fs::write(mount.path("file"), "later").expect("written");
    succeeds(&system, "rmdir other/.snap/daily; mkdir other/.snap/daily");
    assert_eq!(read(mount.path(".snap/daily/file")), "later");
    container(&system, "destroy-snap", &["--snap", "daily"]);
    assert!(!mount.path(".snap/daily/file").exists() && !other.path(".snap/daily").exists());
    match open.read_at(&mut bytes, 0) {
        Ok(length) => assert_eq!(&bytes[..length], b"first"),
        failed => assert_eq!(errno(failed), libc::ESTALE),
    }
    let aggregate = compile(&tree().join("compat-tests/c/aggregate/aggregate.c"), &["daos"], system.dir());
    assert!(system.command(aggregate).status().expect("it runs").success());
    assert_eq!(errno(open.read_at(&mut bytes, 0)), libc::ESTALE);
    let direct = system.command("dd").env("LD_PRELOAD", stage().join("lib/libioil.so")).stdin(open).output();
    let direct = direct.expect("it runs");
    assert!(direct.stdout.is_empty() && text(&direct.stderr).contains("Stale file handle"), "{direct:?}");

    let epochs = [&[][..], &["--snap", "a/b"]].map(|name| container(&system, "create-snap", name)["epoch"].as_u64());
    let by_epoch = epochs.map(|epoch| format!("{:#x}", epoch.expect("an epoch")));
    assert_eq!(names(mount.path(".snap")), by_epoch);
    assert_eq!(read(mount.path(".snap").join(&by_epoch[1]).join("file")), "later");
    let make = |name: &[u8]| errno(fs::create_dir(mount.path(".snap").join(OsStr::from_bytes(name))));
    assert_eq!(
        [make(by_epoch[0].as_bytes()), make(&[b'n'; 128]), make(b"\xff")],
        [libc::EEXIST, libc::ENAMETOOLONG, libc::EILSEQ]
    );
    assert_eq!(errno(fs::remove_dir(mount.path(".snap/none"))), libc::ENOENT);

    (0..8).for_each(|number| assert_eq!(make(format!("{number:0127}").as_bytes()), 0));
    assert_eq!(container(&system, "list-snap", &[]).as_array().map(Vec::len), Some(10));
    // A few at a time, and destroyed while they are listed.
    let mut buffer = [MaybeUninit::uninit(); 400];
    let mut listing = RawDir::new(File::open(other.path(".snap")).expect("open"), &mut buffer);
    while let Some(entry) = listing.next().transpose().expect("an entry") {
        let name = entry.file_name().to_str().expect("text");
        if !name.starts_with('.') {
            assert_eq!(entry.ino(), other.path(".snap").join(name).metadata().expect("there").ino());
            fs::remove_dir(mount.path(".snap").join(name)).expect("destroyed");
        }
    }
    assert_eq!(names(other.path(".snap")), [""; 0]);
}

/// Aim: a snapshot has what the kernel had not yet written back: collected writes, and stores through a mapping. One serving thread is
/// enough for that.
#[test]
fn snapshots_have_dirty_pages() {
    use rustix::mm::{MapFlags, ProtFlags};
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    for (name, cache) in [("collecting", "--enable-wb-cache"), ("plain", "--disable-wb-cache")] {
        let mount = Mount::new(&system, name, &[cache, "--thread-count", "1"]);
        let mut written = File::create(mount.path("written")).expect("made");
        written.write_all(name.as_bytes()).expect("written");
        fs::write(mount.path("mapped"), "----").expect("written");
        let mapped = File::options().read(true).write(true).open(mount.path("mapped")).expect("open");
        // SAFETY: a new mapping of a file with these four bytes, which only this block uses.
        unsafe {
            let access = ProtFlags::READ | ProtFlags::WRITE;
            let page = rustix::mm::mmap(std::ptr::null_mut(), 4, access, MapFlags::SHARED, mapped, 0).expect("mapped");
            page.cast::<[u8; 4]>().write_volatile(*b"then");
            fs::create_dir(mount.path(".snap").join(name)).expect("a snapshot");
            page.cast::<[u8; 4]>().write_volatile(*b"now!");
            rustix::mm::munmap(page, 4).expect("unmapped");
        }
        written.write_all(b" and more").expect("written");
        let snapshot = mount.path(".snap").join(name);
        assert_eq!([read(snapshot.join("written")), read(snapshot.join("mapped"))], [name, "then"]);
        assert_eq!([read(mount.path("written")), read(mount.path("mapped"))], [&format!("{name} and more"), "now!"]);
    }
}

/// Aim: `mkdir` doesn't wait for a program that keeps appending to the kernel's cache, and the snapshot has all that it wrote before.
#[test]
fn a_busy_writer_does_not_hold_up_a_snapshot() {
    const LINES_MAX: usize = 8 << 20;
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &["--enable-wb-cache"]);
    let (mut log, lines, is_made) =
        (File::create(mount.path("log")).expect("made"), AtomicUsize::new(0), AtomicBool::new(false));
    let before = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_made.load(SeqCst) && lines.load(SeqCst) < LINES_MAX {
                log.write_all(b"a line.\n").expect("written");
                lines.fetch_add(1, SeqCst);
            }
        });
        wait_until("some pages of lines", || lines.load(SeqCst) > 10_000);
        let (before, made) = (lines.load(SeqCst), fs::create_dir(mount.path(".snap/busy")));
        is_made.store(true, SeqCst);
        made.map(|()| before).expect("a snapshot")
    });
    assert!(lines.into_inner() < LINES_MAX, "the snapshot was made only when the writer had ended");
    assert!(read(mount.path(".snap/busy/log")).starts_with(&"a line.\n".repeat(before)));
}

/// Aim: on a multi-user mount, the ACLs of pool and container say who makes and destroys snapshots, whatever the root's mode; a file's
/// own mode says who reads it there.
#[test]
fn rights_are_the_containers() {
    const DAEMON: u32 = 1;
    const NAMELESS: u32 = 54_321;
    if !there_is_fuse() {
        return;
    } else if !rustix::process::geteuid().is_root() {
        return cannot_run("only root can act as other users");
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &["--multi-user"]);
    succeeds(
        &system,
        "chmod 755 .; cd mount; echo x | tee public >secret; chmod 600 secret; chmod 777 .; mkdir .snap/kept",
    );
    let may = |id: u32, program: &str, name: &str| {
        let output = system.command(program).arg(mount.path(".snap").join(name)).uid(id).gid(id).output();
        output.expect("it runs").status.success()
    };
    let is_refused =
        |id| !may(id, "mkdir", "new") && !may(id, "rmdir", "kept") && names(mount.path(".snap")) == ["kept"];
    let pool = |verb, arguments: [&str; 2]| ask(&system, "dmg", &[&["pool", verb, "dev"][..], &arguments].concat());
    assert!(may(DAEMON, "cat", "kept/public") && !may(DAEMON, "cat", "kept/secret"));

    assert!(is_refused(DAEMON));
    pool("delete-acl", ["-p", "EVERYONE@"]);
    container(&system, "update-acl", &["-e", "A:G:daemon@:rw"]);
    assert!(is_refused(DAEMON), "it may not connect to the pool");
    pool("update-acl", ["-e", "A::EVERYONE@:r"]);
    fs::set_permissions(mount.path(""), Permissions::from_mode(0o755)).expect("a mode");
    assert!(may(DAEMON, "mkdir", "new") && may(DAEMON, "rmdir", "new"));
    fs::set_permissions(mount.path(""), Permissions::from_mode(0o777)).expect("a mode");
    container(&system, "update-acl", &["-e", "A::EVERYONE@:rw"]);
    container(&system, "update-acl", &["-e", "A::daemon@:rtT"]);
    assert!(is_refused(DAEMON), "its own entry counts");
    assert!(is_refused(NAMELESS));

    // The mount's own user has the rights of its handle, here on a mount of the pool.
    container(&system, "update-acl", &["-e", "A::OWNER@:rt"]);
    fs::create_dir(system.dir().join("pool")).expect("a directory");
    let all = Mount::at(&system, system.dir().join("pool"), &["--pool", "dev"]);
    let snapshots = all.path(&system.environment["DAOS_CONT"]).join(".snap");
    assert_eq!(read(snapshots.join("kept/public")), "x\n");
    assert_eq!(
        [errno(fs::create_dir(snapshots.join("new"))), errno(fs::remove_dir(snapshots.join("kept")))],
        [libc::EPERM; 2]
    );
}

/// Aim: an entry named `.snap` that libdfs has stored is an entry like any other, and the snapshots show once it is moved away. Without
/// a mount, `.snap` gives an error and never a live file.
#[test]
fn a_stored_entry_keeps_its_name() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    container(&system, "create-snap", &["--snap", "empty"]);
    succeeds(
        &system,
        "mkdir -p tree/.snap/sub; echo stored >tree/.snap/file; daos fs copy -s tree/.snap -d daos://dev/$DAOS_CONT/ >said",
    );
    let mount = Mount::new(&system, "fuse", &[]);
    succeeds(
        &system,
        "diff -r tree fuse; mkdir fuse/.snap/plain; echo more >fuse/.snap/plain/file; mv fuse/.snap fuse/moved",
    );
    assert_eq!(
        (names(mount.path(".snap")), read(mount.path("moved/plain/file"))),
        (vec!["empty".into()], "more\n".into())
    );

    let mut alone = preloaded(&system, "bash");
    alone.current_dir(system.dir()).args(["-c", "mkdir -p mount/.snap/new || cat mount/.snap/empty/moved/file"]);
    let output = alone.output().expect("it runs");
    assert!(!output.status.success() && text(&output.stderr).contains("without a mount"), "{}", text(&output.stderr));
    assert_eq!(names(mount.path("")), ["moved"]);
}

/// Aim: a rollback brings back the times of the snapshot, set by hand or not, also when it is repeated after further changes.
#[test]
fn rollback_restores_times() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--engines", "3", "--targets", "2"]);
    system.said("daos", &["container", "create", "dev", "coded", "--type=POSIX", "--properties=rd_fac:1,rd_lvl:rank"]);
    fs::create_dir(system.path("m")).expect("a mount point");
    let mounted = |script: &str| {
        let mount = Mount::at(&system, system.path("m"), &["dev", "coded"]);
        succeeds(&system, &format!("set -e; cd m; list() {{ stat -c '%n %s %y %z' . * */*; }}; {script}"));
        mount.end();
    };
    mounted(
        "mkdir plain dated; for d in *; do : >$d/empty; echo text | tee $d/small $d/grown >$d/removed; seq 500000 >$d/large; done
         touch -d @9 dated/* dated; mkdir .snap/before; list >../before",
    );
    for _ in 0..2 {
        mounted("for d in *; do rm $d/removed; seq 500000 >>$d/grown; echo more | tee -a $d/* >$d/new; done");
        system.said("daos", &["container", "rollback", "dev", "coded", "--snap=before"]);
        mounted("list | diff ../before -; cd .snap/before; list | diff ../../../before -");
    }
}

/// Aim: a container can be rolled back and destroyed right after `umount`, which returns before dfuse has closed it.
#[test]
fn rollback_follows_an_unmount() {
    if !there_is_fuse() {
        return;
    }
    succeeds(
        &System::start(&[]),
        "mkdir m; daos container create dev c --type POSIX >/dev/null
         use() { dfuse m dev c; mkdir m/.snap/$1; echo $1 >m/file; flock m/file true; fusermount3 -u m; }
         for n in a b c d e; do use $n; daos container rollback dev c --snap $n >/dev/null; done
         use last; daos container destroy dev c >/dev/null",
    );
}
