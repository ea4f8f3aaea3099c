//! The keys of one DAOS object, through the blocking calls of libdaos.

use crate::errors::Outcome;
use crate::libdaos::{self, checked, is_error};
use crate::types::Token;
use daos_sys::{
    DAOS_ANCHOR_TYPE_EOF, DAOS_IOD_ARRAY, DAOS_IOD_SINGLE, DER_KEY2BIG, DER_REC2BIG, d_iov_t, d_sg_list_t,
    daos_anchor_t, daos_handle_t, daos_iod_t, daos_key_desc_t, daos_obj_id_t, daos_recx_t,
};
use std::ffi::{c_int, c_uint};
use std::ops::Range;
use std::ptr::null_mut;

/// The akeys of one request, and the keys of one listing.
pub(super) const BATCH: usize = 1024;
/// The buffer that a fetch tries first. Longer values take two more requests.
pub(super) const USUAL_VALUE_BYTES: usize = 512;

/// The value of an akey.
#[derive(Clone)]
pub enum Value {
    Single(Vec<u8>),
    /// Records of one size, from index 0.
    Array {
        record_bytes: usize,
        bytes: Vec<u8>,
    },
}

impl Value {
    pub fn number(number: u64) -> Value {
        Value::Single(number.to_le_bytes().into())
    }

    pub(super) fn bytes(&self) -> &[u8] {
        let (Value::Single(bytes) | Value::Array { bytes, .. }) = self;
        bytes
    }
}

/// An array that is fetched with some single values, at the same epoch. Records that were never written keep their bytes.
pub struct ArrayBuffer<'a> {
    pub akey: &'a [u8],
    pub record_bytes: usize,
    pub bytes: &'a mut [u8],
}

/// An open object, as a transaction sees it.
pub(super) struct Object {
    handle: daos_handle_t,
    tx: daos_handle_t,
}

/// The descriptors of a fetch or an update. They point into the caller's buffers.
#[derive(Default)]
struct Descriptors {
    iods: Vec<daos_iod_t>,
    extents: Vec<daos_recx_t>,
    buffers: Vec<d_iov_t>,
    lists: Vec<d_sg_list_t>,
}

fn iov(bytes: &[u8]) -> d_iov_t {
    d_iov_t { iov_buf: bytes.as_ptr().cast_mut().cast(), iov_buf_len: bytes.len(), iov_len: bytes.len() }
}

fn writable_iov(bytes: &mut [u8]) -> d_iov_t {
    d_iov_t { iov_buf: bytes.as_mut_ptr().cast(), iov_buf_len: bytes.len(), iov_len: bytes.len() }
}

fn list_of(buffer: &mut d_iov_t) -> d_sg_list_t {
    d_sg_list_t { sg_nr: 1, sg_nr_out: 0, sg_iovs: buffer }
}

fn records_of(extents: &[Range<u64>]) -> Vec<daos_recx_t> {
    extents.iter().map(|extent| daos_recx_t { rx_idx: extent.start, rx_nr: extent.end - extent.start }).collect()
}

/// The descriptor of extents that have so many bytes together.
fn array_iod(akey: &[u8], extents: &mut [daos_recx_t], bytes: usize) -> daos_iod_t {
    daos_iod_t {
        iod_name: iov(akey),
        iod_type: DAOS_IOD_ARRAY,
        iod_size: bytes as u64 / extents.iter().map(|extent| extent.rx_nr).sum::<u64>().max(1),
        iod_flags: 0,
        iod_nr: extents.len() as u32,
        iod_recxs: extents.as_mut_ptr(),
    }
}

impl Descriptors {
    fn push_single(&mut self, akey: &[u8], value_bytes: usize, buffer: d_iov_t) {
        self.iods.push(daos_iod_t {
            iod_name: iov(akey),
            iod_type: DAOS_IOD_SINGLE,
            iod_size: value_bytes as u64,
            iod_flags: 0,
            iod_nr: 1,
            iod_recxs: null_mut(),
        });
        self.extents.push(daos_recx_t { rx_idx: 0, rx_nr: 0 });
        self.buffers.push(buffer);
    }

    fn push_array(&mut self, akey: &[u8], record_bytes: usize, buffer: d_iov_t) {
        let at = self.iods.len();
        self.push_single(akey, record_bytes, buffer);
        self.iods[at].iod_type = DAOS_IOD_ARRAY;
        self.extents[at].rx_nr = (buffer.iov_len / record_bytes.max(1)) as u64;
    }

