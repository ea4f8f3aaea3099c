//! Repair of one stored value or extent: finds its bad chunks, fetches them from the group, and writes them in place.
//!
//! Bytes that match the stored checksum are right, wherever they come from, even from a target that is still being rebuilt. Where no
//! bytes can match it, those that shards in service have verified are taken, under a new checksum:
//!
//! | case | why nothing matches |
//! |---|---|
//! | a later write hides a part of the chunk | the others have aggregated that part away; then it isn't read here any more either |
//! | the others have the same bytes | the checksum is what is damaged |
//! | the chunk is [poisoned](super::poison), or unreadable and without a checksum | there is no checksum of its data |

use super::group::{GroupReader, Records};
use super::poison;
use crate::background::claims;
use crate::io::read::{read_place, read_places};
use crate::storage::store::Store;
use daos_blob::BLOCK;
use daos_common::checksum::{SumBytes, chunks};
use daos_common::placement::ShardPlace;
use daos_common::{Der, Epoch, Error, Iod, IodKind, Recx, Result, flags};
use daos_erasure::Codec;
use daos_vos::{Fetched, Place, Summed, VosCont};
use futures_util::StreamExt;
use std::ops::Range;
use std::pin::pin;

/// Bytes that are written at once, and that count as a chunk where there are no checksums.
const STEP_BYTES: u64 = 256 << 10;

/// Where a chunk may be had.
pub(super) struct Origin<'a> {
    /// One with a copy, or those to decode it from.
    pub(super) shards: Vec<ShardPlace>,
    pub(super) codec: Option<&'a Codec>,
    /// All of them have every write.
    pub(super) is_current: bool,
}

/// The repair of a version.
pub(super) struct VersionRepair<'a> {
    pub(super) store: &'a Store,
    pub(super) vos: &'a VosCont,
    pub(super) stored: &'a Summed,
    pub(super) group: &'a GroupReader<'a>,
    pub(super) origins: Vec<Origin<'a>>,
}

/// What became of a version's chunks.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) repaired: u64,
    /// Why some are still bad; `CSUM`: they have no sound source.
    pub(super) failure: Option<Error>,
}

#[derive(Clone, Copy)]
struct Chunk {
    index: usize,
    recx: Recx,
    place: Place,
}

/// The right bytes of a bad chunk.
struct Patch {
    chunk: Chunk,
    bytes: Vec<u8>,
}

fn span(place: Place) -> Range<u64> {
    match place {
        Place::Arena { offset, len } | Place::Blob { offset, len } => offset..offset + len,
        Place::Hole { .. } => 0..0,
    }
}

