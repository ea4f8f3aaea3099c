//! `daos filesystem copy` and paths that stand for containers, on a running system.

use crate::harness::{System, is_root, text};
use rustix::fs::inotify;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CStr;
use std::fs::{self, FileTimes, Permissions};
use std::mem::MaybeUninit;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

/// Mode, time of change, contents or target, and an extended attribute.
type Found = (u32, i64, i64, Vec<u8>, Vec<u8>);

/// Everything below a folder, by path.
fn tree(top: &Path) -> BTreeMap<String, Found> {
    let mut found = BTreeMap::new();
    let mut folders = vec![top.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a folder").map(|entry| entry.expect("an entry")) {
            let (path, about) = (entry.path(), entry.metadata().expect("its metadata"));
            let contents = match about.file_type() {
                kind if kind.is_dir() => Vec::new(),
                kind if kind.is_symlink() => {
                    fs::read_link(&path).expect("a link").into_os_string().into_encoded_bytes()
                }
                _ => fs::read(&path).expect("a file"),
            };
            let name = path.strip_prefix(top).expect("below").to_string_lossy().into_owned();
            found.insert(name, (about.mode(), about.mtime(), about.mtime_nsec(), contents, color(&path)));
            if about.is_dir() {
                folders.push(path);
            }
        }
    }
    found
}

/// The attribute `user.color` of a path; empty if it has none.
fn color(path: &Path) -> Vec<u8> {
    let path = std::ffi::CString::new(path.as_os_str().as_encoded_bytes()).expect("no NUL");
    let mut value = [0u8; 16];
    // SAFETY: both strings end, and the buffer has its length.
    let size =
        unsafe { libc::lgetxattr(path.as_ptr(), c"user.color".as_ptr(), value.as_mut_ptr().cast(), value.len()) };
    value[..usize::try_from(size).unwrap_or(0)].to_vec()
}

/// A tree with what a copy must keep. `files` of up to 300,000 bytes each; the small ones are open only for a moment.
fn make_tree(top: &Path, files: u32) {
    fs::create_dir_all(top.join("a/empty")).expect("folders");
    for index in 0..files {
        let bytes: Vec<u8> = (0..index * 7919 % 300_000).map(|at| (at * 31 + index) as u8).collect();
        fs::write(top.join(if index % 2 == 0 { "a" } else { "" }).join(format!("f{index}")), bytes).expect("a file");
    }
    symlink("../f1", top.join("a/link")).expect("a link");
    let sparse = fs::File::create(top.join("sparse")).expect("a file");
    sparse.write_all_at(b"end", 3 << 20).expect("written");
    sparse.set_len(5 << 20).expect("longer");
    fs::set_permissions(top.join("f1"), Permissions::from_mode(0o640)).expect("a mode");
    fs::set_permissions(top.join("a/empty"), Permissions::from_mode(0o550)).expect("a mode");
    let path = std::ffi::CString::new(top.join("f1").as_os_str().as_encoded_bytes()).expect("no NUL");
    // SAFETY: both strings end, and the value has 3 bytes.
    let rc = unsafe { libc::setxattr(path.as_ptr(), c"user.color".as_ptr(), c"red".as_ptr().cast(), 3, 0) };
    assert_eq!(rc, 0, "the temporary folder keeps extended attributes");
    let past = SystemTime::UNIX_EPOCH + Duration::new(1_234_567_890, 123_456_789);
    for name in ["f1", "a"] {
        let opened = fs::File::open(top.join(name)).expect("it opens");
        opened.set_times(FileTimes::new().set_modified(past)).expect("a time");
    }
}

/// Runs `daos` in a folder; what it says.
fn daos(system: &System, folder: &Path, arguments: &[&str]) -> String {
    let output = system.command("daos").current_dir(folder).args(arguments).output().expect("the tool runs");
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(output.status.success(), "daos {arguments:?}: {said}");
    said
}

/// Starts a copy, and kills it once it has done so many files.
fn interrupt(mut copy: Command, files: usize, mut done: impl FnMut() -> usize) {
    let mut child = copy.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
    let started = Instant::now();
    while done() < files {
        assert!(child.try_wait().expect("it is ours").is_none(), "it ended before it was interrupted");
        assert!(started.elapsed() < Duration::from_secs(60), "it does not get on");
        std::thread::sleep(Duration::from_millis(1));
    }
    child.kill().expect("it is killed");
    assert_eq!(child.wait().expect("it ends").signal(), Some(libc::SIGKILL), "it ended before it was interrupted");
}

/// Counts the files of a directory that have been read and closed.
fn count_read(directory: &Path) -> impl FnMut() -> usize + use<> {
    let watch = inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC).expect("inotify");
    inotify::add_watch(&watch, directory, inotify::WatchFlags::CLOSE_NOWRITE).expect("a watch");
    let mut names = BTreeSet::new();
    move || {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&watch, &mut buffer);
        while let Ok(event) = events.next() {
            names.extend(event.file_name().map(CStr::to_owned));
        }
        names.len()
    }
}

