//! The times of restored files and directories, against those of the original on a mount.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::{System, tree};
use crate::snap_directory::{below, change, picture, succeeds};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// mtime and ctime of a directory and all below it, in nanoseconds.
fn times(top: &Path) -> Vec<(PathBuf, [i64; 2])> {
    let mut all = below(top);
    all.insert(PathBuf::new(), top.metadata().expect("attributes"));
    let nanoseconds = |seconds: i64, rest: i64| seconds * 1_000_000_000 + rest;
    all.into_iter()
        .map(|(path, it)| (path, [nanoseconds(it.mtime(), it.mtime_nsec()), nanoseconds(it.ctime(), it.ctime_nsec())]))
        .collect()
}

/// Runs a script in which `daos` is the staged one.
fn daos(system: &System, script: &str) {
    let tool = crate::harness::stage().join("bin/daos");
    succeeds(
        system,
        &format!("set -o pipefail; daos() {{ '{}' \"$@\"; }}; {{ {script}; }} >/dev/null", tool.display()),
    );
}

/// What `look` makes of a container on a mount of its own, which is gone afterwards: a receive needs it closed.
fn mounted<T>(system: &System, cont: &str, look: impl FnOnce(&Path) -> T) -> T {
    let directory = system.dir().join(cont);
    std::fs::create_dir_all(&directory).expect("a directory");
    let mount = Mount::at(system, directory.clone(), &["dev", cont, "--disable-caching"]);
    let seen = look(&mount.path(""));
    drop(mount);
    // This also unmounts it in any mount namespace that was made meanwhile.
    std::fs::remove_dir(directory).expect("the mount point is removed");
    seen
}

/// Aim: after random changes, files and directories of a copy have the original's times, at present and in snapshots: also in an
/// encrypted container, in a copy of the copy, and when the copy is changed and sent back. What is changed in a copy has new times.
#[test]
fn times_are_those_of_the_original() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start(&["--engines", "3"]);
    let first = daos_seeds::seed();
    println!("SEED={first}");
    let properties = "rd_fac:1,rd_lvl:rank,encryption:aes-gcm256";
    daos(&system, &format!("daos cont create dev live --type POSIX --file-oclass EC_2P1G2 --properties {properties}"));
    let state = |top: &Path| (picture(top), times(top));
    let mut history = Vec::new();
    for (round, (from, to)) in (0..).zip([("live", "copy"), ("live", "copy"), ("copy", "live"), ("live", "copy")]) {
        history.push(mounted(&system, from, |top| {
            let before = times(top);
            (0..30).for_each(|step| _ = change(top, first * 1000 + round * 30 + step));
            let script = "mkdir -p same; touch -a same/{kept,f}; rm same/f; mkdir -p emptied; : >emptied/f; rm emptied/f; \
                echo x >cut; : >cut; echo x >set; touch -d @9 set";
            succeeds(&system, &format!("cd {from}; {script}; echo x >>log; mkdir .snap/{round}"));
            let log = |times: &[(PathBuf, [i64; 2])]| times.iter().find(|it| it.0 == Path::new("log")).map(|it| it.1);
            assert!(log(&times(top)) > log(&before), "a write to {from} shows");
            state(top)
        }));
        let base = round.checked_sub(1).map(|base| format!("--from-snap {base}")).unwrap_or_default();
        daos(&system, &format!("daos cont send dev {from} --snap {round} {base} | daos cont receive dev {to}"));
        assert_eq!(Some(&mounted(&system, to, state)), history.last(), "round {round}");
    }
    daos(&system, "daos cont send dev copy --snap 1 | daos cont receive dev third");
    assert_eq!(mounted(&system, "third", state), history[1]);
    mounted(&system, "copy", |top| {
        // The root of a snapshot has the snapshot's own times.
        for (round, (_, wanted)) in history.iter().enumerate() {
            assert_eq!(times(&top.join(format!(".snap/{round}")))[1..], wanted[1..], "snapshot {round}");
        }
    });
    daos(&system, "daos cont check dev copy; daos fs check dev copy --flags print,verify");
}

/// Aim: a stream with times, as it was first written, gives them to its files.
#[test]
fn stored_times_are_received() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let stream = tree().join("compat-tests/tests/system/backups/format-1.posix");
    daos(&system, &format!("daos cont receive dev copy --input '{}'", stream.display()));
    let found = mounted(&system, "copy", times);
    let found: Vec<_> = found.iter().map(|(path, times)| (path.to_str().expect("text"), *times)).collect();
    // As `stat` showed them in the source, behind this second.
    let wanted = [("", [405_179_904; 2]), ("d", [519_392_768; 2]), ("d/written", [412_126_720, 534_369_724])];
    let mut wanted = wanted.map(|(path, times)| (path, times.map(|it| 1_798_379_397_000_000_000 + it))).to_vec();
    wanted.insert(2, ("d/set", [1_000_000_000_000_000_000, 1_798_379_397_526_783_852]));
    assert_eq!(found, wanted);
}

/// Aim: files without data keep their times in a copy, also in a pool that isn't upgraded.
#[test]
fn emptied_files_of_an_old_pool() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    daos(
        &system,
        "dmg pool destroy dev --recursive --force; dmg pool create dev --scm-size 64M --properties global_version:4,rd_fac:0",
    );
    daos(&system, "daos cont create dev live --type POSIX");
    for (round, base) in ["", "--from-snap 0"].into_iter().enumerate() {
        let script =
            "cd live; touch never; echo x | dd of=far bs=1M seek=2 status=none; sleep 0.1; truncate -s 0 far never";
        let original = mounted(&system, "live", |top| {
            succeeds(&system, &format!("{script}; mkdir .snap/{round}"));
            times(top)
        });
        daos(&system, &format!("daos cont send dev live --snap {round} {base} | daos cont receive dev copy"));
        assert_eq!(mounted(&system, "copy", times), original, "round {round}");
    }
}
