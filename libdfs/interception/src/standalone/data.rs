//! Reading, writing and the size of open files. The offset is the session's, and is moved atomically: processes that share it never
//! read or write the same bytes.

use super::open_file::{Descriptor, OpenFile};
use super::permissions::User;
use super::{cache, placeholder, session};
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::memory::{get, put};
use crate::transfer::{Request, Transfer};
use crate::work::at_work;
use crate::{process, report};
use daos_api::ObjectMode;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links::Home;
use daos_dfs::ops::removed::stale;
use daos_dfs::ops::setattr;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::{io, size};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

/// Most bytes of one `sendfile` or `copy_file_range`; programs call again.
const COPY_BYTES: u64 = 4 << 20;
/// `RWF_*` that ask for what is so anyway.
const HARMLESS: i32 = libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC;

/// Reads or writes; how many bytes.
///
/// # Errors
/// As read(2) and write(2); ESTALE: another client has removed the file.
pub fn transfer(descriptor: &Descriptor, transfer: &Transfer) -> Result<usize> {
    let (file, shared) = (&descriptor.file, &descriptor.slot.offset);
    match transfer.is_write {
        true if !descriptor.is_writable() => return Errno::err(libc::EBADF),
        false if !descriptor.is_readable() => return Errno::err(libc::EBADF),
        _ if file.is_directory() => return Errno::err(libc::EISDIR),
        _ if transfer.flags & !(HARMLESS | libc::RWF_APPEND) != 0 => return Errno::err(libc::EOPNOTSUPP),
        _ if transfer.bytes == 0 => return Ok(0),
        _ => {}
    }
    let (appends, bytes) =
        (descriptor.flags() & libc::O_APPEND != 0 || transfer.flags & libc::RWF_APPEND != 0, transfer.bytes as u64);
    match (transfer.is_write, transfer.offset) {
        (false, Some(offset)) => return read(file, transfer, offset),
        (false, None) => loop {
            let offset = shared.load(SeqCst);
            let read = read(file, transfer, offset)?;
            if shared.compare_exchange(offset, offset + read as u64, SeqCst, SeqCst).is_ok() {
                return Ok(read);
            }
        },
        // As on Linux, also with an offset.
        (true, offset) if appends => {
            let at = write(file, transfer, None)?;
            offset.is_none().then(|| shared.store(at + bytes, SeqCst));
        }
        (true, Some(offset)) => _ = write(file, transfer, Some(offset))?,
        (true, None) => {
            let offset = shared.fetch_add(bytes, SeqCst);
            write(file, transfer, Some(offset))
                .inspect_err(|_| _ = shared.compare_exchange(offset + bytes, offset, SeqCst, SeqCst))?;
        }
    }
    Ok(transfer.bytes)
}

fn read(file: &OpenFile, transfer: &Transfer, offset: u64) -> Result<usize> {
    let range = range_of(offset, transfer.bytes as u64)?;
    cache::write_back_range(file, offset..offset + range.rg_len)?;
    let read = transfer.with_list(|list| {
        // SAFETY: the list and the program's buffers are live, and the call blocks.
        let buffers = unsafe { daos_api::Buffers::from_list(list) }?;
        io::read(&file.connection.dfs, &file.node, daos_api::Transfer::new(&[range], buffers))
    })?;
    Ok(read as usize)
}

/// Writes at an offset, or at the end; where that was.
fn write(file: &OpenFile, transfer: &Transfer, offset: Option<u64>) -> Result<u64> {
    let (dfs, node, bytes) = (&file.connection.dfs, &file.node, transfer.bytes as u64);
    check_limit(|| Ok(offset.map_or_else(|| size::of(dfs, node), Ok)?.saturating_add(bytes)))?;
    drop_set_id(file)?;
    let store = |list| {
        // SAFETY: the list and the program's buffers are live, and the calls block.
        let buffers = unsafe { daos_api::Buffers::from_list(list) }?;
        let Some(offset) = offset else { return io::append(dfs, node, buffers) };
        io::write(dfs, node, daos_api::Transfer::new(&[range_of(offset, bytes)?], buffers), None).map(|()| offset)
    };
    cache::changing(file, || transfer.with_list(store), |cache, offset| cache.written(*offset, transfer))
}

fn range_of(offset: u64, bytes: u64) -> Result<daos_sys::daos_range_t> {
    offset.checked_add(bytes).filter(|end| i64::try_from(*end).is_ok()).ok_or(Errno(libc::EINVAL))?;
    Ok(daos_sys::daos_range_t { rg_idx: offset, rg_len: bytes })
}

