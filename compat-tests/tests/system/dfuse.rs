//! Containers mounted by dfuse: what POSIX programs rely on, through one mount and between two.
//!
//! Where the machine has no /dev/fuse these tests say so, and fail under `CI=true`.

use crate::harness::{System, cannot_run, is_root, kill, processes, text};
use daos_launcher::unmount;
pub use daos_launcher::waiting::wait_until;
use std::ffi::CString;
use std::fs::{self, File, TryLockError};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A mount of the system's container; unmounted when this drops.
pub struct Mount {
    folder: PathBuf,
}

impl Mount {
    /// Mounts it at `name` in the system's folder.
    pub fn new(system: &System, name: &str, options: &[&str]) -> Mount {
        let folder = system.dir().join(name);
        fs::create_dir(&folder).expect("a folder");
        let (pool, cont) = (&system.environment["DAOS_POOL"], &system.environment["DAOS_CONT"]);
        Mount::at(system, folder, &[&[pool.as_str(), cont], options].concat())
    }

    /// Mounts what the arguments say on a directory.
    pub fn at(system: &System, folder: PathBuf, arguments: &[&str]) -> Mount {
        Mount::by(&mut system.command(crate::harness::stage().join("bin/dfuse")), folder, arguments)
    }

    /// As [`Mount::at`], with a log that a failing test prints.
    pub fn logging(system: &System, name: &str, arguments: &[&str]) -> Mount {
        let mut command = system.command(crate::harness::stage().join("bin/dfuse"));
        Mount::by(command.env("D_LOG_FILE", system.path(&format!("mount-{name}.log"))), system.path(name), arguments)
    }

    fn by(command: &mut std::process::Command, folder: PathBuf, arguments: &[&str]) -> Mount {
        let output = command.arg(&folder).args(arguments).output().expect("dfuse runs");
        assert!(output.status.success(), "dfuse: {}", text(&output.stderr));
        Mount { folder }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// The process that serves it.
    pub fn process(&self) -> i32 {
        let found = processes("dfuse", &self.folder.to_string_lossy());
        assert_eq!(found.len(), 1, "one dfuse serves {}", self.folder.display());
        found[0]
    }

    /// Unmounts it, and waits until its process has ended.
    pub fn end(self) {
        let process = self.process();
        drop(self);
        wait_until("the end of dfuse", || fs::read_link(format!("/proc/{process}/exe")).is_err());
    }

    fn is_mounted(&self) -> bool {
        let mounts = fs::read_to_string("/proc/self/mounts").expect("/proc/self/mounts");
        mounts.contains(&*self.folder.to_string_lossy())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        unmount(&self.folder);
    }
}

fn c_path(path: &Path) -> CString {
    CString::new(path.as_os_str().as_bytes()).expect("no NUL")
}

/// Whether this machine can mount; says so if not.
pub fn there_is_fuse() -> bool {
    let device = File::options().read(true).write(true).open("/dev/fuse");
    device.inspect_err(|error| cannot_run(&format!("/dev/fuse: {error}"))).is_ok()
}

/// Whether this test can mount for all users, and act as them; says so if not.
pub fn there_is_multi_user_fuse() -> bool {
    there_is_fuse() && is_root("only root mounts for other users")
}

/// Gives this thread and its children mounts of their own, which end with them; says so if that can't be.
pub fn there_are_private_mounts() -> bool {
    let entered = daos_launcher::enter_mount_namespace();
    entered.inspect_err(|error| cannot_run(&format!("no mount namespace: {error}"))).is_ok() && there_is_fuse()
}

/// The errno of a failed system call that returned `rc`; 0 if it did not fail.
pub fn errno(rc: i32) -> i32 {
    if rc == 0 { 0 } else { std::io::Error::last_os_error().raw_os_error().unwrap_or(0) }
}

fn rename(from: &Path, to: &Path, flags: u32) -> i32 {
    let (from, to) = (c_path(from), c_path(to));
    // SAFETY: both texts are live.
    errno(unsafe { libc::renameat2(libc::AT_FDCWD, from.as_ptr(), libc::AT_FDCWD, to.as_ptr(), flags) })
}

/// Takes (`F_WRLCK`, `F_RDLCK`) or gives back (`F_UNLCK`) a range of bytes; the errno.
fn lock_range(file: &File, kind: i32, start: i64, length: i64) -> i32 {
    // SAFETY: plain data whose zero value is valid.
    let mut range: libc::flock = unsafe { std::mem::zeroed() };
    (range.l_type, range.l_whence, range.l_start, range.l_len) = (kind as i16, libc::SEEK_SET as i16, start, length);
    // SAFETY: the file is open and the range live.
    errno(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLK, &range) })
}

