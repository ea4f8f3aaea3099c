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

use daos_common::{Der, Result};
use libfabric_sys::Library;
use std::ffi::{CStr, OsStr};
use std::sync::OnceLock;

const VARIABLE: &str = "DAOS_LIBFABRIC";
const OWN_FILE: &str = "libdaos_fabric.so";
const SYSTEM_FILE: &str = "libfabric.so.1";

/// What a libfabric is told before it is loaded, unless the variable is set already.
const SETTINGS: [(&CStr, &CStr); 2] = [
    // Buffers for tagged messages that nobody waits for: endpoints here get none, but each would begin by touching 17 MB of them.
    (c"FI_TCP_MAX_RX_SIZE", c"512"),
    // libinfinipath, which Debian's needs, would take SIGINT, SIGTERM and the signals of crashes from the program.
    (c"IPATH_NO_BACKTRACE", c"1"),
];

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
    let loaded = SYSTEM.get_or_init(|| load(&std::env::var_os(VARIABLE).unwrap_or_else(|| SYSTEM_FILE.into())));
    loaded.as_ref().map_err(|why| {
        Der::INVAL.err(format!("{why}; install libfabric 1.17 or later, or name its library in {VARIABLE}"))
    })
}

/// One that is loaded already.
pub(crate) fn any() -> Option<&'static Library> {
    [&OWN, &SYSTEM].into_iter().find_map(|loaded| loaded.get()?.as_ref().ok())
}

fn load(file: &OsStr) -> Result<Library, String> {
    for (name, value) in SETTINGS {
        // SAFETY: two strings.
        unsafe { libc::setenv(name.as_ptr(), value.as_ptr(), 0) };
    }
    // SAFETY: a libfabric, whose functions are as its headers say. Later releases only add fields, at the ends of structures that
    // the library allocates itself.
    unsafe { Library::new(file) }.map_err(|error| error.to_string())
}
