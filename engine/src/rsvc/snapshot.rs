//! Snapshot transfer: in chunks of bounded size, or whole to and from engines before wire version 22.

use super::blob::Blob;
use super::machine::SLICE_RECORDS;
use super::types::{Applied, Image};
use daos_common::{Der, Result};
use daos_datapath::runtime::mailbox::yield_now;
use daos_raft::{SnapshotMeta, Vote};
use daos_wire as wire;
use futures_util::lock::Mutex;
use openraft::EmptyNode;
use serde::{Deserialize, Serialize};

/// Consecutive records of a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct Chunk {
    /// The leader's.
    pub vote: Vote<u32>,
    /// Identifies the snapshot: all replicas have the same records at one committed entry.
    pub applied: Applied,
    /// The last key before these.
    pub after: Option<Blob>,
    /// Empty at the end.
    pub records: Vec<(Blob, Blob)>,
}

/// The answer to a [`Chunk`].
#[derive(Serialize, Deserialize)]
pub(super) enum ChunkReply {
    /// The receiver has the records up to this key, perhaps from an interrupted transfer.
    Continue(Option<Blob>),
    /// The transfer is over. This is the receiver's vote.
    Done(Vote<u32>),
}

/// What a chunk leads to.
pub(super) enum Assembled {
    UpTo(Option<Blob>),
    Whole(Image),
}

/// The snapshot that a replica is receiving.
#[derive(Default)]
pub(super) struct Assembly(Mutex<Partial>);

#[derive(Default)]
struct Partial {
    image: Image,
    last: Option<Blob>,
}

impl Assembly {
    /// Adds a chunk if it is the next one.
    pub async fn add(&self, chunk: Chunk) -> Result<Assembled> {
        if chunk.applied.log.is_none() {
            return Err(Der::PROTO.err("a snapshot of no entry"));
        }
        let mut partial = self.0.lock().await;
        if partial.image.applied.log != chunk.applied.log {
            *partial = Partial { image: Image::at(chunk.applied), last: None };
        }
        if partial.last == chunk.after {
            if chunk.records.is_empty() {
                return Ok(Assembled::Whole(std::mem::take(&mut *partial).image));
            }
            for slice in chunk.records.chunks(SLICE_RECORDS) {
                slice.iter().for_each(|(key, value)| partial.image.write(key, Some(value)));
                partial.last = slice.last().map(|(key, _)| key.clone());
                yield_now().await;
            }
        }
        Ok(Assembled::UpTo(partial.last.clone()))
    }
}

/// A snapshot in one piece: the version, then the records.
pub(super) fn encode_whole(image: &Image) -> Result<Blob> {
    wire::encode(&(image.applied.version, image.iter().collect::<Vec<_>>())).map(Blob::from)
}

/// The reverse of [`encode_whole`].
pub(super) fn decode_whole(meta: SnapshotMeta<u32, EmptyNode>, bytes: &[u8]) -> Result<Image> {
    let (version, records): (u64, Vec<(Blob, Blob)>) = wire::decode(bytes)?;
    let mut image = Image::at(Applied { log: meta.last_log_id, membership: meta.last_membership, version });
    records.iter().for_each(|(key, value)| image.write(key, Some(value)));
    Ok(image)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rsvc::types::Records;
    use daos_raft::{Leader, LogId};
    use futures_util::FutureExt;

    fn image() -> Image {
        let mut image = Image::at(Applied {
            log: Some(LogId::new(Leader { term: 0, node_id: 0 }, 0)),
            version: 7,
            ..Default::default()
        });
        (0..5).for_each(|key| image.write(&vec![key].into(), Some(&vec![key; 100_000].into())));
        image
    }

    /// Aim: a whole snapshot has the bytes that older engines send and expect.
    #[test]
    fn whole_snapshots_are_compatible() {
        let (image, records): (Image, Records) = (image(), image().to_records());
        let older = wire::encode(&(7u64, &records)).unwrap();
        assert!(encode_whole(&image).unwrap()[..] == older);
        assert!(decode_whole(SnapshotMeta::default(), &older).unwrap().to_records() == records);
    }

    /// Aim: chunks that are repeated or early change nothing, and the sender is told where to resume.
    #[test]
    fn transfers_resume() {
        let (image, assembly) = (image(), Assembly::default());
        let send = |after: Option<u8>| {
            let after = after.map(|key| Blob::from(vec![key]));
            let records = image.chunk_after(after.as_ref());
            let mut added =
                Box::pin(assembly.add(Chunk { vote: Vote::new(0, 0), applied: image.applied.clone(), after, records }));
            std::iter::repeat_with(|| added.as_mut().now_or_never()).flatten().next().unwrap().unwrap()
        };
        for (after, has) in [(None, 1), (Some(4), 1), (Some(1), 3), (None, 3), (Some(3), 4)] {
            assert!(matches!(send(after), Assembled::UpTo(Some(key)) if key[0] == has), "after {after:?}");
        }
        assert!(matches!(send(Some(4)), Assembled::Whole(whole) if whole.to_records() == image.to_records()));
    }
}
