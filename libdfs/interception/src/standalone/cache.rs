//! The pages of mapped files: one copy for the whole session, in its file in memory, which programs map in the file's place.
//!
//! A range is read when it is mapped. Once a mapping can store into a file's pages, they get a *twin* with what the container is known
//! to hold; the bytes that differ from it are written back, so that other clients' changes to the rest stay. That happens before a
//! read of them, and on `fsync`, `msync`, `munmap`, `close`, `exec` and exit. Writes and truncations go to the container, the pages and
//! the twin alike.
//!
//! Each mapping holds a shared lock on one byte of the session's file, which the kernel drops with the mapping's last part in any
//! process. That tells when the pages can be freed.
//!
//! Cost: memory for all data of the mapped range, twice if it is shared and writable; comparing both for each write-back.

use super::open_file::OpenFile;
use super::session::{self, CACHES, Cache, CacheGuard, REGION_BYTES};
use crate::hook::raw;
use crate::report;
use crate::transfer::Transfer;
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::{io, size};
use std::ops::Range;
use std::sync::atomic::Ordering::SeqCst;

/// No byte from here on can be mapped: the second half of a region is the twin.
const END_MAX: u64 = REGION_BYTES / 2;
const PAGE: usize = 4096;
/// Bytes that are read or compared at a time.
const STEP_BYTES: u64 = 1 << 20;
/// Changed bytes with fewer unchanged ones between them than this are written as one piece.
const GAP_MIN_BYTES: usize = 64;

/// The cache of a file, while the session's caches are locked.
pub struct Pages {
    index: usize,
    cache: &'static Cache,
    _guard: CacheGuard,
}

/// The caches that are in use.
fn all() -> impl Iterator<Item = (usize, &'static Cache)> {
    let tables = session::tables();
    tables
        .caches
        .iter()
        .take(tables.caches_used.load(SeqCst) as usize)
        .enumerate()
        .filter(|(_, cache)| cache.is_used.load(SeqCst))
}

fn find(file: ObjectId) -> Option<(usize, &'static Cache)> {
    all().find(|(_, cache)| cache.file.oid() == file)
}

/// Whether a file has a cache.
pub fn exists(file: ObjectId) -> bool {
    find(file).is_some()
}

/// Whether a file is mapped; its cache is then told that it may have no name.
pub fn keep(file: ObjectId) -> bool {
    find(file)
        .inspect(|(_, cache)| cache.file.may_be_orphan.store(true, SeqCst))
        .is_some_and(|(index, _)| is_mapped(index))
}

/// Whether the file of a cache may have no name.
pub fn may_be_orphan(index: usize) -> bool {
    session::tables().caches[index].file.may_be_orphan.load(SeqCst)
}

/// Writes back what was stored in the mappings of a file.
///
/// # Errors
/// What writing gives.
pub fn write_back_file(file: &OpenFile) -> Result<()> {
    write_back_range(file, 0..END_MAX)
}

/// As [`write_back_file`], of a range.
///
/// # Errors
/// What writing gives.
pub fn write_back_range(file: &OpenFile, range: Range<u64>) -> Result<()> {
    Pages::of(file.node.oid).map_or(Ok(()), |pages| pages.write_back(&mut Source::Open(file), range))
}

/// Has `change` change a file in the container, and `follow` do the same to its pages if it has some.
///
/// # Errors
/// What they say.
pub fn changing<T>(
    file: &OpenFile,
    change: impl FnOnce() -> Result<T>,
    follow: impl FnOnce(&Pages, &T) -> Result<()>,
) -> Result<T> {
    let before = Pages::of(file.node.oid);
    let done = change()?;
    // A cache that was made meanwhile may have been read too early.
    before.or_else(|| Pages::of(file.node.oid)).map_or(Ok(()), |pages| follow(&pages, &done)).map(|()| done)
}

/// Writes back and frees the caches that nobody maps; those of their files that may be orphans.
pub fn free_unmapped() -> Vec<ObjectId> {
    let unmapped: Vec<usize> = all().map(|(index, _)| index).filter(|index| !is_mapped(*index)).collect();
    unmapped.into_iter().filter_map(|index| Pages::at(index)?.free_if_unmapped()).collect()
}

fn is_mapped(index: usize) -> bool {
    let Some(session) = session::get() else { return false };
    lock_byte(session.fd, index, libc::F_OFD_GETLK, libc::F_WRLCK) != Ok(libc::F_UNLCK)
}

/// A command of `fcntl` about the lock of a cache; the type of lock that it answers with.
fn lock_byte(fd: i32, index: usize, command: i32, kind: i32) -> Result<i32> {
    let mut lock = libc::flock { l_type: kind as i16, l_whence: 0, l_start: index as i64, l_len: 1, l_pid: 0 };
    // SAFETY: the structure is live.
    raw::checked(unsafe {
        raw::call(libc::SYS_fcntl, [fd as u64, command as u64, raw::address(&raw mut lock), 0, 0, 0])
    })?;
    Ok(lock.l_type.into())
}

