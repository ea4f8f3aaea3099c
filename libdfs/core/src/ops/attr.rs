//! stat: attributes from the inode, and size and times from the object.
//!
//! A file's last change is the newest epoch of its object, a directory's the newest at which an entry was made or removed. The inode's
//! mtime counts only when it was set by hand since (its `object_hlc` is not before that epoch). atime is not kept and shows the later
//! of the others.
//!
//! A file that has lost data has no size, so its stat is EIO. But the kernel, `mv` and `cp` stat what they remove or replace. For them
//! ([`Dfs::stats_damaged_files`]) it is one byte longer than what is left of it. That byte can't be read, so no reader gets to the end
//! without an error.

use crate::errno::{Errno, Result};
use crate::inode::links;
use crate::inode::links::Home;
use crate::layout::entry;
use crate::layout::entry::{Inode, Time, check_name};
use crate::mount::dfs::Dfs;
use crate::mount::node::{Node, NodeKind};
use daos_api::{Array, ArrayStat, Object, ObjectMode, TxRef};
use daos_common::head;
use daos_common::{Der, Error, ObjectId};

/// Size that a directory shows: that of an entry in memory upstream.
const DIRECTORY_BYTES: u64 = 128;

/// What `dfs_stat` tells.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Stat {
    /// Type and permissions.
    pub mode: u32,
    /// Number of names; 1 for a directory, whose subdirectories are not counted.
    pub links: u32,
    /// Owner.
    pub uid: u32,
    /// Group.
    pub gid: u32,
    /// Bytes.
    pub size: u64,
    /// Number of a device.
    pub device: u64,
    /// Preferred I/O size: a file's chunk size.
    pub block_bytes: u64,
    /// Blocks of 512 bytes that hold data: less than the size by a file's holes.
    pub blocks: u64,
    /// Last change of the contents.
    pub mtime: Time,
    /// Last change of the inode.
    pub ctime: Time,
    /// Newest epoch of the object.
    pub object_epoch: u64,
}

impl Stat {
    /// Whether these are the attributes that a removed file shows, too: see [`confirmed`].
    pub fn may_be_of_removed_file(&self) -> bool {
        self.mode & libc::S_IFMT == libc::S_IFREG && self.size == 0 && self.object_epoch != 0
    }
}

/// Stats an entry; the root when there is no name. A small file beside its entry takes one message. Of anything else that this
/// mount has seen there, size and entry are asked for at the same time.
///
/// # Errors
/// EINVAL: no name and not the root; ENOENT, ENOTDIR.
pub fn stat(dfs: &Dfs, parent: &Node, name: Option<&[u8]>) -> Result<Stat> {
    let (object, name) = place(dfs, parent, name)?;
    let look = || {
        let read = || entry::fetch(object, dfs.tx, name);
        let known = dfs.dentries.get(parent.oid, name);
        let seen = known.as_ref().map(|known| &known.inode);
        let (found, told) = if may_be_beside(dfs, parent.oid, seen) {
            fetch_with_head(object, name)
        } else {
            ask_beside(dfs, seen, read)
        };
        let inode = found.and_then(|found| {
            found.map_or(Ok(None), |inode| links::resolve(dfs, dfs.tx, inode))?.ok_or(Errno(libc::ENOENT))
        });
        let inode = inode.inspect_err(|_| dfs.dentries.forget(parent.oid, name))?;
        if !known.is_some_and(|known| known.is_exact && known.inode == inode) {
            dfs.dentries.note(parent.oid, name, &inode);
        }
        Ok((inode.oid, of_told(dfs, &inode, told, None)?))
    };
    Ok(confirmed(look, |oid| *oid)?.1)
}

/// What `look` finds under a name, with its attributes. A file that is removed between the reading of its entry and of its size looks
/// like one that was truncated to nothing, so that answer counts only when the next look finds the same file.
///
/// # Errors
/// What `look` says.
pub fn confirmed<T>(mut look: impl FnMut() -> Result<(T, Stat)>, oid: impl Fn(&T) -> ObjectId) -> Result<(T, Stat)> {
    let mut found = look()?;
    while found.1.may_be_of_removed_file() {
        let again = look()?;
        if oid(&again.0) == oid(&found.0) {
            break;
        }
        found = again;
    }
    Ok(found)
}

