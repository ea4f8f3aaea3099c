//! The engine between two folders of this machine.

use super::posix::PosixDirectory;
use super::tree::{Attributes, Entry};
use super::{Counts, copy_directory, copy_file};
use std::fs::{self, File, FileTimes, Permissions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

fn copy(from: &Path, to: &Path, threads: usize) -> Counts {
    let counts = Counts::default();
    let open = |path: &Path| PosixDirectory::open(path.to_path_buf()).unwrap();
    copy_directory(open(from), open(to), false, threads, &counts).unwrap();
    counts
}

/// Everything below a folder, one line each.
fn listing(top: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    let mut folders = vec![top.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap().map(Result::unwrap) {
            let (path, found) = (entry.path(), entry.metadata().unwrap());
            let contents = match found.file_type() {
                kind if kind.is_dir() => String::new(),
                kind if kind.is_symlink() => format!("{:?}", fs::read_link(&path).unwrap()),
                _ => {
                    let mut hasher = DefaultHasher::new();
                    fs::read(&path).unwrap().hash(&mut hasher);
                    hasher.finish().to_string()
                }
            };
            let time = (found.mtime(), found.mtime_nsec());
            lines.push(format!("{:?} {:o} {time:?} {contents}", path.strip_prefix(top).unwrap(), found.mode()));
            if found.is_dir() {
                folders.push(path);
            }
        }
    }
    lines.sort();
    lines
}

fn number(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// Aim: a tree with everything that can be kept comes out the same, whatever the number of threads, and a second copy finds
/// all of it there; what was changed since is copied again.
#[test]
fn trees() {
    let folder = tempfile::tempdir().unwrap();
    let from = folder.path().join("from");
    fs::create_dir_all(from.join("deep/er/est")).unwrap();
    for index in 0..200u32 {
        let name = format!("deep/{}{index}", if index % 3 == 0 { "er/" } else { "" });
        fs::write(from.join(name), index.to_le_bytes().repeat(index as usize * 50)).unwrap();
    }
    symlink("../no/where", from.join("deep/link")).unwrap();
    // A hole, data, and a hole at the end, over several pieces.
    let sparse = File::create(from.join("sparse")).unwrap();
    sparse.write_all_at(b"data", 2_500_000).unwrap();
    sparse.set_len(5_000_000).unwrap();
    fs::set_permissions(from.join("deep/1"), Permissions::from_mode(0o4711)).unwrap();
    fs::set_permissions(from.join("deep/er/est"), Permissions::from_mode(0o555)).unwrap();
    let past = SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000, 123_456_789);
    File::open(from.join("deep")).unwrap().set_times(FileTimes::new().set_modified(past)).unwrap();

    for threads in [1, 6] {
        let to = folder.path().join(format!("to{threads}"));
        fs::create_dir(&to).unwrap();
        let counts = copy(&from, &to, threads);
        assert_eq!((number(&counts.files), number(&counts.directories), number(&counts.links)), (201, 4, 1));
        assert_eq!((number(&counts.there), number(&counts.unsupported)), (0, 0));
        assert_eq!(listing(&from), listing(&to));
        let sparse = fs::metadata(to.join("sparse")).unwrap();
        assert!(sparse.blocks() * 512 < 100_000, "{} blocks for 4 bytes", sparse.blocks());

        fs::write(to.join("deep/2"), b"changed").unwrap();
        fs::remove_file(to.join("deep/link")).unwrap();
        fs::write(to.join("deep/link"), b"a file").unwrap();
        let counts = copy(&from, &to, threads);
        assert_eq!((number(&counts.files), number(&counts.there)), (201, 200));
        assert_eq!(listing(&from), listing(&to));
    }
}

/// Aim: where a repeated copy changes one name of a file, its other names keep their contents, in the tree and outside of it.
#[test]
fn a_broken_hard_link_is_broken_in_the_copy() {
    for changed in ["a", "b"] {
        let top = tempfile::tempdir().unwrap();
        let [from, to, outside] = ["from", "to", "outside"].map(|name| top.path().join(name));
        [&from, &to].into_iter().for_each(|directory| fs::create_dir(directory).unwrap());
        fs::write(from.join("a"), "old contents").unwrap();
        fs::hard_link(from.join("a"), from.join("b")).unwrap();
        copy(&from, &to, 1);
        fs::hard_link(to.join(changed), &outside).unwrap();
        fs::remove_file(from.join(changed)).unwrap();
        fs::write(from.join(changed), "new").unwrap();
        copy(&from, &to, 1);
        assert_eq!(listing(&from), listing(&to));
        assert_eq!(fs::read(outside).unwrap(), b"old contents");
    }
}

/// Aim: a repeated copy brings an extended attribute that has changed, also to a file with two names.
#[test]
fn a_changed_attribute_is_copied_again() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let open = |top: &Path, name| File::open(top.join(name)).unwrap();
    ["plain", "linked"].into_iter().for_each(|name| fs::write(from.path().join(name), name).unwrap());
    fs::hard_link(from.path().join("linked"), from.path().join("second")).unwrap();
    for value in [b"old", b"new"] {
        ["plain", "linked"].into_iter().for_each(|name| open(from.path(), name).set_xattr(b"user.k", value).unwrap());
        copy(from.path(), to.path(), 2);
        for name in ["plain", "linked", "second"] {
            assert_eq!(open(to.path(), name).xattrs().unwrap(), [(b"user.k".to_vec(), value.to_vec())]);
        }
        assert_eq!(listing(from.path()), listing(to.path()));
    }
}

