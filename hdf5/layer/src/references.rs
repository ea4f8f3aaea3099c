//! The references of HDF5 1.10, which h5py uses, hold addresses of the native format. They are refused here, because HDF5's own
//! refusal (1.14.5, 1.14.6) damages the thread's error stack for good: later errors have no text, and printing one never ends.

use crate::errors::{self, Failure, Kind, Outcome};
use crate::hdf5;
use crate::types::{H5T_COMPOUND, H5T_REFERENCE, Id, Status};
use std::ffi::{c_char, c_int, c_void};

/// The cause that is given.
const REFUSAL: &str = "the DAOS connector has no references of this kind: store the object's name";

/// Refuses a datatype that has such references; the connector crashes on one.
pub fn refuse_in(datatype: Id) -> Outcome<()> {
    if are_in(datatype) { Err(Failure::new(Kind::Unsupported, REFUSAL)) } else { Ok(()) }
}

fn are_in(datatype: Id) -> bool {
    let are_in_part = |part| hdf5::Open::new(part).is_some_and(|part| are_in(part.0));
    // SAFETY: HDF5 checks IDs.
    unsafe {
        if errors::silently(|| hdf5::H5Tdetect_class(datatype, H5T_REFERENCE)) <= 0 {
            return false;
        }
        match hdf5::H5Tget_class(datatype) {
            H5T_REFERENCE => [c"H5T_STD_REF_OBJ_g", c"H5T_STD_REF_DSETREG_g"]
                .into_iter()
                .any(|old| hdf5::H5Tequal(datatype, hdf5::global(old)) > 0),
            H5T_COMPOUND => (0..hdf5::H5Tget_nmembers(datatype))
                .any(|member| are_in_part(hdf5::H5Tget_member_type(datatype, member.cast_unsigned()))),
            _ => are_in_part(hdf5::H5Tget_super(datatype)),
        }
    }
}

macro_rules! refused {
    ($(fn $name:ident($($parameter:ident: $kind:ty),*) -> $result:ty, on $id:ident;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($parameter: $kind),*) -> $result {
            if hdf5::is_daos($id) {
                return errors::fail(Kind::Unsupported, "unable to use reference", REFUSAL) as $result;
            }
            // SAFETY: the contract.
            unsafe { hdf5::$name($($parameter),*) }
        }
    )*};
}

refused! {
    fn H5Rcreate(reference: *mut c_void, at: Id, name: *const c_char, kind: c_int, space: Id) -> Status, on at;
    fn H5Rdereference2(at: Id, oapl: Id, kind: c_int, reference: *const c_void) -> Id, on at;
    fn H5Rget_name(at: Id, kind: c_int, reference: *const c_void, name: *mut c_char, capacity: usize) -> isize, on at;
    fn H5Rget_obj_type2(at: Id, kind: c_int, reference: *const c_void, object_type: *mut c_int) -> Status, on at;
    fn H5Rget_region(at: Id, kind: c_int, reference: *const c_void) -> Id, on at;
}