/// What an object has told before it was sure that an entry names it.
pub(crate) struct Told {
    /// Its id, and the chunk size that it was asked with.
    of: (ObjectId, u64),
    answer: daos_common::Result<ArrayStat>,
}

/// Whether the fetch of an entry, where something or nothing was `seen`, may bring the size and time of its file.
pub(crate) fn may_be_beside(dfs: &Dfs, directory: ObjectId, seen: Option<&Inode>) -> bool {
    let is_beside = |inode: &Inode| head::of(inode.oid).is_some_and(|head| head::is_beside(head, directory));
    dfs.has_heads && !daos_api::is_transaction(dfs.tx) && seen.is_none_or(is_beside)
}

/// Reads an entry, with what its head tells.
pub(crate) fn fetch_with_head(directory: &Object, name: &[u8]) -> (Result<Option<Inode>>, Option<Told>) {
    match entry::fetch_with_head(directory, name) {
        Ok(Some((inode, Some(stat)))) => {
            let told = Told { of: (inode.oid, inode.chunk_bytes), answer: Ok(stat) };
            (Ok(Some(inode)), Some(told))
        }
        found => (found.map(|found| found.map(|(inode, _)| inode)), None),
    }
}

/// Reads an entry by `work`, and meanwhile asks the file or directory that was `seen` there for its size and time.
pub(crate) fn ask_beside<T>(dfs: &Dfs, seen: Option<&Inode>, work: impl FnOnce() -> T) -> (T, Option<Told>) {
    let Some(inode) = seen else { return (work(), None) };
    let (done, answer) = if inode.kind() == libc::S_IFDIR {
        let Ok(directory) = open_directory(dfs, inode) else { return (work(), None) };
        let (done, epoch) = directory.max_epoch_beside(dfs.tx, work);
        (done, epoch.map(of_directory))
    } else {
        let Ok(file) = open_file(dfs, inode) else { return (work(), None) };
        file.stat_beside(dfs.tx, work)
    };
    (done, Some(Told { of: (inode.oid, inode.chunk_bytes), answer }))
}

/// As [`of_inode`]; without a message if the right object has been asked.
pub(crate) fn of_told(dfs: &Dfs, inode: &Inode, told: Option<Told>, open: Option<&Node>) -> Result<Stat> {
    if let Some(told) = told.filter(|told| told.of == (inode.oid, inode.chunk_bytes)) {
        return complete(dfs, inode, told.answer.or_else(|error| of_damaged(dfs, inode, error))?);
    }
    of_inode(dfs, inode, open)
}

/// Stats an open node, wherever its entry is now.
///
/// # Errors
/// ENOENT: removed or replaced, and not held ([`crate::mount::open_files`]).
pub fn stat_node(dfs: &Dfs, node: &Node) -> Result<Stat> {
    let find = || Home::find(dfs, dfs.tx, node, ObjectMode::ReadOnly);
    let ((_, inode), told) = ask_node_beside(dfs, node, find)?;
    let stat = complete(dfs, &inode, told)?;
    if stat.may_be_of_removed_file() {
        find()?;
    }
    Ok(stat)
}

/// The inode of an open node, wherever its entry is now.
///
/// # Errors
/// As [`stat_node`].
pub fn inode_of(dfs: &Dfs, node: &Node) -> Result<Inode> {
    Home::find(dfs, dfs.tx, node, ObjectMode::ReadOnly).map(|(_, inode)| inode)
}

