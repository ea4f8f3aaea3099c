//! Opening and creating files.

use super::open_file::{self, OpenFile};
use super::permissions::User;
use super::walk::{Last, Spot};
use super::{data, names, placeholder};
use crate::report;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Inode;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use std::sync::Arc;

/// The flags that count with O_PATH.
const PATH_FLAGS: i32 = libc::O_PATH | libc::O_DIRECTORY | libc::O_NOFOLLOW | libc::O_CLOEXEC;

/// A file that is yet to get its descriptor.
pub struct Opened {
    /// `O_*`
    pub flags: i32,
    /// For the session.
    pub description: Vec<u8>,
    /// The file, if this process has opened it.
    pub file: Option<Arc<OpenFile>>,
}

impl Opened {
    /// Gives it a placeholder.
    ///
    /// # Errors
    /// As [`placeholder::open`].
    pub fn give_descriptor(self) -> Result<i32> {
        let oid = Inode::unpack(self.description.first_chunk().ok_or(Errno(libc::EIO))?).oid;
        let (fd, name) = placeholder::open(oid, &self.description, self.flags)?;
        self.file.into_iter().for_each(|file| open_file::remember(name, file));
        Ok(fd)
    }
}

/// What `open` with these flags does with the last name of its path.
pub fn last_name(flags: i32) -> Last {
    let creates = flags & (libc::O_CREAT | libc::O_PATH) == libc::O_CREAT;
    match flags {
        _ if creates && flags & (libc::O_EXCL | libc::O_NOFOLLOW) != 0 => Last::Changed,
        _ if creates => Last::Created,
        _ if flags & libc::O_NOFOLLOW != 0 => Last::Itself,
        _ => Last::Followed,
    }
}

/// As open(2).
///
/// # Errors
/// As open(2); ENXIO: a FIFO, socket or device.
pub fn open(mut spot: Spot, flags: i32, mode: u32) -> Result<Opened> {
    let flags = if flags & libc::O_PATH != 0 { flags & PATH_FLAGS } else { flags };
    let file = match flags {
        _ if flags & libc::O_TMPFILE == libc::O_TMPFILE => create_unnamed(&mut spot, flags, mode)?,
        _ if flags & libc::O_CREAT == 0 => open_existing(&mut spot, flags)?,
        _ if flags & libc::O_DIRECTORY != 0 => return Errno::err(libc::EINVAL),
        _ if spot.wants_directory && spot.name.is_some() => return Errno::err(libc::EISDIR),
        _ => loop {
            let created = if spot.is_taken() { Errno::err(libc::EEXIST) } else { create(&mut spot, mode) };
            match created {
                Err(Errno(libc::EEXIST)) if flags & libc::O_EXCL == 0 => {}
                created => break created?,
            }
            // Somebody else may have made it since it was looked for, and removed it again.
            if !spot.is_taken() {
                spot.doubt();
            }
            match open_existing(&mut spot, flags) {
                Err(Errno(libc::ENOENT)) if spot.name.is_some() => spot.doubt(),
                opened => break opened?,
            }
        },
    };
    Ok(Opened { flags, description: file.describe(), file: Some(Arc::new(file)) })
}

fn open_existing(spot: &mut Spot, flags: i32) -> Result<OpenFile> {
    let file = spot.open_file()?;
    let truncates = flags & libc::O_TRUNC != 0;
    let wanted = [libc::R_OK, libc::W_OK, libc::R_OK | libc::W_OK][(flags & libc::O_ACCMODE).min(2) as usize];
    let wanted = wanted | if truncates { libc::W_OK } else { 0 };
    match file.inode.kind() {
        libc::S_IFDIR if wanted & libc::W_OK != 0 || flags & libc::O_CREAT != 0 => return Errno::err(libc::EISDIR),
        kind if kind != libc::S_IFDIR && flags & libc::O_DIRECTORY != 0 => return Errno::err(libc::ENOTDIR),
        _ if flags & libc::O_PATH != 0 => return Ok(file),
        libc::S_IFLNK => return Errno::err(libc::ELOOP),
        libc::S_IFREG if wanted & libc::W_OK != 0 => spot.connection.check_writable()?,
        _ => {}
    }
    User::effective().check_file(&file, wanted)?;
    match file.inode.kind() {
        libc::S_IFSOCK => return Errno::err(libc::ENXIO),
        _ if file.inode.is_special() => return report::refuse(libc::ENXIO, "opening a FIFO or a device"),
        _ if truncates => data::truncate(&file, 0)?,
        _ => {}
    }
    Ok(file)
}

/// Makes a file that must not be there yet.
fn create(spot: &mut Spot, mode: u32) -> Result<OpenFile> {
    let (name, mode, owner) = names::new_entry(spot, libc::S_IFREG | mode & 0o7777)?;
    let flags = libc::O_CREAT | libc::O_EXCL | libc::O_RDWR;
    let request = OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target: None, owner };
    let (node, inode) = open::open(&spot.connection.dfs, spot.parent(), &name, request)?;
    Ok(OpenFile::new(spot.connection, Arc::new(node), inode))
}

fn create_unnamed(spot: &mut Spot, flags: i32, mode: u32) -> Result<OpenFile> {
    if flags & libc::O_ACCMODE == libc::O_RDONLY || flags & libc::O_CREAT != 0 {
        return Errno::err(libc::EINVAL);
    }
    let (directory, user) = (spot.open_file()?, User::effective());
    directory.node.directory()?;
    spot.connection.check_writable()?;
    user.check_file(&directory, libc::W_OK | libc::X_OK)?;
    let umask = super::permissions::umask_in(&spot.connection.dfs, &directory.node, &directory.inode)?;
    let (mode, owner) = user.new_entry(&directory.inode, libc::S_IFREG | mode & 0o7777, umask);
    let (node, inode) = open::make_unnamed(&spot.connection.dfs, &directory.node, mode, owner)?;
    Ok(OpenFile::new(spot.connection, Arc::new(node), inode))
}
