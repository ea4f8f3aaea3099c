//! The size of a file and its holes: truncating, extending, punching, seeking.
//!
//! A file ends behind its last stored byte, so extending it means storing a zero. That is done in a transaction which reads just that
//! byte: whatever others write at the same time stays. Only [`truncate`] ever removes data outside the range that it was given.
//!
//! A call that fails has changed nothing, unless it clears more than [`CHUNKS_AT_ONCE`] chunks: those go in several steps, from the end.

use super::removed;
use super::removed::stale;
use super::tree::BATCH;
use crate::errno::{Errno, Result};
use crate::mount::dfs::Dfs;
use crate::mount::node::Node;
use crate::mount::transact::in_transaction;
use crate::ops::io;
use daos_api::{Anchor, Array, Extent, FetchValue, NO_TX, Object, ObjectMode, TxRef};
use daos_common::Der;
use std::cmp::Ordering;
use std::ops::Range;
use std::time::Instant;

/// The akey of an array's cells.
const CELLS: &[u8] = b"0";
/// A hole over more chunks than this is punched only in those that exist.
const CHUNKS_BLIND_MAX: u64 = 64;
/// Chunks that one transaction punches: it has to fit into what a full target keeps for removals.
const CHUNKS_AT_ONCE: usize = 256;

/// The size of an open file.
///
/// # Errors
/// EINVAL: not a file; ESTALE: another client has removed it.
pub fn of(dfs: &Dfs, node: &Node) -> Result<u64> {
    let array = node.file()?;
    let past = match node.tracked.liveness.past() {
        None => match array.size(dfs.tx)? {
            0 => removed::check_empty(dfs, &node.tracked, array.chunk_cells()?)?,
            size => return Ok(size),
        },
        past => past,
    };
    past.map_or(Ok(0), |past| array.size(past).map_err(|error| stale(error.into())))
}

/// Sets the size, as ftruncate(2).
///
/// # Errors
/// EINVAL: not a file; EPERM: not open for writing; ESTALE.
pub fn truncate(dfs: &Dfs, node: &Node, size: u64) -> Result<()> {
    let array = writable(dfs, node)?;
    let began = Instant::now();
    array.set_size(NO_TX, size).map_err(|error| stale(error.into()))?;
    removed::check_after_write(dfs, node, began)
}

/// Makes a file at least `size` bytes long, as fallocate(2) does. No space is reserved.
///
/// # Errors
/// As [`truncate`].
pub fn extend(dfs: &Dfs, node: &Node, size: u64) -> Result<()> {
    if writable(dfs, node)?.size(NO_TX)? >= size {
        return Ok(());
    }
    let began = Instant::now();
    in_transaction(dfs, |tx| store_last_byte(dfs, tx, node, size)).map_err(stale)?;
    removed::check_after_write(dfs, node, began)
}

/// Makes a range read as zeros; the file keeps its size.
///
/// # Errors
/// As [`truncate`].
pub fn punch_hole(dfs: &Dfs, node: &Node, offset: u64, length: u64) -> Result<()> {
    let array = writable(dfs, node)?;
    let size = of(dfs, node)?;
    let end = offset.saturating_add(length).min(size);
    if offset >= end {
        return Ok(());
    }
    punch_range(dfs, node, offset..end, |tx| match end == size {
        true => Ok(array.write_bytes(tx, &[(end - 1, &[0])])?),
        false => Ok(()),
    })
}

/// Makes a range read as zeros, and the file at least as long as its end.
fn zero_range(dfs: &Dfs, node: &Node, range: Range<u64>) -> Result<()> {
    let (array, size) = (writable(dfs, node)?, of(dfs, node)?);
    punch_range(dfs, node, range.start..range.end.min(size), |tx| match range.end.cmp(&size) {
        Ordering::Greater => store_last_byte(dfs, tx, node, range.end),
        Ordering::Equal if !range.is_empty() => Ok(array.write_bytes(tx, &[(size - 1, &[0])])?),
        _ => Ok(()),
    })
}

/// As `dfs_punch`: a range that reaches the end cuts the file, and one behind the end does nothing. A length of 2^64-1 sets the size
/// to `offset`, which may also be larger than it was.
///
/// # Errors
/// As [`truncate`].
pub fn punch(dfs: &Dfs, node: &Node, offset: u64, length: u64) -> Result<()> {
    if length == u64::MAX {
        return truncate(dfs, node, offset);
    }
    writable(dfs, node)?;
    let size = of(dfs, node)?;
    let end = offset.saturating_add(length).min(size);
    if offset >= end {
        return Ok(());
    }
    punch_range(dfs, node, offset..end, |tx| match end == size && offset > 0 {
        true => store_last_byte(dfs, tx, node, offset),
        false => Ok(()),
    })
}

/// Does what fallocate(2) does with these `FALLOC_FL_*` bits.
///
/// # Errors
/// EOPNOTSUPP: collapsing, inserting and unsharing; EFBIG; as [`truncate`].
pub fn allocate(dfs: &Dfs, node: &Node, mode: i32, offset: u64, length: u64) -> Result<()> {
    let end = offset.checked_add(length).filter(|end| i64::try_from(*end).is_ok()).ok_or(Errno(libc::EFBIG))?;
    let keeps_size = mode & libc::FALLOC_FL_KEEP_SIZE != 0;
    match (mode & !libc::FALLOC_FL_KEEP_SIZE, keeps_size) {
        (0, true) => Ok(()),
        (0, false) => extend(dfs, node, end),
        (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE, true) => punch_hole(dfs, node, offset, length),
        (libc::FALLOC_FL_ZERO_RANGE, false) => zero_range(dfs, node, offset..end),
        _ => Errno::err(libc::EOPNOTSUPP),
    }
}

