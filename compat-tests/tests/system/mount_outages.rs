//! Mounts while their servers or their agent are away, and after an eviction.

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::harness::{Stopped, System};
use crate::snap_directory::succeeds;
use daos_launcher::{Cluster, Signal, signal};
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::Duration;

/// Longer than other clients wait for a rank that refuses connections.
const OUTAGE: Duration = Duration::from_secs(6);
/// Longer than a lease, under which an evicted mount still answers.
const LEASE_END: Duration = Duration::from_millis(1500);
const WRITERS: usize = 8;

/// Ends the writers, also after a failure.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Keeps the files that this thread opens from the programs that the test starts. Those would close them, and so wait for the mount.
fn use_own_descriptors() {
    // SAFETY: this thread shares no descriptor with others from here on.
    assert_eq!(unsafe { libc::unshare(libc::CLONE_FILES) }, 0);
}

/// Makes changes that would show if they were lost or carried out twice, and counts its rounds.
fn write_rounds(mount: &Mount, writer: usize, rounds: &AtomicUsize, is_stopped: &AtomicBool) {
    use_own_descriptors();
    let mut log = File::options().append(true).create(true).open(mount.path("log")).expect("the log");
    let own = File::create_new(mount.path(&format!("own{writer}"))).expect("a file");
    let [made, moved] = ["made", "moved"].map(|name| mount.path(&format!("{name}{writer}")));
    while !is_stopped.load(Ordering::Relaxed) {
        let round = rounds.load(Ordering::Relaxed);
        log.write_all(format!("{writer} {round}\n").as_bytes()).expect("an append");
        own.write_all_at(&[round as u8; 1000], round as u64 * 1000).expect("a write");
        fs::create_dir(&made).expect("mkdir");
        fs::rename(&made, &moved).expect("rename");
        fs::remove_dir(&moved).expect("rmdir");
        rounds.fetch_add(1, Ordering::Relaxed);
    }
    log.sync_all().and(own.sync_all()).expect("no write was lost");
}

/// Aim: programs on two mounts of a redundant container see no error while the agent restarts, handles are evicted, and the system is
/// stopped and started. Each of their changes takes effect once.
#[test]
fn writers_go_on() {
    if !there_is_fuse() {
        return;
    }
    let cluster = Cluster::start(2);
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "256M"]);
    cluster
        .said("daos", &["container", "create", "tank", "posix", "--type=POSIX", "--properties=rd_fac:1,rd_lvl:rank"]);
    let mounts = [Mount::new(&cluster, "plain", &[]), Mount::new(&cluster, "gathering", &["--enable-wb-cache"])];
    let rounds: [AtomicUsize; WRITERS] = Default::default();
    let counts = || rounds.each_ref().map(|count| count.load(Ordering::Relaxed));
    let is_stopped = AtomicBool::new(false);
    thread::scope(|scope| {
        let _stop = Stop(&is_stopped);
        let write = |writer: usize| write_rounds(&mounts[writer % 2], writer, &rounds[writer], &is_stopped);
        let writers: Vec<_> = (0..WRITERS).map(|writer| scope.spawn(move || write(writer))).collect();
        let go_on = |after: &str| {
            let before = counts();
            wait_until(after, || {
                assert!(!writers.iter().any(|writer| writer.is_finished()), "a writer has failed after {after}");
                counts().iter().zip(before).all(|(now, before)| *now > before + 2)
            });
        };
        go_on("the start");
        cluster.agent.stop();
        thread::sleep(OUTAGE);
        cluster.agent.start();
        go_on("a restart of the agent");
        cluster.said("daos", &["container", "evict", "tank", "posix", "--all"]);
        go_on("an eviction");
        cluster.said("dmg", &["system", "stop"]);
        thread::sleep(OUTAGE);
        cluster.said("dmg", &["system", "start"]);
        go_on("an outage");
    });
    let log = fs::read_to_string(mounts[0].path("log")).expect("the log");
    for (writer, count) in counts().into_iter().enumerate() {
        let appended = log.lines().filter_map(|line| line.strip_prefix(&format!("{writer} ")));
        assert_eq!(Vec::from_iter(appended), Vec::from_iter((0..count).map(|round| round.to_string())));
        let written = fs::read(mounts[(writer + 1) % 2].path(&format!("own{writer}"))).expect("its file");
        assert!(
            written.into_iter().eq((0..count).flat_map(|round| [round as u8; 1000])),
            "the file of {writer} differs"
        );
    }
}

