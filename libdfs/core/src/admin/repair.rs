//! Repair of what a file system can't be mounted or used without: the superblock, the root directory's entry, and the type and chunk
//! size of an entry. For containers that are open nowhere else; [`super::check`] does the rest.

use super::cont;
use crate::errno::{Errno, Result};
use crate::inode::links::Home;
use crate::layout::entry::Inode;
use crate::layout::ids::TYPE_FILE;
use crate::layout::ids::prop;
use crate::layout::superblock::Attributes;
use crate::layout::{classes, entry, superblock};
use crate::mount::dfs;
use crate::mount::dfs::{Dfs, Ids, new_inode};
use crate::mount::node::Node;
use crate::mount::transact::{in_container, in_transaction};
use daos_api::{ContRef, FetchValue, NO_TX, Object, ObjectMode, PropList, TxMode, TxRef};
use daos_common::ObjectId;

/// Writes the superblock anew, with attributes as for a new container, and the root directory's entry if that is lost.
///
/// # Errors
/// EINVAL: no POSIX container, or attributes that don't fit; EIO: the container doesn't know its superblock's object; EPERM.
pub fn write_superblock(cont: ContRef, wanted: &Attributes) -> Result<()> {
    let (object, root) = super_object(cont)?;
    let mut attributes = cont::complete(wanted)?;
    classes::check_defaults(cont, &attributes)?;
    // Not whole stripes, as for a new container: the checker can tell that a file's chunks are larger than this, but not smaller.
    if attributes.chunk_bytes == 0 {
        attributes.chunk_bytes = superblock::DEFAULT_CHUNK_BYTES;
    }
    in_container(cont, TxMode::ReadWrite, |tx| {
        superblock::replace(&object, tx, &attributes)?;
        link_root(&object, tx, root).map(drop)
    })
}

/// Makes the root directory's entry anew; false: it was there.
///
/// # Errors
/// ENOENT: the superblock is lost too; EINVAL, EIO, EPERM as for [`write_superblock`].
pub fn relink_root(cont: ContRef) -> Result<bool> {
    let (object, root) = super_object(cont)?;
    superblock::open(&object, NO_TX)?;
    link_root(&object, NO_TX, root)
}

fn super_object(cont: ContRef) -> Result<(Object, ObjectId)> {
    let (_, super_oid, root) = dfs::roots(cont, &mut PropList::query(&[prop::LAYOUT_TYPE, prop::ROOTS]))?;
    Ok((Object::open(cont, super_oid, ObjectMode::ReadWrite)?, root))
}

fn link_root(object: &Object, tx: TxRef, root: ObjectId) -> Result<bool> {
    if entry::fetch(object, tx, b"/")?.is_some() {
        return Ok(false);
    }
    let inode = new_inode(libc::S_IFDIR | 0o755, root, Ids::of_process());
    entry::restore_root(object, tx, &inode)?;
    Ok(true)
}

/// Gives an entry the type that its object has, and then permissions for the owner alone; the new mode, `None` if the type was
/// right.
///
/// # Errors
/// ENOENT; ENOTDIR: `parent` is no directory; EPERM.
pub fn fix_type(dfs: &Dfs, parent: &Node, name: &[u8]) -> Result<Option<u32>> {
    let directory = &parent.directory()?.object;
    let mut slink = [(entry::SLINK, FetchValue::Single { room: &mut [], size: 0 })];
    let inode = entry::fetch_with(directory, NO_TX, name, &mut slink)?.ok_or(Errno(libc::ENOENT))?;
    let is_link = matches!(slink[0].1, FetchValue::Single { size: 1.., .. });
    let kind = match inode.oid.type_byte() {
        // FIFOs, sockets and devices have a file's object with nothing in it.
        TYPE_FILE if inode.is_special() && !holds_data(dfs, inode.oid)? => inode.kind(),
        TYPE_FILE => libc::S_IFREG,
        _ if is_link => libc::S_IFLNK,
        _ => libc::S_IFDIR,
    };
    if kind == inode.kind() {
        return Ok(None);
    }
    let mode = kind | 0o700;
    write(dfs, directory, name, &Inode { mode, ..inode }, (entry::offset::MODE, &mode.to_ne_bytes()))?;
    Ok(Some(mode))
}

fn holds_data(dfs: &Dfs, oid: ObjectId) -> Result<bool> {
    Ok(Object::open(dfs.cont, oid, ObjectMode::ReadOnly)?.max_epoch(NO_TX)? != 0)
}

/// Sets the chunk size that a file was written with, in bytes.
///
/// # Errors
/// ENOENT; EINVAL: no regular file, or 0 bytes; ENOTDIR, EPERM.
pub fn fix_chunk_size(dfs: &Dfs, parent: &Node, name: &[u8], chunk_bytes: u64) -> Result<()> {
    let directory = &parent.directory()?.object;
    let inode = entry::fetch(directory, NO_TX, name)?.ok_or(Errno(libc::ENOENT))?;
    if inode.kind() != libc::S_IFREG || chunk_bytes == 0 {
        return Errno::err(libc::EINVAL);
    }
    write(dfs, directory, name, &inode, (entry::offset::CHUNK, &chunk_bytes.to_ne_bytes()))
}

/// Writes a field of an entry, and of the inode that it shares with the file's other names.
fn write(dfs: &Dfs, directory: &Object, name: &[u8], inode: &Inode, field: (u64, &[u8])) -> Result<()> {
    dfs.check_writable()?;
    in_transaction(dfs, |tx| {
        entry::update_fields(directory, tx, name, &[field])?;
        if let Some(home) = Home::shared_by(dfs, inode)? {
            entry::update_fields(home.object(), tx, home.dkey(), &[field])?;
        }
        Ok(())
    })
}