/// Where data (`SEEK_DATA`) or a hole (`SEEK_HOLE`) begins at or behind an offset, as lseek(2): behind the last byte is a
/// hole.
///
/// # Errors
/// ENXIO: the file ends before the offset, or it holds no data behind it; EINVAL: not a file, or another `whence`; ESTALE.
pub fn seek(dfs: &Dfs, node: &Node, offset: u64, whence: i32) -> Result<u64> {
    let array = node.file()?;
    let find = |tx| match whence {
        libc::SEEK_DATA => match array.next_data(tx, offset) {
            Err(error) if error.code() == Der::NONEXIST => Ok(None),
            // The zero that only gives the file its size is part of the hole before it.
            Ok(found) if found > offset && is_last_zero(dfs, node, found)? => Ok(None),
            found => Ok(Some(found?)),
        },
        libc::SEEK_HOLE => match array.next_hole(tx, offset)? {
            here if here == offset && offset >= array.size(tx)? => Ok(None),
            found => Ok(Some(found)),
        },
        _ => Errno::err(libc::EINVAL),
    };
    if let Some(found) = find(dfs.tx)? {
        return Ok(found);
    }
    let past = removed::check_empty(dfs, &node.tracked, array.chunk_cells()?)?;
    past.map(find).transpose().map_err(stale)?.flatten().ok_or(Errno(libc::ENXIO))
}

fn is_last_zero(dfs: &Dfs, node: &Node, offset: u64) -> Result<bool> {
    let mut bytes = [1; 2];
    Ok(io::read_at(dfs, node, offset, &mut bytes)? == 1 && bytes[0] == 0)
}

fn writable<'a>(dfs: &Dfs, node: &'a Node) -> Result<&'a Array> {
    dfs.check_writable()?;
    let array = node.file()?;
    if node.flags & libc::O_ACCMODE == libc::O_RDONLY {
        return Errno::err(libc::EPERM);
    }
    removed::check_before_write(dfs, node)?;
    Ok(array)
}

/// Stores a zero as the last of `size` bytes, unless a byte is stored there.
fn store_last_byte(dfs: &Dfs, tx: TxRef, node: &Node, size: u64) -> Result<()> {
    let (array, object) = (node.file()?, Object::open(dfs.cont, node.oid, ObjectMode::ReadOnly)?);
    let (last, chunk_bytes) = (size - 1, array.chunk_cells()?);
    let dkey = (last / chunk_bytes + 1).to_le_bytes();
    let extent = Extent { index: last % chunk_bytes, bytes: &mut [0u8][..] };
    let mut akeys = [(CELLS, FetchValue::Bytes { extent, found: false })];
    object.fetch(tx, 0, &dkey, &mut akeys)?;
    if !matches!(akeys[0].1, FetchValue::Bytes { found: true, .. }) {
        array.write_bytes(tx, &[(last, &[0])])?;
    }
    Ok(())
}

/// Punches a range, its end first. `set_end` runs after the punches of the first transaction, so the size is never too small.
fn punch_range(dfs: &Dfs, node: &Node, range: Range<u64>, set_end: impl Fn(TxRef) -> Result<()>) -> Result<()> {
    let (array, pieces) = (node.file()?, pieces_of(dfs, node, range)?);
    let punch = |tx, batch: &[Range<u64>]| -> Result<()> {
        Ok(batch.iter().try_for_each(|piece| array.punch(tx, piece.start, piece.end - piece.start))?)
    };
    let mut batches = pieces.rchunks(CHUNKS_AT_ONCE);
    let last = batches.next().unwrap_or_default();
    in_transaction(dfs, |tx| punch(tx, last).and_then(|()| set_end(tx))).map_err(stale)?;
    batches.try_for_each(|batch| in_transaction(dfs, |tx| punch(tx, batch))).map_err(stale)
}

/// What has to be punched of a range, in order.
fn pieces_of(dfs: &Dfs, node: &Node, range: Range<u64>) -> Result<Vec<Range<u64>>> {
    let chunk_bytes = node.file()?.chunk_cells()?;
    if range.is_empty() {
        return Ok(Vec::new());
    }
    if (range.end - range.start) / chunk_bytes <= CHUNKS_BLIND_MAX {
        return Ok(vec![range]);
    }
    let (object, mut anchor) = (Object::open(dfs.cont, node.oid, ObjectMode::ReadOnly)?, Anchor::default());
    let mut pieces = Vec::new();
    while !anchor.is_eof() {
        for dkey in object.list_dkeys(NO_TX, &mut anchor, BATCH, size_of::<u64>())?.iter() {
            let chunk = dkey.try_into().ok().and_then(|dkey| u64::from_le_bytes(dkey).checked_sub(1));
            let first = chunk.map(|chunk| chunk.saturating_mul(chunk_bytes));
            let piece = first.map(|first| range.start.max(first)..range.end.min(first.saturating_add(chunk_bytes)));
            pieces.extend(piece.filter(|piece| !piece.is_empty()));
        }
    }
    pieces.sort_unstable_by_key(|piece| piece.start);
    Ok(pieces)
}
