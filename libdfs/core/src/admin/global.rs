//! Handles passed between processes: a mount or an open node as bytes.
//!
//! | offset | type | field of a mount | field of a node |
//! |---|---|---|---|
//! | 0 | u32 | magic `DFSm` | magic `DFSn` |
//! | 4 | u32 | version 1 | version 1 |
//! | 8 | 16 B | container UUID | container UUID |
//! | 24 | u64 ×2 | superblock object | object |
//! | 40 | u64 ×2 | root object | parent object |
//! | 56 | u64 | snapshot epoch | chunk size in bytes |
//! | 64 | u64 | chunk size in bytes | high half of the id of the object with the shared inode, or 0 |
//! | 72 | u32 ×4 | default, directory, file class; mode bits | mode, flags, class, — |
//! | 88 | u32 ×2 | writable, — | length of the name, — |
//! | 96 | 256 B | — | name |
//!
//! Little endian. Always [`BYTES`] long.
//!
//! A mount with its handles: u32 magic `DFSa`, u32 version 1, u32 ×2 lengths of the pool handle's and the container
//! handle's bytes, then both and the mount's bytes.

use crate::errno::{Errno, Result};
use crate::layout::entry::{Inode, NAME_MAX};
use crate::mount::dfs::Dfs;
use crate::mount::node::{Node, NodeKind};
use daos_api::{ContRef, Container, Pool, PoolRef, PropList};
use daos_common::ObjectId;
use uuid::Uuid;

/// Length of either form.
pub const BYTES: usize = 352;

const MAGIC_MOUNT: u32 = 0x4446_536d;
const MAGIC_NODE: u32 = 0x4446_536e;
const MAGIC_ALL: u32 = 0x4446_5361;
const VERSION: u32 = 1;
/// Bytes in front of the handles in a mount with its handles.
const ALL_HEAD: usize = 16;

/// A mount as bytes.
pub fn pack_mount(dfs: &Dfs) -> [u8; BYTES] {
    let mut bytes = head(MAGIC_MOUNT, dfs.cont_uuid, dfs.super_oid, dfs.root.oid);
    put(&mut bytes, 56, &dfs.epoch.to_le_bytes());
    put(&mut bytes, 64, &dfs.attributes.chunk_bytes.to_le_bytes());
    put(&mut bytes, 72, &dfs.attributes.class.to_le_bytes());
    put(&mut bytes, 76, &dfs.attributes.dir_class.to_le_bytes());
    put(&mut bytes, 80, &dfs.attributes.file_class.to_le_bytes());
    put(&mut bytes, 84, &dfs.attributes.mode.to_le_bytes());
    put(&mut bytes, 88, &u32::from(dfs.writable).to_le_bytes());
    bytes
}

/// A mount from bytes, over handles of this process; no message is sent. `flags` 0 takes the original's.
///
/// # Errors
/// EINVAL: not a mount's bytes, or of another container.
pub fn unpack_mount(pool: PoolRef, cont: ContRef, cont_uuid: Uuid, flags: i32, bytes: &[u8]) -> Result<Dfs> {
    check(bytes, MAGIC_MOUNT, cont_uuid)?;
    let original = if half(bytes, 88) != 0 { libc::O_RDWR } else { libc::O_RDONLY };
    let flags = if flags == 0 { original } else { flags };
    let mut dfs =
        Dfs::assemble(pool, cont, cont_uuid, flags & libc::O_ACCMODE, word(bytes, 56), oid(bytes, 24), oid(bytes, 40))?;
    dfs.attributes.chunk_bytes = word(bytes, 64);
    dfs.attributes.class = half(bytes, 72);
    dfs.attributes.dir_class = half(bytes, 76);
    dfs.attributes.file_class = half(bytes, 80);
    dfs.attributes.mode = half(bytes, 84);
    Ok(dfs)
}

/// A mount with its pool and container handles as bytes.
///
/// # Errors
/// What making bytes of the handles gives.
pub fn pack_all(dfs: &Dfs) -> Result<Vec<u8>> {
    let (pool, cont) = (dfs.pool.to_global()?, dfs.cont.to_global()?);
    let head = [MAGIC_ALL, VERSION, pool.len() as u32, cont.len() as u32].map(u32::to_le_bytes).concat();
    Ok([&head[..], &pool, &cont, &pack_mount(dfs)].concat())
}

