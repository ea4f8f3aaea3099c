//! A device: formatting, opening, making and deleting blobs.

use crate::blob::Blob;
use crate::format::{BLOBS_MAX, Superblock};
use crate::health::{Errors, Health};
use crate::medium::Medium;
use crate::memory::Pool;
use crate::ring::Ring;
use crate::table::{Run, Table, allocate, clusters_of, mark};
use crate::{BLOCK, Buffer, Smart, discard, ioctl};
use daos_common::{Der, Error, Result};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use uuid::Uuid;

/// How much of a device is looked at before it is taken as blank.
const BLANK_CHECK_BYTES: usize = 1 << 20;
/// Why a write is refused.
pub(crate) const FAULTY: &str = "it is marked faulty and takes no more writes; `dmg storage replace nvme` ends that";

/// What a blob is for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(u8)]
pub enum Kind {
    /// Large values.
    Data = 0,
    /// The WAL of a store's metadata.
    Log = 1,
    /// The checkpoint of a store's metadata.
    Image = 2,
    /// Memory of a store's metadata that isn't needed just now. Nothing in it counts after the process.
    Memory = 3,
}

/// Identity of a blob: pool, target and what it is for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BlobId {
    /// The pool.
    pub pool: Uuid,
    /// The target, below 2^24.
    pub target: u32,
    /// What it is for.
    pub kind: Kind,
}

/// A formatted device: superblock, table of blobs, clusters. `Send + Sync`; shared by the engine's threads.
///
/// An open device is locked (`flock`) against other engines until it and all blobs opened from it are dropped.
pub struct Device {
    shared: Arc<Shared>,
}

/// A device's file, and places (offset, bytes) in it.
pub type Places = (File, Vec<(u64, u64)>);

/// What blobs keep alive.
pub(crate) struct Shared {
    pub(crate) medium: Medium,
    pub(crate) path: PathBuf,
    pub(crate) superblock: Superblock,
    pub(crate) health: Health,
    /// Parts of it are memory: a flush of the whole would write that too.
    pub(crate) is_mapped: AtomicBool,
    /// Completed writes that need a flush, and how many of them have had one.
    pub(crate) written_behind: AtomicU64,
    pub(crate) flushed: AtomicU64,
    /// It is a block device, and has not refused a discard.
    pub(crate) discards: AtomicBool,
    /// A durable write needs a flush behind it.
    pub(crate) ignores_fua: bool,
    state: Mutex<State>,
}

/// The table in force, and what it does not say.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) table: Table,
    /// Clusters of deleted blobs that someone may still write to; not reused before they are let go.
    dying: Vec<Weak<Extents>>,
    /// Extents of the blobs that are open.
    open: Vec<(BlobId, Weak<Extents>)>,
}

/// Where a blob is. Kept by its handles and by every request in flight.
pub(crate) struct Extents {
    pub(crate) id: BlobId,
    pub(crate) runs: Vec<Run>,
    /// The blob was deleted: no new requests.
    pub(crate) deleted: AtomicBool,
}

impl Shared {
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

impl Device {
    /// The UUID in its superblock.
    pub fn uuid(&self) -> Uuid {
        self.shared.superblock.uuid
    }

    /// What went wrong since it was opened.
    pub fn errors(&self) -> Errors {
        self.shared.health.errors()
    }

    /// The SMART values of its controller. It blocks for a moment.
    ///
    /// # Errors
    /// `NO_PERM`: the process lacks `CAP_SYS_ADMIN`; `NOTSUPPORTED`, `IO`: it is no NVMe device of the kernel.
    pub fn smart(&self) -> Result<Smart> {
        let file = self.shared.medium.file().ok_or_else(|| Der::NOTSUPPORTED.err("SPDK drives the device"))?;
        Ok(Smart::parse(&ioctl::smart_log(file)?))
    }

    /// Whether it is marked faulty: it takes no more writes then, and what is on it is still read.
    pub fn is_faulty(&self) -> bool {
        self.shared.health.is_faulty()
    }

    /// Whether its completions don't wake anybody: who waits for them has to poll the ring.
    pub fn must_be_polled(&self) -> bool {
        self.shared.medium.file().is_none()
    }

    /// Marks it faulty, or fit again, until it is closed.
    pub fn set_faulty(&self, faulty: bool) {
        self.shared.health.set_faulty(faulty);
    }

