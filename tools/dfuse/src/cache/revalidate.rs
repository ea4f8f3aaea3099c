//! Revalidation: noticing that the kernel came to an inode by a name that another client has since moved, replaced or removed.
//!
//! The kernel can't be told that in time, but it looks a whole path up again when a request is answered with ESTALE: once in each system
//! call. The request doesn't say whether it came by a name, or by a descriptor or working directory, which stay good. So a thread is
//! never sent back twice in one call; for a directory only once at all, and for a file in every call.

use crate::base::sync::locked;
use crate::base::system_call::{is_creating_open, line_of};
use crate::cache::inodes::Inode;
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::location::Location;
use daos_dfs::mount::open_files::Hold;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How long after its last request a call that was sent back is taken to go on, unless its end is seen.
const RETRY_TIME: Duration = Duration::from_millis(250);
/// How long the inode that such a call has come to is remembered: the next request about it may have waited for an engine.
const FOUND_TIME: Duration = Duration::from_secs(300);
/// Threads that a directory remembers; those before may be sent back again.
const SENT_BACK_MAX: usize = 256;

/// The threads that were sent back in their current call.
#[derive(Default)]
pub struct Retries(Mutex<HashMap<u32, Retry>>);

#[derive(Clone)]
struct Retry {
    /// When it was last heard of.
    since: Instant,
    /// The inode that it has come to.
    number: u64,
    /// By [`line_of`].
    call: Option<String>,
    /// Keeps the file that it has come to from this mount's removals: the kernel won't look a third time.
    hold: Option<Arc<Hold>>,
    /// What it renames, if it was sent back for that.
    source: Option<Location>,
    /// The name that its last lookup didn't find. The call counts as over, unless a later request shows otherwise.
    missing: Option<Location>,
}

impl Retries {
    /// Sends a thread back to look up a stale inode again, unless it has been.
    ///
    /// # Errors
    /// ESTALE, for the kernel.
    pub fn send_back(&self, thread: u32, inode: &Inode) -> Result<()> {
        if !self.is_due(thread, inode) {
            return Ok(());
        }
        if inode.is_directory() {
            let mut known = inode.known();
            if known.sent_back.len() == SENT_BACK_MAX {
                known.sent_back.clear();
            }
            known.sent_back.push(thread);
        }
        self.begin(thread, inode.number)
    }

    /// Whether a thread's call has been sent back.
    pub fn is_retrying(&self, thread: u32) -> bool {
        self.of(thread).is_some_and(|retry| retry.since.elapsed() < RETRY_TIME)
    }

    /// Whether a call that was sent back has come to this file by fresh names.
    pub fn has_found(&self, thread: u32, inode: &Inode) -> bool {
        self.of(thread).is_some_and(|retry| retry.number == inode.number && retry.hold.is_some())
    }

    /// Whether [`Retries::send_back`] would send it back.
    pub fn is_due(&self, thread: u32, inode: &Inode) -> bool {
        match inode.is_directory() {
            true => !self.is_retrying(thread) && !inode.known().sent_back.contains(&thread),
            false => self.of(thread).is_none_or(|retry| retry.number != inode.number),
        }
    }

    /// Notes what a thread has looked up: a call that was sent back comes there by fresh names. Whether it now holds that file.
    pub fn found(&self, thread: u32, inode: &Inode) -> bool {
        let is_sent_back = locked(&self.0).get(&thread).is_some_and(|retry| retry.missing.is_none());
        let is_needed = is_sent_back && !inode.is_directory() && self.of(thread).is_some();
        // Holds are taken and dropped outside the lock, since both may wait for the engines.
        let mut hold = is_needed.then(|| Arc::new(inode.volume.dfs.hold(inode.node.oid)));
        if let Some(retry) = locked(&self.0).get_mut(&thread).filter(|retry| retry.missing.is_none()) {
            retry.since = Instant::now();
            retry.number = inode.number;
            std::mem::swap(&mut retry.hold, &mut hold);
        }
        is_needed
    }

