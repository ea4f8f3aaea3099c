//! Reads and writes of an array over buffers that may be a C caller's, blocking or with that caller's event.
//!
//! The data never passes through here. All that a C caller promises is stated once, where its pointers are wrapped.

use crate::descriptors::{iov, iov_mut, sgl};
use crate::{Array, ContRef, NO_TX, Transaction, TxRef, check};
use daos_common::{Der, Result};
use daos_sys as sys;
use smallvec::{SmallVec, smallvec};
use std::ffi::c_void;
use std::marker::PhantomData;
use std::ptr::null_mut;

/// Longest append that is a single transaction with its data. Well below what a transaction may hold.
const APPEND_MAX_BYTES: u64 = 16 << 20;

/// A scatter-gather list, valid for `'a`.
pub struct Buffers<'a> {
    /// A caller's list; NULL: `iovs` is the list.
    callers: *mut sys::d_sg_list_t,
    iovs: SmallVec<[sys::d_iov_t; 1]>,
    is_writable: bool,
    _memory: PhantomData<&'a mut [u8]>,
}

impl<'a> Buffers<'a> {
    /// A buffer to read into.
    pub fn of_mut(buffer: &'a mut [u8]) -> Buffers<'a> {
        Buffers { callers: null_mut(), iovs: smallvec![iov_mut(buffer)], is_writable: true, _memory: PhantomData }
    }

    /// Bytes to write, in order.
    pub fn of_parts(parts: &[&'a [u8]]) -> Buffers<'a> {
        let iovs = parts.iter().filter(|part| !part.is_empty()).map(|part| iov(part)).collect();
        Buffers { callers: null_mut(), iovs, is_writable: false, _memory: PhantomData }
    }

    /// A C caller's buffer.
    ///
    /// # Safety
    /// It has `bytes`, and is valid for `'a`: for writing, if it is read into.
    pub unsafe fn from_raw(buffer: *mut c_void, bytes: usize) -> Buffers<'a> {
        let iovs = smallvec![sys::d_iov_t { iov_buf: buffer, iov_buf_len: bytes, iov_len: bytes }];
        Buffers { iovs, ..Buffers::of_mut(&mut []) }
    }

    /// A C caller's list.
    ///
    /// # Safety
    /// NULL, or it and its iovs are valid for `'a`, and its buffers as for [`Buffers::from_raw`].
    ///
    /// # Errors
    /// `INVAL`: no list, or no iovs.
    pub unsafe fn from_list(list: *mut sys::d_sg_list_t) -> Result<Buffers<'a>> {
        // SAFETY: the caller's promise.
        match unsafe { list.as_ref() } {
            Some(it) if it.sg_nr == 0 || !it.sg_iovs.is_null() => {
                Ok(Buffers { callers: list, ..Buffers::of_mut(&mut []) })
            }
            _ => Err(Der::INVAL.into()),
        }
    }

    fn bytes(&self) -> Option<u64> {
        // SAFETY: a caller's list is valid for `'a`, and has `sg_nr` iovs.
        let iovs = match unsafe { self.callers.as_ref() } {
            Some(list) if list.sg_nr == 0 => &[],
            // SAFETY: as above.
            Some(list) => unsafe { std::slice::from_raw_parts(list.sg_iovs, list.sg_nr as usize) },
            None => &self.iovs[..],
        };
        iovs.iter().try_fold(0u64, |bytes, iov| bytes.checked_add(iov.iov_len as u64))
    }
}

/// A C caller's event, which carries an errno as those of libdfs do.
pub struct Event<'a>(*mut sys::daos_event_t, PhantomData<&'a mut &'a ()>);

impl<'a> Event<'a> {
    /// `None` for NULL.
    ///
    /// # Safety
    /// It is initialised. It, and all that is borrowed for `'a` by the call that takes it, stay valid until it completes.
    pub unsafe fn from_raw(event: *mut sys::daos_event_t) -> Option<Event<'a>> {
        (!event.is_null()).then_some(Event(event, PhantomData))
    }

