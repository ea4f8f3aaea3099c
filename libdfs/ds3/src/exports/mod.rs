//! The C functions of `daos_s3.h`. Each checks its pointers, converts, calls the module that does the work and stores the result.
//!
//! `ds3_t` is a boxed [`Store`], `ds3_bucket_t` a boxed [`crate::buckets::Bucket`], `ds3_obj_t` and `ds3_part_t` a boxed
//! [`crate::mount::File`]. Each keeps open what it needs, so they can be closed in any order.

mod arguments;
mod buckets;
mod objects;
mod uploads;
mod users;

use crate::store::Store;
use arguments::{give, handle, optional_text, out, take, text};
use daos_api::Event;
use daos_dfs::errno::{Errno, Result};
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};

/// Runs a call's body: the negative errno that it ends with.
fn guard(body: impl FnOnce() -> Result<()>) -> c_int {
    -daos_dfs::answer(body())
}

/// As [`guard`], and then completes the call's event, if there is one.
///
/// # Safety
/// NULL, or an initialised event.
unsafe fn with_event(event: *mut sys::daos_event_t, body: impl FnOnce() -> Result<()>) -> c_int {
    // SAFETY: the caller's promise.
    guard(|| Event::complete_after(unsafe { Event::from_raw(event) }, body))
}

/// Runs a call on a connection, and then completes its event.
///
/// # Safety
/// As [`handle`] and [`with_event`].
unsafe fn on_store(
    ds3: *mut sys::ds3_t,
    event: *mut sys::daos_event_t,
    body: impl FnOnce(&Store) -> Result<()>,
) -> c_int {
    // SAFETY: the caller's promise.
    unsafe { with_event(event, || body(handle(ds3)?)) }
}

export! { NegativeErrno;
    fn ds3_init() -> c_int {
        // SAFETY: no preconditions.
        -unsafe { sys::dfs_init() }
    }

    fn ds3_fini() -> c_int {
        // SAFETY: no preconditions.
        -unsafe { sys::dfs_fini() }
    }

    fn ds3_connect(
        pool: *const c_char,
        system: *const c_char,
        ds3: *mut *mut sys::ds3_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        let utf8 = |bytes| str::from_utf8(bytes).map_err(|_| Errno(libc::EINVAL));
        // SAFETY: the caller's promise.
        unsafe {
            with_event(ev, || {
                let result = out(ds3)?;
                let store = Store::connect(utf8(text(pool)?)?, optional_text(system).map(utf8).transpose()?)?;
                *result = give(store);
                Ok(())
            })
        }
    }

    fn ds3_disconnect(ds3: *mut sys::ds3_t, ev: *mut sys::daos_event_t) -> c_int {
        // SAFETY: the caller's promise.
        unsafe {
            with_event(ev, || {
                drop(take::<Store, _>(ds3));
                Ok(())
            })
        }
    }
}
