//! HDF5's encodings of datatypes, dataspaces and property lists, which the connector stores.

use crate::errors::{Failure, Outcome, called};
use crate::hdf5::{self, Open};
use crate::types::{DEFAULT, Id, Status};
use std::ffi::c_void;

/// The result of one of HDF5's `encode` functions, which gives the size when it gets no buffer.
pub fn encoded(encode: impl Fn(*mut c_void, *mut usize) -> Status) -> Outcome<Vec<u8>> {
    let mut size = 0;
    called(encode(std::ptr::null_mut(), &mut size))?;
    let mut bytes = vec![0; size];
    called(encode(bytes.as_mut_ptr().cast(), &mut size))?;
    Ok(bytes)
}

/// A dataspace with all selected.
pub fn encoded_space(space: Id) -> Outcome<Vec<u8>> {
    // SAFETY: HDF5 checks IDs; `encoded` gives buffers of the size that it passes.
    unsafe {
        let copy = Open::checked(hdf5::H5Scopy(space))?;
        called(hdf5::H5Sselect_all(copy.0))?;
        encoded(|buffer, size| hdf5::H5Sencode2(copy.0, buffer, size, DEFAULT))
    }
}

pub fn element_count(space: &Open) -> Outcome<usize> {
    // SAFETY: HDF5 checks IDs.
    usize::try_from(unsafe { hdf5::H5Sget_simple_extent_npoints(space.0) }).map_err(|_| Failure::from_stack())
}