/// Aim: what programs expect of a file system and few network file systems give: a removed file lives while it is open,
/// renames know their flags, holes keep the size, large folders list whole while they are emptied.
#[test]
fn mounts_are_file_systems() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let system = System::start(&[]);
    let mount = Mount::new(&system, "one", &["--multi-user"]);
    let (a, b) = (mount.path("a"), mount.path("b"));
    fs::write(&a, "first").expect("written");
    fs::write(&b, "second").expect("written");
    assert_eq!(rename(&a, &b, libc::RENAME_NOREPLACE), libc::EEXIST);
    assert_eq!(rename(&a, &b, libc::RENAME_EXCHANGE), 0);
    assert_eq!((fs::read(&a).expect("read"), fs::read(&b).expect("read")), (b"second".to_vec(), b"first".to_vec()));

    let mut open = File::options().read(true).write(true).open(&a).expect("open");
    assert_eq!(rename(&b, &a, 0), 0);
    assert_eq!(fs::read(&a).expect("read"), b"first");
    open.seek(SeekFrom::End(0)).expect("seek");
    open.write_all(b" life").expect("written");
    let mut rest = String::new();
    open.rewind().expect("rewind");
    open.read_to_string(&mut rest).expect("read");
    assert_eq!((rest.as_str(), open.metadata().expect("stat").nlink()), ("second life", 0));
    drop(open);

    let sparse = File::options().read(true).write(true).create(true).truncate(true).open(mount.path("sparse"));
    let sparse = sparse.expect("made");
    sparse.write_all_at(&[7; 3 << 20], 0).expect("written");
    let punch = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
    // SAFETY: the file is open.
    assert_eq!(errno(unsafe { libc::fallocate(sparse.as_raw_fd(), punch, 1 << 20, 5 << 20) }), 0);
    let mut bytes = vec![1; 3 << 20];
    sparse.read_exact_at(&mut bytes, 0).expect("the file keeps its size");
    assert!(bytes[..1 << 20].iter().all(|byte| *byte == 7) && bytes[1 << 20..].iter().all(|byte| *byte == 0));

    fs::hard_link(&a, mount.path("a2")).expect("linked");
    assert_eq!(fs::metadata(&a).expect("stat").nlink(), 2);
    fs::remove_file(&a).expect("removed");
    assert_eq!(fs::read(mount.path("a2")).expect("read"), b"first");

    let folder = mount.path("folder");
    fs::create_dir(&folder).expect("made");
    let names = 300;
    for number in 0..names {
        File::create(folder.join(format!("file-{number}"))).expect("made");
    }
    assert_eq!(fs::read_dir(&folder).expect("listed").count(), names);
    for entry in fs::read_dir(&folder).expect("listed") {
        fs::remove_file(entry.expect("an entry").path()).expect("removed");
    }
    fs::remove_dir(&folder).expect("all are gone");
}

