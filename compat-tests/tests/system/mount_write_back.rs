//! Write-back of names and attributes: what other clients see, what a killed mount leaves, and what a late batch may do.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::{Stopped, System, kill};
use crate::tools::ask;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{Result, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

const WRITE_BACK: &[&str] = &["--enable-wb-cache"];
/// Explicit mtimes are below this.
const OLD_S: i64 = 1000;

#[derive(Clone, PartialEq, Debug)]
struct Entry {
    mode: u32,
    explicit_mtime: Option<i64>,
    /// `None`: a directory.
    contents: Option<String>,
}

type Tree = BTreeMap<PathBuf, Entry>;

fn read_tree(top: &Path) -> Tree {
    let mut tree = Tree::new();
    for entry in fs::read_dir(top).expect("a listing").map(|entry| entry.expect("an entry")) {
        let found = entry.metadata().expect("a stat");
        let name = PathBuf::from(entry.file_name());
        if found.is_dir() {
            tree.extend(read_tree(&entry.path()).into_iter().map(|(path, entry)| (name.join(path), entry)));
        }
        let contents = found.is_file().then(|| fs::read_to_string(entry.path()).expect("a read"));
        tree.insert(
            name,
            Entry {
                mode: found.mode() & 0o777,
                explicit_mtime: Some(found.mtime()).filter(|time| *time < OLD_S),
                contents,
            },
        );
    }
    tree
}

/// Makes random changes in a directory, and in a model of it.
struct Actor {
    top: PathBuf,
    random: StdRng,
    tree: Tree,
    /// The tree after each call since the last that had to be durable, that one included.
    history: Vec<Tree>,
}

impl Actor {
    fn new(top: PathBuf, seed: u64) -> Actor {
        println!("seed {seed}");
        fs::create_dir(&top).expect("a directory");
        Actor { top, random: StdRng::seed_from_u64(seed), tree: Tree::new(), history: vec![Tree::new()] }
    }

    /// Notes the outcome of a call that is about to be made.
    fn edit(&mut self, path: &Path, edit: impl FnOnce(&mut Entry)) {
        edit(self.tree.get_mut(path).expect("it exists"));
        self.history.push(self.tree.clone());
    }

    /// The same for one that adds or removes names.
    fn set_names<const N: usize>(&mut self, names: [(&Path, Option<Entry>); N]) {
        for (path, entry) in names {
            self.tree.remove(path);
            self.tree.extend(entry.map(|entry| (path.to_owned(), entry)));
            if let Some(parent) = path.parent().and_then(|parent| self.tree.get_mut(parent)) {
                parent.explicit_mtime = None;
            }
        }
        self.history.push(self.tree.clone());
    }

    fn any_name(&mut self) -> PathBuf {
        let directories = self.tree.iter().filter(|(_, entry)| entry.contents.is_none()).map(|(path, _)| path.clone());
        let directory = directories.chain([PathBuf::new()]).choose(&mut self.random).unwrap_or_default();
        directory.join(self.random.random_range(0..4).to_string())
    }

    fn step(&mut self) -> Result<()> {
        let path = self.any_name();
        let other = self.any_name();
        let is_directory = |path| self.tree.get(path).map(|entry| entry.contents.is_none());
        match (is_directory(&path), self.random.random_range(0..16)) {
            (_, 0) => File::open(&self.top)?.sync_all().map(|()| self.history = vec![self.tree.clone()]),
            (None, 1..4) => {
                self.set_names([(&path, Some(Entry { mode: 0o700, explicit_mtime: None, contents: None }))]);
                fs::DirBuilder::new().mode(0o700).create(self.top.join(path))
            }
            (None, _) => self.create(&path),
            (Some(false), 1..3) if is_directory(&other) != Some(true) && other != path => {
                self.set_names([(&other, self.tree.get(&path).cloned()), (&path, None)]);
                fs::rename(self.top.join(path), self.top.join(other))
            }
            (Some(_), 1..9) => self.change_attribute(&path, &File::open(self.top.join(&path))?),
            (Some(_), _) => self.remove(&path),
        }
    }

    fn create(&mut self, path: &Path) -> Result<()> {
        self.set_names([(path, Some(Entry { mode: 0o600, explicit_mtime: None, contents: Some(String::new()) }))]);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(self.top.join(path))?;
        let mut last_write = self.history.len() - 1;
        for _ in 0..self.random.random_range(0..5) {
            if self.random.random() {
                self.change_attribute(path, &file)?;
                continue;
            }
            let text = self.random.random::<u32>().to_string();
            last_write = self.history.len();
            self.edit(path, |entry| {
                entry.explicit_mtime = None;
                entry.contents.get_or_insert_default().push_str(&text);
            });
            file.write_all(text.as_bytes())?;
        }
        close(file).map(|()| _ = self.history.drain(..last_write))
    }

    fn change_attribute(&mut self, path: &Path, file: &File) -> Result<()> {
        let number = self.random.random_range(0..0o100);
        if self.random.random() {
            self.edit(path, |entry| entry.mode = 0o700 | number);
            return file.set_permissions(Permissions::from_mode(0o700 | number));
        }
        self.edit(path, |entry| entry.explicit_mtime = Some(number.into()));
        file.set_modified(UNIX_EPOCH + Duration::from_secs(number.into()))
    }

    fn remove(&mut self, top: &Path) -> Result<()> {
        for (path, entry) in self.tree.clone().into_iter().rev().filter(|(path, _)| path.starts_with(top)) {
            self.set_names([(&path, None)]);
            let remove = if entry.contents.is_some() { fs::remove_file } else { fs::remove_dir };
            remove(self.top.join(path))?;
        }
        Ok(())
    }
}

fn close(file: File) -> Result<()> {
    // SAFETY: the descriptor is ours, and isn't used again.
    let failed = unsafe { libc::close(std::os::fd::IntoRawFd::into_raw_fd(file)) } != 0;
    if failed { Err(std::io::Error::last_os_error()) } else { Ok(()) }
}

/// Aim: the mount itself and another one see each change once its call has returned, also while several programs share batches.
#[test]
fn deferred_changes_are_seen() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mounts = [Mount::new(&system, "own", WRITE_BACK), Mount::new(&system, "other", &[])];
    let play = |seed: u64| {
        let mut actor = Actor::new(mounts[0].path(&seed.to_string()), seed);
        for mount in [0, 0, 1] {
            (0..30).try_for_each(|_| actor.step()).expect("a change");
            assert_eq!(read_tree(&mounts[mount].path(&seed.to_string())), actor.tree, "seed {seed}, mount {mount}");
        }
    };
    (0..daos_seeds::short_or_long(8, 500)).for_each(play);
    std::thread::scope(|scope| (1000..1004).for_each(|seed| _ = scope.spawn(move || play(seed))));
}

