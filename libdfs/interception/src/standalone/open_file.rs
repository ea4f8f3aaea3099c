//! Open files as this process has them: opened from the description in the session when they are first used.

use super::connection::{self, Connection};
use super::placeholder::Name;
use super::session::{self, Slot};
use crate::process::locked;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links::Home;
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::Inode;
use daos_dfs::layout::location;
use daos_dfs::layout::location::Location;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::listing::Listing;
use daos_dfs::ops::{ancestry, removed};
use rustc_hash::FxHashMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock, Mutex};

type BySlot = FxHashMap<usize, (Name, Arc<OpenFile>)>;

/// The files that this process has used.
static FILES: LazyLock<Mutex<BySlot>> = LazyLock::new(Mutex::default);

/// An open file, directory, symlink or special file.
pub struct OpenFile {
    /// Its container.
    pub connection: &'static Connection,
    /// Its node, open for whatever the container allows.
    pub node: Arc<Node>,
    /// Its inode when it was opened.
    pub inode: Inode,
    /// Where a directory's reader is.
    pub listing: Mutex<Listing>,
    /// [`session::Tables::set_id_changes`] when it was last known to have no set-id bits that a write takes away.
    pub without_set_id: AtomicU32,
}

/// A descriptor of ours.
pub struct Descriptor {
    /// What it shares with its duplicates in all processes.
    pub slot: &'static Slot,
    /// Its file.
    pub file: Arc<OpenFile>,
}

impl OpenFile {
    /// Of a node that was just found with this inode.
    pub fn new(connection: &'static Connection, node: Arc<Node>, inode: Inode) -> OpenFile {
        let changes = session::tables().set_id_changes.load(Ordering::Relaxed);
        let is_set_id = inode.mode & (libc::S_ISUID | libc::S_ISGID) != 0;
        let without_set_id = AtomicU32::new(changes.wrapping_sub(is_set_id.into()));
        OpenFile { connection, node, inode, listing: Mutex::default(), without_set_id }
    }

    /// Opens what another process has described. Sends nothing, but for a symlink.
    ///
    /// # Errors
    /// EIO: it is no description; what connecting gives.
    pub fn from_description(description: &[u8]) -> Result<OpenFile> {
        let (connection, broken) = (connection::get()?, Errno(libc::EIO));
        let (inode, chain) = description.split_first_chunk().ok_or(broken)?;
        let (dfs, inode, chain) = (&connection.dfs, Inode::unpack(inode), location::unpack(chain));
        let Location { parent, name } = chain.first().ok_or(broken)?;
        ancestry::learn(dfs, &chain);
        let open = |target| Node::from_inode(dfs, *parent, name, &inode, target, connection.open_flags());
        let mut node = open(Vec::new())?;
        if inode.kind() == libc::S_IFLNK {
            let (home, _) = Home::find(dfs, dfs.tx, &node, daos_api::ObjectMode::ReadOnly)?;
            node = open(entry::fetch_target(home.object(), dfs.tx, home.dkey(), &inode)?)?;
        }
        removed::doubt(&node);
        let file = OpenFile::new(connection, Arc::new(node), inode);
        // It may have got set-id bits before now.
        if session::tables().set_id_changes.load(Ordering::Relaxed) > 0 {
            file.without_set_id.store(u32::MAX, Ordering::Relaxed);
        }
        Ok(file)
    }

    /// What another process needs to open it: its inode, then its location and those of its ancestors.
    pub fn describe(&self) -> Vec<u8> {
        [&self.inode.pack()[..], &location::pack(&ancestry::chain_of(&self.connection.dfs, &self.node))].concat()
    }

    /// Whether it is a directory.
    pub fn is_directory(&self) -> bool {
        self.inode.kind() == libc::S_IFDIR
    }

    /// Whether it belongs to this process's present connection.
    ///
    /// # Errors
    /// What connecting gives.
    pub fn is_current(&self) -> Result<bool> {
        Ok(std::ptr::eq(self.connection, connection::get()?))
    }
}

impl Descriptor {
    /// What a placeholder stands for.
    ///
    /// # Errors
    /// EBADF; what connecting gives.
    pub fn of(name: Name) -> Result<Descriptor> {
        let (slot, connection) = (name.slot()?, connection::get()?);
        let known = locked(&FILES).get(&name.index).filter(|(known, _)| *known == name).map(|(_, file)| file.clone());
        if let Some(file) = known.filter(|file| std::ptr::eq(file.connection, connection)) {
            return Ok(Descriptor { slot, file });
        }
        let file = Arc::new(OpenFile::from_description(&session::tables().slot_files[name.index].load())?);
        remember(name, file.clone());
        Ok(Descriptor { slot, file })
    }

    /// Its `O_*` flags.
    pub fn flags(&self) -> i32 {
        self.slot.flags.load(Ordering::Relaxed)
    }

    /// Whether it was opened for reading.
    pub fn is_readable(&self) -> bool {
        matches!(self.flags() & (libc::O_ACCMODE | libc::O_PATH), libc::O_RDONLY | libc::O_RDWR)
    }

    /// Whether it was opened for writing.
    pub fn is_writable(&self) -> bool {
        matches!(self.flags() & (libc::O_ACCMODE | libc::O_PATH), libc::O_WRONLY | libc::O_RDWR)
    }
}

/// Keeps the file of a placeholder for later calls.
pub fn remember(name: Name, file: Arc<OpenFile>) {
    let before = locked(&FILES).insert(name.index, (name, file));
    drop(before);
}

/// Drops what is kept of a placeholder that was closed.
pub fn forget(name: Name) {
    let before = locked(&FILES).remove(&name.index);
    drop(before);
}
