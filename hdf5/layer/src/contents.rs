//! Copies of single objects for `copy`: anonymous, with their values. Each comes with the original's creation properties.
//! `None` leaves the cause on the error stack.

use crate::beside_native::H5VLobject;
use crate::errors::{self, Failure, Kind, Outcome};
use crate::hdf5::{self, Open, done};
use crate::selections::{BLOCK_BYTES, blocks};
use crate::store::chunks;
use crate::types::{DEFAULT, H5_INDEX_CRT_ORDER, H5_INDEX_NAME, H5_ITER_INC, H5T_REFERENCE, Id, RANK_MAX, Status};
use crate::{datasets, handles};
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::ptr::null;

/// Fails the copy.
pub fn refuse<T>(cause: &str) -> Option<T> {
    errors::fail(Kind::Unsupported, "unable to copy object", cause);
    None
}

/// A group without members.
pub fn empty_group(original: &Open, target: Id) -> Option<(Open, Open)> {
    // SAFETY: HDF5 checks IDs; places for the flags.
    unsafe {
        let properties = Open::new(hdf5::H5Gget_create_plist(original.0))?;
        // The original's list also has where its links are stored, and of a root group it is the file's.
        let own = Open::new(hdf5::H5Pcreate(hdf5::global(c"H5P_CLS_GROUP_CREATE_ID_g")))?;
        let (mut links, mut attributes) = (0, 0);
        done(hdf5::H5Pget_link_creation_order(properties.0, &mut links))?;
        done(hdf5::H5Pget_attr_creation_order(properties.0, &mut attributes))?;
        done(hdf5::H5Pset_link_creation_order(own.0, links))?;
        done(hdf5::H5Pset_attr_creation_order(own.0, attributes))?;
        Some((Open::new(hdf5::H5Gcreate_anon(target, own.0, DEFAULT))?, properties))
    }
}

/// A committed datatype.
pub fn datatype(original: &Open, target: Id) -> Option<(Open, Open)> {
    // SAFETY: HDF5 checks IDs.
    unsafe {
        let (copy, properties) =
            (Open::new(hdf5::H5Tcopy(original.0))?, Open::new(hdf5::H5Tget_create_plist(original.0))?);
        done(hdf5::H5Tcommit_anon(target, copy.0, properties.0, DEFAULT))?;
        Some((copy, properties))
    }
}

/// A transient copy of the datatype of values.
fn value_type(stored: Id) -> Option<Open> {
    let stored = Open::new(stored)?;
    // SAFETY: HDF5 checks IDs.
    unsafe {
        if hdf5::H5Tdetect_class(stored.0, H5T_REFERENCE) > 0 {
            return refuse("references, which dimension scales have too, can't be copied to or from DAOS");
        }
        Open::new(hdf5::H5Tcopy(stored.0))
    }
}

/// Moves the values of a dataspace through a buffer.
fn transfer(
    datatype: &Open,
    space: &Open,
    read: impl FnOnce(*mut c_void) -> Status,
    write: impl FnOnce(*mut c_void) -> Status,
) -> Option<()> {
    // SAFETY: HDF5 checks IDs. The buffer holds all values, aligned, and its pointers are null or HDF5's.
    unsafe {
        let bytes = usize::try_from(hdf5::H5Sget_simple_extent_npoints(space.0)).ok()? * hdf5::H5Tget_size(datatype.0);
        if bytes == 0 {
            return Some(());
        }
        let mut buffer = vec![0u128; bytes.div_ceil(size_of::<u128>())];
        let buffer = buffer.as_mut_ptr().cast();
        done(read(buffer))?;
        let written = write(buffer);
        hdf5::preserving_errors(|| _ = hdf5::H5Treclaim(datatype.0, space.0, DEFAULT, buffer));
        done(written)
    }
}

/// A dataset with its values.
pub fn dataset(original: &Open, target: Id) -> Option<(Open, Open)> {
    // SAFETY: HDF5 checks IDs; the arrays have room for any rank, and `transfer` gives buffers for the space in memory.
    unsafe {
        let properties = Open::new(hdf5::H5Dget_create_plist(original.0))?;
        if let Some(feature) = datasets::unsupported(properties.0) {
            return refuse(&format!("the DAOS connector has no {feature}"));
        }
        let datatype = value_type(hdf5::H5Dget_type(original.0))?;
        let space = Open::new(hdf5::H5Dget_space(original.0))?;
        let copy = Open::new(hdf5::H5Dcreate_anon(target, datatype.0, space.0, properties.0, DEFAULT))?;
        let through = |memory: &Open| {
            let read = |buffer| hdf5::H5Dread(original.0, datatype.0, memory.0, space.0, DEFAULT, buffer);
            let write = |buffer| hdf5::H5Dwrite(copy.0, datatype.0, memory.0, space.0, DEFAULT, buffer);
            transfer(&datatype, memory, read, write)
        };
        let [mut shape, mut limits] = [[0; RANK_MAX]; 2];
        let rank = hdf5::H5Sget_simple_extent_dims(space.0, shape.as_mut_ptr(), limits.as_mut_ptr());
        let shape = &shape[..usize::try_from(rank).ok()?];
        if shape.is_empty() {
            through(&space)?;
        }
        let elements = BLOCK_BYTES / hdf5::H5Tget_size(datatype.0).max(1) as u64;
        let parts: Box<dyn Iterator<Item = (Vec<u64>, Vec<u64>)>> =
            match few_written_chunks(original, &properties, shape, &limits)? {
                Some(chunks) => Box::new(chunks.into_iter()),
                None => Box::new(blocks(shape, elements)),
            };
        for (start, count) in parts {
            const H5S_SELECT_SET: c_int = 0;
            done(hdf5::H5Sselect_hyperslab(space.0, H5S_SELECT_SET, start.as_ptr(), null(), count.as_ptr(), null()))?;
            through(&Open::new(hdf5::H5Screate_simple(rank, count.as_ptr(), null()))?)?;
        }
        Some((copy, properties))
    }
}

