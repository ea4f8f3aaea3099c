//! A mounted container as the kernel sees it: by inodes and names in folders. What each request means is here; how requests
//! and answers travel is [`crate::service`]'s.

use crate::caching::Caching;
use crate::inodes::{Inode, Inodes, Known};
use daos_common::ObjectId;
use daos_dfs::attr::{self, Change, Stat};
use daos_dfs::entry::{self, NAME_MAX};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::{Dfs, Ids};
use daos_dfs::names;
use daos_dfs::node::{self, Node, NodeKind, OpenRequest};
use daos_dfs::space::{self, PoolSpace};
use daos_dfs::superblock::NO_TX;
use daos_dfs::{io, lookup, xattr};
use fuser::{FopenFlags, RenameFlags};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long figures of the pool's space are good for.
const SPACE_TIME: Duration = Duration::from_secs(1);
/// Attribute of the root that names pool and container (`DUNS_XATTR_NAME`).
const DAOS_XATTR: &[u8] = b"user.daos";
/// Prefix of attributes that the kernel would make access control lists of.
const ACL_PREFIX: &[u8] = b"system.posix_acl_";

/// What a new entry holds from the start.
#[derive(Clone, Copy)]
pub enum Content<'a> {
    /// Nothing.
    None,
    /// A symlink's target.
    Target(&'a [u8]),
    /// The number of a device; 0 for a FIFO or socket.
    Device(u32),
}

/// A mounted container.
pub struct Volume {
    /// The file system.
    pub dfs: Box<Dfs>,
    /// What the kernel may rely on, and for how long.
    pub caching: Caching,
    /// What the kernel knows.
    pub inodes: Inodes,
    /// Value of [`DAOS_XATTR`].
    place: String,
    space: Mutex<(PoolSpace, Instant)>,
}

impl Volume {
    /// Takes a mounted file system.
    ///
    /// # Errors
    /// What looking at its root and its pool gives.
    pub fn new(dfs: Box<Dfs>, caching: Caching) -> Result<Volume> {
        let root = lookup::lookup(&dfs, b"/", access(&dfs))?;
        let stat = attr::of_inode(&dfs, &root.inode, Some(&root.node))?;
        let place = format!("DAOS.POSIX://{}/{}", dfs.pool.query(0)?.uuid, dfs.cont_uuid);
        let space = Mutex::new((space::of_pool(&dfs)?, Instant::now()));
        Ok(Volume { inodes: Inodes::new(root.node, stat), dfs, caching, place, space })
    }

    /// The inode of a number.
    ///
    /// # Errors
    /// ESTALE: the kernel was never told of it.
    pub fn inode(&self, number: u64) -> Result<Arc<Inode>> {
        self.inodes.get(number).ok_or(Errno(libc::ESTALE))
    }

    /// Looks up a name. The kernel gets one more reference to what it finds.
    ///
    /// # Errors
    /// ENOENT, ENAMETOOLONG.
    pub fn lookup(&self, parent: &Inode, name: &[u8]) -> Result<Arc<Inode>> {
        check_length(name)?;
        let flags = access(&self.dfs) | libc::O_NOFOLLOW;
        let (found, stat) = lookup::lookup_in_with_stat(&self.dfs, &parent.node(), name, flags)?;
        Ok(self.inodes.remember(found.node, stat))
    }

    /// Looks up several names at once; `None` for those that are gone. The kernel gets no references yet.
    ///
    /// # Errors
    /// What reading gives.
    pub fn lookup_each(&self, parent: &Node, names: &[&[u8]]) -> Result<Vec<Option<(Node, Stat)>>> {
        lookup::lookup_each(&self.dfs, parent, names, access(&self.dfs) | libc::O_NOFOLLOW)
    }

    /// The attributes as they are now.
    ///
    /// # Errors
    /// ESTALE: another client removed it or gave it another name.
    pub fn stat(&self, inode: &Inode) -> Result<Stat> {
        let node = inode.node();
        let stat = if inode.stat().links == 0 {
            self.stat_nameless(inode, &node)?
        } else {
            attr::stat_node(&self.dfs, &node).map_err(stale)?
        };
        inode.known().stat = stat.clone();
        Ok(stat)
    }

