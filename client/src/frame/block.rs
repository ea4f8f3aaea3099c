//! Blocks: how the records of an array are stored in frames.
//!
//! Block `b` has the records from `b * n` on, where `n` records fill [`BLOCK_BYTES`], or 1. Its frame is at the beginning of slot `b`
//! of the stored array, padded with zeros to whole stored records; the rest of the slot is punched. A whole block that doesn't compress
//! is padded to the end of its slot, so that neighbours form one extent. The stored record size tells the array's own ([`Geometry`]).
//!
//! The content of a whole block's frame is its records. That of any other is the length of a hole map (2 bytes, little-endian), the map,
//! and the records that are present. The map is a sequence of these; present records after the last hole aren't in it:
//!
//! | bytes | meaning |
//! |---|---|
//! | 0 to 253 | so many present records, then a hole of one |
//! | 254 | 254 present records |
//! | 255, two 16-bit numbers | so many present records, then a hole of so many |
//!
//! A hole never takes more bytes than it saves, so the slot needs only one spare byte for 254 records.

use super::format::OVERHEAD_BYTES;
use daos_common::Recx;
use std::ops::Range;

/// Bytes of the records of a block, unless one record is larger.
pub(crate) const BLOCK_BYTES: u64 = 32 << 10;
/// Larger records are stored [`RECORD_SPARE_BYTES`] larger, or each slot would waste one.
const SMALL_RECORD_BYTES_MAX: u64 = 256;
const RECORD_SPARE_BYTES: u64 = 64;
/// A frame holds less than 4 GiB.
const RECORD_BYTES_MAX: u64 = u32::MAX as u64 - 2 * RECORD_SPARE_BYTES;
const SKIP: u64 = 254;
const LONG_HOLE: u8 = 255;
const LONG_HOLE_BYTES: u64 = 5;

/// Where the records of an array with a certain record size are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Geometry {
    pub(crate) record_bytes: u64,
    /// Records of a block.
    pub(crate) records: u64,
    /// Bytes of a stored record.
    pub(crate) stored_bytes: u64,
    /// Stored records of a slot.
    pub(crate) slot: u64,
}

/// The part of an extent that is in one block.
#[derive(Clone)]
pub(crate) struct Piece {
    pub(crate) block: u64,
    /// Counted from the block's first record.
    pub(crate) records: Range<u64>,
}

/// What a frame says of its block.
pub(crate) struct Content<'a> {
    /// The records that are present, in order, each run with the number of present records before it.
    runs: Vec<(Range<u64>, u64)>,
    /// Those records, one behind the other; empty if only the runs were asked for.
    records: &'a [u8],
    record_bytes: u64,
}

/// A block that is being changed.
pub(crate) struct Block {
    geometry: Geometry,
    /// In order; they don't touch.
    runs: Vec<Range<u64>>,
    /// From the block's first record on, holes included.
    bytes: Vec<u8>,
}

impl Geometry {
    /// `None`: no frame holds such a record.
    pub(crate) fn of(record_bytes: u64) -> Option<Geometry> {
        let stored_bytes = match record_bytes {
            1..=SMALL_RECORD_BYTES_MAX => record_bytes,
            0 => return None,
            _ if record_bytes <= RECORD_BYTES_MAX => record_bytes + RECORD_SPARE_BYTES,
            _ => return None,
        };
        let records = (BLOCK_BYTES / record_bytes).max(1);
        let frame_bytes = OVERHEAD_BYTES + 2 + records / SKIP + records * record_bytes;
        Some(Geometry { record_bytes, records, stored_bytes, slot: frame_bytes.div_ceil(stored_bytes) })
    }

    /// That of an array with stored records of this size.
    pub(crate) fn of_stored(stored_bytes: u64) -> Option<Geometry> {
        let spare = if stored_bytes > SMALL_RECORD_BYTES_MAX { RECORD_SPARE_BYTES } else { 0 };
        Geometry::of(stored_bytes - spare).filter(|geometry| geometry.stored_bytes == stored_bytes)
    }

    pub(crate) fn slot_bytes(self) -> u64 {
        self.slot * self.stored_bytes
    }

    /// Number of blocks that have a slot.
    pub(crate) fn blocks(self) -> u64 {
        u64::MAX / self.slot.max(self.records)
    }

    /// The blocks that an extent touches, of those that have a slot.
    pub(crate) fn blocks_of(self, recx: Recx) -> Range<u64> {
        let end = recx.idx.saturating_add(recx.nr).div_ceil(self.records).min(self.blocks());
        (recx.idx / self.records).min(end)..end
    }

    /// What of an extent is in one of the blocks that it touches.
    pub(crate) fn piece(self, recx: Recx, block: u64) -> Piece {
        let first = block * self.records;
        let end = recx.idx.saturating_add(recx.nr) - first;
        Piece { block, records: recx.idx.saturating_sub(first)..end.min(self.records) }
    }

    /// The stored extent of the slots of blocks.
    pub(crate) fn slots(self, blocks: Range<u64>) -> Recx {
        Recx { idx: blocks.start * self.slot, nr: (blocks.end - blocks.start) * self.slot }
    }

