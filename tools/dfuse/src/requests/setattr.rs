//! Requests that change attributes or the size.

use crate::base::convert::stored_time;
use crate::base::outage::Wait;
use crate::base::reply::answered;
use crate::cache::coherence;
use crate::container::rights::Use;
use crate::file::pages::Occasion;
use crate::ops::files::{self, without_privileges};
use crate::requests::answers::{Answers, Caller};
use daos_dfs::errno;
use daos_dfs::layout::entry::Time;
use daos_dfs::ops::setattr::Change;
use fuser::{FileHandle, INodeNo, ReplyAttr, TimeOrNow};
use std::time::Duration;

/// The fields of a request that count.
pub struct Wanted {
    pub mode: Option<u32>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub size: Option<u64>,
    pub atime: Option<TimeOrNow>,
    pub mtime: Option<TimeOrNow>,
    pub handle: Option<FileHandle>,
    pub drop_privileges: bool,
}

pub fn answer(own: &Answers, caller: Caller, number: INodeNo, wanted: Wanted, reply: ReplyAttr) {
    let Wanted { mode, uid, gid, size, atime, mtime, handle, drop_privileges } = wanted;
    answered!(reply, own.admit(caller, number, Use::Write));
    let inode = answered!(reply, own.tree.inode_to_change(number.0));
    let _extension = size.map(|_| inode.extensions.begin_resize(caller.thread));
    if size.is_some() {
        // Before the locks are checked, since it may take long.
        inode.volume.commit_deferred();
    }
    answered!(reply, size.and(handle).map(|handle| own.handle_for_io(caller, handle)).transpose());
    if size.is_some() && handle.is_none() {
        // truncate(2), by a name.
        answered!(reply, files::revalidate(&own.tree, caller.thread, &inode));
    }
    let is_retry = own.tree.retries.has_found(caller.thread, &inode);
    own.tree.retries.finished(caller.thread);
    own.write_back.flush_gathered(&inode);
    let stat = inode.stat();
    let now = stat.mode;
    // chown(-1, -1) drops set-id bits too, and comes without any field. The kernel doesn't check who calls it.
    let is_empty = mode.or(uid).or(gid).is_none() && size.is_none() && atime.or(mtime).is_none();
    let drop_privileges = drop_privileges || (is_empty && [Some(0), Some(stat.uid)].contains(&caller.uid));
    let mut mode = mode.map(|mode| (now & libc::S_IFMT) | (mode & !libc::S_IFMT));
    if drop_privileges {
        let before = mode.unwrap_or(now);
        let after = if size.is_some() {
            files::mode_after_write(caller.thread, before, stat.gid)
        } else {
            without_privileges(before)
        };
        mode = (after != before).then_some(after).or(mode);
    }
    let mtime = mtime.map(|time| match time {
        TimeOrNow::SpecificTime(time) => stored_time(time),
        TimeOrNow::Now => Time::now(),
    });
    let _scope = size.map(|_| inode.wait_of_write(Wait::current()).enter());
    let _truncation = size.map(|_| inode.truncations.begin(caller.thread));
    let asked = inode.known().pages.mark();
    let change = Change { mode, mtime, size, uid, gid, touch: size.is_none() };
    let deferred = own.deferring().change(&inode, change);
    answered!(reply, inode.pending.check_created());
    let store = || match size {
        Some(_) => coherence::resize(&own.tree.kernel, &inode, || files::change(&inode, change)),
        None => files::change(&inode, change),
    };
    let stat = match deferred.map_or_else(store, Ok) {
        changed if size.is_some() => answered!(reply, changed),
        // It had its name during this call, so the change counts as made just before its removal.
        Err(errno::Errno(libc::ESTALE)) if is_retry => files::changed_in_memory(&inode, change),
        changed => answered!(reply, own.tree.retries.note(caller.thread, changed)),
    };
    own.reply_attributes(&inode, stat, asked, Occasion::Change, Duration::MAX, reply);
}
