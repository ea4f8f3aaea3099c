//! Mounts that cache under leases: what other clients see, what a stopped holder costs them, and write-back.

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::harness::{System, stage, text};
use crate::pil4dfs::preloaded;
use daos_compat_tests::requests::Engines;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::Duration;

/// After this, what another client has used can be leased again.
const QUIET: Duration = Duration::from_millis(400);

/// A process that is stopped while this lives.
struct Stopped(Pid);

impl Stopped {
    fn new(process: i32) -> Stopped {
        let pid = Pid::from_raw(process).expect("a process");
        kill_process(pid, Signal::STOP).expect("a signal");
        Stopped(pid)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        let _ = kill_process(self.0, Signal::CONT);
    }
}

fn requests_during(system: &System, work: impl FnOnce()) -> u64 {
    let engines = Engines { numbers: &system.metrics_numbers(), daos_metrics: &|| system.command("daos_metrics") };
    engines.during(work).iter().sum()
}

/// Aim: what a mount has cached (missing names, names, attributes, pages of an open file) is right as soon as a libdfs client's call returns.
#[test]
fn changes_of_libdfs_show_at_once() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "cached", &[]);
    let mut other = preloaded(&system, "python3");
    other
        .args(["-uc", "import os, sys\nos.chdir(sys.argv[1])\nfor line in sys.stdin: exec(line); print()"])
        .arg(system.dir().join("mount"));
    let mut other =
        other.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped()).spawn().expect("python runs");
    fs::write(mount.path("open"), "first").expect("written");
    let open = File::open(mount.path("open")).expect("open");
    let look = || {
        let mut page = [0; 64];
        let bytes = open.read_at(&mut page, 0).expect("read");
        let found = ["a", "b"].map(|name| fs::metadata(mount.path(name)).ok().map(|found| (found.mode(), found.len())));
        (text(&page[..bytes]), found)
    };
    for (change, page, a, b) in [
        ("open('a', 'w').close(); os.chmod('a', 0o644)", "first", Some((0o100_644, 0)), None),
        ("os.truncate('a', 7)", "first", Some((0o100_644, 7)), None),
        ("os.chmod('a', 0o600)", "first", Some((0o100_600, 7)), None),
        ("os.pwrite(os.open('open', os.O_WRONLY), b'F', 0)", "First", Some((0o100_600, 7)), None),
        ("os.rename('a', 'b')", "First", None, Some((0o100_600, 7))),
        ("os.pwrite(os.open('open', os.O_WRONLY), b'!', 5)", "First!", None, Some((0o100_600, 7))),
        ("os.unlink('b')", "First!", None, None),
    ] {
        std::thread::sleep(QUIET);
        assert!(
            requests_during(&system, || (0..100).for_each(|_| drop(look()))) < 100,
            "nothing is cached before {change}"
        );
        look();
        writeln!(other.stdin.as_mut().expect("piped"), "{change}").expect("python listens");
        std::io::Read::read_exact(other.stdout.as_mut().expect("piped"), &mut [0]).expect("python answers");
        assert_eq!(look(), (page.to_owned(), [a, b]), "{change}");
    }
    assert!(other.wait().expect("python ends").success());
}

/// Aim: a holder that doesn't answer keeps nobody from writing, and uses nothing out of date when it comes back.
#[test]
fn a_stopped_holder_is_passed() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (holder, other) = (Mount::new(&system, "holder", &[]), Mount::new(&system, "other", &[]));
    fs::write(holder.path("file"), "old").expect("written");
    let process = holder.process();
    assert!(fs::read(holder.path("file")).expect("read") == b"old" && !holder.path("new").exists());
    let stopped = Stopped::new(process);
    fs::write(other.path("file"), "newer").expect("written");
    fs::write(other.path("new"), "").expect("written");
    drop(stopped);
    assert!(fs::read(holder.path("file")).expect("read") == b"newer" && holder.path("new").exists());
}

/// Aim: a mount's own write leaves the other pages of the file cached.
#[test]
fn own_writes_keep_pages() {
    const MIB: u64 = 1 << 20;
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "2"]);
    let mount = Mount::new(&system, "mount", &[]);
    let file = File::options().read(true).write(true).create_new(true).open(mount.path("file")).expect("made");
    let mut all = vec![1; 16 * MIB as usize];
    file.write_all_at(&all, 0).expect("written");
    file.read_exact_at(&mut all, 0).expect("read");
    let requests = requests_during(&system, || {
        for round in 0..10 {
            file.write_all_at(&[2], round * MIB).expect("written");
            assert_eq!(file.metadata().expect("a stat").len(), 16 * MIB);
            file.read_exact_at(&mut all, 0).expect("read");
            assert_eq!(all.iter().filter(|byte| **byte == 2).count() as u64, round + 1);
        }
    });
    assert!(requests < 10 * 16, "{requests} requests");
}

/// Aim: what a mount derives from its own writes, without asking, is what the engines tell another mount.
#[test]
fn own_writes_give_the_stored_attributes() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--engines", "2", "--targets", "2"]);
    let mounts = [Mount::new(&system, "own", &[]), Mount::new(&system, "other", &["--disable-caching"])];
    let file = File::create(mounts[0].path("file")).expect("made");
    for (offset, bytes) in
        [(0, 0), (0, 700), (700, 5000), (20_000, 1), (100, 50), (20_001, 9), (70_000, 10), (70_010, 10)]
    {
        file.write_all_at(&vec![1; bytes], offset).expect("written");
        let [own, other] = mounts.each_ref().map(|mount| fs::metadata(mount.path("file")).expect("a stat"));
        let [own, other] = [own, other].map(|it| (it.len(), it.blocks(), it.mtime(), it.mtime_nsec(), it.ctime_nsec()));
        assert_eq!(own, other, "{bytes} bytes at {offset}");
    }
}

