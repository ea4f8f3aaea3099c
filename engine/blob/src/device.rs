//! A device: formatting, opening, making and deleting blobs.

use crate::blob::Blob;
use crate::format::{BLOBS_MAX, Superblock};
use crate::header::{self, read_superblock, read_tables};
use crate::health::{Class, Errors, RETRIES, RETRY_PAUSE};
use crate::label::Label;
use crate::medium::{Access, Medium};
use crate::memory::aligned;
use crate::ring::Ring;
use crate::shared::{Extents, FAULTY, Shared};
use crate::table::{BlobId, Run, Table, allocate, clusters_of};
use crate::{BLOCK, Identity, Smart, discard};
use daos_common::{Der, Error, Result};
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// A formatted device: superblock, table of blobs, clusters. `Send + Sync`; shared by the engine's threads.
///
/// An open device is locked (`flock`) against other engines until it and all blobs opened from it are dropped.
/// Methods that say so block on the device; no other waits for them.
#[derive(Clone)]
pub struct Device {
    pub(crate) shared: Arc<Shared>,
}

/// A device's file, and places (offset, bytes) in it.
pub type Places = (File, Vec<(u64, u64)>);

impl Device {
    /// The UUID in its superblock.
    pub fn uuid(&self) -> Uuid {
        self.shared.superblock.uuid
    }

    /// What went wrong since it was opened.
    pub fn errors(&self) -> Errors {
        self.shared.health.errors()
    }

    /// Goes on counting from there.
    pub fn set_errors(&self, errors: Errors) {
        self.shared.health.set_errors(errors);
    }

    /// Why it is offline, if it is.
    pub fn offline(&self) -> Option<&str> {
        self.shared.health.offline()
    }

    /// Fails all waiting and later requests. To use the device again, release it and open it anew.
    pub fn take_offline(&self, cause: String) {
        self.shared.health.take_offline(cause);
    }

    /// Takes it offline if it has answered no request of some kind for `timeout`. To be called once in each `period`.
    pub fn watch(&self, period: Duration, timeout: Duration) {
        self.shared.health.watch(period, timeout);
    }

    /// How long a request has lately taken, by [`Device::watch`] with this period and by [`Device::probe`]. A single pause doesn't count.
    pub fn latency(&self, period: Duration) -> Duration {
        self.shared.health.latency(period)
    }

    /// Unlocks it if it is offline and has answered all abandoned requests; whether it did.
    pub fn release(&self) -> bool {
        self.offline().is_some() && self.shared.health.is_quiet() && self.shared.medium.unlock().is_ok()
    }

    /// Whether a path leads to it now. It blocks.
    pub fn is_at(&self, path: &Path) -> bool {
        self.shared.medium.is_at(path).unwrap_or(self.shared.path == path)
    }

    /// Checks that it answers and still has its superblock. It blocks.
    ///
    /// # Errors
    /// `IO`; `DF_INVAL`: it was overwritten or truncated; `TIMEDOUT`: a stalled emulated disk.
    pub fn probe(&self) -> Result<()> {
        let began = Instant::now();
        let superblock = self.shared.watched(Class::Background, read_superblock)?;
        self.shared.health.note_probe(began.elapsed());
        match superblock.uuid == self.uuid() {
            true => Ok(()),
            false => Err(Der::DF_INVAL.err("it has the superblock of another device")),
        }
    }

    /// Reads its label. It blocks.
    ///
    /// # Errors
    /// `IO`; `DF_INCOMPT`.
    pub fn label(&self) -> Result<Option<Label>> {
        header::read_label(&self.shared.medium, self.uuid())
    }

