//! The link calls of HDF5 1.10, which h5py makes, on those of 1.12. A token's first word stands for an address.

use crate::errors::{self, Kind};
use crate::hdf5;
use crate::types::{FAILED, H5_ITER_DEC, H5_ITER_INC, H5_ITER_NATIVE, Id, LinkInfo, Status, Token, Visitor};
use std::ffi::{CStr, CString, c_char, c_int, c_void};

/// `H5L_TYPE_HARD`.
pub const HARD: c_int = 0;
/// `H5L_TYPE_SOFT`.
pub const SOFT: c_int = 1;

type Listing = Vec<(CString, LinkInfo<u64>)>;

fn old(info: &LinkInfo<Token>) -> LinkInfo<u64> {
    let LinkInfo { kind, has_creation_order, creation_order, character_set, target: [target, _] } = *info;
    LinkInfo { kind, has_creation_order, creation_order, character_set, target }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Lget_info1(at: Id, name: *const c_char, info: *mut LinkInfo<u64>, lapl: Id) -> Status {
    // SAFETY: the contract.
    unsafe {
        if !hdf5::is_daos(at) {
            return hdf5::H5Lget_info1(at, name, info, lapl);
        }
        let mut new = LinkInfo::default();
        let status = hdf5::H5Lget_info2(at, name, &mut new, lapl);
        if status >= 0 && !info.is_null() {
            info.write(old(&new));
        }
        status
    }
}

/// Lists all links first: the connector neither iterates backwards nor starts in the middle.
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Literate_by_name1(
    at: Id,
    name: *const c_char,
    index: c_int,
    order: c_int,
    position: *mut u64,
    visitor: Option<Visitor<LinkInfo<u64>>>,
    data: *mut c_void,
    lapl: Id,
) -> Status {
    let is_known = matches!(order, H5_ITER_INC | H5_ITER_DEC | H5_ITER_NATIVE);
    let Some(visit) = visitor.filter(|_| is_known && hdf5::is_daos(at)) else {
        // SAFETY: the contract.
        return unsafe { hdf5::H5Literate_by_name1(at, name, index, order, position, visitor, data, lapl) };
    };
    // SAFETY: the contract.
    let Some(group) = hdf5::Open::new(unsafe { hdf5::H5Oopen(at, name, lapl) }) else { return FAILED };
    let Some(mut links) = listing(group.0, index) else { return FAILED };
    if order == H5_ITER_DEC {
        links.reverse();
    }
    let mut start = 0;
    // SAFETY: the contract.
    let next = unsafe { position.as_mut() }.unwrap_or(&mut start);
    if *next > 0 && *next >= links.len() as u64 {
        return errors::fail(Kind::Connector, "link iteration failed", "index out of bound");
    }
    for (name, info) in &links[*next as usize..] {
        *next += 1;
        // SAFETY: the program's visitor with its own data.
        match unsafe { visit(group.0, name.as_ptr(), info, data) } {
            0 => {}
            stop => return stop,
        }
    }
    0
}

/// The links of a group in increasing order of an index; `None` leaves the cause on the error stack.
pub fn listing(group: Id, index: c_int) -> Option<Listing> {
    unsafe extern "C" fn list(_: Id, name: *const c_char, info: *const LinkInfo<Token>, links: *mut c_void) -> Status {
        // SAFETY: HDF5's name and record, and `links` below.
        unsafe { (*links.cast::<Listing>()).push((CStr::from_ptr(name).into(), old(&*info))) };
        0
    }
    let mut links = Listing::new();
    // SAFETY: `list` takes `links`.
    hdf5::done(unsafe { hdf5::H5Literate2(group, index, H5_ITER_INC, &mut 0, list, (&raw mut links).cast()) })?;
    Some(links)
}
