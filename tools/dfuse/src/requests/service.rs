//! Requests of the kernel, taken apart and answered.
//!
//! Several threads answer at a time. [`crate::base::threads`] decides where a request waits for the engines.

use crate::base::convert::{self, SPACE_UNIT, TRANSFER_MAX, file_type};
use crate::base::outage::Wait;
use crate::base::reply::answered;
use crate::base::threads::Threads;
use crate::cache::catalog::Item;
use crate::cache::coherence;
use crate::cache::handles::Handle;
use crate::cache::inodes::Inode;
use crate::cache::kernel::in_thread;
use crate::cache::readahead;
use crate::container::rights::Use;
use crate::file::pages::{self, Occasion};
use crate::ops::data::Io;
use crate::ops::files;
use crate::ops::ioctl::Question;
use crate::ops::locks::FLOCK_BYTE;
use crate::ops::readdir::{self, Name};
use crate::ops::snapshots;
use crate::ops::tree::Content;
use crate::requests::answers::{Answers, CATALOG_TIME, Caller, GENERATION, generation, ids};
use crate::requests::locking::{self, Wish};
use crate::requests::names;
use crate::requests::open_files;
use crate::requests::setattr;
use daos_dfs::errno;
use daos_dfs::layout::entry;
use daos_dfs::layout::location::Location;
use daos_dfs::mount::node::NodeKind;
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::locks::Lock;
use daos_dfs::ops::size;
use daos_dfs::ops::space::PoolSpace;
use fuser::{
    Errno, FallocateFlags, FileHandle, FileType, Filesystem, FopenFlags, INodeNo, InitFlags, IoctlFlags, KernelConfig,
    LockOwner, LockType, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCopyFileRange, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyDirectoryPlus, ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLock, ReplyLseek, ReplyOpen,
    ReplyStatfs, ReplyWrite, ReplyXattr, Request, SecurityContext, SetAttr, Whence, WriteFlags, XattrFlags,
};
use std::ffi::OsStr;
use std::io::Result as IoResult;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Requests that the kernel sends ahead of programs.
const BACKGROUND: u16 = 64;
/// Handle of the catalog's directories, which need none.
const NO_HANDLE: FileHandle = FileHandle(0);

/// The file system as `fuser` calls it.
pub struct Service {
    pub answers: Arc<Answers>,
}

impl Service {
    /// Answers a request that may have to wait for the engines.
    fn serve(&self, request: &Request, answer: impl FnOnce(&Arc<Answers>, Caller) + Send + 'static) {
        self.serve_by(&self.answers.threads, request, answer);
    }

    /// The same, with these spare threads.
    fn serve_by(
        &self,
        spare: &Arc<Threads>,
        request: &Request,
        answer: impl FnOnce(&Arc<Answers>, Caller) + Send + 'static,
    ) {
        let caller = Caller::from(request);
        let _scope = Wait::of_caller(caller.thread).enter();
        match self.answers.threads.block() {
            Some(_blocked) => answer(&self.answers, caller),
            None => {
                let answers = self.answers.clone();
                spare.hand_over(move || answer(&answers, caller));
            }
        }
    }
}

