//! The mapping itself: file, lock, libpmem.

use super::format::{HEADER_BYTES, Layout};
use super::{blocks, pmem};
use crate::media::bytes::damaged;
use crate::media::wal::PAGE_BYTES;
use crate::types::{Durability, Provisioning};
use daos_common::{Der, Error, Result};
use std::cell::Cell;
use std::ffi::{CStr, CString};
use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::ptr::NonNull;

/// The step in which a sparse file gets its blocks: a huge page.
const BACKING_STEP_BYTES: u64 = 2 << 20;

/// What a crash test sees of the arena's use.
#[cfg(test)]
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// Bytes stored.
    Store { off: u64, bytes: Vec<u8> },
    /// A range flushed.
    Flush { off: u64, len: u64 },
    /// The flushes before this are done.
    Drain,
}

/// One file mapped whole, locked while it is.
pub(crate) struct Map {
    base: NonNull<u8>,
    len: u64,
    flush: Flush,
    /// The end of the highest range that [`Map::populate`] has mapped.
    populated: Cell<u64>,
    /// The file is known to have blocks up to here.
    backed: Cell<u64>,
    /// Holds the lock.
    file: File,
}

// SAFETY: it owns its mapping and its file, and neither is bound to a thread.
unsafe impl Send for Map {}

/// Zeroed memory for one arena.
pub struct Allocation(Cell<Option<Map>>);

impl Allocation {
    pub(super) fn new(map: Map) -> Allocation {
        Allocation(Cell::new(Some(map)))
    }

    pub(super) fn take(&self, len: u64) -> Result<Map> {
        self.0
            .take()
            .filter(|map| map.len == len)
            .ok_or_else(|| Der::IO.err(format!("no arena of {len} bytes is allocated")))
    }
}

impl std::fmt::Debug for Allocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Allocation")
    }
}

/// How a range is made to survive power loss.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flush {
    Nothing,
    CacheLines,
    Msync,
}

impl Drop for Map {
    fn drop(&mut self) {
        // SAFETY: `base` and `len` are of a whole mapping, of `pmem_map_file` or `mmap`, and nothing borrows from the map any more.
        unsafe { pmem::pmem_unmap(self.base.as_ptr().cast(), self.len as usize) };
    }
}

impl Map {
    /// That a range is inside.
    #[inline]
    pub(super) fn check(&self, off: u64, len: u64) -> Result<()> {
        match off.checked_add(len) {
            Some(end) if end <= self.len => Ok(()),
            _ => Err(outside(off, len, self.len)),
        }
    }

    /// The address of a checked offset.
    #[inline]
    pub(super) fn at(&self, off: u64) -> *mut u8 {
        debug_assert!(off <= self.len);
        self.base.as_ptr().wrapping_add(off as usize)
    }

    /// How much of the file, from its start, is known to have blocks.
    pub(crate) fn backed_bytes(&self) -> u64 {
        self.backed.get()
    }

    /// Gives the file another length, durably. The mapping keeps its own, and must not be used beyond `used`.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`: the file has `used` bytes then.
    pub(super) fn set_file_bytes(&self, used: u64, len: u64, provisioning: Provisioning) -> Result<()> {
        assert!(used <= len, "an arena doesn't shrink");
        self.file.set_len(len)?;
        // A file system that can't reserve blocks has them written.
        // SAFETY: a valid descriptor.
        let allocate = || unsafe {
            libc::posix_fallocate(self.file.as_raw_fd(), used as libc::off_t, (len - used) as libc::off_t)
        };
        if let status @ 1.. = if provisioning == Provisioning::Thick && used < len { allocate() } else { 0 } {
            self.file.set_len(used)?;
            return Err(Error::from(std::io::Error::from_raw_os_error(status)).at("growing the arena"));
        }
        Ok(self.file.sync_all()?)
    }

