//! Reads and writes of the kernel.
//!
//! The first few wait on their serving threads: a write's data goes from the kernel's buffer to the engines as it is, and a read is made
//! into a buffer that the thread keeps. Further ones go to [event queues](crate::queues) and are answered from their completions.

use crate::handles::Handle;
use crate::locks::LockDesk;
use crate::queues::{self, Lane, Transfers};
use crate::reply::answered;
use crate::write_back::WriteBack;
use daos_dfs::errno::Result;
use daos_dfs::ops::gather::Position;
use daos_dfs::ops::io;
use fuser::{ReplyData, ReplyWrite};
use std::cell::RefCell;
use std::sync::Arc;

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
    /// Where in the file.
    pub offset: u64,
}

/// What reads and writes are answered from.
pub struct Data {
    transfers: Transfers,
    desk: Arc<LockDesk>,
    write_back: Arc<WriteBack>,
}

impl Io {
    /// That no lock was lost while it was under way.
    fn check_locks(&self, desk: &LockDesk) -> Result<()> {
        desk.check(self.number, &self.handle, self.thread)
    }
}

impl Data {
    /// Of a mount.
    pub fn new(transfers: Transfers, desk: Arc<LockDesk>, write_back: Arc<WriteBack>) -> Data {
        Data { transfers, desk, write_back }
    }

    /// Answers a read.
    pub fn read(&self, request: Io, size: usize, reply: ReplyData) {
        let inode = request.handle.inode.clone();
        self.write_back.flush(&inode);
        let _blocked = match self.transfers.lane() {
            Lane::Here(blocked) => blocked,
            Lane::Queued(queue) => {
                let desk = self.desk.clone();
                return queues::start(async move {
                    let _io = inode.leases.begin_kernel_io(request.handle.role());
                    let data = answered!(
                        reply,
                        io::read_queued(&inode.volume.dfs, &inode.node, &queue, request.offset, size).await
                    );
                    answered!(reply, request.check_locks(&desk));
                    reply.data(&data);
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
            answered!(reply, request.check_locks(&self.desk));
            reply.data(&buffer[..got]);
        });
    }

    /// Answers a write with these `O_*` flags.
    pub fn write(&self, request: Io, data: &[u8], flags: i32, reply: ReplyWrite) {
        let (inode, len) = (request.handle.inode.clone(), data.len() as u32);
        let position = if flags & libc::O_APPEND != 0 { Position::End } else { Position::At(request.offset) };
        if flags & (libc::O_APPEND | libc::O_DIRECT) != 0 {
            // It has passed the kernel's pages.
            inode.known().pages.forget_generation();
        }
        let may_wait = flags & (libc::O_DSYNC | libc::O_DIRECT) == 0;
        let _io = inode.leases.begin_kernel_io(request.handle.role());
        if !answered!(reply, self.write_back.gather(&request.handle, position, data, may_wait)) {
            let dfs = &inode.volume.dfs;
            match (position, self.transfers.lane()) {
                (Position::End, _) => _ = answered!(reply, io::append_bytes(dfs, &inode.node, data)),
                (Position::At(offset), Lane::Here(_blocked)) => {
                    answered!(reply, io::write_at(dfs, &inode.node, offset, data))
                }
                (Position::At(offset), Lane::Queued(queue)) => {
                    let (desk, data, inode) = (self.desk.clone(), data.to_vec(), inode.clone());
                    return queues::start(async move {
                        let _io = inode.leases.begin_kernel_io(request.handle.role());
                        answered!(reply, io::write_queued(&inode.volume.dfs, &inode.node, &queue, offset, data).await);
                        answered!(reply, request.check_locks(&desk));
                        reply.written(len);
                    });
                }
            }
        }
        answered!(reply, request.check_locks(&self.desk));
        reply.written(len);
    }
}
