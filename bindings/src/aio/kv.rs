//! Key-value objects.

use super::Queue;
use super::listing::list;
use crate::kv::c_key;
use crate::{Anchor, KeyValue as Blocking};
use daos_common::Keys;
use daos_common::Result;
use daos_sys as sys;
use std::ptr;

/// An open key-value object whose calls are futures; closed on drop.
#[derive(Debug)]
pub struct KeyValue {
    object: Blocking,
    queue: Queue,
}

impl KeyValue {
    /// An open object whose calls go through a queue.
    pub fn new(queue: &Queue, object: Blocking) -> KeyValue {
        KeyValue { object, queue: queue.clone() }
    }

    /// The same object for calls that block.
    pub fn blocking(&self) -> &Blocking {
        &self.object
    }

    /// Writes the value of a key, in place of an older one.
    ///
    /// # Errors
    /// As [`Blocking::put`].
    pub async fn put<B>(&self, tx: sys::daos_handle_t, flags: u64, key: &str, value: B) -> Result<()>
    where
        B: AsRef<[u8]> + Send + 'static,
    {
        let object = self.object.raw();
        // SAFETY: the pointers are to key and value, which are only read.
        let put = unsafe {
            self.queue.call("daos_kv_put", (c_key(key)?, value), move |(key, value), event| {
                let value: &[u8] = (*value).as_ref();
                sys::daos_kv_put(object, tx, flags, key.as_ptr(), value.len() as u64, value.as_ptr().cast(), event)
            })
        };
        put.await.map(drop)
    }

    /// Reads the value of a key; the room, cut to the value, of which nothing is left if the key isn't there.
    ///
    /// # Errors
    /// As [`Blocking::get`].
    pub async fn get(&self, tx: sys::daos_handle_t, key: &str, room: Vec<u8>) -> Result<Vec<u8>> {
        let (object, arguments) = (self.object.raw(), (c_key(key)?, room, 0));
        // SAFETY: the pointers are to the arguments and into the room.
        let mut got = unsafe {
            self.queue.call("daos_kv_get", arguments, move |(key, room, size), event| {
                *size = room.len() as u64;
                sys::daos_kv_get(object, tx, 0, key.as_ptr(), size, room.as_mut_ptr().cast(), event)
            })
        }
        .await?;
        let (_, room, size) = &mut *got;
        room.truncate(*size as usize);
        Ok(std::mem::take(room))
    }

    /// Bytes of a key's value; 0 if the key isn't there.
    ///
    /// # Errors
    /// As [`Blocking::size`].
    pub async fn size(&self, tx: sys::daos_handle_t, key: &str) -> Result<usize> {
        let object = self.object.raw();
        // SAFETY: the pointers are to the arguments.
        let size = unsafe {
            self.queue.call("daos_kv_get", (c_key(key)?, 0), move |(key, size), event| {
                sys::daos_kv_get(object, tx, 0, key.as_ptr(), size, ptr::null_mut(), event)
            })
        };
        size.await.map(|asked| asked.1 as usize)
    }

    /// Removes a key.
    ///
    /// # Errors
    /// As [`Blocking::remove`].
    pub async fn remove(&self, tx: sys::daos_handle_t, flags: u64, key: &str) -> Result<()> {
        let object = self.object.raw();
        // SAFETY: the pointer is to the key, which is only read.
        let removed = unsafe {
            self.queue.call("daos_kv_remove", c_key(key)?, move |key, event| {
                sys::daos_kv_remove(object, tx, flags, key.as_ptr(), event)
            })
        };
        removed.await.map(drop)
    }

    /// Lists up to `limit` keys of at most `longest` bytes each from the anchor on; an empty list before [`Anchor::is_eof`] is no
    /// end. The anchor moves on when the listing has ended well.
    ///
    /// # Errors
    /// As [`Blocking::list`].
    pub async fn list(
        &self,
        tx: sys::daos_handle_t,
        anchor: &mut Anchor,
        limit: usize,
        longest: usize,
    ) -> Result<Keys> {
        let object = self.object.raw();
        // SAFETY: the pointers are to the arguments of the listing.
        unsafe {
            list(&self.queue, "daos_kv_list", Vec::new(), anchor, (limit, longest), move |list, event| {
                let (number, descriptors, sgl) = list.pointing.0.1.places();
                sys::daos_kv_list(object, tx, number, descriptors, sgl, &mut list.anchor.0, event)
            })
        }
        .await
    }
}
