//! Namespaces of a run's own: processes, mounts, network, shared memory.
//!
//! The harness starts itself again as the first process of a new process namespace. Whatever ends it, SIGKILL included, the
//! kernel ends all others with it, and takes away mounts, interfaces and namespaces once nobody is in them. Nothing has to be
//! undone, so nothing can be left behind but the folder with the logs.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::ptr::null;

/// Set for the harness that runs inside: the folder of the run.
const FOLDER: &str = "DAOS_FAULTS_FOLDER";

/// The folder of the run, if this process is the one inside.
pub fn folder() -> Option<PathBuf> {
    std::env::var_os(FOLDER).map(PathBuf::from)
}

/// Runs this program inside, with the same arguments; its exit status. The folder stays if all isn't well.
pub fn run_inside(is_kept: bool) -> ExitCode {
    let folder = tempfile::Builder::new().prefix("faults").disable_cleanup(true).tempdir();
    let folder = folder.expect("a temporary folder");
    enter_namespaces();
    let program = std::env::current_exe().expect("this program");
    let mut command = Command::new(program);
    command.args(std::env::args_os().skip(1)).env(FOLDER, folder.path());
    // SAFETY: one system call between fork and exec, which is async-signal-safe.
    unsafe {
        command.pre_exec(|| match libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) {
            0 => Ok(()),
            _ => Err(std::io::Error::last_os_error()),
        });
    }
    let status = command.status().expect("this program runs again");
    if status.success() && !is_kept {
        // From here the memory tiers that were mounted in it are just empty folders.
        let _ = std::fs::remove_dir_all(folder.path());
    } else {
        let devices = std::fs::read_dir(folder.path()).into_iter().flatten().flatten();
        for device in devices.filter(|entry| entry.file_name().to_string_lossy().starts_with("bdev")) {
            let _ = std::fs::remove_file(device.path());
        }
        eprintln!("logs, journals and histories: {}", folder.path().display());
    }
    ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}

/// Processes started from now on are in the new namespaces. Who isn't root becomes it in a user namespace.
fn enter_namespaces() {
    // SAFETY: plain system calls; this process has one thread.
    let (user, group) = unsafe { (libc::geteuid(), libc::getegid()) };
    let mut wanted = libc::CLONE_NEWPID | libc::CLONE_NEWNET | libc::CLONE_NEWIPC;
    if user != 0 {
        wanted |= libc::CLONE_NEWUSER;
    }
    // SAFETY: as above.
    let rc = unsafe { libc::unshare(wanted) };
    assert!(rc == 0, "no namespaces for this user: {}; run as root", std::io::Error::last_os_error());
    if user != 0 {
        for (file, text) in
            [("setgroups", "deny"), ("uid_map", &format!("0 {user} 1")), ("gid_map", &format!("0 {group} 1"))]
        {
            std::fs::write(format!("/proc/self/{file}"), text).expect("a map of users");
        }
    }
}

/// Makes the file systems that show what is inside, and empty ones where programs leave things for everybody.
pub fn prepare() {
    // Here and not by the process outside, which is to see the folder of the run without the mounts in it.
    daos_launcher::enter_mount_namespace().expect("a namespace for mounts");
    for (kind, place) in [("proc", "/proc"), ("sysfs", "/sys"), ("tmpfs", "/run"), ("tmpfs", "/dev/shm")] {
        mount(kind, Path::new(place));
    }
}

/// Mounts a file system that needs no device; it goes with the sandbox.
fn mount(kind: &str, place: &Path) {
    let text = |bytes: &[u8]| CString::new(bytes).expect("no NUL");
    let (kind, place) = (text(kind.as_bytes()), text(place.as_os_str().as_bytes()));
    // SAFETY: the strings live through the call.
    let rc = unsafe { libc::mount(kind.as_ptr(), place.as_ptr(), kind.as_ptr(), 0, null()) };
    assert!(rc == 0, "{kind:?} on {place:?}: {}", std::io::Error::last_os_error());
}
