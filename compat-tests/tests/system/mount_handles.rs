//! File handles, as NFS servers use them.

use crate::dfuse::{Mount, there_is_multi_user_fuse};
use crate::harness::System;
use crate::snap_directory::succeeds;
use std::ffi::CString;
use std::fs::{self, File};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

/// `struct file_handle`, with its size in the first word.
struct Handle([u32; 16]);

impl Handle {
    fn of(mount: &Mount, name: &str) -> Handle {
        let path = CString::new(mount.path(name).into_os_string().into_vec()).expect("no NUL");
        let mut words = [56; 16];
        // SAFETY: the places live through the call, and the handle has room for the bytes that it says.
        let rc = unsafe {
            libc::syscall(libc::SYS_name_to_handle_at, libc::AT_FDCWD, path.as_ptr(), words.as_mut_ptr(), &mut 0i32, 0)
        };
        assert_eq!(rc, 0, "{name}");
        Handle(words)
    }

    fn open(&self, mount: &Mount, flags: i32) -> Result<File, i32> {
        let top = File::open(mount.path("")).expect("the mount");
        // SAFETY: the handle is only read.
        let fd = unsafe { libc::syscall(libc::SYS_open_by_handle_at, top.as_raw_fd(), self.0.as_ptr(), flags) };
        if fd < 0 {
            return Err(std::io::Error::last_os_error().raw_os_error().expect("an errno"));
        }
        // SAFETY: the descriptor is new.
        Ok(unsafe { File::from_raw_fd(fd as i32) })
    }

    fn read(&self, mount: &Mount) -> Result<String, i32> {
        Ok(std::io::read_to_string(self.open(mount, libc::O_RDONLY)?).expect("read"))
    }

    /// Where a directory is now.
    fn path(&self, mount: &Mount) -> PathBuf {
        let directory = self.open(mount, libc::O_DIRECTORY).expect("a directory");
        fs::read_link(format!("/proc/self/fd/{}", directory.as_raw_fd())).expect("its path")
    }
}

/// Aim: handles follow another client's changes after the kernel has forgotten their files, also over a remount, and lead to nothing in
/// another container.
#[test]
fn handles_last() {
    if !there_is_multi_user_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let [mut mount, _other] = ["mount", "other"].map(|name| Mount::new(&system, name, &[]));
    succeeds(
        &system,
        "cd other; mkdir -p a/b/c; ln -s target a/symlink; daos container create dev linked --type POSIX --path a/link >/dev/null
         for name in a/b/c/deep a/moved a/linked a/removed a/link/behind; do printf ${name##*/} >$name; done; mkdir .snap/old",
    );
    let files = ["a/b/c/deep", "a/moved", "a/linked", "a/removed"].map(|name| Handle::of(&mount, name));
    let [directory, symlink, behind, old] =
        ["a/b/c", "a/symlink", "a/link/behind", ".snap/old/a/removed"].map(|name| Handle::of(&mount, name));
    succeeds(&system, "daos filesystem evict mount >/dev/null; sleep 1");
    succeeds(
        &system,
        "cd other; mkdir -p x/y; mv a/b a/moved x/y; ln a/linked x; rm a/linked a/removed; touch a/removed",
    );
    assert_eq!([behind.read(&mount), old.read(&mount)], [Ok("behind".into()), Ok("removed".into())]);
    for next in [&["dev", "dev"][..], &["dev", "dev", "--snap=old"]] {
        let expected = [Ok("deep".into()), Ok("moved".into()), Ok("linked".into()), Err(libc::ESTALE)];
        assert_eq!(files.each_ref().map(|file| file.read(&mount)), expected);
        assert_eq!(directory.path(&mount), mount.path("x/y/b/c"));
        let link = symlink.open(&mount, libc::O_PATH).expect("a symlink");
        assert_eq!(rustix::fs::readlinkat(link, "", []).expect("its target").as_bytes(), b"target");
        mount.end();
        mount = Mount::at(&system, system.path("mount"), next);
    }
    assert_eq!(files[0].read(&mount), Err(libc::ESTALE));
}
