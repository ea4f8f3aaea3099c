//! Opening and creating files: which go to the connector, and the errno that h5py's modes `"a"` and `"x"` depend on.
//!
//! A file of the connector is a container, and an empty entry at its path that names it in an extended attribute. With
//! `HDF5_DAOS_BYPASS_DUNS` there is no entry, and a name is no path.
//!
//! | case | goes to |
//! |---|---|
//! | the program has chosen another connector | that connector |
//! | it has chosen the `mpio` driver | DAOS |
//! | it has chosen a driver such as `core`, which the connector would ignore | the native connector |
//! | it opens an ordinary file | the native connector |
//! | it truncates an ordinary file | DAOS, after the file is removed |
//! | all else | DAOS |

use crate::errors::{self, Kind};
use crate::hdf5::{self, CONNECTOR_NAME};
use crate::types::{DEFAULT, Id};
use std::ffi::{CStr, OsStr, c_char, c_int, c_uint};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const H5F_ACC_TRUNC: c_uint = 2;
const H5FD_FEAT_HAS_MPI: std::ffi::c_ulong = 0x100;

/// What a file access property list asks for.
enum Access {
    Daos,
    NativeDriver,
    /// The `mpio` driver, from which the connector takes its communicator. Only rank 0 may look at the path: the others would
    /// race with what it does there.
    Collective,
    OtherConnector,
}