impl VersionRepair<'_> {
    /// Repairs what can be repaired.
    ///
    /// # Errors
    /// Those of writing.
    pub(super) async fn run(&self) -> Result<Outcome> {
        let (mut patches, mut outcome) = (Vec::new(), Outcome::default());
        let chunks = self.chunks();
        let mut reads =
            pin!(read_places(self.store, &self.stored.fetch, chunks.iter().map(|chunk| chunk.place).collect()));
        for chunk in chunks {
            self.group.target.yield_turn().await;
            let local = reads.next().await.and_then(Result::ok);
            if local.as_ref().is_some_and(|bytes| self.passes(chunk, bytes)) {
                continue;
            }
            match self.fetch(chunk, local).await {
                Ok(bytes) => patches.push(Patch { chunk, bytes }),
                Err(error) => {
                    if outcome.failure.insert(error).code() != Der::CSUM {
                        break;
                    }
                }
            }
        }
        // Neighbours together, because they may share an unreadable block.
        for run in patches.chunk_by(|one, next| one.chunk.index + 1 == next.chunk.index) {
            let bytes: Vec<&[u8]> = run.iter().map(|patch| &patch.bytes[..]).collect();
            match run[0].chunk.place {
                Place::Blob { offset, .. } => self.write_blob(offset, bytes.concat()).await?,
                place => self.write_arena(span(place).start, &bytes.concat()).await?,
            }
        }
        for patch in &patches {
            self.confirm(patch).await?;
            outcome.repaired += 1;
        }
        Ok(outcome)
    }

    fn fetched(&self) -> &Fetched {
        &self.stored.fetch.iods[0]
    }

    fn chunks(&self) -> Vec<Chunk> {
        let (Fetched { size, places, checks, .. }, all) =
            (self.fetched(), self.stored.recx.unwrap_or(Recx { idx: 0, nr: 1 }));
        let recxs: Vec<Recx> = match checks.kind {
            Some(_) => checks.chunks.iter().map(|chunk| chunk.recx).collect(),
            None => chunks(all.idx, all.idx + all.nr, (STEP_BYTES / size.max(&1)).max(1)).collect(),
        };
        let place = |recx: Recx| places[0].part((recx.idx - all.idx) * size, recx.nr * size);
        recxs.into_iter().enumerate().map(|(index, recx)| Chunk { index, recx, place: place(recx) }).collect()
    }

    /// Whether the stored checksum, if there is one, is that of these bytes.
    fn passes(&self, chunk: Chunk, bytes: &[u8]) -> bool {
        let checks = &self.fetched().checks;
        checks.kind.is_none_or(|kind| kind.is_sum_of(checks.sum(chunk.index), bytes))
    }

    fn iod(&self, chunk: Chunk) -> Iod {
        let (kind, recxs) =
            self.stored.recx.map_or((IodKind::Single, Vec::new()), |_| (IodKind::Array, vec![chunk.recx]));
        Iod { akey: self.stored.akey[..].into(), kind, size: self.fetched().size, recxs, flags: 0 }
    }

    /// The bytes for a bad chunk, which has `local` ones unless it is unreadable.
    async fn fetch(&self, chunk: Chunk, local: Option<Vec<u8>>) -> Result<Vec<u8>> {
        let (iod, checks) = (self.iod(chunk), &self.fetched().checks);
        let is_unjudged =
            checks.kind.is_none_or(|kind| poison::is_marked(kind, chunk.place.len(), checks.sum(chunk.index)));
        let (mut substitute, mut failure) = (None, None);
        for origin in &self.origins {
            let found = match origin.codec {
                Some(codec) => self.group.decode(codec, &origin.shards, self.stored.epoch, &iod).await,
                None => self.group.copy(origin.shards[0], self.stored.epoch, &iod).await,
            };
            let found = match found {
                Ok(found) => found,
                Err(error) => {
                    failure = failure.or(Some(error).filter(|error| error.code() != Der::CSUM));
                    continue;
                }
            };
            // Parity stays, as zeros, when all data of its rows is punched.
            let exists = found.size == iod.size || (origin.codec.is_some() && self.stored.oid.is_parity());
            let visible = self.visible(chunk, found.epoch)?;
            let is_hidden_in_part = visible.iter().map(Range::len).sum::<usize>() < found.data.len();
            let mut bytes = local.clone().unwrap_or_else(|| found.data.clone());
            visible.iter().for_each(|part| bytes[part.clone()].copy_from_slice(&found.data[part.clone()]));
            if exists && !is_unjudged && self.passes(chunk, &bytes) {
                return Ok(bytes);
            }
            let is_explained = is_unjudged || is_hidden_in_part || local.as_ref() == Some(&found.data);
            if origin.is_current && is_explained && (exists || visible.is_empty()) {
                substitute.get_or_insert(found);
            }
        }
        let Some(Records { epoch, aggregated_to, data, .. }) = substitute else {
            return Err(failure.unwrap_or_else(|| Der::CSUM.err("no other shard has a sound copy")));
        };
        if epoch != self.stored.epoch {
            // Nothing between the two epochs may be read here any more.
            let GroupReader { target, pool, cont, .. } = *self.group;
            Box::pin(claims::note_aggregated(target, &*target.shards.get(pool)?, cont, aggregated_to)).await?;
            let _room = self.store.admit(0).await?;
            if self.vos.before_removal(self.stored.oid)?.is_some_and(|last| last < epoch) {
                self.vos.release_removed(self.stored.oid)?;
            }
        }
        Ok(data)
    }

    /// The bytes of a chunk that a read at `epoch` sees.
    fn visible(&self, chunk: Chunk, epoch: Epoch) -> Result<Vec<Range<usize>>> {
        let fetch = self.vos.fetch(
            self.stored.oid,
            epoch,
            &self.stored.dkey,
            flags::HERE | flags::OF_RECORD_SIZE,
            &[self.iod(chunk)],
        )?;
        let (mut at, mut parts) = (0, Vec::new());
        for place in &fetch.iods[0].places {
            if at + place.len() <= chunk.place.len() && *place == chunk.place.part(at, place.len()) {
                parts.push(at as usize..(at + place.len()) as usize);
            }
            at += place.len();
        }
        Ok(parts)
    }

    async fn write_arena(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        for (step, part) in (0..).zip(bytes.chunks(STEP_BYTES as usize)) {
            let _room = self.store.admit(part.len() as u64).await?;
            self.vos.rewrite(self.stored, offset + step * STEP_BYTES, part)?;
            self.group.target.yield_turn().await;
        }
        self.store.settled().await
    }

    /// Writes whole blocks. They belong to this version alone, and its other chunks in them keep their bytes, even if a write is torn.
    async fn write_blob(&self, offset: u64, bytes: Vec<u8>) -> Result<()> {
        let (own, end) = (span(self.fetched().places[0]), offset + bytes.len() as u64);
        assert!(own.start <= offset && end <= own.end, "a repair stays inside of its version");
        let blocks = offset / BLOCK * BLOCK..end.next_multiple_of(BLOCK);
        let (first, last) = (blocks.start.max(own.start), blocks.end.min(own.end));
        let read = |offset: u64, end: u64| {
            read_place(self.store, &self.stored.fetch, Place::Blob { offset, len: end - offset })
        };
        let all = [vec![0; (first - blocks.start) as usize], read(first, offset).await?, bytes, read(end, last).await?]
            .concat();
        for (step, part) in (0..).zip(all.chunks(STEP_BYTES as usize)) {
            self.store.overwrite_data(blocks.start + step * STEP_BYTES, part).await?;
        }
        Ok(())
    }

    /// Reads a chunk back. Only then does it get a new checksum, if it needs one.
    async fn confirm(&self, Patch { chunk, bytes }: &Patch) -> Result<()> {
        self.group.target.yield_turn().await;
        if read_place(self.store, &self.stored.fetch, chunk.place).await? != *bytes {
            return Err(Der::IO.err("the medium doesn't keep what is written to it"));
        }
        if let Some(kind) = self.fetched().checks.kind.filter(|_| !self.passes(*chunk, bytes)) {
            let (mut sum, room) = (SumBytes::new(), self.store.admit(0).await?);
            kind.sum(bytes, &mut sum);
            self.vos.replace_checksum(self.stored, chunk.index, &sum)?;
            drop(room);
            self.store.settled().await?;
        }
        Ok(())
    }
}