/// Starts programs that keep writing, more than may wait on the serving threads.
fn start_writers(system: &System, mount: &Mount, name: &str) -> Vec<Child> {
    let start = |number| {
        let file = mount.path(&format!("{name}{number}"));
        let arguments = ["if=/dev/zero", "bs=1", "oflag=direct", &format!("of={}", file.display())];
        let child = system.command("dd").args(arguments).spawn().expect("dd runs");
        wait_until("its first write", || fs::metadata(&file).is_ok_and(|found| found.len() > 0));
        child
    };
    (0..4).map(start).collect()
}

/// Aim: whether the engine hangs or is stopped, waiting programs can be killed, and calls on a mount with a timeout fail.
#[test]
fn waits_can_be_ended() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let waiting = Mount::new(&system, "waiting", &["--thread-count=4"]);
    let limited = Mount::new(&system, "limited", &["-o", "outage_timeout=5"]);
    for outage in ["hung", "stopped"] {
        let mut programs = start_writers(&system, &waiting, outage);
        let hung = (outage == "hung").then(|| Stopped::new(system.engines()[0]));
        if hung.is_none() {
            system.said("dmg", &["system", "stop"]);
        }
        for program in ["df", "ls"] {
            programs.push(system.command(program).arg(waiting.path("")).spawn().expect("it runs"));
        }
        let kind = fs::create_dir(limited.path(outage)).expect_err("no engine").kind();
        assert!(matches!(kind, ErrorKind::TimedOut | ErrorKind::HostUnreachable), "{outage}: {kind:?}");
        for program in &mut programs {
            assert_eq!(program.try_wait().expect("its state"), None, "{outage}: a program hasn't waited");
            program.kill().expect("a signal");
        }
        wait_until("their end", || programs.iter_mut().all(|program| program.try_wait().expect("its state").is_some()));
    }
    system.said("dmg", &["system", "start"]);
    fs::create_dir(waiting.path("afterwards")).expect("the mount works");
}

/// Aim: a program can be killed while it waits for another's truncation, which waits for an engine.
#[test]
fn a_wait_for_a_truncation_can_be_ended() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &[]);
    let [mut truncating, mut asking] = ["os.ftruncate(file, 7)", "os.fstat(file)"].map(|call| {
        let script =
            format!("import os, sys; file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT); print(); input(); {call}");
        let mut python = system.command("python3");
        python.args(["-uc", &script]).arg(mount.path("file")).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut program = python.spawn().expect("python runs");
        program.stdout.as_mut().expect("piped").read_exact(&mut [0]).expect("it has the file open");
        program
    });
    let hung = Stopped::new(system.engines()[0]);
    for program in [&mut truncating, &mut asking] {
        writeln!(program.stdin.as_mut().expect("piped")).expect("python listens");
        thread::sleep(LEASE_END);
        assert_eq!(program.try_wait().expect("its state"), None, "a program hasn't waited");
    }
    asking.kill().expect("a signal");
    wait_until("its end", || asking.try_wait().expect("its state").is_some());
    drop(hung);
    assert!(truncating.wait().expect("its end").success());
    assert_eq!(fs::metadata(mount.path("file")).expect("a stat").len(), 7);
}

/// Aim: an evicted mount comes back only while the ACL admits it, and never after a rollback or a check. Its log says why.
#[test]
fn evicted_mounts_are_checked() {
    if !there_is_fuse() {
        return;
    }
    let mut system = System::start_in_memory(&[]);
    let log = system.path("mount.log");
    system.environment.insert("D_LOG_FILE".into(), log.display().to_string());
    let mount = Mount::new(&system, "evicted", &[]);
    system.environment.remove("D_LOG_FILE");
    let container = |command: &str| succeeds(&system, &format!("daos container {command} >/dev/null"));
    let read = || fs::read_to_string(mount.path("file")).map_err(|error| error.raw_os_error());
    fs::write(mount.path("file"), "old").expect("written");
    container("create-snap dev dev --snap before");

    container("update-acl dev dev --entry A::OWNER@:taA");
    system.said("dmg", &["pool", "evict", "dev"]);
    thread::sleep(LEASE_END);
    assert_eq!(read(), Err(Some(libc::EPERM)));
    container("update-acl dev dev --entry A::OWNER@:rwdtTaAo");
    wait_until("its return", || read().as_deref() == Ok("old"));

    let file = File::create(mount.path("file")).expect("the file");
    file.write_all_at(&[7; 200_000], 0).expect("it leaves its head");
    container("evict dev dev --all");
    container("rollback dev dev --snap before");
    thread::sleep(LEASE_END);
    assert_eq!(file.write_all_at(b"new", 0).expect_err("rolled back").raw_os_error(), Some(libc::EIO));
    let said = system.read("mount.log");
    assert!(said.contains("its ACL no longer") && said.contains("rolled back"), "{said}");

    let later = Mount::new(&system, "later", &[]);
    system.said("dmg", &["pool", "evict", "dev"]);
    assert_eq!(fs::read_to_string(later.path("file")).expect("the rollback was before it"), "old");
    system.said("daos", &["filesystem", "check", "dev", "dev", "--flags", "evict,remove"]);
    assert_eq!(fs::create_dir(later.path("new")).expect_err("checked").raw_os_error(), Some(libc::EIO));
}

