//! The connector's errors on HDF5's error stack, from which h5py makes its exceptions.
//!
//! The connector records errors only while automatic printing is on, on a stack of its own, which it prints and clears before
//! it returns. h5py turns printing off, so its exceptions would have no cause. Here the connector is told that printing is
//! on, and what it would print becomes the innermost record of the thread's stack.

use crate::hdf5;
use crate::types::{DEFAULT, ErrorHandler, ErrorRecord, FAILED, Id, Status};
use std::cell::Cell;
use std::ffi::{CStr, CString, c_char, c_uint, c_void};
use std::io::Write;
use std::ptr::null_mut;

/// The kinds of errors that are raised here; h5py chooses an exception by them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `OSError`, with the errno that the text has as `errno = N`.
    File,
    /// `NotImplementedError`.
    Unsupported,
    /// `KeyError`.
    Missing,
    /// `RuntimeError`.
    Connector,
    /// `ValueError`.
    Exists,
    /// A transaction is to be repeated. The program never gets this.
    Conflict,
}

impl Kind {
    /// By their numbers.
    pub const ALL: [Kind; 6] =
        [Kind::File, Kind::Unsupported, Kind::Missing, Kind::Connector, Kind::Exists, Kind::Conflict];
}

/// An error that isn't on the error stack yet, which every call of HDF5 clears.
pub struct Failure {
    pub kind: Kind,
    pub text: String,
}

pub type Outcome<T> = Result<T, Failure>;

impl Failure {
    pub fn new(kind: Kind, text: impl Into<String>) -> Failure {
        Failure { kind, text: text.into() }
    }

    /// Why the last call of HDF5 or of the connector has failed.
    pub fn from_stack() -> Failure {
        Failure::new(
            Kind::Connector,
            cause(DEFAULT).map_or_else(|| "the connector has failed".into(), |cause| cause.text),
        )
    }
}

/// The outcome of a call that gives a status.
pub fn called(status: Status) -> Outcome<()> {
    if status < 0 { Err(Failure::from_stack()) } else { Ok(()) }
}

/// The outcome of a call of the connector that gives an item.
pub fn opened(item: *mut c_void) -> Outcome<*mut c_void> {
    if item.is_null() { Err(Failure::from_stack()) } else { Ok(item) }
}

impl hdf5::Open {
    /// The outcome of a call that gives an ID.
    pub fn checked(id: Id) -> Outcome<hdf5::Open> {
        hdf5::Open::new(id).ok_or_else(Failure::from_stack)
    }
}

/// Tells the user of something that is no error.
pub fn warn(text: &str) {
    let _ = writeln!(std::io::stderr(), "daos_hdf5: warning: {text}");
}

thread_local! {
    /// The cause that the connector has printed, until it clears its stack.
    static PRINTED: Cell<Option<String>> = const { Cell::new(None) };
}

/// Adds a record to the thread's error stack.
pub fn push(kind: Kind, text: &str) {
    type Push =
        unsafe extern "C" fn(Id, *const c_char, *const c_char, c_uint, Id, Id, Id, *const c_char, ...) -> Status;
    let minor = match kind {
        Kind::File => c"H5E_CANTOPENFILE_g",
        Kind::Unsupported => c"H5E_UNSUPPORTED_g",
        Kind::Missing => c"H5E_NOTFOUND_g",
        Kind::Exists => c"H5E_EXISTS_g",
        Kind::Connector | Kind::Conflict => c"H5E_CANTOPERATE_g",
    };
    let [class, major, minor] = [c"H5E_ERR_CLS_g", c"H5E_VOL_g", minor].map(hdf5::global);
    let (place, text) = (c"daos_hdf5".as_ptr(), CString::new(text).unwrap_or_default());
    // SAFETY: `H5Epush2` has this signature; the format takes one string.
    unsafe {
        let push = std::mem::transmute::<*mut c_void, Push>(hdf5::required(c"H5Epush2").as_ptr());
        push(DEFAULT, place, place, 0, class, major, minor, c"%s".as_ptr(), text.as_ptr());
    }
}

