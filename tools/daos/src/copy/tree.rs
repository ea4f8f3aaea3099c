//! What a tree must do to be copied from or to. A file system of the machine is one ([`super::posix`]), a POSIX container
//! another.
//!
//! Errors carry an errno value. Names are any bytes but `/` and NUL.

use std::any::Any;
use std::io::{Error, ErrorKind, Result};
use std::sync::Arc;

/// What an entry is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Directory.
    Directory,
    /// Regular file.
    File,
    /// Symlink.
    Symlink,
    /// A device, socket or FIFO: its `S_IFMT` bits, and a device's number.
    Special(u32, u64),
}

/// An entry as a directory shows it; of a symlink the link itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Entry {
    /// What it is.
    pub kind: Kind,
    /// Permission bits.
    pub mode: u32,
    /// User and group.
    pub owner: (u32, u32),
    /// Number of its names.
    pub links: u64,
    /// Bytes of a file.
    pub bytes: u64,
    /// The file has holes.
    pub is_sparse: bool,
    /// Last change of the contents.
    pub mtime: Time,
}

impl Entry {
    /// The permission bits of a copy that belongs to `owner`: a set-id bit never passes to another user or group.
    pub fn mode_for(&self, owner: (u32, u32)) -> u32 {
        if owner == self.owner { self.mode } else { self.mode & !(libc::S_ISUID | libc::S_ISGID) }
    }
}

/// A time since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Time {
    /// Seconds.
    pub seconds: i64,
    /// Nanoseconds.
    pub nanos: u32,
}

/// What an open file or directory has besides its contents.
pub trait Attributes: Send + Sync {
    /// Its extended attributes that a user sets.
    ///
    /// # Errors
    /// What reading them gives; none where they don't exist.
    fn xattrs(&self) -> Result<Vec<(Vec<u8>, Vec<u8>)>>;

    /// Sets an extended attribute.
    ///
    /// # Errors
    /// ENOTSUP: it can't have this one.
    fn set_xattr(&self, name: &[u8], value: &[u8]) -> Result<()>;

    /// Removes an extended attribute.
    ///
    /// # Errors
    /// ENODATA: it has none such.
    fn remove_xattr(&self, name: &[u8]) -> Result<()>;

    /// Sets the entry's user and group as far as the process may, then [`Entry::mode_for`] the result, and the time. Nothing
    /// may be written afterwards, or the time is lost.
    ///
    /// # Errors
    /// What setting them gives.
    fn set_like(&self, entry: &Entry) -> Result<()>;
}

/// An open file.
pub trait File: Attributes {
    /// Reads from `offset` on until the room is full or the file ends; how many bytes.
    ///
    /// # Errors
    /// What reading gives.
    fn read_at(&self, offset: u64, room: &mut [u8]) -> Result<usize>;

    /// The first offset from this one on that may hold data; `None` if only a hole follows.
    ///
    /// # Errors
    /// What reading gives.
    fn next_data(&self, offset: u64) -> Result<Option<u64>>;

    /// Writes all bytes.
    ///
    /// # Errors
    /// ENOSPC, and what else writing gives.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<()>;

    /// Cuts or extends it.
    ///
    /// # Errors
    /// As [`File::write_at`].
    fn set_bytes(&self, bytes: u64) -> Result<()>;
}

/// A file with all its contents, and without extended attributes.
pub struct SmallFile {
    /// Its name.
    pub name: Vec<u8>,
    /// What it is to look like.
    pub entry: Entry,
    /// Its contents.
    pub data: Vec<u8>,
}

/// A directory in which several files cost less than each by itself.
pub trait Importer {
    /// Creates files under free names, each [like](Attributes::set_like) its entry. After `false` they have to be copied one by one, and
    /// some may be there in part.
    ///
    /// # Errors
    /// Those that each would meet.
    fn import(&self, files: &[SmallFile]) -> Result<bool>;
}

/// An open directory.
pub trait Directory: Attributes + Any {
    /// The directory's own entry.
    ///
    /// # Errors
    /// What looking gives.
    fn own(&self) -> Result<Entry>;

    /// The entry of a name, if there is one.
    ///
    /// # Errors
    /// What looking gives.
    fn entry(&self, name: &[u8]) -> Result<Option<Entry>>;

    /// Calls `visit` with every entry, in any order; entries that vanish meanwhile may be left out.
    ///
    /// # Errors
    /// What listing gives, and the first error of `visit`, which ends it.
    fn each(&self, visit: &mut dyn FnMut(Vec<u8>, Entry) -> Result<()>) -> Result<()>;

    /// Opens a directory in it.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR.
    fn directory(&self, name: &[u8]) -> Result<Arc<dyn Directory>>;

    /// Makes a directory that its owner may write to.
    ///
    /// # Errors
    /// EEXIST.
    fn make_directory(&self, name: &[u8]) -> Result<Arc<dyn Directory>>;

    /// Opens a file for reading.
    ///
    /// # Errors
    /// ENOENT, EACCES.
    fn open(&self, name: &[u8]) -> Result<Box<dyn File>>;

    /// Makes a file, or empties the one that is there, for writing.
    ///
    /// # Errors
    /// EACCES, EISDIR, ENOSPC.
    fn create(&self, name: &[u8]) -> Result<Box<dyn File>>;

    /// Itself, if it is one.
    fn importer(&self) -> Option<&dyn Importer> {
        None
    }

    /// Target of a symlink.
    ///
    /// # Errors
    /// EINVAL: no symlink.
    fn target(&self, name: &[u8]) -> Result<Vec<u8>>;

    /// Makes a symlink with the owner and time of an entry.
    ///
    /// # Errors
    /// EEXIST.
    fn symlink(&self, name: &[u8], target: &[u8], entry: &Entry) -> Result<()>;

    /// Makes the device, socket or FIFO that an entry describes.
    ///
    /// # Errors
    /// EEXIST; EPERM: only root makes devices.
    fn make_special(&self, name: &[u8], entry: &Entry) -> Result<()>;

    /// What all names of one file have in common, and no other file of the tree has.
    ///
    /// # Errors
    /// ENOENT.
    fn identity(&self, name: &[u8]) -> Result<(u64, u64)>;

    /// Makes a hard link to what has a name in a directory of the same tree.
    ///
    /// # Errors
    /// EEXIST, EMLINK, EXDEV; EPERM: the file system has no hard links.
    fn hard_link(&self, name: &[u8], to: (&dyn Directory, &[u8])) -> Result<()>;

    /// Removes a file or symlink.
    ///
    /// # Errors
    /// ENOENT, EACCES.
    fn remove(&self, name: &[u8]) -> Result<()>;
}

/// Removes the file or symlink that is `there` under a name, so that something else can take the name.
///
/// # Errors
/// A directory or a special file is there: the superuser could replace /dev/null.
pub fn clear(directory: &dyn Directory, name: &[u8], there: Option<&Entry>) -> Result<()> {
    match there.map(|there| there.kind) {
        None => Ok(()),
        Some(Kind::File | Kind::Symlink) => directory.remove(name),
        Some(Kind::Directory) => {
            Err(Error::new(ErrorKind::IsADirectory, "the destination has a directory there; remove it, and copy again"))
        }
        Some(Kind::Special(..)) => Err(Error::new(
            ErrorKind::AlreadyExists,
            "a device, pipe or socket is there, and a copy doesn't take its place; remove it, and copy again",
        )),
    }
}
