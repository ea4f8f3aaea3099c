//! A child process that aborts the FUSE connection when dfuse is killed.
//!
//! A thread that drops pages waits in the kernel for requests about them, and no signal ends that wait. After a SIGKILL nobody answers
//! those, and the thread keeps the device open: dfuse and the mount's programs would hang for good.

use nix::sys::signal::{SigSet, Signal};
use rustix::fs::{Mode, OFlags};
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags};
use std::ffi::OsString;
use std::io::Result;
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, parent_id};
use std::process::{Child, Command, Stdio};

/// The name under which the program is the watchdog.
pub const NAME: &str = "fuse-watchdog";

/// The running watchdog.
pub struct Watchdog(Child);

impl Watchdog {
    /// Starts it for the mount with this minor device number. It watches the calling thread.
    ///
    /// # Errors
    /// The connection's control file can't be opened; what starting gives.
    pub fn start(connection: u32) -> Result<Watchdog> {
        let mut command = Command::new("/proc/self/exe");
        command.arg0(NAME).arg(std::process::id().to_string()).current_dir("/");
        command.stdin(Stdio::null()).stdout(open_abort(connection)?).stderr(Stdio::null()).spawn().map(Watchdog)
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn open_abort(connection: u32) -> Result<OwnedFd> {
    let name = format!("{connection}/abort");
    let flags = OFlags::WRONLY | OFlags::CLOEXEC;
    if let Ok(file) = rustix::fs::open(format!("/sys/fs/fuse/connections/{name}"), flags, Mode::empty()) {
        return Ok(file);
    }
    // Containers lack that directory. This mount of it is attached nowhere.
    let context = rustix::mount::fsopen("fusectl", FsOpenFlags::FSOPEN_CLOEXEC)?;
    rustix::mount::fsconfig_create(&context)?;
    let control = rustix::mount::fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())?;
    Ok(rustix::fs::openat(control, name, flags, Mode::empty())?)
}

/// What the watchdog does, given its parent's process ID. Its standard output is the control file.
///
/// # Errors
/// What the system calls give.
pub fn watch(parent: &OsString) -> Result<()> {
    // Signals to the whole group are dfuse's to handle.
    SigSet::all().thread_block()?;
    rustix::thread::set_name(c"fuse-watchdog")?;
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::USR1))?;
    if *parent == *parent_id().to_string() {
        SigSet::from(Signal::SIGUSR1).wait()?;
    }
    Ok(rustix::io::write(std::io::stdout(), b"1").map(drop)?)
}
