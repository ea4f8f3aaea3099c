//! The end of a mount by a signal: all that programs have written is stored, and the mount point is free afterwards.

use crate::base::log::log;
use crate::base::outage;
use crate::requests::answers::Answers;
use fuser::SessionUnmounter;
use nix::sys::signal::SigSet;
use rustix::mount::UnmountFlags;
use std::path::Path;
use std::sync::Weak;
use std::time::Duration;

/// How long programs may go on using a mount that was ended by a signal.
const GRACE: Duration = Duration::from_secs(5);

/// Waits for a signal. Then it stores what was written, unmounts, and ends the process if programs go on using the mount.
pub fn end_by_signal(signals: SigSet, answers: &Weak<Answers>, mut unmounter: SessionUnmounter, mountpoint: &Path) {
    if signals.wait().is_err() {
        return;
    }
    outage::note_signal();
    store_all(answers);
    // For users, fusermount3 detaches a busy mount by itself.
    let unmounted = unmounter.unmount().or_else(|error| match error.raw_os_error() {
        Some(libc::EBUSY) => Ok(rustix::mount::unmount(mountpoint, UnmountFlags::DETACH)?),
        _ => Err(error),
    });
    if let Err(error) = unmounted {
        log!("unmounting {}: {error}", mountpoint.display());
    }
    std::thread::sleep(GRACE);
    store_all(answers);
    std::process::exit(0);
}

/// Stores gathered writes and the pages of mappings. Failed writes are reported where they fail.
fn store_all(answers: &Weak<Answers>) {
    // Without them the session has ended, and every file is closed.
    let Some(answers) = answers.upgrade() else { return };
    answers.write_back.stop();
    for inode in answers.handles.written() {
        answers.tree.kernel.write_back(&inode, inode.stat().size);
    }
}