    /// Checks that blocks up to `end` would leave the file system its headroom. One that tells no size passes.
    ///
    /// # Errors
    /// `NOSPACE`; `IO`.
    pub(crate) fn check_headroom(&self, end: u64) -> Result<()> {
        let missing =
            end.next_multiple_of(BACKING_STEP_BYTES).min(self.len).saturating_sub(self.file.metadata()?.blocks() * 512);
        if missing > 0 && !blocks::leaves_headroom(&self.file, missing) {
            return Err(file_system_full());
        }
        Ok(())
    }

    /// Gives the file blocks up to `end` at least, so that no access before that can raise SIGBUS.
    ///
    /// # Errors
    /// `NOSPACE`; `IO`.
    pub(crate) fn back(&self, end: u64) -> Result<()> {
        // In steps, because XFS and ZFS want free space for the whole range, even if it has blocks already.
        while self.backed.get() < end.min(self.len) {
            let start = self.backed.get();
            let next = (start + BACKING_STEP_BYTES).min(self.len);
            blocks::unshare(&self.file, start..next);
            match reserve_blocks(&self.file, start, next - start) {
                Ok(()) => self.backed.set(next),
                // No thin file is made on such a file system. This one only looks sparse, as compressed files do.
                Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => self.backed.set(self.len),
                // A thin file gets its blocks in order, so this step has had them since an earlier start.
                Err(_) if self.file.metadata().is_ok_and(|it| it.blocks() * 512 >= next) => self.backed.set(next),
                Err(error) if matches!(error.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT | libc::ENOMEM)) => {
                    return Err(file_system_full());
                }
                Err(error) => return Err(Error::from(error).at("growing the arena")),
            }
        }
        Ok(())
    }

    /// Maps the pages of a large range that is about to be written for the first time: one call costs less than a fault for each. A new
    /// arena fills from its start, so what lies below the last such range is taken to be mapped.
    #[inline]
    pub(super) fn populate(&self, off: u64, len: u64) {
        const MIN_BYTES: u64 = 64 << 10;
        if len < MIN_BYTES || self.check(off, len).is_err() || off + len <= self.populated.get() {
            return;
        }
        self.populated.set(off + len);
        let skipped = off % PAGE_BYTES;
        // SAFETY: the range is inside the mapping, and the advice changes no byte. If it fails, the pages are faulted in as usual.
        unsafe { libc::madvise(self.at(off - skipped).cast(), (len + skipped) as usize, libc::MADV_POPULATE_WRITE) };
    }

    #[inline]
    pub(super) fn flush(&self, off: u64, len: u64) -> Result<()> {
        if self.flush == Flush::Nothing || len == 0 {
            return Ok(());
        }
        self.check(off, len)?;
        let address = self.at(off).cast_const().cast();
        // SAFETY: the range is inside the mapping.
        let status = unsafe {
            match self.flush {
                Flush::Nothing => 0,
                Flush::CacheLines => {
                    pmem::pmem_flush(address, len as usize);
                    0
                }
                Flush::Msync => pmem::pmem_msync(address, len as usize),
            }
        };
        if status != 0 {
            return Err(Error::from(std::io::Error::last_os_error()).at("msync of the arena"));
        }
        Ok(())
    }

    #[inline]
    pub(super) fn drain(&self) {
        if self.flush == Flush::CacheLines {
            // SAFETY: no arguments, no preconditions.
            unsafe { pmem::pmem_drain() };
        }
    }
}

#[cold]
fn outside(off: u64, len: u64, size: u64) -> Error {
    damaged(format!("offset {off} with {len} bytes is outside of the arena of {size} bytes"))
}

fn lock(file: &File, path: &Path) -> Result<()> {
    // SAFETY: a valid descriptor.
    if unsafe { libc::flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) } != 0 {
        return Err(Der::BUSY.err(format!("{} is open elsewhere; stop that engine first", path.display())));
    }
    Ok(())
}

