//! The reasons behind error codes, which libdaos keeps for each thread.

use daos_common::{Cause, Der, Error};
use daos_sys as sys;
use std::ffi::{CStr, CString};

/// Why the last call of this thread has answered `rc`, if that is known, as an error with `code`.
pub(crate) fn last(rc: i32, code: Der) -> Option<Error> {
    // SAFETY: no preconditions.
    let (cause, text) = unsafe { (sys::daos_failure_cause(rc), sys::daos_failure_reason(rc)) };
    // SAFETY: a C string that lasts until the next such call of this thread.
    let reason = (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) })?;
    Some(match Cause::from_number(cause) {
        // Only the C API has to call this INVAL.
        Some(Cause::Underlying(Der::REC_SIZE)) => Der::REC_SIZE.err(reason.to_string_lossy()),
        cause => code.err(reason.to_string_lossy()).with_cause(cause),
    })
}

/// A reason with what was being done in front of it. The name of a C function would add nothing for the user.
pub(crate) fn in_context(reason: Error, what: &str) -> Error {
    let is_function = ["daos_", "dfs_", "duns_"].iter().any(|prefix| what.starts_with(prefix)) && !what.contains(' ');
    if is_function { reason } else { reason.at(what) }
}

/// Says whether this thread shows its errors to the user. While it does, libdaos logs them only if `D_LOG_MASK` or `D_LOG_FILE` is set.
pub fn set_errors_reported(is_reported: bool) {
    // SAFETY: no preconditions.
    unsafe { sys::daos_failure_set_reported(is_reported) };
}

/// Logs why a C function of a library above libdaos answers an errno value, and keeps it for [`crate::check_errno`].
pub fn note_failure(errno: i32, reason: &str) {
    if let Ok(reason) = CString::new(reason) {
        // SAFETY: a C string that outlives the call.
        unsafe { sys::daos_failure_note(errno, reason.as_ptr()) };
    }
}

/// As [`note_failure`], of the error that the errno value was made of.
pub fn note_error(errno: i32, error: &Error) {
    note_failure(errno, &error.to_string().replace('\0', " "));
    // SAFETY: no preconditions.
    unsafe { sys::daos_failure_note_cause(error.as_cause().number()) };
}
