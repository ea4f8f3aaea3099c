//! A tree of this machine's file systems.

use super::tree::{Attributes, Directory, Entry, File, Kind, Time};
use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, SeekFrom, Timespec, Timestamps, UTIME_OMIT, XattrFlags};
use std::any::Any;
use std::fs::{self, Metadata};
use std::io::{ErrorKind, Result};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A directory by its path.
pub struct PosixDirectory(PathBuf);

impl PosixDirectory {
    /// The directory at a path.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR.
    pub fn open(path: PathBuf) -> Result<Arc<dyn Directory>> {
        if !fs::metadata(&path)?.is_dir() {
            return Err(ErrorKind::NotADirectory.into());
        }
        Ok(Arc::new(PosixDirectory(path)))
    }

    fn at(&self, name: &[u8]) -> PathBuf {
        self.0.join(std::ffi::OsStr::from_bytes(name))
    }
}

/// What the system says of a path, as an entry.
pub fn entry_of(found: &Metadata) -> Entry {
    let kind = match found.file_type() {
        kind if kind.is_dir() => Kind::Directory,
        kind if kind.is_file() => Kind::File,
        kind if kind.is_symlink() => Kind::Symlink,
        _ => Kind::Special(found.mode() & libc::S_IFMT, found.rdev()),
    };
    let mtime = Time { seconds: found.mtime(), nanos: found.mtime_nsec() as u32 };
    let (owner, links, bytes) = ((found.uid(), found.gid()), found.nlink(), found.len());
    Entry { kind, mode: found.mode() & 0o7777, owner, links, bytes, is_sparse: found.blocks() * 512 < bytes, mtime }
}

impl Directory for PosixDirectory {
    fn own(&self) -> Result<Entry> {
        Ok(entry_of(&fs::metadata(&self.0)?))
    }