/// Refuses to make a file end beyond the limit of `ulimit -f`.
fn check_limit(end: impl FnOnce() -> Result<u64>) -> Result<()> {
    let limit = raw::limit(libc::RLIMIT_FSIZE);
    if limit == libc::RLIM_INFINITY || end()? <= limit {
        return Ok(());
    }
    raw::numbers(
        libc::SYS_tgkill,
        raw::process() as u64,
        raw::numbers(libc::SYS_gettid, 0, 0, 0) as u64,
        libc::SIGXFSZ as u64,
    );
    Errno::err(libc::EFBIG)
}

/// Takes the set-id bits away, as any change of a file's contents by another user than root does.
fn drop_set_id(file: &OpenFile) -> Result<()> {
    let changes = session::tables().set_id_changes.load(SeqCst);
    if file.without_set_id.load(Relaxed) == changes || User::effective().is_root() {
        return Ok(());
    }
    let dfs = &file.connection.dfs;
    let (_, inode) = Home::find(dfs, dfs.tx, &file.node, ObjectMode::ReadOnly).map_err(stale)?;
    let mode = Some(User::effective().without_set_id(&inode)).filter(|mode| *mode != inode.mode);
    if mode.is_some() {
        setattr::change_only(dfs, &file.node, Change { mode, ..Change::default() })?;
    }
    file.without_set_id.store(changes, Relaxed);
    Ok(())
}

/// `lseek` from the end, or to data or a hole.
///
/// # Errors
/// As lseek(2).
pub fn seek(descriptor: &Descriptor, offset: i64, whence: i32) -> Result<i64> {
    let (file, dfs) = (&descriptor.file, &descriptor.file.connection.dfs);
    let to = match whence {
        _ if file.is_directory() => None,
        libc::SEEK_END => (size::of(dfs, &file.node)? as i64).checked_add(offset),
        libc::SEEK_DATA | libc::SEEK_HOLE => {
            cache::write_back_file(file)?;
            Some(size::seek(dfs, &file.node, u64::try_from(offset).map_err(|_| Errno(libc::ENXIO))?, whence)? as i64)
        }
        _ => None,
    };
    to.filter(|to| *to >= 0).inspect(|to| descriptor.slot.offset.store(*to as u64, SeqCst)).ok_or(Errno(libc::EINVAL))
}

/// Cuts or lengthens a file.
///
/// # Errors
/// EFBIG; ESTALE.
pub fn truncate(file: &OpenFile, size: u64) -> Result<()> {
    let (dfs, node) = (&file.connection.dfs, &file.node);
    check_limit(|| Ok(if size > size::of(dfs, node)? { size } else { 0 }))?;
    drop_set_id(file)?;
    cache::changing(file, || size::truncate(dfs, node, size), |cache, ()| cache.zeroed(size..u64::MAX))
}

/// `fallocate`; space is taken when it is written.
///
/// # Errors
/// As fallocate(2).
pub fn allocate(descriptor: &Descriptor, mode: i32, offset: u64, bytes: u64) -> Result<()> {
    let (file, keeps_size) = (&descriptor.file, mode & libc::FALLOC_FL_KEEP_SIZE != 0);
    if (offset as i64) < 0 || (bytes as i64) <= 0 {
        return Errno::err(libc::EINVAL);
    } else if !descriptor.is_writable() {
        return Errno::err(libc::EBADF);
    }
    check_limit(|| Ok(if keeps_size { 0 } else { offset + bytes }))?;
    drop_set_id(file)?;
    let zeroed = if mode & !libc::FALLOC_FL_KEEP_SIZE == 0 { 0..0 } else { offset..offset + bytes };
    cache::changing(
        file,
        || size::allocate(&file.connection.dfs, &file.node, mode, offset, bytes),
        |cache, ()| cache.zeroed(zeroed),
    )
}

/// One side of a copy: a descriptor, and the address of its offset, or 0 for its own.
#[derive(Clone, Copy)]
struct Side(i32, u64);

