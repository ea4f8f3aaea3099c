//! Requests of the kernel, answered by a [`Volume`] and a [`LockDesk`].
//!
//! Any number of threads answer at a time; each waits for its own messages. Data of writes goes from the kernel's buffer to
//! the engines as it is; reads are made into a buffer that the thread keeps.

use crate::inodes::Inode;
use crate::listing::Listing;
use crate::memory::Memory;
use crate::volume::{Content, Volume, without_privileges};
use crate::waiting::LockDesk;
use daos_dfs::attr::{Change, Stat};
use daos_dfs::entry::{self, Time};
use daos_dfs::errno;
use daos_dfs::io;
use daos_dfs::locks::Lock;
use daos_dfs::mount::Ids;
use daos_dfs::node::NodeKind;
use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags, IoctlFlags,
    KernelConfig, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory,
    ReplyDirectoryPlus, ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLock, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyWrite,
    ReplyXattr, Request, TimeOrNow, WriteFlags,
};
use std::cell::RefCell;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::io::Result as IoResult;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Largest read or write that the kernel sends.
const TRANSFER_MAX: u32 = 1 << 20;
/// Entries that are looked up for one answer with attributes: as many as a page has room for.
const LOOKED_UP: usize = 25;
/// Requests that the kernel sends ahead of programs.
const BACKGROUND: u16 = 64;
/// Unit of the pool's space.
const SPACE_UNIT: u64 = 4096;
/// Handle of files: all that counts is in the inode and in the flags of each request.
const NO_HANDLE: FileHandle = FileHandle(0);
const GENERATION: Generation = Generation(0);