/// The file of a cache, which is opened only if something has to be written.
#[expect(clippy::large_enum_variant, reason = "there is one for a call, on the stack")]
pub enum Source<'a> {
    /// The caller has it.
    Open(&'a OpenFile),
    /// From the cache's description, once it is.
    Described(Option<OpenFile>),
}

impl Pages {
    /// The cache of a file, if it has one.
    fn of(file: ObjectId) -> Option<Pages> {
        find(file)?;
        let guard = CacheGuard::take();
        find(file).map(|(index, cache)| Pages { index, cache, _guard: guard })
    }

    /// A cache by its number, if it is in use.
    pub fn at(index: usize) -> Option<Pages> {
        let pages = Pages { index, _guard: CacheGuard::take(), cache: &session::tables().caches[index] };
        pages.cache.is_used.load(SeqCst).then_some(pages)
    }

    /// The cache of a file, made if it has none.
    ///
    /// # Errors
    /// ENOMEM: there are too many.
    pub fn make(file: &OpenFile) -> Result<Pages> {
        let (tables, guard) = (session::tables(), CacheGuard::take());
        if let Some((index, cache)) = find(file.node.oid) {
            return Ok(Pages { index, cache, _guard: guard });
        }
        let Some((index, cache)) = tables.caches.iter().enumerate().find(|(_, cache)| !cache.is_used.load(SeqCst))
        else {
            return report::refuse(libc::ENOMEM, &format!("mapping more than {CACHES} files in one process tree"));
        };
        tables.cache_files[index].store(&file.describe());
        cache.file.set(file.node.oid, false);
        cache.is_writable.store(false, SeqCst);
        cache.loaded.iter().chain([&cache.end]).for_each(|word| word.store(0, SeqCst));
        cache.is_used.store(true, SeqCst);
        tables.caches_used.fetch_max(index as u32 + 1, SeqCst);
        Ok(Pages { index, cache, _guard: guard })
    }

    /// Its number.
    pub fn index(&self) -> usize {
        self.index
    }

    /// A descriptor to map the pages by, with its lock, and where the file's first byte is in it.
    ///
    /// # Errors
    /// EMFILE.
    pub fn open(&self, is_writable: bool) -> Result<(i32, u64)> {
        if is_writable && !self.cache.is_writable.load(SeqCst) {
            self.each_stored(0..END_MAX, |offset, bytes| store(self.twin() + offset, bytes))?;
            self.cache.is_writable.store(true, SeqCst);
        }
        let (path, access) =
            (format!("/proc/self/fd/{}\0", session_fd()), if is_writable { libc::O_RDWR } else { libc::O_RDONLY });
        // SAFETY: a C string.
        let fd = raw::checked(unsafe {
            raw::call(libc::SYS_open, [raw::address(path.as_ptr()), (access | libc::O_CLOEXEC) as u64, 0, 0, 0, 0])
        })? as i32;
        lock_byte(fd, self.index, libc::F_OFD_SETLK, libc::F_RDLCK).inspect_err(|_| _ = raw::close(fd))?;
        Ok((fd, self.start()))
    }

    /// Makes a range hold what the file does now.
    ///
    /// # Errors
    /// ENOMEM: it is too large; what reading gives.
    pub fn load(&self, source: &mut Source<'_>, range: Range<u64>) -> Result<()> {
        if range.end > END_MAX {
            return report::refuse(libc::ENOMEM, "mapping a file beyond its first 2 TiB");
        }
        self.write_back(source, range.clone())?;
        let file = self.file(source)?;
        let (dfs, loaded) = (&file.connection.dfs, self.cache.loaded.each_ref().map(|word| word.load(SeqCst)));
        let told = file.node.file()?.stat(dfs.tx)?;
        if loaded[0] <= range.start && range.end <= loaded[1] && told.max_epoch == loaded[2] && told.size > 0 {
            return Ok(());
        } else if told.stored.min(range.end - range.start) > memory_bytes() / 4 {
            return report::refuse(libc::ENOMEM, "mapping more data than a quarter of this machine's memory");
        }
        self.cache.end.fetch_max(range.end, SeqCst);
        let mut offset = range.start;
        while offset < range.end {
            let mut new = vec![0; STEP_BYTES.min(range.end - offset) as usize];
            let read = io::read_at(dfs, &file.node, offset, &mut new)?;
            self.take_changes(offset, &new)?;
            offset += new.len() as u64;
            if read < new.len() {
                self.zeroed(offset..range.end)?;
                break;
            } else if new.iter().all(|byte| *byte == 0) {
                let next = size::seek(dfs, &file.node, offset, libc::SEEK_DATA).unwrap_or(offset).min(range.end);
                self.zeroed(offset..next)?;
                offset = next;
            }
        }
        self.cache
            .loaded
            .iter()
            .zip([range.start, range.end, told.max_epoch])
            .for_each(|(word, value)| word.store(value, SeqCst));
        Ok(())
    }

