//! Opening and creating entries.

use super::acl;
use crate::errno::{Errno, Result};
use crate::inode::links;
use crate::layout::entry;
use crate::layout::entry::{Inode, PATH_MAX, check_name};
use crate::mount::dfs::{Dfs, Ids, new_inode};
use crate::mount::node::{Directory, Node, NodeKind};
use crate::mount::transact::in_transaction;
use daos_api::{Buffers, NO_TX, Transfer};
use daos_common::ObjectId;
use daos_common::flags;
use daos_common::head::{self, Seed};

/// What `dfs_open` is asked for.
#[derive(Clone, Copy, Debug)]
pub struct OpenRequest<'a> {
    /// Type and permissions.
    pub mode: u32,
    /// `O_*`.
    pub flags: i32,
    /// Class of a new object; 0 for the directory's or container's.
    pub class: u32,
    /// Chunk size of a new file; 0 for the directory's or container's.
    pub chunk_bytes: u64,
    /// Target of a new symlink.
    pub target: Option<&'a [u8]>,
    /// Who a new entry belongs to.
    pub owner: Ids,
}

/// Opens, or with O_CREAT makes, an entry of `parent`. A new file costs one message, an open one.
///
/// # Errors
/// EINVAL, ENOTSUP (O_APPEND), EPERM (read-only mount), ENOENT, EEXIST, ENOTDIR, ELOOP-free: links are not followed.
pub fn open(dfs: &Dfs, parent: &Node, name: &[u8], request: OpenRequest<'_>) -> Result<(Node, Inode)> {
    if request.flags & libc::O_APPEND != 0 {
        return Errno::err(libc::ENOTSUP);
    }
    let create = request.flags & libc::O_CREAT != 0;
    if create {
        dfs.check_writable()?;
    }
    check_name(name)?;
    let directory = parent.directory()?;
    match request.mode & libc::S_IFMT {
        libc::S_IFREG | libc::S_IFDIR if create => open_or_create(dfs, parent, name, request),
        kind @ (libc::S_IFREG | libc::S_IFDIR) => open_existing(dfs, parent, name, kind, request.flags),
        libc::S_IFLNK if create => {
            let target = request.target.ok_or(Errno(libc::EINVAL))?;
            create_symlink(dfs, parent, directory, name, request, target)
        }
        libc::S_IFLNK => Errno::err(if request.target.is_none() { libc::EINVAL } else { libc::ENOTSUP }),
        _ => Errno::err(libc::EINVAL),
    }
}

fn open_or_create(dfs: &Dfs, parent: &Node, name: &[u8], request: OpenRequest<'_>) -> Result<(Node, Inode)> {
    // Only a name whose inode is lost uses them up.
    const ATTEMPTS: u32 = 100;
    const PAUSE_STEP: std::time::Duration = std::time::Duration::from_micros(37);
    for attempt in 0..ATTEMPTS {
        if let Some(opened) = try_create(dfs, parent, name, request)? {
            return Ok(opened);
        }
        // Else it can stay in lockstep with a client that creates and removes the name in a loop.
        std::thread::sleep(PAUSE_STEP * attempt);
    }
    Errno::err(libc::ENOENT)
}

/// `None`: the name was taken, and has been removed since.
fn try_create(dfs: &Dfs, parent: &Node, name: &[u8], request: OpenRequest<'_>) -> Result<Option<(Node, Inode)>> {
    let directory = parent.directory()?;
    let kind = request.mode & libc::S_IFMT;
    let mut inode = if kind == libc::S_IFREG {
        new_file_inode(dfs, directory, request.mode, (request.class, request.chunk_bytes), request.owner)?
    } else {
        new_directory_inode(dfs, directory, request.mode, request.class, request.owner)?
    };
    match insert_new(dfs, parent, name, &mut inode) {
        Ok(()) => {
            dfs.note_made(inode.oid);
            dfs.dentries.note(parent.oid, name, &inode);
            // A creator may write whatever the access bits say, as in POSIX.
            let open_flags = (request.flags & !libc::O_ACCMODE) | libc::O_RDWR;
            let mut node = Node::from_inode(dfs, parent.oid, name, &inode, Vec::new(), open_flags)?;
            node.flags = request.flags;
            Ok(Some((node, inode)))
        }
        Err(Errno(libc::EEXIST)) if request.flags & libc::O_EXCL == 0 => {
            match open_existing(dfs, parent, name, kind, request.flags) {
                Err(Errno(libc::ENOENT)) => Ok(None),
                opened => opened.map(Some),
            }
        }
        // Space is checked before the name, and opening or truncating what exists needs none.
        Err(full @ Errno(libc::ENOSPC | libc::EDQUOT)) if request.flags & libc::O_EXCL == 0 => {
            let opened = open_existing(dfs, parent, name, kind, request.flags);
            opened.map(Some).map_err(|error| if error == Errno(libc::ENOENT) { full } else { error })
        }
        Err(error) => Err(error),
    }
}

