//! The objects that belong to one of several opens of a file.

use crate::beside_native::H5VLobject;
use crate::types::Id;
use crate::{connector, hdf5};
use std::ffi::c_uint;

const H5F_OBJ_LOCAL: c_uint = 0x20;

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
        let file = H5VLobject(file);
        ids.retain(|&id| connector::file_of(H5VLobject(id)) == file);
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