/// Finds an open node's inode by `work`, and meanwhile asks the node for its size and time.
pub(crate) fn ask_node_beside(
    dfs: &Dfs,
    node: &Node,
    work: impl FnOnce() -> Result<(Home, Inode)>,
) -> Result<((Home, Inode), ArrayStat)> {
    let (done, told) = match &node.kind {
        NodeKind::File(_) => node.file()?.stat_beside(dfs.tx, work),
        NodeKind::Directory(directory) => {
            let (done, epoch) = directory.object.max_epoch_beside(dfs.tx, work);
            (done, epoch.map(of_directory))
        }
        NodeKind::Symlink(_) | NodeKind::Special => (work(), Ok(ArrayStat::default())),
    };
    let (home, inode) = done?;
    let told = told.or_else(|error| of_damaged(dfs, &inode, error))?;
    Ok(((home, inode), told))
}

/// Size and time of an object that has answered with an error, if that is because it has lost data.
#[cold]
fn of_damaged(dfs: &Dfs, inode: &Inode, error: Error) -> Result<ArrayStat> {
    match (error.code(), inode.kind()) {
        (Der::DATA_LOSS, libc::S_IFDIR) => {
            Ok(of_directory(Object::open_salvaging(dfs.cont, inode.oid)?.max_epoch(dfs.tx)?))
        }
        (Der::DATA_LOSS, libc::S_IFREG) if dfs.stats_damaged_files => {
            let left =
                Array::open_salvaging(dfs.cont, inode.oid, open_file(dfs, inode)?.chunk_cells()?)?.stat(dfs.tx)?;
            // Without holes, which copying programs would skip.
            let size = left.size.saturating_add(1);
            Ok(ArrayStat { size, stored: size, ..left })
        }
        _ => Err(error.into()),
    }
}

/// The root's inode as it is now.
///
/// # Errors
/// EIO: it has none.
pub fn root_inode(dfs: &Dfs) -> Result<Inode> {
    entry::fetch(&dfs.super_object, dfs.tx, b"/")?.filter(|inode| inode.kind() == libc::S_IFDIR).ok_or(Errno(libc::EIO))
}

/// Completes an inode, as [`crate::inode::links::fetch`] gives it, with size and times from its object.
///
/// # Errors
/// What the queries give.
pub fn of_inode(dfs: &Dfs, inode: &Inode, open: Option<&Node>) -> Result<Stat> {
    let told = match (inode.kind(), open.filter(|node| node.mode & libc::S_IFMT == inode.kind())) {
        (libc::S_IFDIR, Some(node)) => node.directory()?.object.max_epoch(dfs.tx).map(of_directory),
        (libc::S_IFDIR, None) => open_directory(dfs, inode)?.max_epoch(dfs.tx).map(of_directory),
        (libc::S_IFREG, Some(node)) => node.file()?.stat(dfs.tx),
        (libc::S_IFREG, None) => open_file(dfs, inode)?.stat(dfs.tx),
        _ => Ok(ArrayStat::default()),
    };
    complete(dfs, inode, told.or_else(|error| of_damaged(dfs, inode, error))?)
}

/// As [`of_inode`] for each of several, whose objects are asked at the same time.
///
/// # Errors
/// As [`of_inode`].
pub fn of_inodes(dfs: &Dfs, tx: TxRef, inodes: &[Inode]) -> Result<Vec<Stat>> {
    let of_kind = |kind: u32| inodes.iter().filter(move |inode| inode.kind() == kind);
    let directories = of_kind(libc::S_IFDIR).map(|inode| open_directory(dfs, inode)).collect::<Result<Vec<_>>>()?;
    let files = of_kind(libc::S_IFREG).map(|inode| open_file(dfs, inode)).collect::<Result<Vec<_>>>()?;
    let ask = || {
        daos_common::Result::Ok((
            Object::max_epoch_each(&directories, tx)?.into_iter(),
            Array::stat_each(&files, tx)?.into_iter(),
        ))
    };
    let (mut directories, mut files) = match ask() {
        Err(error) if Error::code(&error) == Der::DATA_LOSS && tx.cookie == dfs.tx.cookie => {
            return inodes.iter().map(|inode| of_inode(dfs, inode, None)).collect();
        }
        told => told?,
    };
    let told = |inode: &Inode| match inode.kind() {
        libc::S_IFDIR => directories.next().map(of_directory),
        libc::S_IFREG => files.next(),
        _ => None,
    };
    let told: Vec<ArrayStat> = inodes.iter().map(told).map(Option::unwrap_or_default).collect();
    inodes.iter().zip(told).map(|(inode, told)| complete(dfs, inode, told)).collect()
}

