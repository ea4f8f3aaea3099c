//! Arrays.

use super::Queue;
use super::operation::Pointing;
use crate::array::array_iod;
use crate::descriptors::{iov, iov_mut, sgl};
use crate::{Array as Blocking, ArrayStat};
use daos_common::Result;
use daos_sys as sys;

/// An open array whose calls are futures; closed on drop.
#[derive(Debug)]
pub struct Array {
    array: Blocking,
    queue: Queue,
}

/// What reading or writing one range needs beside the data.
struct Transfer {
    range: [sys::daos_range_t; 1],
    iov: [sys::d_iov_t; 1],
    iod: sys::daos_array_iod_t,
    sgl: sys::d_sg_list_t,
}

impl Transfer {
    fn new(first: u64) -> Transfer {
        let mut range = [sys::daos_range_t { rg_idx: first, rg_len: 0 }];
        let mut iov = [iov(&[])];
        Transfer { iod: array_iod(&mut range), sgl: sgl(&mut iov), range, iov }
    }

    /// The descriptors of a call with this memory, which stay valid while neither moves.
    fn over(&mut self, memory: sys::d_iov_t) -> (*mut sys::daos_array_iod_t, *mut sys::d_sg_list_t) {
        self.range[0].rg_len = memory.iov_buf_len as u64;
        self.iov = [memory];
        (self.iod, self.sgl) = (array_iod(&mut self.range), sgl(&mut self.iov));
        (&raw mut self.iod, &raw mut self.sgl)
    }
}

impl Queue {
    /// As [`Array::read_bytes`], of an array that is open for blocking calls.
    ///
    /// # Errors
    /// As [`Blocking::read_bytes`].
    pub async fn read_bytes(
        &self,
        array: &Blocking,
        tx: sys::daos_handle_t,
        first: u64,
        room: Vec<u8>,
    ) -> Result<Vec<u8>> {
        let (array, arguments) = (array.raw(), (room, Pointing(Transfer::new(first))));
        // SAFETY: the pointers are to the arguments and into the room.
        let mut read = unsafe {
            self.call("daos_array_read", arguments, move |(room, transfer), event| {
                let (iod, sgl) = transfer.0.over(iov_mut(room));
                sys::daos_array_read(array, tx, iod, sgl, event)
            })
        }
        .await?;
        let (room, transfer) = &mut *read;
        room.truncate(transfer.0.iod.arr_nr_read as usize);
        Ok(std::mem::take(room))
    }

    /// As [`Array::write_bytes`], of an array that is open for blocking calls.
    ///
    /// # Errors
    /// As [`Blocking::write_bytes`].
    pub async fn write_bytes<B>(&self, array: &Blocking, tx: sys::daos_handle_t, first: u64, bytes: B) -> Result<()>
    where
        B: AsRef<[u8]> + Send + 'static,
    {
        let (array, arguments) = (array.raw(), (bytes, Pointing(Transfer::new(first))));
        // SAFETY: the pointers are to the arguments and to the bytes, which are only read.
        let written = unsafe {
            self.call("daos_array_write", arguments, move |(bytes, transfer), event| {
                let (iod, sgl) = transfer.0.over(iov((*bytes).as_ref()));
                sys::daos_array_write(array, tx, iod, sgl, event)
            })
        };
        written.await.map(drop)
    }
}

impl Array {
    /// An open array whose calls go through a queue.
    pub fn new(queue: &Queue, array: Blocking) -> Array {
        Array { array, queue: queue.clone() }
    }

    /// The same array for calls that block.
    pub fn blocking(&self) -> &Blocking {
        &self.array
    }

    /// Reads an array of bytes from `first` on until the room is full; the room, cut where the array ends.
    ///
    /// # Errors
    /// As [`Blocking::read_bytes`].
    pub async fn read_bytes(&self, tx: sys::daos_handle_t, first: u64, room: Vec<u8>) -> Result<Vec<u8>> {
        self.queue.read_bytes(&self.array, tx, first, room).await
    }

    /// Writes an array of bytes from `first` on.
    ///
    /// # Errors
    /// As [`Blocking::write_bytes`].
    pub async fn write_bytes<B>(&self, tx: sys::daos_handle_t, first: u64, bytes: B) -> Result<()>
    where
        B: AsRef<[u8]> + Send + 'static,
    {
        self.queue.write_bytes(&self.array, tx, first, bytes).await
    }

    /// Punches a range of cells.
    ///
    /// # Errors
    /// As [`Blocking::punch`].
    pub async fn punch(&self, tx: sys::daos_handle_t, first: u64, cells: u64) -> Result<()> {
        let (array, arguments) = (self.array.raw(), Pointing(Transfer::new(first)));
        // SAFETY: the pointers are to the arguments.
        let punched = unsafe {
            self.queue.call("daos_array_punch", arguments, move |transfer, event| {
                transfer.0.range[0].rg_len = cells;
                transfer.0.iod = array_iod(&mut transfer.0.range);
                sys::daos_array_punch(array, tx, &mut transfer.0.iod, event)
            })
        };
        punched.await.map(drop)
    }

    /// Cells up to the last one written.
    ///
    /// # Errors
    /// As [`Blocking::size`].
    pub async fn size(&self, tx: sys::daos_handle_t) -> Result<u64> {
        let array = self.array.raw();
        // SAFETY: the pointer is to the arguments.
        let size = unsafe {
            self.queue
                .call("daos_array_get_size", 0, move |size, event| sys::daos_array_get_size(array, tx, size, event))
        };
        size.await.map(|size| *size)
    }

    /// Cuts or extends the array.
    ///
    /// # Errors
    /// As [`Blocking::set_size`].
    pub async fn set_size(&self, tx: sys::daos_handle_t, size: u64) -> Result<()> {
        let array = self.array.raw();
        // SAFETY: there are no pointers.
        let set = unsafe {
            self.queue
                .call("daos_array_set_size", (), move |(), event| sys::daos_array_set_size(array, tx, size, event))
        };
        set.await.map(drop)
    }

    /// Size, newest epoch and what is stored, in one round trip.
    ///
    /// # Errors
    /// As [`Blocking::stat`].
    pub async fn stat(&self, tx: sys::daos_handle_t) -> Result<ArrayStat> {
        let array = self.array.raw();
        let places = (sys::daos_array_stbuf_t { st_size: 0, st_max_epoch: 0 }, 0);
        // SAFETY: the pointers are to the arguments.
        let told = unsafe {
            self.queue.call("daos_array_stat_stored", places, move |(stat, stored), event| {
                sys::daos_array_stat_stored(array, tx, stat, stored, event)
            })
        }
        .await?;
        let (stat, stored) = &*told;
        Ok(ArrayStat { size: stat.st_size, max_epoch: stat.st_max_epoch, stored: *stored })
    }
}
