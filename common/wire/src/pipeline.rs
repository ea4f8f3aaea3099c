//! Pipelines on one target: filters and aggregations over the dkeys of a shard.

use super::object::ObjHeader;
use daos_common::pipeline::{Aggregates, Pipeline};
use daos_common::{Epoch, Iod};
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;
use std::fmt;
use std::ops::Range;

/// Runs a pipeline over the dkeys of a shard from an anchor on, or over one dkey.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ObjPipelineRequest {
    /// Object, handle, epoch, conditions (with a dkey only). Epoch 0 is answered with the one that was read.
    pub header: ObjHeader,
    /// The pipeline.
    pub pipeline: Pipeline,
    /// Only this dkey.
    pub dkey: Option<Vec<u8>>,
    /// The akeys of a record; also those that its conditions see. `size`: of a single value, the most bytes that it may
    /// have, 0 for any; of an array, the record size, 0 for any.
    pub iods: Vec<Iod>,
    /// Where to go on: what the last reply gave; empty to begin. At most 96 bytes.
    pub anchor: Vec<u8>,
    /// At most this many records. Aggregations go on without giving out records when there are so many.
    pub limit: u32,
}

/// The value of one akey of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PipelineValue<'a> {
    /// Record size (array) or size of the value (single); 0 when nothing is there.
    pub size: u64,
    /// Bytes that the value takes: the single value, or all extents with zeros in their holes; 0 when nothing is there.
    pub bytes: u64,
    /// Those bytes; `None`: too many for the message, fetch them.
    #[serde(borrow, with = "serde_bytes")]
    pub data: Option<&'a [u8]>,
}

/// A record that met the conditions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PipelineRecord<'a> {
    /// Its dkey.
    #[serde(with = "serde_bytes")]
    pub dkey: &'a [u8],
    /// Its akeys, in the order of the iods.
    #[serde(borrow)]
    pub values: SmallVec<[PipelineValue<'a>; 2]>,
    /// Dkeys that this request had looked at when it came to this one, this one included.
    pub scanned: u64,
    /// Where to go on behind it.
    #[serde(with = "serde_bytes")]
    pub anchor: &'a [u8],
}

/// Records in order, none with memory of its own. In messages they stand as a `Vec` of [`PipelineRecord`] does.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PipelineRecords {
    bytes: Vec<u8>,
    records: Vec<KeptRecord>,
    values: Vec<KeptValue>,
}

/// A [`PipelineRecord`] by places in the lists of [`PipelineRecords`].
#[derive(Clone, PartialEq, Eq, Debug)]
struct KeptRecord {
    dkey: Range<usize>,
    values: Range<usize>,
    scanned: u64,
    anchor: Range<usize>,
}

/// Likewise a [`PipelineValue`].
#[derive(Clone, PartialEq, Eq, Debug)]
struct KeptValue {
    size: u64,
    bytes: u64,
    data: Option<Range<usize>>,
}

impl PipelineRecords {
    /// Adds a copy of a record.
    pub fn push(&mut self, record: &PipelineRecord<'_>) {
        let mut keep = |bytes: &[u8]| {
            self.bytes.extend_from_slice(bytes);
            self.bytes.len() - bytes.len()..self.bytes.len()
        };
        let (dkey, anchor, first) = (keep(record.dkey), keep(record.anchor), self.values.len());
        for &PipelineValue { size, bytes, data } in &record.values {
            self.values.push(KeptValue { size, bytes, data: data.map(&mut keep) });
        }
        self.records.push(KeptRecord { dkey, values: first..self.values.len(), scanned: record.scanned, anchor });
    }

    /// Number of records.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// There are none.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Bytes of all keys, values and anchors.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The records.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = PipelineRecord<'_>> {
        let at = |place: &Range<usize>| &self.bytes[place.clone()];
        let value = move |kept: &KeptValue| PipelineValue {
            size: kept.size,
            bytes: kept.bytes,
            data: kept.data.as_ref().map(at),
        };
        self.records.iter().map(move |kept| PipelineRecord {
            dkey: at(&kept.dkey),
            values: self.values[kept.values.clone()].iter().map(value).collect(),
            scanned: kept.scanned,
            anchor: at(&kept.anchor),
        })
    }
}

impl Serialize for PipelineRecords {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for PipelineRecords {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PipelineRecords, D::Error> {
        struct Collect;

        impl<'de> Visitor<'de> for Collect {
            type Value = PipelineRecords;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("records")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut records: A) -> Result<PipelineRecords, A::Error> {
                let mut all = PipelineRecords::default();
                while let Some(record) = records.next_element()? {
                    all.push(&record);
                }
                Ok(all)
            }
        }
        deserializer.deserialize_seq(Collect)
    }
}

/// Answer to a pipeline.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ObjPipelineReply {
    /// Records that met the conditions.
    pub records: PipelineRecords,
    /// Aggregations of all records that did.
    pub aggregates: Aggregates,
    /// Dkeys that were looked at.
    pub scanned: u64,
    /// Epoch that was read.
    pub epoch: Epoch,
    /// Where to go on; meaningless when `eof`.
    pub anchor: Vec<u8>,
    /// Nothing follows.
    pub eof: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{decode, encode};
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        vec(any::<u8>(), 0..200)
    }

    proptest! {
        /// Aim: records come back as they were put in, and stand in messages as plain vectors of their parts do.
        #[test]
        fn records_stand_as_vectors_do(
            plain in vec((bytes(), vec((any::<u64>(), any::<u64>(), prop::option::of(bytes())), 0..4), any::<u64>(), bytes()), 0..5),
        ) {
            let mut records = PipelineRecords::default();
            for (dkey, values, scanned, anchor) in &plain {
                let values = values.iter().map(|(size, bytes, data)| PipelineValue { size: *size, bytes: *bytes, data: data.as_deref() });
                let record = PipelineRecord { dkey, values: values.collect(), scanned: *scanned, anchor };
                records.push(&record);
                prop_assert_eq!(records.iter().last(), Some(record));
            }
            let message = encode(&plain).unwrap();
            prop_assert_eq!(&encode(&records).unwrap(), &message);
            prop_assert_eq!(decode::<PipelineRecords>(&message).unwrap(), records);
        }
    }
}
