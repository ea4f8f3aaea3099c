//! Calls without locks on a file that another mount keeps extending, truncating, replacing or removing.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::System;
use crate::snap_directory::succeeds;
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// Aim: past the kernel's pages, a file that another mount empties and writes all the time has no zeros.
#[test]
fn a_rewritten_file_has_no_holes() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1"]);
    succeeds(
        &system,
        "mkdir a b; daos container create dev coded --type POSIX --file-oclass EC_2P1G1 --properties rd_lvl:rank >/dev/null",
    );
    let [here, there] =
        ["a", "b"].map(|name| Mount::at(&system, system.path(name), &["dev", "coded", "--disable-caching"]));
    let writer = File::create(there.path("file")).expect("a file");
    let reader = File::open(here.path("file")).expect("open");
    let rewrite = |_| writer.set_len(0).and_then(|()| writer.write_all_at(&[1; 70_000], 0));
    std::thread::scope(|scope| {
        let rewriter = scope.spawn(|| (0..300).try_for_each(rewrite).expect("written"));
        let mut buffer = [1; 1000];
        while !rewriter.is_finished() {
            let bytes = reader.read_at(&mut buffer, 0).expect("read");
            assert!(!buffer[..bytes].contains(&0));
        }
    });
}

/// Aim: the same for reads that span chunks, whose fetches meet different versions.
#[test]
fn reads_of_several_chunks_beside_truncations() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "4"]);
    succeeds(&system, "mkdir a b; daos container create dev fine --type POSIX --chunk-size 4096 >/dev/null");
    let [here, there] =
        ["a", "b"].map(|name| Mount::at(&system, system.path(name), &["dev", "fine", "--disable-caching"]));
    // An append is one transaction, so the file never has a hole.
    let mut writer = File::options().create(true).append(true).open(there.path("file")).expect("a file");
    let reader = File::open(here.path("file")).expect("open");
    let rewrite = |_| writer.set_len(0).and_then(|()| writer.write_all(&[1; 70_000]));
    std::thread::scope(|scope| {
        let rewriter = scope.spawn(|| (0..200).try_for_each(rewrite).expect("written"));
        let mut buffer = [1; 30_000];
        while !rewriter.is_finished() {
            let bytes = reader.read_at(&mut buffer, 5000).expect("read");
            assert!(!buffer[..bytes].contains(&0));
        }
    });
}

/// Aim: readahead behind the end of a file that another mount has just emptied gives its old bytes or none, and the next read none.
#[test]
fn readahead_beside_a_truncation() {
    if !there_is_fuse() {
        return;
    }
    const BYTES: usize = 4 << 20;
    let system = System::start_in_memory(&["--targets", "1"]);
    let [here, there] = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    for round in 0..30 {
        let name = &format!("file{round}");
        fs::write(there.path(name), vec![1; BYTES]).expect("written");
        let reader = File::open(here.path(name)).expect("open");
        File::create(there.path(name)).expect("emptied");
        rustix::fs::fadvise(&reader, 0, None, rustix::fs::Advice::WillNeed).expect("advised");
        let copy = File::create(system.path("copy")).expect("a file");
        rustix::fs::sendfile(&copy, &reader, Some(&mut 0), BYTES).expect("copied");
        assert!(!fs::read(system.path("copy")).expect("read").contains(&0), "round {round}");
        assert_eq!(reader.read_at(&mut [0; 9], 0).expect("read"), 0, "round {round}");
    }
}

/// Aim: with timed caching, `O_CREAT` succeeds on a name that other mounts make and remove all the time.
#[test]
fn creating_what_others_remove() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    succeeds(&system, "daos container set-attr dev dev dfuse-dentry-time:60 >/dev/null");
    let mounts = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    std::thread::scope(|scope| {
        for path in mounts.iter().chain(&mounts).map(|mount| mount.path("file")) {
            scope.spawn(move || {
                for round in 0..300 {
                    File::options().create(true).write(true).truncate(round % 2 == 0).open(&path).expect("open");
                    let removed = fs::remove_file(&path).map_err(|error| error.kind());
                    assert!(matches!(removed, Ok(()) | Err(ErrorKind::NotFound)), "{removed:?}");
                }
            });
        }
    });
}