    /// Takes it into use: checks that it stores what is written, gives it a label, repairs damaged copies of superblock and table,
    /// and begins to discard free clusters. Opening alone changes nothing on it. It blocks.
    ///
    /// # Errors
    /// `IO`.
    pub fn activate(&self, label: Option<&Label>) -> Result<()> {
        let _changing = self.shared.changing();
        let (medium, superblock) = (&self.shared.medium, &self.shared.current());
        let mut block = aligned(BLOCK as usize);
        block[..16].copy_from_slice(Uuid::new_v4().as_bytes());
        self.ensure(&block, header::PROBE)?;
        superblock.encode(&mut block);
        header::SUPERBLOCKS.into_iter().try_for_each(|offset| self.ensure(&block, offset))?;
        if let Some(label) = label {
            label.encode(superblock.uuid, &mut block);
            crate::label::OFFSETS.into_iter().try_for_each(|offset| self.ensure(&block, offset))?;
        }
        let table = self.shared.state().table.clone();
        let is_current = |copy| header::read_table(medium, superblock, copy).is_ok_and(|it| it.blobs == table.blobs);
        if !(is_current(0) && is_current(1)) {
            let table = self.store(table)?;
            self.shared.state().table = table;
        }
        let all = 0..superblock.clusters;
        discard::free_clusters(&self.shared, vec![all]);
        Ok(())
    }

    /// Takes into use what the device has gained since it was formatted, durably; whether there was anything. It blocks.
    ///
    /// # Errors
    /// `IO`.
    pub fn grow(&self) -> Result<bool> {
        let bytes = self.shared.medium.bytes()?;
        if self.shared.current().grown(bytes).is_none() || self.is_faulty() {
            return Ok(false);
        }
        let _changing = self.shared.changing();
        let Some(grown) = self.shared.current().grown(bytes) else { return Ok(false) };
        let mut block = aligned(BLOCK as usize);
        grown.encode(&mut block);
        // No table names a new cluster before both copies do.
        header::SUPERBLOCKS.into_iter().rev().try_for_each(|offset| self.ensure(&block, offset))?;
        self.shared.set_current(grown);
        Ok(true)
    }

    /// As [`Device::grow`], of a file that is first extended to `bytes`.
    ///
    /// # Errors
    /// `NOSPACE`: the file system is full; `IO`.
    pub fn grow_file(&self, bytes: u64) -> Result<bool> {
        let (medium, current) = (&self.shared.medium, self.shared.current());
        let Some(grown) = current.grown(bytes).filter(|_| !self.is_faulty()) else { return Ok(false) };
        medium
            .allocate(current.device_bytes..grown.device_bytes)
            .inspect_err(|_| _ = medium.allocate(current.device_bytes..current.device_bytes))?;
        medium.file().map_or(Ok(()), File::sync_all)?;
        self.grow()
    }

    /// The SMART values of its controller. It blocks.
    ///
    /// # Errors
    /// `NO_PERM`: the process lacks `CAP_SYS_ADMIN`; `NOTSUPPORTED`, `IO`: it is no NVMe device.
    pub fn smart(&self) -> Result<Smart> {
        Ok(Smart::parse(&self.shared.medium.smart_log()?))
    }

    /// What its controller is, if SPDK drives that.
    pub fn identity(&self) -> Option<Identity> {
        self.shared.medium.identity()
    }

    /// Whether it is marked faulty: it takes no more writes then, and what is on it is still read.
    pub fn is_faulty(&self) -> bool {
        self.shared.health.is_faulty()
    }

    /// Notes, until it is closed, that it is an older copy of itself: it lacks writes that were durable.
    pub fn mark_rolled_back(&self) {
        self.shared.health.is_rolled_back.store(true, std::sync::atomic::Ordering::Relaxed);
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
        Device::format_as(Uuid::new_v4(), path, bytes, force)
    }

    /// As [`Device::format`], with a given UUID.
    ///
    /// # Errors
    /// As [`Device::format`].
    pub fn format_as(uuid: Uuid, path: &Path, bytes: u64, force: bool) -> Result<()> {
        let place = |error: Error| error.at(format!("formatting {}", path.display()));
        let medium = Medium::open(path, if bytes > 0 { Access::Create } else { Access::Exclusive }).map_err(place)?;
        medium.lock().map_err(place)?;
        let result = header::format(&medium, uuid, bytes, force).map_err(place);
        let unlocked = medium.unlock().map_err(place);
        result.and(unlocked)
    }

