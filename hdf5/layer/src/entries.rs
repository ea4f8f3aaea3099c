//! The entry of a file of the connector: an empty file, whose extended attribute `user.daos` names the container.
//!
//! `cp -a` copies the entry and not the container, so a write through the copy would change the original. To tell them apart, an entry has
//! a stamp in `user.daos_hdf5`, which is renewed whenever it is opened for writing. Its fields are separated by spaces:
//!
//! | field | value |
//! |---|---|
//! | origin | `created` if the container was made with this entry, else `adopted` |
//! | mount | the UUID of the POSIX container that it is in, or `-` |
//! | inode | its inode number |
//! | birth | its creation time in nanoseconds, since inode numbers are used again; 0 on a mount, or if it is unknown |
//! | generation | a random number |
//! | path | its canonical path |

use crate::mounts::MountedDirectory;
use crate::random::random_number;
use std::ffi::{CStr, CString, OsStr, c_ulong};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

const LINK: &CStr = c"user.daos";
const STAMP: &CStr = c"user.daos_hdf5";
/// More than a stamp with the longest path.
const ATTRIBUTE_BYTES_MAX: usize = 8192;

/// An entry that names a container.
pub struct Entry {
    pub path: PathBuf,
    /// Its hard links.
    pub links: u64,
    link: Vec<u8>,
    identity: Identity,
    device: u64,
    stamp: Option<Stamp>,
}

/// The same on all hosts and mounts.
#[derive(PartialEq, Eq)]
struct Identity {
    mount: String,
    inode: u64,
    birth: u128,
}

struct Stamp {
    is_creator: bool,
    identity: Identity,
    generation: u64,
    path: PathBuf,
}

/// How an entry came to name its container.
pub enum Origin {
    /// They were created together.
    Creator,
    /// It was copied from another entry, which is still there.
    Copy { original: PathBuf, is_current: bool },
    /// It is older than stamps, or has come from another file system, or its original has been renamed.
    Unknown,
}

const NO_MOUNT: &str = "-";

impl Entry {
    /// `None` for an ordinary file.
    pub fn at(path: &Path) -> io::Result<Option<Entry>> {
        let Some(link) = attribute(path, LINK)? else { return Ok(None) };
        let (path, metadata) = (path.canonicalize()?, path.metadata()?);
        let mount = path.parent().and_then(MountedDirectory::at).map(|it| it.container.to_string_lossy().into_owned());
        let born =
            metadata.created().ok().filter(|_| mount.is_none()).and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let birth = born.map_or(0, |born| born.as_nanos());
        let identity = Identity { mount: mount.unwrap_or_else(|| NO_MOUNT.into()), inode: metadata.ino(), birth };
        let stamp = attribute(&path, STAMP)?.and_then(|text| Stamp::parse(&text));
        Ok(Some(Entry { path, links: metadata.nlink(), link, identity, device: metadata.dev(), stamp }))
    }

    pub fn origin(&self) -> Origin {
        let Some(stamp) = &self.stamp else { return Origin::Unknown };
        let original = (stamp.path != self.path).then(|| Entry::at(&stamp.path).ok().flatten()).flatten();
        match original.filter(|it| it.link == self.link && it.identity == stamp.identity && !it.is_same_file(self)) {
            Some(original) => {
                let is_current = original.stamp.is_some_and(|own| own.generation == stamp.generation);
                Origin::Copy { original: original.path, is_current }
            }
            None if stamp.is_creator
                && stamp.identity == self.identity
                && (self.identity.is_unique() || stamp.path == self.path) =>
            {
                Origin::Creator
            }
            None => Origin::Unknown,
        }
    }

    /// Stamps it anew, and renews its time of modification. Who may write the container, but not the entry, goes on without.
    pub fn stamp(&self, origin: &Origin) {
        self.stamp_for(origin, &self.path);
        // SAFETY: a string; without times both become the present.
        unsafe { libc::utimensat(libc::AT_FDCWD, c_path(&self.path).as_ptr(), std::ptr::null(), 0) };
    }

