//! Plain types of the API: how to make a store, its space, and where bytes are.

use daos_common::UnitOid;
use std::path::PathBuf;
use uuid::Uuid;

/// The smallest arena in bytes.
pub const MIN_ARENA_BYTES: u64 = 16 << 20;

/// The format of a store. It changes only by [`crate::VosPool::upgrade`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Format {
    /// That of the first two releases.
    V8 = 8,
    /// Adds packed records, stored times and aggregation progress, scattered allocations, and record sizes by extent.
    V9 = 9,
}

impl Format {
    /// The format of new stores.
    pub const NEWEST: Format = Format::V9;
}

/// What survives what.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// A commit survives the end of the process (class `ram`): stores go to a shared mapping, nothing is flushed.
    Process,
    /// A commit survives power loss (class `dcpm`): every commit is flushed through libpmem.
    Power,
    /// Nothing survives: changes, the replay of the log included, are seen here and never reach the file. For
    /// looking at a store.
    Scratch,
}

/// When a file takes its space from the file system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Provisioning {
    /// All of it at once, so that nothing else can use it up.
    Thick,
    /// As it fills. Writes fail with `NOSPACE` when the file system is full.
    Thin,
}

/// How to make one target's store.
#[derive(Clone, Debug)]
pub struct PoolConfig {
    /// The arena's file; must not exist.
    pub path: PathBuf,
    /// The pool.
    pub pool: Uuid,
    /// Size of the arena in bytes; at least 16 MiB.
    pub arena_bytes: u64,
    /// Size of the target's share of the data tier in bytes; 0 for none. The store allocates in units of 4 KiB
    /// from 0 to this; the caller maps them to a device.
    pub blob_bytes: u64,
    /// Values of at least this many bytes go to the data tier, if there is one (`data_thresh`); in format 8 only larger ones.
    pub blob_threshold_bytes: u64,
    /// What a commit survives.
    pub durability: Durability,
}

/// Space in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Space {
    /// Arena, all and free: what can be written, keys and trees included. What updates under way and prepared transactions
    /// have reserved is not free, nor is what is kept for removing data from a full store.
    pub arena_total: u64,
    /// See `arena_total`.
    pub arena_free: u64,
    /// Data tier, all and free.
    pub blob_total: u64,
    /// See `blob_total`.
    pub blob_free: u64,
}

/// An amount of each tier.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TierBytes {
    /// Of the arena.
    pub arena: u64,
    /// Of the data tier.
    pub blob: u64,
}

impl TierBytes {
    /// The difference, but not below zero.
    #[must_use]
    pub fn minus(self, other: TierBytes) -> TierBytes {
        TierBytes { arena: self.arena.saturating_sub(other.arena), blob: self.blob.saturating_sub(other.blob) }
    }

    /// Whether it is nothing on both tiers.
    pub fn is_zero(self) -> bool {
        self == TierBytes::default()
    }
}

/// What a container has in a store, with the versions that snapshots keep or aggregation has yet to drop.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Of values and extents; and of dkeys and akeys, each with [`crate::KEY_OVERHEAD_BYTES`].
    pub bytes: u64,
    /// Object shards that are the first of their redundancy group.
    pub objects: u64,
    /// Dkeys of those among them that have the type of directories.
    pub entries: u64,
}

/// An akey of a container.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AkeyPath {
    /// The object shard.
    pub oid: UnitOid,
    /// The dkey.
    pub dkey: Vec<u8>,
    /// The akey.
    pub akey: Vec<u8>,
}

/// Where a run of bytes is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    /// In the arena: [`crate::VosPool::bytes`], [`crate::Update::bytes_mut`].
    Arena {
        /// Offset from the arena's start.
        offset: u64,
        /// Bytes.
        len: u64,
    },
    /// On the data tier. `offset` of a reservation is a multiple of 4096 and the space behind it is rounded up to 4096, so a
    /// writer may pad; a fetched piece may start anywhere in it.
    Blob {
        /// Offset in the target's share, unless it is [scattered](crate::VosPool::fragments).
        offset: u64,
        /// Bytes.
        len: u64,
    },
    /// Nowhere: reads as zeros (fetch only).
    Hole {
        /// Bytes.
        len: u64,
    },
}

/// A contiguous part of scattered space.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BlobFragment {
    /// Bytes in front of it in the range that was asked for.
    pub skip: u64,
    /// Offset in the target's share of the data tier.
    pub offset: u64,
    /// Bytes.
    pub len: u64,
}

impl Place {
    /// Its bytes.
    pub fn len(&self) -> u64 {
        let (Place::Arena { len, .. } | Place::Blob { len, .. } | Place::Hole { len }) = self;
        *len
    }

    /// Whether it has no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// `len` bytes of it behind the first `skip`.
    pub fn part(self, skip: u64, len: u64) -> Place {
        match self {
            Place::Arena { offset, .. } => Place::Arena { offset: offset.saturating_add(skip), len },
            Place::Blob { offset, .. } => Place::Blob { offset: offset.saturating_add(skip), len },
            Place::Hole { .. } => Place::Hole { len },
        }
    }
}

/// What aggregation does with a shard of a removed file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retention {
    /// The same as with any object.
    None,
    /// Passes skip it. Its state just before the removal is whole.
    Kept,
    /// Passes have skipped it, so it needs [one of its own](crate::Aggregation::of_released).
    Released,
}

/// What aggregation has done in a store since it was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AggregationCounts {
    /// Objects, dkeys and akeys that it has worked through.
    pub scanned: [u64; 3],
    /// Objects and dkeys in which there was nothing to do.
    pub skipped: [u64; 2],
    /// Passes that a prepared transaction has cut short.
    pub uncommitted: u64,
}
