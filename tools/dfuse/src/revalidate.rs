//! Revalidation: noticing that the kernel came to an inode by a name that another client has since moved, replaced or removed.
//!
//! The kernel can't be told that in time, but it looks a whole path up again when a request is answered with ESTALE: once in each system
//! call. The request doesn't say whether it came by a name, or by a descriptor or working directory, which stay good. So each thread is
//! sent back once for each such inode, and never twice in one call.

use crate::handles::locked;
use crate::inodes::Inode;
use daos_dfs::errno::{Errno, Result};
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long a call that was sent back is taken to go on, unless its end is seen.
const RETRY_TIME: Duration = Duration::from_millis(250);
/// Threads that an inode remembers; those before may be sent back again.
const SENT_BACK_MAX: usize = 256;

/// The threads that were sent back in their current call.
#[derive(Default)]
pub struct Retries(Mutex<HashMap<u32, Instant>>);

impl Retries {
    /// Sends a thread back to look up a stale inode again, unless it has been.
    ///
    /// # Errors
    /// ESTALE, for the kernel.
    pub fn send_back(&self, thread: u32, inode: &Inode) -> Result<()> {
        let (mut retrying, mut known) = (locked(&self.0), inode.known());
        retrying.retain(|_, since| since.elapsed() < RETRY_TIME);
        if known.sent_back.contains(&thread) || retrying.contains_key(&thread) {
            return Ok(());
        }
        if known.sent_back.len() == SENT_BACK_MAX {
            known.sent_back.clear();
        }
        known.sent_back.push(thread);
        retrying.insert(thread, Instant::now());
        Errno::err(libc::ESTALE)
    }

    /// Notes that a thread's call has come to its last request.
    pub fn finished(&self, thread: u32) {
        locked(&self.0).remove(&thread);
    }
}

/// Whether an inode was last found somewhere else than where the kernel has it.
pub fn has_moved(inode: &Inode) -> bool {
    let (location, is_shared) = (inode.node.location(), inode.node.shared().is_some());
    let known = inode.known();
    known.stat.links == 0 || if is_shared { !known.told.1 } else { known.told.0 != location }
}
