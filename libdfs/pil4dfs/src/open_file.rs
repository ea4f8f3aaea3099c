//! Open files, and the kernel descriptors that stand for them.
//!
//! Every open file of ours has a descriptor of the kernel: an empty, sealed file in memory. It takes a number, and is closed,
//! duplicated, polled, inherited and marked close-on-exec as any other. Above all its offset is the file's: the kernel
//! shares it between duplicates, forked children and other programs, so that `{ echo a; date; } > file` does what it says.
//! O_APPEND and O_NONBLOCK are kept there, too. A system call that nobody intercepted reads nothing and can't write.

use crate::calls::maps;
use crate::connection::{self, Connection};
use crate::gate::DESCRIPTORS;
use crate::process;
use crate::raw;
use daos_api::Anchor;
use daos_dfs::entry::Inode;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::global::{self, BYTES};
use daos_dfs::io;
use daos_dfs::links;
use daos_dfs::node::{Node, NodeKind};
use daos_sys as sys;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// What `open` made: shared by all duplicates of its descriptor in this process.
pub struct OpenFile {
    /// Number of the mount.
    pub mount: usize,
    /// Its path when it was opened.
    pub path: Vec<u8>,
    /// Access mode, O_DIRECTORY and O_PATH.
    pub flags: i32,
    /// Type and permissions when it was opened.
    pub mode: u32,
    /// The node, to open it again in another process.
    pub packed: [u8; BYTES],
    node: Mutex<Option<(&'static Connection, Arc<Node>)>>,
    /// Held while the offset is used and moved.
    offset: Mutex<()>,
    /// What a directory's readers have seen so far.
    pub listing: Mutex<Listing>,
    /// Set when its last name was removed by this process: the object goes when it is closed.
    nameless: Mutex<Option<Inode>>,
    /// [`process::forks`] when it was opened: a child may have it, too.
    forks: u32,
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        let nameless = self.nameless.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(inode) = nameless
            && self.forks == process::forks()
            && let Ok(connection) = connection::of(self.mount)
        {
            let _ = links::release(&connection.dfs, daos_sys::DAOS_TX_NONE, &inode);
        }
    }
}

/// The entries of a directory from its beginning; an entry's number is its offset.
#[derive(Default)]
pub struct Listing {
    /// Those that were listed: name, `d_ino`, `d_type`.
    pub entries: Vec<(Vec<u8>, u64, u8)>,
    /// Where to go on.
    pub anchor: Anchor,
}

/// Flags that [`OpenFile::flags`] has; the others are the kernel's to keep.
pub const OWN_FLAGS: i32 = libc::O_ACCMODE | libc::O_DIRECTORY | libc::O_PATH;

impl OpenFile {
    /// An open file from a node that this process just opened. A symlink (O_PATH) is of no use to another process.
    ///
    /// # Errors
    /// What asking for the chunk size gives.
    pub fn new(
        mount: usize,
        path: Vec<u8>,
        flags: i32,
        connection: &'static Connection,
        node: Node,
    ) -> Result<OpenFile> {
        let packed = match node.kind {
            NodeKind::Symlink(_) | NodeKind::Special => [0; BYTES],
            _ => global::pack_node(&connection.dfs, &node)?,
        };
        let file = OpenFile::from_packed(mount, path, flags, node.mode, packed);
        *locked(&file.node) = Some((connection, Arc::new(node)));
        Ok(file)
    }

    /// An open file from another process; its node is opened when needed.
    pub fn from_packed(mount: usize, path: Vec<u8>, flags: i32, mode: u32, packed: [u8; BYTES]) -> OpenFile {
        OpenFile {
            mount,
            path,
            flags: flags & OWN_FLAGS,
            mode,
            packed,
            node: Mutex::new(None),
            offset: Mutex::new(()),
            listing: Mutex::default(),
            nameless: Mutex::new(None),
            forks: process::forks(),
        }
    }

    /// The file system and the node in it.
    ///
    /// # Errors
    /// What connecting and opening give.
    pub fn open_node(&self) -> Result<(&'static Connection, Arc<Node>)> {
        let connection = connection::of(self.mount)?;
        let mut node = locked(&self.node);
        match &*node {
            Some((opened_by, node)) if std::ptr::eq(*opened_by, connection) => Ok((connection, node.clone())),
            _ => {
                let flags = if connection.dfs.writable { libc::O_RDWR } else { libc::O_RDONLY };
                let opened = Arc::new(global::unpack_node(&connection.dfs, flags, &self.packed)?);
                *node = Some((connection, opened.clone()));
                Ok((connection, opened))
            }
        }
    }

    /// Notes that the file has lost its last name.
    pub fn lose_name(&self, inode: Inode) {
        *locked(&self.nameless) = Some(inode);
    }

    /// Whether [`OpenFile::lose_name`] was called.
    pub fn has_lost_name(&self) -> bool {
        locked(&self.nameless).is_some()
    }

    /// Whether it is a directory.
    pub fn is_directory(&self) -> bool {
        self.mode & libc::S_IFMT == libc::S_IFDIR
    }