/// Aim: a file that always has a name can be linked, and has a link count, while other threads remove its other names.
#[test]
fn linking_beside_unlinks() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let mount = Mount::new(&system, "mount", &[]);
    let kept = &mount.path("kept");
    fs::write(kept, "x").expect("a file");
    std::thread::scope(|scope| {
        let linkers = ["a", "b"].map(|name| {
            fs::create_dir(mount.path(name)).expect("a directory");
            let (link, other) = (mount.path(name).join("link"), mount.path(name).join("other"));
            scope.spawn(move || {
                for round in 0..500 {
                    fs::hard_link(kept, &link).expect("linked");
                    if round % 8 == 0 {
                        fs::write(&other, "").and_then(|()| fs::rename(&other, &link)).expect("replaced");
                    }
                    fs::remove_file(&link).expect("removed");
                }
            })
        });
        while !linkers.iter().all(|linker| linker.is_finished()) {
            let links = fs::metadata(kept).expect("stat").nlink();
            assert!((1..=3).contains(&links), "{links} links");
            std::thread::sleep(Duration::from_millis(1));
        }
    });
    assert_eq!(fs::metadata(kept).expect("stat").nlink(), 1);
}

/// Aim: an open beside the removal or replacement of its file on the same mount finds nothing, or gives a descriptor that can be written.
#[test]
fn opening_what_the_mount_removes() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let options: [&[&str]; 3] = [&[], &["--disable-caching"], &["--enable-wb-cache"]];
    for (index, options) in options.into_iter().enumerate() {
        let mount = Mount::new(&system, &format!("mount{index}"), options);
        let (path, is_over) = (mount.path("file"), AtomicBool::new(false));
        std::thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) {
                        match File::options().read(true).write(true).open(&path) {
                            Err(error) if error.kind() == ErrorKind::NotFound => {
                                std::thread::sleep(Duration::from_millis(1))
                            }
                            opened => opened.expect("open").write_all(b"y").expect("written"),
                        }
                    }
                });
            }
            let removed = (0..200).try_for_each(|round| {
                fs::write(mount.path("new"), "x")?;
                fs::rename(mount.path("new"), &path)?;
                if round % 2 == 0 { fs::remove_file(&path) } else { Ok(()) }
            });
            is_over.store(true, Ordering::Relaxed);
            removed.expect("replaced and removed");
        });
    }
}

/// Aim: a rename succeeds or finds no source, while another mount keeps replacing and removing both names.
#[test]
fn renaming_what_others_replace() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let [here, there] = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    let names = ["a", "b"];
    std::thread::scope(|scope| {
        let replacer = scope.spawn(|| {
            for round in 0..1000 {
                fs::write(there.path("new"), "").expect("a file");
                fs::rename(there.path("new"), there.path(names[round / 3 % 2])).expect("replaced");
            }
        });
        for round in (0..).take_while(|_| !replacer.is_finished()) {
            let renamed = fs::rename(here.path(names[round % 2]), here.path(names[1 - round % 2]));
            assert!(
                matches!(renamed.as_ref().map_err(|it| it.kind()), Ok(()) | Err(ErrorKind::NotFound)),
                "{renamed:?}"
            );
        }
    });
}

