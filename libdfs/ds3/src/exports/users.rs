//! `ds3_user_*`

use super::arguments::{input, optional_text, out, put_record, slice, text, text_within};
use super::on_store;
use crate::store::Store;
use crate::users::{self, Aliases};
use daos_dfs::errno::Result;
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};

export! { NegativeErrno;
    fn ds3_user_set(
        name: *const c_char,
        info: *mut sys::ds3_user_info,
        old_info: *mut sys::ds3_user_info,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            on_store(ds3, ev, |store| {
                let (name, info) = (text_within(name, sys::DS3_MAX_USER_NAME as usize - 1)?, input(info)?);
                let old = old_info.as_ref().map(|old| aliases(old)).transpose()?.unwrap_or_default();
                users::set(store, name, slice(info.encoded.cast(), info.encoded_length)?, &aliases(info)?, &old)
            })
        }
    }

    fn ds3_user_remove(
        name: *const c_char,
        info: *mut sys::ds3_user_info,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe { on_store(ds3, ev, |store| users::remove(store, text(name)?, &aliases(input(info)?)?)) }
    }

    fn ds3_user_get(
        name: *const c_char,
        info: *mut sys::ds3_user_info,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe { on_store(ds3, ev, |store| get(store, out(info)?, text(name)?)) }
    }

    fn ds3_user_get_by_email(
        email: *const c_char,
        info: *mut sys::ds3_user_info,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            on_store(ds3, ev, |store| get(store, out(info)?, &users::owner(store, (&store.emails, text(email)?))?))
        }
    }

    fn ds3_user_get_by_key(
        key: *const c_char,
        info: *mut sys::ds3_user_info,
        ds3: *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            on_store(ds3, ev, |store| get(store, out(info)?, &users::owner(store, (&store.access_keys, text(key)?))?))
        }
    }
}

/// # Safety
/// The structure's buffer has its length.
unsafe fn get(store: &Store, info: &mut sys::ds3_user_info, name: &[u8]) -> Result<()> {
    // SAFETY: the caller's promise.
    unsafe { put_record(info.encoded, &mut info.encoded_length, &users::get(store, name)?) }
}

/// The access IDs and the address. The name is never read: Ceph's points to freed memory.
///
/// # Safety
/// Those are NULL or C strings, as many as it says.
unsafe fn aliases(info: &sys::ds3_user_info) -> Result<Aliases<'_>> {
    // SAFETY: the caller's promise.
    unsafe {
        let access_ids =
            slice(info.access_ids, info.access_ids_nr)?.iter().map(|id| text(*id)).collect::<Result<_>>()?;
        Ok(Aliases { access_ids, email: optional_text(info.email).filter(|email| !email.is_empty()) })
    }
}
