//! Key-value objects: a value of bytes for each key, which is a text.

use crate::object::list;
use crate::{Anchor, ContRef, ObjectMode, check};
use daos_common::Keys;
use daos_common::{Der, ObjectId, Result};
use daos_sys as sys;
use std::ffi::CString;
use std::ptr;

/// An open key-value object; closed on drop.
#[derive(Debug)]
pub struct KeyValue {
    handle: sys::daos_handle_t,
}

/// A key as the library takes it.
///
/// # Errors
/// `INVAL`: it has a NUL byte.
pub(crate) fn c_key(key: &str) -> Result<CString> {
    CString::new(key).map_err(|_| Der::INVAL.err(format!("the key {key:?} has a NUL byte")))
}

impl KeyValue {
    /// Opens an object of type `DAOS_OT_KV_HASHED` or `DAOS_OT_KV_LEXICAL`; no message is sent.
    ///
    /// # Errors
    /// `NO_HDL`; `INVAL`: another type.
    pub fn open(cont: ContRef, oid: ObjectId, mode: ObjectMode) -> Result<KeyValue> {
        let (mut handle, oid) = (sys::daos_handle_t { cookie: 0 }, sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi });
        // SAFETY: `handle` is live.
        let rc = unsafe { sys::daos_kv_open(cont.raw(), oid, mode.bits(), &mut handle, ptr::null_mut()) };
        check(rc, "daos_kv_open")?;
        Ok(KeyValue { handle })
    }

    /// The C handle, valid while this lives.
    pub fn raw(&self) -> sys::daos_handle_t {
        self.handle
    }

    /// Writes the value of a key, in place of an older one.
    ///
    /// # Errors
    /// `INVAL`: no key, or one with a NUL byte; `EXIST`, `NONEXIST` by `DAOS_COND_KEY_INSERT` and `DAOS_COND_KEY_UPDATE` in `flags`;
    /// `NOSPACE`, `NO_PERM`, and what the fabric gives.
    pub fn put(&self, tx: sys::daos_handle_t, flags: u64, key: &str, value: &[u8]) -> Result<()> {
        let (key, bytes) = (c_key(key)?, value.as_ptr().cast());
        // SAFETY: key and value are live and only read.
        let rc = unsafe {
            sys::daos_kv_put(self.handle, tx, flags, key.as_ptr(), value.len() as u64, bytes, ptr::null_mut())
        };
        check(rc, "daos_kv_put")
    }

    /// Reads the value of a key; its bytes, 0 if the key isn't there.
    ///
    /// # Errors
    /// `REC2BIG`: the room is too small, see [`KeyValue::size`]; `INVAL` as [`KeyValue::put`]; what the fabric gives.
    pub fn get(&self, tx: sys::daos_handle_t, key: &str, room: &mut [u8]) -> Result<usize> {
        self.look(tx, key, room.len() as u64, room.as_mut_ptr())
    }

    /// Bytes of a key's value; 0 if the key isn't there.
    ///
    /// # Errors
    /// As [`KeyValue::get`].
    pub fn size(&self, tx: sys::daos_handle_t, key: &str) -> Result<usize> {
        self.look(tx, key, 0, ptr::null_mut())
    }

    /// Reads into `size` bytes at `room`, which only this call has, or asks for the size where that is NULL.
    fn look(&self, tx: sys::daos_handle_t, key: &str, mut size: u64, room: *mut u8) -> Result<usize> {
        let key = c_key(key)?;
        // SAFETY: the key is live and only read, `size` and the room are this call's.
        let rc = unsafe { sys::daos_kv_get(self.handle, tx, 0, key.as_ptr(), &mut size, room.cast(), ptr::null_mut()) };
        check(rc, "daos_kv_get").map(|()| size as usize)
    }

    /// Removes a key.
    ///
    /// # Errors
    /// `NONEXIST` by `DAOS_COND_KEY_REMOVE` in `flags`; otherwise as [`KeyValue::put`].
    pub fn remove(&self, tx: sys::daos_handle_t, flags: u64, key: &str) -> Result<()> {
        let key = c_key(key)?;
        // SAFETY: the key is live and only read.
        let rc = unsafe { sys::daos_kv_remove(self.handle, tx, flags, key.as_ptr(), ptr::null_mut()) };
        check(rc, "daos_kv_remove")
    }

    /// Lists up to `limit` keys of at most `longest` bytes each from the anchor on; an empty list before [`Anchor::is_eof`] is no
    /// end.
    ///
    /// # Errors
    /// `KEY2BIG`: one is longer; what the fabric gives.
    pub fn list(&self, tx: sys::daos_handle_t, anchor: &mut Anchor, limit: usize, longest: usize) -> Result<Keys> {
        list(limit, longest, |number, descriptors, sgl| {
            // SAFETY: all of it is live, with room for so many keys.
            let rc =
                unsafe { sys::daos_kv_list(self.handle, tx, number, descriptors, sgl, &mut anchor.0, ptr::null_mut()) };
            check(rc, "daos_kv_list")
        })
    }
}

impl Drop for KeyValue {
    fn drop(&mut self) {
        // SAFETY: the handle is ours and open; closing cannot fail in a way that matters here.
        unsafe { sys::daos_kv_close(self.handle, ptr::null_mut()) };
    }
}
