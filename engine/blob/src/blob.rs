//! One blob on one thread: addresses, widening, one request for each run of clusters.

use crate::BLOCK;
use crate::command::Action;
use crate::discard::Discarding;
use crate::header::SUPERBLOCKS;
use crate::memory::Buffer;
use crate::ring::{Part, RegisteredFile, Ring};
use crate::shared::{Extents, FAULTY, Shared};
use crate::table::Run;
use daos_common::{Der, Error, Result};
use std::future::Future;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Most bytes of one request to the kernel.
const PART_BYTES_MAX: u64 = 1 << 30;

/// One blob, opened on a thread with that thread's ring. Not `Send`. Cheap to clone.
#[derive(Clone)]
pub struct Blob {
    inner: Rc<Inner>,
    /// Writes are refused while the device is marked faulty.
    heeds_fault_mark: bool,
}

struct Inner {
    ring: Ring,
    shared: Arc<Shared>,
    extents: Arc<Extents>,
    file: RegisteredFile,
    bytes: u64,
}

impl Blob {
    pub(crate) fn new(shared: Arc<Shared>, extents: Arc<Extents>, ring: &Ring) -> Blob {
        let bytes = crate::table::clusters_of(&extents.runs) * shared.superblock.cluster_bytes;
        let file = ring.register(&shared);
        Blob { inner: Rc::new(Inner { ring: ring.clone(), shared, extents, file, bytes }), heeds_fault_mark: true }
    }

    /// See [`crate::Device::mark_rolled_back`].
    pub fn is_rolled_back(&self) -> bool {
        self.inner.shared.health.is_rolled_back.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Its bytes, a multiple of the device's cluster.
    pub fn bytes(&self) -> u64 {
        self.inner.bytes
    }

    /// A buffer for writing to it, as of [`Ring::buffer`].
    pub fn buffer(&self, bytes: usize) -> Buffer {
        self.inner.ring.buffer(bytes)
    }

    /// Reads `len` bytes at any `offset` of the blob: they are the range of the buffer that comes with it. What was
    /// never written is unspecified. Dropping the future is safe at any time.
    ///
    /// # Errors
    /// `INVAL`: outside the blob; `NONEXIST`: it was deleted; `IO` (names device and offset).
    pub fn read(
        &self,
        offset: u64,
        len: usize,
    ) -> impl Future<Output = Result<(Buffer, Range<usize>)>> + 'static + use<> {
        let inner = Rc::clone(&self.inner);
        async move {
            inner.check(offset, len as u64)?;
            let start = offset / BLOCK * BLOCK;
            let end = (offset + len as u64).next_multiple_of(BLOCK);
            let buffer = inner.ring.buffer((end - start) as usize);
            let buffer = inner.transfer(start, buffer, Action::Read).await?;
            let skip = (offset - start) as usize;
            Ok((buffer, skip..skip + len))
        }
    }