    /// Runs a blocking call, which sets all its outputs, and completes the event if it succeeds.
    ///
    /// # Errors
    /// The event can't be launched, and the call was not run; or the call's error, which leaves the event as it was.
    pub fn complete_after<E: From<daos_common::Error>>(
        event: Option<Self>,
        call: impl FnOnce() -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        let Some(event) = event else { return call() };
        // SAFETY: the promise of `from_raw`.
        check(unsafe { sys::daos_event_set_finisher(event.0, None, null_mut()) }, "launching the event")?;
        call()?;
        // SAFETY: the promise of `from_raw`.
        Ok(check(unsafe { sys::daos_event_succeed(event.0) }, "completing the event")?)
    }
}

/// Ranges of an array of bytes, and the buffers for them.
pub struct Transfer<'a> {
    ranges: SmallVec<[sys::daos_range_t; 1]>,
    buffers: Buffers<'a>,
    /// What the library is given; they point into the fields above while a call lasts.
    iod: sys::daos_array_iod_t,
    list: sys::d_sg_list_t,
}

type Call = unsafe extern "C" fn(
    TxRef,
    TxRef,
    *mut sys::daos_array_iod_t,
    *mut sys::d_sg_list_t,
    *mut sys::daos_event_t,
) -> i32;

impl<'a> Transfer<'a> {
    /// Of these ranges, in order.
    pub fn new(ranges: &[sys::daos_range_t], buffers: Buffers<'a>) -> Transfer<'a> {
        Transfer { ranges: ranges.into(), buffers, iod: Default::default(), list: sgl(&mut []) }
    }

    /// Of all of the buffers, from `offset` on.
    ///
    /// # Errors
    /// `INVAL`: that ends beyond 2^64.
    pub fn at(offset: u64, buffers: Buffers<'a>) -> Result<Transfer<'a>> {
        let bytes = buffers.bytes().filter(|bytes| offset.checked_add(*bytes).is_some()).ok_or(Der::INVAL)?;
        Ok(Transfer::new(&[sys::daos_range_t { rg_idx: offset, rg_len: bytes }][..usize::from(bytes > 0)], buffers))
    }

    /// Whether the ranges, of bytes, are as long as the buffers.
    pub fn fits_buffers(&self) -> bool {
        let bytes = self.ranges.iter().try_fold(0u64, |bytes, range| bytes.checked_add(range.rg_len));
        bytes.is_some() && bytes == self.buffers.bytes()
    }

    /// Whether it asks for no bytes.
    pub fn is_empty(&self) -> bool {
        self.ranges.iter().all(|range| range.rg_len == 0)
    }

    /// # Safety
    /// With an event, `self` stays where it is until that completes.
    unsafe fn launch(&mut self, call: Call, array: &Array, tx: TxRef, event: *mut sys::daos_event_t) -> i32 {
        self.iod = crate::array::array_iod(&mut self.ranges);
        let list = self.list();
        // SAFETY: the descriptors are ours, and the buffers valid for `'a`.
        unsafe { call(array.raw(), tx, &mut self.iod, list, event) }
    }

    fn list(&mut self) -> *mut sys::d_sg_list_t {
        self.list = sgl(&mut self.buffers.iovs);
        if self.buffers.callers.is_null() { &raw mut self.list } else { self.buffers.callers }
    }

    /// Reads; how many bytes.
    ///
    /// # Errors
    /// What `daos_array_read` returns.
    ///
    /// # Panics
    /// The buffers are those of [`Buffers::of_parts`].
    pub fn read(&mut self, array: &Array, tx: TxRef) -> Result<u64> {
        assert!(self.buffers.is_writable);
        // SAFETY: the call blocks.
        check(unsafe { self.launch(sys::daos_array_read, array, tx, null_mut()) }, "file transfer")?;
        Ok(self.iod.arr_nr_read)
    }

    /// Writes.
    ///
    /// # Errors
    /// What `daos_array_write` returns.
    pub fn write(&mut self, array: &Array, tx: TxRef) -> Result<()> {
        // SAFETY: the call blocks.
        check(unsafe { self.launch(sys::daos_array_write, array, tx, null_mut()) }, "file transfer")
    }

    /// Starts a read. If it succeeds, `then` gets the bytes that were read before any callback of the event runs, and gives its errno.
    ///
    /// # Errors
    /// The event can't be used. All other errors complete it.
    ///
    /// # Panics
    /// As [`Transfer::read`].
    pub fn start_read(
        self,
        array: &Array,
        tx: TxRef,
        event: Event<'a>,
        then: impl FnOnce(&mut Self, u64) -> i32 + 'a,
    ) -> Result<()> {
        assert!(self.buffers.is_writable);
        self.start(sys::daos_array_read, array, tx, event, then)
    }

    /// Starts a write.
    ///
    /// # Errors
    /// As [`Transfer::start_read`].
    pub fn start_write(self, array: &Array, event: Event<'a>) -> Result<()> {
        self.start(sys::daos_array_write, array, NO_TX, event, |_, _| 0)
    }

    fn start<F: FnOnce(&mut Self, u64) -> i32>(
        self,
        call: Call,
        array: &Array,
        tx: TxRef,
        event: Event<'a>,
        then: F,
    ) -> Result<()> {
        let boxed = Box::into_raw(Box::new((self, then)));
        // SAFETY: the event is initialised; `complete` takes the box back once.
        let mut rc = unsafe { sys::daos_event_set_finisher(event.0, Some(Self::complete::<F>), boxed.cast()) };
        // SAFETY: after a launch the box lives until the event completes. Without one it is still ours.
        unsafe {
            if rc == 0 {
                sys::daos_event_errno_rc(event.0);
                rc = (*boxed).0.launch(call, array, tx, event.0);
                if rc == 0 {
                    return Ok(());
                }
                sys::daos_event_set_finisher(event.0, None, null_mut());
            }
            drop(Box::from_raw(boxed));
        }
        check(rc, "launching the event")
    }

    unsafe extern "C" fn complete<F: FnOnce(&mut Self, u64) -> i32>(
        boxed: *mut c_void,
        _: *mut sys::daos_event_t,
        rc: i32,
    ) -> i32 {
        // SAFETY: the box that `start` gave away; completions run once.
        let (mut transfer, then) = *unsafe { Box::from_raw(boxed.cast::<(Self, F)>()) };
        let read = transfer.iod.arr_nr_read;
        if rc == 0 { then(&mut transfer, read) } else { 0 }
    }
}

impl Array {
    /// Writes behind the end of an array of bytes, and gives the offset. Whatever others append or write at the same time, the bytes
    /// are contiguous and overwrite nothing.
    ///
    /// Within the first chunk of a file it is one update, if the pool has the newest format.
    /// Otherwise it is a transaction over the size and the data: three round trips, and again after each conflict. More than 16 MiB reserve their
    /// range by such a transaction over its last byte, and follow by an ordinary write: until that has ended, or for good if it fails,
    /// the range reads as zeros.
    ///
    /// # Errors
    /// `OVERFLOW`: the array would be longer than 2^63-1; what the engines say.
    pub fn append(&self, cont: ContRef, buffers: Buffers<'_>) -> Result<u64> {
        let mut data = Transfer::at(0, buffers)?;
        let Some(bytes) = data.ranges.first().map(|range| range.rg_len) else { return self.size(NO_TX) };
        let mut offset = 0;
        // SAFETY: the call blocks, and only reads the buffers.
        match unsafe { sys::daos_array_try_append(self.raw(), data.list(), &mut offset) } {
            rc if rc == Der::NEED_TX.rc() => {}
            rc => return check(rc, "file transfer").map(|()| offset),
        }
        let (is_whole, mut last_byte) = (bytes <= APPEND_MAX_BYTES, Transfer::at(0, Buffers::of_parts(&[&[0]]))?);
        // The buffers are read at the commit, and outlive it.
        let transaction = Transaction::with_flags(cont, sys::DAOS_TF_ZERO_COPY.into())?;
        let mut reserve = || {
            let offset = self.size(transaction.tx())?;
            let end = offset.checked_add(bytes).filter(|end| i64::try_from(*end).is_ok()).ok_or(Der::OVERFLOW)?;
            (data.ranges[0].rg_idx, last_byte.ranges[0].rg_idx) = (offset, end - 1);
            if is_whole { data.write(self, transaction.tx()) } else { last_byte.write(self, transaction.tx()) }?;
            transaction.commit().map(|()| offset)
        };
        let offset = loop {
            match reserve() {
                Err(error) if error.code() == Der::TX_RESTART => transaction.restart()?,
                done => break done?,
            }
        };
        if is_whole { Ok(offset) } else { data.write(self, NO_TX).map(|()| offset) }
    }
}