/// Aim: a mount that appends without a pause doesn't keep another from it, in a head, the first chunk and later ones.
#[test]
fn appends_take_turns() {
    if !there_is_fuse() {
        return;
    }
    const RARE: usize = 30;
    let system = System::start_in_memory(&["--targets", "2"]);
    let mounts = ["here", "there"].map(|name| Mount::new(&system, name, &[]));
    for size in [0, 100_000, 3_000_000] {
        let name = &format!("file{size}");
        fs::write(mounts[0].path(name), vec![b'-'; size]).expect("written");
        let [mut steady, mut rare] =
            mounts.each_ref().map(|mount| File::options().append(true).open(mount.path(name)).expect("open"));
        let count = AtomicUsize::new(0);
        let mut passed_by = std::thread::scope(|scope| {
            let append = |_| {
                std::thread::sleep(Duration::from_millis(20));
                let before = count.load(Ordering::Relaxed);
                rare.write_all(b"r").expect("appended");
                count.load(Ordering::Relaxed) - before
            };
            let other = scope.spawn(|| (0..RARE).map(append).collect::<Vec<_>>());
            while !other.is_finished() {
                steady.write_all(b"s").expect("appended");
                count.fetch_add(1, Ordering::Relaxed);
            }
            other.join().expect("its appends")
        });
        passed_by.sort_unstable();
        assert!(passed_by[RARE * 4 / 5] <= 20, "appends that passed one, behind {size} bytes: {passed_by:?}");
        assert_eq!(fs::read(mounts[1].path(name)).expect("read").len(), size + RARE + count.into_inner());
    }
}

/// Aim: a file that is replaced all the time reads whole on another mount, while the replacing one keeps the old files as orphans.
#[test]
fn readers_of_a_replaced_file() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1"]);
    let [here, there] = replicated_mounts(&system, "--thread-count=8");
    let replace = |_| {
        let _old = File::open(there.path("file"));
        fs::write(there.path("new"), "text").and_then(|()| fs::rename(there.path("new"), there.path("file")))
    };
    replace(0).expect("a file");
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    assert_eq!(fs::read(here.path("file")).expect("read"), b"text");
                }
            });
        }
        let replaced = (0..150).try_for_each(replace);
        is_over.store(true, Ordering::Relaxed);
        replaced.expect("replaced");
    });
}

/// Aim: a reader that follows a writer finds no hole where a write crosses into the next chunk.
#[test]
fn following_writes_across_chunks() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1", "--size", "512M"]);
    let [here, there] = replicated_mounts(&system, "--disable-caching");
    let mut writer = File::create(there.path("file")).expect("a file");
    let mut reader = File::open(here.path("file")).expect("open");
    let data = vec![1; 900_000];
    let write = |_| writer.write_all(&data).map(|()| std::thread::sleep(Duration::from_millis(50)));
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| (0..60).try_for_each(write).expect("written"));
        let mut buffer = vec![1; 1 << 20];
        while !writing.is_finished() {
            let bytes = reader.read(&mut buffer).expect("read");
            assert!(!buffer[..bytes].contains(&0));
        }
    });
}

/// Two mounts of a new container with a redundancy factor of 1.
fn replicated_mounts(system: &System, option: &str) -> [Mount; 2] {
    succeeds(
        system,
        "mkdir a b; daos container create dev rp --type POSIX --properties rd_fac:1,rd_lvl:rank >/dev/null",
    );
    ["a", "b"].map(|name| Mount::at(system, system.path(name), &["dev", "rp", option]))
}

/// Aim: a reader that follows small writes finds no hole in a compressed container, where a size takes two requests.
#[test]
fn following_a_compressed_file() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "2"]);
    succeeds(&system, "mkdir a b; daos container create dev lz --type POSIX --properties compression:lz4 >/dev/null");
    let [here, there] =
        ["a", "b"].map(|name| Mount::at(&system, system.path(name), &["dev", "lz", "--disable-caching"]));
    let mut writer = File::create(there.path("file")).expect("a file");
    let mut reader = File::open(here.path("file")).expect("open");
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| (0..1000).try_for_each(|_| writer.write_all(&[1; 40])).expect("written"));
        let mut buffer = [1; 9000];
        while !writing.is_finished() {
            let bytes = reader.read(&mut buffer).expect("read");
            assert!(!buffer[..bytes].contains(&0));
        }
    });
}
