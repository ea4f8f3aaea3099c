//! Object class and chunk size of an open node, and those that it hands down.

use crate::errno::{Errno, Result};
use crate::layout::hints::parse;
use crate::layout::ids::prop;
use crate::layout::ids::{TYPE_DIRECTORY, TYPE_FILE};
use crate::layout::superblock::HINT_MAX_BYTES;
use crate::mount::dfs::Dfs;
use crate::mount::node::{Node, NodeKind};
use daos_api::{PropList, generate_stored_oid};
use daos_common::ObjectId;

/// Object class and chunk size of a node, and what a directory hands down. 0 where it has no meaning.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Info {
    /// Its object; a symlink's only identifies it.
    pub oid: ObjectId,
    /// Class of the object.
    pub class: u32,
    /// Class of directories made in it.
    pub dir_class: u32,
    /// Class of files made in it.
    pub file_class: u32,
    /// Bytes of a chunk: the file's, or that of files made in it.
    pub chunk_bytes: u64,
}

/// What is known of an open node; no message is sent.
///
/// # Errors
/// What choosing a class gives.
pub fn of(dfs: &Dfs, node: &Node) -> Result<Info> {
    let info = Info { oid: node.oid, class: node.oid.class(), ..Info::default() };
    Ok(match &node.kind {
        NodeKind::File(contents) => Info { chunk_bytes: contents.chunk_bytes()?, ..info },
        NodeKind::Directory(directory) => {
            let attributes = &dfs.attributes;
            let pick = |own: u32, default: u32| if own == 0 { default } else { own };
            let pick_bytes = |own: u64| if own == 0 { attributes.chunk_bytes } else { own };
            // Entries can't be erasure coded: such a class is for files alone.
            let dirs = if directory.class() >> 24 >= 32 { 0 } else { directory.class() };
            Info {
                dir_class: class_or_default(dfs, pick(dirs, attributes.dir_class), false)?,
                file_class: class_or_default(dfs, pick(directory.class(), attributes.file_class), true)?,
                chunk_bytes: pick_bytes(directory.chunk_bytes()),
                ..info
            }
        }
        NodeKind::Symlink(_) | NodeKind::Special => Info { oid: node.oid, ..Info::default() },
    })
}

/// The class that new objects get: the one set, or what the container would choose now.
///
/// # Errors
/// What choosing gives.
pub fn class_or_default(dfs: &Dfs, class: u32, file: bool) -> Result<u32> {
    if class != 0 {
        return Ok(class);
    }
    let (kind, hint) = if file { (13, dfs.file_hint) } else { (0, dfs.dir_hint) };
    Ok(daos_api::generate_stored_oid(dfs.cont, ObjectId { lo: 0, hi: 2 }, kind, 0, hint)?.class())
}

/// The class that a single hint, `file:max` or the like, stands for in a container.
///
/// # Errors
/// EINVAL: not a hint, or more than one; what asking for the container's redundancy gives.
pub fn suggest_class(dfs: &Dfs, hint: &str) -> Result<u32> {
    let mut props = PropList::query(&[prop::REDUN_FAC]);
    dfs.cont.query(&mut props)?;
    if hint.contains(',') || hint.len() >= HINT_MAX_BYTES {
        return Errno::err(libc::EINVAL);
    }
    let (dir, file) = parse(hint, props.number(prop::REDUN_FAC).unwrap_or(0))?;
    let (kind, bits) = if file == 0 { (TYPE_DIRECTORY, dir) } else { (TYPE_FILE, file) };
    Ok(generate_stored_oid(dfs.cont, ObjectId { lo: 0, hi: 2 }, kind, 0, bits)?.class())
}