/// Start and extent of a dataset's written chunks; `Some(None)` unless they are at most half of all.
#[allow(clippy::type_complexity)]
fn few_written_chunks(
    dataset: &Open,
    properties: &Open,
    shape: &[u64],
    limits: &[u64],
) -> Option<Option<Vec<(Vec<u64>, Vec<u64>)>>> {
    // HDF5 (1.14.6) lists the chunks of a native dataset at wrong places if an extensible array indexes them, and its only
    // unlimited axis isn't the first.
    let unlimited: Vec<usize> = (0..shape.len()).filter(|axis| limits[*axis] == u64::MAX).collect();
    if matches!(unlimited[..], [axis] if axis > 0) && !hdf5::is_daos(dataset.0) && may_have_extensible_array(dataset) {
        return Some(None);
    }
    let find = || {
        let Some(chunk) = datasets::chunk_of(properties.0)?.filter(|chunk| chunk.len() == shape.len()) else {
            return Ok(None);
        };
        let all = shape.iter().zip(&chunk).fold(1, |all: u64, (size, chunk)| all.saturating_mul(size.div_ceil(*chunk)));
        let starts = written_chunks(dataset, shape.len())?;
        let clipped = |start: Vec<u64>| {
            let count: Vec<u64> =
                (0..shape.len()).map(|axis| shape[axis].saturating_sub(start[axis]).min(chunk[axis])).collect();
            (!count.contains(&0)).then_some((start, count))
        };
        Ok((starts.len() as u64 <= all / 2).then(|| starts.into_iter().filter_map(clipped).collect()))
    };
    find().map_err(|failure: Failure| errors::fail(Kind::Connector, "unable to copy object", &failure.text)).ok()
}

fn may_have_extensible_array(dataset: &Open) -> bool {
    const H5D_CHUNK_IDX_EARRAY: c_int = 4;
    let mut index = H5D_CHUNK_IDX_EARRAY;
    // SAFETY: HDF5 checks IDs.
    unsafe { hdf5::H5Dget_chunk_index_type(dataset.0, &mut index) < 0 || index == H5D_CHUNK_IDX_EARRAY }
}

/// Their first elements.
fn written_chunks(dataset: &Open, rank: usize) -> Outcome<Vec<Vec<u64>>> {
    struct Found {
        rank: usize,
        starts: Vec<Vec<u64>>,
    }
    unsafe extern "C" fn add(start: *const u64, _: c_uint, _: u64, _: u64, found: *mut c_void) -> Status {
        // SAFETY: HDF5's indexes, and `found` below.
        unsafe {
            let found = &mut *found.cast::<Found>();
            found.starts.push(std::slice::from_raw_parts(start, found.rank).into());
        }
        0
    }
    if hdf5::is_daos(dataset.0) {
        let handle = handles::get(H5VLobject(dataset.0))?;
        return chunks::stored_chunks(&handle.file.store, handle.object, rank);
    }
    let mut found = Found { rank, starts: Vec::new() };
    // SAFETY: `add` takes `found`.
    errors::called(unsafe { hdf5::H5Dchunk_iter(dataset.0, DEFAULT, add, (&raw mut found).cast()) })?;
    Ok(found.starts)
}

/// Copies the attributes of an object that has these creation properties.
pub fn attributes(original: &Open, properties: &Open, copy: &Open) -> Option<()> {
    unsafe extern "C" fn list(_: Id, name: *const c_char, _: *const (), names: *mut c_void) -> Status {
        // SAFETY: HDF5's name, and `names` below.
        unsafe { (*names.cast::<Vec<CString>>()).push(CStr::from_ptr(name).into()) };
        0
    }
    let (mut is_ordered, mut names) = (0, Vec::<CString>::new());
    // SAFETY: HDF5 checks IDs; `list` takes `names`, and `transfer` gives buffers for the attribute's space.
    unsafe {
        done(hdf5::H5Pget_attr_creation_order(properties.0, &mut is_ordered))?;
        let index = if is_ordered != 0 { H5_INDEX_CRT_ORDER } else { H5_INDEX_NAME };
        done(hdf5::H5Aiterate2(original.0, index, H5_ITER_INC, &mut 0, list, (&raw mut names).cast()))?;
        for name in names {
            let from = Open::new(hdf5::H5Aopen(original.0, name.as_ptr(), DEFAULT))?;
            let (datatype, space) = (value_type(hdf5::H5Aget_type(from.0))?, Open::new(hdf5::H5Aget_space(from.0))?);
            let acpl = Open::new(hdf5::H5Aget_create_plist(from.0))?;
            let to = Open::new(hdf5::H5Acreate2(copy.0, name.as_ptr(), datatype.0, space.0, acpl.0, DEFAULT))?;
            let read = |buffer| hdf5::H5Aread(from.0, datatype.0, buffer);
            transfer(&datatype, &space, read, |buffer| hdf5::H5Awrite(to.0, datatype.0, buffer))?;
        }
    }
    Some(())
}
