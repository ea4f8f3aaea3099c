//! Arrays of fixed-size cells over an object.

use crate::descriptors::{iov, iov_mut, sgl};
use crate::together::beside;
use crate::{ContRef, ObjectMode, check};
use daos_common::{ObjectId, Result};
use daos_sys as sys;
use std::ptr;

/// An open array; closed on drop.
#[derive(Debug)]
pub struct Array {
    handle: sys::daos_handle_t,
}

/// Size and time of an array.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ArrayStat {
    /// Cells up to the last one written.
    pub size: u64,
    /// Newest epoch at which it was written; 0 if never.
    pub max_epoch: u64,
    /// Cells that hold data: less than the size by the holes.
    pub stored: u64,
}

impl Array {
    /// Opens an array whose attributes the caller keeps (`daos_array_open_with_attr`); no message is sent.
    ///
    /// # Errors
    /// `NO_HDL`, `INVAL`.
    pub fn open_with_attr(
        cont: ContRef,
        oid: ObjectId,
        tx: sys::daos_handle_t,
        mode: ObjectMode,
        cell_bytes: u64,
        chunk_cells: u64,
    ) -> Result<Array> {
        Array::open_with(cont, oid, tx, mode.bits(), cell_bytes, chunk_cells)
    }

    /// Opens an array of bytes as a file: once it has been punched, writes fail with `NONEXIST` instead of making it anew. That holds
    /// until aggregation drops the punch.
    ///
    /// # Errors
    /// As [`Array::open_with_attr`].
    pub fn open_file(cont: ContRef, oid: ObjectId, mode: ObjectMode, chunk_bytes: u64) -> Result<Array> {
        Array::open_with(
            cont,
            oid,
            sys::daos_handle_t { cookie: 0 },
            mode.bits() | sys::DAOS_OO_NEVER_PUNCHED,
            1,
            chunk_bytes,
        )
    }