/// Aim: a killed mount leaves a prefix of its changes, with all that was synced and the contents of each closed file.
#[test]
fn a_killed_mount_leaves_a_prefix() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let victims = Vec::from_iter((0..daos_seeds::short_or_long(12, 300)).map(|seed| {
        let name = format!("killed-{seed}-");
        let mount = Mount::new(&system, &name, WRITE_BACK);
        let process = mount.process();
        let mut actor = Actor::new(mount.path(&name), seed);
        (0..30).try_for_each(|_| actor.step()).expect("a change");
        let delay = Duration::from_micros(actor.random.random_range(0..50_000));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(delay);
                kill(process);
            });
            while actor.step().is_ok() {}
        });
        (name, actor.history)
    }));
    let mount = Mount::new(&system, "survivor", &[]);
    for (name, history) in victims {
        let found = read_tree(&mount.path(&name));
        assert!(history.contains(&found), "{name}: {found:?} is none of {history:?}");
    }
}

/// Aim: a batch that comes after the end of its lease neither replaces nor removes another client's file, and its programs hear of that.
#[test]
fn a_late_batch_spares_the_files_of_others() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let other = Mount::new(&system, "other", &[]);
    // On a busy host, the batch may be committed before the mount is stopped.
    let was_late = (0..30).any(|attempt| {
        let name = format!("late-{attempt}-");
        let mount = Mount::new(&system, &name, WRITE_BACK);
        let process = mount.process();
        let [ours, theirs] = [&mount, &other].map(|mount| mount.path(&name));
        fs::create_dir(&ours).expect("a directory");
        ["replaced", "rewritten", "untouched", "last"]
            .iter()
            .try_for_each(|name| fs::write(ours.join(name), "old"))
            .expect("files");
        ["replaced", "rewritten", "untouched"]
            .iter()
            .try_for_each(|name| fs::remove_file(ours.join(name)))
            .expect("unlinks");
        let mut file = File::create_new(ours.join("new")).expect("a file");
        file.write_all(b"ours").expect("a write");
        let stopped = Stopped::new(process);
        if fs::remove_file(theirs.join("replaced")).is_err() {
            return false;
        }
        ["replaced", "rewritten", "new"]
            .iter()
            .try_for_each(|name| fs::write(theirs.join(name), "theirs"))
            .expect("files");
        drop(stopped);
        let locked = file.lock();
        assert_eq!(file.metadata().err().and_then(|error| error.raw_os_error()), Some(libc::ESTALE));
        let sync_directory = || File::open(&ours)?.sync_all();
        for outcome in [locked, file.write_all(b"more"), file.sync_all(), close(file), sync_directory()] {
            assert_eq!(outcome.map_err(|error| error.raw_os_error()), Err(Some(libc::EIO)));
        }
        let contents =
            ["replaced", "rewritten", "new", "untouched"].map(|name| fs::read_to_string(ours.join(name)).ok());
        assert_eq!(contents, [Some("theirs".into()), Some("theirs".into()), Some("theirs".into()), None]);
        true
    });
    assert!(was_late);
}

