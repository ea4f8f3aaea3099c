//! Locks on dfuse mounts in great numbers, and when things go wrong: signals during a wait, and leases that run out.

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::harness::{Stopped, System, compile, metrics_numbers, stage, text, tree};
use crate::snap_directory::succeeds;
use crate::tools::ask;
use daos_compat_tests::requests::Engines;
use rustix::fs::{FlockOperation, fcntl_lock};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::process::Stdio;
use std::time::Duration;

/// Aim: a signal ends the wait of the thread that handles it, and of no other (`c/locks/lock_signals.c`).
#[test]
fn signals_end_only_their_own_waits() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let (one, two) = (Mount::new(&system, "one", &[]), Mount::new(&system, "two", &[]));
    let program = compile(&tree().join("compat-tests/c/locks/lock_signals.c"), &["pthread"], system.dir());
    let output = system.command(program).args([one.path("file"), two.path("file")]).output().expect("it runs");
    assert!(output.status.success(), "{}: {}", output.status, text(&output.stderr));
}

/// Aim: holders whose locks were taken while their mount was stopped get errors (`tests/lost_locks.py`), with each kind of caching
/// and past the kernel.
#[test]
fn lost_locks_give_errors() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let rival = Mount::new(&system, "rival", &[]);
    let setups = [
        ("default", "--enable-caching", None),
        ("uncached", "--disable-caching", None),
        ("direct", "--enable-caching", Some("libioil.so")),
    ];
    let mounts = setups.map(|(name, option, _)| Mount::new(&system, name, &[option]));
    let mut holders = Vec::new();
    for ((name, _, library), mount) in setups.iter().zip(&mounts) {
        fs::create_dir(mount.path(name)).expect("a directory");
        let mut command = system.command("python3");
        command.arg(tree().join("compat-tests/tests/lost_locks.py")).arg(mount.path(name));
        command.envs(library.map(|library| ("LD_PRELOAD", stage().join("lib").join(library))));
        holders.push(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs"));
    }
    for holder in &mut holders {
        holder.stdout.as_mut().expect("a pipe").read_exact(&mut [0; 7]).expect("it has its locks");
    }
    let stopped = mounts.each_ref().map(|mount| Stopped::new(mount.process()));
    let entries = setups.iter().flat_map(|(name, ..)| fs::read_dir(rival.path(name)).expect("a directory").flatten());
    for entry in entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("lost-")) {
        let mut file = File::options().write(true).open(entry.path()).expect("open");
        file.lock().expect("locked");
        fcntl_lock(&file, FlockOperation::LockExclusive).expect("locked");
        file.write_all(b"theirs").expect("written");
    }
    drop(stopped);
    for (mut holder, (name, ..)) in holders.into_iter().zip(setups) {
        holder.stdin.take().expect("a pipe").write_all(b"\n").expect("it listens");
        assert!(holder.wait().expect("it ends").success(), "{name}");
    }
}

/// Runs `tests/many_locks.py` on two mounts of a redundant container with further properties; the RPCs.
fn many_locks(properties: &str, kind: &str, count: u64) -> u64 {
    let system = System::start_in_memory(&["--engines", "2", "--targets", "1"]);
    let properties = format!("rd_fac:1,rd_lvl:rank{properties}");
    ask(&system, "daos", &["container", "create", "dev", "work", "--type", "POSIX", "--properties", &properties]);
    let mounts = ["one", "two"].map(|name| {
        fs::create_dir(system.dir().join(name)).expect("a directory");
        Mount::at(&system, system.dir().join(name), &["dev", "work"])
    });
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    let requests = engines.during(|| {
        let mut command = system.command("python3");
        command.arg(tree().join("compat-tests/tests/many_locks.py")).args([kind, &count.to_string()]);
        let output = command.args(mounts.each_ref().map(|mount| mount.path("file"))).output().expect("it runs");
        assert!(output.status.success(), "{}", text(&output.stderr));
    });
    println!("{count} {kind}: {requests:?} RPCs");
    requests.iter().sum()
}

/// Aim: 5,000 readers hold a lock on one file, with fewer RPCs than one for each.
#[test]
fn thousands_of_readers() {
    if there_is_fuse() {
        assert!(many_locks("", "readers", 5000) < 5000);
    }
}

/// Aim: a file takes thousands of disjoint locks.
#[test]
fn thousands_of_ranges() {
    if there_is_fuse() {
        many_locks(",cksum:crc32,srv_cksum:on", "ranges", 2000);
    }
}

/// Aim: a table that the engines can't read has no limit either.
#[test]
fn ranges_in_a_compressed_container() {
    if there_is_fuse() {
        many_locks(",compression:lz4", "ranges", 700);
    }
}

/// Aim: the locks of a read-only mount hold against others and don't count as changes of a backup. They are refused to a user who may
/// only read.
#[test]
fn read_only_mounts() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let _writer = Mount::new(&system, "writer", &[]);
    let _reader = Mount::new(&system, "reader", &["--read-only"]);
    succeeds(&system, "touch writer/file; mkdir writer/.snap/one writer/.snap/two copy");
    succeeds(
        &system,
        "flock -x writer/file flock -n -E0 -s reader/file false; flock -s reader/file flock -n -E0 -x writer/file false",
    );

    let send = |range| {
        succeeds(
            &system,
            &format!("(daos container send dev dev {range} | daos container receive dev copy) &>/dev/null"),
        )
    };
    send("--snap one");
    let copy = Mount::at(&system, system.path("copy"), &["dev", "copy", "--read-only"]);
    succeeds(&system, "flock -s copy/file true");
    copy.end();
    send("--snap two --from-snap one");

    for (rights, option, expected) in [
        ("rtaA", "--enable-caching", [Some(libc::ENOSYS), Some(libc::ENOLCK)]),
        ("rtaA", "--enable-local-flock", [None; 2]),
        ("rt", "--enable-caching", [Some(libc::ENOSYS), Some(libc::ENOLCK)]),
    ] {
        succeeds(&system, &format!("daos container update-acl dev copy --entry A::OWNER@:{rights} >/dev/null"));
        let copy = Mount::at(&system, system.path("copy"), &["dev", "copy", "--read-only", option]);
        let file = File::open(copy.path("file")).expect("open");
        let outcomes =
            [rustix::fs::flock(&file, FlockOperation::LockShared), fcntl_lock(&file, FlockOperation::LockShared)];
        assert_eq!(outcomes.map(|it| it.err().map(|error| error.raw_os_error())), expected, "{rights} {option}");
        drop(file);
        copy.end();
    }
}

/// Aim: hundreds that wait for one lock don't keep a later waiter from another.
#[test]
fn waiters_take_turns() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let [holder, waiter] = ["holder", "waiter"].map(|name| Mount::new(&system, name, &[]));
    let wait_for = |name| File::open(waiter.path(name)).and_then(|file| file.lock_shared()).expect("locked");
    std::thread::scope(|scope| {
        let [busy, other] = ["busy", "other"].map(|name| File::create(holder.path(name)).expect("a file"));
        busy.lock().and(other.lock()).expect("locked");
        (0..400).for_each(|_| drop(scope.spawn(|| wait_for("busy"))));
        std::thread::sleep(Duration::from_secs(2));
        let last = scope.spawn(|| wait_for("other"));
        std::thread::sleep(Duration::from_millis(500));
        other.unlock().expect("unlocked");
        wait_until("its turn", || last.is_finished());
    });
}