/// Aim: an ordinary user's repeated copy updates files that are read-only, also by their ACL.
#[test]
fn read_only_files_are_copied_again() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (source, copied) = (from.path().join("file"), to.path().join("file"));
    let as_user = || {
        // Capabilities belong to a thread, and pass to those that it starts.
        let mut sets = rustix::thread::capabilities(None).unwrap();
        sets.effective.remove(rustix::thread::CapabilitySet::DAC_OVERRIDE);
        rustix::thread::set_capabilities(None, sets).unwrap();
        for (contents, value) in [("old", b"old"), ("newer", b"old"), ("newer", b"new")] {
            let file = File::create_new(from.path().join("next")).unwrap();
            file.write_all_at(contents.as_bytes(), 0).unwrap();
            file.set_xattr(b"system.posix_acl_access", &acl(6)).unwrap();
            file.set_xattr(b"user.k", value).unwrap();
            file.set_permissions(Permissions::from_mode(0o444)).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
            fs::rename(from.path().join("next"), &source).unwrap();
            assert_eq!(number(&copy(from.path(), to.path(), 1).unsupported), 0);
            assert_eq!(listing(from.path()), listing(to.path()));
            assert_eq!(sorted_xattrs(&copied), sorted_xattrs(&source));
        }
    };
    std::thread::scope(|scope| scope.spawn(as_user).join()).unwrap();
}

/// Aim: what a repeated copy adds doesn't inherit the default ACL that the first one has brought.
#[test]
fn a_copied_default_acl_is_not_inherited() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    copy_with_default_acl(from.path(), to.path());
    File::open(from.path()).unwrap().remove_xattr(b"system.posix_acl_default").unwrap();
    fs::write(from.path().join("file"), "private").unwrap();
    fs::create_dir(from.path().join("directory")).unwrap();
    copy_with_default_acl(from.path(), to.path());
    for name in ["", "file", "directory"] {
        assert_eq!(sorted_xattrs(&to.path().join(name)), sorted_xattrs(&from.path().join(name)));
    }
}

/// Aim: a repeated copy removes the ACLs that the source has lost, whether or not the contents have changed.
#[test]
fn revoked_acls_go() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    fs::create_dir(from.path().join("directory")).unwrap();
    ["same", "directory/changed"].into_iter().for_each(|name| fs::write(from.path().join(name), "old").unwrap());
    let acls = [("same", "access"), ("directory/changed", "access"), ("directory", "access"), ("directory", "default")];
    let acls = acls
        .map(|(name, kind)| (name, File::open(from.path().join(name)).unwrap(), format!("system.posix_acl_{kind}")));
    acls.iter().for_each(|(_, file, kind)| file.set_xattr(kind.as_bytes(), &acl(7)).unwrap());
    copy(from.path(), to.path(), 2);
    acls.iter().for_each(|(_, file, kind)| file.remove_xattr(kind.as_bytes()).unwrap());
    fs::write(from.path().join("directory/changed"), "secret").unwrap();
    copy(from.path(), to.path(), 2);
    assert_eq!(listing(from.path()), listing(to.path()));
    acls.iter().for_each(|(name, ..)| assert_eq!(sorted_xattrs(&to.path().join(name)), [], "{name}"));
}

/// Aim: what the entries have inherited from the destination's own default ACL stays.
#[test]
fn inherited_acls_stay() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    fs::create_dir(from.path().join("directory")).unwrap();
    fs::write(from.path().join("directory/file"), "shared").unwrap();
    File::open(to.path()).unwrap().set_xattr(b"system.posix_acl_default", &acl(7)).unwrap();
    for there in [0, 1] {
        assert_eq!(number(&copy(from.path(), to.path(), 2).there), there);
        assert_eq!(["directory", "directory/file"].map(|name| sorted_xattrs(&to.path().join(name)).len()), [2, 1]);
    }
}

fn copy_with_default_acl(from: &Path, to: &Path) {
    File::open(from).unwrap().set_xattr(b"system.posix_acl_default", &acl(7)).unwrap();
    copy(from, to, 1);
}

