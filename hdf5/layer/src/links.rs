//! The calls of HDF5 1.10 for links and visits, which h5py makes, on those of 1.12. A token's first word stands for an address.

use crate::beside_native::H5VLobject;
use crate::callbacks::{self, listings};
use crate::errors::{self, Kind};
use crate::hdf5::{self, Open};
use crate::objects;
use crate::store::{links, paths};
use crate::types::{
    FAILED, H5_INDEX_CRT_ORDER, H5_INDEX_NAME, H5_ITER_DEC, H5_ITER_INC, H5_ITER_NATIVE, Id, LinkInfo, ObjectInfo,
    OldObjectInfo, Order, Status, Token, Visitor,
};
use crate::vol;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::sync::Arc;

pub use listings::{HARD, SOFT};

type Listing = Vec<(CString, LinkInfo<u64>)>;

/// A visitor of 1.10 with its data.
struct OldVisitor<Info>(Visitor<Info>, *mut c_void);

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

/// h5py counts a group's links, and then makes this call once for each position. So it goes by the listing that was counted, until this
/// process changes the group: the group is listed once, and other processes don't shift the positions. A link that one of them has deleted
/// meanwhile has the type `H5L_TYPE_ERROR`.
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Literate_by_name1(
    at: Id,
    name: *const c_char,
    index: c_int,
    direction: c_int,
    position: *mut u64,
    visitor: Option<Visitor<LinkInfo<u64>>>,
    data: *mut c_void,
    lapl: Id,
) -> Status {
    let is_known = matches!(direction, H5_ITER_INC | H5_ITER_DEC | H5_ITER_NATIVE)
        && matches!(index, H5_INDEX_NAME | H5_INDEX_CRT_ORDER);
    // SAFETY: the contract.
    unsafe {
        let Some(visit) = visitor.filter(|_| is_known && !vol::bytes(name).is_empty() && hdf5::is_daos(at)) else {
            return hdf5::H5Literate_by_name1(at, name, index, direction, position, visitor, data, lapl);
        };
        let is_itself = vol::bytes(name) == b".";
        let Some(group) = (if is_itself { Some(Open::share(at)) } else { Open::new(hdf5::H5Oopen(at, name, lapl)) })
        else {
            return FAILED;
        };
        let iterate = || {
            let handle = callbacks::handle_of(H5VLobject(group.0))?;
            let (store, object) = (&handle.file.store, paths::require_group(handle.object)?);
            let counted = handle.shared(|shared| shared.listing.clone()).flatten().filter(|_| !position.is_null());
            let listing = counted.map_or_else(|| links::list(store, object).map(Arc::new), Ok)?;
            let gone = LinkInfo { kind: FAILED, ..LinkInfo::default() };
            listings::each_link(store, object, &listing, Order { index, direction }, position.as_mut(), |name, link| {
                visit(group.0, name.as_ptr(), &link.map_or(gone, |link| old(&listings::info_of(link))), data)
            })
        };
        let outcome = crate::fork::attach_child().and_then(|()| iterate());
        outcome.unwrap_or_else(|failure| errors::fail(Kind::Connector, "link iteration failed", &failure.text))
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Lvisit_by_name1(
    at: Id,
    name: *const c_char,
    index: c_int,
    order: c_int,
    visitor: Option<Visitor<LinkInfo<u64>>>,
    data: *mut c_void,
    lapl: Id,
) -> Status {
    unsafe extern "C" fn adapt(
        id: Id,
        name: *const c_char,
        info: *const LinkInfo<Token>,
        visitor: *mut c_void,
    ) -> Status {
        // SAFETY: HDF5's record, and the visitor below.
        unsafe {
            let OldVisitor(visit, data) = *visitor.cast::<OldVisitor<LinkInfo<u64>>>();
            visit(id, name, &old(&*info), data)
        }
    }
    // SAFETY: the contract; `adapt` takes this visitor.
    unsafe {
        match visitor.filter(|_| hdf5::is_daos(at)).map(|visit| OldVisitor(visit, data)) {
            Some(mut visitor) => {
                hdf5::H5Lvisit_by_name2(at, name, index, order, adapt, (&raw mut visitor).cast(), lapl)
            }
            None => hdf5::H5Lvisit_by_name1(at, name, index, order, visitor, data, lapl),
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Ovisit_by_name1(
    at: Id,
    name: *const c_char,
    index: c_int,
    order: c_int,
    visitor: Option<Visitor<OldObjectInfo>>,
    data: *mut c_void,
    lapl: Id,
) -> Status {
    unsafe extern "C" fn adapt(id: Id, name: *const c_char, info: *const ObjectInfo, visitor: *mut c_void) -> Status {
        // SAFETY: HDF5's record, and the visitor below.
        unsafe {
            let OldVisitor(visit, data) = *visitor.cast::<OldVisitor<OldObjectInfo>>();
            visit(id, name, &objects::old(&*info), data)
        }
    }
    // SAFETY: the contract; `adapt` takes this visitor.
    unsafe {
        match visitor.filter(|_| hdf5::is_daos(at)).map(|visit| OldVisitor(visit, data)) {
            Some(mut own) => {
                hdf5::H5Ovisit_by_name3(at, name, index, order, adapt, (&raw mut own).cast(), objects::FIELDS, lapl)
            }
            None => hdf5::H5Ovisit_by_name1(at, name, index, order, visitor, data, lapl),
        }
    }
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