    /// The blocks whose slots a stored extent touches.
    pub(crate) fn blocks_in(self, stored: Recx) -> Range<u64> {
        stored.idx / self.slot..stored.idx.saturating_add(stored.nr).div_ceil(self.slot).min(self.blocks())
    }

    /// Records of a block as an extent of the array.
    pub(crate) fn extent(self, block: u64, records: &Range<u64>) -> Recx {
        Recx { idx: block * self.records + records.start, nr: records.end - records.start }
    }
}

impl<'a> Content<'a> {
    /// That of a whole block, without its records.
    pub(crate) fn whole(geometry: Geometry) -> Content<'static> {
        Content { runs: vec![(0..geometry.records, 0)], records: &[], record_bytes: geometry.record_bytes }
    }

    /// Reads the content of a frame; `None`: it is malformed.
    pub(crate) fn parse(geometry: Geometry, content: &'a [u8], is_whole: bool) -> Option<Content<'a>> {
        let (mut map, records) = match is_whole {
            true => (&[][..], content),
            false => {
                let (map_bytes, rest) = content.split_first_chunk()?;
                rest.split_at_checked(usize::from(u16::from_le_bytes(*map_bytes)))?
            }
        };
        let (mut runs, mut at, mut before) = (Vec::<(Range<u64>, u64)>::new(), 0, 0);
        let total = records.len() as u64 / geometry.record_bytes;
        loop {
            let number = |low, high| u64::from(u16::from_le_bytes([low, high]));
            let (present, hole, used) = match *map {
                [] => (total.checked_sub(before)?, 0, 0),
                [LONG_HOLE, a, b, c, d, ..] => (number(a, b), number(c, d), LONG_HOLE_BYTES),
                [LONG_HOLE, ..] => return None,
                [present, ..] => (u64::from(present), u64::from(u64::from(present) != SKIP), 1),
            };
            match runs.last_mut() {
                Some((last, _)) if last.end == at => last.end += present,
                _ if present > 0 => runs.push((at..at + present, before)),
                _ => {}
            }
            (at, before) = (at + present + hole, before + present);
            if used == 0 {
                break;
            }
            map = &map[used as usize..];
        }
        let fits = total * geometry.record_bytes == records.len() as u64 && total > 0 && at <= geometry.records;
        let content = Content { runs, records, record_bytes: geometry.record_bytes };
        (fits && is_whole == (total == geometry.records)).then_some(content)
    }

    /// The runs of present records within a range, each with its bytes.
    pub(crate) fn within(&self, range: Range<u64>) -> impl DoubleEndedIterator<Item = (Range<u64>, &'a [u8])> {
        let first = self.runs.partition_point(|(run, _)| run.end <= range.start);
        let end = self.runs.partition_point(|(run, _)| run.start < range.end);
        self.runs[first..end].iter().map(move |(run, before)| {
            let part = run.start.max(range.start)..run.end.min(range.end);
            let offset = |record: u64| ((before + record - run.start) * self.record_bytes) as usize;
            let bytes = self.records.get(offset(part.start)..offset(part.end)).unwrap_or_default();
            (part, bytes)
        })
    }
}

impl Block {
    pub(crate) fn empty(geometry: Geometry) -> Block {
        Block { geometry, runs: Vec::new(), bytes: Vec::new() }
    }

    pub(crate) fn of(geometry: Geometry, content: &Content<'_>) -> Block {
        let mut block = Block::empty(geometry);
        content.within(0..geometry.records).for_each(|(run, bytes)| block.write(run).copy_from_slice(bytes));
        block
    }

    /// Makes records present; the place for their bytes.
    pub(crate) fn write(&mut self, records: Range<u64>) -> &mut [u8] {
        let place = self.place(&records);
        let first = self.runs.partition_point(|run| run.end < records.start);
        let end = self.runs.partition_point(|run| run.start <= records.end);
        let joined =
            self.runs[first..end].iter().fold(records, |all, run| all.start.min(run.start)..all.end.max(run.end));
        self.runs.splice(first..end, [joined]);
        if self.bytes.len() < place.end {
            self.bytes.resize(place.end, 0);
        }
        &mut self.bytes[place]
    }

    /// Makes records a hole.
    pub(crate) fn punch(&mut self, records: Range<u64>) {
        let first = self.runs.partition_point(|run| run.end <= records.start);
        let end = self.runs.partition_point(|run| run.start < records.end);
        if first < end {
            let left = [self.runs[first].start..records.start, records.end..self.runs[end - 1].end];
            self.runs.splice(first..end, left.into_iter().filter(|run| !run.is_empty()));
        }
    }

    pub(crate) fn is_whole(&self) -> bool {
        matches!(&self.runs[..], [run] if *run == (0..self.geometry.records))
    }

