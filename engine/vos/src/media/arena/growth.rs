//! The layout of a store that has grown. Offsets stay as they are. Larger space maps are written to the beginning of the added part, and
//! the old ones become free space. So the arena grows by at least the size of the maps, even if only the data tier is to grow.
//!
//! | offset | size | header field |
//! |---|---|---|
//! | 120 | 8 | checksum of the slot that counts; 0: the store has not grown |
//! | 128, 160 | 32 each | slot: bytes of the arena, bytes of the data tier's share, offset of the maps, XXH3-64 of these or 1 |
//!
//! The other slot and the new maps are written first, where nothing refers to them. Then one word, which is never torn, makes them count.
//! Engines up to release 0.3 refuse such a header.

use super::format::{BLOB_UNIT, GROWTH, Layout, MAX_TIER, UNIT};
use crate::media::bitmap::{LINE_BYTES, LINE_UNITS, flip, map_bytes};
use crate::media::bytes::{Mem, damaged, set_word, word};
use crate::media::wal::PAGE_BYTES;
use crate::types::TierBytes;
use daos_common::{Der, Result};
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// The word that selects a slot.
pub(super) const SELECTOR: usize = GROWTH.start;
const SLOTS: [usize; 2] = [SELECTOR + 8, SELECTOR + 40];
/// The checksum in a slot.
pub(super) const SUM: usize = 24;

fn checksum(slot: &[u8]) -> u64 {
    xxh3_64(&slot[..SUM]).max(1)
}

fn sound_slots(header: &[u8]) -> impl Iterator<Item = &[u8]> {
    SLOTS.into_iter().map(|at| &header[at..]).filter(|slot| word(slot, SUM) == checksum(slot))
}

/// The offset of a slot that doesn't count.
pub(super) fn spare_slot(header: &[u8]) -> u64 {
    SLOTS[usize::from(word(header, SLOTS[0] + SUM) == word(header, SELECTOR) && word(header, SELECTOR) != 0)] as u64
}

impl Layout {
    /// Reads a header.
    ///
    /// # Errors
    /// `DF_INVAL`; `DF_INCOMPT`.
    pub(super) fn decode(header: &[u8]) -> Result<Layout> {
        let first = Layout::decode_first(header)?;
        if word(header, SELECTOR) == 0 {
            return Ok(first);
        }
        let slot = sound_slots(header).find(|slot| word(slot, SUM) == word(header, SELECTOR));
        let words =
            slot.map(|slot| [0, 8, 16].map(|at| word(slot, at))).filter(|words| words.iter().all(|it| *it <= MAX_TIER));
        let grown = words.map(|[arena, blob, map_off]| first.with_maps_at(map_off, TierBytes { arena, blob }));
        let grown = grown.filter(|it| first.arena_bytes <= it.map_off && it.maps().end <= it.arena_bytes);
        grown.ok_or_else(|| damaged("its header's record of growth has changed"))
    }

    /// Checks the length of the store's file. It is longer than the arena only while that grows.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(super) fn check_file(&self, header: &[u8], file_bytes: u64) -> Result<()> {
        let arena_bytes = self.arena_bytes;
        if file_bytes == arena_bytes
            || (file_bytes > arena_bytes && sound_slots(header).any(|slot| word(slot, 0) == file_bytes))
        {
            return Ok(());
        }
        Err(Der::DF_INVAL.err(format!(
            "the file is {file_bytes} bytes but its header says {arena_bytes}; it was truncated or extended"
        )))
    }

    /// The layout with at least these sizes; `None` if this one has them.
    ///
    /// # Errors
    /// `INVAL`: too large.
    pub(crate) fn grown(&self, wanted: TierBytes) -> Result<Option<Layout>> {
        let mut sizes = TierBytes {
            arena: self.arena_bytes.max(wanted.arena / PAGE_BYTES * PAGE_BYTES),
            blob: self.blob_bytes.max(wanted.blob / BLOB_UNIT * BLOB_UNIT),
        };
        if sizes.arena == self.arena_bytes && sizes.blob == self.blob_bytes {
            return Ok(None);
        }
        while sizes.arena.max(sizes.blob) <= MAX_TIER {
            let grown = self.with_maps_at(self.arena_bytes, sizes);
            if grown.maps().end <= sizes.arena {
                return Ok(Some(grown));
            }
            sizes.arena = grown.maps().end;
        }
        Err(Der::INVAL.err("a target's share of a tier is at most 64 TiB: use more targets"))
    }

    fn with_maps_at(&self, map_off: u64, sizes: TierBytes) -> Layout {
        let map_units = sizes.arena / UNIT;
        Layout {
            arena_bytes: sizes.arena,
            blob_bytes: sizes.blob,
            map_off,
            map_units,
            blob_map_off: map_off + map_bytes(map_units),
            blob_units: sizes.blob / BLOB_UNIT,
            data_off: self.log_off + self.log_bytes,
            ..self.clone()
        }
    }

    /// The pages of both space maps.
    pub(crate) fn maps(&self) -> Range<u64> {
        self.map_off..(self.blob_map_off + map_bytes(self.blob_units)).next_multiple_of(PAGE_BYTES)
    }

    /// The slot that describes a grown layout.
    pub(super) fn slot(&self) -> [u8; SUM + 8] {
        let mut slot = [0; SUM + 8];
        for (index, value) in [self.arena_bytes, self.blob_bytes, self.map_off].into_iter().enumerate() {
            set_word(&mut slot, index * 8, value);
        }
        let sum = checksum(&slot);
        set_word(&mut slot, SUM, sum);
        slot
    }

    /// The content of a grown layout's maps, from those of the `old` one.
    ///
    /// # Errors
    /// `DF_INVAL`: those are damaged.
    pub(super) fn maps_from(&self, old: &Layout, mem: &impl Mem) -> Result<Vec<u8>> {
        let mut maps = mem.view(old.map_off, map_bytes(old.map_units))?.to_vec();
        maps.resize(map_bytes(self.map_units) as usize, 0);
        for (bytes, is_used) in [(old.maps(), false), (self.maps(), true)] {
            let (mut unit, end) = (bytes.start / UNIT, bytes.end / UNIT);
            while unit < end {
                let count = (LINE_UNITS - unit % LINE_UNITS).min(end - unit);
                let line = &mut maps[(unit / LINE_UNITS * LINE_BYTES) as usize..][..LINE_BYTES as usize];
                flip(line, unit % LINE_UNITS, count, is_used)?;
                unit += count;
            }
        }
        maps.extend_from_slice(mem.view(old.blob_map_off, map_bytes(old.blob_units))?);
        maps.resize((self.maps().end - self.map_off) as usize, 0);
        Ok(maps)
    }
}