/// Fails with what differs.
fn same(one: &BTreeMap<String, Found>, other: &BTreeMap<String, Found>) {
    let names: BTreeSet<&String> = one.keys().chain(other.keys()).collect();
    for name in names {
        let (one, other) = (one.get(name), other.get(name));
        let about = |found: Option<&Found>| found.map(|found| (found.0, found.1, found.2, found.3.len()));
        assert!(one == other, "{name}: {:?} is not {:?}", about(one), about(other));
    }
}

/// Aim: a tree comes back from a container, and from a container's copy, byte for byte and with all that is kept, also when
/// the copy was killed halfway, in either direction, and started again.
#[test]
fn trees_there_and_back() {
    let system = System::start(&[]);
    let folder = tempfile::tempdir().expect("a folder");
    make_tree(&folder.path().join("tree"), 300);
    let wanted = tree(&folder.path().join("tree"));
    let copy = |from: &str, to: &str| {
        let mut command = system.command("daos");
        command.current_dir(folder.path()).args(["filesystem", "copy", "--src", from, "--dst", to]);
        command
    };

    // A container that isn't there yet is made; the copy lands in its root under its own name.
    interrupt(copy("tree", "daos://dev/first"), 50, count_read(&folder.path().join("tree")));
    let said = daos(&system, folder.path(), &["fs", "copy", "-s", "tree", "-d", "daos://dev/first"]);
    assert!(said.contains("Files:       301") && said.contains("Links:       1"), "{said}");
    assert!(said.contains("were there already"), "nothing was left of the first try: {said}");
    daos(&system, folder.path(), &["cont", "set-attr", "dev", "first", "purpose:test"]);
    daos(&system, folder.path(), &["fs", "copy", "-s", "daos://dev/first", "-d", "daos://dev/second"]);
    let attribute = daos(&system, folder.path(), &["cont", "get-attr", "dev", "second", "purpose"]);
    assert!(attribute.contains("test"), "{attribute}");

    // A destination that isn't there becomes the copy, and is gone on with although it is there by then.
    let count_made = || fs::read_dir(folder.path().join("back")).map_or(0, Iterator::count);
    interrupt(copy("daos://dev/second/tree", "back"), 50, count_made);
    daos(&system, folder.path(), &["fs", "copy", "-s", "daos://dev/second/tree", "-d", "back"]);
    same(&tree(&folder.path().join("back")), &wanted);
    assert!(fs::metadata(folder.path().join("back/sparse")).expect("it").blocks() < 1000, "holes are filled");
    let again = daos(&system, folder.path(), &["fs", "copy", "-s", "daos://dev/second/tree/f1", "-d", "one"]);
    assert!(again.contains("Files:       1"), "{again}");
    assert_eq!(fs::read(folder.path().join("one")).expect("it"), wanted["f1"].3);

    for (from, to) in [("tree", "tree/a"), ("daos://dev/first/tree", "daos://dev/first/tree/a"), ("none", "new")] {
        let refused = copy(from, to).output().expect("the tool runs");
        assert_eq!(refused.status.code(), Some(1), "{from} to {to}: {}", text(&refused.stdout));
    }
}

/// Aim: with `--contents`, a directory fills the root of a container or another directory, also when the copy is repeated.
#[test]
fn contents_fill_the_destination() {
    let system = System::start(&[]);
    let folder = tempfile::tempdir().expect("a folder");
    make_tree(&folder.path().join("tree"), 5);
    let wanted = tree(&folder.path().join("tree"));
    for _ in 0..2 {
        for (from, to) in [("tree", "daos://dev/home"), ("daos://dev/home", "back"), ("daos://dev/home/a", "part")] {
            daos(&system, folder.path(), &["fs", "copy", "--contents", "-s", from, "-d", to]);
        }
        same(&tree(&folder.path().join("back")), &wanted);
        same(&tree(&folder.path().join("part")), &tree(&folder.path().join("tree/a")));
    }

    for (from, to) in [("tree/f1", "daos://dev/new"), ("none", "daos://dev/new"), ("tree", "tree"), ("tree", "tree/a")]
    {
        let mut copy = system.command("daos");
        let refused = copy.current_dir(folder.path()).args(["fs", "copy", "--contents", "-s", from, "-d", to]).output();
        assert_eq!(refused.expect("the tool runs").status.code(), Some(1), "{from} to {to}");
    }
    fs::create_dir_all(folder.path().join("back/a/a")).expect("a directory");
    fs::create_dir(folder.path().join("back/beside")).expect("a directory");
    std::os::unix::fs::symlink(".", folder.path().join("back/here")).expect("a link");
    daos(&system, folder.path(), &["fs", "copy", "--contents", "-s", "back", "-d", "daos://dev/nested"]);
    for top in ["back", "daos://dev/nested"] {
        for from in ["a", "beside/../a", "here/a"].map(|path| format!("{top}/{path}")) {
            let mut copy = system.command("daos");
            let refused = copy.current_dir(folder.path()).args(["fs", "copy", "--contents", "-s", &from, "-d", top]);
            let refused = refused.output().expect("the tool runs");
            let said = text(&refused.stdout) + &text(&refused.stderr);
            assert!(said.contains("would overwrite its source"), "{from}: {said}");
        }
    }
    assert!(!daos(&system, folder.path(), &["cont", "list", "dev"]).contains("new"), "a refused copy made a container");
    same(&tree(&folder.path().join("tree")), &wanted);
}

