//! File I/O: reads and writes through the array API, blocking or with an event.
//!
//! The data never passes through here: the caller's scatter-gather list goes to the array call as it is. With an event,
//! the ranges live in a box that the completion callback frees, and the event is told to carry an errno, as DFS events do.

use crate::errno::{Errno, Result};
use crate::mount::Dfs;
use crate::node::{Node, Tracked};
use crate::removed::{self, stale};
use crate::superblock::NO_TX;
use crate::transact::{ZERO_COPY, in_transaction};
use daos_api::{Array, ObjectMode};
use daos_common::Der;
use daos_sys as sys;
use std::ffi::c_void;
use std::sync::Arc;

/// Direction of a transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Direction {
    Read,
    Write,
}

/// A transfer under way.
struct Transfer {
    ranges: Vec<sys::daos_range_t>,
    iod: sys::daos_array_iod_t,
    /// Where the bytes read are told; NULL for a write.
    read_size: *mut sys::daos_size_t,
    /// The scatter-gather list.
    list: List,
    /// Of a read with an event: what it takes to check an empty answer. The mount outlives its calls.
    source: Option<(*const Dfs, Arc<Tracked>, u64)>,
}

/// A scatter-gather list.
enum List {
    Callers(*mut sys::d_sg_list_t),
    Ours(Box<OneBuffer>),
}

impl List {
    fn raw(&mut self) -> *mut sys::d_sg_list_t {
        match self {
            List::Callers(list) => *list,
            List::Ours(one) => &mut one.list,
        }
    }
}

/// A scatter-gather list of one buffer.
struct OneBuffer {
    iov: sys::d_iov_t,
    list: sys::d_sg_list_t,
}

impl OneBuffer {
    fn list(buffer: *mut c_void, bytes: u64) -> List {
        let iov = sys::d_iov_t { iov_buf: buffer, iov_buf_len: bytes as usize, iov_len: bytes as usize };
        let list = sys::d_sg_list_t { sg_nr: 1, sg_nr_out: 0, sg_iovs: std::ptr::null_mut() };
        let mut one = Box::new(OneBuffer { iov, list });
        one.list.sg_iovs = &mut one.iov;
        List::Ours(one)
    }
}

/// Reads `ranges` into the list. Without an event, `read_size` is set at return; with one, at its completion.
///
/// # Safety
/// `list`, its iovs and buffers, `read_size` and `event` are valid until the call returns, or the event completes.
///
/// # Errors
/// EINVAL: not a file; EPERM: opened for writing only; ESTALE: another client has removed it ([`crate::removed`]).
pub unsafe fn read(
    dfs: &Dfs,
    node: &Node,
    ranges: Vec<sys::daos_range_t>,
    list: *mut sys::d_sg_list_t,
    read_size: *mut sys::daos_size_t,
    event: *mut sys::daos_event_t,
) -> Result<()> {
    if node.flags & libc::O_ACCMODE == libc::O_WRONLY {
        return Errno::err(libc::EPERM);
    }
    // SAFETY: the caller's promise.
    unsafe { transfer(dfs, node, Direction::Read, ranges, List::Callers(list), read_size, event) }
}

/// Reads up to `bytes` from `offset` on into one buffer; otherwise as [`read`].
///
/// # Safety
/// As [`read`], for `buffer` with room for `bytes`.
///
/// # Errors
/// As [`read`]; EINVAL: the range overflows.
pub unsafe fn read_buffer(
    dfs: &Dfs,
    node: &Node,
    offset: u64,
    (buffer, bytes): (*mut c_void, u64),
    read_size: *mut sys::daos_size_t,
    event: *mut sys::daos_event_t,
) -> Result<()> {
    if node.flags & libc::O_ACCMODE == libc::O_WRONLY {
        return Errno::err(libc::EPERM);
    }
    let (ranges, list) = (one_range(offset, bytes)?, OneBuffer::list(buffer, bytes));
    // SAFETY: the caller's promise.
    unsafe { transfer(dfs, node, Direction::Read, ranges, list, read_size, event) }
}

/// Writes `bytes` of one buffer from `offset` on; otherwise as [`write`].
///
/// # Safety
/// As [`read`], for `buffer` with `bytes`.
///
/// # Errors
/// As [`write`]; EINVAL: the range overflows.
pub unsafe fn write_buffer(
    dfs: &Dfs,
    node: &Node,
    offset: u64,
    (buffer, bytes): (*const c_void, u64),
    event: *mut sys::daos_event_t,
) -> Result<()> {
    check_writes(dfs, node)?;
    let (ranges, list) = (one_range(offset, bytes)?, OneBuffer::list(buffer.cast_mut(), bytes));
    // SAFETY: the caller's promise; the library only reads a buffer that it writes from.
    unsafe { transfer(dfs, node, Direction::Write, ranges, list, std::ptr::null_mut(), event) }
}