/// A mount from the bytes of [`pack_all`], which owns its handles. `flags` 0 takes the original's.
///
/// # Errors
/// EINVAL: not such bytes; what opening the handles gives.
pub fn unpack_all(flags: i32, bytes: &[u8]) -> Result<Dfs> {
    let head = bytes.get(..ALL_HEAD).filter(|head| half(head, 0) == MAGIC_ALL && half(head, 4) == VERSION);
    let head = head.ok_or(Errno(libc::EINVAL))?;
    let cont_at = ALL_HEAD + half(head, 8) as usize;
    let mount_at = cont_at + half(head, 12) as usize;
    let (Some(pool), Some(cont), Some(mount)) =
        (bytes.get(ALL_HEAD..cont_at), bytes.get(cont_at..mount_at), bytes.get(mount_at..))
    else {
        return Errno::err(libc::EINVAL);
    };
    let pool = Pool::from_global(pool)?;
    let cont = Container::from_global(pool.as_ref(), cont)?;
    let uuid = cont.as_ref().query(&mut PropList::new())?.uuid;
    let mut dfs = unpack_mount(pool.as_ref(), cont.as_ref(), uuid, flags, mount)?;
    dfs.handles = Some(std::mem::ManuallyDrop::new((cont, pool)));
    Ok(dfs)
}

/// A file or directory as bytes.
///
/// # Errors
/// EINVAL: neither.
pub fn pack_node(dfs: &Dfs, node: &Node) -> Result<[u8; BYTES]> {
    let (chunk_bytes, class) = match &node.kind {
        NodeKind::File(contents) => (contents.chunk_bytes()?, 0),
        NodeKind::Directory(directory) => (directory.chunk_bytes(), directory.class()),
        NodeKind::Symlink(_) | NodeKind::Special => return Errno::err(libc::EINVAL),
    };
    let location = node.location();
    let mut bytes = head(MAGIC_NODE, dfs.cont_uuid, node.oid, location.parent);
    put(&mut bytes, 56, &chunk_bytes.to_le_bytes());
    put(&mut bytes, 64, &node.shared().map_or(0, |oid| oid.hi).to_le_bytes());
    put(&mut bytes, 72, &node.mode.to_le_bytes());
    put(&mut bytes, 76, &node.flags.to_le_bytes());
    put(&mut bytes, 80, &class.to_le_bytes());
    put(&mut bytes, 88, &(location.name.len() as u32).to_le_bytes());
    put(&mut bytes, 96, &location.name);
    Ok(bytes)
}

/// A file or directory from bytes, opened without a message. `flags` 0 takes the original's.
///
/// # Errors
/// EINVAL: not a node's bytes, or of another container.
pub fn unpack_node(dfs: &Dfs, flags: i32, bytes: &[u8]) -> Result<Node> {
    check(bytes, MAGIC_NODE, dfs.cont_uuid)?;
    let name_bytes = half(bytes, 88) as usize;
    if name_bytes > NAME_MAX {
        return Errno::err(libc::EINVAL);
    }
    let inode = Inode {
        mode: half(bytes, 72),
        oid: oid(bytes, 24),
        chunk_bytes: word(bytes, 56),
        class: half(bytes, 80),
        link_bytes: word(bytes, 64),
        ..Inode::default()
    };
    let flags = if flags == 0 { half(bytes, 76) as i32 } else { flags };
    let name = &bytes[96..96 + name_bytes];
    Node::from_inode(dfs, oid(bytes, 40), name, &inode, Vec::new(), flags)
}

fn head(magic: u32, cont: Uuid, first: ObjectId, second: ObjectId) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    put(&mut bytes, 0, &magic.to_le_bytes());
    put(&mut bytes, 4, &VERSION.to_le_bytes());
    put(&mut bytes, 8, cont.as_bytes());
    for (at, oid) in [(24, first), (40, second)] {
        put(&mut bytes, at, &oid.lo.to_le_bytes());
        put(&mut bytes, at + 8, &oid.hi.to_le_bytes());
    }
    bytes
}

fn check(bytes: &[u8], magic: u32, cont: Uuid) -> Result<()> {
    let right = bytes.len() == BYTES
        && half(bytes, 0) == magic
        && half(bytes, 4) == VERSION
        && &bytes[8..24] == cont.as_bytes();
    if right { Ok(()) } else { Errno::err(libc::EINVAL) }
}

fn put(bytes: &mut [u8], at: usize, field: &[u8]) {
    bytes[at..at + field.len()].copy_from_slice(field);
}

fn word(bytes: &[u8], at: usize) -> u64 {
    let mut field = [0; 8];
    field.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(field)
}

fn half(bytes: &[u8], at: usize) -> u32 {
    let mut field = [0; 4];
    field.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(field)
}

fn oid(bytes: &[u8], at: usize) -> ObjectId {
    ObjectId { lo: word(bytes, at), hi: word(bytes, at + 8) }
}
