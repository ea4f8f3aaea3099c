//! What the WAL needs of a device: the seam where tests put one that loses power.

use daos_blob::{Blob, Buffer};
use daos_common::Result;
use std::future::Future;
use std::ops::DerefMut;

/// Where one store is kept.
#[derive(Clone)]
pub struct Devices<M> {
    /// The WAL.
    pub log: M,
    /// The checkpoint.
    pub image: M,
    /// The data tier, if the store has one.
    pub data: Option<M>,
}

/// A range of a device. Offsets and lengths are multiples of 4096. Cheap to clone.
pub trait Media: Clone + 'static {
    /// Memory that the device can read and write.
    type Buffer: DerefMut<Target = [u8]> + 'static;

    /// Whether it is known to be an older copy of itself.
    fn is_rolled_back(&self) -> bool {
        false
    }

    /// `false` if it is known to refuse writes.
    fn is_writable(&self) -> bool {
        true
    }

    /// As [`Blob::for_accepted_writes`].
    fn for_accepted_writes(&self) -> Self {
        self.clone()
    }

    /// Its size.
    fn bytes(&self) -> u64;

    /// Memory for `bytes`, contents unspecified.
    fn buffer(&self, bytes: usize) -> Self::Buffer;

    /// Reads `bytes` at `offset`.
    ///
    /// # Errors
    /// `IO`.
    fn read(&self, offset: u64, bytes: usize) -> impl Future<Output = Result<Self::Buffer>>;

    /// Writes; durable when it completes. Before that a power loss may leave any of its sectors of 512 bytes.
    ///
    /// # Errors
    /// `IO`.
    fn write(&self, offset: u64, data: Self::Buffer) -> impl Future<Output = Result<()>>;

    /// Writes; durable after the next flush that begins when it has completed.
    ///
    /// # Errors
    /// `IO`.
    fn write_behind(&self, offset: u64, data: Self::Buffer) -> impl Future<Output = Result<()>>;

    /// Makes durable what has been written.
    ///
    /// # Errors
    /// `IO`.
    fn flush(&self) -> impl Future<Output = Result<()>>;

    /// Whether a flush of this range covers the other too.
    fn is_beside(&self, other: &Self) -> bool;

    /// As [`Blob::lacks_fua`].
    fn lacks_fua(&self) -> bool {
        false
    }

    /// Whether the first write to a block costs more than later ones, as in a file, whose file system has to record it.
    fn is_file(&self) -> bool {
        false
    }
}

/// When a write is durable.
#[derive(Clone, Copy)]
pub(crate) enum Durable {
    AtCompletion,
    AtFlush,
}

/// Writes a copy of some bytes.
pub(crate) async fn put_copy(media: &impl Media, offset: u64, bytes: &[u8], durable: Durable) -> Result<()> {
    let mut buffer = media.buffer(bytes.len());
    buffer.copy_from_slice(bytes);
    match durable {
        Durable::AtCompletion => media.write(offset, buffer).await,
        Durable::AtFlush => media.write_behind(offset, buffer).await,
    }
}

impl Media for Blob {
    type Buffer = Buffer;

    fn is_rolled_back(&self) -> bool {
        Blob::is_rolled_back(self)
    }

    fn is_writable(&self) -> bool {
        Blob::is_writable(self)
    }

    fn for_accepted_writes(&self) -> Blob {
        Blob::for_accepted_writes(self)
    }

    fn bytes(&self) -> u64 {
        Blob::bytes(self)
    }

    fn buffer(&self, bytes: usize) -> Buffer {
        Blob::buffer(self, bytes)
    }

    async fn read(&self, offset: u64, bytes: usize) -> Result<Buffer> {
        // Aligned at both ends, so the buffer is just the range.
        Ok(Blob::read(self, offset, bytes).await?.0)
    }

    fn write(&self, offset: u64, data: Buffer) -> impl Future<Output = Result<()>> {
        Blob::write(self, offset, data)
    }

    fn write_behind(&self, offset: u64, data: Buffer) -> impl Future<Output = Result<()>> {
        Blob::write_behind(self, offset, data)
    }

    fn flush(&self) -> impl Future<Output = Result<()>> {
        Blob::flush(self)
    }

    fn is_beside(&self, other: &Blob) -> bool {
        Blob::is_beside(self, other)
    }

    fn lacks_fua(&self) -> bool {
        Blob::lacks_fua(self)
    }

    fn is_file(&self) -> bool {
        Blob::is_file(self)
    }
}