/// Aim: 32 readers have 32 requests under way, on a mount with four threads.
#[test]
fn readers_do_not_wait_for_each_other() {
    const READERS: usize = 32;
    if !there_is_fuse() {
        return;
    }
    let mut system = System::start_in_memory(&[]);
    let log = system.dir().join("dfuse.log");
    system
        .environment
        .extend([("D_LOG_MASK".into(), "DEBUG".into()), ("D_LOG_FILE".into(), log.display().to_string())]);
    let mount = Mount::new(&system, "mount", &["--disable-caching", "--thread-count", "4"]);
    let files = (0..READERS).map(|number| {
        fs::write(mount.path(&number.to_string()), [number as u8; 4096]).expect("written");
        File::open(mount.path(&number.to_string())).expect("open")
    });
    let files: Vec<File> = files.collect();
    let read = |number: usize| {
        let mut page = [0; 4096];
        files[number].read_exact_at(&mut page, 0).expect("read");
        assert_eq!(page, [number as u8; 4096]);
    };
    let sent =
        || fs::read_to_string(&log).expect("the log").lines().filter(|line| line.contains("ObjFetch to rank ")).count();
    // Threads and queues learn the engine's addresses at their first use.
    std::thread::scope(|scope| {
        (0..READERS).for_each(|number| drop(scope.spawn(move || (0..20).for_each(|_| read(number)))))
    });
    std::thread::scope(|scope| {
        let (before, _stopped) = (sent(), Stopped::new(system.engines()[0]));
        (0..READERS).for_each(|number| drop(scope.spawn(move || read(number))));
        wait_until("a request of each reader", || sent() >= before + READERS);
    });
}

/// Aim: gathered appends take few requests, and another mount sees each at once, without a close.
#[test]
fn gathered_writes_are_seen() {
    const LINES: u64 = 2000;
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mounts = ["one", "two"].map(|name| Mount::new(&system, name, &["--enable-wb-cache"]));
    let mut logs =
        mounts.each_ref().map(|mount| File::options().append(true).create(true).open(mount.path("log")).expect("open"));
    let mut expected = String::new();
    for turn in [0, 1, 0] {
        std::thread::sleep(QUIET);
        let requests = requests_during(&system, || {
            for line in (0..LINES).map(|line| format!("line {line} of mount {turn}\n")) {
                logs[turn].write_all(line.as_bytes()).expect("written");
                expected += &line;
            }
        });
        assert!(requests < LINES / 4, "{requests} requests");
        logs[turn].write_all(b"end\n").expect("written");
        expected += "end\n";
        assert!(fs::read_to_string(mounts[1 - turn].path("log")).expect("read") == expected);
    }
}

/// Aim: gathered writes are stored by themselves, without fsync, close or another client.
#[test]
fn gathered_writes_go_out_by_themselves() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (mount, other) = (Mount::new(&system, "mount", &["--enable-wb-cache"]), Mount::new(&system, "other", &[]));
    let (mut log, process) = (File::create(mount.path("log")).expect("made"), mount.process());
    (0..100).for_each(|_| log.write_all(b"line\n").expect("written"));
    std::thread::sleep(Duration::from_secs(5));
    let _stopped = Stopped::new(process);
    assert_eq!(fs::metadata(other.path("log")).expect("a stat").len(), 500);
}

/// Aim: when gathered writes find the pool full, the writer gets ENOSPC.
#[test]
fn gathered_writes_report_their_errno() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "64M"]);
    let mount = Mount::new(&system, "mount", &["--enable-wb-cache"]);
    let mut file = File::create(mount.path("file")).expect("made");
    let written = (0..2048).try_for_each(|_| file.write_all(&[7; 64 << 10])).and_then(|()| file.sync_all());
    assert_eq!(written.map_err(|error| error.raw_os_error()), Err(Some(libc::ENOSPC)));
}

/// Aim: started as mount(8) and autofs start it, dfuse mounts a container for all users, with the options of an fstab line.
#[test]
fn the_mount_helper() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (helper, point) = (system.dir().join("mount.daos"), system.dir().join("point"));
    std::os::unix::fs::symlink(stage().join("bin/dfuse"), &helper).expect("a symlink");
    fs::create_dir(&point).expect("a directory");
    let call = |source: &str| {
        system
            .command(&helper)
            .arg(source)
            .arg(&point)
            .args(["-n", "-o", "ro,_netdev,nofail"])
            .output()
            .expect("it runs")
    };
    let refused = call("dev/missing");
    assert!(refused.status.code() == Some(32) && text(&refused.stderr).contains("missing"), "{refused:?}");
    let mounted = call("dev/dev");
    let table = fs::read_to_string("/proc/self/mounts").expect("the mount table");
    let _ = rustix::mount::unmount(&point, rustix::mount::UnmountFlags::DETACH);
    assert!(mounted.status.success() && mounted.stderr.is_empty(), "{mounted:?}");
    let line = table.lines().find(|line| line.starts_with(&format!("dev/dev {} fuse.daos ro,", point.display())));
    assert!(line.is_some_and(|line| line.contains("allow_other")), "{table}");
}
