//! Reading, writing and the size of open files.

use super::{Outcome, at_work};
use crate::gate::Frame;
use crate::open_file::OpenFile;
use crate::{process, raw};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::io;
use std::sync::Arc;

/// Most buffers of one call (`UIO_MAXIOV`).
const BUFFERS_MAX: usize = 1024;
/// What a copy between files holds in its first step, since most files are small, and in later ones.
const COPY_BYTES: (usize, usize) = (64 << 10, 4 << 20);

/// Calls about one open file.
pub fn one(frame: &mut Frame, fd: i32, file: &Arc<OpenFile>) -> Result<Outcome> {
    let number = frame.number as i64;
    let [_, second, third, fourth, _, sixth] = frame.arguments;
    let done = |bytes: usize| Ok(Outcome::Done(bytes as i64));
    match number {
        // SAFETY: the caller's buffer, as the call describes it.
        libc::SYS_read | libc::SYS_write => unsafe {
            sequential(fd, file, number == libc::SYS_write, &[buffer(second, third)])
        },
        libc::SYS_readv | libc::SYS_writev => {
            // SAFETY: as above.
            unsafe { sequential(fd, file, number == libc::SYS_writev, buffers(second, third)?) }
        }
        // SAFETY: as above.
        libc::SYS_pread64 => done(unsafe { file.read(&[buffer(second, third)], offset(fourth)?) }?),
        // SAFETY: as above.
        libc::SYS_pwrite64 => done(unsafe { write_at(fd, file, &[buffer(second, third)], offset(fourth)?) }?),
        libc::SYS_preadv | libc::SYS_preadv2 | libc::SYS_pwritev | libc::SYS_pwritev2 => {
            let writes = number == libc::SYS_pwritev || number == libc::SYS_pwritev2;
            let flagged = number == libc::SYS_preadv2 || number == libc::SYS_pwritev2;
            // What the flags ask for (priority, durability, no waiting) is so or makes no difference; but not RWF_APPEND.
            if flagged && sixth & 0x10 != 0 {
                return Errno::err(libc::EOPNOTSUPP);
            }
            // SAFETY: as above.
            unsafe {
                let buffers = buffers(second, third)?;
                match writes {
                    _ if flagged && fourth == u64::MAX => sequential(fd, file, writes, buffers),
                    true => done(write_at(fd, file, buffers, offset(fourth)?)?),
                    false => done(file.read(buffers, offset(fourth)?)?),
                }
            }
        }
        libc::SYS_lseek => seek(fd, file, second as i64, third as i32),
        libc::SYS_ftruncate => {
            check_writable(file)?;
            resize(file, second)
        }
        libc::SYS_fallocate => {
            check_writable(file)?;
            allocate(file, second as i32, offset(third)?, offset(fourth)?)
        }
        // What was written is safe when the call returns.
        libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_fadvise64 | libc::SYS_readahead => done(0),
        // Locks would hold in this process and its children only.
        _ => Errno::err(libc::ENOTSUP),
    }
}

fn buffer(address: u64, bytes: u64) -> libc::iovec {
    libc::iovec { iov_base: std::ptr::with_exposed_provenance_mut(address as usize), iov_len: bytes as usize }
}

/// # Safety
/// `address` is that of `count` buffers.
unsafe fn buffers<'a>(address: u64, count: u64) -> Result<&'a [libc::iovec]> {
    let count = count as usize;
    if count > BUFFERS_MAX {
        return Errno::err(libc::EINVAL);
    }
    if count == 0 {
        return Ok(&[]);
    }
    // SAFETY: the caller's promise.
    Ok(unsafe { std::slice::from_raw_parts(std::ptr::with_exposed_provenance(address as usize), count) })
}

fn offset(argument: u64) -> Result<u64> {
    if argument > i64::MAX as u64 { Errno::err(libc::EINVAL) } else { Ok(argument) }
}

fn appends(fd: i32) -> bool {
    raw::fcntl(fd, libc::F_GETFL, 0) & i64::from(libc::O_APPEND) != 0
}