    /// The attributes of what has no name left: those of its last day, with the size and time of its object.
    fn stat_nameless(&self, inode: &Inode, node: &Node) -> Result<Stat> {
        let known = inode.stat();
        if !matches!(node.kind, NodeKind::File(_)) {
            return Ok(known);
        }
        let (mode, uid, gid, chunk_bytes) = (known.mode, known.uid, known.gid, known.block_bytes);
        let (mtime, ctime) = (known.mtime, known.ctime);
        let last =
            entry::Inode { mode, oid: inode.oid, uid, gid, chunk_bytes, mtime, ctime, ..entry::Inode::default() };
        Ok(Stat { links: 0, ..attr::of_inode(&self.dfs, &last, Some(node))? })
    }

    /// Changes attributes; what they are afterwards.
    ///
    /// # Errors
    /// EPERM; ESTALE as in [`Volume::stat`].
    pub fn change(&self, inode: &Inode, change: Change) -> Result<Stat> {
        let node = inode.node();
        if inode.stat().links > 0 {
            let stat = attr::change(&self.dfs, &node, change).map_err(stale)?;
            inode.known().stat = stat.clone();
            return Ok(stat);
        }
        if let Some(size) = change.size {
            node.file()?.set_size(NO_TX, size)?;
        }
        {
            let stat = &mut inode.known().stat;
            stat.mode = change.mode.unwrap_or(stat.mode);
            stat.uid = change.uid.unwrap_or(stat.uid);
            stat.gid = change.gid.unwrap_or(stat.gid);
            stat.mtime = change.mtime.unwrap_or(stat.mtime);
        }
        self.stat(inode)
    }

    /// Takes the set-user-id and set-group-id bits away, as a write by another user does.
    ///
    /// # Errors
    /// As [`Volume::change`].
    pub fn drop_privileges(&self, inode: &Inode) -> Result<()> {
        let mode = inode.stat().mode;
        match without_privileges(mode) {
            same if same == mode => Ok(()),
            mode => self.change(inode, Change { mode: Some(mode), ..Change::default() }).map(drop),
        }
    }

