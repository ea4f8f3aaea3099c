//! Files that programs on several mounts use at once: pages, appends and permissions, and the end of a mount that is in use.

use crate::dfuse::{Mount, there_is_fuse, there_is_multi_user_fuse, wait_until};
use crate::harness::{Stopped, System, compile, text, tree};
use crate::mount_leases::QUIET;
use crate::snap_directory::succeeds;
use daos_launcher::{Cluster, Directory};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::time::Duration;

const AS_NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups";

/// Aim: 64 busy callers on a pool of 32 targets take at most 512 descriptors of a mount with its largest default number of threads.
#[test]
fn many_callers_share_connections() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "32", "--size", "1200M"]);
    let mount = &Mount::new(&system, "busy", &["--thread-count=16"]);
    let descriptors = format!("/proc/{}/fd", mount.process());
    let work = |caller: u8| {
        let directory = mount.path(&caller.to_string());
        fs::create_dir(&directory).expect("a directory");
        let file = File::create_new(directory.join("wide")).expect("a file");
        for chunk in 0..32 {
            file.write_all_at(&[caller], chunk << 20).expect("a write");
            fs::create_dir(directory.join(chunk.to_string())).expect("a directory");
        }
        assert_eq!(file.metadata().expect("a stat").len(), (31 << 20) + 1);
        assert_eq!(fs::read_dir(&directory).expect("a listing").count(), 33);
        fs::read_dir(&descriptors).expect("its descriptors").count()
    };
    let most = std::thread::scope(|scope| {
        let callers: Vec<_> = (0..64).map(|caller| scope.spawn(move || work(caller))).collect();
        callers.into_iter().map(|caller| caller.join().expect("it succeeds")).max()
    });
    println!("{most:?} descriptors");
    assert!(most <= Some(512));
}

/// Aim: an open file shows each change of another mount, though its mtime stays the same.
#[test]
fn pages_do_not_go_by_mtime() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let [here, _there] = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    fs::write(here.path("file"), "").expect("a file");
    let mut file = File::open(here.path("file")).expect("the file");
    for (round, contents) in ["old", "new", "longer", "cut", "longer", "cut", "own"].into_iter().enumerate() {
        succeeds(&system, &format!("printf {contents} >there/file; touch -d @9 there/file"));
        if round >= 4 {
            std::thread::sleep(QUIET);
            assert_eq!(file.seek(SeekFrom::End(0)).expect("a seek"), contents.len() as u64);
        }
        let mut page = [0; 64];
        let bytes = file.read_at(&mut page, 0).expect("a read");
        assert_eq!(text(&page[..bytes]), contents, "round {round}");
    }
}

/// Aim: a cached ACL doesn't outlive a change and a rename by another mount.
#[test]
fn an_acl_after_a_rename() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let _mounts = ["here", "there"].map(|name| Mount::new(&system, name, &["--multi-user"]));
    for round in 0..3 {
        succeeds(&system, "cd there; echo text >old; chmod 600 old; setfacl -m u:65534:r,u:1:r old");
        std::thread::sleep(QUIET);
        succeeds(&system, &format!("cd here; {AS_NOBODY} grep -q text old"));
        succeeds(&system, &format!("cd there; setfacl -x u:65534 old; echo secret >old; mv old {round}"));
        std::thread::sleep(3 * QUIET);
        succeeds(&system, &format!("cd here; {AS_NOBODY} cat {round} 2>&1 | grep -q 'Permission denied'"));
    }
}

