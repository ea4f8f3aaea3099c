//! A mounted container, the files that are open in it, and their records.

use crate::keys::{self, KEY_MAX_BYTES, is_name};
use daos_api::Container;
use daos_common::flags;
use daos_common::ids::EPOCH_MAX;
use daos_dfs::admin::cont;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links;
use daos_dfs::layout::entry::{Inode, XATTR_MAX};
use daos_dfs::layout::superblock::{Attributes, MODE_BALANCED};
use daos_dfs::mount::dfs::{Dfs, Ids, Moment};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open::{self, OpenRequest};
use daos_dfs::ops::{lookup, names, xattr};
use daos_dfs_objects::{Layout, RGW_AKEY, Store};
use std::ops::Deref;
use std::sync::Arc;
use uuid::Uuid;

/// The extended attribute with the record of an object or upload.
pub const ENTRY_XATTR: &[u8] = b"rgw_entry";
/// A balanced mount is allowed on every container.
const MOUNT_FLAGS: i32 = libc::O_RDWR | MODE_BALANCED as i32;
/// Upstream's mode.
const FILE_MODE: u32 = 0o666;
/// Upstream's, and the owner may enter it on a mount.
const DIRECTORY_MODE: u32 = 0o766;

/// A container that is mounted for reading and writing.
pub struct Mount {
    dfs: Option<Box<Dfs>>,
    /// Of a bucket: its handle, and the mount whose pool handle that belongs to.
    _handles: Option<(Container, Arc<Mount>)>,
}

/// An open object or part.
pub struct File {
    /// It is closed before its container.
    pub node: Node,
    /// Its container.
    pub mount: Arc<Mount>,
}

impl Deref for Mount {
    type Target = Dfs;

    fn deref(&self) -> &Dfs {
        self.dfs.as_deref().expect("it is there until the drop")
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        self.dfs.take().into_iter().for_each(cont::disconnect);
    }
}

impl Store for Mount {
    fn dfs(&self) -> &Dfs {
        self
    }

    fn layout(&self) -> &Layout {
        &Layout {
            record_akey: Some(RGW_AKEY),
            directory_mode: DIRECTORY_MODE,
            follows_links: true,
            lists_empty_directories: false,
        }
    }

    fn is_listed(&self, key: &[u8]) -> bool {
        key.len() <= KEY_MAX_BYTES && keys::names(key).all(is_name)
    }
}

impl Mount {
    /// Connects to a pool and mounts a container, which is made if it is missing.
    ///
    /// # Errors
    /// As [`cont::connect`].
    pub fn connect(pool: &str, system: Option<&str>, label: &str) -> Result<Arc<Mount>> {
        let (flags, props) = (MOUNT_FLAGS | libc::O_CREAT, daos_api::PropList::new());
        let dfs = cont::connect(pool, system, label, flags, Moment::Newest, &Attributes::default(), props)?;
        Ok(Arc::new(Mount { dfs: Some(Box::new(dfs)), _handles: None }))
    }

    /// Mounts another container of the same pool.
    ///
    /// # Errors
    /// ENOENT, EPERM; as [`Dfs::mount`].
    pub fn sibling(self: &Arc<Mount>, label: &str) -> Result<Arc<Mount>> {
        let container = Container::open(self.pool, label, flags::OPEN_RW as u32)?;
        let dfs = Dfs::mount(self.pool, container.as_ref(), MOUNT_FLAGS, EPOCH_MAX)?;
        Ok(Arc::new(Mount { dfs: Some(Box::new(dfs)), _handles: Some((container, self.clone())) }))
    }

    /// A node as an open file, whose data stays if this mount removes it.
    ///
    /// # Errors
    /// ENOENT: it is no regular file.
    pub fn file(self: &Arc<Mount>, node: Node) -> Result<File> {
        if node.mode & libc::S_IFMT != libc::S_IFREG {
            return Errno::err(libc::ENOENT);
        }
        Ok(File { node: node.held(self), mount: self.clone() })
    }

    /// Opens an entry; a symlink is not followed.
    ///
    /// # Errors
    /// ENOENT, also for what is no name.
    pub fn child(&self, parent: &Node, name: &[u8]) -> Result<Node> {
        if !is_name(name) {
            return Errno::err(libc::ENOENT);
        }
        Ok(lookup::lookup_in(self, parent, name, libc::O_RDWR | libc::O_NOFOLLOW)?.node)
    }

