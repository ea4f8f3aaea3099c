//! Write-ahead log (WAL) of MD-on-SSD: the arena is volatile, commits go to the WAL, and changed pages to a checkpoint.
//!
//! The caller keeps both (`daos-wal`); VOS does no device I/O. A commit is visible at once and appends its record; it is durable when
//! [`Wal::durable`] has reached its number. Until then it must not be exposed, neither by the answer to the change nor by a read.
//!
//! # Record
//! A sequence of entries: offset in the arena (8), length (8), the bytes padded to 8. It holds all that a commit has changed, new nodes and
//! values too, so replay is idempotent: applying records in order ends in the state after the last one, whatever newer bytes were there.
//!
//! # Space of the data tier
//! Space that a commit frees there is reused only after its record is durable, since a crash before would bring back references to it.
//! The arena needs no such rule, because replay restores what was overwritten.

use super::arena::map::Allocation;
use daos_common::{Result, UnitOid};
use std::fs::File;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Bytes of a page of the arena.
pub const PAGE_BYTES: u64 = 4096;

/// Where the changes of a store go.
pub trait Wal {
    /// Takes the changes of a commit, in two parts, as the next record.
    ///
    /// # Errors
    /// `AGAIN`: there is no room for it now; `IO`: the WAL has failed. Nothing was taken, and the commit does not happen.
    fn append(&self, changes: [&[u8]; 2]) -> Result<()>;

    /// How many records it has taken.
    fn appended(&self) -> u64;

    /// How many of them are durable, with all before them.
    fn durable(&self) -> u64;
}

/// Where the memory of an arena comes from whose changes go to a WAL. Nothing in it counts after the process.
#[derive(Debug)]
pub enum Memory {
    /// A new file, which loses its name at once; one that is there is replaced. On tmpfs all of it is in memory.
    File(PathBuf),
    /// The same, but sparse: it takes its blocks as it fills.
    ThinFile(PathBuf),
    /// Places (offset, bytes; whole pages) of a file or block device that nothing else uses. What is seldom used leaves memory
    /// for there: an arena can be larger than memory. Who needs a page that isn't in memory waits for the device, and the thread
    /// with him; if the device can't give it back, the process is ended (SIGBUS).
    Device(File, Vec<(u64, u64)>),
    /// One of these after [`Memory::allocate`].
    Allocated(Allocation),
}

impl From<&Path> for Memory {
    fn from(path: &Path) -> Memory {
        Memory::File(path.to_owned())
    }
}

/// A number for a dkey, or for an object; different ones seldom have the same.
pub(crate) fn key_of(oid: UnitOid, dkey: Option<&[u8]>) -> u64 {
    let object = oid.oid.lo ^ oid.oid.hi.rotate_left(32) ^ u64::from(oid.shard).rotate_left(16);
    xxh3_64_with_seed(dkey.unwrap_or_default(), object.wrapping_add(u64::from(dkey.is_some())))
}

/// The last record that touched each key, so that a read waits only for what it saw. Keys share places: one that is
/// waited for in vain costs time, nothing else.
#[derive(Default)]
pub(crate) struct Unsettled {
    keys: Vec<u64>,
    pub(crate) all: u64,
}

impl Unsettled {
    const PLACES: usize = 4096;

    pub(crate) fn note(&mut self, touched: &Touched, record: u64) {
        if touched.keys.is_empty() && !touched.nothing {
            self.all = record;
        }
        self.keys.resize(Unsettled::PLACES, 0);
        for key in &touched.keys {
            self.keys[*key as usize % Unsettled::PLACES] = record;
        }
    }

    pub(crate) fn of(&self, key: u64) -> u64 {
        self.keys.get(key as usize % Unsettled::PLACES).copied().unwrap_or(0)
    }
}

/// Which reads can tell whether a transaction happened: those of `keys` ([`key_of`]), perhaps all if there are none.
#[derive(Default)]
pub(crate) struct Touched {
    pub(crate) keys: Vec<u64>,
    pub(crate) nothing: bool,
}
