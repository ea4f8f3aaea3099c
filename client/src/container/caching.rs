//! The start and the end of a handle's metadata cache ([`crate::cache`]), and what it can promise.

use super::handle::Container;
use crate::cache::contents::FileStat;
use crate::cache::table::{Cache, Generation, Table};
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::{Der, Epoch, ObjectId, Result, head};
use daos_wire::entries::INODE_AKEY;
use std::time::Instant;

/// What is cached of a file, or of a directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CachedStat {
    /// Cells of a file.
    pub size: u64,
    /// Its last change; of a directory, that of its names.
    pub epoch: Epoch,
    /// Cells that hold data.
    pub stored: u64,
    /// While this stays the same, only this handle has changed it.
    pub generation: Generation,
}

impl Container {
    /// Has this handle cache directory entries, sizes and times under leases. Nobody else may use it from then on, and somebody has to
    /// run [`Container::serve_recalls`].
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the container can't have leases, or the handle is another process's.
    pub fn begin_cache(&self) -> Result<()> {
        let obstacle = match () {
            () if !self.is_posix => "it is no POSIX container",
            () if !self.is_upgraded => "its pool has an older format (dmg pool upgrade)",
            () if self.has_frames => "it is encrypted or compressed",
            () if !self.is_owned() => "its handle is shared with other processes",
            () => {
                self.cache.get_or_init(Box::default);
                return Ok(());
            }
        };
        Err(Der::NOTSUPPORTED.err(format!("container {} has no leases: {obstacle}", self.uuid)))
    }

    /// Has [`Container::serve_recalls`] release all leases and return. No write may be held back any more.
    pub fn end_cache(&self) {
        if let Some(cache) = self.cache() {
            let mut table = cache.lock();
            (table.is_ended, table.server, table.exclusives) = (true, None, Default::default());
        }
    }

    #[inline]
    pub(crate) fn cache(&self) -> Option<&Cache> {
        self.cache.get().map(Box::as_ref)
    }

    pub(crate) fn require_cache(&self) -> Result<&Cache> {
        self.cache().ok_or_else(|| Der::NOTSUPPORTED.err("the container handle has no cache"))
    }

    /// The inode of a directory entry, which is empty if there is none. No other client changes it within
    /// [`PROMISE_TIME`](crate::cache::table::PROMISE_TIME). `None`: it isn't cached. Nothing is sent.
    pub fn promise_inode(&self, directory: ObjectId, name: &[u8], now: Instant) -> Option<Vec<u8>> {
        let promised = self
            .cache()?
            .lock()
            .promise(directory, now, |it| Some(it.entry(&name.into())?.value(INODE_AKEY)?.to_vec()));
        promised.map(|(inode, _)| inode)
    }

    /// As [`Container::promise_inode`], of a directory's time or of a file with this chunk size. The promise of a file ends when this
    /// handle begins to change it: that may add a group which isn't leased.
    pub fn promise_stat(&self, oid: ObjectId, chunk_cells: u64, now: Instant) -> Option<CachedStat> {
        let mut table = self.cache()?.lock();
        if oid.type_byte() != TYPE_BYTE_ARRAY {
            let (times, generation) = table.promise(oid, now, |it| it.times)?;
            return Some(CachedStat { size: 0, epoch: times.keys_changed, stored: 0, generation });
        }
        let (FileStat { size, max_epoch, stored, .. }, generation) = (self.leases_of_file(oid)).find_map(|lease| {
            table.promise(lease, now, |it| it.files.get(&oid).copied().filter(|stat| fits(stat, chunk_cells)))
        })?;
        Some(CachedStat { size, epoch: max_epoch, stored, generation })
    }

    /// Caches that a file is empty. No other client may know its ID yet.
    pub fn note_new_file(&self, file: ObjectId, now: Instant) {
        let Some((cache, head)) = self.cache().zip(head::of(file)).filter(|_| self.times_class == 0) else { return };
        if let Some(contents) = cache.lock().valid(head::family(head), now) {
            contents.put_file(file, FileStat { size: 0, max_epoch: 0, stored: 0, chunk_cells: None });
        }
    }

    /// The size and time of a file, if they are cached.
    pub(crate) fn cached_file(
        &self,
        table: &mut Table,
        file: ObjectId,
        chunk_cells: u64,
        now: Instant,
    ) -> Option<FileStat> {
        self.leases_of_file(file)
            .find_map(|lease| table.valid(lease, now)?.files.get(&file).copied().filter(|stat| fits(stat, chunk_cells)))
    }

    /// The leases under which a file may be cached.
    pub(crate) fn leases_of_file(&self, file: ObjectId) -> impl Iterator<Item = ObjectId> {
        head::of(file).filter(|_| self.has_heads()).map(head::family).into_iter().chain([file])
    }
}

fn fits(stat: &FileStat, chunk_cells: u64) -> bool {
    stat.chunk_cells.is_none_or(|cells| cells == chunk_cells)
}
