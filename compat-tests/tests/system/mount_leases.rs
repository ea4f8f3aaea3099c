//! Mounts that cache under leases: what other clients see, what a stopped holder costs them, and write-back.

use crate::dfuse::{Mount, there_are_private_mounts, there_is_fuse, there_is_multi_user_fuse, wait_until};
use crate::harness::{Stopped, System, metrics_numbers, stage, text};
use crate::pil4dfs::preloaded;
use crate::tools::ask;
use daos_compat_tests::requests::Engines;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::time::Duration;

/// After this, what another client has used can be leased again.
pub const QUIET: Duration = Duration::from_millis(400);

fn requests_during(system: &System, work: impl FnOnce()) -> u64 {
    let engines = Engines { numbers: &metrics_numbers(system), daos_metrics: &|| system.command("daos_metrics") };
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

/// Aim: an ordinary user's write takes away the set-id bits that another mount has set since the file was opened.
#[test]
fn writes_drop_set_id_bits_of_other_mounts() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let [one, other] = ["one", "other"].map(|name| Mount::new(&system, name, &["--multi-user"]));
    let file = File::create(one.path("file")).expect("made");
    fs::set_permissions(other.path("file"), fs::Permissions::from_mode(0o6777)).expect("set");
    let written = std::thread::scope(|scope| {
        let as_nobody = || {
            rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534)).expect("root can change its user");
            file.write_all_at(b"new", 0)
        };
        scope.spawn(as_nobody).join()
    });
    assert!(matches!(written, Ok(Ok(()))), "{written:?}");
    assert_eq!(fs::metadata(other.path("file")).expect("a stat").mode(), 0o100_777);
}

/// Aim: the times of a directory that another mount keeps changing are not kept beyond the stated bound.
#[test]
fn times_of_a_busy_directory() {
    /// The bound, and the kernel's tick.
    const STALE: Duration = Duration::from_millis(40);
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (writer, reader) = (Mount::new(&system, "writer", &["--disable-caching"]), Mount::new(&system, "reader", &[]));
    fs::create_dir(writer.path("busy")).expect("made");
    let modified = |mount: &Mount| fs::metadata(mount.path("busy")).and_then(|it| it.modified()).expect("a stat");
    for number in 0..20 {
        let before = modified(&reader);
        File::create(writer.path(&format!("busy/{number}"))).expect("made");
        std::thread::sleep(STALE);
        assert!(modified(&reader) > before && modified(&reader) == modified(&writer), "after file {number}");
    }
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

/// Aim: what one long read has fetched after another mount's write stays cached when the kernel asks for the attributes again.
#[test]
fn pages_are_dropped_once() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "2"]);
    let [reader, writer] = ["reader", "writer"].map(|name| Mount::new(&system, name, &[]));
    let mut all = vec![1; 32 << 20];
    fs::write(writer.path("file"), &all).expect("written");
    let file = File::open(reader.path("file")).expect("opened");
    file.read_exact_at(&mut all, 0).expect("read");
    File::options().write(true).open(writer.path("file")).and_then(|it| it.write_all_at(&[2], 0)).expect("written");
    std::thread::sleep(QUIET);
    file.read_exact_at(&mut all, 0).expect("read");
    let requests = requests_during(&system, || {
        file.metadata().expect("a stat");
        file.read_exact_at(&mut all, 0).expect("read");
    });
    assert!(all[0] == 2 && requests < 16, "{requests} requests");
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

/// Aim: 32 programs that read, append, or get or set attributes have 32 requests under way, on a mount with four threads.
#[test]
fn programs_do_not_wait_for_each_other() {
    const PROGRAMS: usize = 32;
    if !there_is_fuse() {
        return;
    }
    let mut system = System::start_in_memory(&[]);
    let log = system.dir().join("dfuse.log");
    system
        .environment
        .extend([("D_LOG_MASK".into(), "DEBUG".into()), ("D_LOG_FILE".into(), log.display().to_string())]);
    let mount = Mount::new(&system, "mount", &["--disable-caching", "--thread-count", "4"]);
    let files = (0..PROGRAMS).map(|number| {
        fs::write(mount.path(&number.to_string()), [number as u8; 4096]).expect("written");
        File::options().read(true).append(true).open(mount.path(&number.to_string())).expect("open")
    });
    let files: Vec<File> = files.collect();
    let read = |number: usize| {
        let mut page = [0; 4096];
        files[number].read_exact_at(&mut page, 0).expect("read");
        assert_eq!(page, [number as u8; 4096]);
    };
    let append = |number: usize| (&files[number]).write_all(b"more").expect("written");
    let stat = |number: usize| assert!(files[number].metadata().expect("a stat").len() >= 4096);
    let set_mode = |number: usize| files[number].set_permissions(fs::Permissions::from_mode(0o600)).expect("set");
    let sent = |kind: &str| fs::read_to_string(&log).expect("the log").lines().filter(|it| it.contains(kind)).count();
    let calls: [(&(dyn Fn(usize) + Sync), &str); 4] =
        [(&read, "ObjFetch to "), (&append, " to rank "), (&stat, "ObjFetch to "), (&set_mode, "ObjFetch to ")];
    for (call, kind) in calls {
        // Threads and queues learn the engine's addresses at their first use.
        std::thread::scope(|scope| {
            (0..PROGRAMS).for_each(|number| drop(scope.spawn(move || (0..20).for_each(|_| call(number)))))
        });
        std::thread::scope(|scope| {
            let (before, _stopped) = (sent(kind), Stopped::new(system.engines()[0]));
            (0..PROGRAMS).for_each(|number| drop(scope.spawn(move || call(number))));
            wait_until("a request of each program", || sent(kind) >= before + PROGRAMS);
        });
    }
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

/// Aim: when gathered writes find the pool full or the quota used up, the writer gets that errno.
#[test]
fn gathered_writes_report_their_errno() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "64M"]);
    let mount = Mount::new(&system, "mount", &["--enable-wb-cache"]);
    for (quota, errno) in [("quota_bytes:8MiB", libc::EDQUOT), ("quota_bytes:0", libc::ENOSPC)] {
        ask(&system, "daos", &["container", "set-prop", "dev", "dev", quota]);
        let mut file = File::create(mount.path("file")).expect("made");
        let written = (0..2048).try_for_each(|_| file.write_all(&[7; 64 << 10])).and_then(|()| file.sync_all());
        assert_eq!(written.map_err(|error| error.raw_os_error()), Err(Some(errno)));
    }
}