thread_local! {
    /// Where reads go.
    static ROOM: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// How locks and writes are kept.
#[derive(Clone, Copy, Debug)]
pub struct Manner {
    /// The kernel collects writes.
    pub write_back: bool,
    /// Other mounts see the locks.
    pub shared_locks: bool,
}

/// The file system as `fuser` calls it.
pub struct Service {
    volume: Arc<Volume>,
    desk: Arc<LockDesk>,
    manner: Manner,
    memory: Memory,
    listings: Mutex<HashMap<u64, Arc<Mutex<Listing>>>>,
    next_listing: AtomicU64,
}

/// The value, or the error as the answer.
macro_rules! answered {
    ($reply:ident, $result:expr) => {
        match $result {
            Ok(value) => value,
            Err(errno::Errno(number)) => return $reply.error(Errno::from_i32(number)),
        }
    };
}

impl Service {
    /// A service of a volume.
    pub fn new(volume: Arc<Volume>, desk: Arc<LockDesk>, manner: Manner, memory: Memory) -> Service {
        Service { volume, desk, manner, memory, listings: Mutex::default(), next_listing: AtomicU64::new(1) }
    }

    fn reply_entry(&self, inode: &Inode, reply: ReplyEntry) {
        let stat = inode.stat();
        let names = self.name_time(&stat);
        reply.entry_with_ttls(
            &self.volume.caching.attributes,
            &names,
            &self.attributes(inode.number, &stat),
            GENERATION,
        );
    }

    /// What the kernel is told. Where it collects writes, files seem to have no holes: programs must not skip what has not come
    /// here yet.
    fn attributes(&self, number: u64, stat: &Stat) -> FileAttr {
        let mut told = attributes(number, stat);
        if self.manner.write_back {
            told.blocks = told.blocks.max(told.size.div_ceil(512));
        }
        told
    }

    fn name_time(&self, stat: &Stat) -> Duration {
        let caching = &self.volume.caching;
        if stat.mode & libc::S_IFMT == libc::S_IFDIR { caching.folder_names } else { caching.names }
    }

    fn listing(&self, handle: FileHandle) -> errno::Result<Arc<Mutex<Listing>>> {
        locked(&self.listings).get(&handle.0).cloned().ok_or(errno::Errno(libc::EBADF))
    }

    fn release_locks(&self, number: INodeNo, owner: LockOwner) -> errno::Result<()> {
        match self.volume.inodes.get(number.0) {
            Some(inode) => self.desk.release(&self.volume, inode.oid, owner.0, 0, u64::MAX),
            None => Ok(()),
        }
    }
}

impl Filesystem for Service {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> IoResult<()> {
        let mut wanted = InitFlags::FUSE_AUTO_INVAL_DATA
            | InitFlags::FUSE_PARALLEL_DIROPS
            | InitFlags::FUSE_ASYNC_DIO
            | InitFlags::FUSE_DO_READDIRPLUS
            | InitFlags::FUSE_READDIRPLUS_AUTO
            | InitFlags::FUSE_CACHE_SYMLINKS
            | InitFlags::FUSE_HANDLE_KILLPRIV_V2
            | InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP;
        if self.manner.write_back {
            wanted |= InitFlags::FUSE_WRITEBACK_CACHE;
        }
        if self.manner.shared_locks {
            wanted |= InitFlags::FUSE_POSIX_LOCKS | InitFlags::FUSE_FLOCK_LOCKS;
        }
        // What an older kernel lacks, it does without.
        for capability in wanted.iter() {
            let _ = config.add_capabilities(capability);
        }
        let _ = config.set_max_write(TRANSFER_MAX);
        let _ = config.set_max_background(BACKGROUND);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        let missing = self.volume.caching.missing_names;
        match self.volume.lookup(&parent, name.as_bytes()) {
            Err(errno::Errno(libc::ENOENT)) if !missing.is_zero() => {
                // An entry without a number: the kernel remembers that there is nothing.
                reply.entry_with_ttls(&missing, &missing, &self.attributes(0, &Stat::default()), GENERATION);
            }
            found => {
                let inode = answered!(reply, found);
                self.reply_entry(&inode, reply);
            }
        }
    }

    fn forget(&self, _: &Request, number: INodeNo, references: u64) {
        self.volume.inodes.forget(number.0, references);
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let stat = answered!(reply, self.volume.stat(&inode));
        reply.attr(&self.volume.caching.attributes, &self.attributes(number.0, &stat));
    }

    fn setattr(
        &self,
        _: &Request,
        number: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        _: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<fuser::BsdFileFlags>,
        drop_privileges: bool,
        reply: ReplyAttr,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let now = inode.stat().mode;
        let mut mode = mode.map(|mode| (now & libc::S_IFMT) | (mode & !libc::S_IFMT));
        if drop_privileges && without_privileges(mode.unwrap_or(now)) != mode.unwrap_or(now) {
            mode = Some(without_privileges(mode.unwrap_or(now)));
        }
        let mtime = mtime.map(|time| match time {
            TimeOrNow::SpecificTime(time) => stored_time(time),
            TimeOrNow::Now => Time::now(),
        });
        let stat = answered!(reply, self.volume.change(&inode, Change { mode, mtime, size, uid, gid }));
        reply.attr(&self.volume.caching.attributes, &self.attributes(number.0, &stat));
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        let inode = answered!(reply, self.volume.inode(number.0));
        match &inode.node().kind {
            NodeKind::Symlink(target) => reply.data(target),
            _ => reply.error(Errno::EINVAL),
        }
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        device: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        let content = Content::Device(device);
        let inode = answered!(reply, self.volume.make(&parent, name.as_bytes(), mode, ids(owner), content));
        self.reply_entry(&inode, reply);
    }

    fn mkdir(&self, _: &Request, parent: INodeNo, name: &OsStr, mode: u32, _: u32, owner: Owner, reply: ReplyEntry) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        let mode = libc::S_IFDIR | (mode & !libc::S_IFMT);
        let inode = answered!(reply, self.volume.make(&parent, name.as_bytes(), mode, ids(owner), Content::None));
        self.reply_entry(&inode, reply);
    }

    fn symlink(&self, _: &Request, parent: INodeNo, name: &OsStr, target: &Path, owner: Owner, reply: ReplyEntry) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        let target = Content::Target(target.as_os_str().as_bytes());
        let mode = libc::S_IFLNK | 0o777;
        let inode = answered!(reply, self.volume.make(&parent, name.as_bytes(), mode, ids(owner), target));
        self.reply_entry(&inode, reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        answered!(reply, self.volume.remove(&parent, name.as_bytes(), false));
        reply.ok();
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        answered!(reply, self.volume.remove(&parent, name.as_bytes(), true));
        reply.ok();
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        let new_parent = answered!(reply, self.volume.inode(new_parent.0));
        answered!(reply, self.volume.rename((&parent, name.as_bytes()), (&new_parent, new_name.as_bytes()), flags));
        reply.ok();
    }

    fn link(&self, _: &Request, number: INodeNo, new_parent: INodeNo, new_name: &OsStr, reply: ReplyEntry) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let new_parent = answered!(reply, self.volume.inode(new_parent.0));
        let inode = answered!(reply, self.volume.link(&inode, &new_parent, new_name.as_bytes()));
        self.reply_entry(&inode, reply);
    }

    fn open(&self, _: &Request, number: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let inode = answered!(reply, self.volume.inode(number.0));
        self.memory.opened();
        reply.opened(NO_HANDLE, self.volume.open(&inode, flags.0));
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let parent = answered!(reply, self.volume.inode(parent.0));
        let inode = answered!(reply, self.volume.create(&parent, name.as_bytes(), mode, flags, ids(owner)));
        let open = self.volume.open(&inode, flags);
        self.memory.opened();
        let stat = inode.stat();
        reply.created(
            &self.volume.caching.attributes,
            &self.attributes(inode.number, &stat),
            GENERATION,
            NO_HANDLE,
            open,
        );
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        ROOM.with_borrow_mut(|room| {
            let size = size as usize;
            if room.len() < size {
                room.resize(size, 0);
            }
            let got = answered!(reply, io::read_at(&self.volume.dfs, &inode.node(), offset, &mut room[..size]));
            reply.data(&room[..got]);
        });
    }

    fn write(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        how: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        if how.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
            answered!(reply, self.volume.drop_privileges(&inode));
        }
        let (dfs, node) = (&self.volume.dfs, inode.node());
        if flags.0 & libc::O_APPEND != 0 && !how.contains(WriteFlags::FUSE_WRITE_CACHE) {
            answered!(reply, io::append_bytes(dfs, &node, data));
        } else {
            answered!(reply, io::write_at(dfs, &node, offset, data));
        }
        reply.written(data.len() as u32);
    }

    fn flush(&self, _: &Request, number: INodeNo, _: FileHandle, owner: LockOwner, reply: ReplyEmpty) {
        // An update is durable when it is acknowledged: what a closing does is to give back locks.
        answered!(reply, self.release_locks(number, owner));
        reply.ok();
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        // There is nothing to do, and by this answer the kernel stops asking; programs see success.
        reply.error(Errno::ENOSYS);
    }

    fn fsyncdir(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        // As `fsync`.
        reply.error(Errno::ENOSYS);
    }

    fn release(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        owner: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.memory.closed();
        let inode = answered!(reply, self.volume.inode(number.0));
        if let Some(owner) = owner {
            answered!(reply, self.release_locks(number, owner));
        }
        answered!(reply, self.volume.close(&inode));
        reply.ok();
    }

    fn opendir(&self, _: &Request, number: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        answered!(reply, self.volume.inode(number.0));
        self.memory.opened();
        let handle = self.next_listing.fetch_add(1, Ordering::Relaxed);
        locked(&self.listings).insert(handle, Arc::default());
        reply.opened(FileHandle(handle), FopenFlags::empty());
    }

    fn readdir(&self, _: &Request, number: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let listing = answered!(reply, self.listing(handle));
        let node = inode.node();
        let above = self.volume.inodes.number(node.parent_oid);
        for (at, name, number) in [(0, ".", number.0), (1, "..", above)] {
            if offset <= at && reply.add(INodeNo(number), at + 1, FileType::Directory, name) {
                return reply.ok();
            }
        }
        let mut listing = locked(&listing);
        for (behind, name, found) in answered!(reply, listing.from(&self.volume.dfs, &node, offset)) {
            let number = self.volume.inodes.number(found.oid);
            if reply.add(INodeNo(number), behind, file_type(found.mode), OsStr::from_bytes(name)) {
                break;
            }
        }
        reply.ok();
    }

    fn readdirplus(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let listing = answered!(reply, self.listing(handle));
        let node = inode.node();
        let time = self.volume.caching.attributes.min(self.volume.caching.names);
        let stat = inode.stat();
        for (at, name) in [(0, "."), (1, "..")] {
            // The kernel takes no references to these two.
            let own = self.attributes(number.0, &stat);
            if offset <= at && reply.add(number, at + 1, name, &Duration::ZERO, &own, GENERATION) {
                return reply.ok();
            }
        }
        let mut listing = locked(&listing);
        let mut position = offset;
        // An empty answer would end the listing, also where only some names in a row are gone.
        let there = loop {
            let listed = answered!(reply, listing.from(&self.volume.dfs, &node, position));
            let (behind, names): (Vec<u64>, Vec<&[u8]>) =
                listed.into_iter().take(LOOKED_UP).map(|(behind, name, _)| (behind, name)).unzip();
            // The kernel trusts these for a while, so they are read now.
            let found = answered!(reply, self.volume.lookup_each(&node, &names));
            match behind.last() {
                Some(last) if found.iter().all(Option::is_none) => position = *last,
                _ => break behind.into_iter().zip(found).filter_map(|(behind, found)| Some((behind, found?))),
            }
        };
        for (behind, (node, stat)) in there {
            let name = node.name.clone();
            let found = self.volume.inodes.remember(node, stat);
            let own = self.attributes(found.number, &found.stat());
            if reply.add(INodeNo(found.number), behind, OsStr::from_bytes(&name), &time, &own, GENERATION) {
                self.volume.inodes.forget(found.number, 1);
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.memory.closed();
        locked(&self.listings).remove(&handle.0);
        reply.ok();
    }

    fn ioctl(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        _: IoctlFlags,
        command: u32,
        data: &[u8],
        _: u32,
        reply: ReplyIoctl,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        self.memory.answer(&self.volume, inode, command, data, reply);
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let space = answered!(reply, self.volume.space());
        let (total, free) = (space.total / SPACE_UNIT, space.free / SPACE_UNIT);
        let available = space.available / SPACE_UNIT;
        // The number of files has no limit of its own.
        reply.statfs(total, free, available, 0, 0, SPACE_UNIT as u32, entry::NAME_MAX as u32, SPACE_UNIT as u32);
    }

    fn setxattr(&self, _: &Request, number: INodeNo, name: &OsStr, value: &[u8], how: i32, _: u32, reply: ReplyEmpty) {
        let inode = answered!(reply, self.volume.inode(number.0));
        answered!(reply, self.volume.set_xattr(&inode, name.as_bytes(), value, how));
        reply.ok();
    }

    fn getxattr(&self, _: &Request, number: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let inode = answered!(reply, self.volume.inode(number.0));
        // Without room the caller asks for the size alone.
        let limit = if size == 0 { entry::XATTR_MAX } else { size as usize };
        let value = answered!(reply, self.volume.xattr(&inode, name.as_bytes(), limit));
        reply_bytes(&value, size, reply);
    }

    fn listxattr(&self, _: &Request, number: INodeNo, size: u32, reply: ReplyXattr) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let names = answered!(reply, daos_dfs::xattr::list(&self.volume.dfs, &inode.node()));
        reply_bytes(&names, size, reply);
    }

    fn removexattr(&self, _: &Request, number: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let inode = answered!(reply, self.volume.inode(number.0));
        answered!(reply, daos_dfs::xattr::remove(&self.volume.dfs, &inode.node(), name.as_bytes()));
        reply.ok();
    }

    fn getlk(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: i32,
        pid: u32,
        reply: ReplyLock,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let wanted = lock(owner, start, end, kind, pid);
        match answered!(reply, self.desk.blocker(&self.volume, inode.oid, &wanted)) {
            Some(found) => {
                let kind = if found.lock.exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
                let last = if found.lock.last == u64::MAX { i64::MAX as u64 } else { found.lock.last };
                reply.locked(found.lock.first, last, kind, found.lock.pid);
            }
            None => reply.locked(start, end, libc::F_UNLCK, 0),
        }
    }

    fn setlk(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: i32,
        pid: u32,
        wait: bool,
        reply: ReplyEmpty,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        let wanted = lock(owner, start, end, kind, pid);
        if kind == libc::F_UNLCK {
            answered!(reply, self.desk.release(&self.volume, inode.oid, owner.0, wanted.first, wanted.last));
        } else if wait {
            return self.desk.lock(&self.volume, inode.oid, wanted, request.pid(), reply);
        } else {
            answered!(reply, self.desk.try_lock(&self.volume, inode.oid, wanted));
        }
        reply.ok();
    }

    fn fallocate(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let inode = answered!(reply, self.volume.inode(number.0));
        answered!(reply, self.volume.allocate(&inode, offset, length, mode));
        reply.ok();
    }

    fn lseek(&self, _: &Request, number: INodeNo, _: FileHandle, offset: i64, whence: i32, reply: ReplyLseek) {
        if self.manner.write_back {
            // The kernel then takes files for ones without holes, as `attributes` does.
            return reply.error(Errno::ENOSYS);
        }
        let inode = answered!(reply, self.volume.inode(number.0));
        let Ok(offset) = u64::try_from(offset) else { return reply.error(Errno::ENXIO) };
        let found = answered!(reply, io::seek(&self.volume.dfs, &inode.node(), offset, whence));
        reply.offset(found as i64);
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn ids(owner: Owner) -> Ids {
    Ids { uid: owner.uid, gid: owner.gid }
}

/// A range up to the largest offset is one without end.
fn lock(owner: LockOwner, first: u64, last: u64, kind: i32, pid: u32) -> Lock {
    let last = if last >= i64::MAX as u64 { u64::MAX } else { last };
    Lock { owner: owner.0, first, last, exclusive: kind == libc::F_WRLCK, pid }
}

fn reply_bytes(bytes: &[u8], room: u32, reply: ReplyXattr) {
    match room as usize {
        0 => reply.size(bytes.len() as u32),
        room if room < bytes.len() => reply.error(Errno::ERANGE),
        _ => reply.data(bytes),
    }
}

fn attributes(number: u64, stat: &Stat) -> FileAttr {
    let (mtime, ctime) = (shown_time(stat.mtime), shown_time(stat.ctime));
    FileAttr {
        ino: INodeNo(number),
        size: stat.size,
        blocks: stat.blocks,
        // Not kept, as upstream.
        atime: mtime.max(ctime),
        mtime,
        ctime,
        crtime: UNIX_EPOCH,
        kind: file_type(stat.mode),
        perm: (stat.mode & !libc::S_IFMT) as u16,
        nlink: stat.links,
        uid: stat.uid,
        gid: stat.gid,
        rdev: stat.device as u32,
        blksize: u32::try_from(stat.block_bytes).unwrap_or(TRANSFER_MAX).max(SPACE_UNIT as u32),
        flags: 0,
    }
}

fn file_type(mode: u32) -> FileType {
    match mode & libc::S_IFMT {
        libc::S_IFDIR => FileType::Directory,
        libc::S_IFLNK => FileType::Symlink,
        libc::S_IFIFO => FileType::NamedPipe,
        libc::S_IFSOCK => FileType::Socket,
        libc::S_IFCHR => FileType::CharDevice,
        libc::S_IFBLK => FileType::BlockDevice,
        _ => FileType::RegularFile,
    }
}

/// Times before 1970 are stored as negative seconds in two's complement.
fn stored_time(time: SystemTime) -> Time {
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => Time { seconds: since.as_secs(), nanos: since.subsec_nanos().into() },
        Err(before) => {
            let (before, nanos) = (before.duration().as_secs(), before.duration().subsec_nanos());
            let (seconds, nanos) = if nanos == 0 { (before, 0) } else { (before + 1, 1_000_000_000 - nanos) };
            Time { seconds: seconds.wrapping_neg(), nanos: nanos.into() }
        }
    }
}

fn shown_time(time: Time) -> SystemTime {
    let nanos = Duration::from_nanos(time.nanos);
    let shown = match i64::try_from(time.seconds) {
        Ok(seconds) => UNIX_EPOCH.checked_add(Duration::from_secs(seconds as u64)),
        Err(_) => UNIX_EPOCH.checked_sub(Duration::from_secs(time.seconds.wrapping_neg())),
    };
    shown.and_then(|seconds| seconds.checked_add(nanos)).unwrap_or(UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a time reads back as it was stored, before and after 1970; nonsense on the media is no panic.
    #[test]
    fn times() {
        let day = Duration::new(86_400, 250_000_000);
        for time in [UNIX_EPOCH + day, UNIX_EPOCH, UNIX_EPOCH - day, UNIX_EPOCH - Duration::from_secs(1)] {
            assert_eq!(shown_time(stored_time(time)), time);
        }
        shown_time(Time { seconds: 1 << 63, nanos: u64::MAX });
        shown_time(Time { seconds: i64::MAX as u64, nanos: u64::MAX });
    }
}