    /// Puts in the bytes in which the file differs from what it was known to hold; others may have been stored to just now.
    fn take_changes(&self, offset: u64, new: &[u8]) -> Result<()> {
        let is_writable = self.cache.is_writable.load(SeqCst);
        let old = fetch(if is_writable { self.twin() } else { self.start() } + offset, new.len())?;
        let gap_min = if is_writable && is_mapped(self.index) { 1 } else { PAGE };
        let changed = differences(new, &old, gap_min);
        store_parts(self.start() + offset, new, &changed)?;
        if is_writable { store_parts(self.twin() + offset, new, &changed) } else { Ok(()) }
    }

    /// Writes what was stored in a range to the file, up to its end: a mapping doesn't lengthen a file.
    ///
    /// # Errors
    /// What writing gives.
    pub fn write_back(&self, source: &mut Source<'_>, range: Range<u64>) -> Result<()> {
        if !self.cache.is_writable.load(SeqCst) {
            return Ok(());
        }
        let mut size = None;
        self.each_stored(range, |offset, bytes| {
            for part in differences(bytes, &fetch(self.twin() + offset, bytes.len())?, GAP_MIN_BYTES) {
                let file = self.file(source)?;
                let size = *size.insert(size.map_or_else(|| size::of(&file.connection.dfs, &file.node), Ok)?);
                let (start, end) = (offset + part.start as u64, offset + part.end as u64);
                if start < size {
                    let within = &bytes[part.start..][..(end.min(size) - start) as usize];
                    io::write_at(&file.connection.dfs, &file.node, start, within)?;
                    store(self.twin() + start, within)?;
                }
                self.zeroed(start.max(size)..end)?;
            }
            Ok(())
        })
    }

    /// Follows a write to the file.
    ///
    /// # Errors
    /// ENOMEM.
    pub fn written(&self, mut offset: u64, transfer: &Transfer) -> Result<()> {
        for buffer in &transfer.buffers {
            let length = self.cache.end.load(SeqCst).saturating_sub(offset).min(buffer.iov_len as u64);
            // SAFETY: a part of the program's buffer, which was just written from.
            let bytes = unsafe { std::slice::from_raw_parts(buffer.iov_base.cast(), length as usize) }.to_vec();
            store(self.start() + offset, &bytes)?;
            if self.cache.is_writable.load(SeqCst) {
                store(self.twin() + offset, &bytes)?;
            }
            offset += buffer.iov_len as u64;
        }
        Ok(())
    }

    /// Follows the truncation or punching of a range.
    ///
    /// # Errors
    /// What the kernel says.
    pub fn zeroed(&self, range: Range<u64>) -> Result<()> {
        const PUNCH: u64 = (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE) as u64;
        let length = range.end.min(END_MAX).saturating_sub(range.start);
        for start in [self.start(), self.twin()].into_iter().filter(|_| length > 0) {
            // SAFETY: it takes numbers only.
            raw::checked(unsafe {
                raw::call(libc::SYS_fallocate, [session_fd() as u64, PUNCH, start + range.start, length, 0, 0])
            })?;
        }
        Ok(())
    }

    /// If nobody maps the pages, writes them back and frees them; their file, if that may be an orphan.
    pub fn free_if_unmapped(self) -> Option<ObjectId> {
        if is_mapped(self.index) {
            return None;
        }
        if let Err(Errno(errno)) = self.write_back(&mut Source::Described(None), 0..END_MAX) {
            report::say_once(format!(
                "what was stored in a mapping is lost: {}",
                std::io::Error::from_raw_os_error(errno)
            ));
        }
        self.zeroed(0..END_MAX).ok()?;
        self.cache.is_used.store(false, SeqCst);
        self.cache.file.may_be_orphan.load(SeqCst).then(|| self.cache.file.oid())
    }

    /// Calls `visit` with the offset and the bytes of those parts of a range that have pages.
    fn each_stored(&self, range: Range<u64>, mut visit: impl FnMut(u64, &[u8]) -> Result<()>) -> Result<()> {
        let (mut offset, end) = (range.start, range.end.min(self.cache.end.load(SeqCst).next_multiple_of(PAGE as u64)));
        let seek = |offset: u64, whence| {
            raw::checked(raw::seek(session_fd(), (self.start() + offset) as i64, whence)).map(|at| at - self.start())
        };
        while offset < end {
            offset = seek(offset, libc::SEEK_DATA).unwrap_or(end);
            let part_end = end.min(offset.saturating_add(STEP_BYTES));
            if offset < part_end {
                visit(offset, &fetch(self.start() + offset, (part_end - offset) as usize)?)?;
            }
            offset = part_end;
        }
        Ok(())
    }

