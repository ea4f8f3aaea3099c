//! Selections with an offset (`H5Soffset_simple`), by which h5py broadcasts, as in `dataset[:] = 0`. The connector ignores the
//! offset, and would write each row over the first. It is given a selection that was moved instead.

use crate::hdf5::{self, Open, done};
use crate::types::{FAILED, Id, RANK_MAX, Status, id_type};
use std::ffi::c_void;

/// A copy of a dataspace with its offset applied, or `Some(None)` if it has none. `None` leaves the cause on the error stack.
fn moved(space: Id) -> Option<Option<Open>> {
    const H5S_SEL_POINTS: i32 = 1;
    const H5S_SEL_HYPERSLABS: i32 = 2;
    let (mut shifted, mut plain, mut end) = ([0; RANK_MAX], [0; RANK_MAX], [0; RANK_MAX]);
    // SAFETY: HDF5 checks IDs; the arrays have room for any rank.
    unsafe {
        if hdf5::H5Iget_type(space) != id_type::DATASPACE
            || !matches!(hdf5::H5Sget_select_type(space), H5S_SEL_POINTS | H5S_SEL_HYPERSLABS)
            || hdf5::H5Sget_select_npoints(space) <= 0
        {
            return Some(None);
        }
        // HDF5 has no call that gives the offset, but bounds include it.
        let copy = Open::new(hdf5::H5Scopy(space))?;
        done(hdf5::H5Soffset_simple(copy.0, [0; RANK_MAX].as_ptr()))?;
        done(hdf5::H5Sget_select_bounds(space, shifted.as_mut_ptr(), end.as_mut_ptr()))?;
        done(hdf5::H5Sget_select_bounds(copy.0, plain.as_mut_ptr(), end.as_mut_ptr()))?;
        if shifted == plain {
            return Some(None);
        }
        let back: [i64; RANK_MAX] = std::array::from_fn(|axis| plain[axis].wrapping_sub(shifted[axis]).cast_signed());
        done(hdf5::H5Sselect_adjust(copy.0, back.as_ptr()))?;
        Some(Some(copy))
    }
}

/// Calls a transfer with the dataspaces in memory and in the file.
fn without_offsets(dataset: Id, spaces: [Id; 2], transfer: impl FnOnce([Id; 2]) -> Status) -> Status {
    if !hdf5::is_daos(dataset) {
        return transfer(spaces);
    }
    let Some(memory) = moved(spaces[0]) else { return FAILED };
    let Some(file) = moved(spaces[1]) else { return FAILED };
    transfer([memory.as_ref().map_or(spaces[0], |copy| copy.0), file.as_ref().map_or(spaces[1], |copy| copy.0)])
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Dread(dataset: Id, datatype: Id, memory: Id, file: Id, dxpl: Id, buffer: *mut c_void) -> Status {
    // SAFETY: the contract.
    let read = |[memory, file]: [Id; 2]| unsafe { hdf5::H5Dread(dataset, datatype, memory, file, dxpl, buffer) };
    without_offsets(dataset, [memory, file], read)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Dwrite(
    dataset: Id,
    datatype: Id,
    memory: Id,
    file: Id,
    dxpl: Id,
    buffer: *mut c_void,
) -> Status {
    // SAFETY: the contract.
    let write = |[memory, file]: [Id; 2]| unsafe { hdf5::H5Dwrite(dataset, datatype, memory, file, dxpl, buffer) };
    without_offsets(dataset, [memory, file], write)
}