    /// Keeps other threads from the offset.
    pub fn hold_offset(&self) -> MutexGuard<'_, ()> {
        locked(&self.offset)
    }

    /// Reads from `offset` on into the buffers; how much.
    ///
    /// # Safety
    /// The buffers are valid for writes.
    ///
    /// # Errors
    /// EBADF: not open for reading; EISDIR; what the transfer gives.
    pub unsafe fn read(&self, buffers: &[libc::iovec], offset: u64) -> Result<usize> {
        self.check_access(libc::O_WRONLY)?;
        let (connection, node) = self.open_node()?;
        maps::settle(&node)?;
        let (mut iovs, bytes) = iovs_of(buffers)?;
        if bytes == 0 {
            return Ok(0);
        }
        let mut list = sys::d_sg_list_t { sg_nr: iovs.len() as u32, sg_nr_out: 0, sg_iovs: iovs.as_mut_ptr() };
        let range = sys::daos_range_t { rg_idx: offset, rg_len: bytes as u64 };
        let (mut read, event) = (0, std::ptr::null_mut());
        // SAFETY: the list and the size are live, and the caller answers for the buffers.
        unsafe { io::read(&connection.dfs, &node, vec![range], &mut list, &mut read, event) }?;
        Ok(read as usize)
    }

    /// Writes the buffers from `offset` on; how much.
    ///
    /// # Safety
    /// The buffers are valid for reads.
    ///
    /// # Errors
    /// EBADF: not open for writing; what the transfer gives.
    pub unsafe fn write(&self, buffers: &[libc::iovec], offset: u64) -> Result<usize> {
        self.check_access(libc::O_RDONLY)?;
        let (connection, node) = self.open_node()?;
        let (mut iovs, bytes) = iovs_of(buffers)?;
        if bytes == 0 {
            return Ok(0);
        }
        let mut list = sys::d_sg_list_t { sg_nr: iovs.len() as u32, sg_nr_out: 0, sg_iovs: iovs.as_mut_ptr() };
        let range = sys::daos_range_t { rg_idx: offset, rg_len: bytes as u64 };
        // SAFETY: as in `read`.
        unsafe { io::write(&connection.dfs, &node, vec![range], &mut list, std::ptr::null_mut()) }?;
        Ok(bytes)
    }

    /// Writes the buffers at the file's end, as one piece; where that was.
    ///
    /// # Safety
    /// The buffers are valid for reads.
    ///
    /// # Errors
    /// EBADF: not open for writing; what the transfer gives.
    pub unsafe fn append(&self, buffers: &[libc::iovec]) -> Result<(u64, usize)> {
        self.check_access(libc::O_RDONLY)?;
        let (connection, node) = self.open_node()?;
        let (mut iovs, bytes) = iovs_of(buffers)?;
        let mut list = sys::d_sg_list_t { sg_nr: iovs.len() as u32, sg_nr_out: 0, sg_iovs: iovs.as_mut_ptr() };
        // SAFETY: as in `read`.
        Ok((unsafe { io::append(&connection.dfs, &node, &mut list) }?, bytes))
    }

    /// Refuses what the access mode `denied` doesn't allow, and anything with directories.
    fn check_access(&self, denied: i32) -> Result<()> {
        if self.flags & libc::O_PATH != 0 || self.flags & libc::O_ACCMODE == denied {
            return Errno::err(libc::EBADF);
        }
        if self.is_directory() { Errno::err(libc::EISDIR) } else { Ok(()) }
    }

    /// The file's size.
    ///
    /// # Errors
    /// EINVAL: not a file.
    pub fn size(&self) -> Result<u64> {
        let (connection, node) = self.open_node()?;
        Ok(node.file()?.size(connection.dfs.tx)?)
    }

    /// Where data or a hole begins, as `whence` asks.
    ///
    /// # Errors
    /// ENXIO: the file ends before; EINVAL: not a file.
    pub fn next(&self, offset: u64, whence: i32) -> Result<u64> {
        let (connection, node) = self.open_node()?;
        io::seek(&connection.dfs, &node, offset, whence)
    }
}

fn iovs_of(buffers: &[libc::iovec]) -> Result<(Vec<sys::d_iov_t>, usize)> {
    let mut bytes = 0usize;
    let mut iovs = Vec::with_capacity(buffers.len());
    for buffer in buffers.iter().filter(|buffer| buffer.iov_len > 0) {
        bytes = bytes
            .checked_add(buffer.iov_len)
            .filter(|bytes| *bytes <= isize::MAX as usize)
            .ok_or(Errno(libc::EINVAL))?;
        iovs.push(sys::d_iov_t { iov_buf: buffer.iov_base, iov_buf_len: buffer.iov_len, iov_len: buffer.iov_len });
    }
    Ok((iovs, bytes))
}

/// A kernel descriptor for an open file, entered as ours.
///
/// # Errors
/// EMFILE; what the kernel says.
pub fn give_descriptor(file: Arc<OpenFile>, flags: i32) -> Result<i32> {
    let close_on_exec = if flags & libc::O_CLOEXEC != 0 { libc::MFD_CLOEXEC } else { 0 };
    let kind = u64::from(libc::MFD_ALLOW_SEALING | close_on_exec);
    // SAFETY: a C string that the kernel copies.
    let made = unsafe { raw::call(libc::SYS_memfd_create, [c"daos".as_ptr().addr() as u64, kind, 0, 0, 0, 0]) };
    if made < 0 {
        return Errno::err(-made as i32);
    }
    let fd = made as i32;
    if fd as usize >= DESCRIPTORS {
        raw::close(fd);
        return Errno::err(libc::EMFILE);
    }
    let seals = libc::F_SEAL_GROW | libc::F_SEAL_SHRINK | libc::F_SEAL_WRITE | libc::F_SEAL_SEAL;
    raw::fcntl(fd, libc::F_ADD_SEALS, seals as u64);
    let kept = flags & (libc::O_APPEND | libc::O_NONBLOCK);
    if kept != 0 {
        raw::fcntl(fd, libc::F_SETFL, kept as u64);
    }
    process::set_file(fd, Some(file));
    Ok(fd)
}

/// A lock, whatever a panic left.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
