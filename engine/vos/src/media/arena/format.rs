//! The file's layout and its header.
//!
//! ```text
//! 0          header, 4096 bytes
//! 4096       root block: two records (`index::root`); the rest of the page is zero, for later use
//! 8192       log: header, 64 bytes; body
//! ...        map of the arena's space, one bit per unit of 16 bytes (`bitmap`)
//! ...        map of the data tier's space, one bit per unit of 4096 bytes
//! ...        space for nodes, records and values
//! ```
//!
//! | offset | size | header field |
//! |---|---|---|
//! | 0 | 8 | magic `DAOSVOS\x01` |
//! | 8 | 8 | version of the format |
//! | 16 | 16 | pool UUID |
//! | 32 | 8 | bytes of the arena, which are the file's |
//! | 40 | 8 | bytes of the data tier's share |
//! | 48 | 8 | threshold of the data tier in bytes |
//! | 56 | 16 | log: offset, bytes |
//! | 72 | 16 | map of the arena: offset, units |
//! | 88 | 16 | map of the data tier: offset, units |
//! | 104 | 8 | offset of the first unit for nodes, records and values |
//! | 112 | 8 | XXH3-64 of the 112 bytes before |
//! | 120 | 72 | zero, unless the store has grown (`growth`) |
//!
//! All numbers are little-endian. Only an upgrade changes the first 120 bytes: first the checksum, then the version. Each is one word, which
//! is never torn. So the checksum tells the format, and the version may lag behind it after a crash.

use crate::media::address::Addr;
use crate::media::bitmap::map_bytes;
use crate::media::bytes::{set_word, word};
pub(crate) use crate::media::run::{BLOB_UNIT, UNIT};
use crate::types::{Format, PoolConfig, TierBytes};
use daos_common::{Der, Result};
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

const MAGIC: u64 = u64::from_le_bytes(*b"DAOSVOS\x01");
const VERSION_AT: usize = 8;
const CHECKED_BYTES: usize = 112;
/// The part of the header that `growth` describes.
pub(super) const GROWTH: std::ops::Range<usize> = 120..192;
/// Bytes of the header.
pub(super) const HEADER_BYTES: usize = 4096;
/// The root record.
pub(crate) const ROOT: Addr = Addr::new(4096).unwrap();
/// The second root record, since format 9.
pub(crate) const ROOT_EXTENSION: Addr = Addr::new(4096 + 32).unwrap();
/// A flag in the third word of the second root record: no record awaits its migration.
pub(crate) const MIGRATED: u64 = 1;
const LOG_OFF: u64 = 8192;
/// The smallest arena that makes sense; [`crate::VosPool::create`] asks for more.
const MIN_ARENA: u64 = 256 << 10;

/// The largest share of a tier: offsets and lengths leave room for a checksum  and two more bits.
pub(crate) const MAX_TIER: u64 = 1 << 46;

/// Where things are in the arena.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) format: Format,
    pub(crate) pool: Uuid,
    pub(crate) arena_bytes: u64,
    pub(crate) blob_bytes: u64,
    pub(crate) blob_threshold_bytes: u64,
    pub(crate) log_off: u64,
    pub(crate) log_bytes: u64,
    pub(crate) map_off: u64,
    pub(crate) map_units: u64,
    pub(crate) blob_map_off: u64,
    pub(crate) blob_units: u64,
    pub(crate) data_off: u64,
    /// The sizes with which the store was made.
    pub(super) created: TierBytes,
}

fn up(value: u64, to: u64) -> Option<u64> {
    value.checked_next_multiple_of(to)
}

impl Layout {
    /// The layout of a new store.
    pub(super) fn plan(config: &PoolConfig, format: Format) -> Result<Layout> {
        let arena_bytes = config.arena_bytes / 4096 * 4096;
        if arena_bytes < MIN_ARENA {
            return Err(Der::NOSPACE.err(format!("an arena of {arena_bytes} bytes is too small")));
        }
        if arena_bytes.max(config.blob_bytes) > MAX_TIER {
            return Err(Der::INVAL.err("a target's share of a tier is at most 64 TiB: use more targets"));
        }
        let layout = Layout::from_sizes(config.pool, arena_bytes, config.blob_bytes, config.blob_threshold_bytes);
        layout.map(|layout| Layout { format, ..layout }).ok_or_else(|| {
            Der::NOSPACE.err(format!(
                "an arena of {arena_bytes} bytes has no room for the space map of a data tier of {} bytes; \
                 give the pool more of the first tier",
                config.blob_bytes
            ))
        })
    }

