//! The ioctls of a mount: its memory, for `daos filesystem query` and `evict` ([`daos_api::dfuse`]), and direct I/O for the
//! interception libraries ([`daos_dfs::direct`]).

use crate::cache::handles::{Handle, Handles};
use crate::cache::inodes::{Inode, ROOT};
use crate::cache::kernel::in_thread;
use crate::file::lease::Role;
use crate::ops::locks::LockDesk;
use crate::ops::tree::Tree;
use daos_api::dfuse::{EVICT, NO_STATISTICS, QUERY, READ_ONLY, USER, Usage};
use daos_dfs::direct::{self, Description, Lease};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::removed;
use fuser::ReplyIoctl;
use std::collections::HashSet;
use std::sync::Arc;

/// What ioctls are answered from.
#[derive(Clone)]
pub struct Ioctls {
    /// The mount.
    pub tree: Arc<Tree>,
    /// Its open files.
    pub handles: Arc<Handles>,
    /// Its locks.
    pub desk: Arc<LockDesk>,
    /// The mount gathers writes, so the interception libraries leave theirs to it.
    pub write_back: bool,
    /// The mount refuses all changes.
    pub is_read_only: bool,
}

/// An ioctl.
pub struct Question<'a> {
    /// The inode that it is about.
    pub number: u64,
    /// The handle that it came by.
    pub handle: u64,
    /// Who asks.
    pub uid: Option<u32>,
    /// The thread that asks.
    pub thread: u32,
    /// Its number.
    pub command: u32,
    /// What came with it.
    pub data: &'a [u8],
}

impl Ioctls {
    /// Answers one.
    pub fn answer(&self, question: &Question<'_>, reply: ReplyIoctl) {
        let own = self.clone();
        let has_lost_lock = |handle: &Handle| self.desk.check(question.handle, handle, question.thread).is_err();
        match (question.command, self.handles.get(question.handle)) {
            // The library then leaves the transfer to the kernel.
            (direct::DESCRIBE | direct::LEASE, Ok(handle)) if has_lost_lock(&handle) => reply.error(fuser::Errno::EIO),
            (EVICT, _) => {
                let number = question.number;
                in_thread(move || send(own.evict(number), reply));
            }
            (command @ (direct::LEASE | direct::LEASE_AFTER_WRITE), Ok(handle)) => {
                let may_wait = handle.inode.leases.is_cached();
                let work = move || reply.ioctl(own.lease(&handle, command == direct::LEASE_AFTER_WRITE) as i32, &[]);
                if may_wait { in_thread(work) } else { work() }
            }
            (_, handle) => send(self.tell(question, handle), reply),
        }
    }

    /// The result and the data of an ioctl that never waits for the kernel.
    fn tell(&self, question: &Question<'_>, handle: Result<Arc<Handle>>) -> Result<(i32, Vec<u8>)> {
        let (own, invalid) = (Ids::of_process(), Errno(libc::EINVAL));
        let data = match question.command {
            QUERY => self.usage(Usage::from_bytes(question.data.try_into().map_err(|_| invalid)?).inode),
            NO_STATISTICS => Vec::new(),
            READ_ONLY => return Ok((self.is_read_only.into(), Vec::new())),
            USER => [own.uid, own.gid].map(u32::to_ne_bytes).concat(),
            direct::DESCRIBE => self.describe(&handle?.inode)?.to_bytes().to_vec(),
            direct::MAPPED => handle.map(|handle| handle.take_role(Role::Mapper)).map(|_| Vec::new())?,
            direct::HANDLES if question.uid != Some(own.uid) => return Errno::err(libc::EPERM),
            direct::HANDLES if self.tree.links.is_isolated() => return Errno::err(libc::EPERM),
            direct::HANDLES => {
                let (offset, handle) = (u64::from_ne_bytes(*question.data.first_chunk().ok_or(invalid)?), handle?);
                let rest = handle.inode.volume.global_handles()?.get(offset as usize..).ok_or(invalid)?;
                let part = &rest[..rest.len().min(direct::HANDLES_BYTES)];
                return Ok((part.len() as i32, part.to_vec()));
            }
            _ => return Errno::err(libc::ENOTTY),
        };
        Ok((0, data))
    }

    fn describe(&self, inode: &Inode) -> Result<Description> {
        let volume = &inode.volume;
        Ok(Description {
            connection: volume.id,
            epoch: volume.dfs.epoch,
            oid: inode.node.oid,
            chunk_bytes: inode.node.file()?.chunk_cells()?,
            pool: volume.pool,
            container: volume.dfs.cont_uuid,
            system: self.tree.links.system().to_owned(),
        })
    }

    fn lease(&self, handle: &Handle, after_write: bool) -> Lease {
        let inode = &handle.inode;
        if self.write_back
            || !handle.is_writable
            || removed::check_before_write(&inode.volume.dfs, &inode.node).is_err()
        {
            return Lease::Refused;
        }
        let role = handle.take_role(Role::Writer);
        if role == Role::Watcher {
            self.tree.kernel.drop_attributes(inode);
        }
        let lease = inode.leases.grant(after_write, || self.tree.kernel.drop_pages(inode));
        if role == Role::Mapper || (after_write && inode.may_have_lost_locks()) { Lease::Refused } else { lease }
    }

    fn usage(&self, inode: u64) -> Vec<u8> {
        let all = self.tree.inodes.all();
        let volumes: HashSet<_> = all.iter().map(|inode| (inode.volume.pool, inode.volume.dfs.cont_uuid)).collect();
        let usage = Usage {
            inodes: all.len() as u64,
            open_files: self.handles.count(),
            pools: volumes.iter().map(|(pool, _)| pool).collect::<HashSet<_>>().len() as u64,
            containers: volumes.len() as u64,
            inode,
            is_resident: all.iter().any(|known| known.shown_number == inode),
        };
        usage.to_bytes().to_vec()
    }

    /// Has the kernel forget an inode with its pages and all below it; of the root, which it can't forget, all that is in it.
    fn evict(&self, number: u64) -> Result<(i32, Vec<u8>)> {
        let shown_number = self.tree.inodes.get(number).map_or(number, |inode| inode.shown_number);
        for inode in self.tree.inodes.all() {
            let (parent, name) = self.tree.name_of(&inode);
            if inode.number != ROOT && (inode.shown_number == shown_number || (number == ROOT && parent == ROOT)) {
                self.tree.kernel.drop_pages(&inode);
                self.tree.kernel.drop_name(parent, &name);
            }
        }
        Ok((0, self.usage(0)))
    }
}

fn send(answer: Result<(i32, Vec<u8>)>, reply: ReplyIoctl) {
    match answer {
        Ok((result, data)) => reply.ioctl(result, &data),
        Err(Errno(errno)) => reply.error(fuser::Errno::from_i32(errno)),
    }
}
