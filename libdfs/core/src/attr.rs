//! Attributes: stat, access, chmod, chown, times, size.
//!
//! A file's last change is the newest epoch of its object, a directory's the newest at which an entry was made or removed. The inode's
//! mtime counts only when it was set by hand since (its `object_hlc` is not before that epoch). atime is not kept and shows the later
//! of the others.

use crate::entry::{self, Inode, Time, check_name, offset};
use crate::errno::{Errno, Result};
use crate::links::{self, Home, change_at_home};
use crate::lookup;
use crate::mount::Dfs;
use crate::node::{Node, NodeKind};
use crate::series::is_as_made;
use crate::size;
use crate::superblock::NO_TX;
use daos_api::{Array, ArrayStat, Extent, Object, ObjectMode, UpdateValue};
use daos_common::ObjectId;
use daos_common::oclass::ObjectClass;
use daos_sys as sys;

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

/// What `dfs_osetattr` changes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Change {
    /// Permissions (with the type bits of the node).
    pub mode: Option<u32>,
    /// Last change of the contents.
    pub mtime: Option<Time>,
    /// Size in bytes.
    pub size: Option<u64>,
    /// Owner.
    pub uid: Option<u32>,
    /// Group.
    pub gid: Option<u32>,
    /// The inode gets a new ctime even if nothing else changes.
    pub touch: bool,
}

/// Size that a directory shows: that of an entry in memory upstream.
const DIRECTORY_BYTES: u64 = 128;