/// Makes a small file with its contents, in one transaction, and opens it for reading and writing.
///
/// # Errors
/// EEXIST; as [`open`] and [`super::io::write`].
pub fn create_with_data(
    dfs: &Dfs,
    parent: &Node,
    name: &[u8],
    request: OpenRequest<'_>,
    parts: &[&[u8]],
) -> Result<Node> {
    dfs.check_writable()?;
    check_name(name)?;
    let directory = parent.directory()?;
    let mut inode = new_file_inode(dfs, directory, request.mode, (request.class, request.chunk_bytes), request.owner)?;
    let xattrs = acl::inherit(dfs, parent, &mut inode)?;
    let node = Node::from_inode(dfs, parent.oid, name, &inode, Vec::new(), libc::O_RDWR)?;
    in_transaction(dfs, |tx| {
        entry::insert(&directory.object, tx, name, flags::COND_DKEY_INSERT, &inode, b"", &xattrs)?;
        Ok(Transfer::at(0, Buffers::of_parts(parts))?.write(node.file()?, tx)?)
    })?;
    dfs.note_made(inode.oid);
    dfs.dentries.note(parent.oid, name, &inode);
    Ok(node)
}

/// Makes the entry of a new file or directory. A file's head goes beside it, if its targets take that.
fn insert_new(dfs: &Dfs, parent: &Node, name: &[u8], inode: &mut Inode) -> Result<()> {
    let (directory, xattrs) = (&parent.directory()?.object, acl::inherit(dfs, parent, inode)?);
    if let Some(oid) = id_beside(dfs, parent, inode)
        && !dfs.crowded.spreads_next(parent.oid)
    {
        // Before the entry exists: from then on another client may write the file.
        dfs.cont.note_new_file(oid)?;
        if entry::insert_beside(directory, name, &Inode { oid, ..inode.clone() }, &xattrs)? {
            inode.oid = oid;
            return Ok(());
        }
        dfs.crowded.note_refusal(parent.oid);
    }
    entry::insert(directory, NO_TX, name, flags::COND_DKEY_INSERT, inode, b"", &xattrs)
}

/// The ID with which a new file would have its head on the targets of its directory, if it can.
pub(super) fn id_beside(dfs: &Dfs, parent: &Node, inode: &Inode) -> Option<ObjectId> {
    // A file with an explicit class gets a head only if that class is the directory's. The head then has the same redundancy.
    let may_have_head = head::of(inode.oid).is_some() || inode.oid.class() == parent.oid.class();
    if !dfs.has_heads || inode.kind() != libc::S_IFREG || !may_have_head {
        return None;
    }
    let oid = Seed::of(parent.oid)?.give_to(inode.oid);
    assert!(oid.lo == inode.oid.lo && oid.class() == inode.oid.class(), "a seed changes neither number nor class");
    head::is_beside(head::of(oid)?, parent.oid).then_some(oid)
}

fn open_existing(dfs: &Dfs, parent: &Node, name: &[u8], kind: u32, open_flags: i32) -> Result<(Node, Inode)> {
    let directory = &parent.directory()?.object;
    let found = match dfs.has_heads && dfs.writable && open_flags & libc::O_ACCMODE != libc::O_RDONLY {
        // An append then knows where the file ends.
        true => entry::fetch_with_head(directory, name)?.map(|(inode, _)| inode),
        false => entry::fetch(directory, dfs.tx, name)?,
    };
    let inode =
        found.map(|inode| links::resolve(dfs, dfs.tx, inode)).transpose()?.flatten().ok_or(Errno(libc::ENOENT))?;
    dfs.dentries.note(parent.oid, name, &inode);
    if inode.kind() != kind {
        return Errno::err(if kind == libc::S_IFDIR { libc::ENOTDIR } else { libc::EINVAL });
    }
    let node = Node::from_inode(dfs, parent.oid, name, &inode, Vec::new(), open_flags)?;
    if let NodeKind::File(_) = &node.kind
        && open_flags & libc::O_TRUNC != 0
    {
        dfs.check_writable()?;
        node.file()?.set_size(NO_TX, 0)?;
    }
    Ok((node, inode))
}

