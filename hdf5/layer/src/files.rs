//! Opening and creating files: which go to the connector, and the errno that h5py's modes `"a"` and `"x"` depend on.
//!
//! A file of the connector is a container, and an empty entry at its path that names it in an extended attribute. With
//! `HDF5_DAOS_BYPASS_DUNS` there is no entry, and a name is no path.
//!
//! | case | goes to |
//! |---|---|
//! | the program has chosen another connector | that connector |
//! | it has chosen a driver such as `core`, which the connector would ignore | the native connector |
//! | it opens an ordinary file | the native connector |
//! | it truncates an ordinary file | DAOS, in the place of that file |
//! | all else | DAOS |
//!
//! With the `mpio` driver only the first rank looks at the path, and tells the others.

use crate::beside_native::H5VLobject;
use crate::drafts::Draft;
use crate::entries::{Entry, Origin, c_path};
use crate::errors::{self, Failure, Kind, Outcome, called};
use crate::hdf5::{self, CONNECTOR_NAME, Open};
use crate::mounts::MountedDirectory;
use crate::ranks::{Ranks, has_mpi_driver};
use crate::types::{DEFAULT, H5F_ACC_RDWR, Id};
use crate::vol::Name;
use crate::{connector, fork, handles};
use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_uint};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

const H5F_ACC_TRUNC: c_uint = 2;
/// What `H5daos_set_prop` sets in a file creation property list.
const CONTAINER_PROPERTIES: &CStr = c"daos_prop_name";
/// What `H5daos_set_object_class` sets in a file's property lists.
const OBJECT_CLASS: &CStr = c"daos_object_class";

/// What a file access property list asks for.
enum Access {
    Daos,
    NativeDriver,
    OtherConnector,
}

/// What is at a file's path.
enum Found {
    Link(Box<Entry>),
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
    let refuse = |failure: Failure| errors::fail(Kind::File, "unable to open file", &failure.text).into();
    match access(fapl) {
        Access::OtherConnector => open(fapl),
        // HDF5 would make an empty native file of the entry.
        Access::NativeDriver if flags & H5F_ACC_RDWR != 0 && matches!(found(name), Ok(Found::Link(_))) => refuse(
            Failure::new(Kind::File, format!("{name:?} is a file of the DAOS connector: open it without a driver")),
        ),
        Access::NativeDriver => natively(fapl, open),
        Access::Daos => {
            match ranks_of(fapl).and_then(|ranks| ranks.find(|| prepare_open(name, flags).map(u64::from))) {
                Err(failure) => refuse(failure),
                Ok(1..) => natively(fapl, open),
                Ok(0) => match open(fapl) {
                    ..0 if is_bypassing() && cause_has(&["container open", "DER_NONEXIST"]) => {
                        refuse(errno(name, libc::ENOENT))
                    }
                    file => file,
                },
            }
        }
    }
}

/// The file is open when it returns, as a native one is.
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fopen_async(
    file: Name,
    function: Name,
    line: c_uint,
    name: Name,
    flags: c_uint,
    fapl: Id,
    events: Id,
) -> Id {
    // SAFETY: the contract.
    unsafe {
        match access(fapl) {
            Access::OtherConnector => hdf5::H5Fopen_async(file, function, line, name, flags, fapl, events),
            Access::Daos | Access::NativeDriver => H5Fopen(name, flags, fapl),
        }
    }
}

