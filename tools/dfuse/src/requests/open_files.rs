//! Requests that open, read and write a file: what each waits for, and on which thread. [`crate::ops::data`] moves the bytes.

use crate::base::outage::Wait;
use crate::base::reply::answered;
use crate::base::sync::locked;
use crate::base::threads::Threads;
use crate::cache::coherence;
use crate::cache::handles::Handle;
use crate::cache::kernel::in_thread;
use crate::container::rights::Use;
use crate::file::appends::Piece;
use crate::file::pages::Path;
use crate::ops::data::{Data, Io};
use crate::ops::files;
use crate::requests::answers::{Answers, Caller};
use daos_dfs::errno;
use daos_dfs::ops::removed;
use fuser::{Errno, FileHandle, INodeNo, ReplyData, ReplyOpen, ReplyWrite, WriteFlags};
use std::sync::Arc;

/// Answers an open with these `O_*` flags.
pub fn open(own: &Answers, caller: Caller, number: INodeNo, flags: i32, drop_privileges: bool, reply: ReplyOpen) {
    if flags & libc::O_ACCMODE != libc::O_WRONLY {
        answered!(reply, own.admit(caller, number, Use::Read));
    }
    if flags & (libc::O_ACCMODE | libc::O_TRUNC) != libc::O_RDONLY {
        answered!(reply, own.admit(caller, number, Use::Write));
    }
    let handle = Handle::new(answered!(reply, own.tree.inode(number.0)), flags);
    let inode = handle.inode.clone();
    if handle.is_writable || flags & libc::O_TRUNC != 0 {
        answered!(reply, inode.volume.check_changeable());
    }
    if answered!(reply, files::revalidate(&own.tree, caller.thread, &inode)) {
        own.tree.kernel.drop_attributes(&inode);
    }
    let is_retry = own.tree.retries.has_found(caller.thread, &inode);
    own.tree.retries.finished(caller.thread);
    // Without write access, the kernel finds that out only after the truncation.
    if flags & libc::O_TRUNC != 0 && !handle.is_writable && own.handles.is_executed(&inode) {
        return reply.error(Errno::ETXTBSY);
    }
    let truncation = (flags & libc::O_TRUNC != 0).then(|| inode.truncations.begin(caller.thread));
    let _extension = truncation.is_some().then(|| inode.extensions.begin_resize(caller.thread));
    if truncation.is_some() {
        own.write_back.flush(&inode);
        if drop_privileges && answered!(reply, files::drop_privileges(caller.thread, &inode)) {
            own.tree.kernel.drop_attributes(&inode);
        }
        match files::truncate_at_open(&inode) {
            // It had its name during this call, so it counts as removed just after it. A reader would find the old contents.
            Err(errno::Errno(libc::ESTALE)) if is_retry && flags & libc::O_ACCMODE == libc::O_WRONLY => {}
            truncated => answered!(reply, own.tree.retries.note(caller.thread, truncated)),
        }
    }
    reply.opened(FileHandle(own.handles.insert(handle)), coherence::open_flags(&inode, flags));
}

/// Answers a read. It is called on a serving thread.
pub fn read(own: &Arc<Answers>, io: Io, size: u32, reply: ReplyData) {
    let _scope = Wait::of_caller(io.thread).enter();
    let bytes = io.offset..io.offset + u64::from(size);
    let page_read = (io.path == Path::Buffered).then(|| io.handle.inode.page_writes.begin_read(&bytes, io.thread));
    let io = Io { page_read, ..io };
    if io.page_read.as_ref().is_some_and(|read| read.must_wait) {
        // Not in a spare thread: the write may be yet to get one.
        let answers = own.clone();
        return in_thread(move || {
            io.handle.inode.page_writes.wait_for(&bytes);
            let spare = answers.threads.for_pages().clone();
            spare.hand_over(move || answers.data.read(io, size as usize, reply));
        });
    }
    // Gathered writes are sent first, which can't wait in an event queue.
    let blocked =
        (io.handle.inode.pending.is_used() || io.handle.inode.size_if_new().is_some()).then(|| own.threads.block());
    if let Some(None) = blocked {
        let (answers, spare) = (own.clone(), spare_threads(own, io.path));
        return spare.hand_over(move || answers.data.read(io, size as usize, reply));
    }
    own.data.read(io, size as usize, reply);
}

/// Answers a write through a descriptor with these `O_*` flags. It is called on a serving thread.
pub fn write(own: &Arc<Answers>, io: Io, data: &[u8], how: WriteFlags, flags: i32, reply: ReplyWrite) {
    let path = io.path;
    let handle = &io.handle;
    let bytes = io.offset..io.offset + data.len() as u64;
    // A page of a mapping is written back at its place, and its writer may be waiting in msync.
    let is_of_mapping = how.contains(WriteFlags::FUSE_WRITE_CACHE);
    let writer = (!is_of_mapping).then_some(io.thread);
    let page_write = (path == Path::Buffered).then(|| handle.inode.page_writes.begin(bytes, writer));
    let flags = if is_of_mapping { libc::O_DSYNC } else { flags };
    if !is_of_mapping {
        handle.inode.truncations.note_write();
    }
    let wait = if is_of_mapping { Wait::OF_MOUNT } else { Wait::of_caller(io.thread) };
    let _scope = handle.inode.wait_of_write(wait).enter();
    let may_append = !is_of_mapping && locked(&handle.appends).may_include(flags);
    let may_be_zeroed = path == Path::Buffered && !is_of_mapping;
    let suspicion = may_be_zeroed.then(|| handle.inode.known().pages.tails.suspect(io.offset, data)).flatten();
    // Appends, repairs, gathered writes and the check for a removal can't wait in an event queue.
    let may_block =
        may_append || suspicion.is_some() || own.write_back.is_enabled() || removed::is_check_due(&handle.inode.node);
    let further = writer.and_then(|thread| handle.inode.extensions.note_request(thread));
    let io = Io { page_write, further, ..io };
    let write = move |own: &Answers, data: &[u8]| {
        if own.write_back.is_enabled() && io.handle.inode.known().has_lockers {
            io.handle.inode.volume.commit_deferred();
        }
        // It may have waited for that, or for a spare thread, since the last check.
        answered!(reply, own.desk.check(io.number, &io.handle, io.thread));
        if how.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
            answered!(reply, files::refresh_mode(&io.handle.inode));
            if answered!(reply, files::drop_privileges(io.thread, &io.handle.inode)) {
                own.tree.kernel.drop_attributes(&io.handle.inode);
            }
        }
        let answer = if may_append { Data::write_or_append } else { Data::write };
        let piece = Piece { thread: io.thread, offset: io.offset, data, flags, path };
        let original = suspicion.and_then(|suspicion| {
            let append_offset = locked(&io.handle.appends).call_offset(piece);
            suspicion.original(piece, io.handle.inode.number, append_offset)
        });
        let io = Io { has_zeroed_pages: original.is_some(), ..io };
        answer(&own.data, io, original.as_deref().unwrap_or(data), flags, reply);
    };
    let blocked = may_block.then(|| own.threads.block());
    if let Some(None) = blocked {
        let (answers, data) = (own.clone(), data.to_vec());
        return spare_threads(own, path).hand_over(move || write(&answers, &data));
    }
    write(own, data);
}

/// Direct I/O may wait for pages, so it stays off the threads that serve those.
fn spare_threads(own: &Answers, path: Path) -> &Arc<Threads> {
    match path {
        Path::Buffered => own.threads.for_pages(),
        Path::Direct => &own.threads,
    }
}
