//! What commands over a whole container cost, in RPCs and commits.

use crate::harness::{System, metrics_numbers};
use crate::tools::{ask, refused};
use daos_compat_tests::requests::Engines;
use std::fs::{self, File, Permissions};
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::time::{Duration, UNIX_EPOCH};

fn daos(system: &System, line: &str) {
    let scratch = system.dir().display().to_string();
    let words = Vec::from_iter(line.split(' ').map(|word| word.replace('~', &scratch)));
    ask(system, "daos", &Vec::from_iter(words.iter().map(String::as_str)));
}

/// Gives the local directory `files` just these, each with a time of its own.
fn make_files(system: &System, numbers: Range<u64>, bytes: usize) {
    let directory = system.path("files");
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir(&directory).expect("a directory");
    for number in numbers {
        let path = directory.join(number.to_string());
        fs::write(&path, vec![number as u8 | 1; bytes]).expect("a file");
        let file = File::open(path).expect("a file");
        file.set_permissions(Permissions::from_mode(0o640)).expect("a mode");
        file.set_modified(UNIX_EPOCH + Duration::from_secs(number)).expect("a time");
    }
}

const COPY: &str = "filesystem copy --src ~/files --dst daos://dev/work";

/// Aim: small files are copied with far less than a commit each. `check` and `scan` take under 0.1 RPCs for a file, also for one that
/// has left its head, and write nothing.
#[test]
fn copy_check_and_scan() {
    const SMALL: u64 = 1000;
    const FILES: u64 = SMALL + 200;
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1", "--size", "128M"]);
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    daos(&system, "container create dev work --type=POSIX --properties=rd_fac:1,rd_lvl:rank");
    make_files(&system, 0..SMALL, 3901);
    let commits: u64 = engines.commits_during(|| daos(&system, COPY)).iter().sum();
    assert!(commits < SMALL / 10, "{commits} commits");
    daos(&system, "filesystem copy --src daos://dev/work/files --dst ~/back");
    for number in 0..SMALL {
        let path = system.path("back").join(number.to_string());
        let found = fs::metadata(&path).expect("a file");
        assert_eq!((found.mode() & 0o7777, found.mtime() as u64), (0o640, number));
        assert!(fs::read(path).expect("a file") == [number as u8 | 1; 3901]);
    }
    make_files(&system, SMALL..FILES, 70_000);
    daos(&system, COPY);
    for command in ["filesystem check dev work", "filesystem scan dev work"] {
        let requests: u64 = engines.during(|| daos(&system, command)).iter().sum();
        assert!(requests < FILES / 10, "{command}: {requests} RPCs");
        assert_eq!(engines.commits_during(|| daos(&system, command)), [0; 3]);
    }
}

/// Aim: the backup of one new file takes under 40 RPCs, in a directory of 20,000 and (`make soak`) of 200,000.
#[test]
fn incremental_backup() {
    let system = System::start_in_memory(&["--targets", "1", "--size", "512M"]);
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    daos(&system, "container create dev work --type=POSIX");
    let mut first = 0;
    for &files in daos_seeds::short_or_long(&[20_000][..], &[20_000, 200_000]) {
        for (numbers, snapshot) in [(first..files, "old"), (files..files + 1, "new")] {
            first = numbers.end;
            make_files(&system, numbers, 10);
            daos(&system, COPY);
            daos(&system, &format!("container create-snap dev work --snap {snapshot}{files}"));
        }
        let send = format!("container send dev work --snap new{files} --from-snap old{files} --output ~/stream{files}");
        let requests: u64 = engines.during(|| daos(&system, &send)).iter().sum();
        // Those to the pool service aren't counted here.
        assert!(requests < 20, "{requests} RPCs among {files} files");
    }
}

/// Aim: a copy of files that are larger than a chunk leaks no object, also where a crowded directory refuses a batch.
#[test]
fn copy_into_small_chunks() {
    let system = System::start_in_memory(&["--targets", "2", "--size", "256M"]);
    daos(&system, "container create dev work --type=POSIX --chunk-size=16KiB");
    for (numbers, bytes) in [(0..4200, 1), (4200..4300, 40_000)] {
        make_files(&system, numbers, bytes);
        daos(&system, COPY);
    }
    let found = ask(&system, "daos", &["filesystem", "check", "dev", "work"]);
    assert_eq!([&found["entries"], &found["leaked"]], [4301, 0], "{found}");
}

/// Aim: a repeated copy into a container follows a changed attribute and a broken hard link. What it can't replace is named, as is a
/// path that `scan` doesn't find.
#[test]
fn a_repeated_copy_follows_its_source() {
    let system = System::start_in_memory(&["--targets", "1", "--size", "256M"]);
    daos(&system, "container create dev work --type=POSIX");
    make_files(&system, 0..2, 10);
    let path = |name: &str| system.path("files").join(name);
    let set = |value: &[u8]| rustix::fs::setxattr(path("0"), "user.k", value, rustix::fs::XattrFlags::empty());
    set(b"old").expect("an attribute");
    fs::hard_link(path("1"), path("2")).expect("a link");
    daos(&system, COPY);
    set(b"new").expect("an attribute");
    fs::remove_file(path("2")).and_then(|()| fs::write(path("2"), "new")).expect("another file");
    daos(&system, COPY);
    daos(&system, "filesystem copy --src daos://dev/work/files --dst ~/back");
    let (back, mut value) = (system.path("back"), [0; 3]);
    rustix::fs::getxattr(back.join("0"), "user.k", &mut value).expect("an attribute");
    assert_eq!(&value, b"new");
    assert_eq!(["1", "2"].map(|name| fs::read(back.join(name)).expect("a file")), [vec![1; 10], b"new".to_vec()]);

    fs::remove_file(path("2")).and_then(|()| fs::create_dir(path("2"))).expect("a directory");
    let source = system.path("files").display().to_string();
    std::os::unix::fs::symlink("loop", system.path("loop")).expect("a symlink");
    let (looped, long) = (system.path("loop/x").display().to_string(), format!("daos://dev/work/{:256}", 1));
    for (arguments, code, words) in [
        (["copy", "--src", &looped, "--dst", "daos://dev/work"], -2001, "; check the path"),
        (["copy", "--src", &source, "--dst", &long], -1003, "more than 255 bytes"),
        (["copy", "--src", &source, "--dst", "daos://dev/work"], -2001, ": 2: the destination has something"),
        (["scan", "dev", "work", "-n", "/none"], -1005, "/none: no such directory"),
        (["scan", "dev", "work", "-n", "files"], -1003, "files: the path is relative"),
    ] {
        let message = refused(&system, "daos", &[&["filesystem"][..], &arguments].concat(), code);
        assert!(message.contains(words) && !message.contains("dmesg"), "{message}");
    }
}

/// Aim: on a terminal, copy, check and clone show their totals and the time that is left.
#[test]
fn long_commands_show_the_time_left() {
    let system = System::start_in_memory(&["--targets", "1", "--size", "256M"]);
    daos(&system, "container create dev work --type=POSIX");
    make_files(&system, 0..4000, 10);
    let clone = "container clone --src daos://dev/work --dst daos://dev/clone";
    for (command, total) in [
        (COPY, " of 4000 files, about "),
        ("filesystem check dev work", " objects, about "),
        (clone, " objects, about "),
    ] {
        let line = format!("stty cols 300 rows 24; daos {}", command.replace('~', &system.dir().display().to_string()));
        let output =
            system.command("script").env("TERM", "xterm").args(["-qec", &line, "/dev/null"]).output().expect("script");
        let shown = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && shown.contains(total) && shown.contains(" left"), "{command}: {shown}");
    }
}