/// Aim: a path stands for a container in every command, from its creation to its end, and keeps its properties on the way
/// through a file.
#[test]
fn paths_of_containers() {
    let system = System::start(&[]);
    let folder = tempfile::tempdir().expect("a folder");
    let daos = |arguments: &[&str]| daos(&system, folder.path(), arguments);
    let made = ["cont", "create", "dev", "home", "-t", "POSIX", "-p", "home", "--properties", "cksum:crc32"];
    assert!(daos(&made).contains("Successfully created"));
    daos(&["cont", "set-attr", "--path", "home", "color:red"]);
    assert!(daos(&["cont", "get-attr", "--path", "home", "color"]).contains("red"));
    assert!(daos(&["cont", "query", "--path", "home"]).contains("home"));

    make_tree(&folder.path().join("tree"), 5);
    daos(&["fs", "copy", "-s", "tree", "-d", "home/kept"]);
    daos(&["fs", "set-attr", "--path", "home/kept/a", "--chunk-size", "64KiB"]);
    assert!(daos(&["fs", "get-attr", "dev", "home", "--dfs-path", "/kept/a"]).contains("65536"));
    daos(&["fs", "reset-chunk-size", "--path", "home/kept/a"]);
    assert!(daos(&["fs", "get-attr", "--path", "home/kept/a"]).contains("1048576"));

    daos(&["cont", "create-snap", "--path", "home", "--snap", "before"]);
    assert!(daos(&["cont", "list-snap", "--path", "home"]).contains("before"));
    daos(&["fs", "chmod", "--path", "home/kept/f1", "--mode", "0600"]);
    daos(&["cont", "rollback", "--path", "home", "--snap", "before"]);
    daos(&["cont", "destroy-snap", "--path", "home", "--snap", "before"]);
    assert!(daos(&["cont", "list-snap", "--path", "home"]).contains("No snapshots"));
    daos(&["fs", "copy", "-s", "home/kept", "-d", "back", "--preserve-props", "props"]);
    same(&tree(&folder.path().join("back")), &tree(&folder.path().join("tree")));
    daos(&["fs", "copy", "-s", "back", "-d", "daos://dev/again", "--preserve-props", "props"]);
    assert!(daos(&["cont", "get-prop", "dev", "again", "cksum"]).contains("crc32"));
    assert!(daos(&["cont", "get-attr", "dev", "again", "color"]).contains("red"));

    daos(&["cont", "link", "dev", "again", "--path", "linked"]);
    daos(&["cont", "destroy", "--path", "linked"]);
    daos(&["cont", "destroy", "--path", "home"]);
    assert!(!folder.path().join("home").exists() && !folder.path().join("linked").exists());
    let list = daos(&["cont", "list", "dev"]);
    assert!(!list.contains("home") && !list.contains("again"), "{list}");
}

/// Aim: what `cp -a` keeps comes back from a container: owners with their set-id bits, the sticky bit, hard links, special files, old
/// times. Holes cost nothing: reading these terabytes would not end in time.
#[test]
fn as_cp_keeps_it() {
    const MAKE: &str =
        "mkdir -p tree/d && cd tree && echo x >tool && chown 1234:99 tool d && chmod 6755 tool && chmod 1777 d &&
        ln tool d/second && ln tool third && ln -s tool link && chown -h 7:7 link && ln -P link d/link && mkfifo fifo &&
        mknod null c 1 3 && truncate -s 1T image && echo end >>image && truncate -s 2T image && touch -d 1960-01-01 d";
    const SHOW: &str = r"find . -printf '%p %y %m %U:%G %n %T@ %l\n' -type f -printf '%p %s\n' | sort; stat -c %t:%T null;
        dd if=image skip=1T count=4 iflag=skip_bytes,count_bytes status=none; [ $(stat -c %b image) -lt 100 ]";
    if !is_root("only root makes device files") {
        return;
    }
    let system = System::start_in_memory(&[]);
    let directory = tempfile::tempdir().expect("a directory");
    let shell = |script: &str| {
        let output = Command::new("sh").args(["-c", script]).current_dir(directory.path()).output().expect("it runs");
        assert!(output.status.success(), "{script}: {}", text(&output.stderr));
        text(&output.stdout)
    };
    shell(MAKE);
    // The second time, everything is there.
    for _ in 0..2 {
        daos(&system, directory.path(), &["fs", "copy", "-s", "tree", "-d", "daos://dev/kept"]);
    }
    daos(&system, directory.path(), &["fs", "copy", "-s", "daos://dev/kept/tree", "-d", "back"]);
    assert_eq!(shell(&format!("cd back; {SHOW}")), shell(&format!("cd tree; {SHOW}")));
}
