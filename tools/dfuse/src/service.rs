//! Requests of the kernel, taken apart and answered.
//!
//! Several threads answer at a time. What a request needs that isn't cached, its thread waits for; reads and writes are
//! [`crate::data`]'s.

use crate::catalog::{Catalog, Found, Item};
use crate::coherence::{self, Occasion};
use crate::convert::{self, SPACE_UNIT, TRANSFER_MAX, file_type, stored_time};
use crate::data::{Data, Io};
use crate::files::{self, without_privileges};
use crate::handles::{Handle, Handles};
use crate::inodes::{Inode, LOCKED_ATTRIBUTE_TIME};
use crate::ioctl::{Ioctls, Question};
use crate::kernel::in_thread;
use crate::lock_flags::is_flock;
use crate::locks::{FLOCK_BYTE, LockDesk};
use crate::queues::Transfers;
use crate::readdir::{self, Name};
use crate::reply::answered;
use crate::revalidate::has_moved;
use crate::snapshots;
use crate::tree::{Content, Tree};
use crate::write_back::WriteBack;
use daos_dfs::errno;
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::Time;
use daos_dfs::layout::location::Location;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::NodeKind;
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::locks::Lock;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::size;
use daos_dfs::ops::space::PoolSpace;
use fuser::{
    Errno, FileAttr, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, InitFlags, IoctlFlags, KernelConfig,
    LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyDirectoryPlus,
    ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLock, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request,
    TimeOrNow, WriteFlags,
};
use std::ffi::OsStr;
use std::io::Result as IoResult;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Requests that the kernel sends ahead of programs.
const BACKGROUND: u16 = 64;
/// How long the kernel may rely on pools and their labels.
const CATALOG_TIME: Duration = Duration::from_secs(5);
/// Handle of the catalog's directories, which need none.
const NO_HANDLE: FileHandle = FileHandle(0);
const GENERATION: Generation = Generation(0);

/// How requests are served.
#[derive(Clone, Copy, Debug)]
pub struct Manner {
    /// Serving threads.
    pub threads: usize,
    /// Event queues for reads and writes.
    pub queues: usize,
    /// Other mounts see the locks.
    pub shared_locks: bool,
}

/// The file system as `fuser` calls it.
#[derive(Clone)]
pub struct Service {
    tree: Arc<Tree>,
    handles: Arc<Handles>,
    desk: Arc<LockDesk>,
    write_back: Arc<WriteBack>,
    data: Arc<Data>,
    ioctls: Ioctls,
    manner: Manner,
}

impl Service {
    /// A service of a tree.
    pub fn new(tree: Tree, desk: Arc<LockDesk>, write_back: Arc<WriteBack>, manner: Manner) -> Service {
        let (tree, handles) = (Arc::new(tree), Arc::<Handles>::default());
        let ioctls = Ioctls {
            tree: tree.clone(),
            handles: handles.clone(),
            desk: desk.clone(),
            write_back: write_back.is_enabled(),
        };
        let data = Arc::new(Data::new(Transfers::new(manner.threads, manner.queues), desk.clone(), write_back.clone()));
        Service { tree, handles, desk, write_back, data, ioctls, manner }
    }

    /// The handle of a request for a file's contents; EIO as [`LockDesk::check`].
    fn handle_for_io(&self, request: &Request, number: FileHandle) -> errno::Result<Arc<Handle>> {
        let handle = self.handles.get(number.0)?;
        self.desk.check(number.0, &handle, request.pid()).map(|()| handle)
    }

    fn in_catalog(&self, number: INodeNo) -> Option<(&Catalog, Item)> {
        self.tree.catalog.as_ref().and_then(|catalog| Some((catalog, catalog.item(number.0)?)))
    }