    /// Opens a formatted device.
    ///
    /// # Errors
    /// `NONEXIST`; `DF_INVAL`: not formatted, truncated or damaged; `DF_INCOMPT`; `BUSY`: another engine has it
    /// open; `IO`.
    pub fn open(path: &Path) -> Result<Device> {
        let place = |error: Error| error.at(format!("data device {}", path.display()));
        let medium = Medium::open(path, Access::Exclusive).map_err(place)?;
        medium.lock().map_err(place)?;
        let superblock = read_superblock(&medium).map_err(place)?;
        // What an earlier process wrote without a flush is about to be read, and relied on.
        medium.sync().map_err(place)?;
        let table = read_tables(&medium, &superblock).map_err(place)?;
        Ok(Device { shared: Arc::new(Shared::new(medium, path, superblock, table)) })
    }

    /// Makes a blob of `bytes` (rounded up to clusters), durably. A blob of that id and size that exists is no
    /// error. Its content is unspecified until written. It blocks.
    ///
    /// # Errors
    /// `NOSPACE`; `EXIST`: with another size; `NVME_IO`: the device is marked faulty; `IO`.
    pub fn create_blob(&self, id: BlobId, bytes: u64) -> Result<()> {
        let wanted = bytes.max(1).div_ceil(self.cluster_bytes()).saturating_mul(self.cluster_bytes());
        match self.blob_bytes(id).filter(|has| *has != wanted) {
            Some(has) => Err(self.error(Der::EXIST, format!("{id} exists with {has} bytes, not {bytes}"))),
            None => self.grow_blob(id, bytes),
        }
    }

    /// The size of a blob, if it exists.
    pub fn blob_bytes(&self, id: BlobId) -> Option<u64> {
        self.shared.state().table.blobs.get(&id).map(|runs| clusters_of(runs) * self.cluster_bytes())
    }

    /// Whether a blob of a pool shard is open, or has requests in flight.
    pub fn is_in_use(&self, pool: Uuid, target: u32) -> bool {
        self.shared
            .state()
            .open
            .iter()
            .any(|(id, extents)| id.pool == pool && id.target == target && extents.strong_count() > 0)
    }

    /// Makes a blob have at least `bytes`, durably. It keeps its content, and open handles keep their size. It blocks.
    ///
    /// # Errors
    /// `NOSPACE`; `NVME_IO`: the device is marked faulty; `IO`.
    pub fn grow_blob(&self, id: BlobId, bytes: u64) -> Result<()> {
        if self.is_faulty() {
            return Err(self.error(Der::NVME_IO, FAULTY.to_owned()));
        }
        self.check_online()?;
        let _changing = self.shared.changing();
        let superblock = &self.shared.current();
        let mut state = self.shared.state();
        let has = state.table.blobs.get(&id).map_or(0, |runs| clusters_of(runs));
        let wanted = bytes.div_ceil(superblock.cluster_bytes).max(1).saturating_sub(has);
        if wanted == 0 {
            return Ok(());
        }
        let used = state.used(superblock.clusters);
        let runs = allocate(&used, wanted).filter(|_| (state.table.blobs.len() as u64) < BLOBS_MAX);
        let Some(runs) = runs else {
            let free = used.iter().filter(|used| !**used).count() as u64 * superblock.cluster_bytes;
            return Err(self.error(Der::NOSPACE, format!("{id} of {bytes} bytes does not fit: {free} bytes are free")));
        };
        let mut table = state.table.clone();
        table.blobs.entry(id).or_default().extend(runs);
        drop(state);
        let table = self.store(table)?;
        self.shared.state().table = table;
        Ok(())
    }

