//! Open files, directories and symlinks (`dfs_obj_t`).

use super::dfs::{Dfs, access_mode};
use super::liveness::Liveness;
use super::open_files::Hold;
use crate::errno::{Errno, Result};
use crate::layout::acl::Acl;
use crate::layout::entry::{Inode, NAME_MAX};
use crate::layout::ids::TYPE_FILE;
use crate::layout::location::Location;
use daos_api::{Array, ContRef, Object, ObjectMode};
use daos_common::ObjectId;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// An open directory.
#[derive(Debug)]
pub struct Directory {
    /// Its object.
    pub object: Object,
    class: AtomicU32,
    chunk_bytes: AtomicU64,
    default_acl: Mutex<DefaultAcl>,
}

/// What an open directory knows of its default ACL.
#[derive(Clone, Debug)]
pub enum DefaultAcl {
    /// It has to be read.
    Unknown,
    /// It has this one, or none.
    Known(Option<Acl>),
}

impl DefaultAcl {
    /// As far as a directory's inode tells.
    pub fn of(inode: &Inode) -> DefaultAcl {
        if inode.may_have_xattrs() { DefaultAcl::Unknown } else { DefaultAcl::Known(None) }
    }
}

impl Directory {
    /// Opens the object of a directory whose new entries take `class` and `chunk_bytes`; sends nothing.
    ///
    /// # Errors
    /// What opening gives.
    pub fn open(dfs: &Dfs, oid: ObjectId, mode: ObjectMode, class: u32, chunk_bytes: u64) -> Result<Directory> {
        Ok(Directory::new(Object::open_directory(dfs.cont, oid, mode)?, class, chunk_bytes))
    }

    /// A directory over its open object.
    pub fn new(object: Object, class: u32, chunk_bytes: u64) -> Directory {
        Directory {
            object,
            class: class.into(),
            chunk_bytes: chunk_bytes.into(),
            default_acl: Mutex::new(DefaultAcl::Unknown),
        }
    }

    /// The same, with what is known of its default ACL.
    #[must_use]
    pub fn with_default_acl(self, known: DefaultAcl) -> Directory {
        Directory { default_acl: Mutex::new(known), ..self }
    }

    /// What it knows of its default ACL.
    pub fn default_acl(&self) -> DefaultAcl {
        self.default_acl.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces that.
    pub fn note_default_acl(&self, known: DefaultAcl) {
        *self.default_acl.lock().unwrap_or_else(PoisonError::into_inner) = known;
    }

    /// Class that new entries take; 0 for the container's.
    pub fn class(&self) -> u32 {
        self.class.load(Ordering::Relaxed)
    }

    /// Chunk size that new files take; 0 for the container's.
    pub fn chunk_bytes(&self) -> u64 {
        self.chunk_bytes.load(Ordering::Relaxed)
    }

    /// Notes that one of them has changed.
    pub fn inherit(&self, class: Option<u32>, chunk_bytes: Option<u64>) {
        if let Some(class) = class {
            self.class.store(class, Ordering::Relaxed);
        }
        if let Some(chunk_bytes) = chunk_bytes {
            self.chunk_bytes.store(chunk_bytes, Ordering::Relaxed);
        }
    }
}

/// The data of an open file. Its array is opened when it is first used: that places each shard, which in a large pool takes longer
/// than the message of a look-up.
#[derive(Debug)]
pub struct Contents {
    array: OnceLock<Array>,
    cont: ContRef,
    mode: ObjectMode,
    /// What the array is opened with; it may get another.
    chunk_bytes: u64,
}

impl Contents {
    /// With chunks of so many bytes; 0 for the container's.
    fn new(dfs: &Dfs, mode: ObjectMode, chunk_bytes: u64) -> Contents {
        let chunk_bytes = if chunk_bytes == 0 { dfs.attributes.chunk_bytes } else { chunk_bytes };
        Contents { array: OnceLock::new(), cont: dfs.cont, mode, chunk_bytes }
    }

