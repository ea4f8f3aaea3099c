//! State of an open device that its handles, its blobs and their requests in flight share.

use crate::format::Superblock;
use crate::health::{Class, Health};
use crate::medium::Medium;
use crate::table::{BlobId, Run, Table, mark};
use daos_common::{Der, Result};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, Weak};

/// Why a write is refused.
pub(crate) const FAULTY: &str = "it is marked faulty and takes no more writes; `dmg storage replace nvme` ends that";

/// What blobs keep alive.
pub(crate) struct Shared {
    pub(crate) medium: Medium,
    pub(crate) path: PathBuf,
    /// When it was opened. [`Shared::current`] has its size now.
    pub(crate) superblock: Superblock,
    current: Mutex<Superblock>,
    pub(crate) written: Written,
    pub(crate) health: Health,
    /// Parts of it are memory: a flush of the whole would write that too.
    pub(crate) is_mapped: AtomicBool,
    /// Completed writes that need a flush, and how many of them have had one.
    pub(crate) written_behind: AtomicU64,
    pub(crate) flushed: AtomicU64,
    /// It is no file, and has not refused a discard.
    pub(crate) discards: AtomicBool,
    /// A durable write needs a flush behind it.
    pub(crate) ignores_fua: bool,
    /// The kernel sends that flush by itself.
    pub(crate) emulates_fua: bool,
    /// Never held over I/O.
    state: Mutex<State>,
    /// Held while the table is changed or free clusters are discarded; taken before `state`.
    changing: Mutex<()>,
}

/// The table in force, and what it does not say.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) table: Table,
    /// Clusters of deleted blobs that someone may still write to; not reused before they are let go.
    pub(crate) dying: Vec<Weak<Extents>>,
    /// Extents of the blobs that are open.
    pub(crate) open: Vec<(BlobId, Weak<Extents>)>,
}

/// Where a blob is. Kept by its handles and by every request in flight.
pub(crate) struct Extents {
    pub(crate) id: BlobId,
    pub(crate) runs: Vec<Run>,
    /// The blob was deleted: no new requests.
    pub(crate) deleted: AtomicBool,
}

impl Shared {
    pub(crate) fn new(medium: Medium, path: &Path, superblock: Superblock, table: Table) -> Shared {
        Shared {
            path: path.to_owned(),
            superblock,
            current: Mutex::new(superblock),
            written: Written::default(),
            health: Health::default(),
            is_mapped: AtomicBool::new(false),
            written_behind: AtomicU64::new(0),
            flushed: AtomicU64::new(0),
            discards: AtomicBool::new(medium.can_discard()),
            ignores_fua: medium.ignores_fua(),
            emulates_fua: medium.emulates_fua(),
            state: Mutex::new(State { table, ..State::default() }),
            changing: Mutex::default(),
            medium,
        }
    }

    /// The superblock as it is stored. It changes under [`Shared::changing`].
    pub(crate) fn current(&self) -> Superblock {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_current(&self, superblock: Superblock) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = superblock;
    }

    pub(crate) fn changing(&self) -> MutexGuard<'_, ()> {
        self.changing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs blocking I/O under the watchdog, unless the device is offline.
    pub(crate) fn watched<T>(&self, class: Class, io: impl FnOnce(&Medium) -> Result<T>) -> Result<T> {
        self.health.begin(class).map_err(|offline| Der::IO.err(offline.to_string()))?;
        let outcome = io(&self.medium);
        self.health.end(class);
        outcome
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        // The state is changed only by assignments that cannot panic halfway.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // A ring that is being torn down may hold the file a little longer than we do.
        if let Err(error) = self.medium.unlock() {
            tracing::warn!("{}: unlocking failed: {error}", self.path.display());
        }
    }
}

impl State {
    pub(crate) fn used(&mut self, clusters: u64) -> Vec<bool> {
        let mut used = self.table.used(clusters);
        self.dying.retain(|extents| extents.strong_count() > 0);
        for extents in self.dying.iter().filter_map(Weak::upgrade) {
            extents.runs.iter().for_each(|run| mark(&mut used, run));
        }
        used
    }
}

/// The parts of a device that were written while blobs are copied from it.
#[derive(Default)]
pub(crate) struct Written {
    /// 0 while nothing is copied.
    pub(crate) chunk_bytes: AtomicU64,
    /// Counted from the first cluster.
    chunks: Mutex<BTreeSet<u64>>,
}

impl Written {
    /// Notes a write when it has completed, so that a copy made after [`Written::take`] has it.
    pub(crate) fn note(&self, offset: u64, len: u32) {
        if let chunk @ 1.. = self.chunk_bytes.load(Ordering::SeqCst) {
            self.chunks
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .extend(offset / chunk..(offset + u64::from(len)).div_ceil(chunk));
        }
    }

    pub(crate) fn take(&self) -> BTreeSet<u64> {
        std::mem::take(&mut self.chunks.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