    /// Makes a file, folder, symlink, FIFO, socket or device; `mode` says which. The kernel gets a reference to it.
    ///
    /// # Errors
    /// EEXIST, ENOSPC, ENAMETOOLONG.
    pub fn make(
        &self,
        parent: &Inode,
        name: &[u8],
        mut mode: u32,
        mut owner: Ids,
        content: Content<'_>,
    ) -> Result<Arc<Inode>> {
        check_length(name)?;
        let kind = mode & libc::S_IFMT;
        let above = parent.stat();
        if above.mode & libc::S_ISGID != 0 {
            owner.gid = above.gid;
            mode |= if kind == libc::S_IFDIR { libc::S_ISGID } else { 0 };
        }
        let (node, inode) = match content {
            Content::Device(number) if ![libc::S_IFREG, libc::S_IFDIR].contains(&kind) => {
                node::make_special(&self.dfs, &parent.node(), name, mode, number.into(), owner)?
            }
            _ => {
                let target = if let Content::Target(target) = content { Some(target) } else { None };
                let flags = access(&self.dfs) | libc::O_CREAT | libc::O_EXCL;
                let request = OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target, owner };
                node::open(&self.dfs, &parent.node(), name, request)?
            }
        };
        let stat = attr::of_new(&self.dfs, &inode);
        Ok(self.inodes.remember(node, stat))
    }

    /// Makes a file, or finds it if `flags` allow.
    ///
    /// # Errors
    /// As [`Volume::make`]; EISDIR.
    pub fn create(&self, parent: &Inode, name: &[u8], mode: u32, flags: i32, owner: Ids) -> Result<Arc<Inode>> {
        loop {
            match self.make(parent, name, libc::S_IFREG | (mode & !libc::S_IFMT), owner, Content::None) {
                Err(Errno(libc::EEXIST)) if flags & libc::O_EXCL == 0 => {}
                made => return made,
            }
            let found = match self.lookup(parent, name) {
                Err(Errno(libc::ENOENT)) => continue,
                found => found?,
            };
            let opened = match found.node().kind {
                NodeKind::File(_) if flags & libc::O_TRUNC != 0 => {
                    self.change(&found, Change { size: Some(0), ..Change::default() }).map(drop)
                }
                NodeKind::File(_) => Ok(()),
                NodeKind::Directory(_) => Errno::err(libc::EISDIR),
                NodeKind::Symlink(_) => Errno::err(libc::ELOOP),
                NodeKind::Special => Errno::err(libc::ESTALE),
            };
            if opened.is_err() {
                self.inodes.forget(found.number, 1);
            }
            return opened.map(|()| found);
        }
    }

    /// Removes a name: of a folder, or of anything else.
    ///
    /// # Errors
    /// ENOENT, ENOTEMPTY; ENOTDIR, EISDIR: it is of the other kind.
    pub fn remove(&self, parent: &Inode, name: &[u8], folder: bool) -> Result<()> {
        check_length(name)?;
        let oid =
            names::remove_if(&self.dfs, &parent.node(), name, false, |inode| match inode.kind() == libc::S_IFDIR {
                is_folder if is_folder == folder => Ok(()),
                true => Errno::err(libc::EISDIR),
                false => Errno::err(libc::ENOTDIR),
            })?;
        self.lost_name(oid);
        Ok(())
    }

    fn lost_name(&self, oid: ObjectId) {
        if let Some(inode) = self.inodes.find(oid) {
            let stat = &mut inode.known().stat;
            stat.links = stat.links.saturating_sub(1);
        }
    }

    /// Renames, as renameat2(2).
    ///
    /// # Errors
    /// EEXIST, ENOENT, ENOTEMPTY; EINVAL: flags that DAOS can't do.
    pub fn rename(&self, from: (&Inode, &[u8]), to: (&Inode, &[u8]), flags: RenameFlags) -> Result<()> {
        check_length(from.1)?;
        check_length(to.1)?;
        let (old, new) = (from.0.node(), to.0.node());
        let renamed = match flags {
            RenameFlags::RENAME_EXCHANGE => {
                names::exchange(&self.dfs, &old, from.1, &new, to.1)?;
                for (parent, name) in [(&old, from.1), (&new, to.1)] {
                    if let Some(inode) = entry::fetch(&parent.directory()?.object, NO_TX, name)? {
                        self.moved(inode.oid, parent, name)?;
                    }
                }
                return Ok(());
            }
            RenameFlags::RENAME_NOREPLACE => names::rename_new(&self.dfs, &old, from.1, &new, to.1)?,
            flags if flags.is_empty() => names::rename(&self.dfs, &old, from.1, &new, to.1)?,
            _ => return Errno::err(libc::EINVAL),
        };
        if let Some(oid) = renamed.replaced {
            self.lost_name(oid);
        }
        self.moved(renamed.moved, &new, to.1)
    }

    /// Notes an object's new name.
    fn moved(&self, oid: ObjectId, parent: &Node, name: &[u8]) -> Result<()> {
        let Some(inode) = self.inodes.find(oid) else { return Ok(()) };
        let node = inode.node();
        let mut node = node.duplicate(&self.dfs, node.flags)?;
        (node.parent_oid, node.name) = (parent.oid, name.to_vec());
        inode.rename(node);
        Ok(())
    }

    /// Gives a file one more name. The kernel gets a reference.
    ///
    /// # Errors
    /// EEXIST; EPERM: not a regular file; ESTALE.
    pub fn link(&self, inode: &Inode, parent: &Inode, name: &[u8]) -> Result<Arc<Inode>> {
        check_length(name)?;
        let node = inode.node();
        names::link(&self.dfs, &node, &parent.node(), name)?;
        let stat = attr::stat_node(&self.dfs, &node)?;
        Ok(self.inodes.remember(node.duplicate(&self.dfs, node.flags)?, stat))
    }

    /// Opens a file, which keeps its object until [`Volume::close`]; how the kernel may cache its contents.
    pub fn open(&self, inode: &Inode, flags: i32) -> FopenFlags {
        self.dfs.hold(inode.oid);
        // An append goes where the file ends when it arrives, which the page cache can't know.
        if !self.caching.any_data() || flags & libc::O_APPEND != 0 {
            return FopenFlags::FOPEN_DIRECT_IO | FopenFlags::FOPEN_PARALLEL_DIRECT_WRITES;
        }
        if self.caching.data_while_open {
            return FopenFlags::empty();
        }
        // The epoch is never later than the first page that is cached from now on: if it is still the object's newest at
        // another opening, nothing has changed since.
        let Known { cached, stat: Stat { object_epoch: seen, .. } } = inode.known().clone();
        let newest = match cached {
            Some((_, since)) if since.elapsed() < self.caching.data => {
                let node = inode.node();
                node.file().ok().and_then(|file| file.max_epoch(self.dfs.tx).ok())
            }
            _ => None,
        };
        if newest.is_some() && newest == cached.map(|(epoch, _)| epoch) {
            return FopenFlags::FOPEN_KEEP_CACHE;
        }
        inode.known().cached = Some((newest.unwrap_or(seen), Instant::now()));
        FopenFlags::empty()
    }

    /// Undoes one [`Volume::open`].
    ///
    /// # Errors
    /// What removing the object gives, if this was the last.
    pub fn close(&self, inode: &Inode) -> Result<()> {
        self.dfs.let_go(inode.oid)
    }

    /// Reserves, clears or cuts out a range, as fallocate(2). Space is never reserved.
    ///
    /// # Errors
    /// EOPNOTSUPP: collapsing and inserting.
    pub fn allocate(&self, inode: &Inode, offset: u64, length: u64, mode: i32) -> Result<()> {
        let node = inode.node();
        let keep_size = mode & libc::FALLOC_FL_KEEP_SIZE != 0;
        match mode & !libc::FALLOC_FL_KEEP_SIZE {
            0 => {}
            libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE => {
                io::punch_hole(&self.dfs, &node, offset, length)?;
            }
            _ => return Errno::err(libc::EOPNOTSUPP),
        }
        let end = offset.checked_add(length).ok_or(Errno(libc::EFBIG))?;
        if !keep_size && node.file()?.size(NO_TX)? < end {
            node.file()?.set_size(NO_TX, end)?;
        }
        Ok(())
    }

    /// An extended attribute.
    ///
    /// # Errors
    /// ENODATA, ERANGE (more than `limit` bytes); EOPNOTSUPP: an access control list.
    pub fn xattr(&self, inode: &Inode, name: &[u8], limit: usize) -> Result<Vec<u8>> {
        if inode.number == crate::inodes::ROOT && name == DAOS_XATTR {
            return Ok(self.place.clone().into_bytes());
        }
        if name.starts_with(ACL_PREFIX) {
            return Errno::err(libc::EOPNOTSUPP);
        }
        let mut room = vec![0; limit.min(entry::XATTR_MAX)];
        let size = xattr::get(&self.dfs, &inode.node(), name, &mut room).map_err(stale)?;
        room.truncate(size);
        Ok(room)
    }

    /// Sets an extended attribute.
    ///
    /// # Errors
    /// As setxattr(2).
    pub fn set_xattr(&self, inode: &Inode, name: &[u8], value: &[u8], how: i32) -> Result<()> {
        if name.starts_with(ACL_PREFIX) {
            return Errno::err(libc::EOPNOTSUPP);
        }
        xattr::set(&self.dfs, &inode.node(), name, value, how).map_err(stale)
    }

    /// The pool's space, at most [`SPACE_TIME`] old.
    ///
    /// # Errors
    /// What the query gives.
    pub fn space(&self) -> Result<PoolSpace> {
        let mut space = self.space.lock().unwrap_or_else(PoisonError::into_inner);
        if space.1.elapsed() >= SPACE_TIME {
            *space = (space::of_pool(&self.dfs)?, Instant::now());
        }
        Ok(space.0)
    }
}

/// How nodes are opened: for as much as the mount allows, since the kernel checks what each program may do.
fn access(dfs: &Dfs) -> i32 {
    if dfs.writable { libc::O_RDWR } else { libc::O_RDONLY }
}

/// The mode without set-user-id, and without set-group-id where that isn't the mark of a mandatory lock.
pub fn without_privileges(mode: u32) -> u32 {
    if mode & libc::S_IFMT != libc::S_IFREG {
        return mode;
    }
    let group = if mode & libc::S_IXGRP != 0 { libc::S_ISGID } else { 0 };
    mode & !(libc::S_ISUID | group)
}

fn check_length(name: &[u8]) -> Result<()> {
    if name.len() > NAME_MAX { Errno::err(libc::ENAMETOOLONG) } else { Ok(()) }
}

/// A known inode whose entry is gone: the kernel looks its path up again.
fn stale(error: Errno) -> Errno {
    if error == Errno(libc::ENOENT) { Errno(libc::ESTALE) } else { error }
}
