//! Shrinking datasets. The connector only changes the extent, so a dataset that grew again would show its old values in place of the
//! fill value. What is cut off is overwritten here.
//!
//! Cost: that part is read once, and blocks of it that hold anything else than the fill value are written.
//!
//! With the `mpio` driver the ranks share the work, between two barriers: no earlier write lands after it, and no later one before.

use crate::contents::{BLOCK_BYTES, blocks};
use crate::file_ids;
use crate::hdf5::{self, Open, done};
use crate::ranks::Ranks;
use crate::types::{DEFAULT, FAILED, Id, RANK_MAX, Status};
use std::ffi::c_int;
use std::ptr::{null, null_mut};

const H5S_SELECT_SET: c_int = 0;
const H5D_FILL_VALUE_USER_DEFINED: c_int = 2;

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Dset_extent(dataset: Id, extent: *const u64) -> Status {
    if extent.is_null() || !hdf5::is_daos(dataset) {
        // SAFETY: the contract.
        return unsafe { hdf5::H5Dset_extent(dataset, extent) };
    }
    let resized = shape_of(dataset).and_then(|old| {
        // SAFETY: the contract: one number for each axis.
        resize(dataset, &old, unsafe { std::slice::from_raw_parts(extent, old.len()) })
    });
    resized.map_or(FAILED, |()| 0)
}

fn resize(dataset: Id, old: &[u64], new: &[u64]) -> Option<()> {
    // SAFETY: both shapes have the dataset's rank.
    let set = |shape: &[u64]| done(unsafe { hdf5::H5Dset_extent(dataset, shape.as_ptr()) });
    // First, so that nothing is erased for an extent that is refused.
    set(new)?;
    if old.iter().zip(new).all(|(old, new)| old <= new) {
        return Some(());
    }
    let ranks = ranks_of(dataset)?;
    ranks.barrier();
    set(old)?;
    let erased = erase(dataset, old, new, &ranks);
    // Also after a failure: the other ranks wait for this one.
    ranks.barrier();
    if erased.is_none() {
        hdf5::preserving_errors(|| _ = set(new));
        return None;
    }
    set(new)
}

/// Erases this rank's share of what lies within the old shape and outside the new one.
fn erase(dataset: Id, old: &[u64], new: &[u64], ranks: &Ranks) -> Option<()> {
    let (eraser, mut kept) = (Eraser::new(dataset)?, old.to_vec());
    for axis in (0..old.len()).filter(|&axis| new[axis] < old[axis]) {
        let mut cut = kept.clone();
        (cut[axis], kept[axis]) = (old[axis] - new[axis], new[axis]);
        for (mut start, count) in ranks.share(blocks(&cut, BLOCK_BYTES / eraser.element_bytes as u64)) {
            start[axis] += new[axis];
            eraser.erase(&start, &count)?;
        }
    }
    Some(())
}

fn shape_of(dataset: Id) -> Option<Vec<u64>> {
    let mut shape = [0; RANK_MAX];
    // SAFETY: HDF5 checks IDs; the array has room for any rank.
    let rank = unsafe {
        hdf5::H5Sget_simple_extent_dims(Open::new(hdf5::H5Dget_space(dataset))?.0, shape.as_mut_ptr(), null_mut())
    };
    Some(shape[..usize::try_from(rank).ok()?].to_vec())
}

fn ranks_of(dataset: Id) -> Option<Ranks> {
    // SAFETY: HDF5 checks IDs.
    let fapl = unsafe { Open::new(hdf5::H5Fget_access_plist(Open::new(file_ids::H5Iget_file_id(dataset))?.0))? };
    Ranks::of(fapl.0)
}

/// Writes a dataset's fill value.
struct Eraser {
    dataset: Id,
    datatype: Open,
    element_bytes: usize,
    fill: Values,
}

impl Eraser {
    fn new(dataset: Id) -> Option<Eraser> {
        // SAFETY: HDF5 checks IDs; the buffer holds one value.
        unsafe {
            let datatype = Open::new(hdf5::H5Tcopy(Open::new(hdf5::H5Dget_type(dataset))?.0))?;
            let (dcpl, mut kind) = (Open::new(hdf5::H5Dget_create_plist(dataset))?, 0);
            let mut fill = Values::zeroed(&datatype, &[1])?;
            done(hdf5::H5Pfill_value_defined(dcpl.0, &mut kind))?;
            if kind == H5D_FILL_VALUE_USER_DEFINED {
                done(hdf5::H5Pget_fill_value(dcpl.0, datatype.0, fill.bytes.as_mut_ptr().cast()))?;
            }
            Some(Eraser { dataset, element_bytes: fill.bytes.len().max(1), datatype, fill })
        }
    }

    fn erase(&self, start: &[u64], count: &[u64]) -> Option<()> {
        let mut found = Values::zeroed(&self.datatype, count)?;
        let (dataset, datatype, memory) = (self.dataset, self.datatype.0, found.space.0);
        // SAFETY: HDF5 checks IDs; `start` and `count` have the dataset's rank, and both buffers hold `count` values.
        unsafe {
            let space = Open::new(hdf5::H5Dget_space(dataset))?;
            done(hdf5::H5Sselect_hyperslab(space.0, H5S_SELECT_SET, start.as_ptr(), null(), count.as_ptr(), null()))?;
            done(hdf5::H5Dread(dataset, datatype, memory, space.0, DEFAULT, found.bytes.as_mut_ptr().cast()))?;
            if found.bytes.chunks(self.element_bytes).all(|value| value == self.fill.bytes) {
                return Some(());
            }
            let mut filled = self.fill.bytes.repeat(found.bytes.len() / self.element_bytes);
            done(hdf5::H5Dwrite(dataset, datatype, memory, space.0, DEFAULT, filled.as_mut_ptr().cast()))
        }
    }
}

/// Values in memory. What HDF5 has allocated for those of variable length is freed with them.
struct Values {
    datatype: Open,
    space: Open,
    bytes: Vec<u8>,
}

impl Values {
    fn zeroed(datatype: &Open, shape: &[u64]) -> Option<Values> {
        // SAFETY: HDF5 checks IDs; the rank is that of `shape`.
        unsafe {
            let space = Open::new(hdf5::H5Screate_simple(shape.len() as c_int, shape.as_ptr(), null()))?;
            let bytes = vec![0; shape.iter().product::<u64>() as usize * hdf5::H5Tget_size(datatype.0)];
            Some(Values { datatype: datatype.clone(), space, bytes })
        }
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