/// Reads or writes at the file's offset and moves it.
///
/// # Safety
/// The buffers are valid.
unsafe fn sequential(fd: i32, file: &OpenFile, writes: bool, buffers: &[libc::iovec]) -> Result<Outcome> {
    let _held = file.hold_offset();
    let here = || raw::seek(fd, 0, libc::SEEK_CUR).max(0) as u64;
    // SAFETY: the caller's promise.
    let (start, bytes) = unsafe {
        match writes {
            true if appends(fd) => file.append(buffers)?,
            true => (here(), file.write(buffers, here())?),
            false => (here(), file.read(buffers, here())?),
        }
    };
    raw::seek(fd, (start + bytes as u64) as i64, libc::SEEK_SET);
    Ok(Outcome::Done(bytes as i64))
}

/// Writes at an offset; at the end if the file is open for appending, as Linux does.
///
/// # Safety
/// The buffers are valid.
unsafe fn write_at(fd: i32, file: &OpenFile, buffers: &[libc::iovec], offset: u64) -> Result<usize> {
    // SAFETY: the caller's promise.
    unsafe { if appends(fd) { file.append(buffers).map(|(_, bytes)| bytes) } else { file.write(buffers, offset) } }
}

fn seek(fd: i32, file: &OpenFile, offset: i64, whence: i32) -> Result<Outcome> {
    let to = match whence {
        libc::SEEK_END if file.is_directory() => i64::MAX,
        libc::SEEK_END => (file.size()? as i64).checked_add(offset).ok_or(Errno(libc::EOVERFLOW))?,
        libc::SEEK_DATA | libc::SEEK_HOLE => {
            let offset = u64::try_from(offset).map_err(|_| Errno(libc::ENXIO))?;
            file.next(offset, whence)? as i64
        }
        _ => return Ok(Outcome::Pass),
    };
    if to < 0 { Errno::err(libc::EINVAL) } else { Ok(Outcome::Done(raw::seek(fd, to, libc::SEEK_SET))) }
}

fn check_writable(file: &OpenFile) -> Result<()> {
    if file.flags & libc::O_ACCMODE == libc::O_RDONLY { Errno::err(libc::EINVAL) } else { Ok(()) }
}

/// Cuts or lengthens a file.
pub fn resize(file: &OpenFile, size: u64) -> Result<Outcome> {
    let size = offset(size)?;
    let (connection, node) = file.open_node()?;
    connection.dfs.check_writable()?;
    node.file()?.set_size(daos_sys::DAOS_TX_NONE, size)?;
    Ok(Outcome::Done(0))
}

/// Lengthens, or makes a hole; space is taken when it is written.
fn allocate(file: &OpenFile, mode: i32, offset: u64, bytes: u64) -> Result<Outcome> {
    let end = offset.checked_add(bytes).filter(|_| bytes > 0).ok_or(Errno(libc::EINVAL))?;
    let size = file.size()?;
    match mode {
        0 if end > size => resize(file, end),
        0 | libc::FALLOC_FL_KEEP_SIZE => Ok(Outcome::Done(0)),
        _ if mode == libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE => {
            if offset < size {
                let (connection, node) = file.open_node()?;
                io::punch(&connection.dfs, &node, offset, bytes)?;
                // A hole up to the end has cut the file.
                if end >= size {
                    return resize(file, size);
                }
            }
            Ok(Outcome::Done(0))
        }
        _ => Errno::err(libc::EOPNOTSUPP),
    }
}

/// One side of a copy.
enum End {
    Ours(Arc<OpenFile>),
    Kernels,
}