/// Aim: a directory shows a new mtime at once, and `rmdir` counts the files that are deferred and those that stay.
/// The mtime needn't grow: it is from the client's clock until the commit, and then from an engine's.
#[test]
fn directories_know_of_deferred_changes() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", WRITE_BACK);
    let top = mount.path("top");
    fs::create_dir(&top).expect("a directory");
    let mtime = || fs::metadata(&top).and_then(|found| found.modified()).expect("a stat");
    let rmdir = || fs::remove_dir(&top).map_err(|error| error.raw_os_error());
    for name in ["a", "b", "c"] {
        let before = mtime();
        let _open = File::create_new(top.join(name)).expect("a file");
        assert_ne!(mtime(), before);
        assert_eq!(rmdir(), Err(Some(libc::ENOTEMPTY)));
    }
    for name in ["a", "b", "c"] {
        let before = mtime();
        fs::remove_file(top.join(name)).expect("an unlink");
        assert_ne!(mtime(), before);
        assert_eq!(rmdir(), if name == "c" { Ok(()) } else { Err(Some(libc::ENOTEMPTY)) });
    }
}

/// Aim: at the quota, each new file is whole or its writer gets EDQUOT by the close. One that isn't whole replaces no other.
#[test]
fn new_files_report_the_quota() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "64M"]);
    ask(&system, "daos", &["container", "set-prop", "dev", "dev", "quota_bytes:4MiB"]);
    let mount = Mount::new(&system, "mount", WRITE_BACK);
    fs::create_dir(mount.path("top")).expect("a directory");
    let outcome = (0..1000).try_for_each(|number| {
        let path = mount.path(&format!("top/{number}"));
        let mut file = File::create_new(&path)?;
        file.write_all(&[7; 30_000])?;
        let last = mount.path(&format!("top/{number}.whole"));
        if fs::rename(path, &last).is_ok() {
            assert_eq!(fs::metadata(last).expect("a stat").len(), 30_000);
        }
        close(file)
    });
    assert_eq!(outcome.map_err(|error| error.raw_os_error()), Err(Some(libc::EDQUOT)));
    fs::remove_dir_all(mount.path("top")).expect("a removal");
}

