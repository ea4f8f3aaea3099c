//! `ds3_upload_*`, `ds3_part_*`, and the listing of uploads.

use super::arguments::{Listing, give, handle, input, key_of, out, put_end, put_record, put_text};
use super::arguments::{slice, slots, take, text, text_within};
use super::objects::{file_in, read, write};
use super::{guard, on_store};
use crate::mount::File;
use crate::store::Store;
use crate::uploads::{self, PART_XATTR, Upload};
use daos_dfs::errno::Result;
use daos_dfs::ops::xattr;
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int, c_void};
use std::ptr::null_mut;

export! { NegativeErrno;
    fn ds3_upload_init(
        info: *mut sys::ds3_multipart_upload_info,
        bucket_name: *const c_char,
        ds3: *mut sys::ds3_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let info = input(info)?;
            let upload = Upload {
                id: text_within(info.upload_id.as_ptr(), info.upload_id.len() - 1)?.to_vec(),
                key: key_of(info.key.as_ptr())?.to_vec(),
                record: slice(info.encoded.cast::<u8>(), info.encoded_length)?.to_vec(),
            };
            uploads::begin(handle(ds3)?, text(bucket_name)?, &upload)
        })
    }

    fn ds3_upload_remove(bucket_name: *const c_char, upload_id: *const c_char, ds3: *mut sys::ds3_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { uploads::remove(handle(ds3)?, text(bucket_name)?, text(upload_id)?) })
    }

    fn ds3_upload_get_info(
        info: *mut sys::ds3_multipart_upload_info,
        bucket_name: *const c_char,
        upload_id: *const c_char,
        ds3: *mut sys::ds3_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            // The ID may be the structure's own, so it is read first.
            input(info)?;
            let upload = uploads::get(handle(ds3)?, text(bucket_name)?, text(upload_id)?)?;
            put(out(info)?, &upload)
        })
    }

    fn ds3_bucket_list_multipart(
        bucket_name: *const c_char,
        count: *mut u32,
        mps: *mut sys::ds3_multipart_upload_info,
        prefix_count: *mut u32,
        prefixes: *mut sys::ds3_common_prefix_info,
        prefix: *const c_char,
        delimiter: *const c_char,
        marker: *mut c_char,
        is_truncated: *mut bool,
        ds3: *mut sys::ds3_t,
    ) -> c_int {
        let asked = Listing { count, prefix_count, prefixes, prefix, delimiter, marker, is_truncated };
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let (store, bucket) = (handle(ds3)?, text(bucket_name)?);
            asked.answer(mps, |query| uploads::list(store, bucket, query), |info, upload| put(info, upload))
        })
    }

    fn ds3_upload_list_parts(
        bucket_name: *const c_char,
        upload_id: *const c_char,
        npart: *mut u32,
        parts: *mut sys::ds3_multipart_part_info,
        marker: *mut u32,
        is_truncated: *mut bool,
        ds3: *mut sys::ds3_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let (count, marker) = (out(npart)?, out(marker)?);
            let infos = slots(parts, *count as usize)?;
            let mut page = uploads::list_parts(handle(ds3)?, text(bucket_name)?, text(upload_id)?, *marker, infos.len())?;
            for (info, (number, record)) in infos.iter_mut().zip(&page.entries) {
                info.part_num = (*number).into();
                put_record(info.encoded, &mut info.encoded_length, record)?;
            }
            page.is_truncated &= *count > 0;
            (*count, *marker) = (page.entries.len() as u32, page.entries.last().map_or(*marker, |(number, _)| *number));
            put_end(&page, (null_mut(), 0), is_truncated)
        })
    }

    fn ds3_part_open(
        bucket_name: *const c_char,
        upload_id: *const c_char,
        part_num: u64,
        truncate: bool,
        ds3p: *mut *mut sys::ds3_part_t,
        ds3: *mut sys::ds3_t,
    ) -> c_int {
        let open = if truncate { uploads::create_part } else { uploads::open_part };
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            let result = out(ds3p)?;
            open(handle(ds3)?, text(bucket_name)?, text(upload_id)?, part_num).map(|file| *result = give(file))
        })
    }

    fn ds3_part_close(ds3p: *mut sys::ds3_part_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { take::<File, _>(ds3p) }.map(drop))
    }

    fn ds3_part_write(
        buf: *mut c_void,
        off: sys::daos_off_t,
        size: *mut sys::daos_size_t,
        ds3p: *mut sys::ds3_part_t,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { write(file_in(&handle::<Store, _>(ds3)?.meta, ds3p)?, buf, off, size, ev) })
    }

    fn ds3_part_read(
        buf: *mut c_void,
        off: sys::daos_off_t,
        size: *mut sys::daos_size_t,
        ds3p: *mut sys::ds3_part_t,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { read(file_in(&handle::<Store, _>(ds3)?.meta, ds3p)?, buf, off, size, ev) })
    }

    fn ds3_part_set_info(
        info: *mut sys::ds3_multipart_part_info,
        ds3p: *mut sys::ds3_part_t,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            on_store(ds3, ev, |store| {
                let (info, file) = (input(info)?, file_in(&store.meta, ds3p)?);
                xattr::set(&file.mount, &file.node, PART_XATTR, slice(info.encoded.cast(), info.encoded_length)?, 0)
            })
        }
    }
}

/// # Safety
/// The structure's buffer has its length.
unsafe fn put(info: &mut sys::ds3_multipart_upload_info, upload: &Upload) -> Result<()> {
    put_text(&mut info.upload_id, &upload.id)?;
    put_text(&mut info.key, &upload.key)?;
    // SAFETY: the caller's promise.
    unsafe { put_record(info.encoded, &mut info.encoded_length, &upload.record) }
}