    fn lookup_in_catalog(&self, catalog: &Catalog, parent: INodeNo, name: &[u8], reply: ReplyEntry) {
        match answered!(reply, catalog.lookup(parent.0, name)) {
            Found::Container(pool, container) => {
                let uuids = (&pool.to_string()[..], &container.to_string()[..]);
                self.reply_entry(self.tree.enter((parent.0, name), Default::default(), uuids), reply);
            }
            Found::Item(number) => {
                let stat = catalog.item(number).map(|item| catalog.stat(&item)).unwrap_or_default();
                reply.entry(&CATALOG_TIME, &convert::attributes(number, &stat), GENERATION);
            }
        }
    }

    fn reply_entry(&self, found: errno::Result<Arc<Inode>>, reply: ReplyEntry) {
        let inode = answered!(reply, found);
        let (attributes, timeout) = self.entry_attributes(&inode);
        reply.entry_with_ttls(&timeout, &self.tree.name_timeout(&inode), &attributes, GENERATION);
    }

    fn reply_created(&self, handle: Handle, flags: i32, reply: ReplyCreate) {
        let inode = handle.inode.clone();
        let (handle, (attributes, timeout)) = (self.handles.insert(handle), self.entry_attributes(&inode));
        let timeout = if timeout.is_zero() { timeout } else { timeout.min(inode.name_timeout()) };
        reply.created(&timeout, &attributes, GENERATION, FileHandle(handle), files::cache_flags(&inode, flags));
    }

    /// The attributes that come with a name, and their timeout. They can't have another `st_ino` than the inode's number.
    fn entry_attributes(&self, inode: &Arc<Inode>) -> (FileAttr, Duration) {
        if inode.pending.is_used() {
            self.write_back.flush(inode);
            // A lookup can't fail any more. Attributes that aren't promised are asked for again.
            let _ = files::stat(inode);
        }
        let (attributes, timeout) = coherence::attributes(&self.tree.kernel, inode, Occasion::Look);
        (attributes, if inode.number == inode.shown_number { timeout } else { Duration::ZERO })
    }

    /// Answers with attributes and without a name.
    fn reply_attributes(&self, inode: &Inode, occasion: Occasion, timeout_max: Duration, reply: ReplyAttr) {
        let (attributes, timeout) = coherence::attributes(&self.tree.kernel, inode, occasion);
        let timeout = if timeout_max.is_zero() { timeout_max } else { timeout };
        reply.attr(&timeout, &FileAttr { ino: INodeNo(inode.shown_number), ..attributes });
    }

    fn make(
        &self,
        (request, parent): (&Request, INodeNo),
        name: &OsStr,
        (mode, umask): (u32, u32),
        owner: Owner,
        content: Content<'_>,
    ) -> errno::Result<Arc<Inode>> {
        let parent = self.tree.directory_to_fill(request.pid(), parent.0)?;
        self.tree.make(&parent, name.as_bytes(), files::without_umask(&parent, mode, umask)?, ids(owner), content)
    }
}

impl Filesystem for Service {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> IoResult<()> {
        let mut wanted = InitFlags::FUSE_AUTO_INVAL_DATA
            | InitFlags::FUSE_PARALLEL_DIROPS
            | InitFlags::FUSE_ASYNC_DIO
            | InitFlags::FUSE_ATOMIC_O_TRUNC
            | InitFlags::FUSE_DO_READDIRPLUS
            | InitFlags::FUSE_READDIRPLUS_AUTO
            | InitFlags::FUSE_CACHE_SYMLINKS
            | InitFlags::FUSE_POSIX_ACL
            | InitFlags::FUSE_DONT_MASK
            | InitFlags::FUSE_HANDLE_KILLPRIV_V2
            | InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP;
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

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if let Some((catalog, _)) = self.in_catalog(parent) {
            return self.lookup_in_catalog(catalog, parent, name.as_bytes(), reply);
        }
        let parent = answered!(reply, self.tree.directory(parent.0));
        if parent.volume.is_snapshot_directory() {
            return self.reply_entry(snapshots::lookup(&self.tree, &parent, name.as_bytes()), reply);
        }
        let (found, missing) =
            (self.tree.lookup(request.pid(), &parent, name.as_bytes()), parent.volume.caching().missing_names);
        if !matches!(found, Err(errno::Errno(libc::ENOENT))) {
            return self.reply_entry(found, reply);
        } else if snapshots::is_reserved(&parent, name.as_bytes()) {
            return self.reply_entry(snapshots::enter_directory(&self.tree, &parent), reply);
        }
        // In a directory that has moved, the call may have been sent back and may go on to make the name.
        if !has_moved(&parent) {
            self.tree.retries.finished(request.pid());
        }
        let missing = missing.max(parent.volume.promise_name(&Location::new(parent.node.oid, name.as_bytes()), None));
        if missing.is_zero() {
            return reply.error(Errno::ENOENT);
        }
        // An entry without a number: the kernel remembers that there is nothing.
        reply.entry_with_ttls(&missing, &missing, &convert::attributes(0, &Stat::default()), GENERATION);
    }