/// Aim: the close of a copy of a descriptor, as by a child process, leaves the error of a write for the writer's fsync.
#[test]
fn a_close_does_not_hide_an_error() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "64M"]);
    ask(&system, "daos", &["container", "set-prop", "dev", "dev", "quota_bytes:4MiB"]);
    let mount = Mount::new(&system, "mount", WRITE_BACK);
    let mut file = File::create_new(mount.path("file")).expect("a file");
    let outcome = (1..1000).try_for_each(|writes| {
        file.write_all(&[7; 64 << 10])?;
        drop(file.try_clone()?);
        file.sync_all().map(|()| assert_eq!(file.metadata().expect("a stat").len(), writes * (64 << 10)))
    });
    assert_eq!(outcome.map_err(|error| error.raw_os_error()), Err(Some(libc::EDQUOT)));
}

/// Aim: fsync tells of lost data even if a write has failed for it. The program may have seen only a short count.
#[test]
fn a_failed_write_does_not_hide_an_error() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "64M"]);
    ask(&system, "daos", &["container", "set-prop", "dev", "dev", "quota_bytes:4MiB"]);
    let mount = Mount::new(&system, "mount", WRITE_BACK);
    let mut file = File::create_new(mount.path("file")).expect("a file");
    let mut accepted = 0;
    // Each stat sends the write before it, so nothing else is left to fail at the fsync.
    while let Ok(bytes) = file.write(&[7; 64 << 10]) {
        accepted += bytes;
        file.metadata().expect("a stat");
    }
    let synced = file.sync_all().map_err(|error| error.raw_os_error());
    let stored = fs::read(Mount::new(&system, "other", &[]).path("file")).expect("a read").len();
    assert_eq!(synced, if stored == accepted { Ok(()) } else { Err(Some(libc::EDQUOT)) });
    close(file).expect("an fsync tells it for good");
}

/// Aim: a log that has lost writes can be rotated at the second attempt while its writers keep it open, and the close still tells.
#[test]
fn a_file_with_lost_writes_can_be_rotated() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1", "--size", "64M"]);
    ask(&system, "daos", &["container", "set-prop", "dev", "dev", "quota_bytes:4MiB"]);
    let mount = Mount::new(&system, "mount", WRITE_BACK);
    let mut file = File::create_new(mount.path("log")).expect("a file");
    let mut other = File::options().write(true).open(mount.path("log")).expect("a second descriptor");
    while file.write(&[7; 64 << 10]).is_ok() {
        file.metadata().expect("a stat");
    }
    ask(&system, "daos", &["container", "set-prop", "dev", "dev", "quota_bytes:32MiB"]);
    let rotate = || fs::rename(mount.path("log"), mount.path("log.1")).map_err(|error| error.raw_os_error());
    let other_has_failed = other.write(b"x").is_err();
    // A write that wasn't gathered has lost nothing.
    let first = rotate();
    assert_eq!(first.is_err(), other_has_failed);
    if first.is_err() {
        assert_eq!((first, rotate()), (Err(Some(libc::EDQUOT)), Ok(())));
    }
    assert_eq!(close(file).map_err(|error| error.raw_os_error()), first);
}

/// Aim: a descriptor with `O_PATH` shows the last size of a removed file, with and without write-back.
#[test]
fn a_removed_file_keeps_its_size() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    for mount in [Mount::new(&system, "plain", &[]), Mount::new(&system, "deferring", WRITE_BACK)] {
        fs::write(mount.path("file"), "old").expect("a file");
        let path = File::options().read(true).custom_flags(libc::O_PATH).open(mount.path("file")).expect("an open");
        fs::remove_file(mount.path("file")).expect("an unlink");
        assert_eq!(path.metadata().map(|found| (found.len(), found.nlink())).expect("a stat"), (3, 0));
    }
}
