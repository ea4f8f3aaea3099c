//! Calls that a thread makes beside each other and waits for itself, for libdfs.
//!
//! An event that [`daos_beside_begin`] made belongs to no queue. What is launched with it runs on the calling thread's own context, as a
//! blocking call does: whatever that thread waits for drives it, too, and its messages go over the same connection. Only the same thread
//! may end it, by [`daos_beside_end`], and has to. There are no callbacks.
//!
//! | offset in `ev_private` | size | field |
//! |---|---|---|
//! | 0 | 4 | magic |
//! | 8 | 8 | the call under way, or NULL |

use crate::event::Event;
use crate::failure::answer;
use daos_client::runtime::blocking::{self, Spawned};
use daos_client::runtime::context::Context;
use daos_common::{Der, Result};
use daos_sys::daos_event_t;
use std::ffi::c_int;
use std::future::Future;
use std::ptr::null_mut;
use std::rc::Rc;

const MAGIC: u32 = 0xda05_be51;

/// The private part.
#[repr(C)]
struct Private {
    magic: u32,
    under_way: *mut Spawned,
}

const _: () = assert!(size_of::<Private>() <= size_of::<daos_sys::daos_event__bindgen_ty_1>());
const _: () = assert!(align_of::<Private>() <= align_of::<daos_sys::daos_event__bindgen_ty_1>());

/// The private part, if it is such an event.
///
/// # Safety
/// The contract of [`crate::c`]; the event is not NULL.
unsafe fn private<'a>(event: Event) -> Option<&'a mut Private> {
    // SAFETY: the caller's event; any bytes are such a structure.
    let inside = unsafe { &mut *(&raw mut (*event).ev_private).cast::<Private>() };
    (inside.magic == MAGIC).then_some(inside)
}

/// Whether it is such an event.
///
/// # Safety
/// The contract of [`crate::c`]; the event is not NULL.
pub(crate) unsafe fn is_here(event: Event) -> bool {
    // SAFETY: the contract.
    unsafe { private(event) }.is_some()
}

/// Begins a call on the calling thread's context.
///
/// # Errors
/// `NO_PERM`: the event has one; `UNINIT`; what `prepare` says.
///
/// # Safety
/// The contract of [`crate::c`]; the event is not NULL.
pub(crate) unsafe fn launch<M, F>(event: Event, prepare: impl FnOnce() -> Result<M>) -> Result<()>
where
    M: FnOnce(Rc<Context>) -> F + 'static,
    F: Future<Output = Result<()>> + 'static,
{
    // SAFETY: the contract.
    let inside = unsafe { private(event) }.filter(|inside| inside.under_way.is_null());
    let inside = inside.ok_or_else(|| Der::NO_PERM.err("the event is in use"))?;
    inside.under_way = Box::into_raw(Box::new(blocking::spawn(prepare()?)?));
    Ok(())
}

daos_export::export! { Der;
    /// Not upstream's: makes the caller's memory an event for one call of this thread.
    fn daos_beside_begin(ev: *mut daos_event_t) -> c_int {
        if ev.is_null() {
            return answer(Err(crate::c::null("ev")));
        }
        // SAFETY: the caller's memory for an event, whatever is in it.
        unsafe {
            ev.write_bytes(0, 1);
            (&raw mut (*ev).ev_private).cast::<Private>().write(Private { magic: MAGIC, under_way: null_mut() });
        }
        0
    }

    /// Not upstream's: waits for the call that was launched with the event, if any; its result.
    fn daos_beside_end(ev: *mut daos_event_t) -> c_int {
        if ev.is_null() {
            return answer(Err(crate::c::null("ev")));
        }
        // SAFETY: the contract of `c`.
        let Some(inside) = (unsafe { private(ev) }) else {
            return answer(Err(Der::INVAL.err("not an event of daos_beside_begin")));
        };
        let under_way = std::mem::replace(&mut inside.under_way, null_mut());
        inside.magic = 0;
        if under_way.is_null() {
            return 0;
        }
        // SAFETY: made by `Box::into_raw` in `launch`, taken back once.
        answer(unsafe { Box::from_raw(under_way) }.wait())
    }
}