/// Makes a private file of `len` bytes, and maps it.
pub(super) fn create_file(path: &Path, len: u64, durability: Durability, provisioning: Provisioning) -> Result<Map> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(|error| Error::from(error).at(path.display()))?;
    blocks::disable_copy_on_write(&file);
    let first_step = BACKING_STEP_BYTES.min(len);
    let map = lock(&file, path)
        .and_then(|()| match provisioning {
            // Only where the file system can reserve blocks later.
            Provisioning::Thin if reserve_blocks(&file, 0, first_step).is_ok() => {
                file.set_len(len).map_err(|error| Error::from(error).at(path.display()))
            }
            Provisioning::Thin | Provisioning::Thick => allocate(&file, path, len),
        })
        .and_then(|()| map_file(path, file, len, durability))
        .inspect(|map| map.backed.set(map.backed.get().max(first_step)));
    if map.is_err() {
        let _ = std::fs::remove_file(path);
    }
    map
}

fn file_system_full() -> Error {
    Der::NOSPACE
        .err("the file system of the memory tier is full, so the pool can't grow to its size; free space in it, or delete data")
}

/// Unlike `posix_fallocate`, this never writes to the file, which may be in use.
fn reserve_blocks(file: &File, offset: u64, len: u64) -> std::io::Result<()> {
    // SAFETY: a valid descriptor.
    while unsafe { libc::fallocate(file.as_raw_fd(), 0, offset as libc::off_t, len as libc::off_t) } != 0 {
        let error = std::io::Error::last_os_error();
        if error.kind() != std::io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    Ok(())
}

fn allocate(file: &File, path: &Path, len: u64) -> Result<()> {
    let size = libc::off_t::try_from(len).map_err(|_| Der::INVAL.err("the arena's size exceeds the largest file"))?;
    // SAFETY: a valid descriptor.
    let status = unsafe { libc::posix_fallocate(file.as_raw_fd(), 0, size) };
    match status {
        0 => Ok(()),
        libc::ENOSPC | libc::EFBIG => {
            Err(Der::NOSPACE
                .err(format!("{}: the file system has no room for an arena of {len} bytes", path.display())))
        }
        _ => Err(Error::from(std::io::Error::from_raw_os_error(status)).at(path.display())),
    }
}

/// Opens and locks a store's file, and reads its header; nothing of it is mapped before it is known to be one.
pub(super) fn lock_and_read_header(path: &Path) -> Result<(File, Layout)> {
    let place = || path.display();
    let mut file =
        OpenOptions::new().read(true).write(true).open(path).map_err(|error| Error::from(error).at(place()))?;
    lock(&file, path)?;
    let metadata = file.metadata().map_err(|error| Error::from(error).at(place()))?;
    if !metadata.is_file() {
        return Err(Der::DF_INVAL.err("not a regular file").at(place()));
    }
    let mut header = Vec::with_capacity(HEADER_BYTES);
    (&mut file).take(HEADER_BYTES as u64).read_to_end(&mut header).map_err(|error| Error::from(error).at(place()))?;
    let layout = Layout::decode(&header).map_err(|error| error.at(place()))?;
    layout.check_file(&header, metadata.len()).map_err(|error| error.at(place()))?;
    Ok((file, layout))
}

/// Maps places (offset, bytes) of a file one behind the other, `len` bytes in all, and makes them zeros. The kernel keeps in
/// memory what is used, and may write the rest to its place.
pub(super) fn map_places(file: File, places: &[(u64, u64)], len: u64) -> Result<Map> {
    let failed = |what: &str| Error::from(std::io::Error::last_os_error()).at(format!("memory on a device: {what}"));
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: a new mapping at an address that the kernel chooses; it only reserves the addresses.
    let address = unsafe { libc::mmap(std::ptr::null_mut(), len as usize, libc::PROT_NONE, flags, -1, 0) };
    let base = NonNull::new(address.cast::<u8>()).filter(|_| address != libc::MAP_FAILED);
    let base = base.ok_or_else(|| failed("reserving addresses"))?;
    // Whatever goes wrong from here on, dropping the map gives the addresses back.
    let map = Map { base, len, flush: Flush::Nothing, populated: Cell::new(0), backed: Cell::new(len), file };
    let mut at = 0;
    for &(offset, bytes) in places {
        let part = bytes.min(len - at);
        let Ok(offset) = libc::off_t::try_from(offset) else { return Err(damaged("a place on a device")) };
        let how = libc::FALLOC_FL_ZERO_RANGE | libc::FALLOC_FL_KEEP_SIZE;
        // SAFETY: a valid descriptor.
        let is_zero = unsafe { libc::fallocate(map.file.as_raw_fd(), how, offset, part as libc::off_t) } == 0;
        let (protection, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_SHARED | libc::MAP_FIXED);
        let (to, fd) = (map.at(at).cast(), map.file.as_raw_fd());
        // SAFETY: the range lies inside of the addresses that were reserved above, and nobody has a reference into it.
        if part > 0 && unsafe { libc::mmap(to, part as usize, protection, flags, fd, offset) } == libc::MAP_FAILED {
            return Err(failed("mapping"));
        }
        if !is_zero {
            // SAFETY: mapped just now for writing, and nobody else has it.
            unsafe { std::ptr::write_bytes(map.at(at), 0, part as usize) };
        }
        at += part;
    }
    if at < len {
        return Err(Der::NOSPACE.err(format!("an arena of {len} bytes does not fit into {at} on a device")));
    }
    // What is needed next can't be guessed from addresses. SAFETY: the whole mapping.
    unsafe { libc::madvise(address, len as usize, libc::MADV_RANDOM) };
    Ok(map)
}

/// Maps a locked file of exactly `len` bytes so that what is stored stays in this process.
fn map_scratch(path: &Path, file: File, len: u64) -> Result<Map> {
    let flags = libc::MAP_PRIVATE | libc::MAP_NORESERVE;
    // SAFETY: a new mapping of a valid descriptor, at an address that the kernel chooses.
    let address = unsafe {
        libc::mmap(std::ptr::null_mut(), len as usize, libc::PROT_READ | libc::PROT_WRITE, flags, file.as_raw_fd(), 0)
    };
    match NonNull::new(address.cast::<u8>()).filter(|_| address != libc::MAP_FAILED) {
        Some(base) => {
            Ok(Map { base, len, flush: Flush::Nothing, populated: Cell::new(0), backed: Cell::new(len), file })
        }
        None => Err(Error::from(std::io::Error::last_os_error()).at(path.display())),
    }
}

/// Maps a locked file of exactly `len` bytes.
pub(super) fn map_file(path: &Path, file: File, len: u64, durability: Durability) -> Result<Map> {
    if durability == Durability::Scratch {
        return map_scratch(path, file, len);
    }
    let is_sparse = file.metadata().map_err(|error| Error::from(error).at(path.display()))?.blocks() * 512 < len;
    let backed = Cell::new(if is_sparse { 0 } else { len });
    blocks::unshare(&file, 0..backed.get());
    let name = CString::new(path.as_os_str().as_bytes()).map_err(|_| Der::INVAL.err("a NUL in the store's path"))?;
    let mut mapped_len = 0usize;
    let mut is_pmem = 0;
    // SAFETY: `name` is NUL-terminated and the out-pointers are valid.
    let address = unsafe { pmem::pmem_map_file(name.as_ptr(), 0, 0, 0, &mut mapped_len, &mut is_pmem) };
    let Some(base) = NonNull::new(address.cast::<u8>()) else {
        // SAFETY: libpmem returns a NUL-terminated text of this thread.
        let reason = unsafe { CStr::from_ptr(pmem::pmem_errormsg()) }.to_string_lossy().into_owned();
        return Err(Der::IO.err(format!("cannot map {}: {reason}", path.display())));
    };
    let flush = match (durability, is_pmem) {
        (Durability::Process | Durability::Scratch, _) => Flush::Nothing,
        (Durability::Power, 0) => Flush::Msync,
        (Durability::Power, _) => Flush::CacheLines,
    };
    let map = Map { base, len: mapped_len as u64, flush, populated: Cell::new(0), backed, file };
    if map.len != len {
        return Err(Der::DF_INVAL.err(format!("{} is {} bytes, not {len}", path.display(), map.len)));
    }
    Ok(map)
}