/// Aim: a user gets through a container link as far as the container's ACL says, whatever the mount itself may do.
#[test]
fn links_are_followed_with_the_callers_rights() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &["--multi-user"]);
    succeeds(&system, "daos container create dev private --type POSIX --path mount/link >/dev/null");
    succeeds(&system, "echo secret >mount/link/file; chmod 777 mount/link mount/link/file");
    let allowed = || {
        ["cat link/file", "ls link", "truncate -s 3 link/file", "mktemp -p link"].map(|line| {
            let mut shell = system.command("sh");
            shell.current_dir(mount.path("")).args(["-c", &format!("{AS_NOBODY} {line}")]);
            shell.output().expect("it runs").status.success()
        })
    };
    assert_eq!(allowed(), [false; 4]);
    succeeds(&system, "dmg pool update-acl dev --entry A::nobody@:r >/dev/null");
    for (rights, expected) in [("rt", [true, true, false, false]), ("rwt", [true; 4]), ("t", [false; 4])] {
        succeeds(&system, &format!("daos container update-acl dev private --entry A::nobody@:{rights} >/dev/null"));
        wait_until("the ACL counts", || allowed() == expected);
    }
}

/// Aim: SIGTERM loses no write that has returned, and frees a mount point that is in use.
#[test]
fn a_signal_stores_gathered_writes() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let other = Mount::new(&system, "other", &[]);
    let mount = Mount::new(&system, "ending", &["--enable-wb-cache"]);
    let process = Pid::from_raw(mount.process()).expect("a process");
    let mut file = File::options().append(true).create(true).open(mount.path("log")).expect("a file");
    let mut written = 0;
    while file.write(b"x").is_ok() {
        written += 1;
        if written == 50 {
            kill_process(process, Signal::TERM).expect("a signal");
        }
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    assert!(written >= 50 && fs::metadata(other.path("log")).expect("the file").len() >= written);
    assert_eq!(fs::read_dir(mount.path("")).expect("a plain directory").count(), 0);
}

/// Aim: when dfuse is killed while it drops the pages of its readers, they get errors, and it ends.
#[test]
fn a_killed_mount_leaves_nobody_waiting() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let other = Mount::new(&system, "other", &[]);
    let mut log = File::create(other.path("log")).expect("a file");
    for round in 0..5 {
        let mount = Mount::new(&system, &format!("killed{round}"), &[]);
        let process = Pid::from_raw(mount.process()).expect("a process");
        let readers = [(); 8].map(|()| {
            let file = File::open(mount.path("log")).expect("the file");
            std::thread::spawn(move || while file.read_at(&mut [0; 1 << 16], 0).is_ok() {})
        });
        (0..30).for_each(|_| log.write_all(&[1; 1000]).expect("a write"));
        kill_process(process, Signal::KILL).expect("a signal");
        wait_until("the readers get errors", || readers.iter().all(std::thread::JoinHandle::is_finished));
    }
}

/// Aim: threads with the smallest stacks, such as those of `aio_write`, do I/O under each kind of interception.
#[test]
fn interception_on_small_stacks() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let _mount = Mount::new(&system, "mount", &[]);
    compile(&tree().join("compat-tests/tests/small_stacks.c"), &["pthread", "rt"], system.dir());
    succeeds(&system, "LD_PRELOAD=libioil.so ./small_stacks mount/a; LD_PRELOAD=libpil4dfs.so ./small_stacks mount/b");
    let unmounted = "D_IL_MOUNT_POINT=$PWD/none D_IL_POOL=$DAOS_POOL D_IL_CONTAINER=$DAOS_CONT";
    succeeds(&system, &format!("{unmounted} LD_PRELOAD=libpil4dfs.so ./small_stacks $PWD/none/c"));
}

/// Aim: a client raises a low soft limit on descriptors, and a mount can wait for its pool's engine.
#[test]
fn a_mount_at_boot() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    succeeds(
        &system,
        r#"mkdir late; dmg system stop >/dev/null
        (ulimit -Sn 200; dfuse "$PWD/late" dev dev -o mount_timeout=200 2>said) & mounting=$!
        sleep 6; dmg system start >/dev/null; wait $mounting
        trap 'fusermount3 -uz late' EXIT
        awk '/open files/ { exit $4 <= 200 }' /proc/$(pgrep -f "detached $PWD/late")/limits"#,
    );
}