    pub(crate) fn open_with(
        cont: ContRef,
        oid: ObjectId,
        tx: sys::daos_handle_t,
        mode: u32,
        cell_bytes: u64,
        chunk_cells: u64,
    ) -> Result<Array> {
        let mut handle = sys::daos_handle_t { cookie: 0 };
        // SAFETY: `handle` is live.
        let rc = unsafe {
            sys::daos_array_open_with_attr(
                cont.raw(),
                sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi },
                tx,
                mode,
                cell_bytes,
                chunk_cells,
                &mut handle,
                ptr::null_mut(),
            )
        };
        check(rc, "daos_array_open_with_attr")?;
        Ok(Array { handle })
    }

    /// The C handle, valid while this lives.
    pub fn raw(&self) -> sys::daos_handle_t {
        self.handle
    }

    /// Reads ranges `(first cell, cells)` into the iovs in order; the number of cells read, short at the array's end.
    ///
    /// # Safety
    /// Each iov is room for its length, unaliased for the call.
    ///
    /// # Errors
    /// `INVAL`: ranges and iovs differ in length.
    pub unsafe fn read(
        &self,
        tx: sys::daos_handle_t,
        ranges: &mut [sys::daos_range_t],
        iovs: &mut [sys::d_iov_t],
    ) -> Result<u64> {
        let mut list = sgl(iovs);
        let mut iod = array_iod(ranges);
        // SAFETY: locals are live; the rooms are the caller's promise.
        let rc = unsafe { sys::daos_array_read(self.handle, tx, &mut iod, &mut list, ptr::null_mut()) };
        check(rc, "daos_array_read")?;
        Ok(iod.arr_nr_read)
    }

    /// Reads an array of bytes: from each first cell on until the room beside it is full. The number of bytes read, less by what
    /// is behind the array's end.
    ///
    /// # Errors
    /// `INVAL`: the cells are no bytes; what the fabric gives.
    pub fn read_bytes(&self, tx: sys::daos_handle_t, parts: &mut [(u64, &mut [u8])]) -> Result<u64> {
        let range = |(first, room): &(u64, &mut [u8])| sys::daos_range_t { rg_idx: *first, rg_len: room.len() as u64 };
        let mut ranges: Vec<sys::daos_range_t> = parts.iter().map(range).collect();
        let mut iovs: Vec<sys::d_iov_t> = parts.iter_mut().map(|(_, room)| iov_mut(room)).collect();
        // SAFETY: each iov is the room of one part, which nobody else has.
        unsafe { self.read(tx, &mut ranges, &mut iovs) }
    }

    /// Writes ranges from the iovs in order.
    ///
    /// # Safety
    /// Each iov is readable for its length for the call.
    ///
    /// # Errors
    /// `INVAL`, `NOSPACE`, `NO_PERM`.
    pub unsafe fn write(
        &self,
        tx: sys::daos_handle_t,
        ranges: &mut [sys::daos_range_t],
        iovs: &mut [sys::d_iov_t],
    ) -> Result<()> {
        let mut list = sgl(iovs);
        let mut iod = array_iod(ranges);
        // SAFETY: as in `read`.
        let rc = unsafe { sys::daos_array_write(self.handle, tx, &mut iod, &mut list, ptr::null_mut()) };
        check(rc, "daos_array_write")
    }

    /// Writes an array of bytes: from each first cell on the bytes beside it.
    ///
    /// # Errors
    /// `INVAL`: the cells are no bytes; `NOSPACE`, `NO_PERM`.
    pub fn write_bytes(&self, tx: sys::daos_handle_t, parts: &[(u64, &[u8])]) -> Result<()> {
        let range = |(first, bytes): &(u64, &[u8])| sys::daos_range_t { rg_idx: *first, rg_len: bytes.len() as u64 };
        let mut ranges: Vec<sys::daos_range_t> = parts.iter().map(range).collect();
        let mut iovs: Vec<sys::d_iov_t> = parts.iter().map(|(_, bytes)| iov(bytes)).collect();
        // SAFETY: each iov is the bytes of one part.
        unsafe { self.write(tx, &mut ranges, &mut iovs) }
    }

    /// Punches a range of cells.
    ///
    /// # Errors
    /// `NO_PERM`, and what the fabric gives.
    pub fn punch(&self, tx: sys::daos_handle_t, first: u64, cells: u64) -> Result<()> {
        let mut ranges = [sys::daos_range_t { rg_idx: first, rg_len: cells }];
        let mut iod = array_iod(&mut ranges);
        // SAFETY: locals are live.
        let rc = unsafe { sys::daos_array_punch(self.handle, tx, &mut iod, ptr::null_mut()) };
        check(rc, "daos_array_punch")
    }

    /// Cells up to the last one written.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn size(&self, tx: sys::daos_handle_t) -> Result<u64> {
        let mut size = 0;
        // SAFETY: `size` is live.
        check(unsafe { sys::daos_array_get_size(self.handle, tx, &mut size, ptr::null_mut()) }, "daos_array_get_size")?;
        Ok(size)
    }

    /// The first cell at or behind `index` that holds data.
    ///
    /// # Errors
    /// `NONEXIST`: there is none; what the fabric gives.
    pub fn next_data(&self, tx: sys::daos_handle_t, index: u64) -> Result<u64> {
        self.seek(tx, index, false)
    }

    /// The first cell at or behind `index` that holds no data.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn next_hole(&self, tx: sys::daos_handle_t, index: u64) -> Result<u64> {
        self.seek(tx, index, true)
    }

    fn seek(&self, tx: sys::daos_handle_t, index: u64, hole: bool) -> Result<u64> {
        let mut found = 0;
        // SAFETY: `found` is live.
        let rc = unsafe { sys::daos_array_seek(self.handle, tx, index, hole, &mut found, ptr::null_mut()) };
        check(rc, "daos_array_seek")?;
        Ok(found)
    }

    /// Cuts or extends the array.
    ///
    /// # Errors
    /// `NOSPACE`, `NO_PERM`.
    pub fn set_size(&self, tx: sys::daos_handle_t, size: u64) -> Result<()> {
        // SAFETY: plain values.
        check(unsafe { sys::daos_array_set_size(self.handle, tx, size, ptr::null_mut()) }, "daos_array_set_size")
    }

    /// Newest epoch at which it was written; 0 if never.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn max_epoch(&self, tx: sys::daos_handle_t) -> Result<u64> {
        let mut stat = sys::daos_array_stbuf_t { st_size: 0, st_max_epoch: 0 };
        // SAFETY: `stat` is live.
        check(unsafe { sys::daos_array_stat(self.handle, tx, &mut stat, ptr::null_mut()) }, "daos_array_stat")?;
        Ok(stat.st_max_epoch)
    }

    /// Size, newest epoch and what is stored, in one round trip.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn stat(&self, tx: sys::daos_handle_t) -> Result<ArrayStat> {
        let mut stat = sys::daos_array_stbuf_t { st_size: 0, st_max_epoch: 0 };
        let mut stored = 0;
        // SAFETY: both places are live.
        let rc = unsafe { sys::daos_array_stat_stored(self.handle, tx, &mut stat, &mut stored, ptr::null_mut()) };
        check(rc, "daos_array_stat_stored")?;
        Ok(ArrayStat { size: stat.st_size, max_epoch: stat.st_max_epoch, stored })
    }

    /// What [`Array::stat`] tells, asked for while `work` is done; what that gives.
    pub fn stat_beside<T>(&self, tx: sys::daos_handle_t, work: impl FnOnce() -> T) -> (T, Result<ArrayStat>) {
        let (mut stat, mut stored) = (sys::daos_array_stbuf_t { st_size: 0, st_max_epoch: 0 }, 0);
        // SAFETY: the places live until the call has ended.
        let ask =
            |event| unsafe { sys::daos_array_stat_stored(self.handle, tx, &raw mut stat, &raw mut stored, event) };
        let (done, asked) = beside("daos_array_stat_stored", ask, work);
        (done, asked.map(|()| ArrayStat { size: stat.st_size, max_epoch: stat.st_max_epoch, stored }))
    }

    /// What [`Array::stat`] tells of each of several arrays, asked for at the same time.
    ///
    /// # Errors
    /// As [`Array::stat`].
    pub fn stat_each(arrays: &[Array], tx: sys::daos_handle_t) -> Result<Vec<ArrayStat>> {
        let handles: Vec<_> = arrays.iter().map(|array| array.handle).collect();
        let (mut stats, mut stored) =
            (vec![sys::daos_array_stbuf_t { st_size: 0, st_max_epoch: 0 }; arrays.len()], vec![0; arrays.len()]);
        // SAFETY: each has an element for each array, and the call blocks.
        let rc = unsafe {
            sys::daos_array_stat_each(
                tx,
                handles.len() as u32,
                handles.as_ptr(),
                stats.as_mut_ptr(),
                stored.as_mut_ptr(),
            )
        };
        check(rc, "daos_array_stat_each")?;
        Ok(stats
            .iter()
            .zip(stored)
            .map(|(stat, stored)| ArrayStat { size: stat.st_size, max_epoch: stat.st_max_epoch, stored })
            .collect())
    }

    /// Chunk size in cells.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn chunk_cells(&self) -> Result<u64> {
        let (mut chunk, mut cell) = (0, 0);
        // SAFETY: both are live.
        check(unsafe { sys::daos_array_get_attr(self.handle, &mut chunk, &mut cell) }, "daos_array_get_attr")?;
        Ok(chunk)
    }
}

impl Drop for Array {
    fn drop(&mut self) {
        // SAFETY: the handle is ours and open.
        unsafe { sys::daos_array_close(self.handle, ptr::null_mut()) };
    }
}

pub(crate) fn array_iod(ranges: &mut [sys::daos_range_t]) -> sys::daos_array_iod_t {
    sys::daos_array_iod_t {
        arr_nr: ranges.len() as u64,
        arr_rgs: ranges.as_mut_ptr(),
        arr_nr_short_read: 0,
        arr_nr_read: 0,
    }
}
