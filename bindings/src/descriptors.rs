//! What calls on objects pass to the library beside the data: built here, for calls that block and for those that don't.
//!
//! These point to keys and data that must stay until the call has ended, and must themselves stay where they are meanwhile.

use crate::{FetchValue, UpdateValue};
use daos_common::Keys;
use daos_common::{Der, Result};
use daos_sys as sys;
use smallvec::SmallVec;
use std::ffi::c_void;
use std::ptr;

/// `DAOS_REC_ANY`: whatever size the value has.
const REC_ANY: u64 = 0;
const IOD_SINGLE: u32 = 1;
pub(crate) const IOD_ARRAY: u32 = 2;

/// A C iov over bytes that the library only reads.
pub(crate) fn iov(bytes: &[u8]) -> sys::d_iov_t {
    sys::d_iov_t { iov_buf: bytes.as_ptr() as *mut c_void, iov_buf_len: bytes.len(), iov_len: bytes.len() }
}

/// A C iov over room that the library may fill.
pub(crate) fn iov_mut(bytes: &mut [u8]) -> sys::d_iov_t {
    sys::d_iov_t { iov_buf: bytes.as_mut_ptr().cast(), iov_buf_len: bytes.len(), iov_len: bytes.len() }
}

/// A C scatter-gather list over iovs.
pub(crate) fn sgl(iovs: &mut [sys::d_iov_t]) -> sys::d_sg_list_t {
    sys::d_sg_list_t { sg_nr: iovs.len() as u32, sg_nr_out: 0, sg_iovs: iovs.as_mut_ptr() }
}

/// A C descriptor of an akey's value or records.
pub(crate) fn iod(akey: &[u8], kind: u32, size: u64, recxs: &mut [sys::daos_recx_t]) -> sys::daos_iod_t {
    // SAFETY: plain data whose zero value is valid.
    let mut iod: sys::daos_iod_t = unsafe { std::mem::zeroed() };
    iod.iod_name = iov(akey);
    iod.iod_type = kind as _;
    iod.iod_size = size;
    iod.iod_nr = if kind == IOD_SINGLE { 1 } else { recxs.len() as u32 };
    iod.iod_recxs = if recxs.is_empty() { ptr::null_mut() } else { recxs.as_mut_ptr() };
    iod
}

/// Most calls have one akey, of one part.
type Few<T> = SmallVec<[T; 1]>;

/// Descriptors and lists of akeys, and the extents and iovs of all, one behind the other.
#[derive(Default)]
struct Akeys {
    iods: Few<sys::daos_iod_t>,
    sgls: Few<sys::d_sg_list_t>,
    /// One for each iov; those of single values mean nothing.
    recxs: Few<sys::daos_recx_t>,
    iovs: Few<sys::d_iov_t>,
}

impl Akeys {
    /// Adds an akey with the parts of its memory, each with the index of its first record.
    fn add(&mut self, mut iod: sys::daos_iod_t, parts: impl IntoIterator<Item = (u64, sys::d_iov_t)>) {
        let mut list = sgl(&mut []);
        for (index, part) in parts {
            self.recxs.push(sys::daos_recx_t { rx_idx: index, rx_nr: part.iov_len as u64 });
            self.iovs.push(part);
            list.sg_nr += 1;
        }
        if iod.iod_type == IOD_ARRAY {
            iod.iod_nr = list.sg_nr;
        }
        self.iods.push(iod);
        self.sgls.push(list);
    }

    /// Number, descriptors and lists for a call, valid while this stays where it is.
    fn places(&mut self) -> (u32, *mut sys::daos_iod_t, *mut sys::d_sg_list_t) {
        let (recxs, iovs, mut at) = (self.recxs.as_mut_ptr(), self.iovs.as_mut_ptr(), 0);
        for (iod, list) in self.iods.iter_mut().zip(&mut self.sgls) {
            if iod.iod_type == IOD_ARRAY {
                iod.iod_recxs = recxs.wrapping_add(at);
            }
            list.sg_iovs = iovs.wrapping_add(at);
            at += list.sg_nr as usize;
        }
        (self.iods.len() as u32, self.iods.as_mut_ptr(), self.sgls.as_mut_ptr())
    }
}

/// An update of akeys.
#[derive(Default)]
pub(crate) struct Change(Akeys);