/// Stats an entry; the root when there is no name. Of what this mount has seen there, or guesses, size and entry are asked for at
/// the same time.
///
/// # Errors
/// EINVAL: no name and not the root; ENOENT, ENOTDIR.
pub fn stat(dfs: &Dfs, parent: &Node, name: Option<&[u8]>) -> Result<Stat> {
    let (object, name) = place(dfs, parent, name)?;
    let look = || {
        let read = || links::fetch(dfs, object, dfs.tx, name)?.ok_or(Errno(libc::ENOENT));
        let known = dfs.expected.get(parent.oid, name);
        let (inode, told) = ask_beside(dfs, known.as_ref().map(|known| &known.inode), read);
        let inode = inode.inspect_err(|_| dfs.expected.forget(parent.oid, name))?;
        if !known.is_some_and(|known| known.is_exact && known.inode == inode) {
            dfs.expected.note(parent.oid, name, &inode);
        }
        Ok((inode.oid, of_told(dfs, Some(parent.oid), &inode, told, None)?))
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
    /// It was never seen under the name ([`crate::series`]).
    is_guess: bool,
    answer: Result<ArrayStat>,
}

/// Reads an entry by `work`, and meanwhile asks the file or directory that was `seen` there, or that is guessed, for its size and time.
pub(crate) fn ask_beside<T>(dfs: &Dfs, seen: Option<&Inode>, work: impl FnOnce() -> T) -> (T, Option<Told>) {
    let guess = if seen.is_none() { dfs.series.guess() } else { None };
    let Some(inode) = seen.or(guess.as_ref()) else { return (work(), None) };
    let (done, answer) = if inode.kind() == libc::S_IFDIR {
        let Ok(directory) = open_directory(dfs, inode) else { return (work(), None) };
        let (done, epoch) = directory.max_epoch_beside(dfs.tx, work);
        (done, epoch.map(of_directory))
    } else {
        let Ok(file) = open_file(dfs, inode) else { return (work(), None) };
        file.stat_beside(dfs.tx, work)
    };
    let (of, is_guess) = ((inode.oid, inode.chunk_bytes), guess.is_some());
    (done, Some(Told { of, is_guess, answer: answer.map_err(Errno::from) }))
}

/// As [`of_inode`]; without a message if the right object has been asked. If not, more entries of the `directory` that has the
/// inode may be read ([`crate::survey`]).
pub(crate) fn of_told(
    dfs: &Dfs,
    directory: Option<ObjectId>,
    inode: &Inode,
    told: Option<Told>,
    open: Option<&Node>,
) -> Result<Stat> {
    let told = told.filter(|told| told.of == (inode.oid, inode.chunk_bytes));
    if told.as_ref().is_none_or(|told| told.is_guess) {
        dfs.series.follow(inode);
    }
    if let Some(told) = told.filter(|told| !told.is_guess || is_as_made(inode)) {
        return complete(dfs, inode, told.answer?);
    }
    let stat = of_inode(dfs, inode, open)?;
    if let (Some(directory), libc::S_IFREG | libc::S_IFDIR) = (directory, inode.kind()) {
        dfs.survey.missed(dfs, directory, inode.oid);
    }
    Ok(stat)
}

/// Stats an open node, wherever its entry is now.
///
/// # Errors
/// ENOENT: removed or replaced, and not held ([`crate::held`]).
pub fn stat_node(dfs: &Dfs, node: &Node) -> Result<Stat> {
    let find = || Home::find(dfs, dfs.tx, node, ObjectMode::ReadOnly);
    let ((_, inode), told) = ask_node_beside(dfs, node, find)?;
    let stat = complete(dfs, &inode, told)?;
    if stat.may_be_of_removed_file() {
        find()?;
    }
    Ok(stat)
}

/// Does `work`, and meanwhile asks an open node for its size and time.
fn ask_node_beside<T>(dfs: &Dfs, node: &Node, work: impl FnOnce() -> Result<T>) -> Result<(T, ArrayStat)> {
    let (done, told) = match &node.kind {
        NodeKind::File(_) => node.file()?.stat_beside(dfs.tx, work),
        NodeKind::Directory(directory) => {
            let (done, epoch) = directory.object.max_epoch_beside(dfs.tx, work);
            (done, epoch.map(of_directory))
        }
        NodeKind::Symlink(_) | NodeKind::Special => (work(), Ok(ArrayStat::default())),
    };
    Ok((done?, told?))
}

/// The root's inode as it is now.
///
/// # Errors
/// EIO: it has none.
pub fn root_inode(dfs: &Dfs) -> Result<Inode> {
    entry::fetch(&dfs.super_object, dfs.tx, b"/")?.filter(|inode| inode.kind() == libc::S_IFDIR).ok_or(Errno(libc::EIO))
}

/// Completes an inode, as [`links::fetch`] gives it, with size and times from its object.
///
/// # Errors
/// What the queries give.
pub fn of_inode(dfs: &Dfs, inode: &Inode, open: Option<&Node>) -> Result<Stat> {
    let told = match (inode.kind(), open.filter(|node| node.mode & libc::S_IFMT == inode.kind())) {
        (libc::S_IFDIR, Some(node)) => of_directory(node.directory()?.object.max_epoch(dfs.tx)?),
        (libc::S_IFDIR, None) => of_directory(open_directory(dfs, inode)?.max_epoch(dfs.tx)?),
        (libc::S_IFREG, Some(node)) => node.file()?.stat(dfs.tx)?,
        (libc::S_IFREG, None) => open_file(dfs, inode)?.stat(dfs.tx)?,
        _ => ArrayStat::default(),
    };
    complete(dfs, inode, told)
}

/// As [`of_inode`] for each of several, whose objects are asked at the same time.
///
/// # Errors
/// As [`of_inode`].
pub fn of_inodes(dfs: &Dfs, tx: sys::daos_handle_t, inodes: &[Inode]) -> Result<Vec<Stat>> {
    let of_kind = |kind: u32| inodes.iter().filter(move |inode| inode.kind() == kind);
    let directories = of_kind(libc::S_IFDIR).map(|inode| open_directory(dfs, inode)).collect::<Result<Vec<_>>>()?;
    let files = of_kind(libc::S_IFREG).map(|inode| open_file(dfs, inode)).collect::<Result<Vec<_>>>()?;
    let mut directories = Object::max_epoch_each(&directories, tx)?.into_iter();
    let mut files = Array::stat_each(&files, tx)?.into_iter();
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

fn of_directory(max_epoch: u64) -> ArrayStat {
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

/// Checks permissions as `access(2)` does, for the real user; symlinks are followed.
///
/// # Errors
/// EACCES; EPERM: write on a read-only mount; ENOENT, EINVAL, ENOTDIR.
pub fn access(dfs: &Dfs, parent: &Node, name: Option<&[u8]>, mask: i32) -> Result<()> {
    if mask & libc::W_OK != 0 {
        dfs.check_writable()?;
    }
    let (object, name) = place(dfs, parent, name)?;
    let (inode, target) = entry::fetch_following(object, dfs.tx, name)?.ok_or(Errno(libc::ENOENT))?;
    let (inode, mode) = if inode.kind() == libc::S_IFLNK {
        let found = lookup::follow(dfs, parent, &target, libc::O_RDONLY)?;
        (found.inode.clone(), found.node.mode)
    } else {
        let inode = links::resolve(dfs, dfs.tx, inode)?.ok_or(Errno(libc::ENOENT))?;
        let mode = inode.mode;
        (inode, mode)
    };
    if mask == libc::F_OK {
        return Ok(());
    }
    // SAFETY: neither call can fail.
    let (uid, gid) = unsafe { (libc::getuid(), libc::getgid()) };
    check_access(&inode, mode, uid, gid, mask)
}

/// The rule of upstream's check: the owner's, group's and others' bits that apply are all looked at.
fn check_access(inode: &Inode, mode: u32, uid: u32, gid: u32, mask: i32) -> Result<()> {
    let mut applies = libc::S_IRWXO;
    if uid == inode.uid {
        applies |= libc::S_IRWXU;
    }
    if gid == inode.gid {
        applies |= libc::S_IRWXG;
    }
    let mode = mode & applies;
    let denied = [
        (libc::X_OK, libc::S_IXUSR | libc::S_IXGRP | libc::S_IXOTH),
        (libc::W_OK, libc::S_IWUSR | libc::S_IWGRP | libc::S_IWOTH),
        (libc::R_OK, libc::S_IRUSR | libc::S_IRGRP | libc::S_IROTH),
    ]
    .into_iter()
    .any(|(wanted, bits)| mask & wanted != 0 && mode & bits == 0);
    if mode == 0 || denied { Errno::err(libc::EACCES) } else { Ok(()) }
}

/// Changes permissions; symlinks are followed.
///
/// # Errors
/// EPERM, ENOTSUP (sticky bit), EINVAL (another type), ENOENT.
pub fn chmod(dfs: &Dfs, parent: &Node, name: Option<&[u8]>, mode: u32) -> Result<()> {
    dfs.check_writable()?;
    if mode & libc::S_ISVTX != 0 {
        return Errno::err(libc::ENOTSUP);
    }
    change_entry(dfs, parent, name, true, &|inode, fields| {
        if mode & libc::S_IFMT != 0 && mode & libc::S_IFMT != inode.kind() {
            return Errno::err(libc::EINVAL);
        }
        fields.push((offset::MODE, ((mode & !libc::S_IFMT) | inode.kind()).to_ne_bytes().to_vec()));
        Ok(())
    })
}

/// Changes owner and group (`u32::MAX`: leave it); a symlink is followed unless O_NOFOLLOW.
///
/// # Errors
/// EPERM, ENOENT.
pub fn chown(dfs: &Dfs, parent: &Node, name: Option<&[u8]>, uid: u32, gid: u32, open_flags: i32) -> Result<()> {
    dfs.check_writable()?;
    let follow = open_flags & libc::O_NOFOLLOW == 0;
    change_entry(dfs, parent, name, follow, &|_, fields| {
        if uid != u32::MAX {
            fields.push((offset::UID, uid.to_ne_bytes().to_vec()));
        }
        if gid != u32::MAX {
            fields.push((offset::GID, gid.to_ne_bytes().to_vec()));
        }
        Ok(())
    })
}

/// As [`change`], but refuses the sticky bit, as upstream's `dfs_osetattr` does.
///
/// # Errors
/// ENOTSUP: sticky bit; else as [`change`].
pub fn set(dfs: &Dfs, node: &Node, wanted: Change) -> Result<Stat> {
    match wanted.mode {
        Some(mode) if mode & libc::S_ISVTX != 0 => Errno::err(libc::ENOTSUP),
        _ => change(dfs, node, wanted),
    }
}

/// Changes attributes of an open node; what they are afterwards.
///
/// # Errors
/// EPERM: read-only mount or node; EINVAL: another type; EIO: size of what is no file; ENOENT.
pub fn change(dfs: &Dfs, node: &Node, change: Change) -> Result<Stat> {
    apply(dfs, node, change, true)
}

/// As [`change`] for who doesn't want the outcome: permissions and owner then need no message to the node's own shards.
///
/// # Errors
/// As [`change`].
pub fn change_only(dfs: &Dfs, node: &Node, change: Change) -> Result<()> {
    apply(dfs, node, change, change.mtime.is_some()).map(drop)
}

fn apply(dfs: &Dfs, node: &Node, change: Change, asks_object: bool) -> Result<Stat> {
    dfs.check_writable()?;
    if node.flags & libc::O_ACCMODE == libc::O_RDONLY {
        return Errno::err(libc::EPERM);
    }
    if change.mode.is_some_and(|mode| mode & libc::S_IFMT != node.mode & libc::S_IFMT) {
        return Errno::err(libc::EINVAL);
    }
    let find = || Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite);
    let (found, told) = match change.size {
        None if asks_object => ask_node_beside(dfs, node, find)?,
        None => (find()?, ArrayStat::default()),
        Some(size) => {
            let found = find()?;
            let NodeKind::File(_) = &node.kind else { return Errno::err(libc::EIO) };
            size::truncate(dfs, node, size)?;
            (found, node.file()?.stat(dfs.tx)?)
        }
    };
    let Change { mode, mtime, uid, gid, touch, .. } = change;
    if mode.or(uid).or(gid).is_none() && mtime.is_none() && !touch {
        return complete(dfs, &found.1, told);
    }
    let inode = change_at_home(dfs, node, found, |tx, home, before| {
        let mut inode = before.clone();
        (inode.mode, inode.uid, inode.gid) =
            (mode.unwrap_or(inode.mode), uid.unwrap_or(inode.uid), gid.unwrap_or(inode.gid));
        if let Some(mtime) = mtime {
            (inode.mtime, inode.object_hlc) = (mtime, told.max_epoch);
        }
        inode.ctime = Time::now();
        let bytes = inode.pack();
        // The id stays as it was written: its epoch says when the entry was made.
        let (mode, rest) = (&bytes[..offset::OID as usize], &bytes[offset::MTIME as usize..]);
        write_fields(tx, home, &[(offset::MODE, mode), (offset::MTIME, rest)]).map(|()| inode)
    })?;
    let location = node.location();
    dfs.expected.note(location.parent, &location.name, &inode);
    complete(dfs, &inode, told)
}

/// Sets what new entries of a directory inherit: chunk size or class; 0 for the container's.
///
/// # Errors
/// EPERM, ENOTSUP: not a directory; EINVAL: no such class.
pub fn set_inherited(dfs: &Dfs, node: &Node, chunk_bytes: Option<u64>, class: Option<u32>) -> Result<()> {
    dfs.check_writable()?;
    let directory = node.directory().map_err(|_| Errno(libc::ENOTSUP))?;
    let mut fields = Vec::new();
    if let Some(chunk_bytes) = chunk_bytes {
        fields.push((offset::CHUNK, chunk_bytes.to_ne_bytes().to_vec()));
    }
    if let Some(class) = class {
        if class != 0 {
            ObjectClass::from_id(class)?;
            crate::mount::check_class(class, dfs.redundancy)?;
        }
        fields.push((offset::CLASS, class.to_ne_bytes().to_vec()));
    }
    let found = Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite)?;
    change_at_home(dfs, node, found, |tx, home, _| write_with_ctime(tx, home, &fields))?;
    directory.inherit(class, chunk_bytes);
    if node.oid == dfs.root.oid {
        dfs.root.directory()?.inherit(class, chunk_bytes);
    }
    Ok(())
}

/// Fields of an inode: offset and bytes.
type Fields = Vec<(u64, Vec<u8>)>;

/// Changes the fields that `make` gives in what has a name; of a symlink's target if it is to `follow`.
fn change_entry(
    dfs: &Dfs,
    parent: &Node,
    name: Option<&[u8]>,
    follow: bool,
    make: &dyn Fn(&Inode, &mut Fields) -> Result<()>,
) -> Result<()> {
    let (object, name) = place(dfs, parent, name)?;
    let above = if name == b"/" { dfs.super_oid } else { parent.oid };
    let (entry, target) = entry::fetch_following(object, NO_TX, name)?.ok_or(Errno(libc::ENOENT))?;
    let (node, inode) = if entry.kind() == libc::S_IFLNK && follow {
        let found = lookup::follow(dfs, parent, &target, libc::O_RDWR)?;
        (found.node, found.inode)
    } else {
        let inode = links::resolve(dfs, NO_TX, entry)?.ok_or(Errno(libc::ENOENT))?;
        (Node::from_inode(dfs, above, name, &inode, target, libc::O_RDWR)?, inode)
    };
    let found = (Home::known(dfs, &node, ObjectMode::ReadWrite)?, inode);
    change_at_home(dfs, &node, found, |tx, home, inode| {
        let mut fields = Vec::new();
        make(inode, &mut fields)?;
        write_with_ctime(tx, home, &fields)
    })
}

/// Writes changed fields with a new ctime; nothing when nothing changed.
fn write_with_ctime(tx: sys::daos_handle_t, home: &Home, fields: &Fields) -> Result<()> {
    if fields.is_empty() {
        return Ok(());
    }
    let now = Time::now();
    let (seconds, nanos) = (now.seconds.to_ne_bytes(), now.nanos.to_ne_bytes());
    let ctime = [(offset::CTIME, &seconds[..]), (offset::CTIME_NS, &nanos[..])];
    write_fields(tx, home, &fields.iter().map(|(at, bytes)| (*at, &bytes[..])).chain(ctime).collect::<Vec<_>>())
}

/// Writes fields of an inode that the transaction has read or presumed.
pub(crate) fn write_fields(tx: sys::daos_handle_t, home: &Home, fields: &[(u64, &[u8])]) -> Result<()> {
    let extents: Vec<_> = fields.iter().map(|(index, bytes)| Extent { index: *index, bytes: *bytes }).collect();
    Ok(home.object().update(tx, 0, home.dkey(), &[(entry::INODE, UpdateValue::Bytes(&extents))])?)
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