    /// Writes a buffer at `offset`, a multiple of 4096, padded with zeros to one. Durable when it completes.
    /// Dropping the future is safe at any time; the write may then happen or not.
    ///
    /// # Errors
    /// As `read`; also `INVAL`: an unaligned offset; `NVME_IO`: the device is marked faulty.
    pub fn write(&self, offset: u64, data: Buffer) -> impl Future<Output = Result<()>> + 'static + use<> {
        self.write_as(Action::Write, offset, data)
    }

    /// As [`Blob::write`], but durable only after the next [`Blob::flush`] that begins when it has completed.
    ///
    /// # Errors
    /// As [`Blob::write`].
    pub fn write_behind(&self, offset: u64, data: Buffer) -> impl Future<Output = Result<()>> + 'static + use<> {
        self.write_as(Action::WriteBehind, offset, data)
    }

    /// Whether another blob is on the same device, so that a flush of one covers both.
    pub fn is_beside(&self, other: &Blob) -> bool {
        Arc::ptr_eq(&self.inner.shared, &other.inner.shared)
    }

    /// Whether its device is a file of a file system.
    pub fn is_file(&self) -> bool {
        let medium = &self.inner.shared.medium;
        medium.file().is_some() && !medium.is_block_device()
    }

    /// Whether a durable write costs a write and then a flush, so that several had better share one [`Blob::flush`].
    pub fn lacks_fua(&self) -> bool {
        self.inner.shared.ignores_fua || self.inner.shared.emulates_fua
    }

    /// Makes all writes to its device durable that have completed.
    ///
    /// # Errors
    /// `IO`: what was written since the last flush may be lost.
    pub fn flush(&self) -> impl Future<Output = Result<()>> + 'static + use<> {
        let inner = Rc::clone(&self.inner);
        async move {
            inner.shared.health.check_online().map_err(|offline| inner.error(Der::IO, offline.to_string()))?;
            let written = inner.shared.written_behind.load(Ordering::Acquire);
            if inner.shared.flushed.load(Ordering::Acquire) < written {
                inner.flush().await?;
                inner.shared.flushed.fetch_max(written, Ordering::AcqRel);
            }
            Ok(())
        }
    }

    /// Whether its device has gone offline since it was opened: this handle then fails for good.
    pub fn is_offline(&self) -> bool {
        self.inner.shared.health.offline().is_some()
    }

    /// Whether its device is neither offline nor marked faulty.
    pub fn is_writable(&self) -> bool {
        !self.is_offline() && !self.inner.shared.health.is_faulty()
    }

    /// A handle for writes that were accepted while it [was writable](Blob::is_writable). Like those under way, they go on if the device
    /// is marked faulty meanwhile.
    pub fn for_accepted_writes(&self) -> Blob {
        Blob { heeds_fault_mark: false, ..self.clone() }
    }

    /// Counts a stored chunk that was read whole and is not what was written.
    pub fn note_damaged(&self) {
        self.inner.shared.health.damaged();
    }

    /// Whether a read of its device has ever failed for good.
    pub fn has_read_errors(&self) -> bool {
        self.inner.shared.health.errors().reads > 0
    }

    /// Whether its device takes discards.
    pub fn can_discard(&self) -> bool {
        self.inner.shared.discards.load(Ordering::Relaxed)
    }

    /// Begins to discard ranges of it, each of whole blocks. Dropping the result waits for the end.
    pub fn discard(&self, ranges: Vec<Range<u64>>) -> Discarding {
        Discarding::start(&self.inner.shared, &self.inner.extents, ranges)
    }

    fn write_as(
        &self,
        action: Action,
        offset: u64,
        data: Buffer,
    ) -> impl Future<Output = Result<()>> + 'static + use<> {
        let inner = Rc::clone(&self.inner);
        let heeds_fault_mark = self.heeds_fault_mark;
        let action = match action {
            Action::WriteBehind if inner.shared.is_mapped.load(Ordering::Relaxed) => Action::Write,
            other => other,
        };
        async move {
            let mut data = data;
            data.pad();
            inner.check(offset, data.len() as u64)?;
            if heeds_fault_mark && inner.shared.health.is_faulty() {
                return Err(inner.error(Der::NVME_IO, FAULTY.to_owned()));
            }
            if !offset.is_multiple_of(BLOCK) {
                return Err(inner.error(Der::INVAL, format!("write at {offset}, which is no multiple of {BLOCK}")));
            }
            let written = Rc::clone(&inner).transfer(offset, data, action).await;
            // Only now: a flush that is under way does not cover it.
            if action == Action::WriteBehind {
                inner.shared.written_behind.fetch_add(1, Ordering::AcqRel);
            }
            written?;
            if action == Action::Write && inner.shared.ignores_fua { Box::pin(inner.flush()).await } else { Ok(()) }
        }
    }
}

impl Inner {
    /// A request for a whole buffer, without retries.
    fn part(&self, action: Action, device_offset: u64, buffer: Rc<Buffer>) -> Part {
        let (file, len) = (self.file.clone(), buffer.len() as u32);
        Part { action, file, device_offset, buffer, at: 0, len, may_retry: false, _extents: Arc::clone(&self.extents) }
    }

    async fn flush(&self) -> Result<()> {
        let part = self.part(Action::Flush, 0, Rc::new(self.ring.buffer(0)));
        self.ring.start(part).await.map_err(|error| self.error(Der::IO, format!("flushing: {error}")))
    }