impl Change {
    pub(crate) fn new(akeys: &[(&[u8], UpdateValue<'_>)]) -> Change {
        let mut all = Akeys::default();
        for (akey, value) in akeys {
            match value {
                UpdateValue::Single(bytes) => {
                    all.add(iod(akey, IOD_SINGLE, bytes.len() as u64, &mut []), [(0, iov(bytes))])
                }
                UpdateValue::Bytes(extents) => {
                    all.add(iod(akey, IOD_ARRAY, 1, &mut []), extents.iter().map(|it| (it.index, iov(it.bytes))));
                }
            }
        }
        Change(all)
    }

    /// Calls `daos_obj_update`; what that answers.
    ///
    /// # Safety
    /// This, the dkey, and all that they point to stay until the call has ended.
    pub(crate) unsafe fn launch(
        &mut self,
        object: sys::daos_handle_t,
        tx: sys::daos_handle_t,
        flags: u64,
        dkey: *mut sys::d_iov_t,
        event: *mut sys::daos_event_t,
    ) -> i32 {
        let (count, iods, sgls) = self.0.places();
        // SAFETY: the caller's promise; the library reads the data and writes only iods, sgls and iovs.
        unsafe { sys::daos_obj_update(object, tx, flags, dkey, count, iods, sgls, event) }
    }
}

/// A fetch of akeys.
#[derive(Default)]
pub(crate) struct Look(Akeys);

impl Look {
    pub(crate) fn new(akeys: &mut [(&[u8], FetchValue<'_>)]) -> Look {
        let mut all = Akeys::default();
        for (akey, value) in akeys {
            match value {
                FetchValue::Single { room, .. } => {
                    all.add(iod(akey, IOD_SINGLE, REC_ANY, &mut []), (!room.is_empty()).then(|| (0, iov_mut(room))));
                }
                FetchValue::Bytes { extent, .. } => {
                    all.add(iod(akey, IOD_ARRAY, 1, &mut []), [(extent.index, iov_mut(extent.bytes))]);
                }
            }
        }
        Look(all)
    }

    /// Calls `daos_obj_fetch`; what that answers.
    ///
    /// # Safety
    /// As [`Change::launch`]; nobody else has the rooms.
    pub(crate) unsafe fn launch(
        &mut self,
        object: sys::daos_handle_t,
        tx: sys::daos_handle_t,
        flags: u64,
        dkey: *mut sys::d_iov_t,
        event: *mut sys::daos_event_t,
    ) -> i32 {
        let (count, iods, sgls) = self.0.places();
        // SAFETY: the caller's promise.
        unsafe { sys::daos_obj_fetch(object, tx, flags, dkey, count, iods, sgls, ptr::null_mut(), event) }
    }

    /// Size of the single value at this place of the call; 0: not there.
    pub(crate) fn size(&self, at: usize) -> usize {
        self.0.iods[at].iod_size as usize
    }

    /// Whether the akey at this place of the call has records.
    pub(crate) fn found(&self, at: usize) -> bool {
        self.0.sgls[at].sg_nr_out != 0 && self.0.iods[at].iod_size != 0
    }
}

/// A listing of keys.
pub(crate) struct Listing {
    number: u32,
    room: Vec<u8>,
    descriptors: Vec<sys::daos_key_desc_t>,
    iov: [sys::d_iov_t; 1],
    sgl: sys::d_sg_list_t,
}

impl Listing {
    /// Room for `limit` keys of at most `longest` bytes each.
    pub(crate) fn new(limit: usize, longest: usize) -> Result<Listing> {
        let number = u32::try_from(limit).map_err(|_| Der::INVAL.err("too many keys asked for"))?;
        // Not cleared: keys are mostly far shorter than they may be.
        let room = Vec::with_capacity(limit.saturating_mul(longest));
        // SAFETY: plain data whose zero value is valid.
        let descriptors: Vec<sys::daos_key_desc_t> = vec![unsafe { std::mem::zeroed() }; limit];
        Ok(Listing { number, room, descriptors, iov: [iov(&[])], sgl: sgl(&mut []) })
    }

    /// What the call fills, valid while this stays where it is.
    pub(crate) fn places(&mut self) -> (*mut u32, *mut sys::daos_key_desc_t, *mut sys::d_sg_list_t) {
        self.iov =
            [sys::d_iov_t { iov_buf: self.room.as_mut_ptr().cast(), iov_buf_len: self.room.capacity(), iov_len: 0 }];
        self.sgl = sgl(&mut self.iov);
        (&raw mut self.number, self.descriptors.as_mut_ptr(), &raw mut self.sgl)
    }

    /// The keys, after the call.
    pub(crate) fn keys(&mut self) -> Result<Keys> {
        // SAFETY: the length is 0 unless the library has filled so many bytes.
        unsafe { self.room.set_len(self.iov[0].iov_len.min(self.room.capacity())) };
        let lengths = self.descriptors.iter().take(self.number as usize).map(|descriptor| descriptor.kd_key_len);
        let keys = Keys::cut(std::mem::take(&mut self.room), lengths);
        keys.ok_or_else(|| Der::TRUNC.err("listed keys overrun their buffer"))
    }
}
