//! Writes of some members of a compound datatype.
//!
//! They read the elements, change them, and write them back. The connector does that without a transaction, and so undoes what another
//! process writes to other members meanwhile; it also takes zeros for the fill value. Here each batch of elements is one transaction.

use super::blobs;
use crate::errors::{Failure, Kind, Outcome, called};
use crate::handles::Handle;
use crate::hdf5::{self, Open};
use crate::selections;
use crate::store::format::{self, CHUNK, FILL_VALUE, METADATA};
use crate::types::{H5T_COMPOUND, Id};
use std::ffi::{c_int, c_void};
use std::ops::Range;
use std::ptr::null_mut;

const H5T_ARRAY: c_int = 10;
/// The limits of a batch.
const BATCH_BYTES: usize = 1 << 20;
const BATCH_EXTENTS: usize = 1024;

/// Whether a stored datatype has a member, at any depth, that a datatype in memory lacks.
pub(super) fn is_partial(memory: Id, stored: Id) -> Outcome<bool> {
    // SAFETY: HDF5 checks IDs; a member's name is freed once.
    unsafe {
        match [hdf5::H5Tget_class(memory), hdf5::H5Tget_class(stored)] {
            [H5T_ARRAY, H5T_ARRAY] => {
                is_partial(Open::checked(hdf5::H5Tget_super(memory))?.0, Open::checked(hdf5::H5Tget_super(stored))?.0)
            }
            [H5T_COMPOUND, H5T_COMPOUND] => {
                for member in 0..hdf5::H5Tget_nmembers(stored).max(0).cast_unsigned() {
                    let name = crate::errors::opened(hdf5::H5Tget_member_name(stored, member).cast())?;
                    let found = crate::errors::silently(|| hdf5::H5Tget_member_index(memory, name.cast()));
                    hdf5::H5free_memory(name);
                    let Ok(found) = u32::try_from(found) else { return Ok(true) };
                    let [own, other] =
                        [hdf5::H5Tget_member_type(memory, found), hdf5::H5Tget_member_type(stored, member)]
                            .map(Open::checked);
                    if is_partial(own?.0, other?.0)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            _ => Ok(false),
        }
    }
}

/// Such a write.
pub(super) struct MemberWrite<'a> {
    pub handle: &'a Handle,
    pub datatype: &'a Open,
    /// The shape of the selection's dataspace, and of a chunk: the same if the dataset has none.
    pub shape: &'a [u64],
    pub chunk: &'a [u64],
    pub memory_type: Id,
    pub dxpl: Id,
}

/// Elements of one chunk that follow each other in a selection.
#[derive(Default)]
struct Batch {
    chunk: Vec<u64>,
    extents: Vec<Range<u64>>,
    count: usize,
}

impl MemberWrite<'_> {
    /// # Safety
    /// The buffer holds the values of `memory`, which has as many as `selection`.
    pub(super) unsafe fn run(&self, selection: Id, memory: Id, buffer: *const c_void) -> Outcome<()> {
        let store = &self.handle.file.store;
        let stored_type = blobs::stored_type(&self.handle.file, self.datatype)?;
        // SAFETY: HDF5 checks IDs.
        let [memory_size, stored_size] = [self.memory_type, stored_type.0].map(|id| unsafe { hdf5::H5Tget_size(id) });
        let mut values = vec![0u8; selections::count(selection)? as usize * memory_size];
        if values.is_empty() {
            return Ok(());
        }
        let packed = values.as_mut_ptr().cast();
        // SAFETY: the caller's buffer, and one for its selected values.
        called(unsafe {
            hdf5::H5Dgather(memory, buffer, self.memory_type, values.len(), packed, null_mut(), null_mut())
        })?;
        let fill = store.latest().get(self.handle.object, METADATA, FILL_VALUE)?;
        // Elements would share the blobs of the fill value, and delete them when they are overwritten.
        if fill.is_some() && blobs::are_in(&self.handle.file, self.datatype)? {
            let text = "the dataset has a fill value with members of variable length: write whole elements";
            return Err(Failure::new(Kind::Unsupported, text));
        }
        let fill = fill.unwrap_or_else(|| vec![0; stored_size]);
        if fill.len() != stored_size {
            return Err(format::damaged("fill value"));
        }
        let mut rest = values.as_slice();
        self.each_batch(selection, (BATCH_BYTES / stored_size).max(1), |batch| {
            let given = rest.split_off(..batch.count * memory_size).expect("the batches have the selection's elements");
            let (object, dkey) = (self.handle.object, format::chunk_key(&batch.chunk));
            let write = || {
                store.change(|view| {
                    let mut background = fill.repeat(batch.count);
                    view.get_extents(object, &dkey, CHUNK, &batch.extents, &mut background)?;
                    let mut converted = given.to_vec();
                    converted.resize(batch.count * memory_size.max(stored_size), 0);
                    let [values, background] =
                        [&mut converted, &mut background].map(|buffer| buffer.as_mut_ptr().cast());
                    // SAFETY: both buffers hold so many values.
                    called(unsafe {
                        blobs::H5Tconvert(self.memory_type, stored_type.0, batch.count, values, background, self.dxpl)
                    })?;
                    view.set_extents(object, &dkey, CHUNK, &batch.extents, &converted[..batch.count * stored_size])
                })
            };
            blobs::replacing(store, write)
        })
    }

    /// Divides a selection, in its order, into batches of at most so many elements.
    fn each_batch(&self, selection: Id, count_max: usize, mut work: impl FnMut(&Batch) -> Outcome<()>) -> Outcome<()> {
        let mut batch = Batch::default();
        selections::each_sequence(selection, |mut sequence| {
            while !sequence.is_empty() {
                let (chunk, within) = self.locate(sequence.start)?;
                let is_full = batch.count == count_max || batch.extents.len() == BATCH_EXTENTS;
                let goes_back = batch.extents.last().is_some_and(|last| within.start < last.end);
                if batch.count > 0 && (is_full || goes_back || chunk != batch.chunk) {
                    work(&std::mem::take(&mut batch))?;
                }
                let length = (within.end - within.start)
                    .min(sequence.end - sequence.start)
                    .min((count_max - batch.count) as u64);
                batch.chunk = chunk;
                batch.extents.push(within.start..within.start + length);
                batch.count += length as usize;
                sequence.start += length;
            }
            Ok(())
        })?;
        work(&batch)
    }

    /// The chunk of an element, and the positions in it from that element to the end of its row.
    fn locate(&self, mut element: u64) -> Outcome<(Vec<u64>, Range<u64>)> {
        if self.shape.len() != self.chunk.len() || self.shape.contains(&0) || self.chunk.contains(&0) {
            return Err(Failure::new(Kind::Connector, "the dataspace of the selection is not the dataset's"));
        }
        let (mut start, mut position, mut stride, mut row_rest) = (self.shape.to_vec(), 0, 1, None);
        for axis in (0..self.shape.len()).rev() {
            let index = element % self.shape[axis];
            let within = index % self.chunk[axis];
            row_rest.get_or_insert((self.chunk[axis] - within).min(self.shape[axis] - index));
            start[axis] = index - within;
            position += within * stride;
            stride *= self.chunk[axis];
            element /= self.shape[axis];
        }
        Ok((start, position..position + row_rest.unwrap_or(1)))
    }
}