    /// Formats a file (made with `bytes`) or block device (`bytes` 0: its size). Refuses one that is formatted, or
    /// holds other data in front, unless `force`. All space is allocated. Blobs that were there are gone.
    ///
    /// # Errors
    /// `EXIST`: formatted or holding data. `NOSPACE`: the file system is full, or the device too small. `BUSY`: an
    /// engine has it open. `IO`.
    pub fn format(path: &Path, bytes: u64, force: bool) -> Result<()> {
        let place = |error: Error| error.at(format!("formatting {}", path.display()));
        let medium = Medium::open(path, true).map_err(place)?;
        medium.lock().map_err(place)?;
        let result = format_medium(&medium, bytes, force).map_err(place);
        let unlocked = medium.unlock().map_err(place);
        result.and(unlocked)
    }

    /// Whether the beginning of a device holds nothing but zeros.
    ///
    /// # Errors
    /// `NONEXIST`; `NO_PERM`; `IO`.
    pub fn is_blank(path: &Path) -> Result<bool> {
        let mut start = aligned(BLANK_CHECK_BYTES);
        let medium = Medium::open(path, false)?;
        let got = medium.read(&mut start, 0)?;
        Ok(start[..got].iter().all(|byte| *byte == 0))
    }

    /// Opens a formatted device.
    ///
    /// # Errors
    /// `NONEXIST`; `DF_INVAL`: not formatted, truncated or damaged; `DF_INCOMPT`; `BUSY`: another engine has it
    /// open; `IO`.
    pub fn open(path: &Path) -> Result<Device> {
        let place = |error: Error| error.at(format!("data device {}", path.display()));
        let medium = Medium::open(path, false).map_err(place)?;
        medium.lock().map_err(place)?;
        let superblock = read_superblock(&medium).map_err(place)?;
        let actual = medium.bytes().map_err(place)?;
        if actual < superblock.device_bytes {
            let wanted = superblock.device_bytes;
            let text = format!("truncated: it has {actual} of {wanted} bytes; restore it or format it anew");
            return Err(place(Error::new(Der::DF_INVAL, text)));
        }
        // What an earlier process wrote without a flush is about to be read, and relied on.
        medium.sync().map_err(place)?;
        let table = read_tables(&medium, &superblock).map_err(place)?;
        let state = Mutex::new(State { table, ..State::default() });
        let (discards, all) = (AtomicBool::new(medium.is_block_device()), 0..superblock.clusters);
        let (path, health, is_mapped) = (path.to_owned(), Health::default(), AtomicBool::new(false));
        let ignores_fua = medium.ignores_fua();
        let (written_behind, flushed) = (AtomicU64::new(0), AtomicU64::new(0));
        let shared = Arc::new(Shared {
            ignores_fua,
            medium,
            path,
            superblock,
            health,
            is_mapped,
            written_behind,
            flushed,
            discards,
            state,
        });
        discard::free_clusters(&shared, vec![all]);
        Ok(Device { shared })
    }

    /// Makes a blob of `bytes` (rounded up to clusters), durably. A blob of that id and size that exists is no
    /// error. Its content is unspecified until written.
    ///
    /// # Errors
    /// `NOSPACE`; `EXIST`: with another size; `NVME_IO`: the device is marked faulty; `IO`.
    pub fn create_blob(&self, id: BlobId, bytes: u64) -> Result<()> {
        if self.is_faulty() {
            return Err(self.error(Der::NVME_IO, FAULTY.to_owned()));
        }
        let superblock = &self.shared.superblock;
        let wanted = bytes.div_ceil(superblock.cluster_bytes).max(1);
        let mut state = self.shared.state();
        if let Some(runs) = state.table.blobs.get(&id) {
            let has = clusters_of(runs);
            if has == wanted {
                return Ok(());
            }
            let text = format!("{id} exists with {} bytes, not {bytes}", has * superblock.cluster_bytes);
            return Err(self.error(Der::EXIST, text));
        }
        let used = state.used(superblock.clusters);
        let runs = allocate(&used, wanted).filter(|_| (state.table.blobs.len() as u64) < BLOBS_MAX);
        let Some(runs) = runs else {
            let free = used.iter().filter(|used| !**used).count() as u64 * superblock.cluster_bytes;
            return Err(self.error(Der::NOSPACE, format!("{id} of {bytes} bytes does not fit: {free} bytes are free")));
        };
        let mut table = state.table.clone();
        table.blobs.insert(id, runs);
        self.commit(&mut state, table)
    }

