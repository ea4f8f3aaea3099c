//! Forked children. The connector initialises libdaos once, at `import h5py`; a child has to attach anew.
//!
//! That happens when the child first drives the connector's scheduler, which each callback does before anything else. So a
//! child that only calls `exec` pays nothing.
//!
//! An open file has a range of object IDs in memory. Parent and children would take the same IDs from their copies, and
//! their new objects would overwrite each other: a child may not add to a file that it has inherited.

use crate::connector::{self, Item};
use crate::errors::{self, Kind};
use crate::loader::{Library, fatal};
use std::collections::BTreeMap;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, Once, OnceLock, PoisonError};

/// Forks between the connector's start and this process.
static DEPTH: AtomicU32 = AtomicU32::new(0);
/// The depth at which libdaos was last attached.
static ATTACHED: AtomicU32 = AtomicU32::new(0);
/// The depth at which each file was opened, by address. Objects outlive their file's close, so an entry stays until its
/// address is used again.
static OPENED: Mutex<BTreeMap<usize, u32>> = Mutex::new(BTreeMap::new());

/// Begins to count forks.
pub fn watch() {
    extern "C" fn in_child() {
        DEPTH.fetch_add(1, Ordering::Relaxed);
    }
    static ONCE: Once = Once::new();
    // SAFETY: a plain function.
    ONCE.call_once(|| _ = unsafe { libc::pthread_atfork(None, None, Some(in_child)) });
}

/// Notes that this process has opened a file.
pub fn opened(file: Item) -> Item {
    OPENED.lock().unwrap_or_else(PoisonError::into_inner).insert(file.addr(), DEPTH.load(Ordering::Relaxed));
    file
}

/// Whether this process may add objects and links to the file of an item; if not, the error stack says why.
///
/// # Safety
/// The item is the connector's and open, or null.
pub unsafe fn may_add_to(item: Item) -> bool {
    let depth = DEPTH.load(Ordering::Relaxed);
    if depth == 0 || item.is_null() {
        return true;
    }
    // SAFETY: the caller's item.
    let file = unsafe { connector::file_of(item) };
    let opened_at = OPENED.lock().unwrap_or_else(PoisonError::into_inner).get(&file.addr()).copied();
    let is_inherited = opened_at.is_some_and(|opened_at| opened_at != depth);
    if is_inherited {
        errors::push(Kind::Unsupported, "this file was opened before the fork: open it in this process to add to it");
    }
    !is_inherited
}

/// A function of libdaos, past this library's.
fn libdaos(name: &CStr) -> *mut c_void {
    let symbol = Library::loaded(c"libdaos.so.2").and_then(|library| library.symbol(name));
    symbol.unwrap_or_else(|| fatal(&format!("no libdaos.so.2 with {name:?} is loaded"))).as_ptr()
}

/// Attaches libdaos unless it is attached, and gives its error code. `daos_reinit` would cut off the event queues of other
/// users of the library in this process.
fn attach() -> c_int {
    // SAFETY: both take nothing and return a code. The connector's own reference keeps the library initialised.
    unsafe {
        let [init, fini] = [c"daos_init", c"daos_fini"]
            .map(|name| std::mem::transmute::<*mut c_void, unsafe extern "C" fn() -> c_int>(libdaos(name)));
        match init() {
            0 => fini(),
            code => code,
        }
    }
}

/// Why libdaos can't be initialised, if it can't.
pub fn attach_error() -> Option<String> {
    let code = attach();
    // SAFETY: `d_errstr` and `d_errdesc` give a constant string for any code.
    let [name, text] = [c"d_errstr", c"d_errdesc"].map(|name| unsafe {
        let describe = std::mem::transmute::<*mut c_void, unsafe extern "C" fn(c_int) -> *const c_char>(libdaos(name));
        CStr::from_ptr(describe(code)).to_string_lossy()
    });
    (code != 0).then(|| format!("{name}: {text}"))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn daos_progress(scheduler: *mut c_void, timeout_us: i64, is_empty: *mut bool) -> c_int {
    type Progress = unsafe extern "C" fn(*mut c_void, i64, *mut bool) -> c_int;
    static PROGRESS: OnceLock<Progress> = OnceLock::new();
    let depth = DEPTH.load(Ordering::Relaxed);
    if ATTACHED.load(Ordering::Relaxed) != depth {
        match attach() {
            0 => ATTACHED.store(depth, Ordering::Relaxed),
            code => return code,
        }
    }
    // SAFETY: libdaos's function has this signature and the same contract.
    unsafe {
        let resolve = || std::mem::transmute::<*mut c_void, Progress>(libdaos(c"daos_progress"));
        PROGRESS.get_or_init(resolve)(scheduler, timeout_us, is_empty)
    }
}
