//! Container links: directories with the attribute `user.daos`, in whose place the mount shows the root of another container.
//!
//! A link is followed only while its directory is empty, so that it never hides a file. A container has one connection for all
//! ways to it ([`crate::container::routes`]), which lasts until the kernel has forgotten everything in it.
//!
//! Cost: one more round trip to look up a directory whose inode was changed since it was made.

use crate::base::log::log;
use crate::base::sync::locked;
use crate::container::volume::{Access, Volume};
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::dfs::Moment;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::xattr;
use daos_dfs::uns;
use daos_dfs::uns::Resolved;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, Weak};

/// Name of the attribute (`DUNS_XATTR_NAME`).
pub const XATTR: &[u8] = b"user.daos";
/// More than the longest value of it.
const VALUE_MAX_BYTES: usize = 256;

/// What a container is reached by: a link's directory in the container with this salt, or zeros for the catalog and the mount's root.
pub type Way = (u64, ObjectId);

/// The containers that a mount has open.
pub struct Links {
    access: Access,
    open: Mutex<HashMap<Way, Vec<Weak<Volume>>>>,
}

impl Links {
    /// None yet.
    pub fn new(access: Access) -> Links {
        Links { access, open: Mutex::default() }
    }

    /// The name of the system; empty for the agent's.
    pub fn system(&self) -> &str {
        self.access.system.as_deref().unwrap_or_default()
    }

    /// Whether the mount gives no way to other containers.
    pub fn is_isolated(&self) -> bool {
        self.access.isolated
    }

    /// The container with these UUIDs, opened unless it is open.
    ///
    /// # Errors
    /// As [`Volume::open`]; EPERM: the mount is isolated.
    pub fn open(&self, way: Way, pool: &str, container: &str) -> Result<Arc<Volume>> {
        if self.is_isolated() {
            return Errno::err(libc::EPERM);
        }
        let wanted = (pool.to_ascii_lowercase(), container.to_ascii_lowercase());
        let is_it = |volume: &Arc<Volume>| (volume.pool.to_string(), volume.dfs.cont_uuid.to_string()) == wanted;
        if let Some(volume) = self.reached_by(way).into_iter().find(is_it) {
            return Ok(volume);
        }
        let known = locked(&self.open).values().flatten().filter_map(Weak::upgrade).find(is_it);
        let mut salt = DefaultHasher::new();
        wanted.hash(&mut salt);
        let connect = || Volume::open(&self.access, (pool, container), Moment::Newest, salt.finish()).map(Arc::new);
        Ok(self.register(way, &known.map_or_else(connect, Ok)?))
    }

    /// Notes that a way leads to a container. The volume to use for it: another thread may have been quicker to open one.
    pub fn register(&self, way: Way, opened: &Arc<Volume>) -> Arc<Volume> {
        let mut open = locked(&self.open);
        open.retain(|_, volumes| volumes.iter().any(|volume| volume.strong_count() > 0));
        let is_it = |known: &Arc<Volume>| (known.pool, known.dfs.cont_uuid) == (opened.pool, opened.dfs.cont_uuid);
        let volume = open.values().flatten().filter_map(Weak::upgrade).find(is_it).unwrap_or_else(|| opened.clone());
        let (volumes, added) = (open.entry(way).or_default(), Arc::downgrade(&volume));
        volumes.retain(|known| known.strong_count() > 0 && !known.ptr_eq(&added));
        volumes.push(added);
        volume
    }

    /// Whether a container is the mounted one, or one of the mounted pool or system.
    pub fn is_mounted(&self, volume: &Arc<Volume>) -> bool {
        let is_it = |known: &Weak<Volume>| std::ptr::eq(known.as_ptr(), Arc::as_ptr(volume));
        volume.salt == 0 || locked(&self.open).get(&Way::default()).is_some_and(|volumes| volumes.iter().any(is_it))
    }

    /// The containers that are open by a way.
    pub fn reached_by(&self, way: Way) -> Vec<Arc<Volume>> {
        locked(&self.open).get(&way).into_iter().flatten().filter_map(Weak::upgrade).collect()
    }
}

/// Whether a directory with this inode can be a link at all: setting an attribute changes the ctime.
pub fn may_be_link(inode: &Inode) -> bool {
    inode.kind() == libc::S_IFDIR && inode.may_have_xattrs()
}

/// The POSIX container that a directory is a link to, if it is one.
///
/// # Errors
/// What reading gives.
pub fn target_of(volume: &Volume, directory: &Node) -> Result<Option<Resolved>> {
    let mut value = [0; VALUE_MAX_BYTES];
    let target = match xattr::get(&volume.dfs, directory, XATTR, &mut value) {
        Err(Errno(libc::ENODATA | libc::ERANGE)) => return Ok(None),
        length => parse(&value[..length?]),
    };
    if target.is_some() && !is_empty(volume, directory)? {
        let name = directory.location().name;
        log!("the container link \"{}\" holds files: it is followed once they are moved out", name.escape_ascii());
        return Ok(None);
    }
    Ok(target)
}

/// Checks that a directory can become a link with this value.
///
/// # Errors
/// EINVAL: it names no POSIX container; ENOTEMPTY.
pub fn check_new(volume: &Volume, directory: &Node, value: &[u8]) -> Result<()> {
    parse(value).ok_or(Errno(libc::EINVAL))?;
    if is_empty(volume, directory)? { Ok(()) } else { Errno::err(libc::ENOTEMPTY) }
}

fn parse(value: &[u8]) -> Option<Resolved> {
    uns::parse_attribute(value).ok().filter(|target| target.layout == Some(uns::POSIX))
}

fn is_empty(volume: &Volume, directory: &Node) -> Result<bool> {
    entry::is_empty(&directory.directory()?.object, volume.dfs.tx)
}
