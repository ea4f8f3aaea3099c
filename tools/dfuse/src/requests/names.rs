//! Requests that look a name up or remove it.

use crate::base::convert;
use crate::base::reply::answered;
use crate::cache::kernel::in_thread;
use crate::cache::revalidate::has_moved;
use crate::cache::views;
use crate::container::rights::Use;
use crate::ops::{file_handles, snapshots};
use crate::requests::answers::{Answers, Caller, GENERATION};
use daos_dfs::errno;
use daos_dfs::layout::location::Location;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::attr::Stat;
use fuser::{Errno, INodeNo, ReplyEmpty, ReplyEntry};
use std::sync::Arc;

pub fn lookup(own: &Arc<Answers>, caller: Caller, parent: INodeNo, name: &[u8], reply: ReplyEntry) {
    answered!(reply, own.admit(caller, parent, Use::Read));
    if name == b"." || name == b".." {
        own.write_back.commit_all();
        let number = if name == b"." { Ok(parent.0) } else { file_handles::parent_of(&own.tree, parent.0) };
        let number = answered!(reply, number);
        // It may be a long search, which must not use up the spare threads.
        let own = own.clone();
        return in_thread(move || own.lookup_number(caller.thread, number, reply));
    }
    if let Some((catalog, _)) = own.in_catalog(parent) {
        return own.lookup_in_catalog(catalog, parent, name, reply);
    }
    let parent = answered!(reply, own.tree.directory(parent.0));
    if parent.volume.is_snapshot_directory() {
        return own.reply_entry(snapshots::lookup(&own.tree, &parent, name), reply);
    }
    let (found, missing) = (own.tree.lookup(caller.thread, &parent, name), parent.volume.caching().missing_names);
    if let Some(link) = found.as_ref().ok().filter(|inode| inode.node.shared().is_some()) {
        own.tree.link_counts.note_link(parent.number, name, link.number);
    }
    if !matches!(found, Err(errno::Errno(libc::ENOENT))) {
        return own.reply_entry(found, reply);
    } else if views::is_reserved(&parent, name) {
        return own.reply_entry(snapshots::enter_directory(&own.tree, &parent), reply);
    }
    // In a directory that has moved, the call may have been sent back and may go on to make the name.
    let location = Location::new(parent.node.oid, name);
    if !has_moved(&parent) {
        own.tree.retries.found_nothing(caller.thread, &location);
    }
    let missing = missing.max(parent.volume.promise_name(&location, None));
    if missing.is_zero() {
        return reply.error(Errno::ENOENT);
    }
    // An entry without a number: the kernel remembers that there is nothing.
    reply.entry_with_ttls(&missing, &missing, &convert::attributes(0, &Stat::default()), GENERATION);
}

pub fn unlink(own: &Answers, caller: Caller, parent: INodeNo, name: &[u8], reply: ReplyEmpty) {
    let _request = own.tree.link_counts.begin_request(parent.0, name, caller.thread);
    answered!(reply, own.admit(caller, parent, Use::Write));
    let parent = answered!(reply, own.tree.directory(parent.0));
    answered!(reply, own.tree.checking_directory(caller.thread, &parent, || Ok(())));
    own.tree.retries.finished(caller.thread);
    answered!(reply, own.deferring().unlink(&parent, name));
    reply.ok();
}

pub fn rmdir(own: &Answers, caller: Caller, parent: INodeNo, name: &[u8], reply: ReplyEmpty) {
    answered!(reply, own.admit(caller, parent, Use::Write));
    let parent = answered!(reply, own.tree.directory(parent.0));
    if parent.volume.is_snapshot_directory() {
        let Some((uid, gid)) = caller.uid.zip(caller.gid) else { return reply.error(Errno::EPERM) };
        answered!(reply, snapshots::destroy(&parent, name, Ids { uid, gid }));
        return reply.ok();
    }
    answered!(reply, own.tree.checking_directory(caller.thread, &parent, || Ok(())));
    own.tree.retries.finished(caller.thread);
    answered!(reply, own.deferring().remove_directory(&parent, name));
    reply.ok();
}