/// Makes a file without a name (O_TMPFILE), as `parent` would have it. It is an orphan ([`crate::mount::open_files`]) that the caller has to mark
/// or destroy; [`crate::inode::links::link_unnamed`] gives it a name.
///
/// # Errors
/// EPERM: read-only mount; ENOTDIR.
pub fn make_unnamed(dfs: &Dfs, parent: &Node, mode: u32, owner: Ids) -> Result<(Node, Inode)> {
    dfs.check_writable()?;
    let mut inode = new_file_inode(dfs, parent.directory()?, libc::S_IFREG | mode & !libc::S_IFMT, (0, 0), owner)?;
    let xattrs = acl::inherit(dfs, parent, &mut inode)?;
    links::store_shared(dfs, NO_TX, 0, &mut inode, b"", &xattrs)?;
    dfs.note_made(inode.oid);
    let name = format!("#{}", inode.oid);
    Ok((Node::from_inode(dfs, parent.oid, name.as_bytes(), &inode, Vec::new(), libc::O_RDWR)?, inode))
}

/// The inode of a new file in `parent`, with the class and chunk size given, or for 0 those that it hands down.
pub(super) fn new_file_inode(
    dfs: &Dfs,
    parent: &Directory,
    mode: u32,
    wanted: (u32, u64),
    owner: Ids,
) -> Result<Inode> {
    let class = dfs.new_class(wanted.0, [parent.class(), dfs.attributes.file_class])?;
    let mut inode = new_inode(mode, dfs.new_file_oid(class)?, owner);
    if dfs.has_heads && class == 0 && dfs.file_hint == 0 {
        inode.oid = Seed::from_hash_of(inode.oid).give_to(inode.oid);
    }
    inode.chunk_bytes = first_set([wanted.1, parent.chunk_bytes(), dfs.attributes.chunk_bytes]);
    Ok(inode)
}

/// Makes a FIFO, a socket or a device of this number. Upstream's libdfs refuses such entries; mounts want them.
///
/// # Errors
/// EPERM: read-only mount; EEXIST, ENOTDIR; EINVAL: another type.
pub fn make_special(
    dfs: &Dfs,
    parent: &Node,
    name: &[u8],
    mode: u32,
    device: u64,
    owner: Ids,
) -> Result<(Node, Inode)> {
    dfs.check_writable()?;
    check_name(name)?;
    let directory = parent.directory()?;
    // The object only gives the entry its number: nothing is stored in it.
    let class = dfs.new_class(0, [directory.class(), dfs.attributes.file_class])?;
    let mut inode = new_inode(mode, dfs.new_file_oid(class)?, owner);
    if !inode.is_special() {
        return Errno::err(libc::EINVAL);
    }
    inode.chunk_bytes = device;
    let xattrs = acl::inherit(dfs, parent, &mut inode)?;
    entry::insert(&directory.object, NO_TX, name, flags::COND_DKEY_INSERT, &inode, b"", &xattrs)?;
    Ok((Node::from_inode(dfs, parent.oid, name, &inode, Vec::new(), libc::O_RDWR)?, inode))
}

fn create_symlink(
    dfs: &Dfs,
    parent: &Node,
    directory: &Directory,
    name: &[u8],
    request: OpenRequest<'_>,
    target: &[u8],
) -> Result<(Node, Inode)> {
    if target.is_empty() || target.len() >= PATH_MAX {
        return Errno::err(libc::EINVAL);
    }
    // The object only identifies the link: nothing is stored in it.
    let class = dfs.new_class(request.class, [directory.class(), dfs.attributes.class])?;
    let oid = dfs.new_directory_oid(without_erasure(dfs, class))?;
    let mut inode = new_inode(request.mode | 0o777, oid, request.owner);
    inode.link_bytes = target.len() as u64;
    entry::insert(&directory.object, NO_TX, name, flags::COND_DKEY_INSERT, &inode, target, &[])?;
    let node = Node::from_inode(dfs, parent.oid, name, &inode, target.to_vec(), request.flags)?;
    Ok((node, inode))
}

/// The inode of a new directory in `parent`, which hands down its class and chunk size.
///
/// # Errors
/// What making an object id gives.
pub fn new_directory_inode(dfs: &Dfs, parent: &Directory, mode: u32, class: u32, owner: Ids) -> Result<Inode> {
    let inherited = dfs.new_class(class, [parent.class(), dfs.attributes.dir_class])?;
    let oid = dfs.new_directory_oid(without_erasure(dfs, inherited))?;
    let mut inode = new_inode(mode, oid, owner);
    inode.chunk_bytes = parent.chunk_bytes();
    inode.class = parent.class();
    Ok(inode)
}

/// Entries are not erasure coded: such a class becomes the container's for directories.
fn without_erasure(dfs: &Dfs, class: u32) -> u32 {
    let ordinal = class >> 24;
    if ordinal >= 32 { dfs.attributes.dir_class } else { class }
}

fn first_set<T: Copy + PartialEq + Default>(choices: [T; 3]) -> T {
    choices.into_iter().find(|choice| *choice != T::default()).unwrap_or_default()
}
