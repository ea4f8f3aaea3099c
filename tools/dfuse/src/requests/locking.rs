//! Lock requests, in order with the file's data: taking a lock drops stale pages, and giving one up stores what was written under it.

use crate::base::reply::answered;
use crate::base::system_call::may_map;
use crate::cache::coherence;
use crate::cache::inodes::{Inode, LOCKED_ATTRIBUTE_TIME};
use crate::ops::locks::FLOCK_BYTE;
use crate::ops::tree::Tree;
use crate::requests::answers::Answers;
use daos_dfs::errno::Result;
use daos_dfs::ops::locks::Lock;
use fuser::ReplyEmpty;
use std::sync::Arc;

/// What a program wants of a lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wish {
    Try,
    Wait,
    Unlock,
}

/// Answers a thread's request that came through a handle. It may wait for other requests.
pub fn answer(
    own: &Arc<Answers>,
    inode: Arc<Inode>,
    handle: u64,
    lock: Lock,
    wish: Wish,
    thread: u32,
    reply: ReplyEmpty,
) {
    let kernel = &own.tree.kernel;
    // Who gets a lock next has to find what was written under it, even if this mount stops.
    if !lock.exclusive {
        write_pages(own, &inode, lock, thread);
    }
    inode.volume.commit_deferred();
    own.write_back.flush(&inode);
    // Others would lock the file that has its name.
    answered!(reply, inode.pending.check_created());
    if inode.volume.dfs.writable && own.write_back.serve(&inode.volume) {
        inode.volume.locks.allow_delegation();
    }
    if inode.attribute_timeout() > LOCKED_ATTRIBUTE_TIME {
        kernel.drop_attributes(&inode);
    }
    match wish {
        Wish::Unlock => {
            // What was stored in pages under a lost lock is refused now, rather than written later.
            if inode.may_have_lost_locks() {
                kernel.drop_pages(&inode);
            }
            answered!(reply, own.desk.unlock(&inode, lock.owner, lock.first, lock.last));
            return reply.ok();
        }
        Wish::Try => answered!(reply, own.desk.try_lock(&inode, handle, lock)),
        Wish::Wait => {
            if let Some(blocker) = answered!(reply, own.desk.acquire(&inode, handle, lock)) {
                let granted = when_granted(own, inode.clone(), thread, reply);
                return own.desk.wait(inode, handle, lock, blocker, thread, Box::new(granted));
            }
        }
    }
    after_lock(&own.tree, &inode, thread);
    reply.ok();
}

fn after_lock(tree: &Tree, inode: &Inode, thread: u32) {
    // The last holder of a lock file may have removed it, which the next one checks.
    tree.expire_name(inode);
    coherence::after_lock(&tree.kernel, inode, thread);
}

fn when_granted(
    own: &Answers,
    inode: Arc<Inode>,
    thread: u32,
    reply: ReplyEmpty,
) -> impl FnOnce(Result<()>) + Send + 'static {
    let threads = own.threads.clone();
    let tree = own.tree.clone();
    move |outcome| {
        answered!(reply, outcome);
        threads.hand_over(move || {
            after_lock(&tree, &inode, thread);
            reply.ok();
        });
    }
}

/// Has the kernel write what a thread's mappings have stored in the exclusive ranges that end with its request. It can only do so by
/// dropping those pages, so all others are left alone.
fn write_pages(own: &Answers, inode: &Inode, request: Lock, thread: u32) {
    let pages = inode.known().pages.clone();
    if !pages.is_filled() && inode.dropping.try_lock().is_ok() {
        return;
    }
    let ended = |held: Lock| {
        let bytes = held.first.max(request.first)..=held.last.min(request.last);
        (!bytes.is_empty()).then_some(if held.first == FLOCK_BYTE { 0..=u64::MAX } else { bytes })
    };
    let held = inode.volume.locks.held_exclusively(inode.node.oid, request);
    let ranges: Vec<_> = held.into_iter().filter_map(ended).filter(|bytes| pages.may_reach(*bytes.start())).collect();
    if !ranges.is_empty() && may_map(thread, inode.number) {
        ranges.into_iter().for_each(|bytes| own.tree.kernel.drop_range(inode, bytes));
    }
}