fn open_directory(dfs: &Dfs, inode: &Inode) -> Result<Object> {
    Ok(Object::open_directory(dfs.cont, inode.oid, ObjectMode::ReadOnly)?)
}

fn open_file(dfs: &Dfs, inode: &Inode) -> Result<Array> {
    let chunk_bytes = if inode.chunk_bytes == 0 { dfs.attributes.chunk_bytes } else { inode.chunk_bytes };
    Ok(Array::open_file(dfs.cont, inode.oid, ObjectMode::ReadOnly, chunk_bytes)?)
}

pub(crate) fn of_directory(max_epoch: u64) -> ArrayStat {
    ArrayStat { size: DIRECTORY_BYTES, max_epoch, stored: 0 }
}

/// The attributes by an inode and what its object told.
pub(crate) fn complete(dfs: &Dfs, inode: &Inode, told: ArrayStat) -> Result<Stat> {
    let (mode, links, uid, gid, size) = (inode.mode, inode.links(), inode.uid, inode.gid, told.size);
    let mut stat = Stat { mode, links, uid, gid, size, mtime: inode.mtime, ctime: inode.ctime, ..Stat::default() };
    match inode.kind() {
        libc::S_IFLNK => stat.size = inode.link_bytes,
        libc::S_IFDIR => merge_times(&mut stat, inode, told.max_epoch),
        libc::S_IFREG => {
            stat.block_bytes = if inode.chunk_bytes == 0 { dfs.attributes.chunk_bytes } else { inode.chunk_bytes };
            stat.blocks = told.stored.div_ceil(512);
            merge_times(&mut stat, inode, told.max_epoch);
        }
        _ if inode.is_special() => stat.device = inode.chunk_bytes,
        _ => return Errno::err(libc::EINVAL),
    }
    Ok(stat)
}

/// The attributes of what was just made: its object holds nothing yet. No message.
pub fn of_new(dfs: &Dfs, inode: &Inode) -> Stat {
    let (mode, uid, gid, mtime, ctime) = (inode.mode, inode.uid, inode.gid, inode.mtime, inode.ctime);
    let (size, block_bytes) = match inode.kind() {
        libc::S_IFLNK => (inode.link_bytes, 0),
        libc::S_IFDIR => (DIRECTORY_BYTES, 0),
        _ if inode.is_special() => (0, 0),
        _ => (0, if inode.chunk_bytes == 0 { dfs.attributes.chunk_bytes } else { inode.chunk_bytes }),
    };
    let device = if inode.is_special() { inode.chunk_bytes } else { 0 };
    Stat { mode, links: inode.links(), uid, gid, size, device, block_bytes, mtime, ctime, ..Stat::default() }
}

fn merge_times(stat: &mut Stat, inode: &Inode, object_epoch: u64) {
    stat.object_epoch = object_epoch;
    if object_epoch == 0 {
        return;
    }
    let changed = Time::from_hlc(object_epoch);
    stat.ctime = inode.ctime.max(changed);
    if inode.object_hlc < object_epoch {
        stat.mtime = changed;
    }
}

/// Object and dkey of an entry; without a name those of the root.
pub fn place<'a>(dfs: &'a Dfs, parent: &'a Node, name: Option<&'a [u8]>) -> Result<(&'a Object, &'a [u8])> {
    let directory = parent.directory()?;
    match name {
        Some(name) => {
            check_name(name)?;
            Ok((&directory.object, name))
        }
        None if parent.oid == dfs.root.oid => Ok((&dfs.super_object, b"/")),
        None => Errno::err(libc::EINVAL),
    }
}