    fn forget(&self, _: &Request, number: INodeNo, references: u64) {
        self.tree.inodes.forget(number.0, references);
    }

    fn getattr(&self, request: &Request, number: INodeNo, handle: Option<FileHandle>, reply: ReplyAttr) {
        if let Some((catalog, item)) = self.in_catalog(number) {
            return reply.attr(&CATALOG_TIME, &convert::attributes(number.0, &catalog.stat(&item)));
        }
        let inode = answered!(reply, self.tree.inode(number.0));
        // A handle comes along before reads and writes of cached pages, and not for fstat(2).
        answered!(reply, handle.map(|handle| self.handle_for_io(request, handle)).transpose());
        // Before the attributes are read: a writer that closes in between may have changed them.
        let timeout = inode.attribute_timeout();
        self.write_back.flush(&inode);
        answered!(reply, files::stat(&inode));
        self.reply_attributes(&inode, if handle.is_some() { Occasion::Read } else { Occasion::Look }, timeout, reply);
    }

    fn setattr(
        &self,
        request: &Request,
        number: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        _: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _: Option<SystemTime>,
        handle: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<fuser::BsdFileFlags>,
        drop_privileges: bool,
        reply: ReplyAttr,
    ) {
        let inode = answered!(reply, self.tree.inode_to_change(number.0));
        answered!(reply, size.and(handle).map(|handle| self.handle_for_io(request, handle)).transpose());
        if size.is_some() && handle.is_none() {
            // truncate(2), by a name.
            answered!(reply, files::revalidate(&self.tree, request.pid(), &inode));
        }
        self.tree.retries.finished(request.pid());
        self.write_back.flush(&inode);
        let now = inode.stat().mode;
        let mut mode = mode.map(|mode| (now & libc::S_IFMT) | (mode & !libc::S_IFMT));
        if drop_privileges && without_privileges(mode.unwrap_or(now)) != mode.unwrap_or(now) {
            mode = Some(without_privileges(mode.unwrap_or(now)));
        }
        let mtime = mtime.map(|time| match time {
            TimeOrNow::SpecificTime(time) => stored_time(time),
            TimeOrNow::Now => Time::now(),
        });
        answered!(reply, files::change(&inode, Change { mode, mtime, size, uid, gid, touch: size.is_none() }));
        self.reply_attributes(&inode, Occasion::Change, Duration::MAX, reply);
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        if let Some((_, Item::Label(_, _, uuid))) = self.in_catalog(number) {
            return reply.data(uuid.to_string().as_bytes());
        }
        match &answered!(reply, self.tree.inode(number.0)).node.kind {
            NodeKind::Symlink(target) => reply.data(target),
            _ => reply.error(Errno::EINVAL),
        }
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        umask: u32,
        device: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        self.reply_entry(self.make((request, parent), name, (mode, umask), owner, Content::Device(device)), reply);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        umask: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        if let Some(directory) = self.tree.snapshot_directory(parent.0) {
            let (own, name, caller) = (self.clone(), name.as_bytes().to_vec(), ids(owner));
            return in_thread(move || {
                own.reply_entry(
                    snapshots::create(&own.tree, &own.handles, &own.write_back, (&directory, &name), caller),
                    reply,
                );
            });
        }
        self.reply_entry(
            self.make((request, parent), name, (libc::S_IFDIR | (mode & !libc::S_IFMT), umask), owner, Content::None),
            reply,
        );
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let target = Content::Target(target.as_os_str().as_bytes());
        self.reply_entry(self.make((request, parent), name, (libc::S_IFLNK | 0o777, 0), owner, target), reply);
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let parent = answered!(reply, self.tree.directory(parent.0));
        answered!(reply, self.tree.checking_directory(request.pid(), &parent, || Ok(())));
        self.tree.retries.finished(request.pid());
        answered!(reply, self.tree.remove(&parent, name.as_bytes(), false));
        reply.ok();
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let parent = answered!(reply, self.tree.directory(parent.0));
        if parent.volume.is_snapshot_directory() {
            let Some((uid, gid)) = request.uid().zip(request.gid()) else { return reply.error(Errno::EPERM) };
            answered!(reply, snapshots::destroy(&parent, name.as_bytes(), Ids { uid, gid }));
            return reply.ok();
        }
        answered!(reply, self.tree.checking_directory(request.pid(), &parent, || Ok(())));
        self.tree.retries.finished(request.pid());
        answered!(reply, self.tree.remove(&parent, name.as_bytes(), true));
        reply.ok();
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let parent = answered!(reply, self.tree.directory(parent.0));
        let new_parent = answered!(reply, self.tree.directory(new_parent.0));
        let check_new_parent = || match parent.number == new_parent.number {
            true => Ok(()),
            false => self.tree.checking_directory(request.pid(), &new_parent, || Ok(())),
        };
        answered!(reply, self.tree.checking_directory(request.pid(), &parent, check_new_parent));
        let renamed =
            self.tree.rename(request.pid(), (&parent, name.as_bytes()), (&new_parent, new_name.as_bytes()), flags);
        if renamed != errno::Errno::err(libc::ESTALE) {
            self.tree.retries.finished(request.pid());
        }
        answered!(reply, renamed);
        reply.ok();
    }

