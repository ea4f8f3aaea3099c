//! Reading a controller's SMART log. That doesn't go through a channel: a reset leaves admin commands unanswered until the controller
//! is detached, which waits for its channels.

use super::bdev::Bdev;
use super::sys;
use crate::ioctl::{SMART_BYTES, SMART_PAGE};
use std::ffi::c_void;
use std::sync::mpsc::Sender;

const ALL_NAMESPACES: u32 = u32::MAX;

pub(super) type Page = [u8; SMART_BYTES];

struct Query {
    page: Page,
    answer: Sender<Page>,
}

/// Sends the page to `answer`, or drops that.
///
/// # Safety
/// On the admin thread, while the bdev is open.
pub(super) unsafe fn begin(bdev: &Bdev, answer: Sender<Page>) {
    // SAFETY: the caller's promise. SPDK copies into the page before the callback, which frees the query.
    unsafe {
        let Some(controller) = bdev.controller() else { return };
        let query = Box::into_raw(Box::new(Query { page: [0; SMART_BYTES], answer }));
        let (page, bytes) = ((&raw mut (*query).page).cast(), SMART_BYTES as u32);
        if sys::spdk_nvme_ctrlr_cmd_get_log_page(
            controller,
            SMART_PAGE as u8,
            ALL_NAMESPACES,
            page,
            bytes,
            0,
            Some(ended),
            query.cast(),
        ) != 0
        {
            drop(Box::from_raw(query));
        }
    }
}

unsafe extern "C" fn ended(context: *mut c_void, completion: *const sys::spdk_nvme_cpl) {
    // SAFETY: the query of `begin`. A completion has 16 bytes, which end with the phase bit, the status code and its type.
    let (query, status) =
        unsafe { (Box::from_raw(context.cast::<Query>()), completion.cast::<u16>().add(7).read() >> 1 & 0x7ff) };
    if status == 0 {
        _ = query.answer.send(query.page);
    }
}