/// Aim: a mount also waits for a server that listens, but hasn't opened its system database.
#[test]
fn a_mount_waits_for_the_management_service() {
    if !there_is_fuse() {
        return;
    }
    let mut cluster = Cluster::new(Directory::in_memory(), &[1]);
    cluster.boot_unformatted();
    succeeds(
        &cluster,
        r#"mkdir early
        dfuse "$PWD/early" -o mount_timeout=200 2>said & mounting=$!
        sleep 3; dmg storage format >/dev/null; wait $mounting
        fusermount3 -uz early"#,
    );
}

/// Aim: `O_CREAT` gives a file, also while other programs of the mount remove the name.
#[test]
fn creating_beside_removals() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &[]);
    let recreate = || {
        for _ in 0..500 {
            File::create(mount.path("lock")).expect("a file");
            let removed = fs::remove_file(mount.path("lock"));
            assert!(removed.err().is_none_or(|error| error.kind() == std::io::ErrorKind::NotFound));
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(recreate))));
}

/// Aim: the checks of `tests/mapped_files.py`, in which mappings meet locks, appends and truncation.
#[test]
fn mapped_files() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "4"]);
    let _mounts = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    succeeds(&system, &format!("python3 '{}'", tree().join("compat-tests/tests/mapped_files.py").display()));
}

/// Aim: the checks of `tests/own_resizes.py`, in which a mount's truncations and allocations hide no write of another.
#[test]
fn own_resizes() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "2"]);
    let _mounts = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    succeeds(&system, &format!("python3 '{}'", tree().join("compat-tests/tests/own_resizes.py").display()));
}

/// Aim: a read beside this mount's truncation gets the old bytes or none.
#[test]
fn reads_beside_a_truncation() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &[]);
    let file = File::create_new(mount.path("file")).expect("a file");
    for _ in 0..200 {
        file.write_all_at(&[1; 3000], 0).expect("a write");
        std::thread::scope(|scope| {
            let cutting = scope.spawn(|| file.set_len(0).expect("a truncation"));
            while !cutting.is_finished() {
                rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("advice");
                let mut page = [1; 4096];
                let bytes = file.read_at(&mut page, 0).expect("a read");
                assert!(!page[..bytes].contains(&0));
            }
        });
    }
}

/// Aim: an open that is refused because the program runs has not emptied it.
#[test]
fn a_running_program_is_not_truncated() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &[]);
    succeeds(&system, "cp /bin/cat mount");
    let mut running = system.command(mount.path("cat")).stdin(std::process::Stdio::piped()).spawn().expect("it runs");
    let opened = rustix::fs::open(mount.path("cat"), rustix::fs::OFlags::TRUNC, rustix::fs::Mode::empty());
    assert!(running.wait().expect("it ends").success());
    assert_eq!(opened.err(), Some(rustix::io::Errno::TXTBSY));
    succeeds(&system, "cmp /bin/cat mount/cat");
}

/// Aim: gathered writes of a file that stays open are older than what is made after a pause, as `make` expects.
#[test]
fn gathered_writes_keep_their_time() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let here = Mount::new(&system, "here", &["--enable-wb-cache"]);
    let there = Mount::new(&system, "there", &[]);
    let mut source = File::create(here.path("source")).expect("a file");
    (0..20).for_each(|_| source.write_all(b"line\n").expect("written"));
    std::thread::sleep(std::time::Duration::from_millis(400));
    fs::write(there.path("target"), "made").expect("written");
    let [source, target] = ["source", "target"].map(|name| fs::metadata(there.path(name)).and_then(|it| it.modified()));
    assert!(source.expect("a time") < target.expect("a time"));
}

