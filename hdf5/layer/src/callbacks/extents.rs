//! The shapes of datasets.
//!
//! All handles of a dataset in this process have one shape: that of its last open, refresh or resize here. A resize is refused if another
//! process has changed the stored shape since, because a program computes the new shape from the old one, and would cut off the other's rows.
//!
//! Shrinking overwrites what it cuts off with the fill value, or a dataset that grew again would show its old values. Cost: that part is
//! read once, and blocks of it that hold anything else are written. With the `mpio` driver the ranks share that work.

use super::datasets::Transfer;
use super::status;
use crate::connector::{self, class, default_dxpl};
use crate::datasets::{self, Values};
use crate::encodings;
use crate::errors::{Failure, Kind, Outcome, called};
use crate::handles::{self, Handle};
use crate::hdf5::{self, Open};
use crate::ranks::Ranks;
use crate::selections::{BLOCK_BYTES, blocks};
use crate::store::format::{DATASPACE, METADATA, damaged};
use crate::store::{Value, View};
use crate::types::{DEFAULT, Id, RANK_MAX, Status};
use crate::vol::{self, Call, Item, Request, operation};
use std::ffi::c_int;
use std::ptr::{null, null_mut};

const H5S_SELECT_SET: c_int = 0;
const H5D_CHUNKED: c_int = 2;

/// The current and the largest shape of a dataspace.
struct Extent {
    shape: Vec<u64>,
    limits: Vec<u64>,
}

impl Extent {
    fn of(space: &Open) -> Outcome<Extent> {
        let (mut shape, mut limits) = (vec![0; RANK_MAX], vec![0; RANK_MAX]);
        // SAFETY: HDF5 checks IDs; the vectors hold any rank.
        let rank = unsafe { hdf5::H5Sget_simple_extent_dims(space.0, shape.as_mut_ptr(), limits.as_mut_ptr()) };
        called(rank)?;
        shape.truncate(rank as usize);
        limits.truncate(rank as usize);
        Ok(Extent { shape, limits })
    }

    fn space(&self) -> Outcome<Open> {
        // SAFETY: both have this rank.
        Open::checked(unsafe {
            hdf5::H5Screate_simple(self.shape.len() as c_int, self.shape.as_ptr(), self.limits.as_ptr())
        })
    }
}

/// # Safety
/// The dataset is open.
unsafe fn ask(dataset: Item, operation: c_int) -> Outcome<Open> {
    // SAFETY: the caller's dataset.
    unsafe { connector::get_id(class().dataset_get, dataset, operation) }
}

/// A dataset's dataspace, with all selected.
///
/// # Safety
/// The dataset is open.
pub(super) unsafe fn space_of(dataset: Item, handle: &Handle) -> Outcome<Open> {
    // SAFETY: the caller's dataset.
    let space = unsafe { ask(dataset, operation::DATASET_GET_SPACE)? };
    match handle.shared(|shared| shared.shape.clone()).flatten() {
        Some(shape) if !shape.is_empty() => Extent { shape, ..Extent::of(&space)? }.space(),
        _ => Ok(space),
    }
}

/// Gives all handles the shape that the connector has just read for one.
///
/// # Safety
/// The dataset is open.
pub(super) unsafe fn share_shape(dataset: Item, handle: &Handle) -> Outcome<()> {
    // SAFETY: the caller's dataset.
    let shape = Extent::of(&unsafe { ask(dataset, operation::DATASET_GET_SPACE)? })?.shape;
    handle.shared(|shared| shared.shape = Some(shape));
    Ok(())
}

pub unsafe extern "C" fn get(dataset: Item, call: *mut Call, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    status(|| unsafe {
        match (*call).operation {
            operation::DATASET_GET_SPACE => {
                (*call).arguments = space_of(dataset, &handles::get(dataset)?)?.keep().cast_unsigned();
            }
            operation::DATASET_GET_STORAGE_SIZE => {
                let count = encodings::element_count(&space_of(dataset, &handles::get(dataset)?)?)?;
                let size = hdf5::H5Tget_size(ask(dataset, operation::DATASET_GET_TYPE)?.0);
                vol::arguments::<*mut u64>(call).write((count as u64).saturating_mul(size as u64));
            }
            _ => called((class().dataset_get)(dataset, call, dxpl, null_mut()))?,
        }
        Ok(())
    })
}

pub unsafe extern "C" fn specific(dataset: Item, call: *mut Call, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract: a new shape has one number for each axis.
    status(|| unsafe {
        let handle = handles::get(dataset)?;
        if (*call).operation == operation::DATASET_SET_EXTENT {
            let old = Extent::of(&space_of(dataset, &handle)?)?;
            return resize(dataset, &handle, &old, std::slice::from_raw_parts(vol::arguments(call), old.shape.len()));
        }
        called((class().dataset_specific)(dataset, call, dxpl, null_mut()))?;
        if (*call).operation == operation::DATASET_REFRESH { share_shape(dataset, &handle) } else { Ok(()) }
    })
}

