//! File IDs and the objects that belong to them.
//!
//! If a file's ID was closed while objects stay open, as in `h5py.File(name)["group"]`, or if there never was one, as behind an
//! external link, `H5Iget_file_id` registers a new ID for the connector's file. The connector takes no reference for it, yet
//! drops one when it is closed, and frees the file under its objects. Here an open group is that reference.

use crate::connector::{self, Item, Request};
use crate::hdf5;
use crate::types::{H5O_INFO_BASIC, Id, ObjectInfo, Status};
use std::collections::BTreeMap;
use std::ffi::c_uint;
use std::sync::{Mutex, PoisonError};

const H5F_OBJ_LOCAL: c_uint = 0x20;

/// For each file whose ID came from `H5Iget_file_id`, the group that holds it open; both by address.
static HOLDERS: Mutex<BTreeMap<usize, usize>> = Mutex::new(BTreeMap::new());

#[unsafe(no_mangle)]
pub unsafe extern "C" fn H5Iget_file_id(id: Id) -> Id {
    // SAFETY: HDF5 checks IDs. The file is open as long as the object `id` is.
    unsafe {
        let file_id = hdf5::H5Iget_file_id(id);
        if file_id < 0 || hdf5::H5Iget_ref(file_id) != 1 || !hdf5::is_daos(file_id) {
            return file_id;
        }
        let (file, mut root) = (hdf5::H5VLobject(file_id), ObjectInfo::default());
        let group = match hdf5::H5Oget_info3(file_id, &mut root, H5O_INFO_BASIC) {
            0.. => connector::open_by_token(file, &root.token),
            _ => std::ptr::null_mut(),
        };
        HOLDERS.lock().unwrap_or_else(PoisonError::into_inner).insert(file.addr(), group.expose_provenance());
        if group.is_null() {
            drop(hdf5::Open(file_id));
            return -1;
        }
        file_id
    }
}

/// The class's `file_cls.close`.
pub unsafe extern "C" fn close(file: Item, dxpl: Id, request: Request) -> Status {
    let holder = HOLDERS.lock().unwrap_or_else(PoisonError::into_inner).remove(&file.addr());
    // SAFETY: the contract; the group was opened for this ID alone.
    unsafe {
        match holder {
            None => (connector::class().file_close)(file, dxpl, request),
            Some(0) => 0,
            Some(group) => {
                (connector::class().group_close)(std::ptr::with_exposed_provenance_mut(group), dxpl, request)
            }
        }
    }
}

/// The IDs that were opened through a file ID, or `None` on failure. The connector ignores `H5F_OBJ_LOCAL`, so that h5py's
/// `close` would close every other handle of the file too.
fn local_ids(file: Id, types: c_uint) -> Option<Vec<Id>> {
    // SAFETY: the vector has the capacity that is given; the IDs in it are open, and the connector's.
    unsafe {
        let mut ids = vec![0; usize::try_from(hdf5::H5Fget_obj_count(file, types)).ok()?];
        if !ids.is_empty() {
            let count = usize::try_from(hdf5::H5Fget_obj_ids(file, types, ids.len(), ids.as_mut_ptr())).ok()?;
            ids.truncate(count);
        }
        let file = hdf5::H5VLobject(file);
        ids.retain(|&id| connector::file_of(hdf5::H5VLobject(id)) == file);
        Some(ids)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fget_obj_count(file: Id, types: c_uint) -> isize {
    if types & H5F_OBJ_LOCAL == 0 || !hdf5::is_daos(file) {
        // SAFETY: the contract.
        return unsafe { hdf5::H5Fget_obj_count(file, types) };
    }
    local_ids(file, types).map_or(-1, |ids| ids.len().cast_signed())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Fget_obj_ids(file: Id, types: c_uint, capacity: usize, list: *mut Id) -> isize {
    if types & H5F_OBJ_LOCAL == 0 || list.is_null() || !hdf5::is_daos(file) {
        // SAFETY: the contract.
        return unsafe { hdf5::H5Fget_obj_ids(file, types, capacity, list) };
    }
    let Some(ids) = local_ids(file, types) else { return -1 };
    let count = ids.len().min(capacity);
    // SAFETY: the contract: the list has this capacity.
    unsafe { list.copy_from_nonoverlapping(ids.as_ptr(), count) };
    count.cast_signed()
}