/// Aim: each of two mounts sees at once what the other does, and appends of both stand whole. The second mount point names
/// its container by itself.
#[test]
fn two_mounts_agree() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start(&[]);
    let one = Mount::new(&system, "one", &["--disable-caching"]);
    let folder = system.dir().join("two");
    let (pool, cont) = (&system.environment["DAOS_POOL"], &system.environment["DAOS_CONT"]);
    let linked = system.tool("daos", &["container", "link", pool, cont, "--path", &folder.to_string_lossy()]);
    assert!(linked.status.success(), "{}", text(&linked.stderr));
    let two = Mount::at(&system, folder, &["--disable-caching"]);
    fs::write(one.path("file"), "1").expect("written");
    assert_eq!(fs::read(two.path("file")).expect("read"), b"1");
    fs::write(two.path("file"), "22").expect("written");
    assert_eq!(fs::read(one.path("file")).expect("read"), b"22");
    fs::rename(two.path("file"), two.path("renamed")).expect("renamed");
    assert!(!one.path("file").exists() && one.path("renamed").exists());

    let lines = 50;
    std::thread::scope(|scope| {
        for (mount, letter) in [(&one, "a"), (&two, "b")] {
            scope.spawn(move || {
                let mut log = File::options().append(true).create(true).open(mount.path("log")).expect("open");
                for _ in 0..lines {
                    log.write_all(format!("{}\n", letter.repeat(99)).as_bytes()).expect("appended");
                }
            });
        }
    });
    let log = fs::read_to_string(one.path("log")).expect("read");
    let whole = |letter: &str| log.lines().filter(|line| *line == letter.repeat(99)).count();
    assert_eq!((log.lines().count(), whole("a"), whole("b")), (2 * lines, lines, lines));
}

/// Aim: locks hold between mounts, for files and for ranges; who waits gets them when they are given back, and when their
/// holder is killed.
#[test]
fn locks_hold_between_mounts() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start(&[]);
    let one = Mount::new(&system, "one", &[]);
    let two = Mount::new(&system, "two", &[]);
    fs::write(one.path("file"), "x").expect("written");
    let open = |mount: &Mount| File::options().read(true).write(true).open(mount.path("file")).expect("open");
    let (first, second) = (open(&one), open(&two));

    assert_eq!(lock_range(&first, libc::F_WRLCK, 0, 10), 0);
    assert_eq!(lock_range(&second, libc::F_RDLCK, 5, 10), libc::EAGAIN);
    assert_eq!(lock_range(&second, libc::F_WRLCK, 10, 0), 0);
    assert_eq!(lock_range(&first, libc::F_UNLCK, 5, 5), 0);
    assert_eq!(lock_range(&second, libc::F_RDLCK, 5, 10), 0);
    // Closing any descriptor of a file gives back the process's ranges.
    drop(open(&two));
    drop(open(&one));

    first.lock().expect("locked");
    assert!(matches!(second.try_lock(), Err(TryLockError::WouldBlock)));
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| second.lock().expect("locked in the end"));
        std::thread::sleep(Duration::from_millis(50));
        assert!(!waiting.is_finished());
        first.unlock().expect("unlocked");
        waiting.join().expect("the waiting thread got it");
    });
    second.unlock().expect("unlocked");

    first.lock().expect("locked");
    kill(one.process());
    second.lock().expect("a killed holder's lock comes free");
}

/// Aim: a mount ends by SIGTERM and by umount, and leaves no process; what can't be mounted is told with its remedy.
#[test]
fn mounts_end() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start(&[]);
    for (name, by_signal) in [("signal", true), ("umount", false)] {
        let mount = Mount::new(&system, name, &[]);
        fs::File::options().mode(0o600).write(true).create(true).truncate(true).open(mount.path("x")).expect("made");
        let process = mount.process();
        if by_signal {
            // SAFETY: a plain system call.
            unsafe { libc::kill(process, libc::SIGTERM) };
        } else {
            assert!(system.command("umount").arg(&mount.folder).status().expect("umount runs").success());
        }
        wait_until("the end of dfuse", || !Path::new(&format!("/proc/{process}/exe")).exists());
        assert!(!mount.is_mounted());
    }
    let dfuse = |arguments: &[&str]| {
        let output = system.tool("dfuse", arguments);
        assert!(!output.status.success(), "dfuse {arguments:?} fails");
        text(&output.stderr)
    };
    let (pool, place) = (&system.environment["DAOS_POOL"], system.dir().to_string_lossy().into_owned());
    assert!(dfuse(&[&place]).contains("socket of daos_agent"));
    let place = format!("{place}/signal");
    assert!(dfuse(&[&place, pool, "nowhere"]).contains("nowhere"));
    assert!(dfuse(&["/nowhere", pool, "x"]).contains("/nowhere"));
    assert!(dfuse(&[&place, "--path", &place]).contains("container link"));
}

