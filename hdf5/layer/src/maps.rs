//! The one function of the map API that the connector calls, when it starts. An HDF5 that was built without that API, as
//! conda-forge's is, lacks the function but has the properties that it reads.

use crate::hdf5;
use crate::types::{FAILED, Id, Status};

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Pget_map_iterate_hints(mapl: Id, prefetch_keys: *mut usize, key_bytes: *mut usize) -> Status {
    for (property, value) in [(c"key_prefetch_size", prefetch_keys), (c"key_alloc_size", key_bytes)] {
        // SAFETY: the contract; both properties are a `size_t`.
        if !value.is_null() && unsafe { hdf5::H5Pget(mapl, property.as_ptr(), value.cast()) } < 0 {
            return FAILED;
        }
    }
    0
}