    /// Deletes a blob, durably; absent is no error. Handles to it refuse further requests; its clusters are reused
    /// when the last request in flight is done. It blocks.
    ///
    /// # Errors
    /// `IO`.
    pub fn delete_blob(&self, id: BlobId) -> Result<()> {
        self.check_online()?;
        let _changing = self.shared.changing();
        let mut table = self.shared.state().table.clone();
        let Some(runs) = table.blobs.remove(&id) else { return Ok(()) };
        let table = self.store(table)?;
        let mut state = self.shared.state();
        state.table = table;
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
        let Superblock { cluster_bytes, clusters, .. } = self.shared.current();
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
        let place =
            |run: &Run| (data_offset + u64::from(run.first) * cluster_bytes, u64::from(run.count) * cluster_bytes);
        let remedy = "leave out --mem-ratio, or bind the drives with the role meta to the kernel's driver nvme";
        let no_file = || self.error(Der::NOTSUPPORTED, format!("metadata can't be paged to a drive of SPDK; {remedy}"));
        let file = self.shared.medium.file().ok_or_else(no_file)?.try_clone()?;
        self.shared.is_mapped.store(true, Ordering::Relaxed);
        Ok(Some((file, runs.iter().map(place).collect())))
    }

    /// Opens a blob on this thread.
    ///
    /// # Errors
    /// `NONEXIST`; `IO`: the device is offline.
    pub fn blob(&self, id: BlobId, ring: &Ring) -> Result<Blob> {
        self.check_online()?;
        let mut state = self.shared.state();
        state.open.retain(|(_, extents)| extents.strong_count() > 0);
        let known = state.open.iter().rfind(|(other, _)| *other == id).and_then(|(_, extents)| extents.upgrade());
        let known = known.filter(|extents| state.table.blobs.get(&id) == Some(&extents.runs));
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

    /// Writes a changed table to both copies, the older first; gives it with its new sequence number.
    fn store(&self, mut table: Table) -> Result<Table> {
        let superblock = &self.shared.current();
        for _ in 0..2 {
            table.sequence = table.sequence.wrapping_add(1);
            let blocks = header::encode_table(superblock, &table)?;
            self.write_durably(&blocks, superblock.table_offset((table.sequence % 2) as usize))?;
        }
        Ok(table)
    }

    /// Writes a block unless it is there, and reads it back.
    fn ensure(&self, block: &[u8], offset: u64) -> Result<()> {
        let is_there = || header::read_block(&self.shared.medium, offset).is_ok_and(|found| found[..] == *block);
        if is_there() {
            return Ok(());
        }
        self.write_durably(block, offset)?;
        if is_there() {
            Ok(())
        } else {
            Err(self.error(Der::IO, format!("what was written at {offset} isn't read back")))
        }
    }

    /// Blocks, and retries as a ring does. A failure takes the device offline.
    fn write_durably(&self, blocks: &[u8], offset: u64) -> Result<()> {
        let shared = &self.shared;
        assert!(offset + blocks.len() as u64 <= shared.superblock.data_offset, "the header ends before the clusters");
        let write = || shared.watched(Class::Write, |medium| medium.write(blocks, offset));
        let mut written = write();
        for retry in 0..RETRIES {
            if written.is_err() && self.offline().is_none() {
                shared.medium.pause(RETRY_PAUSE * (1 << retry));
                written = write();
            }
        }
        if let Err(error) = written.and_then(|()| shared.watched(Class::Durable, Medium::sync)) {
            shared.health.write_failed(format!("a write failed: {}", error.message()));
        }
        self.check_online()
    }

    fn check_online(&self) -> Result<()> {
        self.shared.health.check_online().map_err(|offline| self.error(Der::IO, offline.to_string()))
    }

    fn name(&self) -> String {
        self.shared.path.display().to_string()
    }

    fn error(&self, code: Der, text: String) -> Error {
        Error::new(code, text).at(format!("data device {}", self.name()))
    }
}

impl std::fmt::Debug for Device {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Device({})", self.name())
    }
}
