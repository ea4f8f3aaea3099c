//! Drops the pages of a buffered write that a read may have overtaken ([`crate::file::page_writes`]).
//!
//! That has to come before the write's answer. With the answer the kernel raises the file's size, and a reader that has already checked
//! the attributes would get the zeros behind the old end.
//!
//! But the read may just as well have come before the write call, and the page may have been dropped in between. The writer then keeps
//! the page locked until it has the answer, and the request doesn't say so. Such a page isn't valid and needs no drop. So another thread
//! drops the pages, and is waited for until it ends or blocks on a page that no other request has locked.
//!
//! Cost: two threads and a read of those pages, for a write that directly follows another thread's read of them from the engines.

use crate::base::signals;
use crate::base::wake::{POLL_TIME, Progress, Wake};
use crate::cache::inodes::Inode;
use crate::cache::kernel::{Kernel, in_thread};
use crate::file::page_writes::{Overtaken, RecentRead};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// A read may wait for an engine that the write didn't need.
const TIMEOUT: Duration = Duration::from_secs(2);
/// At the first, the request that holds the page may still be on its way to dfuse.
const QUIET_LOOKS: u32 = 2;

/// Drops a write's pages. Reads must no longer wait for it.
pub fn drop_pages(kernel: &Kernel, inode: &Arc<Inode>, write: &Overtaken) {
    let dropper = Arc::new(OnceLock::new());
    let (tell_end, end) = mpsc::channel();
    in_thread({
        let kernel = kernel.clone();
        let inode = inode.clone();
        let dropper = dropper.clone();
        let bytes = write.bytes.start..=write.bytes.end - 1;
        move || {
            // If the write is answered first, whoever checks the pages either waits for this drop or makes its own.
            let dropping = inode.dropping.try_lock().ok();
            if dropping.is_none() {
                inode.known().pages.outdate();
            }
            dropper.get_or_init(signals::own_thread);
            kernel.drop_range(&inode, bytes);
            drop(dropping);
            let _ = tell_end.send(());
        }
    });

    let began = Instant::now();
    let mut readers = Readers::default();
    readers.add(&write.by);
    let mut quiet_looks = 0;
    while quiet_looks < QUIET_LOOKS {
        match end.recv_timeout(POLL_TIME) {
            Ok(()) => return,
            Err(RecvTimeoutError::Timeout) if began.elapsed() < TIMEOUT => {}
            Err(_) => return inode.known().pages.outdate(),
        }
        readers.add(&inode.page_writes.reads_of(&write.bytes));
        // The dropper comes last: whoever unlocks a page wakes it.
        let is_quiet = !readers.may_hold_pages()
            && !inode.page_writes.is_written(&write.bytes)
            && dropper.get().is_some_and(|thread| thread.and_then(signals::is_blocked) != Some(false));
        quiet_looks = if is_quiet { quiet_looks + 1 } else { 0 };
    }
}

/// The reads of a write's pages.
#[derive(Default)]
struct Readers {
    seen: Vec<Arc<RecentRead>>,
    unanswered: Vec<Arc<RecentRead>>,
    /// Outside of readahead, a reader unlocks its page itself when it runs again.
    waking: Vec<Wake>,
}

impl Readers {
    fn add(&mut self, reads: &[Arc<RecentRead>]) {
        for read in reads {
            if !self.seen.iter().any(|seen| Arc::ptr_eq(seen, read)) {
                self.seen.push(read.clone());
                self.unanswered.push(read.clone());
            }
        }
    }

    fn may_hold_pages(&mut self) -> bool {
        let answered = self.unanswered.extract_if(.., |read| read.answered.get().is_some());
        self.waking.extend(answered.map(|read| Wake::new(read.thread, *read.answered.wait())));
        self.waking.retain_mut(|wake| wake.progress() == Progress::Waking);
        !self.unanswered.is_empty() || !self.waking.is_empty()
    }
}
