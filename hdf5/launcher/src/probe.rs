//! The check: starts HDF5 and the connector as a program would, and connects to the pool.
//!
//! It runs with the layer preloaded, which ends the process with the reason if the connector doesn't load or start.

use libloading::os::unix::{Library, Symbol};
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::path::Path;
use std::process::ExitCode;
use std::ptr::{null, null_mut};

const DAOS_PC_RO: c_uint = 1;

/// Checks, and prints what works.
pub fn run(connector: &Path, pool: Option<&str>) -> Result<ExitCode, String> {
    let mut version = [0; 3];
    // SAFETY: these are the functions' signatures, and the connector is the library that the user has named.
    let library = unsafe {
        function::<extern "C" fn() -> *const c_void>(&Library::this(), "H5PLget_plugin_info")?();
        let library = Library::new(connector).map_err(|error| reason(&error))?;
        let is_registered: Symbol<unsafe extern "C" fn(*const c_char) -> c_int> =
            function(&library, "H5VLis_connector_registered_by_name")?;
        if is_registered(c"daos".as_ptr()) <= 0 {
            return Err("HDF5 doesn't load the connector: unset HDF5_PLUGIN_PRELOAD, which turns plugins off".into());
        }
        let [major, minor, release] = &mut version;
        function::<extern "C" fn(&mut c_uint, &mut c_uint, &mut c_uint) -> c_int>(&library, "H5get_libversion")?(
            major, minor, release,
        );
        library
    };
    if let Some(pool) = pool {
        connect(&library, pool)?;
    }
    let [major, minor, release] = version;
    let reached = pool.map(|pool| format!(", and reaches pool {pool}")).unwrap_or_default();
    println!("{} starts with HDF5 {major}.{minor}.{release}{reached}", connector.display());
    Ok(ExitCode::SUCCESS)
}

/// Connects through the libdaos that the connector has initialised, to the system that it would take.
fn connect(library: &Library, pool: &str) -> Result<(), String> {
    type Pointer = *mut c_void;
    type Connect = unsafe extern "C" fn(*const c_char, *const c_char, c_uint, *mut u64, Pointer, Pointer) -> c_int;
    let label = CString::new(pool).unwrap_or_default();
    let system = std::env::var("DAOS_SYS").ok().and_then(|name| CString::new(name).ok());
    let system = system.as_deref().map_or(null(), CStr::as_ptr);
    let mut handle = 0;
    // SAFETY: these are the functions' signatures; `d_errstr` and `d_errdesc` give constant strings.
    unsafe {
        let connect = function::<Connect>(library, "daos_pool_connect2")?;
        let code = connect(label.as_ptr(), system, DAOS_PC_RO, &mut handle, null_mut(), null_mut());
        if code == 0 {
            function::<unsafe extern "C" fn(u64, Pointer) -> c_int>(library, "daos_pool_disconnect")?(
                handle,
                null_mut(),
            );
            return Ok(());
        }
        let describe = |name| {
            let describe = function::<extern "C" fn(c_int) -> *const c_char>(library, name)?;
            Ok::<_, String>(CStr::from_ptr(describe(code)).to_string_lossy())
        };
        let (name, text) = (describe("d_errstr")?, describe("d_errdesc")?);
        Err(format!(
            "can't connect to pool {pool:?}: {name}: {text}. `daos pool list` shows the pools that you may use"
        ))
    }
}

/// # Safety
/// `T` is the function's type.
unsafe fn function<T>(library: &Library, name: &str) -> Result<Symbol<T>, String> {
    // SAFETY: the caller's promise.
    unsafe { library.get(name.as_bytes()) }
        .map_err(|error| format!("the connector can't be checked: {}", reason(&error)))
}

/// The loader's own message, which names the file or the symbol.
fn reason(error: &libloading::Error) -> String {
    std::error::Error::source(error).unwrap_or(error).to_string()
}