/// `sendfile` and `copy_file_range` with a file of ours on one side or both. `splice`, and a side that may have to wait for
/// somebody, are refused in the way that makes programs read and write instead.
pub fn between(frame: &mut Frame) -> Outcome {
    let [first, second, third, fourth, fifth, _] = frame.arguments;
    let (from, from_offset, to, to_offset, bytes) = match frame.number as i64 {
        libc::SYS_sendfile => (second, third, first, 0, fourth),
        _ => (first, second, third, fourth, fifth),
    };
    let (from, to) = (from as i32, to as i32);
    if !process::is_ours(from) && !process::is_ours(to) {
        return Outcome::Pass;
    }
    let splice = frame.number as i64 == libc::SYS_splice;
    at_work(frame, |_| {
        let side = |fd: i32| match process::file(fd) {
            Some(file) => Ok(End::Ours(file)),
            None if !splice && is_regular(fd) => Ok(End::Kernels),
            None => Errno::err(libc::EINVAL),
        };
        let (source, sink) = (side(from)?, side(to)?);
        // SAFETY: the caller's offsets, or 0 for those of the files.
        let done = unsafe { copy((&source, from, from_offset), (&sink, to, to_offset), bytes as usize) }?;
        Ok(Outcome::Done(done as i64))
    })
}

fn is_regular(fd: i32) -> bool {
    // SAFETY: a structure of numbers, filled by the call.
    let mut stat: libc::stat = unsafe { std::mem::zeroed() };
    // SAFETY: the structure is live.
    let rc = unsafe { raw::call(libc::SYS_fstat, [fd as u64, (&raw mut stat).addr() as u64, 0, 0, 0, 0]) };
    rc == 0 && stat.st_mode & libc::S_IFMT == libc::S_IFREG
}

/// # Safety
/// The offsets are addresses of an `off_t`, or 0.
unsafe fn copy(source: (&End, i32, u64), sink: (&End, i32, u64), bytes: usize) -> Result<usize> {
    let (mut part, mut done) = (Vec::new(), 0);
    while done < bytes {
        part.resize((bytes - done).min(if done == 0 { COPY_BYTES.0 } else { COPY_BYTES.1 - done % COPY_BYTES.1 }), 0);
        // SAFETY: the caller's promise; the buffers are live.
        let read = unsafe { transfer(source, &mut part, false) };
        let read = match read {
            Err(error) if done == 0 => return Err(error),
            Err(_) | Ok(0) => break,
            Ok(read) => read,
        };
        // SAFETY: as above.
        let written = unsafe { transfer(sink, &mut part[..read], true) }?;
        done += written;
        if written < part.len() {
            break;
        }
    }
    Ok(done)
}

/// # Safety
/// As [`copy`].
unsafe fn transfer((end, fd, offset_at): (&End, i32, u64), part: &mut [u8], writes: bool) -> Result<usize> {
    let place: *mut i64 = std::ptr::with_exposed_provenance_mut(offset_at as usize);
    // SAFETY: the caller's promise.
    let given = if place.is_null() { None } else { Some(unsafe { place.read() }) };
    let one = [buffer(part.as_mut_ptr().expose_provenance() as u64, part.len() as u64)];
    let bytes = match (end, given) {
        // SAFETY: the buffer is `part`.
        (End::Ours(file), None) => match unsafe { sequential(fd, file, writes, &one) }? {
            Outcome::Done(bytes) => bytes as usize,
            Outcome::Pass => return Errno::err(libc::EIO),
        },
        // SAFETY: as above.
        (End::Ours(file), Some(at)) if writes => unsafe { file.write(&one, offset(at as u64)?) }?,
        // SAFETY: as above.
        (End::Ours(file), Some(at)) => unsafe { file.read(&one, offset(at as u64)?) }?,
        (End::Kernels, _) => {
            let number = match (writes, given) {
                (true, None) => libc::SYS_write,
                (true, Some(_)) => libc::SYS_pwrite64,
                (false, None) => libc::SYS_read,
                (false, Some(_)) => libc::SYS_pread64,
            };
            let (address, at) = (one[0].iov_base.addr() as u64, given.unwrap_or(0) as u64);
            // SAFETY: as above.
            let bytes = unsafe { raw::call(number, [fd as u64, address, part.len() as u64, at, 0, 0]) };
            usize::try_from(bytes).map_err(|_| Errno(-bytes as i32))?
        }
    };
    if let Some(at) = given {
        // SAFETY: the caller's promise.
        unsafe { place.write(at + bytes as i64) };
    }
    Ok(bytes)
}