/// Aim: a write that waits for the agent neither lands under a lock that another mount has taken, nor succeeds on a file that is
/// removed meanwhile.
#[test]
fn delayed_writes_do_no_harm() {
    if !there_is_fuse() {
        return;
    }
    let cluster = Cluster::start(1);
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
    cluster.said("daos", &["container", "create", "tank", "posix", "--type=POSIX"]);
    // Without the list of mounts, the next agent doesn't know of this one, and doesn't evict it.
    let other = Mount::new(&cluster, "other", &[]);
    cluster.agent.stop();
    fs::remove_file(list_of_mounts(&cluster)).expect("the list");
    cluster.agent.start();
    wait_until("the agent", || cluster.tool("daos", &["pool", "list"]).status.success());
    let evicted = Mount::new(&cluster, "evicted", &[]);
    let step = Arc::new(Barrier::new(3));
    let writes = ["locked", "removed"].map(|name| {
        let path = evicted.path(name);
        let step = step.clone();
        thread::spawn(move || {
            use_own_descriptors();
            let file = File::create(path).expect("a file");
            if name == "locked" {
                file.lock().expect("the lock");
            }
            file.write_all_at(b"old", 0).expect("written");
            step.wait();
            step.wait();
            file.write_all_at(b"late", 0)
        })
    });
    step.wait();
    signal(cluster.agent.pid(), Signal::USR1);
    wait_until("the eviction", || container_handles(&cluster) == 1);
    cluster.agent.stop();
    step.wait();
    fs::remove_file(other.path("removed")).expect("removed");
    let taken = File::options().write(true).open(other.path("locked")).expect("the file");
    taken.lock().and_then(|()| taken.write_all_at(b"new", 0)).expect("the lock has come free");
    cluster.agent.start();
    let errors = writes.map(|write| write.join().expect("it ends").map_err(|error| error.raw_os_error()));
    assert_eq!(errors, [Err(Some(libc::EIO)), Err(Some(libc::ESTALE))]);
    assert_eq!(fs::read_to_string(other.path("locked")).expect("read"), "new");
}

fn list_of_mounts(cluster: &Cluster) -> PathBuf {
    Path::new(cluster.agent.config["runtime_dir"].as_str().expect("a path")).join("daos_agent.mounts")
}

/// How many handles the container has beside that of the query.
fn container_handles(cluster: &Cluster) -> u64 {
    let said = cluster.said("daos", &["--json", "container", "query", "tank", "posix"]);
    let answer: serde_json::Value = serde_json::from_str(&said).expect("JSON");
    answer["response"]["num_handles"].as_u64().expect("a count") - 1
}

/// Aim: mounts work while the agent is killed or stopped. A later agent closes the handles of those that have died.
#[test]
fn mounts_outlast_the_agent() {
    if !there_is_fuse() {
        return;
    }
    let cluster = Cluster::start(1);
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
    cluster.said("daos", &["container", "create", "tank", "posix", "--type=POSIX"]);
    let mounts =
        ["first", "second"].map(|name| Mount::new(&cluster, name, &["--enable-wb-cache", "-o", "outage_timeout=20"]));
    let is_listed = |mount: &Mount| {
        fs::read_to_string(list_of_mounts(&cluster))
            .is_ok_and(|list| list.contains(&format!("\"{}\"", mount.process())))
    };
    wait_until("the list of mounts", || mounts.iter().all(is_listed));
    for (mount, left) in mounts.iter().zip([1, 0]) {
        if left == 1 {
            cluster.agent.kill()
        } else {
            cluster.agent.stop()
        }
        fs::write(mount.path("file"), [left]).expect("written without an agent");
        assert_eq!(fs::read(mounts[1].path("file")).expect("read"), [left]);
        signal(mount.process(), Signal::KILL);
        cluster.agent.start();
        wait_until("the agent", || cluster.tool("daos", &["pool", "list"]).status.success());
        wait_until("the dead mount's handle is closed", || container_handles(&cluster) == u64::from(left));
    }
}
