//! Reads and writes of the kernel.
//!
//! The first few wait on their serving threads: a write's data goes from the kernel's buffer to the engines as it is, and a read is made
//! into a buffer that the thread keeps. Further ones go to [event queues](crate::base::queues) and are answered from their completions.

use crate::base::queues::{self, Lane, Transfers};
use crate::base::reply::answered;
use crate::base::sync::locked;
use crate::cache::coherence;
use crate::cache::handles::Handle;
use crate::cache::inodes::Inode;
use crate::cache::kernel::{Kernel, in_thread, in_thread_or_here};
use crate::cache::overtaken;
use crate::cache::readahead::{Block, Version};
use crate::file::appends::{Action, Piece};
use crate::file::extension::{FurtherRequest, Start};
use crate::file::page_writes::{PageRead, PageWrite};
use crate::file::pages::Path;
use crate::file::short_reads::{Ending, ShortRead};
use crate::ops::locks::LockDesk;
use crate::ops::write_back::WriteBack;
use daos_dfs::errno::Result;
use daos_dfs::ops::gather::Position;
use daos_dfs::ops::io;
use fuser::{ReplyData, ReplyWrite};
use std::borrow::Cow;
use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;
use std::thread;
use std::time::Instant;

thread_local! {
    /// Where reads go.
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// A read or write.
pub struct Io {
    /// The open file.
    pub handle: Arc<Handle>,
    /// Its number.
    pub number: u64,
    /// The thread that asks.
    pub thread: u32,
    /// When dfuse took it from the kernel.
    pub arrived: Instant,
    /// Where in the file.
    pub offset: u64,
    /// Whether the kernel's pages have the data.
    pub path: Path,
    /// Of a buffered write.
    pub page_write: Option<PageWrite>,
    /// Of a buffered read.
    pub page_read: Option<PageRead>,
    /// The most that the kernel's size could be when a write began.
    pub size_before: u64,
    /// A write's pages have [zeros](crate::file::zeroed_tails) in the place of some of its data.
    pub has_zeroed_pages: bool,
    /// Of a write whose call has begun to extend the file.
    #[expect(dead_code, reason = "it acts when it is dropped")]
    pub further: Option<FurtherRequest>,
}

/// What reads and writes are answered from.
pub struct Data {
    transfers: Transfers,
    desk: Arc<LockDesk>,
    write_back: Arc<WriteBack>,
    kernel: Kernel,
}

impl Io {
    /// Of a request that has just come.
    pub fn new(handle: Arc<Handle>, number: u64, thread: u32, offset: u64, path: Path) -> Io {
        let arrived = Instant::now();
        Io {
            handle,
            number,
            thread,
            arrived,
            offset,
            path,
            page_write: None,
            page_read: None,
            size_before: u64::MAX,
            has_zeroed_pages: false,
            further: None,
        }
    }

    fn begin_write(&mut self, kernel: &Kernel) {
        self.size_before = self.handle.inode.known().pages.size_max();
        coherence::begin_change(kernel, &self.handle.inode, self.path);
    }

    /// That no lock was lost while it was under way.
    fn check_locks(&self, desk: &LockDesk) -> Result<()> {
        desk.check(self.number, &self.handle, self.thread)
    }

    fn end_read(self, desk: &LockDesk, data: &[u8], wanted: usize, reply: ReplyData) {
        answered!(reply, self.check_locks(desk));
        if data.len() == wanted || self.path == Path::Direct {
            return reply.data(data);
        }
        let inode = self.handle.inode.clone();
        let range = self.offset..self.offset + wanted as u64;
        let read = ShortRead {
            thread: self.thread,
            arrived: self.arrived,
            missing: self.offset + data.len() as u64..range.end,
            is_empty: data.is_empty(),
            is_beside_drop: inode.dropping.try_lock().is_err(),
        };
        let ending = inode.known().pages.end_short_read(&read);
        let is_own_truncation = inode.truncations.is_pending();
        if !is_own_truncation && ending == Ending::Short {
            return reply.data(data);
        }
        let mut data = data.to_vec();
        in_thread(move || {
            if is_own_truncation {
                inode.truncations.wait();
            } else {
                complete_from_past(&inode, range, &mut data);
            }
            reply.data(&data);
            drop(self.page_read);
        });
    }

    fn answer_write(&self, written: Result<()>, bytes: usize, reply: ReplyWrite) {
        let inode = &self.handle.inode;
        // A `stat` may have raised the size since the write began. The write still counts as extending, so that it starts its call.
        let size = self.size_before.min(inode.known().pages.size_max());
        let is_new = |end: u64| written.is_ok() && end > size;
        let start = if is_new(self.offset) { Start::BehindGap } else { Start::Within };
        let end = self.offset + bytes as u64;
        let _extension = is_new(end).then(|| inode.extensions.begin(self.thread, self.offset..end, start));
        let mut known = inode.known();
        known.pages.end_write();
        known.promised.end_change();
        known.pages.short_reads.note_update(self.thread);
        if written.is_ok() {
            known.pages.extend(end);
        }
        if written.is_err() || self.path == Path::Direct || self.has_zeroed_pages {
            known.pages.outdate();
        }
        drop(known);
        answered!(reply, written);
        reply.written(bytes as u32);
    }
}

impl Data {
    /// Of a mount.
    pub fn new(transfers: Transfers, desk: Arc<LockDesk>, write_back: Arc<WriteBack>, kernel: Kernel) -> Data {
        Data { transfers, desk, write_back, kernel }
    }

    /// Answers a read.
    pub fn read(self: &Arc<Self>, request: Io, size: usize, reply: ReplyData) {
        let inode = request.handle.inode.clone();
        inode.known().pages.begin_read(request.path, size as u64);
        let version = (request.path == Path::Buffered).then(|| Version::of(&inode)).flatten();
        self.write_back.flush_contents(&inode);
        let range = request.offset..request.offset + size as u64;
        let blocks = locked(&request.handle.stream).read(&inode, version, &range, || self.transfers.queue());
        if blocks.is_empty() {
            return self.fetch(request, size, reply);
        }
        let own = self.clone();
        queues::start(async move {
            let _io = inode.leases.begin_kernel_io(request.handle.role());
            for block in &blocks {
                block.arrival().await;
            }
            match join(&blocks, &range).filter(|_| Version::of(&inode) == version) {
                Some(data) => request.end_read(&own.desk, &data, size, reply),
                None => own.transfers.threads.for_pages().clone().hand_over(move || own.fetch(request, size, reply)),
            }
        });
    }

    fn fetch(&self, request: Io, size: usize, reply: ReplyData) {
        let inode = request.handle.inode.clone();
        let lane = if request.path == Path::Direct { self.transfers.direct_read_lane() } else { self.transfers.lane() };
        let _blocked = match lane {
            Lane::Here(blocked) => blocked,
            Lane::Queued(queue) => {
                let (desk, threads, starter) =
                    (self.desk.clone(), self.transfers.threads.clone(), thread::current().id());
                return queues::start(async move {
                    let _io = inode.leases.begin_kernel_io(request.handle.role());
                    let read = io::read_queued(&inode.volume.dfs, &inode.node, &queue, request.offset, size).await;
                    // If it has ended at once, this is still the serving thread, which must not block in a direct read's reply.
                    let must_move = request.path == Path::Direct && thread::current().id() == starter;
                    let end = move || {
                        let data = answered!(reply, read);
                        request.end_read(&desk, &data, size, reply);
                    };
                    if must_move { threads.hand_over(end) } else { end() }
                });
            }
        };
        let _io = inode.leases.begin_kernel_io(request.handle.role());
        BUFFER.with_borrow_mut(|buffer| {
            if buffer.len() < size {
                buffer.resize(size, 0);
            }
            let got =
                answered!(reply, io::read_at(&inode.volume.dfs, &inode.node, request.offset, &mut buffer[..size]));
            request.end_read(&self.desk, &buffer[..got], size, reply);
        });
    }

    /// Answers a write with these `O_*` flags that may be an append. It may wait for other requests.
    pub fn write_or_append(self: &Arc<Self>, mut request: Io, data: &[u8], flags: i32, reply: ReplyWrite) {
        let inode = &request.handle.inode.clone();
        let piece = Piece { thread: request.thread, offset: request.offset, data, flags, path: request.path };
        let action = locked(&request.handle.appends).action(piece, inode.number);
        let appended = match &action {
            Action::Write => return self.write(request, data, flags, reply),
            Action::Append => Some(data),
            Action::AppendWhole(whole) => Some(&whole[..]),
            Action::Acknowledge => None,
        };
        let _io = inode.leases.begin_kernel_io(request.handle.role());
        request.begin_write(&self.kernel);
        let written = appended.map_or(Ok(()), |data| self.append(&request.handle, data, flags));
        let written = written.and_then(|()| request.check_locks(&self.desk));
        if written.is_err() {
            locked(&request.handle.appends).note_failure();
        }
        inode.known().pages.note_append();
        // The kernel is about to raise the size, which would show the zeros in the last page. A buffered write has that page locked.
        let has_pages = inode.known().pages.is_filled() || inode.dropping.try_lock().is_err();
        if request.path == Path::Direct && has_pages {
            self.kernel.drop_range(inode, request.offset..=u64::MAX);
        }
        self.end_write(request, written, data.len(), reply);
    }

    fn append(&self, handle: &Handle, data: &[u8], flags: i32) -> Result<()> {
        if !self.write_back.gather(handle, Position::End, data, may_wait(flags))? {
            io::append_bytes(&handle.inode.volume.dfs, &handle.inode.node, data)?;
        }
        Ok(())
    }

    /// Answers a write at its offset.
    pub fn write(self: &Arc<Self>, mut request: Io, data: &[u8], flags: i32, reply: ReplyWrite) {
        let inode = request.handle.inode.clone();
        let _io = inode.leases.begin_kernel_io(request.handle.role());
        request.begin_write(&self.kernel);
        let gathered = self.write_back.gather(&request.handle, Position::At(request.offset), data, may_wait(flags));
        if gathered != Ok(false) {
            return self.end_write(request, gathered.map(drop), data.len(), reply);
        }
        match self.transfers.lane() {
            Lane::Here(_blocked) => {
                let written = io::write_at(&inode.volume.dfs, &inode.node, request.offset, data);
                self.end_write(request, written, data.len(), reply);
            }
            Lane::Queued(queue) => {
                let own = self.clone();
                let data = data.to_vec();
                queues::start(async move {
                    let inode = request.handle.inode.clone();
                    let _io = inode.leases.begin_kernel_io(request.handle.role());
                    let bytes = data.len();
                    let written = io::write_queued(&inode.volume.dfs, &inode.node, &queue, request.offset, data).await;
                    own.end_write(request, written, bytes, reply);
                });
            }
        }
    }

    fn end_write(&self, mut request: Io, written: Result<()>, bytes: usize, reply: ReplyWrite) {
        let written = written.and_then(|()| request.check_locks(&self.desk));
        request.handle.inode.note_content_change();
        // Reads that wait for an overtaken write go on from here, since the drop waits for them.
        let page_write = request.page_write.take_if(|write| write.overtaken.is_some());
        let Some(write) = page_write.and_then(|mut write| write.overtaken.take()) else {
            return request.answer_write(written, bytes, reply);
        };
        let kernel = self.kernel.clone();
        // Not in a spare thread, which those reads may need.
        in_thread_or_here(move || {
            overtaken::drop_pages(&kernel, &request.handle.inode, &write);
            request.answer_write(written, bytes, reply);
        });
    }
}

/// The bytes of a range that was read ahead.
fn join<'a>(blocks: &'a [Arc<Block>], range: &Range<u64>) -> Option<Cow<'a, [u8]>> {
    let parts: Vec<_> = blocks.iter().map(|block| block.part(range)).collect::<Option<_>>()?;
    Some(if let [only] = parts[..] { only.into() } else { parts.concat().into() })
}

/// Whether a write with these flags may be gathered.
fn may_wait(flags: i32) -> bool {
    flags & (libc::O_DSYNC | libc::O_DIRECT) == 0
}

/// Adds to the data of a range what the versions that the kernel was told of had behind it, as far as the engines still have that.
fn complete_from_past(inode: &Inode, range: Range<u64>, data: &mut Vec<u8>) {
    while range.start + (data.len() as u64) < range.end {
        let offset = range.start + data.len() as u64;
        let Some(told) = inode.known().pages.short_reads.version_with(offset) else { break };
        let mut old = vec![0; (told.size.min(range.end) - offset) as usize];
        if io::read_past(&inode.volume.dfs, &inode.node, told.read_epoch(), offset, &mut old) != Ok(old.len()) {
            break;
        }
        data.extend(old);
    }
    inode.known().pages.outdate();
}
