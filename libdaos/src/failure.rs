//! Failures at the C boundary: the return code, the log line, and the reason for a thread's last one.
//!
//! The C API returns only a code; libdfs and the tools ask for the message behind it.

use daos_common::{Cause, Der, Error, Result};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ffi::{CStr, CString, c_char, c_int};
use std::sync::Mutex;

/// What a failure was answered with, and why.
struct Failure {
    rc: c_int,
    error: Error,
}

thread_local! {
    static LAST: Cell<Option<Failure>> = const { Cell::new(None) };
    /// The reason that was told last.
    static TOLD: Cell<Option<CString>> = const { Cell::new(None) };
    /// The caller shows the reasons of failures itself.
    static IS_REPORTED: Cell<bool> = const { Cell::new(false) };
}

/// The C answer for a result.
pub(crate) fn answer(result: Result<()>) -> c_int {
    let Err(mut error) = result else { return 0 };
    // Upstream defines this code but never returns it. The cause lets the bindings tell it from other invalid arguments.
    if error.code() == Der::REC_SIZE {
        error = Der::INVAL.err(error.message()).with_cause(Cause::Underlying(Der::REC_SIZE));
    }
    tell(&error);
    keep(error)
}

/// Logs a failure: loudly when it says something about the system rather than about the data.
fn tell(error: &Error) {
    match error.code() {
        _ if IS_REPORTED.get() && !crate::log::is_configured() => {}
        _ if error.known_cause() == Some(Cause::NoEndpoint) => tracing::error!("{error}"),
        Der::AGENT_COMM
        | Der::UNREACH
        | Der::TIMEDOUT
        | Der::HG
        | Der::PROTO
        | Der::NO_SERVICE
        | Der::NO_CERT
        | Der::BAD_CERT
        | Der::CONTROL_INCOMPAT
        | Der::AGENT_INCOMPAT
        | Der::NOTSUPPORTED
        | Der::IO
        | Der::CSUM => tracing::error!("{error}"),
        Der::INVAL | Der::NO_PERM | Der::NOSPACE | Der::RF | Der::DATA_LOSS => tracing::warn!("{error}"),
        _ => tracing::debug!("{error}"),
    }
}

/// Logs the first failure with each code of a non-blocking read or write of a file. ROMIO drops such errors, so this may be their only trace.
pub(crate) fn tell_file_failure(error: &Error) {
    static TOLD_CODES: Mutex<BTreeSet<c_int>> = Mutex::new(BTreeSet::new());
    // Not waited for: after a fork it may stay locked.
    let is_first = || TOLD_CODES.try_lock().is_ok_and(|mut codes| codes.insert(error.rc()));
    if error.code() != Der::CANCELED && !IS_REPORTED.get() && is_first() {
        tracing::error!("a non-blocking read or write of a file has failed (said once for each code): {error}");
    }
}

/// Keeps a failure for `daos_failure_reason`, and gives its return code. Nothing is copied: a missing key comes this way too.
pub(crate) fn keep(error: Error) -> c_int {
    let rc = error.rc();
    put(Failure { rc, error });
    rc
}

/// The failure that was kept last.
pub(crate) fn last() -> Option<Error> {
    let last = take()?;
    let error = last.error.clone();
    put(last);
    Some(error)
}

fn put(failure: Failure) {
    // A thread that is ending has nobody to tell.
    let _ = LAST.try_with(|last| last.set(Some(failure)));
}

fn take() -> Option<Failure> {
    LAST.try_with(Cell::take).ok().flatten()
}

daos_export::export! { Der;
    fn daos_failure_cause(rc: c_int) -> c_int {
        let Some(last) = take() else { return 0 };
        let cause = last.error.known_cause().filter(|_| last.rc == rc);
        put(last);
        cause.map_or(0, Cause::number)
    }

    fn daos_failure_note_cause(cause: c_int) {
        if let Some(last) = take() {
            put(Failure { rc: last.rc, error: last.error.with_cause(Cause::from_number(cause)) });
        }
    }

    fn daos_failure_reason(rc: c_int) -> *const c_char {
        let last = take().filter(|last| last.rc == rc && !last.error.message().is_empty());
        let Some(reason) = last.and_then(|last| CString::new(last.error.message()).ok()) else { return std::ptr::null() };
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
        put(Failure { rc, error: Der::MISC.err(reason) });
    }

    fn daos_failure_set_reported(is_reported: bool) {
        IS_REPORTED.set(is_reported);
    }
}