impl From<&Request> for Caller {
    fn from(request: &Request) -> Caller {
        Caller { thread: request.pid(), uid: request.uid(), gid: request.gid() }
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
            | InitFlags::FUSE_EXPORT_SUPPORT
            | InitFlags::FUSE_POSIX_ACL
            | InitFlags::FUSE_DONT_MASK
            | InitFlags::FUSE_HANDLE_KILLPRIV_V2
            | InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP;
        if self.answers.manner.shared_locks {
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

    fn destroy(&self) {
        self.answers.write_back.stop();
        readahead::finish();
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| names::lookup(own, caller, parent, &name, reply));
    }

    fn forget(&self, _: &Request, number: INodeNo, references: u64) {
        self.answers.tree.inodes.forget(number.0, references);
    }

    fn getattr(&self, request: &Request, number: INodeNo, handle: Option<FileHandle>, reply: ReplyAttr) {
        self.serve(request, move |own, caller| {
            if let Some((catalog, item)) = own.in_catalog(number) {
                return reply.attr(&CATALOG_TIME, &convert::attributes(number.0, &catalog.stat(&item)));
            }
            let inode = answered!(reply, own.tree.inode(number.0));
            // The root stands for the link, which is listed with its directory.
            if !inode.is_container_root() {
                answered!(reply, own.admit(caller, number, Use::Read));
            }
            let arrival = inode.known().pages.mark();
            inode.extensions.wait_for_resize(caller.thread);
            let asked = inode.known().pages.mark().since(arrival);
            if inode.known().created_by.take() == Some(caller.thread) || inode.size_if_new() == Some(0) {
                return own.reply_attributes(&inode, inode.stat(), asked, Occasion::Look, Duration::ZERO, reply);
            }
            // A handle comes along before reads and writes of cached pages, and not for fstat(2).
            answered!(reply, handle.map(|handle| own.handle_for_io(caller, handle)).transpose());
            // Before the attributes are read: a writer that closes in between may have changed them.
            let timeout = inode.attribute_timeout();
            own.write_back.flush(&inode);
            let stat = files::stat(&inode);
            let is_by_name = handle.is_none() && !inode.is_directory();
            let stat = answered!(reply, if is_by_name { own.tree.retries.note(caller.thread, stat) } else { stat });
            let occasion = if handle.is_some() { Occasion::Read } else { Occasion::Look };
            own.reply_attributes(&inode, stat, asked, occasion, timeout, reply);
        });
    }

    fn setattr(
        &self,
        request: &Request,
        number: INodeNo,
        changes: SetAttr,
        handle: Option<FileHandle>,
        drop_privileges: bool,
        reply: ReplyAttr,
    ) {
        let SetAttr { mode, uid, gid, size, atime, mtime, .. } = changes;
        let mode = mode.map(|mode| mode.bits().into());
        let spare = if size.is_some() { self.answers.threads.for_pages() } else { &self.answers.threads };
        let wanted = setattr::Wanted { mode, uid, gid, size, atime, mtime, handle, drop_privileges };
        self.serve_by(spare, request, move |own, caller| setattr::answer(own, caller, number, wanted, reply));
    }

    fn readlink(&self, request: &Request, number: INodeNo, reply: ReplyData) {
        if let Some((_, Item::Label(_, _, uuid))) = self.answers.in_catalog(number) {
            return reply.data(uuid.to_string().as_bytes());
        }
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, number, Use::Read));
            match &answered!(reply, own.tree.inode(number.0)).node.kind {
                NodeKind::Symlink(target) => reply.data(target),
                _ => reply.error(Errno::EINVAL),
            }
        });
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        device: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            own.reply_entry(
                own.make(
                    (caller, parent),
                    &name,
                    (convert::mode(kind, mode), umask.bits().into()),
                    owner,
                    Content::Device(device),
                ),
                reply,
            );
        });
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            if let Some(directory) = own.tree.snapshot_directory(parent.0) {
                let own = own.clone();
                return in_thread(move || {
                    own.reply_entry(
                        snapshots::create(&own.tree, &own.handles, &own.write_back, (&directory, &name), ids(owner)),
                        reply,
                    );
                });
            }
            own.reply_entry(
                own.make(
                    (caller, parent),
                    &name,
                    (convert::mode(FileType::Directory, mode), umask.bits().into()),
                    owner,
                    Content::None,
                ),
                reply,
            );
        });
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let name = name.as_bytes().to_vec();
        let target = target.as_os_str().as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            let target = Content::Target(&target);
            own.reply_entry(own.make((caller, parent), &name, (libc::S_IFLNK | 0o777, 0), owner, target), reply);
        });
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| names::unlink(own, caller, parent, &name, reply));
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| names::rmdir(own, caller, parent, &name, reply));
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
        let name = name.as_bytes().to_vec();
        let new_name = new_name.as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            let _request = own.tree.link_counts.begin_request(new_parent.0, &new_name, caller.thread);
            answered!(reply, own.admit(caller, parent, Use::Write));
            let parent = answered!(reply, own.tree.directory(parent.0));
            let new_parent = answered!(reply, own.tree.directory(new_parent.0));
            let check_new_parent = || match parent.number == new_parent.number {
                true => Ok(()),
                false => own.tree.checking_directory(caller.thread, &new_parent, || Ok(())),
            };
            let names = [Location::new(parent.node.oid, &name), Location::new(new_parent.node.oid, &new_name)];
            own.tree.retries.go_on_at(caller.thread, &names[1]);
            answered!(reply, own.tree.checking_directory(caller.thread, &parent, check_new_parent));
            let moving = &names[..if flags == RenameFlags::RENAME_EXCHANGE { 2 } else { 1 }];
            let moves = |inode: &Inode| inode.volume.id == parent.volume.id && moving.contains(&inode.node.location());
            answered!(reply, own.write_back.complete(&own.handles, moves));
            let renamed = own.tree.rename(caller.thread, (&parent, &name), (&new_parent, &new_name), flags);
            if renamed != errno::Errno::err(libc::ESTALE) {
                own.tree.retries.finished(caller.thread);
            }
            answered!(reply, renamed);
            reply.ok();
        });
    }

    fn link(&self, request: &Request, number: INodeNo, new_parent: INodeNo, new_name: &OsStr, reply: ReplyEntry) {
        let new_name = new_name.as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, new_parent, Use::Write));
            let inode = answered!(reply, own.tree.inode(number.0));
            let new_parent = answered!(reply, own.tree.directory_to_fill(caller.thread, new_parent.0));
            answered!(reply, own.write_back.complete(&own.handles, |open| open.number == inode.number));
            own.reply_entry(own.tree.link(&inode, &new_parent, &new_name), reply);
        });
    }

    fn open(&self, request: &Request, number: INodeNo, flags: OpenFlags, drop_privileges: bool, reply: ReplyOpen) {
        self.serve(request, move |own, caller| open_files::open(own, caller, number, flags.0, drop_privileges, reply));
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        OpenFlags(flags): OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, parent, Use::Write));
            let parent = answered!(reply, own.tree.directory_to_fill(caller.thread, parent.0));
            let mode = convert::mode(FileType::RegularFile, mode);
            let mode = answered!(reply, files::without_umask(&parent, mode, umask.bits().into()));
            let create = || files::create(&own.tree, caller.thread, (&parent, &name), (mode, flags), ids(owner));
            let deferred = own.deferring().create(&parent, &name, mode, flags, ids(owner));
            let inode = answered!(reply, deferred.map_or_else(create, Ok));
            own.reply_created(Some(caller.thread), Handle::new(inode, flags), flags, reply);
        });
    }

    fn tmpfile(
        &self,
        request: &Request,
        parent: INodeNo,
        mode: Mode,
        umask: Mode,
        OpenFlags(flags): OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, parent, Use::Write));
            let parent = answered!(reply, own.tree.directory(parent.0));
            let mode = convert::mode(FileType::RegularFile, mode);
            let mode = answered!(reply, files::without_umask(&parent, mode, umask.bits().into()));
            let inode = answered!(reply, own.tree.make_unnamed(&parent, mode, ids(owner)));
            // The kernel takes one link away itself.
            inode.known().stat.links = 1;
            own.reply_created(None, files::open_unnamed(inode, flags), flags, reply);
        });
    }

    fn read(
        &self,
        request: &Request,
        _: INodeNo,
        opened: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let handle = answered!(reply, self.answers.handle_for_io(request.into(), opened));
        let io = Io::new(handle, opened.0, request.pid(), offset, path_by(owner));
        open_files::read(&self.answers, io, size, reply);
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
        owner: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let handle = answered!(reply, self.answers.handle_for_io(request.into(), opened));
        let io = Io::new(handle, opened.0, request.pid(), offset, path_by(owner));
        open_files::write(&self.answers, io, data, how, flags.0, reply);
    }

    fn flush(&self, request: &Request, _: INodeNo, number: FileHandle, owner: LockOwner, reply: ReplyEmpty) {
        self.serve(request, move |own, _| {
            let handle = answered!(reply, own.handles.get(number.0));
            let written = own.write_back.close(&handle);
            answered!(reply, own.desk.flush(&handle.inode, number.0, owner.0));
            answered!(reply, if handle.is_writable { written } else { Ok(()) });
            reply.ok();
        });
    }

    fn fsync(&self, request: &Request, _: INodeNo, handle: FileHandle, only_data: bool, reply: ReplyEmpty) {
        self.serve(request, move |own, _| {
            if !own.write_back.is_enabled() {
                // An update is durable when it is acknowledged. By this answer the kernel stops asking, and programs see success. The
                // interception libraries call fdatasync before each read, and rely on that being quick.
                return reply.error(Errno::ENOSYS);
            }
            let handle = answered!(reply, own.handles.get(handle.0));
            answered!(reply, own.write_back.sync(&handle));
            if !only_data || handle.inode.is_directory() {
                answered!(reply, handle.inode.pending.tell_lost_change());
            }
            reply.ok();
        });
    }

    fn fsyncdir(&self, request: &Request, number: INodeNo, handle: FileHandle, only_data: bool, reply: ReplyEmpty) {
        if handle == NO_HANDLE { reply.ok() } else { self.fsync(request, number, handle, only_data, reply) }
    }

    fn release(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.serve(request, move |own, _| {
            if let Some(closed) = own.handles.remove(handle.0) {
                own.write_back.flush_contents(&closed.inode);
                answered!(reply, own.desk.release(&closed.inode, handle.0));
            }
            reply.ok();
        });
    }

    fn opendir(&self, request: &Request, number: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, number, Use::Read));
            if own.in_catalog(number).is_some() {
                return reply.opened(NO_HANDLE, FopenFlags::empty());
            }
            let inode = answered!(reply, own.tree.directory(number.0));
            answered!(reply, own.tree.checking_directory(caller.thread, &inode, || Ok(())));
            own.tree.retries.finished(caller.thread);
            if inode.commit_entries() {
                // Its times have changed, which must not seem to happen while it is read.
                own.tree.kernel.drop_attributes(&inode);
            }
            reply.opened(FileHandle(own.handles.insert(Handle::new(inode, flags.0))), FopenFlags::empty());
        });
    }

    fn readdir(&self, request: &Request, number: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        self.serve(request, move |own, _| {
            let add = &mut |it: Name<'_>| {
                !reply.add(INodeNo(it.number), it.behind, file_type(it.mode), OsStr::from_bytes(it.name))
            };
            let listed = match own.in_catalog(number) {
                Some((catalog, _)) => readdir::of_catalog(catalog, number.0, offset, add),
                None => own.handles.get(handle.0).and_then(|handle| readdir::names(&own.tree, &handle, offset, add)),
            };
            answered!(reply, listed);
            reply.ok();
        });
    }

    fn readdirplus(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        self.serve(request, move |own, _| {
            let add = &mut |it: Name<'_>| {
                // The kernel lists a name with an impossible size, but doesn't link it. (Number 0 would hide it from programs.)
                let impossible = Stat { mode: it.mode, size: u64::MAX, ..Stat::default() };
                let only_named = || (Duration::ZERO, convert::attributes(it.number, &impossible));
                let looked_up = |inode: &Arc<Inode>| {
                    let (attributes, timeout) = own.entry_attributes(inode);
                    (timeout.min(own.tree.name_timeout(inode)), attributes)
                };
                let (timeout, attributes) = it.inode.map_or_else(only_named, looked_up);
                let generation = it.inode.map_or(GENERATION, |inode| generation(inode));
                !reply.add(it.behind, OsStr::from_bytes(it.name), &timeout, &attributes, generation)
            };
            let listed = match own.in_catalog(number) {
                Some((catalog, _)) => readdir::of_catalog(catalog, number.0, offset, add),
                None => {
                    own.handles.get(handle.0).and_then(|it| readdir::names_with_inodes(&own.tree, &it, offset, add))
                }
            };
            answered!(reply, listed);
            reply.ok();
        });
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.answers.handles.remove(handle.0);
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
        self.answers.ioctls.answer(
            &Question { number: number.0, handle: handle.0, uid: request.uid(), thread: request.pid(), command, data },
            reply,
        );
    }

    fn statfs(&self, request: &Request, number: INodeNo, reply: ReplyStatfs) {
        self.serve(request, move |own, _| {
            let space = match own.in_catalog(number) {
                Some(_) => PoolSpace::default(),
                None => answered!(reply, own.tree.inode(number.0).and_then(|inode| inode.volume.space())),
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
        });
    }

    fn setxattr(
        &self,
        request: &Request,
        number: INodeNo,
        name: &OsStr,
        value: &[u8],
        how: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let name = name.as_bytes().to_vec();
        let value = value.to_vec();
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, number, Use::Write));
            let inode = answered!(reply, own.tree.inode_to_change(number.0));
            answered!(reply, files::set_xattr(caller.thread, caller.uid == Some(0), &inode, &name, &value, how.bits()));
            reply.ok();
        });
    }

    fn getxattr(&self, request: &Request, number: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, number, Use::Read));
            if own.in_catalog(number).is_some() {
                return reply.error(Errno::NO_XATTR);
            }
            let inode = answered!(reply, own.tree.inode(number.0));
            // Without a buffer the caller asks for the size alone.
            let limit = if size == 0 { entry::XATTR_MAX } else { size as usize };
            let value = answered!(reply, files::xattr(&inode, &name, limit));
            reply_bytes(&value, size, reply);
        });
    }

    fn listxattr(&self, request: &Request, number: INodeNo, size: u32, reply: ReplyXattr) {
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, number, Use::Read));
            let names = match own.in_catalog(number) {
                Some(_) => Vec::new(),
                None => answered!(
                    reply,
                    own.tree.inode(number.0).and_then(|inode| files::xattr_names(&own.tree, caller.thread, &inode))
                ),
            };
            reply_bytes(&names, size, reply);
        });
    }

    fn removexattr(&self, request: &Request, number: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.as_bytes().to_vec();
        self.serve(request, move |own, caller| {
            answered!(reply, own.admit(caller, number, Use::Write));
            let inode = answered!(reply, own.tree.inode_to_change(number.0));
            answered!(reply, files::remove_xattr(&inode, &name));
            reply.ok();
        });
    }

    fn getlk(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
        reply: ReplyLock,
    ) {
        self.serve(request, move |own, _| {
            let inode = answered!(reply, own.tree.inode(number.0));
            if inode.volume.is_view() {
                return reply.locked(start, end, LockType::Unlock, 0);
            }
            match answered!(reply, own.desk.blocker(&inode, &lock(owner, (start, end), kind, 0))) {
                Some(found) => {
                    let kind = if found.lock.exclusive { LockType::Write } else { LockType::Read };
                    // The number of a process elsewhere would name another one here.
                    let pid = if found.ours { found.lock.pid } else { 0 };
                    reply.locked(found.lock.first, found.lock.last.min(i64::MAX as u64), kind, pid);
                }
                None => reply.locked(start, end, LockType::Unlock, 0),
            }
        });
    }

    fn setlk(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
        pid: u32,
        wait: bool,
        reply: ReplyEmpty,
    ) {
        self.serve(request, move |own, caller| {
            let inode = answered!(reply, own.tree.inode(number.0));
            if inode.volume.is_view() {
                // Nothing can be stored for it. Where nobody gets an exclusive lock, shared ones need no record.
                return if kind == LockType::Write { reply.error(Errno::EROFS) } else { reply.ok() };
            }
            let wish = match kind {
                LockType::Unlock => Wish::Unlock,
                _ if wait => Wish::Wait,
                _ => Wish::Try,
            };
            locking::answer(own, inode, handle.0, lock(owner, (start, end), kind, pid), wish, caller.thread, reply);
        });
    }

    /// Locks a byte past all that fcntl(2) can lock, so that the two kinds don't conflict.
    fn flock(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        kind: LockType,
        pid: u32,
        wait: bool,
        reply: ReplyEmpty,
    ) {
        self.setlk(request, number, handle, owner, FLOCK_BYTE, FLOCK_BYTE, kind, pid, wait, reply);
    }

    fn fallocate(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        self.serve(request, move |own, caller| {
            let inode = answered!(reply, own.handle_for_io(caller, handle)).inode.clone();
            let _extension = inode.extensions.begin_resize(caller.thread);
            // The kernel leaves this to us, and doesn't say who may keep the bits.
            if caller.uid != Some(0) && answered!(reply, files::drop_privileges(caller.thread, &inode)) {
                own.tree.kernel.drop_attributes(&inode);
            }
            own.write_back.flush(&inode);
            inode.volume.commit_deferred();
            // A lock may have been lost meanwhile.
            answered!(reply, own.handle_for_io(caller, handle));
            let allocated = coherence::resize(&own.tree.kernel, &inode, || {
                size::allocate(&inode.volume.dfs, &inode.node, mode.bits(), offset, length)
            });
            inode.note_content_change();
            inode.known().pages.outdate();
            inode.known().pages.short_reads.forget_versions();
            inode.note_attribute_update();
            answered!(reply, allocated);
            if !mode.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE) {
                inode.known().pages.extend(offset.saturating_add(length));
            }
            reply.ok();
        });
    }

    fn copy_file_range(
        &self,
        request: &Request,
        _: INodeNo,
        source: FileHandle,
        _: u64,
        _: INodeNo,
        _: FileHandle,
        _: u64,
        _: u64,
        _: fuser::CopyFileRangeFlags,
        reply: ReplyCopyFileRange,
    ) {
        self.serve(request, move |own, caller| {
            let inode = &answered!(reply, own.handle_for_io(caller, source)).inode.clone();
            own.write_back.flush(inode);
            inode.extensions.wait_for_resize(caller.thread);
            coherence::refresh(&own.tree.kernel, inode);
            inode.extensions.wait_for_resize(caller.thread);
            // The kernel then copies through its pages. After ENOSYS it would no longer ask.
            reply.error(Errno::EOPNOTSUPP);
        });
    }

    fn lseek(&self, request: &Request, number: INodeNo, _: FileHandle, offset: u64, whence: Whence, reply: ReplyLseek) {
        self.serve(request, move |own, _| {
            let inode = answered!(reply, own.tree.inode(number.0));
            own.write_back.flush(&inode);
            let whence = match whence {
                Whence::Data => libc::SEEK_DATA,
                Whence::Hole => libc::SEEK_HOLE,
            };
            let found = answered!(reply, size::seek(&inode.volume.dfs, &inode.node, offset, whence));
            reply.offset(found);
        });
    }
}

/// Only requests that bypass the kernel's pages name a lock owner.
fn path_by(owner: Option<LockOwner>) -> pages::Path {
    if owner.is_some() { pages::Path::Direct } else { pages::Path::Buffered }
}

fn lock(owner: LockOwner, (first, last): (u64, u64), kind: LockType, pid: u32) -> Lock {
    Lock { owner: owner.0, first, last, exclusive: kind == LockType::Write, pid }
}

fn reply_bytes(bytes: &[u8], capacity: u32, reply: ReplyXattr) {
    match capacity as usize {
        0 => reply.size(bytes.len() as u32),
        capacity if capacity < bytes.len() => reply.error(Errno::ERANGE),
        _ => reply.data(bytes),
    }
}