    /// Deletes a blob, durably; absent is no error. Handles to it refuse further requests; its clusters are reused
    /// when the last request in flight is done.
    ///
    /// # Errors
    /// `IO`.
    pub fn delete_blob(&self, id: BlobId) -> Result<()> {
        let mut state = self.shared.state();
        let mut table = state.table.clone();
        let Some(runs) = table.blobs.remove(&id) else { return Ok(()) };
        self.commit(&mut state, table)?;
        let clusters = |run: &Run| u64::from(run.first)..u64::from(run.first) + u64::from(run.count);
        discard::free_clusters(&self.shared, runs.iter().map(clusters).collect());
        let open = std::mem::take(&mut state.open);
        for (other, extents) in open {
            match extents.upgrade() {
                Some(strong) if other == id => {
                    strong.deleted.store(true, Ordering::Release);
                    state.dying.push(extents);
                }
                Some(_) => state.open.push((other, extents)),
                None => {}
            }
        }
        Ok(())
    }

    /// The blobs and their sizes in bytes.
    pub fn blobs(&self) -> Vec<(BlobId, u64)> {
        let cluster = self.shared.superblock.cluster_bytes;
        self.shared.state().table.sizes().map(|(id, clusters)| (id, clusters * cluster)).collect()
    }

    /// All and free bytes.
    pub fn space(&self) -> (u64, u64) {
        let Superblock { cluster_bytes, clusters, .. } = self.shared.superblock;
        let free = self.shared.state().used(clusters).iter().filter(|used| !**used).count() as u64;
        (clusters * cluster_bytes, free * cluster_bytes)
    }

    /// Bytes of a cluster: sizes of blobs are multiples of it.
    pub fn cluster_bytes(&self) -> u64 {
        self.shared.superblock.cluster_bytes
    }

    /// The places (offset, bytes) of a blob on the device, to be mapped as memory; `None` if there is no such blob.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: a disk of SPDK can't be mapped; `IO`.
    pub fn places(&self, id: BlobId) -> Result<Option<Places>> {
        let Superblock { data_offset, cluster_bytes, .. } = self.shared.superblock;
        let state = self.shared.state();
        let Some(runs) = state.table.blobs.get(&id) else { return Ok(None) };
        self.shared.is_mapped.store(true, Ordering::Relaxed);
        let place =
            |run: &Run| (data_offset + u64::from(run.first) * cluster_bytes, u64::from(run.count) * cluster_bytes);
        let no_file =
            || self.error(Der::NOTSUPPORTED, "only files and block devices of the kernel can be memory".to_owned());
        let file = self.shared.medium.file().ok_or_else(no_file)?.try_clone()?;
        Ok(Some((file, runs.iter().map(place).collect())))
    }

    /// Opens a blob on this thread.
    ///
    /// # Errors
    /// `NONEXIST`.
    pub fn blob(&self, id: BlobId, ring: &Ring) -> Result<Blob> {
        let mut state = self.shared.state();
        state.open.retain(|(_, extents)| extents.strong_count() > 0);
        let known = state.open.iter().find(|(other, _)| *other == id).and_then(|(_, extents)| extents.upgrade());
        let extents = match known {
            Some(extents) => extents,
            None => {
                let none = || self.error(Der::NONEXIST, format!("{id} does not exist"));
                let runs = state.table.blobs.get(&id).ok_or_else(none)?.clone();
                let extents = Arc::new(Extents { id, runs, deleted: false.into() });
                state.open.push((id, Arc::downgrade(&extents)));
                extents
            }
        };
        drop(state);
        Ok(Blob::new(Arc::clone(&self.shared), extents, ring))
    }

    /// Stores a new table in the copy not in force, then puts it in force.
    fn commit(&self, state: &mut State, mut table: Table) -> Result<()> {
        table.sequence = state.table.sequence + 1;
        let Shared { medium, superblock, .. } = &*self.shared;
        write_table(medium, superblock, &table).map_err(|error| error.at(format!("data device {}", self.name())))?;
        state.table = table;
        Ok(())
    }

    fn name(&self) -> String {
        self.shared.path.display().to_string()
    }