/// What is at a file's path.
enum Entry {
    Link,
    Ordinary,
    /// No regular file, or no path at all: the connector's to judge.
    Other,
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fopen(name: *const c_char, flags: c_uint, fapl: Id) -> Id {
    // SAFETY: the contract.
    let open = |fapl| unsafe { hdf5::H5Fopen(name, flags, fapl) };
    // SAFETY: the contract.
    let Some(name) = (unsafe { text(name) }) else { return open(fapl) };
    let refuse = |error| fail("unable to open file", name, &error);
    match access(fapl) {
        Access::OtherConnector | Access::Collective => open(fapl),
        Access::NativeDriver => natively(fapl, open),
        Access::Daos => match entry(name) {
            Err(error) => refuse(error),
            Ok(Entry::Ordinary) => natively(fapl, open),
            Ok(Entry::Link | Entry::Other) => match open(fapl) {
                ..0 if is_bypassing() && cause_has(&["container open", "DER_NONEXIST"]) => {
                    refuse(io::Error::from_raw_os_error(libc::ENOENT))
                }
                file => file,
            },
        },
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fcreate(name: *const c_char, flags: c_uint, fcpl: Id, fapl: Id) -> Id {
    // SAFETY: the contract.
    let create = |fapl| unsafe { hdf5::H5Fcreate(name, flags, fcpl, fapl) };
    // SAFETY: the contract.
    let Some(name) = (unsafe { text(name) }) else { return create(fapl) };
    match access(fapl) {
        Access::OtherConnector | Access::Collective => create(fapl),
        Access::NativeDriver => natively(fapl, create),
        Access::Daos => {
            let refuse = |error| fail("unable to create file", name, &error);
            if let Err(error) = make_way(name, flags) {
                return refuse(error);
            }
            match create(fapl) {
                ..0 if is_bypassing() && cause_has(&["already exists"]) => {
                    refuse(io::Error::from_raw_os_error(libc::EEXIST))
                }
                ..0 if std::env::var_os("DAOS_POOL").is_none() && cause_has(&["pool"]) => {
                    let cause = format!("{name:?} is not on a mount, and no pool is named: give daos_hdf5 --pool");
                    errors::fail(Kind::File, "unable to create file", &cause).into()
                }
                file => file,
            }
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fis_hdf5(name: *const c_char) -> c_int {
    // SAFETY: the contract.
    unsafe {
        match text(name).filter(|_| matches!(access(DEFAULT), Access::Daos)).map(entry) {
            Some(Ok(Entry::Ordinary)) => natively(DEFAULT, |fapl| hdf5::H5Fis_accessible(name, fapl)),
            _ => hdf5::H5Fis_hdf5(name),
        }
    }
}

/// # Safety
/// A string that outlives the result, or null.
unsafe fn text<'a>(name: *const c_char) -> Option<&'a CStr> {
    // SAFETY: the caller's string.
    (!name.is_null()).then(|| unsafe { CStr::from_ptr(name) }).filter(|name| !name.is_empty())
}

fn path(name: &CStr) -> &Path {
    Path::new(OsStr::from_bytes(name.to_bytes()))
}

fn is_bypassing() -> bool {
    std::env::var_os("HDF5_DAOS_BYPASS_DUNS").is_some()
}

fn cause_has(words: &[&str]) -> bool {
    errors::cause(DEFAULT).is_some_and(|cause| words.iter().all(|word| cause.text.contains(word)))
}

fn fail(what: &str, name: &CStr, error: &io::Error) -> Id {
    let errno = error.raw_os_error().unwrap_or(libc::EIO);
    errors::fail(Kind::File, what, &format!("name = {name:?}, errno = {errno}: {error}")).into()
}

fn or_default(fapl: Id) -> Id {
    if fapl == DEFAULT { hdf5::global(c"H5P_LST_FILE_ACCESS_ID_g") } else { fapl }
}

fn access(fapl: Id) -> Access {
    // SAFETY: HDF5 checks IDs; those that it gives are closed.
    unsafe {
        hdf5::H5open();
        if hdf5::H5VLis_connector_registered_by_name(CONNECTOR_NAME.as_ptr()) <= 0 {
            if std::env::var_os("HDF5_VOL_CONNECTOR").is_some_and(|name| name.as_bytes() == CONNECTOR_NAME.to_bytes()) {
                crate::loader::fatal(
                    "HDF5 has not loaded the connector and would use local files: leave HDF5_PLUGIN_PATH as daos_hdf5 \
                     sets it, and HDF5_PLUGIN_PRELOAD unset",
                );
            }
            return Access::OtherConnector;
        }
        let (fapl, mut chosen) = (or_default(fapl), 0);
        if errors::silently(|| hdf5::H5Pget_vol_id(fapl, &mut chosen)) < 0 {
            return Access::OtherConnector;
        }
        let daos = hdf5::H5VLget_connector_id_by_name(CONNECTOR_NAME.as_ptr());
        hdf5::H5VLclose(daos);
        hdf5::H5VLclose(chosen);
        if chosen != daos {
            return Access::OtherConnector;
        }
        if hdf5::H5Pget_driver(fapl) == hdf5::H5Pget_driver(or_default(DEFAULT)) {
            return Access::Daos;
        }
        if has_mpi_driver(fapl) { Access::Collective } else { Access::NativeDriver }
    }
}

/// Whether a file access property list has a driver such as `mpio`.
pub fn has_mpi_driver(fapl: Id) -> bool {
    let mut features = 0;
    // SAFETY: HDF5 checks IDs; a place for the flags.
    errors::silently(|| unsafe { hdf5::H5FDdriver_query(hdf5::H5Pget_driver(fapl), &mut features) });
    features & H5FD_FEAT_HAS_MPI != 0
}

/// Calls a function with a copy of a property list that names the native connector.
fn natively<T>(fapl: Id, call: impl FnOnce(Id) -> T) -> T {
    // SAFETY: HDF5 checks IDs; the native connector has no info.
    let copy = unsafe {
        let (copy, native) = (hdf5::H5Pcopy(or_default(fapl)), hdf5::H5VLget_connector_id_by_name(c"native".as_ptr()));
        hdf5::H5Pset_vol(copy, native, std::ptr::null());
        hdf5::H5VLclose(native);
        hdf5::Open(copy)
    };
    call(copy.0)
}

fn entry(name: &CStr) -> io::Result<Entry> {
    if is_bypassing() || name.to_bytes().starts_with(b"daos://") || !fs::metadata(path(name))?.is_file() {
        return Ok(Entry::Other);
    }
    // SAFETY: strings; without a buffer only the size is asked for.
    if unsafe { libc::getxattr(name.as_ptr(), c"user.daos".as_ptr(), std::ptr::null_mut(), 0) } >= 0 {
        return Ok(Entry::Link);
    }
    match io::Error::last_os_error() {
        error if matches!(error.raw_os_error(), Some(libc::ENODATA | libc::ENOTSUP)) => Ok(Entry::Ordinary),
        error => Err(error),
    }
}

/// Prepares a path for a new file, which the connector creates only where nothing is, or a link that it may replace.
fn make_way(name: &CStr, flags: c_uint) -> io::Result<()> {
    let path = path(name);
    match entry(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            path.parent().filter(|parent| *parent != Path::new("")).map_or(Ok(()), |parent| parent.metadata().map(drop))
        }
        Err(error) => Err(error),
        Ok(Entry::Other) => Ok(()),
        Ok(_) if flags & H5F_ACC_TRUNC == 0 => Err(io::Error::from_raw_os_error(libc::EEXIST)),
        Ok(Entry::Link) => writable(path),
        Ok(Entry::Ordinary) => writable(path).and_then(|()| fs::remove_file(path)),
    }
}

fn writable(path: &Path) -> io::Result<()> {
    match fs::OpenOptions::new().write(true).open(path) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(error),
        _ => Ok(()),
    }
}
