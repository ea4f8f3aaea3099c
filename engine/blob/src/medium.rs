//! What a device is made of: a file or block device, or a disk that SPDK drives. Here is what whole devices need: blocking, on any
//! thread, seldom. Data goes through a [`crate::Ring`].

use crate::{BLOCK, Identity, emulated, ioctl};
use daos_common::{Der, Error, Result};
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{Seek, SeekFrom};
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long a lock may stay with an engine that just died: the kernel releases a dead process's rings late.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// An open device. Offsets, lengths and addresses are multiples of a block.
pub(crate) enum Medium {
    File {
        file: File,
        node: Node,
        /// A block device opened with `O_EXCL`. Apart from `file`, so that it can be given up while blob handles are left.
        claim: Mutex<Option<Arc<File>>>,
    },
    Emulated(emulated::Handle),
    #[cfg(feature = "spdk")]
    Spdk(Box<crate::spdk::Disk>),
}

/// What a path leads to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Node {
    Block { device: u64 },
    Regular { device: u64, inode: u64 },
}

impl Node {
    fn of(about: &std::fs::Metadata) -> Node {
        match about.file_type().is_block_device() {
            true => Node::Block { device: about.rdev() },
            false => Node::Regular { device: about.dev(), inode: about.ino() },
        }
    }
}

/// How a medium is opened.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Beside whoever else has it open.
    Read,
    Exclusive,
    /// Exclusive, and a missing file is created.
    Create,
}

/// Whether a path is none, but names a disk for SPDK: a PCI address, or `aio:FILE`.
pub fn is_spdk_address(path: &Path) -> bool {
    let text = path.to_str().unwrap_or_default();
    let is_pci = !text.contains('/') && text.split([':', '.']).count() == 4;
    is_pci || text.starts_with("aio:")
}

impl Medium {
    /// Opens for O_DIRECT; without it where the file system has none (some in-memory ones), which loses speed only.
    ///
    /// # Errors
    /// `NONEXIST`; `NO_PERM`; `BUSY`: a block device that is in use; `NOTSUPPORTED`: a PCI address, and this is built without SPDK; `IO`.
    pub(crate) fn open(path: &Path, access: Access) -> Result<Medium> {
        if emulated::is_emulated(path) {
            return Ok(Medium::Emulated(emulated::Handle::open(path)?));
        }
        if is_spdk_address(path) {
            #[cfg(feature = "spdk")]
            return Ok(Medium::Spdk(Box::new(crate::spdk::Disk::open(&path.to_string_lossy())?)));
            #[cfg(not(feature = "spdk"))]
            return Err(Der::NOTSUPPORTED.err(
                "the kernel has no block device at this address, and this engine was built without SPDK; bind the disk to the \
                 kernel's driver nvme",
            ));
        }
        let options = |flags| {
            let mut options = OpenOptions::new();
            options.read(true).write(access != Access::Read).create(access == Access::Create);
            options.truncate(false).mode(0o600).custom_flags(flags);
            options
        };
        let direct = rustix::fs::OFlags::DIRECT.bits() as i32;
        let file = match options(direct).open(path) {
            Err(error) if error.kind() == std::io::ErrorKind::InvalidInput => options(0).open(path)?,
            other => other?,
        };
        let (node, mut claim) = (Node::of(&file.metadata()?), None);
        if matches!(node, Node::Block { .. }) && access != Access::Read {
            let exclusive = open_exclusively(options(direct | libc::O_EXCL).create(false), path)?;
            if Node::of(&exclusive.metadata()?) != node {
                return Err(Der::BUSY.err("its name went to another disk while it was opened"));
            }
            claim = Some(Arc::new(exclusive));
        }
        Ok(Medium::File { file, node, claim: Mutex::new(claim) })
    }