/// Whether the file is a native one.
fn prepare_open(name: &CStr, flags: c_uint) -> Outcome<bool> {
    let entry = match found(name).map_err(|error| failure(name, &error))? {
        Found::Link(entry) => *entry,
        Found::Ordinary => {
            if matches!(Entry::at(path(name)), Ok(Some(_))) {
                errors::warn(&format!(
                    "{name:?} was a file of the DAOS connector, and now holds a native file, which is opened. `truncate -s 0` gives \
                     the old contents back; `setfattr -x user.daos` keeps the new ones, and ends this warning"
                ));
            }
            return Ok(true);
        }
        Found::Other => return Ok(false),
    };
    let writes = flags & H5F_ACC_RDWR != 0;
    match entry.origin() {
        Origin::Copy { original, is_current } if writes || !is_current => {
            let consequence =
                if writes { "writing would change that" } else { "that has been opened for writing since" };
            let text = format!(
                "{name:?} is a copy of the name {original:?}, without its data, and {consequence}. To copy a file of the connector, \
                 use `daos container clone` or h5py's copy()"
            );
            return Err(Failure::new(Kind::File, text));
        }
        origin if writes => entry.stamp(&origin),
        _ => {}
    }
    Ok(false)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fcreate(name: *const c_char, flags: c_uint, fcpl: Id, fapl: Id) -> Id {
    // SAFETY: the contract.
    let create = |fapl| unsafe { hdf5::H5Fcreate(name, flags, fcpl, fapl) };
    // SAFETY: the contract.
    let Some(name) = (unsafe { text(name) }) else { return create(fapl) };
    match access(fapl) {
        Access::OtherConnector => create(fapl),
        Access::NativeDriver => natively(fapl, create),
        Access::Daos => create_container(name, flags, fcpl, fapl)
            .unwrap_or_else(|failure| errors::fail(Kind::File, "unable to create file", &failure.text).into()),
    }
}

/// As [`H5Fopen_async`].
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fcreate_async(
    file: Name,
    function: Name,
    line: c_uint,
    name: Name,
    flags: c_uint,
    fcpl: Id,
    fapl: Id,
    events: Id,
) -> Id {
    // SAFETY: the contract.
    unsafe {
        match access(fapl) {
            Access::OtherConnector => hdf5::H5Fcreate_async(file, function, line, name, flags, fcpl, fapl, events),
            Access::Daos | Access::NativeDriver => H5Fcreate(name, flags, fcpl, fapl),
        }
    }
}

fn create_container(name: &CStr, flags: c_uint, fcpl: Id, fapl: Id) -> Outcome<Id> {
    let ranks = ranks_of(fapl)?;
    let (mut inherited, mut draft) = (None, None);
    ranks.lead(|| {
        if has_entry(name) {
            inherited = with_inherited_redundancy(name, fcpl, fapl)?;
            draft = begin_draft(name, flags)?;
        }
        Ok(())
    })?;
    let hidden = draft.as_ref().map(|draft| c_path(&draft.hidden));
    let fcpl = inherited.as_ref().map_or(fcpl, |(fcpl, _)| fcpl.0);
    // SAFETY: a string; HDF5 checks IDs.
    let file = unsafe { hdf5::H5Fcreate(hidden.as_deref().unwrap_or(name).as_ptr(), flags, fcpl, fapl) };
    if file < 0 {
        hdf5::preserving_errors(|| draft.iter().for_each(Draft::discard));
        if is_bypassing() && cause_has(&["already exists"]) {
            return Err(errno(name, libc::EEXIST));
        }
        if std::env::var_os("DAOS_POOL").is_none() && cause_has(&["pool"]) {
            return Err(Failure::new(
                Kind::File,
                format!("{name:?} is not on a mount, and no pool is named: give daos_hdf5 --pool"),
            ));
        }
        hdf5::preserving_errors(|| drop(ranks));
        return Ok(file);
    }
    let file = Open(file);
    let publish = |draft: &Draft| if flags & H5F_ACC_TRUNC == 0 { draft.publish() } else { draft.replace() };
    if let Err(failure) = ranks.lead(|| draft.as_ref().map_or(Ok(()), publish).map_err(|error| failure(name, &error))) {
        drop(file);
        draft.iter().for_each(Draft::discard);
        return Err(failure);
    }
    _ = handles::get(H5VLobject(file.0))?.file.name.set(name.into());
    Ok(file.keep())
}

/// A copy of creation properties with the redundancy of the mount that the file is to be on, and the text that it points to. `None` if
/// there is nothing to inherit, or if the program has chosen a redundancy or an object class.
fn with_inherited_redundancy(name: &CStr, fcpl: Id, fapl: Id) -> Outcome<Option<(Open, CString)>> {
    let fcpl = if fcpl == DEFAULT { hdf5::global(c"H5P_LST_FILE_CREATE_ID_g") } else { fcpl };
    let given = text_property(fcpl, CONTAINER_PROPERTIES)
        .or_else(|| std::env::var("HDF5_DAOS_FILE_PROP").ok())
        .unwrap_or_default();
    let is_given = |names: &[&str]| {
        given.split(';').any(|item| names.contains(&item.split(':').next().unwrap_or_default().trim()))
    };
    let has_class = [fcpl, or_default(fapl)].into_iter().any(|list| text_property(list, OBJECT_CLASS).is_some());
    if is_given(&["rd_fac", "rf"]) || has_class || std::env::var_os("HDF5_DAOS_OBJ_CLASS").is_some() {
        return Ok(None);
    }
    let Some(directory) = directory_of(path(name)).canonicalize().ok().and_then(|it| MountedDirectory::at(&it)) else {
        return Ok(None);
    };
    let mut properties = directory.inherited_properties().map_err(|failure| {
        let text = format!(
            "the redundancy of the mount of {name:?} can't be read: {}. Set HDF5_DAOS_FILE_PROP=rd_fac:N",
            failure.text
        );
        Failure::new(Kind::File, text)
    })?;
    if properties.is_empty() {
        return Ok(None);
    }
    if is_given(&["rd_lvl", "rf_lvl"]) {
        properties.retain(|property| !property.starts_with("rd_lvl"));
    }
    properties.push(given);
    let text = CString::new(properties.join(";")).unwrap_or_default();
    // SAFETY: HDF5 checks IDs; a string.
    unsafe {
        let copy = Open::checked(hdf5::H5Pcopy(fcpl))?;
        called(connector::H5daos_set_prop(copy.0, text.as_ptr()))?;
        Ok(Some((copy, text)))
    }
}

/// A string that the connector has put into a property list, unless it is empty.
fn text_property(list: Id, property: &CStr) -> Option<String> {
    let mut value: *const c_char = std::ptr::null();
    // SAFETY: HDF5 checks IDs; these properties are strings.
    unsafe {
        let is_set = hdf5::H5Pexist(list, property.as_ptr()) > 0
            && hdf5::H5Pget(list, property.as_ptr(), (&raw mut value).cast()) >= 0;
        text(value).filter(|_| is_set).map(|text| text.to_string_lossy().into_owned())
    }
}

fn ranks_of(fapl: Id) -> Outcome<Ranks> {
    fork::attach_child()?;
    Ranks::of(or_default(fapl))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fis_hdf5(name: *const c_char) -> c_int {
    // SAFETY: the contract.
    unsafe {
        match text(name).filter(|_| matches!(access(DEFAULT), Access::Daos)).map(found) {
            Some(Ok(Found::Ordinary)) => natively(DEFAULT, |fapl| hdf5::H5Fis_accessible(name, fapl)),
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

fn failure(name: &CStr, error: &io::Error) -> Failure {
    Failure::new(Kind::File, format!("name = {name:?}, errno = {}: {error}", error.raw_os_error().unwrap_or(libc::EIO)))
}

fn errno(name: &CStr, errno: c_int) -> Failure {
    failure(name, &io::Error::from_raw_os_error(errno))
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
        let is_default = hdf5::H5Pget_driver(fapl) == hdf5::H5Pget_driver(or_default(DEFAULT));
        if is_default || has_mpi_driver(fapl) { Access::Daos } else { Access::NativeDriver }
    }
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

fn has_entry(name: &CStr) -> bool {
    !is_bypassing() && !name.to_bytes().starts_with(b"daos://")
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

fn found(name: &CStr) -> io::Result<Found> {
    let Some(metadata) = has_entry(name).then(|| fs::metadata(path(name))).transpose()?.filter(fs::Metadata::is_file)
    else {
        return Ok(Found::Other);
    };
    // SAFETY: a string; HDF5 checks IDs.
    let is_native =
        || errors::silently(|| natively(DEFAULT, |fapl| unsafe { hdf5::H5Fis_accessible(name.as_ptr(), fapl) })) > 0;
    // Whoever has written a native file over an entry has left its extended attribute.
    if metadata.len() > 0 && is_native() {
        return Ok(Found::Ordinary);
    }
    Ok(Entry::at(path(name))?.map_or(Found::Ordinary, |entry| Found::Link(entry.into())))
}

/// Checks that a file may be created at a path. `None` if something else than a file is there: the connector's to judge.
fn begin_draft(name: &CStr, flags: c_uint) -> Outcome<Option<Draft>> {
    let refuse = |error| failure(name, &error);
    match found(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return new_path(path(name), flags).and_then(Draft::beside).map(Some).map_err(refuse);
        }
        Err(error) => return Err(refuse(error)),
        Ok(Found::Other) => return Ok(None),
        Ok(_) if flags & H5F_ACC_TRUNC == 0 => return Err(errno(name, libc::EEXIST)),
        Ok(Found::Ordinary) => {}
        Ok(Found::Link(entry)) => {
            let opens = entry.file_number().map(handles::files_numbered).unwrap_or_default();
            let is_copy = matches!(entry.origin(), Origin::Copy { .. });
            if !is_copy && opens.iter().any(|file| file.fork_depth == fork::depth()) {
                return Err(Failure::new(Kind::File, "unable to truncate a file which is already open"));
            }
        }
    }
    writable(path(name)).and_then(|()| path(name).canonicalize()).and_then(Draft::beside).map(Some).map_err(refuse)
}

/// The canonical path of a file that doesn't exist. As by `open`, a dangling symbolic link is followed unless the creation is exclusive.
fn new_path(path: &Path, flags: c_uint) -> io::Result<PathBuf> {
    let directory = directory_of(path).canonicalize()?;
    match fs::read_link(path) {
        Ok(target) if flags & H5F_ACC_TRUNC != 0 => new_path(&directory.join(target), flags),
        _ if path.as_os_str().as_bytes().ends_with(b"/") => Err(io::Error::from_raw_os_error(libc::EISDIR)),
        _ => Ok(directory.join(path.file_name().ok_or_else(|| io::Error::from_raw_os_error(libc::ENOENT))?)),
    }
}

fn writable(path: &Path) -> io::Result<()> {
    match fs::OpenOptions::new().write(true).open(path) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(error),
        _ => Ok(()),
    }
}