    fn entry(&self, name: &[u8]) -> Result<Option<Entry>> {
        match fs::symlink_metadata(self.at(name)) {
            Ok(found) => Ok(Some(entry_of(&found))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn each(&self, visit: &mut dyn FnMut(Vec<u8>, Entry) -> Result<()>) -> Result<()> {
        for listed in fs::read_dir(&self.0)? {
            let listed = listed?;
            match listed.metadata() {
                Ok(found) => visit(listed.file_name().into_vec(), entry_of(&found))?,
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn directory(&self, name: &[u8]) -> Result<Arc<dyn Directory>> {
        PosixDirectory::open(self.at(name))
    }

    fn make_directory(&self, name: &[u8]) -> Result<Arc<dyn Directory>> {
        fs::DirBuilder::new().mode(0o700).create(self.at(name))?;
        Ok(Arc::new(PosixDirectory(self.at(name))))
    }

    fn open(&self, name: &[u8]) -> Result<Box<dyn File>> {
        open(&self.at(name), OFlags::RDONLY)
    }

    fn create(&self, name: &[u8]) -> Result<Box<dyn File>> {
        open(&self.at(name), OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC)
    }

    fn target(&self, name: &[u8]) -> Result<Vec<u8>> {
        Ok(fs::read_link(self.at(name))?.into_os_string().into_vec())
    }

    fn symlink(&self, name: &[u8], target: &[u8], entry: &Entry) -> Result<()> {
        let path = self.at(name);
        std::os::unix::fs::symlink(std::ffi::OsStr::from_bytes(target), &path)?;
        set_owner(entry, |user, group| std::os::unix::fs::lchown(&path, user, group))?;
        Ok(rustix::fs::utimensat(CWD, &path, &times(entry.mtime), AtFlags::SYMLINK_NOFOLLOW)?)
    }

    fn make_special(&self, name: &[u8], entry: &Entry) -> Result<()> {
        let Kind::Special(kind, device) = entry.kind else { return Err(ErrorKind::InvalidInput.into()) };
        let path = self.at(name);
        rustix::fs::mknodat(CWD, &path, FileType::from_raw_mode(kind), Mode::empty(), device)?;
        set_path_like(&path, entry)
    }

    fn identity(&self, name: &[u8]) -> Result<(u64, u64)> {
        fs::symlink_metadata(self.at(name)).map(|found| (found.dev(), found.ino()))
    }

    fn hard_link(&self, name: &[u8], (directory, first): (&dyn Directory, &[u8])) -> Result<()> {
        let directory: &PosixDirectory = (directory as &dyn Any).downcast_ref().ok_or(ErrorKind::CrossesDevices)?;
        fs::hard_link(directory.at(first), self.at(name))
    }

    fn remove(&self, name: &[u8]) -> Result<()> {
        fs::remove_file(self.at(name))
    }
}

/// Opens a file, never through a symlink that has taken its place.
fn open(path: &Path, flags: OFlags) -> Result<Box<dyn File>> {
    let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let opened = rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?;
    Ok(Box::new(fs::File::from(opened)))
}

impl File for fs::File {
    fn read_at(&self, offset: u64, room: &mut [u8]) -> Result<usize> {
        let mut read = 0;
        while read < room.len() {
            match FileExt::read_at(self, &mut room[read..], offset + read as u64) {
                Ok(0) => break,
                Ok(bytes) => read += bytes,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(read)
    }

    fn next_data(&self, offset: u64) -> Result<Option<u64>> {
        match rustix::fs::seek(self, SeekFrom::Data(offset)) {
            Err(rustix::io::Errno::NXIO) => Ok(None),
            Err(rustix::io::Errno::INVAL | rustix::io::Errno::NOTSUP) => Ok(Some(offset)),
            found => Ok(Some(found?)),
        }
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn set_bytes(&self, bytes: u64) -> Result<()> {
        self.set_len(bytes)
    }
}

impl Attributes for fs::File {
    fn xattrs(&self) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        xattrs(|list| rustix::fs::flistxattr(self, list), |name, value| rustix::fs::fgetxattr(self, name, value))
    }

    fn set_xattr(&self, name: &[u8], value: &[u8]) -> Result<()> {
        Ok(rustix::fs::fsetxattr(self, name, value, XattrFlags::empty())?)
    }

    fn remove_xattr(&self, name: &[u8]) -> Result<()> {
        Ok(rustix::fs::fremovexattr(self, name)?)
    }

    fn set_like(&self, entry: &Entry) -> Result<()> {
        set_owner(entry, |user, group| std::os::unix::fs::fchown(self, user, group))?;
        self.set_permissions(fs::Permissions::from_mode(entry.mode_for(entry_of(&self.metadata()?).owner)))?;
        Ok(rustix::fs::futimens(self, &times(entry.mtime))?)
    }
}

impl Attributes for PosixDirectory {
    fn xattrs(&self) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let path = &self.0;
        xattrs(|list| rustix::fs::listxattr(path, list), |name, value| rustix::fs::getxattr(path, name, value))
    }

    fn set_xattr(&self, name: &[u8], value: &[u8]) -> Result<()> {
        Ok(rustix::fs::setxattr(&self.0, name, value, XattrFlags::empty())?)
    }

    fn remove_xattr(&self, name: &[u8]) -> Result<()> {
        Ok(rustix::fs::removexattr(&self.0, name)?)
    }

    fn set_like(&self, entry: &Entry) -> Result<()> {
        set_path_like(&self.0, entry)
    }
}

fn set_path_like(path: &Path, entry: &Entry) -> Result<()> {
    set_owner(entry, |user, group| std::os::unix::fs::chown(path, user, group))?;
    fs::set_permissions(path, fs::Permissions::from_mode(entry.mode_for(entry_of(&fs::metadata(path)?).owner)))?;
    Ok(rustix::fs::utimensat(CWD, path, &times(entry.mtime), AtFlags::empty())?)
}

/// Sets user and group; if that isn't allowed, the group alone; if that isn't either, nothing.
fn set_owner(entry: &Entry, chown: impl Fn(Option<u32>, Option<u32>) -> Result<()>) -> Result<()> {
    for user in [Some(entry.owner.0), None] {
        match chown(user, Some(entry.owner.1)) {
            // EINVAL: the id has no mapping in this user namespace.
            Err(error) if matches!(error.raw_os_error(), Some(libc::EPERM | libc::EINVAL | libc::ENOTSUP)) => {}
            done => return done,
        }
    }
    Ok(())
}

fn times(mtime: Time) -> Timestamps {
    Timestamps {
        last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
        last_modification: Timespec { tv_sec: mtime.seconds, tv_nsec: mtime.nanos.into() },
    }
}

/// Longest list of names, and longest value, that Linux has (`XATTR_LIST_MAX`, `XATTR_SIZE_MAX`).
const XATTR_MAX_BYTES: usize = 65536;

/// The attributes of the `user` name space and the POSIX ACLs, by functions that list names and read values.
fn xattrs(
    list: impl Fn(&mut [u8]) -> rustix::io::Result<usize>,
    get: impl Fn(&[u8], &mut [u8]) -> rustix::io::Result<usize>,
) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut names = vec![0; XATTR_MAX_BYTES];
    match list(&mut names) {
        Err(rustix::io::Errno::NOTSUP) => return Ok(Vec::new()),
        size => names.truncate(size?),
    }
    let mut found = Vec::new();
    for name in names
        .split(|byte| *byte == 0)
        .filter(|name| name.starts_with(b"user.") || name.starts_with(b"system.posix_acl_"))
    {
        let mut value = vec![0; XATTR_MAX_BYTES];
        match get(name, &mut value) {
            Err(rustix::io::Errno::NODATA) => continue,
            size => value.truncate(size?),
        }
        value.shrink_to_fit();
        found.push((name.to_vec(), value));
    }
    Ok(found)
}