    /// Links the parts, once all are pushed.
    fn finish(&mut self) -> c_uint {
        for (iod, extent) in
            self.iods.iter_mut().zip(&mut self.extents).filter(|(iod, _)| iod.iod_type == DAOS_IOD_ARRAY)
        {
            iod.iod_recxs = extent;
        }
        self.lists = self.buffers.iter_mut().map(list_of).collect();
        self.iods.len() as c_uint
    }
}

impl Object {
    pub(super) fn open(container: daos_handle_t, [lo, hi]: Token, mode: c_uint, tx: daos_handle_t) -> Outcome<Object> {
        let mut handle = libdaos::NO_HANDLE;
        // SAFETY: libdaos checks handles; a place for the new one.
        checked(unsafe { libdaos::daos_obj_open(container, daos_obj_id_t { lo, hi }, mode, &mut handle, null_mut()) })?;
        Ok(Object { handle, tx })
    }

    /// At most [`BATCH`] single values of a dkey, and an array.
    pub(super) fn fetch(
        &self,
        dkey: &[u8],
        akeys: &[&[u8]],
        expected_bytes: usize,
        mut array: Option<ArrayBuffer>,
    ) -> Outcome<Vec<Option<Vec<u8>>>> {
        let mut values = vec![vec![0; expected_bytes]; akeys.len()];
        loop {
            let mut request = Descriptors::default();
            akeys.iter().zip(&mut values).for_each(|(akey, value)| request.push_single(akey, 0, writable_iov(value)));
            if let Some(array) = &mut array {
                request.push_array(array.akey, array.record_bytes, writable_iov(array.bytes));
            }
            let (count, iods) = (request.finish(), request.iods.as_mut_ptr());
            // SAFETY: the descriptors and their buffers outlive the call. Without lists, only sizes are fetched.
            let fetch = |lists| unsafe {
                libdaos::daos_obj_fetch(
                    self.handle,
                    self.tx,
                    0,
                    &mut iov(dkey),
                    count,
                    iods,
                    lists,
                    null_mut(),
                    null_mut(),
                )
            };
            let code = fetch(request.lists.as_mut_ptr());
            let is_too_long = is_error(code, DER_REC2BIG);
            checked(if is_too_long { fetch(null_mut()) } else { code })?;
            let sizes = request.iods.iter().map(|iod| iod.iod_size as usize);
            let is_any_longer = values.iter().zip(sizes.clone()).any(|(value, size)| size > value.len());
            if is_too_long && !is_any_longer && array.is_some() {
                // It is the array's records that are longer.
                checked(code)?;
            }
            if is_too_long {
                values.iter_mut().zip(sizes).for_each(|(value, size)| value.resize(size.max(value.len()), 0));
                continue;
            }
            values.iter_mut().zip(sizes).for_each(|(value, size)| value.truncate(size));
            return Ok(values.into_iter().map(|value| (!value.is_empty()).then_some(value)).collect());
        }
    }

