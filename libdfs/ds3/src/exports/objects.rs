//! `ds3_obj_*`, the listing of objects, and the reads and writes that parts share with objects.

use super::arguments::{Listing, give, handle, input, key_of, out, put_record, put_text, slice, take};
use super::guard;
use crate::buckets::Bucket;
use crate::listing::{self, Versions};
use crate::mount::{ENTRY_XATTR, File, Mount};
use crate::objects;
use daos_api::{Buffers, Event, Transfer};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::{io, xattr};
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int, c_void};
use std::sync::Arc;

export! { NegativeErrno;
    fn ds3_obj_create(key: *const c_char, ds3o: *mut *mut sys::ds3_obj_t, ds3b: *mut sys::ds3_bucket_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let result = out(ds3o)?;
            objects::create(mount(ds3b)?, key_of(key)?).map(|file| *result = give(file))
        })
    }

    fn ds3_obj_open(key: *const c_char, ds3o: *mut *mut sys::ds3_obj_t, ds3b: *mut sys::ds3_bucket_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let result = out(ds3o)?;
            objects::open(mount(ds3b)?, key_of(key)?).map(|file| *result = give(file))
        })
    }

    fn ds3_obj_close(ds3o: *mut sys::ds3_obj_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { take::<File, _>(ds3o) }.map(drop))
    }

    fn ds3_obj_get_info(
        info: *mut sys::ds3_object_info,
        ds3b: *mut sys::ds3_bucket_t,
        ds3o: *mut sys::ds3_obj_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let (info, file) = (out(info)?, file_in(mount(ds3b)?, ds3o)?);
            put_record(info.encoded, &mut info.encoded_length, &file.mount.xattr(&file.node, ENTRY_XATTR)?)
        })
    }

    fn ds3_obj_set_info(
        info: *mut sys::ds3_object_info,
        ds3b: *mut sys::ds3_bucket_t,
        ds3o: *mut sys::ds3_obj_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let (info, file) = (input(info)?, file_in(mount(ds3b)?, ds3o)?);
            xattr::set(&file.mount, &file.node, ENTRY_XATTR, slice(info.encoded.cast(), info.encoded_length)?, 0)
        })
    }

    fn ds3_obj_read(
        buf: *mut c_void,
        off: sys::daos_off_t,
        size: *mut sys::daos_size_t,
        ds3b: *mut sys::ds3_bucket_t,
        ds3o: *mut sys::ds3_obj_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { read(file_in(mount(ds3b)?, ds3o)?, buf, off, size, ev) })
    }

    fn ds3_obj_write(
        buf: *mut c_void,
        off: sys::daos_off_t,
        size: *mut sys::daos_size_t,
        ds3b: *mut sys::ds3_bucket_t,
        ds3o: *mut sys::ds3_obj_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { write(file_in(mount(ds3b)?, ds3o)?, buf, off, size, ev) })
    }

    fn ds3_obj_destroy(key: *const c_char, ds3b: *mut sys::ds3_bucket_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { objects::destroy(mount(ds3b)?, key_of(key)?) })
    }

    fn ds3_obj_mark_latest(key: *const c_char, ds3b: *mut sys::ds3_bucket_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { objects::mark_latest(mount(ds3b)?, key_of(key)?) })
    }

    fn ds3_bucket_list_obj(
        count: *mut u32,
        objs: *mut sys::ds3_object_info,
        prefix_count: *mut u32,
        prefixes: *mut sys::ds3_common_prefix_info,
        prefix: *const c_char,
        delimiter: *const c_char,
        marker: *mut c_char,
        list_versions: bool,
        is_truncated: *mut bool,
        ds3b: *mut sys::ds3_bucket_t,
    ) -> c_int {
        let asked = Listing { count, prefix_count, prefixes, prefix, delimiter, marker, is_truncated };
        let versions = if list_versions { Versions::All } else { Versions::Latest };
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let bucket = mount(ds3b)?;
            asked.answer(objs, |query| listing::list(bucket, query, versions), |info, (key, record)| {
                put_text(&mut info.key, key)?;
                put_record(info.encoded, &mut info.encoded_length, record)
            })
        })
    }
}

/// # Safety
/// As [`handle`].
unsafe fn mount<'a>(ds3b: *mut sys::ds3_bucket_t) -> Result<&'a Arc<Mount>> {
    // SAFETY: the caller's promise.
    unsafe { handle::<Bucket, _>(ds3b) }.map(|bucket| &bucket.mount)
}

/// An open object or part; EINVAL if it is another container's.
///
/// # Safety
/// As [`handle`].
pub unsafe fn file_in<'a, C>(mount: &Mount, file: *mut C) -> Result<&'a File> {
    // SAFETY: the caller's promise.
    let file: &File = unsafe { handle(file) }?;
    if file.mount.cont_uuid == mount.cont_uuid { Ok(file) } else { Errno::err(libc::EINVAL) }
}

/// Reads, and stores how many bytes: at once, or with an event before that completes.
///
/// # Safety
/// The file, the buffer of `*size` bytes, `size` and the event are NULL or valid until then.
pub unsafe fn read(
    file: &File,
    buffer: *mut c_void,
    offset: u64,
    size: *mut u64,
    event: *mut sys::daos_event_t,
) -> Result<()> {
    // SAFETY: the caller's promise.
    unsafe {
        let (transfer, tell) = (transfer(buffer, offset, size)?, move |bytes| size.write(bytes));
        match Event::from_raw(event) {
            Some(event) => io::start_read(&file.mount, &file.node, transfer, event, tell),
            None => io::read(&file.mount, &file.node, transfer).map(tell),
        }
    }
}

/// Writes; with an event it only starts to.
///
/// # Safety
/// As [`read`].
pub unsafe fn write(
    file: &File,
    buffer: *mut c_void,
    offset: u64,
    size: *mut u64,
    event: *mut sys::daos_event_t,
) -> Result<()> {
    // SAFETY: the caller's promise.
    unsafe { io::write(&file.mount, &file.node, transfer(buffer, offset, size)?, Event::from_raw(event)) }
}

/// # Safety
/// As [`read`].
unsafe fn transfer<'a>(buffer: *mut c_void, offset: u64, size: *const u64) -> Result<Transfer<'a>> {
    if buffer.is_null() {
        return Errno::err(libc::EINVAL);
    }
    // SAFETY: the caller's promise.
    Ok(Transfer::at(offset, unsafe { Buffers::from_raw(buffer, *input(size)? as usize) })?)
}
