//! File I/O: reads and writes through the array API, blocking or with an event. The data never passes through here.

use super::removed;
use super::removed::stale;
use crate::errno::{Errno, Result};
use crate::mount::dfs::Dfs;
use crate::mount::node::{Node, Tracked};
use daos_api::aio::Queue;
use daos_api::{Array, AtSnapshot, Buffers, Event, NO_TX, ObjectMode, Transfer};
use daos_common::{Der, Epoch};
use std::time::Instant;

/// Reads; how many bytes.
///
/// # Errors
/// EINVAL: not a file; EPERM: opened for writing only; ESTALE: another client has removed it ([`crate::ops::removed`]).
pub fn read(dfs: &Dfs, node: &Node, mut transfer: Transfer<'_>) -> Result<u64> {
    let array = readable(node)?;
    if let Some(past) = node.tracked.liveness.past() {
        return transfer.read(array, past).map_err(|error| stale(error.into()));
    }
    match transfer.read(array, dfs.tx)? {
        0 => found_nothing(dfs, &node.tracked, array.chunk_cells()?, &mut transfer),
        bytes => Ok(bytes),
    }
}

/// Starts a read; `tell` gets its bytes before the event completes. The node may be released meanwhile.
///
/// # Errors
/// EINVAL, EPERM as [`read`]; the others complete the event.
pub fn start_read<'a>(
    dfs: &'a Dfs,
    node: &Node,
    transfer: Transfer<'a>,
    event: Event<'a>,
    tell: impl FnOnce(u64) + 'a,
) -> Result<()> {
    let (array, file, past) = (readable(node)?, node.tracked.clone(), node.tracked.liveness.past());
    let chunk_bytes = array.chunk_cells()?;
    Ok(transfer.start_read(array, past.unwrap_or(dfs.tx), event, move |transfer, bytes| {
        let bytes =
            if bytes == 0 && past.is_none() { found_nothing(dfs, &file, chunk_bytes, transfer) } else { Ok(bytes) };
        bytes.map(tell).err().map_or(0, |Errno(errno)| errno)
    })?)
}

/// After a read that got no bytes: fails if the file was removed, and reads its last contents if it was replaced.
fn found_nothing(dfs: &Dfs, file: &Tracked, chunk_bytes: u64, transfer: &mut Transfer<'_>) -> Result<u64> {
    let past = if transfer.is_empty() { None } else { removed::check_empty(dfs, file, chunk_bytes)? };
    let Some(past) = past else { return Ok(0) };
    let array = Array::open_file(dfs.cont, file.oid, ObjectMode::ReadOnly, chunk_bytes)?;
    transfer.read(&array, past).map_err(|error| stale(error.into()))
}

/// Reads from `offset` on until the buffer is full or the file ends; how many bytes.
///
/// # Errors
/// As [`read`].
pub fn read_at(dfs: &Dfs, node: &Node, offset: u64, buffer: &mut [u8]) -> Result<usize> {
    let array = readable(node)?;
    if node.tracked.liveness.past().is_none() {
        let bytes = Transfer::at(offset, Buffers::of_mut(buffer))?.read(array, dfs.tx)?;
        if bytes > 0 || buffer.is_empty() {
            return Ok(bytes as usize);
        }
    }
    read_if_replaced(dfs, node, offset, buffer)
}

/// As [`read_at`], of the file as it was at an epoch.
///
/// # Errors
/// EINVAL, EPERM as [`read`]; ERESTART: that version is not kept.
pub fn read_past(dfs: &Dfs, node: &Node, epoch: Epoch, offset: u64, buffer: &mut [u8]) -> Result<usize> {
    let past = AtSnapshot::open(dfs.cont, epoch)?;
    Ok(Transfer::at(offset, Buffers::of_mut(buffer))?.read(readable(node)?, past.tx())? as usize)
}

/// As [`found_nothing`], of one range.
fn read_if_replaced(dfs: &Dfs, node: &Node, offset: u64, buffer: &mut [u8]) -> Result<usize> {
    let array = node.file()?;
    let past = removed::check_empty(dfs, &node.tracked, array.chunk_cells()?)?;
    let wanted = node.tracked.liveness.readable_bytes(offset, buffer.len());
    let Some(past) = past.filter(|_| wanted > 0) else { return Ok(0) };
    let bytes = Transfer::at(offset, Buffers::of_mut(&mut buffer[..wanted]))?.read(array, past);
    if bytes.map_err(|error| stale(error.into()))? == wanted as u64 { Ok(wanted) } else { Errno::err(libc::ESTALE) }
}

