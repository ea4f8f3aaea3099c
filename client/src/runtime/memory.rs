//! The caller's memory: scatter-gather lists that updates read and fetches write, in place and without a copy for
//! data that moves by RMA.
//!
//! A [`UserMemory`] is one byte string made of parts. Its contract is the C API's: from the call until its event
//! completes, the buffers stay valid; a fetch's buffers are not touched by anybody else meanwhile.
#![allow(unsafe_code)]

use daos_common::{Der, Result};
use daos_fabric::{Access, Endpoint, Exposed};
use daos_wire::object::REGIONS_MAX;
use smallvec::SmallVec;
use std::borrow::Cow;

/// Registering a part of fewer bytes and moving it by itself takes longer than copying it.
const REGION_MIN_BYTES: u64 = 16 * 1024;

/// One part.
#[derive(Clone, Copy, Debug)]
struct Part {
    base: *mut u8,
    bytes: usize,
    /// Where it begins in the byte string.
    start: u64,
}

/// Memory of the application, as one byte string over parts. Empty parts are dropped.
#[derive(Clone, Debug, Default)]
pub struct UserMemory {
    parts: SmallVec<[Part; 1]>,
}

/// Pieces of memory; most often one.
pub(crate) type Slices<'a> = SmallVec<[&'a [u8]; 1]>;

// SAFETY: a `UserMemory` is addresses only; the contract of `UserMemory::new` makes them usable from whichever thread
// drives the operation.
unsafe impl Send for UserMemory {}

impl UserMemory {
    /// Memory made of `parts` in order.
    ///
    /// # Safety
    /// Until the operation that is given this memory completes, each part is valid for reads, and for a fetch valid
    /// for writes and not accessed by others; any thread may be the one that accesses it.
    pub unsafe fn new(parts: impl IntoIterator<Item = (*mut u8, usize)>) -> UserMemory {
        let mut memory = UserMemory::default();
        parts.into_iter().filter(|(base, _)| !base.is_null()).for_each(|(base, bytes)| memory.push(base, bytes));
        memory
    }

    /// Memory over a buffer that the caller keeps alive and unmoved while the future that uses it lives.
    pub(crate) fn of_buffer(buffer: &mut [u8]) -> UserMemory {
        let mut memory = UserMemory::default();
        memory.push(buffer.as_mut_ptr(), buffer.len());
        memory
    }

    /// As [`UserMemory::of_buffer`], for an update: it is only read.
    pub(crate) fn of_bytes(bytes: &[u8]) -> UserMemory {
        let mut memory = UserMemory::default();
        memory.push(bytes.as_ptr().cast_mut(), bytes.len());
        memory
    }

    fn push(&mut self, base: *mut u8, bytes: usize) {
        if bytes > 0 {
            self.parts.push(Part { base, bytes, start: self.len() });
        }
    }

    /// Bytes in all.
    pub fn len(&self) -> u64 {
        self.parts.last().map_or(0, |last| last.start + last.bytes as u64)
    }

    /// Whether there is no byte.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// The bytes `from..from + len`, cut at the end of the memory.
    pub fn slice(&self, from: u64, len: u64) -> UserMemory {
        let mut slice = UserMemory::default();
        self.each(from, len, |base, bytes| slice.push(base, bytes));
        slice
    }

    /// Appends another memory behind this one.
    pub(crate) fn extend(&mut self, other: &UserMemory) {
        other.parts.iter().for_each(|part| self.push(part.base, part.bytes));
    }

    /// Appends the first `len` bytes of another memory.
    pub(crate) fn extend_by(&mut self, other: &UserMemory, len: u64) {
        other.each(0, len, |base, bytes| self.push(base, bytes));
    }

    /// Whether its parts are so many or so small that moving them one by one by RMA costs more than moving a copy.
    pub(crate) fn is_scattered(&self) -> bool {
        let parts = self.parts.len();
        parts > REGIONS_MAX || (parts > 1 && self.len() / (parts as u64) < REGION_MIN_BYTES)
    }

    /// A buffer of as many bytes, zeroed.
    ///
    /// # Errors
    /// `NOMEM`.
    pub(crate) fn buffer(&self) -> Result<Vec<u8>> {
        let (mut buffer, bytes) = (Vec::new(), self.len() as usize);
        if buffer.try_reserve_exact(bytes).is_err() {
            return Err(Der::NOMEM.err(format!("a buffer of {bytes} bytes for data in {} parts", self.parts.len())));
        }
        buffer.resize(bytes, 0);
        Ok(buffer)
    }