    /// Tells a bad sector from a dead device, which goes offline.
    async fn read_failed(&self, error: &std::io::Error) {
        for offset in SUPERBLOCKS {
            let part = self.part(Action::Read, offset, Rc::new(self.ring.buffer(BLOCK as usize)));
            if error.kind() != std::io::ErrorKind::UnexpectedEof && self.ring.start(part).await.is_ok() {
                return self.shared.health.read_failed();
            }
        }
        self.shared.health.read_failed();
        self.shared.health.take_offline(format!("it can't be read: {error}"));
    }

    /// Asserted before every transfer, and again when its bytes are handed on.
    fn assert_inside(&self, device_offset: u64, len: u32) {
        let superblock = &self.shared.superblock;
        assert!(device_offset.is_multiple_of(BLOCK) && u64::from(len).is_multiple_of(BLOCK), "whole blocks");
        assert!(device_offset >= superblock.data_offset, "a transfer spares the header");
        let start = device_offset - superblock.data_offset;
        let covers = |run: &Run| {
            let first = u64::from(run.first) * superblock.cluster_bytes;
            first <= start && start + u64::from(len) <= first + u64::from(run.count) * superblock.cluster_bytes
        };
        assert!(self.extents.runs.iter().any(covers), "a transfer stays in the {}", self.extents.id);
    }

    fn check(&self, offset: u64, len: u64) -> Result<()> {
        if self.extents.deleted.load(Ordering::Acquire) {
            return Err(self.error(Der::NONEXIST, "it was deleted".to_owned()));
        }
        if offset.checked_add(len).is_none_or(|end| end > self.bytes) {
            let bytes = self.bytes;
            return Err(self.error(Der::INVAL, format!("{len} bytes at {offset} are outside its {bytes} bytes")));
        }
        Ok(())
    }

    /// Moves a whole buffer from or to aligned `offset`: all parts at once, then waits for each.
    async fn transfer(self: Rc<Inner>, offset: u64, buffer: Buffer, action: Action) -> Result<Buffer> {
        let buffer = Rc::new(buffer);
        let parts = self.parts(offset, buffer.len() as u64);
        let requests: Vec<_> = parts
            .into_iter()
            .map(|(device_offset, at, len)| {
                self.assert_inside(device_offset, len);
                let part = Part { at, len, may_retry: true, ..self.part(action, device_offset, Rc::clone(&buffer)) };
                (device_offset, len, self.ring.start(part))
            })
            .collect();
        let (mut result, mut moved) = (Ok(()), 0);
        for (device_offset, len, request) in requests {
            let Err(error) = request.await else {
                self.assert_inside(device_offset, len);
                moved += len as usize;
                continue;
            };
            match action {
                Action::Read => Box::pin(self.read_failed(&error)).await,
                _ => self.shared.health.write_failed(format!("a write failed: {error}")),
            }
            let verb = if action == Action::Read { "reading" } else { "writing" };
            let text = format!("{verb} {} bytes at {offset} (device offset {device_offset}): {error}", buffer.len());
            result = Err(self.error(Der::IO, text));
        }
        result?;
        assert_eq!(moved, buffer.len(), "the parts make up the buffer");
        // Every request is done, and a done request has let go of the buffer.
        Rc::try_unwrap(buffer).map_err(|_| self.error(Der::MISC, "a finished request keeps its buffer".to_owned()))
    }

    /// (device offset, offset in the buffer, bytes) of each contiguous part of a range inside the blob.
    fn parts(&self, offset: u64, len: u64) -> Vec<(u64, usize, u32)> {
        let superblock = &self.shared.superblock;
        let (mut skip, mut left, mut done) = (offset, len, 0u64);
        let mut parts = Vec::with_capacity(1);
        for run in &self.extents.runs {
            let run_bytes = u64::from(run.count) * superblock.cluster_bytes;
            let run_start = superblock.data_offset + u64::from(run.first) * superblock.cluster_bytes;
            if skip >= run_bytes {
                skip -= run_bytes;
                continue;
            }
            while left > 0 && skip < run_bytes {
                let bytes = left.min(run_bytes - skip).min(PART_BYTES_MAX);
                parts.push((run_start + skip, done as usize, bytes as u32));
                skip += bytes;
                left -= bytes;
                done += bytes;
            }
            skip = 0;
        }
        parts
    }

    fn error(&self, code: Der, text: String) -> Error {
        Error::new(code, text).at(format!("data device {}: {}", self.shared.path.display(), self.extents.id))
    }
}