/// Aim: a copy within the kernel has another mount's last write.
#[test]
fn copies_take_no_old_pages() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let [here, there] = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    fs::write(here.path("source"), "first").expect("a file");
    let source = File::open(here.path("source")).expect("open");
    for contents in ["oldold", "NEWNEW", "NEWNEW and more", "cut"] {
        fs::write(there.path("source"), contents).expect("written");
        let copy = File::create(here.path("copy")).expect("a file");
        let mut offset = 0;
        while rustix::fs::copy_file_range(&source, Some(&mut offset), &copy, None, 99).expect("copied") > 0 {}
        assert_eq!(fs::read_to_string(there.path("copy")).expect("read"), contents);
    }
}

/// Aim: a mount's own writes at the end of a file hide nothing that another has added (`tests/growing_file.py`).
#[test]
fn two_mounts_extend_a_file() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let _mounts = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    succeeds(
        &system,
        &format!("python3 '{}' 3 here there", tree().join("compat-tests/tests/growing_file.py").display()),
    );
}

/// Aim: a write keeps its bytes while the kernel takes a size that another mount has set (`tests/resized_writes.py`).
#[test]
fn writes_beside_a_new_size() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "1G"]);
    let _mounts = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    let _uncached = Mount::new(&system, "uncached", &["--disable-caching"]);
    let script = tree().join("compat-tests/tests/resized_writes.py");
    let rounds = daos_seeds::short_or_long(400, 1500);
    succeeds(&system, &format!("python3 '{}' {rounds} here there uncached", script.display()));
}

/// Aim: the last byte of a size that `stat` tells can be read from the pages, also if the engine hangs in the middle of a long write.
#[test]
fn stat_during_a_stalled_write() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let mount = Mount::new(&system, "here", &[]);
    let mut file = File::create(mount.path("file")).expect("a file");
    file.write_all(&[1; 4096]).expect("written");
    let reader = File::open(mount.path("file")).expect("opened");
    let sink = File::create("/dev/null").expect("opened");
    let stored = Mount::new(&system, "there", &["--disable-caching"]);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| file.write_all(&vec![1; 64 << 20]).expect("written"));
        let checker = scope.spawn(move || {
            while !writer.is_finished() {
                let mut last = reader.metadata().expect("stat").len() - 1;
                assert_eq!(rustix::fs::sendfile(&sink, &reader, Some(&mut last), 1), Ok(1), "byte {last}");
            }
        });
        while fs::metadata(stored.path("file")).expect("stat").len() == 4096 && !checker.is_finished() {}
        let _stopped = Stopped::new(system.engines()[0]);
        std::thread::sleep(Duration::from_secs(3));
    });
}

/// Aim: with timed caching, the next holder of a lock file sees its removal, and `chmod` of a name that is replaced all the time succeeds.
/// A container link can be renamed.
#[test]
fn names_that_others_change() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    succeeds(&system, "daos container set-attr dev dev dfuse-dentry-time:60 >/dev/null");
    let [here, there] = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    succeeds(&system, "exec 3>here/lock; rm there/lock; flock 3; test ! -e here/lock");
    succeeds(
        &system,
        "mkdir here/old; exec 3>here/old/f; mv there/old/f there/f; rmdir there/old; cat /proc/self/fd/3",
    );
    let replace =
        || fs::write(there.path("new"), "text").and_then(|()| fs::rename(there.path("new"), there.path("file")));
    replace().expect("a file");
    std::thread::scope(|scope| {
        let replacer = scope.spawn(|| (0..200).try_for_each(|_| replace()).expect("replaced"));
        while !replacer.is_finished() {
            rustix::fs::chmod(here.path("file"), 0o640.into()).expect("chmod");
        }
    });
    succeeds(&system, "cd here; daos container create dev other --type POSIX --path link >/dev/null; touch link/file");
    succeeds(&system, "mv here/link here/moved; test -e there/moved/file");
}

/// Aim: a truncation by a user outside of a file's group takes the set-group-id bit away, also if the group may not execute it.
#[test]
fn an_outsider_truncates() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let _mount = Mount::new(&system, "here", &["--multi-user"]);
    succeeds(&system, &format!("cd here; echo text >f; chmod 2666 f; {AS_NOBODY} truncate -s 1 f; test ! -g f"));
}
