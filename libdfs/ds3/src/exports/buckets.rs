//! `ds3_bucket_*`, without the listings of what is in a bucket.

use super::arguments::{
    give, handle, input, out, put_end, put_record, put_text, slice, slots, take, text, text_within,
};
use super::{on_store, with_event};
use crate::buckets::{self, Bucket};
use crate::store::Store;
use daos_dfs::errno::{Errno, Result};
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};
use std::ptr::null_mut;

const NAME_BYTES: usize = sys::DS3_MAX_BUCKET_NAME as usize;

export! { NegativeErrno;
    fn ds3_bucket_list(
        nbuck: *mut sys::daos_size_t,
        buf: *mut sys::ds3_bucket_info,
        marker: *mut c_char,
        is_truncated: *mut bool,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            on_store(ds3, ev, |store| {
                let count = out(nbuck)?;
                let infos = slots(buf, *count as usize)?;
                let page = buckets::list(store, text_within(marker, NAME_BYTES - 1)?, infos.len())?;
                infos.iter_mut().zip(&page.entries).try_for_each(|(info, (name, record))| put(info, name, record))?;
                *count = page.entries.len() as u64;
                put_end(&page, (marker, NAME_BYTES), is_truncated)
            })
        }
    }

    fn ds3_bucket_create(
        name: *const c_char,
        info: *mut sys::ds3_bucket_info,
        attr: *mut sys::dfs_attr_t,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            on_store(ds3, ev, |store| {
                let (pool, info) = (store.meta.pool.raw(), input(info)?);
                let make = || match sys::dfs_cont_create_with_label(pool, name, attr, null_mut(), null_mut(), null_mut()) {
                    0 => Ok(()),
                    errno => Errno::err(errno),
                };
                buckets::create(store, text(name)?, slice(info.encoded.cast(), info.encoded_length)?, make)
            })
        }
    }

    fn ds3_bucket_destroy(name: *const c_char, force: bool, ds3: *mut sys::ds3_t, ev: *mut sys::daos_event_t) -> c_int {
        // SAFETY: the caller's promise.
        unsafe { on_store(ds3, ev, |store| buckets::destroy(store, text(name)?, force)) }
    }

    fn ds3_bucket_open(
        name: *const c_char,
        ds3b: *mut *mut sys::ds3_bucket_t,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            with_event(ev, || {
                let (result, store): (_, &Store) = (out(ds3b)?, handle(ds3)?);
                let bucket = buckets::open(store, text(name)?)?;
                *result = give(bucket);
                Ok(())
            })
        }
    }

    fn ds3_bucket_close(ds3b: *mut sys::ds3_bucket_t, ev: *mut sys::daos_event_t) -> c_int {
        // SAFETY: the caller's promise.
        unsafe { with_event(ev, || take::<Bucket, _>(ds3b).map(drop)) }
    }

    fn ds3_bucket_get_info(
        info: *mut sys::ds3_bucket_info,
        ds3b: *mut sys::ds3_bucket_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            with_event(ev, || {
                let Bucket { name, mount } = handle(ds3b)?;
                put(out(info)?, name, &buckets::record(mount.cont)?)
            })
        }
    }

    fn ds3_bucket_set_info(
        info: *mut sys::ds3_bucket_info,
        ds3b: *mut sys::ds3_bucket_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            with_event(ev, || {
                let (Bucket { mount, .. }, info) = (handle(ds3b)?, input(info)?);
                buckets::set_record(mount.cont, slice(info.encoded.cast(), info.encoded_length)?)
            })
        }
    }
}

/// # Safety
/// The structure's buffer has its length.
unsafe fn put(info: &mut sys::ds3_bucket_info, name: &str, record: &[u8]) -> Result<()> {
    put_text(&mut info.name, name.as_bytes())?;
    // SAFETY: the caller's promise.
    unsafe { put_record(info.encoded, &mut info.encoded_length, record) }
}