/// An ACL in the kernel's format that gives the owner these permissions, and lets user 4242 and all others read.
fn acl(owner: u16) -> Vec<u8> {
    let entries = [(1u16, owner, u32::MAX), (2, 4, 4242), (4, 4, u32::MAX), (0x10, 4, u32::MAX), (0x20, 4, u32::MAX)];
    let entries =
        entries.map(|(tag, bits, id)| [&tag.to_le_bytes()[..], &bits.to_le_bytes(), &id.to_le_bytes()].concat());
    [2u32.to_le_bytes().to_vec(), entries.concat()].concat()
}

fn sorted_xattrs(path: &Path) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut xattrs = File::open(path).unwrap().xattrs().unwrap();
    xattrs.sort();
    xattrs
}

/// Aim: a file is copied under another name, over a symlink without following it; a directory in its way is an error that
/// names the place.
#[test]
fn single_files_and_errors() {
    let folder = tempfile::tempdir().unwrap();
    let open = || PosixDirectory::open(folder.path().to_path_buf()).unwrap();
    fs::write(folder.path().join("a"), b"contents").unwrap();
    fs::write(folder.path().join("victim"), b"untouched").unwrap();
    symlink("victim", folder.path().join("b")).unwrap();
    let counts = Counts::default();
    copy_file((open(), b"a".to_vec()), (open(), b"b".to_vec()), 2, &counts).unwrap();
    assert_eq!(fs::read(folder.path().join("b")).unwrap(), b"contents");
    assert_eq!(fs::read(folder.path().join("victim")).unwrap(), b"untouched");
    assert!(copy_file((open(), b"none".to_vec()), (open(), b"c".to_vec()), 2, &counts).is_err());

    for (top, is_file) in [("one", true), ("two", false)] {
        fs::create_dir_all(folder.path().join(top).join("sub")).unwrap();
        let inner = folder.path().join(top).join("sub/x");
        if is_file { fs::write(inner, b"1").unwrap() } else { fs::create_dir(inner).unwrap() }
    }
    let tree = |name: &str| PosixDirectory::open(folder.path().join(name)).unwrap();
    let error = copy_directory(tree("one"), tree("two"), false, 3, &counts).unwrap_err();
    assert!(error.to_string().starts_with("sub/x: "), "{error}");
}

/// Aim: extended attributes of directories and files are read back as they were set; others than the user's are left alone.
#[test]
fn extended_attributes() {
    let folder = tempfile::tempdir().unwrap();
    let directory = PosixDirectory::open(folder.path().to_path_buf()).unwrap();
    let file = directory.create(b"file").unwrap();
    for of in [&*directory as &dyn Attributes, &*file] {
        assert_eq!(of.xattrs().unwrap(), []);
        of.set_xattr(b"user.one", b"first").unwrap();
        of.set_xattr(b"user.two", b"").unwrap();
        let mut found = of.xattrs().unwrap();
        found.sort();
        assert_eq!(found, [(b"user.one".to_vec(), b"first".to_vec()), (b"user.two".to_vec(), Vec::new())]);
        of.remove_xattr(b"user.one").unwrap();
        assert_eq!(of.xattrs().unwrap().len(), 1);
    }
}

/// Aim: a copy takes the place of a file or a link, and leaves devices, pipes and sockets alone.
#[test]
fn what_is_no_file_stays() {
    let folder = tempfile::tempdir().unwrap();
    let (file, socket) = (folder.path().join("file"), folder.path().join("socket"));
    fs::write(&file, "text").unwrap();
    let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
    let open = || PosixDirectory::open(folder.path().to_path_buf()).unwrap();
    let copied = copy_file((open(), b"file".to_vec()), (open(), b"socket".to_vec()), 2, &Counts::default());
    assert!(copied.unwrap_err().to_string().starts_with("file: a device, pipe or socket"));
    assert!(std::os::unix::net::UnixStream::connect(&socket).is_ok());
}

/// Aim: a user who can't keep a file's owner doesn't get its set-id bits.
#[test]
fn set_id_bits_stay_with_their_owner() {
    let directory = tempfile::tempdir().unwrap();
    let file = PosixDirectory::open(directory.path().to_path_buf()).unwrap().create(b"tool").unwrap();
    let found = || super::posix::entry_of(&fs::metadata(directory.path().join("tool")).unwrap());
    let own = Entry { mode: 0o6755, ..found() };
    file.set_like(&own).unwrap();
    assert_eq!(found().mode, 0o6755);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // Capabilities belong to a thread.
            let mut sets = rustix::thread::capabilities(None).unwrap();
            sets.effective.remove(rustix::thread::CapabilitySet::CHOWN);
            rustix::thread::set_capabilities(None, sets).unwrap();
            file.set_like(&Entry { owner: (own.owner.0 + 1, own.owner.1), ..own }).unwrap();
        });
    });
    assert_eq!((found().mode, found().owner), (0o755, own.owner));
}
