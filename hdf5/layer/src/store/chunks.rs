//! The shape of a dataset, and erasing the values outside it. The connector only changes the shape, so a dataset that grew again would
//! show its old values in place of the fill value.
//!
//! The transaction that shrinks a dataset records the old shape. Further ones punch what lies between the shapes, each only while that
//! record stands, and the last removes it. Whoever resizes the dataset next, after a crash or meanwhile, finishes that first.
//!
//! Cost: a punch for each chunk that is cut off or cut through. If those are many, the stored chunks are listed instead.

use super::format::{self, CHUNK, DATASPACE, ERASING, METADATA, damaged};
use super::{Store, Value, View};
use crate::errors::{Failure, Kind, Outcome};
use crate::random::random_number;
use crate::selections::blocks_of;
use crate::types::Token;
use std::ops::Range;

/// Up to so many chunks are punched without asking whether they exist.
const UNLISTED_MAX: usize = 4096;
/// The chunks and extents that one transaction punches.
const CHUNKS_AT_ONCE: usize = 256;
const EXTENTS_AT_ONCE: usize = 4096;

/// A chunked dataset, with the shape that this process knows.
pub struct Dataset<'a> {
    pub store: &'a Store,
    pub object: Token,
    pub shape: &'a [u64],
    pub chunk: &'a [u64],
    /// The shape of an encoded dataspace.
    pub decode_shape: fn(&[u8]) -> Outcome<Vec<u64>>,
}

impl Dataset<'_> {
    /// Stores a new shape with its encoded dataspace, unless another process has changed the shape.
    pub fn resize(&self, shape: &[u64], dataspace: &[u8]) -> Outcome<()> {
        let shrinks = self.shape.iter().zip(shape).any(|(old, new)| new < old);
        let record: Vec<u8> =
            [&[random_number()], self.shape].concat().iter().flat_map(|it| it.to_le_bytes()).collect();
        while let Some(unfinished) = self.store.change(|view| {
            let unfinished = self.check_shape(view)?;
            if unfinished.is_none() {
                view.set(self.object, METADATA, DATASPACE, Some(Value::Single(dataspace.into())));
            }
            if unfinished.is_none() && shrinks {
                view.set(self.object, METADATA, ERASING, Some(Value::Single(record.clone())));
            }
            Ok(unfinished)
        })? {
            self.erase(&unfinished)?;
        }
        if shrinks {
            // The resize has happened. What fails here is left to the next one.
            _ = Dataset { shape, ..*self }.erase(&record);
        }
        Ok(())
    }

    /// The record of a shrinking that isn't finished.
    fn check_shape(&self, view: &mut View) -> Outcome<Option<Vec<u8>>> {
        let mut values = view.get_many(self.object, METADATA, &[DATASPACE, ERASING])?;
        let stored = (self.decode_shape)(values[0].as_deref().ok_or_else(|| damaged("dataspace"))?)?;
        if stored == self.shape {
            return Ok(values.pop().flatten());
        }
        let text = format!(
            "another process has resized the dataset from {:?} to {stored:?}: refresh it, and try again",
            self.shape
        );
        Err(Failure::new(Kind::Connector, text))
    }

    fn erase(&self, record: &[u8]) -> Outcome<()> {
        let old = format::decode_numbers(record.get(size_of::<u64>()..).unwrap_or_default())?;
        if old.len() != self.shape.len() {
            return Err(damaged("shape"));
        }
        // Whether the record still stands.
        let step = |work: &dyn Fn(&mut View) -> Outcome<()>| {
            self.store.change(|view| {
                let stands = view.get(self.object, METADATA, ERASING)?.as_deref() == Some(record);
                if stands { work(view).map(|()| true) } else { Ok(false) }
            })
        };
        let (outside, cut): (Vec<_>, Vec<_>) =
            self.chunks_beyond(&old)?.into_iter().partition(|start| self.kept(start).contains(&0));
        for starts in outside.chunks(CHUNKS_AT_ONCE) {
            let punch = |view: &mut View| {
                starts.iter().for_each(|start| view.punch_dkey(self.object, &format::chunk_key(start)));
                Ok(())
            };
            if !step(&punch)? {
                return Ok(());
            }
        }
        for start in cut {
            for extents in extents_outside(self.chunk, &self.kept(&start)).chunks(EXTENTS_AT_ONCE) {
                if !step(&|view| view.set_extents(self.object, &format::chunk_key(&start), CHUNK, extents, &[]))? {
                    return Ok(());
                }
            }
        }
        step(&|view| {
            view.set(self.object, METADATA, ERASING, None);
            Ok(())
        })
        .map(drop)
    }

    /// The shape of a chunk's part within the dataset.
    fn kept(&self, start: &[u64]) -> Vec<u64> {
        (0..start.len()).map(|axis| self.shape[axis].saturating_sub(start[axis]).min(self.chunk[axis])).collect()
    }

    /// The first elements of the chunks that have a part within an old shape and outside this one.
    fn chunks_beyond(&self, old: &[u64]) -> Outcome<Vec<Vec<u64>>> {
        let shrunk = || (0..old.len()).filter(|&axis| self.shape[axis] < old[axis]);
        let along = |axis: usize| {
            let first = self.shape[axis] - self.shape[axis] % self.chunk[axis];
            let mut rest = old.to_vec();
            rest[axis] -= first;
            blocks_of(rest, self.chunk.to_vec()).map(move |(mut start, _)| {
                start[axis] += first;
                start
            })
        };
        let mut starts: Vec<Vec<u64>> = shrunk().flat_map(along).take(UNLISTED_MAX + 1).collect();
        if starts.len() > UNLISTED_MAX {
            starts = stored_chunks(self.store, self.object, old.len())?;
            starts.retain(|start| shrunk().any(|axis| start[axis].saturating_add(self.chunk[axis]) > self.shape[axis]));
        }
        starts.sort_unstable();
        starts.dedup();
        Ok(starts)
    }
}

/// The first elements of a dataset's chunks that have been written.
pub fn stored_chunks(store: &Store, dataset: Token, rank: usize) -> Outcome<Vec<Vec<u64>>> {
    Ok(store.latest().dkeys(dataset)?.iter().filter_map(|dkey| format::chunk_start(dkey, rank)).collect())
}

/// The elements of a chunk, in row-major order, that lie outside a block at its origin.
fn extents_outside(chunk: &[u64], kept: &[u64]) -> Vec<Range<u64>> {
    let (Some((size, inner)), Some((rows, kept_inner))) = (chunk.split_first(), kept.split_first()) else {
        return Vec::new();
    };
    let stride: u64 = inner.iter().product();
    let (within_row, mut extents) = (extents_outside(inner, kept_inner), Vec::new());
    for row in (0..*rows).take_while(|_| !within_row.is_empty()) {
        extents.extend(within_row.iter().map(|extent| row * stride + extent.start..row * stride + extent.end));
    }
    extents.extend((rows < size).then(|| rows * stride..size * stride));
    extents
}