    /// The first `len` bytes as slices, to be copied into a message at once.
    pub(crate) fn as_slices(&self, len: u64) -> Slices<'_> {
        self.slices_from(0, len)
    }

    fn slices_from(&self, from: u64, len: u64) -> Slices<'_> {
        let mut slices = Slices::new();
        // SAFETY: `base..base + bytes` is inside a part, which is valid for reads by the contract of `new`.
        self.each(from, len, |base, bytes| slices.push(unsafe { std::slice::from_raw_parts(base, bytes) }));
        slices
    }

    /// A copy of all bytes.
    pub(crate) fn to_vec(&self) -> Vec<u8> {
        self.as_slices(self.len()).concat()
    }

    /// The bytes `from..from + len`, cut at the end: copied if they are in several pieces.
    pub(crate) fn bytes(&self, from: u64, len: u64) -> Cow<'_, [u8]> {
        match &self.slices_from(from, len)[..] {
            [whole] => Cow::Borrowed(whole),
            pieces => Cow::Owned(pieces.concat()),
        }
    }

    /// Copies the first bytes into `buffer`, as many as it has room for.
    pub(crate) fn read(&self, buffer: &mut [u8]) {
        let mut rest = buffer;
        for part in self.as_slices(rest.len() as u64) {
            let (head, tail) = rest.split_at_mut(part.len());
            head.copy_from_slice(part);
            rest = tail;
        }
    }

    /// All bytes in one piece: copied if they are in several.
    ///
    /// # Errors
    /// As [`UserMemory::buffer`].
    pub(crate) fn in_one_piece(&self) -> Result<Cow<'_, [u8]>> {
        if let [whole] = self.as_slices(self.len())[..] {
            return Ok(Cow::Borrowed(whole));
        }
        let mut copy = self.buffer()?;
        self.read(&mut copy);
        Ok(Cow::Owned(copy))
    }

    /// Copies `data` to the byte string from `offset` on; what lies behind the end is dropped.
    pub fn write_at(&self, offset: u64, data: &[u8]) {
        let mut done = 0;
        self.each(offset, data.len() as u64, |base, bytes| {
            // SAFETY: `base..base + bytes` is inside a part, valid for writes by the contract of `new`; `data` is ours
            // and cannot overlap it.
            unsafe { std::ptr::copy_nonoverlapping(data[done..].as_ptr(), base, bytes) };
            done += bytes;
        });
    }

    /// Fills `offset..offset + len` with zero bytes.
    pub(crate) fn zero(&self, offset: u64, len: u64) {
        // SAFETY: as in `write_at`.
        self.each(offset, len, |base, bytes| unsafe { std::ptr::write_bytes(base, 0, bytes) });
    }

    /// Opens the first `len` bytes to peers until the result is dropped.
    pub(crate) fn expose(&self, endpoint: &Endpoint, len: u64, access: Access) -> Result<Exposed> {
        let mut regions = Vec::with_capacity(self.parts.len());
        self.each(0, len, |base, bytes| regions.push((base, bytes)));
        // SAFETY: the regions are parts; the contract of `new` covers the operation, which drops the result before it
        // completes.
        unsafe { endpoint.expose(&regions, access) }
    }

    /// Calls `visit` with each piece of `from..from + len`.
    fn each(&self, from: u64, len: u64, mut visit: impl FnMut(*mut u8, usize)) {
        let first = self.parts.partition_point(|part| part.start + part.bytes as u64 <= from);
        let (mut from, mut left) = (from, len);
        for part in &self.parts[first..] {
            if left == 0 {
                return;
            }
            let skip = from - part.start;
            let take = (part.bytes as u64 - skip).min(left);
            visit(part.base.wrapping_add(skip as usize), take as usize);
            (from, left) = (from + take, left - take);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: offsets run over part borders, in reads, writes and zeroing, and the end cuts.
    #[test]
    fn parts_form_one_byte_string() {
        let (mut a, mut b, mut c) = ([1u8; 3], [2u8; 5], [3u8; 2]);
        let empty: *mut u8 = std::ptr::null_mut();
        // SAFETY: the arrays outlive the memory.
        let memory =
            unsafe { UserMemory::new([(a.as_mut_ptr(), 3), (empty, 0), (b.as_mut_ptr(), 5), (c.as_mut_ptr(), 2)]) };
        assert_eq!(memory.len(), 10);
        memory.write_at(2, &[9, 8, 7, 6, 5, 4, 3, 2, 1]);
        assert_eq!((a, b, c), ([1, 1, 9], [8, 7, 6, 5, 4], [3, 2]));
        memory.zero(1, 3);
        assert_eq!(memory.as_slices(4)[..], [&[1u8, 0, 0][..], &[0][..]]);
        let tail = memory.slice(7, 100);
        assert_eq!(tail.len(), 3);
        assert_eq!(tail.as_slices(3)[..], [&[4u8][..], &[3, 2][..]]);
    }
}