/// `sendfile` and `copy_file_range` with a file of ours on one side or both. `splice`, and a side that may have to wait for
/// somebody, are refused in the way that makes programs read and write instead.
pub fn between(frame: &mut Frame) -> Outcome {
    let (number, [first, second, third, fourth, fifth, _]) = (frame.call(), frame.arguments);
    let (source, sink, bytes) = match number {
        libc::SYS_sendfile => (Side(second as i32, third), Side(first as i32, 0), fourth),
        _ => (Side(first as i32, second), Side(third as i32, fourth), fifth),
    };
    let names = [source, sink].map(|side| placeholder::name_of(side.0));
    if names == [None; 2] {
        return Outcome::Pass;
    }
    at_work(frame, |_| {
        if process::is_borrower() {
            return report::refuse(libc::ENOTSUP, "copying a file between vfork and exec");
        }
        let [from, to] = names.map(|name| name.map(Descriptor::of).transpose());
        let (from, to) = (from?, to?);
        let is_file = |side: Side, own: &Option<Descriptor>| match own {
            Some(own) => Ok(!own.file.is_directory()),
            None => raw::stat(side.0, 0).map(|stat| u32::from(stat.stx_mode) & libc::S_IFMT == libc::S_IFREG),
        };
        let flags_of = |side: Side, own: &Option<Descriptor>| match own {
            Some(own) => Ok(own.flags()),
            None => raw::checked(raw::fcntl(side.0, libc::F_GETFL, 0)).map(|flags| flags as i32),
        };
        let (reading, writing) = (flags_of(source, &from)?, flags_of(sink, &to)?);
        if reading & libc::O_ACCMODE == libc::O_WRONLY || writing & libc::O_ACCMODE == libc::O_RDONLY {
            return Errno::err(libc::EBADF);
        } else if number == libc::SYS_sendfile && bytes == 0 && from.is_some() && writing & libc::O_APPEND == 0 {
            // Linux then doesn't look at the kind of either file.
            return Ok(Outcome::Done(0));
        } else if number == libc::SYS_splice || !is_file(source, &from)? || !is_file(sink, &to)? {
            return Errno::err(libc::EINVAL);
        } else if writing & libc::O_APPEND != 0 {
            return Errno::err(if number == libc::SYS_sendfile { libc::EINVAL } else { libc::EBADF });
        }
        copy(End { side: source, own: from.as_ref() }, End { side: sink, own: to.as_ref() }, bytes.min(COPY_BYTES))
            .map(|bytes| Outcome::Done(bytes as i64))
    })
}

/// The source or the sink of a copy.
#[derive(Clone, Copy)]
struct End<'a> {
    side: Side,
    /// `None` for a file of the kernel.
    own: Option<&'a Descriptor>,
}

fn copy(source: End<'_>, sink: End<'_>, bytes: u64) -> Result<u64> {
    let position = |End { side: Side(fd, address), own }: End<'_>| match (address, own) {
        (0, Some(own)) => Ok(own.slot.offset.load(SeqCst)),
        (0, None) => raw::checked(raw::seek(fd, 0, libc::SEEK_CUR)),
        _ => get::<u64>(address),
    };
    let start = position(source)?;
    // Its pages are touched only as far as the file goes.
    let mut buffer = Vec::<u8>::with_capacity(bytes as usize);
    let mut step = |End { side: Side(fd, _), own }: End<'_>, is_write: bool, bytes: u64, offset: Option<u64>| {
        let address = raw::address(buffer.as_mut_ptr());
        let number = match (is_write, offset) {
            _ if let Some(own) = own => {
                let request = Request { is_write, is_vector: false, address, count: bytes, offset };
                return transfer(own, &Transfer::new(request)?).map(|done| done as u64);
            }
            (false, _) => libc::SYS_pread64,
            (true, Some(_)) => libc::SYS_pwrite64,
            (true, None) => libc::SYS_write,
        };
        // SAFETY: the buffer has so many bytes, and only those that were read are written.
        raw::checked(unsafe { raw::call(number, [fd as u64, address, bytes, offset.unwrap_or(0), 0, 0]) })
    };
    let read = step(source, false, bytes, Some(start))?;
    let to = (sink.side.1 != 0).then(|| position(sink)).transpose()?;
    let written = step(sink, true, read, to)?;
    to.into_iter().try_for_each(|to| put(sink.side.1, to + written))?;
    match (source.side, source.own) {
        (Side(_, 0), Some(own)) => own.slot.offset.store(start + written, SeqCst),
        (Side(fd, 0), None) => _ = raw::seek(fd, (start + written) as i64, libc::SEEK_SET),
        (Side(_, address), _) => put(address, start + written)?,
    }
    Ok(written)
}
