//! The reason for a thread's last failure. The C API returns only a code; libdfs and the tools ask for the message behind it.

use daos_common::Error;
use std::cell::Cell;
use std::ffi::{CStr, CString, c_char, c_int};

thread_local! {
    /// What the last failure was answered with, and why.
    static LAST: Cell<Option<(c_int, String)>> = const { Cell::new(None) };
    /// The reason that was told last.
    static TOLD: Cell<Option<CString>> = const { Cell::new(None) };
}

/// Notes a failure that is no routine answer.
pub(crate) fn note(error: &Error) {
    if !error.code().is_routine() {
        keep(error.rc(), error.message().to_owned());
    }
}

/// Notes any failure.
pub(crate) fn keep(rc: c_int, reason: String) {
    // A thread that is ending has nobody to tell.
    let _ = LAST.try_with(|last| last.set(Some((rc, reason))));
}

daos_export::export! { Der;
    fn daos_failure_reason(rc: c_int) -> *const c_char {
        let last = LAST.try_with(Cell::take).ok().flatten().filter(|(code, reason)| *code == rc && !reason.is_empty());
        let Some(reason) = last.and_then(|(_, reason)| CString::new(reason).ok()) else { return std::ptr::null() };
        let text = reason.as_ptr();
        TOLD.try_with(|told| told.set(Some(reason))).map_or(std::ptr::null(), |()| text)
    }

    fn daos_failure_note(rc: c_int, reason: *const c_char) {
        if reason.is_null() {
            return;
        }
        // SAFETY: a C string by the contract of `c`.
        let reason = unsafe { CStr::from_ptr(reason) }.to_string_lossy().into_owned();
        tracing::warn!("libdfs answers errno {rc}: {reason}");
        keep(rc, reason);
    }
}