    /// Opens a file or directory that was listed, mostly without a message.
    ///
    /// # Errors
    /// ENOENT: it was removed.
    pub fn listed(&self, parent: &Node, name: &[u8], inode: Inode) -> Result<Node> {
        let inode = links::resolve(self, self.tx, inode)?.ok_or(Errno(libc::ENOENT))?;
        Node::from_inode(self, parent.oid, name, &inode, Vec::new(), libc::O_RDWR)
    }

    /// Makes a directory.
    ///
    /// # Errors
    /// EEXIST, ENOSPC.
    pub fn make_directory(&self, parent: &Node, name: &[u8]) -> Result<Node> {
        self.make(parent, name, libc::S_IFDIR | DIRECTORY_MODE, libc::O_EXCL, None)
    }

    /// Opens a directory, which is made if it is missing.
    ///
    /// # Errors
    /// ENOTDIR, ENOSPC.
    pub fn ensure_directory(&self, parent: &Node, name: &[u8]) -> Result<Node> {
        match lookup::lookup_in(self, parent, name, libc::O_RDWR) {
            Err(Errno(libc::ENOENT)) => self.make(parent, name, libc::S_IFDIR | DIRECTORY_MODE, 0, None),
            found => found.and_then(|found| found.node.directory().map(drop).map(|()| found.node)),
        }
    }

    /// Makes a file, or truncates the one that is there.
    ///
    /// # Errors
    /// EINVAL: something else has the name; ENOSPC.
    pub fn make_file(&self, parent: &Node, name: &[u8]) -> Result<Node> {
        self.make_file_for(Ids::of_process(), parent, name)
    }

    /// As [`Mount::make_file`], with the owners of a new one.
    ///
    /// # Errors
    /// As [`Mount::make_file`].
    pub fn make_file_for(&self, owner: Ids, parent: &Node, name: &[u8]) -> Result<Node> {
        let (mode, flags) = (libc::S_IFREG | FILE_MODE, libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC);
        Ok(open::open(self, parent, name, OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target: None, owner })?
            .0)
    }

    /// Makes a symlink.
    ///
    /// # Errors
    /// EEXIST, ENOSPC.
    pub fn make_link(&self, parent: &Node, name: &[u8], target: &[u8]) -> Result<()> {
        self.make(parent, name, libc::S_IFLNK | FILE_MODE, libc::O_EXCL, Some(target)).map(drop)
    }

    fn make(&self, parent: &Node, name: &[u8], mode: u32, flags: i32, target: Option<&[u8]>) -> Result<Node> {
        let (flags, owner) = (libc::O_RDWR | libc::O_CREAT | flags, Ids::of_process());
        Ok(open::open(self, parent, name, OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target, owner })?.0)
    }

    /// Replaces an entry atomically by one that `make` makes in the root directory, under the name that it is given. A crash leaves
    /// that behind; it ends as the link to a latest version does, so it is taken for no object.
    ///
    /// # Errors
    /// What `make` and renaming give.
    pub fn replace(&self, parent: &Node, name: &[u8], make: impl FnOnce(&Node, &[u8]) -> Result<()>) -> Result<()> {
        let temporary = [format!(".{}", Uuid::new_v4()).as_bytes(), keys::LATEST].concat();
        let made =
            make(&self.root, &temporary).and_then(|()| names::rename(self, &self.root, &temporary, parent, name));
        // The first error is the one to tell.
        made.map(drop).inspect_err(|_| _ = names::remove(self, &self.root, &temporary, false))
    }

    /// The value of an extended attribute.
    ///
    /// # Errors
    /// ENODATA; ENOENT: the node was removed.
    pub fn xattr(&self, node: &Node, name: &[u8]) -> Result<Vec<u8>> {
        let mut value = vec![0; XATTR_MAX];
        let size = xattr::get(self, node, name, &mut value)?;
        Ok(value[..size].to_vec())
    }
}

/// `None` for what isn't there, or has no such attribute.
///
/// # Errors
/// All others.
pub fn if_present<T>(found: Result<T>) -> Result<Option<T>> {
    match found {
        Err(Errno(libc::ENOENT | libc::ENODATA)) => Ok(None),
        found => found.map(Some),
    }
}
