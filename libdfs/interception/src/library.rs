//! libdaos, loaded by the first call that needs it: it brings a fabric library and its providers along, which costs
//! milliseconds that most processes of a shell script have no use for.
//!
//! The functions that `daos_api` calls are jumps through a table here (`build.rs` makes them); loading fills it.

use crate::{process, report};
use daos_dfs::errno::{Errno, Result};
use std::ffi::{CStr, CString, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, AtomicU32, Ordering};
use std::sync::{Mutex, Once, OnceLock};

include!(concat!(env!("OUT_DIR"), "/daos.rs"));

/// Where each function of [`NAMES`] is.
static TABLE: [AtomicPtr<c_void>; NAMES.len()] = [const { AtomicPtr::new(null_mut()) }; NAMES.len()];

/// The [`process::generation`] that libdaos is attached for.
static ATTACHED: AtomicU32 = AtomicU32::new(0);

/// Whether this process has used libdaos.
pub fn is_attached() -> bool {
    ATTACHED.load(Ordering::Acquire) == process::generation()
}

/// Loads and initialises libdaos, or attaches a forked child anew. Nothing that takes a lock of ours may come before it: from here on
/// forks wait for such work.
///
/// # Errors
/// As [`load`]; what initialising gives; EIO: this process was forked while another thread was loading it.
pub fn attach() -> Result<()> {
    static ATTACHING: Mutex<()> = Mutex::new(());
    static WATCHING: Once = Once::new();
    let generation = process::generation();
    if ATTACHED.load(Ordering::Acquire) == generation {
        return Ok(());
    }
    let Some(_loading) = process::begin_loading() else {
        report::say_once("this process was forked while another thread loaded libdaos, and can't use it".into());
        return Errno::err(libc::EIO);
    };
    let _one_thread = process::locked(&ATTACHING);
    if ATTACHED.load(Ordering::Acquire) != generation {
        load()?;
        // Counts as another initialisation in a child that inherited one.
        let initialised =
            daos_api::init().inspect_err(|error| report::say_once(format!("libdaos can't start: {error}")));
        WATCHING.call_once(process::watch_forks_at_work);
        initialised?;
        ATTACHED.store(generation, Ordering::Release);
    }
    Ok(())
}

/// Loads libdaos, once, from beside this library or wherever the loader finds it.
///
/// # Errors
/// ENOSYS: it can't be loaded, or lacks a function; why is told on stderr.
fn load() -> Result<()> {
    static LOADED: OnceLock<Result<()>> = OnceLock::new();
    *LOADED.get_or_init(|| {
        let handle = beside_us().and_then(|path| open(&path)).or_else(|| open(c"libdaos.so.2"));
        let Some(handle) = handle else {
            report::say_once(last_error());
            return Errno::err(libc::ENOSYS);
        };
        for (name, place) in NAMES.iter().zip(&TABLE) {
            // SAFETY: a live handle and a C string.
            let function = unsafe { libc::dlsym(handle, name.as_ptr()) };
            if function.is_null() {
                report::say_once(last_error());
                return Errno::err(libc::ENOSYS);
            }
            place.store(function, Ordering::Release);
        }
        Ok(())
    })
}

fn open(path: &CStr) -> Option<*mut c_void> {
    // SAFETY: a C string. The library's names stay out of the program's way.
    let handle = unsafe { libc::dlopen(path.as_ptr(), libc::RTLD_NOW | libc::RTLD_LOCAL) };
    (!handle.is_null()).then_some(handle)
}

/// Path of the libdaos in this library's folder, if there is one.
fn beside_us() -> Option<CString> {
    let mut info = libc::Dl_info {
        dli_fname: std::ptr::null(),
        dli_fbase: null_mut(),
        dli_sname: std::ptr::null(),
        dli_saddr: null_mut(),
    };
    // SAFETY: an address of this library, and room for what is said about it.
    if unsafe { libc::dladdr(std::ptr::from_ref(&TABLE).cast(), &mut info) } == 0 || info.dli_fname.is_null() {
        return None;
    }
    // SAFETY: the loader's string.
    let own = unsafe { CStr::from_ptr(info.dli_fname) };
    let path = Path::new(std::ffi::OsStr::from_bytes(own.to_bytes())).parent()?.join("libdaos.so.2");
    path.exists().then(|| CString::new(path.as_os_str().as_bytes()).ok()).flatten()
}

fn last_error() -> String {
    // SAFETY: the loader's string, or NULL.
    let text = unsafe { libc::dlerror() };
    if text.is_null() {
        return "libdaos.so.2 can't be loaded".to_owned();
    }
    // SAFETY: as above.
    unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned()
}
