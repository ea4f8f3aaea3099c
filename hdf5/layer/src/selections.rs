//! The dataspaces of reads and writes. The connector takes a selection beyond its extent for valid. It also ignores the offset
//! (`H5Soffset_simple`), by which h5py broadcasts, as in `dataset[:] = 0`, and would write each row over the first.

use crate::errors::{Failure, Kind, Outcome, called};
use crate::hdf5::{self, Open};
use crate::types::{Id, RANK_MAX, id_type};
use std::ops::Range;
use std::ptr::null;

/// Bytes of a dataset that are in memory at a time, not counting what has variable length.
pub const BLOCK_BYTES: u64 = 16 << 20;
const H5S_SEL_POINTS: i32 = 1;
const H5S_SEL_HYPERSLABS: i32 = 2;

/// Checks a selection, and gives a copy with its offset applied if it has one.
pub fn checked(space: Id) -> Outcome<Option<Open>> {
    let (mut shifted, mut plain, mut end) = ([0; RANK_MAX], [0; RANK_MAX], [0; RANK_MAX]);
    // SAFETY: HDF5 checks IDs; the arrays have room for any rank.
    unsafe {
        if hdf5::H5Iget_type(space) != id_type::DATASPACE
            || !matches!(hdf5::H5Sget_select_type(space), H5S_SEL_POINTS | H5S_SEL_HYPERSLABS)
            || hdf5::H5Sget_select_npoints(space) <= 0
        {
            return Ok(None);
        }
        if hdf5::H5Sselect_valid(space) <= 0 {
            return Err(Failure::new(Kind::Connector, "selection + offset not within extent"));
        }
        // HDF5 has no call that gives the offset, but bounds include it.
        let copy = Open::checked(hdf5::H5Scopy(space))?;
        called(hdf5::H5Soffset_simple(copy.0, [0; RANK_MAX].as_ptr()))?;
        called(hdf5::H5Sget_select_bounds(space, shifted.as_mut_ptr(), end.as_mut_ptr()))?;
        called(hdf5::H5Sget_select_bounds(copy.0, plain.as_mut_ptr(), end.as_mut_ptr()))?;
        if shifted == plain {
            return Ok(None);
        }
        let back: [i64; RANK_MAX] = std::array::from_fn(|axis| plain[axis].wrapping_sub(shifted[axis]).cast_signed());
        called(hdf5::H5Sselect_adjust(copy.0, back.as_ptr()))?;
        Ok(Some(copy))
    }
}

/// Refuses a selection that has an element twice. The connector would fail at its chunk, after it has written others.
pub fn refuse_repeated_points(selection: Id) -> Outcome<()> {
    // SAFETY: HDF5 checks IDs.
    if unsafe { hdf5::H5Sget_select_type(selection) } != H5S_SEL_POINTS {
        return Ok(());
    }
    let mut sequences = Vec::new();
    each_sequence(selection, |sequence| {
        sequences.push(sequence);
        Ok(())
    })?;
    sequences.sort_unstable_by_key(|sequence| sequence.start);
    if sequences.windows(2).any(|pair| pair[1].start < pair[0].end) {
        return Err(Failure::new(
            Kind::Unsupported,
            "the DAOS connector takes no selection with a repeated point: select each once",
        ));
    }
    Ok(())
}

/// The number of selected elements.
pub fn count(selection: Id) -> Outcome<u64> {
    // SAFETY: HDF5 checks IDs.
    u64::try_from(unsafe { hdf5::H5Sget_select_npoints(selection) }).map_err(|_| Failure::from_stack())
}

/// Visits the selected elements in their order, as ranges of their row-major positions in the dataspace.
pub fn each_sequence(selection: Id, mut visit: impl FnMut(Range<u64>) -> Outcome<()>) -> Outcome<()> {
    const AT_ONCE: usize = 1024;
    let (mut starts, mut lengths, mut left) = (vec![0; AT_ONCE], vec![0; AT_ONCE], count(selection)?);
    // SAFETY: HDF5 checks IDs; the vectors have this length.
    unsafe {
        let iterator = Open::checked(hdf5::H5Ssel_iter_create(selection, 1, 0))?;
        while left > 0 {
            let (mut found, mut elements, places) = (0, 0, (starts.as_mut_ptr(), lengths.as_mut_ptr()));
            called(hdf5::H5Ssel_iter_get_seq_list(
                iterator.0,
                AT_ONCE,
                usize::MAX,
                &mut found,
                &mut elements,
                places.0,
                places.1,
            ))?;
            assert!(elements > 0, "a selection has the elements that it counts");
            (0..found).try_for_each(|at| visit(starts[at]..starts[at] + lengths[at] as u64))?;
            left -= elements as u64;
        }
    }
    Ok(())
}

/// What `H5S_BLOCK` stands for: the selected elements, one after another.
pub fn block_for(selection: Id) -> Outcome<Open> {
    // SAFETY: one number for one axis.
    Open::checked(unsafe { hdf5::H5Screate_simple(1, &count(selection)?, null()) })
}

/// Start and extent of blocks of at most so many elements, or of one, that cover a shape in row-major order.
pub fn blocks(shape: &[u64], elements: u64) -> impl Iterator<Item = (Vec<u64>, Vec<u64>)> {
    let mut left = elements;
    let mut block = shape.to_vec();
    for extent in block.iter_mut().rev() {
        *extent = left.min(*extent).max(1);
        left /= *extent;
    }
    blocks_of(shape.to_vec(), block)
}

/// As [`blocks`], of one shape. Those at the ends are smaller.
pub fn blocks_of(shape: Vec<u64>, block: Vec<u64>) -> impl Iterator<Item = (Vec<u64>, Vec<u64>)> {
    let mut next = (!shape.is_empty() && !shape.contains(&0)).then(|| vec![0; shape.len()]);
    std::iter::from_fn(move || {
        let start = next.take()?;
        let count = (0..shape.len()).map(|axis| block[axis].min(shape[axis] - start[axis])).collect();
        next = (0..shape.len()).rfind(|&axis| shape[axis] - start[axis] > block[axis]).map(|axis| {
            let mut next = start.clone();
            next[axis] += block[axis];
            next[axis + 1..].fill(0);
            next
        });
        Some((start, count))
    })
}