    fn link(&self, request: &Request, number: INodeNo, new_parent: INodeNo, new_name: &OsStr, reply: ReplyEntry) {
        let inode = answered!(reply, self.tree.inode(number.0));
        let new_parent = answered!(reply, self.tree.directory_to_fill(request.pid(), new_parent.0));
        self.reply_entry(self.tree.link(&inode, &new_parent, new_name.as_bytes()), reply);
    }

    fn open(&self, request: &Request, number: INodeNo, flags: OpenFlags, drop_privileges: bool, reply: ReplyOpen) {
        let handle = Handle::new(answered!(reply, self.tree.inode(number.0)), flags.0);
        let inode = handle.inode.clone();
        if handle.is_writable || flags.0 & libc::O_TRUNC != 0 {
            answered!(reply, inode.volume.check_changeable());
        }
        if answered!(reply, files::revalidate(&self.tree, request.pid(), &inode)) {
            self.tree.kernel.drop_attributes(&inode);
        }
        self.tree.retries.finished(request.pid());
        if flags.0 & libc::O_TRUNC != 0 {
            self.write_back.flush(&inode);
            if drop_privileges && answered!(reply, files::drop_privileges(request.pid(), &inode)) {
                self.tree.kernel.drop_attributes(&inode);
            }
            answered!(reply, files::change(&inode, Change { size: Some(0), ..Change::default() }));
        }
        reply.opened(FileHandle(self.handles.insert(handle)), files::cache_flags(&inode, flags.0));
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        umask: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let parent = answered!(reply, self.tree.directory_to_fill(request.pid(), parent.0));
        let mode = answered!(reply, files::without_umask(&parent, mode, umask));
        let inode = answered!(
            reply,
            files::create(&self.tree, request.pid(), (&parent, name.as_bytes()), (mode, flags), ids(owner))
        );
        self.reply_created(Handle::new(inode, flags), flags, reply);
    }