/// Fails a call of HDF5's API as HDF5 does: with what was tried, its cause, and a call of the program's handler.
pub fn fail(kind: Kind, what: &str, cause: &str) -> Status {
    // SAFETY: the thread's stack.
    unsafe { hdf5::H5Eclear2(DEFAULT) };
    push(kind, cause);
    push(kind, what);
    if let (Some(handler), data) = handler() {
        // SAFETY: the program's handler with its own data.
        unsafe { handler(DEFAULT, data) };
    }
    FAILED
}

/// The innermost record of a stack.
pub struct Cause {
    pub text: String,
    /// Whether it was made in a source file of the connector.
    is_connectors: bool,
}

/// What a stack's errors began with, if it has any.
pub fn cause(stack: Id) -> Option<Cause> {
    unsafe extern "C" fn first(_: c_uint, record: *const ErrorRecord, found: *mut c_void) -> Status {
        // SAFETY: HDF5's record, whose strings may be null, and `found` below.
        unsafe {
            let string =
                |text: *const c_char| if text.is_null() { c"" } else { CStr::from_ptr(text) }.to_string_lossy();
            (*found.cast::<Option<Cause>>()).get_or_insert_with(|| Cause {
                text: string((*record).text).into_owned(),
                is_connectors: string((*record).file).contains("daos_vol"),
            });
        }
        0
    }
    const H5E_WALK_UPWARD: i32 = 0;
    let mut found: Option<Cause> = None;
    // SAFETY: `first` takes `found`.
    unsafe { hdf5::H5Ewalk2(stack, H5E_WALK_UPWARD, first, (&raw mut found).cast()) };
    found
}

/// Makes calls whose failure is no error of the program.
pub fn silently<T>(calls: impl FnOnce() -> T) -> T {
    let (handler, data) = handler();
    // SAFETY: the handler is put back with its own data.
    unsafe {
        hdf5::H5Eset_auto2(DEFAULT, None, null_mut());
        let result = calls();
        hdf5::H5Eset_auto2(DEFAULT, handler, data);
        result
    }
}

fn handler() -> (Option<ErrorHandler>, *mut c_void) {
    let (mut handler, mut data) = (None, null_mut());
    // SAFETY: places for both.
    unsafe { hdf5::H5Eget_auto2(DEFAULT, &mut handler, &mut data) };
    (handler, data)
}

/// What the connector is shown for no handler; it never calls it.
static SILENT: ErrorHandler = {
    unsafe extern "C" fn silent(_: Id, _: *mut c_void) -> Status {
        0
    }
    silent
};

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Eget_auto2(stack: Id, handler: *mut Option<ErrorHandler>, data: *mut *mut c_void) -> Status {
    // SAFETY: the contract.
    unsafe {
        let status = hdf5::H5Eget_auto2(stack, handler, data);
        // The connector asks without `data`; whoever saves the handler asks for both.
        if status >= 0 && data.is_null() && !handler.is_null() {
            (*handler).get_or_insert(SILENT);
        }
        status
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Eprint2(stack: Id, stream: *mut c_void) -> Status {
    if stack != DEFAULT
        && handler().0.is_none()
        && let Some(Cause { text, is_connectors: true }) = cause(stack)
    {
        let _ = PRINTED.try_with(|printed| printed.set(Some(text)));
        return 0;
    }
    // SAFETY: the contract.
    unsafe { hdf5::H5Eprint2(stack, stream) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Eclear2(stack: Id) -> Status {
    // SAFETY: HDF5 checks the ID. This clears the thread's stack too, so the cause is pushed afterwards.
    let status = unsafe { hdf5::H5Eclear2(stack) };
    if let Ok(Some(cause)) = PRINTED.try_with(Cell::take) {
        push(Kind::Connector, &cause);
    }
    status
}