/// # Safety
/// The dataset is open.
unsafe fn resize(dataset: Item, handle: &Handle, old: &Extent, shape: &[u64]) -> Outcome<()> {
    let (store, ranks) = (&handle.file.store, handle.file.ranks.writers(DEFAULT)?);
    store.check_writable()?;
    // SAFETY: the caller's dataset.
    let dcpl = unsafe { ask(dataset, operation::DATASET_GET_DCPL)? };
    // SAFETY: HDF5 checks IDs.
    if unsafe { hdf5::H5Pget_layout(dcpl.0) } != H5D_CHUNKED {
        return Err(Failure::new(Kind::Connector, "dataset storage layout is not chunked"));
    }
    if let Some((size, limit)) = shape.iter().zip(&old.limits).find(|(size, limit)| size > limit) {
        let text = format!("dimension cannot exceed the existing maximal size (new: {size} max: {limit})");
        return Err(Failure::new(Kind::Connector, text));
    }
    let encoded = encodings::encoded_space(Extent { shape: shape.into(), limits: old.limits.clone() }.space()?.0)?;
    if old.shape.iter().zip(shape).any(|(old, new)| new < old) {
        // Erasing comes first: after a crash in between, a dataset that grows again shows no old values.
        ranks.lead(|| check_stored(&mut store.latest(), handle, old))?;
        // SAFETY: the caller's dataset.
        let erased = unsafe { Eraser::new(dataset, &dcpl, old) }.and_then(|eraser| eraser.erase_outside(shape, ranks));
        if !ranks.all(erased.is_ok()) {
            return erased.and(Err(Failure::new(Kind::Connector, "another rank has failed to erase what is cut off")));
        }
    }
    ranks.lead(|| {
        store.change(|view| {
            check_stored(view, handle, old)?;
            view.set(handle.object, METADATA, DATASPACE, Some(Value::Single(encoded.clone())));
            Ok(())
        })
    })?;
    handle.shared(|shared| shared.shape = Some(shape.into()));
    Ok(())
}

fn check_stored(view: &mut View, handle: &Handle, known: &Extent) -> Outcome<()> {
    let encoded = view.get(handle.object, METADATA, DATASPACE)?.ok_or_else(|| damaged("dataspace"))?;
    // SAFETY: a dataspace that HDF5 has encoded.
    let stored = Extent::of(&Open::checked(unsafe { hdf5::H5Sdecode(encoded.as_ptr().cast()) })?)?.shape;
    if stored == known.shape {
        return Ok(());
    }
    let text = format!(
        "another process has resized the dataset from {:?} to {stored:?}: refresh it, and try again",
        known.shape
    );
    Err(Failure::new(Kind::Connector, text))
}

/// Writes a dataset's fill value.
struct Eraser<'a> {
    dataset: Item,
    extent: &'a Extent,
    datatype: Open,
    fill: Values,
}

impl Eraser<'_> {
    /// # Safety
    /// The dataset is open as long as the result lives.
    unsafe fn new<'a>(dataset: Item, dcpl: &Open, extent: &'a Extent) -> Outcome<Eraser<'a>> {
        // SAFETY: the caller's dataset.
        let datatype = unsafe { ask(dataset, operation::DATASET_GET_TYPE)? };
        Ok(Eraser { dataset, extent, fill: datasets::fill_value(dcpl.0, &datatype)?, datatype })
    }

    /// Erases this rank's share of what lies outside a new shape.
    fn erase_outside(&self, new: &[u64], ranks: &Ranks) -> Outcome<()> {
        let old = &self.extent.shape;
        let mut kept = old.clone();
        for axis in (0..old.len()).filter(|&axis| new[axis] < old[axis]) {
            let mut cut = kept.clone();
            (cut[axis], kept[axis]) = (old[axis] - new[axis], new[axis]);
            for (mut start, count) in ranks.share(blocks(&cut, BLOCK_BYTES / self.fill.bytes.len() as u64)) {
                start[axis] += new[axis];
                self.erase(&start, &count)?;
            }
        }
        Ok(())
    }

    fn erase(&self, start: &[u64], count: &[u64]) -> Outcome<()> {
        let (mut found, selection) = (Values::zeroed(&self.datatype, count)?, self.extent.space()?);
        let transfer = Transfer {
            dataset: self.dataset,
            memory_type: self.datatype.0,
            memory: found.space.0,
            selection: selection.0,
            dxpl: default_dxpl(),
            buffer: found.as_mut_ptr(),
        };
        // SAFETY: HDF5 checks IDs; `start` and `count` have the dataset's rank, and both buffers hold `count` values.
        unsafe {
            called(hdf5::H5Sselect_hyperslab(
                selection.0,
                H5S_SELECT_SET,
                start.as_ptr(),
                null(),
                count.as_ptr(),
                null(),
            ))?;
            transfer.pass_to(class().dataset_read, null_mut())?;
            if found.bytes.chunks(self.fill.bytes.len()).all(|value| value == self.fill.bytes) {
                return Ok(());
            }
            let mut filled = self.fill.bytes.repeat(found.bytes.len() / self.fill.bytes.len());
            Transfer { buffer: filled.as_mut_ptr().cast(), ..transfer }.pass_to(class().dataset_write, null_mut())
        }
    }
}