    fn from_sizes(pool: Uuid, arena_bytes: u64, blob_bytes: u64, blob_threshold_bytes: u64) -> Option<Layout> {
        let log_bytes = (arena_bytes / 16).clamp(16 << 10, 1 << 20) / 4096 * 4096;
        let map_units = arena_bytes / UNIT;
        let map_off = LOG_OFF + log_bytes;
        let blob_units = blob_bytes / BLOB_UNIT;
        let blob_map_off = map_off.checked_add(map_bytes(map_units))?;
        let data_off = up(blob_map_off.checked_add(map_bytes(blob_units))?, 4096)?;
        if data_off > arena_bytes / 4 * 3 {
            return None;
        }
        Some(Layout {
            format: Format::NEWEST,
            created: TierBytes { arena: arena_bytes, blob: blob_units * BLOB_UNIT },
            pool,
            arena_bytes,
            blob_bytes: blob_units * BLOB_UNIT,
            blob_threshold_bytes,
            log_off: LOG_OFF,
            log_bytes,
            map_off,
            map_units,
            blob_map_off,
            blob_units,
            data_off,
        })
    }

    /// Offset of the root block.
    pub(crate) fn root_off(&self) -> u64 {
        ROOT.get()
    }

    /// The words that turn the header into one of the newest format, in the order in which they have to become durable.
    pub(crate) fn upgraded_words(&self) -> [(Addr, [u8; 8]); 2] {
        let first = Layout::from_sizes(self.pool, self.created.arena, self.created.blob, self.blob_threshold_bytes);
        let header = first.expect("the store was made with these sizes").encode();
        [CHECKED_BYTES, VERSION_AT]
            .map(|at| (Addr::new(at as u64).expect("the magic is first"), word(&header, at).to_le_bytes()))
    }

    /// Whether a change of the header is one of [`Layout::upgraded_words`].
    pub(super) fn is_upgrade(off: u64, bytes: &[u8]) -> bool {
        bytes.len() == 8 && [CHECKED_BYTES as u64, VERSION_AT as u64].contains(&off)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut header = vec![0; HEADER_BYTES];
        set_word(&mut header, 0, MAGIC);
        set_word(&mut header, VERSION_AT, self.format as u64);
        header[16..32].copy_from_slice(self.pool.as_bytes());
        let words = [
            self.arena_bytes,
            self.blob_bytes,
            self.blob_threshold_bytes,
            self.log_off,
            self.log_bytes,
            self.map_off,
            self.map_units,
            self.blob_map_off,
            self.blob_units,
            self.data_off,
        ];
        for (index, value) in words.into_iter().enumerate() {
            set_word(&mut header, 32 + 8 * index, value);
        }
        let sum = xxh3_64(&header[..CHECKED_BYTES]);
        set_word(&mut header, CHECKED_BYTES, sum);
        header
    }

    /// Reads the layout with which a store was made.
    pub(super) fn decode_first(header: &[u8]) -> Result<Layout> {
        if header.len() < HEADER_BYTES || word(header, 0) != MAGIC {
            return Err(Der::DF_INVAL.err("not a store (no magic at its start); is the path right?"));
        }
        let mut upgraded = header.to_vec();
        set_word(&mut upgraded, VERSION_AT, Format::V9 as u64);
        let is_upgrading = word(header, VERSION_AT) == Format::V8 as u64
            && word(header, CHECKED_BYTES) == xxh3_64(&upgraded[..CHECKED_BYTES]);
        let header = if is_upgrading { &upgraded } else { header };
        if !cfg!(fuzzing) && word(header, CHECKED_BYTES) != xxh3_64(&header[..CHECKED_BYTES]) {
            return Err(Der::DF_INVAL.err("the header is damaged (checksum); restore the target from its replicas"));
        }
        let found = word(header, VERSION_AT);
        let Some(format) = [Format::V8, Format::V9].into_iter().find(|format| *format as u64 == found) else {
            return Err(Der::DF_INCOMPT.err(format!(
"the store has format {found}, this engine reads 8 and 9: only the version that made it can, and copy its data"
)));
        };
        let pool = Uuid::from_slice(&header[16..32]).unwrap_or_default();
        let arena_bytes = word(header, 32);
        let mut header = header[..HEADER_BYTES].to_vec();
        header[GROWTH].fill(0);
        let header = &header;
        let layout = Layout::from_sizes(pool, arena_bytes, word(header, 40), word(header, 48));
        match layout.map(|layout| Layout { format, ..layout }) {
            Some(layout) if layout.encode()[..HEADER_BYTES] == header[..HEADER_BYTES] => Ok(layout),
            _ => Err(Der::DF_INVAL.err("the header contradicts itself; restore the target from its replicas")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a store that the first version made, with format 1, is refused as such, not as a damaged one.
    #[test]
    fn first_format_is_refused_by_name() {
        let made_on_2026_11_24 = include_bytes!("testdata/format-1");
        let error = Layout::decode(made_on_2026_11_24).map(|_| ()).unwrap_err();
        assert!(error.code() == Der::DF_INCOMPT && error.message().contains("format 1,"), "{error}");
    }

    /// Aim: this version of the format has fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("vos", Format::NEWEST as u64).check();
    }
}