/// Reads from `offset` on until the room is full or the file ends; how many bytes.
///
/// # Errors
/// As [`read`].
pub fn read_at(dfs: &Dfs, node: &Node, offset: u64, room: &mut [u8]) -> Result<usize> {
    let mut size = 0;
    let buffer = (room.as_mut_ptr().cast(), room.len() as u64);
    // SAFETY: the room and `size` are live, and the call blocks.
    unsafe { read_buffer(dfs, node, offset, buffer, &mut size, std::ptr::null_mut()) }?;
    Ok(size as usize)
}

/// Writes all bytes from `offset` on.
///
/// # Errors
/// As [`write`].
pub fn write_at(dfs: &Dfs, node: &Node, offset: u64, bytes: &[u8]) -> Result<()> {
    let buffer = (bytes.as_ptr().cast(), bytes.len() as u64);
    // SAFETY: the bytes are live, and the call blocks.
    unsafe { write_buffer(dfs, node, offset, buffer, std::ptr::null_mut()) }
}

/// As [`write_at`], of bytes that are in several places.
///
/// # Errors
/// As [`write`].
pub fn write_parts_at(dfs: &Dfs, node: &Node, offset: u64, parts: &[&[u8]]) -> Result<()> {
    let iov = |part: &&[u8]| sys::d_iov_t {
        iov_buf: part.as_ptr().cast_mut().cast(),
        iov_buf_len: part.len(),
        iov_len: part.len(),
    };
    let mut iovs: Vec<sys::d_iov_t> = parts.iter().filter(|part| !part.is_empty()).map(iov).collect();
    let count = u32::try_from(iovs.len()).map_err(|_| Errno(libc::EINVAL))?;
    let mut list = sys::d_sg_list_t { sg_nr: count, sg_nr_out: 0, sg_iovs: iovs.as_mut_ptr() };
    // SAFETY: the list and the bytes are live, which are only read, and the call blocks.
    unsafe { write(dfs, node, whole_range(&mut list, offset)?, &mut list, std::ptr::null_mut()) }
}

/// The range of a whole buffer; none when it is empty.
fn one_range(offset: u64, bytes: u64) -> Result<Vec<sys::daos_range_t>> {
    if offset.checked_add(bytes).is_none() {
        return Errno::err(libc::EINVAL);
    }
    Ok(if bytes == 0 { Vec::new() } else { vec![sys::daos_range_t { rg_idx: offset, rg_len: bytes }] })
}

fn check_writes(dfs: &Dfs, node: &Node) -> Result<()> {
    dfs.check_writable()?;
    if node.flags & libc::O_ACCMODE == libc::O_RDONLY {
        return Errno::err(libc::EPERM);
    }
    node.file()?;
    removed::check_before_write(dfs, node)
}

/// Writes `ranges` from the list.
///
/// # Safety
/// As [`read`].
///
/// # Errors
/// EINVAL: not a file; EPERM: read-only mount, or opened for reading only.
pub unsafe fn write(
    dfs: &Dfs,
    node: &Node,
    ranges: Vec<sys::daos_range_t>,
    list: *mut sys::d_sg_list_t,
    event: *mut sys::daos_event_t,
) -> Result<()> {
    check_writes(dfs, node)?;
    // SAFETY: the caller's promise.
    unsafe { transfer(dfs, node, Direction::Write, ranges, List::Callers(list), std::ptr::null_mut(), event) }
}

/// Writes `data` behind the file's end as [`append`] does, and gives the offset.
///
/// # Errors
/// As [`append`].
pub fn append_bytes(dfs: &Dfs, node: &Node, data: &[u8]) -> Result<u64> {
    // SAFETY: data and list outlive the call, which ends before it returns.
    with_list(data, |list| unsafe { append(dfs, node, list) })
}

/// A scatter-gather list over bytes that are only read.
fn with_list<T>(data: &[u8], call: impl FnOnce(*mut sys::d_sg_list_t) -> T) -> T {
    let bytes = data.as_ptr().cast_mut();
    let mut iov = sys::d_iov_t { iov_buf: bytes.cast(), iov_buf_len: data.len(), iov_len: data.len() };
    call(&mut sys::d_sg_list_t { sg_nr: 1, sg_nr_out: 0, sg_iovs: &mut iov })
}

/// Longest append that is a single transaction with its data. Well below what a transaction may hold.
const APPEND_MAX_BYTES: u64 = 16 << 20;

