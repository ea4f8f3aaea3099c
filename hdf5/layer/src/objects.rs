//! The calls of HDF5 1.10 for an object's info, which h5py makes, on those of 1.12. A token's first word stands for an
//! address. Times and the fields of the native format are 0: the connector stores none.

use crate::callbacks::listings;
use crate::hdf5;
use crate::types::{
    DEFAULT, GroupStat, H5O_INFO_BASIC, H5O_INFO_NUM_ATTRS, Id, LinkInfo, ObjectInfo, OldObjectInfo, Status,
};
use std::ffi::{CStr, c_char, c_int, c_uint};

pub const FIELDS: c_uint = H5O_INFO_BASIC | H5O_INFO_NUM_ATTRS;

/// The info as HDF5 1.10 has it.
pub fn old(info: &ObjectInfo) -> OldObjectInfo {
    let ObjectInfo { file_number, token: [address, _], kind, links, times, attributes } = *info;
    OldObjectInfo { file_number, address, kind, links, times, attributes, ..OldObjectInfo::default() }
}

/// Stores the info that a call of 1.12 gives.
///
/// # Safety
/// `info` is a place for it.
unsafe fn store(info: *mut OldObjectInfo, get: impl FnOnce(&mut ObjectInfo) -> Status) -> Status {
    let mut new = ObjectInfo::default();
    let status = get(&mut new);
    if status >= 0 {
        // SAFETY: the caller's place.
        unsafe { info.write(old(&new)) };
    }
    status
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Oget_info1(id: Id, info: *mut OldObjectInfo) -> Status {
    // SAFETY: the contract.
    unsafe {
        if info.is_null() || !hdf5::is_daos(id) {
            return hdf5::H5Oget_info1(id, info);
        }
        store(info, |new| hdf5::H5Oget_info3(id, new, FIELDS))
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Oget_info_by_name1(at: Id, name: *const c_char, info: *mut OldObjectInfo, lapl: Id) -> Status {
    // SAFETY: the contract.
    unsafe {
        if info.is_null() || !hdf5::is_daos(at) {
            return hdf5::H5Oget_info_by_name1(at, name, info, lapl);
        }
        store(info, |new| hdf5::H5Oget_info_by_name3(at, name, new, FIELDS, lapl))
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Oget_info_by_idx1(
    at: Id,
    name: *const c_char,
    index: c_int,
    order: c_int,
    position: u64,
    info: *mut OldObjectInfo,
    lapl: Id,
) -> Status {
    // SAFETY: the contract.
    unsafe {
        if info.is_null() || !hdf5::is_daos(at) {
            return hdf5::H5Oget_info_by_idx1(at, name, index, order, position, info, lapl);
        }
        store(info, |new| hdf5::H5Oget_info_by_idx3(at, name, index, order, position, new, FIELDS, lapl))
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Aget_num_attrs(id: Id) -> c_int {
    // SAFETY: HDF5 checks IDs.
    unsafe {
        if !hdf5::is_daos(id) {
            return hdf5::H5Aget_num_attrs(id);
        }
        let mut info = ObjectInfo::default();
        match hdf5::H5Oget_info3(id, &mut info, H5O_INFO_NUM_ATTRS) {
            0.. => info.attributes.try_into().unwrap_or(c_int::MAX),
            failure => failure,
        }
    }
}

/// What h5py hashes and compares objects by.
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Gget_objinfo(at: Id, name: *const c_char, follow: bool, stat: *mut GroupStat) -> Status {
    // SAFETY: the contract.
    unsafe {
        if name.is_null() || !hdf5::is_daos(at) {
            return hdf5::H5Gget_objinfo(at, name, follow, stat);
        }
        let name = CStr::from_ptr(name);
        let is_link =
            name.to_bytes().rsplit(|&byte| byte == b'/').find(|part| !part.is_empty()).is_some_and(|last| last != b".");
        let Some(found) = (if is_link && !follow { link_stat(at, name) } else { object_stat(at, name) }) else {
            return -1;
        };
        if !stat.is_null() {
            stat.write(found);
        }
        0
    }
}

fn link_stat(at: Id, name: &CStr) -> Option<GroupStat> {
    const H5G_LINK: c_int = 3;
    const H5G_UDLINK: c_int = 4;
    let mut link = LinkInfo::default();
    // SAFETY: a string and a place.
    if unsafe { hdf5::H5Lget_info2(at, name.as_ptr(), &mut link, DEFAULT) } < 0 {
        return None;
    }
    let kind = match link.kind {
        listings::HARD => return object_stat(at, name),
        listings::SOFT => H5G_LINK,
        _ => H5G_UDLINK,
    };
    let file_number = object_stat(at, c".")?.file_number;
    Some(GroupStat { file_number, kind, link_bytes: link.target[0], ..GroupStat::default() })
}

fn object_stat(at: Id, name: &CStr) -> Option<GroupStat> {
    let info = basic_info(at, name)?;
    // `H5G_obj_t` and `H5O_type_t` agree on groups, datasets and datatypes.
    let ObjectInfo { file_number, token: object_number, links, kind, .. } = info;
    Some(GroupStat { file_number: [file_number, 0], object_number, links, kind, ..GroupStat::default() })
}

/// The identity, type and link count of an object; `None` leaves the cause on the error stack.
pub fn basic_info(at: Id, name: &CStr) -> Option<ObjectInfo> {
    let mut info = ObjectInfo::default();
    // SAFETY: a string and a place.
    let status = unsafe {
        match name.to_bytes() {
            b"." => hdf5::H5Oget_info3(at, &mut info, H5O_INFO_BASIC),
            _ => hdf5::H5Oget_info_by_name3(at, name.as_ptr(), &mut info, H5O_INFO_BASIC, DEFAULT),
        }
    };
    (status >= 0).then_some(info)
}
