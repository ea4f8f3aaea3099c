//! `H5Iget_name`, which the connector lacks and h5py's `name`, `parent` and `repr` call.
//!
//! The path by which an ID was opened is remembered, and checked when it is asked for: one lookup. If it leads elsewhere by
//! now, or there is none, the file is searched for the object, as HDF5 does for objects that were opened by reference.

use crate::errors;
use crate::objects::basic_info;
use crate::types::{DEFAULT, H5_INDEX_NAME, H5_ITER_INC, Id, Status, id_type};
use crate::{hdf5, visits};
use std::collections::BTreeMap;
use std::ffi::{CStr, CString, c_char};
use std::sync::{Mutex, MutexGuard, PoisonError};

struct Paths {
    /// HDF5 never gives an ID twice.
    by_id: BTreeMap<Id, CString>,
    /// Entries at which those of closed IDs are dropped.
    limit: usize,
}

const LIMIT_MIN: usize = 1024;

/// No call of HDF5 is made under this lock: HDF5's own is held when a callback of the program takes this one.
fn paths() -> MutexGuard<'static, Paths> {
    static PATHS: Mutex<Paths> = Mutex::new(Paths { by_id: BTreeMap::new(), limit: LIMIT_MIN });
    PATHS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn path_of(id: Id) -> Option<CString> {
    // SAFETY: HDF5 checks IDs.
    match unsafe { hdf5::H5Iget_type(id) } {
        id_type::FILE => Some(c"/".into()),
        _ => paths().by_id.get(&id).cloned(),
    }
}

fn insert(id: Id, path: CString) {
    let mut known = paths();
    known.by_id.insert(id, path);
    if known.by_id.len() < known.limit {
        return;
    }
    let mut closed: Vec<Id> = known.by_id.keys().copied().collect();
    drop(known);
    // SAFETY: HDF5 checks IDs.
    closed.retain(|&id| unsafe { hdf5::H5Iis_valid(id) } <= 0);
    let mut known = paths();
    closed.iter().for_each(|id| _ = known.by_id.remove(id));
    known.limit = LIMIT_MIN.max(2 * known.by_id.len());
}

/// Remembers the path of the result of an open or create, and gives that result.
///
/// # Safety
/// If `id` is valid, `name` is a string.
pub unsafe fn remember(id: Id, at: Id, name: *const c_char) -> Id {
    if id < 0 || !hdf5::is_daos(id) {
        return id;
    }
    // SAFETY: the caller's string.
    let name = unsafe { CStr::from_ptr(name) }.to_bytes();
    let base = if name.starts_with(b"/") { Some(CString::default()) } else { path_of(at) };
    if let Some(base) = base {
        insert(id, join(base.to_bytes(), name));
    }
    id
}

/// An absolute path without `.` and repeated slashes.
fn join(base: &[u8], name: &[u8]) -> CString {
    let parts = [base, name].into_iter().flat_map(|path| path.split(|&byte| byte == b'/'));
    let parts: Vec<&[u8]> = parts.filter(|part| !matches!(*part, b"" | b".")).collect();
    CString::new([b"/".as_slice(), &parts.join(&b'/')].concat()).unwrap_or_default()
}

/// A path of the object, empty if it has none; `None` on failure.
fn name_of(id: Id) -> Option<CString> {
    let object = basic_info(id, c".")?;
    let leads_here = |path: &CString| {
        let found = errors::silently(|| basic_info(id, path));
        found.is_some_and(|found| (found.file_number, found.token) == (object.file_number, object.token))
    };
    if let Some(path) = path_of(id).into_iter().chain([c"/".into()]).find(leads_here) {
        return Some(path);
    }
    if object.links == 0 {
        return Some(CString::default());
    }
    // SAFETY: a string.
    let root = hdf5::Open::new(unsafe { hdf5::H5Oopen(id, c"/".as_ptr(), DEFAULT) })?;
    let mut found = CString::default();
    visits::walk(&root, H5_INDEX_NAME, H5_ITER_INC, |step| {
        if step.object.is_none_or(|other| other.token != object.token) {
            return 0;
        }
        found = join(b"", step.path.to_bytes());
        insert(id, found.clone());
        1
    })?;
    Some(found)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Iget_name(id: Id, buffer: *mut c_char, capacity: usize) -> isize {
    if !hdf5::is_daos(id) {
        // SAFETY: the contract.
        return unsafe { hdf5::H5Iget_name(id, buffer, capacity) };
    }
    let Some(name) = name_of(id) else { return -1 };
    if !buffer.is_null() && capacity > 0 {
        let length = name.count_bytes().min(capacity - 1);
        // SAFETY: the contract: the buffer has this capacity.
        unsafe {
            buffer.copy_from_nonoverlapping(name.as_ptr(), length);
            buffer.add(length).write(0);
        }
    }
    name.count_bytes().cast_signed()
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Oopen(at: Id, name: *const c_char, lapl: Id) -> Id {
    // SAFETY: the contract.
    unsafe { remember(hdf5::H5Oopen(at, name, lapl), at, name) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Gopen2(at: Id, name: *const c_char, gapl: Id) -> Id {
    // SAFETY: the contract.
    unsafe { remember(hdf5::H5Gopen2(at, name, gapl), at, name) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Dopen2(at: Id, name: *const c_char, dapl: Id) -> Id {
    // SAFETY: the contract.
    unsafe { remember(hdf5::H5Dopen2(at, name, dapl), at, name) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Gcreate2(at: Id, name: *const c_char, lcpl: Id, gcpl: Id, gapl: Id) -> Id {
    // SAFETY: the contract.
    unsafe { remember(hdf5::H5Gcreate2(at, name, lcpl, gcpl, gapl), at, name) }
}

/// An anonymous object takes the name of its first link.
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Olink(id: Id, at: Id, name: *const c_char, lcpl: Id, lapl: Id) -> Status {
    // SAFETY: the contract.
    unsafe {
        let status = hdf5::H5Olink(id, at, name, lcpl, lapl);
        if status >= 0 && path_of(id).is_none() {
            remember(id, at, name);
        }
        status
    }
}