    fn error(&self, code: Der, text: String) -> Error {
        Error::new(code, text).at(format!("data device {}", self.name()))
    }
}

impl State {
    fn used(&mut self, clusters: u64) -> Vec<bool> {
        let mut used = self.table.used(clusters);
        self.dying.retain(|extents| extents.strong_count() > 0);
        for extents in self.dying.iter().filter_map(Weak::upgrade) {
            extents.runs.iter().for_each(|run| mark(&mut used, run));
        }
        used
    }
}

impl std::fmt::Display for BlobId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let what = match self.kind {
            Kind::Data => "blob",
            Kind::Log => "log",
            Kind::Image => "metadata",
            Kind::Memory => "memory",
        };
        write!(f, "{what} of pool {} target {}", self.pool, self.target)
    }
}

impl std::fmt::Debug for Device {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Device({})", self.name())
    }
}

fn format_medium(medium: &Medium, bytes: u64, force: bool) -> Result<()> {
    let existing = medium.bytes()?;
    if !force {
        refuse_data(medium, existing)?;
    }
    let whole = if bytes == 0 { existing } else { bytes };
    let superblock = Superblock::plan(whole / BLOCK * BLOCK)?;
    medium.set_bytes(superblock.device_bytes)?;
    // The superblock goes last: before it is there, the device is not formatted.
    let blank = aligned(BLOCK as usize);
    medium.write(&blank, 0)?;
    medium.write(&blank, BLOCK)?;
    medium.write(&blank, superblock.table_offset(1))?;
    write_table(medium, &superblock, &Table::default())?;
    let mut block = aligned(BLOCK as usize);
    superblock.encode(&mut block);
    medium.write(&block, BLOCK)?;
    medium.sync()?;
    medium.write(&block, 0)?;
    medium.sync()
}

fn refuse_data(medium: &Medium, existing: u64) -> Result<()> {
    let mut front = aligned((64 << 10).min((existing / BLOCK * BLOCK) as usize).max(BLOCK as usize));
    let got = medium.read(&mut front, 0)?;
    let front = &front[..got];
    let what = match () {
        () if Superblock::is_ours(front) => "it is formatted already",
        () if front.iter().any(|byte| *byte != 0) => "it holds data of something else",
        () => return Ok(()),
    };
    Err(Error::new(Der::EXIST, format!("{what}; formatting with force destroys its content")))
}

/// The first superblock, or the second where the first is damaged.
fn read_superblock(medium: &Medium) -> Result<Superblock> {
    let mut blocks = aligned(2 * BLOCK as usize);
    let got = medium.read(&mut blocks, 0)?;
    let (first, second) = blocks[..got].split_at(got.min(BLOCK as usize));
    match Superblock::decode(first) {
        Err(error) if error.code() == Der::DF_INVAL => Superblock::decode(second).map_err(|_| error),
        other => other,
    }
}

/// The newer of the valid table copies.
fn read_tables(medium: &Medium, superblock: &Superblock) -> Result<Table> {
    let copies = [0, 1].map(|copy| {
        let mut bytes = aligned(superblock.table_bytes as usize);
        let got = medium.read(&mut bytes, superblock.table_offset(copy))?;
        Table::decode(&bytes[..got], superblock)
    });
    match copies {
        [Ok(a), Ok(b)] => Ok(if a.sequence > b.sequence { a } else { b }),
        [Ok(table), Err(_)] | [Err(_), Ok(table)] => Ok(table),
        [Err(error), Err(_)] => Err(error.at("both copies of the blob table are unusable")),
    }
}

/// Writes a table to the copy its sequence number names, durably.
fn write_table(medium: &Medium, superblock: &Superblock, table: &Table) -> Result<()> {
    let encoded = table.encode(superblock.uuid);
    if encoded.len() as u64 > superblock.table_bytes {
        return Err(Error::new(Der::NOSPACE, format!("blob table of {} bytes is full", superblock.table_bytes)));
    }
    let mut block = aligned(encoded.len());
    block[..encoded.len()].copy_from_slice(&encoded);
    medium.write(&block, superblock.table_offset((table.sequence % 2) as usize))?;
    medium.sync()
}

/// Zeroed aligned memory, at least `bytes`, a multiple of a block.
pub(crate) fn aligned(bytes: usize) -> Buffer {
    // A pool of its own, so the memory is fresh.
    Rc::new(Pool::default()).buffer(bytes.next_multiple_of(BLOCK as usize))
}
