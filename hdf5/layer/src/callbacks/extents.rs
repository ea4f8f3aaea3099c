//! The shapes of datasets.
//!
//! All handles of a dataset in this process have one shape: that of its last open, refresh or resize here. A resize is refused if another
//! process has changed the stored shape since, because a program computes the new shape from the old one, and would cut off the other's rows.

use super::status;
use crate::connector::{self, class, default_dxpl};
use crate::errors::{Failure, Kind, Outcome, called};
use crate::handles::{self, Handle};
use crate::hdf5::{self, Open};
use crate::store::chunks::Dataset;
use crate::types::{DEFAULT, Id, RANK_MAX, Status};
use crate::vol::{self, Call, Item, Request, operation};
use crate::{datasets, encodings};
use std::ffi::c_int;
use std::ptr::null_mut;

/// The current and the largest shape of a dataspace.
pub(super) struct Extent {
    pub shape: Vec<u64>,
    limits: Vec<u64>,
}

impl Extent {
    pub(super) fn of(space: &Open) -> Outcome<Extent> {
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

/// Waits for a handle's asynchronous reads and writes, and gives the shape of the dataset's chunks if it has any.
///
/// # Safety
/// The dataset is open.
pub(super) unsafe fn settled_chunk(dataset: Item) -> Outcome<Option<Vec<u64>>> {
    let flush = &mut Call { operation: operation::DATASET_FLUSH, arguments: 0 };
    // SAFETY: the caller's dataset.
    unsafe {
        called((class().dataset_specific)(dataset, flush, default_dxpl(), null_mut()))?;
        datasets::chunk_of(ask(dataset, operation::DATASET_GET_DCPL)?.0)
    }
}

/// # Safety
/// The dataset is open.
unsafe fn resize(dataset: Item, handle: &Handle, old: &Extent, shape: &[u64]) -> Outcome<()> {
    let (store, ranks) = (&handle.file.store, handle.file.ranks.writers(DEFAULT)?);
    store.check_writable()?;
    // SAFETY: the caller's dataset.
    let chunk = unsafe { settled_chunk(dataset)? }.filter(|chunk| chunk.len() == shape.len());
    let chunk = chunk.ok_or_else(|| Failure::new(Kind::Connector, "dataset storage layout is not chunked"))?;
    if let Some((size, limit)) = shape.iter().zip(&old.limits).find(|(size, limit)| size > limit) {
        let text = format!("dimension cannot exceed the existing maximal size (new: {size} max: {limit})");
        return Err(Failure::new(Kind::Connector, text));
    }
    let encoded = encodings::encoded_space(Extent { shape: shape.into(), limits: old.limits.clone() }.space()?.0)?;
    let stored = Dataset { store, object: handle.object, shape: &old.shape, chunk: &chunk, decode_shape };
    ranks.lead(|| stored.resize(shape, &encoded))?;
    handle.shared(|shared| shared.shape = Some(shape.into()));
    Ok(())
}

fn decode_shape(dataspace: &[u8]) -> Outcome<Vec<u64>> {
    // SAFETY: a dataspace that HDF5 has encoded.
    Ok(Extent::of(&Open::checked(unsafe { hdf5::H5Sdecode(dataspace.as_ptr().cast()) })?)?.shape)
}