/// Writes the list behind the file's end, and gives the offset. Whatever others append or write at the same time, in this
/// process or another, the bytes stand as one piece that overwrites nothing.
///
/// A transaction over the file's size and the data: three round trips, and again for each change of the file that
/// comes between. More than 16 MiB take their place by such a transaction over the last byte and follow by an ordinary
/// write: until that has ended, or for good if it fails, the place reads as zeros.
///
/// # Safety
/// `list`, its iovs and buffers are valid until the call returns.
///
/// # Errors
/// EINVAL: not a file; EPERM: read-only mount, or opened for reading only; EFBIG: the file would be too long; ENOSPC.
pub unsafe fn append(dfs: &Dfs, node: &Node, list: *mut sys::d_sg_list_t) -> Result<u64> {
    let array = node.file()?;
    check_writes(dfs, node)?;
    // SAFETY: the caller's promise.
    let Some(bytes) = unsafe { whole_range(list, 0) }?.first().map(|range| range.rg_len) else {
        return Ok(array.size(NO_TX)?);
    };
    let mut zero = 0u8;
    let mut iov = sys::d_iov_t { iov_buf: (&raw mut zero).cast(), iov_buf_len: 1, iov_len: 1 };
    let mut last_byte = sys::d_sg_list_t { sg_nr: 1, sg_nr_out: 0, sg_iovs: &mut iov };
    let whole = bytes <= APPEND_MAX_BYTES;
    let (skipped, taken, first) = if whole { (0, bytes, list) } else { (bytes - 1, 1, &raw mut last_byte) };
    let offset = in_transaction(dfs, ZERO_COPY, |tx| {
        let offset = array.size(tx)?;
        let end = offset.checked_add(bytes).filter(|end| i64::try_from(*end).is_ok());
        end.ok_or(Errno(libc::EFBIG))?;
        // SAFETY: the caller's promise, or locals; either outlives the commit.
        unsafe { write_range(array, tx, offset + skipped, taken, first) }?;
        Ok(offset)
    })
    .map_err(stale)?;
    if !whole {
        // SAFETY: the caller's promise.
        unsafe { write_range(array, NO_TX, offset, bytes, list) }?;
    }
    Ok(offset)
}

/// Writes a list to one range, blocking.
///
/// # Safety
/// As [`append`]; in a transaction until its commit.
unsafe fn write_range(
    array: &Array,
    tx: sys::daos_handle_t,
    offset: u64,
    bytes: u64,
    list: *mut sys::d_sg_list_t,
) -> Result<()> {
    let mut range = sys::daos_range_t { rg_idx: offset, rg_len: bytes };
    let mut iod = sys::daos_array_iod_t { arr_nr: 1, arr_rgs: &mut range, arr_nr_short_read: 0, arr_nr_read: 0 };
    // SAFETY: the descriptor lives through the call, which copies it; the list is the caller's promise.
    let rc = unsafe { sys::daos_array_write(array.raw(), tx, &mut iod, list, std::ptr::null_mut()) };
    Ok(daos_api::check(rc, "append")?)
}

/// One range from `offset` for all of a list's bytes; none when it has none.
///
/// # Safety
/// NULL, or a valid list with `sg_nr` iovs.
///
/// # Errors
/// EINVAL: no list, or a range beyond 2^64.
pub unsafe fn whole_range(list: *mut sys::d_sg_list_t, offset: u64) -> Result<Vec<sys::daos_range_t>> {
    // SAFETY: the caller's promise.
    let list = unsafe { list.as_ref() }.ok_or(Errno(libc::EINVAL))?;
    if list.sg_nr > 0 && list.sg_iovs.is_null() {
        return Errno::err(libc::EINVAL);
    }
    let mut bytes = 0u64;
    for at in 0..list.sg_nr as usize {
        // SAFETY: the list has `sg_nr` iovs.
        let iov = unsafe { &*list.sg_iovs.add(at) };
        bytes = bytes.checked_add(iov.iov_len as u64).ok_or(Errno(libc::EINVAL))?;
    }
    if offset.checked_add(bytes).is_none() {
        return Errno::err(libc::EINVAL);
    }
    Ok(if bytes == 0 { Vec::new() } else { vec![sys::daos_range_t { rg_idx: offset, rg_len: bytes }] })
}