    /// Bytes of a chunk.
    ///
    /// # Errors
    /// EINVAL: the library was finalised.
    pub fn chunk_bytes(&self) -> Result<u64> {
        Ok(self.array.get().map_or(Ok(self.chunk_bytes), Array::chunk_cells)?)
    }
}

/// What a node is, with what is open for it.
#[derive(Debug)]
pub enum NodeKind {
    /// Directory.
    Directory(Directory),
    /// Regular file.
    File(Contents),
    /// Symlink and its target.
    Symlink(Vec<u8>),
    /// FIFO, socket or device: an entry that the kernel gives its meaning.
    Special,
}

/// An open node; `dfs_obj_t` points to one.
#[derive(Debug)]
pub struct Node {
    /// Its object.
    pub oid: ObjectId,
    /// Type and permissions when it was opened.
    pub mode: u32,
    /// Open flags.
    pub flags: i32,
    /// What it is.
    pub kind: NodeKind,
    pub(crate) tracked: Arc<Tracked>,
    _hold: Option<Hold>,
}

/// What a node learns about itself while it is open. A read with an event shares it, since the node may be released first.
#[derive(Debug)]
pub(crate) struct Tracked {
    pub oid: ObjectId,
    /// Where its entry was last seen.
    location: Mutex<Location>,
    /// The object with the inode that it shares with other names, once that is known.
    pub shared: OnceLock<ObjectId>,
    pub liveness: Liveness,
}

impl Tracked {
    pub fn location(&self) -> MutexGuard<'_, Location> {
        self.location.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Node {
    /// A node of these parts.
    pub(crate) fn new(oid: ObjectId, location: Location, mode: u32, flags: i32, kind: NodeKind) -> Node {
        let tracked =
            Tracked { oid, location: Mutex::new(location), shared: OnceLock::new(), liveness: Liveness::now() };
        Node { oid, mode, flags, kind, tracked: Arc::new(tracked), _hold: None }
    }

    /// The same node, which keeps a file's data while it lives ([`crate::mount::open_files`]).
    #[must_use]
    pub fn held(self, dfs: &Dfs) -> Node {
        Node { _hold: matches!(self.kind, NodeKind::File(_)).then(|| dfs.hold(self.oid)), ..self }
    }

    /// Where its entry was last seen.
    pub fn location(&self) -> Location {
        self.tracked.location().clone()
    }

    /// Notes where its entry is now.
    pub fn set_location(&self, location: Location) {
        *self.tracked.location() = location;
    }

    /// The directory, or ENOTDIR.
    ///
    /// # Errors
    /// ENOTDIR.
    pub fn directory(&self) -> Result<&Directory> {
        match &self.kind {
            NodeKind::Directory(directory) => Ok(directory),
            _ => Errno::err(libc::ENOTDIR),
        }
    }

    /// The file, or EINVAL.
    ///
    /// # Errors
    /// EINVAL; what opening its array gives.
    pub fn file(&self) -> Result<&Array> {
        let NodeKind::File(Contents { array, cont, mode, chunk_bytes }) = &self.kind else {
            return Errno::err(libc::EINVAL);
        };
        if let Some(array) = array.get() {
            return Ok(array);
        }
        let opened = Array::open_file(*cont, self.oid, *mode, *chunk_bytes)?;
        Ok(array.get_or_init(|| opened))
    }

    /// Opens the object that an inode names, without a message.
    ///
    /// # Errors
    /// EINVAL: of no known type.
    pub fn from_inode(
        dfs: &Dfs,
        parent: ObjectId,
        name: &[u8],
        inode: &Inode,
        target: Vec<u8>,
        open_flags: i32,
    ) -> Result<Node> {
        let mode = access_mode(open_flags)?;
        let kind = match inode.kind() {
            libc::S_IFREG => NodeKind::File(Contents::new(dfs, mode, inode.chunk_bytes)),
            libc::S_IFDIR => {
                dfs.parents.note(inode.oid, parent, name);
                NodeKind::Directory(
                    Directory::open(dfs, inode.oid, mode, inode.class, inode.chunk_bytes)?
                        .with_default_acl(DefaultAcl::of(inode)),
                )
            }
            libc::S_IFLNK => NodeKind::Symlink(target),
            _ if inode.is_special() => NodeKind::Special,
            _ => return Errno::err(libc::EINVAL),
        };
        let node = Node::new(inode.oid, Location::new(parent, name), inode.mode, open_flags, kind);
        node.learn_shared(inode);
        if inode.kind() == libc::S_IFREG && inode.oid.type_byte() != TYPE_FILE {
            // A damaged entry is refused at once.
            node.file()?;
        }
        Ok(node)
    }

    /// The object with the inode that all names of the file share, if the file is known to have had several.
    pub fn shared(&self) -> Option<ObjectId> {
        self.tracked.shared.get().copied()
    }

    /// Remembers where the shared inode is: it never moves.
    pub fn learn_shared(&self, inode: &Inode) {
        if let Some(oid) = inode.shared() {
            self.tracked.shared.get_or_init(|| oid);
        }
    }

    /// Takes over what a newer handle of the same node knows: its shared inode, and what a directory hands down.
    pub fn learn_from(&self, newer: &Node) {
        newer.shared().into_iter().for_each(|shared| _ = self.tracked.shared.set(shared));
        if let (NodeKind::Directory(own), NodeKind::Directory(newer)) = (&self.kind, &newer.kind) {
            own.inherit(Some(newer.class()), Some(newer.chunk_bytes()));
        }
    }

    /// Makes it known that the entry is now in the directory where `source` was found, under `name` if that is new.
    pub fn follow(&self, source: &Node, name: Option<&[u8]>) {
        let name = name.map_or_else(|| self.location().name, |name| name[..name.len().min(NAME_MAX)].to_vec());
        self.set_location(Location { parent: source.location().parent, name });
    }

    /// A second handle on the same node, with flags of its own.
    ///
    /// # Errors
    /// EINVAL; what opening gives.
    pub fn duplicate(&self, dfs: &Dfs, open_flags: i32) -> Result<Node> {
        let mode = access_mode(open_flags)?;
        let kind = match &self.kind {
            NodeKind::Directory(from) => NodeKind::Directory(
                Directory::open(dfs, self.oid, mode, from.class(), from.chunk_bytes())?
                    .with_default_acl(from.default_acl()),
            ),
            NodeKind::File(from) => NodeKind::File(Contents::new(dfs, mode, from.chunk_bytes()?)),
            NodeKind::Symlink(target) => NodeKind::Symlink(target.clone()),
            NodeKind::Special => NodeKind::Special,
        };
        let node = Node::new(self.oid, self.location(), self.mode, open_flags, kind);
        node.tracked.liveness.take_from(&self.tracked.liveness);
        node.learn_from(self);
        Ok(node)
    }
}

/// Copies a name into a C buffer of [`NAME_MAX`] bytes and a NUL.
pub fn name_buffer(name: &[u8]) -> [u8; NAME_MAX + 1] {
    let mut buffer = [0; NAME_MAX + 1];
    let len = name.len().min(NAME_MAX);
    buffer[..len].copy_from_slice(&name[..len]);
    buffer
}
