//! What scripts written for upstream expect of dfuse and libpil4dfs: shared handles, reserved attributes, the summary.

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::harness::{System, stage, text};
use crate::tools::ask;
use rustix::fs::{XattrFlags, getxattr, listxattr, removexattr, setxattr};
use rustix::io::Errno;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

fn unmount(mount: Mount) {
    let process = mount.process();
    drop(mount);
    wait_until("the end of dfuse", || fs::read_link(format!("/proc/{process}/exe")).is_err());
}

/// Aim: a mount works on the handles that another has dumped, with its rights, and leaves them open. Handles that are damaged, closed
/// or another container's are refused.
#[test]
fn shared_handles() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let [file, cut, point] = ["handles", "cut", "second"].map(|name| system.dir().join(name).display().to_string());
    fs::write(&file, "older").expect("written");
    let first = Mount::new(&system, "first", &["--dump-handles", &file]);
    assert_eq!(fs::metadata(&file).expect("a file").mode() & 0o777, 0o600);
    let second = Mount::new(&system, "second", &["--read-handles", &file]);
    fs::write(second.path("a"), "shared").expect("written");
    unmount(second);
    fs::copy(first.path("a"), first.path("b")).expect("copied");

    let refused = |arguments: &[&str], reason: &str| {
        let output = system.tool("dfuse", &[&[&point, "dev"], arguments].concat());
        assert!(!output.status.success() && text(&output.stderr).contains(reason), "{arguments:?}: {output:?}");
    };
    let (container, bytes) = (&system.environment["DAOS_CONT"], fs::read(&file).expect("read"));
    for length in [0, 20, 30, bytes.len() - 9] {
        fs::write(&cut, &bytes[..length]).expect("written");
        refused(&[container, "--read-handles", &cut], &cut);
    }
    refused(&["other", "--read-handles", &file], "not for other");
    refused(&["--dump-handles", &file], "one container");
    refused(&[container, "--dump-handles", &point], "not a regular file");
    unmount(first);
    refused(&[container, "--read-handles", &file], "the mount that dumped them");

    let _reader = Mount::new(&system, "reader", &["--read", "--dump-handles", &file]);
    let third = Mount::new(&system, "third", &["--read-handles", &file]);
    assert_eq!(fs::read(third.path("b")).expect("read"), b"shared");
    assert_eq!(fs::write(third.path("c"), "").map_err(|error| error.raw_os_error()), Err(Some(libc::EROFS)));
}

/// Aim: the root lists `user.daos`, which a copy doesn't turn into a link; reserved names can be neither set nor removed.
#[test]
fn reserved_attributes() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let (mount, any) = (Mount::new(&system, "mount", &[]), XattrFlags::empty());
    let [root, copy, link] = ["", "copy", "link"].map(|name| mount.path(name));
    let listed = |path: &PathBuf| {
        let mut names = [0; 256];
        let length = listxattr(path, &mut names).expect("listed");
        text(&names[..length])
    };
    setxattr(&root, "user.Xfuse", b"1", any).expect("set");
    assert_eq!(listed(&root), "user.Xfuse\0user.daos\0");
    for name in ["user.daos", "user.dfuse", "user.dfuse.ids"] {
        assert_eq!([setxattr(&root, name, b"1", any), removexattr(&root, name)], [Err(Errno::PERM); 2], "{name}");
    }
    fs::create_dir(&copy).expect("a directory");
    ask(&system, "daos", &["container", "create", "dev", "--type", "POSIX", "--path", &link.to_string_lossy()]);
    assert_eq!([listed(&copy), listed(&link)], ["", ""]);
    let mut value = [0; 256];
    let length = getxattr(&root, "user.daos", &mut value).expect("a value");
    assert_eq!(setxattr(&copy, "user.daos", &value[..length], any), Err(Errno::PERM));
}

/// Aim: libpil4dfs prints one summary for each program, whether that reads, only uses names, fails, or closes stderr at its exit.
#[test]
fn every_program_has_a_summary() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let mount = Mount::new(&system, "mount", &[]);
    fs::write(mount.path("a"), "text").expect("written");
    for line in ["cp a b", "cat a", "cat missing", "dd if=a of=c", "mkdir d", "find .", "rm b", "sh -c :"] {
        let (program, arguments) = line.split_once(' ').expect("arguments");
        let mut command = system.command(program);
        command.env("LD_PRELOAD", stage().join("lib/libpil4dfs.so")).current_dir(mount.path(""));
        command.envs([("D_IL_REPORT", "1"), ("D_IL_NO_BYPASS", "1")]).args(arguments.split(' '));
        assert_eq!(text(&command.output().expect("it runs").stderr).matches("[op_sum ]").count(), 1, "{line}");
    }
}
