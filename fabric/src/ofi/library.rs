//! Which libfabric a provider is taken from. It is loaded when it is first needed, and stays.
//!
//! | library | for |
//! |---|---|
//! | what `DAOS_LIBFABRIC` names, by file name or path | all providers, if it is set |
//! | `libdaos_fabric.so`, beside our other libraries (`scripts/libfabric.sh`) | `tcp`, if it is installed |
//! | `libfabric.so.1`, the system's | all others |
//!
//! A distribution's libfabric has all providers, and each prepares for its hardware whether it is wanted or not. Debian 12's takes 0.3 s
//! for that in every process: two libraries time the processor's clock, and `verbs` reads the kernel's symbols. Ours has `tcp` alone and
//! takes under a millisecond. It has a name of its own and shows its symbols to nobody else, so an MPI in the same process keeps the
//! system's.

use super::settings;
use daos_common::{Der, Result};
use libfabric_sys::Library;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::sync::OnceLock;

const VARIABLE: &str = "DAOS_LIBFABRIC";
const OWN_FILE: &str = "libdaos_fabric.so";
const SYSTEM_FILE: &str = "libfabric.so.1";

type Loaded = OnceLock<Result<Library, String>>;

static OWN: Loaded = OnceLock::new();
static SYSTEM: Loaded = OnceLock::new();

/// The library to ask for a provider, by libfabric's name of that.
///
/// # Errors
/// As [`system`].
pub(crate) fn of_provider(provider: &str) -> Result<&'static Library> {
    (provider == "tcp").then(own).flatten().map_or_else(system, Ok)
}

/// Ours, if it is to be used.
pub(crate) fn own() -> Option<&'static Library> {
    let loaded = OWN.get_or_init(|| match std::env::var_os(VARIABLE) {
        Some(_) => Err(format!("{VARIABLE} is set")),
        None => load(OWN_FILE.as_ref()).inspect_err(|why| tracing::info!("{why}; the system's libfabric serves")),
    });
    loaded.as_ref().ok()
}

/// The system's, or the one that is named in its place.
///
/// # Errors
/// `INVAL`: it can't be loaded.
pub(crate) fn system() -> Result<&'static Library> {
    let loaded = SYSTEM.get_or_init(|| load(&system_file()));
    loaded.as_ref().map_err(|why| {
        Der::INVAL.err(format!("{why}; install libfabric 1.17 or later, or name its library in {VARIABLE}"))
    })
}

/// What to add to the error when `library` offers no provider: the system's may be restricted by the job's `FI_PROVIDER`.
pub(crate) fn filter_advice(library: &Library) -> String {
    let is_system = SYSTEM.get().and_then(|loaded| loaded.as_ref().ok()).is_some_and(|it| std::ptr::eq(it, library));
    let filter = std::env::var_os("FI_PROVIDER").filter(|_| is_system);
    let advice =
        |filter| format!(" (FI_PROVIDER={filter:?} restricts it: unset that, or add this provider after a comma)");
    filter.map(advice).unwrap_or_default()
}

fn system_file() -> OsString {
    std::env::var_os(VARIABLE).unwrap_or_else(|| SYSTEM_FILE.into())
}

/// Whether the system's is in this process already, for an MPI perhaps: it may have read its settings then.
pub(crate) fn is_system_loaded() -> bool {
    let Ok(file) = std::ffi::CString::new(system_file().as_bytes()) else { return false };
    // SAFETY: a string; nothing is loaded, and a library that is found stays anyway.
    !unsafe { libc::dlopen(file.as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) }.is_null()
}

/// One that is loaded already.
pub(crate) fn any() -> Option<&'static Library> {
    [&OWN, &SYSTEM].into_iter().find_map(|loaded| loaded.get()?.as_ref().ok())
}

fn load(file: &OsStr) -> Result<Library, String> {
    settings::for_all();
    // SAFETY: a libfabric, whose functions are as its headers say. Later releases only add fields, at the ends of structures that
    // the library allocates itself.
    let loaded = unsafe { Library::new(file) };
    // The loader's own message is the source.
    loaded.map_err(|error| std::error::Error::source(&error).unwrap_or(&error).to_string())
}