    fn file<'a>(&self, source: &'a mut Source<'_>) -> Result<&'a OpenFile> {
        match source {
            Source::Open(file) => Ok(file),
            Source::Described(Some(file)) => Ok(file),
            Source::Described(none) => {
                Ok(none.insert(OpenFile::from_description(&session::tables().cache_files[self.index].load())?))
            }
        }
    }

    fn start(&self) -> u64 {
        (self.index as u64 + 1) * REGION_BYTES
    }

    fn twin(&self) -> u64 {
        self.start() + END_MAX
    }
}

fn session_fd() -> i32 {
    session::get().map_or(-1, |session| session.fd)
}

fn memory_bytes() -> u64 {
    // SAFETY: it takes a number.
    unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) }.unsigned_abs() * PAGE as u64
}

/// The ranges in which two texts of one length differ; those less than `gap_min` apart are one.
fn differences(one: &[u8], other: &[u8], gap_min: usize) -> Vec<Range<usize>> {
    const BLOCK: usize = 64;
    let mut found: Vec<Range<usize>> = Vec::new();
    let mut add = |range: Range<usize>| match found.last_mut() {
        Some(last) if range.start - last.end < gap_min => last.end = range.end,
        _ => found.push(range),
    };
    let pages =
        one.chunks(PAGE).zip(other.chunks(PAGE)).zip((0..).step_by(PAGE)).filter(|((one, other), _)| one != other);
    for ((one, other), start) in
        pages.flat_map(|((one, other), start)| one.chunks(BLOCK).zip(other.chunks(BLOCK)).zip((start..).step_by(BLOCK)))
    {
        let mut different = (0..one.len()).filter(|at| one[*at] != other[*at]).map(|at| start + at);
        match gap_min {
            _ if one == other => {}
            BLOCK.. => {
                different.next().into_iter().for_each(|first| add(first..different.next_back().unwrap_or(first) + 1))
            }
            _ => different.for_each(|at| add(at..at + 1)),
        }
    }
    found
}

/// Reads from the session's file; holes stay holes.
fn fetch(offset: u64, length: usize) -> Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    // SAFETY: the buffer has the length given.
    let read = unsafe {
        raw::call(
            libc::SYS_pread64,
            [session_fd() as u64, raw::address(bytes.as_mut_ptr()), length as u64, offset, 0, 0],
        )
    };
    if raw::checked(read)? == length as u64 { Ok(bytes) } else { Errno::err(libc::EIO) }
}

fn store(offset: u64, bytes: &[u8]) -> Result<()> {
    store_parts(offset, bytes, std::slice::from_ref(&(0..bytes.len())))
}

/// Writes parts of some bytes to the session's file. By a mapping, since `ulimit -f` would forbid a write at such offsets.
fn store_parts(offset: u64, bytes: &[u8], parts: &[Range<usize>]) -> Result<()> {
    if parts.iter().all(Range::is_empty) {
        return Ok(());
    }
    let before = offset % PAGE as u64;
    let (length, access) = (before + bytes.len() as u64, (libc::PROT_READ | libc::PROT_WRITE) as u64);
    // SAFETY: a new mapping, written within its length and unmapped again.
    unsafe {
        let window = raw::checked(raw::call(
            libc::SYS_mmap,
            [0, length, access, libc::MAP_SHARED as u64, session_fd() as u64, offset - before],
        ))?;
        for part in parts {
            std::ptr::copy_nonoverlapping(
                bytes[part.clone()].as_ptr(),
                raw::pointer(window + before + part.start as u64),
                part.len(),
            );
        }
        raw::numbers(libc::SYS_munmap, window, length, 0);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the differences cover every byte that differs, begin and end with one, and have no gap in them that is too long.
    #[test]
    fn differences_are_exact() {
        let old = vec![0u8; 3 * PAGE + 100];
        for step in [1, 2, 63, 64, 65, 66, 200, 4097] {
            let new: Vec<u8> = (0..old.len()).map(|at| u8::from(at % step == step / 2)).collect();
            for gap_min in [1, GAP_MIN_BYTES, PAGE] {
                let mut patched = old.clone();
                for part in differences(&new, &old, gap_min) {
                    assert!(new[part.start] == 1 && new[part.end - 1] == 1, "{step} {gap_min} {part:?}");
                    assert!(
                        new[part.clone()].split(|byte| *byte == 1).all(|gap| gap.len() < gap_min),
                        "{step} {gap_min}"
                    );
                    patched[part.clone()].copy_from_slice(&new[part]);
                }
                assert_eq!(patched, new, "{step} {gap_min}");
            }
        }
    }
}