/// As [`read_at`] through a queue; the buffer, cut where the file ends.
///
/// # Errors
/// As [`read`].
pub async fn read_queued(dfs: &Dfs, node: &Node, queue: &Queue, offset: u64, bytes: usize) -> Result<Vec<u8>> {
    let past = node.tracked.liveness.past();
    let bytes = node.tracked.liveness.readable_bytes(offset, bytes);
    if bytes == 0 {
        return readable(node).map(|_| Vec::new());
    }
    let read = queue.read_bytes(readable(node)?, past.unwrap_or(dfs.tx), offset, vec![0; bytes]).await;
    let mut buffer = read.map_err(|error| if past.is_some() { stale(error.into()) } else { error.into() })?;
    if past.is_some() && buffer.len() < bytes {
        return Errno::err(libc::ESTALE);
    } else if buffer.is_empty() {
        buffer.resize(bytes, 0);
        let found = read_if_replaced(dfs, node, offset, &mut buffer)?;
        buffer.truncate(found);
    }
    Ok(buffer)
}

/// As [`write_at`] through a queue.
///
/// # Errors
/// As [`write()`].
pub async fn write_queued(dfs: &Dfs, node: &Node, queue: &Queue, offset: u64, bytes: Vec<u8>) -> Result<()> {
    let array = writable(dfs, node)?;
    let began = Instant::now();
    queue.write_bytes(array, NO_TX, offset, bytes).await.map_err(|error| stale(error.into()))?;
    removed::check_after_write(dfs, node, began)
}

/// Writes; with an event it only starts to.
///
/// # Errors
/// EINVAL: not a file; EPERM: read-only mount, or opened for reading only; ESTALE as [`read`].
pub fn write<'a>(dfs: &Dfs, node: &Node, mut transfer: Transfer<'a>, event: Option<Event<'a>>) -> Result<()> {
    let array = writable(dfs, node)?;
    match event {
        Some(event) => Ok(transfer.start_write(array, event)?),
        None => {
            let began = Instant::now();
            transfer.write(array, NO_TX).map_err(|error| stale(error.into()))?;
            removed::check_after_write(dfs, node, began)
        }
    }
}

/// Writes all bytes from `offset` on.
///
/// # Errors
/// As [`write()`].
pub fn write_at(dfs: &Dfs, node: &Node, offset: u64, bytes: &[u8]) -> Result<()> {
    write_parts_at(dfs, node, offset, &[bytes])
}

/// As [`write_at`], of bytes that are in several places.
///
/// # Errors
/// As [`write()`].
pub fn write_parts_at(dfs: &Dfs, node: &Node, offset: u64, parts: &[&[u8]]) -> Result<()> {
    write(dfs, node, Transfer::at(offset, Buffers::of_parts(parts))?, None)
}

/// Writes behind the file's end atomically ([`Array::append`]), and gives the offset.
///
/// # Errors
/// As [`write()`]; EFBIG: the file would be too long; ENOSPC.
pub fn append(dfs: &Dfs, node: &Node, buffers: Buffers<'_>) -> Result<u64> {
    node.file()?;
    let array = writable(dfs, node)?;
    let began = Instant::now();
    let offset = array
        .append(dfs.cont, buffers)
        .map_err(|error| if error.code() == Der::OVERFLOW { Errno(libc::EFBIG) } else { stale(error.into()) })?;
    removed::check_after_write(dfs, node, began).map(|()| offset)
}

/// As [`append`], of one buffer.
///
/// # Errors
/// As [`append`].
pub fn append_bytes(dfs: &Dfs, node: &Node, data: &[u8]) -> Result<u64> {
    append(dfs, node, Buffers::of_parts(&[data]))
}

fn readable(node: &Node) -> Result<&Array> {
    removed::check_not_revived(node)?;
    if node.flags & libc::O_ACCMODE == libc::O_WRONLY { Errno::err(libc::EPERM) } else { node.file() }
}

fn writable<'a>(dfs: &Dfs, node: &'a Node) -> Result<&'a Array> {
    dfs.check_writable()?;
    if node.flags & libc::O_ACCMODE == libc::O_RDONLY {
        return Errno::err(libc::EPERM);
    }
    let array = node.file()?;
    removed::check_before_write(dfs, node).map(|()| array)
}
