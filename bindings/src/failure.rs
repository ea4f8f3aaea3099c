//! The reasons behind error codes, which libdaos keeps for each thread.

use daos_sys as sys;
use std::ffi::{CStr, CString};

/// Why the last call of this thread has answered `rc`, if that is known.
pub(crate) fn reason(rc: i32) -> Option<String> {
    // SAFETY: no preconditions.
    let text = unsafe { sys::daos_failure_reason(rc) };
    // SAFETY: a C string that lasts until the next such call of this thread.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned())
}

/// Logs why a C function of a library above libdaos answers an errno value, and keeps it for [`crate::check_errno`].
pub fn note_failure(errno: i32, reason: &str) {
    if let Ok(reason) = CString::new(reason) {
        // SAFETY: a C string that outlives the call.
        unsafe { sys::daos_failure_note(errno, reason.as_ptr()) };
    }
}