    /// The content of its frame; `None` if it has no record.
    pub(crate) fn into_content(self) -> Option<Vec<u8>> {
        if self.runs.is_empty() || self.is_whole() {
            return self.is_whole().then_some(self.bytes);
        }
        let (mut content, mut at, mut present) = (vec![0; 2], 0, 0);
        for run in &self.runs {
            match run.start - at {
                0 => {}
                hole @ LONG_HOLE_BYTES.. => {
                    content.push(LONG_HOLE);
                    content.extend([present, hole].into_iter().flat_map(|number| (number as u16).to_le_bytes()));
                }
                hole => {
                    content.extend(std::iter::repeat_n(SKIP as u8, (present / SKIP) as usize));
                    content.push((present % SKIP) as u8);
                    content.extend(std::iter::repeat_n(0, hole as usize - 1));
                }
            }
            (at, present) = (run.end, run.end - run.start);
        }
        let map_bytes = content.len() as u16 - 2;
        content[..2].copy_from_slice(&map_bytes.to_le_bytes());
        self.runs.iter().for_each(|run| content.extend_from_slice(&self.bytes[self.place(run)]));
        Some(content)
    }

    fn place(&self, records: &Range<u64>) -> Range<usize> {
        let offset = |record: u64| (record * self.geometry.record_bytes) as usize;
        offset(records.start)..offset(records.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    /// The records of a block's content, which has to fit the slot.
    fn stored(block: Block) -> Vec<Option<Vec<u8>>> {
        let (geometry, is_whole) = (block.geometry, block.is_whole());
        let mut records = vec![None; geometry.records as usize];
        let Some(bytes) = block.into_content() else { return records };
        assert!(bytes.len() as u64 + OVERHEAD_BYTES <= geometry.slot_bytes());
        for (run, bytes) in Content::parse(geometry, &bytes, is_whole).unwrap().within(0..geometry.records) {
            for (index, record) in run.zip(bytes.chunks(geometry.record_bytes as usize)) {
                records[index as usize] = Some(record.to_vec());
            }
        }
        records
    }

    proptest! {
        #![proptest_config(Config { cases: 64, rng_seed: RngSeed::Fixed(46), ..Config::default() })]

        /// Aim: after any writes and punches, the content has the model's records and holes, and fits the slot.
        #[test]
        fn blocks_agree_with_a_vector(
            record_bytes in prop::sample::select(vec![1u64, 1, 7, 256, 257, 20_000, 70_000]),
            changes in prop::collection::vec((any::<u16>(), 0u32..16, any::<u8>()), 1..40),
        ) {
            let geometry = Geometry::of(record_bytes).unwrap();
            prop_assert_eq!(Geometry::of_stored(geometry.stored_bytes), Some(geometry));
            let (mut block, mut model) = (Block::empty(geometry), vec![None; geometry.records as usize]);
            for (start, length_bits, byte) in changes {
                let start = u64::from(start) % geometry.records;
                let run = start..(start + (1 << length_bits)).min(geometry.records);
                let record = (byte % 3 != 0).then(|| vec![byte; record_bytes as usize]);
                match record {
                    Some(_) => block.write(run.clone()).fill(byte),
                    None => block.punch(run.clone()),
                }
                model[run.start as usize..run.end as usize].fill(record);
            }
            prop_assert!(stored(block) == model);
        }

        /// Aim: any content is either refused or stays within its block.
        #[test]
        fn malformed_content_is_refused(map in prop::collection::vec(any::<u8>(), 0..12), records in 0usize..2000) {
            let geometry = Geometry::of(16).unwrap();
            let content = [&(map.len() as u16).to_le_bytes()[..], &map, &vec![0; records * 16]].concat();
            for (run, bytes) in Content::parse(geometry, &content, false).iter().flat_map(|it| it.within(0..u64::MAX)) {
                prop_assert!(run.end <= geometry.records && bytes.len() as u64 == (run.end - run.start) * 16);
            }
        }
    }

    /// Aim: slots and hole maps of version 1 stay as they are.
    #[test]
    fn the_stored_form_stays() {
        let of = |bytes| Geometry::of(bytes).map(|it| (it.records, it.stored_bytes, it.slot));
        assert_eq!(
            [1, 8, 256, 257, 1 << 20].map(of),
            [(32768, 1, 32944), (4096, 8, 4104), (128, 256, 129), (127, 321, 102), (1, (1 << 20) + 64, 1)].map(Some)
        );
        let mut block = Block::empty(Geometry::of(1).unwrap());
        [2..300, 301..302, 400..401].into_iter().for_each(|run| block.write(run).fill(7));
        assert_eq!(block.into_content().unwrap(), [&[9, 0, 0, 0, 254, 44, 255, 1, 0, 98, 0][..], &[7; 300]].concat());
    }

    /// Aim: holes at every distance fit the slot, also those whose map is the longest.
    #[test]
    fn the_hole_map_always_fits() {
        let geometry = Geometry::of(1).unwrap();
        for (distance, hole) in [(2, 1), (254, 1), (255, 1), (256, 1), (509, 1), (32_766, 1), (300, 4), (6, 5)] {
            let mut block = Block::empty(geometry);
            block.write(0..geometry.records).fill(1);
            let holes = (distance - 1..geometry.records - hole).step_by(distance as usize);
            holes.clone().for_each(|at| block.punch(at..at + hole));
            let missing = stored(block).iter().filter(|record| record.is_none()).count();
            assert_eq!(missing, holes.count() * hole as usize);
        }
    }
}