    /// Notes that a thread's lookup has found nothing. That ends its call, unless it may create the file: then it looks once more.
    pub fn found_nothing(&self, thread: u32, name: &Location) {
        let Some(ended) = self.of(thread).filter(|retry| !retry.call.as_deref().is_some_and(is_creating_open)) else {
            return;
        };
        if let Some(retry) = locked(&self.0).get_mut(&thread) {
            (retry.since, retry.hold, retry.missing) = (Instant::now(), None, Some(name.clone()));
        }
        // It has the last reference to the hold.
        drop(ended);
    }

    /// Notes that a thread renames something to this name. If its last lookup didn't find that, the call has gone on.
    pub fn go_on_at(&self, thread: u32, name: &Location) {
        if let Some(retry) = locked(&self.0).get_mut(&thread).filter(|retry| retry.source.as_ref() != Some(name)) {
            retry.missing.take_if(|missing| missing == name);
        }
    }

    /// Notes that a thread's lookup has found a name. If it has just missed that, the call has gone on: the kernel checks a name that it
    /// has, and looks it up anew when it is gone.
    pub fn note_appearance(&self, thread: u32, directory: ObjectId, name: &[u8]) {
        if let Some(retry) = locked(&self.0).get_mut(&thread).filter(|retry| retry.since.elapsed() < RETRY_TIME) {
            retry.missing.take_if(|missing| missing.parent == directory && missing.name == name);
        }
    }

    /// Passes on the outcome of a request. With ESTALE, that sends the thread back too.
    ///
    /// # Errors
    /// Those of the outcome.
    pub fn note<T>(&self, thread: u32, outcome: Result<T>) -> Result<T> {
        if matches!(outcome, Err(Errno(libc::ESTALE))) {
            self.begin(thread, 0)?;
        }
        outcome
    }

    /// Notes that a thread's call has come to its last request.
    pub fn finished(&self, thread: u32) {
        let is_over = |other: &u32, retry: &mut Retry| *other == thread || retry.since.elapsed() >= FOUND_TIME;
        let over: Vec<_> = locked(&self.0).extract_if(is_over).collect();
        drop(over);
    }

    /// Sends a thread back in any case; `number` is the inode that it has come to, or 0.
    ///
    /// # Errors
    /// ESTALE, always.
    pub fn begin(&self, thread: u32, number: u64) -> Result<()> {
        self.begin_with(thread, number, None)
    }

    /// As [`Retries::begin`], for a rename whose source is stale.
    ///
    /// # Errors
    /// ESTALE, always.
    pub fn begin_rename(&self, thread: u32, source: Location) -> Result<()> {
        self.begin_with(thread, 0, Some(source))
    }

    fn begin_with(&self, thread: u32, number: u64, source: Option<Location>) -> Result<()> {
        self.finished(thread);
        let retry = Retry { since: Instant::now(), number, call: line_of(thread), hold: None, source, missing: None };
        locked(&self.0).insert(thread, retry);
        Errno::err(libc::ESTALE)
    }

    /// A thread's retry, unless it is seen to be in another call by now.
    fn of(&self, thread: u32) -> Option<Retry> {
        let retry = locked(&self.0).get(&thread).filter(|retry| retry.missing.is_none()).cloned()?;
        if retry.call.as_ref().is_some_and(|call| line_of(thread).is_some_and(|now| now != *call)) {
            self.finished(thread);
            return None;
        }
        Some(retry)
    }
}

/// Whether the kernel may have an inode under a name where it was not last found.
pub fn has_moved(inode: &Inode) -> bool {
    let (location, is_shared) = (inode.node.location(), inode.node.shared().is_some());
    let known = inode.known();
    known.stat.links == 0
        || known.old_name_until.is_some_and(|until| Instant::now() < until)
        || if is_shared { !known.told.1 } else { known.told.0 != location }
}

/// Whether a thread's system call is one that the kernel repeats after ESTALE from the lookup of its last name; those that make a name
/// are not. `None`: as [`line_of`].
pub fn retries_lookups(thread: u32) -> Option<bool> {
    const MAKERS: &[i64] = &[
        libc::SYS_mkdirat,
        libc::SYS_mknodat,
        libc::SYS_symlinkat,
        libc::SYS_linkat,
        libc::SYS_bind,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_mkdir,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_mknod,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_symlink,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_link,
    ];
    Some(!MAKERS.contains(&line_of(thread)?.split(' ').next()?.parse().ok()?))
}