    /// With the canonical path that it is about to get.
    pub fn stamp_for(&self, origin: &Origin, path: &Path) {
        let origin = if matches!(origin, Origin::Creator) { "created" } else { "adopted" };
        let generation = random_number();
        let Identity { mount, inode, birth } = &self.identity;
        let fields = format!("{origin} {mount} {inode} {birth} {generation} ");
        let text = [fields.as_bytes(), path.as_os_str().as_bytes()].concat();
        // SAFETY: strings, and a value of this size.
        unsafe { libc::setxattr(c_path(&self.path).as_ptr(), STAMP.as_ptr(), text.as_ptr().cast(), text.len(), 0) };
    }

    /// [`crate::handles::File::number`]: the first bytes of its UUID.
    pub fn file_number(&self) -> Option<c_ulong> {
        let link = String::from_utf8_lossy(&self.link);
        let digits = link.rsplit('/').next()?.replace('-', "");
        c_ulong::from_str_radix(digits.get(..16)?, 16).ok().map(c_ulong::swap_bytes)
    }

    /// Two mounts of one container are different devices.
    fn is_same_file(&self, other: &Entry) -> bool {
        self.identity == other.identity && (self.identity.mount != NO_MOUNT || self.device == other.device)
    }
}

impl Identity {
    /// Whether no later file can have it.
    fn is_unique(&self) -> bool {
        self.mount != NO_MOUNT || self.birth != 0
    }
}

impl Stamp {
    fn parse(text: &[u8]) -> Option<Stamp> {
        let mut fields = text.splitn(6, |byte| *byte == b' ');
        let mut word = || str::from_utf8(fields.next()?).ok();
        let is_creator = word()? == "created";
        let identity = Identity { mount: word()?.into(), inode: word()?.parse().ok()?, birth: word()?.parse().ok()? };
        let generation = word()?.parse().ok()?;
        Some(Stamp { is_creator, identity, generation, path: OsStr::from_bytes(fields.next()?).into() })
    }
}

/// A path that has come from a C string or from the kernel.
pub fn c_path(path: &Path) -> CString {
    CString::new(path.as_os_str().as_bytes()).unwrap_or_default()
}

/// Gives an entry the extended attributes of a file, but for those of an entry, as far as that is allowed.
pub fn copy_attributes(from: &Path, to: &Path) {
    let mut names = vec![0u8; 1 << 16];
    // SAFETY: a string, and a buffer of this size.
    let size = unsafe { libc::listxattr(c_path(from).as_ptr(), names.as_mut_ptr().cast(), names.len()) };
    let names = names[..size.max(0) as usize].split_inclusive(|byte| *byte == 0);
    for name in
        names.filter_map(|name| CStr::from_bytes_with_nul(name).ok()).filter(|name| ![LINK, STAMP].contains(name))
    {
        if let Ok(Some(value)) = attribute(from, name) {
            // SAFETY: strings, and a value of this size.
            unsafe { libc::setxattr(c_path(to).as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0) };
        }
    }
}

/// Creates an entry that names the container of another.
pub fn copy_link(from: &Path, to: &Path) -> io::Result<()> {
    let link = attribute(from, LINK)?.ok_or(io::ErrorKind::NotFound)?;
    std::fs::File::create_new(to)?;
    // SAFETY: strings, and a value of this size.
    match unsafe { libc::setxattr(c_path(to).as_ptr(), LINK.as_ptr(), link.as_ptr().cast(), link.len(), 0) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn attribute(path: &Path, name: &CStr) -> io::Result<Option<Vec<u8>>> {
    let mut value = vec![0u8; ATTRIBUTE_BYTES_MAX];
    // SAFETY: strings, and a buffer of this size.
    let size = unsafe { libc::getxattr(c_path(path).as_ptr(), name.as_ptr(), value.as_mut_ptr().cast(), value.len()) };
    match (usize::try_from(size), io::Error::last_os_error()) {
        (Ok(size), _) => Ok(Some(value[..size].to_vec())),
        (_, error) if matches!(error.raw_os_error(), Some(libc::ENODATA | libc::ENOTSUP)) => Ok(None),
        (_, error) => Err(error),
    }
}
