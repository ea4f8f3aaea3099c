//! The creation properties of datasets: layouts and filters that the connector accepts and ignores, and fill values.

use crate::errors::{self, Outcome, called};
use crate::hdf5::{self, Open};
use crate::types::{DEFAULT, Id, RANK_MAX};
use std::collections::BTreeSet;
use std::ffi::{CStr, c_int, c_void};
use std::ptr::{null, null_mut};
use std::sync::{Mutex, PoisonError};

const H5D_CHUNKED: c_int = 2;
const H5D_VIRTUAL: c_int = 3;
const H5D_FILL_VALUE_USER_DEFINED: c_int = 2;

/// What creation properties ask for that the connector lacks. Reads would give fill values in place of the sources' data.
pub fn unsupported(dcpl: Id) -> Option<&'static str> {
    // SAFETY: HDF5 checks IDs.
    match errors::silently(|| unsafe { (hdf5::H5Pget_layout(dcpl), hdf5::H5Pget_external_count(dcpl)) }) {
        (H5D_VIRTUAL, _) => Some("virtual datasets"),
        (_, 1..) => Some("external storage"),
        _ => None,
    }
}

/// Says that a dataset's filters aren't applied, once for each filter in a process.
pub fn warn_of_filters(dcpl: Id) {
    static NAMED: Mutex<BTreeSet<c_int>> = Mutex::new(BTreeSet::new());
    // SAFETY: HDF5 checks IDs.
    for position in 0..unsafe { hdf5::H5Pget_nfilters(dcpl) } {
        let mut name = [0u8; 64];
        // SAFETY: the buffer has this size; the other results are optional.
        let filter = unsafe {
            let (at, place) = (position.cast_unsigned(), name.as_mut_ptr().cast());
            hdf5::H5Pget_filter2(dcpl, at, null_mut(), null_mut(), null_mut(), name.len(), place, null_mut())
        };
        if NAMED.lock().unwrap_or_else(PoisonError::into_inner).insert(filter) {
            let name = CStr::from_bytes_until_nul(&name).unwrap_or_default();
            errors::warn(&format!(
                "filter {filter} ({name:?}) is not applied: the DAOS connector stores values as they are. For compression, set \
                 HDF5_DAOS_FILE_PROP=compression:lz4"
            ));
        }
    }
}

/// The shape of the chunks, if the layout has any.
pub fn chunk_of(dcpl: Id) -> Outcome<Option<Vec<u64>>> {
    let mut chunk = [0; RANK_MAX];
    // SAFETY: HDF5 checks IDs; the array holds any rank.
    unsafe {
        if hdf5::H5Pget_layout(dcpl) != H5D_CHUNKED {
            return Ok(None);
        }
        let rank = hdf5::H5Pget_chunk(dcpl, RANK_MAX as c_int, chunk.as_mut_ptr());
        called(rank).map(|()| Some(chunk[..rank as usize].to_vec()))
    }
}

fn has_fill_value(dcpl: Id) -> Outcome<bool> {
    let mut kind = 0;
    // SAFETY: HDF5 checks IDs; a place for the answer.
    called(unsafe { hdf5::H5Pfill_value_defined(dcpl, &mut kind) })?;
    Ok(kind == H5D_FILL_VALUE_USER_DEFINED)
}

/// The fill value in a datatype.
fn fill_value(dcpl: Id, datatype: &Open) -> Outcome<Values> {
    let mut fill = Values::zeroed(datatype, &[1])?;
    if has_fill_value(dcpl)? {
        // SAFETY: HDF5 checks IDs; the buffer holds one value.
        called(unsafe { hdf5::H5Pget_fill_value(dcpl, datatype.0, fill.as_mut_ptr()) })?;
    }
    Ok(fill)
}

/// A copy of creation properties whose fill value has the dataset's datatype, as in a native file; `None` if they have none.
///
/// h5py gives that of a string of fixed length as a pointer. The connector would store the pointer, and HDF5 free it for each copy.
pub fn with_converted_fill_value(dcpl: Id, datatype: Id) -> Outcome<Option<Open>> {
    if !has_fill_value(dcpl)? {
        return Ok(None);
    }
    // SAFETY: HDF5 checks IDs; the buffer holds one value.
    unsafe {
        let datatype = Open::checked(hdf5::H5Tcopy(datatype))?;
        let (mut fill, copy) = (fill_value(dcpl, &datatype)?, Open::checked(hdf5::H5Pcopy(dcpl))?);
        called(hdf5::H5Pset_fill_value(copy.0, datatype.0, fill.as_mut_ptr()))?;
        Ok(Some(copy))
    }
}

/// Values in memory. What HDF5 has allocated for those of variable length is freed with them.
struct Values {
    datatype: Open,
    space: Open,
    bytes: Vec<u8>,
}

impl Values {
    fn zeroed(datatype: &Open, shape: &[u64]) -> Outcome<Values> {
        // SAFETY: HDF5 checks IDs; the rank is that of `shape`.
        unsafe {
            let space = Open::checked(hdf5::H5Screate_simple(shape.len() as c_int, shape.as_ptr(), null()))?;
            let bytes = vec![0; shape.iter().product::<u64>() as usize * hdf5::H5Tget_size(datatype.0)];
            Ok(Values { datatype: datatype.clone(), space, bytes })
        }
    }

    fn as_mut_ptr(&mut self) -> *mut c_void {
        self.bytes.as_mut_ptr().cast()
    }
}

impl Drop for Values {
    fn drop(&mut self) {
        // SAFETY: the buffer holds the values of this space, and its pointers are null or HDF5's.
        hdf5::preserving_errors(|| unsafe {
            hdf5::H5Treclaim(self.datatype.0, self.space.0, DEFAULT, self.bytes.as_mut_ptr().cast());
        });
    }
}