/// Starts a transfer; without an event, ends it too.
///
/// # Safety
/// As [`read`].
unsafe fn transfer(
    dfs: &Dfs,
    node: &Node,
    direction: Direction,
    ranges: Vec<sys::daos_range_t>,
    list: List,
    read_size: *mut sys::daos_size_t,
    event: *mut sys::daos_event_t,
) -> Result<()> {
    let array = node.file()?.raw();
    let past = node.tracked.liveness.past();
    let tx = if direction == Direction::Read { past.unwrap_or(dfs.tx) } else { NO_TX };
    let mut transfer = Box::new(Transfer {
        iod: sys::daos_array_iod_t {
            arr_nr: ranges.len() as u64,
            arr_rgs: std::ptr::null_mut(),
            arr_nr_short_read: 0,
            arr_nr_read: 0,
        },
        ranges,
        read_size,
        list,
        source: None,
    });
    transfer.iod.arr_rgs = transfer.ranges.as_mut_ptr();
    let list = transfer.list.raw();
    let launch = |iod: *mut sys::daos_array_iod_t| {
        // SAFETY: `iod` and its ranges live in the box; the rest is the caller's promise.
        unsafe {
            match direction {
                Direction::Read => sys::daos_array_read(array, tx, iod, list, event),
                Direction::Write => sys::daos_array_write(array, tx, iod, list, event),
            }
        }
    };
    if event.is_null() {
        let rc = launch(&mut transfer.iod);
        match daos_api::check(rc, "file transfer") {
            Err(error) if past.is_some() || direction == Direction::Write => return Err(stale(error.into())),
            done => done?,
        }
        if direction == Direction::Read && past.is_none() && transfer.found_nothing() {
            // SAFETY: the caller's promise.
            unsafe { transfer.check_empty(dfs, &node.tracked, node.file()?.chunk_cells()?) }?;
        }
        // SAFETY: the caller's pointer, or NULL for a write.
        unsafe { transfer.tell() };
        return Ok(());
    }
    if direction == Direction::Read && past.is_none() {
        transfer.source = Some((dfs, node.tracked.clone(), node.file()?.chunk_cells()?));
    }
    let raw = Box::into_raw(transfer);
    // SAFETY: the event is the caller's and initialised; `complete` takes the box back once.
    let rc = unsafe {
        sys::daos_event_errno_rc(event);
        sys::daos_event_register_comp_cb(event, Some(complete), raw.cast())
    };
    if rc != 0 {
        // SAFETY: the callback was not taken, so the box is still ours.
        drop(unsafe { Box::from_raw(raw) });
        return Err(Errno(Der::from_number(rc).unwrap_or(Der::MISC).errno()));
    }
    // SAFETY: `raw` lives until the callback ran. A launch that fails completes the event, callback included.
    launch(unsafe { &raw mut (*raw).iod });
    Ok(())
}

impl Transfer {
    /// Whether a read that asked for bytes got none.
    fn found_nothing(&self) -> bool {
        self.iod.arr_nr_read == 0 && self.ranges.iter().any(|range| range.rg_len > 0)
    }

    /// After a read that found nothing: fails if the file was removed, and reads its last contents if it was replaced.
    ///
    /// # Safety
    /// The list and its buffers are valid.
    unsafe fn check_empty(&mut self, dfs: &Dfs, file: &Tracked, chunk_bytes: u64) -> Result<()> {
        let Some(past) = removed::check_empty(dfs, file, chunk_bytes)? else { return Ok(()) };
        let array = Array::open_file(dfs.cont, file.oid, ObjectMode::ReadOnly, chunk_bytes)?;
        // SAFETY: the descriptor is ours, the list the caller's promise, and the call blocks.
        let rc =
            unsafe { sys::daos_array_read(array.raw(), past, &mut self.iod, self.list.raw(), std::ptr::null_mut()) };
        daos_api::check(rc, "reading a replaced file").map_err(|error| stale(error.into()))
    }

    /// Tells the caller how much was read.
    ///
    /// # Safety
    /// `read_size` is valid, or NULL.
    unsafe fn tell(&self) {
        if !self.read_size.is_null() {
            // SAFETY: as above.
            unsafe { *self.read_size = self.iod.arr_nr_read };
        }
    }
}

/// Completion of an event: tells what was read and frees the transfer.
unsafe extern "C" fn complete(arg: *mut c_void, _event: *mut sys::daos_event_t, rc: i32) -> i32 {
    // SAFETY: `arg` is the box that `transfer` gave away, and completions run once.
    let mut transfer = unsafe { Box::from_raw(arg.cast::<Transfer>()) };
    if rc != 0 {
        return 0;
    }
    if let Some((dfs, file, chunk_bytes)) = transfer.source.take().filter(|_| transfer.found_nothing())
        // SAFETY: the caller keeps the mount and the list valid until completion.
        && let Err(Errno(errno)) = unsafe { transfer.check_empty(&*dfs, &file, chunk_bytes) }
    {
        return errno;
    }
    // SAFETY: the caller keeps `read_size` valid until completion.
    unsafe { transfer.tell() };
    0
}