    /// Whether a path leads to it now; `None` for a drive of SPDK, which keeps its address while it is attached.
    pub(crate) fn is_at(&self, path: &Path) -> Option<bool> {
        match self {
            Medium::File { node, .. } => Some(path.metadata().is_ok_and(|about| Node::of(&about) == *node)),
            Medium::Emulated(handle) => Some(handle.is_at(path)),
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) => (!disk.is_attached()).then_some(false),
        }
    }

    /// Whether discards are worth a try.
    pub(crate) fn can_discard(&self) -> bool {
        match self {
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) => disk.can_discard(),
            _ => self.is_block_device(),
        }
    }

    /// Tells it that a range holds nothing, unless it has been unlocked.
    pub(crate) fn discard(&self, offset: u64, len: u64) -> std::io::Result<()> {
        match self {
            Medium::File { claim, .. } => {
                // Only the descriptor that holds a block device exclusively may discard.
                let claim = claim.lock().unwrap_or_else(PoisonError::into_inner).clone();
                claim.map_or(Ok(()), |file| ioctl::discard(&file, offset, len))
            }
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) if disk.has_lock() => disk.discard(offset, len),
            _ => Ok(()),
        }
    }

    /// The SMART log of its controller.
    pub(crate) fn smart_log(&self) -> std::io::Result<[u8; ioctl::SMART_BYTES]> {
        match self {
            Medium::File { file, .. } => ioctl::smart_log(file),
            Medium::Emulated(_) => Err(std::io::ErrorKind::Unsupported.into()),
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) => disk.smart_log(),
        }
    }

    /// That of a controller that SPDK drives. The kernel has it in sysfs.
    pub(crate) fn identity(&self) -> Option<Identity> {
        match self {
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) => disk.identity().cloned(),
            _ => None,
        }
    }

    /// Waits before a retry; a simulation's time can't pass here.
    pub(crate) fn pause(&self, duration: Duration) {
        if !matches!(self, Medium::Emulated(_)) {
            std::thread::sleep(duration);
        }
    }

    /// The file, if it is one that the kernel knows.
    pub(crate) fn file(&self) -> Option<&File> {
        match self {
            Medium::File { file, .. } => Some(file),
            Medium::Emulated(_) => None,
            #[cfg(feature = "spdk")]
            Medium::Spdk(_) => None,
        }
    }

    /// Whether it is a block device of the kernel.
    pub(crate) fn is_block_device(&self) -> bool {
        matches!(self, Medium::File { node: Node::Block { .. }, .. })
    }

    /// Whether it takes a write with Force Unit Access into its volatile cache all the same, as QEMU's NVMe controller does. SPDK
    /// doesn't send that bit.
    pub(crate) fn ignores_fua(&self) -> bool {
        #[cfg(feature = "spdk")]
        if let Medium::Spdk(disk) = self {
            return disk.has_cache();
        }
        let Some(about) = self.file().filter(|_| self.is_block_device()).and_then(|file| file.metadata().ok()) else {
            return false;
        };
        let disk = format!("/sys/dev/block/{}:{}", rustix::fs::major(about.rdev()), rustix::fs::minor(about.rdev()));
        let is_qemus =
            |file| std::fs::read_to_string(format!("{disk}/{file}")).is_ok_and(|model| model.starts_with("QEMU NVMe"));
        ["device/model", "../device/model"].into_iter().any(is_qemus)
    }

    /// Whether the kernel follows each durable write with a flush: the disk has a volatile cache and lacks FUA, or isn't known.
    pub(crate) fn emulates_fua(&self) -> bool {
        let Medium::File { node: Node::Block { device } | Node::Regular { device, .. }, .. } = *self else {
            return false;
        };
        let disk = format!("/sys/dev/block/{}:{}", rustix::fs::major(device), rustix::fs::minor(device));
        // A partition has the queue of its parent.
        let is_set = |name, value| {
            ["queue", "../queue"].into_iter().any(|queue| {
                std::fs::read_to_string(format!("{disk}/{queue}/{name}")).is_ok_and(|text| text.trim() == value)
            })
        };
        !is_set("write_cache", "write through") && !is_set("fua", "1")
    }

    /// Keeps other engines out.
    ///
    /// # Errors
    /// `BUSY`; `IO`.
    pub(crate) fn lock(&self) -> Result<()> {
        let try_lock = || match self {
            Medium::File { file, .. } => file.try_lock(),
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) if !disk.try_lock() => Err(TryLockError::WouldBlock),
            _ => Ok(()),
        };
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            match try_lock() {
                Ok(()) => return Ok(()),
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(10));
                }
                Err(TryLockError::WouldBlock) => {
                    return Err(Error::new(
                        Der::BUSY,
                        "another engine has it open; stop that engine or use another device",
                    ));
                }
                Err(TryLockError::Error(error)) => return Err(error.into()),
            }
        }
    }

    /// Lets others in again.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn unlock(&self) -> Result<()> {
        #[cfg(feature = "spdk")]
        if let Medium::Spdk(disk) = self {
            disk.unlock();
        }
        let Medium::File { file, claim, .. } = self else { return Ok(()) };
        claim.lock().unwrap_or_else(PoisonError::into_inner).take();
        Ok(file.unlock()?)
    }

    /// Its size.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn bytes(&self) -> Result<u64> {
        match self {
            Medium::File { file, .. } => Ok((&mut &*file).seek(SeekFrom::End(0))?),
            Medium::Emulated(handle) => Ok(handle.disk.bytes()),
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) => disk.bytes(),
        }
    }

    /// Gives a file a size, and allocates every byte so that later writes cannot run out of space; checks that of a disk.
    ///
    /// # Errors
    /// `NOSPACE`; `IO`.
    pub(crate) fn set_bytes(&self, bytes: u64) -> Result<()> {
        self.allocate(0..bytes)
    }

    /// As [`Medium::set_bytes`] to the end of a range. What is before the range stays.
    pub(crate) fn allocate(&self, range: std::ops::Range<u64>) -> Result<()> {
        let bytes = range.end;
        let existing = self.bytes()?;
        let file = match self.file() {
            Some(file) if !self.is_block_device() => file,
            _ if existing < bytes => {
                return Err(Error::new(Der::NOSPACE, format!("the block device has {existing} of {bytes} bytes")));
            }
            _ => return Ok(()),
        };
        file.set_len(bytes)?;
        if range.is_empty() {
            return Ok(());
        }
        match fallocate(file, FallocateFlags::empty(), range.start, bytes - range.start) {
            Ok(()) => Ok(()),
            // A file system that cannot reserve: what is written is allocated.
            Err(rustix::io::Errno::OPNOTSUPP) => {
                let zeros = crate::memory::aligned(1 << 20);
                let mut at = range.start;
                while at < bytes {
                    let part = (bytes - at).min(zeros.len() as u64);
                    self.write(&zeros[..part as usize], at)?;
                    at += part;
                }
                Ok(())
            }
            Err(error) => Err(std::io::Error::from(error).into()),
        }
    }

    /// Reads until the end of the device or the slice; how much.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn read(&self, bytes: &mut [u8], offset: u64) -> Result<usize> {
        #[cfg(feature = "spdk")]
        if let Medium::Spdk(disk) = self {
            return Ok(disk.read(bytes, offset)?);
        }
        if let Medium::Emulated(handle) = self {
            let len = handle.disk.bytes().saturating_sub(offset).min(bytes.len() as u64) as usize;
            if len > 0 {
                handle.ready()?.read(offset, &mut bytes[..len])?;
            }
            return Ok(len);
        }
        let Some(file) = self.file() else { return Ok(0) };
        let mut done = 0;
        while done < bytes.len() {
            match file.read_at(&mut bytes[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(got) => done += got,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                // O_DIRECT refuses to go on from an end of file inside a block.
                Err(error) if error.kind() == std::io::ErrorKind::InvalidInput && done > 0 => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(done)
    }

    /// Writes all bytes; durable after [`Medium::sync`].
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn write(&self, bytes: &[u8], offset: u64) -> Result<()> {
        assert!(offset.is_multiple_of(BLOCK) && (bytes.len() as u64).is_multiple_of(BLOCK), "whole blocks are written");
        match self {
            Medium::File { file, .. } => Ok(file.write_all_at(bytes, offset)?),
            Medium::Emulated(handle) => Ok(handle.ready()?.write(offset, bytes, false)?),
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) => Ok(disk.write(bytes, offset)?),
        }
    }

    /// Makes durable what was written.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn sync(&self) -> Result<()> {
        match self {
            Medium::File { file, .. } => Ok(file.sync_data()?),
            Medium::Emulated(handle) => Ok(handle.ready()?.flush()?),
            #[cfg(feature = "spdk")]
            Medium::Spdk(disk) => Ok(disk.flush()?),
        }
    }
}

/// With `O_EXCL` the kernel refuses a block device that is in use, and keeps others from mounting it afterwards.
fn open_exclusively(options: &OpenOptions, path: &Path) -> Result<File> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match options.open(path) {
            Err(error) if error.raw_os_error() != Some(libc::EBUSY) => return Err(error.into()),
            Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_millis(10)),
            Err(_) => {
                let users = "it is mounted, or in use by swap, LVM, RAID or another engine; `lsblk` shows its users";
                return Err(Der::BUSY.err(users));
            }
            Ok(file) => return Ok(file),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: PCI addresses are told from files; without SPDK they are refused with the remedy.
    #[test]
    fn addresses() {
        for (path, expected) in [
            ("0000:81:00.0", true),
            ("aio:/tmp/x", true),
            ("/dev/nvme0n1", false),
            ("/data/0000:81:00.0", false),
            ("bdev", false),
        ] {
            assert_eq!(is_spdk_address(Path::new(path)), expected, "{path}");
        }
        #[cfg(not(feature = "spdk"))]
        {
            let error = Medium::open(Path::new("0000:81:00.0"), Access::Read).err().unwrap();
            assert!(error.code() == Der::NOTSUPPORTED && error.message().contains("driver nvme"), "{error}");
        }
    }
}