    /// The size of the records of an array; 0 if it has none.
    pub(super) fn record_bytes(&self, dkey: &[u8], akey: &[u8]) -> Outcome<usize> {
        let mut request = Descriptors::default();
        request.push_array(akey, 0, iov(&[0]));
        let (count, iods) = (request.finish(), request.iods.as_mut_ptr());
        // SAFETY: the descriptors outlive the call. Without lists, only sizes are fetched.
        checked(unsafe {
            libdaos::daos_obj_fetch(
                self.handle,
                self.tx,
                0,
                &mut iov(dkey),
                count,
                iods,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(request.iods[0].iod_size as usize)
    }

    /// The object's dkeys, or the akeys of one of them, in the order of their bytes.
    pub(super) fn list(&self, dkey: Option<&[u8]>) -> Outcome<Vec<Vec<u8>>> {
        let (mut keys, mut anchor) = (Vec::new(), daos_anchor_t::default());
        let mut lengths = vec![daos_key_desc_t::default(); BATCH];
        let mut buffer = vec![0; 32 << 10];
        while u32::from(anchor.da_type) != DAOS_ANCHOR_TYPE_EOF {
            let (mut count, mut place) = (BATCH as u32, writable_iov(&mut buffer));
            let list = &mut list_of(&mut place);
            let (object, tx, descriptors) = (self.handle, self.tx, lengths.as_mut_ptr());
            // SAFETY: places for so many keys, which outlive the call.
            let code: c_int = unsafe {
                match dkey {
                    None => {
                        libdaos::daos_obj_list_dkey(object, tx, &mut count, descriptors, list, &mut anchor, null_mut())
                    }
                    Some(dkey) => {
                        let dkey = &mut iov(dkey);
                        libdaos::daos_obj_list_akey(
                            object,
                            tx,
                            dkey,
                            &mut count,
                            descriptors,
                            list,
                            &mut anchor,
                            null_mut(),
                        )
                    }
                }
            };
            if is_error(code, DER_KEY2BIG) {
                buffer.resize(buffer.len() * 2, 0);
                continue;
            }
            checked(code)?;
            let mut rest = buffer.as_slice();
            for length in &lengths[..count as usize] {
                let (key, after) = rest.split_at(length.kd_key_len as usize);
                keys.push(key.to_vec());
                rest = after;
            }
        }
        keys.sort_unstable();
        Ok(keys)
    }

    pub(super) fn update(&self, dkey: &[u8], values: &[(&[u8], &Value)]) -> Outcome<()> {
        let mut request = Descriptors::default();
        for (akey, value) in values {
            match value {
                Value::Single(bytes) => request.push_single(akey, bytes.len(), iov(bytes)),
                Value::Array { record_bytes, bytes } => request.push_array(akey, *record_bytes, iov(bytes)),
            }
        }
        let (count, iods, lists) = (request.finish(), request.iods.as_mut_ptr(), request.lists.as_mut_ptr());
        // SAFETY: the descriptors and their buffers outlive the call. A transaction copies them.
        checked(unsafe {
            libdaos::daos_obj_update(self.handle, self.tx, 0, &mut iov(dkey), count, iods, lists, null_mut())
        })
    }

    pub(super) fn punch_akeys(&self, dkey: &[u8], akeys: &[&[u8]]) -> Outcome<()> {
        let mut keys: Vec<d_iov_t> = akeys.iter().map(|akey| iov(akey)).collect();
        let (count, keys) = (keys.len() as c_uint, keys.as_mut_ptr());
        // SAFETY: the keys outlive the call.
        checked(unsafe {
            libdaos::daos_obj_punch_akeys(self.handle, self.tx, 0, &mut iov(dkey), count, keys, null_mut())
        })
    }

    /// Reads extents of an array over `bytes`, which has their size. Records that were never written keep their bytes.
    pub(super) fn fetch_extents(
        &self,
        dkey: &[u8],
        akey: &[u8],
        extents: &[Range<u64>],
        bytes: &mut [u8],
    ) -> Outcome<()> {
        let (mut extents, mut buffer) = (records_of(extents), writable_iov(bytes));
        let (iod, list) = (&mut array_iod(akey, &mut extents, bytes.len()), &mut list_of(&mut buffer));
        // SAFETY: the descriptors and their buffer outlive the call.
        checked(unsafe {
            libdaos::daos_obj_fetch(self.handle, self.tx, 0, &mut iov(dkey), 1, iod, list, null_mut(), null_mut())
        })
    }

    /// Writes extents of an array. Without bytes, it punches them.
    pub(super) fn update_extents(&self, dkey: &[u8], akey: &[u8], extents: &[Range<u64>], bytes: &[u8]) -> Outcome<()> {
        let (mut extents, mut buffer) = (records_of(extents), iov(bytes));
        let (iod, list) = (&mut array_iod(akey, &mut extents, bytes.len()), &mut list_of(&mut buffer));
        let list = if bytes.is_empty() { null_mut() } else { std::ptr::from_mut(list) };
        // SAFETY: the descriptors and their buffer outlive the call. A transaction copies them.
        checked(unsafe { libdaos::daos_obj_update(self.handle, self.tx, 0, &mut iov(dkey), 1, iod, list, null_mut()) })
    }

    pub(super) fn punch_dkey(&self, dkey: &[u8]) -> Outcome<()> {
        // SAFETY: the key outlives the call.
        checked(unsafe { libdaos::daos_obj_punch_dkeys(self.handle, self.tx, 0, 1, &mut iov(dkey), null_mut()) })
    }

    pub(super) fn punch(&self) -> Outcome<()> {
        // SAFETY: libdaos checks handles.
        checked(unsafe { libdaos::daos_obj_punch(self.handle, self.tx, 0, null_mut()) })
    }
}

impl Drop for Object {
    fn drop(&mut self) {
        // SAFETY: the handle is closed once.
        unsafe { libdaos::daos_obj_close(self.handle, null_mut()) };
    }
}
