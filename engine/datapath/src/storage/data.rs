//! I/O on a store's data tier. Offsets are those that VOS names; scattered space takes a request for each fragment.

use super::store::Store;
use daos_blob::{BLOCK, Blob, Buffer};
use daos_common::{Der, Result};
use daos_vos::BlobFragment;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::ops::Range;

/// Requests for fragments that are in flight.
const DEPTH: usize = 32;

impl Store {
    fn data_tier(&self) -> Result<&Blob> {
        self.blob.as_ref().ok_or_else(|| Der::IO.err("the store names the data tier, but the pool shard has none"))
    }

    /// A copy of bytes that can be written.
    ///
    /// # Errors
    /// `IO`: there is no data tier.
    pub(crate) fn buffer_of(&self, bytes: &[u8]) -> Result<Buffer> {
        let mut buffer = self.data_tier()?.buffer(bytes.len());
        buffer.copy_from_slice(bytes);
        Ok(buffer)
    }

    /// Reads pinned data, as [`Blob::read`] does.
    ///
    /// # Errors
    /// What the device says; `DF_INVAL`.
    pub async fn read_data(&self, offset: u64, len: usize) -> Result<(Buffer, Range<usize>)> {
        match self.vos.fragments(offset..offset + len as u64)? {
            None => self.read_contiguous(offset, len).await,
            Some(fragments) => Ok((Box::pin(self.gather(fragments, len)).await?, 0..len)),
        }
    }

    /// Reads the blob, with the writes that the WAL has deferred.
    async fn read_contiguous(&self, offset: u64, len: usize) -> Result<(Buffer, Range<usize>)> {
        // Before the read: they may complete, and be forgotten, while it is under way.
        let deferred =
            self.kept.as_ref().map_or_else(Vec::new, |kept| kept.log.deferred_data(offset..offset + len as u64));
        if let Some(bytes) = deferred.iter().find_map(|write| write.get(offset, len)) {
            return Ok((self.buffer_of(bytes)?, 0..len));
        }
        let (mut buffer, range) = self.data_tier()?.read(offset, len).await?;
        deferred.iter().for_each(|write| write.overlay(offset, &mut buffer[range.clone()]));
        Ok((buffer, range))
    }

    async fn gather(&self, fragments: Vec<BlobFragment>, len: usize) -> Result<Buffer> {
        let blob = self.data_tier()?;
        let read = async |fragment: BlobFragment| {
            self.read_contiguous(fragment.offset, fragment.len as usize).await.map(|read| (fragment, read))
        };
        let (mut whole, mut reads) = (blob.buffer(len), stream::iter(fragments).map(read).buffer_unordered(DEPTH));
        while let Some((fragment, (buffer, range))) = reads.try_next().await? {
            whole[fragment.skip as usize..][..range.len()].copy_from_slice(&buffer[range]);
        }
        Ok(whole)
    }

    /// Writes to reserved space. It is durable at the latest with the commit that names it.
    ///
    /// # Errors
    /// `IO`, `NOSPACE`: what the device says.
    pub async fn write_data(&self, offset: u64, data: Buffer) -> Result<()> {
        let write = async |offset, data| match &self.kept {
            Some(kept) => kept.log.write_data(self.data_tier()?, offset, data).await,
            None => self.data_tier()?.write(offset, data).await,
        };
        match self.vos.fragments(offset..offset + data.len() as u64)? {
            None => {
                if let Some(prefill) = &self.prefill {
                    prefill.note_write(offset..offset + (data.len() as u64).next_multiple_of(BLOCK));
                }
                write(offset, data).await
            }
            Some(fragments) => Box::pin(self.scatter(fragments, &data, write)).await,
        }
    }

    /// Overwrites blocks of pinned data, durably.
    ///
    /// # Errors
    /// As [`Store::write_data`].
    pub(crate) async fn overwrite_data(&self, offset: u64, data: &[u8]) -> Result<()> {
        // Replay drops a last group whose listed data differs. And only writes that are durable may be taken off that list.
        self.settled().await?;
        let write = async |offset: u64, data: Buffer| {
            if let Some(kept) = &self.kept {
                kept.log.release_data(std::slice::from_ref(&(offset..offset + data.len() as u64))).await?;
            }
            self.data_tier()?.write(offset, data).await
        };
        match self.vos.fragments(offset..offset + data.len() as u64)? {
            None => write(offset, self.buffer_of(data)?).await,
            Some(fragments) => self.scatter(fragments, data, write).await,
        }
    }

    async fn scatter(
        &self,
        fragments: Vec<BlobFragment>,
        data: &[u8],
        write: impl AsyncFn(u64, Buffer) -> Result<()>,
    ) -> Result<()> {
        let write = async |BlobFragment { skip, offset, len }| {
            write(offset, self.buffer_of(&data[skip as usize..][..len as usize])?).await
        };
        // To the end, also after an error: nobody may get the space while the device writes to it.
        stream::iter(fragments).map(write).buffer_unordered(DEPTH).collect::<Vec<_>>().await.into_iter().collect()
    }
}