/// Aim: mount(8) mounts a container for all users by a line of an fstab, and by the arguments that autofs gives it.
#[test]
fn mounts_by_fstab() {
    // The helper is installed in a mount namespace.
    const SCRIPT: &str = r#"
        mkdir -p point sbin && ln -s "$0" sbin/mount.daos && mount --bind sbin /usr/sbin
        trap 'umount -l point' EXIT
        echo "dev/missing $PWD/point daos _netdev 0 0" >wrong
        mount -T wrong point 2>&1 || echo "status $?"
        echo "dev/dev $PWD/point daos _netdev,nofail,x-systemd.after=daos_agent.service 0 0" >fstab
        mount -T fstab -a && mount -T fstab -a && echo stored >point/file && grep "$PWD/point" /proc/self/mounts
        mount -T fstab -o remount,ro point && test ! -w point/file
        mount -T fstab -o remount,rw point && test -w point/file
        chmod +x point/file && test -x point/file && mount -T fstab -o remount,noexec point && test ! -x point/file
        umount point
        mount -n -t daos -s -o ro dev/dev point && cat point/file
        mount -T fstab -o remount,rw point 2>&1 || echo "status $?"
        grep "$PWD/point" /proc/self/mounts
    "#;
    if !there_are_private_mounts() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mut shell = system.command("unshare");
    shell.args(["--mount", "sh", "-ec", SCRIPT]).arg(stage().join("bin/dfuse")).current_dir(system.dir());
    let output = shell.output().expect("it runs");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let printed = text(&output.stdout);
    let lines: Vec<_> = printed.lines().collect();
    let [.., refusal, "status 32", writable, "stored", no_remount, "status 32", read_only] = lines[..] else {
        panic!("{printed}");
    };
    assert!(no_remount.contains("was mounted read-only"), "{printed}");
    assert!(refusal.contains("missing") && printed.matches("fuse.daos").count() == 2, "{printed}");
    for (line, access) in [(writable, "rw"), (read_only, "ro")] {
        let start = format!("dev/dev {}/point fuse.daos {access},", system.dir().display());
        assert!(line.starts_with(&start) && line.contains("allow_other"), "{line}");
    }
}

/// Aim: a client that has been connected since before `dmg pool upgrade` recalls the leases of later mounts, shared and exclusive.
#[test]
fn handles_from_before_an_upgrade_recall() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    ask(&system, "dmg", &["pool", "destroy", "dev", "--recursive", "--force"]);
    ask(&system, "dmg", &["pool", "create", "dev", "--scm-size=64M", "--properties=global_version:4,rd_fac:0"]);
    ask(&system, "daos", &["container", "create", "dev", "dev", "--type=POSIX"]);
    let old = Mount::new(&system, "old", &["--disable-caching"]);
    fs::write(old.path("file"), "first").expect("written");
    wait_until("the pool is upgraded", || {
        ask(&system, "dmg", &["pool", "upgrade", "dev"]);
        ask(&system, "dmg", &["pool", "query", "dev"])["pool_layout_ver"] != 4
    });
    let new = Mount::new(&system, "new", &["--enable-wb-cache"]);
    let mode_on = |mount: &Mount| fs::metadata(mount.path("file")).expect("it exists").mode() & 0o777;
    for (changer, looker, mode) in [(&old, &new, 0o600), (&new, &old, 0o640)] {
        std::thread::sleep(QUIET);
        mode_on(&new);
        fs::set_permissions(changer.path("file"), fs::Permissions::from_mode(mode)).expect("changed");
        assert_eq!(mode_on(looker), mode);
    }
}