    fn tmpfile(
        &self,
        _: &Request,
        parent: INodeNo,
        mode: u32,
        umask: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let parent = answered!(reply, self.tree.directory(parent.0));
        let mode = answered!(reply, files::without_umask(&parent, mode, umask));
        let inode = answered!(reply, self.tree.make_unnamed(&parent, mode, ids(owner)));
        // The kernel takes one link away itself.
        inode.known().stat.links = 1;
        self.reply_created(files::open_unnamed(inode, flags), flags, reply);
    }

    fn read(
        &self,
        request: &Request,
        _: INodeNo,
        opened: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let handle = answered!(reply, self.handle_for_io(request, opened));
        self.data.read(Io { handle, number: opened.0, thread: request.pid(), offset }, size as usize, reply);
    }

    fn write(
        &self,
        request: &Request,
        _: INodeNo,
        opened: FileHandle,
        offset: u64,
        data: &[u8],
        how: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let handle = answered!(reply, self.handle_for_io(request, opened));
        if how.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID)
            && answered!(reply, files::drop_privileges(request.pid(), &handle.inode))
        {
            self.tree.kernel.drop_attributes(&handle.inode);
        }
        // A page of a mapping is written back at its place, and its writer may be waiting in msync.
        let flags = if how.contains(WriteFlags::FUSE_WRITE_CACHE) { libc::O_DSYNC } else { flags.0 };
        self.data.write(Io { handle, number: opened.0, thread: request.pid(), offset }, data, flags, reply);
    }

    fn flush(&self, _: &Request, _: INodeNo, number: FileHandle, owner: LockOwner, reply: ReplyEmpty) {
        let handle = answered!(reply, self.handles.get(number.0));
        let written = self.write_back.sync(&handle);
        answered!(reply, self.desk.flush(&handle.inode, number.0, owner.0));
        answered!(reply, if handle.is_writable { written } else { Ok(()) });
        reply.ok();
    }

    fn fsync(&self, _: &Request, _: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        if !self.write_back.is_enabled() {
            // An update is durable when it is acknowledged. By this answer the kernel stops asking, and programs see success. The
            // interception libraries call fdatasync before each read, and rely on that being quick.
            return reply.error(Errno::ENOSYS);
        }
        answered!(reply, self.handles.get(handle.0).and_then(|handle| self.write_back.sync(&handle)));
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        // As `fsync`.
        reply.error(Errno::ENOSYS);
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        if let Some(closed) = self.handles.remove(handle.0) {
            self.write_back.flush(&closed.inode);
            answered!(reply, self.desk.release(&closed.inode, handle.0));
        }
        reply.ok();
    }

    fn opendir(&self, request: &Request, number: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        if self.in_catalog(number).is_some() {
            return reply.opened(NO_HANDLE, FopenFlags::empty());
        }
        let inode = answered!(reply, self.tree.directory(number.0));
        answered!(reply, self.tree.checking_directory(request.pid(), &inode, || Ok(())));
        self.tree.retries.finished(request.pid());
        reply.opened(FileHandle(self.handles.insert(Handle::new(inode, flags.0))), FopenFlags::empty());
    }

    fn readdir(&self, _: &Request, number: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let add = &mut |it: Name<'_>| {
            !reply.add(INodeNo(it.number), it.behind, file_type(it.mode), OsStr::from_bytes(it.name))
        };
        let listed = match self.in_catalog(number) {
            Some((catalog, _)) => readdir::of_catalog(catalog, number.0, offset, add),
            None => self.handles.get(handle.0).and_then(|handle| readdir::names(&self.tree, &handle, offset, add)),
        };
        answered!(reply, listed);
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
        let add = &mut |it: Name<'_>| {
            // The kernel lists a name with an impossible size, but doesn't link it. (Number 0 would hide it from programs.)
            let impossible = Stat { mode: it.mode, size: u64::MAX, ..Stat::default() };
            let only_named = || (Duration::ZERO, convert::attributes(it.number, &impossible));
            let looked_up = |inode: &Arc<Inode>| {
                let (attributes, timeout) = self.entry_attributes(inode);
                (timeout.min(self.tree.name_timeout(inode)), attributes)
            };
            let (timeout, attributes) = it.inode.map_or_else(only_named, looked_up);
            !reply.add(INodeNo(it.number), it.behind, OsStr::from_bytes(it.name), &timeout, &attributes, GENERATION)
        };
        let listed = match self.in_catalog(number) {
            Some((catalog, _)) => readdir::of_catalog(catalog, number.0, offset, add),
            None => self.handles.get(handle.0).and_then(|it| readdir::names_with_inodes(&self.tree, &it, offset, add)),
        };
        answered!(reply, listed);
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.handles.remove(handle.0);
        reply.ok();
    }

    fn ioctl(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        _: IoctlFlags,
        command: u32,
        data: &[u8],
        _: u32,
        reply: ReplyIoctl,
    ) {
        self.ioctls.answer(
            &Question { number: number.0, handle: handle.0, uid: request.uid(), thread: request.pid(), command, data },
            reply,
        );
    }

    fn statfs(&self, _: &Request, number: INodeNo, reply: ReplyStatfs) {
        let space = match self.in_catalog(number) {
            Some(_) => PoolSpace::default(),
            None => answered!(reply, self.tree.inode(number.0).and_then(|inode| inode.volume.space())),
        };
        let (total, free) = (space.total / SPACE_UNIT, space.free / SPACE_UNIT);
        let available = space.available / SPACE_UNIT;
        let (files, free_files) = space.files.unwrap_or_default();
        reply.statfs(
            total,
            free,
            available,
            files,
            free_files,
            SPACE_UNIT as u32,
            entry::NAME_MAX as u32,
            SPACE_UNIT as u32,
        );
    }

    fn setxattr(
        &self,
        request: &Request,
        number: INodeNo,
        name: &OsStr,
        value: &[u8],
        how: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        let inode = answered!(reply, self.tree.inode_to_change(number.0));
        answered!(
            reply,
            files::set_xattr(request.pid(), request.uid() == Some(0), &inode, name.as_bytes(), value, how)
        );
        reply.ok();
    }

    fn getxattr(&self, _: &Request, number: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        if self.in_catalog(number).is_some() {
            return reply.error(Errno::NO_XATTR);
        }
        let inode = answered!(reply, self.tree.inode(number.0));
        // Without a buffer the caller asks for the size alone.
        let limit = if size == 0 { entry::XATTR_MAX } else { size as usize };
        let value = answered!(reply, files::xattr(&inode, name.as_bytes(), limit));
        reply_bytes(&value, size, reply);
    }

    fn listxattr(&self, request: &Request, number: INodeNo, size: u32, reply: ReplyXattr) {
        let names = match self.in_catalog(number) {
            Some(_) => Vec::new(),
            None => answered!(
                reply,
                self.tree.inode(number.0).and_then(|inode| files::xattr_names(&self.tree, request.pid(), &inode))
            ),
        };
        reply_bytes(&names, size, reply);
    }

    fn removexattr(&self, _: &Request, number: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let inode = answered!(reply, self.tree.inode_to_change(number.0));
        answered!(reply, files::remove_xattr(&inode, name.as_bytes()));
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
        let inode = answered!(reply, self.tree.inode(number.0));
        if inode.volume.is_view() {
            return reply.locked(start, end, libc::F_UNLCK, 0);
        }
        match answered!(reply, self.desk.blocker(&inode, &lock(owner, (start, end), kind, pid))) {
            Some(found) => {
                let kind = if found.lock.exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
                // The number of a process elsewhere would name another one here.
                let pid = if found.ours { found.lock.pid } else { 0 };
                reply.locked(found.lock.first, found.lock.last.min(i64::MAX as u64), kind, pid);
            }
            None => reply.locked(start, end, libc::F_UNLCK, 0),
        }
    }

    fn setlk(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: i32,
        pid: u32,
        wait: bool,
        reply: ReplyEmpty,
    ) {
        let inode = answered!(reply, self.tree.inode(number.0));
        if inode.volume.is_view() {
            // Nothing can be stored for it. Where nobody gets an exclusive lock, shared ones need no record.
            return if kind == libc::F_WRLCK { reply.error(Errno::EROFS) } else { reply.ok() };
        }
        let range = if is_flock(request, handle.0, owner.0) { (FLOCK_BYTE, FLOCK_BYTE) } else { (start, end) };
        let wanted = lock(owner, range, kind, pid);
        // Who gets a lock next has to find what was written under it, even if this mount stops.
        self.write_back.flush(&inode);
        if self.write_back.serve(&inode.volume) {
            inode.volume.locks.allow_delegation();
        }
        if inode.attribute_timeout() > LOCKED_ATTRIBUTE_TIME {
            self.tree.kernel.drop_attributes(&inode);
        }
        if kind == libc::F_UNLCK && inode.may_have_lost_locks() {
            let own = self.clone();
            return in_thread(move || {
                // What was stored in pages under a lost lock is refused now, rather than written later.
                own.tree.kernel.drop_pages(&inode);
                answered!(reply, own.desk.unlock(&inode, owner.0, wanted.first, wanted.last));
                reply.ok();
            });
        } else if kind == libc::F_UNLCK {
            answered!(reply, self.desk.unlock(&inode, owner.0, wanted.first, wanted.last));
        } else if wait {
            return self.desk.lock(inode, handle.0, wanted, request.pid(), reply);
        } else {
            answered!(reply, self.desk.try_lock(&inode, handle.0, wanted));
        }
        reply.ok();
    }

    fn fallocate(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let inode = answered!(reply, self.handle_for_io(request, handle)).inode.clone();
        // The kernel leaves this to us, and doesn't say who may keep the bits.
        if request.uid() != Some(0) && answered!(reply, files::drop_privileges(request.pid(), &inode)) {
            self.tree.kernel.drop_attributes(&inode);
        }
        self.write_back.flush(&inode);
        inode.known().pages.forget_generation();
        answered!(reply, size::allocate(&inode.volume.dfs, &inode.node, mode, offset, length));
        reply.ok();
    }

    fn lseek(&self, _: &Request, number: INodeNo, _: FileHandle, offset: i64, whence: i32, reply: ReplyLseek) {
        let inode = answered!(reply, self.tree.inode(number.0));
        self.write_back.flush(&inode);
        let Ok(offset) = u64::try_from(offset) else { return reply.error(Errno::ENXIO) };
        let found = answered!(reply, size::seek(&inode.volume.dfs, &inode.node, offset, whence));
        reply.offset(found as i64);
    }
}

fn ids(owner: Owner) -> Ids {
    Ids { uid: owner.uid, gid: owner.gid }
}

fn lock(owner: LockOwner, (first, last): (u64, u64), kind: i32, pid: u32) -> Lock {
    Lock { owner: owner.0, first, last, exclusive: kind == libc::F_WRLCK, pid }
}

fn reply_bytes(bytes: &[u8], capacity: u32, reply: ReplyXattr) {
    match capacity as usize {
        0 => reply.size(bytes.len() as u32),
        capacity if capacity < bytes.len() => reply.error(Errno::ERANGE),
        _ => reply.data(bytes),
    }
}