/// Aim: `daos filesystem query` tells what a mount has in memory, and `evict` has it forget a file until that is used again.
#[test]
fn memory_is_told_and_given_up() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start(&["--data-size", "0"]);
    let mount = Mount::new(&system, "one", &[]);
    let (folder, file) = (mount.path("folder"), mount.path("folder/file"));
    fs::create_dir(&folder).expect("a folder");
    fs::write(&file, "still here").expect("a file");
    let inode = fs::metadata(&file).expect("a file").ino().to_string();
    let path = mount.folder.display().to_string();
    let usage = || crate::tools::ask(&system, "daos", &["filesystem", "query", &path, "--inode", &inode]);
    let before = usage();
    assert_eq!((&before["resident"], &before["inodes"], &before["containers"]), (&true.into(), &3.into(), &1.into()));
    let open = File::open(&file).expect("the file");
    assert_eq!(usage()["open_files"], 2, "the file, and the folder that is asked");
    drop(open);
    for evicted in [&file, &folder, &mount.folder] {
        fs::metadata(&file).expect("a file");
        crate::tools::ask(&system, "daos", &["filesystem", "evict", &evicted.display().to_string()]);
        wait_until("the file is forgotten", || usage()["resident"] == false);
        assert_eq!(fs::read_to_string(&file).expect("a file"), "still here");
    }
    crate::tools::refused(&system, "daos", &["filesystem", "query", "/tmp"], -1003);
}

/// Aim: a listing goes on behind names that another mount has removed since they were listed, with attributes and without.
#[test]
fn listings_pass_over_what_is_gone() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start(&["--data-size", "0"]);
    let (one, other) = (Mount::new(&system, "one", &[]), Mount::new(&system, "other", &[]));
    for folder in ["names", "attributes"] {
        fs::create_dir(other.path(folder)).expect("a folder");
        (0..200).for_each(|number| drop(File::create(other.path(&format!("{folder}/{number}"))).expect("a file")));
        let all: Vec<_> = fs::read_dir(other.path(folder)).expect("a folder").flatten().collect();
        // Room for a few names: the rest of dfuse's first batch waits there.
        let mut room = [std::mem::MaybeUninit::uninit(); 256];
        let mut listing = rustix::fs::RawDir::new(File::open(one.path(folder)).expect("a folder"), &mut room);
        listing.next().expect("a name").expect("it is listed");
        all[1..150].iter().for_each(|entry| fs::remove_file(entry.path()).expect("it goes"));
        let mut listed = Vec::new();
        while let Some(entry) = listing.next() {
            listed.push(entry.expect("it is listed").file_name().to_bytes().to_vec());
            if folder == "attributes" {
                // The kernel asks for attributes as long as names of the folder are looked up.
                let name = one.path(&format!("{folder}/new{}", listed.len()));
                File::create(other.path(&format!("{folder}/new{}", listed.len()))).expect("a file");
                fs::remove_file(name).expect("it goes");
            }
        }
        let times = |entry: &fs::DirEntry| listed.iter().filter(|name| *name == entry.file_name().as_bytes()).count();
        assert!(all[150..].iter().all(|entry| times(entry) == 1), "{folder}: {} names", listed.len());
    }
}
